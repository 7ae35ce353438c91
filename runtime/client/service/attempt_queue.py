"""Chooses the next row of a task, so that the rows for a dead destination go last.

The runtime does not know which column names the destination.  So it counts the failures of each
value of each column.  A row is *suspect* if the last few attempts with one of its values have all
failed.  Other rows go first, in the order of their arrival.
"""

import asyncio
from collections.abc import Hashable, Sequence

IN_A_ROW = 3
"""A value is suspect after so many failures without a success between them."""
MOST_VALUES = 10_000
"""The failures of so many values are remembered."""
CROWDED = 500
"""If more rows wait, suspect ones are postponed.  The rules offer only 1,000 rows at a time."""

Values = Sequence[Hashable]


class AttemptQueue:
    """Lets a limited number of attempts run at once."""

    def __init__(self, places: int) -> None:
        self._free = places
        self._waiting: dict[asyncio.Future[bool], Values] = {}
        self._failures: dict[Hashable, int] = {}
        """The failures of each value since its last success.  The latest failure comes last."""
        self._suspects: dict[Hashable, int] = {}
        """The part of `_failures` that has reached `IN_A_ROW`."""

    async def enter(self, values: Values) -> bool:
        """Wait for a place.  Return False, without a place, if the row is postponed."""
        if self._free:
            self._free -= 1
            return True
        turn: asyncio.Future[bool] = asyncio.get_running_loop().create_future()
        self._waiting[turn] = values
        if not self._suspects.keys().isdisjoint(values):
            self._postpone_suspects()
        try:
            return await turn
        except asyncio.CancelledError:
            self._waiting.pop(turn, None)
            if not turn.cancelled() and turn.result():
                self.leave()
            raise

    def leave(self) -> None:
        """Give a place to the least suspect row."""
        self._postpone_suspects()
        while self._waiting:
            rows = iter(self._waiting)
            turn = min(rows, key=self._suspicion) if self._suspects else next(rows)
            del self._waiting[turn]
            if not turn.cancelled():
                turn.set_result(True)
                return
        self._free += 1

    def record(self, values: Values, has_failed: bool) -> None:
        """Take note of how an attempt has ended."""
        for value in values:
            count = self._forget(value) + 1
            if has_failed:
                self._failures[value] = count
                if count >= IN_A_ROW:
                    self._suspects[value] = count
        while len(self._failures) > MOST_VALUES:
            self._forget(next(iter(self._failures)))

    def _forget(self, value: Hashable) -> int:
        self._suspects.pop(value, None)
        return self._failures.pop(value, 0)

    def _suspicion(self, turn: asyncio.Future[bool]) -> int:
        return sum(self._suspects.get(value, 0) for value in self._waiting[turn])

    def _postpone_suspects(self) -> None:
        """Make room for the rows that the rules could not offer yet."""
        if len(self._waiting) <= CROWDED or not self._suspects:
            return
        for turn in sorted(self._waiting, key=self._suspicion)[CROWDED // 2 :]:
            if self._suspicion(turn) and not turn.cancelled():
                del self._waiting[turn]
                turn.set_result(False)
