"""Selections: the rows of a collection that pass some comparisons.

This file defines them.  The engine does the same in `row_selection.rs`, and uses its indexes.
"""

from collections.abc import Iterator, Sequence
from operator import itemgetter
from typing import NamedTuple, cast

from bloomish.ir.value_order import order_key

Row = tuple[object, ...]

HOLDS = {
    "==": (False, True, False),
    "!=": (True, False, True),
    "<": (True, False, False),
    "<=": (True, True, False),
    ">": (False, False, True),
    ">=": (False, True, True),
}
"""For each comparison: whether it holds if the column is less than, equal to, or greater than the
value."""
AMONG = "in"
"""The comparison with a set of values.  It is used only for columns without `Any`."""
SIZE = "#"
"""A prefix: `#name` is a collection with one row, which holds the number of rows of `name`."""
WORK = 32_000_000
"""The limit on the work that a node does in one go to copy the rows of a request.

Looking at a row costs the number of its columns (at most 8) plus the number of tests.  Copying a
value costs 4.
"""
LIMIT = 10_000
"""The greatest `limit` of a selection that a node applies.  The client applies a greater one."""
STEP = 0.002
"""About how many seconds one step of a selection takes in the engine."""
STEP_ROWS = 500
"""How many rows one step looks at in Python."""


class Comparison(NamedTuple):
    """Compares a column with a value, in value order.  None is neither less nor greater."""

    column: int
    op: str
    value: object

    def accepts_row(self, row: Row) -> bool:
        """Return whether a row passes."""
        if self.op == AMONG:
            return row[self.column] in cast("frozenset[object]", self.value)
        cell = row[self.column]
        less, equal, greater = HOLDS[self.op]
        if less == greater and cell != self.value:
            return less
        if less != greater and (cell is None or self.value is None):
            return False
        left, right = order_key(cell), order_key(self.value)
        return less if left < right else equal if left == right else greater


class Selection(NamedTuple):
    """The rows of a collection that pass all tests; with a `limit`, only the smallest ones."""

    collection: str
    tests: tuple[Comparison, ...] = ()
    limit: int | None = None

    def apply(self, rows: Sequence[Row]) -> list[Row]:
        """Return the rows among `rows` that are selected, in value order."""
        return sort_rows([row for step in self.steps(rows) for row in step])

    def steps(self, rows: Sequence[Row]) -> Iterator[list[Row]]:
        """Yield the selected rows in any order.  Each step is short, and may find none."""
        least: list[tuple[object, Row]] = []
        for start in range(0, len(rows), STEP_ROWS):
            found = list(rows[start : start + STEP_ROWS])
            for test in self.tests:
                found = list(filter(test.accepts_row, found))
            if self.limit is not None:
                least += ((order_key(row), row) for row in found)
                if len(least) > 2 * self.limit:
                    least = sorted(least)[: self.limit]
            yield found if self.limit is None else []
        yield [row for _, row in sorted(least)[: self.limit]]


class SelectionTooBig(Exception):
    """Copying the rows of this collection would hold up the node."""


def sort_rows(rows: list[Row]) -> list[Row]:
    """Return rows in value order."""
    # Python's own order is ten times as fast as ours, and the same for a column with one simple
    # type.
    for place in range(len(rows[0]) if rows else 0):
        cells = [*map(itemgetter(place), rows)]
        if len(set(map(type, cells))) > 1 or isinstance(cells[0], (tuple, frozenset)):
            return sorted(rows, key=order_key)
        if not place and len(set(cells)) == len(rows):
            return sorted(rows, key=itemgetter(0))
    return sorted(rows)
