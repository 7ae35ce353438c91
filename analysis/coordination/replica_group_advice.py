"""Says in a plan which nodes an insertion waits for, and how `replicated` keeps them up."""

from __future__ import annotations

from dataclasses import replace

from bloomish import ir
from bloomish.analysis.analysis_graph import AnalysisGraph
from bloomish.analysis.coordination.plan import Insertion
from bloomish.ir.text import role_text

WAIT_FOR_NO_NODE = ("rewrite", "delivery", "consensus", "one voice")


def with_groups(insertion: Insertion, system: AnalysisGraph) -> Insertion:
    """Add to an insertion the groups that it relies on, and those that it lacks."""
    roles = _awaited_roles(insertion, system)
    price = insertion.price
    if grouped := " or ".join(role.name for role in roles if role.members):
        up = f"A node of {grouped} is up as long as a majority of the group is"
        price = replace(price, stops=f"{price.stops}. {up}")
    single = tuple(replicated_role_text(role, role.size) for role in roles if not role.members)
    return replace(insertion, price=price, to_replicate=single)


def replicated_role_text(role: ir.Role, nodes: int | str) -> str:
    """Return the argument of `Cluster` that gives a role some replicated nodes."""
    return f"{role.name}={role_text(role.program.name, nodes, 3)}"


def _awaited_roles(insertion: Insertion, system: AnalysisGraph) -> list[ir.Role]:
    """Return the roles of which one dead node stops some work of an insertion."""
    if insertion.mechanism in WAIT_FOR_NO_NODE:
        return []
    names = insertion.role.split(", ")
    if insertion.mechanism != "local order":
        others = system.readers if insertion.mechanism == "atomic commit" else system.producers
        names += (unit.role for entry in insertion.entries for unit in others.get(entry, ()))
    return [system.roles[name] for name in dict.fromkeys(names)]
