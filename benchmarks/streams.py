"""Windows over a stream: four queries of Nexmark, beside Bytewax, Pathway and release 0.7.0.

Ours run on two processes, with durable channels and tables.  A third one, this one, is the client.
It waits until each batch is on disk, and its processor time counts, too.  The peers run in one
process each, from an environment of their own: `make build/stream-peers`.  Release 0.7.0 runs from
a checkout: `make build/released`.  `pipelines.py` compares with Flink.  A peer that is missing is
left out.

All figures are events per processor second, without the start.  The systems take turns, and each
figure is the best of its turns.  Each run must have the results that plain Python computes.

The order of time was measured on two idle cores of an AMD EPYC, in one run of this group.  A folded
running total takes 714,000 events per second of the worker's processor time with 1,000 keys, and
667,000 with one key.  A sum over windows takes 1,430,000.  These runs have 100,000 events, and a
watermark after each 5,000.  The worker holds 1,000 rows, after 100,000 events as after a million.
"""

import asyncio
import gc
import json
import logging
import os
import subprocess
import sys
import time
from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import psutil

from benchmarks import nexmark, pipelines
from benchmarks.peers import with_flink
from benchmarks.row import Row, beside
from bloomish import launch
from bloomish.runtime.client.client import RemoteNode

log = logging.getLogger(__name__)
ROOT = Path(__file__).parent.parent
PROGRAM = ROOT / "benchmarks" / "programs" / "auctions.py"
TOTALS = PROGRAM.with_name("totals.py")
PEERS = ROOT / "build" / "stream-peers" / "bin" / "python"
RELEASED = ROOT / "build" / "released"
UNIT = "events/s"
FAR = 1 << 40
"""A watermark that closes all windows."""
MINUTE = 5_000
"""How many events come between two watermarks, in the comparison of time order with windows."""
WINDOWED = ("placed", "hops", "best")


def run(quick: bool) -> Iterable[Row]:
    """Yield all figures."""
    events, turns = (100_000, 1) if quick else (500_000, 3)
    if _is_there(PEERS, "build/stream-peers"):
        yield from _beside_python_peers(events, turns)
    if _is_there(RELEASED, "build/released"):
        yield _beside_the_release(events, turns)
    yield from asyncio.run(_memory(20 * events))
    yield from _in_time_order(events // 5)
    if _is_there(with_flink.JARS, "build/flink"):
        yield from pipelines.beside_flink(20 * events)
    if _is_there(ROOT / "build" / "kafka", "build/kafka"):
        yield from pipelines.from_kafka(events)


def _is_there(peer: Path, target: str) -> bool:
    if not peer.exists():
        log.warning("a peer is left out: run `make %s`", target)
    return peer.exists()


def _beside_the_release(events: int, turns: int) -> Row:
    rates = _rates(events, 1_000, turns, "inserted", "released")
    ours, theirs = rates["inserted"], rates["released"]
    return beside("batches of 1,000", UNIT, ours, "bloomish 0.7.0", theirs, at_least=0.8)


def _beside_python_peers(events: int, turns: int) -> Iterable[Row]:
    rates = _rates(events, 1_000, turns, "inserted", "Bytewax", "folded", "Pathway")
    ours, name = rates["inserted"], "batches of 1,000"
    yield beside(name, UNIT, ours, "Bytewax 0.21, windows", rates["Bytewax"], at_least=1.5)
    yield beside(name, UNIT, ours, "Bytewax 0.21, folded batches", rates["folded"])
    yield beside(name, UNIT, ours, "Pathway 0.33, static CSV", rates["Pathway"], at_least=1.5)
    # These two differ by less than one turn differs from the next.  So they take more turns.
    rates = _rates(events, 1_000, 3 * turns, "inserted", "written out")
    ours = rates["inserted"]
    yield beside(name, UNIT, ours, "marks written out", rates["written out"], at_least=0.9)
    rates = _rates(events // 5, 100, turns, "inserted", "Bytewax")
    ours, name = rates["inserted"], "batches of 100"
    yield beside(name, UNIT, ours, "Bytewax 0.21, windows", rates["Bytewax"], at_least=0.5)


def _rates(events: int, size: int, turns: int, *systems: str) -> dict[str, float]:
    """Return the best rate of each system."""
    seconds: dict[str, Callable[[], float]] = {
        "inserted": lambda: asyncio.run(_seconds("declared", events, size)),
        "written out": lambda: asyncio.run(_seconds("written_out", events, size)),
        "released": partial(_released, events, size),
        "Bytewax": partial(_peer, "bytewax", events, size, "windows"),
        "folded": partial(_peer, "bytewax", events, size, "folded"),
        "Pathway": partial(_peer, "pathway", events, size, "static"),
    }
    best = dict.fromkeys(systems, 0.0)
    for turn in range(1, turns + 1):
        for system in systems:
            log.info("%s, batches of %d, turn %d of %d", system, size, turn, turns)
            best[system] = max(best[system], events / seconds[system]())
    return best


def _peer(name: str, events: int, size: int, form: str) -> float:
    command = [str(PEERS), "-m", f"benchmarks.peers.with_{name}", str(events), str(size), form]
    done = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=True)
    return float(json.loads(done.stdout))


def _released(events: int, size: int) -> float:
    """Return what `_seconds` returns in the checkout of release 0.7.0."""
    call = f"s._seconds('declared', {events}, {size})"
    code = f"import asyncio, benchmarks.streams as s; print(asyncio.run({call}))"
    environment = os.environ | {"PYTHONPATH": str(RELEASED)}
    return float(
        subprocess.check_output([sys.executable, "-c", code], cwd=RELEASED, env=environment)
    )


@asynccontextmanager
async def _running(form: str) -> AsyncIterator[tuple[RemoteNode, RemoteNode, list[psutil.Process]]]:
    """Start a cluster.  Yield its source, its worker and their processes."""
    with TemporaryDirectory() as data:
        target, is_declared = f"{PROGRAM}:{form}", form == "declared"
        async with launch(target, coordinate=is_declared, data=data, check=False) as cluster:
            source, worker = await cluster.connect("source-0"), await cluster.connect("worker-0")
            yield source, worker, [psutil.Process(m.process.pid) for m in cluster.members.values()]


async def _insert(source: RemoteNode, batch: nexmark.Batch) -> None:
    await asyncio.gather(
        source.insert("person", batch.persons),
        source.insert("auction", batch.auctions),
        source.insert("bid", batch.bids),
        source.insert("watermark", [(batch.watermark,)]),
    )


async def _emitted(worker: RemoteNode, window: int) -> None:
    """Wait until query 7 has a window."""
    results = worker.watch("q7")
    async for row in results:
        if row[0] >= window:
            break
    await results.close()


async def _seconds(form: str, events: int, size: int) -> float:
    """Return the processor time of the nodes and the client, until the client has all results."""
    given = [*nexmark.batches(events, size)]
    last = max(bid[4] for bid in given[-1].bids) // nexmark.WINDOW
    gc.freeze()
    async with _running(form) as (source, worker, nodes):

        def seconds() -> list[float]:
            return [*(sum(one.cpu_times()[:2]) for one in nodes), time.process_time()]

        before = seconds()
        for batch in given:
            await _insert(source, batch)
        await source.insert("watermark", [(FAR,)])
        await _emitted(worker, last)
        results = {query: await worker.contents(query) for query in ("q3", "q5", "q7", "q8")}
        used = [end - start for start, end in zip(before, seconds(), strict=True)]
    gc.unfreeze()
    nexmark.check(results, given)
    log.info("source, worker, client: %s µs per event", [round(s / events * 1e6, 2) for s in used])
    return sum(used)


async def _memory(events: int) -> list[Row]:
    """Compare the worker after all events with the worker after a tenth of them.

    The client waits for each window, so that no backlog of messages counts.  It inserts only bids,
    because the tables of query 3 and the results of query 8 grow with the other events.  The whole
    memory has no target: it includes the buffers of the store, which fill and empty.
    """
    log.info("memory")
    rows, memory = [], []
    async with _running("declared") as (source, worker, nodes):
        for batch in nexmark.batches(events, 1_000):
            await _insert(source, batch._replace(persons=[], auctions=[]))
            if batch.watermark % nexmark.WINDOW == 0:
                await _emitted(worker, batch.watermark // nexmark.WINDOW - 1)
            if batch.watermark in (events // 10, events):
                rows.append(sum([len(await worker.contents(name)) for name in WINDOWED]))
                memory.append(nodes[1].memory_info().rss / 2**20)
    after, before = f"after {events:,} events", f"after {events // 10:,}"
    return [
        beside(f"rows of windows {after}", "rows", rows[1], before, rows[0], at_most=1.1),
        beside(f"the worker's memory {after}", "MiB", memory[1], before, memory[0]),
    ]


def _in_time_order(events: int) -> Iterable[Row]:
    """Compare a running total in the order of time with a sum over windows."""
    windowed, _ = asyncio.run(_totals("windowed", 1_000, events))
    many, rows = asyncio.run(_totals("running", 1_000, events))
    single, _ = asyncio.run(_totals("running", 1, events))
    _, later = asyncio.run(_totals("running", 1_000, 10 * events))
    yield beside(
        "a running total, 1,000 keys", UNIT, many, "a windowed sum", windowed, at_least=0.35
    )
    yield beside("a running total, one key", UNIT, single, "1,000 keys", many, at_least=0.6)
    name = f"rows in time order after {10 * events:,} events"
    yield beside(name, "rows", later, f"after {events:,}", rows, at_most=1.0)


async def _totals(form: str, keys: int, events: int) -> tuple[float, int]:
    """Return the worker's events per processor second, and the rows in its tables afterwards."""
    given = [(n, n % keys, 1, n * 60 // MINUTE) for n in range(events)]
    with TemporaryDirectory() as data:
        async with launch(f"{TOTALS}:{form}", coordinate=True, data=data, check=False) as cluster:
            source, worker = await cluster.connect("source-0"), await cluster.connect("worker-0")
            process = psutil.Process(cluster.members["worker-0"].process.pid)
            before = sum(process.cpu_times()[:2])
            for first in range(0, events, MINUTE):
                await source.insert("event", given[first : first + MINUTE])
                await source.insert("watermark", [((first // MINUTE + 1) * 60,)])
            await cluster.quiet()
            used = sum(process.cpu_times()[:2]) - before
            sums = await worker.contents("sums")
            assert sum(row[-1] for row in sums) == events
            queue = ("stream_order.held",) if form == "running" else ()
            return events / used, len(sums) + sum([len(await worker.contents(x)) for x in queue])
