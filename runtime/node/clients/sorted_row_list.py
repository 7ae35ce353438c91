"""Rows in the order of their keys, in many short lists, so that each change is quick."""

from bisect import bisect_left, bisect_right

from bloomish.ir.value_order import Key
from bloomish.runtime.evaluate.evaluator import Row

LONGEST = 2000
"""A longer list is halved."""


class SortedRows:
    """Rows sorted by key, with one row for each key."""

    def __init__(self) -> None:
        self._keys: list[list[Key]] = [[]]
        self._rows: list[list[Row]] = [[]]
        self._firsts: list[Key] = []
        """The smallest key of each list, except for the first list."""

    def put(self, key: Key, row: Row | None) -> None:
        """Give a key a row.  None removes the key."""
        part = bisect_right(self._firsts, key)
        keys = self._keys[part]
        rows = self._rows[part]
        place = bisect_left(keys, key)
        if place < len(keys) and keys[place] == key:
            if row is not None:
                rows[place] = row
                return
            del keys[place], rows[place]
            if not keys and part:
                del self._keys[part], self._rows[part], self._firsts[part - 1]
        elif row is not None:
            keys.insert(place, key)
            rows.insert(place, row)
            if len(keys) > LONGEST:
                half = len(keys) // 2
                self._firsts.insert(part, keys[half])
                self._keys[part : part + 1] = keys[:half], keys[half:]
                self._rows[part : part + 1] = rows[:half], rows[half:]

    def rows_between(self, start: Key, end: Key, limit: int | None) -> list[Row]:
        """Return the first rows from the key `start` on, and before `end`."""
        found: list[Row] = []
        for part in range(bisect_right(self._firsts, start), bisect_right(self._firsts, end) + 1):
            keys = self._keys[part]
            found += self._rows[part][bisect_left(keys, start) : bisect_left(keys, end)]
            if limit is not None and len(found) >= limit:
                return found[:limit]
        return found
