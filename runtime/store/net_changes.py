"""Computes the net effect of the changes of many commits.

Most rows change again and again, or are gone soon, such as the commands of a log.
"""

from collections.abc import Iterator, Mapping
from functools import partial

from bloomish.runtime.evaluate.changes import Find, join_changes, pack_changes, unpack_changes
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.store.changes_to_sql import ChangeTranslator, SqlChanges
from bloomish.runtime.store.sql_tables import ENGINE, StoredTable

if ENGINE:
    from bloomish import _engine

# SQLite takes the rows in about PARTS parts, so that no step delays the node for long.
FEW = 10
PARTS = 256
PART = 1 << 16
"""The engine ends a part after this many bytes, even if it has few rows."""


class PythonNetChanges:
    """For each key, the row that was there at first and the row that is there now."""

    def __init__(self, tables: Mapping[str, StoredTable], find: Find) -> None:
        self._tables = tables
        self._find = find
        self._rows: dict[str, dict[object, list[Row | None]]] = {}

    def add(self, joined: bytes) -> None:
        """Merge the changes of the next commit into the net effect."""
        for name, (removed, added) in unpack_changes(joined, self._find):
            key = self._tables[name].row_key
            rows = self._rows.setdefault(name, {})
            for row in removed:
                rows.setdefault(key(row), [row, None])[1] = None
            for row in added:
                rows.setdefault(key(row), [None, None])[1] = row

    def __len__(self) -> int:
        """Return how many keys have rows to remove or to add."""
        return sum(sum(map(any, rows.values())) for rows in self._rows.values())

    def part(self, few: int) -> bytes:
        """Remove and return the changes of up to `few` keys of one table; b"" at the end."""
        for name, rows in self._rows.items():
            pairs: list[list[Row | None]] = []
            while rows and len(pairs) < few:
                pairs += filter(any, [rows.popitem()[1]])
            if pairs:
                removed, added = ([*filter(None, side)] for side in zip(*pairs, strict=True))
                return join_changes(pack_changes({name: (removed, added)}))
        return b""


class NetChanges:
    """The net changes of many commits.  The engine translates only the remaining rows for SQL.

    `add` takes the changes of a commit without its long values.  `find` returns the long values.
    With `only_long`, the engine leaves out the rows that have no long value.
    """

    def __init__(
        self, tables: Mapping[str, StoredTable], find: Find, only_long: bool = False
    ) -> None:
        keys = [(name, table.key_places) for name, table in tables.items()]
        self._net = _engine.Net(keys, only_long) if ENGINE else PythonNetChanges(tables, find)
        self.add = self._net.add
        self._find = find
        self._translator = ChangeTranslator(tables)

    def __len__(self) -> int:
        """Return about how many parts `__iter__` yields."""
        return min(-(-len(self._net) // FEW), PARTS)

    def parts(self) -> Iterator[bytes]:
        """Yield the changes of a table, a few at a time.  Equal keys stay together."""
        return iter(partial(self._net.part, max(FEW, len(self._net) // PARTS)), b"")

    def __iter__(self) -> Iterator[SqlChanges]:
        """Yield the parts of `parts`, translated for SQL."""
        for part in self.parts():
            yield from self._translator.rows(part, self._find)
