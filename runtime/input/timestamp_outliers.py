"""Tells a real gap in a stream's times from a row whose time is wrong.

One time in milliseconds among times in seconds would move the watermark, and make all later rows
late.  So a row that jumps ahead by more than a bound is *held*, and the next rows decide:

- If `FOLLOWERS` more rows in a row jump, too, the gap is real, and the rows pass.
- If `WITNESSES` rows stay behind it, the row is *implausible*.  At the end of the input, all rows
  that are left take their place, if there is one.
- If no later row has come, another partition or input may confirm its time.

The first row has nothing to be compared with, so it is held until the second one.  But for a
confirmation, only the order of the rows matters, never their batches or their timing.

With `--end`, a held row passes unless a later row has stayed behind it.
"""

import math
from collections.abc import Iterable, Iterator
from datetime import date, timedelta
from decimal import Decimal
from typing import Any, NamedTuple

from bloomish.ir.errors import pluralize

FOLLOWERS = 2
WITNESSES = 100
LONGEST = 10**11
"""A span of more seconds than this is cut to it, so that it fits a `timedelta`."""


def duration_like(time: Any, length: float) -> Any:
    """Return a length as a difference of such times.  For dates, the length is in seconds."""
    if isinstance(time, date | timedelta):
        seconds = min(length, LONGEST)
        is_day = type(time) is date
        return timedelta(days=math.ceil(seconds / 86_400)) if is_day else timedelta(seconds=seconds)
    if isinstance(time, Decimal):
        return Decimal(str(length))
    return math.ceil(length) if isinstance(time, int) and math.isfinite(length) else length


def default_jump_bound(lateness: float) -> float:
    """Return how far a row may jump ahead, unless the user says otherwise."""
    return max(3_600, 100 * lateness)


class HeldRow(NamedTuple):
    """A row that has jumped ahead."""

    time: Any
    item: Any
    behind: int = 0
    """How many later rows have stayed behind it."""

    @property
    def implausibility_reason(self) -> str:
        """Why the row is implausible, if it is."""
        return f"{pluralize(self.behind, 'later row')} stayed far behind its time"


class OutlierFilter:
    """Holds the rows that are more than `bound` ahead of the time that others have `reached`."""

    def __init__(self, bound: float, reached: Any = None, held: Iterable[Any] = ()) -> None:
        self._bound = bound
        self.reached = reached
        self.held = [HeldRow(*item) for item in held]

    def add_row(self, time: Any, item: Any) -> Iterator[tuple[HeldRow, bool]]:
        """Take the next row.  Yield each row that is decided now, and whether it is plausible."""
        if self._is_near(time):
            yield self._accept_row(HeldRow(time, item))
            waiting, self.held = self.held, []
            for held_row in waiting:
                if held_row.time <= self.reached:
                    yield held_row, True
                    continue
                held_row = held_row._replace(behind=held_row.behind + 1)
                if held_row.behind >= WITNESSES:
                    yield held_row, False
                else:
                    self.held.append(held_row)
            return
        self.held.append(HeldRow(time, item))
        in_a_row = [held_row.time for held_row in self.held if not held_row.behind]
        if len(in_a_row) > (1 if self.reached is None else FOLLOWERS):
            yield from self._accept_time(min(in_a_row))

    def confirm(self, reached: Any) -> Iterator[tuple[HeldRow, bool]]:
        """Yield the latest rows if they are near a time that another partition has `reached`."""
        others = OutlierFilter(self._bound, reached)
        waiting, self.held = self.held, []
        for held_row in waiting:
            if not held_row.behind and others._is_near(held_row.time):
                yield self._accept_row(held_row)
            else:
                self.held.append(held_row)

    def _accept_time(self, time: Any) -> Iterator[tuple[HeldRow, bool]]:
        """Take a time for real, and yield the rows that are near it."""
        waiting = self.held
        self.held = []
        self.reached = time
        for held_row in waiting:
            if self._is_near(held_row.time):
                yield self._accept_row(held_row)
            else:
                self.held.append(held_row)

    def decide_held_rows(self) -> Iterator[tuple[HeldRow, bool]]:
        """Decide the held rows, because no more come.  One passes unless a later row was behind."""
        waiting, self.held = self.held, []
        yield from ((held_row, not held_row.behind) for held_row in waiting)

    def _is_near(self, time: Any) -> bool:
        if self.reached is None:
            return math.isinf(self._bound)
        if time <= self.reached or math.isinf(self._bound):
            return True
        return bool(time - self.reached <= duration_like(time, self._bound))

    def _accept_row(self, held_row: HeldRow) -> tuple[HeldRow, bool]:
        self.reached = held_row.time if self.reached is None else max(self.reached, held_row.time)
        return held_row, True
