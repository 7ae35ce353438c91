"""Simulated nodes share the plan of their program, and nothing else."""

import pytest

from bloomish import Program, compile, input, output, random, variables
from bloomish.runtime.evaluate.evaluators import is_engine_built

if not is_engine_built():
    pytest.skip("the reference evaluator has no plans", allow_module_level=True)

from bloomish.runtime.evaluate.native_evaluator import NativeEvaluator
from bloomish.runtime.simulation.world.simulated_cluster import ClusterMember, SimulatedCluster

x, y = variables("x y")


class Plain(Program):
    ask = input(x=int)
    answer = output(x=int)
    answer(x + 1) <= ask(x)


class Chance(Program):
    ask = input(x=int)
    answer = output(x=int, y=float)
    answer(x, y) <= ask(x) & (y == random())


def evaluators(program: type[Program]) -> list[NativeEvaluator]:
    """Return evaluators of two nodes, the second one with two seeds."""
    made = compile(program)
    members = tuple(ClusterMember(node, made.program, made.externals) for node in ("a", "b"))
    cluster = SimulatedCluster("test", members, {})
    found = [
        cluster.make_evaluator(members[at], seed, "engine") for at, seed in ((0, 1), (1, 1), (1, 2))
    ]
    return [one for one in found if isinstance(one, NativeEvaluator)]


def answers(evaluator: NativeEvaluator) -> object:
    evaluator.insert("ask", [(1,)])
    return evaluator.tick(0.0).events["answer"]


def test_nodes_and_seeds_share_a_plan() -> None:
    one, two, three = evaluators(Plain)
    assert one.plan is two.plan is three.plan
    assert one.node != two.node
    assert answers(one) == answers(two) == [(2,)]
    assert answers(one) == [(2,)], "the rows of one node are not those of another"


def test_chance_depends_on_the_node_and_the_seed() -> None:
    drawn = {str(answers(one)) for one in evaluators(Chance)}
    assert len(drawn) == 3
