"""Each known mistake of partitions is put back in, and one machine catches it.

The accounts 4 to 7 are in group 0, and 0 to 3 in group 1.  So a transfer locks the former, and is
decided where the latter are.
"""

from dataclasses import replace
from functools import cache

import pytest

from bloomish import ir
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from tests.services.mistakes import (
    broken_promises,
    changed,
    cut,
    in_memory,
    until,
    with_rule,
    without_rule,
)
from tests.services.simulated import fire_without_violations

FIRST, LAST = (",".join(f"bank{group}-{n}" for n in range(3)) for group in range(2))
NO_VISIT, NO_FINISH = f"oneway {FIRST}>{LAST}", f"oneway {LAST}>{FIRST}"
POWER_CUT = "; ".join(f"restart bank0-{n} 1.5-1.6" for n in range(3))
UNORDERED, STUCK = "not strictly serializable", "never became quiescent"


@cache
def sound():
    return load_cluster("tests.services.programs.ledger:two")


# ------------------------------------------------------------------ changes of the compiled rules

KEY, ID, BEAT = map(ir.Var, ("key", "id", "beat"))
locks_time_out = with_rule(
    "locks",
    "<-",
    ir.Atom("serving.locks", (KEY, ID)),
    ir.Atom("serving.order.log.detector.beat", (BEAT,)),
    ir.Condition(ir.Binary("==", ir.Binary("%", BEAT, ir.Const(15)), ir.Const(0))),
)


def with_argument(place, made):
    def change(rule):
        return replace(rule, args=(*rule.args[:place], made(rule.args), *rule.args[place + 1 :]))

    return change


with_a_new_number = with_argument(2, lambda args: ir.Binary("+", args[2], ir.Const(1000)))
settling_earlier_debts = with_argument(2, lambda args: args[1])
without_a_barrier = with_argument(3, lambda args: ir.Const(False))


# ------------------------------------------------------------------ what clients do


def transfer(run, source=4, target=0, amount=100, links=NO_FINISH, seconds=3):
    """Make a call, and cut some links when its probe has passed."""
    run.call("bank0-0", "transfer", source, target, amount)
    if links:
        until(run, lambda: run.world.rows("bank0-0", "serving.submitted_call"))
        cut(run, links, seconds)
    run.go(0.05)


def transfer_without_a_visit(run):
    transfer(run, links=NO_VISIT, seconds=1)


def read_the_target_then_the_source(run):
    transfer(run)
    run.ask("bank1-0", "statement", 0)
    run.ask("bank0-0", "statement", 4)


def spend_twice(run):
    transfer(run)
    run.go(1.0)
    transfer(run, target=5, links="")


def transfer_a_little(run):
    transfer(run, amount=1)


def transfer_twice(run):
    transfer(run, links=NO_VISIT, seconds=0.06)
    run.go(0.02)
    transfer(run, 5, 1, links="")


def repeat_a_key(run):
    for node in ("bank0-0", "bank1-1"):
        run.ask(node, "transfer", 4, 0, 1, idempotency_key="key")


def read_where_it_is_unknown(run):
    run.ask("bank0-0", "transfer", 4, 5, 1)
    run.ask("bank0-2", "statement", 4, session="two")


TRAPS = {
    "reads ignore locks": (
        without_rule("blocked_request", "locks"),
        "",
        read_the_target_then_the_source,
        UNORDERED,
    ),
    "reads pass no barrier": (
        changed("new_query", without_a_barrier),
        "partition bank0-2|bank0-0,bank0-1 1.0-4.0",
        read_where_it_is_unknown,
        UNORDERED,
    ),
    "calls ignore locks": (without_rule("blocked_call"), "", spend_twice, UNORDERED),
    "locks time out": (locks_time_out, "", spend_twice, UNORDERED),
    "a restart forgets locks": (
        in_memory("locks"),
        POWER_CUT,
        spend_twice,
        UNORDERED,
    ),
    "a debt is logged twice": (
        changed("debt_message", with_a_new_number, "overdue_debt"),
        "",
        transfer_a_little,
        "a call took effect twice",
    ),
    "a debt overtakes another one": (
        changed("numbered_debt", settling_earlier_debts),
        "",
        transfer_twice,
        STUCK,
    ),
    "a debt is not repeated": (without_rule("overdue_debt"), "", transfer, STUCK),
    "a restart forgets debts": (
        in_memory("debts"),
        POWER_CUT,
        transfer_without_a_visit,
        STUCK,
    ),
    "a commit is not remembered": (
        without_rule("new_answer", "own_ending"),
        "",
        repeat_a_key,
        "a call took effect twice",
    ),
}


@pytest.mark.campaign
@pytest.mark.parametrize("name", TRAPS)
def test_a_trap_is_caught(name, monkeypatch):
    monkeypatch.setattr(
        "bloomish.runtime.simulation.services.service_simulation.RECOVERY", 6 * SECOND
    )
    mistake, faults, story, promise = TRAPS[name]
    assert broken_promises(sound(), faults, story) == set()
    assert promise in broken_promises(mistake(sound()), faults, story)


@pytest.mark.slow
def test_invented_calls_meet_locks_and_keep_the_promises():
    fire_without_violations(
        sound(), "blocked_call_1 resumed_call_1 overdue_debt_1 destination_1", 3
    )
