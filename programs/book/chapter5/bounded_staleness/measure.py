"""How likely is a read to see the last write, shortly after the write was confirmed?"""

from collections.abc import Iterator
from random import Random
from statistics import mean
from typing import Any

from bloomish.runtime.simulation.story.measured import Measured
from bloomish.runtime.simulation.world.fault_schedule import SECOND, MessageFault
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from bloomish.runtime.simulation.world.world import World

QUORUMS = ((1, 1), (1, 2), (2, 1), (2, 2), (1, 3), (3, 1))
"""How many of three replicas a write waits for, and how many a read waits for."""
WAITS = (0, 10, 30)
"""How many milliseconds after the confirmation of the write the reads begin."""
MILLISECOND = SECOND // 1000
DELAY = 10
"""The average delay in milliseconds. Many messages are faster, and a few are much slower."""
NORMAL = 1.1
"""How long a message takes in the simulator without that delay, on average."""
WRITES = 80
TRIALS = 2_000


def measure() -> Measured:
    """Compare what the program does with what the delays of the messages predict."""
    rows = []
    errors = []
    fresh, took = {}, {}
    for write, read in QUORUMS:
        latency, measured = _run(write, read)
        predicted = [_predict(write, read, wait) for wait in WAITS]
        errors += [abs(one - other) for one, other in zip(measured, predicted, strict=True)]
        fresh[write, read], took[write, read] = measured, latency
        cells = [f"{one:.0%} ({other:.0%})" for one, other in zip(measured, predicted, strict=True)]
        rows.append((write, read, *(f"{one:.0f} ms" for one in latency), *cells))
    return Measured(
        ("W", "R", "write takes", "read takes", *(f"fresh after {wait} ms" for wait in WAITS)),
        rows,
        {
            "with R + W > N, all reads are fresh": all(
                min(fresh[quorum]) == 1 for quorum in QUORUMS if sum(quorum) > 3
            ),
            "with W = N, reads are fast and writes are slow; with R = N, the other way round": (
                took[3, 1][0] > 2 * took[3, 1][1] and took[1, 3][1] > 2 * took[1, 3][0]
            ),
            "with less, a short wait makes most reads fresh": fresh[1, 1][0] < 0.9 < fresh[1, 1][2],
            "the prediction (in brackets) is right": max(errors) < 0.1,
        },
    )


def _run(write: int, read: int) -> tuple[list[float], list[float]]:
    """Return how long a write and a read take, and the share of fresh reads for each wait."""
    target = f"bloomish.programs.book.chapter5.bounded_staleness.quorums:w{write}r{read}"
    world = World(load_cluster(target), planned=list(_delays()))
    writes, reads = [], []
    for version in range(1, WRITES + 1):
        world.insert("client-0", "put", [(version, "")])
        writes.append(_wait_for(world, "client-0", "done", version))
        confirmed = world.now
        for wait in WAITS:
            world.run(confirmed + wait * MILLISECOND)
            world.insert("client-1", "get", [(_read(version, wait),)])
        reads.append(_wait_for(world, "client-1", "got", _read(version, WAITS[-1])))
        world.run(world.now + SECOND // 5)
    got: dict[Any, Any] = {row[0]: row[1] for row in world.rows("client-1", "got")}
    versions = range(1, WRITES + 1)
    fresh = [mean(got[_read(one, wait)][0] == one for one in versions) for wait in WAITS]
    return [mean(writes), mean(reads)], fresh


def _read(version: int, wait: int) -> int:
    """Return the number of the read that follows this write after `wait` milliseconds."""
    return version * 1000 + wait


def _wait_for(world: World, node: str, collection: str, number: int) -> float:
    """Run until a row with this number is there, and return the milliseconds that it took."""
    begin = world.now
    while all(row[0] != number for row in world.rows(node, collection)):
        world.run(world.now + MILLISECOND // 2)
    return (world.now - begin) / MILLISECOND


def _delays() -> Iterator[MessageFault]:
    """Yield an extra delay for each message between a client and a replica."""
    chance = Random("delays")
    for client in ("client-0", "client-1"):
        for replica in ("replica-0", "replica-1", "replica-2"):
            for link in ((client, replica), (replica, client)):
                for number in range(1, 10 * WRITES):
                    extra = 1 + round(chance.expovariate(1 / DELAY) * MILLISECOND)
                    yield MessageFault("delay", *link, number, extra)


def _predict(write: int, read: int, wait: int) -> float:
    """Return the share of fresh reads, from the delays alone, without any program."""
    chance = Random("prediction")
    return mean(_is_fresh(chance, write, read, wait) for _ in range(TRIALS))


def _is_fresh(chance: Random, write: int, read: int, wait: int) -> bool:
    """Draw the delays of one write and one read: there and back, for each of three replicas."""
    there, back, ask, answer = (
        [NORMAL + chance.expovariate(1 / DELAY) for _ in range(3)] for _ in range(4)
    )
    confirmed = sorted(map(sum, zip(there, back, strict=True)))[write - 1]
    first = sorted(range(3), key=lambda replica: ask[replica] + answer[replica])[:read]
    return any(there[replica] <= confirmed + wait + ask[replica] for replica in first)
