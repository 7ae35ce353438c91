"""Connections between nodes that break: every row still arrives, and only once."""

import asyncio
import gc
import os
import random
import socket
from collections.abc import Callable
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

import pytest

from bloomish import Address, Program, _, channel, connect, input, table, variables
from bloomish.lattices.values import Values
from bloomish.notation.program import compile
from bloomish.runtime.client.client import NodeUnavailable
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.network.certificates import add_certificates
from bloomish.runtime.network.connection_context import ConnectionContext, ConnectionLimits
from bloomish.runtime.network.framing import FramedConnection, MessageKind, pack
from bloomish.runtime.network.inbound_connections import InboundConnection
from bloomish.runtime.network.node_directory import Directory, HostPort, host_port_text
from bloomish.runtime.network.outbound_connection import OutboundConnection
from bloomish.runtime.network.tls import Credentials
from bloomish.runtime.network.transport import Transport, open_listener
from bloomish.runtime.node.node import Node
from bloomish.runtime.node.step import durable_delivery
from bloomish.runtime.trace.trace import TraceFile
from tests.runtime.node.support import async_test
from tests.runtime.node.weather import Receiver, Sender
from tests.waiting import until

pytestmark = pytest.mark.usefixtures("quiet_log")
item, to = variables("item to")


def node(
    program: type,
    address: str,
    directory: Directory,
    limits: ConnectionLimits,
    tls: Path | None = None,
    trace: Path | None = None,
    log_rows: bool = False,
) -> Node:
    """Create a node in this process."""
    compiled = compile(program)
    credentials = Credentials.from_folder(tls, address) if tls is not None else None
    return Node(
        compiled.program,
        make_evaluator(compiled.program, compiled.externals, node=address),
        Transport(ConnectionContext(address, directory, 1, limits, credentials, log_rows=log_rows)),
        values=Values(compiled.program.lattices, compiled.externals.lattices),
        trace=TraceFile(str(trace), print) if trace is not None else None,
    )


async def listen(node: Node) -> HostPort:
    """Let a node accept connections.  Return where."""
    listener = open_listener("127.0.0.1", 0)
    await node.transport.listen(listener)
    host, port = listener.getsockname()
    return host, port


class Breaker:
    """A proxy between two nodes that breaks every connection after some bytes."""

    def __init__(self, port: int, chance: random.Random) -> None:
        self._port = port
        self._chance = chance
        self._server: asyncio.Server | None = None
        self.broken = 0
        self.whole = False

    async def open(self) -> int:
        self._server = await asyncio.start_server(self._serve, "127.0.0.1", 0)
        return int(self._server.sockets[0].getsockname()[1])

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        there, back = await asyncio.open_connection("127.0.0.1", self._port)
        budget = self._chance.randrange(100, 20_000)
        await asyncio.gather(self._pump(reader, back, budget), self._pump(there, writer, 1 << 40))
        self.broken += 1

    async def _pump(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, budget: int
    ) -> None:
        try:
            while data := await reader.read(4096):
                if not self.whole and len(data) > budget:
                    writer.write(data[:budget])
                    break
                budget -= len(data)
                writer.write(data)
                await writer.drain()
        except ConnectionError:
            pass
        finally:
            writer.close()

    def close(self) -> None:
        if self._server is not None:
            self._server.close()


@pytest.mark.slow
@async_test
async def test_whatever_breaks_each_row_arrives_once() -> None:
    limits = ConnectionLimits(backoff_first=0.005, backoff_last=0.02)
    behind, ahead = Directory("c"), Directory("c")
    receiver = node(Receiver, "receiver-0", behind, limits)
    sender = node(Sender, "sender-0", ahead, limits)
    place = await listen(receiver)
    behind.nodes |= {"receiver-0": place, "sender-0": await listen(sender)}
    breaker = Breaker(place[1], random.Random(7))
    ahead.nodes |= {"sender-0": behind.nodes["sender-0"]}
    ahead.nodes |= {"receiver-0": ("127.0.0.1", await breaker.open())}
    receiver.begin()
    sender.begin()
    sent = 0
    while breaker.broken < 10:
        sender.evaluator.insert("say", [("receiver-0", sent, "x" * (sent % 997))])
        sender.loop.schedule_tick()
        sent += 1
        await asyncio.sleep(0.0005)
    breaker.whole = True

    async def all_there() -> bool:
        return receiver.counters.rows_in >= sent

    await until(all_there)
    assert receiver.counters.rows_in == sent
    assert len(receiver.evaluator.contents("kept")) == sent
    assert (sender.counters.rows_lost, receiver.counters.frames_missed) == (0, 0)
    assert sender.counters.connections_lost == sender.counters.connections_made - 1
    assert sender.transport.outbound_to("receiver-0").queued_bytes == 0
    breaker.close()
    await sender.close()
    await receiver.close()


class Garbler(Breaker):
    """A proxy that flips one bit of each connection, which may be in the length of a frame."""

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        there, back = await asyncio.open_connection("127.0.0.1", self._port)
        pick = self._chance.randrange
        onward, answer = self._chance.choice([(pick(2_000), -1), (pick(150), -1), (-1, pick(180))])
        await asyncio.gather(self._flip(reader, back, onward), self._flip(there, writer, answer))
        self.broken += 1

    async def _flip(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, place: int
    ) -> None:
        with closing(writer), suppress(ConnectionError):
            while data := bytearray(await reader.read(4096)):
                if not self.whole and 0 <= place < len(data):
                    data[place] ^= 1 << self._chance.randrange(8)
                place -= len(data)
                writer.write(data)


@pytest.mark.slow
@async_test
async def test_whatever_bit_is_flipped_each_row_arrives_as_it_was_sent() -> None:
    limits = ConnectionLimits(backoff_first=0.005, backoff_last=0.02, handshake=1, keepalive=0.2)
    behind, ahead = Directory("c"), Directory("c")
    receiver = node(Receiver, "receiver-0", behind, limits)
    sender = node(Sender, "sender-0", ahead, limits)
    place = await listen(receiver)
    behind.nodes |= {"receiver-0": place, "sender-0": await listen(sender)}
    garbler = Garbler(place[1], random.Random(7))
    ahead.nodes |= behind.nodes | {"receiver-0": ("127.0.0.1", await garbler.open())}
    receiver.begin()
    sender.begin()
    sent = set()
    while garbler.broken < 30:
        sent.add(row := (len(sent), "x" * (len(sent) % 20)))
        sender.evaluator.insert("say", [("receiver-0", *row)])
        sender.loop.schedule_tick()
        await asyncio.sleep(0.001)
    garbler.whole = True

    async def all_there() -> bool:
        return len(receiver.evaluator.contents("kept")) >= len(sent)

    await until(all_there)
    assert {*receiver.evaluator.contents("kept")} == sent
    assert receiver.counters.frames_refused and not receiver.counters.rows_refused
    garbler.close()
    await sender.close()
    await receiver.close()


async def slow_way(port: int, delay: float) -> asyncio.Server:
    """Return a proxy that passes bytes on after a delay, in each direction."""

    async def pump(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while data := await reader.read(4096):
            asyncio.get_running_loop().call_later(delay, writer.write, data)
        writer.close()

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        there, back = await asyncio.open_connection("127.0.0.1", port)
        await asyncio.gather(pump(reader, back), pump(there, writer))

    return await asyncio.start_server(serve, "127.0.0.1", 0)


@async_test
async def test_in_a_slow_network_nodes_wait_longer_before_they_repeat_themselves() -> None:
    directory = Directory("c")
    sender = node(Sender, "sender-0", directory, ConnectionLimits(resend_first=0.01))
    receiver = node(Receiver, "receiver-0", directory, ConnectionLimits())
    _, port = await listen(receiver)
    server = await slow_way(port, 0.05)
    directory.nodes |= {"sender-0": await listen(sender)}
    directory.nodes |= {"receiver-0": server.sockets[0].getsockname()}
    receiver.begin()
    sender.begin()
    assert sender._repeats.initial_delay() == 0.01
    outbound = sender.transport.outbound_to("receiver-0")
    outbound.send(note(1))

    async def measured() -> bool:
        return outbound.round_trip >= 0.1

    await until(measured)
    assert sender._repeats.initial_delay() >= 0.4
    outbound.round_trip = 100.0  # as if the receiver had been busy
    assert sender._repeats.initial_delay() == 1.0
    server.close()
    await sender.close()
    await receiver.close()


# ----------------------------------------------- connections that have failed unnoticed

BURST = 20
"""Writes in one turn of the event loop.  asyncio logs a warning at the sixth write that fails."""


@pytest.fixture(params=["plain", "tls"])
def tls(request: pytest.FixtureRequest, tmp_path: Path) -> Path | None:
    """Return a folder of certificates, or None for connections without TLS."""
    if request.param == "plain":
        return None
    add_certificates(tmp_path, ["sender-0", "receiver-0", "client"])
    return tmp_path


async def pair(tls: Path | None = None, **seconds: float) -> tuple[Node, Node]:
    """Start a sender and a receiver that know each other."""
    directory = Directory("c")
    limits = ConnectionLimits(**seconds)  # type: ignore[arg-type]
    sender = node(Sender, "sender-0", directory, limits, tls)
    receiver = node(Receiver, "receiver-0", directory, limits, tls)
    for each in (sender, receiver):
        directory.nodes[each.address] = await listen(each)
        each.begin()
    return sender, receiver


def note(number: int, text: str = "x") -> bytes:
    return pack(
        [MessageKind.ROWS, "sender-0", {"Post.note": [["receiver-0", "sender-0", number, text]]}]
    )


def cut_off(connection: FramedConnection) -> None:
    """Make all further writes to a connection fail."""
    number = connection.transport.get_extra_info("socket").fileno()
    with socket.socket(fileno=os.dup(number)) as same:
        same.shutdown(socket.SHUT_WR)


async def closed_in_silence(sender: Node, receiver: Node, caplog: pytest.LogCaptureFixture) -> None:
    """Close both nodes, and check that asyncio has logged nothing."""
    await sender.close()
    await receiver.close()
    assert [one.message for one in caplog.records if one.name == "asyncio"] == []


def rows_of(receiver: Node, wanted: int) -> Callable[[], Any]:
    async def there() -> bool:
        return receiver.counters.rows_in >= wanted

    return there


@async_test
async def test_what_is_sent_in_the_turn_in_which_a_connection_fails_waits_for_the_next_one(
    tls: Path | None, caplog: pytest.LogCaptureFixture
) -> None:
    sender, receiver = await pair(tls, backoff_first=0.01)
    outbound = sender.transport.outbound_to("receiver-0")
    outbound.send(note(0))
    await until(rows_of(receiver, 1))
    assert outbound._connection is not None
    cut_off(outbound._connection)
    for number in range(1, BURST):
        outbound.send(note(number))
    await until(rows_of(receiver, BURST))
    # The same happens if the whole queue is written at once, as after a pause.
    assert outbound._connection is not None
    cut_off(outbound._connection)
    outbound._connection.pause_writing()
    for number in range(BURST, 2 * BURST):
        outbound.send(note(number))
    outbound._connection.resume_writing()
    await until(rows_of(receiver, 2 * BURST))
    assert receiver.evaluator.contents("kept") == [(n, "x") for n in range(2 * BURST)]
    assert receiver.counters.rows_in == 2 * BURST
    assert (sender.counters.rows_lost, receiver.counters.frames_missed) == (0, 0)
    assert (sender.counters.connections_lost, sender.counters.connections_made) == (2, 3)
    await closed_in_silence(sender, receiver, caplog)


@async_test
async def test_what_is_said_to_a_peer_or_a_host_that_is_gone_is_not_written(
    tls: Path | None, caplog: pytest.LogCaptureFixture
) -> None:
    sender, receiver = await pair(tls, backoff_first=0.01)
    outbound = sender.transport.outbound_to("receiver-0")
    outbound.send(note(0))
    await until(rows_of(receiver, 1))
    (peer,) = receiver.transport.inbound.connections
    place = receiver.transport.context.directory.find("receiver-0")
    client = await connect(f"{place[0]}:{place[1]}", tls=tls)
    (inbound,) = (one for one in receiver.transport.inbound.connections if one.is_client)
    for connection in (peer, inbound):
        cut_off(connection)
        for _number in range(BURST):
            connection.send(pack([MessageKind.ACK, 1]))
    with pytest.raises(NodeUnavailable):
        await client.insert("forget", [(1,)])
    await client.close()
    # The sender has reconnected, and continues where it was.
    outbound.send(note(1))
    await until(rows_of(receiver, 2))
    assert receiver.evaluator.contents("kept") == [(0, "x"), (1, "x")]
    await closed_in_silence(sender, receiver, caplog)


@async_test
async def test_inserts_of_the_turn_in_which_the_connection_fails_all_count_once(
    tls: Path | None, caplog: pytest.LogCaptureFixture
) -> None:
    sender, receiver = await pair(tls)
    place = receiver.transport.context.directory.find("receiver-0")
    client = await connect(f"{place[0]}:{place[1]}", tls=tls)
    assert client._session._connection is not None
    cut_off(client._session._connection)
    await asyncio.gather(*(client.insert("forget", [(n,)]) for n in range(BURST)))
    assert receiver.counters.rows_in == BURST
    await client.close()
    await closed_in_silence(sender, receiver, caplog)


@pytest.mark.slow
@pytest.mark.parametrize("when", ["at once", "in the next turn", "refused"])
@async_test
async def test_a_link_that_is_closed_while_it_dials_leaves_no_failure_behind(
    when: str, tls: Path | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The connection exists, but nobody waits for its WELCOME any more."""
    loop = asyncio.get_running_loop()
    told: list[dict[str, Any]] = []
    loop.set_exception_handler(lambda _, context: told.append(context))
    sender, receiver = await pair(tls)
    outbound = sender.transport.outbound_to("receiver-0")
    closing: list[asyncio.Task[None]] = []
    connections: list[OutboundConnection] = []
    made = OutboundConnection.connection_made

    def made_and_closed(self: OutboundConnection, transport: asyncio.BaseTransport) -> None:
        made(self, transport)
        connections.append(self)
        if when == "refused":
            self.protocol_error("nonsense")
        if when != "in the next turn":
            assert outbound._dialing is not None
            outbound._dialing.cancel()
        closing.append(loop.create_task(outbound.close(0.0)))

    monkeypatch.setattr(OutboundConnection, "connection_made", made_and_closed)
    outbound.send(note(0))

    async def over() -> bool:
        return bool(closing) and closing[0].done() and not connections[0].open

    await until(over)
    assert outbound._dialing is not None
    await asyncio.wait({outbound._dialing})
    assert outbound._dialing.cancelled()
    connections.clear()
    await sender.close()
    await receiver.close()
    outbound._dialing = None
    gc.collect()
    assert told == []


@async_test
async def test_rows_to_oneself_arrive_at_the_next_tick() -> None:
    directory = Directory("c")
    one = node(Sender, "sender-0", directory, ConnectionLimits())
    directory.nodes["sender-0"] = await listen(one)
    one.begin()
    one.evaluator.insert("say", [("sender-0", 5, "to myself")])
    one.loop.schedule_tick()

    async def there() -> bool:
        return one.counters.rows_in == 2

    await until(there)
    assert one.transport.outbound == {}
    assert one.evaluator.contents("back") == [("sender-0", 5)]
    await one.close()


@async_test
async def test_what_arrives_in_one_turn_shares_a_tick() -> None:
    directory = Directory("c")
    limits = ConnectionLimits()
    receiver = node(Receiver, "receiver-0", directory, limits)
    senders = [node(Sender, f"sender-{n}", directory, limits) for n in range(4)]
    for each in (receiver, *senders):
        directory.nodes[each.address] = await listen(each)
    for each in (receiver, *senders):
        each.begin()
    for round_ in range(3):
        for sender in senders:
            rows = [("receiver-0", round_ * 100 + n, "x") for n in range(50)]
            sender.evaluator.insert("say", rows)
            sender.loop.schedule_tick()

        async def there(wanted: int = (round_ + 1) * 200) -> bool:
            return receiver.counters.rows_in >= wanted

        await until(there)
    assert receiver.counters.frames_in == 12
    assert receiver.counters.ticks <= 1 + 12
    for each in (receiver, *senders):
        await each.close()


class Shop(Program):
    order = channel(to=Address, item=int, durable=True)
    buy = input(to=Address, item=int)
    orders = table(item=int, durable=True)

    order(to, item) < ~buy(to, item)
    orders(item) <= order(_, item)


@async_test
async def test_nobody_waits_for_a_peer_that_hangs_and_owes_acknowledgements(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(durable_delivery, "BACKLOG", 10)
    directory = Directory("c")
    limits = ConnectionLimits(stall=0.1, handshake=1e6, keepalive=1e6)
    shop, stock = (node(Shop, address, directory, limits) for address in ("shop-0", "stock-0"))
    for each in (shop, stock):
        directory.nodes[each.address] = await listen(each)
        each.begin()
    client = await connect(host_port_text(directory.find("shop-0")))
    await client.insert("buy", [("stock-0", 0)])

    async def connected() -> bool:
        return bool(stock.counters.rows_in)

    await until(connected)
    for connection in stock.transport.inbound.connections:
        connection.transport.pause_reading()
    for item in range(1, 30):
        await client.insert("buy", [("stock-0", item)])
    assert shop.counters.peers_disconnected
    for connection in tuple(stock.transport.inbound.connections):
        connection.transport.resume_reading()

    async def all_there() -> bool:
        return len(stock.evaluator.contents("orders")) == 30

    await until(all_there)
    await client.close()
    await shop.close()
    await stock.close()


def test_a_connection_that_is_accepted_while_the_node_closes_is_forgotten(monkeypatch) -> None:
    made, seen = InboundConnection.connection_made, []

    async def closing() -> None:
        sender, receiver = await pair()

        def made_and_cancelled(self: InboundConnection, transport: asyncio.BaseTransport) -> None:
            made(self, transport)
            seen.append(self)
            next(iter(receiver.transport._handshakes)).cancel()

        async def lost() -> bool:
            return bool(seen) and not seen[0].open

        monkeypatch.setattr(InboundConnection, "connection_made", made_and_cancelled)
        with socket.create_connection(receiver.transport.context.directory.nodes["receiver-0"]):
            await until(lost)
        assert not receiver.transport.inbound.connections
        await sender.close()
        await receiver.close()

    async_test(closing, patience=5)()
