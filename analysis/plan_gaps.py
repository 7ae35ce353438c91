"""The gaps of a plan: what gives it the status 1.  Only a cluster that exists starts with them.

A gap is an open need, a broken guarantee, a question, or a missing proof.  Gaps are read from the
warnings of a loaded target, because the cache and plan files have only these.
"""

import re
from collections import Counter
from collections.abc import Iterable, Iterator

OPEN_NEED = "open need: "
BROKEN_GUARANTEE = "broken guarantee: "
QUESTION = "question: "
NOT_FOLLOWED = "the audit must be able to follow "
UNPROVED_COPIES = "replicas with equal logs are not proved to hold equal copies of "
NOT_PROVED = "even with `--coordinate`, these are not proved: "
IS_LAUNCHED = "BLOOMISH_IS_LAUNCHED"
"""The variable by which `run` and `launch` tell their nodes that they have shown the gaps, and
chosen the mode."""
_PLACES = re.compile(r"(?<=: )[^:]*:\d+(?=: )|\S+:\d+(?:, \d+)*")


def plan_gaps(warnings: Iterable[str]) -> tuple[str, ...]:
    """Return the gaps among the warnings of a target.  Each collection without a proof is one."""
    gaps: list[str] = []
    for text in (warning.removeprefix("WARNING: ") for warning in warnings):
        if text.startswith((OPEN_NEED, BROKEN_GUARANTEE, QUESTION)):
            gaps.append(text)
        elif text.startswith(NOT_PROVED):
            gaps += (f"not proved: {name}" for name in text.removeprefix(NOT_PROVED).split(", "))
    return tuple(gaps)


def is_question(gap: str) -> bool:
    return gap.startswith(QUESTION)


def is_missing_proof(gap: str) -> bool:
    """Return whether a gap knows no fault: the prover or the audit has only given up."""
    text = gap.partition("\n")[0]
    return text.startswith(("not proved: ", BROKEN_GUARANTEE + UNPROVED_COPIES)) or (
        text.startswith(OPEN_NEED) and NOT_FOLLOWED in text
    )


def added_gaps(old: Iterable[str], new: Iterable[str]) -> Iterator[str]:
    """Yield the gaps that only the new plan has.  A gap may have moved to another line or file."""
    known = Counter(map(_without_places, old))
    for gap in new:
        known[text := _without_places(gap)] -= 1
        if known[text] < 0:
            yield gap


def _without_places(gap: str) -> str:
    return _PLACES.sub("", gap.partition("\n")[0])
