"""Decides which rows are late, for a file of `--feed` as for a partition of a source.

A row is late if an earlier row of the same file or partition is more than the lateness ahead of it.
"""

from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from bloomish.ir.text import value_text
from bloomish.runtime.input.timestamp_outliers import duration_like


@dataclass(slots=True)
class LatenessTracker:
    """Follows the times of one file or partition.  Without a `lateness`, its mark stands still."""

    lateness: float | None
    newest: Any = None
    """The greatest time so far."""
    mark: Any = None
    """A later row with a smaller time is late.  A greater lateness never moves the mark back."""

    def why_late(self, time: Any) -> str:
        """Return why a row with this time is late, or ""."""
        if self.mark is None or time >= self.mark:
            return ""
        return f"an earlier row has the time {value_text(self.newest)}"

    def advance(self, time: Any) -> None:
        """Take the time of a row that is not late."""
        if self.newest is not None and time <= self.newest:
            return
        self.newest = time
        if self.lateness is not None:
            with suppress(OverflowError):  # a date before the year 1
                mark = time - duration_like(time, self.lateness)
                self.mark = mark if self.mark is None else max(mark, self.mark)
