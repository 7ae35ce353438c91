"""Two-phase commit: all or nothing, whatever crashes, and reports about what is blocked."""

from pathlib import Path

import pytest

from bloomish import check
from bloomish.runtime.simulation.random.fault_rates import FaultRates
from bloomish.runtime.simulation.world.fault_schedule import (
    SECOND,
    NodeFault,
    ScheduledFault,
    parse_schedule,
)
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, load_cluster
from bloomish.runtime.simulation.world.world import World
from tests.programs.campaigns import Campaign, world
from tests.programs.loads import transactions
from tests.programs.planted import Bug, found, planted, telling_seeds
from tests.programs.planted.two_phase_commit import BUGS

TARGET = "bloomish.programs.two_phase_commit"
PARTICIPANTS = ("participant-0", "participant-1", "participant-2")
START = SECOND * 13 // 100  # between two heartbeats


@pytest.fixture(scope="module")
def simulated() -> SimulatedCluster:
    return load_cluster(TARGET)


def begun(
    simulated: SimulatedCluster,
    faults: tuple[ScheduledFault, ...] = (),
    veto: str = "",
    seed: int = 1,
) -> World:
    """Begin one transaction at `START`."""
    run = World(simulated, seed, planned=faults)
    if veto:
        run.at(START // 2, run.insert, veto, "veto", [("t",)])
    run.at(START, run.insert, "coordinator-0", "begin", [("t",)])
    return run


def outcomes(run: World) -> list[list[tuple[object, ...]]]:
    return [run.rows(node, "outcome") for node in PARTICIPANTS]


def remembered(run: World) -> set[str]:
    """Return the tables in which the coordinator still has something.  It should forget all."""
    tables = ("open", "yes", "committed", "acked")
    return {table for table in tables if run.rows("coordinator-0", table)}


def test_the_verdicts() -> None:
    assert {one.word for one in check(TARGET).verdicts} == {"protocol", "monotone"}


def test_unanimous(simulated: SimulatedCluster) -> None:
    run = begun(simulated)
    run.run(2 * START)
    assert outcomes(run) == [[("t", True)]] * 3
    assert run.outputs("coordinator-0", "result") == [("t", True)]
    assert run.outputs("participant-0", "done") == [("t", True)]
    assert remembered(run) == set()


def test_nobody_is_blocked_while_the_coordinator_answers(simulated: SimulatedCluster) -> None:
    run = World(simulated, 1)
    run.run(2 * SECOND)
    run.insert("coordinator-0", "begin", [("t",)])
    run.run(3 * SECOND)
    assert outcomes(run) == [[("t", True)]] * 3
    assert [run.outputs(node, "blocked") for node in PARTICIPANTS] == [[]] * 3


def test_one_veto(simulated: SimulatedCluster) -> None:
    run = begun(simulated, veto="participant-1")
    run.run(2 * START)
    assert outcomes(run) == [[("t", False)]] * 3
    assert run.outputs("coordinator-0", "result") == [("t", False)]
    assert remembered(run) == set()


def test_two_vetoes_are_one_answer(simulated: SimulatedCluster) -> None:
    for seed in range(5):
        run = begun(simulated, veto="participant-1", seed=seed)
        run.at(START // 2, run.insert, "participant-2", "veto", [("t",)])
        run.run(2 * START)
        assert outcomes(run) == [[("t", False)]] * 3
        assert run.outputs("coordinator-0", "result") == [("t", False)]


def test_a_client_gives_up(simulated: SimulatedCluster) -> None:
    run = begun(simulated)
    run.at(START + 1, run.insert, "coordinator-0", "give_up", [("t",)])
    run.run(2 * START)
    assert outcomes(run) == [[("t", False)]] * 3
    assert run.outputs("coordinator-0", "result") == [("t", False)]


def test_messages_of_a_commit_and_of_an_abort(simulated: SimulatedCluster) -> None:
    """A commit costs 4n messages: request, vote, decision and acknowledgement.

    An abort needs no acknowledgement. A yes that arrives after the abort is answered once more.
    """
    quiet = World(simulated, 1)
    quiet.run(2 * START)
    for veto, messages in (("", {12}), ("participant-1", {9, 10, 11})):
        run = begun(simulated, veto=veto)
        run.run(2 * START)
        assert run.messages - quiet.messages in messages


def moments(simulated: SimulatedCluster, veto: str) -> list[int]:
    """Return the ticks in which something happens during one transaction."""
    run = begun(simulated, veto=veto)
    times = []
    while run.now < START + SECOND // 20:
        run.run(ticks=1)
        times.append(run.now)
    return [time for time in sorted(set(times)) if time >= START - 1]


@pytest.mark.slow
@pytest.mark.parametrize("veto", ["", "participant-1"])
def test_a_fall_at_every_step(simulated: SimulatedCluster, veto: str) -> None:
    """Every node crashes just after every such tick, and comes back."""
    steps = moments(simulated, veto)
    assert len(steps) > 10
    seen = set()
    for time in steps:
        for node in simulated.nodes:
            fall = NodeFault("restart", node, time + 1, time + SECOND // 4)
            run = begun(simulated, (fall,), veto)
            run.run(SECOND)
            known = {row for rows in outcomes(run) for row in rows}
            assert len(known) <= 1, f"{fall}: {outcomes(run)}"
            assert not any(run.rows(node, "in_doubt") for node in PARTICIPANTS), str(fall)
            assert not run.violations and not run.rejected_rows
            seen |= known
    assert seen == ({("t", False)} if veto else {("t", True), ("t", False)})


def test_it_blocks_and_says_so(simulated: SimulatedCluster) -> None:
    """The coordinator crashes when it has all votes. All participants wait, and report it."""
    cut = "oneway coordinator-0>participant-0,participant-1,participant-2 0.1325-3"
    for seed in range(30):
        faults = parse_schedule(f"{cut}; restart coordinator-0 0.14-3", simulated.nodes)
        run = begun(simulated, faults, seed=seed)
        run.run(2 * SECOND)
        doubts = [run.rows(node, "in_doubt") for node in PARTICIPANTS]
        if doubts != [[("t", "coordinator-0")]] * 3:
            continue
        assert [run.rows(node, "blocked") for node in PARTICIPANTS] == doubts
        assert outcomes(run) == [[]] * 3
        run.run(6 * SECOND)
        assert [run.rows(node, "blocked") for node in PARTICIPANTS] == [[]] * 3
        assert outcomes(run) in ([[("t", True)]] * 3, [[("t", False)]] * 3)
        return
    raise AssertionError("no run in which all were in doubt")


def test_a_silent_participant_aborts(simulated: SimulatedCluster) -> None:
    run = begun(simulated, parse_schedule("crash participant-2 0.05", simulated.nodes))
    run.run(2 * SECOND)
    assert outcomes(run)[:2] == [[("t", False)]] * 2


@pytest.mark.slow
@pytest.mark.sample("telling")
@pytest.mark.parametrize(
    "seeds", [telling_seeds(*BUGS), [*range(6), 100, 101, 102]], ids=["telling", "others"]
)
def test_all_faults(seeds: list[int]) -> None:
    Campaign(world("two_phase_commit"), transactions).holds(seeds)


@pytest.mark.slow
def test_loss_alone_delays_and_nothing_else() -> None:
    Campaign(world("two_phase_commit"), transactions, FaultRates(loss=0.4)).holds(range(3))


@pytest.mark.slow
@pytest.mark.parametrize("bug", BUGS, ids=lambda bug: bug.name)
def test_a_planted_bug_is_found(bug: Bug, tmp_path: Path) -> None:
    campaign = Campaign(planted(bug, "two_phase_commit", tmp_path), transactions)
    assert found(campaign, bug) is not None


@pytest.mark.campaign
def test_many_seeds(many_seeds: range) -> None:
    Campaign(world("two_phase_commit"), transactions).holds(many_seeds)
