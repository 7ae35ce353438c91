"""Rows that are read only if somebody needs them, so that an upgrade leaves most tables alone."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import chain, repeat
from operator import itemgetter
from sys import maxsize

from bloomish import ir
from bloomish.runtime.evaluate.evaluator import Evaluator, Held, Row
from bloomish.runtime.evaluate.selection import Comparison, Selection


@dataclass(frozen=True, eq=False)
class LazyRows:
    """All rows of a table.  Each loop over them reads them anew, in steps."""

    steps: Callable[[], Iterable[list[Row]]]
    stored_as: str = ""
    """The name of the store's table that holds exactly these rows, or ""."""
    held: Held | None = None

    @staticmethod
    def of(evaluator: Evaluator, table: ir.Collection) -> LazyRows:
        """Return the rows of a collection of an evaluator."""
        rows = LazyRows(lambda: evaluator.select([Selection(table.name)], maxsize)[0])
        return rows.also_in(evaluator, table)

    def also_in(self, evaluator: Evaluator, table: ir.Collection) -> LazyRows:
        """Return the same rows, with a note that `evaluator` holds them in memory.

        Another evaluator can then take them from there, and need not read the store.
        """
        size = len(table.columns)
        return replace(self, held=Held(evaluator, table.name, range(size), (None,) * size))

    def __iter__(self) -> Iterator[Row]:
        return chain.from_iterable(self.steps())

    def __bool__(self) -> bool:
        return any(self.steps())


@dataclass(frozen=True, eq=False)
class Rearranged:
    """Rows with rearranged columns.  Each new column is an old column or a constant."""

    rows: Iterable[Row]
    places: Sequence[int | None]
    constants: Row

    @property
    def held(self) -> Held | None:
        """Where an evaluator holds these rows in memory, if one does."""
        held = self.rows.held if isinstance(self.rows, LazyRows) else None
        return held and replace(held, places=self.places, constants=self.constants)

    def __iter__(self) -> Iterator[Row]:
        steps = self.rows.steps() if isinstance(self.rows, LazyRows) else [list(self.rows)]
        return chain.from_iterable(map(self._step, steps))

    def _step(self, rows: list[Row]) -> Iterator[Row]:
        columns = (
            repeat(constant, len(rows)) if place is None else map(itemgetter(place), rows)
            for place, constant in zip(self.places, self.constants, strict=True)
        )
        return zip(*columns, strict=True)


def rearranged(rows: Iterable[Row], places: Sequence[int | None], constants: Row) -> Rearranged:
    """Return `rows` with other columns.  Two rearrangements in a row are merged into one."""
    if not isinstance(rows, Rearranged):
        return Rearranged(rows, places, constants)
    cells = [
        (None, constant) if place is None else (rows.places[place], rows.constants[place])
        for place, constant in zip(places, constants, strict=True)
    ]
    return Rearranged(rows.rows, [place for place, _ in cells], tuple(one for _, one in cells))


def selected(rows: Iterable[Row], tests: Sequence[Comparison] = ()) -> list[Row]:
    """Return the rows that pass some tests.

    If an evaluator holds the rows, it must not change them any more.
    """
    held = rows.held if isinstance(rows, (LazyRows, Rearranged)) else None
    if held is None:
        return [row for row in rows if all(test.holds(row) for test in tests)] if tests else [*rows]
    places = [held.places[test.column] for test in tests]
    pairs = [*zip(tests, places, strict=True)]
    if not all(test.holds(held.constants) for test, place in pairs if place is None):
        return []
    stored = tuple(test._replace(column=place) for test, place in pairs if place is not None)
    found = LazyRows(
        lambda: held.evaluator.select([Selection(held.collection, stored)], maxsize)[0]
    )
    return [*Rearranged(found, held.places, held.constants)]
