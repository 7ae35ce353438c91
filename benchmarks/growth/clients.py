"""A replicated store with more and more clients, and with more replicas.

The clients are sessions of one node, as in `consensus.py`. Each one sends its next command when the
last one is answered.

More clients raise the rate, because commands that wait together share messages and ticks.  More
replicas lower it, because the leader sends each batch to all others, and all replicas share the
cores.
"""

import logging
from collections.abc import Iterator
from pathlib import Path
from statistics import median

from benchmarks.closed_loop import Calls
from benchmarks.growth.sizes import grown
from benchmarks.programs.sessions import WORDS
from benchmarks.row import Row
from bloomish import launch

log = logging.getLogger(__name__)
PROGRAM = Path(__file__).parent.parent / "programs" / "growth.py"
CLIENTS = (1, 10, 100, 1_000)
REPLICAS = {3: "three", 5: "five", 7: "seven"}
USUAL = 100
"""How many clients a store has while the number of its replicas grows."""
Found = dict[int, tuple[float, float, float]]
"""Size -> commands per second, the median latency in ms, and the MiB of the largest replica."""


async def figures(quick: bool) -> list[Row]:
    """Return the figures for each number of clients, and then of replicas."""
    turns, seconds = (1, 0.5) if quick else (5, 2.0)
    by_clients = await _played(3, CLIENTS, turns, seconds)
    by_replicas: Found = {3: by_clients[USUAL]}
    for replicas in (5, 7):
        by_replicas[replicas] = (await _played(replicas, (USUAL,), turns, seconds))[USUAL]
    return [*_rows(by_clients, "clients"), *_rows(by_replicas, "replicas")]


def _rows(found: Found, things: str) -> Iterator[Row]:
    units = {"commands": "commands/s", "latency": "ms", "memory": "MiB"}
    for place, (what, unit) in enumerate(units.items()):
        by_size = {size: each[place] for size, each in found.items()}
        yield from grown(f"replicated store, {what}", unit, by_size, things)


async def _played(replicas: int, clients: tuple[int, ...], turns: int, seconds: float) -> Found:
    found = {}
    async with launch(
        f"{PROGRAM}:{REPLICAS[replicas]}", coordinate=False, in_memory=True
    ) as cluster:
        client = await cluster.connect("client-0")
        await client.insert("word", [(n, f"key{n:05d}", f"val{n:05d}") for n in range(WORDS)])
        calls = Calls(client)
        for count in clients:
            log.info("%d replicas, %d clients", replicas, count)
            await calls.warm_up(count, seconds)
            played = [await calls.play(count, seconds) for _ in range(turns)]
            status = await cluster.status()
            memory = [one["memory_bytes"] for name, one in status.items() if "replica" in name]
            found[count] = (
                median(one.rate for one in played),
                median(one.latency(0.5) for one in played),
                max(memory) / 2**20,
            )
    return found
