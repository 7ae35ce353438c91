"""Turns packed changes into rows for SQL, and into changes of digests.

The engine does this without unpacking the changes.  Python translates the unusual ones, and those
that refer to a long text or tuple in a journal.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from bloomish.runtime.evaluate.changes import (
    LAYER,
    Find,
    join_changes,
    referenced_long_values,
    unpack_changes,
)
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.store.sql_tables import DIGESTS, ENGINE, SqlRow, StoredTable

if ENGINE:
    from bloomish import _engine


class SqlChanges(NamedTuple):
    """The changes of one table."""

    table: str
    removed: list[SqlRow]
    added: list[SqlRow]
    digest: int
    """The amount that these changes add to the table's digest."""


class _Layers(dict[int, Any]):
    """Reads the layers of sets when the engine asks for them."""

    def __init__(self, find: Find) -> None:
        self._find = find

    def __missing__(self, serial: int) -> tuple[int, object]:
        return LAYER, self._find(serial)


class ChangeTranslator:
    """Translates the changes of some tables."""

    def __init__(self, tables: Mapping[str, StoredTable]) -> None:
        self._tables = tables
        described = [
            (name, table.salt, [column.shape is not None for column in table.columns])
            for name, table in tables.items()
        ]
        self._engine = _engine.Translator(described) if ENGINE else None

    def rows(self, joined: bytes, find: Find) -> list[SqlChanges]:
        """Return the changes of each table.  `find` returns their long values."""
        found = self._engine and self._engine.translate(joined, _Layers(find), True)
        return [*map(SqlChanges._make, found)] if found else self.translate_in_python(joined, find)

    def digest_deltas(self, commits: Sequence[Mapping[str, bytes]]) -> dict[str, int]:
        """Return, for each table, the amount that these commits add to its digest."""
        long = referenced_long_values(*commits)
        joined = join_changes(*commits, known=long)
        found = self._engine and self._engine.translate(joined, long, False)
        changes = found or self.translate_in_python(join_changes(*commits), None)
        return {table: digest for table, _, _, digest in changes}

    def translate_in_python(self, joined: bytes, find: Find | None) -> list[SqlChanges]:
        """Do what `rows` does, without the engine."""
        changes = defaultdict[str, tuple[list[Row], list[Row]]](lambda: ([], []))
        for name, (removed, added) in unpack_changes(joined, find):
            changes[name][0].extend(removed)
            changes[name][1].extend(added)
        found = []
        for name, both in changes.items():
            table = self._tables[name]
            old, new = map(table.to_sql, both)
            digest = (table.digest(new) - table.digest(old)) % DIGESTS
            found.append(SqlChanges(name, old, new, digest))
        return found
