"""Services on groups of three replicas that sync to disk: beside etcd, PostgreSQL and each other.

`sign_up` takes a name unless somebody has it, and is ordered.  `publish` stores a post if its
author exists, and is free.  On etcd, each is one transaction.  All clients are coroutines of this
process, and wait for each answer.  They call the leader, unless a row says otherwise.  The systems
take turns.  A rate is the mean of its turns, and a time is the median.
"""

import asyncio
import itertools
import logging
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import asynccontextmanager
from functools import partial
from operator import sub
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Any

import psutil

from benchmarks import etcd, tpcc
from benchmarks.delays import delayed
from benchmarks.row import Row, at_least, at_most, beside, paired
from benchmarks.turns import medians, take_turns
from bloomish import RemoteNode, launch
from bloomish.programs.protocols.sharding import shard_of

log = logging.getLogger(__name__)
PROGRAMS = Path(__file__).parent / "programs" / "services.py"
BANKS = PROGRAMS.with_name("banks.py")
SHOP = "bloomish.programs.services.shop"
CLIENTS = 64
ACCOUNTS = 10_000
DISTANCE = 0.010
AUTHORS, POSTS_AT_ONCE = 10, 1000
TURN = 25
"""How many calls one client makes in a turn."""
FRESH = itertools.count()

Call = Callable[[int], Awaitable[object]]
"""Makes the call with this number."""


def run(quick: bool) -> Iterable[Row]:
    """Yield all figures."""
    yield from asyncio.run(_rates(1 if quick else 30, 0.5))
    yield from asyncio.run(_checksums(3 if quick else 20))
    yield asyncio.run(_distant(20 if quick else 200))
    yield from asyncio.run(_growth((10**4, 10**5 if quick else 10**6), 50 if quick else 500))
    yield asyncio.run(_constant_load(5 if quick else 20))
    yield asyncio.run(_escrow(50 if quick else 250))
    yield from asyncio.run(_groups(*((1, 1.0, 10) if quick else (3, 2.0, 200))))
    yield from asyncio.run(tpcc.new_orders(tpcc.QUICK if quick else tpcc.Size()))


@asynccontextmanager
async def replicas(name: str, **options: Any) -> AsyncIterator[list[RemoteNode]]:
    """Run a service, and yield connections to its replicas, the leader first."""
    target = name if "." in name else f"{PROGRAMS}:{name}"
    with TemporaryDirectory() as folder:
        async with launch(target, data=folder, **options) as cluster:
            nodes = [await cluster.connect(node) for node in cluster.running]
            await nodes[0].decided()
            yield nodes
            for node in nodes:
                await node.close()


async def _rate(call: Call, seconds: float, free_at: RemoteNode | None = None) -> float:
    """Return the calls per second that all clients make together.

    The time includes the wait until the free calls at `free_at` have passed the log.
    """
    started, done = time.perf_counter(), 0

    async def client() -> None:
        nonlocal done
        while time.perf_counter() - started < seconds:
            await call(next(FRESH))
            done += 1

    await asyncio.gather(*(client() for _ in range(CLIENTS)))
    if free_at is not None:
        await free_at.decided()
    return done / (time.perf_counter() - started)


async def latency(call: Call, calls: int) -> float:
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
            replicas("planned") as planned,
            replicas("all_ordered") as ordered,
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
            log.info("%s: %d turns", ", ".join(calls), turns)
            sides = [
                partial(_rate, call, seconds, planned[0] if name == "free" else None)
                for name, call in calls.items()
            ]
            sign_ups, etcd_sign_ups, posts, etcd_posts, ordered_posts = await take_turns(
                turns, *sides
            )
            slots = await _slots_per_write(planned, 4 * seconds)
    peer, many = f"etcd {etcd.version()}", f"{CLIENTS} clients"
    return [
        paired(f"ordered call, {many}", "calls/s", sign_ups, peer, etcd_sign_ups, at_least=1),
        paired(f"free call, {many}", "calls/s", posts, peer, etcd_posts),
        paired(f"free call, {many}", "calls/s", posts, "ordered=True", ordered_posts, at_least=1.3),
        at_most(f"log slots per free write, {many}", "slots", slots, 0.1, note="at all replicas"),
    ]


async def _slots_per_write(nodes: list[RemoteNode], seconds: float) -> float:
    async def slot() -> int:
        await asyncio.gather(*(node.decided() for node in nodes))
        return int((await nodes[0].status())["logs"][0]["slot"])

    before, first = await slot(), next(FRESH)
    await _rate(lambda n: nodes[n % len(nodes)].ask("publish", "ada", "hello"), seconds)
    return (await slot() - before) / (next(FRESH) - first - 1)


async def _checksums(seconds: float) -> list[Row]:
    """Return the share of the leader's processor time that goes into checksums under load."""
    rows = []
    with TemporaryDirectory() as folder:
        async with launch(f"{PROGRAMS}:planned", data=folder) as cluster:
            name, member = next(iter(cluster.members.items()))
            assert member.process is not None
            leader, process = await cluster.connect(name), psutil.Process(member.process.pid)

            async def used() -> tuple[float, float]:
                return (await leader.status())["checksum_seconds"], sum(process.cpu_times()[:2])

            await leader.ask("sign_up", "ada")
            calls: dict[str, Call] = {
                "ordered": lambda n: leader.ask("sign_up", f"user {n}"),
                "free": lambda n: leader.ask("publish", "ada", "hello"),
            }
            for kind, call in calls.items():
                log.info("checksums of %s calls", kind)
                before = await used()
                await _rate(call, seconds)
                part, whole = map(sub, await used(), before)
                title = f"checksums, of the leader's processor time for {kind} calls"
                rows.append(at_most(title, "%", 100 * part / whole, 3))
            await leader.close()
    return rows


async def _checksum_interval(node: RemoteNode, call: Call, seconds: float) -> float:
    """Return the longest time under load in which a replica takes no new checksum."""
    load, moments = asyncio.create_task(_rate(call, seconds)), dict[object, float]()
    while not load.done():
        moments.setdefault(tuple(await node.checksums()), time.perf_counter())
        await asyncio.sleep(0.1)
    await load
    return max(b - a for a, b in itertools.pairwise([*moments.values(), time.perf_counter()]))


async def _distant(calls: int) -> Row:
    log.info("replicas at a distance")
    async with (
        delayed([f"feed-{n}" for n in range(3)], DISTANCE) as routes,
        replicas("planned", routes=routes) as (leader, *_),
    ):
        await leader.ask("sign_up", "ada")
        free = await latency(lambda n: leader.ask("publish", "ada", "hello"), calls)
        await leader.decided()
        ordered = await latency(lambda n: leader.ask("sign_up", f"user {n}"), calls)
    name = f"free call, {DISTANCE * 1000:g} ms between replicas"
    return beside(name, "ms", free, "an ordered call", ordered, at_most=0.2)


async def _growth(sizes: tuple[int, int], calls: int) -> list[Row]:
    """Time calls on a small and on a large table.  The reader follows all authors."""
    took: dict[str, list[float]] = {}
    async with replicas("archive") as nodes:
        node, rows = nodes[0], 0
        for n in range(AUTHORS):
            await node.ask("sign_up", f"author {n}", "nobody")
            await node.ask("sign_up", "reader", f"author {n}")
        timed: dict[str, Call] = {
            "free call with an invariant": lambda n: node.ask("publish", "author 0", {-n}),
            "ordered call with an invariant": lambda n: node.ask(
                "publish_in_order", "author 0", {-n}
            ),
            "the latest 20": lambda n: node.ask("timeline", "reader"),
        }

        async def turn(call: Call) -> float:
            await node.decided()  # the free calls of the last turn still have to pass the log
            return await latency(call, TURN)

        for size in sizes:
            while rows < size:
                if rows % 100_000 == 0:
                    log.info("%s of %s posts", f"{rows:,}", f"{size:,}")
                author = f"author {rows // POSTS_AT_ONCE % AUTHORS}"
                await node.ask("publish", author, set(range(rows, rows + POSTS_AT_ONCE)))
                await node.decided()
                rows += POSTS_AT_ONCE
            figures = await medians(calls // TURN, *(partial(turn, one) for one in timed.values()))
            for name, figure in zip(timed, figures, strict=True):
                took.setdefault(name, []).append(figure)
        memory = max([(await one.status())["memory_bytes"] for one in nodes]) / 1e6
        interval = await _checksum_interval(node, timed["free call with an invariant"], calls / 25)
    small, large = (f"{size:,} rows" for size in sizes)
    return [
        *(
            beside(f"{name}, {large}", "ms", late, small, early, at_most=2)
            for name, (early, late) in took.items()
        ),
        at_most(f"memory of a replica, {large}", "MB", memory, 500),
        at_most(f"longest time between two checksums, {large}", "s", interval, 6),
    ]


async def _constant_load(seconds: float) -> Row:
    """Compare the memory after a time of load with that after three times as long."""
    async with replicas("hits") as (node, *_):
        memory = []
        for part in range(3):
            log.info("constant load, part %d of 3", part + 1)
            await _rate(lambda n: node.ask("hit", n % 1000, idempotency_key=f"{n}"), seconds)
            memory.append((await node.status())["memory_bytes"] / 1e6)
    name, earlier = f"memory after {3 * seconds:g} s of load", f"after {seconds:g} s"
    return beside(name, "MB", memory[-1], earlier, memory[0], at_most=1.2, note="ids last 2 s")


async def _escrow(calls: int) -> Row:
    """Count the `buy` calls that replicas answer by themselves, from a start without rights."""
    log.info("escrow")
    items, clients = [f"item {n}" for n in range(4)], 12
    async with (
        delayed([f"shop-{n}" for n in range(3)], DISTANCE) as routes,
        replicas(SHOP, routes=routes) as nodes,
    ):

        async def early() -> int:
            """Return how many calls the replicas have numbered: those that they answered early."""
            numbers: list[Any] = [await node.contents("serving.numbers") for node in nodes]
            return sum(last for rows in numbers for _, last in rows)

        async def customer(number: int) -> None:
            for n in range(calls):
                lines = {items[(number + n) % len(items)]: 1}
                await nodes[number % len(nodes)].ask("buy", f"user {number}", lines, timeout=60)

        for item in items:
            await nodes[0].ask("restock", item, 4 * clients * calls // len(items))
        await nodes[0].decided()
        before = await early()
        await asyncio.gather(*map(customer, range(clients)))
        share = 100 * (await early() - before) / (clients * calls)
    name = f"`buy` without the log, {DISTANCE * 1000:g} ms between replicas"
    return at_least(name, "%", share, 95, note=f"{clients * calls:,} calls sell 1/4 of the stock")


async def _groups(turns: int, seconds: float, calls: int) -> list[Row]:
    """Compare one group with four, each with as many clients, and a commit with an ordered call."""
    log.info("one group and four groups")
    async with _bank("one_group", "bank-0") as one, _bank("four_groups", "bank") as four:
        costs: dict[int, list[list[float]]] = {1: [], 4: []}
        for _ in range(turns + 1):  # the first turn warms up
            costs[1].append(await _costs(*one, seconds, 1))
            costs[4].append(await _costs(*four, seconds, 4))
        commit = await _commit(four[0], 4, calls)
    busiest = {groups: median(map(max, each[1:])) for groups, each in costs.items()}
    total = {groups: median(map(sum, each[1:])) for groups, each in costs.items()}
    name, note = "processor time per call, 4 groups", f"{CLIENTS} clients for each group"
    return [
        beside(f"{name}, {where}", "us", cost[4], "1 group", cost[1], at_most=limit, note=note)
        for where, cost, limit in (("busiest node", busiest, 0.333), ("all nodes", total, 1.3))
    ] + [commit]


@asynccontextmanager
async def _bank(name: str, node: str) -> AsyncIterator[tuple[RemoteNode, list[int]]]:
    """Run a cluster of `BANKS`.  Yield a connection to it, and the ids of its processes."""
    with TemporaryDirectory() as folder:
        async with launch(f"{BANKS}:{name}", data=folder) as cluster, cluster.connect(node) as bank:
            yield bank, [one.process.pid for one in cluster.members.values() if one.process]


async def _costs(bank: RemoteNode, pids: list[int], seconds: float, groups: int) -> list[float]:
    """Return the microseconds of processor time that each process takes for a call."""

    def used() -> list[float]:
        return [sum(psutil.Process(pid).cpu_times()[:2]) for pid in pids]

    def changing(group: int) -> Call:
        accounts = [n for n in range(ACCOUNTS) if shard_of(n, groups) == group]
        return lambda n: bank.ask("change", accounts[n % len(accounts)], 1, timeout=60)

    loads = [changing(group) for group in range(groups)]
    before, first = used(), next(FRESH)
    await asyncio.gather(*(_rate(call, seconds) for call in loads))
    calls = next(FRESH) - first - 1
    return [(late - early) / calls * 1e6 for early, late in zip(before, used(), strict=True)]


async def _commit(bank: RemoteNode, groups: int, calls: int) -> Row:
    """Time a call with one key, and a transfer between two groups."""
    source, far = (next(n for n in range(100) if shard_of(n, groups) == one) for one in (0, 1))
    within = await latency(lambda _: bank.ask("change", source, 1), calls)
    across = await latency(lambda _: bank.ask("transfer", source, far, 1), calls)
    return beside("commit across two groups", "ms", across, "an ordered call", within, at_most=4)
