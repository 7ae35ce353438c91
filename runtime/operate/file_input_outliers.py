"""Keeps a row of `--feed` whose time jumps ahead from moving the watermark.

See `timestamp_outliers.py`.
"""

from collections.abc import Iterable, Sequence

from bloomish.checks.watermark_lookup import declared_watermarks
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.input.timestamp_outliers import HeldRow, OutlierFilter
from bloomish.targets.roles_and_nodes import Roles

Sorted = tuple[Sequence[Row], Sequence[tuple[Row, str]]]
"""The rows that pass, and those that are implausible, each with the reason."""


class InputOutlierFilter:
    """Filters the rows of one file input.  Without a `bound` or a watermark, all rows pass."""

    def __init__(self, declared: Roles, node: str, input: str, bound: float | None) -> None:
        covering = (
            watermark.covered
            for watermark in declared_watermarks(declared.role_of_node(node).program)
        )
        place = next((covered[input] for covered in covering if input in covered), None)
        self._place = None if bound is None else place
        self._jumps = OutlierFilter(bound or 0)

    def filter_rows(self, rows: Sequence[Row]) -> Sorted:
        """Take the next rows, and return those that are decided now."""
        if self._place is None:
            return rows, ()
        return _split_by_plausibility(
            decision for row in rows for decision in self._jumps.add_row(row[self._place], row)
        )

    def remaining_held_rows(self) -> Sorted:
        """Return the rows that are still held at the end of the file input."""
        return _split_by_plausibility(self._jumps.decide_held_rows())


def _split_by_plausibility(decided: Iterable[tuple[HeldRow, bool]]) -> Sorted:
    rows = [*decided]
    passing = [held_row.item for held_row, is_plausible in rows if is_plausible]
    return passing, [
        (held_row.item, held_row.implausibility_reason)
        for held_row, is_plausible in rows
        if not is_plausible
    ]
