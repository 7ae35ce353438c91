"""Paxos Commit: all or nothing, and no doubt while a majority of the nodes is up."""

from pathlib import Path

import pytest

from bloomish import check
from bloomish.programs.paxos_commit import ABORTED, Manager
from bloomish.runtime.simulation.world.fault_schedule import SECOND, parse_schedule
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, load_cluster
from bloomish.runtime.simulation.world.world import World
from tests.programs.campaigns import Campaign, world
from tests.programs.loads import commitments
from tests.programs.planted import Bug, found, planted, telling_seeds
from tests.programs.planted.paxos_commit import BUGS
from tests.programs.scripted import Scripted

TARGET = "bloomish.programs.paxos_commit"
PARTICIPANTS = ("participant-0", "participant-1", "participant-2")


@pytest.fixture(scope="module")
def simulated() -> SimulatedCluster:
    return load_cluster(TARGET)


def begun(simulated: SimulatedCluster, faults: str = "", veto: str = "", seed: int = 1) -> World:
    run = World(simulated, seed, planned=parse_schedule(faults, simulated.nodes))
    if veto:
        run.insert(veto, "veto", [("t",)])
    run.at(SECOND // 10, run.insert, "node-1", "begin", [("t",)])
    return run


def outcomes(run: World) -> list[list[tuple[object, ...]]]:
    return [run.rows(node, "outcome") for node in PARTICIPANTS if run.nodes[node].up]


@pytest.mark.slow
def test_the_verdicts() -> None:
    assert {one.word for one in check(TARGET).verdicts} == {"protocol", "monotone"}


def test_unanimous_and_vetoed(simulated: SimulatedCluster) -> None:
    for veto, outcome in (("", True), ("participant-2", False)):
        run = begun(simulated, veto=veto)
        run.run(SECOND)
        assert outcomes(run) == [[("t", outcome)]] * 3
        for node in ("node-0", "node-1"):  # the leader, and the node where the transaction began
            assert run.rows(node, "result") == [("t", outcome)]


def test_a_node_remembers_what_has_begun_and_what_has_ended() -> None:
    rosters = {"node": ("node-0", "node-1", "node-2"), "participant": PARTICIPANTS}
    aborted = {"decided": [("ended/participant-0", ABORTED)]}
    node = Scripted(Manager, "node-1", rosters, aborted)
    node.hears("begin", ("open",), ("ended",))
    assert node.restart()["start"] == [("node-0", "open")]


def test_a_dead_participant_aborts(simulated: SimulatedCluster) -> None:
    run = begun(simulated, "crash participant-1 0.05")
    run.run(3 * SECOND)
    assert outcomes(run) == [[("t", False)]] * 2


@pytest.mark.slow
def test_it_does_not_block_whenever_the_leader_dies(simulated: SimulatedCluster) -> None:
    """The same crash of the coordinator blocks two-phase commit until it comes back."""
    seen = set()
    for step in range(20):
        run = begun(simulated, f"crash node-0 {0.1 + step / 1000:.3f}")
        run.run(5 * SECOND)
        (known,) = {tuple(rows) for rows in outcomes(run)}
        assert len(known) == 1
        seen |= set(known)
    assert ("t", True) in seen


@pytest.mark.slow
@pytest.mark.sample("telling")
@pytest.mark.parametrize(
    "seeds", [telling_seeds(*BUGS), [*range(6), 100, 101, 102]], ids=["telling", "others"]
)
def test_all_faults(seeds: list[int]) -> None:
    Campaign(world("paxos_commit"), commitments).holds(seeds)


@pytest.mark.slow
@pytest.mark.parametrize("bug", BUGS, ids=lambda bug: bug.name)
def test_a_planted_bug_is_found(bug: Bug, tmp_path: Path) -> None:
    campaign = Campaign(planted(bug, "paxos_commit", tmp_path), commitments)
    assert found(campaign, bug) is not None


@pytest.mark.campaign
def test_many_seeds(many_seeds: range) -> None:
    Campaign(world("paxos_commit"), commitments).holds(many_seeds)
