"""Explains why a goal was missed, by comparing the bad run with the good one.

The explanation begins at the missing row and follows the reasons back to the faults.  It names one
reason at each step: a row that was needed and is missing, a row that should not be there, or a lost
message.
"""

from dataclasses import dataclass

from bloomish.runtime.simulation.ldfi.execution import FiredRule, RecordedRun
from bloomish.runtime.simulation.ldfi.formatting import format_fact, show_rule
from bloomish.runtime.simulation.ldfi.lineage import (
    DerivedFact,
    Firing,
    RunLineage,
    matched_body_facts,
)
from bloomish.runtime.simulation.ldfi.rule_compiler import RuleMatch

_MOST_LINES = 200


@dataclass(frozen=True, slots=True)
class ExplanationLine:
    """One line; `depth` says how far it is indented."""

    depth: int
    text: str


class MissedGoalExplanation:
    """The lines that explain the difference between two runs."""

    def __init__(self, good: RecordedRun, bad: RecordedRun) -> None:
        self.good = RunLineage(good)
        self.bad = RunLineage(bad)
        self.lines: list[ExplanationLine] = []
        self._explained: set[DerivedFact] = set()

    def explain_missing(self, fact: DerivedFact, depth: int = 0) -> None:
        """Explain why the bad run lacks a fact of the good run."""
        if not self._begin_fact(fact, depth, f"no {format_fact(fact)}"):
            return
        for firing in self.good.firings_of_fact(fact):
            if self._explain_failure(firing, depth + 1):
                return

    def explain_present(self, fact: DerivedFact, depth: int) -> None:
        """Explain why the bad run has a fact that the good run lacks."""
        if not self._begin_fact(fact, depth, f"but {format_fact(fact)}"):
            return
        for fired, time in self.bad.firings_of_fact(fact):
            self._add_line(depth + 1, f"derived by {show_rule(fired.rule.rule)}")
            for match in fired.members:
                for goal in matched_body_facts(fired, match, time):
                    if not _fact_holds(self.good.run, goal):
                        self.explain_present(goal, depth + 1)
                        return
                for denied in _blocking_rows(fired, match, time, self.good.run):
                    self.explain_missing(denied, depth + 1)
                    return
            if fired.rule.aggregates:
                self._add_line(depth + 1, "the group has other rows than in the run without faults")
            return

    def _explain_failure(self, firing: Firing, depth: int) -> bool:
        """If a `firing` of the good run is missing in the bad run, explain why."""
        fired, time = firing
        self._add_line(depth, f"needed by {show_rule(fired.rule.rule)}")
        for match in fired.members:
            for goal in matched_body_facts(fired, match, time):
                if not _fact_holds(self.bad.run, goal):
                    self.explain_missing(goal, depth)
                    return True
            for row in _blocking_rows(fired, match, time, self.bad.run):
                self.explain_present(row, depth)
                return True
            if fired.receiver is not None and match.node is not None:
                if not self.bad.run.arrives(str(match.node), fired.receiver, time):
                    self._add_line(depth, f"lost: {match.node} to {fired.receiver} at {time}")
                    return True
        if fired.rule.aggregates:
            self._add_line(depth, "the group has other rows than in the run without faults")
            return True
        return False

    def _begin_fact(self, fact: DerivedFact, depth: int, text: str) -> bool:
        """Add the first line about a fact; return False if there is nothing more to add."""
        if fact in self._explained or len(self.lines) > _MOST_LINES:
            return False
        self._explained.add(fact)
        self._add_line(depth, text)
        return True

    def _add_line(self, depth: int, text: str) -> None:
        self.lines.append(ExplanationLine(depth, text))


def _fact_holds(run: RecordedRun, fact: DerivedFact) -> bool:
    return fact.row in run.rows(fact.collection, fact.time)


def _blocking_rows(
    fired: FiredRule, match: RuleMatch, time: int, run: RecordedRun
) -> list[DerivedFact]:
    """Return the rows of a run that the rule's `notin` atoms do not allow."""
    return [
        DerivedFact(atom.collection, row, time if atom.at is None else atom.at)
        for atom, values in zip(fired.rule.negative, match.denied, strict=True)
        for row in run.ticks[time].negated_matches(atom, values)
    ]
