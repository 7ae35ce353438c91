"""Two-phase commit between processes: throughput, and the number of messages beside the formula.

There are one coordinator and three participants, each in its own process. At the coordinator's
node, 100 sessions begin their next transaction when the last one is decided.
"""

import asyncio
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from benchmarks.closed_loop import TURNS, Sessions
from benchmarks.counting import quiet, sent
from benchmarks.row import Row, at_most
from bloomish import launch

TARGET = str(Path(__file__).parent / "programs" / "commit.py")
PARTICIPANTS = 3
SESSIONS = 100


@dataclass(frozen=True)
class Measured:
    """The result of one run."""

    transactions: int
    rate: float
    rows: float
    frames: float
    resent: int


def figures(quick: bool) -> Iterable[Row]:
    """Yield the rows that `python -m benchmarks consensus` shows for two-phase commit."""
    measured = asyncio.run(committed(3.0 if quick else 10.0))
    yield Row(
        "two-phase commit in memory", "transactions/s", measured.rate,
        note=f"{PARTICIPANTS} participants, {SESSIONS} sessions at the coordinator",
    )  # fmt: skip
    formula = 4 * PARTICIPANTS
    each = measured.rows / measured.transactions
    yield Row(
        "messages per transaction", "rows", each, "4n: request, vote, decision, acknowledgement",
        formula, each / formula, "+- 1 %", abs(each / formula - 1) <= 0.01,
        f"{measured.resent:,} repeated by the resend timer",
    )  # fmt: skip
    yield at_most(
        "frames per transaction", "", measured.frames / measured.transactions, formula,
        note="what is for one peer leaves in one frame",
    )  # fmt: skip


async def committed(seconds: float) -> Measured:
    """Run a load for about this many seconds."""
    async with launch(TARGET, coordinate=False, in_memory=True) as cluster:
        sessions = Sessions(await cluster.connect("coordinator-0"))
        each = await sessions.filling(SESSIONS, seconds / TURNS)
        before = await sent(cluster)
        rate = SESSIONS * each / median([await sessions.play(SESSIONS, each) for _ in range(TURNS)])
        rows, frames, resent = await quiet(cluster, before)
        return Measured(TURNS * SESSIONS * each, rate, rows, frames, resent)
