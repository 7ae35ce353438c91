"""Modes: what the analysis knows about the history of a collection.

A mode describes the rows that a collection has over all fair schedules of the same messages.
`MEANING` explains each mode; `worst_mode` combines them.

The modes are not a chain. A collection with missing rows (`PART`) and a collection that takes rows
back (`FLUX`) are both better than `NONDET`, but neither is better than the other: together they
are `NONDET`. With this order every transfer rule is monotone, so the inference has one least
result.
"""

from collections.abc import Iterable
from enum import Enum


class Mode(Enum):
    """The history of a collection; `MEANING` explains each."""

    CONST = "const"
    GROW = "grow"
    EVENT = "event"
    PART = "part"
    FLUX = "flux"
    DET = "det"
    SEQ = "seq"
    NONDET = "nondet"

    __hash__ = object.__hash__  # that of `Enum` runs in Python

    def __repr__(self) -> str:
        return self.name

    @property
    def word(self) -> str:
        """The name in data, such as `Grow`.  `mode_label` gives the name that people read."""
        return self.value.capitalize()


def mode_label(word: str) -> str:
    """Return how a mode is printed.  JSON and `ask` keep the older word, for compatibility."""
    return "Retract" if word == Mode.FLUX.word else word


CONST = Mode.CONST
GROW = Mode.GROW
EVENT = Mode.EVENT
PART = Mode.PART
FLUX = Mode.FLUX
DET = Mode.DET
SEQ = Mode.SEQ
NONDET = Mode.NONDET

MEANING: dict[Mode, str] = {
    CONST: "complete from the first tick, and never changed",
    GROW: "only grows, and ends with the same content in every schedule",
    EVENT: "rows last for one tick; over the whole run they are the same in every schedule",
    PART: "every row is right, but which rows are missing depends on the schedule",
    FLUX: "may take rows back; ends with the same content in every schedule",
    DET: "depends only on the node's own ticks, not on messages",
    SEQ: "depends only on a decided log: nodes with equal logs have equal content",
    NONDET: "depends on the schedule",
}
"""What each mode says about a collection, for reports and for the documentation."""

_AT_LEAST_AS_GOOD: dict[Mode, frozenset[Mode]] = {
    CONST: frozenset((CONST,)),
    GROW: frozenset((CONST, GROW)),
    EVENT: frozenset((CONST, GROW, EVENT)),
    PART: frozenset((CONST, GROW, EVENT, PART)),
    FLUX: frozenset((CONST, GROW, FLUX)),
    DET: frozenset((CONST, GROW, EVENT, DET)),
    SEQ: frozenset((CONST, SEQ)),
    NONDET: frozenset(Mode),
}


def promises_at_least(a: Mode, b: Mode) -> bool:
    """Return whether `a` promises everything that `b` promises."""
    return a in _AT_LEAST_AS_GOOD[b]


def worst_mode(modes: Iterable[Mode]) -> Mode:
    """Return the mode of a union of collections: the best mode that each of `modes` implies."""
    union = CONST
    for mode in modes:
        if promises_at_least(union, mode):
            union = mode
        elif not promises_at_least(mode, union):
            union = NONDET
    return union


CERTAIN = frozenset((CONST, GROW, EVENT))
"""Modes whose rows, collected over the run, are the same in every schedule."""

LASTING = frozenset((CONST, GROW))
"""Modes whose rows are never removed."""
