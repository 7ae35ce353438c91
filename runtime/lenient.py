"""The rules that leave out a match which they cannot compute, so that one row stops no timer.

These are the rules with which the leader looks for due rows.  Under `notin` or an aggregate, a
missing match could make a row due that is not.  So the rules there fail the whole search.
"""

from __future__ import annotations

import time

from bloomish import ir
from bloomish.ir.binding import is_positive
from bloomish.ir.once import once_per_program
from bloomish.ir.service import DUE_ROWS, SCANNING
from bloomish.runtime.evaluator import TickFailed

RECENT = 3.0
"""For how many seconds a failure counts.  The leader repeats its search ten times a second."""


@once_per_program
def lenient_rules(program: ir.Program) -> frozenset[str]:
    """Return the names of the lenient rules.  Only a compiled service has any."""
    rules = [one for one in program.rules if one.head == DUE_ROWS or one.head.startswith(SCANNING)]
    # A row that is not wanted is missing only for a match that fails as well.
    found = [one for one in rules if one.head.rpartition(".")[2].startswith("wanted")]
    heads = [DUE_ROWS] if program.service else []
    for head in heads:
        for rule in (one for one in rules if one.head == head and one not in found):
            if not any(isinstance(arg, ir.Aggregate) for arg in rule.args):
                found.append(rule)
                read = (one.collection for one in filter(is_positive, rule.body))
                heads += [name for name in dict.fromkeys(read) if name not in heads]
    return frozenset(rule.name for rule in found)


class LeftOut:
    """The last failure of the search of each timer and task."""

    def __init__(self) -> None:
        self._last: dict[str, tuple[float, TickFailed]] = {}

    def note(self, failure: TickFailed) -> None:
        """Keep a failure, if it is one of a search."""
        if failure.rule.startswith(SCANNING):
            operation = failure.rule.removeprefix(SCANNING).partition(".")[0]
            self._last[operation] = time.monotonic(), failure

    def recent(self) -> dict[str, TickFailed]:
        """Return the failures that still occur, by timer or task."""
        now = time.monotonic()
        return {name: one for name, (when, one) in self._last.items() if now - when < RECENT}
