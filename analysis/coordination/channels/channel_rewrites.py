"""Rewrites of channels that settle a point of order and keep the program's meaning.

A table holds the greatest value in a `Max` column, and a channel sends it to other nodes in an
`int` column.  Then each message seems to reveal a value that may still change.  With `Max` in the
channel as well, nothing is revealed too early.  This change of type is cheaper than a seal or a
log.
"""

from dataclasses import replace

from bloomish import ir
from bloomish.analysis.check_result import Edit, Fix, Report
from bloomish.analysis.coordination.attempt.plan_in_progress import PlanAttempt, analyse_deployment
from bloomish.analysis.coordination.channels.rewrite_mechanism import Rewrite
from bloomish.analysis.coordination.editing.program_editing import role_of
from bloomish.analysis.coordination.editing.steps import plan_step
from bloomish.analysis.coordination.plan.coordination_plan import Insertion
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.fixes.candidate_edits import candidate_fixes
from bloomish.analysis.fixes.edit_application import apply_edits
from bloomish.analysis.fixes.fix_verification import settles_point
from bloomish.notation.cluster import CompiledCluster


def wants_rewrites(attempt: PlanAttempt) -> bool:
    is_untouched = attempt.result is attempt.start  # but for its waits
    return bool(attempt.open_points) and is_untouched and not attempt.request.option


def with_rewrites(attempt: PlanAttempt) -> PlanAttempt:
    """Change the types of channels.  All other mechanisms then plan for the changed program."""
    now = attempt.result
    rewrites = []
    while found := apply_one_rewrite(now.deployed, now.inference.system, now.report):
        deployed, rewrite = found
        now = analyse_deployment(deployed)
        rewrites.append(rewrite)
    if not rewrites:
        return attempt
    rewritten = PlanAttempt.begin(now, attempt.request)
    rewritten.insertions += (*attempt.insertions, *rewrites)
    rewritten.proposals += (one for one in attempt.proposals if not one.point)  # those of a wait
    return replace(
        rewritten,
        start=attempt.start,
        stream=attempt.stream,
        without_time_order=attempt.without_time_order,
    )


def apply_one_rewrite(
    before: CompiledCluster, system: AnalysisGraph, report: Report
) -> tuple[CompiledCluster, Insertion] | None:
    """Return the deployment after one rewrite that settles a point of order, if there is one."""
    for point in report.unguarded:
        for fix in dict.fromkeys(candidate_fixes(system, point)):
            if not (
                _preserves_semantics(system, fix) and settles_point(system, report, point, fix)
            ):
                continue
            deployed = before
            for edit in fix.edits:
                assert isinstance(edit.part, ir.Collection)
                deployed = _retype(deployed, role=edit.role, declaration=edit.part)
            edited = tuple(dict.fromkeys(edit.name for edit in fix.edits))
            insertion = Rewrite(
                role=point.role,
                points=(point.id,),
                rules=(point.rule,),
                entries=edited,
                change=fix.text,
            )
            return deployed, insertion
    return None


@plan_step("retype")
def _retype(deployed: CompiledCluster, *, role: str, declaration: ir.Collection) -> CompiledCluster:
    """Replace the declaration of a collection.  It keeps its place in the source."""
    for old in role_of(deployed, role).program.collections:
        if old.name == declaration.name:
            declaration = replace(declaration, span=old.span)
    deployment = apply_edits(deployed.deployment, [Edit(role, declaration)])
    assert isinstance(deployment, ir.Deployment)
    return replace(deployed, deployment=deployment)


def _preserves_semantics(system: AnalysisGraph, fix: Fix) -> bool:
    """Return whether a fix has edits, and changes nothing that the program shows.

    The columns of tables, of outputs, and of the channels that clients read must stay as they are.
    """
    return (
        bool(fix.edits)
        and fix.cost == "rewrite"
        and not fix.changes
        and not fix.promises
        and all(
            isinstance(edit.part, ir.Collection)
            and edit.part.kind in ("channel", "scratch")
            and bool(system.readers[system.collection_id(edit.role, edit.name)])
            for edit in fix.edits
        )
    )
