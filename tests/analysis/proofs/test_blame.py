"""A rule is a point of order only if a fact about it lacks a proof."""

import pytest

from bloomish import check as with_runs
from bloomish.analysis import check
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.inference_rules.rule_context import ProvedProperties
from bloomish.analysis.monotonicity_inference import infer_modes
from bloomish.analysis.monotonicity_modes import EVENT
from bloomish.analysis.points_of_order import PointKind
from bloomish.analysis.report import sarif
from bloomish.analysis.report.text_report import render
from bloomish.analysis.verdicts.verdict_selection import VerdictEvidence
from tests.analysis.nearmiss.shape import compiled
from tests.analysis.proofs.test_evidence import near


def points(rules):
    return {(point.rule, point.kind) for point in check(near(rules).program).points}


def test_a_rule_that_states_constants_loses_no_key_race():
    assert points("""
        first = const(k=int); first <= [(0,)]
        left = table(k=Key(int), v=int); left(k, 0) <= first(k); left(k, v) <= put(k, v)
    """) == {("left_2", "key race")}


def test_a_proved_key_is_no_race_in_a_table_that_has_another_one():
    assert points("""
        left = table(k=Key(int), v=int)
        left(k, v) <= puts(k, v) & (v <= 0) & (v >= 0) & notin(stops(k))
    """) == {("left_1", "latch")}


@pytest.mark.slow
def test_a_key_that_a_guard_keeps_is_still_a_race_but_rejects_nothing():
    rules = """
        left, first = table(k=Key(int), v=int), scratch(k=Key(int), v=int)
        first(k, min_(v)) <= put(k, v) & notin(left(k, _)); left(k, v) <+ first(k, v)
    """
    (point,) = check(near(rules).program).points
    assert point.kind == "key race" and point.why.endswith("the first one to arrive wins")


def test_a_rule_that_is_proved_to_rise_is_not_blamed_for_its_neighbour():
    assert points("""
        open_ = scratch(k=int); open_(k) <= puts(k, _) & notin(stops(k))
        left = table(k=int)
        left(k) <= puts(k, _) & notin(open_(k))
        left(-k) <= open_(k)
    """) == {("left_2", "latch")}


def test_proofs_reach_through_any_number_of_collections_and_each_is_asked_for_once(monkeypatch):
    steps = "".join(
        f"    seen{n}, new{n} = table(k=int), scratch(k=int); seen{n}(k) <+ new{n - 1}(k)\n"
        f"    new{n}(k) <= new{n - 1}(k) & notin(seen{n}(k))\n"
        for n in range(1, 13)
    )
    last = "    left = table(one=Key(int), k=int); left(0, k) <+- new12(k)\n"
    made = compiled(f"class Near(Program):\n    new0 = input(k=int)\n{steps}{last}")
    asked = []

    def prove(id):
        asked.append(id)
        return ProvedProperties(EVENT, frozenset({"new0"})) if id.startswith("new") else None

    found = infer_modes(AnalysisGraph(made.program), prove=prove)
    assert [one.unit.head for one in found.conclusions if one.findings] == ["left"]
    assert asked == [*(f"new{n}" for n in range(1, 13)), "left"]


GOSSIP = """
    tell = channel(to=Address, k=int, v=int)
    tell(to, k, v) <~ puts(k, v) & peers(to); puts(k, v) <= tell(_, k, v)
    least = scratch(k=Key(int), v=int); least(k, min_(v)) <= puts(k, v)
"""


@pytest.mark.slow
def test_a_path_begins_at_an_arrival_also_behind_rows_that_reach_all_nodes():
    report = check(near(f"{GOSSIP}left = table(v=int); left(v) <= least(_, v)").program)
    (flag,) = report.verdict("left").flags
    assert [hop.collection for hop in flag.path][1:] == ["puts", "least", "left"]


@pytest.mark.slow
def test_replicas_that_hand_out_different_rows_do_not_differ_only_for_a_while():
    made = near(f"{GOSSIP}left = output(v=int, final=True); left(v) <= least(_, v)")
    assert "race: replicas may hand out different rows" in render(with_runs(made.program, 2))


def test_each_kind_of_point_has_a_rule_in_sarif():
    assert set(sarif.KINDS) == set(PointKind)


def test_the_prover_has_the_edges_of_the_graph():
    system = AnalysisGraph(near(GOSSIP).program)
    (role,) = VerdictEvidence(system, system.sizes).prover.normal.roles.values()
    edges = {(read.id, place.id) for place in role.places.values() for read in place.reads()}
    assert edges == {(use.node, unit.head) for unit in system.units for use in unit.uses}
    assert system.graph_as_written is system and role.places["tell"].senders == [
        role.places["tell~"]
    ]
