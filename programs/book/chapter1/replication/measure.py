"""How often does a request get an answer, if each replica is down for a tenth of the time?"""

import random
from collections.abc import Iterator

from bloomish.runtime.simulation.story.measured import Measured
from bloomish.runtime.simulation.world.fault_schedule import SECOND, NodeFault
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from bloomish.runtime.simulation.world.world import World

TARGET = "bloomish.programs.book.chapter1.replication.system"
DOWN = 0.1
"""The fraction of the time that each replica is down."""
HOURS = 2
QUESTIONS = 4_000


def measure() -> Measured:
    """Ask one, two and three replicas, and compare with the formula."""
    seconds = HOURS * 3_600
    cluster = load_cluster(TARGET)
    replicas = [node for node in cluster.nodes if node.startswith("replica")]
    world = World(cluster, planned=[one for node in replicas for one in _crashes(node, seconds)])
    world.insert("client-0", "put", [("apple", "red")])
    for question in range(QUESTIONS):
        world.run(round((question + 1) * seconds / QUESTIONS * SECOND))
        asked = [(3 * question + many, "apple", many + 1) for many in range(3)]
        world.insert("client-0", "get", asked)
    answered = {row[0] for row in world.outputs("client-0", "got")}
    shares = [
        sum(3 * question + many in answered for question in range(QUESTIONS)) / QUESTIONS
        for many in range(3)
    ]
    rows = [
        (many, f"{share:.2%}", f"{1 - DOWN**many:.2%}")
        for many, share in enumerate(shares, start=1)
    ]
    close = all(abs(share - 1 + DOWN**many) < 0.01 for many, share in enumerate(shares, start=1))
    return Measured(
        ("replicas", "answered", "formula"), rows, {"each replica adds another nine": close}
    )


def _crashes(node: str, seconds: int) -> Iterator[NodeFault]:
    """Yield crashes of 5 s on average, so that the node is down for its share of the time."""
    chance = random.Random(node)
    time = 0.0
    while True:
        time += chance.expovariate(DOWN / (1 - DOWN) / 5)
        back = time + chance.expovariate(1 / 5)
        if back > seconds:
            return
        yield NodeFault("restart", node, round(time * SECOND), round(back * SECOND))
        time = back
