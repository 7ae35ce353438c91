"""The base class of all mechanisms, and what their checks find."""

from dataclasses import dataclass, field
from typing import ClassVar, Self

from bloomish.analysis.coordination.attempt.plan_in_progress import PlanAttempt
from bloomish.analysis.coordination.plan.coordination_plan import Insertion, InsertionRefusal


@dataclass(slots=True)
class PlanFindings:
    """What a finished plan must tell its reader.  The check of each mechanism adds to it."""

    refusals: list[InsertionRefusal]
    broken_guarantees: list[str] = field(default_factory=list)
    """The warnings that give the plan the status 1."""
    warnings: list[str] = field(default_factory=list)
    """What only costs more than the author may expect."""


class Mechanism(Insertion):
    """A kind of insertion.

    A subclass is a frozen dataclass with its own fields.  It sets `mechanism`, and defines `what`
    and `own_price`.  All else in this class and in `Insertion` has a default.

    - Why it is inserted: `rules` and `entries`, or else a line from `details`.  The short plan
      shows the lines whose labels are in `summary_labels`.
    - A warning about one insertion: the field `warning`.  One about the whole plan: `check`.
    - The audit shares no code with the planner, and objects to a mechanism that it does not know.
      Teach it the new one in `analysis/audit/mechanisms.py`.
    """

    option: ClassVar[str] = ""
    """The value of `--with` that forces the mechanism."""

    @classmethod
    def is_forced(cls, attempt: PlanAttempt) -> bool:
        """Return whether the user has asked for this mechanism alone."""
        return bool(cls.option) and attempt.request.option == cls.option

    def finalize(self, attempt: PlanAttempt) -> Self:
        """Return this insertion with those of its fields that depend on the finished plan."""
        return self

    @classmethod
    def check(cls, attempt: PlanAttempt, findings: PlanFindings) -> None:
        """Add to `findings` where a finished plan falls short of what this mechanism guarantees.

        Every plan is checked, because the fault may be that it lacks the mechanism.
        """
