"""Requests that cannot be handled at once, and what may happen meanwhile.  The clock jumps."""

from __future__ import annotations

from pathlib import Path

import pytest

from bloomish.runtime.node import durable_delivery
from tests.runtime.nodes.desk import Desk
from tests.runtime.nodes.failing import Failing
from tests.runtime.nodes.support import in_virtual_time
from tests.runtime.nodes.test_disk_first import after_a_crash
from tests.runtime.nodes.test_promises import Counting
from tests.runtime.nodes.test_requests import Caller, made, started, ticks
from tests.runtime.nodes.test_ticks import Queue, insert

pytestmark = pytest.mark.usefixtures("quiet_log")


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
    node.congestion_changed()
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
    node.wake()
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
