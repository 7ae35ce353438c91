"""An invariant on a recursion, or on a total of a range, is checked from the written rows."""

import random

import pytest

from tests.runtime.evaluate.test_agreement import needs_engine
from tests.services.growing import switched_off
from tests.services.random_services import loaded
from tests.services.test_invariants_on_joins import shown
from tests.services.visits import Visits

pytestmark = needs_engine

SOURCE = """\
from bloomish import *
from bloomish import _

a, b, c, d, n = variables("a b c d n")

class Graph({base}):
    links = table(source=Key(int), target={target})
    edge, path, total = (scratch(a=int, b=int) for each_name in range(3))
    wrong = {kind}(node=int)
    edge(a, b) <= links(a, b) & (a != 3)
    {rules}
"""
WRITES = """
    change = operation(source=int, target=int, other=int)
    links(a, b) <+- change(a, b, _)
    links(c, d) <- change(a, _, c) & links(c, d) & (a != c)
"""
EDGES = (
    "links({0}, {1})",
    "links({1}, {0})",
    "edge({0}, {1})",
    "links({0}, d) & links(d, {1})",
    "links({0}, {1}) & notin(links({1}, 0))",
)
STEPS = ("path(a, b) & {last}", "{first} & path(b, c)", "path(a, b) & path(b, c)")
NO_CLOSURES = (
    "path(a, b) & links(c, b)",
    "path(a, b) & {last} & (a != 1)",
    "path(b, a) & {last}",
    "path(a, b) & path(c, b)",
)
CYCLE = "wrong(a) <= path(a, a)"
INVARIANTS = (
    CYCLE,
    "wrong(a) <= links(a, _) & notin(path(a, 0))",
    "total(a, count()) <= path(a, _); wrong(0) <= total(_, n) & (n > 2)",
    "wrong(b) <= links(a, b) & path(b, a)",
    "total(b, count()) <= path(_, b); wrong(b) <= total(b, 2)",
    "wrong(a) <= links(a, _) & notin(path(a, a))",
    "total(a, sum_(n)) <= path(a, _) & links(b, n) & (b <= a) & (b > a - 3); "
    "wrong(n) <= total(_, n) & (n > 5)",
    "wrong(b) <= path(_, b) & notin(path(b, _))",
)


def rules_of(edge, step, invariant):
    step = step.format(first=edge.format("a", "b"), last=edge.format("b", "c"))
    return f"path(a, b) <= {edge.format('a', 'b')}; path(a, c) <= {step}; {invariant}"


def service(rules, target="int"):
    text = SOURCE.format(base="Service", kind="invariant", rules=rules, target=target)
    return Visits(loaded(text + WRITES, "Graph"))


def compare(seed):
    """Compare each call with the rows that the same rules gain in a plain program."""
    chance = random.Random(f"paths/{seed}")
    invariant = INVARIANTS[seed % len(INVARIANTS)]
    rules = rules_of(chance.choice(EDGES), chance.choice(STEPS * 3 + NO_CLOSURES), invariant)
    target = chance.choice(("int", "Key(int)"))
    text = SOURCE.format(base="Program", kind="scratch", rules=rules, target=target)
    plain = Visits(
        loaded(f"{text}    put_links = input(a=int, b=int); links <+ put_links", "Graph")
    )
    visits = service(rules, target)

    def violations(rows):
        return {*plain.start({"links": rows}, "reference").evaluator.contents("wrong")}

    def by_key(rows):
        return sorted(dict(rows).items() if target == "int" else {*rows})

    for _ in range(20):
        rows = by_key((chance.randrange(6), chance.randrange(6)) for _ in range(6))
        source, other = chance.sample(range(7), 2)
        new = (source, chance.randrange(6))
        after = by_key(row for row in (*rows, new) if row[0] != other)
        with switched_off(""):
            found, _ = shown(visits, visits.start({"links": rows}), "change", *new, other)
        assert {row[2] for row in found} == violations(after) - violations(rows), (rules, rows)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(len(INVARIANTS)))
def test_a_call_finds_exactly_the_violations_that_it_adds(seed):
    compare(seed)


@pytest.mark.campaign
def test_the_calls_of_many_services_find_their_violations(many_seeds):
    for seed in many_seeds:
        compare(seed)


@pytest.mark.slow
@pytest.mark.parametrize(("edge", "step"), [*zip(EDGES, STEPS[::-1], strict=False)])
def test_a_move_costs_the_same_in_a_larger_tree_even_if_it_is_refused(edge, step):
    visits = service(rules_of(edge, step, CYCLE))
    costs = []
    for size in (100, 1000):
        node = visits.start({"links": [(n, n // 8) for n in range(1, size)]})
        moves = [shown(visits, node, "change", folder, 90, -1) for folder in (2, 1)]
        assert [len(found) for found, _ in moves] == [0, 3]
        costs.append([work for _, work in moves])
    assert costs[0] == costs[1]
