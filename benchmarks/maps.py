"""A shared map with a million keys and 200 watchers.

One replica runs in a process of its own, with a disk. Most figures are its processor time, beside
that for a map with a thousand keys. Each watcher has its own connection. What is compared takes
turns, and the median counts.

Measured on two cores of an AMD EPYC, as medians of five turns.  The figures in brackets are
for a thousand keys.

- `get` takes 0.25 ms (0.25 ms), `len` 0.7 ms (0.8 ms), a prefix with 10 keys 1.4 ms (2.0 ms),
  and a page of 100 keys 0.95 ms (1.7 ms).  The first pages take 240 ms each, until the node has
  sorted the keys.
- `put` takes 0.5 ms.  It takes 0.85 ms while 200 clients each watch a prefix of their own, and 7.9
  ms while they watch the whole map.  The watches begin with `current=False`.
- `items()` of the whole map takes 1.7 s.  Meanwhile, no `put` waits longer than 0.10 s.
"""

import asyncio
import logging
import subprocess
import sys
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import psutil

from benchmarks.embedded import free_ports
from benchmarks.row import Row, beside
from benchmarks.turns import medians, processor_seconds, settled
from bloomish import connect
from bloomish.runtime.client.state.map import Map
from bloomish.runtime.client.state.map_base import Item

log = logging.getLogger(__name__)
SMALL, WATCHERS, CALLS = 1000, 200, 200


def run(quick: bool) -> Iterable[Row]:
    """Yield all figures."""
    with TemporaryDirectory() as folder:
        file = Path(folder, "cluster.toml")
        file.write_text(f'[nodes]\nreplica-0 = "127.0.0.1:{free_ports(1)[0]}"\n')
        command = ["bloomish", "node", "replica-0", f"--cluster={file}", f"--data={folder}"]
        command += ["--no-wait-for-founding"]
        with subprocess.Popen([sys.executable, "-m", *command]) as process:
            try:
                figures = Figures(file, psutil.Process(process.pid), 1 if quick else 5)
                yield from asyncio.run(figures.all(50_000 if quick else 1_000_000))
            finally:
                process.kill()


def key(number: int) -> str:
    """Return a key. Those of ten numbers in a row have one prefix."""
    return f"user/{number:08d}"


class Figures:
    """The figures of one node."""

    def __init__(self, file: Path, process: psutil.Process, turns: int) -> None:
        self.file, self.process, self.turns = file, process, turns

    async def cost(self, call: Callable[[int], Awaitable[object]], times: int = CALLS) -> float:
        """Return the node's milliseconds for each call."""
        before = processor_seconds(self.process)
        for number in range(times):
            await call(number)
        return (processor_seconds(self.process) - before) * 1000 / times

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
        """Measure short reads. After the second page, the node sorts the large map.

        The node never sorts the small map, and scans it instead. So a range of the small map may
        cost more than one of the large map.
        """
        log.info("reading")
        first = await self.cost(lambda n: large.items(after=key(n), limit=100), 2)
        sorting = await self.cost(lambda _: settled(self.process), 1)
        rows = [Row("the first pages", "ms", first), Row("sorting the keys", "ms", sorting)]
        calls: dict[str, Callable[[Map, int], Awaitable[object]]] = {
            "get": lambda entries, n: entries.get(key(n)),
            "len": lambda entries, n: entries.len(),
            "a prefix with 10 keys": lambda entries, n: entries.items(prefix=key(n)[:-1]),
            "a page of 100": lambda entries, n: entries.items(after=key(n), limit=100),
        }

        async def spread(name: str, entries: Map, count: int) -> float:
            return await self.cost(lambda n: calls[name](entries, n * count // CALLS))

        for name in calls:
            ours, peer = await medians(
                self.turns, partial(spread, name, large, size), partial(spread, name, small, SMALL)
            )
            rows.append(beside(name, "ms", ours, f"{SMALL:,} keys", peer, at_most=2))
        return rows

    async def watching(self, large: Map) -> list[Row]:
        """Write while each watcher follows its own prefix, and while all follow the whole map."""
        log.info("watching")
        prefixes: dict[str, list[str | None]] = {
            "nobody": [],
            "own prefixes": [key(n * 10)[:-1] for n in range(WATCHERS)],
            "the whole map": [None] * WATCHERS,
        }
        sides = (partial(self.put, large, each) for each in prefixes.values())
        costs = dict(zip(prefixes, await medians(self.turns, *sides), strict=True))
        alone = costs.pop("nobody")
        return [
            beside(f"put, {WATCHERS} watch {name}", "ms", cost, "nobody", alone)
            for name, cost in costs.items()
        ]

    async def put(self, large: Map, prefixes: list[str | None]) -> float:
        """Return the cost of a put, while each of these prefixes has a watcher."""
        async with AsyncExitStack() as stack:
            seeing = []
            for prefix in prefixes:
                node = await stack.enter_async_context(connect("replica-0", cluster=self.file))
                watch = node.map("large").changes(prefix=prefix, current=False)
                seeing.append(asyncio.create_task(_see(watch, 1 if prefix else CALLS)))
                await node.status()
            await settled(self.process)
            fresh = time.monotonic_ns()
            cost = await self.cost(lambda n: large.put(key(n * 10), fresh))
            await asyncio.gather(*seeing)
        return cost


async def _see(watch: AsyncGenerator[Item], count: int) -> None:
    for _ in range(count):
        await anext(watch)
    await watch.aclose()
