"""Versions of a program: all replicas of a log change to a new one at the same slot."""

from tests.programs.scripted import Scripted
from tests.programs.test_multipaxos_scripts import (
    FIVE,
    MEMBERS,
    A,
    B,
    C,
    E,
    batch,
    change,
    elected,
    having,
    proposed,
    replica,
    value,
)


def offer(leader: Scripted, version: str, *replicas: str) -> Scripted:
    leader.hears("offering", *[(one, version) for one in replicas])
    return leader


def test_a_leader_proposes_a_version_when_all_members_offer_it() -> None:
    leader = offer(elected(), "new", *FIVE[1:4], "spare-0")
    assert proposed(leader.beat()) == {}
    leader.hears("offers", ("new",))
    assert proposed(offer(leader, "another", E).beat()) == {}
    assert proposed(offer(leader, "new", E).beat()) == {1: change(MEMBERS, "new")}


def test_the_version_in_use_is_not_proposed_again() -> None:
    leader = offer(elected(), "", *FIVE[1:])
    leader.hears("offers", ("",))
    assert proposed(leader.beat()) == {}


def test_a_change_of_the_replicas_comes_before_a_new_version() -> None:
    leader = offer(elected(), "new", *FIVE[1:])
    leader.hears("offers", ("new",))
    assert proposed(leader.gets("wished", ((False, E, ""), 1)).beat()) == {1: change(MEMBERS[:4])}


def test_a_replica_offers_its_newest_version_to_who_is_alive_until_it_is_in_use() -> None:
    node = replica(runs="", offers="one")
    node.restart(runs="", offers="two")
    node.restart()
    assert node.hears("detector.heartbeat", ("spare-0",)) == {"offering": [("spare-0", B, "two")]}
    node.hears("entry", (1, change(MEMBERS, "two")))
    assert node.hears("detector.heartbeat", (A,)) == {}


def test_a_replica_can_run_what_it_has_offered_until_it_runs_something_newer() -> None:
    node = replica()
    for runs, offers, able in (
        ("", "one", {"one"}),
        ("", "two", {"one", "two"}),
        ("one", "three", {"three"}),
        ("one", "four", {"three", "four"}),
        ("four", "four", {"four"}),
    ):
        node.restart(runs=runs, offers=offers)
        assert {version for (version,) in node.rows("able")} == able


def test_commands_behind_a_change_wait_for_the_new_version() -> None:
    """Meanwhile, the replica gives no image, and asks for one that the new version has made."""
    node = having(batch("a"))
    assert node.beat()["switch"] == []
    assert node.hears("entry", (2, change(MEMBERS, "new")))["switch"] == []
    node.hears("entry", (3, batch("b")))
    assert node.beat()["switch"] == [("new",)]
    assert value(node) == "a"
    assert node.hears("fetch", (C, 0)) == {}
    assert node.hears("progress", (C, 3), (E, 4)) == {"fetch": [(E, B, 0)]}
    node.write()
    node.restart(runs="new")
    assert node.beat()["switch"] == []
    assert value(node) == "ab"
