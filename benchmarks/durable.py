"""Durable state: what it costs compared with memory, and the replicated store beside etcd.

A commit is a record in a journal and a sync to disk. Each tick is committed once, so changes in the
same tick share a sync.

etcd runs three members on this machine, and we run three replicas. etcd's
clients speak gRPC to the leader. Ours are sessions of a client node that send each message to the
leader. All of them alternate puts and gets of 16-byte values. All calls are linearizable, and both
systems sync every commit.

A durable channel keeps each row until its receiver has committed it.  Beside it are a plain
channel, which may lose rows, and an outbox that is written in rules.

The two systems take turns, so that both see the same machine. Each figure is the median of its
turns.

Both systems answer a command after one sync, which all members do at the same time. They read
without writing to the log, after a majority has confirmed the leader. With one client, the way
between the processes decides. With more clients, commands share syncs, and the processor time per
command decides.
"""

import asyncio
import itertools
import logging
import time
from collections.abc import Iterable, Iterator
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from benchmarks import etcd
from benchmarks.closed_loop import Calls
from benchmarks.etcd import Played
from benchmarks.programs.sessions import WORDS
from benchmarks.row import Row, beside
from bloomish import launch
from bloomish.runtime.client.client import RemoteNode, Watch

log = logging.getLogger(__name__)
PROGRAM = str(Path(__file__).parent / "programs" / "durable.py")
KEPT = f"{PROGRAM}:Kept"
DELIVERY = str(Path(__file__).parent / "programs" / "delivery.py")
STORE = f"{PROGRAM}:cluster"
CLIENTS = (1, 16, 64)
WRITERS = 64
LOADS = (
    ("single rows, one after the other", 1, 1),
    (f"single rows, {WRITERS} at a time", WRITERS, 1),
    ("batches of 100 rows", 1, 100),
    ("batches of 10,000 rows", 1, 10_000),
)
FRESH = itertools.count()
"""Values that no key has had before, because a row that changes nothing causes no commit."""


def run(quick: bool) -> Iterable[Row]:
    """Yield all figures."""
    turns = 3 if quick else 5
    yield from asyncio.run(_cost(turns, 0.5 if quick else 1.0))
    yield from asyncio.run(_delivery(turns, 0.5 if quick else 1.0))
    yield asyncio.run(_restart(20_000 if quick else 200_000))
    etcd.build()
    yield from asyncio.run(_beside_etcd(turns, 0.5 if quick else 1.25))


# ------------------------------------------------------------- with and without a disk


async def _cost(turns: int, seconds: float) -> list[Row]:
    """Run the same load on a node with a file, and on one without."""
    rows = []
    with TemporaryDirectory() as folder:
        async with (
            launch(KEPT, coordinate=False, data=folder) as durable,
            launch(KEPT, coordinate=False, in_memory=True) as volatile,
        ):
            disk = await durable.connect("kept-0")
            memory = await volatile.connect("kept-0")
            for name, writers, batch in LOADS:
                seen: dict[RemoteNode, list[tuple[float, float]]] = {disk: [], memory: []}
                for turn in range(turns):
                    log.info("%s, turn %d of %d", name, turn + 1, turns)
                    for node in seen:
                        seen[node].append(await _written(node, writers, batch, seconds))
                kept, held = (median(rate for rate, _ in seen[node]) for node in (disk, memory))
                commits = median(commits for _, commits in seen[disk])
                note = f"{commits:,.0f} commits/s; {_medians(turns)}"
                rows.append(Row(name, "rows/s", kept, "in memory", held, kept / held, note=note))
    return rows


async def _written(
    node: RemoteNode, writers: int, batch: int, seconds: float
) -> tuple[float, float]:
    """Return rows and commits per second for clients that wait for each commit."""
    deadline = time.perf_counter() + seconds
    written = 0

    async def write(place: int) -> None:
        nonlocal written
        while time.perf_counter() < deadline:
            first = (place * 7919 + written) % 100_000
            rows = [(first + number, f"{next(FRESH):016d}") for number in range(batch)]
            await node.insert("write", rows)
            written += batch

    before = (await node.status())["counters"]["commits"]
    started = time.perf_counter()
    await asyncio.gather(*map(write, range(writers)))
    elapsed = time.perf_counter() - started
    commits = (await node.status())["counters"]["commits"] - before
    return written / elapsed, commits / elapsed


async def _delivery(turns: int, seconds: float) -> list[Row]:
    """Send rows over a durable channel, over a plain one, and from an outbox written in rules."""
    loads = {load: (writers, batch) for load, writers, batch in LOADS[1:3]}
    rates: dict[str, dict[str, float]] = {}
    for channel in ("durable", "plain", "outbox"):
        with TemporaryDirectory() as folder:
            async with launch(f"{DELIVERY}:{channel}", coordinate=False, data=folder) as cluster:
                sender, receiver = [await cluster.connect(n) for n in ("sender-0", "receiver-0")]
                told = Told(sender, receiver.watch("rows"))
                seen: dict[str, list[float]] = {load: [] for load in loads}
                for turn, (load, size) in itertools.product(range(turns), loads.items()):
                    log.info("%s: %s, turn %d of %d", channel, load, turn + 1, turns)
                    seen[load].append(await told.rate(*size, seconds))
                rates[channel] = {load: median(each) for load, each in seen.items()}
    return [
        beside(
            f"durable channel, {load}", "rows/s", rates["durable"][load],
            name, rates[peer][load], note=_medians(turns),
        )
        for load in loads
        for peer, name in (("plain", "a plain channel"), ("outbox", "an outbox in rules"))
    ]  # fmt: skip


class Told:
    """A node that tells another one about each row."""

    def __init__(self, sender: RemoteNode, rows: Watch[tuple[object, ...]]) -> None:
        self._sender = sender
        self._rows = rows
        """How many rows the other node has."""
        self._sent = 0

    async def rate(self, writers: int, batch: int, seconds: float) -> float:
        """Return the rows per second from the first insert until the other node has them all."""
        before, started = self._sent, time.perf_counter()

        async def write() -> None:
            while time.perf_counter() < started + seconds:
                self._sent += batch
                rows = [(f"{next(FRESH):016d}",) for _ in range(batch)]
                await self._sender.insert("write", rows)

        await asyncio.gather(*(write() for _ in range(writers)))
        while (await self._rows.take(1))[-1] != (self._sent,):
            pass
        return (self._sent - before) / (time.perf_counter() - started)


async def _restart(rows: int) -> Row:
    """Measure the restart of a node, which reads and checks all its data."""
    with TemporaryDirectory() as folder:
        async with (
            launch(KEPT, coordinate=False, data=folder) as cluster,
            cluster.connect("kept-0") as node,
        ):
            for start in range(0, rows, 10_000):
                await node.insert("write", [(start + n, f"{n:016d}") for n in range(10_000)])
        started = time.perf_counter()
        async with launch(KEPT, coordinate=False, data=folder) as cluster:
            full = time.perf_counter() - started
            async with cluster.connect("kept-0") as node:
                assert len(await node.contents("kept")) == rows
        started = time.perf_counter()
        async with launch(KEPT, coordinate=False, in_memory=True):
            empty = time.perf_counter() - started
    return Row(
        f"restart with {rows:,} rows", "s", full, "an empty node", empty, full / empty,
        note="read, checked against their digest",
    )  # fmt: skip


# --------------------------------------------------------------------- beside etcd


async def _beside_etcd(turns: int, seconds: float) -> list[Row]:
    """Run both clusters in turn: one works while the other one is idle."""
    if not etcd.there():
        note = "etcd is not installed (apt-get install etcd-server)"
        return [Row("replicated store beside etcd", "", 0.0, note=f"skipped: {note}")]
    words = [(f"key{n:05d}", f"{n:016d}") for n in range(WORDS)]
    ours: dict[int, list[Played]] = {clients: [] for clients in CLIENTS}
    theirs: dict[int, list[Played]] = {clients: [] for clients in CLIENTS}
    with TemporaryDirectory() as folder:
        async with (
            etcd.leader(Path(folder) / "etcd") as channel,
            launch(STORE, coordinate=False, data=Path(folder) / "ours") as cluster,
            cluster.connect("client-0") as client,
        ):
            await client.insert("word", [(n, *word) for n, word in enumerate(words)])
            calls = Calls(client)
            for clients in CLIENTS:  # warm up both
                log.info("%s, warming up", _store(clients))
                await etcd.played(channel, clients, seconds / 4, words)
                await calls.warm_up(clients, seconds)
            for turn, clients in itertools.product(range(turns), CLIENTS):
                log.info("%s, turn %d of %d", _store(clients), turn + 1, turns)
                theirs[clients].append(await etcd.played(channel, clients, seconds, words))
                ours[clients].append(await calls.play(clients, seconds))
    return [
        row for clients in CLIENTS for row in _compared(clients, ours[clients], theirs[clients])
    ]


def _compared(clients: int, ours: list[Played], theirs: list[Played]) -> Iterator[Row]:
    name = _store(clients)
    mine, peer = (median(one.rate for one in turns) for turns in (ours, theirs))
    yield beside(
        name, "operations/s", mine, f"etcd {etcd.version()}", peer,
        at_least=1 if clients == 1 else 2.5,
        note=f"half reads, a sync per commit on both; {_medians(len(ours))}",
    )  # fmt: skip
    for part, share in (("p50", 0.5), ("p99", 0.99)):
        low, high = (median(one.latency(share) for one in turns) for turns in (ours, theirs))
        yield Row(f"{name}, {part}", "ms", low, "etcd", high, low / high)


def _store(clients: int) -> str:
    return f"replicated store, {clients} client{'s' * (clients > 1)}"


def _medians(turns: int) -> str:
    return f"medians of {turns} turns"
