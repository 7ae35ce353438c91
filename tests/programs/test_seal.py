"""Seals: a total that is reported as complete is complete, and stays so."""

from dataclasses import replace
from pathlib import Path

import pytest

from bloomish import check
from bloomish.runtime.simulation.random.fault_rates import FaultRates
from bloomish.runtime.simulation.world.fault_schedule import SECOND, parse_schedule
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, load_cluster
from bloomish.runtime.simulation.world.world import World
from tests.programs.campaigns import FAULTS, Campaign, world
from tests.programs.loads import groups
from tests.programs.planted import Bug, found, planted
from tests.programs.planted.seal import BUGS

TARGET = "bloomish.programs.seal"
# A producer that never comes back may have had more to say, so its groups remain open.
RATES = replace(FAULTS, crash=0)


@pytest.fixture(scope="module")
def simulated() -> SimulatedCluster:
    return load_cluster(TARGET)


def counting(simulated: SimulatedCluster, faults: str = "") -> World:
    """Two of three producers form the crew of `g`.

    Both have added items, and neither has closed it.
    """
    run = World(simulated, 1, planned=parse_schedule(faults, simulated.nodes))
    run.insert("registrar-0", "enrol", [("g", "producer-0"), ("g", "producer-1")])
    run.insert("registrar-0", "start", [("g",)])
    run.insert("producer-0", "add", [("g", n, n) for n in range(1, 11)])
    run.insert("producer-1", "add", [("g", 1, 1000)])
    run.run(SECOND // 5)
    return run


def test_the_verdicts() -> None:
    assert not any(one.word == "needs coordination" for one in check(TARGET).verdicts)


def test_nothing_is_said_before_the_seals_and_all_with_them(simulated: SimulatedCluster) -> None:
    run = counting(simulated)
    assert run.outputs("consumer-0", "part") == run.outputs("consumer-0", "total") == []
    run.insert("producer-0", "close", [("g",)])
    run.run(2 * SECOND // 5)
    assert run.outputs("consumer-0", "part") == [("producer-0", "g", 55)]
    assert run.outputs("consumer-0", "total") == []
    run.insert("producer-1", "close", [("g",)])
    run.run(3 * SECOND // 5)
    for consumer in ("consumer-0", "consumer-1"):
        assert run.outputs(consumer, "total") == [("g", 1055)]


def test_what_comes_after_the_close_is_refused(simulated: SimulatedCluster) -> None:
    run = counting(simulated)
    run.insert("producer-0", "close", [("g",)])
    run.run(3 * SECOND // 10)
    run.insert("producer-0", "add", [("g", 99, 99)])
    run.run(SECOND)
    assert run.outputs("producer-0", "refused") == [("g", 99)]
    assert run.rows("consumer-0", "part") == [("producer-0", "g", 55)]


def test_a_producer_with_nothing_is_waited_for_and_adds_nothing(
    simulated: SimulatedCluster,
) -> None:
    run = World(simulated, 1)
    run.insert("registrar-0", "enrol", [("g", "producer-0"), ("g", "producer-2")])
    run.insert("registrar-0", "start", [("g",)])
    run.insert("producer-0", "add", [("g", 1, 5)])
    run.insert("producer-0", "close", [("g",)])
    run.run(SECOND)
    assert run.outputs("consumer-0", "total") == []
    run.insert("producer-2", "close", [("g",)])
    run.run(2 * SECOND)
    assert run.outputs("consumer-0", "total") == [("g", 5)]


def test_repetition_ends_when_all_is_acknowledged(simulated: SimulatedCluster) -> None:
    run = counting(simulated)
    for node in ("producer-0", "producer-1"):
        run.insert(node, "close", [("g",)])
    run.run(3 * SECOND)
    before = run.messages
    run.run(10 * SECOND)
    assert run.messages == before


@pytest.mark.slow
def test_all_faults() -> None:
    Campaign(world("seal"), groups, RATES).holds([*range(20), *range(100, 103)])


@pytest.mark.slow
def test_loss_alone_delays_and_nothing_else() -> None:
    Campaign(world("seal"), groups, FaultRates(loss=0.4)).holds(range(5))


@pytest.mark.slow
@pytest.mark.parametrize("bug", BUGS, ids=lambda bug: bug.name)
def test_a_planted_bug_is_found(bug: Bug, tmp_path: Path) -> None:
    assert found(Campaign(planted(bug, "seal", tmp_path), groups, RATES), bug) is not None


@pytest.mark.campaign
def test_many_seeds(many_seeds: range) -> None:
    Campaign(world("seal"), groups, RATES).holds(many_seeds)
