"""Fair comparisons: the sides take turns, and no turn pays for the work that another has left."""

import asyncio
import json
import subprocess
from collections.abc import Awaitable, Callable, Sequence
from statistics import median
from typing import Any

import psutil

IDLE = 0.04
"""A process that takes less than this share of a core has no work left."""
TIMEOUT = 120


async def take_turns[Figure](
    turns: int, *sides: Callable[[], Awaitable[Figure]]
) -> list[list[Figure]]:
    """Return the figures of each side, one for each turn.

    An extra first turn warms up, and does not count.  Every other turn runs in reverse order.
    """
    figures: list[list[Figure]] = [[] for _ in sides]
    for turn in range(turns + 1):
        for side, seen in list(zip(sides, figures, strict=True))[:: -1 if turn % 2 else 1]:
            seen.append(await side())
    return [seen[1:] for seen in figures]


async def medians(turns: int, *sides: Callable[[], Awaitable[float]]) -> list[float]:
    """Let the sides take turns, and return the median figure of each."""
    return [median(figures) for figures in await take_turns(turns, *sides)]


def fastest(turns: int, *commands: Sequence[object]) -> list[dict[str, Any]]:
    """Run commands in turns, and return the result of each with the least `cpu`.

    Each command prints its result as JSON.  Raise RuntimeError unless all checksums are equal.
    """
    results = [
        [json.loads(subprocess.check_output([*map(str, command)])) for command in commands]
        for _ in range(turns)
    ]
    if len({one["checksum"] for turn in results for one in turn}) > 1:
        raise RuntimeError(f"the results of {commands} differ: {results}")
    return [min(seen, key=lambda one: one["cpu"]) for seen in zip(*results, strict=True)]


def processor_seconds(*processes: psutil.Process) -> float:
    """Return the processor time that these processes have taken together."""
    return sum(sum(one.cpu_times()[:2]) for one in processes)


async def settled(*processes: psutil.Process) -> None:
    """Wait until the processes have done their background work, such as writing a snapshot."""
    for _ in range(TIMEOUT):
        before = processor_seconds(*processes)
        await asyncio.sleep(1)
        if processor_seconds(*processes) - before < IDLE * len(processes):
            return
    raise TimeoutError(f"the nodes are still busy after {TIMEOUT} seconds without calls")
