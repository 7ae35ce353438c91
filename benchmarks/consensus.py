"""Consensus between processes: throughput, latency, and the number of messages beside the formulas.

Multi-Paxos runs `programs/multipaxos.py`: three replicas with the key-value store on top. Another
process has 100 sessions, which each send their next 16-byte command when the last one is answered.
It takes turns with a store on the Rust crate OmniPaxos, which has a compiled client and no
exactly-once sessions. `commit.py` measures two-phase commit.
"""

import asyncio
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from statistics import fmean
from tempfile import TemporaryDirectory

from benchmarks import omnipaxos
from benchmarks.closed_loop import Sessions
from benchmarks.commit import figures
from benchmarks.counting import quiet, sent
from benchmarks.crates import OMNIPAXOS
from benchmarks.programs.sessions import SAMPLED, WORDS
from benchmarks.row import Row, at_most, paired
from benchmarks.turns import take_turns
from bloomish import launch
from bloomish.runtime.client.client import RemoteNode
from bloomish.runtime.operate.cluster.cluster import RunningCluster

TARGET = str(Path(__file__).parent / "programs" / "consensus.py")
REPLICAS = 3
CLIENTS = 100
TURNS, SECONDS = 30, 0.5
"""A shared machine changes its speed by half within a minute, so turns are many and short."""
MEDIAN_MS = 1.0
TIMES_OMNIPAXOS = 0.4


@dataclass(frozen=True)
class Measured:
    """The result of one run."""

    operations: int
    rates: list[float]
    peer_rates: list[float]
    """The rates of OmniPaxos, which runs only beside the log in memory."""
    batches: int
    rows: float
    """The rows that all nodes have sent, without those of the failure detector."""
    frames: float
    resent: int
    latencies: list[float]

    @property
    def rate(self) -> float:
        return fmean(self.rates)

    @property
    def batch(self) -> float:
        return self.operations / self.batches

    def latency(self, share: float) -> float:
        """Return a latency in milliseconds."""
        return sorted(self.latencies)[int(len(self.latencies) * share)] * 1000


def run(quick: bool) -> Iterable[Row]:
    """Yield all figures."""
    turns = 3 if quick else TURNS
    OMNIPAXOS.build()
    memory = asyncio.run(multipaxos(turns, None))
    yield paired(
        "Multi-Paxos in memory", "commands/s", memory.rates, f"OmniPaxos {OMNIPAXOS.version}",
        memory.peer_rates, at_least=TIMES_OMNIPAXOS,
        note=f"{REPLICAS} replicas, {CLIENTS} sessions, {memory.batch:.0f} commands a batch",
    )  # fmt: skip
    yield from _latency("Multi-Paxos in memory", memory, MEDIAN_MS)
    yield from _messages(memory)
    with TemporaryDirectory() as folder:
        durable = asyncio.run(multipaxos(turns, folder))
    yield Row(
        "Multi-Paxos durable", "commands/s", durable.rate, "in memory", memory.rate,
        durable.rate / memory.rate, note=f"a sync per commit, {durable.batch:.0f} a batch",
    )  # fmt: skip
    yield from _latency("Multi-Paxos durable", durable)
    yield from figures(quick)


def _latency(name: str, measured: Measured, limit: float | None = None) -> Iterable[Row]:
    """Yield two latencies.  `limit` is the target for the median."""
    note = f"of {len(measured.latencies):,} commands of {SAMPLED} sessions"
    p50 = (f"{name}, p50", "ms", measured.latency(0.5))
    yield Row(*p50, note=note) if limit is None else at_most(*p50, limit, note=note)
    yield Row(f"{name}, p99", "ms", measured.latency(0.99), note=note)


def _messages(measured: Measured) -> Iterable[Row]:
    """Return the expected number of messages.

    Each command costs a request and an answer. Each batch costs `accept`, `voted` and `decide`, for
    every replica except the leader.
    """
    per_batch = 3 * (REPLICAS - 1)
    formula = 2 + per_batch / measured.batch
    per_command = measured.rows / measured.operations
    yield Row(
        "messages per command", "rows", per_command, f"2 + {per_batch} / batch", formula,
        per_command / formula, "+- 1 %", abs(per_command / formula - 1) <= 0.01,
        f"{measured.resent:,} repeated by the resend timer",
    )  # fmt: skip
    agreeing = (measured.rows - 2 * measured.operations) / measured.batches
    yield Row(
        "messages per batch among replicas", "rows", agreeing, "3 (n - 1)", per_batch,
        agreeing / per_batch,
    )  # fmt: skip
    yield at_most(
        "frames per command", "", measured.frames / measured.operations, formula,
        note="what is for one peer leaves in one frame",
    )  # fmt: skip


async def multipaxos(turns: int, data: str | None) -> Measured:
    """Run a load for this many turns."""
    async with _cluster(data) as (cluster, client, leader), omnipaxos.replicas() as peer:
        sessions = Sessions(client)
        each = await sessions.filling(CLIENTS, SECONDS)
        before, slot = await sent(cluster), await _slot(leader)
        calls_before = sessions.last
        latencies: list[float] = []

        async def rate() -> float:
            seconds = await sessions.play(CLIENTS, each)
            latencies.extend(await sessions.took())
            return CLIENTS * each / seconds

        peers = [partial(peer, CLIENTS, SECONDS)] if data is None else []
        ours, *theirs = await take_turns(turns, rate, *peers)
        rows, frames, resent = await quiet(cluster, before)
        return Measured(
            operations=CLIENTS * (sessions.last - calls_before),
            rates=ours,
            peer_rates=theirs[0] if theirs else [],
            batches=await _slot(leader) - slot,
            rows=rows,
            frames=frames,
            resent=resent,
            latencies=latencies,
        )


@asynccontextmanager
async def _cluster(
    data: str | None,
) -> AsyncIterator[tuple[RunningCluster, RemoteNode, RemoteNode]]:
    async with launch(TARGET, data=data) as cluster:
        client = await cluster.connect("client-0")
        await client.insert("word", [(n, f"key{n:05d}", f"val{n:05d}") for n in range(WORDS)])
        yield cluster, client, await cluster.connect("replica-0")


async def _slot(leader: RemoteNode) -> int:
    ((slot, _),) = await leader.contents("current")
    return int(slot)  # type: ignore[call-overload,no-any-return]
