"""The properties of an aggregate have one home, so a new one needs a row and a function."""

import ast
import math
import random
import statistics
from pathlib import Path

import pytest

import bloomish
from bloomish import (
    Address,
    Cluster,
    Key,
    Program,
    Service,
    _,
    channel,
    input,
    ir,
    operation,
    output,
    query,
    scratch,
    simulate,
    table,
    variables,
)
from bloomish.ir.aggregates import AGGREGATES, AggregateKind
from bloomish.ir.errors import BloomishError
from bloomish.ir.json import from_json, to_json
from bloomish.ir.text import rule_text
from bloomish.notation.aggregates import _make_aggregate
from bloomish.notation.program import compile
from bloomish.runtime.evaluate.evaluator import TickFailed
from bloomish.runtime.evaluate.evaluators import make_evaluator

ROOT = Path(bloomish.__file__).resolve().parent.parent
TOYS = (
    AggregateKind("median", compute=statistics.median_low, result="value", can_fail=False),
    AggregateKind("product", compute=math.prod, result="number"),
)
g, i, n = variables("g i n")


@pytest.fixture(autouse=True)
def toys(monkeypatch):
    for kind in TOYS:
        monkeypatch.setitem(AGGREGATES, kind.name, kind)


def median(value):
    return _make_aggregate("median", value)


def product(value):
    return _make_aggregate("product", value)


def readings(aggregate):
    class Readings(Program):
        put = input(id=int, group=int, n=int)
        drop = input(id=int)
        kept = table(id=Key(int), group=int, n=int)
        result = scratch(group=Key(int), n=int)

        kept(i, g, n) <= put(i, g, n)
        kept(i, g, n) < -drop(i) & kept(i, g, n)
        result(g, aggregate(n)) <= kept(i, g, n)

    return compile(Readings)


@pytest.mark.parametrize("which", ["reference", "engine"])
def test_a_toy_aggregate_follows_inserts_and_deletes_in_large_groups(which):
    made, rng, rows = readings(median), random.Random(1), {}
    node = make_evaluator(made.program, made.externals, which=which)
    for step in range(12):
        new = {100 * step + at: (rng.randrange(2), rng.randrange(40)) for at in range(30)}
        gone = rng.sample(sorted(rows), min(len(rows), 9))
        node.insert("put", [(key, *row) for key, row in new.items()])
        node.insert("drop", [(key,) for key in gone])
        node.tick(0.0)
        node.tick(0.0)
        rows = {key: row for key, row in (rows | new).items() if key not in gone}
        groups = [sorted(n for g, n in rows.values() if g == group) for group in (0, 1)]
        wanted = [(group, values[(len(values) - 1) // 2]) for group, values in enumerate(groups)]
        assert sorted(node.contents("result")) == wanted


@pytest.mark.parametrize("which", ["reference", "engine"])
def test_a_toy_aggregate_that_overflows_fails_its_tick(which):
    made = readings(product)
    node = make_evaluator(made.program, made.externals, which=which)
    node.insert("put", [(1, 0, 2**40), (2, 0, 2**40)])
    with pytest.raises(TickFailed, match="64 bits"):
        node.tick(0.0)


def test_a_toy_aggregate_is_printed_and_stored_and_an_unknown_one_is_refused():
    program = readings(median).program
    assert "median(n)" in rule_text(program.rules[-1])
    assert from_json(to_json(program)) == program
    with pytest.raises(BloomishError, match="no aggregate 'mode'"):
        from_json(to_json(ir.Aggregate("mode", ir.Var("n"))))


@pytest.mark.slow
def test_a_toy_aggregate_over_messages_may_be_taken_back():
    class Poll(Program):
        vote = channel(to=Address, id=int, n=int)
        votes = table(id=int, n=int)
        middle = output(n=int)

        votes(i, n) <= vote(_, i, n)
        middle(median(n)) <= votes(i, n)

    assert "rows may be taken back" in bloomish.check(Poll).why()


@pytest.mark.slow
def test_a_service_answers_with_a_toy_aggregate():
    class Ratings(Service):
        ratings = table(id=Key(int), group=int, n=int)
        middles = scratch(group=Key(int), n=int)
        rate = operation(id=int, group=int, n=int)
        middle = query(group=int).returns(n=int)

        ratings(i, g, n) < +-rate(i, g, n)
        middles(g, median(n)) <= ratings(i, g, n)
        middle.answer(n) <= middle(g) & middles(g, n)

    answers = []

    @simulate(Cluster(shop=Ratings * 1), seeds=1, faults="none")
    def rate(run):
        for row in ((1, 0, 5), (2, 0, 1), (3, 0, 1), (4, 1, 9), (2, 0, 7)):
            run.ask("shop-0", "rate", *row)
            answers.extend(found.n for found in run.ask("shop-0", "middle", 0).rows)

    rate()
    assert answers == [5, 1, 1, 1, 5]


def names_in_tests(tree):
    """Yield each text with which a `.name` is compared, or that a `case` gives `Aggregate`."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Compare) and getattr(node.left, "attr", "") == "name":
            parts = node.comparators
        elif isinstance(node, ast.MatchClass) and getattr(node.cls, "attr", "") == "Aggregate":
            parts = node.patterns[:1]
        else:
            continue
        for part in parts:
            yield from (one.value for one in ast.walk(part) if isinstance(one, ast.Constant))


@pytest.mark.slow
def test_no_file_tests_the_name_of_an_aggregate():
    assert [*names_in_tests(ast.parse('arg.name in ("sum", "avg")'))] == ["sum", "avg"]
    found = {
        str(path.relative_to(ROOT))
        for folder in ("bloomish", "analysis", "runtime")
        for path in (ROOT / folder).rglob("*.py")
        if "Aggregate" in (text := path.read_text()) or "aggregate" in text
        if not AGGREGATES.keys().isdisjoint(names_in_tests(ast.parse(text)))
    }
    assert not found
