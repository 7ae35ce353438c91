"""Paxos: never two decisions, and always one as soon as a majority can communicate."""

from pathlib import Path

import pytest

from bloomish import check
from bloomish.notation.program import compile
from bloomish.programs.paxos import NEVER, Acceptor, Learner
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.simulation.random.fault_rates import FaultRates
from bloomish.runtime.simulation.random.seeded_run import FAULTY_TIME
from bloomish.runtime.simulation.world.fault_schedule import SECOND, parse_schedule
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, load_cluster
from bloomish.runtime.simulation.world.world import World
from tests.programs.campaigns import Campaign, world
from tests.programs.loads import rivals
from tests.programs.planted import Bug, found, planted, telling_seeds
from tests.programs.planted.paxos import BUGS

TARGET = "bloomish.programs.paxos"
NODES = ("node-0", "node-1", "node-2")


@pytest.fixture(scope="module")
def cluster() -> SimulatedCluster:
    return load_cluster(TARGET)


def decisions(run: World) -> dict[str, list[tuple[object, ...]]]:
    return {node: run.rows(node, "decided") for node in NODES}


def test_the_verdicts() -> None:
    assert {one.word for one in check(TARGET).verdicts} == {"protocol"}


def test_one_of_the_proposed_values_is_decided_and_all_learn_it(cluster: SimulatedCluster) -> None:
    for seed in range(10):
        run = World(cluster, seed)
        for node, value in zip(NODES, ("red", "green", "blue"), strict=True):
            run.insert(node, "propose", [("colour", value)])
        run.run(SECOND)
        (decided,) = run.rows("node-0", "decided")
        assert decided in [("colour", value) for value in ("red", "green", "blue")]
        assert decisions(run) == dict.fromkeys(NODES, [decided])
        assert [run.outputs(node, "chosen") for node in NODES] == [[decided]] * 3


def test_who_is_down(cluster: SimulatedCluster) -> None:
    """A minority may be down. Without a majority, nothing is decided."""
    for down, settled in (([0], True), ([2], True), ([0, 2], False), ([1, 2], False)):
        crashes = "; ".join(f"crash node-{n} 0.1" for n in down)
        run = World(cluster, 1, planned=parse_schedule(crashes, NODES))
        run.run(SECOND)
        run.insert("node-1" if 1 not in down else "node-0", "propose", [("x", "1")])
        run.run(4 * SECOND)
        rows = [run.rows(node, "decided") for n, node in enumerate(NODES) if n not in down]
        assert rows == [[("x", "1")] if settled else []] * len(rows)


@pytest.mark.parametrize("away", NODES)
def test_who_was_away_learns_the_decision(cluster: SimulatedCluster, away: str) -> None:
    """This also holds for the leader, which tells the others."""
    run = World(cluster, 1, planned=parse_schedule(f"restart {away} 0.1-3", NODES))
    run.run(SECOND)
    run.insert("node-1" if away != "node-1" else "node-0", "propose", [("x", "1")])
    run.run(6 * SECOND)
    assert decisions(run) == dict.fromkeys(NODES, [("x", "1")])


@pytest.mark.slow
def test_a_decision_outlives_its_leader(cluster: SimulatedCluster) -> None:
    """node-0 decides and crashes before anybody hears of it.

    The others can only decide the same value.
    """
    cuts = "oneway node-0>node-1 0.1-9; oneway node-0>node-2 0.103-9"
    for seed in range(20):
        run = World(cluster, seed, planned=parse_schedule(cuts, NODES))
        run.run(SECOND // 10)
        run.insert("node-0", "propose", [("x", "first")])
        run.insert("node-1", "propose", [("x", "second")])
        run.run(6 * SECOND)
        values = {row for rows in decisions(run).values() for row in rows}
        assert len(values) == 1 and run.rows("node-1", "decided")


def test_who_crashes_keeps_its_proposal(cluster: SimulatedCluster) -> None:
    faults = "partition node-2|node-0,node-1 0-2; restart node-2 0.5-1"
    run = World(cluster, 1, planned=parse_schedule(faults, NODES))
    run.run(SECOND // 10)
    run.insert("node-2", "propose", [("x", "1")])
    run.run(4 * SECOND)
    assert decisions(run) == dict.fromkeys(NODES, [("x", "1")])


def test_a_ballot_has_one_value_even_after_a_crash(cluster: SimulatedCluster) -> None:
    """So the leader has promised it to itself before anybody else hears of it."""
    run = World(cluster, 1, planned=parse_schedule("restart node-0 0.1-0.2", NODES))
    run.insert("node-0", "propose", [("x", "1")])
    while not run.rows("node-0", "attempt"):
        run.run(ticks=1)
    assert run.rows("node-0", "promised") == run.rows("node-0", "attempt")
    run.run(SECOND * 9 // 100)
    before = run.rows("node-0", "proposal")
    run.run(SECOND // 4)
    assert run.rows("node-0", "proposal") == before != []


@pytest.mark.parametrize(("node", "more"), [("node-0", 0), ("node-1", 1)])
def test_messages_of_a_decision_in_fair_weather(
    cluster: SimulatedCluster, node: str, more: int
) -> None:
    """The leader needs two round trips with all nodes, and then reports the decision once.

    Another node first sends it the value.
    """
    run, quiet = World(cluster, 3), World(cluster, 3)
    quiet.run(2 * SECOND)
    run.run(SECOND // 100)
    run.insert(node, "propose", [("x", "1")])
    run.run(2 * SECOND)
    assert run.messages - quiet.messages == 6 * len(NODES) + more


def test_an_acceptor_obeys_the_highest_ballot_that_it_has_heard_of() -> None:
    made = compile(Acceptor)
    acceptor = make_evaluator(made.program, made.externals, node="node-1", rosters={"node": NODES})

    def answer(message: str, *row: object) -> tuple[object, ...]:
        """Return the only answer: its name and its row."""
        acceptor.insert(message, [("node-1", *row)])
        acceptor.tick()
        ((_, name, sent),) = acceptor.sends()
        return name.rpartition(".")[2], *sent[1:]

    low, high = (1, "node-0"), (2, "node-2")
    nothing, red = (NEVER, ""), (low, "red")
    # It may vote for a leader that it has promised nothing.
    assert answer("accept", "a", low, "node-0", "red") == ("voted", "a", low, "red", "node-1")
    assert answer("prepare", "a", high, "node-2") == ("promise", "a", high, "node-1", red)
    assert answer("prepare", "b", high, "node-2") == ("promise", "b", high, "node-1", nothing)
    assert answer("prepare", "b", low, "node-0") == ("overtaken", "b", high)
    assert answer("accept", "b", low, "node-0", "red") == ("overtaken", "b", high)
    assert answer("prepare", "b", high, "node-2") == ("promise", "b", high, "node-1", nothing)


def test_a_promise_and_a_vote_outlive_a_crash(cluster: SimulatedCluster) -> None:
    run = World(cluster, 1, planned=parse_schedule("restart node-1 0.5-0.6", NODES))
    low, high = (1, "node-0"), (5, "node-2")
    run.insert("node-1", "accept", [("node-1", "a", high, "node-2", "red")])
    run.insert("node-1", "prepare", [("node-1", "b", high, "node-2")])
    run.run(SECOND)
    run.insert("node-1", "accept", [("node-1", name, low, "node-0", "blue") for name in "ab"])
    run.run(2 * SECOND)
    assert run.rows("node-1", "vote") == [("a", (high, "red")), ("b", (NEVER, ""))]


def test_half_of_the_votes_decide_nothing_and_only_those_of_one_ballot_count() -> None:
    made = compile(Learner)
    rosters = {"node": (*NODES, "node-3")}
    learner = make_evaluator(made.program, made.externals, node="node-0", rosters=rosters)

    def decided(ballot: tuple[int, str], *voters: str) -> bool:
        learner.insert("voted", [("node-0", "x", ballot, "red", node) for node in voters])
        learner.tick()
        return learner.contents("decided") == [("x", "red")]

    assert not decided((1, "node-0"), "node-0", "node-1")
    assert not decided((2, "node-3"), "node-2", "node-3")
    assert decided((2, "node-3"), "node-0")


def test_all_is_quiet_after_a_decision(cluster: SimulatedCluster) -> None:
    """This also holds for a node that tried to lead while it was cut off."""
    cut = parse_schedule("partition node-0|node-1,node-2 0.1-1", NODES)
    run, quiet = World(cluster, 1, planned=cut), World(cluster, 1, planned=cut)
    run.run(SECOND // 2)
    for node in NODES:
        run.insert(node, "propose", [("x", node)])
    messages = []
    for time in (2 * SECOND, 6 * SECOND):
        run.run(time)
        quiet.run(time)
        messages.append(run.messages - quiet.messages)
    assert run.rows("node-0", "attempt") != [] != run.rows("node-0", "decided")
    assert messages[0] == messages[1]


@pytest.mark.slow
@pytest.mark.sample("telling")
@pytest.mark.parametrize(
    "seeds", [telling_seeds(*BUGS), [*range(6), 100, 101, 102]], ids=["telling", "others"]
)
def test_all_faults(seeds: list[int]) -> None:
    outcomes = Campaign(world("paxos"), rivals).holds(seeds)
    assert all(one.time > FAULTY_TIME for one in outcomes)


@pytest.mark.slow
def test_loss_alone_delays_and_nothing_else() -> None:
    Campaign(world("paxos"), rivals, FaultRates(loss=0.4)).holds(range(3))


@pytest.mark.slow
@pytest.mark.parametrize("bug", BUGS, ids=lambda bug: bug.name)
def test_a_planted_bug_is_found(bug: Bug, tmp_path: Path) -> None:
    assert found(Campaign(planted(bug, "paxos", tmp_path), rivals), bug) is not None


@pytest.mark.campaign
def test_many_seeds(many_seeds: range) -> None:
    Campaign(world("paxos"), rivals).holds(many_seeds)
