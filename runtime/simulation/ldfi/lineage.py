"""Why does a row exist?  Finds the rules that derived it in a finished run."""

from collections import defaultdict
from collections.abc import Sequence
from typing import NamedTuple

from bloomish.runtime.simulation.ldfi.compiled_program import derived_collection
from bloomish.runtime.simulation.ldfi.execution import FiredRule, RecordedRun
from bloomish.runtime.simulation.ldfi.rule_compiler import Row, RuleMatch


class DerivedFact(NamedTuple):
    """A row of a collection at a tick."""

    collection: str
    row: Row
    time: int


class Firing(NamedTuple):
    """A rule that fired at tick `time`."""

    fired: FiredRule
    time: int


class RunLineage:
    """Maps each fact of a run to the rules that derived it."""

    def __init__(self, run: RecordedRun) -> None:
        self.run = run
        self._firings: dict[int, dict[tuple[str, Row], list[Firing]]] = {}

    def firings_of_fact(self, fact: DerivedFact) -> Sequence[Firing]:
        """Return every firing that derived the fact."""
        firings = self._firings.get(fact.time)
        if firings is None:
            firings = self._firings[fact.time] = self._index_firings(fact.time)
        return firings.get((fact.collection, fact.row), ())

    def _index_firings(self, time: int) -> dict[tuple[str, Row], list[Firing]]:
        firings: dict[tuple[str, Row], list[Firing]] = defaultdict(list)
        for fired in self.run.ticks[time].fired:
            if fired.rule.rule.op == "<=":
                firings[fired.rule.rule.head, fired.row].append(Firing(fired, time))
        for fired in self.run.ticks[time - 1].fired:
            if fired.rule.rule.op != "<=" and fired.delivered:
                firings[derived_collection(fired.rule.rule), fired.row].append(
                    Firing(fired, time - 1)
                )
        return firings


def matched_body_facts(fired: FiredRule, match: RuleMatch, time: int) -> list[DerivedFact]:
    """Return the rows that the rule's body matched, as facts."""
    return [
        DerivedFact(atom.collection, row, time if atom.at is None else atom.at)
        for atom, row in zip(fired.rule.positive, match.rows, strict=True)
    ]
