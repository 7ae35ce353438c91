"""Lets a queue in the order of time take smaller portions, if a tick is too large with its rows.

That changes no result.  So many rows reach the limit of a tick only if one of them does that alone.
`queue_rules.py` has the rules.
"""

from bloomish.ir.errors import Message
from bloomish.ir.limits import TICK_VARIABLE, tick_values
from bloomish.runtime.evaluate.evaluator import Arrival, Evaluator, TickFailed
from bloomish.runtime.node.recovery.failures import is_too_large
from bloomish.runtime.node.recovery.queue_rules import SHRINK, SIZES, QueueRules
from bloomish.runtime.node.recovery.remedies import Remedy

PAUSE: Arrival = SHRINK, (0,)
"""The row with which the queue delivers nothing in this tick."""
FACTOR = 8
"""Each try takes this many times fewer rows than the one before."""


class QueueRemedy(Remedy):
    """Chooses the size of a portion."""

    def __init__(self, evaluator: Evaluator, rules: QueueRules) -> None:
        self._evaluator = evaluator
        self._most = rules.most
        self._sink = rules.sink_without_key
        self._size = 0
        """The size that the failed tick has tried last, or 0 before its first try."""
        self._is_paused = False

    def begin(self) -> None:
        """Forget the tries of the last failed tick."""
        self._size = 0
        self._is_paused = False

    def for_stored_rows(self, failure: TickFailed, now: float, last_resort: bool) -> list[Arrival]:
        """Take fewer rows, unless the tick is too large even without any."""
        if not self._most or self._size == 1 or not is_too_large(failure):
            return []
        if self._size:
            self._size = max(1, self._size // FACTOR)
        elif last_resort or not self._is_too_large_without_rows(now):
            stored = [row[0] for row in self._evaluator.contents(SIZES)]
            shrunk = [size for size in stored if isinstance(size, int) and size]
            self._size = max(1, min(shrunk, default=self._most) // FACTOR)
        return [(SHRINK, (self._size,))] if self._size else []

    def _is_too_large_without_rows(self, now: float) -> bool:
        failure = self._evaluator.probe(now, [PAUSE])
        return failure is not None and is_too_large(failure)

    def for_arrivals(self, failure: TickFailed, now: float) -> list[Arrival]:
        """Put off the portion, if a tick is too large with its arrivals."""
        if not self._most or self._is_paused or not is_too_large(failure):
            return []
        self._is_paused = True
        return [PAUSE]

    def explain(self, failure: TickFailed) -> TickFailed:
        """Reword the failure of a tick that the rows of one time have made too large."""
        if not (self._sink and self._size == 1 and is_too_large(failure)):
            return failure
        message = Message(
            f"{Message.of(failure.message).what}. The sink of {self._sink} needs all rows of one "
            "time in one tick, because rows with different keys may have equal results",
            f"give {self._sink} a column with the key that the plan names under `scope`, or set "
            f"{TICK_VARIABLE} above {tick_values()}",
        )
        return TickFailed(failure.rule, (), message, failure.span)
