"""A call that ranks the totals of many groups reads only the first, and fails as their sums do."""

import random
from collections import Counter
from contextlib import nullcontext
from decimal import Decimal
from unittest.mock import patch

import pytest

from bloomish.analysis.services.compiler.view_materialization import ViewProperties
from bloomish.runtime.evaluate.evaluator import TickFailed
from bloomish.runtime.evaluate.plan import plan_types
from tests.runtime.evaluate.test_agreement import needs_engine
from tests.services import lockstep
from tests.services.random_services import loaded
from tests.services.visits import Visits, notes_of

pytestmark = needs_engine

SHOP = """\
from decimal import Decimal
from bloomish import *
from bloomish import _

id, item, least, n, place, shop, v = variables("id item least n place shop v")


class Shop(Service):
    sales = table(id=Key(int), shop=int, item=int, n={type})
    total = scratch(shop=Key(int), item=Key(int), v={type})
    ranking = scratch(shop=int, item=int, v={type}, place=int)

    sell = operation(id=int, shop=int, item=int, n={type})
    cancel = operation(id=int)
    first = query(shop=int).returns(v={type}, item=int).first(3, by={by})
    ranked = query(shop=int).returns(v={type}, item=int)

    sales <+- sell
    sales(id) <- cancel(id)
    total(shop, item, {aggregate}) <= sales(id, shop, item, n)
    ranking(shop, item, v, index(0 - v, per=shop)) <= total(shop, item, v)
    first.answer(v, item) <= first(shop) & total(shop, item, v){test}
    ranked.answer(v, item) <= ranked(shop) & ranking(shop, item, v, place) & (place < 3)
"""
SHAPES = [
    ("int", "sum_(n)"),
    ("Decimal", "sum_(n * id)"),
    ("float", "avg(n)"),
    ("int", "sum_(n * 3)"),
    ("int", "count()"),
    ("int", "max_(n)"),
]
MAKE = {"int": int, "Decimal": lambda n: Decimal(n) / 100, "float": lambda n: n / 10}
HUGE = {"int": 2**63 - 2, "Decimal": Decimal("4e99"), "float": 1.5e308}


def shop(type_, aggregate, test=""):
    by = ("-v", "-item") if "*" in aggregate else ("-v",)
    return loaded(SHOP.format(type=type_, aggregate=aggregate, test=test, by=by), "Shop")


def answer(visits, node, name, *args):
    """Return the three best rows of a query, or None if it fails; and the rows that it visits."""
    watched, before = f"{visits.path(name)}answer", node.evaluator.snapshot()
    try:
        work = node.run(visits.inputs([(name, args)]), [watched])
    except TickFailed:
        node.evaluator.restore(before)
        return None, 0
    rows = sorted((row[1:] for row in node.seen[1][watched]), reverse=True)
    return rows[:3] if name == "first" else rows, work.total()


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize(("type_", "aggregate"), SHAPES)
def test_the_best_totals_cost_the_same_among_more_groups(type_, aggregate):
    visits, costs = Visits(cls := shop(type_, aggregate)), []
    for size in (300, 3000):
        items = (n if n > 99 else int(n**0.5) for n in range(size))
        sales = [(n, 0, item, MAKE[type_](n)) for n, item in enumerate(items)]
        node, work = visits.start({"sales": sales}), []
        for number in range(8):
            sold = node.run(visits.inputs([("sell", (size + number, 0, 9, MAKE[type_](1)))]))
            asked = [answer(visits, node, name, 0) for name in ("first", "ranked")]
            assert all(len(rows) >= 3 for rows, _ in asked)
            work.append(sold.total() + sum(visited for _, visited in asked))
        costs.append(max(work[4:]))
    assert costs[1] <= costs[0] + 9 and not any(one.is_likely for one in notes_of(cls))


@pytest.mark.slow
@pytest.mark.sample("int-sum_(n)", "Decimal-sum_(n * id)", "float-avg(n)", "int-max_(n)")
@pytest.mark.parametrize(("type_", "aggregate"), SHAPES)
def test_answers_and_failures_are_those_of_sums_that_each_call_computes(type_, aggregate):
    histories = []
    for keeps, which in ((True, "engine"), (True, "reference"), (False, "reference")):
        plain = patch.object(ViewProperties, "can_be_ranked", lambda *_: False)
        with nullcontext() if keeps else plain, patch.object(plan_types, "FEW", 2):
            visits, chance = (
                Visits(shop(type_, aggregate, " & (item >= 0)")),
                random.Random(aggregate),
            )
            node = visits.start({}, which)
        histories.append(history := [])
        for _ in range(90):
            is_huge, id_ = chance.random() < 0.12, chance.randrange(30)
            value = HUGE[type_] if is_huge else MAKE[type_](chance.randrange(-3, 9))
            sale = (id_, chance.randrange(2), chance.randrange(-1, 4), value)
            call = ("sell", sale) if chance.random() < 0.7 else ("cancel", (id_,))
            node.run(visits.inputs([call]))
            asked = ((name, n) for name in ("first", "ranked") for n in range(2))
            history += (answer(visits, node, *one)[0] for one in asked)
    assert repr(histories[0]) == repr(histories[1]) == repr(histories[2]) and any(histories[0])
    assert (None in histories[0]) == aggregate.startswith(("sum", "avg"))


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("by", [("-v",), ("-v", "-item"), ("item", "-v")], ids=str)
@pytest.mark.parametrize(
    "test",
    [" & (item >= 0)", " & (item > shop - 1)", " & sales(least, _, item, _) & (least > 1)"],
)
def test_a_sum_that_overflows_fails_only_the_calls_whose_range_has_it(test, by):
    visits = Visits(loaded(SHOP.format(type="int", aggregate="sum_(n)", test=test, by=by), "Shop"))
    sales = [(0, 0, -1, HUGE["int"]), (1, 0, -1, 5), (2, 0, 1, 7)]
    node = visits.start({"sales": sales})
    assert answer(visits, node, "first", 0)[0] == [(7, 1)]
    node.run(visits.inputs([("sell", (3, 0, 1, HUGE["int"]))]))
    assert answer(visits, node, "first", 0)[0] is None


@pytest.mark.slow
def test_a_replica_ranks_the_sums_of_free_and_of_ordered_calls_as_one_machine_does(monkeypatch):
    text = SHOP.format(type="int", aggregate="sum_(n * 3)", test="", by=("-v", "item"))
    monkeypatch.setattr(lockstep, "generated", lambda *_: (text, loaded(text, "Shop")))
    counts = Counter()
    for seed in range(4):
        found, more = lockstep.judge([seed])
        assert not found, found[0]
        counts += more
    assert counts["early answers"] and counts["answers with rows"], counts
