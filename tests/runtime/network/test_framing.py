"""Messages in frames, and when a connection reads and writes them."""

import asyncio
from contextlib import suppress
from types import SimpleNamespace
from typing import Any
from zlib import crc32

import pytest

from bloomish.runtime.evaluate.evaluator import FRAME_MAXIMUM
from bloomish.runtime.network.framing import (
    BUFFER,
    LENGTH,
    FramedConnection,
    MalformedMessage,
    MessageKind,
    add_length_prefix,
    count_rows,
    pack,
    rows_in_frame,
    unpack_message,
)
from tests.runtime.network.test_patience import Wire
from tests.runtime.network.test_stream import Collector
from tests.runtime.node.support import in_virtual_time

ROWS = {"c": ((1,), (2,))}


@pytest.mark.parametrize("kind", [True, 1.0, "1", None])
def test_the_kind_of_a_message_is_a_whole_number(kind: object) -> None:
    with pytest.raises(MalformedMessage, match="starts with the kind"):
        unpack_message(pack([kind, "a-0", ROWS]))


@pytest.mark.parametrize(
    ("message", "rows", "lost"),
    [
        ((MessageKind.ROWS, "a-0", ROWS), ROWS, 2),
        ((MessageKind.KEPT, "stream", 1, 1, pack(ROWS)), ROWS, 0),
        ((MessageKind.COMMITTED, "stream", 1, ()), {}, 0),
    ],
)
def test_only_rows_that_are_not_durable_are_lost_with_their_frame(
    message: tuple[object, ...], rows: object, lost: int
) -> None:
    assert (rows_in_frame(pack(message)), count_rows(pack(message))) == (rows, lost)


@pytest.mark.parametrize(
    "message",
    [
        (MessageKind.ACK, "a-0", ROWS),
        (MessageKind.ROWS, "a-0", ROWS, 1),
        (MessageKind.ROWS, "a-0", 1),
        (MessageKind.ACK, "stream", 1, 1, pack(ROWS)),
        (MessageKind.KEPT, "stream", 1, 1, pack(ROWS), 1),
        (MessageKind.KEPT, "stream", 1, 1, ROWS),
    ],
)
def test_what_only_looks_like_a_frame_of_rows_is_malformed(message: tuple[object, ...]) -> None:
    with pytest.raises(MalformedMessage, match="not a frame of rows"):
        rows_in_frame(pack(message))


@pytest.mark.parametrize(("size", "most"), [(10, 1), (BUFFER - 100, 1), (32 * BUFFER, 8)])
def test_a_frame_that_arrives_in_many_pieces_is_seldom_copied(size: int, most: int) -> None:
    collector, frame = Collector(), add_length_prefix(bytes(size))
    buffers = {}
    for start in range(0, len(frame), step := len(frame) // 200 + 1):
        buffer = collector.get_buffer(-1).obj
        buffers[id(buffer)] = buffer
        collector.feed(frame[start : start + step])
    assert collector.bodies == [bytes(size)] and len(buffers) <= most


class Recorder(Wire):
    """The other end of a connection, which notes each call."""

    def __init__(self, connection: FramedConnection) -> None:
        self.calls: list[bytes | str] = []
        super().__init__(connection)

    def write(self, data: Any) -> None:
        self.calls.append(data)

    def close(self) -> None:
        self.calls.append("close")


@in_virtual_time
async def test_frames_wait_until_the_last_reason_to_hold_them_is_gone() -> None:
    wire = Wire(collector := Collector())
    collector.hold("one")
    collector.hold("two")
    wire.put(add_length_prefix(b"x"))
    for reason, free in (("other", False), ("one", False), ("two", True)):
        collector.release(reason)
        await asyncio.sleep(0)
        assert (collector.bodies, wire.reading) == ([b"x"] * free, free)


@pytest.mark.parametrize("by_a_frame", [False, True])
@in_virtual_time
async def test_a_connection_that_is_closed_while_it_waits_reads_nothing_more(
    by_a_frame: bool,
) -> None:
    wire = Wire(collector := Collector())
    collector.hold("one")
    wire.put(LENGTH.pack(collector.limit + 1) * by_a_frame + add_length_prefix(b"x"))
    collector.release("one")
    if not by_a_frame:
        collector.close()
    await asyncio.sleep(0)
    assert (collector.bodies, collector.open, wire.reading) == ([], False, False)


@in_virtual_time
async def test_the_frames_of_a_turn_are_written_together_unless_they_are_long() -> None:
    wire = Recorder(connection := FramedConnection())
    connection.gathers = True
    for bodies, at_once in (([b"a", b"b"], False), ([b"c", bytes(BUFFER)], True), ([b"d"], False)):
        for body in bodies:
            connection.send(body)
        assert bool(wire.calls) == at_once
        await asyncio.sleep(0)
        assert wire.calls == [b"".join(map(add_length_prefix, bodies))]
        wire.calls.clear()


@pytest.mark.parametrize(
    ("end", "calls"), [("close", [add_length_prefix(b"a"), "close"]), ("abort", [])]
)
@in_virtual_time
async def test_closing_writes_what_was_sent_before_and_aborting_does_not(
    end: str, calls: list[bytes | str]
) -> None:
    wire = Recorder(connection := FramedConnection())
    connection.gathers = True
    connection.send(b"a")
    getattr(connection, end)()
    assert not connection.can_send()
    connection.send(b"b")
    connection.close()
    await asyncio.sleep(0)
    assert wire.calls == calls


@pytest.mark.parametrize("failed", ["tls", "socket"])
@in_virtual_time
async def test_a_connection_with_tls_works_only_while_both_layers_do(failed: str) -> None:
    layers: dict[str, Any] = {name: Wire(FramedConnection()) for name in ("tls", "socket")}
    layers["tls"]._ssl_protocol = SimpleNamespace(_transport=layers["socket"])
    connection = FramedConnection()
    connection.connection_made(layers["tls"])
    assert connection.can_send()
    layers[failed].abort()
    assert not connection.can_send()


def with_each_bit_flipped(data: bytes) -> list[bytes]:
    number = int.from_bytes(data)
    return [(number ^ 1 << bit).to_bytes(len(data)) for bit in range(8 * len(data))]


@in_virtual_time
async def test_no_flipped_bit_passes_a_checksum_or_turns_checksums_off() -> None:
    wire = Recorder(node := FramedConnection())
    node.send_checked_welcome(b"hello", {"checksums": True, "position": 7})
    node.send(b"rows")
    welcome, frame = wire.calls[0][LENGTH.size :], wire.calls[1]
    assert frame == add_length_prefix(b"rows" + LENGTH.pack(crc32(b"rows")))

    def received(data: bytes, hello: bytes = b"hello", welcome: bytes = welcome) -> list[bytes]:
        other = Collector()
        with suppress(MalformedMessage, LookupError, TypeError):
            other.check_welcome(hello, welcome, unpack_message(welcome)[1])
            other.feed(data)
        return other.bodies

    assert received(frame) == [b"rows"]
    assert not any(
        received(one + frame) for one in (add_length_prefix(b""), *with_each_bit_flipped(frame))
    )
    assert not any(received(frame, hello=one) for one in with_each_bit_flipped(b"hello"))
    assert not any(received(frame, welcome=one) for one in with_each_bit_flipped(welcome))
    node.send(largest := bytes(FRAME_MAXIMUM))
    assert received(wire.calls[-1]) == [largest]
