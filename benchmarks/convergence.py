"""What three replicas without coordination send each other, beside the CRDT library pycrdt.

Each replica is a process behind a proxy, which counts the bytes between replicas and can cut their
connections.  pycrdt has no network, so its figure is the size of an update, once for each link.

Measured on two shared cores of an AMD EPYC, with 100,000 rows.  The bytes are those of all six
links, with acknowledgements and handshakes.  The figures in brackets are for pycrdt 0.14.13: the
size of its update, once for each link that is used.

- One more row costs 331 B (180 B), and 1.2 times the processor time that it costs at 1,000 rows.
  One more element of a set of 100,000 costs 366 B (180 B).
- A cut of a second, with ten new rows, costs 6,540 B (1,040 B).
- A restart with an empty disk costs 0.57 MB (1.5 MB), which is one copy.
- A node that takes 100,000 rows into one map needs at most 95 MiB.
"""

import asyncio
import subprocess
import sys
from collections.abc import AsyncIterator, Iterable, Iterator
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from functools import partial
from importlib.metadata import version
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import psutil

from benchmarks.embedded import free_port
from benchmarks.row import Row, at_most, beside
from bloomish import connect

PROGRAM = Path(__file__).parent / "programs" / "replicas.py"
NAMES = ("replica-0", "replica-1", "replica-2")
JOINER = "replica-3"
LINKS = 6
SMALL = 1_000


class Replicas:
    """Three running replicas, with a client of each."""

    def __init__(self, folder: Path, stack: AsyncExitStack, program: Path = PROGRAM) -> None:
        self.names: tuple[str, ...] = NAMES
        """The nodes of the cluster file at the next start."""
        self.environment: dict[str, str] | None = None
        """That of an earlier release, if the replicas shall run it."""
        self._program = program
        self.bytes = 0
        self.is_cut = False
        self.clients: dict[str, Any] = {}
        self.processes: dict[str, psutil.Process] = {}
        self._folder = folder
        self._stack = stack
        self._ports = {name: free_port() for name in (*NAMES, JOINER)}
        self._proxies: dict[str, int] = {}
        self._writers: set[asyncio.StreamWriter] = set()

    async def open_proxies(self) -> None:
        for name, port in self._ports.items():
            server = await asyncio.start_server(partial(self._forward, port), "127.0.0.1", 0)
            self._stack.callback(server.close)
            self._proxies[name] = server.sockets[0].getsockname()[1]

    async def _forward(self, port: int, *near: Any) -> None:
        with suppress(OSError):
            if not self.is_cut:
                far = await asyncio.open_connection("127.0.0.1", port)
                await asyncio.gather(self._copy(near[0], far[1]), self._copy(far[0], near[1]))
        near[1].close()

    async def _copy(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._writers.add(writer)
        with suppress(OSError):
            while data := await reader.read(1 << 20):
                self.bytes += len(data)
                writer.write(data)
        self._writers.discard(writer)
        writer.close()

    def cut(self) -> None:
        self.is_cut = True
        for writer in self._writers:
            writer.close()

    async def stop(self, name: str) -> None:
        await self.clients.pop(name).close()
        self.processes[name].kill()
        self.processes.pop(name).wait()

    async def start(self, name: str) -> None:
        """Start a replica in the place of its last process.  It keeps its durable tables."""
        if name in self.processes:
            await self.stop(name)
        ports = self._proxies | {name: self._ports[name]}
        lines = (f'{node} = "127.0.0.1:{ports[node]}"' for node in self.names)
        file = self._folder / f"{name}.toml"
        file.write_text("\n".join([f'program = "{self._program}"', "[nodes]", *lines]))
        words = ["-m", "bloomish", "node", name, f"--cluster={file}", f"--data={file}.data"]
        command = [sys.executable, *["-P"] * bool(self.environment), *words]
        process = subprocess.Popen(command, env=self.environment, stderr=subprocess.DEVNULL)
        self._stack.enter_context(process)
        self._stack.callback(process.kill)
        self.processes[name] = psutil.Process(process.pid)
        client = connect(name, cluster=file, timeout=120)
        self.clients[name] = await self._stack.enter_async_context(client)

    async def add(self, collection: str, items: Iterable[int]) -> None:
        await self.clients[NAMES[0]].insert(collection, [(item,) for item in items])

    async def settle(self) -> int:
        """Wait until no replica has sent for a second.  Return the bytes since the last call."""
        before = -1
        while before != self.bytes:
            before = self.bytes
            await asyncio.sleep(1)
        self.bytes = 0
        return before

    async def require_rows(self, count: int) -> None:
        for client in self.clients.values():
            assert len(await client.contents("rows")) == count

    async def bytes_of_rows(self) -> int:
        statuses = [await client.status() for client in self.clients.values()]
        return sum(status["counters"]["bytes_out"] for status in statuses)

    def seconds(self, names: Iterable[str] = NAMES) -> float:
        """Return the processor time of some replicas.  Linux counts it in nanoseconds here."""
        tasks = (Path(f"/proc/{self.processes[name].pid}/task") for name in names)
        files = (file for folder in tasks for file in folder.glob("*/schedstat"))
        return sum(int(file.read_text().split()[0]) for file in files) / 1e9

    async def idle(self, seconds: float) -> tuple[int, float]:
        """Return the bytes and the processor time of some idle seconds."""
        sent, used = self.bytes, self.seconds()
        await asyncio.sleep(seconds)
        return self.bytes - sent, self.seconds() - used

    async def one_by_one(self, collection: str, items: range) -> tuple[float, float]:
        """Return the bytes and the processor time of each item."""
        await self.settle()
        used = self.seconds()
        for item in items:
            await self.add(collection, [item])
            await asyncio.sleep(0.01)
        sent = await self.settle()
        return sent / len(items), (self.seconds() - used) / len(items)


@asynccontextmanager
async def running(rows: int) -> AsyncIterator[Replicas]:
    """Yield replicas that agree on a table with so many rows."""
    with TemporaryDirectory() as folder:
        async with AsyncExitStack() as stack:
            replicas = Replicas(Path(folder), stack)
            await replicas.open_proxies()
            await asyncio.gather(*map(replicas.start, NAMES))
            await replicas.add("add_row", range(rows))
            await replicas.settle()
            await replicas.require_rows(rows)
            yield replicas


def pycrdt_updates(size: int) -> tuple[int, int, int]:
    """Return the bytes of a whole map, of one more key, and of ten more keys."""
    import pycrdt  # type: ignore[import-not-found,unused-ignore]

    document: Any = pycrdt.Doc()
    keys: Any = pycrdt.Map()
    document["keys"] = keys

    def update(items: range) -> int:
        state = document.get_state()
        with document.transaction():
            for item in items:
                keys[str(item)] = True
        return len(document.get_update(state))

    whole = update(range(size))
    return whole, update(range(size, size + 1)), update(range(size + 1, size + 11))


async def _measure(size: int) -> list[Row]:
    whole, one, ten = pycrdt_updates(size)
    peer = f"pycrdt {version('pycrdt')}"

    def traffic(name: str, ours: float, theirs: float, limit: float) -> Row:
        ratio, target = ours / theirs, f"<= {limit:,.0f}"
        return Row(name, "B", ours, peer, theirs, ratio, target, ours <= limit)

    async with running(SMALL) as replicas:
        _, small_row = await replicas.one_by_one("add_row", range(SMALL, SMALL + 100))
    async with running(size) as replicas:
        each, seconds = await replicas.one_by_one("add_row", range(size, size + 100))
        rows = [
            traffic("one more row", each, LINKS * one, 1_000),
            beside("its processor time", "ms", 1e3 * seconds, "small", 1e3 * small_row, at_most=2),
        ]
        replicas.cut()
        for item in range(size + 100, size + 110):
            await replicas.add("add_row", [item])
        await asyncio.sleep(1)
        replicas.is_cut = False
        rows.append(traffic("a cut with ten rows", await replicas.settle(), LINKS * ten, 10_000))
        await replicas.require_rows(size + 110)
        copy = await replicas.bytes_of_rows() / LINKS
        await replicas.start(NAMES[1])
        rows.append(traffic("a restart", await replicas.settle(), whole, copy + 10_000))
        await replicas.require_rows(size + 110)
        await replicas.add("add_element", range(size))
        each, _ = await replicas.one_by_one("add_element", range(size, size + 20))
        rows.append(traffic("one more element of a set", each, LINKS * one, 1_000))
    async with running(0) as replicas:
        await replicas.add("add_key", range(size))
        await replicas.settle()
        status = Path(f"/proc/{replicas.processes[NAMES[0]].pid}/status").read_text()
        peak = int(status.partition("VmHWM:")[2].split()[0]) / 1024
        rows.append(at_most(f"{size:,} rows into one map", "MiB", peak, 300))
    return rows


def run(quick: bool) -> Iterator[Row]:
    """Yield the traffic, the processor time and the memory of replicas with 100,000 elements."""
    yield from asyncio.run(_measure(5_000 if quick else 100_000))
