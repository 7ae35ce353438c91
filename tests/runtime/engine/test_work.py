"""The work of a change follows the change, and no shortcut changes a result.

Work is the number of rows that the engine reads, so these tests do not depend on the machine.
"""

import random
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from itertools import permutations

import pytest

from bloomish.runtime.evaluate.evaluator import TickFailed
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.evaluate.plan import join_planning, plan_types, rule_plan_cache
from bloomish.targets.program_loading import load
from tests.runtime.evaluate.randomprograms import Features, case
from tests.runtime.evaluate.test_agreement import agree, needs_engine

pytestmark = needs_engine

SOURCE = """
from datetime import date, datetime, timedelta
from decimal import Decimal
from bloomish import *
from bloomish import _

g, k, n, v, w, x, y, z = variables("g k n v w x y z")

class Rules(Program):
    a = table(key=Key(int), group=int, value={type})
    b = table(one=int, other=int)
    c = table(key=Key(int), value=int, note=int)
    put_c = input(key=int, value=int, note=int)
    c <+- put_c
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


@pytest.mark.slow(quick=6)
@pytest.mark.parametrize("order", [*permutations(range(3))])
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


@pytest.mark.parametrize("test", ["(v > x)", "(v >= x) & (v < x + 10**6)", "(v <= x)"])
def test_the_question_whether_a_range_has_a_row_stops_at_the_first(tmp_path, test):
    def cost(size):
        node = evaluator(tmp_path, f"out(x, g) <= ask(x, g) & a(_, g, v) & {test}")
        work(node, put_a=[(n, 7, n % 2 * n) for n in range(size)])
        return work(node, ask=[(0, 7)])

    assert_flat(cost)


def test_a_prefix_finds_its_texts_among_many_that_begin_alike(tmp_path):
    def cost(size):
        node = evaluator(
            tmp_path, "out(k, n) <= drop_a(n, _, w) & a(k, _, v) & v.startswith(w)", "str"
        )
        work(node, put_a=[(n, 7, f"/home/shared/{n:05}") for n in range(size)])
        return work(node, drop_a=[(0, 0, "/home/shared/0001")])

    assert_flat(cost)


@pytest.mark.parametrize("size", [100, 900])
def test_a_batch_of_any_size_does_not_compare_each_row_with_each(tmp_path, size):
    node = evaluator(tmp_path, "out(x, y) <= ask(x, g) & ask(y, g) & (x < y) & (y < x + 3)")
    assert size < work(node, ask=[(n, 0) for n in range(size)]) < 5 * size


def test_the_plan_follows_the_data_when_another_bucket_becomes_the_small_one(tmp_path):
    node = evaluator(tmp_path, "out(k, v) <= ask(x, g) & a(k, g, v) & b(x, v)")
    work(node, put_a=[(n, 1, n) for n in range(2000)], put_b=[(1, 5)])
    assert work(node, ask=[(1, 1)]) < 10
    work(node, put_a=[(-1, 2, 5)], put_b=[(2, n) for n in range(2000)])
    assert work(node, ask=[(2, 2)]) < 10
    assert work(node, ask=[(1, 1), (2, 2)]) < 20


@pytest.mark.parametrize("body", [*permutations(["b(x, y)", "b(y, z)", "b(x, z)"])])
def test_a_popular_node_does_not_make_triangles_quadratic(tmp_path, body):
    node, many = evaluator(tmp_path, f"out(x, z) <= {' & '.join(body)}"), 1000
    node.tick()
    edges = [edge for n in range(many) for edge in ((n, -1), (-1, many + n), (n, many + n))]
    assert work(node, put_b=edges) < 10 * len(edges)
    assert node.count("out") == many


@pytest.mark.parametrize("body", ["b(x, y) & a(_, n, y)", "a(_, n, y) & b(x, y)"])
def test_a_large_change_of_a_view_takes_the_smaller_of_two_small_buckets(tmp_path, body):
    rules = f"d = table(x=int, n=int); d <+ ask; out(x, n) <= d(x, n) & {body}"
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
    "quotient": "out(k, x) <= b(x, _) & a(k, _, _) & (k // 6 == x)",
    "quotient in an atom": "out(k, y) <= a(k, _, _) & b(k // 6, y)",
    "quotient under notin": "out(k, 0) <= a(k, _, _) & notin(b(k // 6, _))",
    "remainder": "out(k, x) <= b(x, _) & a(k, _, v) & (k % 100_000 == x)",
    "product in an atom": "out(k, y) <= a(k, _, _) & b(k * 2 - 20, y)",
    "product under notin": "out(k, 0) <= a(k, _, _) & notin(b(k * k, _))",
    "two computed sides": "out(k, x) <= b(x, _) & a(k, _, _) & (k * 2 == x * 3)",
    "assigned product": "out(k, x) <= b(x, _) & a(k, _, _) & (w == k * 2) & (w >= x) & (w < x + 9)",
    "one bound in a view": "out(k, x) <= b(x, _) & a(k, _, _) & (k < x)",
    "sum of two rows": "out(k, x) <= b(x, y) & a(k, _, _) & (k + y == x)",
    "guarded quotient": "out(k, x) <= b(x, _) & a(k, g, _) & (g != 0) & (k // g == x); out <= b",
    "second row under notin": "out(k, 0) <= a(k, g, _) & notin(b(_, g + 1)); "
    "rest = scratch(k=int); rest(k) <= a(k, g, _) & notin(b(_, g))",
    "threshold": "h = scratch(g=int, n=int); h(g, count()) <= a(_, g, _); "
    "out(k, g) <= a(k, g, _) & h(g, n) & (n > 50)",
    "sum behind a threshold": "h = scratch(g=int, n=int); h(g, count()) <= a(_, g, _); "
    "out(g, max_(k)) <= h(g, n) & a(k, g, _) & (n > 50)",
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


@pytest.mark.slow(quick=5)
@pytest.mark.parametrize("rules", (VIEWS | AGGREGATES).values(), ids=VIEWS | AGGREGATES)
def test_one_change_costs_the_same_in_a_larger_table(tmp_path, rules):
    assert_flat(lambda size: cost_of_changes(evaluator(tmp_path, rules), size))


REPLACED = {
    "hidden column": "out(k, w) <= a(k, g, _) & c(g, w, _)",
    "tested column": "out(k, w) <= c(g, w, n) & (n % 5 > 0) & a(k, g, _)",
    "total": "out(w, sum_(k)) <= a(k, g, _) & c(g, w, _)",
    "twice the same table": "out(k, w) <= c(g, w, _) & a(k, g, _) & c(g, _, n) & (n > 0)",
    "negation": "out(k, g) <= a(k, g, _) & notin(c(g, _, _))",
    "failing test": "out(k, g) <= c(g, _, n) & (60 // (n - 7) != 0) & a(k, g, _)",
}


@pytest.mark.slow(quick=7)
@pytest.mark.parametrize("rules", REPLACED.values(), ids=REPLACED)
@pytest.mark.parametrize("others", [[], [(1, 1, 1)]], ids=["alone", "beside another"])
def test_a_row_is_replaced_at_once_if_the_rule_cannot_tell_the_difference(tmp_path, rules, others):
    def cost(size):
        node = evaluator(tmp_path, rules)
        work(node, put_a=[row(n) for n in range(size)], put_c=[(0, 5, 1), *others])
        return [work(node, put_c=[(0, 5, note)]) for note in (2, 3, 4)][-1]

    assert_flat(cost)


def test_a_recursion_that_counts_upward_finds_the_row_before_a_lost_one(tmp_path):
    rules = "out(x, y) <= b(x, y); out(0, n + 1) <= out(0, n) & (n % 4 < 3)"

    def cost(size):
        node = evaluator(tmp_path, rules, columns="one=int, other=int")
        work(node, put_b=[(0, 4 * n) for n in range(size)])
        visits = work(node, drop_b=[(0, 40)])
        assert node.count("out") == 4 * size - 4
        return visits

    assert_flat(cost)


RECURSIONS = {
    "product": "out(0, n * 2) <= out(0, n) & (n % 4 > 0)",
    "sum of two rows": "out(g, n + v) <= out(k, n) & a(k, g, v)",
    "range": "out(1, k) <= out(0, n) & b(_, k) & (n <= k) & (k < n + 3)",
}


@pytest.mark.parametrize("rule", RECURSIONS.values(), ids=RECURSIONS)
def test_a_recursion_that_computes_finds_the_rows_behind_a_lost_one(tmp_path, rule):
    def cost(size):
        node = evaluator(tmp_path, f"out <= b; {rule}", columns="one=int, other=int")
        work(node, put_b=[(0, 2 * n + 1) for n in range(size)], put_a=[(0, 1, 2), (-1, 1, 4)])
        before, visits = node.count("out"), work(node, drop_b=[(0, 41)])
        assert node.count("out") < before - 1
        return visits

    assert_flat(cost)


def test_a_view_counts_the_derivations_of_a_join_of_many_rows_with_many(tmp_path):
    def cost(size):
        node = evaluator(tmp_path, "out(k * x, 0) <= a(k, g, _) & b(x, g)")
        many = size // 20
        work(node, put_a=[(n, n % 2, 0) for n in range(many)], put_b=[(n, 0) for n in range(many)])
        work(node, put_a=[(-1, 7, 0)])
        return [work(node, **{verb: [(1, 7)]}) for verb in ("put_b", "drop_b") * 6][-1]

    assert_flat(cost)


BOUNDS = ("(k < x)", "(k + 2 <= x)", "(x > k) & (v >= 0)", "(k * 2 < x)", "(k - x < g)")
TWO_BOUNDS = ("(k < x)", "(k < x + 99_999)"), ("(v > g - 1)", "(k < x)"), ("(v < x)", "(k >= g)")


@pytest.mark.slow(quick=6)
@pytest.mark.parametrize(
    "test", [*BOUNDS, *(" & ".join(one) for pair in TWO_BOUNDS for one in permutations(pair))]
)
def test_an_event_reads_only_the_rows_on_one_side_of_its_bound(tmp_path, test):
    def cost(size):
        node = evaluator(tmp_path, f"out(k, v) <= ask(x, g) & a(k, g, v) & {test}")
        work(node, put_a=[row(n) for n in range(size)])
        return work(node, ask=[(5, 0)])

    assert_flat(cost)


def test_an_event_reads_no_row_that_equals_its_strict_bound_or_is_none(tmp_path):
    def cost(size):
        node = evaluator(tmp_path, "out(k, v) <= ask(x, _) & a(k, _, v) & (v > x)", "int | None")
        work(node, put_a=[(-1, 0, 6), *((n, 0, 5 if n % 2 else None) for n in range(size))])
        return work(node, ask=[(5, 0)])

    assert_flat(cost)


def test_an_event_finds_the_rows_whose_computed_argument_its_other_atom_has(tmp_path):
    def cost(size):
        node = evaluator(tmp_path, "out(k, y) <= a(k, _, _) & ask(y, _) & b(k * 3, y)")
        work(node, put_a=[row(n) for n in range(size)], put_b=[(n, n) for n in range(size)])
        return work(node, ask=[(6, 0)])

    assert_flat(cost)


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
    "join": "out(x, sum_(v * w)) <= ask(x, g) & a(k, g, v) & c(k % 3, w, _)",
    "group of another table": "out(x, sum_(v)) <= c(g, w, _) & a(_, g, v) & ask(x, w)",
    "factor of the group": "out(x, sum_(v * w)) <= ask(x, g) & c(g, w, _) & a(_, g, v)",
    "assigned value": "out(x, sum_(w)) <= ask(x, g) & a(k, g, v) & (w == v - k)",
    "computed group": "out(k % 3, sum_(v)) <= ask(_, g) & a(k, g, v)",
    "named computed group": "out(x, max_(v)) <= ask(x, n) & a(k, _, v) & (k % 3 == n)",
}
PRICES = [(key, key, 0) for key in range(3)]


@pytest.mark.slow(quick=6)
@pytest.mark.parametrize(
    ("name", "type_"), [(name, "int") for name in CALLS] + [("balance", one) for one in AMOUNTS]
)
def test_a_call_does_not_add_up_a_long_history_again(tmp_path, name, type_):
    def cost(size):
        node, make = evaluator(tmp_path, CALLS[name], type_), AMOUNTS.get(type_, int)
        work(node, put_a=[row(n, make) for n in range(size)], put_b=[(0, 0)], put_c=PRICES)
        costs = [work(node, ask=[(0, 0)], put_a=[row(size + n, make)]) for n in range(6)]
        return max(costs[3:])

    assert_flat(cost)


def test_the_totals_of_a_join_are_dropped_if_its_changes_cost_more_than_calls_save(tmp_path):
    node = evaluator(tmp_path, CALLS["join"])
    work(node, put_a=[row(n) for n in range(900)], put_c=PRICES)
    assert [work(node, ask=[(0, 0)]) for _ in range(3)][-1] < 9
    costs = [work(node, put_c=[(0, price, 0)]) for price in range(1, 20)]
    assert costs[0] > 300 and costs[-1] < 9


# -- joins on other types

START = datetime(2030, 1, 1, tzinfo=UTC)
SCALES = {
    "int": (int, "3", [2**63 - 1, -(2**63)]),
    "float": (lambda n: n / 10, "0.3", [float("inf"), 1e17, -1e308]),
    "Decimal": (lambda n: Decimal(n) / 10, "Decimal('0.3')", [Decimal("9e99"), Decimal("-9e99")]),
    "date": (lambda n: START.date() + timedelta(n), "timedelta(3)", [date.max, date.min]),
    "datetime": (
        lambda n: START + timedelta(seconds=n),
        "timedelta(seconds=3)",
        [one.replace(tzinfo=UTC) for one in (datetime.max, datetime.min)],
    ),
    "timedelta": (timedelta, "timedelta(3)", [timedelta.max, timedelta.min]),
}
"""For each type: how to make its values, three of their steps, and its extremes."""
NEAR = {
    "window": "(v <= w) & (w < v + {0})",
    "window before": "(w >= v - {0}) & (w <= v)",
    "equation": "(w == v + {0})",
    "distance": "(abs(w - v) <= {0})",
    "difference": "(v <= w) & (w - v <= {0})",
}
WORDS = ("a", "A", " a", "b", "ß", "SS")
TEXTS = ("(v == w.lower())", "(w.strip().upper() == v.upper())")


def joining(folder, test, type_, which="engine"):
    rules = f"out(k, n) <= a(k, 0, v) & a(n, 1, w) & {test}"
    return evaluator(folder, rules, type_, which=which)


def cost_of_pairs(node, size, make):
    """Return the work for a row on either side of a join, after rows that may build indexes."""
    work(node, put_a=[(n, n % 2, make(n // 2)) for n in range(size)])
    rows = [(-1 - n, n % 2, make(50)) for n in range(4)]
    costs = [work(node, **{verb: [row]}) for row in rows for verb in ("put_a", "drop_a")]
    assert node.count("out")
    return max(costs[4:])


@pytest.mark.slow(quick=4)
@pytest.mark.parametrize("type_", SCALES)
@pytest.mark.parametrize("name", NEAR)
def test_a_join_on_near_values_of_any_type_reads_only_those(tmp_path, name, type_):
    make, step, _ = SCALES[type_]
    test = NEAR[name].format(step)
    assert_flat(lambda size: cost_of_pairs(joining(tmp_path, test, type_), size, make))


@pytest.mark.parametrize("test", TEXTS)
def test_so_does_a_join_on_normalised_texts(tmp_path, test):
    assert_flat(lambda size: cost_of_pairs(joining(tmp_path, test, "str"), size, "n{}".format))


def test_an_event_finds_the_rows_with_a_normalised_text(tmp_path):
    def cost(size):
        rules = "out(k, v) <= drop_a(_, _, w) & a(k, _, v) & (v.lower() == w.lower())"
        node = evaluator(tmp_path, rules, "str")
        work(node, put_a=[(n, 0, f"Name{n}") for n in range(size)])
        visits = work(node, drop_a=[(-1, 0, "NAME7")])
        node.insert("drop_a", [(-1, 0, "NAME7")])
        assert outcome(node) == [(7, "Name7")]
        return visits

    assert_flat(cost)


@pytest.mark.slow(quick=3)
@pytest.mark.parametrize(
    ("test", "type_"),
    [(test.format(step), type_) for test in NEAR.values() for type_, (_, step, _) in SCALES.items()]
    + [(test, "str") for test in TEXTS],
)
def test_such_joins_round_and_fail_as_in_the_reference(tmp_path, test, type_):
    nodes = [joining(tmp_path, test, type_, which) for which in ("engine", "reference")]
    make, _, extremes = SCALES.get(type_) or (lambda n: WORDS[n % 6], 0, [])
    chance, stored = random.Random(test), []
    for step in range(30):
        values = [*map(make, range(12))] + extremes * 2 * (step > 12)
        rows = {"put_a": [(step, step % 2, chance.choice(values))]}
        rows["drop_a"] = chance.sample(stored, len(stored) // 9)
        before = [node.snapshot() for node in nodes]
        for node in nodes:
            for collection, some in rows.items():
                node.insert(collection, some)
            node.tick()
        found, wanted = map(outcome, nodes)
        assert found == wanted, step
        if wanted is None:
            for node, snapshot in zip(nodes, before, strict=True):
                node.restore(snapshot)
        else:
            stored = [one for one in stored if one not in rows["drop_a"]] + rows["put_a"]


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
    "quotient of a value": "out(k, x) <= b(x, _) & a(k, _, v) & (v // 4 == x - 2)",
    "group that is a map": "out({k % 3: g}, count()) <= a(k, g, _)",
    "one bound": "out(k, x) <= ask(x, g) & a(k, g, v) & (v + 3 > x)",
}
ALL = VIEWS | AGGREGATES | CALLS | MORE | REPLACED


def outcome(node, errors=None):
    try:
        node.tick()
    except TickFailed as failure:
        if errors is not None:
            errors.append(failure.message)
        return None
    return node.contents("out")


@pytest.mark.slow(quick=2)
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
            "put_c": [
                (key, chance.choice([0, 0, 0, 1]), chance.randrange(7 + step // 30))
                for key in chance.sample(range(1 + step // 15), min(step % 3, 1 + step // 15))
            ],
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


@pytest.mark.slow
@pytest.mark.parametrize("batch", range(4))
def test_random_programs_agree_if_every_shortcut_is_taken(batch, monkeypatch):
    monkeypatch.setattr(plan_types, "FEW", 0)
    for seed in range(7000 + 20 * batch, 7020 + 20 * batch):
        agree(case(seed, Features(views=seed % 4 > 0)))


@pytest.mark.slow
def test_random_programs_agree_if_no_shortcut_is_taken(monkeypatch):
    monkeypatch.setattr(plan_types, "FEW", 2**60)
    monkeypatch.setattr(join_planning, "BRANCHES", ())
    monkeypatch.setattr(rule_plan_cache, "known_plans", lambda key: [])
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
