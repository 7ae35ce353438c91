"""Three etcd members on this machine, and closed-loop clients that call their leader over gRPC.

The clients do as little as possible in Python, so that etcd itself is measured. They use one
connection, one stream per call, and headers that are packed once. They parse only the
necessary parts of answers (HTTP/2: RFC 9113; HPACK: RFC 7541; gRPC: its specification for HTTP2).
"""

import asyncio
import logging
import shutil
import struct
import subprocess
import time
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path

from benchmarks.embedded import ROOT, free_ports

log = logging.getLogger(__name__)
SOURCE, BUILT = ROOT / "benchmarks" / "peers" / "etcd", ROOT / "build" / "peers" / "etcd"
MEMBERS = 3
PUT, RANGE = "/etcdserverpb.KV/Put", "/etcdserverpb.KV/Range"
TXN = "/etcdserverpb.KV/Txn"
STATUS = "/etcdserverpb.Maintenance/Status"
_DATA, _HEADERS, _RST, _SETTINGS, _PING, _GOAWAY, _WINDOW = 0, 1, 3, 4, 6, 7, 8
_END_STREAM, _ACK, _END_HEADERS = 1, 1, 4
_FIRST_WINDOW, _LONGEST, _WINDOW_SETTING = 65_535, 16_384, 4
_HEAD = struct.Struct(">BHBBI")  # 24 bits of length, then kind, flags and stream


def build() -> None:
    """Build the etcd that `peers/etcd/go.mod` names, if Go is there.  That may take minutes."""
    if shutil.which("go"):
        log.info("building etcd")
        subprocess.run(["go", "build", "-o", BUILT, "."], cwd=SOURCE, check=True)


def _program() -> str:
    return str(BUILT) if BUILT.exists() else "etcd"


def there() -> bool:
    """Return whether etcd is built or installed."""
    return shutil.which(_program()) is not None


def version() -> str:
    """Return the version that etcd prints."""
    if not there():
        raise FileNotFoundError("etcd is not there\n  help: install Go, or the package etcd-server")
    done = subprocess.run([_program(), "--version"], capture_output=True, text=True, check=True)
    return done.stdout.splitlines()[0].removeprefix("etcd Version: ")


# ------------------------------------------------------------------ protocol buffers


def varint(number: int) -> bytes:
    out = bytearray()
    while number > 0x7F:
        out.append(number & 0x7F | 0x80)
        number >>= 7
    out.append(number)
    return bytes(out)


def text(number: int, value: bytes) -> bytes:
    """Return a field of bytes."""
    return varint(number << 3 | 2) + varint(len(value)) + value


def numbers(message: bytes) -> dict[int, int | bytes]:
    """Return the fields of a message that has no fields of fixed size."""
    found: dict[int, int | bytes] = {}
    place = 0

    def take() -> int:
        nonlocal place
        number = shift = 0
        while True:
            byte = message[place]
            place += 1
            number |= (byte & 0x7F) << shift
            shift += 7
            if byte < 0x80:
                return number

    while place < len(message):
        tag = take()
        value: int | bytes = take()
        if tag & 7 == 2:
            value, place = message[place : place + int(value)], place + int(value)
        found[tag >> 3] = value
    return found


def put(key: bytes, value: bytes) -> bytes:
    return text(1, key) + text(2, value)


def put_if(tested: bytes, exists: bool, key: bytes, value: bytes) -> bytes:
    """Return a transaction that puts a value if another key exists, or if it does not."""
    # Compare: greater (1) or equal (0), the version (0), of this key, with 0.
    compare = bytes([1 << 3, exists, 2 << 3, 0]) + text(3, tested) + bytes([4 << 3, 0])
    return text(1, compare) + text(2, text(2, put(key, value)))


def put_all(values: Mapping[str, str]) -> bytes:
    """Return a transaction that puts all values."""
    return b"".join(text(2, text(2, put(k.encode(), v.encode()))) for k, v in values.items())


def get(key: bytes, local: bool = False) -> bytes:
    """Return a range request for one key: linearizable, or else what etcd calls serializable."""
    return text(1, key) + bytes([7 << 3, 1]) * local


# ----------------------------------------------------------------------------- gRPC


def _frame(kind: int, flags: int, stream: int, body: bytes = b"") -> bytes:
    return _HEAD.pack(len(body) >> 16, len(body) & 0xFFFF, kind, flags, stream) + body


def _header(name: bytes, value: bytes) -> bytes:
    """Return a literal field without indexing.

    A name of one byte is an entry of HPACK's static table.
    """
    start = name if len(name) <= 2 else b"\0" + bytes([len(name)]) + name
    return start + bytes([len(value)]) + value


def _block(path: bytes, authority: bytes) -> bytes:
    return (
        b"\x83\x86"  # :method POST, :scheme http
        + _header(b"\x04", path)
        + _header(b"\x01", authority)
        + _header(b"\x0f\x10", b"application/grpc")
        + b"\0\x02te\x08trailers"
    )


Answered = Callable[[bytes | None], None]
"""Receives the message of an answer, or None if the call failed."""


class Channel(asyncio.Protocol):
    """One connection. Every call has its own stream."""

    def __init__(self, authority: str) -> None:
        self._authority = authority.encode()
        self._blocks: dict[str, bytes] = {}
        self._stream = 1
        self._calls: dict[int, Answered] = {}
        self._messages: dict[int, bytes] = {}
        self._rest = b""
        self._window = _FIRST_WINDOW
        """How many bytes the server takes on a new stream."""
        self._granted = {0: _FIRST_WINDOW}
        """How many more it takes on the whole connection, and on the stream of `ask_long`."""
        self._heard = asyncio.Event()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self._transport = transport
        wide = struct.pack(">HIHI", 2, 0, 4, (1 << 31) - 1)  # no pushes, and the largest windows
        transport.write(
            b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
            + _frame(_SETTINGS, 0, 0, wide)
            + _frame(_WINDOW, 0, 0, struct.pack(">I", (1 << 31) - (1 << 17)))
        )

    def call(self, path: str, message: bytes, answered: Answered) -> None:
        """Send one request and wait for its answer."""
        block = self._blocks.get(path)
        if block is None:
            block = self._blocks[path] = _block(path.encode(), self._authority)
        stream = self._stream
        self._stream += 2
        self._calls[stream] = answered
        self._granted[0] -= 5 + len(message)
        self._transport.write(
            _frame(_HEADERS, _END_HEADERS, stream, block)
            + _frame(_DATA, _END_STREAM, stream, struct.pack(">BI", 0, len(message)) + message)
        )

    async def ask(self, path: str, message: bytes) -> bytes:
        """Return the answer to one request."""
        future: asyncio.Future[bytes | None] = asyncio.get_running_loop().create_future()
        # The caller may have stopped waiting before the answer comes.
        self.call(path, message, lambda one: None if future.done() else future.set_result(one))
        answer = await future
        if answer is None:
            raise ConnectionError(f"{path} was refused, or etcd is gone")
        return answer

    async def ask_long(self, path: str, message: bytes) -> bytes:
        """Return the answer to a request of any length.  No other request may be under way.

        Unlike `ask`, this obeys the server's limits on the size of frames and on unread bytes.
        """
        future: asyncio.Future[bytes | None] = asyncio.get_running_loop().create_future()
        stream, self._stream = self._stream, self._stream + 2
        self._calls[stream] = future.set_result
        block = _block(path.encode(), self._authority)
        self._transport.write(_frame(_HEADERS, _END_HEADERS, stream, block))
        data = struct.pack(">BI", 0, len(message)) + message
        self._granted = {0: self._granted[0], stream: 0}
        sent = 0
        while sent < len(data) and not future.done():
            room = min(self._granted[0], self._window + self._granted[stream] - sent, _LONGEST)
            if room <= 0:
                self._heard.clear()
                await self._heard.wait()
                continue
            part = data[sent : sent + room]
            sent += len(part)
            self._granted[0] -= len(part)
            self._transport.write(_frame(_DATA, _END_STREAM * (sent == len(data)), stream, part))
        if (answer := await future) is None:
            raise ConnectionError(f"{path} was refused, or etcd is gone")
        return answer

    def connection_lost(self, fault: Exception | None) -> None:
        """Tell everybody who is still waiting that no answer will come."""
        calls, self._calls = self._calls, {}
        for answered in calls.values():
            answered(None)
        self._heard.set()

    def data_received(self, data: bytes) -> None:
        data = self._rest + data
        place, size = 0, len(data)
        while size - place >= 9:
            high, low, kind, flags, stream = _HEAD.unpack_from(data, place)
            end = place + 9 + (high << 16 | low)
            if end > size:
                break
            self._frame_received(kind, flags, stream, data[place + 9 : end])
            place = end
        self._rest = data[place:]
        self._heard.set()

    def _frame_received(self, kind: int, flags: int, stream: int, body: bytes) -> None:
        if kind == _DATA:
            self._messages[stream] = self._messages.get(stream, b"") + body
        elif kind == _WINDOW and stream in self._granted:
            self._granted[stream] += int.from_bytes(body)
        elif kind in (_SETTINGS, _PING) and not flags & _ACK:
            if kind == _SETTINGS:
                settings = dict(struct.iter_unpack(">HI", body))
                self._window = settings.get(_WINDOW_SETTING, self._window)
            self._transport.write(_frame(kind, _ACK, 0, body if kind == _PING else b""))
        elif kind == _GOAWAY:
            raise ConnectionError(f"the server goes away: {body[8:]!r}")
        is_last = kind == _RST or (flags & _END_STREAM and kind in (_DATA, _HEADERS))
        if is_last and stream in self._calls:  # the server may reset a stream after its answer
            # An answer that failed has trailers but no message.
            message = self._messages.pop(stream, None)
            self._calls.pop(stream)(message[5:] if message is not None else None)

    def close(self) -> None:
        self._transport.abort()


# -------------------------------------------------------------------------- members


@asynccontextmanager
async def leader(
    folder: Path, members: int = MEMBERS, ports: Sequence[int] = ()
) -> AsyncIterator[Channel]:
    """Run members with their data in a folder, and yield a channel to their leader.

    Each one has its own session, as our nodes have, because Linux divides a busy machine between
    sessions.
    """
    ports = ports or free_ports(2 * members)
    peers = ",".join(f"m{n}=http://127.0.0.1:{ports[n]}" for n in range(members))
    processes = []
    try:
        for n in range(members):
            clients = f"http://127.0.0.1:{ports[members + n]}"
            peer = f"http://127.0.0.1:{ports[n]}"
            command = [
                _program(), "--name", f"m{n}", "--data-dir", str(folder / f"m{n}"),
                "--listen-client-urls", clients, "--advertise-client-urls", clients,
                "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
                "--initial-cluster", peers, "--logger", "zap", "--log-level", "fatal",
            ]  # fmt: skip
            nowhere = subprocess.DEVNULL
            processes.append(
                subprocess.Popen(command, stdout=nowhere, stderr=nowhere, start_new_session=True)
            )
        channel = await _find(ports[members:])
        yield channel
        channel.close()
    finally:
        for process in processes:
            process.kill()
        for process in processes:
            process.wait()


async def _find(ports: Sequence[int], timeout: float = 30.0) -> Channel:
    loop = asyncio.get_running_loop()
    deadline = loop.time() + timeout
    while loop.time() < deadline:
        for port in ports:
            try:
                _, channel = await loop.create_connection(
                    lambda port=port: Channel(f"127.0.0.1:{port}"),  # type: ignore[misc]
                    "127.0.0.1",
                    port,
                )
                async with asyncio.timeout(2):
                    status = numbers(await channel.ask(STATUS, b""))
            except OSError, TimeoutError:
                continue
            me = numbers(bytes(status[1]))[2]
            if status.get(4) == me:
                return channel
            channel.close()
        await asyncio.sleep(0.1)
    raise TimeoutError("etcd has no leader")


# ---------------------------------------------------------------------- closed loops


@dataclass
class Played:
    """The results of closed-loop clients."""

    operations: int = 0
    seconds: float = 0.0
    latencies: list[float] = field(default_factory=list)

    @property
    def rate(self) -> float:
        return self.operations / self.seconds

    def latency(self, share: float) -> float:
        """Return a latency in milliseconds."""
        return sorted(self.latencies)[int(len(self.latencies) * share)] * 1000


async def played(
    channel: Channel,
    clients: int,
    seconds: float,
    words: list[tuple[str, str]],
    *,
    reads: bool = True,
    local: bool = False,
) -> Played:
    """Run this many clients for this long. Each makes one call at a time.

    It alternates puts and gets, or only puts.  With `local`, it makes only serializable gets.
    """
    loop = asyncio.get_running_loop()
    over = loop.create_future()
    result = Played()
    going = clients
    clock = time.perf_counter
    pairs = [(put(key.encode(), value.encode()), get(key.encode(), local)) for key, value in words]
    started = clock()

    def start(client: int, number: int) -> None:
        begun = clock()
        write, read = pairs[(number + 7 * client) % len(pairs)]

        def answered(message: bytes | None) -> None:
            nonlocal going
            now = clock()
            if over.done():  # another call failed, or nobody is waiting any more
                return
            if message is None:
                over.set_exception(ConnectionError("etcd refused a call, or is gone"))
                return
            result.operations += 1
            result.latencies.append(now - begun)
            if now - started < seconds:
                start(client, number + 1)
                return
            going -= 1
            if not going:
                result.seconds = now - started
                over.set_result(None)

        if local or (reads and number % 2):
            channel.call(RANGE, read, answered)
        else:
            channel.call(PUT, write, answered)

    for client in range(clients):
        start(client, client)
    await over
    return result
