"""Keeps a row of `--feed` whose time jumps ahead from moving the watermark: see `jumps.py`."""

from __future__ import annotations

from collections.abc import Sequence

from bloomish.checks.watermarks import watermarks
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.input.jumps import Jumps
from bloomish.targets.roles import Roles


class FeedJumps:
    """Filters the rows of one feed.  Without a `bound`, or without a watermark, all rows pass."""

    def __init__(self, declared: Roles, node: str, input: str, bound: float | None) -> None:
        covering = (one.covered for one in watermarks(declared.of(node).program))
        place = next((covered[input] for covered in covering if input in covered), None)
        self._place = None if bound is None else place
        self._jumps = Jumps(bound or 0)

    def sort_out(self, rows: Sequence[Row]) -> tuple[Sequence[Row], Sequence[Row]]:
        """Take the next rows.  Return the rows that pass now, and those that are implausible."""
        if self._place is None:
            return rows, ()
        decided = [one for row in rows for one in self._jumps.take(row[self._place], row)]
        passing = [one.item for one, is_plausible in decided if is_plausible]
        return passing, [one.item for one, is_plausible in decided if not is_plausible]

    @property
    def undecided(self) -> list[Row]:
        """The rows that are still held.  They pass at the feed's end, but move no watermark."""
        return [one.item for one in self._jumps.held]
