"""Requests that cannot be handled at once, and what may happen meanwhile.  The clock jumps."""

import asyncio
from pathlib import Path

import pytest

from bloomish.runtime.node.step import durable_delivery
from tests.runtime.node.clients.test_requests import Caller, made, started, ticks
from tests.runtime.node.desk import Desk
from tests.runtime.node.failing import Failing
from tests.runtime.node.step.test_disk_first import after_a_crash, arrive
from tests.runtime.node.step.test_failures import Undecided
from tests.runtime.node.step.test_promises import Counting
from tests.runtime.node.step.test_ticks import Queue, insert
from tests.runtime.node.support import first_acknowledgement, in_virtual_time

pytestmark = pytest.mark.usefixtures("quiet_log", "unhurried")


@in_virtual_time
async def test_an_insert_that_waits_on_a_lost_connection_counts_once() -> None:
    """The node reads nothing from that connection, so it does not notice the loss."""
    node = started(Counting)
    peer = Queue(node, "y-0")
    peer.congested = True
    old, new = Caller(node), Caller(node)
    old.ask(1, "resume", "ann", 0)
    old.ask(2, "insert", "say", (("y-0", 7),))
    new.ask(3, "resume", "ann", 0)
    assert await new.answers() == [(3, None, 0)]
    new.ask(2, "insert", "say", (("y-0", 7),))
    peer.congested = False
    node.clients.congestion_changed()
    assert await new.answers() == [(2, None, (0, ()))]
    old.ask(2, "insert", "say", (("y-0", 7),))  # a slow network may deliver it even later
    assert await new.answers() == []
    assert peer.sent == [(0, 7)]
    await node.close()


@in_virtual_time
async def test_an_insert_whose_wait_ends_during_a_tick_is_answered_after_its_own_tick(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The peer has fallen behind, and then goes down.  A row to the node itself reveals this."""
    monkeypatch.setattr(durable_delivery, "BACKLOG", 1)
    folder = tmp_path / "data"
    node = started(Counting, folder)
    peer = Queue(node, "y-0")
    for sent in (1, 2):
        await insert(node, "say", ("y-0", sent))
    caller, noted = Caller(node), list[object]()
    caller.send = lambda body: noted.append(after_a_crash(Counting, folder)["noted"])  # type: ignore[method-assign]
    caller.ask(1, "insert", "note", ((7,),))
    await ticks()
    assert caller.holds
    peer.unreachable = True
    node.evaluator.insert("say", [("x-0", 8)])
    node.loop.schedule_tick()
    await ticks()
    assert noted == [[(7,), (8,)]]
    await node.close()


@in_virtual_time
async def test_a_question_that_is_given_up_before_its_tick_rejects_it_stops_no_node() -> None:
    node = started(Failing)
    caller = Caller(node)
    caller.ask(1, "ask", "ask", ("", 0), False)
    caller.ask(2, "give_up", 1)
    assert await caller.answers() == [(1, "the client has given up", None), (2, None, None)]
    assert (node.stopped, node.counters.rows_rejected) == (None, 1)
    await node.close()


@in_virtual_time
async def test_nonsense_that_comes_before_the_first_tick_ends_only_its_own_connection() -> None:
    node = made(Desk)
    confused, other, errors = Caller(node), Caller(node), list[str]()
    confused.protocol_error = errors.append  # type: ignore[assignment]
    confused.ask(1, "watch", 1, 2, 3)
    other.ask(1, "why_not_ready")
    other.ask(2, "insert", "bring", (("Dune",),))
    assert await other.answers() == [(1, None, "")]
    node.begin()
    assert await other.answers() == [(2, None, (0, ()))]
    assert ["wrong arguments of watch" in error for error in errors] == [True]
    await node.close()


@in_virtual_time
async def test_only_inserts_wait_for_a_slow_peer_and_those_of_lost_clients_are_dropped() -> None:
    """The node has noticed one loss.  The other connection is only closing."""
    node = started(Counting)
    peer = Queue(node, "y-0")
    peer.congested = True
    lost, closing, other = Caller(node), Caller(node), Caller(node)
    lost.ask(1, "insert", "note", ((1,),))
    lost.cut()
    assert not node.administration.status()["pending"]
    closing.ask(1, "insert", "note", ((2,),))
    closing.open = False
    other.ask(1, "why_not_ready")
    assert await other.answers() == [(1, None, "")]
    peer.congested = False
    node.clients.congestion_changed()
    await ticks()
    assert node.evaluator.contents("noted") == []
    await node.close()


@pytest.mark.parametrize("receiver", ["x-0", "y-0"])
@in_virtual_time
async def test_inserts_wait_until_a_receiver_has_acknowledged_enough(
    receiver: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The receiver may be the node itself, which acknowledges with its next commit."""
    monkeypatch.setattr(durable_delivery, "BACKLOG", 0)
    node = started(Counting)
    Queue(node, "y-0")
    caller = Caller(node)
    for number in (1, 2):
        caller.ask(number, "insert", "say", ((receiver, number),))
        await ticks()
    assert [answer[0] for answer in await caller.answers()] == [1] and caller.holds
    if receiver == "y-0":
        arrive(node, first_acknowledgement(node))
    await asyncio.sleep(0.05)
    assert [answer[0] for answer in await caller.answers()] == [2]
    await node.close()


@in_virtual_time
async def test_a_tick_that_no_client_has_caused_answers_those_who_wait_for_a_decision() -> None:
    node = started(Undecided)
    await insert(node, "send", (2,))
    gone, waiting = Caller(node), Caller(node)
    for caller in (gone, waiting):
        caller.ask(1, "decided")
    gone.cut()
    assert await waiting.answers() == []
    node.evaluator.insert("accept", [(2,)])
    node.loop.schedule_tick()
    assert (await waiting.answers(), gone.got) == ([(1, None, None)], [])
    await node.close()
