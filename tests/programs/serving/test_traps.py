"""Each known mistake of the protocol or of a plan is put back in, and one machine catches it."""

from dataclasses import replace
from functools import cache

import pytest

from bloomish import compile, ir
from bloomish.analysis.services.operation_classes import free_operations
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from tests.services.mistakes import (
    broken_promises,
    changed,
    comparison_of,
    negation_of,
    without,
    without_rule,
)
from tests.services.programs.traps import Traps
from tests.services.simulated import cluster_of

FREE = frozenset({"open", "add", "light"})
CUT = "partition c|a,b 1.0-4.0"


@cache
def sound():
    return cluster_of(Traps, FREE)


def test_the_prover_avoids_the_traps():
    assert free_operations(compile(Traps)) == FREE


# ------------------------------------------------------------------ changes of the compiled rules


def by_name_alone(rule):
    return replace(rule, args=(ir.Here(),))


def only_the_id(rule):
    return replace(rule, args=(rule.args[0], ir.TupleExpr(rule.args[1].items[:1])))


# ------------------------------------------------------------------ what clients do


def block_then_message(run):
    run.ask("c", "block", 1, session="one")
    run.ask("a", "message", 1, session="two")


def enter_while_it_closes(run):
    run.ask("c", "light", 1)
    run.call("c", "enter", 1, session="test")
    run.ask("a", "close", 1, session="two")


def one_key_at_two_replicas(run):
    for node in "ca":
        run.ask(node, "add", 0, 1, idempotency_key="key", session=node)


def read_while_both_copies_are_known(run):
    one_key_at_two_replicas(run)
    for _ in range(40):
        run.go(0.02)
        run.ask("c", "read", 0, session="c")


def refused_elsewhere(run):
    run.ask("c", "open", 1)
    run.ask("c", "add", 1, 5, idempotency_key="key")
    run.go(2.5)
    run.ask("a", "add", 1, 5, idempotency_key="key", session="two")


def add_twice_then_take(run):
    for _ in range(2):
        run.ask("c", "add", 0, 1)
    run.ask("c", "take", 0, 2)


def refused_before_a_cut(run):
    run.call("c", "add", 1, 1)
    run.go(1.5)
    run.ask("a", "claim", 2, 2)


def claim_with_two_disks(run):
    run.ask("c", "claim", 1, 1)
    run.go(4.0)
    run.ask("c", "add", 1, 1)  # only its sender can tell the result, which is not remembered


def add_much_at_two_replicas(run):
    for node in "ca":
        run.call(node, "add", 0, 1 << 62)


def add_then_read_elsewhere(run):
    run.ask("c", "add", 0, 1)
    run.ask("a", "read", 0)


def add_then_read_the_latest(run):
    run.ask("c", "add", 0, 1)
    run.ask("a", "read", 0, latest=True, session="two")


def claim_at_once(run):
    for number in range(4):
        run.call("a", "claim", 1, number)


TRAPS = {
    "stable is not enough": (
        lambda _: cluster_of(Traps, FREE | {"block"}),
        CUT,
        block_then_message,
        "not linearizable",
    ),
    "a late call enables a free one": (
        lambda _: cluster_of(Traps, FREE | {"enter"}),
        CUT,
        enter_while_it_closes,
        "an early answer was wrong",
    ),
    "a bundle applies a second copy": (
        without("admitted_call", negation_of("answers")),
        CUT,
        one_key_at_two_replicas,
        "never became quiescent",  # the id conflicts with itself, so the log skips the bundle
    ),
    "the view keeps a second copy": (
        without("pending_call", negation_of("answers")),
        "oneway c>a 1.0-4.0; oneway c>b 1.0-4.0",
        read_while_both_copies_are_known,
        "a wrong answer",
    ),
    "age alone forgets an id": (
        without("forgotten_batch", negation_of("held_batch")),
        CUT,
        one_key_at_two_replicas,
        "a call took effect twice",
    ),
    "a recorded refusal voids an answer": (
        without("new_answer", comparison_of("result")),
        CUT,
        refused_elsewhere,
        "a success was not final",
    ),
    "a command overtakes a bundle": (
        without("outgoing_call", comparison_of("number", "last")),
        "partition c|a,b 1.0-1.2",
        add_twice_then_take,
        "a session went back",
    ),
    "a snapshot swallows a command": (
        without_rule("submitted_call", "installed"),
        "oneway a>c 1.0-1.1; oneway b>c 1.0-1.1; partition c|a,b 1.1-4.0",
        refused_before_a_cut,
        "never became quiescent",
    ),
    "a sender is only a name": (
        changed("order.sender", by_name_alone),
        "losedisk c 2.0-2.5",
        claim_with_two_disks,
        "never became quiescent",
    ),
    "a bundle fails": (
        without_rule("local.failure"),
        CUT,
        add_much_at_two_replicas,
        "node stopped",
    ),
    "a query fails the tick": (
        without("local.call", negation_of("skipped_run")),
        "",
        lambda run: run.ask("c", "divide", 0),
        "node stopped",
    ),
    "an invariant is not checked": (
        without_rule("logged.refusal", "take.violation"),
        "",
        lambda run: run.ask("c", "take", 0, 1),
        "a wrong answer",
    ),
    "a token is ignored": (
        without_rule("blocked_request", "unmet_need"),
        CUT,
        add_then_read_elsewhere,
        "a session went back",
    ),
    "a latest query asks nobody": (
        without_rule("open_poll", "passed_query"),
        CUT,
        add_then_read_the_latest,
        "a latest query was stale",
    ),
    "calls on one key share a turn": (
        changed("order.touched", only_the_id),
        "",
        claim_at_once,
        "a wrong answer",
    ),
}


@pytest.mark.slow
@pytest.mark.sample("a snapshot swallows a command", "a latest query asks nobody")
@pytest.mark.parametrize("name", TRAPS)
def test_a_trap_is_caught(name, monkeypatch):
    monkeypatch.setattr(
        "bloomish.runtime.simulation.services.service_simulation.RECOVERY", 6 * SECOND
    )
    trapped, faults, story, promise = TRAPS[name]
    assert broken_promises(sound(), faults, story) == set()
    assert promise in broken_promises(trapped(sound()), faults, story)
