"""Insertion of the coordination that a program needs.

    from bloomish.analysis.coordinate import coordinate

    coordinated = coordinate("programs/cart.py:destructive")
    coordinated.plan.insertions     # what was inserted, where, at what price
    coordinated.deployed            # an ordinary deployment
    coordinated.open_needs          # the guarantees that the plan does not keep
    coordinated.status              # 0: all is proved, and no need is open

First, the tables become durable: see `channels/lasting_tables.py`.
`check` flags the rules behind each verdict that has no proof.  For these, a mechanism is inserted:
a durable channel, a wait for windows or rounds, a seal, a log or atomic commit.  The table in
`decisions.py` says which.  Channels and queues go the other way: each gets all guarantees,
unless a rule, a line or an exception drops one.  The plan's ledger lists these decisions.
`audit/` then checks the plan against the guarantees.  All that is done for each component alone:
see `component_plans.py`.

A plan is made a second time for four reasons, which show only in the finished plan:

- It takes a message apart that the rules need whole.  Only the queue or log says which messages
  these are.  They stay apart if the prover or the audit objects to whole ones.
- It lacks a log or a queue that a store has, because the author has since accepted the race.
- `--with` forces a mechanism, and the plan of the whole is refused.  Each component then gets one.
- It has several logs or commits, so each needs a name: see `plan/mechanism_names.py`.

Source: Hellerstein and Alvaro, "Keeping CALM" (CACM 2020).
"""

from dataclasses import replace
from functools import partial

from bloomish import ir
from bloomish.analysis.audit.mechanisms import Claim, PlanData
from bloomish.analysis.audit.plan_audit import audit
from bloomish.analysis.check_pipeline import Checkable, as_deployment
from bloomish.analysis.check_result import Report
from bloomish.analysis.compile_target_services import target_for_cluster, with_compiled_services
from bloomish.analysis.coordination.attempt.plan_in_progress import (
    AnalysedDeployment,
    PlanAttempt,
    PlanRequest,
    analyse_deployment,
)
from bloomish.analysis.coordination.channels.lasting_tables import (
    about_marks_of_a_start,
    with_lasting_tables,
)
from bloomish.analysis.coordination.component_plans import joined_plans
from bloomish.analysis.coordination.decisions import decide, listed_mechanisms
from bloomish.analysis.coordination.editing.program_editing import (
    row_label,
    with_fifo,
    with_inserted_by,
)
from bloomish.analysis.coordination.editing.steps import steps_of
from bloomish.analysis.coordination.facts.shared_analyses import sharing_analyses
from bloomish.analysis.coordination.joined_result import renumbered
from bloomish.analysis.coordination.order.log_insertion import with_unproved_tables
from bloomish.analysis.coordination.plan.coordinated import Coordinated as Coordinated
from bloomish.analysis.coordination.plan.coordination_plan import (
    CoordinationPlan,
    LogKind,
    Unproved,
)
from bloomish.analysis.coordination.plan.ledger import IN_MEMORY, ONCE_IN_MEMORY, subjects_with
from bloomish.analysis.coordination.plan.mechanism_names import paths_for_several
from bloomish.analysis.coordination.plan.replica_group_advice import with_groups
from bloomish.analysis.coordination.plan.rule_locations import RuleLocations
from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.coordination.plan_checks import check_plan
from bloomish.analysis.coordination.questions.whole_messages import messages_split_by
from bloomish.analysis.coordination.subtraction.periodic_commands import (
    with_bounded_periodic_commands,
)
from bloomish.analysis.coordination.subtraction.subtracting_pass import subtract
from bloomish.analysis.coordination.subtraction.volatile_commands import with_volatile_commands
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.ghost_collections import without_ghosts
from bloomish.analysis.logic.solver import solver_version
from bloomish.analysis.verdicts.accepted_races import without_accepting_lines
from bloomish.ir.errors import BloomishError
from bloomish.ir.service_structure import is_uncompiled_service
from bloomish.ir.whole_channels import whole_channels
from bloomish.notation.cluster import CompiledCluster
from bloomish.targets.target_spec import TargetSpec


def coordinate(
    target: Checkable,
    mechanism: str = "",
    log: LogKind = "paxos",
    nodes: int = 1,
    shards: int = 1,
) -> Coordinated:
    """Insert the coordination that a target needs.  `bloomish.coordinate` explains the options."""
    return coordinate_deployment(as_deployment(target, nodes), make_request(mechanism, log, shards))


def make_request(mechanism: str, log: LogKind, shards: int) -> PlanRequest:
    """Return the request for some options.  Raise BloomishError for an unknown mechanism."""
    options = sorted(listed.option for listed in listed_mechanisms() if listed.option)
    if mechanism and mechanism not in options:
        known = ", ".join(options)
        raise BloomishError(f"no mechanism is called {mechanism!r}; there are {known}")
    return PlanRequest(mechanism, log, shards)


def coordinate_deployment(deployed: CompiledCluster, request: PlanRequest) -> Coordinated:
    """Insert coordination into a deployment.  The request may hold what a store has."""
    if any(is_uncompiled_service(role.program) for role in deployed.deployment.roles):
        return _coordinate_services(deployed)
    found = _plan_of_all(deployed, request)
    if found.runs and (paths := paths_for_several(found.steps, request.kept, deployed)):
        return _plan_of_all(deployed, replace(request, kept=request.kept | StoredPlan(paths=paths)))
    return found


def _plan_of_all(deployed: CompiledCluster, request: PlanRequest) -> Coordinated:
    by_components = partial(joined_plans, deployed, request, _plan_component)
    if request.kept.queue_paths or not request.option:
        return by_components() or coordinate_as_one(deployed, request)
    # All stores with `--with` have the plan of the whole.
    whole = coordinate_as_one(deployed, request)
    return whole if whole.runs else by_components() or whole


@sharing_analyses()
def coordinate_as_one(deployed: CompiledCluster, request: PlanRequest) -> Coordinated:
    """Insert coordination into all components of a deployment together."""
    before = analyse_deployment(deployed).labelled_report()  # its points have the ids of `check`
    found = _plan_component(deployed, request)
    return replace(found, plan=renumbered(found, before, found.after), before=before)


@sharing_analyses()
def _plan_component(deployed: CompiledCluster, request: PlanRequest) -> Coordinated:
    """Return a plan whose `before` is the report on the rules with durable tables."""
    start = analyse_deployment(with_lasting_tables(deployed))
    if start.report.status and not solver_version():
        raise BloomishError(
            f"{start.report.name}: coordination cannot be planned without the solver\n"
            "  help: pip install z3-solver"
        )
    found = _plan_with_whole_messages(start, request)
    if start.inference.system.accepting_lines and _lacks_stored_order(found.plan, request):
        # A store keeps its log, even if the author has since accepted the race that it settles.
        return _plan_of_all(without_accepting_lines(deployed), request)
    asked = (*found.plan.questions, *about_marks_of_a_start(AnalysisGraph(deployed.deployment)))
    return replace(found, plan=replace(found.plan, questions=asked))


def _plan_with_whole_messages(start: AnalysedDeployment, request: PlanRequest) -> Coordinated:
    """Return a plan that keeps the stored whole messages, and all that the rules need whole."""
    channels = (node.collection for node in start.inference.system.nodes.values())
    stored = request.kept.whole & {row_label(one) for one in channels if not one.fifo}
    kept = replace(request.kept, whole=stored)
    found = _audited_plan(start, replace(request, kept=kept))
    if found.torn and not (request.option or found.torn & kept.commands):
        again = _audited_plan(start, replace(request, kept=kept | StoredPlan(whole=found.torn)))
        if _is_no_worse(again, found):
            return again
    return found


def _is_no_worse(bundled: Coordinated, split: Coordinated) -> bool:
    """Return whether whole messages cost no proof and no guarantee.  If they do, the plan asks."""
    return (
        bundled.runs
        and bundled.whole >= split.torn
        and bundled.after.status <= split.after.status
        and len(bundled.open_needs) <= len(split.open_needs)
        and bundled.plan.breaks_a_guarantee <= split.plan.breaks_a_guarantee
    )


def _audited_plan(start: AnalysedDeployment, request: PlanRequest) -> Coordinated:
    found = _finish_result(start, decide(start, request))
    if not found.runs:
        return found
    return replace(found, needs=audit(plan_data(start.deployed.deployment, found, request)))


def _lacks_stored_order(plan: CoordinationPlan, request: PlanRequest) -> bool:
    logs = {insertion.role for insertion in plan.insertions if insertion.has_log}
    queues = {insertion.role for insertion in plan.insertions if insertion.has_queue}
    return not (logs.issuperset(request.kept.logs) and request.kept.queues.keys() <= logs | queues)


def plan_data(original: ir.Deployment, result: Coordinated, request: PlanRequest) -> PlanData:
    """Return a plan as the plain data that the audit reads."""
    plan = result.plan
    declared = replace(result.deployed, deployment=original)
    return PlanData(
        without_ghosts(with_fifo(declared, result.whole).deployment),
        without_ghosts(result.deployed.deployment),
        tuple(
            Claim(insertion.mechanism, insertion.role, insertion.entries, insertion.rules)
            for insertion in plan.insertions
        ),
        plan.unwritten_lines,
        {verdict.collection: verdict.word for verdict in result.after.verdicts},
        is_forced=bool(request.option),
        is_explored=request.log != "paxos",
        ledger=plan.ledger,
    )


def _finish_result(start: AnalysedDeployment, best: PlanAttempt) -> Coordinated:
    """Return the result of the planner, with its ledger, questions, warnings and refusals."""
    best = subtract(best)
    in_memory = subjects_with(best.ledger, IN_MEMORY, ONCE_IN_MEMORY)
    system = best.result.inference.system
    marked = with_unproved_tables(best.result.deployed, system, best.result.report)
    marked = with_volatile_commands(marked, system, in_memory)
    deployed = with_bounded_periodic_commands(marked, start.deployed)
    # The verdicts must cover the rules that hold commands back.
    is_same = deployed.deployment is marked.deployment
    after = (best.result if is_same else analyse_deployment(deployed)).labelled_report()
    gaps = (verdict for verdict in after.verdicts if verdict.collection in after.only_unproved)
    findings = check_plan(best)
    locations = RuleLocations.of(start.deployed.deployment)
    located = (replace(one, text=locations.rewrite(one.text)) for one in best.questions)
    plan = CoordinationPlan(
        start.report.name,
        tuple(with_groups(insertion, start.inference.system) for insertion in best.insertions),
        tuple(dict.fromkeys(findings.refusals)),
        tuple(best.proposals),
        tuple(Unproved(verdict.collection, verdict.proof) for verdict in gaps),
        broken_guarantees=tuple(findings.broken_guarantees),
        warnings=tuple(dict.fromkeys((*findings.broken_guarantees, *findings.warnings))),
        rule_locations=locations,
        ledger=tuple(dict.fromkeys(best.ledger)),
        questions=tuple(dict.fromkeys(located)),
    )
    finished = with_inserted_by(start.deployed, deployed)
    split = messages_split_by(best.channel_guarantees, best.insertions)
    torn = frozenset(label for one in split if one.is_kept_whole() for label in one.labels)
    programs = (role.program for role in deployed.deployment.roles)
    whole = best.request.kept.whole & frozenset().union(*map(whole_channels, programs))
    return Coordinated(
        plan, finished, start.report, after, steps=steps_of(deployed), torn=torn, whole=whole
    )


def _coordinate_services(services: CompiledCluster) -> Coordinated:
    """Return a cluster of services as it runs.  The compiler gives each its log."""
    name = services.deployment.name
    roles = services.deployment.roles
    deployed = with_compiled_services(
        target_for_cluster(TargetSpec(name, coordinate=True), services)
    ).cluster
    assert deployed is not None
    report = Report(name, tuple(role.name for role in roles), (), (), {})
    return Coordinated(CoordinationPlan(name), deployed, report, report)
