"""Questions and their answers, while connections break and nodes are killed."""

import asyncio
import signal
from pathlib import Path

import pytest

from bloomish import ChangesMissed, launch
from bloomish.runtime.client.client import OutcomeUnknown, RemoteNode, RequestFailed
from tests.runtime.node.support import HERE, async_test, until_started

DESK = str(HERE / "desk.py")


def cut(node: RemoteNode) -> None:
    """Let the client's connection fail, as a broken network does."""
    connection = node._session._connection
    assert connection is not None
    connection.transport.abort()


@async_test
async def test_a_question_gets_the_answer_with_its_request() -> None:
    async with launch(DESK, coordinate=False) as cluster, cluster.connect("desk-0") as node:
        answer = await node.ask("draw")
        assert (answer, answer.number, answer.collection) == ((1,), 1, "drawn")
        assert (await node.ask("borrow", title="Dune")).title == "Dune"
        with pytest.raises(AttributeError, match="no column 'page'"):
            _ = answer.page
        with pytest.raises(RequestFailed, match="borrow takes title"):
            await node.ask("borrow")
        with pytest.raises(RequestFailed, match=r"no input .* has: draw, borrow$"):
            await node.ask("bring", "Dune")


@async_test
async def test_each_question_counts_once_while_connections_break() -> None:
    async with launch(DESK, coordinate=False) as cluster, cluster.connect("desk-0") as node:
        numbers: list[int] = []

        async def draw() -> None:
            for _ in range(50):
                numbers.append((await node.ask("draw")).number)

        drawing = [asyncio.ensure_future(draw()) for _ in range(8)]
        for _ in range(10):
            before = len(numbers)
            cut(node)
            while len(numbers) < min(before + 30, 400):
                await asyncio.sleep(0.001)
        await asyncio.gather(*drawing)
        assert sorted(numbers) == list(range(1, 401))


@async_test
async def test_inserts_count_once_and_a_view_is_complete_after_a_break() -> None:
    async with launch(DESK, coordinate=False) as cluster, cluster.connect("desk-0") as node:
        borrowed = await node.changes("borrowed")
        await node.ask("borrow", "Dune")
        (change,) = await borrowed.take(1)
        bringing = asyncio.ensure_future(node.insert("bring", [("Dune",)]))
        await asyncio.sleep(0)
        cut(node)
        await bringing
        (gone,) = await borrowed.take(1)
        assert (gone.row, gone.added) == (change.row, False)


@pytest.mark.slow
@async_test
async def test_after_a_restart_the_outcome_is_unknown_unless_a_question_can_be_repeated(
    tmp_path: Path,
) -> None:
    async with launch(DESK, coordinate=False, data=tmp_path, restart="on-failure") as cluster:
        async with cluster.connect("desk-0") as first, cluster.connect("desk-0") as second:
            await first.ask("borrow", "Dune")
            once = asyncio.ensure_future(second.ask("borrow", "Dune"))
            again = asyncio.ensure_future(second.ask("borrow", "Dune", repeatable=True))
            await second.status()
            cluster.kill("desk-0")
            with pytest.raises(OutcomeUnknown, match="restarted; nobody knows whether"):
                await once
            await until_started(cluster, "desk-0", 2)
            assert not again.done()
            again.cancel()
            await first.insert("bring", [("Dune",)])
            assert (await first.ask("borrow", "Dune")).title == "Dune"


@pytest.mark.slow
@async_test
async def test_an_answer_that_a_view_still_has_is_found_after_a_restart(tmp_path: Path) -> None:
    async with launch(DESK, coordinate=False, data=tmp_path, restart="on-failure") as cluster:
        async with cluster.connect("desk-0") as node, cluster.connect("desk-0") as watcher:
            borrowed = await watcher.watch("borrowed")
            connection = node._session._connection
            assert connection is not None
            connection.transport.pause_reading()  # the answer is on its way
            asking = asyncio.ensure_future(node.ask("borrow", "Dune", repeatable=True))
            await borrowed.take(1)
            cluster.kill("desk-0")
            connection.transport.abort()
            assert (await asking).title == "Dune"


@pytest.mark.slow
@async_test
async def test_a_watch_goes_on_after_a_restart(tmp_path: Path) -> None:
    async with launch(DESK, coordinate=False, data=tmp_path, restart="on-failure") as cluster:
        async with cluster.connect("desk-0") as node:
            drawn = await node.watch("drawn")
            first = await node.ask("draw")
            cluster.kill("desk-0")
            second = await node.ask("draw", repeatable=True)
            assert (await anext(drawn))[1] == first.number == 1
            with pytest.raises(ChangesMissed, match="the watch of drawn may have missed events"):
                await anext(drawn)
            assert (await anext(drawn))[1] == second.number == 2


@pytest.mark.slow
@async_test
async def test_who_gives_up_leaves_nothing_behind() -> None:
    async with launch(DESK, coordinate=False) as cluster, cluster.connect("desk-0") as node:
        await node.ask("borrow", "Dune")
        with pytest.raises(OutcomeUnknown, match="borrow: no answer within 0.05 s.*\n  help: "):
            await node.ask("borrow", "Dune", timeout=0.05)
        await node.status()
        assert not node._session._requests
        cluster.kill("desk-0", signal.SIGSTOP)
        with pytest.raises(OutcomeUnknown, match="because the node itself does not answer; nobody"):
            await node.ask("draw", timeout=1.0)
