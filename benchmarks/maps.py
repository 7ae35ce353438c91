"""A shared map with a million keys and 200 watchers.

One replica runs in a process of its own, with a disk. Most figures are its processor time, beside
that for a map with a thousand keys. Each watcher has its own connection.
"""

from __future__ import annotations

import asyncio
import logging
import subprocess
import sys
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable
from contextlib import AsyncExitStack
from pathlib import Path
from tempfile import TemporaryDirectory

import psutil

from benchmarks.embedded import free_ports
from benchmarks.row import Row, beside
from bloomish import connect
from bloomish.runtime.client.state.entries import Item
from bloomish.runtime.client.state.map import Map

log = logging.getLogger(__name__)
SMALL, WATCHERS, CALLS = 1000, 200, 200


def run(quick: bool) -> Iterable[Row]:
    """Yield all figures."""
    with TemporaryDirectory() as folder:
        file = Path(folder, "cluster.toml")
        file.write_text(f'[nodes]\nreplica-0 = "127.0.0.1:{free_ports(1)[0]}"\n')
        command = ["bloomish", "node", "replica-0", f"--cluster={file}", f"--data={folder}"]
        with subprocess.Popen([sys.executable, "-m", *command]) as process:
            try:
                figures = Figures(file, psutil.Process(process.pid))
                yield from asyncio.run(figures.all(50_000 if quick else 1_000_000))
            finally:
                process.kill()


def key(number: int) -> str:
    """Return a key. Those of ten numbers in a row have one prefix."""
    return f"user/{number:08d}"


class Figures:
    """The figures of one node."""

    def __init__(self, file: Path, process: psutil.Process) -> None:
        self.file, self.process = file, process

    async def cost(self, call: Callable[[int], Awaitable[object]], times: int = CALLS) -> float:
        """Return the node's milliseconds for each call."""
        before = sum(self.process.cpu_times()[:2])
        for number in range(times):
            await call(number)
        return float(sum(self.process.cpu_times()[:2]) - before) * 1000 / times

    async def all(self, size: int) -> list[Row]:
        """Fill two maps, and measure."""
        async with connect("replica-0", cluster=self.file, timeout=120) as node:
            small, large = node.map("small"), node.map("large")
            for entries, count in ((small, SMALL), (large, size)):
                log.info("writing %d keys", count)
                for start in range(0, count, SMALL):
                    await entries.change({key(n): n for n in range(start, start + SMALL)})
            rows = [*await self.listing(large), *await self.reads(small, large, size)]
            return [*rows, *await self.watching(large)]

    async def listing(self, large: Map) -> list[Row]:
        """Read the whole map, while another client writes."""
        log.info("listing")
        longest = 0.0
        async with connect("replica-0", cluster=self.file) as other:
            listing = asyncio.create_task(self.cost(lambda _: large.items(), 1))
            while not listing.done():
                began = time.monotonic()
                await other.map("other").put(0, 0)
                longest = max(longest, time.monotonic() - began)
                await asyncio.sleep(0.02)
        return [
            Row("items()", "ms", listing.result()),
            Row("the slowest put meanwhile", "ms", longest * 1000, note="wall time"),
        ]

    async def reads(self, small: Map, large: Map, size: int) -> list[Row]:
        """Measure short reads. After the second page, the node sorts the large map."""
        log.info("reading")
        first = await self.cost(lambda n: large.items(after=key(n), limit=100), 2)
        sorting = await self.cost(lambda _: self.idle(), 1)
        rows = [Row("the first pages", "ms", first), Row("sorting the keys", "ms", sorting)]
        calls: dict[str, Callable[[Map, int], Awaitable[object]]] = {
            "get": lambda entries, n: entries.get(key(n)),
            "len": lambda entries, n: entries.len(),
            "a prefix with 10 keys": lambda entries, n: entries.items(prefix=key(n)[:-1]),
            "a page of 100": lambda entries, n: entries.items(after=key(n), limit=100),
        }
        for name, call in calls.items():
            ours, peer = [
                await self.cost(lambda n: call(entries, n * count // CALLS))  # noqa: B023
                for entries, count in ((large, size), (small, SMALL))
            ]
            rows.append(beside(name, "ms", ours, f"{SMALL:,} keys", peer, at_most=2))
        return rows

    async def idle(self) -> None:
        """Return when the node has nothing to do."""
        while await self.cost(lambda _: asyncio.sleep(1), 1) > 30:
            pass

    async def watching(self, large: Map) -> list[Row]:
        """Write while each watcher follows its own prefix, and while all follow the whole map."""
        log.info("watching")
        alone = await self.cost(lambda n: large.put(key(n * 10), -1))
        rows = []
        for name, is_whole in (("own prefixes", False), ("the whole map", True)):
            async with AsyncExitStack() as stack:
                watches = []
                for n in range(WATCHERS):
                    node = await stack.enter_async_context(connect("replica-0", cluster=self.file))
                    prefix = None if is_whole else key(n * 10)[:-1]
                    watches.append(node.map("large").changes(prefix=prefix, current=False))
                    await node.status()
                wanted = CALLS if is_whole else 1
                seeing = asyncio.gather(*(_see(watch, wanted) for watch in watches))
                await self.idle()
                cost = await self.cost(lambda n: large.put(key(n * 10), name))  # noqa: B023
                await seeing
            rows.append(beside(f"put, {WATCHERS} watch {name}", "ms", cost, "nobody", alone))
        return rows


async def _see(watch: AsyncGenerator[Item, None], count: int) -> None:
    for _ in range(count):
        await anext(watch)
    await watch.aclose()
