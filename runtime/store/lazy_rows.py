"""Rows that are read only if somebody needs them, so that an upgrade leaves most tables alone."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import chain, repeat
from operator import itemgetter
from sys import maxsize

from bloomish.runtime.evaluator import Evaluator, Row
from bloomish.runtime.selection import Selection


@dataclass(frozen=True, eq=False)
class LazyRows:
    """All rows of a table.  Each loop over them reads them anew, in steps."""

    steps: Callable[[], Iterable[list[Row]]]
    stored_as: str = ""
    """The table of a store that has exactly these rows, or ""."""

    @staticmethod
    def of(evaluator: Evaluator, collection: str) -> LazyRows:
        """Return the rows of a collection of an evaluator."""
        return LazyRows(lambda: evaluator.select([Selection(collection)], maxsize)[0])

    def __iter__(self) -> Iterator[Row]:
        return chain.from_iterable(self.steps())


@dataclass(frozen=True, eq=False)
class Rearranged:
    """Rows whose values stay as they are.  A column has a place in the old rows, or a constant."""

    rows: Iterable[Row]
    places: Sequence[int | None]
    constants: Row

    def __iter__(self) -> Iterator[Row]:
        rows = list(self.rows)
        columns = (
            repeat(constant, len(rows)) if place is None else map(itemgetter(place), rows)
            for place, constant in zip(self.places, self.constants, strict=True)
        )
        return zip(*columns, strict=True)
