"""How many false alarms does the load balancer get, and how soon does it notice a death?"""

from bloomish.runtime.simulation.story.measured import Measured
from bloomish.runtime.simulation.world.fault_schedule import SECOND, NodeFault
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from bloomish.runtime.simulation.world.world import World

FOLDER = "bloomish.programs.book.chapter3.accrual_detector"
DETECTORS = {
    "0.4 s": f"{FOLDER}.timeouts:short",
    "2 s": f"{FOLDER}.timeouts:long",
    "accrual": f"{FOLDER}.system",
}
MINUTE = 60 * SECOND


def measure() -> Measured:
    """Watch a node for a minute, and let it die.  It is busy for half of the time."""
    rows = [(name, *_watch(target)) for name, target in DETECTORS.items()]
    short, long, accrual = (row[1:] for row in rows)
    return Measured(
        ("detector", "false alarms", "s to notice a death", "... of a busy node"),
        rows,
        {
            "a short timeout raises many false alarms": short[0] > 10 * accrual[0],
            "a long timeout is slow, even if the node was quick": long[1] > 3 * accrual[1],
        },
    )


def _watch(target: str) -> tuple[int, float, float]:
    """Return the false alarms, and how long a death goes unnoticed at a quiet and a busy time."""
    alarms, idle = _die(target, MINUTE)
    _, busy = _die(target, MINUTE // 2)
    return alarms, idle, busy


def _die(target: str, end: int) -> tuple[int, float]:
    world = World(load_cluster(target), planned=[NodeFault("crash", "heart-0", end)])
    alarms, suspected = 0, False
    while world.now < end or not suspected:
        for second, every in ((10, 5), (40, 1)):
            if world.now == second * SECOND:
                world.insert("heart-0", "work", [(every,)])
        world.run(world.now + SECOND // 20)
        before, suspected = suspected, ("load balancer",) in world.rows("watcher-0", "suspects")
        alarms += suspected and not before and world.now < end
    return alarms, (world.now - end) / SECOND
