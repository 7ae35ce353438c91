"""A long recursive rule is split in the same way for each order of its literals, and invisibly."""

import random
from itertools import permutations

import pytest

from bloomish.ir import limits
from bloomish.runtime.evaluate.evaluator import TickFailed
from bloomish.runtime.evaluate.plan import join_splitting
from tests.runtime.engine.test_work import evaluator, work
from tests.runtime.evaluate.test_agreement import needs_engine

pytestmark = needs_engine

COLUMNS, FIRST = "one=int, other=int", "out(g, v) <= a(_, g, v); "
LOAD = ("b(x, y)", "out(y, z)", "out(z, w)")
SPLIT = {
    "load": f"out(x, w) <= {' & '.join(LOAD)}",
    "store": "out(z, w) <= b(x, y) & out(x, z) & out(y, w)",
    "five atoms": "out(x, w) <= b(x, y) & out(y, z) & a(_, z, v) & b(v, n) & out(n, w)",
    "with tests": "out(x, w) <= b(x, y) & out(y, z) & out(z, w) & (x != w) & notin(b(w, z))",
    "with a constant": "out(x, w) <= a(x, 1, y) & out(y, z) & out(z, w)",
}
WHOLE = {
    "linear": "out(x, w) <= b(x, y) & out(y, z) & b(z, w)",
    "a condition that can fail": "out(x, w) <= b(x, y) & out(y, z) & out(z, w) & (1 // w > 0)",
    "every variable is needed": "out(y, z) <= b(x, y) & out(x, z) & out(z, y) & b(x, z)",
}


def node_for(folder, rule, which="engine"):
    return evaluator(folder, FIRST + rule, columns=COLUMNS, which=which)


def parts(node):
    return [one for one in node.plan.rules if one.name.startswith(join_splitting.PART_OF)]


def cost(node):
    """Each of 20 variables loads from 20 others, which all point to the same 20, and so on."""
    layers = [range(100 * n, 100 * n + 20) for n in range(4)]
    points = [(x, y) for n in (1, 2) for x in layers[n] for y in layers[n + 1]]
    loads = [(x, y) for x in layers[0] for y in layers[1]]
    rows = work(node, put_a=[(n, *pair) for n, pair in enumerate(points)], put_b=loads)
    assert node.count("out") == len(points) + 20 * 20
    return rows


def test_the_split_saves_work_in_each_order_of_literals(tmp_path, monkeypatch):
    rules = (f"out(x, w) <= {' & '.join(body)}" for body in permutations(LOAD))
    costs = [cost(node_for(tmp_path, rule)) for rule in rules]
    monkeypatch.setattr(join_splitting, "LONG", 99)
    assert max(costs) < 2 * min(costs) and 4 * max(costs) < cost(node_for(tmp_path, SPLIT["load"]))


@pytest.mark.parametrize("name", WHOLE)
def test_other_rules_stay_whole(tmp_path, name):
    assert not parts(node_for(tmp_path, WHOLE[name]))


@pytest.mark.slow
@pytest.mark.parametrize("name", SPLIT)
def test_results_are_those_of_the_reference(tmp_path, name):
    nodes = [node_for(tmp_path, SPLIT[name], which) for which in ("engine", "reference")]
    assert parts(nodes[0])
    chance, stored = random.Random(name), {"a": [], "b": []}
    for step in range(25):
        pairs = [(chance.randrange(7), chance.randrange(7)) for _ in range(3)]
        new = {"a": [(step, *pairs[0])], "b": pairs[1:]}
        rows = {f"put_{table}": some for table, some in new.items()}
        for table, some in stored.items():
            rows[f"drop_{table}"] = [some.pop(0)] * (step % 3 > 0) if step > 6 else []
            some += new[table]
        for node in nodes:
            work(node, **rows)
        assert nodes[0].contents("out") == nodes[1].contents("out"), step
        assert nodes[0].fired() == nodes[1].fired()


def test_an_error_names_the_rule_and_not_its_part(tmp_path, monkeypatch):
    monkeypatch.setenv(limits.TICK_VARIABLE, "5000")
    node = node_for(tmp_path, SPLIT["load"])
    with pytest.raises(TickFailed) as failed:
        work(node, put_a=[(n, 0, n + 1) for n in range(200)], put_b=[(n, 0) for n in range(200)])
    assert failed.value.rule == node.program.rules[-1].name and failed.value.span
