"""What `replicated` costs: a sharded bank on single nodes, on groups of three, and as a service.

The two primaries take two thirds of the time.  They take their steps in Python, where a single node
has the native loop.  A follower stores a commit as one value, and a busy group needs only one
follower to do that at once.
"""

import asyncio
import random
import time
from collections.abc import Awaitable, Callable
from tempfile import TemporaryDirectory

import psutil

from benchmarks.row import Row, at_most
from bloomish import launch
from bloomish.runtime.operate.cluster.cluster import RunningCluster

BANK, SERVICE = "benchmarks.programs.sharded", "benchmarks.programs.sharded_service"
AT_ONCE, ACCOUNTS, ROWS = 50, 1_000, 100_000


def _processes(cluster: RunningCluster) -> dict[str, psutil.Process]:
    members = (cluster.members[name] for name in cluster.running)
    return {one.name: psutil.Process(one.process.pid) for one in members if one.process}


async def _each(count: int, call: Callable[[int], Awaitable[object]]) -> None:
    numbers = iter(range(count))

    async def customer() -> None:
        for number in numbers:
            await call(number)

    await asyncio.gather(*(customer() for _ in range(AT_ONCE)))


async def _milliseconds(target: str, place: str, transfers: int) -> float:
    """Return the processor time of all nodes for one transfer between two shards."""
    chance = random.Random(0)
    with TemporaryDirectory() as data:
        async with (
            launch(target, coordinate=bool(place), data=data, check=False) as cluster,
            cluster.connect(place, 60) as node,
        ):

            def transfer(_: int) -> Awaitable[object]:
                payer, payee = (2 * chance.randrange(ACCOUNTS // 2) + odd for odd in (0, 1))
                return node.ask("transfer", payer, payee, 1)

            def spent() -> float:
                return sum(sum(one.cpu_times()[:2]) for one in _processes(cluster).values())

            await _each(ACCOUNTS, lambda account: node.ask("pay_in", account, 10**6))
            before = spent()
            await _each(transfers, transfer)
            return 1000 * (spent() - before) / transfers


async def _large(target: str, rows: int) -> tuple[int, float]:
    """Return the memory of a large shard's process, and the pause after a primary is killed."""
    with TemporaryDirectory() as data:
        async with (
            launch(target, coordinate=True, data=data, check=False) as cluster,
            cluster.connect("teller-0", 60) as teller,
        ):
            async with cluster.connect("shard-0", 60) as shard:
                for first in range(0, rows, 5_000):
                    await shard.insert(
                        "preload", [(2 * n, 100) for n in range(first, first + 5_000)]
                    )
            await teller.ask("transfer", 0, 1, 1)
            name = await cluster.primary_of("shard-0") if cluster.roles.groups else "shard-0"
            memory, began = _processes(cluster)[name].memory_info().rss, time.monotonic()
            if cluster.roles.groups:
                cluster.kill(name)
                await teller.ask("transfer", 0, 1, 1)
            return memory, time.monotonic() - began


async def groups_beside_single_nodes(quick: bool) -> list[Row]:
    """Measure the processor time of a transfer, a failover, and the memory of a primary."""
    transfers, rows = (1_000, ROWS // 10) if quick else (5_000, ROWS)
    single = await _milliseconds(f"{BANK}:single", "teller-0", transfers)
    groups = await _milliseconds(f"{BANK}:groups", "teller-0", transfers)
    service = await _milliseconds(SERVICE, "", transfers)
    (alone, _), (primary, pause) = [await _large(f"{BANK}:{n}", rows) for n in ("single", "groups")]
    return [
        Row("a transfer over single nodes: processor time", "ms", single),
        Row("a transfer over groups of three: processor time", "ms", groups),
        at_most("a transfer over groups of three: times single nodes", "", groups / single, 3.3),
        Row("a transfer in a service with two groups: processor time", "ms", service),
        at_most("pause after kill -9 of a primary", "s", pause, 3, note=f"{rows:,} rows"),
        at_most("memory of a primary: times a single node", "", primary / alone, 2.5),
    ]
