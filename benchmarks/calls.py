"""What the start of a service's node costs, and what watches, endless calls and a time limit cost.

Three replicas sync to disk.  Processor times are those of the nodes' processes.

Measured on two cores of an AMD EPYC:

- A node's start takes 0.85 s with a warm cache.
- An idle replica takes 2.4 % of a core, and 2.6 % with 1,000 watches.
- An answered write reaches its watcher at another replica in a median of 2.3 ms.
- A write of one client to one of 1,000 watches takes 2.2 ms, and 1.2 ms without watches.
- While one client sends endless calls for a minute, the other replicas answer 4,200 calls a second.
  Their longest pause is 1.5 s.  Without that client, they answer 3,800 calls a second.
- A call without functions takes 133 µs with a time limit and 128 µs without, for 16 clients.
"""

import asyncio
import itertools
import logging
import time
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager, suppress
from functools import partial
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

import psutil

from benchmarks.row import Row, at_most, beside
from benchmarks.turns import medians, processor_seconds, settled
from bloomish import RemoteNode, RequestFailed, launch
from bloomish.runtime.operate.cluster.cluster import RunningCluster

log = logging.getLogger(__name__)
TARGET = str(Path(__file__).parent / "programs" / "notes.py")
WATCHES, CLIENTS = 1_000, 16
TURN = 25
"""How many calls each client makes in a turn."""
FRESH = itertools.count()


def run(quick: bool) -> Iterable[Row]:
    """Yield all figures."""
    yield asyncio.run(_start())
    yield from asyncio.run(_watches(*((1, 1, 100) if quick else (5, 5, 500))))
    yield from asyncio.run(_endless(3 if quick else 60))
    yield asyncio.run(_time_limit(*((2, 2) if quick else (6, 30))))


@asynccontextmanager
async def _running(name: str = "cluster") -> AsyncIterator[tuple[RunningCluster, list[RemoteNode]]]:
    with TemporaryDirectory() as folder:
        async with launch(f"{TARGET}:{name}", data=folder) as cluster:
            nodes = [await cluster.connect(node) for node in cluster.running]
            yield cluster, nodes
            for node in nodes:
                await node.close()


def _processes(cluster: RunningCluster) -> list[psutil.Process]:
    processes = (cluster.members[node].process for node in cluster.running)
    return [psutil.Process(one.pid) for one in processes if one]


async def _start() -> Row:
    log.info("starts")
    taken = []
    for _ in range(4):
        async with _running() as (cluster, _nodes):
            taken.append(median(map(processor_seconds, _processes(cluster))))
    name = "start of a service's node, warm cache"
    return at_most(name, "processor s", median(taken[1:]), 0.8)


async def _watches(turns: int, seconds: float, writes: int) -> list[Row]:
    """Compare two equal clusters.  A replica of one has the watches."""
    log.info("watches")
    async with _running() as (cluster, (writer, reader, _)), _running() as (other, (plain, *_)):
        watched, alone = _processes(cluster), _processes(other)

        async def idle(replica: psutil.Process) -> float:
            before = processor_seconds(replica)
            await asyncio.sleep(seconds)
            return 100 * (processor_seconds(replica) - before) / seconds

        async def cost(node: RemoteNode, replicas: list[psutil.Process]) -> float:
            before = processor_seconds(*replicas)
            for _ in range(writes):
                await node.ask("put", 0, next(FRESH))
            return (processor_seconds(*replicas) - before) / writes * 1e6

        watches = [aiter(reader.watch("get", key)) for key in range(WATCHES)]
        await asyncio.gather(*map(anext, watches))
        changes = [asyncio.ensure_future(anext(one)) for one in watches]
        await settled(*watched, *alone)
        idle_watched, idle_alone = await medians(
            turns, partial(idle, watched[1]), partial(idle, alone[1])
        )
        delays = []
        for key in range(1, 51):
            await writer.ask("put", key, 1)
            answered = time.perf_counter()
            await changes[key]
            delays.append((time.perf_counter() - answered) * 1000)

        async def follow() -> None:
            await changes[0]
            async for _ in watches[0]:
                pass

        changes.append(asyncio.ensure_future(follow()))
        cost_watched, cost_alone = await medians(
            turns, partial(cost, writer, watched), partial(cost, plain, alone)
        )
        for one in changes:
            one.cancel()
    note = f"beyond the {idle_alone:.1f} % of a replica without watches"
    return [
        at_most("1,000 idle watches", "% of a core", idle_watched - idle_alone, 1, note=note),
        at_most("from a write to its watcher at another replica", "ms", median(delays), 10),
        beside(
            "a write to one of 1,000 watches", "µs", cost_watched, "none", cost_alone, at_most=1.2
        ),
    ]


async def _endless(seconds: float) -> list[Row]:
    log.info("endless calls")
    async with _running() as (_, (victim, *others)):

        async def rate_and_pause(seconds: float) -> tuple[float, float]:
            times = [time.perf_counter()]

            async def client(node: RemoteNode) -> None:
                while time.perf_counter() < times[0] + seconds:
                    await node.ask("put", next(FRESH) % WATCHES, 0, timeout=60)
                    times.append(time.perf_counter())

            await asyncio.gather(*(client(others[n % 2]) for n in range(CLIENTS)))
            return len(times) / seconds, max(b - a for a, b in itertools.pairwise(times))

        async def endless() -> None:
            while True:
                with suppress(RequestFailed):
                    await victim.ask("spin", -1)

        usual, _pause = await rate_and_pause(seconds / 6)
        calling = asyncio.create_task(endless())
        rate, pause = await rate_and_pause(seconds)
        calling.cancel()
    name = "other replicas' clients, beside endless calls"
    return [
        beside(name, "calls/s", rate, "without these", usual, at_least=0.5),
        at_most(f"{name}: longest pause", "s", pause, 2),
    ]


async def _time_limit(pairs: int, turns: int) -> Row:
    """Compare a call without functions in two services.

    Short turns cancel the machine's drift.  Two starts of one cluster can differ, too, and turns do
    not cancel that.  So several pairs of clusters are started, and the note has their spread.
    """
    log.info("the time limit")

    async def seconds(node: RemoteNode) -> float:
        async def client() -> None:
            for _ in range(TURN):
                await node.ask("put", next(FRESH) % WATCHES, 0)

        began = time.perf_counter()
        await asyncio.gather(*(client() for _ in range(CLIENTS)))
        return time.perf_counter() - began

    taken = []
    for _pair in range(pairs):
        async with _running() as (_, (limited, *_)), _running("plain") as (_, (plain, *_)):
            taken.append(await medians(turns, partial(seconds, limited), partial(seconds, plain)))
    ours, theirs = (median(one) / (CLIENTS * TURN) * 1e6 for one in zip(*taken, strict=True))
    ratios = [one / other for one, other in taken]
    name = "a call without functions, under a time limit"
    note = f"{pairs} pairs of clusters: {min(ratios):.2f}x to {max(ratios):.2f}x"
    return beside(name, "µs", ours, "no limit", theirs, at_most=1.02, note=note)
