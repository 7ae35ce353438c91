"""A part of a stated transaction fails if any rule of its tick raises, also a reply."""

import pytest

from bloomish import coordinate
from bloomish.analysis.coordination.intent.transaction_detection import TransactionAnalysis
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.world import World
from tests.analysis.coordination.case_files import Case
from tests.analysis.coordination.sample import simulated

SHOP = """\
  wire:
    reply = channel(to=Address, k=int, v=int)
  store:
    seen(k, v) <= a(_, k, v)
    {rules}
  bank:
    noted(k, v) <+ b(_, k, v)
  client:
    a(x, k, v) <~ put(k, v) & stores(x)
    b(x, k, v) <~ put(k, v) & banks(x)
    done(k, v) <= reply(_, k, v)
    assume("together", a, b)
"""
REPLY = "reply(x, k, {}) <~ a(_, k, v) & clients(x)"
RAISING = {
    "a reply": REPLY.format("12 // v"),
    "a condition": REPLY.format("v") + ' & (12 % v == 0); assume("optional", reply)',
    "div": REPLY.format("div(12, v)"),
    "a method": REPLY.format("size(when(k > 0, 'a b', 'c').split(when(v == 0, '', ' ')))"),
    "an item": REPLY.format("field(when(v == 0, (k,), (k, v)), 1, int)"),
    "an output": "done(k, 12 // v) <= a(_, k, v)",
    "a view of the table": "done(k, 12 // v) <= seen(k, v)",
    "a later write": "gone(k, div(12, v)) <+ a(_, k, v)",
}
"""Each of these rules raises if `v` is 0."""


def shop(rules):
    return Case("", SHOP.format(rules=rules), {}).cluster()


def mechanisms(made):
    return {one.mechanism for one in made.plan.insertions}


@pytest.mark.slow
@pytest.mark.parametrize("name", RAISING)
def test_no_part_takes_effect_if_a_rule_raises(name):
    made = coordinate(shop(RAISING[name]))
    assert made.status == 0
    world = World(simulated(made.deployed))
    world.insert("client-0", "put", [(1, 0), (2, 3)])
    world.run(2 * SECOND)
    assert world.rows("store-0", "seen") == world.rows("bank-0", "noted") == [(2, 3)]


@pytest.mark.parametrize("value", ["v // 2", "size(when(v > 0, 'a', 'b').upper())"])
def test_a_reply_that_cannot_fail_costs_no_commit(value):
    made = coordinate(shop(REPLY.format(value)))
    assert made.status == 0 and mechanisms(made) == {"delivery"}


def test_a_part_that_overflows_aborts_its_transaction():
    made = coordinate(shop(REPLY.format("v + 1")))
    assert made.status == 0
    world = World(simulated(made.deployed))
    world.insert("client-0", "put", [(1, 2**63 - 1), (2, 3)])
    world.run(2 * SECOND)
    assert world.rows("store-0", "seen") == world.rows("bank-0", "noted") == [(2, 3)]


@pytest.mark.parametrize("name", ["a reply", "a condition", "a method", "a view of the table"])
def test_the_audit_misses_the_commit(name, monkeypatch):
    monkeypatch.setattr(TransactionAnalysis, "part_may_raise", lambda *arguments: False)
    made = coordinate(shop(RAISING[name]))
    assert {need.guarantee for need in made.open_needs} == {"transaction"}


def test_where_no_commit_fits_the_program_runs_with_an_open_need():
    text = SHOP.format(rules=RAISING["a reply"]).replace("a(", "d(").replace(", a,", ", d,")
    made = coordinate(Case("", text, {}).cluster())
    assert made.runs and "atomic commit" not in mechanisms(made)
    assert {need.guarantee for need in made.open_needs} == {"transaction"}
