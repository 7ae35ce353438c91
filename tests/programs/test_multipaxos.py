"""Multi-Paxos: one log everywhere, every command once, and linearizable answers."""

import asyncio
import itertools
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from bloomish import check, input, launch
from bloomish.notation.program import compile
from bloomish.programs.log.functions import NEVER
from bloomish.programs.log.paxos import NO_OP
from bloomish.programs.multipaxos import Log, Replica
from bloomish.runtime.evaluate.evaluator import Evaluator
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.simulation.random.fault_rates import FaultRates
from bloomish.runtime.simulation.world.fault_schedule import SECOND, parse_schedule
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, load_cluster
from bloomish.runtime.simulation.world.world import World
from tests.programs.campaigns import FAULTS, Campaign, world
from tests.programs.loads import (
    calls,
    deposed,
    duels,
    lost_disk,
    moves,
    reads,
    replaced_upgrades,
    replacements,
    upgrades,
)
from tests.programs.planted import Bug, found, planted, telling_seeds
from tests.programs.planted.multipaxos import (
    AMNESIA,
    BUGS,
    GOES_ON,
    READING_BUGS,
    SEVERAL_AT_ONCE,
)

TARGET = "bloomish.programs.multipaxos"
REPLICAS = ("replica-0", "replica-1", "replica-2")
FIRST_EPOCH: dict[str, list[Any]] = {
    "disk": [("",)],
    "roll": [((1, tuple((node, "") for node in REPLICAS), ""),)],
    "vote": [(0, (NEVER, NO_OP))],
}
UNKNOWN: dict[str, list[Any]] = {"disk": [("new",)], "roll": []}
"""What a replica has that joins later."""
RATES = replace(FAULTS, restart=14, loss=0.2)


@pytest.fixture(scope="module")
def simulated() -> SimulatedCluster:
    return load_cluster(TARGET)


def campaign(simulated: SimulatedCluster) -> Campaign:
    return Campaign(simulated, calls, RATES, ticks=5_000, plot=duels)


def reading(simulated: SimulatedCluster) -> Campaign:
    return Campaign(simulated, reads, FAULTS, ticks=5_000, plot=deposed)


def moving(simulated: SimulatedCluster) -> Campaign:
    return Campaign(simulated, moves, RATES, ticks=8_000)


def replacing(simulated: SimulatedCluster) -> Campaign:
    """Let no other replica be lost for good, because two of three are a majority."""
    return Campaign(simulated, replacements, replace(RATES, crash=0), 8_000, lost_disk)


def upgrading(simulated: SimulatedCluster) -> Campaign:
    return Campaign(simulated, upgrades, replace(RATES, crash=0), ticks=8_000)


def renewing(simulated: SimulatedCluster) -> Campaign:
    return Campaign(simulated, replaced_upgrades, replace(RATES, crash=0), 8_000, lost_disk)


WORLDS = {
    renewing: "upgraded",
    upgrading: "upgraded",
    campaign: "cluster",
    reading: "cluster",
    moving: "growing",
    replacing: "cluster",
}
BUGS_OF_CHANGES = [(moving, SEVERAL_AT_ONCE), (replacing, AMNESIA), (upgrading, GOES_ON)]


def started(simulated: SimulatedCluster, faults: str = "") -> World:
    """Wait until there is a leader."""
    run = World(simulated, 1, planned=parse_schedule(faults, simulated.nodes))
    run.run(SECOND // 5)
    return run


def append(run: World, number: int, session: int = 0, key: str = "k") -> None:
    call = (session, number, "append", key, f"{session}.{number} ", "")
    run.insert("client-0", "invoke", [call])


def stores(run: World) -> list[list[tuple[object, ...]]]:
    return [run.rows(node, "store") for node in REPLICAS if run.nodes[node].up]


@pytest.mark.slow
def test_the_verdicts() -> None:
    assert {one.word for one in check(TARGET).verdicts} == {"protocol"}


@pytest.mark.slow
def test_a_register_and_a_lock(simulated: SimulatedCluster) -> None:
    run = started(simulated)
    for number, (op, a, b) in enumerate(
        [
            ("get", "", ""),
            ("put", "x", ""),
            ("append", "y", ""),
            ("cas", "xy", "z"),
            ("get", "", ""),
        ]
    ):
        run.insert("client-0", "invoke", [(1, number, op, "register", a, b)])
    for session in (2, 3):
        run.insert("client-0", "invoke", [(session, 1, "cas", "lock", "", f"session {session}")])
    run.run(SECOND)
    answers = run.outputs("client-0", "answer")
    assert [row[2:] for row in answers if row[0] == 1] == [
        (True, ""), (True, "x"), (True, "xy"), (True, "z"), (True, "z"),
    ]  # fmt: skip
    held = [row[2] for row in answers if row[0] in (2, 3)]
    assert held.count(True) == held.count(False) == 1  # one of the two has the lock
    assert stores(run)[0] == stores(run)[1] == stores(run)[2]


def test_a_batch_takes_one_round_trip(simulated: SimulatedCluster) -> None:
    """50 commands that arrive together take one slot, and one frame to each replica."""
    quiet = started(simulated)
    quiet.run(SECOND // 4)
    run = started(simulated)
    rows = [(session, 1, "append", "k", f"{session}.1 ", "") for session in range(50)]
    run.insert("client-0", "invoke", rows)
    run.run(SECOND // 4)
    assert len(run.outputs("client-0", "answer")) == 50
    # a request; accept, vote and decision for the other replicas; an answer per command
    assert run.messages - quiet.messages <= 1 + 3 * 2 + 50
    assert run.rows("replica-1", "applied") == [(51,)]
    assert run.rows("replica-1", "current") == [(2, 51)]


def test_a_read_takes_no_slot(simulated: SimulatedCluster) -> None:
    """A question to each other replica and its answer are enough."""
    quiet = started(simulated)
    quiet.run(SECOND // 4)
    run = started(simulated)
    run.insert("client-0", "invoke", [(1, 1, "get", "k", "", "")])
    run.run(SECOND // 4)
    assert run.outputs("client-0", "answer") == [(1, 1, True, "")]
    assert run.messages - quiet.messages == 1 + 2 * 2 + 1
    assert run.rows("replica-0", "current") == [(1, 1)]


def test_commands_wait_while_all_slots_are_open(simulated: SimulatedCluster) -> None:
    run = started(simulated)
    for session in range(20):
        run.at(run.now + session * 100, append, run, 1, session)
    run.run(run.now + SECOND // 50)
    assert len(run.outputs("client-0", "answer")) == 20


def test_without_commands_there_are_only_heartbeats(simulated: SimulatedCluster) -> None:
    run = started(simulated)
    before = run.messages
    run.run(run.now + SECOND)
    # in a second, each replica sends ten of them to the other replicas and to the client
    assert run.messages - before == 10 * len(REPLICAS) * 3


def test_a_leader_falls_and_the_next_goes_on(simulated: SimulatedCluster) -> None:
    run = started(simulated, "crash replica-0 0.5")
    for number in range(1, 30):
        run.at(run.now + number * SECOND // 20, append, run, number)
    run.run(5 * SECOND)
    assert len(run.outputs("client-0", "answer")) == 29
    words = "".join(f"0.{number} " for number in range(1, 30))
    assert stores(run) == [[("k", words)]] * 2


@pytest.mark.parametrize("op", ["append", "get"])
@pytest.mark.parametrize(
    "faults",
    [
        "partition replica-0|replica-1,replica-2,client-0 0.3-2",
        "partition replica-0|replica-2 0-1; crash replica-1 1.5",
    ],
)
def test_who_has_missed_a_ballot_learns_of_it(
    simulated: SimulatedCluster, faults: str, op: str
) -> None:
    """A leader then takes a higher one, and an acceptor takes part."""
    run = started(simulated, faults)
    run.run(round(2.2 * SECOND))
    run.insert("client-0", "invoke", [(1, 1, op, "k", "x", "")])
    run.run(3 * SECOND)
    assert len(run.outputs("client-0", "answer")) == 1
    assert len(run.rows("replica-0", "established")) == len(run.rows("replica-0", "free")) == 1


def take_in(run: World, replica: str) -> None:
    """Make a replica with a new disk a member again."""
    ((disk,),) = run.rows(replica, "disk")
    if disk:
        run.insert("replica-2", "add", [(replica, disk)])


@pytest.mark.slow
@pytest.mark.parametrize(
    "faults",
    [
        "restart replica-0 3-3.5",
        "losedisk replica-0 3-3.5",
        "partition replica-1|replica-0,replica-2,client-0 0.3-2.9; losedisk replica-0 3-3.5",
        "pause replica-0 0.5-2.5; restart replica-1 3-3.5",
    ],
)
def test_no_client_waits_for_two_seconds(faults: str, simulated: SimulatedCluster) -> None:
    """Nor while a replica with a new disk becomes a member, and at once the leader."""
    run = started(simulated, faults)
    for number in range(1, 300):
        run.at(run.now + number * SECOND // 50, append, run, number)
    run.at(4 * SECOND, take_in, run, "replica-0")
    answered = [run.now]
    while run.now < 8 * SECOND:
        before = len(run.outputs("client-0", "answer"))
        run.run(run.now + SECOND // 20)
        if len(run.outputs("client-0", "answer")) > before:
            answered.append(run.now)
    assert len(run.outputs("client-0", "answer")) == 299
    assert max(later - earlier for earlier, later in itertools.pairwise(answered)) < 2 * SECOND


def test_who_was_away_is_brought_up_to_date(simulated: SimulatedCluster) -> None:
    """After a short absence, a replica gets log entries. After a long one, it gets an image.

    The leader gives it if nobody else can.
    """
    for since, until, image, others in (
        (0.25, 0.6, False, ""),
        (0.01, 3, True, ""),
        (0.25, 3, True, "; crash replica-1 2.9"),
    ):
        run = started(simulated, f"restart replica-2 {since}-{until}{others}")
        for number in range(1, 20):
            run.at(run.now + number * SECOND // 50, append, run, number)
        run.run(round((until - 0.05) * SECOND))
        assert (run.rows("replica-0", "log") == []) == image
        run.run(round((until + 1.5) * SECOND))
        assert run.rows("replica-2", "applied") == [(20,)]
        assert stores(run) == [stores(run)[0]] * len(stores(run))
        assert run.rows("replica-0", "sessions") == run.rows("replica-2", "sessions")
        assert (run.rows("replica-0", "giving") != []) == (others != "")
        assert ("replica-2", 0) in run.rows("replica-0", "failures")


def test_who_is_away_again_gets_another_image(simulated: SimulatedCluster) -> None:
    run = started(simulated, "restart replica-2 0.25-3; restart replica-2 3.5-6")
    for number in range(1, 61):
        run.at(run.now + number * SECOND // 10, append, run, number)
    run.run(7 * SECOND)
    assert run.rows("replica-2", "applied") == [(61,)]


@pytest.mark.slow
def test_nothing_is_left_when_all_is_answered_and_applied(simulated: SimulatedCluster) -> None:
    """Each read arrives while the command before it is on its way into the log."""
    run = started(simulated)
    for number in range(1, 200):
        moment = run.now + number * SECOND // 100
        run.at(moment, append, run, number, 0, f"k{number % 7}")
        read = (1, number, "get", "k1", "", "")
        run.at(moment + SECOND // 1_000, run.insert, "client-0", "invoke", [read])
    run.run(4 * SECOND)
    assert len(run.outputs("client-0", "answer")) == 2 * 199
    finished = ("log", "vote", "proposal", "tally", "promises", "queue", "line")
    for node in REPLICAS:
        assert run.rows(node, "applied") == [(200,)]
        for kept in (*finished, "asked", "of_round", "backing", "round_", "cleared"):
            most = 1 if kept == "vote" else 0
            assert len(run.rows(node, kept)) <= most, f"{node} keeps {run.rows(node, kept)}"


def test_nobody_without_a_majority(simulated: SimulatedCluster) -> None:
    run = started(simulated, "partition replica-0,client-0|replica-1,replica-2 0.25-3")
    run.run(SECOND // 2)
    append(run, 1)
    run.run(5 * SECOND // 2)
    assert run.outputs("client-0", "answer") == []
    run.run(8 * SECOND)
    assert len(run.outputs("client-0", "answer")) == 1


def test_a_client_that_is_cut_off_from_the_leader_is_answered(simulated: SimulatedCluster) -> None:
    run = started(simulated, "partition client-0|replica-0 0.25-9")
    run.run(SECOND)
    append(run, 1)
    run.insert("client-0", "invoke", [(1, 1, "get", "k", "", "")])
    run.run(3 * SECOND)
    assert len(run.outputs("client-0", "answer")) == 2
    assert run.rows("replica-0", "leading") != []


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize(
    "cut",
    [
        "oneway replica-1>replica-0 0-99; oneway replica-2>replica-0 0-99",
        "oneway replica-1>replica-0 0.25-99; oneway replica-2>replica-0 0.25-99",
        "partition replica-0|replica-1,replica-2 0.25-99",
        "partition replica-0|replica-1,replica-2 0.25-99; restart replica-1 5-5.1",
    ],
)
def test_a_leader_that_gets_nowhere_is_replaced(simulated: SimulatedCluster, cut: str) -> None:
    """It still reaches the client, and perhaps the others."""
    run = started(simulated, cut)
    for number in range(1, 100):
        run.at(run.now + number * SECOND // 10, append, run, number)
    answered = []
    for second in range(1, 12):
        run.run(second * SECOND)
        answered.append(len(run.outputs("client-0", "answer")))
        if second == 1:
            assert ("replica-0", 0) in run.rows("replica-0", "failures")  # it needs more time
    assert all(before < after for before, after in zip(answered, answered[4:], strict=False))
    assert answered[-1] == 99


def one_replica(node: str, state: dict[str, list[Any]], program: type = Replica) -> Evaluator:
    """Return a replica with this state, after its first tick."""
    made = compile(program)
    rosters = {"replica": REPLICAS, "client": ("client-0",)}
    replica = make_evaluator(made.program, made.externals, node=node, rosters=rosters)
    replica.load({**FIRST_EPOCH, **state})
    replica.tick()
    replica.sends()
    return replica


def at_rest(replica: Evaluator, collection: str, *rows: tuple[Any, ...]) -> None:
    """Insert rows, and take ticks until nothing changes."""
    replica.insert(collection, rows)
    while replica.tick().again:
        pass


@pytest.mark.slow
def test_entries_travel_a_hundred_at_once() -> None:
    log = [(slot, NO_OP) for slot in range(7, 300)]
    giver = one_replica("replica-0", {"floor": [(7,)], "log": log, "current": [(300, 1)]})
    giver.insert("fetch", [("replica-0", "replica-1", 10)])
    giver.tick()
    sent = [row[1] for _, wire, row in giver.sends() if wire.endswith("entry")]
    assert sorted(sent) == list(range(10, 110))


def test_what_is_decided_while_the_replicas_change_is_void() -> None:
    """An earlier leader has proposed the change, and the next one a command behind it."""
    members = FIRST_EPOCH["roll"][0][0][1]
    change = (0, (members, "v2"))
    leader = one_replica("replica-0", {"current": [(1, 1)], "applied": [(1,)], "floor": [(1,)]})
    at_rest(leader, "detector.beat", (1,))
    ((ballot,),) = leader.contents("campaign")
    votes = ((0, (NEVER, NO_OP)), (1, ((1, 0, "replica-1"), change)))
    at_rest(leader, "promise", *[("replica-0", ballot, node, votes) for node in REPLICAS[:2]])
    call = ("client-0", 1, 1, "put", "k", "v", "")
    at_rest(leader, "request", ("replica-0", *call, "client-0"))
    for slot in (1, 2):  # the second vote comes in the tick that applies the change
        leader.insert("voted", [("replica-0", ballot, slot, "replica-1")])
        leader.tick()
    assert [row[1] for row in leader.contents("decided")] == [2]
    at_rest(leader, "detector.beat", (2,))
    assert leader.contents("log") == [(1, change)]
    assert leader.contents("roll") == [((2, members, "v2"),)]


def test_an_applied_entry_replaces_a_void_decision() -> None:
    """A replica that was away has missed the first slot, which began a new epoch."""
    ballot = (1, 1, "replica-2")
    void, applied = (1, ((0, ()),)), (0, (FIRST_EPOCH["roll"][0][0][1], "v2"))
    votes = [*FIRST_EPOCH["vote"], (2, (ballot, void))]
    replica = one_replica("replica-0", {"vote": votes, "current": [(1, 1)], "floor": [(1,)]})
    at_rest(replica, "decide", ("replica-0", ballot, 2))
    assert replica.contents("log") == [(2, void)]
    replica.insert("decide", [("replica-0", ballot, 2)])
    at_rest(replica, "entry", ("replica-0", 2, applied))
    assert replica.contents("log") == [(2, applied)]


def test_an_image_that_comes_too_late_changes_nothing() -> None:
    store = [("k", "new")]
    taker = one_replica(
        "replica-0",
        {"running": [(0, "")], "applied": [(25,)], "current": [(10, 25)], "store": store},
    )
    image = (20, 9, 20, FIRST_EPOCH["roll"][0][0])
    at_rest(taker, "offer", ("replica-0", "replica-1", image, 1))
    assert taker.contents("taking") != []
    at_rest(taker, "piece", ("replica-0", image, 0, 0, ("store", "k", "old"), ""))
    assert taker.contents("taking") == []
    assert taker.contents("store") == store


def test_an_image_may_be_cut_in_a_batch() -> None:
    """The image contains two of four turns. The replica continues with the third."""
    rosters = {"replica": REPLICAS, "client": ("client-0",)}
    made = compile(Replica)
    taker = make_evaluator(made.program, made.externals, node="replica-1", rosters=rosters)
    turns = tuple((n, (("client-0", n, 1, "append", "k", f"{n} ", ""),)) for n in range(4))
    giver = one_replica(
        "replica-0",
        {"floor": [(7,)], "log": [(7, (4, turns))], "applied": [(20,)], "current": [(7, 20)]},
    )
    giver.insert("detector.beat", [(1,)])
    for _ in range(3):  # the beat, and two turns
        giver.tick()
    giver.insert("fetch", [("replica-0", "replica-1", 1)])
    giver.tick()
    assert giver.contents("apply") == []
    assert giver.contents("reaches") == [((22, 7, 20, FIRST_EPOCH["roll"][0][0]),)]
    for _ in range(10):
        for sender, receiver in ((giver, taker), (taker, giver)):
            sender.tick()
            for node, frame in sender.frames():
                if node == ("replica-1" if sender is giver else "replica-0"):
                    receiver.receive(frame)
    assert taker.contents("applied") == [(22,)]
    taker.insert("entry", [("replica-1", 7, (4, turns))])
    for replica in (giver, taker):
        while replica.tick().again:
            pass
        assert replica.contents("store") == [("k", "0 1 2 3 ")]
        assert replica.contents("applied") == [(24,)]
        assert replica.contents("current") == [(8, 24)]


class Pausing(Replica):
    pause = input(yes=bool)
    Log.busy(True) <= pause(True)


@pytest.mark.slow
def test_commands_and_images_wait_while_the_replica_is_busy_and_no_longer() -> None:
    turns = ((0, (("client-0", 1, 1, "append", "k", "a", ""),)),)
    state = {"log": [(1, (1, turns))], "applied": [(1,)], "current": [(1, 1)], "floor": [(1,)]}
    replica = one_replica("replica-0", state, Pausing)
    replica.insert("detector.beat", [(1,)])
    replica.insert("pause", [(True,)])
    replica.insert("fetch", [("replica-0", "replica-1", 0)])
    replica.tick()
    assert replica.contents("apply") == replica.contents("imaged") == []
    while replica.tick().again:  # without another heartbeat
        pass
    assert replica.contents("store") == [("k", "a")]


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.parametrize("mib", [64, pytest.param(1024, marks=pytest.mark.campaign)])
def test_a_large_state_travels_in_parts(simulated: SimulatedCluster, mib: int) -> None:
    """The first replica has nothing. Its connection breaks, and it goes on from there."""
    faults = parse_schedule("partition replica-0|replica-1,replica-2 0.12-0.6", simulated.nodes)
    run = World(simulated, 1, planned=faults)
    state = {
        **FIRST_EPOCH,
        "floor": [(9,)],
        "applied": [(20,)],
        "current": [(9, 20)],
        "store": [(f"{number}", f"{number}" + "x" * 2**16) for number in range(16 * mib)],
    }
    for node in REPLICAS[1:]:
        run.nodes[node].evaluator.load(state)
    run.run(round(0.3 * SECOND))
    assert 0 < len(run.rows("replica-0", "taken")) < 16 * mib
    append(run, 1)
    run.run(3 * SECOND + mib * SECOND // 100)
    assert len(run.outputs("client-0", "answer")) == 1
    assert run.rows("replica-0", "applied") == [(21,)]
    assert run.rows("replica-0", "taken") == []
    assert stores(run)[0] == stores(run)[1]


@pytest.mark.slow
@pytest.mark.sample("telling")
@pytest.mark.parametrize(
    "seeds", [telling_seeds(*BUGS), [100, 101, 102]], ids=["telling", "others"]
)
def test_all_faults(seeds: list[int]) -> None:
    campaign(world("multipaxos:cluster")).holds(seeds)


@pytest.mark.slow
def test_who_is_deposed_answers_no_reads() -> None:
    seeds = [*telling_seeds(*READING_BUGS), *range(100, 103)]
    reading(world("multipaxos:cluster")).holds(seeds)


@pytest.mark.slow
def test_loss_alone_delays_and_nothing_else() -> None:
    Campaign(world("multipaxos:cluster"), calls, FaultRates(loss=0.4), 5_000).holds([0])


def messages_in_a_second(run: World) -> int:
    before = run.messages
    run.run(run.now + SECOND)
    return run.messages - before


@pytest.mark.slow
def test_from_three_replicas_to_five_and_to_two_others() -> None:
    """The log forgets what the removed ones have not applied, and clients find the new ones."""
    run = started(world("multipaxos:growing"))
    for number in range(1, 150):
        run.at(run.now + number * SECOND // 50, append, run, number)
    for spare in ("spare-0", "spare-1"):
        run.insert("replica-2", "add", [(spare, "")])
    run.run(SECOND)
    assert [row[0] for row in run.rows("replica-0", "members")] == [*REPLICAS, "spare-0", "spare-1"]
    assert all(run.rows(node, "voting") for node in (*REPLICAS, "spare-0", "spare-1"))
    run.insert("client-0", "invoke", [(1, 1, "get", "k", "", "")])
    for replica in REPLICAS:
        run.insert("spare-0", "remove", [(replica,)])
        run.run(run.now + SECOND // 2)
    run.run(5 * SECOND)
    assert len(run.outputs("client-0", "answer")) == 150
    words = "".join(f"0.{number} " for number in range(1, 150))
    for node in ("spare-0", "spare-1"):
        assert run.rows(node, "store") == [("k", words)]
        assert run.rows(node, "log") == []
    for node in REPLICAS:
        assert run.rows(node, "voting") == run.rows(node, "leading") == []
    assert messages_in_a_second(run) <= 4 * 10 + 5  # who has left is silent


def test_who_was_away_when_it_was_removed_is_told(simulated: SimulatedCluster) -> None:
    run = started(simulated, "partition replica-1|replica-0,replica-2,client-0 0.25-3")
    run.insert("replica-2", "remove", [("replica-1",)])
    run.at(SECOND, append, run, 1)
    run.run(4 * SECOND)
    assert run.rows("replica-1", "members") == [("replica-0",), ("replica-2",)]
    assert run.rows("replica-1", "leading") == run.rows("replica-1", "voting") == []
    before = run.messages
    run.run(5 * SECOND)
    assert run.messages - before <= 10 * 3 * 3  # at most a message to each other node at each beat


def test_a_new_version_begins_when_all_replicas_offer_it(simulated: SimulatedCluster) -> None:
    run = started(simulated)
    usual = messages_in_a_second(run)
    for others, version in ((REPLICAS[:2], ""), (REPLICAS[2:], "new")):
        for replica in others:
            run.insert(replica, "offers", [("new",)])
        run.run(run.now + SECOND)
        assert [run.rows(replica, "running") for replica in REPLICAS] == [[(0, version)]] * 3
    assert messages_in_a_second(run) < 1.2 * usual  # nobody offers what all run


def test_a_replica_applies_nothing_until_it_knows_its_version() -> None:
    """A new replica does not even know the version of the first command."""
    turns = ((0, (("client-0", 1, 1, "append", "k", "a", ""),)),)
    state = {"applied": [(1,)], "current": [(1, 1)], "floor": [(1,)]}
    old, new = one_replica("replica-0", state), one_replica("replica-1", {**state, **UNKNOWN})
    for node, replica in (("replica-0", old), ("replica-1", new)):
        replica.insert("entry", [(node, 1, (1, turns))])
        replica.tick()
    old.insert("runs", [("",)])
    for replica in (old, new):
        while replica.tick().again:
            pass
        assert replica.contents("applied") == [(1,)]
    at_rest(old, "detector.beat", (1,))
    assert old.contents("applied") == [(2,)]


@pytest.mark.slow
@pytest.mark.parametrize("made", [moving, replacing, upgrading, renewing])
def test_replicas_change_under_all_faults(made: Callable[[SimulatedCluster], Campaign]) -> None:
    seeds = telling_seeds(*(bug for campaign, bug in BUGS_OF_CHANGES if campaign is made))
    seeds += [490830201, 741949712, 1554871613, 1677195020]
    made(world(f"multipaxos:{WORLDS[made]}")).holds(seeds)


@pytest.mark.campaign
@pytest.mark.parametrize(("made", "bug"), BUGS_OF_CHANGES, ids=["several", "amnesia", "versions"])
def test_a_planted_bug_of_changes_is_found(
    made: Callable[[SimulatedCluster], Campaign], bug: Bug, tmp_path: Path
) -> None:
    assert found(made(planted(bug, f"multipaxos:{WORLDS[made]}", tmp_path)), bug) is not None


@pytest.mark.slow
@pytest.mark.sample("a decision taken for an older vote")
@pytest.mark.parametrize("bug", BUGS, ids=lambda bug: bug.name)
def test_a_planted_bug_is_found(bug: Bug, tmp_path: Path) -> None:
    assert found(campaign(planted(bug, "multipaxos:cluster", tmp_path)), bug) is not None


@pytest.mark.campaign
@pytest.mark.parametrize("bug", READING_BUGS, ids=lambda bug: bug.name)
def test_a_planted_bug_of_reads_is_found(bug: Bug, tmp_path: Path) -> None:
    assert found(reading(planted(bug, "multipaxos:cluster", tmp_path)), bug) is not None


@pytest.mark.campaign
@pytest.mark.parametrize("made", [campaign, reading, moving, replacing, upgrading, renewing])
def test_many_seeds(made: Callable[[SimulatedCluster], Campaign], many_seeds: range) -> None:
    made(world(f"multipaxos:{WORLDS[made]}")).holds(many_seeds)


@pytest.mark.campaign
def test_on_processes(tmp_path: Path) -> None:
    """The leader is killed between commands. Every replica has each word exactly once."""

    async def session() -> None:
        async with launch(TARGET, data=tmp_path, restart="on-failure") as cluster:
            async with cluster.connect("client-0") as client:
                answers = client.watch("answer")
                for number in range(1, 31):
                    if number == 10:
                        cluster.kill("replica-0")
                    await client.insert("invoke", [(1, number, "append", "k", f"{number} ", "")])
                    assert (await answers.take(1))[0][:3] == (1, number, True)
            words = "".join(f"{number} " for number in range(1, 31))
            await cluster.wait_for("running", *REPLICAS)
            for node in REPLICAS:
                async with cluster.connect(node) as replica:
                    for _ in range(100):
                        if await replica.contents("store") == [("k", words)]:
                            break
                        await asyncio.sleep(0.1)
                    assert await replica.contents("store") == [("k", words)]

    asyncio.run(asyncio.wait_for(session(), 90))
