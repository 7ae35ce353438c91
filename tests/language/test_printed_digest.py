"""A printed plan keeps its facts only as long as its rules are those that were planned."""

import itertools
import warnings
from functools import cache

import pytest

from bloomish import coordinate
from bloomish.analysis.check_pipeline import as_deployment
from bloomish.analysis.coordinate import coordinate_deployment
from bloomish.analysis.coordination.attempt.plan_in_progress import PlanRequest
from bloomish.earlier_releases.store_choices import NUMBERED
from bloomish.notation.printer import deployment_text
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.targets.program_loading import load
from tests.runtime.simulation.coordinated.programs import generated
from tests.runtime.simulation.coordinated.trials import cluster_in

pytestmark = pytest.mark.slow
DESK = """
from bloomish import *
from bloomish import _
seat, who = variables("seat who")
class Desk(Program):
    claim = input(seat=int, who=str)
    seats = table(seat=Key(int), who=str, durable=True)
    seats(seat, who) <+ claim(seat, who) & notin(seats(seat, _))
cluster = Cluster(desk=Desk)
"""
ONE_SEAT = "notin(seats(seat, _))", "notin(seats(_, _))"
SUBCLASS = (
    "cluster = Cluster(desk=Desk)",
    "class More(Desk):\n"
    "    Desk.seats(seat + 1, who) <+ Desk.turn.ordered_claim(seat, who)\n"
    "cluster = Cluster(desk=More)",
)
NUMBERS = itertools.count()


@cache
def printed():
    made = coordinate_deployment(as_deployment(cluster_in(DESK)), PlanRequest(kept=NUMBERED))
    return deployment_text(made.deployed.deployment)


def loaded(folder, text):
    """Return the program in a text, its functions, and the warnings about it."""
    file = folder / f"printed_desk_{next(NUMBERS)}.py"
    file.write_text(text)
    with warnings.catch_warnings(record=True, action="always") as caught:
        cluster = load(str(file)).cluster
    (role,) = cluster.deployment.roles
    return role.program, cluster.externals[role.name], [str(one.message) for one in caught]


def shares_ticks(program):
    return any(rule.head.endswith(".touched") for rule in program.rules)


def edited(old, new):
    assert printed().count(old) == 1
    return printed().replace(old, new)


def test_an_edit_that_makes_commands_conflict_gives_one_seat(tmp_path):
    program, externals, (warning,) = loaded(tmp_path, edited(*ONE_SEAT))
    assert "each command now takes a tick of its own" in warning
    node = make_evaluator(program, externals, node="desk-0", rosters={"desk": ("desk-0",)})
    node.insert("claim", [(1, "ann"), (2, "bob")])
    for _ in range(6):
        node.tick()
    assert list(node.contents("seats")) == [(1, "ann")]


@pytest.mark.parametrize("edit", [SUBCLASS, ("Key(int), who=str", "Key(int), who=Key(str)")])
def test_a_new_rule_or_another_key_is_an_edit(tmp_path, edit):
    program, _, found = loaded(tmp_path, edited(*edit))
    assert found and not shares_ticks(program)


def test_a_new_fact_is_an_edit(tmp_path):
    more = 'class More(Desk):\n    Desk.seats <= [(1, "cy")]\n\n\ncluster = Cluster(desk=More'
    program, _, found = loaded(tmp_path, edited("cluster = Cluster(desk=Desk", more))
    assert found and not shares_ticks(program)


def test_comments_and_layout_are_no_edit(tmp_path):
    text = edited(ONE_SEAT[0], "(  # only once\n notin(seats(seat=seat)))")
    program, _, found = loaded(tmp_path, text)
    assert not found and shares_ticks(program)


def test_the_digest_of_a_saved_file_stays_valid():
    assert 'class Desk(Program, digest="5f35ecf236ba437c"):' in printed()


def test_the_file_of_an_earlier_release_keeps_its_rules(tmp_path):
    program, _, found = loaded(tmp_path, edited(', digest="5f35ecf236ba437c"', ""))
    assert not found and shares_ticks(program)


@pytest.mark.sample("12")
@pytest.mark.parametrize("seed", range(60))
def test_a_generated_plan_keeps_its_facts_when_it_is_printed(tmp_path, seed):
    planned = coordinate(cluster_in(generated(seed).text)).deployed.deployment
    (file := tmp_path / "printed_generated.py").write_text(deployment_text(planned))
    for role, again in zip(planned.roles, load(str(file)).cluster.deployment.roles, strict=True):
        assert len(again.program.rules) == len(role.program.rules)
