"""A node goes on while a slow disk syncs, and tells nobody what the disk lacks."""

import asyncio
import errno
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from threading import Semaphore, Timer

import pytest
import uvloop

from bloomish.runtime.network.framing import MessageKind, pack, unpack_message
from bloomish.runtime.node.node import Node
from bloomish.runtime.node.step import commit_pipeline
from bloomish.runtime.store import background_sync, store
from bloomish.runtime.store.store import Store
from tests.runtime.node.clients.test_requests import Caller, started, ticks
from tests.runtime.node.desk import Desk
from tests.runtime.node.step.test_disk_first import (
    Stock,
    Voter,
    after_a_crash,
    arrive,
    let_hear,
    on_disk,
)
from tests.runtime.node.support import async_test
from tests.waiting import until

pytestmark = pytest.mark.usefixtures("quiet_log", "unhurried")


class Disk:
    """Finishes a sync of the other thread only when it is told to."""

    def __init__(self) -> None:
        self.may, self.fault = Semaphore(0), 0

    def fdatasync(self, file: int) -> None:
        self.may.acquire()
        if self.fault:
            raise OSError(self.fault, "")

    async def finish(self, node: Node) -> None:
        """Let one sync end, and wait until the node knows it."""
        before = node.counters.commits
        self.may.release()

        async def knows() -> bool:
            return node.counters.commits > before or node.stopped is not None

        await until(knows)


@pytest.fixture
def disk(monkeypatch: pytest.MonkeyPatch) -> Iterator[Disk]:
    disk = Disk()
    monkeypatch.setattr(background_sync, "ENGINE", False)
    monkeypatch.setattr(background_sync, "sync_data", disk.fdatasync)
    monkeypatch.setattr(Store, "is_slow", True)
    monkeypatch.setattr("bloomish.runtime.node.step.commit_schedule.COMMIT_DELAY", 60)
    monkeypatch.setattr(commit_pipeline, "AHEAD", 1e6)
    yield disk
    disk.may.release(100)


async def ask_for_vote(node: Node, ballot: int) -> None:
    arrive(node, pack([MessageKind.ROWS, "y-0", {"Voter.ask": [["x-0", "y-0", ballot]]}]))
    await ticks()


@async_test
async def test_ticks_go_on_and_each_vote_waits_for_its_own_sync(tmp_path: Path, disk: Disk) -> None:
    node, heard = started(Voter, tmp_path), []
    let_hear(lambda body: heard.append(unpack_message(body)[2]["Voter.vote"][0][1]), node)
    for ballot in (1, 2, 3):
        await ask_for_vote(node, ballot)
    assert (len(node.evaluator.contents("voted")), heard) == (3, [])
    await disk.finish(node)
    assert heard == [1]
    await ask_for_vote(node, 4)
    await disk.finish(node)
    assert heard == [1, 2, 3]
    disk.may.release()
    await node.close()
    assert heard == [1, 2, 3, 4] and len(on_disk(Voter, tmp_path)["voted"]) == 4


@async_test
async def test_a_node_does_not_run_far_ahead_of_its_disk(
    tmp_path: Path, disk: Disk, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(commit_pipeline, "AHEAD", 0.0)
    node, heard = started(Voter, tmp_path), list[bytes]()
    let_hear(heard.append, node)
    await ask_for_vote(node, 1)
    Timer(0.05, disk.may.release).start()
    await ask_for_vote(node, 2)
    assert len(heard) == 1
    disk.may.release()
    await node.close()


@async_test
async def test_messages_of_durable_channels_wait(tmp_path: Path, disk: Disk) -> None:
    node, heard = started(Stock, tmp_path), []
    let_hear(lambda body: heard.append(unpack_message(body)[0]), node)
    order = pack([MessageKind.KEPT, "stream", 1, 1, pack({"Stock.order": [["x-0", 7]]})])
    for _ in range(2):
        arrive(node, order)
        await ticks()
        node.loop.resend_to("y-0")
    assert heard == []
    await disk.finish(node)
    assert heard[:3] == [MessageKind.COMMITTED, MessageKind.ROWS, MessageKind.KEPT]
    disk.may.release(10)
    await node.close()


@partial(async_test, runner=uvloop.run)
async def test_answers_wait_and_a_client_that_looks_waits_for_all(
    tmp_path: Path, disk: Disk
) -> None:
    node = started(Desk, tmp_path)
    caller = Caller(node)
    caller.ask(1, "ask", "draw", ("",), False)
    assert await caller.answers() == []
    caller.ask(2, "insert", "bring", (("Dune",),))
    caller.ask(3, "ask", "draw", ("",), False)
    assert await caller.answers() == []
    await disk.finish(node)
    assert [number for number, *_ in await caller.answers()] == [1]
    Timer(0.05, disk.may.release).start()
    caller.ask(4, "contents", "next")
    assert [number for number, *_ in await caller.answers()] == [2, 3, 4]
    await node.close()


@async_test
async def test_nothing_leaves_if_the_sync_fails(tmp_path: Path, disk: Disk) -> None:
    node, heard = started(Voter, tmp_path), list[bytes]()
    let_hear(heard.append, node)
    await ask_for_vote(node, 1)
    disk.fault = errno.ENOSPC
    await disk.finish(node)
    assert node.stopped is not None and "the disk is full" in node.stopped
    await node.close()
    assert heard == []


@async_test
async def test_a_node_finds_out_that_its_disk_is_slow(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """This uses the engine's thread, if there is one."""
    monkeypatch.setattr(store, "SLOW_SYNC", -1.0)
    node, heard = started(Voter, tmp_path / "data"), asyncio.Queue[bytes]()
    let_hear(heard.put_nowait, node)
    for ballot in range(10):
        await ask_for_vote(node, ballot)
        await heard.get()
        assert node.upkeep.store is not None and node.upkeep.store.last_commit == ballot + 1
        assert (node.upkeep.store._syncer is not None) == (ballot >= 5)
    assert len(after_a_crash(Voter, tmp_path / "data")["voted"]) == 10
    await node.close()
