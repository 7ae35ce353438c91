"""Nothing is inserted that does not help, and no plan leaves more flagged than there was."""

import pytest

from bloomish import coordinate
from bloomish.analysis.check_result import Report
from bloomish.analysis.coordinate import Coordinated
from tests.analysis.coordination.sample import sampled
from tests.analysis.mutants import mutant

ONCE_WORSE = (25, 746, 1559)
"""Seeds of programs whose plans once left more flagged than there was."""


def check_plan(made: Coordinated) -> None:
    """Check that a plan settles a point with each insertion, and flags nothing new."""
    before, after = _flagged(made.before), _flagged(made.after)
    assert len(after) <= len(before)
    # A collection that the plan adds or makes durable has no earlier verdict to compare with.
    judged = {(verdict.role, verdict.collection) for verdict in made.before.verdicts}
    assert _affected(made.after) & judged <= _affected(made.before)
    assert _affected(made.before) or not _affected(made.after)
    left = {(point.rule, point.kind) for point in made.after.unguarded}
    settled = {one.rule for one in made.before.unguarded if (one.rule, one.kind) not in left}
    remaining = {rule for _, rule in after} - settled
    for insertion in made.plan.insertions:
        assert not insertion.rules or {*insertion.rules} - remaining


def _flagged(report: Report) -> set[tuple[str, str]]:
    return {(point.role, point.rule) for point in report.unguarded}


def _affected(report: Report) -> set[tuple[str, str]]:
    flagged = (verdict for verdict in report.verdicts if verdict.word == "needs coordination")
    return {(verdict.role, verdict.collection) for verdict in flagged}


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("seed", sampled({*ONCE_WORSE, *range(100)}, 32, ONCE_WORSE.__contains__))
def test_a_plan_never_makes_a_program_worse(seed: int) -> None:
    check_plan(coordinate(mutant(seed), nodes=seed % 3 + 1, log="contract"))
