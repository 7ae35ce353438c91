"""Refuses a plan of coordination if a few runs of the result contradict it.

`coordinate` and the start of a cluster both ask here, so they refuse the same plans.
"""

from dataclasses import replace

from bloomish import ir
from bloomish.analysis.check_pipeline import (
    Checkable,
    check,
    load_for_analysis,
    require_strata_and_laws,
)
from bloomish.analysis.check_result import Report
from bloomish.analysis.compile_target_services import target_for_cluster
from bloomish.analysis.coordinate import Coordinated
from bloomish.analysis.coordination.plan.coordination_plan import InsertionRefusal
from bloomish.analysis.dependency_graph import DependencyGraph
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.ir.graph_searches import reachable_from
from bloomish.ir.inserted_waits import reclaimed_tables
from bloomish.ir.text import row_text
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.simulation.explore.check_with_counterexamples import (
    FLAGGED,
    drop_refuted_verdicts,
)
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_cluster import cluster_of_target
from bloomish.runtime.simulation.world.work_limit import TooMuchWork, limited_work
from bloomish.runtime.simulation.world.workload import random_inserts
from bloomish.runtime.simulation.world.world import World
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec

CONTRADICTED = "no flagged rule is left to settle, but {}: see `bloomish check --coordinate`"
NOT_FINAL = "it is declared `final=True`, but a simulated run hands out {}, and then takes it back"
RUNS = 3
"""How many runs try the final outputs."""
ROWS = 4
"""How many rows each input gets in such a run."""
TICKS = 2_000
"""How many ticks such a run may take for each input, so that other features do not use them up."""


def test_coordinated_plan(coordinated: Coordinated, original: Checkable) -> Coordinated:
    """Return a result of `coordinate`, with a refusal for each verdict that runs contradict."""
    if not coordinated.runs:
        return coordinated
    result = target_for_cluster(TargetSpec(coordinated.plan.name), coordinated.deployed)
    after, refusals = _collect_refusals(
        coordinated.after, result if coordinated.plan.insertions else original
    )
    if not refusals:
        return coordinated
    before = coordinated.before if coordinated.plan.insertions else after
    refused = {refusal.rule for refusal in refusals}
    gaps = tuple(gap for gap in coordinated.plan.not_proved if gap.collection not in refused)
    plan = replace(coordinated.plan, refusals=refusals, not_proved=gaps)
    return replace(coordinated, plan=plan, before=before, after=after)


def contradicted_verdict_refusals(
    result: Checkable, report: Report | None = None
) -> tuple[InsertionRefusal, ...]:
    """Return a refusal for each verdict on a coordinated program that runs contradict.

    `report` has these verdicts, if the planner's report is at hand.
    """
    if report is None:
        report = check(result)
    else:
        require_strata_and_laws(load_for_analysis(result))
    return _collect_refusals(report, result)[1]


def _collect_refusals(
    report: Report, result: Checkable
) -> tuple[Report, tuple[InsertionRefusal, ...]]:
    try:
        with limited_work():
            return _refusals_of_runs(report, result)
    except TooMuchWork:  # the verdicts stand, as after any search that has used up its budget
        return report, ()


def _refusals_of_runs(
    report: Report, result: Checkable
) -> tuple[Report, tuple[InsertionRefusal, ...]]:
    if not report.status:
        report = drop_refuted_verdicts(report, result)
        refuted = (verdict for verdict in report.verdicts if verdict.counterexample is not None)
        return report, tuple(
            InsertionRefusal(
                "", verdict.collection, verdict.span, CONTRADICTED.format(verdict.advice)
            )
            for verdict in refuted
        )
    # What only lacks a proof runs with a warning.  But nobody can take back a final row.
    data = load_for_analysis(result).data
    system = AnalysisGraph(data)
    flagged = (verdict for verdict in report.verdicts if verdict.word == FLAGGED)
    final = [verdict for verdict in flagged if system.is_final_view(verdict.collection)]
    shrinking = behind_reclaimed_tables(data) if final else ()
    final = [verdict for verdict in final if verdict.collection not in shrinking]
    wrong = _retracted_final_rows(result) if final and isinstance(result, Target) else {}
    return report, tuple(
        InsertionRefusal(
            "", verdict.collection, verdict.span, NOT_FINAL.format(wrong[verdict.collection])
        )
        for verdict in final
        if verdict.collection in wrong
    )


def behind_reclaimed_tables(data: ir.Program | ir.Deployment) -> set[str]:
    """Return the collections that may lose rows when a window closes, which is no mistake."""
    graph = DependencyGraph(data)  # an `AnalysisGraph` lacks the rules that delete these rows
    reclaimed = (
        graph.collection_id(name, table)
        for name, role in graph.roles.items()
        for table in reclaimed_tables(role.program)
    )
    return {*reachable_from(reclaimed, lambda id: (rule.head for rule in graph.readers[id]))}


def _retracted_final_rows(result: Target) -> dict[str, str]:
    """Return, for each final output, a row that a simulated run hands out and takes back."""
    cluster = cluster_of_target(result, ())
    inputs = {(role_name(member.node), one.name) for member, one in cluster.collections("input")}
    wrong: dict[str, str] = {}
    for seed in range(RUNS):
        world = World(cluster, seed)
        for insert in random_inserts(cluster, seed, ROWS, SECOND):
            world.at(insert.time, world.insert, insert.node, insert.collection, insert.rows)
        world.run(4 * SECOND, TICKS * max(1, len(inputs)))
        for member, output in cluster.collections("output"):
            node = member.node
            name = output.name
            if output.final and world.nodes[node].up:
                for row in {*world.outputs(node, name)} - {*world.rows(node, name)}:
                    text = row_text(name, row)
                    id = f"{role_name(node)}.{name}"
                    wrong[id] = min(wrong.get(id, text), text)
    return wrong
