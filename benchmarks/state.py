"""Replicated state in a Python service: how fast, and how safe?

Three members run on this machine. Clients write 16-byte values, one after the other, at the member
that leads. A write counts when it is acknowledged.

- bloomish and etcd sync every commit to disk before they acknowledge it. PySyncObj does not: it
  writes to a memory-mapped file.
- "As it comes", PySyncObj looks for commands twenty times per second. "Tuned", it sends each one
  at once.

The systems take turns, so that all see the same machine. Each figure is the median of its turns.

The second part kills all members at once and starts them again: see `cold_starts.py`. Until version
0.3.17, PySyncObj forgot its term and its vote when it stopped, so a member with old data could be
elected and overwrite new data.
"""

from __future__ import annotations

import asyncio
import itertools
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from benchmarks import cold_starts, etcd
from benchmarks.embedded import MEMBERS, Service, System, free_ports, running
from benchmarks.embedded.with_bloomish import BLOOMISH
from benchmarks.embedded.with_pysyncobj import TUNED, pysyncobj
from benchmarks.etcd import Played
from benchmarks.row import Row, beside

log = logging.getLogger(__name__)
CLIENTS = (1, 16, 64)
WORDS = [(f"key{n:05d}", f"val{n:05d}") for n in range(1000)]
AIMS = {"etcd": 1.0, "PySyncObj 0.3.17 as it comes": 5.0}
"""How many times as many writes per second we want."""
Play = Callable[[int, float], Awaitable[Played]]
"""Runs this many clients for this many seconds."""


def run(quick: bool) -> Iterable[Row]:
    """Yield all figures."""
    yield from asyncio.run(_speed(3 if quick else 5, 0.5 if quick else 1.5))
    yield from asyncio.run(_safety(10 if quick else 200))


# ------------------------------------------------------------------------------ how fast


async def _speed(turns: int, seconds: float) -> list[Row]:
    """Let the systems take turns: one works while the others are idle."""
    newest = "0.3.17"
    systems = (BLOOMISH, pysyncobj(newest, " as it comes"), pysyncobj(newest, " tuned", **TUNED))
    async with AsyncExitStack() as stack:
        players = {one.name: await stack.enter_async_context(services(one)) for one in systems}
        if etcd.there():
            players["etcd"] = await stack.enter_async_context(_etcd())
        seen: dict[tuple[str, int], list[Played]] = {
            key: [] for key in itertools.product(players, CLIENTS)
        }
        for turn, clients in itertools.product(range(turns + 1), CLIENTS):
            log.info("%d clients, turn %d of %d", clients, turn, turns)
            for name, play in players.items():
                played = await play(clients, seconds)
                if turn:  # the first one is for warming up
                    seen[name, clients].append(played)
    return [
        _compared(clients, name, seen[BLOOMISH.name, clients], seen[name, clients])
        for clients in CLIENTS
        for name in players
        if name != BLOOMISH.name
    ]


@asynccontextmanager
async def services(system: System) -> AsyncIterator[Play]:
    """Run three services, and yield what plays the clients of the one that leads."""
    with TemporaryDirectory() as folder:
        async with running(system, Path(folder), free_ports(MEMBERS)) as members:
            leader = await _leader(members)

            async def play(clients: int, seconds: float) -> Played:
                elapsed, took = await leader.ask("play", clients, seconds)
                return Played(len(took), elapsed, took)

            yield play


async def _leader(members: list[Service]) -> Service:
    """Wait until a service leads the others."""
    async with asyncio.timeout(60):
        while True:
            for service in members:
                if await service.ask("leads"):
                    return service
            await asyncio.sleep(0.1)


@asynccontextmanager
async def _etcd() -> AsyncIterator[Play]:
    with TemporaryDirectory() as folder:
        async with etcd.leader(Path(folder)) as channel:
            yield lambda clients, seconds: etcd.played(
                channel, clients, seconds, WORDS, reads=False
            )


def _compared(clients: int, name: str, ours: list[Played], theirs: list[Played]) -> Row:
    mine, peer = (median(one.rate for one in turns) for turns in (ours, theirs))
    low, high = (median(one.latency(0.99) for one in turns) for turns in (ours, theirs))
    return beside(
        f"writes, {clients} client{'s' * (clients > 1)}", "writes/s", mine, name, peer,
        at_least=AIMS.get(name), note=f"p99 {low:.1f} and {high:.1f} ms",
    )  # fmt: skip


# ------------------------------------------------------------------------------ how safe


async def _safety(starts: int) -> list[Row]:
    """Count what is lost when all members die and start again."""
    lost = {}
    for system in (BLOOMISH, pysyncobj("0.3.15"), pysyncobj("0.3.17")):
        lost[system.name] = await cold_starts.lost(system, starts)
    mine = lost.pop(BLOOMISH.name)
    return [
        Row(f"writes lost in {starts} cold starts", "", mine, name, peer, target="0", met=not mine)
        for name, peer in lost.items()
    ]
