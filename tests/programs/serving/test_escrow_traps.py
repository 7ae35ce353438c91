"""Each known mistake of escrow is put back in, and one machine catches it."""

from dataclasses import replace
from functools import cache

import pytest

from bloomish import ir
from bloomish.runtime.simulation.random.seeded_run import run_seed
from bloomish.runtime.simulation.services.call_permutations import try_every_order
from bloomish.runtime.simulation.services.reference_machine import MachineCall
from bloomish.runtime.simulation.services.replica_observer import ReplicaObserver
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from tests.services.mistakes import (
    broken_promises,
    changed,
    cut,
    in_memory,
    negation_of,
    until,
    without,
    without_rule,
)
from tests.services.programs.stock import Stock
from tests.services.random_services import machine_of
from tests.services.simulated import cluster_of, fire_without_violations, under_all_faults

CUT = "partition c|a,b 2.0-4.0"
OVERSOLD = "an early answer was wrong"


@cache
def sound():
    return cluster_of(Stock)


# ------------------------------------------------------------------ changes of the compiled rules


def rights_time_out(rule):
    """Let a recall end the rights at once, whatever their holder has done with them."""
    key = rule.args[0]
    recalled = ir.Atom("serving.recalled", (key, ir.Wild()), negated=True)
    return replace(rule, body=(*rule.body, recalled))


def as_a_refusal(rule):
    id, result = rule.args
    refusal = (ir.Const("refused"), ir.Const("sold_out"), ir.Const(()))
    return replace(rule, args=(id, replace(result, items=refusal)))


def without_the_sum(rule):
    return replace(rule, body=rule.body[:1])


# ------------------------------------------------------------------ what clients do


def stocked(story):
    """Return a story that begins at 2 s.  There are 60 items then, and c has rights to 10."""

    def told(run):
        run.ask("c", "restock", 0, 61)
        run.ask("c", "buy", 0, 1)
        run.go(2.0 - run.world.now / SECOND)
        story(run)

    return told


def buy(run, node, n, pause=0.05):
    run.call(node, "buy", 0, n)
    run.go(pause)


@stocked
def both_sides_buy(run):
    buy(run, "c", 10)
    buy(run, "a", 60)


@stocked
def the_holder_buys_twice(run):
    for node, n in (("c", 10), ("c", 10), ("a", 50)):
        buy(run, node, n)


@stocked
def the_holder_buys_twice_at_once(run):
    buy(run, "c", 10, pause=0)
    buy(run, "c", 10)
    buy(run, "a", 50)


@stocked
def the_holder_buys_while_it_gives_back(run):
    buy(run, "a", 60, pause=0)
    until(run, lambda: run.rows("c", "serving.sent_return"))
    cut(run, "oneway a,b>c", 2.0)
    run.go(0.5)
    buy(run, "c", 10)


@stocked
def the_holder_is_cut_off_after_it_gave_back(run):
    cut(run, "oneway c>a,b", 0.3)
    for node, n in (("c", 5), ("c", 5), ("a", 55)):
        buy(run, node, n)
    until(run, lambda: not run.rows("a", "serving.valid_right"))
    cut(run, "partition c|a,b", 2.0)


@stocked
def the_holder_gives_back_and_restarts(run):
    run.go(9.0)
    until(run, lambda: run.rows("c", "serving.sent_return"))
    cut(run, "oneway a,b>c", 5.0)
    run.go(14.5 - run.world.now / SECOND)
    buy(run, "a", 60)
    buy(run, "c", 10)


@stocked
def another_replica_buys_all(run):
    buy(run, "a", 60)


TRAPS = {
    "rights time out": (changed("valid_right", rights_time_out), CUT, both_sides_buy, OVERSOLD),
    "the log spends what a replica holds": (
        without_rule("shortage"),
        CUT,
        both_sides_buy,
        OVERSOLD,
    ),
    "pending calls spend nothing": (
        without_rule("owed_amount"),
        CUT,
        the_holder_buys_twice,
        OVERSOLD,
    ),
    "the calls of a tick spend the same rights": (
        changed("covered_demand", without_the_sum, "total_demand"),
        CUT,
        the_holder_buys_twice_at_once,
        OVERSOLD,
    ),
    "rights are spent while they are given back": (
        without("usable_amount", negation_of("yielded")),
        "",
        the_holder_buys_while_it_gives_back,
        OVERSOLD,
    ),
    "rights are given back while they are spent": (
        without("returnable_grant", negation_of("owed_amount")),
        "",
        the_holder_is_cut_off_after_it_gave_back,
        OVERSOLD,
    ),
    "a restart forgets what was given back": (
        in_memory("yielded"),
        "restart c 14.0-14.1",
        the_holder_gives_back_and_restarts,
        OVERSOLD,
    ),
    "sold out while a replica holds the rest": (
        changed("logged.result", as_a_refusal, "postponement"),
        "",
        another_replica_buys_all,
        "a wrong answer",
    ),
    "rights never return": (without_rule("yielded"), "", another_replica_buys_all, "a call hangs"),
}


@pytest.mark.slow
@pytest.mark.sample("sold out while a replica holds the rest")
@pytest.mark.parametrize("name", TRAPS)
def test_a_trap_is_caught(name, monkeypatch):
    # The rights alone would show most traps.  Here the answers must show them.
    monkeypatch.setattr(ReplicaObserver, "_check_escrow_rights", lambda *args: None)
    mistake, faults, story, promise = TRAPS[name]
    assert broken_promises(sound(), faults, story) == set()
    assert promise in broken_promises(mistake(sound()), faults, story)


@pytest.mark.slow
def test_invented_calls_use_rights_up_and_keep_the_promises():
    fire_without_violations(
        sound(), "new_right_1 covered_demand_1 covered_demand_2 shortage_1 returnable_grant_1", 6
    )


@pytest.mark.slow
def test_invented_calls_find_a_trap():
    settings = under_all_faults(without_rule("shortage")(sound()))
    assert any(run_seed(settings, seed).violations for seed in range(60))


def test_explore_refutes_escrow_calls_only_if_they_are_called_free():
    calls = [MachineCall("restock", (0, 3), "one"), MachineCall("buy", (0, 2), "two")]
    machine, free = machine_of(Stock), ("restock", "buy")
    assert "buy" in try_every_order(machine, free, calls, 100).refuted
    found = try_every_order(machine, free, calls, 100, escrow=["buy"])
    assert found.pairs and not found.refuted
