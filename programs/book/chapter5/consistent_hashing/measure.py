"""How many keys move when a fourth node joins?"""

from collections import Counter

from bloomish.programs.book.lib.ring import CIRCLE, PLACES, place_of
from bloomish.runtime.simulation.story.measured import Measured
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from bloomish.runtime.simulation.world.world import World

TARGET = "bloomish.programs.book.chapter5.consistent_hashing.system"
KEYS = [f"key {number}" for number in range(400)]


def measure() -> Measured:
    """Compare the ring with the simplest rule, the remainder of a division."""
    world = World(load_cluster(TARGET))
    world.insert("node-0", "join", [(f"node-{number}",) for number in range(3)])
    world.run(SECOND)
    world.insert("node-0", "put", [(key,) for key in KEYS])
    world.run(2 * SECOND)
    before = _owners(world)
    world.insert("node-0", "join", [("node-3",)])
    world.run(4 * SECOND)
    after = _owners(world)
    moved = [key for key in KEYS if before[key] != after[key]]
    places = [place_of(key, 0) for key in KEYS]
    remainder = sum(place % 3 != place % 4 for place in places) / len(KEYS)
    ring = len(moved) / len(KEYS)
    largest = max(Counter(after.values()).values()) / len(KEYS)
    shares = {places: _shares(places) for places in (1, PLACES, 128)}
    return Measured(
        ("rule", "keys that move", "largest share of a node"),
        [
            ("remainder of a division by 3, then by 4", f"{remainder:.0%}", "25%"),
            ("the program, with 400 keys", f"{ring:.0%}", f"{largest:.0%}"),
            *(
                (f"ring, places per node: {places}", f"{one[-1]:.0%}", f"{max(one):.0%}")
                for places, one in shares.items()
            ),
        ],
        {
            "with a ring, keys move to the new node only": {after[key] for key in moved}
            == {"node-3"},
            "that is about a quarter of them, instead of three quarters": ring < 0.35 < remainder,
            "more places make the shares more even": max(shares[1]) > max(shares[128]),
            "with 128 places, at most a tenth too many keys move": shares[128][-1] <= 1.1 / 4,
        },
    )


def _owners(world: World) -> dict[str, str]:
    return {str(key): node for node in world.nodes for (key,) in world.rows(node, "serves")}


def _shares(places: int) -> list[float]:
    """Return the share of the ring that each of four nodes owns, if each has `places` places."""
    ring = sorted((place_of(f"node-{node}", n), node) for node in range(4) for n in range(places))
    shares = [0.0] * 4
    for at, (place, node) in enumerate(ring):
        shares[node] += (place - ring[at - 1][0]) % CIRCLE / CIRCLE
    return shares
