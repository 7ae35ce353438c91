"""How many happened-before pairs does a clock miss if its stamps have only a few entries?"""

from random import Random

from bloomish.runtime.simulation.story.measured import Measured
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from bloomish.runtime.simulation.world.world import World

SIZES = "bloomish.programs.book.chapter3.pruned_clock.sizes"
NODES = [f"node-{number}" for number in range(4)]
LETTERS = 20


def measure() -> Measured:
    """Send the same letters with stamps of each size, and compare all pairs of events."""
    names = ("one", "two", "three", "four")
    runs = {size: _run(f"{SIZES}:{name}") for size, name in enumerate(names, start=1)}
    missed = [share for share, _ in runs.values()]
    return Measured(
        ("entries", "ordered pairs that seem concurrent", "orders invented"),
        [(size, f"{share:.0%}", invented) for size, (share, invented) in runs.items()],
        {
            "fewer entries miss more orders": missed[0] > missed[1] > missed[2] > missed[3] == 0,
            "no size invents an order": not any(invented for _, invented in runs.values()),
        },
    )


def _run(target: str) -> tuple[float, int]:
    """Return the share of ordered pairs that the stamps miss, and the number of invented pairs."""
    chance = Random("letters")
    world = World(load_cluster(target))
    for number in range(LETTERS):
        sender, receiver = chance.sample(NODES, 2)
        world.insert(sender, "tell", [(f"letter {number}", receiver)])
        world.run(world.now + SECOND // 10)
    missed, shown = (len(world.rows("observer-0", name)) for name in ("missed", "before"))
    return missed / (missed + shown), len(world.violations)
