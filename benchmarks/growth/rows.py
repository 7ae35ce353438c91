"""A table that grows: load it, update it, read it, and start again with it.

In memory, a large table is only a little slower, because it outgrows the processor's cache.  Memory
grows in steps: a full table doubles its capacity, and unused values are freed only when they make
up half of all values.  Durable updates slow down, because SQLite rewrites each page that has a
changed row, and only in a small table do changed rows share pages.  A start reads and checks each
durable row.
"""

import asyncio
import itertools
import logging
import time
from collections.abc import Iterator
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from benchmarks.growth.sizes import grown
from benchmarks.row import Row
from bloomish import launch
from bloomish.runtime.client.client import RemoteNode

log = logging.getLogger(__name__)
SHELF = f"{Path(__file__).parent.parent / 'programs' / 'growth.py'}:Shelf"
SIZES = (1_000, 10_000, 100_000, 1_000_000, 10_000_000)
LOADED = 10_000
"""How many rows an insert has while the table is loaded."""
TOGETHER = 100
"""How many rows are updated or read with one request."""
CLIENTS = 4
STRIDE = 7919
"""Consecutive requests are for keys that are this far apart. It has no common factor with a size.
"""
Figures = dict[str, float]


def figures(quick: bool) -> Iterator[Row]:
    """Yield the figures of a table in memory, and of a durable one."""
    sizes, turns, seconds = (SIZES[:3], 1, 0.5) if quick else (SIZES, 5, 1.0)
    for where in ("in memory", "durable"):
        found = {}
        for size in sizes:
            log.info("%s rows %s", f"{size:,}", where)
            found[size] = asyncio.run(_figures(size, where == "durable", turns, seconds))
        for what in found[sizes[0]]:
            unit = {"memory": "MiB", "start": "s"}.get(what, "rows/s")
            # In memory, a row costs the same in a table of any size, except for cache misses.
            least = 0.3 if where == "in memory" and unit == "rows/s" else None
            by_size = {size: each[what] for size, each in found.items()}
            yield from grown(f"{what} {where}", unit, by_size, "rows", at_least=least)


async def _figures(size: int, durable: bool, turns: int, seconds: float) -> Figures:
    with TemporaryDirectory() as folder:
        data = folder if durable else None
        async with (
            launch(SHELF, data=data, check=False) as cluster,
            cluster.connect("shelf-0") as node,
        ):
            found = {"load": size / await _loaded(node, size)}
            requests = _Requests(node, size)
            for what in ("update", "read"):
                found[what] = median([await requests.rate(what, seconds) for _ in range(turns)])
            found["memory"] = (await node.status())["memory_bytes"] / 2**20
        if durable:
            started = time.perf_counter()
            async with launch(SHELF, data=data, check=False):
                found["start"] = time.perf_counter() - started
    return found


async def _loaded(node: RemoteNode, size: int) -> float:
    """Fill the table, and return the seconds that this took."""

    async def load(first: int) -> None:
        for start in range(first, size, 2 * LOADED):
            keys = range(start, min(start + LOADED, size))
            await node.insert("write", [(key, f"{key:016d}") for key in keys])

    started = time.perf_counter()
    await asyncio.gather(load(0), load(LOADED))  # one prepares rows while the other one waits
    return time.perf_counter() - started


class _Requests:
    """Clients that update or read rows everywhere in a table."""

    def __init__(self, node: RemoteNode, size: int) -> None:
        self._node = node
        self._size = size
        self._numbers = itertools.count(size)

    async def rate(self, what: str, seconds: float) -> float:
        """Return the rows per second."""
        started = time.perf_counter()
        done = await asyncio.gather(
            *(self._client(what, started + seconds) for _ in range(CLIENTS))
        )
        return sum(done) / (time.perf_counter() - started)

    async def _client(self, what: str, deadline: float) -> int:
        done = 0
        while time.perf_counter() < deadline:
            numbers = itertools.islice(self._numbers, TOGETHER)
            if what == "update":
                rows = [(number * STRIDE % self._size, f"{number:016d}") for number in numbers]
                await self._node.insert("write", rows)
            else:
                await self._node.insert("read", [(n * STRIDE % self._size,) for n in numbers])
            done += TOGETHER
        return done
