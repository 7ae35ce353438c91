"""Checks that a timer behind a log of several replicas fires as often as the timer of one node."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping

from bloomish.runtime.simulation.coordinated.message_history import Deviation

# How long a healthy log may leave a timer without a firing: the sum of these two.
LATE_PERIODS = 3
LATE_SECONDS = 2.0


class Firings:
    """Counts the firings of one node's own timers, and the firings that its rules take from a log.

    `periods` has the period of each timer that goes through a shared log.
    """

    def __init__(self, node: str, periods: Mapping[str, float]) -> None:
        self.node = node
        self.periods = periods
        self._own = Counter[str]()
        self._own_since_taken = Counter[str]()
        self._positions: dict[str, set[int]] = defaultdict(set)
        self._rejected: set[str] = set()

    def note_own(self, timer: str) -> None:
        self._own[timer] += 1
        self._own_since_taken[timer] += 1

    def note_taken(self, timer: str, position: int) -> None:
        """Count a firing by its position in the log, because a node may repeat it after a crash."""
        self._positions[timer].add(position)
        self._own_since_taken[timer] = 0

    def note_rejected(self, timer: str) -> None:
        """Note a firing that makes a tick fail, as it does in the original."""
        self._rejected.add(timer)

    def too_many(self, seconds: float) -> Iterator[Deviation]:
        """Yield an objection for each timer that has fired more often than the run had periods."""
        for timer, period in self.periods.items():
            taken = len(self._positions[timer])
            most = int(seconds / period) + 1
            if taken > most:
                text = f"it has fired {taken} times, and the original's timer at most {most} times"
                yield Deviation("invented:", self.node, timer, None, text)

    def too_few(self, is_faultless: bool) -> Iterator[Deviation]:
        """Yield an objection for each timer that has stopped, or is slow without any fault."""
        for timer, period in self.periods.items():
            if timer in self._rejected:
                continue
            late = LATE_PERIODS + LATE_SECONDS / period
            taken = len(self._positions[timer])
            own = self._own[timer]
            if self._own_since_taken[timer] > late:
                text = "it has stopped firing, unlike the original's timer"
                yield Deviation("lost:", self.node, timer, None, text)
            elif is_faultless and taken < own * 3 / 4 - late:
                text = f"it has fired {taken} times, and the original's timer {own} times"
                yield Deviation("lost:", self.node, timer, None, text)
