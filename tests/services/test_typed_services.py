"""Services of all features and column types start, and do what one machine does.

The calls come in bursts, so that they share the turns of the log.
"""

import itertools
import random
from dataclasses import replace

import pytest

from bloomish import Cluster, compile, simulate
from bloomish.analysis.services.plan import plan_of
from bloomish.runtime.simulation.services.invent import Inventor
from bloomish.runtime.simulation.services.pairs import Pairs
from tests.services.plain_twin import plain_twin  # noqa: F401
from tests.services.random_services import machine_of
from tests.services.typed_services import generated

pytestmark = pytest.mark.usefixtures("plain_twin")
BURSTS, CALLS = 4, 6


def bursts_of(machine, seed):
    """Yield states that one machine reaches, each with calls that may well succeed there."""
    inventor, state = Inventor(machine, random.Random(seed)), machine.first
    numbers = itertools.count()
    for _ in range(BURSTS):
        invented = filter(None, (inventor.call(state, 0.0) for _ in range(CALLS)))
        calls = [replace(call, id=f"call {next(numbers)}") for call in invented]
        yield state, calls
        for call in calls:
            state = machine.run(state, call).state


def agrees_with_one_machine(seed, kind):
    text, cls = generated(seed, kind)
    machine, plan = machine_of(cls), plan_of(compile(cls))
    bursts, pairs = list(bursts_of(machine, seed)), Pairs(machine)
    for state, calls in bursts if not machine.violated(machine.first) else ():
        writing = [one for one in calls if machine.operations[one.operation].kind != "query"]
        for free, other in itertools.permutations(writing, 2):
            if free.operation in plan.free:
                why = pairs.refutation(state, free, other)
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
        failure.add_note(f"python -m tests.services.typed_services {seed} {kind}\n{text}")
        raise


@pytest.mark.slow(quick=["0", "1", "2", "3"])
@pytest.mark.sample("0", "1", "2", "3", "5", "9")
@pytest.mark.parametrize("seed", range(12))
def test_a_service_agrees_with_one_machine(seed):
    agrees_with_one_machine(seed, "")


@pytest.mark.slow
def test_a_query_with_pages_needs_no_rule():
    assert "q.answer" not in generated(20101, "")[0]
    agrees_with_one_machine(20101, "")


@pytest.mark.slow(quick=["10"])
@pytest.mark.sample("10", "0")
@pytest.mark.parametrize("seed", [0, 1, 10])
def test_a_partitioned_service_agrees_with_one_machine(seed):
    agrees_with_one_machine(seed, "groups")


@pytest.mark.slow
@pytest.mark.parametrize("seed", [3, 10])
def test_writes_of_columns_agree_with_one_machine(seed):
    agrees_with_one_machine(seed, "columns")


@pytest.mark.slow
@pytest.mark.sample("1", "8")
@pytest.mark.parametrize("seed", range(10))
def test_composed_lattices_agree_with_one_machine(seed):
    agrees_with_one_machine(seed, "lattices")


@pytest.mark.slow(quick=["1"])
@pytest.mark.sample("1", "0")
@pytest.mark.parametrize("seed", range(3))
def test_callers_pages_and_stale_tables_agree_with_one_machine(seed):
    agrees_with_one_machine(seed, "callers")


@pytest.mark.campaign
@pytest.mark.parametrize("kind", ["", "groups", "columns", "lattices", "callers"])
@pytest.mark.parametrize("tens", range(10))
def test_many_services_agree_with_one_machine(tens, kind, many_seeds):
    for seed in many_seeds[10 * tens :][:10]:
        agrees_with_one_machine(seed, kind)
