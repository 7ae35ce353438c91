"""Clients survive what production does."""

import asyncio
import logging
import socket
import time
from pathlib import Path

import pytest

from bloomish import LeaseLost, RequestFailed, connect, join
from bloomish.runtime.client import keepalive
from bloomish.runtime.client.output_watch import Watch
from bloomish.runtime.client.state.lease import hold_lease
from bloomish.runtime.network import reachability
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node import listener
from tests.operations.test_commands import Site
from tests.runtime.node.replicas import REPLICAS, free_port
from tests.runtime.node.support import HERE, async_test, in_virtual_time, now
from tests.waiting import until


@pytest.fixture(autouse=True)
def hasty(monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture) -> None:
    monkeypatch.setattr(keepalive, "CHECK", 0.1)
    caplog.set_level("CRITICAL", "bloomish")


def desk(folder: Path) -> join:
    file = folder / "cluster.toml"
    nodes = f'[nodes]\ndesk-0 = "127.0.0.1:{free_port()}"'
    file.write_text(f'program = "{HERE}/desk.py"\ncoordinate = false\n{nodes}')
    return join(file, name="desk-0", data=folder)


@pytest.mark.slow
@async_test
async def test_a_client_of_a_cluster_goes_on_at_another_replica(
    tmp_path, capsys, monkeypatch
) -> None:
    monkeypatch.setattr(keepalive, "CHECK", 100)
    site = Site(tmp_path, capsys)
    async with site.stack:
        await site.start(*REPLICAS)
        client = await site.stack.enter_async_context(connect(site.file, timeout=40))
        for number in (1, 2, 3):
            assert (await client.ask("take", str(number), timeout=40)).number == number
            used = client.address
            await site.stop(used)
            await client.status()
            assert client.address != used
            await site.start(used)
            await site.says("healthy")


@pytest.mark.slow
@async_test
async def test_a_client_leaves_a_replica_that_is_not_ready(tmp_path, capsys) -> None:
    site = Site(tmp_path, capsys)
    async with site.stack:
        await site.start(*REPLICAS)
        client = await site.stack.enter_async_context(connect("replica", cluster=site.file))
        await client.status()
        first = client.address
        node = site.nodes[first]._node
        node.why_not_ready = lambda: "a majority of the replicas is missing"
        node.clients.verbs["contents"] = lambda *_: None
        assert await client.contents("numbers") == [] and client.address != first


@async_test
async def test_a_silent_machine_is_given_up_and_a_busy_one_is_not(tmp_path, monkeypatch) -> None:
    accepting, probes = [True], []

    async def accepts(*place: object) -> bool:
        probes.append(place)
        return accepting[0]

    async def probed() -> bool:
        return len(probes) > 1

    monkeypatch.setattr(keepalive, "accepts_connections", accepts)
    async with desk(tmp_path), connect("desk-0", cluster=tmp_path / "cluster.toml") as client:
        client._session._connection.transport.pause_reading()
        gone = asyncio.ensure_future(client.gone())
        await until(probed)
        assert not gone.done()
        accepting[0] = False
        assert "machine of the node does not answer" in await gone
        assert (await client.ask("draw")).number == 1


@in_virtual_time
async def test_an_attempt_to_connect_ends_soon_after_a_partition(monkeypatch) -> None:
    async def accepts(host: str, port: int, seconds: float) -> bool:
        await asyncio.sleep(0 if now() > 7 else seconds)
        return now() > 7.6

    monkeypatch.setattr(reachability, "accepts_connections", accepts)
    with pytest.raises(ConnectionError):
        await reachability.connect_unless_peer_returns(asyncio.sleep(15), "there", 1)
    assert now() < 8
    assert (
        await reachability.connect_unless_peer_returns(asyncio.sleep(5, "busy"), "there", 1)
        == "busy"
    )


@pytest.mark.slow
@async_test
async def test_many_clients_connect_at_once(tmp_path) -> None:
    async def draw() -> int:
        async with connect(tmp_path / "cluster.toml", timeout=40) as client:
            return len(await client.status())

    async with desk(tmp_path):
        assert all(await asyncio.gather(*(draw() for _ in range(200))))


@async_test
async def test_a_value_that_cannot_be_sent_fails_only_its_call(tmp_path) -> None:
    deep: tuple[object, ...] = ()
    for _ in range(2000):
        deep = (deep,)
    async with desk(tmp_path) as node:
        for value in (1 << 70, {1: 2}, {(1,): 2}, "\ud800", object(), deep, {1, "a", object()}):
            for rows in ([(value,)], [(value,), (value,)]):
                with pytest.raises(RequestFailed):
                    await node.insert("draw", rows)
        assert (await node.ask("draw")).number == 1


@async_test
async def test_a_lease_that_ran_out_during_blocking_work_is_lost() -> None:
    async def ask(seconds: float) -> str:
        return "held"

    with pytest.raises(LeaseLost):
        async with hold_lease(ask, 1.0, "the lock"):
            time.sleep(1.01)


@in_virtual_time
async def test_a_slow_reader_of_a_view_ends_on_its_current_rows() -> None:
    def changes(tick, added, removed, first):
        return [(row, False) for row in removed] + [(row, True) for row in added]

    watch = Watch("count", changes, 10, lambda: None)
    watch.updated(0, [(0,)], [], True)
    watch.begins(True)
    for number in range(1, 1000):
        watch.updated(number, [(number,)], [(number - 1,)], False)
    rows, taken = set(), 0
    while rows != {(999,)}:
        row, added = await anext(watch)
        (rows.add if added else rows.remove)(row)
        taken += 1
    assert taken < 20 and watch.ready() == []


def test_a_host_name_for_this_machine_alone_gives_a_warning(tmp_path, monkeypatch, caplog) -> None:
    file = tmp_path / "cluster.toml"
    file.write_text('[nodes]\nreplica-0 = "db1:7000"')
    monkeypatch.setattr(
        listener, "open_listener", lambda *_: socket.create_server(("127.0.1.1", 0))
    )
    with caplog.at_level(logging.WARNING, "bloomish"):
        listener.node_listener(ClusterFile.read(file), "replica-0", None, False).close()
    assert "db1 resolves to 127.0.1.1" in caplog.text
