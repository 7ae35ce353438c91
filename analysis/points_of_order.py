"""The findings of the inference: points of order, their causes, and the steps to a mode."""

from dataclasses import dataclass
from enum import Enum
from typing import Literal as OneOf


class PointKind(Enum):
    """The kinds of points of order, as `check` prints them."""

    LATCH = "latch"
    EXPORT = "export"
    FINAL_OUTPUT = "final output"
    DELETE_RACE = "delete race"
    OVERWRITE = "overwrite"
    KEY_RACE = "key race"
    UNGUARDED_JOIN = "unguarded join"
    CLOCK = "clock"
    CHOICE = "choice"
    PARTIAL_TOTAL = "partial total"
    LATE_EFFECT = "late effect"
    SENT_ONCE = "sent once"
    FORGOTTEN = "forgotten"


CHOOSING = (PointKind.CHOICE, PointKind.PARTIAL_TOTAL)
"""Kinds whose result depends on which rows share a tick."""

RetractionReason = OneOf["negation", "aggregate", "test", "reveal", "deletion"]
"""Why a rule takes rows back.

It negates, it aggregates, it tests a growing value by something other than a threshold, it uses the
current value, or it deletes.
"""


@dataclass(frozen=True, slots=True)
class RetractionOrigin:
    """The first rule on a dataflow path that can take rows back while its inputs only grow.

    `what` is the reason. `gate` has the columns of a group: if each group were complete before the
    rule read it, the rule would take nothing back.
    """

    unit: int
    what: RetractionReason
    subject: str
    gate: tuple[str, ...] = ()
    node: str = ""
    why: str = ""


@dataclass(frozen=True, slots=True)
class OrderFinding:
    """A rule that makes the outcome depend on the schedule.

    `rule` is the label of the inference rule, such as `T8`. `through` is the collection in the body
    that may still change, or "" if the rule itself is the only cause. `origin` is set if this rule
    also takes rows back. `rejects` marks a key race that can cause a key conflict. `is_gap` is set
    if `why` only says what is not proved.
    """

    unit: int
    kind: PointKind
    rule: str
    why: str
    gate: tuple[str, ...] = ()
    through: str = ""
    origin: RetractionOrigin | None = None
    rejects: bool = False
    is_gap: bool = False

    def __hash__(self) -> int:
        # Each verdict looks up all findings behind it, and few findings share these two fields.
        return hash((self.unit, self.why))


@dataclass(frozen=True, slots=True)
class DerivationStep:
    """One step of a derivation: the inference rule, its reason, and the mode that followed."""

    rule: str
    text: str
    mode: str
