"""Which collections differ between replicas because each node has inputs of its own?"""

from __future__ import annotations

from collections.abc import Mapping, Set

from bloomish import ir
from bloomish.analysis.convergence.rest import mentioned
from bloomish.analysis.graph import System, Unit
from bloomish.ir.walk import variables_of


def own(system: System, shared: Set[str], replicas: Mapping[str, int]) -> frozenset[str]:
    """Return the collections whose content also depends on the node that holds them.

    This starts at inputs, at the node's address, and at channels whose rows go to some nodes only.
    It passes from the body of a rule to its head, and ends at the `shared` collections.
    """
    queue = [
        id
        for id, node in system.nodes.items()
        if node.kind in ("input", "channel") and id not in shared
    ]
    queue += [
        unit.head
        for unit in system.units
        if unit.head not in shared
        and (mentioned(unit, ir.Here) or _reads_its_address(system, unit))
    ]
    reached = set(queue)
    while queue:
        for unit in system.readers[queue.pop()]:
            if unit.head not in reached and unit.head not in shared:
                reached.add(unit.head)
                queue.append(unit.head)
    return frozenset(id for id in reached if is_replicated(system, id, replicas))


def _reads_its_address(system: System, unit: Unit) -> bool:
    """Return whether a rule uses the address column of a message: the node's own address."""
    return any(
        system.nodes[use.node].kind == "channel"
        and variables_of(use.atom.args[0])
        & frozenset().union(
            *map(variables_of, (*unit.rule.args, *use.atom.args[1:])),
            *(variables_of(part) for i, part in enumerate(unit.body) if i != use.index),
        )
        for use in unit.positives
    )


def is_replicated(system: System, node: str, replicas: Mapping[str, int]) -> bool:
    """Return whether several nodes hold a collection.

    A program that belongs to no cluster is replicated if it has a roster.
    """
    role = system.nodes[node].role
    if replicas.get(role, 1) > 1:
        return True
    return not system.closed and any(node.kind == "roster" for node in system.nodes.values())
