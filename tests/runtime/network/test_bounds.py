"""What others can take from a node: connections, file descriptors and memory have bounds."""

import asyncio
import logging
import os
import resource
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path
from types import SimpleNamespace

import pytest

from bloomish import connect
from bloomish.runtime.client.client import NodeUnavailable
from bloomish.runtime.evaluate.evaluator import FRAME_MAXIMUM
from bloomish.runtime.network import inbound_connections
from bloomish.runtime.network.certificates import add_certificates
from bloomish.runtime.network.connection_context import ConnectionContext, ConnectionLimits
from bloomish.runtime.network.framing import (
    BUFFER,
    LENGTH,
    MessageKind,
    add_length_prefix,
    hello_message,
    pack,
)
from bloomish.runtime.network.network_counters import ThrottledLog
from bloomish.runtime.network.node_directory import Directory, HostPort, host_port_text
from bloomish.runtime.node.clients import request_handlers as clients
from bloomish.runtime.node.node import Node
from bloomish.runtime.node.replica.peer_requests import why_unreachable
from bloomish.runtime.operate.cluster import status_polling
from tests.runtime.network.test_links import listen, node
from tests.runtime.network.test_stream import Wire
from tests.runtime.node.support import Peer, async_test
from tests.runtime.node.weather import Receiver
from tests.waiting import until

pytestmark = pytest.mark.usefixtures("quiet_log")


@asynccontextmanager
async def running(
    limits: ConnectionLimits, tls: Path | None = None, log_rows: bool = False
) -> AsyncIterator[tuple[Node, HostPort]]:
    """Run a receiver.  Return it, and where it listens."""
    directory = Directory("c", {"sender-0": ("127.0.0.1", 1)})
    receiver = node(Receiver, "receiver-0", directory, limits, tls, log_rows=log_rows)
    place = directory.nodes["receiver-0"] = await listen(receiver)
    receiver.begin()
    try:
        yield receiver, place
    finally:
        await receiver.close()


async def client_of(place: HostPort) -> Peer:
    """Connect as a client that does everything by hand."""
    peer = Peer(*await asyncio.open_connection(*place))
    peer.write(add_length_prefix(hello_message("", "", "", 0)))
    assert (await peer.receive())[0] == MessageKind.WELCOME
    return peer


@contextmanager
def few_descriptors(spare: int) -> Iterator[None]:
    """Let this process open only a few more files."""
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    next_free = os.dup(0)
    os.close(next_free)
    resource.setrlimit(resource.RLIMIT_NOFILE, (next_free + spare, limits[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)


@pytest.mark.parametrize("secured", [False, True])
@async_test
async def test_a_node_without_file_descriptors_accepts_again_when_it_has_some(
    secured: bool, tmp_path: Path
) -> None:
    tls = tmp_path if secured else None
    if tls is not None:
        add_certificates(tls, ["receiver-0", "client"])
    async with running(ConnectionLimits(), tls) as (receiver, place):
        with few_descriptors(spare=1):  # for the client's end
            waiting = asyncio.create_task(connect(host_port_text(place), tls=tls)._open())

            async def failed() -> bool:
                return receiver.transport.context.warn._times["accept"] > 0

            await until(failed)
        await (await waiting).close()


@async_test
async def test_too_many_clients_are_refused_and_peers_are_not(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(inbound_connections, "UNIDENTIFIED", 3)
    async with running(ConnectionLimits(clients=2)) as (receiver, place):
        address = host_port_text(place)
        async with connect(address) as first, connect(address):
            with pytest.raises(NodeUnavailable, match="has 2 clients, and accepts no more"):
                await connect(address, wait=False)
            async with status_polling.as_operator(address, wait=False) as operator:
                assert (await operator.status())["clients"] == 3
            replica = ConnectionContext("sender-0", Directory("c", {"receiver-0": place}))
            assert await why_unreachable(replica, "receiver-0") == ""  # as for a snapshot
            silent = [Peer(*await asyncio.open_connection(*place)) for _number in range(5)]
            for peer in silent[:2]:
                assert "too many others" in (await peer.receive())[1]
            peer = Peer(*await asyncio.open_connection(*place))
            peer.write(add_length_prefix(hello_message("c", "sender-0", "receiver-0", 1)))
            assert (await peer.receive())[0] == MessageKind.WELCOME
            assert await first.contents("kept") == []

        async def gone() -> bool:
            return receiver.transport.inbound.clients == 0

        await until(gone)
        await (await connect(address)).close()
        for each in (peer, *silent):
            each.close()


@async_test
async def test_a_connection_takes_memory_only_for_what_has_arrived() -> None:
    async with running(ConnectionLimits()) as (receiver, place):
        announced = await client_of(place)
        announced.write(LENGTH.pack(FRAME_MAXIMUM) + b"x")
        async with connect(host_port_text(place)) as client:
            await client.insert("forget", [(number,) for number in range(100_000)])
            sizes = [len(one._buffer) for one in receiver.transport.inbound.connections]
            assert len(sizes) == 2 and max(sizes) <= 2 * BUFFER
        announced.close()


@pytest.mark.slow
@async_test
async def test_only_a_few_clients_send_long_messages_at_the_same_time(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(inbound_connections, "LONG_FRAMES", 1)
    async with running(ConnectionLimits(keepalive=0.04)) as (receiver, place):
        stuck = [await client_of(place) for _number in range(3)]
        for peer in stuck:
            peer.write(LENGTH.pack(FRAME_MAXIMUM) + bytes(1 << 20))

        async def others_wait() -> bool:
            return len(receiver.transport.inbound.waiting) == 2

        await until(others_wait)
        async with connect(host_port_text(place)) as client:
            await client.insert("forget", [(number,) for number in range(300_000)])
        assert receiver.counters.frames_refused == 3
        for peer in stuck:
            peer.close()

        async def over() -> bool:
            inbound = receiver.transport.inbound
            return not (inbound.sending or inbound.waiting or inbound.connections)

        await until(over)


@pytest.mark.slow
@async_test
async def test_answers_that_a_client_does_not_read_are_bounded(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The node stops to handle its requests.  When the client reads, all are answered."""
    monkeypatch.setattr(clients, "UNREAD_CONTENTS", 1 << 20)
    async with running(ConnectionLimits(client_backlog=1 << 20)) as (receiver, place):
        rows = [("receiver-0", "sender-0", number, "x" * 1000) for number in range(4_000)]
        receiver.evaluator.insert("note", rows)
        receiver.loop.schedule_tick()
        lazy, other = await client_of(place), await client_of(place)
        for number in range(15):
            lazy.send(MessageKind.REQUEST, number, "contents", ["kept"])

        def waiting() -> list[int]:
            connections = receiver.transport.inbound.connections
            return [one.transport.get_write_buffer_size() for one in connections]

        async def held() -> bool:
            return any(one.holds for one in receiver.transport.inbound.connections)

        await until(held)
        other.send(MessageKind.REQUEST, 1, "contents", ["kept"])
        other.send(MessageKind.REQUEST, 2, "status", [])
        await asyncio.sleep(0.1)
        assert sum(waiting()) < 2 * 4_100_000
        for peer, last in ((lazy, 14), (other, 2)):
            while (await peer.receive())[:2] != (MessageKind.REPLY, last):
                pass
            peer.close()


@async_test
async def test_what_a_client_asks_after_an_insert_waits_with_it() -> None:
    async with running(ConnectionLimits()) as (receiver, place):
        client = await client_of(place)
        busy = SimpleNamespace(congested=True, round_trip=0.0)
        receiver.transport.outbound["sender-0"] = busy  # type: ignore[index]
        requests = ("insert", ["forget", [[1]]]), ("why_not_ready", [])
        messages = (pack([MessageKind.REQUEST, n, *one]) for n, one in enumerate(requests))
        client.write(b"".join(map(add_length_prefix, messages)))

        async def waits() -> bool:
            return receiver.clients.unanswered_inserts == 1

        await until(waits)
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.05):
                await client.receive()
        del receiver.transport.outbound["sender-0"]  # type: ignore[attr-defined]
        receiver.clients.congestion_changed()
        assert {(await client.receive())[1] for _request in requests} == {0, 1}
        client.close()


@pytest.mark.slow
@async_test
async def test_a_client_that_reads_nothing_is_disconnected() -> None:
    """What the node sends to it meanwhile is no progress."""
    async with running(ConnectionLimits(keepalive=0.05)) as (receiver, place):
        lazy = await client_of(place)
        lazy.send(MessageKind.REQUEST, 0, "watch", ["heard"])
        for number in range(1, 15_000):
            lazy.send(MessageKind.REQUEST, number, "nonsense" * 100, [])

        async def disconnected() -> bool:
            receiver.evaluator.insert("note", [("receiver-0", "sender-0", 1, "x")])
            receiver.loop.schedule_tick()
            return receiver.counters.clients_disconnected == 1

        await until(disconnected)
        lazy.close()


@async_test
async def test_a_client_that_does_not_keep_up_is_disconnected_and_told() -> None:
    async with running(ConnectionLimits(client_backlog=1 << 20)) as (receiver, place):
        slow = await connect(host_port_text(place))
        heard = await slow.watch("heard")
        assert slow._session._connection is not None
        slow._session._connection.transport.pause_reading()
        while not receiver.counters.clients_disconnected:
            row = ("receiver-0", "sender-0", 1, "x" * 100_000)
            receiver.evaluator.insert("note", [row])
            receiver.loop.schedule_tick()
            await asyncio.sleep(0)
        slow._session._connection.transport.resume_reading()
        with pytest.raises(NodeUnavailable, match="reads too slowly"):
            while True:
                await heard.take(1)
        await slow.close()


@async_test
async def test_too_many_strangers_are_disconnected_even_if_they_take_their_time(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """With TLS, the other side can delay the end of a connection."""
    monkeypatch.setattr(inbound_connections, "UNIDENTIFIED", 3)
    async with running(ConnectionLimits()) as (receiver, _place):
        strangers = [
            inbound_connections.InboundConnection(receiver.transport.inbound)
            for _number in range(9)
        ]
        for place, one in enumerate(strangers):
            one.connection_made(Wire())
            if place < 3:  # these leave by themselves
                one.connection_lost(None)
        assert [one.open for one in strangers] == [False] * 6 + [True] * 3
        for one in strangers[3:]:
            one.connection_lost(None)


def test_a_warning_that_comes_again_and_again_does_not_fill_the_log(
    caplog: pytest.LogCaptureFixture,
) -> None:
    warn = ThrottledLog(logging.getLogger("throttled"))
    for number in range(40):
        warn("refused", f"refused {number}: {'x' * 10_000}")
        assert all(len(text) < 2_100 for text in caplog.messages)
    assert [int(text.split(":")[0].split()[1]) for text in caplog.messages] == [
        0,
        1,
        2,
        3,
        7,
        15,
        31,
    ]
    assert "(warning no. 32 of this kind)" in caplog.text
    warn("lost", "lost a row")
    assert caplog.messages[-1] == "lost a row"
