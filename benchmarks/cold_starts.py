"""Counts acknowledged writes that a cluster loses when all its members die and start again.

A careless deployment does this. Each service writes as soon as it has joined, while the others may
still be starting. Then all are killed at once. After the next start, every service must still have
every key that was ever acknowledged.

Until version 0.3.17, PySyncObj forgot its term and its vote when it stopped. So a member with old
data could be elected, and overwrite new data.
"""

import asyncio
import logging
import random
from collections.abc import Iterable, Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

from benchmarks.embedded import MEMBERS, Service, System, free_ports, running
from benchmarks.embedded.with_bloomish import BLOOMISH
from benchmarks.embedded.with_pysyncobj import pysyncobj
from benchmarks.row import Row

log = logging.getLogger(__name__)
AT_ONCE = 2
"""Clusters that are tested side by side.  More would start so slowly that writes time out."""
STARTS_EACH = 25
"""How often one cluster starts. After that, its data would be too large to compare quickly."""
LONGEST = 0.5
"""Seconds for which the services write, at most, after the last one has joined."""
TIMEOUT = 60.0
"""Seconds until all services have joined."""


def run(quick: bool) -> Iterable[Row]:
    """Yield how many writes each system loses."""
    starts = 10 if quick else 200
    mine = asyncio.run(lost(BLOOMISH, starts))
    for system in (pysyncobj("0.3.15"), pysyncobj("0.3.17")):
        peer, name = asyncio.run(lost(system, starts)), f"writes lost in {starts} cold starts"
        yield Row(name, "", mine, system.name, peer, target="0", met=not mine)


async def lost(system: System, starts: int) -> int:
    """Return how many acknowledged writes are lost over this many cold starts."""
    clusters = asyncio.Semaphore(AT_ONCE)

    async def one(seed: int, starts: int) -> int:
        async with clusters:
            log.info("%s: a cluster begins with its %d cold starts", system.name, starts)
            return await _lost_by_one(system, starts, random.Random(seed))

    parts = _parts(starts)
    return sum(await asyncio.gather(*(one(seed, part) for seed, part in enumerate(parts))))


def _parts(starts: int) -> Iterator[int]:
    for first in range(0, starts, STARTS_EACH):
        yield min(STARTS_EACH, starts - first)


async def _lost_by_one(system: System, starts: int, chance: random.Random) -> int:
    """Start one cluster again and again."""
    acknowledged: set[str] = set()
    missing: set[str] = set()
    ports = free_ports(MEMBERS)
    with TemporaryDirectory() as folder:
        for start in range(starts + 1):  # the first start has nothing to lose
            before = frozenset(acknowledged)
            joined = asyncio.Barrier(MEMBERS + 1)
            async with asyncio.TaskGroup() as group:
                async with running(system, Path(folder), ports) as services:
                    for number, service in enumerate(services):
                        name = f"{start} {number}"
                        group.create_task(
                            _follow(service, name, joined, before, acknowledged, missing)
                        )
                    async with asyncio.timeout(TIMEOUT):
                        await joined.wait()
                    await asyncio.sleep(LONGEST * chance.random())
    return len(missing)


async def _follow(
    service: Service,
    name: str,
    joined: asyncio.Barrier,
    before: frozenset[str],
    acknowledged: set[str],
    missing: set[str],
) -> None:
    """Compare a service with what was acknowledged, and note what it writes until it is killed."""
    first, keys = await service.ask("begin", name)
    missing |= before.difference(keys)
    acknowledged.add(first)
    await joined.wait()
    while (key := await service.read()) is not None:
        acknowledged.add(key)
