"""Takes recorded steps again, for a saved plan or for the plans of several components."""

from collections.abc import Iterable

from bloomish.analysis.coordination.editing.steps import STEPS
from bloomish.analysis.coordination.plan.saved_plan import Step
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.notation.cluster import CompiledCluster


def take_steps(
    source: CompiledCluster, steps: Iterable[Step], after: CompiledCluster | None = None
) -> CompiledCluster:
    """Return the user's deployment after some steps.  `after` is the result of earlier ones."""
    deployed = after or source
    for name, facts in steps:
        step = STEPS[name]
        graph = [AnalysisGraph(deployed.deployment)] if "system" in step.parameters else []
        deployed = step.edit(deployed, *graph, *[source] * ("source" in step.parameters), **facts)
    return deployed
