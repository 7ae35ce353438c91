"""Keeps the order of rows on their way from one local order to the next.

The head of a chain applies two writes to a key, and passes both on.  If the second one overtook the
first, the next node would end with another value, although each node has an order.  So such a
channel becomes FIFO.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from bloomish.analysis.coordination.plan import Inserted, Insertion, Price
from bloomish.analysis.coordination.splice import label_of, with_fifo
from bloomish.analysis.graph import System, Unit
from bloomish.notation.cluster import CompiledCluster
from bloomish.programs.log.interface import LOCAL_ORDER

PRICE = Price(
    2,
    "for each row: the row, and the answer to it",
    0.5,
    "nothing; rows for a node that is down wait for it",
)


def queues_of(system: System, role: str) -> list[str]:
    """Return the paths of a role's local queues, in which each node orders its own arrivals."""
    return [one.scope for one in system.program(role).guards if LOCAL_ORDER in one.by]


def local_orders(system: System) -> list[str]:
    """Return the collections in which a single node delivers commands in its own order."""
    return [
        system.id(role, name)
        for role in system.roles
        for guard in system.program(role).guards
        if guard.scope and (system.sizes[role] == 1 or guard.scope in queues_of(system, role))
        for name in guard.ordered
    ]


def senders_behind(system: System, orders: Iterable[str], channel: str) -> list[Unit]:
    """Return the rules that send on `channel` and depend on one of the collections `orders`."""
    behind = system.downstream(orders, lambda unit: unit.op != "<~")
    sending = (unit for unit in system.producers[channel] if unit.op == "<~")
    return [unit for unit in sending if any(use.node in behind for use in unit.uses)]


def sharing_an_order(system: System, role: str, entries: Collection[str]) -> dict[str, str]:
    """Return the other FIFO channels that could overtake `entries`, each with the reason.

    All FIFO channels between two nodes share one order.  So if one of them passes through a log or
    a queue, all must.
    """
    senders = {
        id: {unit.role for unit in system.producers[id]}
        for id, node in system.nodes.items()
        if node.collection.fifo and any(unit.role == role for unit in system.readers[id])
    }
    found = [entry for entry in entries if entry in senders]
    reasons = {}
    for entry in found:  # the list grows while it is read
        for other in senders:
            if other not in found and senders[other] & senders[entry]:
                found.append(other)
                reasons[other] = f"it is a FIFO channel, and shares one order with {entry}"
    return reasons


def between_local_orders(deployed: CompiledCluster) -> Inserted:
    """Make a channel FIFO if its sender has a local order and its receiver has a queue."""
    system = System(deployed.deployment)
    orders = local_orders(system)
    queued = (
        use.node
        for role in system.roles
        for path in queues_of(system, role)
        for unit in system.producers[system.id(role, f"{path}.submit")]
        for use in unit.positives
    )
    insertions = []
    for channel in dict.fromkeys(queued):
        collection = system.nodes[channel].collection
        if not collection.fifo and (senders := senders_behind(system, orders, channel)):
            deployed = with_fifo(deployed, {label_of(collection)})
            what = f"{channel} becomes FIFO, so its receivers follow the order of each sender"
            insertions.append(
                Insertion("delivery", senders[0].role, (), (), (channel,), (), what, PRICE)
            )
    return Inserted(deployed, tuple(insertions))
