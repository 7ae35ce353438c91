"""The analyzer and the explorer agree on the tiny programs, in both directions."""

import pytest

from bloomish.notation.elaborate import compiled
from bloomish.runtime.simulation.explore.counterexamples import (
    CounterexampleSearchResult,
    find_counterexample,
)
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits
from bloomish.runtime.simulation.world.simulated_cluster import cluster_of_target
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec
from tests.programs.micro.expected import EXPECTED, FLAGGED, Expected

UNCONFIRMED = {
    "M25": "the first tick, which takes nothing, finds all but the root unreachable",
}


def explored(expected: Expected, reduce: bool, states: int) -> CounterexampleSearchResult:
    program = compiled(expected.program)
    target = Target(TargetSpec(expected.name), (program,))
    limits = ExplorationLimits(states, reduce=reduce)
    searched = find_counterexample(cluster_of_target(target), [expected.collection], limits)
    sends = any(rule.op == "<~" for rule in program.program.rules)
    if searched.witness is None and sends:
        pair = cluster_of_target(target, ("node-0", "node-1"))
        searched = find_counterexample(pair, [expected.collection], limits)
    return searched


@pytest.mark.slow(quick=8)
@pytest.mark.parametrize(
    "expected", [e for e in EXPECTED if e.word == FLAGGED], ids=lambda expected: expected.name
)
def test_what_needs_coordination_has_two_schedules_that_end_differently(
    expected: Expected,
) -> None:
    searched = explored(expected, reduce=True, states=3_000)
    if expected.name in UNCONFIRMED:
        assert searched.witness is None
    else:
        assert searched.witness is not None
        assert expected.collection in {one.collection for one in searched.witness.differences}


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize(
    "expected",
    [e for e in EXPECTED if e.word not in (FLAGGED, "snapshot")],
    ids=lambda expected: expected.name,
)
def test_what_needs_none_survives_the_unreduced_exploration(expected: Expected) -> None:
    searched = explored(expected, reduce=False, states=1_000)
    assert searched.witness is None and searched.states > 5
