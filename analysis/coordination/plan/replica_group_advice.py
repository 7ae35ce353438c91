"""Says in a plan which nodes an insertion waits for, and how `replicated` keeps them up."""

from dataclasses import replace

from bloomish import ir
from bloomish.analysis.coordination.plan.coordination_plan import Insertion
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.ir.text import role_text


def with_groups(insertion: Insertion, system: AnalysisGraph) -> Insertion:
    """Add to an insertion the groups that it relies on, and those that it lacks."""
    roles = [system.roles[name] for name in dict.fromkeys(insertion.awaited_roles(system))]
    grouped = tuple(role.name for role in roles if role.members)
    single = tuple(replicated_role_text(role, role.size) for role in roles if not role.members)
    return replace(insertion, replica_groups=grouped, to_replicate=single)


def replicated_role_text(role: ir.Role, nodes: int | str) -> str:
    """Return the argument of `Cluster` that gives a role some replicated nodes."""
    return f"{role.name}={role_text(role.program.name, nodes, 3)}"
