"""How many rounds does a rumour need to reach everybody?"""

from statistics import mean

from bloomish.runtime.simulation.story.measured import Measured
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from bloomish.runtime.simulation.world.world import World

PROGRAM = "bloomish.programs.book.chapter5.gossip.system:Node"
SIZES = (4, 8, 16, 32)
ROUND = SECOND // 10
RUNS = 4


def measure() -> Measured:
    """Double the number of nodes again and again."""
    rounds = {size: mean(_rounds(size, seed) for seed in range(RUNS)) for size in SIZES}
    steps = [rounds[larger] - rounds[size] for size, larger in zip(SIZES, SIZES[1:], strict=False)]
    return Measured(
        ("nodes", "rounds until all know"),
        list(rounds.items()),
        {"twice as many nodes need about two more rounds, not twice as many": max(steps) < 4},
    )


def _rounds(size: int, seed: int) -> int:
    cluster = load_cluster(PROGRAM, (str(size),))
    world = World(cluster, seed)
    world.insert(cluster.nodes[0], "hear", [("news",)])
    rounds = 0
    while not all(world.rows(node, "rumours") for node in cluster.nodes):
        rounds += 1
        world.run(rounds * ROUND)
    return rounds
