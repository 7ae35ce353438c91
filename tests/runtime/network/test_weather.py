"""Faults on real processes: each one is logged and counted.

None of them stops another node, or loses another node's rows.
"""

import signal

import pytest

from bloomish import launch
from bloomish.runtime.client.client import RequestFailed
from bloomish.runtime.operate.cluster.cluster import RunningCluster
from tests.runtime.node.support import WEATHER, Peer, async_test, counted, counter
from tests.waiting import until


async def another_peers_rows_arrive(cluster: RunningCluster, first: int = 1) -> None:
    """Check that rows of sender-0 still arrive."""
    async with cluster.connect("receiver-0") as receiver, cluster.connect("sender-0") as sender:
        heard = await receiver.watch("heard")
        await sender.insert("say", [("receiver-0", n, "fine") for n in range(first, first + 50)])
        wanted = {("sender-0", n, "fine") for n in range(first, first + 50)}
        while wanted:  # rows of earlier calls may still arrive
            wanted -= set(await heard.take(1))


@pytest.mark.slow
@async_test
async def test_a_peer_that_is_killed_and_restarted() -> None:
    async with launch(WEATHER, coordinate=False) as cluster:
        await another_peers_rows_arrive(cluster)
        cluster.kill("receiver-0")
        await cluster.wait_for("dead", "receiver-0")
        assert cluster.deaths == ["receiver-0: its process was killed by SIGKILL"]
        async with cluster.connect("sender-0") as sender:
            # The sender keeps the rows in its queue, and other nodes go on.
            await sender.insert("say", [("receiver-0", 500, "later")])
            back = await sender.watch("back")
            async with cluster.connect("sender-1") as other:
                await other.insert("say", [("sender-0", 1, "over here")])
            assert await back.take(1) == [("sender-1", 1)]
            await cluster.restart("receiver-0")
            await cluster.wait_for("running", "receiver-0")
            async with cluster.connect("receiver-0") as receiver:

                async def kept() -> bool:
                    return (500, "later") in await receiver.contents("kept")

                await until(kept)
        assert await counter(cluster, "sender-0", "rows_lost") == 0
        cluster.kill("sender-0")
        await cluster.wait_for("dead", "sender-0")
        await cluster.restart("sender-0")
        await cluster.wait_for("running", "sender-0")
        await another_peers_rows_arrive(cluster, first=600)  # it numbers them from 1 again


@pytest.mark.slow
@async_test
async def test_a_peer_that_dies_while_much_is_under_way(capfd: pytest.CaptureFixture[str]) -> None:
    """Its last rows are accepted.  The node logs nothing about answers that cannot be sent."""
    async with launch(WEATHER, coordinate=False) as cluster:
        for incarnation in range(99, 102):
            peer = await Peer.as_node(cluster, "sender-1", "receiver-0", incarnation)
            cluster.kill("receiver-0", signal.SIGSTOP)
            try:
                for number in range(1_000):
                    peer.rows("sender-1", note=[["receiver-0", "sender-1", number, "x"]])
                await peer.writer.drain()
                peer.writer.transport.abort()
            finally:
                cluster.kill("receiver-0", signal.SIGCONT)
            await another_peers_rows_arrive(cluster, first=100_000 * incarnation)
        assert await counter(cluster, "receiver-0", "rows_in") > 3 * 50
    log = capfd.readouterr().err
    assert "socket.send()" not in log and "never retrieved" not in log


@pytest.mark.slow
@async_test
async def test_a_half_open_connection(capfd: pytest.CaptureFixture[str]) -> None:
    """A suspended process holds its connections and answers nothing."""
    async with launch(
        WEATHER, coordinate=False, limits={"keepalive": 0.2, "handshake": 3.0}
    ) as cluster:
        await another_peers_rows_arrive(cluster)
        cluster.kill("receiver-0", signal.SIGSTOP)
        try:
            await counted(cluster, "sender-0", "peers_disconnected")
            async with cluster.connect("sender-0") as sender:
                await sender.insert("say", [("receiver-0", 900, "after the sleep")])
        finally:
            cluster.kill("receiver-0", signal.SIGCONT)
        async with cluster.connect("receiver-0") as receiver:

            async def kept() -> bool:
                return (900, "after the sleep") in await receiver.contents("kept")

            await until(kept)
    assert "receiver-0 does not answer: disconnected" in capfd.readouterr().err


@pytest.mark.slow
@async_test
async def test_a_full_disk_for_the_trace(capfd: pytest.CaptureFixture[str]) -> None:
    async with launch(WEATHER, coordinate=False, trace="/dev/full") as cluster:
        await another_peers_rows_arrive(cluster)
        assert await counter(cluster, "receiver-0", "trace_records_lost") > 0
    log = capfd.readouterr().err
    assert log.count("ERROR receiver-0: cannot write the trace /dev/full") == 1


@pytest.mark.slow
@async_test
async def test_one_who_watches_and_does_not_take_is_told_by_his_own_side() -> None:
    async with launch(WEATHER, coordinate=False) as cluster:
        async with cluster.connect("receiver-0") as receiver, cluster.connect("sender-0") as sender:
            lazy = receiver.watch("heard", limit=10)
            other = await receiver.watch("heard")
            await sender.insert("say", [("receiver-0", n, "fine") for n in range(20)])
            await other.take(20)
            with pytest.raises(RequestFailed, match="nobody took its rows"):
                await lazy.take(21)
