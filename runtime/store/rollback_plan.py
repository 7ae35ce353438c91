"""Plans what a switch of versions does to each table that has or gets hidden data.

A rollback deletes nothing.  It *hides* the tables and columns that the earlier version lacks, and
they come back with a version that declares them.  Here, `old` is the version before a switch and
`new` the one after it, also in a rollback.  There are three kinds of move:

- `HideTable`: a rollback removes a table.
- `RestoreTable`: a version declares a table that is hidden.
- `ChangeColumns`: a table stays, but some of its columns are hidden, come back, or get other names.

This module reads no rows.  `rollback_hiding.py` applies the moves.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from bloomish import ir
from bloomish.ir.migrations import new_migrations, stored_name
from bloomish.ir.rollback_hidden_data import HiddenPart
from bloomish.ir.service_structure import partition_place
from bloomish.ir.type_compatibility import is_widening
from bloomish.runtime.store.invariant_assertions import require_invariant
from bloomish.runtime.store.schema_compatibility import (
    find_incompatibilities,
    former_table_name,
    keeps_key,
    reasons_without_help,
    source_positions,
    user_tables,
    widened_columns,
)

Columns = tuple[ir.Column, ...]
Parts = Mapping[str, HiddenPart]
"""The hidden part of each table that has one, by the table's name in the old version."""


@dataclass(frozen=True)
class ColumnMapping:
    """Says which old column fills each column of a `target` table."""

    visible: Columns
    hidden: Columns
    target: ir.Collection
    places: Sequence[int | None]
    """For each column of the target: its place among `columns`, or None for its default."""

    @staticmethod
    def build(
        visible: Columns,
        part: HiddenPart | None,
        target: ir.Collection,
        places: Sequence[int | None],
    ) -> ColumnMapping:
        """Return the layout in which hidden columns fill the `places` that visible ones do not."""
        if part is None:
            return ColumnMapping(visible, (), target, places)
        filled = [*places]
        unfilled = [place for place, source in enumerate(places) if source is None]
        wanted = replace(target, columns=tuple(target.columns[place] for place in unfilled))
        for place, source in zip(unfilled, source_positions(part.shape, wanted), strict=True):
            if source is not None:
                filled[place] = len(visible) + source
        return ColumnMapping(visible, part.shape.columns, target, filled)

    @property
    def columns(self) -> Columns:
        """All old columns: first the visible ones, and then the hidden ones."""
        return (*self.visible, *self.hidden)

    @property
    def unused_columns(self) -> list[int]:
        """The places of the old columns that the target lacks.  They are hidden after the move."""
        return [place for place in range(len(self.columns)) if place not in self.places]

    def check_no_cell_lost(self, is_rollback: bool) -> None:
        """Raise BrokenInvariant if rows would lose a cell, or get a cell of another type."""
        name = self.target.name
        columns = self.columns
        for column, place in zip(self.target.columns, self.places, strict=True):
            if place is None:
                require_invariant(column.default, "a column without a source has a default", name)
            else:
                has_values = is_widening(columns[place].type, column.type)
                require_invariant(has_values, "a column's type has all values of its source", name)
        for place in self.unused_columns:
            require_invariant(columns[place].default, "a hidden column has a default", name)
            was_hidden = place >= len(self.visible)
            require_invariant(was_hidden or is_rollback, "only a rollback hides a column", name)


@dataclass(frozen=True)
class HideTable:
    """The new version lacks a table.  It is hidden, together with the columns of its `part`."""

    stored: ir.Collection
    part: HiddenPart | None

    @property
    def name(self) -> str:
        """The name of the table in the old version."""
        return self.stored.name


@dataclass(frozen=True)
class RestoreTable:
    """The new version declares a hidden table.  Columns that this version lacks stay hidden."""

    part: HiddenPart
    layout: ColumnMapping

    @property
    def name(self) -> str:
        """The name under which the table is hidden."""
        return self.part.shape.name


@dataclass(frozen=True)
class ChangeColumns:
    """Both versions have a table.  `part` has the columns that are hidden before the move."""

    stored: ir.Collection
    part: HiddenPart | None
    layout: ColumnMapping

    @property
    def name(self) -> str:
        """The name of the table in the old version."""
        return self.stored.name

    def keeps_hidden_cells(self, key_size: int) -> bool:
        """Return whether the same columns stay hidden, under the same table name and keys.

        Hidden cells are stored by the first `key_size` columns: all, if the table has no key.
        """
        stored = self.stored
        layout = self.layout
        target = self.layout.target
        return (
            stored.name == target.name
            and layout.unused_columns == [*range(len(layout.visible), len(layout.columns))]
            and [*layout.places[:key_size]] == [*range(key_size)]
            and stored.columns[:key_size] == target.columns[:key_size]
            and sum(column.key for column in stored.columns)
            == sum(column.key for column in target.columns)
        )


Move = HideTable | RestoreTable | ChangeColumns


def plan_moves(old: ir.Program, new: ir.Program, parts: Parts, is_rollback: bool) -> Iterator[Move]:
    """Yield a move for each table that needs one.  `upgrade.py` converts all other tables."""
    before, after = user_tables(old), user_tables(new)
    hidden_tables = {name: part for name, part in parts.items() if part.is_table}
    hidden_columns = {name: part for name, part in parts.items() if not part.is_table}
    # In a rollback, the old version is the later one.  So its `renamed` gives the new names.
    unmatched = (
        {former_table_name(table, after): table for table in before.values()} if is_rollback else {}
    )
    for name, target in after.items():
        stored = unmatched.pop(name, None) or before.get(former_table_name(target, before))
        if stored is None:
            if part := hidden_tables.get(former_table_name(target, parts)):
                yield RestoreTable(
                    part, ColumnMapping.build((), part, target, [None] * len(target.columns))
                )
            continue
        part = hidden_columns.get(stored.name)
        if is_rollback:
            places = _rollback_column_positions(stored, target)
            is_needed = part is not None or not _is_unchanged(stored, target, places)
        else:
            places = source_positions(stored, target)
            # `upgrade.py` refuses a table that does not fit.
            is_needed = part is not None and not any(find_incompatibilities(stored, target))
        if is_needed:
            yield ChangeColumns(
                stored, part, ColumnMapping.build(stored.columns, part, target, places)
            )
    for stored in unmatched.values():
        yield HideTable(stored, hidden_columns.get(stored.name))


def _rollback_column_positions(later: ir.Collection, earlier: ir.Collection) -> list[int | None]:
    """Return for each column of the earlier table its place in the later one."""
    sources = source_positions(earlier, later)
    has_all = all(place in sources for place in range(len(earlier.columns)))
    require_invariant(has_all, "a later version has each column of the earlier one", earlier.name)
    return [sources.index(place) for place in range(len(earlier.columns))]


def _is_unchanged(old: ir.Collection, new: ir.Collection, places: Sequence[int | None]) -> bool:
    return (old.name, old.columns) == (new.name, new.columns) and places == source_positions(
        old, new
    )


def find_conflicts(
    old: ir.Program, new: ir.Program, parts: Parts, is_rollback: bool
) -> Iterator[tuple[str, str]]:
    """Yield (table, reason) for hidden data that `new` can neither restore nor keep hidden."""
    for migration in new_migrations(old, new):
        used = {
            name
            for collection in migration.collections
            for name in (stored_name(collection.name), collection.was)
        }
        for name in sorted(used & parts.keys()):
            yield name, f"the migration `{migration.name}` uses {name}"
    before = user_tables(old)
    for name, table in user_tables(new).items():
        if name in parts and name not in before and former_table_name(table, before) in before:
            yield name, f"another table gets the name {name}"
    for move in plan_moves(old, new, parts, is_rollback):
        match move:
            case HideTable(stored):
                yield from _name_conflicts(stored.name, parts)
            case RestoreTable(part, layout):
                yield from ((move.name, reason) for reason in _reasons_not_to_restore(part, layout))
                if _is_partitioned(old, part.shape) != _is_partitioned(new, layout.target):
                    yield move.name, f"{layout.target.name} is partitioned in only one version"
            case ChangeColumns(_, part, layout):
                if part is not None:
                    yield from (
                        (move.name, reason) for reason in _reasons_not_to_restore(part, layout)
                    )
                if layout.unused_columns:
                    yield from _name_conflicts(layout.target.name, parts)


def _name_conflicts(name: str, parts: Parts) -> Iterator[tuple[str, str]]:
    """Yield a conflict if a move would hide data under the name of a hidden table."""
    if name in parts and parts[name].is_table:
        yield name, f"data of another table would be hidden under the name {name}"


def _reasons_not_to_restore(part: HiddenPart, layout: ColumnMapping) -> Iterator[str]:
    """Yield why a table's hidden columns do not fit the columns that would restore them.

    Columns that the target lacks stay hidden, if they have a default and are no key.  The others
    are compared with the target's columns, as an upgrade would compare two tables.
    """
    target = layout.target
    columns = layout.columns
    hidden = range(len(layout.visible), len(columns))
    staying = [at for at in layout.unused_columns if columns[at].default and not columns[at].key]
    restored = tuple(columns[at] for at in hidden if at not in staying)
    pairs = zip(target.columns, layout.places, strict=True)
    restoring = tuple(column for column, at in pairs if part.is_table or at in hidden)
    was = replace(part.shape, columns=restored)
    now = replace(target, columns=restoring)
    yield from reasons_without_help(find_incompatibilities(was, now))
    for _, column in widened_columns(was, now):
        yield f"the column `{column.name}` of {target.name} has another kind of number"
    if part.is_table and not keeps_key(was, now):
        yield f"{target.name} has another key"


def _is_partitioned(program: ir.Program, table: ir.Collection) -> bool:
    """Return whether each group of a partitioned service holds only a part of a table."""
    return partition_place(program.service, table) is not None
