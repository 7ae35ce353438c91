"""Is it better to ask all replicas, or only as many as one waits for?"""

from random import Random
from statistics import mean, quantiles

from bloomish.runtime.simulation.story.measured import Measured
from bloomish.runtime.simulation.world.fault_schedule import SECOND, MessageFault
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from bloomish.runtime.simulation.world.world import World

FOLDER = "bloomish.programs.book.chapter5.partial_quorums"
ASKED = {"all three": f"{FOLDER}.system", "two": f"{FOLDER}.minimum"}
READS = 200
DELAY = 10
"""The average delay of a message in milliseconds.  A few are much slower."""


def measure() -> Measured:
    """Let a client read, and count how long that takes and how many messages it costs."""
    rows = [(asked, *_read(target)) for asked, target in ASKED.items()]
    (_, quick, _, many), (_, slow, _, few) = rows
    return Measured(
        ("replicas asked", "ms on average", "95 % within ms", "messages per read"),
        rows,
        {"who asks more than needed waits less, and sends more": quick < slow and many > few},
    )


def _read(target: str) -> tuple[int, int, float]:
    chance = Random("delays")
    delays = [
        MessageFault("delay", *link, number, round(chance.expovariate(1 / DELAY) * SECOND / 1_000))
        for number in range(1, READS + 1)
        for replica in ("replica-0", "replica-1", "replica-2")
        for link in (("client-0", replica), (replica, "client-0"))
    ]
    world = World(load_cluster(target), planned=delays)
    times = []
    for number in range(READS):
        began = world.now
        world.insert("client-0", "get", [(number,)])
        while len(world.rows("client-0", "got")) == number:
            world.run(world.now + SECOND // 2_000)
        times.append(1_000 * (world.now - began) / SECOND)
        world.run(world.now + SECOND)
    return round(mean(times)), round(quantiles(times, n=20)[-1]), world.messages / READS
