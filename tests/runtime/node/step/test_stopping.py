"""What a node may still send, take and write after it has stopped.  The clock jumps."""

import asyncio
from pathlib import Path

import pytest

from bloomish import Address, Program, channel, table, variables
from bloomish.runtime.network.framing import MessageKind, pack
from bloomish.runtime.node.node import Node
from bloomish.runtime.store.errors import StoreError
from tests.runtime.node.clients.test_requests import Caller, made, started, ticks
from tests.runtime.node.step.test_disk_first import arrive, let_hear, on_disk
from tests.runtime.node.step.test_ticks import Beating, Busy, Kept, Queue, frame, insert
from tests.runtime.node.support import first_acknowledgement, in_virtual_time

pytestmark = pytest.mark.usefixtures("quiet_log", "unhurried")
number = variables("number")


def fill_disk(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    """Let all further commits of a node fail."""

    def commit() -> None:
        raise StoreError("the disk is full")

    monkeypatch.setattr(node.upkeep.store, "commit", commit)


@in_virtual_time
async def test_a_durable_row_whose_commit_has_failed_never_leaves(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """After a restart, another row gets its number.  The peer would take that for a repetition."""
    node = started(Kept, tmp_path)
    peer = Queue(node, "y-0")
    await insert(node, "know", ("y-0", 1))
    fill_disk(node, monkeypatch)
    await insert(node, "know", ("y-0", 2))
    assert node.stopped
    arrive(node, first_acknowledgement(node))
    node.loop.resend_to("y-0")
    await asyncio.sleep(10)
    await node.close()
    assert peer.sent == [(0, 1)]


class Greeting(Program):
    """Sends on a durable channel in its first tick."""

    greet = channel(to=Address, number=int, durable=True)
    known = table(number=int)

    known <= [(1,)]
    greet("y-0", number) < ~known(number)


@in_virtual_time
async def test_a_node_that_cannot_commit_its_first_tick_sends_nothing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    node = made(Greeting, tmp_path)
    peer = Queue(node, "y-0")
    fill_disk(node, monkeypatch)
    node.begin()
    assert node.stopped
    await asyncio.sleep(10)
    await node.close()
    assert peer.sent == []


@pytest.mark.parametrize(("reason", "told"), [("", "x-0 has been stopped"), ("a fault", "a fault")])
@in_virtual_time
async def test_a_node_that_has_stopped_says_why_and_takes_no_tick(reason: str, told: str) -> None:
    node = started(Busy)
    caller = Caller(node)
    caller.ask(1, "insert", "nothing", ((1,),))
    node.stop(reason)
    arrive(node, frame("Busy.do", (2,)))
    await ticks()
    assert (caller.got, node.core.tick_number) == ([(MessageKind.REFUSED, told, True)], 1)
    await node.close()


@in_virtual_time
async def test_a_node_commits_a_last_time_and_opens_no_connection_to_acknowledge_it(
    tmp_path: Path,
) -> None:
    node = started(Kept, tmp_path)
    heard: list[bytes] = []
    let_hear(heard.append, node)
    arrive(node, pack([MessageKind.KEPT, "stream", 1, 1, pack({"Kept.tell": [("x-0", 7)]})]))
    await ticks()
    await node.close()
    assert (heard, on_disk(Kept, tmp_path)["heard"]) == ([], [(0, 1)])


@in_virtual_time
async def test_a_node_can_stop_before_its_timers_have_started() -> None:
    node = made(Beating)
    await node.close()
    assert node.stopped == ""


@in_virtual_time
async def test_a_node_that_stops_before_its_first_tick_leaves_a_new_disk(tmp_path: Path) -> None:
    """After a commit, its next start would insert no facts, and it would count as a founder."""
    node = made(Kept, tmp_path)
    Caller(node).ask(1, "why_not_ready")
    await node.close()
    assert on_disk(Kept, tmp_path) == {}
