"""Runs selections in the engine, which compares a column with only one value at a time."""

from collections.abc import Iterator, Sequence
from typing import cast

from bloomish import _engine
from bloomish.ir.value_order import order_key
from bloomish.runtime.evaluate.row_selection import (
    AMONG,
    HOLDS,
    SIZE,
    STEP,
    STEP_ROWS,
    Comparison,
    Row,
    Selection,
    SelectionTooBig,
)

LOOKUP = 300
"""The cost of looking up one value of an `in`, not counting the rows that are found."""
Steps = Iterator[list[Row]]


class NativeSelections:
    """The selections of one request, which share one budget of `work`."""

    def __init__(self, engine: _engine.Node, work: int) -> None:
        self._engine = engine
        self._work = work

    def steps(self, selection: Selection) -> Steps:
        """Copy the rows that may pass, and return the steps that test them.

        Raise SelectionTooBig if the copy costs too much.
        """
        name, tests, limit = selection
        if name.startswith(SIZE):
            return iter([[(self._engine.count(name.removeprefix(SIZE)),)]])
        plain = [comparison for comparison in tests if comparison.op != AMONG]
        if not (sets := [comparison for comparison in tests if comparison.op == AMONG]):
            return self._copy_rows(name, plain, limit)
        parts = self._look_up_values(
            name, plain, min(sets, key=lambda comparison: len(_values(comparison)))
        )
        return _filter_rows(parts, sets)

    def _look_up_values(self, name: str, tests: list[Comparison], among: Comparison) -> list[Steps]:
        """Look up each value of `among`.

        If no index helps, scan once instead, for the range from the least to the greatest value.
        """

        def having(value: object) -> Steps:
            self._work -= LOOKUP
            if self._work < 0:
                raise SelectionTooBig(name)
            return self._copy_rows(name, [*tests, among._replace(op="==", value=value)], None)

        if not (values := [*_values(among)]):
            return []
        before = self._work
        first = having(values[0])
        rows = self._engine.count(name)
        used = before - self._work
        if used - LOOKUP < rows or used * len(values) <= before or None in values:
            return [first, *map(having, values[1:])]
        self._work = before
        least, most = min(values, key=order_key), max(values, key=order_key)
        bounds = [among._replace(op=">=", value=least), among._replace(op="<=", value=most)]
        return [self._copy_rows(name, [*tests, *bounds], None)]

    def _copy_rows(self, name: str, tests: Sequence[Comparison], limit: int | None) -> Steps:
        given = [(column, HOLDS[op], value) for column, op, value in tests]
        begun = self._engine.select(name, given, limit, self._work, STEP)
        if begun is None:
            raise SelectionTooBig(name)
        steps, self._work = begun
        return cast(Steps, steps)


def _values(among: Comparison) -> frozenset[object]:
    return cast("frozenset[object]", among.value)


def _filter_rows(parts: list[Steps], tests: list[Comparison]) -> Steps:
    """Yield the rows that pass some tests, in steps of about the usual size."""
    found: list[Row] = []
    seen = 0
    for steps in parts:
        for rows in steps:
            found += (row for row in rows if all(test.accepts_row(row) for test in tests))
            seen += STEP_ROWS if len(parts) == 1 else len(rows) + 1
            if seen >= STEP_ROWS:
                yield found
                found = []
                seen = 0
    yield found
