"""What a failed tick says about its cause, in the terms that all parts of the recovery use."""

from collections.abc import Callable, Sequence
from typing import NamedTuple

from bloomish.ir.limits import TOO_MANY_ROWS
from bloomish.runtime.evaluate.evaluator import Arrival, TickFailed

NEEDS = " needs "
"""A rule that fails on purpose is named `RULE needs VIEW`, where VIEW is a suspended view."""
END_RANK = 1 << 32
"""A number larger than the count of commands that a log can deliver in one tick."""

Probe = Callable[[Sequence[Arrival]], TickFailed | None]
"""Returns how the tick would fail with only these arrived rows."""


class UnrecoverableTick(Exception):
    """A tick fails even without arrived rows, so the node cannot go on."""

    def __init__(self, failure: TickFailed) -> None:
        super().__init__(str(failure))
        self.failure = failure


class SkippedCommands(NamedTuple):
    """The commands with the ranks from `start` up to `end`, which the input `skip` leaves out."""

    skip: str
    start: int
    end: int
    failure: TickFailed | None
    """How the tick fails with them.  It is None if the tick has not failed again on a retry."""


def failed_rules(failure: TickFailed) -> list[str]:
    """Return the names of the rules that have failed.  Two rules may conflict in a key."""
    return failure.rule.split(", ")


def is_too_large(failure: TickFailed) -> bool:
    """Return whether a tick has failed because of its size."""
    return failure.message.startswith(TOO_MANY_ROWS)


def explain_suspension_failure(failure: TickFailed) -> TickFailed:
    """Reword a failure that was caused on purpose because a rule needs a suspended view."""
    rule, needs, view = failure.rule.partition(NEEDS)
    message = f"it needs {view}, which is suspended because it fails on the stored rows"
    return TickFailed(rule, (), message, failure.span) if needs else failure
