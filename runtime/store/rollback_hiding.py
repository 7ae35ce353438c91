"""Hides the tables and columns that a rollback removes, and restores them in a later version.

This happens when a replica switches versions, before `upgrade.py` looks at the tables.
`rollback_plan.py` plans a move for each affected table, and this module derives the rows.
`serving/core/hidden.py` keeps the hidden data until a version declares it.

Only cells that differ from their defaults are kept.  The functions here mostly return `LazyRows`,
so that calls do not wait for Python at a switch.  The new engine derives the same rows from the
memory of the old engine (`state_transfer.rs`).  The store reads the `LazyRows` later, when it
writes its tables.

A table without a key is slower: to hide one of its columns, each replica sorts all its rows in
Python while calls wait.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import groupby
from typing import Any, assert_never

from bloomish import ir
from bloomish.ir.errors import Message
from bloomish.ir.rollback_hidden_data import HIDDEN_ROWS, HIDDEN_SHAPES, HiddenPart, hidden_parts
from bloomish.ir.service_structure import Written
from bloomish.ir.value_order import order_key
from bloomish.lattices.values import Values
from bloomish.runtime.evaluate.evaluator import HeldInMemory, HideCells, RevealHiddenCells, Row
from bloomish.runtime.evaluate.row_selection import Comparison, sort_rows
from bloomish.runtime.store.invariant_assertions import require_invariant
from bloomish.runtime.store.lazy_table_loading import (
    ConcatenatedRows,
    LazyRows,
    memory_location,
    rearrange_columns,
    row_chunks,
    rows_unlike_default,
    select_rows,
)
from bloomish.runtime.store.migrations import Tables
from bloomish.runtime.store.rollback_plan import (
    ChangeColumns,
    ColumnMapping,
    HideTable,
    Move,
    Parts,
    RestoreTable,
    find_conflicts,
    plan_moves,
)
from bloomish.runtime.store.schema_compatibility import (
    UpgradeRefused,
    common_tables,
    convert_rows,
    durable_tables,
    find_incompatibilities,
)
from bloomish.runtime.store.sql_tables import row_key

BLOCK = 20_000
"""How many hidden rows one command drops."""


def hidden_row_conflicts(
    old: ir.Program, new: ir.Program, tables: Tables, is_rollback: bool
) -> Iterator[str]:
    """Yield why a new version would lose hidden rows."""
    if parts := hidden_parts(tables):
        yield from _data_losses(find_conflicts(old, new, parts, is_rollback), parts, tables)


def _data_losses(
    conflicts: Iterable[tuple[str, str]], parts: Parts, tables: Tables
) -> Iterator[str]:
    """Yield a problem for each conflict of a part that has rows."""
    for name, reason in conflicts:
        if _hidden_rows_of(name, tables[HIDDEN_ROWS], limit=1):
            yield Message(
                f"a rollback has hidden {parts[name]}, and {reason}",
                "first install a version that declares it as it was, and change it "
                f"afterwards. If you do not need it, run `bloomish admin drop-hidden {name}`",
            )


def apply_hiding(
    old: ir.Program, new: ir.Program, tables: Tables, values: Values, is_rollback: bool
) -> tuple[ir.Program, Tables]:
    """Return the old program and its rows, with the affected tables in their new form.

    Raise UpgradeRefused if hidden rows would be lost.
    """
    stored = hidden_parts(tables)
    if HIDDEN_ROWS not in durable_tables(new) or not (stored or is_rollback):
        return old, tables
    conflicts = [*find_conflicts(old, new, stored, is_rollback)]
    if problems := [*_data_losses(conflicts, stored, tables)]:
        raise UpgradeRefused("\n".join(problems), problems)
    # A part that still has a conflict has no rows, so it can be dropped.
    empty = {name for name, _ in conflicts}
    parts = {name: part for name, part in stored.items() if name not in empty}
    moves = [*plan_moves(old, new, parts, is_rollback)]
    _check_moves(old, new, parts, moves, is_rollback)
    switch = _VersionSwitch(old, new, tables, values)
    for name in {name for name in parts if parts[name].is_table} - _restored_tables(moves):
        switch.mark_part_hidden(name, parts[name])
    for move in moves:
        switch.apply(move)
    return switch.program_and_rows(stored)


def _restored_tables(moves: Sequence[Move]) -> set[str]:
    return {move.name for move in moves if isinstance(move, RestoreTable)}


def _check_moves(
    old: ir.Program, new: ir.Program, parts: Parts, moves: Sequence[Move], is_rollback: bool
) -> None:
    """Raise BrokenInvariant if the moves would lose a table, a column or hidden cells."""
    for move in moves:
        if isinstance(move, HideTable):
            require_invariant(is_rollback, "only a rollback hides a table", move.name)
        else:
            move.layout.check_no_cell_lost(is_rollback)
    carried = {move.name for move in moves if move.part is not None}
    for stored, target in common_tables(old, new):
        part = parts.get(stored.name)
        if (
            part is not None
            and not part.is_table
            and not any(find_incompatibilities(stored, target))
        ):
            invariant = "hidden columns are dropped only with their table"
            require_invariant(stored.name in carried, invariant, stored.name)


class _VersionSwitch:
    """Collects the visible tables and the hidden data that the moves of one switch leave."""

    def __init__(self, old: ir.Program, new: ir.Program, tables: Tables, values: Values) -> None:
        assert new.service is not None and new.service.source is not None
        self._old = old
        self._tables = tables
        self._values = values
        self._key_size = Written(new.service.source).key_size
        self._taken: set[str] = set()
        """The visible tables of the old version that the moves have taken."""
        self._visible: dict[str, tuple[ir.Collection, Iterable[Row]]] = {}
        """The tables that the moves have made, with their rows."""
        self._parts: dict[str, HiddenPart] = {}
        """All that is hidden after the switch."""
        self._new_cells: dict[str, Iterable[Row]] = {}
        """The rows of `HIDDEN_ROWS` for the parts that change.  Other parts keep their rows."""

    def apply(self, move: Move) -> None:
        """Derive the rows of one table, and its hidden rows."""
        if not isinstance(move, RestoreTable):
            self._taken.add(move.name)
        match move:
            case HideTable():
                self._hide_table(move)
            case RestoreTable(part, layout):
                self._fill_target_table(layout, _restored_rows(part, self._tables[HIDDEN_ROWS]))
            case ChangeColumns(stored, HiddenPart() as part, layout) if move.keeps_hidden_cells(
                self._key_size(layout.target.name)
            ):
                # This is the usual upgrade while columns are hidden.  It reads no hidden row.
                self.mark_part_hidden(stored.name, part)
                self._fill_target_table(
                    replace(layout, hidden=()), self._rows_with_hidden_cells(stored, None)
                )
            case ChangeColumns(stored, part, layout):
                self._fill_target_table(layout, self._rows_with_hidden_cells(stored, part))
            case _:
                assert_never(move)

    def mark_part_hidden(self, name: str, part: HiddenPart) -> None:
        """Note that a part is hidden after the switch."""
        require_invariant(
            name not in self._parts, "no hidden data replaces other hidden data", name
        )
        self._parts[name] = part

    def _hide(self, part: HiddenPart, cells: Iterable[Row]) -> None:
        self.mark_part_hidden(part.shape.name, part)
        self._new_cells[part.shape.name] = cells

    def _hide_table(self, move: HideTable) -> None:
        stored = move.stored
        part = move.part
        columns = stored.columns + (part.shape.columns if part else ())
        key_size = sum(column.key for column in stored.columns) or len(columns)
        cells = _hidden_rows(stored.name, self._rows_with_hidden_cells(stored, part), key_size, ())
        self._hide(HiddenPart(replace(stored, columns=columns), is_table=True), cells)

    def _rows_with_hidden_cells(
        self, stored: ir.Collection, part: HiddenPart | None
    ) -> Iterable[Row]:
        """Return the rows of an old table, with the cells of its hidden columns at the end."""
        rows = self._tables.get(stored.name, ())
        return _append_hidden_cells(stored, part, rows, self._tables[HIDDEN_ROWS]) if part else rows

    def _fill_target_table(self, layout: ColumnMapping, whole_rows: Iterable[Row]) -> None:
        """Make the target table of a layout, and hide the columns that the target lacks."""
        target = layout.target
        rows = _convert_rows(layout, whole_rows, self._values)
        if layout.unused_columns:
            old_values = self._values.with_lattices(self._old.lattices)
            hiding = tuple(
                _with_stored_default(layout.columns[at], old_values) for at in layout.unused_columns
            )
            rows, cells = _split_hidden_columns(target, self._key_size(target.name), hiding, rows)
            self._hide(HiddenPart(replace(target, columns=hiding), is_table=False), cells)
        self._visible[target.name] = target, rows

    def program_and_rows(self, before: Parts) -> tuple[ir.Program, Tables]:
        """Return the old program and its rows after the moves.  `before` was hidden until now."""
        old = self._old
        tables = self._tables
        shapes = {
            collection.name: collection
            for collection in old.collections
            if collection.name not in self._taken
        }
        result = {name: rows for name, rows in tables.items() if name not in self._taken}
        for name, (shape, rows) in self._visible.items():
            require_invariant(name not in result, "a moved table replaces no other table", name)
            shapes[name] = shape
            result[name] = rows
        result[HIDDEN_SHAPES] = [(name, part.stored_text) for name, part in self._parts.items()]
        if self._new_cells or self._parts.keys() != before.keys():
            unchanged = self._parts.keys() - self._new_cells
            old_cells = [_hidden_rows_of(name, tables[HIDDEN_ROWS]) for name in unchanged]
            result[HIDDEN_ROWS] = ConcatenatedRows([*old_cells, *self._new_cells.values()])
        return replace(old, collections=tuple(shapes.values())), result


def _hidden_rows_of(name: str, hidden: Iterable[Row], limit: int | None = None) -> list[Row]:
    return select_rows(hidden, [Comparison(0, "==", name)], limit)


def _with_stored_default(column: ir.Column, values: Values) -> ir.Column:
    """Return a column whose default has the form of stored values, so that they can be compared."""
    return replace(column, default=(values.conform_value(column.default[0], column.type),))


# -- from hidden rows to cells.  In each function, `hidden` has the hidden rows of all tables.


def _restored_rows(part: HiddenPart, hidden: Iterable[Row]) -> LazyRows:
    """Return the rows of a hidden table."""
    name = part.shape.name
    width = len(part.shape.columns)

    def steps() -> Iterator[list[Row]]:
        stored: list[Any] = [row for row in hidden if row[0] == name]
        yield [(*key, *cells) for _, key, variants, _ in stored for cells in variants]

    if (source := _memory_location(hidden)) is None:
        return LazyRows(steps)
    revealing = RevealHiddenCells(source.collection, name, ())
    held = HeldInMemory(source.evaluator, "", range(width), (None,) * width, revealing)
    return LazyRows(steps, held=held)


def _append_hidden_cells(
    table: ir.Collection, part: HiddenPart, rows: Iterable[Row], hidden: Iterable[Row]
) -> Iterable[Row]:
    """Return the rows of a table, with the cells of its hidden columns at the end."""
    defaults = tuple(column.default[0] for column in part.shape.columns)
    if not _hidden_rows_of(table.name, hidden, limit=1):
        places = [*range(len(table.columns)), *[None] * len(defaults)]
        return rearrange_columns(rows, places, (*[None] * len(table.columns), *defaults))

    def steps() -> Iterator[list[Row]]:
        stored: list[Any] = [row for row in hidden if row[0] == table.name]
        key_of = row_key(table)
        find = {key_of(key): variants for _, key, variants, _ in stored}.get
        usual = (defaults,)
        for step in row_chunks(rows):
            yield [row + cells for row in step for cells in find(key_of(row), usual)]

    # The engine needs both tables unchanged, and in one evaluator.
    source = _memory_location(hidden)
    visible = _memory_location(rows)
    if source is None or visible is None or visible.evaluator is not source.evaluator:
        return LazyRows(steps)
    width = len(table.columns) + len(defaults)
    revealing = RevealHiddenCells(source.collection, table.name, defaults)
    held = HeldInMemory(
        source.evaluator, visible.collection, range(width), (None,) * width, revealing
    )
    return LazyRows(steps, held=held)


def _memory_location(rows: Iterable[Row]) -> HeldInMemory | None:
    """Return where an evaluator holds these rows, unless their columns have been rearranged."""
    return rows.held if isinstance(rows, LazyRows) else None


# -- from cells to hidden rows


def _convert_rows(layout: ColumnMapping, rows: Iterable[Row], values: Values) -> Iterable[Row]:
    """Return the rows with the target's columns first, and then the columns to hide."""

    def named(column: ir.Column, name: object) -> ir.Column:
        return replace(column, name=str(name), was="")

    # `convert_rows` matches columns by name, so each column is named after its old place.
    target = layout.target
    old = [named(column, place) for place, column in enumerate(layout.columns)]
    wanted = (
        named(column, f"new {column.name}" if place is None else place)
        for column, place in zip(target.columns, layout.places, strict=True)
    )
    new = (*wanted, *(old[place] for place in layout.unused_columns))
    return convert_rows(
        replace(target, columns=(*old,)), replace(target, columns=new), rows, values
    )


def _split_hidden_columns(
    table: ir.Collection, key_size: int, hiding: Sequence[ir.Column], rows: Iterable[Row]
) -> tuple[Iterable[Row], Iterable[Row]]:
    """Return the rows without the columns to hide, and the hidden rows for these columns."""
    width = len(table.columns)
    if key_size == width and not any(column.key for column in table.columns):
        return _split_without_key(table, hiding, rows)
    places = [*range(key_size), *range(width, width + len(hiding))]
    keyed = rearrange_columns(rows, places, (None,) * len(places))
    hidden = _hidden_rows(table.name, keyed, key_size, hiding)
    return rearrange_columns(rows, range(width), (None,) * width), hidden


def _split_without_key(
    table: ir.Collection, hiding: Sequence[ir.Column], rows: Iterable[Row]
) -> tuple[list[Row], list[Row]]:
    """Do what `_split_hidden_columns` does.

    Rows that differ only in hidden columns merge into one row.
    """
    width = len(table.columns)
    defaults = tuple(column.default[0] for column in hiding)
    visible = []
    variants = []
    for _, alike in groupby(sort_rows(select_rows(rows)), row_key(table)):
        first, *others = alike
        visible.append(first[:width])
        if others or order_key(first[width:]) != order_key(defaults):
            variants.append((first[:width], tuple(row[width:] for row in (first, *others))))
    return visible, _number_hidden_rows_per_key(table.name, variants)


def _hidden_rows(
    name: str, rows: Iterable[Row], key_size: int, columns: Sequence[ir.Column]
) -> LazyRows:
    """Return the hidden rows for rows that have a key, and then the cells to hide.

    A row is left out if its cells are the defaults of `columns`.  Without `columns`, the whole
    table is hidden, and each row is kept.
    """
    defaults = tuple(column.default[0] for column in columns) if columns else None

    def steps() -> Iterator[list[Row]]:
        visible_rows = rows
        if defaults:
            # Keys compare exactly: unlike in Python, 1 is not True.
            keys = tuple(replace(column, key=True) for column in columns)
            exactly = row_key(ir.Collection(name, "table", keys))
            usual = exactly(defaults)
            candidates = rows_unlike_default(rows, dict(enumerate(defaults, key_size)))
            visible_rows = (row for row in candidates if exactly(row[key_size:]) != usual)
        yield _number_hidden_rows_per_key(
            name, ((row[:key_size], (row[key_size:],)) for row in sort_rows([*visible_rows]))
        )

    held = memory_location(rows)
    hiding = HideCells(name, key_size, defaults, BLOCK)
    return LazyRows(steps, held=held and replace(held, hiding=hiding))


def _number_hidden_rows_per_key(name: str, variants: Iterable[tuple[Row, Row]]) -> list[Row]:
    """Return a hidden row for each key, given the hidden cells of each row with that key."""
    return [(name, key, cells, number // BLOCK) for number, (key, cells) in enumerate(variants)]
