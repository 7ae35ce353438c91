"""Peers and clients call the same port, and a node has other rules for each of them."""

import asyncio

import pytest

from bloomish.runtime.network.framing import (
    LENGTH,
    MessageKind,
    add_length_prefix,
    hello_message,
    pack,
)
from bloomish.runtime.network.inbound_connections import (
    LONG,
    LONG_FRAMES,
    Inbound,
    InboundConnection,
)
from tests.runtime.network.test_patience import Wire, caller, context, sleep_until
from tests.runtime.node.support import in_virtual_time

HELLO = {"protocol": 1, "cluster": "c", "from": "b-0", "to": "a-0", "incarnation": 1}


class Lingering(Wire):
    """A connection that does not end when it is closed, because the other side reads nothing."""

    def close(self) -> None:
        pass


@pytest.mark.parametrize(
    ("message", "answer"),
    [
        ((MessageKind.HELLO, HELLO), MessageKind.WELCOME),
        ((MessageKind.HELLO, HELLO, 1), MessageKind.REFUSED),
        ((MessageKind.HELLO, HELLO | {"cluster": ""}), MessageKind.REFUSED),
        ((MessageKind.HELLO, HELLO | {"cluster": "", "from": ""}), MessageKind.WELCOME),
    ],
)
@in_virtual_time
async def test_only_a_client_may_leave_out_the_name_of_the_cluster(
    message: tuple[object, ...], answer: MessageKind
) -> None:
    wire = Wire(InboundConnection(Inbound(context())))
    wire.say(*message)
    await asyncio.sleep(0)
    assert [message[0] for _, message in wire.got] == [answer]


@pytest.mark.parametrize(
    ("name", "message", "why"),
    [
        ("", (MessageKind.ROWS, "b-0", {}), "a client cannot send a message of kind 1"),
        ("b-0", (MessageKind.REQUEST, "b-0", {}), "a peer cannot send a message of kind 7"),
        ("b-0", (MessageKind.REQUEST, "c-0", {}), "a peer cannot send a message of kind 7"),
    ],
)
@in_virtual_time
async def test_clients_send_no_rows_and_peers_no_requests(
    name: str, message: tuple[object, ...], why: str
) -> None:
    inbound = Inbound(context())
    wire = caller(inbound, name)
    wire.say(*message)
    kind, reason = wire.got[-1][1]
    assert kind == MessageKind.REFUSED and why in reason and wire.is_closing()
    node, counters = inbound.context.loop, inbound.context.counters
    assert node.times_of("on_rows_arrived") == node.times_of("request") == []
    assert (counters.frames_refused, counters.connections_refused) == (1, 0)


@in_virtual_time
async def test_frames_that_come_again_are_not_counted_as_missed() -> None:
    inbound = Inbound(context())
    wire = caller(inbound, "b-0")
    for start, missed in ((3, 0), (1, 0), (3, 1)):
        wire.say(MessageKind.START, start)
        wire.say(MessageKind.ROWS, "b-0", {})
        assert inbound.context.counters.frames_missed == missed


@pytest.mark.parametrize(
    ("name", "size", "waits"), [("", LONG, True), ("", LONG - 1, False), ("b-0", LONG, False)]
)
@in_virtual_time
async def test_only_long_messages_of_clients_wait_for_other_long_ones(
    name: str, size: int, waits: bool
) -> None:
    inbound = Inbound(context())
    for _ in range(LONG_FRAMES):
        caller(inbound).put(LENGTH.pack(LONG))
    wire = caller(inbound, name)
    wire.put(LENGTH.pack(size))
    assert wire.reading != waits


@in_virtual_time
async def test_the_rows_of_a_peer_are_taken_although_it_reads_nothing() -> None:
    inbound = Inbound(context(client_backlog=10))
    wire = caller(inbound, "b-0")
    wire.unread = 1000
    wire.connection.pause_writing()
    wire.say(MessageKind.PING)
    wire.say(MessageKind.ROWS, "b-0", {})
    assert inbound.context.loop.times_of("on_rows_arrived") == [0] and not wire.is_closing()
    wire.connection.resume_writing()
    assert inbound.context.loop.times_of("congestion_changed") == []


@in_virtual_time
async def test_a_stranger_that_lingers_is_refused_once() -> None:
    inbound = Inbound(context(handshake=2))
    Lingering(InboundConnection(inbound)).say(MessageKind.PING)
    await sleep_until(5)
    assert inbound.context.counters.connections_refused == 1


@in_virtual_time
async def test_a_slow_client_that_lingers_is_disconnected_once_and_then_cut_off() -> None:
    inbound = Inbound(context(client_backlog=10, keepalive=1))
    wire = Lingering(InboundConnection(inbound))
    wire.put(add_length_prefix(hello_message("c", "", "a-0", 1)))
    wire.connection.pause_writing()
    for time, unread, disconnected in ((1, 10, 0), (2, 11, 1), (2, 11, 1)):
        await sleep_until(time)
        wire.unread = unread
        wire.connection.send(pack([MessageKind.UPDATE]))
        assert inbound.context.counters.clients_disconnected == disconnected
    await sleep_until(20)
    assert (inbound.context.counters.clients_disconnected, wire.closed_at) == (1, 5)
