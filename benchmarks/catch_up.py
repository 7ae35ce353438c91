"""What it costs a replica of a durable map to catch up, beside the CRDT library pycrdt.

The replicas and their proxies are those of `convergence.py`.  The bytes are those of all links,
with handshakes, pings and acknowledgements.  pycrdt's figure is its state vector and the update
that answers it, once.

The processor time of a restart stands beside that of release 0.11.0, which sends all rows again.
It is that of all replicas, with the start of the process.  The two clusters take turns.
"""

import asyncio
from collections.abc import Iterator
from contextlib import AsyncExitStack
from importlib.metadata import version
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Any

from benchmarks.convergence import JOINER, NAMES, Replicas
from benchmarks.earlier_release import environment_of
from benchmarks.row import Row, at_most, beside

PROGRAM = Path(__file__).parent / "programs" / "settings.py"
MISSED = 1_000
BATCH = 10_000
USUAL = 50_000
"""The limits are those for this many rows.  They grow with a larger table."""
EARLIER = "0.11.0"
RESTARTS = 5


def _rows(numbers: range) -> list[tuple[str, str]]:
    return [(f"key {number}", f"value {number}") for number in numbers]


def pycrdt_exchanges(size: int) -> tuple[int, int, int]:
    """Return the bytes that bring an equal, a lagging and an empty document up to date."""
    import pycrdt  # type: ignore[import-not-found,unused-ignore]

    document: Any = pycrdt.Doc()
    entries: Any = pycrdt.Map()
    document["entries"] = entries
    states = [document.get_state()]
    for numbers in (range(size), range(size, size + MISSED)):
        with document.transaction():
            for key, value in _rows(numbers):
                entries[key] = value
        states.append(document.get_state())
    empty, lagging, equal = (len(state) + len(document.get_update(state)) for state in states)
    return equal, lagging, empty


async def _agree(replicas: Replicas, count: int) -> int:
    """Wait until all replicas have so many rows.  Return the bytes since the last call."""
    for client in replicas.clients.values():
        while await client.contents("rows") != [(count,)] or (await client.status())["pending"]:
            await asyncio.sleep(0.2)
    return await replicas.settle()


async def _filled(stack: AsyncExitStack, size: int, release: str = "") -> Replicas:
    replicas = Replicas(Path(stack.enter_context(TemporaryDirectory())), stack, PROGRAM)
    replicas.environment = environment_of(release) if release else None
    await replicas.open_proxies()
    await asyncio.gather(*map(replicas.start, NAMES))
    for start in range(0, size, BATCH):
        await replicas.clients[NAMES[0]].insert(
            "put", _rows(range(start, min(start + BATCH, size)))
        )
    await _agree(replicas, size)
    return replicas


async def _restart(replicas: Replicas, size: int) -> tuple[int, float]:
    """Return the bytes and the processor time of a clean restart."""
    used = replicas.seconds(NAMES[:2])
    await replicas.start(NAMES[2])
    return await _agree(replicas, size), replicas.seconds() - used


async def _beside_earlier_release(size: int) -> Row:
    async with AsyncExitStack() as stack:
        clusters = [await _filled(stack, size, release) for release in ("", EARLIER)]
        turns = [[(await _restart(one, size))[1] for one in clusters] for _ in range(RESTARTS)]
    ours, theirs = map(median, zip(*turns, strict=True))
    name = f"{size:,} rows: processor time of a restart"
    return beside(name, "s", ours, f"bloomish {EARLIER}", theirs, at_most=0.8)


async def _measure(size: int, idle: float) -> list[Row]:
    equal, lagging, empty = pycrdt_exchanges(size)
    peer = f"pycrdt {version('pycrdt')}"

    def traffic(name: str, ours: float, theirs: float, limit: float) -> Row:
        limit *= max(size / USUAL, 1)
        name, target = f"{size:,} rows: {name}", f"<= {limit:,.0f}"
        return Row(name, "B", ours, peer, theirs, ours / theirs, target, ours <= limit)

    async with AsyncExitStack() as stack:
        replicas = await _filled(stack, size)
        sent, used = await _restart(replicas, size)
        rows = [traffic("a clean restart", sent, equal, 50_000)]
        rows.append(Row(f"{size:,} rows: its processor time", "s", used))

        async with AsyncExitStack() as inner:
            small = await _filled(inner, 1)
            await replicas.settle()
            (_, unused), (sent, used) = await asyncio.gather(small.idle(idle), replicas.idle(idle))
        name = f"{size:,} rows, idle"
        rows += [
            at_most(f"{name}: bytes a minute", "B", sent * 60 / idle, 2_000),
            beside(f"{name}: processor", "ms", 1e3 * used, "one row", 1e3 * unused, at_most=1.2),
        ]

        await replicas.stop(NAMES[2])
        await replicas.clients[NAMES[0]].insert("put", _rows(range(size, size + MISSED)))
        size_now = size + MISSED
        await _agree(replicas, size_now)
        await replicas.start(NAMES[2])
        sent = await _agree(replicas, size_now)
        rows.append(traffic(f"a restart that lacks {MISSED:,}", sent, lagging, 450_000))

        replicas.names = (*NAMES, JOINER)
        for name in NAMES:
            await replicas.start(name)
        await _agree(replicas, size_now)
        await replicas.start(JOINER)
        rows.append(traffic("a fourth replica", await _agree(replicas, size_now), empty, 5e6))
    return rows


def run(quick: bool) -> Iterator[Row]:
    """Yield the traffic and the processor time of replicas that restart, lag or join."""
    for size in (5_000,) if quick else (USUAL, 10 * USUAL):
        yield from asyncio.run(_measure(size, 2 if quick else 60))
    if not quick:
        yield asyncio.run(_beside_earlier_release(USUAL))
