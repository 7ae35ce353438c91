"""Each mechanism has a whole record."""

from importlib.util import find_spec
from typing import get_args

import pytest

from bloomish import Cluster, coordinate, replicated
from bloomish.analysis.coordination.mechanisms import FORCED, MECHANISMS
from bloomish.analysis.coordination.plan import Mechanism
from bloomish.ir.json import serialize_program, to_json
from tests.analysis.coordination.case_files import Case
from tests.ordinary.classic import trip


def test_each_kind_of_insertion_has_a_record():
    assert {one.name for one in MECHANISMS} == {*get_args(Mechanism)}
    assert FORCED.keys() == {"paxos", "2pc", "seal", "fifo"}


@pytest.mark.parametrize("record", MECHANISMS, ids=lambda one: one.name)
def test_a_record_names_its_proof_and_its_judge(record):
    assert find_spec(f"bloomish.analysis.{record.proof}")
    assert find_spec(f"bloomish.runtime.simulation.coordinated.{record.judge}")
    before = MECHANISMS[MECHANISMS.index(record) - 1]
    assert record.wanted or record.insert is before.insert


def test_the_result_says_who_inserted_each_collection_and_rule_but_its_version_does_not():
    text = """  server:
    value(k, v) <+- a(_, k, v)
  client:
    a(x, k, v) <~ put(k, v) & servers(x)
"""
    program = coordinate(Case("", text, {}).cluster()).deployed.deployment.roles[0].program
    marks = {one.name: one.inserted_by for one in program.collections}
    assert {name for name, mark in marks.items() if not mark} == {"a", "value"}
    assert marks["turn.queue"] == marks["turn.ordered_a"] == "coordination: order"
    assert [rule.name for rule in program.rules if not rule.origin] == ["value_1"]
    assert "inserted_by" in to_json(program) and "inserted_by" not in serialize_program(program)


@pytest.mark.slow
def test_a_plan_names_the_groups_that_it_has_and_those_that_it_lacks():
    roles = {"airline": trip.Airline, "hotel": replicated(trip.Hotel, 3), "rental": trip.Rental}
    (commit,) = coordinate(Cluster(**roles, agency=trip.Agency)).plan.insertions
    assert commit.price.stops.endswith("hotel is up as long as a majority of the group is")
    assert commit.to_replicate == ("airline=replicated(Airline, 3)", "rental=replicated(Rental, 3)")
