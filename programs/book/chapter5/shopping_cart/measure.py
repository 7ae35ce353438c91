"""How many messages does a cart take if it coordinates every change, and if it coordinates none?"""

from bloomish.runtime.simulation.story.measured import Measured
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, load_cluster
from bloomish.runtime.simulation.world.world import World
from bloomish.targets.target_spec import TargetSpec

CARTS = {
    "overwrites quantities": TargetSpec("bloomish.programs.cart:destructive", coordinate=True),
    "keeps all requests": TargetSpec("bloomish.programs.cart:lattice"),
}
"""The first cart needs a log, which `coordinate` inserts. The second cart is from `system.py`."""
CHANGES = 40
SECONDS = 4


def measure() -> Measured:
    """Fill a cart, and subtract the messages that the nodes send while nobody shops."""
    clusters = {cart: load_cluster(spec) for cart, spec in CARTS.items()}
    idle = {cart: _messages(cluster, 0) for cart, cluster in clusters.items()}
    each = {cart: (_messages(clusters[cart], CHANGES) - idle[cart]) / CHANGES for cart in CARTS}
    rows = [(cart, each[cart], idle[cart] / SECONDS) for cart in CARTS]
    log, lattice = each.values()
    return Measured(
        ("cart", "messages per change", "messages per idle second"),
        rows,
        {
            "without coordination, a change is told once to each of three replicas": lattice == 3,
            "a log more than doubles that, and has to watch its replicas": log > 2 * lattice,
        },
    )


def _messages(cluster: SimulatedCluster, changes: int) -> int:
    world = World(cluster)
    for request in range(changes):
        world.run(round((1 + request / 20) * SECOND))
        world.insert("shopper-0", "do", [("ann", request, "milk", 1)])
    world.run(SECONDS * SECOND)
    return world.messages
