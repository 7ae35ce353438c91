"""What all maps have in common: reading them, and watching them change."""

from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing
from typing import Any, NamedTuple

from bloomish.runtime.client.state.key_ranges import KeyRange
from bloomish.runtime.client.state.node_interface import (
    QueryableNode,
    validate_count,
    validate_object_name,
)
from bloomish.runtime.client.state.object_row_reader import Changes, ObjectView
from bloomish.runtime.client.state.value_validation import decode_value, validate_key


class Item(NamedTuple):
    """A key of a map and its value; None if the key has no value any more."""

    key: Any
    value: Any


class Entries:
    """The items of a map.

    Keys are text, bytes, integers, and tuples of these.  Values may also be floats and bools,
    and dicts and lists that JSON can hold.
    """

    program = ""
    """The program that keeps the map."""
    _is_ordered = False
    """Whether a read must see all writes that any replica has acknowledged."""

    def __init__(self, node: QueryableNode, name: str) -> None:
        self._node = node
        self.name = validate_object_name(name)

    async def get(self, key: Any, default: Any = None) -> Any:
        """Return the value of a key."""
        answer = await self._node.ask(
            f"{self.program}.read", self.name, (validate_key(key),), read_only=True
        )
        for _, value in answer.items:
            return decode_value(value)
        return default

    async def items(
        self,
        *,
        prefix: Any = None,
        start: Any = None,
        end: Any = None,
        after: Any = None,
        limit: int | None = None,
    ) -> dict[Any, Any]:
        """Return the keys with their values, all read at one moment, and sorted by key.

        With a `prefix`, only the keys that begin with it are returned.  A prefix is text, bytes, or
        the first items of a tuple.  A range includes `start` and excludes `end`.  To read in pages,
        give a `limit`, and pass the last key of the previous page as `after`.
        """
        view = self._object_view(
            "item", KeyRange.of(prefix=prefix, start=start, end=end, after=after)
        )
        found: dict[Any, Any] = {}
        async for rows in view.rows(limit if limit is None else validate_count("limit", limit, 0)):
            found.update((key, decode_value(value)) for key, value in rows)
        return found

    async def pages(
        self, size: int = 1000, *, prefix: Any = None, start: Any = None, end: Any = None
    ) -> AsyncIterator[dict[Any, Any]]:
        """Yield the items in pages.  Each page is read at a moment of its own."""
        size = validate_count("size", size)
        after = None
        while page := await self.items(
            prefix=prefix, start=start, end=end, after=after, limit=size
        ):
            after = next(reversed(page))
            is_last = len(page) < size
            yield page
            if is_last:
                return

    async def len(self, *, prefix: Any = None, start: Any = None, end: Any = None) -> int:
        """Return the number of keys.

        With a prefix or a range, this reads the keys to count them.
        """
        keys = KeyRange.of(prefix=prefix, start=start, end=end)
        if keys == KeyRange() and f"{self.program}.size" in self._node.collections:
            return sum(
                [int(str(rows[0][0])) async for rows in self._object_view("size", keys).rows()]
            )
        return sum([len(rows) async for rows in self._object_view("item", keys).rows()])

    def changes(
        self,
        *,
        key: Any = None,
        prefix: Any = None,
        start: Any = None,
        end: Any = None,
        current: bool = True,
    ) -> AsyncGenerator[Item]:
        """Yield the `current` items, and then each key that changes, with its new value.

        If a `key`, a `prefix` or a range is given, the node sends only the matching keys.  The
        watch outlives lost connections.  If a key changes several times in a moment, or while the
        node is unreachable, only the last value may be shown.

        Without `current`, the watch begins with this call.  If it has over 10,000 keys and its node
        is restarted or replaced, it ends with `ChangesMissed`.
        """
        view = self._object_view("item", KeyRange.of(key=key, prefix=prefix, start=start, end=end))
        return _items(view.changes(None if current else view.request_cursor()))

    def _object_view(self, output: str, keys: KeyRange) -> ObjectView:
        catch_up = (lambda: self.get(())) if self._is_ordered else None
        return ObjectView(self._node, f"{self.program}.{output}", self.name, keys, catch_up)


async def _items(changes: Changes) -> AsyncGenerator[Item]:
    async with aclosing(changes):
        async for rows in changes:
            for row in rows:
                yield Item(row[0], decode_value(row[1]) if len(row) > 1 else None)
