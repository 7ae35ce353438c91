"""Hides the tables and columns that a rollback removes, and restores them in a later version.

This happens when a replica switches versions, before `upgrade.py` looks at the tables.  Each
affected table first gets back its hidden columns.  It then gets the columns of the new version, and
the columns that this version lacks are hidden again.  `serving/core/hidden.py` keeps the hidden
data until a version declares it.

Only cells that differ from their defaults are kept.  The functions here mostly return `LazyRows`,
so that calls do not wait for Python at a switch.  The new engine derives the same rows from the
memory of the old engine (`handover.rs`).  The store reads the `LazyRows` later, when it writes its
tables.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import groupby
from typing import Any

from bloomish import ir
from bloomish.ir.hidden import HIDDEN_ROWS, HIDDEN_SHAPES, HiddenPart, hidden_parts
from bloomish.ir.migrations import new_migrations, stored_name
from bloomish.ir.order import order_key
from bloomish.ir.service import Written
from bloomish.lattices.values import Values
from bloomish.runtime.evaluate.evaluator import Held, Hiding, Revealing, Row
from bloomish.runtime.evaluate.selection import Comparison, in_order
from bloomish.runtime.store.lazy_rows import (
    Joined,
    LazyRows,
    held_rows,
    mostly_unlike,
    rearranged,
    selected,
    steps_of,
)
from bloomish.runtime.store.migrations import Tables
from bloomish.runtime.store.shapes import (
    UpgradeRefused,
    converted,
    durable_tables,
    first_lines,
    keeps_key,
    misfits,
    old_name,
    source_places,
    user_tables,
    widened,
)
from bloomish.runtime.store.tables import row_key

BLOCK = 20_000
"""How many hidden rows one command drops."""


@dataclass(frozen=True)
class _Move:
    """Says where each column of a table comes from when the version changes.

    Without a `target`, the whole table is hidden.
    """

    stored: ir.Collection | None
    part: HiddenPart | None
    target: ir.Collection | None
    places: Sequence[int | None] = ()
    """For each column of the target: its place among `columns`, or None for its default."""

    @property
    def name(self) -> str:
        """The name of the table in the old version."""
        table = self.stored or (self.part and self.part.shape)
        assert table is not None
        return table.name

    @property
    def visible(self) -> tuple[ir.Column, ...]:
        return self.stored.columns if self.stored else ()

    @property
    def columns(self) -> tuple[ir.Column, ...]:
        """The stored columns, and then the hidden ones."""
        return (*self.visible, *(self.part.shape.columns if self.part else ()))

    @property
    def leaving(self) -> list[int]:
        """The positions of the columns that are hidden after the change."""
        return [place for place in range(len(self.columns)) if place not in self.places]


def _moves(
    old: ir.Program, new: ir.Program, parts: Mapping[str, HiddenPart], is_rollback: bool
) -> Iterator[_Move]:
    """Yield a `_Move` for each table that needs one.

    A table needs one if it has or gets hidden columns, or if the whole table is hidden or restored.
    """
    before, after = user_tables(old), user_tables(new)
    later = {old_name(table, after): table for table in before.values()} if is_rollback else {}
    for name, target in after.items():
        stored = later.pop(name, None) or before.get(old_name(target, before))
        part = parts.get(stored.name if stored else old_name(target, parts))
        places: list[int | None] = [None] * len(target.columns)
        if stored and is_rollback:
            sources = source_places(target, stored)
            places = [*map(sources.index, range(len(target.columns)))]
            if not part and stored.name == name and stored.columns == target.columns:
                if places == source_places(stored, target):
                    continue
        elif part is None or part.is_table == bool(stored) or any(misfits(stored, target)):
            continue
        elif stored:
            places = source_places(stored, target)
        if part:
            open_ = [place for place, source in enumerate(places) if source is None]
            wanted = replace(target, columns=tuple(target.columns[place] for place in open_))
            for place, source in zip(open_, source_places(part.shape, wanted), strict=True):
                if source is not None:
                    places[place] = source + (len(stored.columns) if stored else 0)
        yield _Move(stored, part, target, places)
    yield from (_Move(stored, parts.get(stored.name), None) for stored in later.values())


def _problems(
    old: ir.Program, new: ir.Program, parts: Mapping[str, HiddenPart], is_rollback: bool
) -> Iterator[tuple[str, str]]:
    """Yield (table, reason) for hidden data that `new` can neither restore nor keep hidden."""
    for migration in new_migrations(old, new):
        used = {n for one in migration.collections for n in (stored_name(one.name), one.was)}
        for name in sorted(used & parts.keys()):
            yield name, f"the migration `{migration.name}` uses {name}"
    before = user_tables(old)
    for name, table in user_tables(new).items():
        if name in parts and name not in before and old_name(table, before) in before:
            yield name, f"another table gets the name {name}"
    for move in _moves(old, new, parts, is_rollback):
        if move.part and move.target:
            for problem in _misfits(move, move.part, move.target):
                yield move.name, problem
            if move.part.is_table and _is_split(old, move.part.shape) != _is_split(
                new, move.target
            ):
                yield move.name, f"{move.target.name} is split by another column than before"


def _misfits(move: _Move, part: HiddenPart, target: ir.Collection) -> Iterator[str]:
    """Yield why a table's hidden columns do not fit the columns that would restore them."""
    first, columns = len(move.visible), move.columns
    staying = [at for at in move.leaving if columns[at].default and not columns[at].key]
    taken = (columns[at] for at in range(first, len(columns)) if at not in staying)
    pairs = zip(target.columns, move.places, strict=True)
    taking = (one for one, at in pairs if (part.is_table if at is None else at >= first))
    was, now = replace(part.shape, columns=(*taken,)), replace(target, columns=(*taking,))
    yield from first_lines(misfits(was, now))
    for _, one in widened(was, now):
        yield f"the column `{one.name}` of {target.name} has another kind of number"
    if part.is_table and not keeps_key(was, now):
        yield f"{target.name} has another key"


def _is_split(program: ir.Program, table: ir.Collection) -> bool:
    partition = program.service.partition if program.service else None
    return partition is not None and table.columns[0].name == partition.by


def hidden_conflicts(
    old: ir.Program, new: ir.Program, tables: Tables, is_rollback: bool
) -> Iterator[str]:
    """Yield why a new version would lose hidden rows."""
    parts = hidden_parts(tables)
    for name, problem in _problems(old, new, parts, is_rollback) if parts else ():
        if selected(tables[HIDDEN_ROWS], [Comparison(0, "==", name)]):
            yield (
                f"a rollback has hidden {parts[name]}, and {problem}\n"
                "  help: first install a version that declares it as it was, and change it "
                f"afterwards. If you do not need it, run `bloomish drop-hidden {name}`"
            )


def with_hidden(
    old: ir.Program, new: ir.Program, tables: Tables, values: Values, is_rollback: bool
) -> tuple[ir.Program, Tables]:
    """Return the old program and its rows, with the affected tables in their new form.

    Raise UpgradeRefused if hidden rows would be lost.
    """
    parts = hidden_parts(tables)
    if HIDDEN_ROWS not in durable_tables(new) or not (parts or is_rollback):
        return old, tables
    if conflicts := [*hidden_conflicts(old, new, tables, is_rollback)]:
        raise UpgradeRefused("\n".join(conflicts), conflicts)
    for name, _ in [*_problems(old, new, parts, is_rollback)]:
        parts.pop(name, None)  # it has no rows
    assert new.service is not None and new.service.source is not None
    service, old_values = Written(new.service.source), values.with_lattices(old.lattices)
    moves = [*_moves(old, new, parts, is_rollback)]
    gone = {move.name for move in moves}
    shapes = {one.name: one for one in old.collections if one.name not in gone}
    result = {name: rows for name, rows in tables.items() if name not in gone}
    left = {name: one for name, one in parts.items() if one.is_table and name not in gone}
    hidden: dict[str, Iterable[Row]] = {}
    for move in moves:
        rows, target = tables.get(move.name, ()), move.target
        if target and move.part and _keeps_part(move, target, service.key_size(target.name)):
            left[target.name] = move.part
            move = replace(move, part=None)
        elif move.part:
            rows = _revealed(move, move.part, rows, tables[HIDDEN_ROWS])
        if target is None:
            shape = replace(old_table := user_tables(old)[move.name], columns=move.columns)
            size = sum(one.key for one in old_table.columns) or len(shape.columns)
            left[move.name] = HiddenPart(shape, is_table=True)
            hidden[move.name] = _hidden(move.name, rows, size, ())
            continue
        hiding = tuple(_in_form(move.columns[at], old_values) for at in move.leaving)
        shapes[target.name], rows = target, _converted(move, target, rows, values)
        if hiding:
            left[target.name] = HiddenPart(replace(target, columns=hiding), is_table=False)
            rows, hidden[target.name] = _split(target, service.key_size(target.name), hiding, rows)
        result[target.name] = rows
    result[HIDDEN_SHAPES] = [(name, one.text) for name, one in left.items()]
    if hidden or left.keys() != hidden_parts(tables).keys():
        staying = [_rows_of(tables, name) for name in left.keys() - hidden]
        result[HIDDEN_ROWS] = Joined([*staying, *hidden.values()])
    return replace(old, collections=tuple(shapes.values())), result


def _keeps_part(move: _Move, target: ir.Collection, size: int) -> bool:
    """Return whether the hidden cells of a table stay as they are, under the same keys."""
    stored, first = move.stored, len(move.visible)
    return (
        stored is not None
        and stored.name == target.name
        and move.leaving == [*range(first, len(move.columns))]
        and [*move.places[:size]] == [*range(size)]
        and stored.columns[:size] == target.columns[:size]
        and sum(one.key for one in stored.columns) == sum(one.key for one in target.columns)
    )


def _rows_of(tables: Tables, name: str) -> list[Row]:
    return selected(tables[HIDDEN_ROWS], [Comparison(0, "==", name)])


def _in_form(column: ir.Column, values: Values) -> ir.Column:
    return replace(column, default=(values.lift(column.default[0], column.type),))


def _revealed(
    move: _Move, part: HiddenPart, rows: Iterable[Row], hidden: Iterable[Row]
) -> Iterable[Row]:
    """Return the rows of a table with its hidden columns.  `hidden` has those of all tables."""
    stored, name = move.stored, move.name
    defaults = tuple(one.default[0] for one in part.shape.columns) if stored else ()
    if stored and not selected(hidden, [Comparison(0, "==", name)], limit=1):
        places = [*range(len(stored.columns)), *[None] * len(defaults)]
        return rearranged(rows, places, (*[None] * len(stored.columns), *defaults))

    def steps() -> Iterator[list[Row]]:
        cells: list[Any] = [row for row in hidden if row[0] == name]
        if stored is None:
            yield [(*key, *some) for _, key, variants, _ in cells for some in variants]
            return
        key_of = row_key(stored)
        find, usual = {key_of(key): variants for _, key, variants, _ in cells}.get, (defaults,)
        for step in steps_of(rows):
            yield [row + some for row in step for some in find(key_of(row), usual)]

    # The engine needs both tables unchanged, and in one evaluator.
    source = hidden.held if isinstance(hidden, LazyRows) else None
    visible = rows.held if stored and isinstance(rows, LazyRows) else None
    if not source or (stored and not (visible and visible.evaluator is source.evaluator)):
        return LazyRows(steps)
    collection, size = visible.collection if visible else "", len(move.columns)
    revealing = Revealing(source.collection, name, defaults)
    held = Held(source.evaluator, collection, range(size), (None,) * size, revealing)
    return LazyRows(steps, held=held)


def _converted(
    move: _Move, target: ir.Collection, rows: Iterable[Row], values: Values
) -> Iterable[Row]:
    """Return the rows with the target's columns first, and then the columns to hide."""

    def named(column: ir.Column, name: object) -> ir.Column:
        return replace(column, name=str(name), was="")

    known = [named(one, place) for place, one in enumerate(move.columns)]
    wanted = (
        named(one, f"new {one.name}" if place is None else place)
        for one, place in zip(target.columns, move.places, strict=True)
    )
    after = (*wanted, *(known[place] for place in move.leaving))
    return converted(
        replace(target, columns=(*known,)), replace(target, columns=after), rows, values
    )


def _split(
    table: ir.Collection, size: int, hiding: Sequence[ir.Column], rows: Iterable[Row]
) -> tuple[Iterable[Row], Iterable[Row]]:
    """Return the rows without the columns to hide, and the hidden rows for these columns."""
    width, defaults = len(table.columns), tuple(one.default[0] for one in hiding)
    if size == width and not any(one.key for one in table.columns):
        # If the table has no key, rows that differ only in hidden columns merge into one row while
        # these columns are hidden.
        visible, cells = [], []
        key_of = row_key(table)
        for _, same in groupby(in_order(selected(rows)), key_of):
            first, *others = same
            visible.append(first[:width])
            if others or order_key(first[width:]) != order_key(defaults):
                cells.append((first[:width], tuple(row[width:] for row in (first, *others))))
        return visible, _numbered(table.name, cells)
    places = [*range(size), *range(width, width + len(hiding))]
    keyed = rearranged(rows, places, (None,) * len(places))
    hidden = _hidden(table.name, keyed, size, hiding)
    return rearranged(rows, range(width), (None,) * width), hidden


def _hidden(name: str, rows: Iterable[Row], size: int, columns: Sequence[ir.Column]) -> LazyRows:
    """Return the hidden rows for rows that have a key of `size` columns, and then the cells.

    A row is left out if its cells are the defaults of `columns`.  Without `columns`, the whole
    table is hidden, and each row is kept.
    """
    defaults = tuple(one.default[0] for one in columns) if columns else None

    def steps() -> Iterator[list[Row]]:
        kept = rows
        if defaults:
            keys = tuple(replace(one, key=True) for one in columns)
            exactly = row_key(ir.Collection(name, "table", keys))
            usual = exactly(defaults)
            some = mostly_unlike(rows, dict(enumerate(defaults, size)))
            kept = (row for row in some if exactly(row[size:]) != usual)
        yield _numbered(name, ((row[:size], (row[size:],)) for row in in_order([*kept])))

    held = held_rows(rows)
    return LazyRows(steps, held=held and replace(held, hiding=Hiding(name, size, defaults, BLOCK)))


def _numbered(name: str, cells: Iterable[tuple[Row, Row]]) -> list[Row]:
    """Return a hidden row for each key with the hidden cells of its rows."""
    return [(name, key, some, number // BLOCK) for number, (key, some) in enumerate(cells)]
