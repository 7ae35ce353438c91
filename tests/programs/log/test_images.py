"""Images of a replica's state: who gives them, who takes them, and when nobody should."""

from typing import Any

import pytest

from bloomish.programs.log.snapshots import BLOCK, PATIENCE
from bloomish.runtime.evaluate.evaluator import Evaluator, Row
from tests.programs.scripted import Scripted
from tests.programs.test_multipaxos import FIRST_EPOCH, at_rest, one_replica
from tests.programs.test_multipaxos_scripts import (
    FIVE,
    HIGH,
    MEMBERS,
    A,
    B,
    C,
    D,
    E,
    after_five_slots,
    batch,
    deleted_below,
    elected,
    having,
    promised,
    replica,
    request,
    value,
)

ROLL = FIRST_EPOCH["roll"][0][0]
IMAGE, OTHER = (20, 9, 18, ROLL), (30, 12, 28, ROLL)
AHEAD: dict[str, list[Any]] = {"floor": [(7,)], "applied": [(20,)], "current": [(9, 18)]}


def sent(replica: Evaluator, channel: str) -> list[Row]:
    """Take a tick, and return the rows that leave on a channel."""
    replica.tick()
    return [row for _, wire, row in replica.sends() if wire.endswith(f".{channel}")]


def asked() -> Evaluator:
    """Return a replica that has made an image of an empty state for another one."""
    giver = one_replica("replica-0", AHEAD)
    giver.insert("fetch", [("replica-0", "replica-1", 1)])
    giver.tick()
    return giver


@pytest.mark.slow
def test_an_empty_state_has_an_image_too() -> None:
    assert sent(asked(), "offer") == [("replica-1", "replica-0", IMAGE, 1)]


def test_a_block_comes_from_the_image_that_was_asked_for() -> None:
    giver = asked()
    giver.tick()
    giver.sends()
    for image, blocks in ((OTHER, 0), (IMAGE, 1)):
        giver.insert("more", [("replica-0", "replica-1", image, 0)])
        assert len(sent(giver, "piece")) == blocks


def test_an_image_is_deleted_once_the_log_goes_on_without_it() -> None:
    giver = asked()
    at_rest(giver, "entry", *(("replica-0", slot, (0, ())) for slot in range(9, 14)))
    assert giver.contents("giving") != []
    for beat in range(1, 4):
        ahead = [("replica-0", f"replica-{other}", 14) for other in (1, 2)]
        at_rest(giver, "progress", *ahead)
        at_rest(giver, "detector.beat", (beat,))
    assert giver.contents("giving") == giver.contents("kept") == []


def test_a_replica_takes_one_image_at_a_time_and_only_of_its_own_version() -> None:
    taker = one_replica("replica-1", {"running": [(0, "")]})
    newer = (20, 9, 18, (1, ROLL[1], "v2"))
    taker.insert("offer", [("replica-1", "replica-0", newer, 1)])
    tick = taker.tick()
    assert tick.events["switch"] == [("v2",)]
    at_rest(taker, "offer", ("replica-1", "replica-0", IMAGE, 2))
    at_rest(taker, "piece", ("replica-1", OTHER, 0, 0, ("store", "k", "v"), ""))
    assert taker.contents("taking") == [(0, "replica-0", IMAGE, 2)]
    assert taker.contents("taken") == []
    taker.insert("offer", [("replica-1", "replica-2", IMAGE, 2)])
    assert "switch" not in taker.tick().events


def test_a_long_image_may_take_its_time() -> None:
    """Two blocks come within the patience for one each, and just when the timer fires."""
    behind = {"running": [(0, "")], "applied": [(1,)], "current": [(1, 1)]}
    taker = one_replica("replica-1", behind)
    at_rest(taker, "offer", ("replica-1", "replica-0", IMAGE, 2 * BLOCK))
    for block in range(2):
        for beat in range(1, PATIENCE):
            at_rest(taker, "detector.beat", (beat,))
        rows = range(block * BLOCK, block * BLOCK + BLOCK)
        taker.insert("detector.beat", [(PATIENCE,)])
        at_rest(
            taker, "piece",
            *(("replica-1", IMAGE, block, n, ("store", f"{n}", "v"), "") for n in rows),
        )  # fmt: skip
    assert len(taker.contents("store")) == 2 * BLOCK
    assert taker.contents("taking") == taker.contents("idle") == []


# ------------------------------------------------------------------ among five replicas

REACHED = (3, 2, 3, (1, MEMBERS, ""))
"""How far a replica is after one slot with two turns."""


@pytest.mark.slow
def test_an_image_replaces_the_state_and_the_votes_below_it() -> None:
    """The taker has a row that the giver lacks, and a decision that may be void."""
    giver, taker = having(batch("a", "b"), name=C), having(batch("a"), name=B)
    taker.hears("entry", (3, batch("z")))
    said = giver.hears("fetch", (B, 0))
    ((_, _, reached, rows),) = said["offer"]
    assert (reached, rows) == (REACHED, 4)
    assert giver.hears("fetch", (D, 0)) == {"offer": [(D, C, REACHED, 4)]}
    assert taker.hears("offer", (C, reached, rows))["more"] == [(C, B, REACHED, 0)]
    giver.beat(FIVE)
    *early, last = (row[1:] for row in giver.hears("more", (B, reached, 0))["piece"])
    assert taker.hears("piece", *early) == {} and value(taker) == "a"
    taker.gets("piece", last).tick().beat(FIVE)  # in the tick that installs it
    assert taker.keeps("taking", "place", "taken", "idle") == []
    taker.write()
    taker.restart()
    assert (value(taker), taker.rows("sessions")) == ("ab", giver.rows("sessions"))
    assert promised(taker.hears("prepare", (HIGH, C, 1))) == {}
    taker.hears("entry", (2, batch("c", "b")))
    assert value(taker) == "abc"


@pytest.mark.parametrize(("ticks", "result"), [(0, "Abcd"), (2, "abcd")])
def test_an_image_that_ends_in_a_batch_counts_if_the_taker_is_not_further(
    ticks: int, result: str
) -> None:
    """It ends after the first turn. The taker gets the batch with the last block, or before."""
    taker, reached = replica(), (2, 1, 1, REACHED[3])
    taker.hears("offer", (C, reached, 1))
    taker.gets("entry", (1, batch(*"abcd")))
    for _ in range(ticks):
        taker.tick()
    taker.hears("piece", (reached, 0, 0, ("store", "k", "A"), ""))
    assert value(taker) == result


def test_a_giver_goes_on_with_its_batch() -> None:
    giver = replica().gets("entry", (1, batch("a", "b"))).tick().tick()
    ((_, _, reached, _),) = giver.hears("fetch", (C, 0))["offer"]
    assert (reached[0], value(giver)) == (2, "ab")


def test_rows_that_an_image_lacks_are_gone() -> None:
    taker = having(batch("a"))
    taker.hears("offer", (C, REACHED, 1))
    taker.hears("piece", (REACHED, 0, 0, ("",), ""))
    assert taker.keeps("store", "sessions") == []


def test_an_image_travels_block_by_block() -> None:
    state = {"store": [(f"{number:03}", "v") for number in range(BLOCK + 10)]}
    giver = one_replica("replica-0", {**AHEAD, **state})
    at_rest(giver, "fetch", ("replica-0", "replica-1", 1))
    for block, rows in ((0, BLOCK), (1, 11)):
        giver.insert("more", [("replica-0", "replica-1", IMAGE, block)])
        assert len(sent(giver, "piece")) == rows


def test_a_taker_gives_up_a_silent_giver_and_begins_again() -> None:
    taker = replica()
    needs = [(to, B, 2) for to in FIVE]
    assert taker.hears("offer", (C, REACHED, 2))["needs"] == needs
    taker.hears("piece", (REACHED, 0, 0, ("store", "k", "first"), ""))
    for _ in range(PATIENCE + 1):  # only beats count, however many ticks there are
        assert taker.hears("offer", (D, REACHED, 2)) == {}
    assert taker.beat(FIVE, PATIENCE)["needs"] == needs
    assert taker.repeats()["more"] == [(C, B, REACHED, 0)]
    taker.beat(FIVE)
    assert taker.repeats()["more"] == []
    assert taker.hears("offer", (D, REACHED, 2))["more"] == [(D, B, REACHED, 0)]
    taker.hears("piece", (REACHED, 0, 1, ("",), ""))
    assert value(taker) == ""


@pytest.mark.parametrize(
    ("collection", "row"), [("detector.beat", (1,)), ("piece", (REACHED, 0, 0, ("",), ""))]
)
def test_what_comes_while_a_taker_gives_up_leaves_nothing(collection: str, row: Row) -> None:
    taker = replica()
    taker.hears("offer", (C, REACHED, 1))
    taker.beat(FIVE, PATIENCE)
    taker.gets("detector.beat", (1,)).tick().hears(collection, row)
    assert taker.keeps("taking", "place", "taken", "idle") == []


def test_the_log_is_kept_for_a_taker_until_it_has_been_silent_for_long() -> None:
    node = after_five_slots()
    node.hears("progress", *[(other, 5) for other in FIVE])
    node.hears("needs", ("spare-0", 2))
    for _ in range(2):  # it speaks again at the last moment
        node.beat(FIVE, PATIENCE + 1)
        assert deleted_below(node) == 2
        node.gets("needs", ("spare-0", 2)).beat(FIVE)
    node.beat(FIVE, PATIENCE + 4)
    assert deleted_below(node) == 5


def test_an_image_is_kept_while_the_log_begins_where_it_ends() -> None:
    giver = after_five_slots()
    ((_, _, reached, _),) = giver.hears("fetch", (E, 0))["offer"]
    giver.hears("progress", *[(other, 6) for other in FIVE])
    giver.beat(FIVE, 3)
    assert giver.keeps("log") == []
    assert giver.hears("more", (E, reached, 0))["piece"] != []


def gives_an_image(node: Scripted) -> bool:
    return bool(node.hears("fetch", (E, 0))["offer"])


def test_a_leader_gives_an_image_only_if_no_other_replica_can() -> None:
    leader = elected()
    assert gives_an_image(leader)
    leader.hears("progress", (B, 0))
    assert gives_an_image(leader)
    leader.hears("progress", (B, 1))
    assert not gives_an_image(leader)
    leader.beat((C, D, E), 6)
    assert gives_an_image(leader)
    follower = replica()
    follower.hears("progress", (C, 1))
    assert gives_an_image(follower)


def test_a_leader_that_needs_an_image_lets_another_replica_lead() -> None:
    leader, follower = elected(), replica()
    assert (B, A, 1) in leader.hears("offer", (C, REACHED, 1))["failed"]
    assert request(leader, "a").keys() == {"request"}
    assert follower.hears("offer", (C, REACHED, 1))["failed"] == []
