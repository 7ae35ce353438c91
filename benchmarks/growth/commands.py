"""Rows that go through a log: does it keep its rate when a million of them wait?

A command that waits costs nothing but memory until its turn comes: its sender offers only the first
1,000 to the log.  The replicas keep their replies until that backlog has passed, because the
client's acknowledgement waits behind it.
"""

import logging
import time
from collections.abc import Iterator

from benchmarks.growth.sizes import grown
from benchmarks.row import Row
from bloomish import launch

log = logging.getLogger(__name__)
SIZES = (100_000, 1_000_000)
INSERTED = 5_000
"""How many rows one insert has. All inserts follow each other at once."""


async def figures(quick: bool) -> Iterator[Row]:
    """Return the rates, from the first insert until a majority has all rows."""
    found = {}
    for size in (10_000, 50_000) if quick else SIZES:
        log.info("%s coordinated rows", f"{size:,}")
        found[size] = size / await _decided(size)
    return grown("coordinated insert", "rows/s", found, "rows", at_least=0.5)


async def _decided(rows: int) -> float:
    async with launch("bloomish.programs.user_names", coordinate=True, in_memory=True) as cluster:
        async with cluster.connect("client-0") as client:
            started = time.perf_counter()
            for first in range(0, rows, INSERTED):
                numbers = range(first, first + INSERTED)
                await client.insert("want", [(f"name {n}", f"user {n}") for n in numbers])
            await client.decided()
            return time.perf_counter() - started
