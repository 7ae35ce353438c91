"""Tests one failure detector on a node that never dies, but is slow in three different ways."""

from collections.abc import Iterable, Iterator

from bloomish.runtime.simulation.story.measured import Measured
from bloomish.runtime.simulation.world.fault_schedule import SECOND, NodeFault
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from bloomish.runtime.simulation.world.world import World

DETECTOR = "bloomish.programs.book.chapter3.failure_detector.system"
MINUTE = 60 * SECOND


def measure() -> Measured:
    """Count in two successive minutes how often the live node is suspected."""
    models = {
        "synchronous": _suspicions(()),
        "partially synchronous": _suspicions(_pauses(growth=1)),
        "asynchronous": _suspicions(_pauses(growth=2)),
    }
    exact, learning, never = models.values()
    return Measured(
        ("model", "longest silence", "mistakes in a minute", "in the next one"),
        [
            (name, silence, *counts)
            for (name, counts), silence in zip(
                models.items(), ("0.1 s", "1 s, which nobody knows", "always longer"), strict=True
            )
        ],
        {
            "if everybody knows the longest silence, a longer one proves a failure": (
                exact == (0, 0)
            ),
            "if there is a longest silence, the mistakes end": learning[0] > 0 == learning[1],
            "if there is none, they go on": min(never) > 0,
        },
    )


def _pauses(growth: int) -> Iterator[NodeFault]:
    """Yield pauses of one node, each of them `growth` times as long as the one before."""
    start, length = SECOND, SECOND
    while start < 2 * MINUTE:
        yield NodeFault("pause", "member-1", start, start + length)
        start += 2 * length
        length *= growth


def _suspicions(pauses: Iterable[NodeFault]) -> tuple[int, int]:
    world = World(load_cluster(DETECTOR), planned=tuple(pauses))
    counts = []
    for minute in (1, 2):
        world.run(minute * MINUTE)
        counts.append(len(world.outputs("member-0", "suspected")))
    return counts[0], counts[1] - counts[0]
