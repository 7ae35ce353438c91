"""How long a node waits for the other end of a connection, on a clock that jumps."""

import asyncio
import itertools
from collections.abc import Callable
from typing import Any

import pytest

from bloomish.runtime.network.connection_context import ConnectionContext, ConnectionLimits
from bloomish.runtime.network.framing import (
    LENGTH,
    FramedConnection,
    MessageKind,
    add_length_prefix,
    hello_message,
    pack,
    unpack_message,
)
from bloomish.runtime.network.inbound_connections import (
    LONG,
    LONG_FRAMES,
    Inbound,
    InboundConnection,
)
from bloomish.runtime.network.node_directory import Directory
from bloomish.runtime.network.outbound_connection import Outbound
from tests.runtime.node.support import in_virtual_time, now


class Wire(asyncio.Transport):
    """The other end of a connection, which the test plays."""

    def __init__(self, connection: FramedConnection) -> None:
        super().__init__()
        self.connection = connection
        self.got: list[tuple[float, tuple[Any, ...]]] = []
        """When each message came."""
        self.unread = 0
        self.reading = True
        self.closed_at: float | None = None
        connection.connection_made(self)

    def write(self, data: Any) -> None:
        while data:
            end = 4 + LENGTH.unpack_from(data)[0]
            self.got.append((now(), unpack_message(data[4:end])))
            data = data[end:]

    def put(self, data: bytes) -> None:
        """Let bytes arrive."""
        self.connection.get_buffer(-1)[: len(data)] = data
        self.connection.buffer_updated(len(data))

    def say(self, *message: object) -> None:
        self.put(add_length_prefix(pack(message)))

    def times_of(self, kind: MessageKind) -> list[float]:
        return [time for time, message in self.got if message[0] == kind]

    def abort(self) -> None:
        if self.closed_at is None:
            self.closed_at = now()
            asyncio.get_running_loop().call_soon(self.connection.connection_lost, None)

    close = abort

    def is_closing(self) -> bool:
        return self.closed_at is not None

    def get_write_buffer_size(self) -> int:
        return self.unread

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        pass

    def pause_reading(self) -> None:
        self.reading = False

    def resume_reading(self) -> None:
        self.reading = True


class Listening:
    """A node that only notes when the network calls it."""

    def __init__(self) -> None:
        self.calls: list[tuple[str, float, tuple[Any, ...]]] = []

    def __getattr__(self, name: str) -> Callable[..., dict[str, Any]]:
        return lambda *arguments: self.calls.append((name, now(), arguments)) or {}

    def times_of(self, wanted: str) -> list[float]:
        return [time for name, time, _ in self.calls if name == wanted]


def context(**limits: Any) -> Any:
    made = ConnectionContext(
        "a-0", Directory("c", {"b-0": ("there", 1)}), limits=ConnectionLimits(**limits)
    )
    made.loop = made.clients = Listening()
    return made


async def sleep_until(time: float) -> None:
    await asyncio.sleep(time - now())


# ------------------------------------------------------------------ who sends


class Far:
    """The peer of a sender.  It is `down`, `hung` or `up`."""

    def __init__(self, state: str = "up", **limits: Any) -> None:
        self.state = state
        self.position = 0
        self.called: list[float] = []
        self.wires: list[Wire] = []
        self.context = context(**limits)
        self.sender = Outbound(self.context, "b-0")
        asyncio.get_running_loop().create_connection = self._called  # type: ignore[assignment]

    async def _called(self, made: Callable[[], FramedConnection], *_: Any, **__: Any) -> None:
        self.called.append(now())
        if self.state == "down":
            raise ConnectionRefusedError("nobody is there")
        self.wires.append(Wire(made()))
        if self.state == "up":
            self.wire.say(MessageKind.WELCOME, {"node": "b-0", "position": self.position})

    @property
    def wire(self) -> Wire:
        """The last connection."""
        return self.wires[-1]

    async def gets(self, *numbers: int) -> None:
        """Let the sender send a frame of about a hundred bytes for each number."""
        for number in numbers:
            self.sender.send(pack([MessageKind.ROWS, "a-0", {"c": [[number, "x" * 85]]}]))
        await asyncio.sleep(0)

    def numbers(self) -> list[int]:
        """Return where the last connection has started, and the numbers of its frames."""
        return [
            message[1] if message[0] == MessageKind.START else message[2]["c"][0][0]
            for _, message in self.wire.got
            if message[0] in (MessageKind.START, MessageKind.ROWS)
        ]


@pytest.mark.parametrize(("state", "each"), [("down", 0), ("hung", 3)])
@in_virtual_time
async def test_a_peer_that_cannot_be_reached_is_called_less_and_less_often(
    state: str, each: float, caplog: pytest.LogCaptureFixture
) -> None:
    far = Far(state, backoff_first=1, backoff_last=4, handshake=3)
    await far.gets(1)
    await sleep_until(40)
    waits = [later - earlier - each for earlier, later in itertools.pairwise(far.called)]
    for wait, planned in zip(waits[:5], (1, 2, 4, 4, 4), strict=True):
        assert 0.79 * planned < wait < 1.21 * planned
    assert far.sender.unreachable and all(wire.is_closing() for wire in far.wires[:-1])
    far.state = "up"
    await sleep_until(49)
    assert far.numbers() == [1, 1] and not far.sender.unreachable
    assert far.context.loop.times_of("resend_to") == far.called[-1:]
    why = "it does not answer" if state == "hung" else "nobody is there"
    assert caplog.messages == [f"cannot reach b-0, retrying: {why}", "reconnected to b-0"]
    await far.sender.close(0)


@pytest.mark.parametrize(
    ("state", "message", "logged"),
    [
        ("up", (MessageKind.PING,), "b-0: invalid message: unexpected message of kind 5"),
        ("up", (MessageKind.WELCOME, {}), "b-0: invalid message: unexpected message of kind 2"),
        ("up", (MessageKind.REFUSED, "no"), "b-0: it refuses the connection: no"),
        ("hung", (MessageKind.ACK, 1), "retrying: invalid message: unexpected message of kind 6"),
        (
            "hung",
            (MessageKind.WELCOME, {"node": "c-0"}),
            "retrying: invalid message: this is 'c-0'",
        ),
        ("hung", (MessageKind.REFUSED, "no"), "retrying: it refuses the connection: no"),
    ],
)
@in_virtual_time
async def test_the_log_says_why_a_sender_has_hung_up(
    state: str, message: tuple[Any, ...], logged: str, caplog: pytest.LogCaptureFixture
) -> None:
    far = Far(state)
    await far.gets(1)
    for second in (1, 2):
        far.wire.say(*message)
        await sleep_until(second)
    assert [wire.closed_at for wire in far.wires] == [0, 1, None]
    assert caplog.messages[0].endswith(logged) and far.sender.outstanding == 1
    assert far.context.counters.frames_refused == 2 * (message[0] != MessageKind.REFUSED)


@in_virtual_time
async def test_a_sender_that_has_nothing_to_send_leaves_a_lost_peer_alone() -> None:
    far = Far()
    await far.gets(1)
    wire = far.wire
    wire.say(MessageKind.ACK, 1)
    wire.abort()
    await sleep_until(50)
    assert (far.called, far.context.loop.times_of("resend_to")) == ([0], [0])
    assert far.context.counters.peers_disconnected == 0


@in_virtual_time
async def test_only_after_a_connection_that_has_lasted_a_sender_calls_again_at_once() -> None:
    far = Far(backoff_first=1, backoff_last=4, keepalive=100)
    await sleep_until(10)
    await far.gets(1)
    for breaks in (15, 18, 30, 31):
        await sleep_until(breaks)
        far.wire.abort()
    await sleep_until(35)
    assert [round(time) for time in far.called] == [10, 15, 19, 30, 32]
    counters = far.context.counters
    assert (counters.connections_made, counters.connections_lost) == (5, 4)


@pytest.mark.parametrize(("position", "again"), [(0, [3, 4, 5]), (3, [4, 5]), (4, [5])])
@in_virtual_time
async def test_a_sender_goes_on_behind_what_the_peer_has(position: int, again: list[int]) -> None:
    """A peer that has restarted says 0.  It does not get what it has acknowledged before."""
    far = Far()
    await far.gets(1, 2, 3)
    await far.gets(4)
    wire = far.wire
    assert far.numbers() == [1, 1, 2, 3, 4]
    for acknowledged in (2, 1):
        wire.say(MessageKind.ACK, acknowledged)
    far.position = position
    wire.abort()
    await far.gets(5)
    await sleep_until(1)
    assert far.numbers() == [again[0], *again]
    assert (far.sender.outstanding, far.sender.queued_bytes) == (5, 0)
    far.wire.say(MessageKind.ACK, 5)
    assert far.sender.outstanding == 0


@in_virtual_time
async def test_a_sender_hangs_up_after_two_pings_without_an_answer() -> None:
    far = Far(keepalive=5)
    await far.gets(1)
    wire = far.wire
    for answered, round_trip in ((1, 1), (12, 2)):
        await sleep_until(answered)
        wire.say(MessageKind.ACK, 1)
        assert far.sender.round_trip == round_trip
    await sleep_until(40)
    assert (wire.times_of(MessageKind.PING), wire.closed_at) == ([0, 5, 10, 15, 20], 25)
    assert far.context.counters.peers_disconnected == 1


@pytest.mark.parametrize("sign", ["none", "reads", "answers"])
@in_virtual_time
async def test_inserts_wait_for_a_full_queue_only_while_the_peer_shows_signs_of_life(
    sign: str,
) -> None:
    far = Far(queue_limit=250, stall=2, keepalive=100)
    await far.gets(1)
    wire = far.wire
    wire.unread, far.state = 1000, "hung"
    wire.connection.pause_writing()
    await far.gets(2, 3)
    assert not far.sender.congested
    await far.gets(4)
    assert far.sender.congested and wire.times_of(MessageKind.PING) == [0, 0]
    await sleep_until(1)
    if sign == "answers":
        wire.say(MessageKind.ACK, 0)
    wire.unread -= sign == "reads"
    await sleep_until(5)
    end = 2 if sign == "none" else 4
    assert wire.closed_at == end
    assert not far.sender.congested and far.context.loop.times_of("congestion_changed")[-1] == end
    assert (len(far.sender.queue), far.context.counters.rows_lost) == (4, 0)
    await sleep_until(20)  # it has also missed the handshake
    assert (len(far.sender.queue), far.context.counters.rows_lost) == (2, 2)
    assert ("b-0", 1, 2) in [arguments for *_, arguments in far.context.loop.calls]


@pytest.mark.parametrize("takes", [1, 5])
@in_virtual_time
async def test_a_sender_that_closes_waits_a_while_for_its_queue(takes: float) -> None:
    far = Far()
    await far.gets(1)
    wire = far.wire
    wire.connection.pause_writing()
    await far.gets(2)
    asyncio.get_running_loop().call_later(takes, wire.connection.resume_writing)
    await far.sender.close(timeout=3)
    await sleep_until(50)
    assert wire.closed_at == pytest.approx(min(takes, 3), abs=0.02)
    assert (far.numbers(), far.called) == ([1, 1, 2] if takes < 3 else [1, 1], [0])


# ------------------------------------------------------------------ who is called


def caller(inbound: Inbound, name: str = "", incarnation: int = 1) -> Wire:
    """Connect as a peer, or without a name as a client."""
    wire = Wire(InboundConnection(inbound))
    wire.put(add_length_prefix(hello_message("c", name, "a-0", incarnation)))
    return wire


@in_virtual_time
async def test_strangers_and_peers_have_their_time_to_speak_and_clients_may_be_silent() -> None:
    inbound = Inbound(context(handshake=2, keepalive=1))
    stranger, client = Wire(InboundConnection(inbound)), caller(inbound)
    peer = caller(inbound, "b-0")
    for time, message in ((5, (MessageKind.PING,)), (8, (MessageKind.ROWS, "b-0", {}))):
        await sleep_until(time)
        peer.say(*message)
    await sleep_until(50)
    assert [wire.closed_at for wire in (stranger, peer, client)] == [2, 12, None]
    assert inbound.connections == {client.connection} and not inbound.unidentified


@in_virtual_time
async def test_a_peer_that_calls_again_is_told_how_far_its_process_has_come() -> None:
    inbound = Inbound(context())
    wires, told = [], []
    for incarnation, start in ((1, 3), (1, 5), (1, 9), (2, 1)):
        wires.append(wire := caller(inbound, "b-0", incarnation))
        told.append(wire.got[0][1][1]["position"])
        wire.say(MessageKind.START, start)
        for _ in range(2):
            wire.say(MessageKind.ROWS, "b-0", {})
        await asyncio.sleep(0)
    assert told == [0, 4, 6, 0]
    assert [wire.is_closing() for wire in wires[:2]] == [True, True]
    arrived = [row[1:3] for name, _, row in inbound.context.loop.calls if name == "on_rows_arrived"]
    assert arrived == [(1, 3), (1, 4), (1, 5), (1, 6), (1, 9), (1, 10), (2, 1), (2, 2)]
    assert inbound.context.counters.frames_missed == 2


@in_virtual_time
async def test_a_client_may_read_slowly_but_not_stop() -> None:
    inbound = Inbound(context(keepalive=1))
    slow, recovered = caller(inbound), caller(inbound)
    for wire in (slow, recovered):
        wire.unread = 1000
        wire.connection.pause_writing()
        wire.say(MessageKind.REQUEST, 1, "status", ())
    await sleep_until(2)
    recovered.connection.resume_writing()
    slow.unread -= 1
    await sleep_until(4)
    slow.connection.send(body := pack([MessageKind.UPDATE]))  # this is no sign of life
    slow.unread += len(add_length_prefix(body))
    await sleep_until(50)
    assert inbound.context.loop.times_of("request") == [2]
    assert (recovered.reading, recovered.closed_at, slow.reading) == (True, None, False)
    assert (slow.closed_at, inbound.context.counters.clients_disconnected) == (6, 1)
    assert inbound.context.loop.times_of("on_disconnect") == [6] and inbound.clients == 1


@in_virtual_time
async def test_who_stops_in_a_long_message_is_disconnected_only_if_others_wait() -> None:
    inbound = Inbound(context(keepalive=1))
    wires = [caller(inbound) for _ in range(LONG_FRAMES + 1)]
    *sending, waiting = wires
    for wire in sending:
        wire.put(LENGTH.pack(LONG))
    await sleep_until(10)
    waiting.put(LENGTH.pack(LONG))
    assert [wire.reading for wire in wires] == [True] * LONG_FRAMES + [False]
    for wire in sending[1:]:
        wire.put(b"x")
    await sleep_until(50)
    assert [wire.closed_at for wire in wires] == [12] + [None] * LONG_FRAMES
    assert waiting.reading
