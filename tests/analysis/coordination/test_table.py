"""The table of decisions: the planner takes no decision back."""

import pytest

from bloomish import coordinate
from bloomish.analysis.coordination.attempt.plan_in_progress import PlanAttempt
from tests.analysis.coordination.sample import as_copies
from tests.analysis.mutants import mutant
from tests.analysis.streams.generator import generated
from tests.programs.decisions import target
from tests.runtime.simulation.coordinated.programs import generated as with_channels
from tests.runtime.simulation.coordinated.trials import cluster_in

PLANS = {
    "tests.programs.worlds.streams:ranking": ["rounds"],
    "tests.programs.worlds.streams:walking": ["rounds"],
    "tests.programs.worlds.streams:Collector": ["local order"],
    "tests.ordinary.second.floating_licences:cluster": ["consensus", "one voice", "local order"],
}
"""Rounds with and without an end, a queue without a proof, and one with an unflagged timer."""


@pytest.fixture
def offered(monkeypatch):
    """Return the list of the mechanisms that the prover has judged, but for the waits."""
    offered = []
    take = PlanAttempt.take

    def noting(attempt, step, points):
        offered.extend(one.mechanism for one in step.insertions)
        take(attempt, step, points)

    monkeypatch.setattr(PlanAttempt, "take", noting)
    return offered


@pytest.mark.slow
def test_no_order_is_tried_for_a_final_output_if_all_inputs_end(offered):
    text = generated(107).text
    made = coordinate(cluster_in(text))
    assert 'assume("ends", done)' in text and not offered
    assert made.status == 0 and made.plan.insertions[0].mechanism == "rest"


@pytest.mark.slow
@pytest.mark.parametrize("name", PLANS)
def test_each_insertion_is_made_once_and_stays(name, offered):
    made = coordinate(target(name))
    inserted = [one.mechanism for one in made.plan.insertions if one.mechanism != "delivery"]
    assert made.runs and inserted == PLANS[name]
    assert [one for one in offered if one != "delivery"] == [
        one for one in PLANS[name] if one != "rounds"
    ]


@pytest.mark.slow
def test_a_point_that_an_order_leaves_gets_its_own_row():
    made = coordinate(cluster_in(with_channels(175).text))
    assert made.runs and any("rows5_1" in one.rules for one in made.plan.insertions)


@pytest.mark.slow
def test_an_order_stays_beside_a_refused_rule():
    made = coordinate(mutant(500), nodes=3, log="contract")
    assert [refusal.rule for refusal in made.plan.refusals] == ["register_1"]
    assert [one.rules for one in made.plan.insertions] == [("copy1",)]


@pytest.mark.slow
def test_no_order_undoes_a_seal():
    made = coordinate(as_copies(mutant(892), 2), log="contract")
    (refusal,) = made.plan.refusals
    assert made.runs and "the rows for which `complete_1` waits" in refusal.why


@pytest.mark.slow
def test_a_second_seal_may_take_an_input_that_another_rule_reads():
    made = coordinate(mutant(777), log="contract")
    inserted = [one.mechanism for one in made.plan.insertions]
    assert made.after.status == 0 and inserted == ["seal", "seal", "delivery"]


@pytest.mark.slow
def test_no_order_gives_another_rule_a_race():
    made = coordinate(target("programs.log.voice:Voice"))
    (refusal,) = made.plan.refusals
    assert not made.plan.insertions and "would give `outbox_1` a race" in refusal.why
