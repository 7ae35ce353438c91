"""How many writes get lost, if two nodes write to the same keys during a partition?"""

from dataclasses import dataclass
from random import Random

from bloomish.runtime.simulation.story.measured import Measured
from bloomish.runtime.simulation.world.fault_schedule import SECOND, LinkFault
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from bloomish.runtime.simulation.world.world import World

CHAPTER = "bloomish.programs.book.chapter5"
KEYS = 50


@dataclass(frozen=True)
class Store:
    """A program that stores values by key, and how it tells old values from new ones."""

    knows: str
    target: str
    put: str
    shows: str
    nodes: tuple[str, str]


STORES = (
    Store("times", "lww_register.system", "write", "status", ("replica-0", "replica-1")),
    Store("version numbers", "siblings.broken", "put", "current", ("node-0", "node-1")),
    Store("vector clocks", "siblings.system", "put", "current", ("node-0", "node-1")),
)


def measure() -> Measured:
    """Write one to three times on each side; the last write of both sides should survive."""
    lost = {store.knows: _lost(store) for store in STORES}
    return Measured(
        ("what a version knows", f"lost, of {2 * KEYS} last writes"),
        list(lost.items()),
        {
            "times always throw away one of two": lost["times"] == KEYS,
            "version numbers keep both only if they happen to be equal": (
                0 < lost["version numbers"] < KEYS
            ),
            "vector clocks lose nothing": lost["vector clocks"] == 0,
        },
    )


def _lost(store: Store) -> int:
    cut = LinkFault("partition", store.nodes[:1], store.nodes[1:], SECOND, 2 * SECOND)
    world = World(load_cluster(f"{CHAPTER}.{store.target}"), planned=[cut])
    chance = Random(1)
    world.insert(store.nodes[0], store.put, [(f"key {key}", "first") for key in range(KEYS)])
    world.run(SECOND)
    last = set()
    for key in range(KEYS):
        for node in store.nodes:
            for number in range(chance.randint(1, 3)):
                row = (f"key {key}", f"{number} of {node}")
                world.insert(node, store.put, [row])
                world.run(world.now + SECOND // 1000)
            last.add(row)
    world.run(5 * SECOND)
    return len(last - set(world.rows(store.nodes[0], store.shows)))
