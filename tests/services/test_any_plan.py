"""Replicas that are forced to different join plans give each call the same outcome and reason."""

from dataclasses import replace

import pytest

from bloomish import Key, Service, _, compile, each, function, operation, sum_, table, variables
from bloomish.analysis.services.compiler.service_compiler import compile_service
from bloomish.ir import limits
from bloomish.runtime.evaluate.plan import join_order, join_planning, plan_types, rule_plan_cache
from tests.runtime.evaluate.test_agreement import needs_engine
from tests.services.test_budget import Alone

pytestmark = [needs_engine, pytest.mark.slow]

by, item, items, other, price, shop, tag = variables("by item items other price shop tag")


@function
def rounded(price: int, by: int) -> int:
    if price % by:
        raise ValueError("not a round price")
    return price


def asking():
    return operation(tag=int, shop=int, by=int, ordered=True)


# fmt: off
class Stock(Service):
    tagged = table(tag=int, item=int)
    stocked = table(shop=int, item=int, price=int)
    offers = table(item=Key(int), price=int)
    shelves = table(shelf=Key(int), item=int)

    label = operation(tag=int, items=list[int], ordered=True)
    supply = operation(shop=int, items=list[int], ordered=True)
    raise_prices, round_prices, shelve, stack = asking(), asking(), asking(), asking()
    totals = asking().returns(kind=int, total=int)
    pairs = asking().returns(item=int, other=int)

    sold = tagged(tag, item) & stocked(shop, item, price)
    tagged(tag, item) <+ label(tag, items) & each(item, items)
    stocked(shop, item, item + 10) <+ supply(shop, items) & each(item, items)
    offers(item, price * by) <+- raise_prices(tag, shop, by) & sold
    offers(item, price) <+- round_prices(tag, shop, by) & sold & (rounded(price, by) > 0)
    shelves(item % by, item) <+- shelve(tag, shop, by) & sold
    shelves(item % by, item) <+ stack(tag, shop, by) & sold
    totals.answer(item % 7, sum_(by - price)) <= totals(tag, shop, by) & sold
    pairs.answer(item, other) <= (
        pairs(tag, shop, by) & sold & stocked(shop, other, _) & (other < by)
    )
    del sold
# fmt: on


FILLING = [("label", 0, tuple(range(start, start + 30))) for start in range(0, 150, 30)]
FILLING += [("supply", 0, tuple(range(start, start + 10))) for start in range(50, -1, -10)]
CALLS = {
    ("raise_prices", 2): "ok",
    ("raise_prices", 2**60): "int overflow",
    ("round_prices", 1): "ok",
    ("round_prices", 7): "not a round price",
    ("shelve", 9): "refused",
    ("stack", 9): "refused",
    ("shelve", 100): "ok",
    ("totals", 100): "ok",
    ("totals", 2**62): "int overflow",
    ("pairs", 20): "ok",
    ("pairs", 21): "the call derives too much",
}


def without_shortcuts(patch):
    patch.setattr(plan_types, "FEW", 2**60)
    patch.setattr(join_planning, "BRANCHES", ())
    patch.setattr(rule_plan_cache, "known_plans", lambda key: [])


def in_the_order_of_the_text(patch, sign=1):
    def worth(planned, place, atom, bound):
        return 2 * bool(join_order._known_columns(planned, place, atom, bound)), -sign * place

    without_shortcuts(patch)
    patch.setattr(join_order, "_rank_atom", worth)


PLANS = (
    lambda patch: None,
    lambda patch: patch.setattr(plan_types, "FEW", 0),
    in_the_order_of_the_text,
    lambda patch: in_the_order_of_the_text(patch, -1),
)


def replies(replica, calls):
    found = []
    for name, *arguments in calls:
        replica.calls += 1
        id_ = str(replica.calls)
        replica.node.insert(name, [(id_, ("", 0, ()), (id_, False, False), *arguments)])
        ((_, outcome, _),) = replica.run()
        found.append(outcome)
    return found


def test_outcomes_reasons_and_tables_are_the_same_for_every_plan(monkeypatch):
    monkeypatch.setattr(limits, "TICK_VALUES", 9_000)  # a budget of 3,000 values
    # A trial would catch these calls before they reach the log.
    monkeypatch.setattr(
        "bloomish.analysis.services.compiler.service_compiler.may_take_long", lambda *_: False
    )
    compiled = compile_service(compile(Stock), frozenset(), "replica")
    monkeypatch.setenv(limits.TICK_VARIABLE, str(10**6))
    seen, work = [], set()
    for force in PLANS:
        with pytest.MonkeyPatch.context() as patch:
            force(patch)
            # A program is planned only once, so each replica gets a copy.
            replica = Alone(replace(compiled, program=replace(compiled.program)), "engine")
        replies(replica, FILLING)
        outcomes = replies(replica, [(name, 0, 0, number) for name, number in CALLS])
        seen.append((outcomes, [replica.node.contents(name) for name in ("offers", "shelves")]))
        work.add(replica.node.visited().total())
    assert len(work) == len(PLANS), "the plans differ"
    for (outcome, reason, _rows), expected in zip(seen[0][0], CALLS.values(), strict=True):
        assert expected == outcome or expected in reason, (expected, outcome, reason)
    for one in seen[1:]:
        assert one == seen[0]
