"""Splits a stream of bytes into messages, and packs messages into bytes.

TCP delivers a stream without boundaries.  So each message travels as a frame: its
length in four bytes, big-endian, then the message in MessagePack.  A message is an
array, and its first element says what kind it is.  The evaluators read and write
messages with rows; all others are read and written by `runtime/network`,
`runtime/node/clients/request_handlers.py` and `runtime/client`.  docs/reference/wire.md describes
the protocol for other languages.

TCP's own checksum misses some errors, and one wrong bit in a message of a log can corrupt the state
permanently.  So without TLS, the two sides of a connection may agree to end each frame with a
CRC-32.

A HELLO asks for that with `checksums: true`.  A node says the same in its WELCOME, unless it uses
TLS.  The last field of the WELCOME is then `checksum`: the CRC-32 of the HELLO
message, followed by the WELCOME message without these four bytes.  Each later frame, in both
directions, ends with the CRC-32 of its message, and its length includes these four bytes.  The
checksum is zlib's, big-endian.  A side that finds a wrong or missing one closes the connection.
"""

import asyncio
import threading
import zlib
from collections.abc import Callable, Mapping, Sequence, Set
from enum import IntEnum
from functools import cached_property
from itertools import chain
from struct import Struct
from typing import Any, cast

import msgpack

from bloomish.ir.scalars import BY_CLASS, from_extension, to_extension
from bloomish.ir.value_order import order_key, to_plain_value
from bloomish.runtime.evaluate.evaluator import FRAME_MAXIMUM, MIB
from bloomish.runtime.evaluate.evaluators import is_engine_built
from bloomish.runtime.network.tls_records import TlsRecords

REQUEST = "request"
"""The column that connects a question with its answer."""
PROTOCOL = 1
"""Version of the protocol.  Both sides of a connection must use the same one."""

LENGTH = CHECKSUM = Struct(">I")
HELLO_MAXIMUM = 1 << 16
"""Largest frame that is accepted before a valid HELLO."""
BUFFER = 1 << 16
PEER_BUFFER = 2 * MIB
"""The size that the buffer of a peer's connection may keep.  It can be large, because a node has
few peers.
"""

TOO_BIG = "too big"
"""The kind of error of a query that is too big.  A REPLY has it in place of the result."""
UNAVAILABLE = "unavailable"
"""The kind of error of a request that has waited in vain, and had no effect."""
GARBLED = "the network has garbled a frame: its checksum is wrong"


class MessageKind(IntEnum):
    """The kinds of messages."""

    HELLO = 0  # [0, {protocol, cluster, from, to, incarnation}]: sent first, by the dialer
    ROWS = 1  # [1, from, {channel: rows}]: from node to node
    WELCOME = 2  # [2, {protocol, cluster, node, incarnation, position, ...}]: answers HELLO
    REFUSED = 3  # [3, reason, may return]: the last message before the connection is closed
    START = 4  # [4, number]: the number of the next ROWS frame; later frames count from there
    PING = 5  # [5]: answered by ACK
    ACK = 6  # [6, number]: all ROWS frames up to this number have arrived
    REQUEST = 7  # [7, id, verb, arguments]: from a client
    REPLY = 8  # [8, id, error or nil, result]: answers a REQUEST
    UPDATE = 9  # [9, watch, tick, added, removed, first]: rows for a client that watches
    KEPT = 10  # [10, stream, first, number, packed rows]: rows that the sender keeps on disk
    COMMITTED = 11  # [11, stream, below, beyond]: which KEPT messages have been committed
    ANSWERS = 12  # [12, output, ids, rows]: stands for the REPLY to each of several questions
    COMPARE = 13  # [13, name, verb, content]: two nodes compare their tables, and fetch rows


EFFECTS = frozenset({"insert", "ask", "replay", "insert_at", "declare_idle", "accept_stale_keys"})
"""Requests that change something.  A node takes each of them once, however often it comes."""
TOO_SLOW = "slow"
"""In REFUSED: the client may return, but it has missed rows."""
START_OF_ROWS = b"\x93\x01"
"""The first bytes of a ROWS message: an array of three that starts with 1."""
START_OF_DURABLE = (b"\x95\x0a", b"\x94\x0b")
"""The first bytes of KEPT and COMMITTED messages."""
START_OF_COMPARISON = b"\x94\x0d"
"""The first bytes of a COMPARE message."""


class MalformedMessage(ValueError):
    """These bytes are not a valid message."""


def _encode_extension(value: object) -> object:
    if type(value) in BY_CLASS:  # the checks of `bare` and of `ExtType` would take most of the time
        return tuple.__new__(msgpack.ExtType, to_extension(value))
    if isinstance(value, (frozenset, set)):
        return sorted(value, key=order_key)
    if (inside := to_plain_value(value)) is not value:
        return inside if isinstance(inside, (tuple, str, int)) else _encode_extension(inside)
    return msgpack.ExtType(*to_extension(value))


def make_packer() -> Callable[[object], bytes]:
    """Return a function like `pack`, for use in one thread.  Its buffer never shrinks."""
    return msgpack.Packer(default=_encode_extension, use_bin_type=True).pack  # type: ignore[no-any-return]


class _Packer(threading.local):
    """Keeps one packer per thread, because creating a packer takes longer than using it."""

    def __init__(self) -> None:
        self.pack = make_packer()


_PACKER = _Packer()


def pack(message: object) -> bytes:
    """Pack a message into the body of a frame.  Sets become sorted arrays."""
    body = _PACKER.pack(message)
    if len(body) > MIB:
        _PACKER.pack = make_packer()
    return body


def _decode_extension(code: int, data: bytes) -> object:
    try:
        return from_extension(code, data)
    except ValueError:
        return msgpack.ExtType(code, data)


def unpack_value(packed: bytes, strict: bool = True) -> Any:
    """Unpack a value, with arrays as tuples.  Raise MalformedMessage.

    Unless it is `strict`, a map may have keys that are not text.
    """
    try:
        return msgpack.unpackb(
            packed, use_list=False, raw=False, strict_map_key=strict, ext_hook=_decode_extension
        )
    except (ValueError, TypeError, OverflowError, RecursionError) as fault:
        raise MalformedMessage(f"not MessagePack: {fault}") from fault


def unpack_message(body: bytes, strict: bool = True) -> tuple[Any, ...]:
    """Unpack the message in the body of a frame, as `unpack_value` does."""
    message = unpack_value(body, strict)
    if not isinstance(message, tuple) or not message or type(message[0]) is not int:
        raise MalformedMessage("not an array that starts with the kind of the message")
    return message


def add_length_prefix(body: bytes) -> bytes:
    """Return the frame of a body: its length, then the body."""
    return LENGTH.pack(len(body)) + body


def hello_message(
    cluster: str,
    sender: str,
    receiver: str,
    incarnation: int,
    identity: str | None = None,
    **more: object,
) -> bytes:
    """Return a HELLO message.  A client has no address, so its `sender` is empty."""
    return pack(
        [
            MessageKind.HELLO,
            {
                "protocol": PROTOCOL,
                "cluster": cluster,
                "from": sender,
                "to": receiver,
                "incarnation": incarnation,
                "identity": identity,
                **more,
            },
        ]
    )


def frame_of_rows(sender: str, packed: bytes) -> bytes:
    """Return a ROWS message whose rows, by channel, have been packed already."""
    return START_OF_ROWS + pack(sender) + packed


def rows_in_frame(body: bytes) -> dict[str, tuple[tuple[object, ...], ...]]:
    """Return the rows of a frame between nodes, without checking them against a program."""
    message = unpack_message(body)
    if message[0] in (MessageKind.COMMITTED, MessageKind.COMPARE):
        return {}
    if message[0] == MessageKind.KEPT and len(message) == 5 and isinstance(message[4], bytes):
        return rows_in_frame(frame_of_rows("", message[4]))
    if message[0] != MessageKind.ROWS or len(message) != 3 or not isinstance(message[2], dict):
        raise MalformedMessage("not a frame of rows")
    return message[2]


def channels_in_frame(body: bytes) -> list[str]:
    """Return the names of the channels in a ROWS message, without looking at the rows."""
    unpacker = msgpack.Unpacker(max_buffer_size=0, read_size=len(body))
    unpacker.feed(body)
    unpacker.read_array_header()
    unpacker.skip()  # the kind
    unpacker.skip()  # the sender
    names = []
    for _ in range(unpacker.read_map_header()):
        names.append(unpacker.unpack())
        unpacker.skip()
    return names


def without_channels(wires: Set[str], body: bytes) -> bytes:
    """Return a frame between nodes without the rows of some plain channels."""
    if not body.startswith(START_OF_ROWS) or wires.isdisjoint(names := channels_in_frame(body)):
        return body
    if wires >= {*names}:  # reading the rows would take much longer
        unpacker = msgpack.Unpacker(max_buffer_size=0)
        unpacker.feed(body[len(START_OF_ROWS) : HELLO_MAXIMUM])
        return frame_of_rows(unpacker.unpack(), pack({}))
    _, sender, rows = unpack_message(body)
    return frame_of_rows(sender, pack({wire: rows[wire] for wire in rows if wire not in wires}))


def count_rows(body: bytes) -> int:
    """Count the rows that are lost with a frame between nodes.  Durable rows are sent again."""
    if not body.startswith(START_OF_ROWS):
        return 0
    return sum(len(rows) for rows in rows_in_frame(body).values())


def keep_freed_memory() -> None:
    """Make glibc keep the memory of long frames for reuse, by allocating one large block.

    glibc returns freed blocks to the system until it has once freed a larger block.  Getting that
    memory back costs more than filling it.  The block here is never touched, so it costs nothing.
    """
    bytes(FRAME_MAXIMUM // 2)


class FramedConnection(asyncio.BufferedProtocol):
    """A connection that passes on whole frames.

    It reads straight into one buffer, because asyncio's plain Protocol allocates a new
    buffer for every read.  Subclasses implement `frame_received` and `protocol_error`,
    and may implement `on_partial_frame`, `take_frames` and `batch_done`.
    """

    transport: asyncio.Transport
    _socket_transport: asyncio.Transport
    """The transport below that of TLS, or else `transport` itself."""

    def __init__(self) -> None:
        self.limit = HELLO_MAXIMUM
        self.open = False
        self.socket = -1
        """The file descriptor of the socket."""
        self._buffer = bytearray(BUFFER)
        self._view = memoryview(self._buffer)
        self._start = 0
        """Start of the bytes that have been read and not yet passed on."""
        self._end = 0
        """End of these bytes."""
        self._need = 4
        """Bytes that the current frame needs: 4 until its length is known."""
        self.holds: set[str] = set()
        """The reasons why no frames are handled now: see `hold`."""
        self.gathers = False
        """Whether all frames of an iteration of the event loop are written together."""
        self.spare = 2 * BUFFER
        """The size in bytes that the buffer may keep when no long frame needs it."""
        self.takes_frames = False
        """Whether `take_frames` sees each complete frame first, unless frames have checksums."""
        self.has_checksums = False
        """Whether each frame ends with a checksum, in both directions."""
        self._crc32: Callable[[bytes], int] = zlib.crc32
        self._gathered: list[bytes] = []
        self._gathered_bytes = 0

    @property
    def unhandled_bytes(self) -> int:
        """Number of bytes that have arrived and were not passed on."""
        return self._end - self._start

    # -- for subclasses

    def frame_received(self, body: bytes) -> None:
        """Handle one frame."""
        raise NotImplementedError

    def on_partial_frame(self, size: int) -> None:
        """React to a frame that has arrived only in part.  This may happen many times per frame."""

    def take_frames(self, buffer: bytearray, span: tuple[int, int]) -> int:
        """Handle the leading frames together, if possible.  Return their size in bytes."""
        raise NotImplementedError

    def batch_done(self) -> None:
        """Finish one read from the socket, after all its frames have been passed on."""

    def protocol_error(self, reason: str) -> None:
        """Close the connection because the other side sent something invalid."""
        raise NotImplementedError

    # -- waiting

    def hold(self, reason: str) -> None:
        """Read nothing and handle no more frames until `release` is called with this reason."""
        self.holds.add(reason)
        self.transport.pause_reading()

    def release(self, reason: str) -> None:
        """Remove this reason to wait.  Resume reading soon if no other reason is left."""
        if reason in self.holds:
            self.holds.remove(reason)
            asyncio.get_running_loop().call_soon(self._resume_frames)

    def _resume_frames(self) -> None:
        if self.open and not self.holds:
            self._handle_frames()
        if self.open and not self.holds:
            self.transport.resume_reading()

    # -- writing

    def allow_large_frames(self) -> None:
        """Accept frames of full size.  Call this once the other side has identified itself."""
        self.limit = FRAME_MAXIMUM

    def send_checked_welcome(self, hello: bytes, fields: Mapping[str, object]) -> None:
        """Answer a HELLO that asks for checksums, with a checksum over both HELLO and WELCOME."""
        start = pack([MessageKind.WELCOME, {**fields, "checksum": bytes(CHECKSUM.size)}])[
            : -CHECKSUM.size
        ]
        self.send(start + CHECKSUM.pack(zlib.crc32(hello + start)))
        self._use_checksums()

    def check_welcome(self, hello: bytes, welcome: bytes, fields: Mapping[str, object]) -> None:
        """Check the answer to a HELLO that has asked for checksums.  Raise MalformedMessage.

        Either of the fields `checksum` and `checksums` turns checksums on, so one flipped bit
        cannot turn them off.
        """
        if "checksum" in fields or ("checksums" in fields and fields["checksums"]):
            expected = CHECKSUM.pack(zlib.crc32(hello + welcome[: -CHECKSUM.size]))
            if "checksum" not in fields or fields["checksum"] != expected:
                raise MalformedMessage(GARBLED)
            self._use_checksums()

    def _use_checksums(self) -> None:
        self.has_checksums = True
        self.limit += CHECKSUM.size
        if is_engine_built():
            from bloomish._engine import crc32

            self._crc32 = crc32

    def _checksummed_frame(self, body: bytes) -> bytes:
        checksum = CHECKSUM.pack(self._crc32(body))
        return b"".join((LENGTH.pack(len(body) + CHECKSUM.size), body, checksum))

    def can_send(self) -> bool:
        """Return whether the connection can still send. asyncio itself reports failures late."""
        return self.open and not (
            self.transport.is_closing() or self._socket_transport.is_closing()
        )

    def send(self, body: bytes) -> None:
        """Write one frame, or drop it if the connection is closed or has failed."""
        if not self.gathers:
            if self.can_send():
                self.write(body)
            return
        if not self._gathered:
            self._loop.call_soon(self.flush)
        if not self.has_checksums:
            self._gathered += (LENGTH.pack(len(body)), body)
        else:
            self._gathered.append(self._checksummed_frame(body))
        self._gathered_bytes += len(body)
        if self._gathered_bytes > BUFFER:
            self.flush()

    def write(self, body: bytes) -> None:
        """Write one frame now, to a connection that works."""
        if not self.has_checksums:
            self.transport.write(LENGTH.pack(len(body)) + body)
        else:
            self.transport.write(self._checksummed_frame(body))

    def send_all(self, bodies: Sequence[bytes]) -> None:
        """Write several frames now."""
        if len(bodies) == 1 and not self._gathered:
            if self.can_send():
                self.write(bodies[0])
            return
        if not self.has_checksums:
            self._gathered += chain.from_iterable(
                zip(map(LENGTH.pack, map(len, bodies)), bodies, strict=True)
            )
        else:
            self._gathered += map(self._checksummed_frame, bodies)
        self.flush()

    def flush(self) -> None:
        """Write the frames gathered in this iteration of the event loop, in one system call.

        Gathering pays, because a system call costs as much as handling a frame.
        """
        if self._gathered and self.can_send():
            self.transport.write(b"".join(self._gathered))
        self._gathered.clear()
        self._gathered_bytes = 0

    def close(self) -> None:
        """Close the connection after everything written has been sent."""
        if self.open:
            self.flush()
            self.open = False
            self.transport.close()

    def abort(self) -> None:
        """Close the connection at once."""
        self.open = False
        self.transport.abort()

    # -- while the native loop uses the socket

    def is_quiet(self) -> bool:
        """Return whether the connection works, and no bytes wait in either direction."""
        if self.holds or self._gathered or self._start != self._end or not self.can_send():
            return False
        if self.records is not None and not self.records.is_quiet:
            return False
        below = self._socket_transport
        return not (self.transport.get_write_buffer_size() or below.get_write_buffer_size())

    @cached_property
    def records(self) -> TlsRecords | None:
        """The object that encrypts the connection, or None without TLS."""
        protocol = getattr(self.transport, "_ssl_protocol", None)
        return None if protocol is None else TlsRecords(protocol)

    def wire_bytes(self, body: bytes) -> bytes:
        """Return a frame as the socket must get it next.  Return nothing while other bytes wait."""
        if not self.can_send() or self._socket_transport.get_write_buffer_size():
            return b""
        frame = self._checksummed_frame(body) if self.has_checksums else add_length_prefix(body)
        return frame if self.records is None else self.records.encrypt(frame)

    def write_unsent_bytes(self, data: bytes) -> None:
        """Write bytes that the socket has not taken.  They are encrypted already."""
        self._socket_transport.write(data)

    def take_bytes(self, data: bytes) -> None:
        """Handle bytes that the native loop has read from the socket, and has left to Python."""
        if self.open:
            self._start = self._end = 0
            if len(data) > len(self._buffer) - BUFFER // 2:
                self._replace_buffer(len(data) + BUFFER)
            self._view[: len(data)] = data
            try:
                self.buffer_updated(len(data))
            except Exception as fault:  # as in asyncio, only this connection ends
                message = "a message ended in a bug of bloomish"
                self._loop.call_exception_handler({"message": message, "exception": fault})
                self.abort()

    # -- reading, called by asyncio

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Remember the transport of the new connection."""
        # Not `isinstance`, because the transports of uvloop have a base class of their own.
        self.transport = cast(asyncio.Transport, transport)
        # asyncio's TLS transport does not report that the connection below it has failed.
        below = getattr(getattr(transport, "_ssl_protocol", None), "_transport", None)
        self._loop = asyncio.get_running_loop()  # each such call is a system call
        self._socket_transport = below or self.transport
        if (socket := transport.get_extra_info("socket")) is not None:
            self.socket = socket.fileno()
        self.open = True

    def get_buffer(self, sizehint: int) -> memoryview:
        """Return free space for the next read."""
        if self._start == self._end:
            self._start = self._end = 0
        free = len(self._buffer) - self._end
        if self._start + self._need > len(self._buffer) and free < BUFFER // 2:
            # Grow the buffer only with the bytes that have arrived, because anybody can announce a
            # long frame.
            allowed = max(2 * (self._end - self._start), self.spare - 2 * BUFFER)
            self._replace_buffer(min(self._need, allowed) + BUFFER)
        return self._view[self._end :]

    def _replace_buffer(self, size: int) -> None:
        """Allocate a new buffer and move the bytes that were not passed on to its start."""
        buffer = bytearray(size)
        held = self._end - self._start
        buffer[:held] = self._view[self._start : self._end]
        self._buffer = buffer
        self._view = memoryview(buffer)
        self._start, self._end = 0, held

    def buffer_updated(self, nbytes: int) -> None:
        """Pass on the frames that are complete after a read of `nbytes` bytes."""
        self._end += nbytes
        if not self.holds:
            self._handle_frames()

    def _handle_frames(self) -> None:
        start, end = self._start, self._end
        while end - start >= 4:
            (size,) = LENGTH.unpack_from(self._buffer, start)
            if size > self.limit:
                self.protocol_error(
                    f"a frame of {size:,} bytes, but at most {self.limit:,} are accepted"
                )
                break
            stop = start + 4 + size
            if stop > end:
                self._need = size + 4
                self.on_partial_frame(size)
                break
            if self.has_checksums:
                middle = max(stop - CHECKSUM.size, start + 4)
                body = bytes(self._view[start + 4 : middle])
                if self._view[middle:stop] != CHECKSUM.pack(self._crc32(body)):
                    self.protocol_error(GARBLED)
                    break
                start = self._start = stop
                self.frame_received(body)
            elif self.takes_frames and (taken := self.take_frames(self._buffer, (start, end))):
                start = self._start = start + taken
            else:
                body = bytes(self._view[start + 4 : stop])
                start = self._start = stop
                self.frame_received(body)
            if not self.open or self.holds:
                break
        else:
            self._need = 4
        if self._start == self._end and len(self._buffer) > self.spare:
            # Give the large buffer back: the connection may now be idle for long.
            self._replace_buffer(BUFFER)
        self.batch_done()
