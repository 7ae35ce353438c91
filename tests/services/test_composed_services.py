"""Services that a grammar composes do what one machine does, at the cost that `check` says."""

import itertools
import random
from dataclasses import replace

import pytest

from bloomish import Cluster, compile, simulate
from bloomish.analysis.services.compiler import call_rules as compiled_calls
from bloomish.analysis.services.compiler import (
    magic_sets,
    pagination,
    partition_groups,
    view_materialization,
    write_rules,
)
from bloomish.analysis.services.operation_classes import plan_service
from bloomish.checks.partitioning import Partitioning
from bloomish.ir.early_termination import ordered_atom_indices
from bloomish.runtime.simulation.services.call_generator import CallGenerator
from bloomish.runtime.simulation.services.commutativity_tests import CallPairTester
from tests.isolation import isolated
from tests.services import lockstep
from tests.services.composed_services import generated
from tests.services.plain_twin import plain_twin  # noqa: F401
from tests.services.random_services import machine_of

BURSTS, CALLS = 4, 6


def bursts_of(machine, seed):
    """Yield states that one machine reaches, each with calls that may well succeed there."""
    inventor, state = CallGenerator(machine, random.Random(seed)), machine.first
    numbers = itertools.count()
    for _ in range(BURSTS):
        invented = filter(None, (inventor.call(state, 0.0) for _ in range(CALLS)))
        calls = [replace(call, id=f"call {next(numbers)}") for call in invented]
        yield state, calls
        for call in calls:
            state = machine.run(state, call).state


def agrees_with_one_machine(seed, kind):
    """Judge a service with the classes that the prover gives it, and calls that race."""
    text, cls = generated(seed, kind)
    machine, plan = machine_of(cls), plan_service(compile(cls))
    bursts, pairs = list(bursts_of(machine, seed)), CallPairTester(machine)
    for state, calls in bursts if not machine.violated_invariants(machine.first) else ():
        writing = [one for one in calls if machine.operations[one.operation].kind != "query"]
        for free, other in itertools.permutations(writing, 2):
            if free.operation in plan.free:
                why = pairs.find_refutation(state, free, other)
                assert not why, f"with {state}, {why}\n{text}"

    @simulate(Cluster(typed=cls * 1), seeds=1, faults="none")
    def in_bursts(run):
        run.go(1)
        (clients,) = run.world.services
        for _, calls in bursts:
            asked = [(one, {}) for one in calls]
            while asked:
                made = [clients.repeat(None, run.nodes[0], *one) for one in asked]
                while any(one.outcome is None for one in made):
                    run.go(0.05)
                cursors = ((one.exchange.call, getattr(one.outcome, "cursor", "")) for one in made)
                asked = [(call, {"cursor": cursor}) for call, cursor in cursors if cursor]

    try:
        in_bursts()
    except Exception as failure:
        failure.add_note(f"python -m tests.services.composed_services {seed} {kind}\n{text}")
        raise


@pytest.mark.slow
@pytest.mark.sample("1-", "0-groups")
@pytest.mark.usefixtures("plain_twin")
@pytest.mark.parametrize("kind", ["", "groups"])
@pytest.mark.parametrize("seed", range(20))
def test_a_service_with_its_proved_classes_agrees_with_one_machine(seed, kind):
    agrees_with_one_machine(seed, kind)


@pytest.mark.slow
@pytest.mark.sample("-8", "groups-1", "columns-6")
@pytest.mark.parametrize(
    ("kind", "count"),
    [("", 8), ("", 20), ("groups", 1), ("groups", 3), ("columns", 6), ("columns", 12)],
)
def test_services_agree_with_one_machine_call_by_call(kind, count):
    found, counts = lockstep.judge(range(count), kind)
    assert not found, found[0]
    assert (
        bool(counts["early answers"]) != bool(kind)
        and counts["changes"]
        and counts["answers with rows"]
        and counts["refused"]
    )


@pytest.mark.slow
def test_one_session_of_a_service_with_copies_agrees_with_one_machine():
    """The first has a reference to a copy.  In the second, a call fails after it has waited."""
    found, counts = lockstep.judge([35, 71], "groups")
    assert not found, found[0]
    assert counts["changes"] and counts["failed"]


def helpers_stop_early(monkeypatch):
    """Let the rule that asks for rows of a scratch stop after as many rows as its source."""
    read = magic_sets.BodyRewriter._rewrite_atom

    def with_stop(self, literal, places, before, rule, *more):
        start, found = len(self.out.rules), read(self, literal, places, before, rule, *more)
        helper = next(iter(self.out.rules[start:]), rule)
        if rule.stop_after and ordered_atom_indices(before) and ".wanted" in helper.head:
            stop_after = replace(rule.stop_after, head=helper.head)
            self.out.rules[start] = replace(helper, stop_after=stop_after)
        return found

    monkeypatch.setattr(
        view_materialization.ViewProperties, "has_linear_size", lambda self, name: False
    )
    monkeypatch.setattr(magic_sets.BodyRewriter, "_rewrite_atom", with_stop)


FAULTS = {
    "a helper stops early": helpers_stop_early,
    "a free call sends its sets": lambda m: m.setattr(
        write_rules.TableWrites, "untyped_set_bodies", lambda _: ()
    ),
    "a page begins in an index of one type": lambda m: m.setattr(
        pagination, "has_any", lambda _: False
    ),
    "an invariant holds without rows": lambda m: m.setattr(
        Partitioning, "_holds_without_rows", lambda *_: False
    ),
    "a commit sends its sets": lambda m: [
        m.setattr(module, "may_store_untyped_sets", lambda _: False)
        for module in (compiled_calls, partition_groups)
    ],
}
"""Faults that releases have had."""
FINDERS = {
    "a helper stops early": (17056, ""),
    "a free call sends its sets": (670, ""),
    "a page begins in an index of one type": (5250, ""),
    "an invariant holds without rows": (4633, "groups"),
    "a commit sends its sets": (31, "groups"),
}
"""For each fault, a seed whose service shows it.  A change of the generator needs new ones."""


@pytest.mark.slow
@pytest.mark.sample(
    "a helper stops early", "a free call sends its sets", "a page begins in an index of one type"
)
@pytest.mark.parametrize("fault", FAULTS)
def test_the_generator_finds_a_fault_by_itself(fault, monkeypatch):
    seed, kind = FINDERS[fault]
    assert not lockstep.judge([seed], kind)[0]
    FAULTS[fault](monkeypatch)
    monkeypatch.setattr(lockstep, "generated", generated.__wrapped__)  # other rules may load now
    (found,) = lockstep.judge([seed], kind)[0]
    assert "Traceback" not in str(found)


@pytest.mark.campaign
@pytest.mark.parametrize("kind", ["", "groups"])
@pytest.mark.parametrize("part", range(4))
def test_many_services_agree_with_one_machine(part, kind, many_seeds):
    for first in isolated(range(0, len(many_seeds), 25)):  # all at once would take 2 GB
        found, _ = lockstep.judge([4 * seed + part for seed in many_seeds[first:][:25]], kind)
        assert not found, found[0]
