"""What calls of a partitioned service cost, beside release 0.9.0 (`make build/released-0.9.0`).

Each figure is the processor time of all nodes.  The two sides take short turns, and each runs this
file with its own bloomish.

Measured on two idle cores of an AMD EPYC, with 50 clients and two groups of three replicas that
sync to disk: a cross-group commit takes 0.73 ms.  One processor second serves 10,169 transfers
within a group, or 12,245 calls with one key.
"""

from __future__ import annotations

import asyncio
import logging
import os
import random
import subprocess
import sys
from collections.abc import Collection, Iterator
from contextlib import ExitStack
from itertools import product
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any

import psutil

from bloomish import launch
from bloomish.programs.protocols.sharding import shard_of

if TYPE_CHECKING:
    from benchmarks.row import Row

log = logging.getLogger(__name__)
ROOT = Path(__file__).resolve().parent.parent
RELEASED = ROOT / "build" / "released-0.9.0"
SERVICE = ROOT / "benchmarks" / "programs" / "sharded_service.py"
AT_ONCE, ACCOUNTS = 50, 1_000
SIDES = (ROOT, RELEASED)
ACROSS, WITHIN, ONE_KEY = "across", "within", "one key"
CALLS = {ACROSS: 1_000, WITHIN: 1_500, ONE_KEY: 2_000}
"""How many calls of each kind a turn has."""


def run(quick: bool) -> Iterator[Row]:
    """Yield the cost of a cross-group commit, and the rates of calls within one group."""
    from benchmarks.row import beside

    if not (costs := costs_beside_the_release(__file__, CALLS, 4 if quick else 12)):
        return
    ours, theirs = costs
    peer = "bloomish 0.9.0"
    name = "a cross-group commit: processor time"
    yield beside(name, "ms", 1000 * ours[ACROSS], peer, 1000 * theirs[ACROSS], at_most=1.3)
    for kind, name in ((WITHIN, "transfers within a group"), (ONE_KEY, "calls with one key")):
        yield beside(name, "/ processor s", 1 / ours[kind], peer, 1 / theirs[kind], at_least=0.9)


def costs_beside_the_release(
    script: str, kinds: Collection[str], turns: int
) -> list[dict[str, float]]:
    """Return our mean cost of each kind of load, and the release's; nothing without the release.

    `script` reads a kind from each line of its standard input, and prints the cost.
    """
    if not RELEASED.exists():
        log.warning("skipped: run `make build/released-0.9.0`")
        return []
    seconds = {side: dict.fromkeys(kinds, 0.0) for side in SIDES}
    with ExitStack() as stack:
        workers = {side: stack.enter_context(_start_worker(script, side)) for side in SIDES}
        for turn, kind, side in product(range(1 + turns), kinds, SIDES):
            worker = workers[side]
            assert worker.stdin and worker.stdout
            print(kind, file=worker.stdin, flush=True)
            spent = float(worker.stdout.readline())
            seconds[side][kind] += spent / turns if turn else 0.0  # the first turn warms up
    return [*seconds.values()]


def _start_worker(script: str, checkout: Path) -> subprocess.Popen[str]:
    return subprocess.Popen(
        [sys.executable, "-P", script],
        cwd=checkout,
        env=os.environ | {"PYTHONPATH": str(checkout)},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    )


async def _work() -> None:
    """For each kind of call on standard input, print the processor time for one such call."""
    chance = random.Random(0)
    own, other = [[one for one in range(ACCOUNTS) if shard_of(one, 2) == group] for group in (0, 1)]

    def draw(kind: str) -> tuple[Any, ...]:
        if kind == ONE_KEY:
            return "pay_in", chance.choice(own), 1
        return "transfer", chance.choice(own), chance.choice(other if kind == ACROSS else own), 1

    with TemporaryDirectory() as data:
        async with (
            launch(str(SERVICE), data=data, check=False) as cluster,
            cluster.connect("bank0-0", 60) as bank,  # the leader: a follower would add to the cost
        ):
            members = (cluster.members[name].process for name in cluster.running)
            processes = [psutil.Process(process.pid) for process in members if process]

            async def spend(wanted: list[tuple[Any, ...]]) -> float:
                left = iter(wanted)

                async def customer() -> None:
                    for call in left:
                        await bank.ask(*call, timeout=60)

                before = sum(sum(one.cpu_times()[:2]) for one in processes)
                await asyncio.gather(*(customer() for _ in range(AT_ONCE)))
                return (sum(sum(one.cpu_times()[:2]) for one in processes) - before) / len(wanted)

            await spend([("pay_in", account, 10**6) for account in own])
            while kind := (await asyncio.to_thread(sys.stdin.readline)).strip():
                print(await spend([draw(kind) for _ in range(CALLS[kind])]), flush=True)


if __name__ == "__main__":
    asyncio.run(_work())
