"""What a request behind a queue costs with its reply, beside release 0.9.0, which may lose replies.

Each figure is the processor time of both nodes.  The sides take turns as in `commits.py`.

Each reply is a message of its own, and takes a tick of its own at the front.

Measured on two busy cores of a Xeon at 2.0 GHz: a request takes 1,438 µs with one client, and 111
µs with 32 clients.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

import psutil

from bloomish import launch

if TYPE_CHECKING:
    from benchmarks.row import Row

TICKETS = Path(__file__).resolve().parent / "programs" / "tickets.py"
LOADS = {"32 clients": (32, 4_000), "one client": (1, 500)}
"""For each load: how many clients ask at once, and how many requests a turn has."""


def run(quick: bool) -> Iterator[Row]:
    """Yield the cost of a request under each load."""
    from benchmarks.commits import costs_beside_the_release
    from benchmarks.row import beside

    if costs := costs_beside_the_release(__file__, LOADS, 4 if quick else 12):
        for load in LOADS:
            ours, theirs = (1e6 * cost[load] for cost in costs)
            name = f"a request behind a queue, {load}: processor time"
            yield beside(name, "µs", ours, "bloomish 0.9.0", theirs, at_most=1.5)


async def _work() -> None:
    """For each load on standard input, print the processor time for one request."""
    with TemporaryDirectory() as data:
        async with (
            launch(str(TICKETS), coordinate=True, data=data, check=False) as cluster,
            cluster.connect("front-0", 60) as front,
        ):
            members = (member.process for member in cluster.members.values())
            processes = [psutil.Process(process.pid) for process in members if process]

            def spent() -> float:
                return sum(sum(one.cpu_times()[:2]) for one in processes)

            async def client(requests: Iterator[int]) -> None:
                for _ in requests:
                    await front.ask("draw", timeout=60)

            while load := (await asyncio.to_thread(sys.stdin.readline)).strip():
                clients, count = LOADS[load]
                before, requests = spent(), iter(range(count))
                await asyncio.gather(*(client(requests) for _ in range(clients)))
                print((spent() - before) / count, flush=True)


if __name__ == "__main__":
    asyncio.run(_work())
