"""Rows that are read only if somebody needs them, so that an upgrade leaves most tables alone."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain, islice, repeat
from operator import itemgetter
from sys import maxsize

from bloomish import ir
from bloomish.runtime.evaluate.evaluator import Evaluator, HeldInMemory, Row, split_table_rows
from bloomish.runtime.evaluate.garbage_collection import collector_paused
from bloomish.runtime.evaluate.row_selection import Comparison, Selection
from bloomish.runtime.store.invariant_assertions import require_invariant


@dataclass(frozen=True, eq=False)
class LazyRows:
    """All rows of a table.  Each loop over them reads them anew, in steps."""

    steps: Callable[[], Iterable[list[Row]]]
    stored_as: str = ""
    """The name of the store's table that holds exactly these rows, or ""."""
    held: HeldInMemory | None = None
    """Where an evaluator has the same rows.

    At a switch, a node empties its old evaluator before the store writes the new tables.  So the
    `steps` of a new table must not read from that evaluator.
    """
    unlike: Callable[[Mapping[int, object]], LazyRows] | None = None
    """Lets the store filter its own rows for `rows_unlike_default`."""

    @staticmethod
    def from_evaluator(evaluator: Evaluator, table: ir.Collection) -> LazyRows:
        """Return the rows of a collection of an evaluator."""
        rows = LazyRows(lambda: evaluator.select([Selection(table.name)], maxsize)[0])
        return rows.with_memory_copy(evaluator, table)

    def with_memory_copy(self, evaluator: Evaluator, table: ir.Collection) -> LazyRows:
        """Return the same rows, with a note that `evaluator` holds them in memory.

        Another evaluator can then take them from there, and need not read the store.
        """
        size = len(table.columns)
        return replace(self, held=HeldInMemory(evaluator, table.name, range(size), (None,) * size))

    def __iter__(self) -> Iterator[Row]:
        return chain.from_iterable(self.steps())

    def __bool__(self) -> bool:
        return any(self.steps())


@dataclass(frozen=True, eq=False)
class RearrangedRows:
    """Rows with rearranged columns.  Each new column is an old column or a constant."""

    rows: Iterable[Row]
    places: Sequence[int | None]
    constants: Row

    @property
    def held(self) -> HeldInMemory | None:
        """Where an evaluator holds these rows in memory, if one does."""
        held = self.rows.held if isinstance(self.rows, LazyRows) else None
        return held and replace(held, places=self.places, constants=self.constants)

    def __iter__(self) -> Iterator[Row]:
        return chain.from_iterable(map(self._rearrange_chunk, row_chunks(self.rows)))

    def _rearrange_chunk(self, rows: list[Row]) -> Iterator[Row]:
        columns = (
            repeat(constant, len(rows)) if place is None else map(itemgetter(place), rows)
            for place, constant in zip(self.places, self.constants, strict=True)
        )
        return zip(*columns, strict=True)


@dataclass(frozen=True, eq=False)
class ConcatenatedRows:
    """The rows of a table, in parts that come from different places."""

    parts: Sequence[Iterable[Row]]

    def __iter__(self) -> Iterator[Row]:
        return chain.from_iterable(self.parts)


def row_chunks(rows: Iterable[Row]) -> Iterable[list[Row]]:
    """Return the steps of `LazyRows`, or any other rows as a single step."""
    return rows.steps() if isinstance(rows, LazyRows) else [list(rows)]


def rows_unlike_default(rows: Iterable[Row], usual: Mapping[int, object]) -> Iterable[Row]:
    """Return the rows that differ from the `usual` value of some column.

    Only a store can filter quickly.  Rows from elsewhere are all returned, so the caller must test
    each row again.
    """
    if (
        isinstance(rows, RearrangedRows)
        and isinstance(source := rows.rows, LazyRows)
        and source.unlike
    ):
        stored = {
            at: value for column, value in usual.items() if (at := rows.places[column]) is not None
        }
        if len(stored) == len(usual):
            return replace(rows, rows=source.unlike(stored))
    return rows


def memory_location(rows: Iterable[Row]) -> HeldInMemory | None:
    """Return where an evaluator holds these rows in memory, if one does."""
    return rows.held if isinstance(rows, (LazyRows, RearrangedRows)) else None


def convert_from_memory(
    evaluator: Evaluator,
    shapes: Mapping[str, ir.Collection],
    convert: Callable[[Mapping[str, Iterable[Row]]], Mapping[str, Iterable[Row]]],
    stored: Mapping[str, LazyRows],
) -> Mapping[str, Iterable[Row]]:
    """Convert the tables of a store.  Those in `shapes` are read from `evaluator` if possible.

    The evaluator frees all rows that the result does not need, and takes no more ticks.
    """
    evaluator.keep_only({*shapes})
    held = {
        name: stored[name].with_memory_copy(evaluator, collection)
        for name, collection in shapes.items()
    }
    with collector_paused():
        tables = convert({**stored, **held})
    sources = []
    for name, rows in tables.items():
        for part, source in split_table_rows(rows):
            if source is not None and source.evaluator is evaluator:
                _check_hand_over(name, part, source, shapes)
                sources.append(source)
    hidden = {source.revealing.collection for source in sources if source.revealing}
    evaluator.keep_only(hidden | {source.collection for source in sources if source.collection})
    return tables


def _check_hand_over(
    name: str, rows: Iterable[Row], held: HeldInMemory, shapes: Mapping[str, ir.Collection]
) -> None:
    """Raise BrokenInvariant unless both the new engine and the store can get the rows of a table.

    The engine follows `held` into the memory of the old engine, whose tables have these `shapes`.
    """
    revealing = held.revealing
    read = [held.collection, revealing.collection if revealing else ""]
    are_durable = any(read) and all(table in shapes for table in read if table)
    require_invariant(are_durable, "an engine hands over only its durable tables", name)
    if held.collection:
        width = len(shapes[held.collection].columns) + (len(revealing.defaults) if revealing else 0)
        are_known = all(place is None or 0 <= place < width for place in held.places)
        require_invariant(are_known, "an engine hands over only columns that it has", name)
    source = rows.rows if isinstance(rows, RearrangedRows) else rows
    if isinstance(source, LazyRows) and not (revealing or held.hiding):
        # The old engine is empty by the time that the store reads these rows.
        require_invariant(source.stored_as, "the store reads no rows from the old engine", name)


def rearrange_columns(
    rows: Iterable[Row], places: Sequence[int | None], constants: Row
) -> RearrangedRows:
    """Return `rows` with other columns.  Two rearrangements in a row are merged into one."""
    if not isinstance(rows, RearrangedRows):
        return RearrangedRows(rows, places, constants)
    cells = [
        (None, constant) if place is None else (rows.places[place], rows.constants[place])
        for place, constant in zip(places, constants, strict=True)
    ]
    return RearrangedRows(
        rows.rows, [place for place, _ in cells], tuple(value for _, value in cells)
    )


def select_rows(
    rows: Iterable[Row], tests: Sequence[Comparison] = (), limit: int | None = None
) -> list[Row]:
    """Return the rows that pass some tests, or any `limit` of them.

    If an evaluator holds the rows, it must still have them, and must not change them any more.
    """
    held = memory_location(rows)
    if held is None or held.revealing or held.hiding:
        passing = (row for row in rows if all(test.accepts_row(row) for test in tests))
        return [*islice(passing if tests else rows, limit)]
    places = [held.places[test.column] for test in tests]
    pairs = [*zip(tests, places, strict=True)]
    if not all(test.accepts_row(held.constants) for test, place in pairs if place is None):
        return []
    stored = tuple(test._replace(column=place) for test, place in pairs if place is not None)
    wanted = [Selection(held.collection, stored, limit)]
    found = LazyRows(lambda: held.evaluator.select(wanted, maxsize)[0])
    return [*RearrangedRows(found, held.places, held.constants)]
