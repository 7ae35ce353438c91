"""Holds a change whose time jumps ahead, but only until a later row of its partition passes.

The order of a partition counts more than its times.  A snapshot comes in the order of its keys, and
each row may have the time of its last update.  So such a change is not implausible.  It passes just
before the row that would overtake it, and with the time of that row.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

from bloomish.runtime.input.timestamp_outliers import HeldRow, OutlierFilter


class ChangeOutlierFilter(OutlierFilter):
    """Filters a partition with changes.  `is_change` tells their items from those of other rows."""

    def __init__(
        self, bound: float, reached: Any, held: Iterable[Any], is_change: Callable[[Any], bool]
    ) -> None:
        super().__init__(bound, reached, held)
        self._is_change = is_change

    def add_row(self, time: Any, item: Any) -> Iterator[tuple[HeldRow, bool]]:
        waiting = [*self.held]
        return self._without_overtaking(waiting, [*super().add_row(time, item)])

    def confirm(self, reached: Any) -> Iterator[tuple[HeldRow, bool]]:
        waiting = [*self.held]
        return self._without_overtaking(waiting, [*super().confirm(reached)])

    def _without_overtaking(
        self, waiting: Sequence[HeldRow], decided: Sequence[tuple[HeldRow, bool]]
    ) -> Iterator[tuple[HeldRow, bool]]:
        """Yield the decisions.  Before each row that passes, yield the changes held before it."""
        for row, is_plausible in decided:
            for earlier in waiting if is_plausible else ():
                if earlier.item is row.item:
                    break
                # Rows may have overtaken a stored change, which must not undo their effects now.
                if self._is_change(earlier.item) and not earlier.behind:
                    others = [held for held in self.held if held.item is not earlier.item]
                    if len(others) < len(self.held):
                        self.held = others
                        yield earlier._replace(time=row.time), True
            yield row, is_plausible
