"""The detector becomes complete, and accurate once the network is. All nodes agree on a leader."""

import pytest

from bloomish import check
from bloomish.runtime.simulation.random.fault_rates import PRESETS, draw_faults
from bloomish.runtime.simulation.world.fault_schedule import SECOND, parse_schedule
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, load_cluster
from bloomish.runtime.simulation.world.world import World

TARGET = "bloomish.programs.protocols.failure_detector"


@pytest.fixture(scope="module")
def cluster() -> SimulatedCluster:
    return load_cluster(TARGET)


def after(cluster: SimulatedCluster, faults: str, seconds: float) -> World:
    made = World(cluster, 1, planned=parse_schedule(faults, cluster.nodes))
    made.run(int(seconds * SECOND))
    return made


def suspects(world: World, node: str) -> list[str]:
    return [str(row[0]) for row in world.rows(node, "suspected")]


def test_it_is_marked_as_what_brings_time_in() -> None:
    verdicts = check(TARGET).verdicts
    assert {one.word for one in verdicts} == {"protocol"}
    guards = {guard for one in verdicts for flag in one.flags for guard in flag.point.guards}
    assert guards == {"time: silence beyond a timeout is a hint, for progress alone"}


@pytest.mark.parametrize("dead", [0, 1, 2])
def test_who_has_died_is_suspected_by_all_that_live(cluster: SimulatedCluster, dead: int) -> None:
    world = after(cluster, f"crash member-{dead} 1.0", 2.0)
    for node in cluster.nodes:
        if node != f"member-{dead}":
            assert suspects(world, node) == [f"member-{dead}"]
            assert world.rows(node, "leader") == [("member-1" if dead == 0 else "member-0",)]


def test_nobody_is_suspected_while_messages_arrive_in_time(cluster: SimulatedCluster) -> None:
    world = after(cluster, "", 5.0)
    assert all(world.outputs(node, "suspected") == [] for node in cluster.nodes)


def test_the_living_are_suspected_while_cut_off_and_trusted_again(
    cluster: SimulatedCluster,
) -> None:
    cut = "oneway member-0>member-1 1.0-2.0"
    assert suspects(after(cluster, cut, 1.9), "member-1") == ["member-0"]
    assert suspects(after(cluster, cut, 1.9), "member-2") == []
    assert suspects(after(cluster, cut, 2.5), "member-1") == []


def test_every_mistake_makes_it_more_patient(cluster: SimulatedCluster) -> None:
    """The first pauses deceive the detector. Later pauses of the same length do not."""
    pauses = "; ".join(f"pause member-0 {at}.0-{at}.9" for at in range(1, 9))
    world = after(cluster, pauses, 10.0)
    mistakes = world.outputs("member-1", "suspected").count(("member-0",))
    assert 1 <= mistakes <= 3


@pytest.mark.slow
def test_mistakes_never_make_it_slow(cluster: SimulatedCluster) -> None:
    """However often pauses have deceived it, a crash is noticed within two seconds."""
    pauses = "; ".join(f"pause member-0 {at}.0-{at + 2}.0" for at in range(1, 60, 3))
    world = after(cluster, f"{pauses}; crash member-0 62.0", 64.0)
    assert suspects(world, "member-1") == ["member-0"]


@pytest.mark.slow(quick=4)
@pytest.mark.parametrize("seed", range(10))
def test_at_last_all_trust_those_that_live_and_one_leader(
    cluster: SimulatedCluster, seed: int
) -> None:
    rates = PRESETS["all"]
    world = World(cluster, seed, rates, draw_faults(rates, cluster.nodes, 5 * SECOND, seed))
    world.run(5 * SECOND)
    world.heal()
    world.run(12 * SECOND)
    alive = [node for node in cluster.nodes if world.nodes[node].up]
    dead = [node for node in cluster.nodes if not world.nodes[node].up]
    for node in alive:
        assert suspects(world, node) == dead
        assert world.rows(node, "leader") == [(alive[0],)]
