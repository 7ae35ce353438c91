"""Would a tick have done something else at a later time, with the same rows?

Only a rule that reads the clock, chance, the tick's number or a timer's number can make it so.
While one of its positive atoms has no rows, such a rule derives nothing at any time.  Otherwise its
head depends on the time, and so do the readers of that head.
"""

from collections import defaultdict
from collections.abc import Callable
from enum import IntEnum
from typing import NamedTuple

from bloomish import ir
from bloomish.checks.ephemeral_collections import is_volatile
from bloomish.ir.memoization import once_per_program
from bloomish.ir.service_structure import SERVING
from bloomish.ir.walk import atoms_of

UPKEEP = frozenset(
    f"{SERVING}.{name}"
    for name in (
        # These compare two clocks, or a clock with its reading at a recent beat.
        "clock_reading",
        "slower_reading",
        "credible_reading",
        "clock_question",
        "new_offset",
        "clock_step",
        "last_beat",
        "recent_stall",
        "future_time",
        # This starts a search for due rows.  The search reads the clock again, in rules of its own.
        "running_scan",
        # This finds the answers that are old enough to be forgotten.  They stay old enough.
        "overdue_batch",
    )
)
"""The collections of a service's protocol whose rules lose nothing if a beat is a little late."""
RECENT_AUDIT, PASSED_AUDIT = f"{SERVING}.recent_audit", f"{SERVING}.legal"
"""The first table delays the next audit by some beats.  None follows once the second has a row."""


class TimeDependence(IntEnum):
    """What the time can change in a tick."""

    NOTHING = 0
    UPKEEP = 1
    ANYTHING = 2


class _Rule(NamedTuple):
    head: str
    needs: tuple[str, ...]
    """The collections of its positive atoms."""
    has_effect: bool
    """Whether its rows outlast the tick, or leave the node."""


class TimedRules:
    """The rules of a program through which the time may act."""

    def __init__(self, program: ir.Program) -> None:
        kinds = {collection.name: collection.kind for collection in program.collections}
        self.timers = [name for name, kind in kinds.items() if kind == "periodic"]
        self._first: list[_Rule] = []
        self._readers: dict[str, list[_Rule]] = defaultdict(list)
        for rule in program.rules:
            atoms = atoms_of(rule)
            needs = tuple(atom.collection for atom in atoms if not atom.negated)
            entry = _Rule(rule.head, needs, rule.op != "<=" or kinds[rule.head] != "scratch")
            firings = (atom for atom in atoms if kinds[atom.collection] == "periodic")
            if is_volatile(rule) or any(atom.args != (ir.Wild(),) for atom in firings):
                self._first.append(entry)
            for atom in atoms:
                self._readers[atom.collection].append(entry)

    def dependence(self, count: Callable[[str], int]) -> TimeDependence:
        """Judge one tick.  `count` gives the number of rows that a collection had in it."""
        found = TimeDependence.NOTHING
        timed: set[str] = set()
        rules = [*self._first]
        for head, needs, has_effect in rules:  # the loop also visits the readers that it appends
            if head in timed or not all(name in timed or count(name) for name in needs):
                continue
            if head in UPKEEP or (head == RECENT_AUDIT and count(PASSED_AUDIT)):
                found = TimeDependence.UPKEEP
            elif has_effect:
                return TimeDependence.ANYTHING
            else:
                timed.add(head)
                rules += self._readers.get(head, ())
        return found


@once_per_program
def timed_rules(program: ir.Program) -> TimedRules:
    """Return the timed rules of a program, which all runs share."""
    return TimedRules(program)
