"""How many messages does coordination cost at the end of a pipeline, and how many for every row?"""

from bloomish.runtime.simulation.story.measured import Measured
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, load_cluster
from bloomish.runtime.simulation.world.world import World
from bloomish.targets.target_spec import TargetSpec

FOLDER = "bloomish.programs.book.chapter5.coordinate_last"
WAYS = {"only alarms": "pipeline", "every reading": "everything"}
COLD = [("hall", 70)] * 100
HOT = [("attic", 200), ("cellar", 250)]
STAGES = 4
"""The messages that bring a reading to the sieve: two rows, and their acknowledgements."""


def measure() -> Measured:
    """Count the messages after the sieve stage, minus the messages that idle nodes send anyway."""
    rows = []
    for way, module in WAYS.items():
        cluster = load_cluster(TargetSpec(f"{FOLDER}.{module}", coordinate=True))
        idle, before, after = (_run(cluster, readings) for readings in ([], COLD, COLD + HOT))
        calls = {tuple(after.rows(f"desk-{number}", "call")) for number in range(3)}
        rows.append(
            (
                way,
                before.messages - idle.messages - STAGES * len(COLD),
                after.messages - idle.messages - STAGES * len(COLD + HOT),
                "yes" if calls == {(("attic",),)} else "no",
            )
        )
    late, early = rows
    return Measured(
        ("the log orders", "messages before the fire", "messages in all", "desks agree"),
        rows,
        {
            "until a result must leave, coordination costs no message": late[1] == 0,
            "coordinating every row costs over ten times as much": early[2] > 10 * late[2] > 0,
            "the result is the same": late[3] == early[3] == "yes",
        },
    )


def _run(cluster: SimulatedCluster, readings: list[tuple[str, int]]) -> World:
    world = World(cluster)
    for number, reading in enumerate(readings):
        world.run(SECOND + number * SECOND // 50)
        world.insert(f"sensor-{number % 2}", "reading", [(number, *reading)])
    world.run(4 * SECOND)
    return world
