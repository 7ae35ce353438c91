"""The work of a change follows the change, and no shortcut changes a result.

Work is the number of rows that the engine reads, so these tests do not depend on the machine.
"""

import random
from decimal import Decimal
from itertools import permutations

import pytest

from bloomish.runtime.evaluate.evaluator import TickFailed
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.evaluate.plan import data, joins
from bloomish.targets.load import load
from tests.runtime.evaluate.randomprograms import Features, case
from tests.runtime.evaluate.test_agreement import agree, needs_engine

pytestmark = needs_engine

SOURCE = """
from datetime import timedelta
from decimal import Decimal
from bloomish import *
from bloomish import _

g, k, n, v, w, x, y, z = variables("g k n v w x y z")

class Rules(Program):
    a = table(key=Key(int), group=int, value={type})
    b = table(one=int, other=int)
    put_a, drop_a = (input(key=int, group=int, value={type}) for _ in "12")
    put_b, drop_b, ask = (input(one=int, other=int) for _ in "123")
    a <+ put_a
    a <- drop_a
    b <+ put_b
    b <- drop_b
    out = scratch({columns})
    {rules}
"""


def evaluator(folder, rules, type_="int", columns="one=Any, other=Any", which="engine"):
    path = folder / f"rules_{len([*folder.iterdir()])}.py"
    path.write_text(SOURCE.format(rules=rules, type=type_, columns=columns))
    (made,) = load(f"{path}:Rules").programs
    return make_evaluator(made.program, made.externals, which=which)


def work(node, **rows):
    """Insert rows, and return how many rows the engine reads until they have had their effect."""
    before = sum(node.visited().values())
    for name, some in rows.items():
        node.insert(name, some)
    node.tick()
    node.tick()
    return sum(node.visited().values()) - before


def assert_flat(cost):
    """`cost(size)` must not grow with the size."""
    small, large = cost(200), cost(4000)
    assert 0 < large <= small + 4, (small, large)


# -- the order of literals


@pytest.mark.parametrize("order", permutations(range(3)))
@pytest.mark.parametrize(
    "body",
    [
        ("ask(k, _)", "a(k, 7, v)", "(v >= 0)"),
        ("ask(k, _)", "a(k, g, v)", "(g == 7)"),
        ("ask(x, g)", "a(k, g, v)", "b(x, v)"),
        ("ask(x, _)", "a(k, 7, v)", "b(x, v)"),
        ("ask(x, g)", "a(k, g, v)", "b(x * 2, v)"),
        ("ask(x, g)", "a(k, g * 1, v)", "b(x, v)"),
    ],
    ids=[
        "constant",
        "equality",
        "buckets",
        "constant and buckets",
        "computed",
        "computed and large",
    ],
)
def test_a_call_reads_the_smallest_bucket_in_any_order_of_literals(tmp_path, body, order):
    def cost(size):
        node = evaluator(tmp_path, f"out(k, v) <= {' & '.join(body[at] for at in order)}")
        work(node, put_a=[(n, 7, n // 2) for n in range(size)], put_b=[(n, n) for n in range(size)])
        node.insert("ask", [(3, 7)])
        before = node.visited().total()
        node.tick()
        assert node.count("out") in (1, 2)
        return node.visited().total() - before

    assert_flat(cost)


def test_the_plan_follows_the_data_when_another_bucket_becomes_the_small_one(tmp_path):
    node = evaluator(tmp_path, "out(k, v) <= ask(x, g) & a(k, g, v) & b(x, v)")
    work(node, put_a=[(n, 1, n) for n in range(2000)], put_b=[(1, 5)])
    assert work(node, ask=[(1, 1)]) < 10
    work(node, put_a=[(-1, 2, 5)], put_b=[(2, n) for n in range(2000)])
    assert work(node, ask=[(2, 2)]) < 10
    assert work(node, ask=[(1, 1), (2, 2)]) < 20


@pytest.mark.parametrize("body", permutations(["b(x, y)", "b(y, z)", "b(x, z)"]))
def test_a_popular_node_does_not_make_triangles_quadratic(tmp_path, body):
    node, many = evaluator(tmp_path, f"out(x, z) <= {' & '.join(body)}"), 1000
    node.tick()
    edges = [edge for n in range(many) for edge in ((n, -1), (-1, many + n), (n, many + n))]
    assert work(node, put_b=edges) < 10 * len(edges)
    assert node.count("out") == many


@pytest.mark.parametrize("body", ["b(x, y) & a(_, n, y)", "a(_, n, y) & b(x, y)"])
def test_a_large_change_of_a_view_takes_the_smaller_of_two_small_buckets(tmp_path, body):
    rules = f"c = table(x=int, n=int); c <+ ask; out(x, n) <= c(x, n) & {body}"
    node, many = evaluator(tmp_path, rules), 300
    buckets = [(20 * n + y, n, y) for n in range(many) for y in range(20)]
    work(node, put_a=buckets, put_b=[(x, 7) for x in range(many)], ask=[(-1, -1)])
    assert work(node, ask=[(n, n) for n in range(many)]) < 6 * many
    assert node.count("out") == many


# -- views


def row(n, make=int):
    return n, 0, make(n * 7919 % 10_007)


def cost_of_changes(node, size, make=int):
    """Return the work of the dearest change, after a few changes that may build state."""
    work(node, put_a=[row(n, make) for n in range(size)], put_b=[(0, 0), (10, 0)])
    costs = []
    for n in range(8):
        costs += [work(node, put_a=[row(size + n, make)]), work(node, drop_a=[row(n, make)])]
        costs += [work(node, put_b=[(20 + n, 0)]), work(node, drop_b=[(20 + n, 0)])]
    assert node.count("out")
    return max(costs[16:])


VIEWS = {
    "computed column": "out(v * 2, 0) <= a(_, _, v)",
    "computed group": "out(k // 6, min_(k)) <= a(k, _, _)",
    "average of a computed group": "out(k // 6, avg(v)) <= a(k, _, v)",
    "computed column of a join": "out(k + x, 0) <= a(k, _, _) & b(x, _) & (k == x)",
    "successor": "out(k, w) <= a(k, _, _) & a(k + 1, _, w)",
    "successor in an equation": "out(k, n) <= a(k, _, _) & a(n, _, _) & (n - 1 == k)",
    "gap": "out(k, 0) <= a(k, _, _) & notin(a(k + 1, _, _))",
    "short range": "out(k, n) <= a(k, _, _) & a(n, _, _) & (k < n) & (n < k + 4)",
    "range of another table": "out(k, x) <= b(x, _) & a(k, _, _) & (k >= x - 2) & (k <= x + 2)",
}
AGGREGATES = {
    "sum": "out(g, sum_(v)) <= a(_, g, v)",
    "avg": "out(g, avg(v)) <= a(_, g, v)",
    "distinct": "out(g, count(v)) <= a(_, g, v)",
    "min": "out(g, min_(k)) <= a(k, g, _)",
    "max": "out(g, max_(0 - k)) <= a(k, g, _)",
    "argmin": "out(g, argmin(v, by=k)) <= a(k, g, v)",
    "argmax": "out(g, argmax(k, by=v)) <= a(k, g, v)",
    "choose": "out(g, choose(v)) <= a(_, g, v)",
    "count over notin": "out(g, count()) <= a(k, g, _) & notin(b(k, _))",
    "two at once": "out(count(v), avg(v)) <= a(k, _, v) & notin(b(k, _))",
    "last ranks": "out(k, index(0 - k)) <= a(k, _, _) & (k < 100)",
}


@pytest.mark.parametrize("rules", (VIEWS | AGGREGATES).values(), ids=VIEWS | AGGREGATES)
def test_one_change_costs_the_same_in_a_larger_table(tmp_path, rules):
    assert_flat(lambda size: cost_of_changes(evaluator(tmp_path, rules), size))


AMOUNTS = {"float": lambda n: n / 7, "Decimal": lambda n: Decimal(n) / 10**8}


@pytest.mark.parametrize("type_", AMOUNTS)
@pytest.mark.parametrize("name", ["sum", "avg"])
def test_so_does_a_total_of_any_type(tmp_path, name, type_):
    def cost(size):
        return cost_of_changes(evaluator(tmp_path, AGGREGATES[name], type_), size, AMOUNTS[type_])

    assert_flat(cost)


def test_so_does_the_key_of_a_lattice_that_is_computed(tmp_path):
    rules, columns = "out(k // 6, v) <= a(k, _, v)", "one=Key(int), other=Max(int)"
    assert_flat(lambda size: cost_of_changes(evaluator(tmp_path, rules, columns=columns), size))


def test_a_row_that_ranks_last_moves_no_other_rank(tmp_path):
    def cost(size):
        node = evaluator(tmp_path, "out(k, index(k)) <= a(k, _, _)")
        work(node, put_a=[row(n) for n in range(size)])
        return [work(node, put_a=[row(size + n)]) for n in range(3)][-1]

    assert_flat(cost)


CALLS = {
    "balance": "out(x, sum_(v)) <= ask(x, g) & a(_, g, v)",
    "average of some": "out(x, avg(v)) <= a(k, g, v) & notin(b(k, _)) & (k > 2) & ask(x, g)",
    "count of all": "out(x, count()) <= ask(x, _) & a(_, _, _)",
    "through another table": "out(x, argmax(k, by=v)) <= ask(x, _) & b(x, g) & a(k, g, v)",
    "for each group": "out(g, count(v)) <= ask(_, _) & a(_, g, v)",
}


@pytest.mark.parametrize(
    ("name", "type_"), [(name, "int") for name in CALLS] + [("balance", one) for one in AMOUNTS]
)
def test_a_call_does_not_add_up_a_long_history_again(tmp_path, name, type_):
    def cost(size):
        node, make = evaluator(tmp_path, CALLS[name], type_), AMOUNTS.get(type_, int)
        work(node, put_a=[row(n, make) for n in range(size)], put_b=[(0, 0)])
        costs = [work(node, ask=[(0, 0)], put_a=[row(size + n, make)]) for n in range(6)]
        return max(costs[3:])

    assert_flat(cost)


# -- equal results

EDGES = {
    "int": [2**62, -(2**62), 2**63 - 1],
    "float": [1e300, -1e300, 1e16, 1e-300, float("inf")],
    "Decimal": [Decimal("1e37"), Decimal("9e99"), Decimal("1e-30")],
}
MORE = {
    "collect": "out(g, collect(v)) <= a(_, g, v)",
    "ranks with ties": "out(k, index(v)) <= a(k, _, v)",
    "ranks of each group": "out(g, index(v, per=g)) <= a(k, g, v) & notin(b(k, _))",
    "ranks of a hidden group": "out(k, index(v, per=g)) <= a(k, g, v)",
    "join and two negations": "out(g, max_(k)) <= notin(b(_, k)) & a(k, g, _) & b(g, _) "
    "& notin(b(k, g))",
    "computed column over notin": "out(k // 3, 0) <= a(k, g, _) & notin(b(g, _)) & b(_, g)",
    "failing column": "out(600 // (k - 77), 0) <= a(k, _, _)",
    "call for several groups": "out(0, sum_(v)) <= ask(_, g) & a(_, g, v)",
    "call beside failing rows": "out(x, sum_(9 // (k - 77))) <= ask(x, g) & a(k, g, _)",
    "failing lookup beside a large one": "out(k, x) <= ask(x, g) & a(k, g, _) & b(12 // x, k)",
    "successor of a value": "out(k, n) <= b(k, _) & a(n, _, v) & (v + 1 == k)",
}
ALL = VIEWS | AGGREGATES | CALLS | MORE


def outcome(node):
    try:
        node.tick()
    except TickFailed:
        return None
    return node.contents("out")


@pytest.mark.slow(quick=4)
@pytest.mark.parametrize(
    ("name", "type_"),
    [(name, "int") for name in ALL]
    + [
        (name, one)
        for name in ("sum", "avg", "balance", "call for several groups")
        for one in AMOUNTS
    ],
)
def test_results_are_those_of_the_reference_while_large_groups_change(tmp_path, name, type_):
    nodes = [evaluator(tmp_path, ALL[name], type_, which=one) for one in ("engine", "reference")]
    chance, make, stored, pairs = random.Random(name), AMOUNTS.get(type_, int), {}, set()
    for step in range(40):
        many = 110 if step == 0 else chance.choice([1, 1, 2, 9])
        new = [key for key in chance.sample(range(150), many) if key not in stored]
        new = [key for key in new if key != 77 or step > 20]
        values = EDGES[type_] * (step > 25) + [make(n) for n in range(-9, 9)]
        rows = {
            "put_a": [(key, chance.randrange(2), chance.choice(values)) for key in new],
            "drop_a": chance.sample(
                sorted(stored.values()), min(len(stored), many // 2 + step % 2)
            ),
            "put_b": [(chance.randrange(12), chance.randrange(4)) for _ in range(step % 4)],
            "drop_b": chance.sample(sorted(pairs), len(pairs) // 3),
        }
        before = [node.snapshot() for node in nodes]
        for node in nodes:
            for collection, some in rows.items():
                node.insert(collection, some)
            node.tick()
        asked = [(chance.randrange(12), chance.randrange(2)) for _ in range(1 + step % 7 // 6)]
        for node in nodes:
            node.insert("ask", asked)
        found, wanted = map(outcome, nodes)
        assert repr(found) == repr(wanted), step
        if wanted is None:
            for node, snapshot in zip(nodes, before, strict=True):
                node.restore(snapshot)
            continue
        stored = {key: one for key, one in stored.items() if one not in rows["drop_a"]}
        stored |= {one[0]: one for one in rows["put_a"]}
        pairs = pairs - {*rows["drop_b"]} | {*rows["put_b"]}
        nodes[0].save_memory(0, step % 5 == 0)  # frees the values that only kept matches have


def test_a_tick_that_is_undone_leaves_nothing_in_the_state_of_a_group(tmp_path):
    rules = (
        f"{AGGREGATES['distinct']}; late = scratch(n=int); late(1 // x) <= ask(x, _) & out(_, _)"
    )
    node = evaluator(tmp_path, rules)
    work(node, put_a=[(n, 0, n) for n in range(100)])
    work(node, put_a=[(100, 0, 100)])
    node.insert("put_a", [(101, 0, 101)])
    node.tick()
    assert node.probe(0.0, [("ask", (0, 0))]) is not None
    node.tick()
    work(node, drop_a=[(101, 0, 101)])
    assert node.contents("out") == [(0, 101)]


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("batch", range(4))
def test_random_programs_agree_if_every_shortcut_is_taken(batch, monkeypatch):
    monkeypatch.setattr(data, "FEW", 0)
    for seed in range(7000 + 20 * batch, 7020 + 20 * batch):
        agree(case(seed, Features(views=seed % 4 > 0)))


@pytest.mark.slow
def test_random_programs_agree_if_no_shortcut_is_taken(monkeypatch):
    monkeypatch.setattr(data, "FEW", 2**60)
    monkeypatch.setattr(joins, "BRANCHES", ())
    for seed in range(7000, 7020):
        agree(case(seed, Features(views=True)))


@pytest.mark.parametrize(
    "rules",
    [
        "out(k, 0) <= a(k, _, v) & b(_, k) & (v * 2**61 > 0) & (k * 2**61 > 0)",
        "out(g, sum_(v * 2**56 + k)) <= a(k, g, v) & b(_, k)",
        "twice = scratch(g=Key(int), k=int); twice(g, k) <= a(k, g, _) & b(_, k)",
    ],
    ids=["matches", "groups", "keys"],
)
def test_the_error_does_not_depend_on_the_order_of_the_stored_rows(tmp_path, rules):
    errors = set()
    for seed in range(4):
        node, keys = evaluator(tmp_path, rules), random.Random(seed).sample(range(60), 60)
        with pytest.raises(TickFailed) as failed:
            work(node, put_a=[(k, k % 5, 60 - k) for k in keys], put_b=[(0, k) for k in keys])
        errors.add(failed.value.message)
    assert len(errors) == 1
