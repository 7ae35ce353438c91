"""Does the order in which rows arrive change what the operations hand out?"""

from random import Random

from bloomish import check
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.simulation.story.measured import Measured
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from bloomish.runtime.simulation.world.world import World

TARGET = "bloomish.programs.book.chapter5.calm.operators"
INSERTS: tuple[tuple[str, Row], ...] = (
    ("buy", (1, "bike", 500)),
    ("buy", (2, "bike", 20)),
    ("pay", (1,)),
    ("build", ("bike", "wheel")),
    ("build", ("wheel", "spoke")),
)
SCHEDULES = 100


def measure() -> Measured:
    """Send the same rows in many orders, and count the outcomes of each operation."""
    report = check(TARGET, explore=False)
    verdicts = {one.collection.removeprefix("shop."): one.word for one in report.verdicts}
    outcomes: dict[str, set[frozenset[Row]]] = {name: set() for name in verdicts}
    for seed in range(SCHEDULES):
        for name, rows in _handed_out(Random(seed), list(verdicts)).items():
            outcomes[name].add(frozenset(rows))
    return Measured(
        ("operation", "verdict", "outcomes"),
        [(name, verdicts[name], len(outcomes[name])) for name in verdicts],
        {
            "an operation needs coordination exactly if the order changes its outcome": all(
                (verdicts[name] == "monotone") == (len(outcomes[name]) == 1) for name in verdicts
            )
        },
    )


def _handed_out(chance: Random, outputs: list[str]) -> dict[str, set[Row]]:
    """Send the rows in a random order, some of them together, and return all that was shown."""
    world = World(load_cluster(TARGET))
    shown: dict[str, set[Row]] = {name: set() for name in outputs}
    for number, (collection, row) in enumerate(chance.sample(INSERTS, len(INSERTS)), start=1):
        world.insert("customer-0", collection, [row])
        if number == len(INSERTS) or chance.random() < 0.7:
            world.run(world.now + SECOND // 10)
        for name in outputs:
            shown[name] |= set(world.rows("shop-0", name))
    return shown
