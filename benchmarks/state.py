"""What users get: `join`, a service and a program under `--coordinate`, beside etcd and PySyncObj.

Three members run on this machine. Clients write 16 bytes, one call after the other, at the member
that leads. A write counts when it is acknowledged.

- With `join` and with PySyncObj, the clients are in the process of that member. The other clients
  are in this process, and share one connection.
- bloomish and etcd sync every commit to disk before they acknowledge it. PySyncObj does not: it
  writes to a memory-mapped file. It is tuned to send each command at once.
- Our clients are those of the library. etcd's do as little as possible: see `etcd.py`.

The systems take many short turns, so that all see the same machine. A rate is the mean of its
turns, and a percentile is that of all calls.
"""

import asyncio
import itertools
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from benchmarks import etcd
from benchmarks.embedded import MEMBERS, Service, System, free_ports, running
from benchmarks.embedded.with_bloomish import BLOOMISH, play
from benchmarks.embedded.with_pysyncobj import TUNED, pysyncobj
from benchmarks.etcd import Played
from benchmarks.row import Row, beside, paired
from benchmarks.turns import take_turns
from bloomish import RemoteNode, launch

log = logging.getLogger(__name__)
PROGRAMS = Path(__file__).parent / "programs" / "words.py"
CLIENTS = (1, 16, 64)
READERS, TIMES_ETCD_READS = 64, 5
WORDS = [(f"key{n:05d}", f"val{n:05d}") for n in range(1000)]
JOINED, ORDERED, COORDINATED = "map.put with join", "ordered call", "coordinated program"
TIMES_ETCD = {
    (JOINED, 1): 1.1,
    (JOINED, 64): 3,
    (ORDERED, 1): 1.3,
    (ORDERED, 16): 2,
    (ORDERED, 64): 2.5,
}
"""For a system and a number of clients: how many times as many writes as etcd we want."""
Play = Callable[[int, float], Awaitable[Played]]
"""Runs this many clients for this many seconds."""


def run(quick: bool) -> Iterable[Row]:
    """Yield all figures."""
    etcd.build()
    yield from asyncio.run(_speed(1 if quick else 30, 0.3))


async def _speed(turns: int, seconds: float) -> list[Row]:
    """Let the systems take turns: one works while the others are idle."""
    tuned, peer = pysyncobj("0.3.17", " tuned", **TUNED), f"etcd {etcd.version()}"
    async with AsyncExitStack() as stack:
        enter = stack.enter_async_context
        channel = await enter(etcd.leader(Path(stack.enter_context(TemporaryDirectory()))))
        service, program = await enter(_launched("service")), await enter(_launched("program"))
        writers: dict[str, Play] = {
            JOINED: await enter(services(BLOOMISH)),
            ORDERED: partial(_played, partial(service.ask, "put")),
            COORDINATED: partial(_played, partial(program.ask, "put")),
            peer: partial(etcd.played, channel, words=WORDS, reads=False),
            tuned.name: await enter(services(tuned)),
        }
        readers: dict[str, Play] = {
            "query": partial(_played, lambda key, _: service.ask("get", key)),
            "read": partial(etcd.played, channel, words=WORDS, local=True),
        }
        loads = [*((writers, clients) for clients in CLIENTS), (readers, READERS)]
        seen: dict[tuple[str, int], list[Played]] = {}
        for systems, clients in loads:
            log.info("%s: %d clients, %d turns", ", ".join(systems), clients, turns)
            sides = [partial(system, clients, seconds) for system in systems.values()]
            for name, played in zip(systems, await take_turns(turns, *sides), strict=True):
                seen[name, clients] = played

    def compared(
        name: str, ours: str, theirs: str, clients: int, times: float | None
    ) -> Iterator[Row]:
        title = f"{name}, {clients} client{'s' * (clients > 1)}"
        both = seen[ours, clients], seen[theirs, clients]
        other = theirs if theirs in writers else f"{peer}, serializable"
        our_rates, their_rates = ([turn.rate for turn in side] for side in both)
        yield paired(title, "calls/s", our_rates, other, their_rates, at_least=times)
        if theirs == peer:
            mine, p99 = map(_p99, both)
            yield beside(f"{title}, p99", "ms", mine, other, p99, at_most=times and 1)

    rows = []
    for name, clients in itertools.product((JOINED, ORDERED, COORDINATED), CLIENTS):
        rows += compared(name, name, peer, clients, TIMES_ETCD.get((name, clients)))
        rows += compared(name, name, tuned.name, clients, None) if name == JOINED else ()
    return [*rows, *compared("local query", "query", "read", READERS, TIMES_ETCD_READS)]


def _p99(turns: Iterable[Played]) -> float:
    latencies = [latency for turn in turns for latency in turn.latencies]
    return Played(latencies=latencies).latency(0.99)


async def _played(
    call: Callable[[str, str], Awaitable[object]], clients: int, seconds: float
) -> Played:
    elapsed, took = await play(call, clients, seconds)
    return Played(len(took), elapsed, took)


@asynccontextmanager
async def _launched(name: str) -> AsyncIterator[RemoteNode]:
    """Run three replicas, and yield a connection to the first, which leads."""
    with TemporaryDirectory() as folder:
        async with (
            launch(f"{PROGRAMS}:{name}", data=folder, coordinate=name == "program") as cluster,
            cluster.connect("replica-0") as node,
        ):
            yield node


@asynccontextmanager
async def services(system: System) -> AsyncIterator[Play]:
    """Run three services, and yield what plays the clients of the one that leads."""
    with TemporaryDirectory() as folder:
        async with running(system, Path(folder), free_ports(MEMBERS)) as members:
            leader = await _leader(members)

            async def played(clients: int, seconds: float) -> Played:
                elapsed, took = await leader.ask("play", clients, seconds)
                return Played(len(took), elapsed, took)

            yield played


async def _leader(members: list[Service]) -> Service:
    """Wait until a service leads the others."""
    async with asyncio.timeout(60):
        while True:
            for service in members:
                if await service.ask("leads"):
                    return service
            await asyncio.sleep(0.1)
