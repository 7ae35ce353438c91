"""Replicas join and leave, and the next leader is one that has failed less often."""

from typing import Any

import pytest

from bloomish import input, variables
from bloomish.programs.log.membership import PATIENCE, Epochs
from bloomish.programs.multipaxos import Client, Replica
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, load_cluster
from tests.programs.scripted import Scripted
from tests.programs.test_multipaxos import REPLICAS, TARGET, append, started
from tests.programs.test_multipaxos_scripts import (
    CLIENT,
    FIVE,
    LOW,
    MEMBERS,
    NO_VOTE,
    ROSTERS,
    A,
    B,
    C,
    E,
    batch,
    call,
    change,
    elected,
    having,
    proposed,
    replica,
    vote_for,
)

(what,) = variables("what")


@pytest.fixture(scope="module")
def simulated() -> SimulatedCluster:
    return load_cluster(TARGET)


def test_the_first_epoch_has_the_version_with_which_the_replicas_start() -> None:
    founder = replica(runs="one")
    founder.restart(runs="two")
    assert founder.rows("roll") == [((1, MEMBERS, "one"),)]


def votes(node: Scripted, epoch: int) -> bool:
    return bool(node.hears("accept", ((epoch, 1, C), C, epoch, batch("a")))["voted"])


def take_image(node: Scripted, slot: int, members: Any) -> None:
    """Let a replica learn that an epoch begins with this slot."""
    reached = (1, slot, 1, (slot, members, ""))
    node.hears("offer", (C, reached, 1))
    node.hears("piece", (reached, 0, 0, ("",), ""))


def test_a_replica_with_a_new_disk_votes_once_this_disk_is_added() -> None:
    """It may have voted with its old disk in each earlier epoch. Crashes change nothing."""
    node = replica(new_disk="new")
    assert node.restart() == node.beat() == {}
    assert not votes(node, 1) and node.keeps("roll") == []
    take_image(node, 2, MEMBERS)
    assert not votes(node, 2)
    assert node.beat() == {} and node.repeats() == {}
    take_image(node, 3, (MEMBERS[0], (B, "new")))
    node.write()
    node.restart(new_disk="not an empty one")
    assert votes(node, 3)


def test_a_replica_without_a_vote_does_not_lead() -> None:
    """It would count itself, and decide commands with one real vote."""
    node = replica(new_disk="new")
    take_image(node, 2, MEMBERS)
    assert not node.beat(times=20)["prepare"] and node.keeps("campaign", "leading") == []


def test_a_replica_that_was_removed_has_no_vote_after_a_crash() -> None:
    node = having(change(MEMBERS[2:]))
    node.write()
    node.restart()
    assert not votes(node, 1) and not votes(node, 2)


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize(("size", "needed"), [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3)])
def test_a_majority_is_more_than_half(size: int, needed: int) -> None:
    leader = Scripted(Replica, A, {**ROSTERS, "replica": FIVE[:size]})
    for other in FIVE[1:needed]:
        assert leader.keeps("ready") == []
        leader.hears("promise", (LOW, other, (NO_VOTE,)))
    assert leader.keeps("ready") == ["ready"]


def test_wishes_go_to_the_leader_one_at_a_time_until_they_are_true() -> None:
    """A replica with another disk leaves before it joins. New replicas come first."""
    node = replica().gets("remove", (C,))
    join, leave = (A, (True, E, "new")), (A, (False, C, ""))
    assert node.hears("add", (E, "new")) == {"wished": [(*join, 1)]}
    steps = (MEMBERS[:4], (*MEMBERS[:4], (E, "new")), (*MEMBERS[:2], MEMBERS[3], (E, "new")))
    for slot, (members, wished) in enumerate(
        zip(steps, ([(*join, 2)], [(*leave, 3)], []), strict=True), 1
    ):
        node.hears("entry", (slot, change(members)))
        assert node.repeats()["wished"] == wished


@pytest.mark.parametrize(
    ("wishes", "slots"),
    [
        ([(True, E, "")], {}),
        ([(False, "spare-0", "")], {}),
        ([(True, E, "new")], {1: change(MEMBERS[:4])}),
        ([(False, E, ""), (True, "spare-0", "x")], {1: change((*MEMBERS, ("spare-0", "x")))}),
    ],
)
def test_a_leader_takes_one_step_towards_a_wish(wishes: list[Any], slots: dict[int, Any]) -> None:
    assert proposed(elected().hears("wished", *[(wish, 1) for wish in wishes])) == slots


def test_a_late_wish_does_not_bring_back_a_replica_that_was_removed() -> None:
    leader = elected().gets("wished", ((False, E, ""), 1))
    vote_for(leader, 1)
    leader.hears("promise", *[((2, 1, A), one, (NO_VOTE,)) for one in FIVE[1:3]])
    assert proposed(leader.hears("wished", ((True, E, ""), 1))) == {}
    assert {row[-1] for row in leader.hears("wished", ((True, E, ""), 2))["accept"]} == {
        change(MEMBERS)
    }


def test_a_snapshot_ends_the_wishes_that_it_may_have_passed_over() -> None:
    node = replica().gets("add", ("spare-0", "new"))
    take_image(node, 5, MEMBERS)
    assert node.repeats()["wished"] == []


def test_a_new_member_with_a_later_version_votes_before_it_has_the_state() -> None:
    """A single replica that has added it cannot switch to that version without its vote."""
    node = replica(new_disk="new", runs="two")
    node.hears("offer", (C, (1, 2, 1, (2, ((C, ""), (B, "new")), "one")), 1))
    assert votes(node, 2)
    node.write()
    node.restart(runs="one")
    node.hears("entry", (1, batch("a")))
    assert node.rows("current") == [(1, 1)] and not node.beat(times=20)["prepare"]


def test_the_last_replica_stays() -> None:
    alone = Scripted(Replica, A, {**ROSTERS, "replica": (A,)})
    alone.hears("remove", (A,))
    assert alone.rows("roll") == [((1, MEMBERS[:1], ""),)]


def test_a_client_learns_who_the_replicas_are_and_which_of_them_has_failed() -> None:
    leader, members = elected(), (*MEMBERS, ("a-spare", ""))
    assert leader.repeats()["called"] == []
    leader.hears("add", ("a-spare", ""))
    assert vote_for(leader, 1)["called"] == [(CLIENT, (2, members, ""))]
    client = Scripted(Client, CLIENT, ROSTERS)
    client.hears("invoke", call("a")[1:])
    for news, row, to in (
        ("called", ((2, members, ""),), "a-spare"),
        ("failed", ("a-spare", 1), A),
        ("called", ((3, members[1:], ""),), B),
    ):
        assert [request[0] for request in client.hears(news, row)["request"]] == [to]


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("gone", ["dead", "removed"])
def test_somebody_leads_although_all_have_failed(simulated: SimulatedCluster, gone: str) -> None:
    """Only a replica that is gone has never failed."""
    run = started(simulated, "crash replica-2 0.5" if gone == "dead" else "")
    if gone == "removed":
        run.insert("replica-0", "remove", [("replica-2",)])
    run.run(2 * SECOND)
    for node in REPLICAS[:2]:
        run.insert(node, "failed", [(node, other, 1) for other in REPLICAS[:2]])
    run.run(3 * SECOND)
    append(run, 1)
    run.run(4 * SECOND)
    assert len(run.outputs("client-0", "answer")) == 1


class Waiting(Epochs):
    """A leader that waits for what the test says."""

    wait = input(what=int)
    Epochs.awaited(what) <= wait(what)


def test_only_who_waits_for_long_without_a_break_has_failed() -> None:
    leader = Scripted(Waiting, A, ROSTERS)

    def failures(beats: int, what: list[Any]) -> int:
        for _ in range(beats):
            leader.gets("wait", *what).beat()
        return dict(leader.rows("failures"))[A]

    assert failures(PATIENCE - 1, [(7,)]) == 0
    assert failures(1, []) == 0
    assert failures(PATIENCE - 1, [(7,)]) == 0
    assert failures(2, [(7,)]) == 1
