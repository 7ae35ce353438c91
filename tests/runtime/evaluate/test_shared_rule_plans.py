"""Programs share the plans of their equal rules, and that changes no plan."""

from dataclasses import replace
from unittest.mock import patch

import pytest

from bloomish.analysis.load_with_coordination import load_target
from bloomish.runtime.evaluate.plan import rule_plan_cache
from bloomish.runtime.evaluate.plan.planner import plan_program
from bloomish.targets.program_loading import load
from bloomish.targets.target_spec import TargetSpec
from tests.runtime.evaluate.randomprograms import Features, case

SOURCE = """
from bloomish import *

k, v, w = variables("k v w")

@function
def twice(v: int) -> int:
    return 2 * v

class Shared(Program):
    peers = roster("peer")
    asked = input(k=int)
    rows = table(k=Key(int), v=int)
    others = table(k=int, v=int)
    found = output(k=int, w=float)
    near = output(k=int, v=int)

    found(k, v + 1) <= asked(k) & rows(k, v) & (v < size(peers))
    near(k, twice(w)) <= asked(v) & others(k, w) & (k * w > v)
"""
EDITS = [
    ("v + 1", "v + 1.0"),
    ("k=Key(int), v=int", "k=int, v=int"),
    ("k=Key(int), v=int", "k=Key(int), v=float"),
    ("w=float", "w=int"),
    ("-> int", "-> float", "near = output(k=int, v=int)", "near = output(k=int, v=float)"),
    ("near = output(k=int, v=int)", "near = output(k=int, v=float)"),
    ("others = table", "others = input"),
    ("    peers =", "    first = table(k=int)\n    peers ="),
    (
        "    found(k,",
        "    rows(twice(k), w) < +asked(w) & others(k, w) & (k > w)\n    found(k,",
    ),
]


def planned(program, externals, rosters):
    plan, callbacks = plan_program(program, externals, rosters)
    return repr(plan), repr(callbacks.recipes)


def assert_as_if_alone(program, externals, rosters):
    shared = planned(program, externals, rosters)
    with patch.object(rule_plan_cache, "known_plans", lambda key: []):
        assert shared == planned(program, externals, rosters)


def test_no_rule_takes_the_plan_of_a_similar_one(tmp_path):
    for edit in [(), *EDITS]:
        source = SOURCE
        for old, new in zip(edit[::2], edit[1::2], strict=True):
            source = source.replace(old, new)
        (tmp_path / "shared.py").write_text(source)
        (one,) = load(str(tmp_path / "shared.py")).programs
        for peers in (["a"], ["a", "b"]):
            assert_as_if_alone(one.program, one.externals, {"peer": peers})


def assert_shifts_change_nothing(seeds):
    """Plan each program, and then again with its collections and rules in the opposite order."""
    for seed in seeds:
        one = case(seed, Features(lattices=False, views=seed % 2 == 0))
        program = replace(one.program, lattices=())
        turned = replace(program, collections=program.collections[::-1], rules=program.rules[::-1])
        for variant in (program, turned):
            assert_as_if_alone(variant, one.externals, dict(one.rosters))


@pytest.mark.slow
def test_generated_rules_fit_a_program_with_other_numbers():
    assert_shifts_change_nothing(range(20))


@pytest.mark.campaign
def test_many_generated_rules_do(many_seeds):
    assert_shifts_change_nothing(many_seeds)


@pytest.mark.slow
def test_a_second_service_plans_few_rules():
    def plan(name):
        (one,) = load_target(TargetSpec(f"bloomish.programs.services.{name}")).programs
        roles = {table.role for table in one.program.collections if table.kind == "roster"}
        planned(one.program, one.externals, dict.fromkeys(roles, ["a", "b", "c"]))
        return one.program

    plan("tickets")
    with patch.object(rule_plan_cache, "plan_rule", wraps=rule_plan_cache.plan_rule) as plan_rule:
        second = plan("bank")
    assert plan_rule.call_count < len(second.rules) / 2
