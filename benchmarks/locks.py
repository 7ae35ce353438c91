"""What unrelated transactions of an inserted commit cost, beside release 0.9.0, which locks nodes.

The figure is the processor time of all nodes.  The sides take turns as in `commits.py`.

Measured on two idle cores of an AMD EPYC: a transaction with parts for two nodes takes 1.71 ms with
one client.  It takes 0.19 ms with 16 clients, each with its own rows.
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

MACHINES = Path(__file__).resolve().parent / "programs" / "machines.py"
UNRELATED = "16 unrelated clients"
LOADS = {UNRELATED: (16, 20), "one client": (1, 100)}
"""For each load: how many clients ask at once, and how many machines each starts and stops."""


def run(quick: bool) -> Iterator[Row]:
    """Yield the cost of a transaction under each load."""
    from benchmarks.commits import costs_beside_the_release
    from benchmarks.row import beside

    if costs := costs_beside_the_release(__file__, LOADS, 4 if quick else 12):
        for load in LOADS:
            ours, theirs = (1000 * cost[load] for cost in costs)
            name = f"an inserted commit, {load}: processor time"
            target = 0.2 if load == UNRELATED else None
            yield beside(name, "ms", ours, "bloomish 0.9.0", theirs, at_most=target)


async def _work() -> None:
    """For each load on standard input, print the processor time for one transaction."""
    with TemporaryDirectory() as data:
        async with (
            launch(str(MACHINES), coordinate=True, data=data, check=False) as cluster,
            cluster.connect("front-0", 60) as front,
        ):
            members = (member.process for member in cluster.members.values())
            processes = [psutil.Process(process.pid) for process in members if process]

            def spent() -> float:
                return sum(sum(one.cpu_times()[:2]) for one in processes)

            async def client(number: int, machines: int) -> None:
                own = (f"m{number}", f"p{number}", f"z{number}")
                for _ in range(machines):
                    assert await front.ask("start", *own, 2, timeout=60) == ("started",)
                    assert await front.ask("stop", *own, timeout=60) == ("stopped",)

            while load := (await asyncio.to_thread(sys.stdin.readline)).strip():
                clients, machines = LOADS[load]
                before = spent()
                await asyncio.gather(*(client(number, machines) for number in range(clients)))
                print((spent() - before) / (2 * clients * machines), flush=True)


if __name__ == "__main__":
    asyncio.run(_work())
