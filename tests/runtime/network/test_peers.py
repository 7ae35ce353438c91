"""Peers that are slow, silent, gone, or talk nonsense: what happens to the rows for them."""

import asyncio
import itertools
from pathlib import Path
from typing import Any

import pytest

from bloomish import Address, Program, _, channel, connect, input, table, variables
from bloomish.runtime.network.connection_context import ConnectionLimits
from bloomish.runtime.network.framing import MessageKind, add_length_prefix, hello_message, pack
from bloomish.runtime.network.node_directory import Directory, host_port_text
from bloomish.runtime.trace.trace import EventRecord, TickRecord, read
from tests.runtime.network.test_links import Shop, listen, node, note, pair, rows_of
from tests.runtime.node.support import Peer, async_test
from tests.runtime.node.weather import Receiver, Sender
from tests.waiting import until

pytestmark = pytest.mark.usefixtures("quiet_log")
number, to = variables("number to")


@pytest.mark.slow
@async_test
async def test_a_peer_that_reads_again_gets_everything_in_order() -> None:
    sender, receiver = await pair()
    outbound = sender.transport.outbound_to("receiver-0")
    outbound.send(note(0))
    await until(rows_of(receiver, 1))
    (connection,) = receiver.transport.inbound.connections
    connection.transport.pause_reading()
    sent = 1
    while len(outbound.queue) < 3:  # first, the buffers of the system fill up
        outbound.send(note(sent, "x" * 100_000))
        sent += 1
        await asyncio.sleep(0)
    connection.transport.resume_reading()
    await until(rows_of(receiver, sent))
    outbound.send(note(sent))
    await until(rows_of(receiver, sent + 1))
    assert [row[0] for row in receiver.evaluator.contents("kept")] == list(range(sent + 1))
    assert (sender.counters.connections_made, receiver.counters.frames_in) == (1, sent + 1)
    assert outbound._connection is not None
    transport = outbound._connection.transport
    outbound.send(note(sent + 1, "x" * 10_000_000))
    await sender.close(timeout=60)
    assert transport.get_write_buffer_size() == 0  # this process may end now
    await receiver.close()


@async_test
async def test_nobody_waits_for_a_peer_that_takes_nothing_and_if_it_was_busy_nothing_is_lost() -> (
    None
):
    """New rows are no sign of life."""
    limit = 4 << 20  # more than the buffers of the system, whose rows are sent again
    sender, receiver = await pair(queue_limit=limit, stall=0.1, handshake=1e6, keepalive=1e6)
    outbound = sender.transport.outbound_to("receiver-0")
    sent = 0

    def send() -> None:
        nonlocal sent
        outbound.send(note(sent, "x" * 100_000))
        sent += 1

    async def until_given_up() -> None:
        (connection,) = receiver.transport.inbound.connections
        connection.transport.pause_reading()
        while not sender.clients.congested:
            send()
        while not outbound.unreachable:
            send()
            await asyncio.sleep(0.01)
        assert not sender.clients.congested

    send()
    await until(rows_of(receiver, 1))
    await until_given_up()
    await until(rows_of(receiver, sent))
    assert [row[0] for row in receiver.evaluator.contents("kept")] == list(range(sent))
    assert (sender.counters.peers_disconnected, sender.counters.rows_lost) == (1, 0)
    # Now it accepts the next connection, and never answers.
    hung = await asyncio.start_server(lambda reader, writer: asyncio.sleep(1e6), "127.0.0.1", 0)
    sender.transport.context.directory.nodes["receiver-0"] = hung.sockets[0].getsockname()
    await until_given_up()
    while not sender.counters.rows_lost:
        send()
    assert 3.9 * limit < outbound.queued_bytes <= 4 * limit
    await sender.close()
    await receiver.close()
    hung.close()


@async_test
async def test_inserts_wait_for_a_peer_that_is_only_slow() -> None:
    sender, receiver = await pair(queue_limit=1 << 20, stall=1e6)
    async with connect(host_port_text(sender.transport.context.directory.find("sender-0"))) as one:
        await one.insert("say", [("receiver-0", 0, "x")])
        await until(rows_of(receiver, 1))
        (connection,) = receiver.transport.inbound.connections
        connection.transport.pause_reading()
        total, waiting = 1, asyncio.ensure_future(asyncio.sleep(0))
        # On a busy machine, an insert may be slow before the queue is full.
        while waiting.done() or not sender.clients.congested:
            if waiting.done():
                assert total < 20_000, "200 MB are under way, and no insert has waited"
                rows = [("receiver-0", total + number, "x" * 10_000) for number in range(100)]
                waiting = asyncio.ensure_future(one.insert("say", rows))
                total += len(rows)
            await asyncio.wait({waiting}, timeout=0.2)
        connection.transport.resume_reading()
        await waiting
    await until(rows_of(receiver, total))
    assert (sender.counters.rows_lost, receiver.counters.rows_in) == (0, total)
    await sender.close()
    await receiver.close()


class Standing(Program):
    """Tells the others a number for as long as it knows it."""

    tell = channel(to=Address, number=int)
    know = input(to=Address, number=int)
    known = table(to=Address, number=int)
    heard = table(number=int)

    known(to, number) <= know(to, number)
    tell(to, number) < ~known(to, number)
    heard(number) <= tell(_, number)


@async_test
async def test_a_row_that_nobody_can_get_is_lost_once_however_often_it_is_repeated() -> None:
    one = node(Standing, "a-0", Directory("c"), ConnectionLimits(resend_first=0.01))
    one.begin()
    one.evaluator.insert("know", [("nobody-0", 7)])
    one.loop.schedule_tick()

    async def repeated() -> bool:
        return one.counters.rows_resent > 2

    await until(repeated)
    assert one.counters.rows_lost == 1
    await one.close()


@async_test
async def test_a_row_that_waits_for_its_peer_is_not_repeated() -> None:
    one = node(
        Standing,
        "a-0",
        Directory("c", {"b-0": ("127.0.0.1", 1)}),
        ConnectionLimits(resend_first=0.01),
    )
    one.begin()
    one.evaluator.insert("know", [("b-0", 7)])
    one.loop.schedule_tick()

    async def held_back() -> bool:
        return one.counters.resends_held_back > 2

    await until(held_back)
    assert len(one.transport.outbound_to("b-0").queue) == 1
    await one.close()


@async_test
async def test_a_node_that_stops_repeats_nothing() -> None:
    """Its peers may stop before it, and so break their connections."""
    directory = Directory("c", {"b-0": ("127.0.0.1", 1)})
    one = node(Standing, "a-0", directory, ConnectionLimits(resend_first=1e6))
    one.begin()
    one.evaluator.insert("know", [("b-0", 7)])
    one.loop.schedule_tick()

    async def sent() -> bool:
        return len(one.transport.outbound_to("b-0").queue) == 1

    await until(sent)
    one.stop()
    one.loop.resend_to("b-0")
    for _turn in range(3):
        await asyncio.sleep(0)
    assert one.counters.resends_held_back == 0
    await one.close()


@async_test
async def test_a_peer_that_starts_again_hears_at_once_what_stands() -> None:
    """A new row is the reason to connect, and the older ones come along."""
    directory = Directory("c")
    limits = ConnectionLimits(resend_first=1e6, resend_last=1e6, backoff_last=0.1, keepalive=0.1)
    sender = node(Standing, "a-0", directory, limits)
    directory.nodes |= {"a-0": await listen(sender), "b-0": ("127.0.0.1", 1)}
    sender.begin()

    async def confirmed() -> bool:
        return not sender.transport.outbound_to("b-0").outstanding

    for incarnation in (1, 2, 3):
        sender.evaluator.insert("know", [("b-0", incarnation)])
        sender.loop.schedule_tick()
        receiver = node(Standing, "b-0", directory, limits)
        receiver.transport.context.incarnation = incarnation
        directory.nodes["b-0"] = await listen(receiver)
        receiver.begin()
        await until(rows_of(receiver, incarnation))
        assert len(receiver.evaluator.contents("heard")) == incarnation
        await until(confirmed)
        await receiver.close()
    await sender.close()


@async_test
async def test_a_peer_that_starts_again_is_told_although_there_is_nothing_new() -> None:
    directory = Directory("c")
    limits = ConnectionLimits(resend_first=1e6, resend_last=1e6, backoff_last=0.1, keepalive=0.1)
    sender = node(Standing, "a-0", directory, limits)
    directory.nodes |= {"a-0": await listen(sender), "b-0": ("127.0.0.1", 1)}
    sender.begin()
    sender.evaluator.insert("know", [("b-0", 7)])
    sender.loop.schedule_tick()

    async def confirmed() -> bool:
        return not sender.transport.outbound_to("b-0").outstanding

    for incarnation in (1, 2):
        receiver = node(Standing, "b-0", directory, limits)
        receiver.transport.context.incarnation = incarnation
        directory.nodes["b-0"] = await listen(receiver)
        receiver.begin()
        await until(rows_of(receiver, 1))
        await until(confirmed)
        await receiver.close()
    await sender.close()


@async_test
async def test_a_peer_that_starts_late_hears_at_once_what_stands() -> None:
    """At first it cannot be reached, and the row for it is dropped."""
    directory = Directory("c")
    limits = ConnectionLimits(queue_limit=1, resend_first=1e6, resend_last=1e6, backoff_last=0.1)
    sender, receiver = (node(Standing, name, directory, limits) for name in ("a-0", "b-0"))
    directory.nodes |= {"a-0": await listen(sender), "b-0": ("127.0.0.1", 1)}
    sender.begin()
    receiver.begin()
    sender.evaluator.insert("know", [("b-0", 7)])
    sender.loop.schedule_tick()

    async def dropped() -> bool:
        return sender.counters.rows_lost == 1

    await until(dropped)
    directory.nodes["b-0"] = await listen(receiver)
    await until(rows_of(receiver, 1))
    assert receiver.evaluator.contents("heard") == [(7,)]
    await receiver.close()
    await sender.close()


@async_test
async def test_of_the_rows_for_an_unreachable_peer_the_newest_are_kept(tmp_path: Path) -> None:
    directory = Directory("c", {"receiver-0": ("127.0.0.1", 1)})
    limits = ConnectionLimits(queue_limit=5 * len(note(0)), backoff_first=0.01, backoff_last=0.01)
    file = tmp_path / "trace.jsonl"
    sender = node(Sender, "sender-0", directory, limits, trace=file)
    receiver = node(Receiver, "receiver-0", directory, limits)
    directory.nodes["sender-0"] = await listen(sender)
    sender.begin()
    receiver.begin()
    outbound = sender.transport.outbound_to("receiver-0")
    for number in range(20):
        outbound.send(note(number))

    async def given_up() -> bool:
        return outbound.unreachable

    await until(given_up)
    for number in range(20, 30):
        outbound.send(note(number))
    assert sender.counters.rows_lost == 25
    assert not sender.clients.congested  # nobody waits for a peer that is not there
    directory.nodes["receiver-0"] = await listen(receiver)
    await until(rows_of(receiver, 5))
    assert receiver.evaluator.contents("kept") == [(number, "x") for number in range(25, 30)]
    assert outbound.queued_bytes == 0
    await sender.close()
    await receiver.close()
    events = [one for one in read(file.open()) if isinstance(one, EventRecord)]
    lost = [frame for event in events if event.what == "lost" for frame in event.ids]
    assert lost == [f"sender-0.1>receiver-0#{number}" for number in range(1, 26)]


@async_test
async def test_the_trace_tells_what_each_tick_took_sent_and_changed(tmp_path: Path) -> None:
    directory, file = Directory("c"), tmp_path / "trace.jsonl"
    sender, receiver = (
        node(program, name, directory, ConnectionLimits(), trace=file)
        for program, name in ((Sender, "sender-0"), (Receiver, "receiver-0"))
    )
    for each in (sender, receiver):
        directory.nodes[each.address] = await listen(each)
        each.begin()
    async with connect(host_port_text(directory.nodes["sender-0"])) as client:
        rows = [("receiver-0", -1, "x"), ("receiver-0", 2, "boom"), ("sender-0", 3, "z")]
        await client.insert("say", rows)
    await until(rows_of(receiver, 1))
    receiver.loop.on_rows_arrived("sender-0", 1, 9, b"nonsense")
    await sender.close()
    await receiver.close()
    records = list(read(file.open()))
    ticks = [one for one in records if isinstance(one, TickRecord)]
    (said,) = (one for one in ticks if one.inserts)
    assert said.tick == 2 and [one.resend for one in said.sends] == [False, False]
    assert said.inserts == {"say": [["receiver-0", -1, "x"], *map(list, rows[1:])]}
    to_self = {"Post.note": [["sender-0", "sender-0", 3, "z"]]}
    to_other = {"Post.note": [["receiver-0", "sender-0", n, t] for _, n, t in rows[:2]]}
    assert {one.id: one.rows for one in said.sends} == {
        "sender-0.1>sender-0#1": to_self,
        "sender-0.1>receiver-0#1": to_other,
    }
    received = [(one.id, one.rows) for tick in ticks for one in tick.receives]
    assert sorted(received) == sorted((one.id, one.rows) for one in said.sends)
    (kept,) = (one for one in ticks if one.added.get("kept"))
    assert (kept.node, kept.added["kept"]) == ("receiver-0", [[-1, "x"]])
    assert kept.events["heard"] == [["sender-0", -1, "x"]]
    events = [one for one in records if isinstance(one, EventRecord)]
    assert "invariant violated: negative(-1)" in [one.text for one in events]
    told = [(one.what, one.node) for one in events]
    assert sorted(told) == [
        ("rejected", "receiver-0"),
        *((what, name) for what in ("start", "stop") for name in ("receiver-0", "sender-0")),
        ("violated", "receiver-0"),
    ]


@async_test
async def test_the_trace_shows_durable_rows_at_both_ends(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("bloomish.runtime.trace.table_changes.ROWS", 0)  # then no table is followed
    directory, file = Directory("c"), tmp_path / "trace.jsonl"
    once = ConnectionLimits(resend_first=1e6)
    shop, stock = (node(Shop, one, directory, once, trace=file) for one in ("shop-0", "stock-0"))
    for each in (shop, stock):
        directory.nodes[each.address] = await listen(each)
        each.begin()
    shop.evaluator.insert("buy", [("stock-0", 7)])
    shop.loop.schedule_tick()

    async def taken() -> bool:
        return bool(stock.evaluator.contents("orders"))

    await until(taken)
    await shop.close()
    await stock.close()
    records = list(read(file.open()))
    ticks = [one for one in records if isinstance(one, TickRecord)]
    sent = [(one.id, one.rows) for tick in ticks for one in tick.sends if one.rows]
    received = [(one.id, one.rows) for tick in ticks for one in tick.receives if one.rows]
    assert sent == received
    assert [rows for _, rows in sent] == [{"Shop.order": [["stock-0", 7]]}]
    events = [one for one in records if isinstance(one, EventRecord)]
    large = [(one.node, one.text) for one in events if one.what == "unrecorded"]
    assert large == [("stock-0", "orders")]


@async_test
async def test_a_peer_that_talks_nonsense_gets_its_rows_again() -> None:
    """Four times something is wrong.  What answers in another name gets no rows at all."""
    directory = Directory("c")
    sender = node(
        Sender, "sender-0", directory, ConnectionLimits(backoff_first=0.01, backoff_last=0.01)
    )
    got: list[tuple[Any, ...]] = []
    names = iter(["", "impostor-0", "receiver-0", "receiver-0", "receiver-0"])

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        peer, name = Peer(reader, writer), next(names)
        assert (await peer.receive())[0] == MessageKind.HELLO
        if not name:
            peer.close()
            return
        peer.send(MessageKind.WELCOME, {"node": name, "incarnation": 1, "position": 0})
        if name == "receiver-0":
            while (message := await peer.receive())[0] != MessageKind.ROWS:
                pass
            got.append(message)
            if len(got) < 3:
                peer.write(
                    2 * add_length_prefix(pack([MessageKind.START, 1]))
                )  # only who sends rows says this
        await peer.closed()
        peer.close()

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    directory.nodes["receiver-0"] = server.sockets[0].getsockname()
    directory.nodes["sender-0"] = await listen(sender)
    sender.begin()
    sender.transport.outbound_to("receiver-0").send(note(1))

    async def three_times() -> bool:
        return len(got) == 3

    await until(three_times)
    assert len(set(map(str, got))) == 1
    assert (sender.counters.frames_refused, sender.counters.rows_lost) == (3, 0)
    await sender.close()
    server.close()


@async_test
async def test_a_peer_that_hangs_up_is_called_again_less_and_less_often() -> None:
    """It does so before the sender can use the connection."""
    loop = asyncio.get_running_loop()
    calls: list[float] = []

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        peer = Peer(reader, writer)
        await peer.receive()
        calls.append(loop.time())
        welcome = {"node": "receiver-0", "position": 0}
        peer.write(
            add_length_prefix(pack([MessageKind.WELCOME, welcome])) + add_length_prefix(b"nonsense")
        )
        await peer.closed()
        peer.close()

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    directory = Directory("c", {"receiver-0": server.sockets[0].getsockname()})
    sender = node(Sender, "sender-0", directory, ConnectionLimits(backoff_last=60))
    sender.begin()
    sender.transport.outbound_to("receiver-0").send(note(1))

    async def called() -> bool:
        return len(calls) >= 4

    await until(called)
    first, second, third = (b - a for a, b in itertools.pairwise(calls[:4]))
    assert min(first, second / 2, third / 4) > 0.8 * ConnectionLimits.backoff_first - 0.01
    await sender.close()
    server.close()


@async_test
async def test_who_falls_silent_is_disconnected_and_who_answers_is_not() -> None:
    sender, receiver = await pair(keepalive=0.2, handshake=0.5, stall=0.2)
    directory = sender.transport.context.directory
    place = directory.nodes["receiver-0"]

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        peer = Peer(reader, writer)
        await peer.receive()
        peer.send(MessageKind.WELCOME, {"node": "hung-0", "incarnation": 1, "position": 0})
        await peer.closed()
        peer.close()

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    directory.nodes |= {"hung-0": server.sockets[0].getsockname(), "silent-0": ("127.0.0.1", 1)}
    directory.nodes["busy-0"] = ("127.0.0.1", 1)
    to_living, to_hung = map(sender.transport.outbound_to, ("receiver-0", "hung-0"))
    to_living.send(note(1))
    await until(rows_of(receiver, 1))
    (living,) = receiver.transport.inbound.connections
    assert to_living.is_responsive()
    to_hung.send(note(1))
    mute, silent = [Peer(*await asyncio.open_connection(*place)) for _number in range(2)]
    silent.write(add_length_prefix(hello_message("c", "silent-0", "receiver-0", 1)))
    busy = await Peer.as_node(sender.transport.context, "busy-0", "receiver-0")
    disconnecting = [asyncio.ensure_future(peer.closed()) for peer in (mute, silent)]
    said = 0
    while not all(one.done() for one in disconnecting):
        said += 1
        busy.rows("busy-0", note=[["receiver-0", "busy-0", said, "x"]])
        await asyncio.sleep(0.01)
    busy.send(MessageKind.PING)
    while await busy.receive() != (MessageKind.ACK, said):
        pass

    async def hung_up() -> bool:
        return sender.counters.connections_lost > 0

    await until(hung_up)
    assert sender.counters.peers_disconnected == sender.counters.connections_lost
    assert (receiver.counters.peers_disconnected, receiver.counters.connections_refused) == (1, 1)
    assert to_hung.outstanding and not to_living.outstanding and living.open
    for each in (mute, silent, busy):
        each.close()
    await sender.close()
    await receiver.close()
    server.close()
