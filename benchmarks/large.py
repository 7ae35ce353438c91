"""A map with large values, and one with many keys, beside etcd.

The figures are processor time, so they hardly depend on the disk or on other work of the machine.
"""

import asyncio
import logging
import random
import signal
from collections.abc import Awaitable, Callable, Iterable, Sequence
from pathlib import Path
from tempfile import TemporaryDirectory

import psutil

from benchmarks import etcd
from benchmarks.embedded import free_ports
from benchmarks.row import Row
from bloomish import launch
from bloomish.runtime.network.cluster_file import SHARED_STATE
from bloomish.runtime.operate.cluster.cluster import RunningCluster

log = logging.getLogger(__name__)
LONG = 1_000_000
AT_ONCE, IN_A_TRANSACTION = 5_000, 125
"""How many keys one call writes: of the map, and of etcd, which allows 128."""
WARM = 0.5
"""This share of the puts comes first, and does not count.  A node writes to SQLite only when its
journal is full, so the measured puts must pay for as many earlier ones as they leave behind."""
PUT_MS, RESTART_SECONDS = 20, 2


def run(quick: bool) -> Iterable[Row]:
    """Yield all figures."""
    etcd.build()
    puts, keys = (4, 20_000) if quick else (270, 1_000_000)
    for name, distinct in (("to one of ten keys", 10), ("to a new key", 2 * puts)):
        ours = asyncio.run(_our_puts(puts, distinct))
        theirs = asyncio.run(_their_puts(puts, distinct))
        yield _row(f"a put of 1 MB {name}, per node", "ms CPU", ours, theirs, PUT_MS)
    ours, theirs = asyncio.run(_our_restart(keys)), asyncio.run(_their_restart(keys))
    yield _row(f"restart with {keys:,} keys", "s CPU", ours, theirs, RESTART_SECONDS)


def _row(name: str, unit: str, ours: float, theirs: float, limit: float) -> Row:
    peer = f"etcd {etcd.version()}"
    return Row(name, unit, ours, peer, theirs, ours / theirs, f"<= {limit}", ours <= limit)


def _seconds(processes: Sequence[psutil.Process]) -> float:
    """Return the mean processor time of some processes."""
    return sum(sum(one.cpu_times()[:2]) for one in processes) / len(processes)


def _replicas(cluster: RunningCluster) -> list[psutil.Process]:
    return [psutil.Process(one.process.pid) for one in cluster.members.values() if one.process]


def _members() -> list[psutil.Process]:
    return [one for one in psutil.Process().children() if one.name().startswith("etcd")]


async def _per_put(
    put: Callable[[str, str], Awaitable[object]],
    puts: int,
    keys: int,
    nodes: Sequence[psutil.Process],
) -> float:
    """Write new values to so many keys.  Return the milliseconds of a put at each node."""
    text, warm, before = random.Random(0).randbytes(LONG).hex(), round(WARM * puts), 0.0
    for number in range(warm + puts):
        if number % 50 == 0:
            log.info("put %d of %d", number + 1, warm + puts)
        if number == warm:
            before = _seconds(nodes)
        await put(f"key{number % keys}", text[number : number + LONG])
    return (_seconds(nodes) - before) / puts * 1000


async def _our_puts(puts: int, keys: int) -> float:
    with TemporaryDirectory() as folder:
        async with (
            launch(SHARED_STATE, data=folder, coordinate=True) as cluster,
            cluster.connect("replica-0") as node,
        ):
            return await _per_put(node.map("long").put, puts, keys, _replicas(cluster))


async def _their_puts(puts: int, keys: int) -> float:
    with TemporaryDirectory() as folder:
        async with etcd.leader(Path(folder)) as channel:

            def put(key: str, value: str) -> Awaitable[bytes]:
                return channel.ask_long(etcd.PUT, etcd.put(key.encode(), value.encode()))

            return await _per_put(put, puts, keys, _members())


def _words(start: int, count: int) -> dict[str, str]:
    return {f"key{n:07d}": f"val{n:07d}" for n in range(start, start + count)}


async def _our_restart(keys: int) -> float:
    """Return what a replica needs from its start to its first answer, after all were stopped."""
    with TemporaryDirectory() as folder:
        async with (
            launch(SHARED_STATE, data=folder, coordinate=True) as cluster,
            cluster.connect("replica-0") as node,
        ):
            for start in range(0, keys, AT_ONCE):
                if start % 100_000 == 0:
                    log.info("%d keys", start)
                await node.map("many").change(_words(start, AT_ONCE))
            await cluster.stop(60)
        async with (
            launch(SHARED_STATE, data=folder, coordinate=True) as cluster,
            cluster.connect("replica-0") as node,
        ):
            ((key, value),) = _words(keys - 1, 1).items()
            assert await node.map("many").get(key) == value
            return _seconds(_replicas(cluster))


async def _their_restart(keys: int) -> float:
    ports = free_ports(2 * etcd.MEMBERS)
    with TemporaryDirectory() as folder:
        async with etcd.leader(Path(folder), ports=ports) as channel:
            for start in range(0, keys, IN_A_TRANSACTION):
                if start % 100_000 == 0:
                    log.info("etcd: %d keys", start)
                await channel.ask_long(etcd.TXN, etcd.put_all(_words(start, IN_A_TRANSACTION)))
            for member in _members():
                member.send_signal(signal.SIGTERM)
            psutil.wait_procs(_members(), 15)
        async with etcd.leader(Path(folder), ports=ports) as channel:
            await channel.ask(etcd.RANGE, etcd.get(b"key0000000"))
            return _seconds(_members())
