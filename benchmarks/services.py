"""Services on three replicas that sync to disk: beside etcd, and beside `ordered=True`.

`sign_up` takes a name unless somebody has it, and is ordered.  `publish` stores a post if its
author exists, and is free.  On etcd, each is one transaction.  All clients are coroutines of this
process, and wait for each answer.  They call the leader, unless a row says otherwise.  The systems
take turns, and each figure is the median of its turns.
"""

from __future__ import annotations

import asyncio
import itertools
import logging
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import asynccontextmanager
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Any

from benchmarks import etcd
from benchmarks.delays import delayed
from benchmarks.row import Row, at_most, beside
from bloomish import RemoteNode, launch

log = logging.getLogger(__name__)
PROGRAMS = Path(__file__).parent / "programs" / "services.py"
CLIENTS = 64
DISTANCE = 0.010
AUTHORS, POSTS_AT_ONCE = 10, 1000
FRESH = itertools.count()

Call = Callable[[int], Awaitable[object]]
"""Makes the call with this number."""


def run(quick: bool) -> Iterable[Row]:
    """Yield all figures."""
    turns, seconds = (1, 0.5) if quick else (5, 1.5)
    yield from asyncio.run(_rates(turns, seconds))
    yield asyncio.run(_distant(20 if quick else 200))
    yield from asyncio.run(_growth((10**4, 10**5 if quick else 10**6), 50 if quick else 500))
    yield asyncio.run(_constant_load(5 if quick else 30))


@asynccontextmanager
async def _replicas(name: str, **options: Any) -> AsyncIterator[list[RemoteNode]]:
    """Run a service, and yield connections to its replicas, the leader first."""
    with TemporaryDirectory() as folder:
        async with launch(f"{PROGRAMS}:{name}", data=folder, **options) as cluster:
            nodes = [await cluster.connect(node) for node in cluster.running]
            await nodes[0].decided()
            yield nodes
            for node in nodes:
                await node.close()


async def _rate(call: Call, seconds: float) -> float:
    """Return the calls per second that all clients make together."""
    started, done = time.perf_counter(), 0

    async def client() -> None:
        nonlocal done
        while time.perf_counter() - started < seconds:
            await call(next(FRESH))
            done += 1

    await asyncio.gather(*(client() for _ in range(CLIENTS)))
    return done / (time.perf_counter() - started)


async def _latency(call: Call, calls: int) -> float:
    """Return the median milliseconds of a call, for one client."""
    took = []
    for _ in range(calls):
        started = time.perf_counter()
        await call(next(FRESH))
        took.append(time.perf_counter() - started)
    return median(took) * 1000


async def _rates(turns: int, seconds: float) -> list[Row]:
    if not etcd.there():
        raise FileNotFoundError("etcd is not installed\n  help: apt-get install etcd-server")
    with TemporaryDirectory() as folder:
        async with (
            etcd.leader(Path(folder)) as channel,
            _replicas("planned") as planned,
            _replicas("all_ordered") as ordered,
        ):
            for node in (planned[0], ordered[0]):
                await node.ask("sign_up", "ada")
            await channel.ask(etcd.PUT, etcd.put(b"user/ada", b""))

            def on_etcd(test: bytes, exists: bool, key: bytes, value: bytes) -> Awaitable[object]:
                return channel.ask(etcd.TXN, etcd.put_if(test, exists, key, value))

            calls: dict[str, Call] = {
                "ordered": lambda n: planned[0].ask("sign_up", f"user {n}"),
                "etcd ordered": lambda n: on_etcd(b"user/%d" % n, False, b"user/%d" % n, b""),
                "free": lambda n: planned[0].ask("publish", "ada", "hello"),
                "etcd free": lambda n: on_etcd(b"user/ada", True, b"post/%d" % n, b"ada hello"),
                "not free": lambda n: ordered[0].ask("publish", "ada", "hello"),
            }
            seen: dict[str, list[float]] = {name: [] for name in calls}
            for turn, name in itertools.product(range(turns + 1), calls):
                log.info("%s, turn %d of %d", name, turn, turns)
                seen[name].append(await _rate(calls[name], seconds))
            slots = await _slots_per_write(planned, seconds)
    rate = {name: median(rates[1:]) for name, rates in seen.items()}  # the first turn warms up
    peer, many = f"etcd {etcd.version()}", f"{CLIENTS} clients"
    return [
        beside(
            f"ordered call, {many}",
            "calls/s",
            rate["ordered"],
            peer,
            rate["etcd ordered"],
            at_least=1,
        ),
        beside(f"free call, {many}", "calls/s", rate["free"], peer, rate["etcd free"]),
        beside(f"free call, {many}", "calls/s", rate["free"], "ordered=True", rate["not free"]),
        at_most(f"log slots per free write, {many}", "slots", slots, 0.1, note="at all replicas"),
    ]


async def _slots_per_write(nodes: list[RemoteNode], seconds: float) -> float:
    async def slot() -> int:
        await asyncio.gather(*(node.decided() for node in nodes))
        return int((await nodes[0].status())["logs"][0]["slot"])

    before, first = await slot(), next(FRESH)
    await _rate(lambda n: nodes[n % len(nodes)].ask("publish", "ada", "hello"), seconds)
    return (await slot() - before) / (next(FRESH) - first - 1)


async def _distant(calls: int) -> Row:
    log.info("replicas at a distance")
    async with (
        delayed([f"feed-{n}" for n in range(3)], DISTANCE) as routes,
        _replicas("planned", routes=routes) as (leader, *_),
    ):
        await leader.ask("sign_up", "ada")
        free = await _latency(lambda n: leader.ask("publish", "ada", "hello"), calls)
        await leader.decided()
        ordered = await _latency(lambda n: leader.ask("sign_up", f"user {n}"), calls)
    name = f"free call, {DISTANCE * 1000:g} ms between replicas"
    return beside(name, "ms", free, "an ordered call", ordered, at_most=0.2)


async def _growth(sizes: tuple[int, int], calls: int) -> list[Row]:
    """Time calls on a small and on a large table.  The reader follows all authors."""
    took: dict[str, list[float]] = {}
    async with _replicas("archive") as nodes:
        node, rows = nodes[0], 0
        for n in range(AUTHORS):
            await node.ask("sign_up", f"author {n}", "nobody")
            await node.ask("sign_up", "reader", f"author {n}")
        timed: dict[str, Call] = {
            "free call with an invariant": lambda n: node.ask("publish", "author 0", {-n}),
            "ordered call with an invariant": lambda n: node.ask(
                "publish_in_order", "author 0", -n
            ),
            "the latest 20": lambda n: node.ask("timeline", "reader"),
        }
        for size in sizes:
            while rows < size:
                if rows % 100_000 == 0:
                    log.info("%s of %s posts", f"{rows:,}", f"{size:,}")
                author = f"author {rows // POSTS_AT_ONCE % AUTHORS}"
                await node.ask("publish", author, set(range(rows, rows + POSTS_AT_ONCE)))
                await node.decided()
                rows += POSTS_AT_ONCE
            for name, call in timed.items():
                took.setdefault(name, []).append(await _latency(call, calls))
        memory = max([(await one.status())["memory_bytes"] for one in nodes]) / 1e6
    small, large = (f"{size:,} rows" for size in sizes)
    return [
        *(
            beside(f"{name}, {large}", "ms", late, small, early, at_most=2)
            for name, (early, late) in took.items()
        ),
        at_most(f"memory of a replica, {large}", "MB", memory, 500),
    ]


async def _constant_load(seconds: float) -> Row:
    """Compare the memory after a time of load with that after three times as long."""
    async with _replicas("hits") as (node, *_):
        memory = []
        for part in range(3):
            log.info("constant load, part %d of 3", part + 1)
            await _rate(lambda n: node.ask("hit", n % 1000, idempotency_key=f"{n}"), seconds)
            memory.append((await node.status())["memory_bytes"] / 1e6)
    name, earlier = f"memory after {3 * seconds:g} s of load", f"after {seconds:g} s"
    return beside(name, "MB", memory[-1], earlier, memory[0], at_most=1.2, note="ids last 2 s")
