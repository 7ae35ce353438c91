"""Keeps soft state, such as a table of heartbeats, out of a role's log.

A rule may read both copies and soft state, unless it changes a table.  The replicas then derive
different rows from one command.  The rule moves into a module whose `protocol` allows that, and
its receivers take the rows of one replica: see `programs/log/soft_state.py`.
"""

from collections.abc import Collection, Iterable, Iterator, Set
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.check_result import Point
from bloomish.analysis.coordination.attempt.plan_in_progress import PlanAttempt, unflagged_point
from bloomish.analysis.coordination.editing.program_editing import (
    embed_module,
    replace_rules,
    role_of,
    unused_module_path,
    with_role,
)
from bloomish.analysis.coordination.editing.steps import plan_step
from bloomish.analysis.coordination.editing.template_instantiation import insert_rules
from bloomish.analysis.coordination.intent.channel_guarantees import logged_arrivals_by_role
from bloomish.analysis.coordination.order.mechanism import SoftReads
from bloomish.analysis.coordination.plan.coordination_plan import InsertionResult
from bloomish.analysis.dependency_graph_queries import MONITORS, SOURCES, AnalysisGraph, RuleNode
from bloomish.ir import rule_origins
from bloomish.notation.cluster import CompiledCluster

MODULE = "bloomish.programs.log.soft_state:SoftReads"


def rules_reading_soft_state(attempt: PlanAttempt) -> list[RuleNode]:
    """Return the rules in which soft state first meets what a log will order."""
    if attempt.request.option or attempt.request.shards > 1:
        return []
    system = attempt.result.inference.system
    logs = logged_arrivals_by_role(attempt.insertions)
    found: list[RuleNode] = []
    for role in dict.fromkeys(point.role for point in attempt.open_points):
        copies = attempt.channel_guarantees.replication_analysis(logs, role)
        if soft := copies.soft_tables(role):
            shared = (one.id for one in copies.tables.values() if one.needs_log)
            found += _meeting_rules(system, role, soft, {*copies.logged(role), *shared})
    return found


def _meeting_rules(
    system: AnalysisGraph, role: str, soft: Set[str], logged: Set[str]
) -> Iterator[RuleNode]:
    def views_of(ids: Set[str]) -> set[str]:
        def is_view(unit: RuleNode) -> bool:
            return unit.role == role and unit.op != "<~" and not system.nodes[unit.head].persisted

        return {*ids, *system.downstream_collections(ids & system.nodes.keys(), is_view)}

    def readers(own: Set[str], shared: Set[str]) -> Iterator[RuleNode]:
        for unit in system.units:
            head, read = system.nodes[unit.head], {use.node for use in unit.uses}
            if unit.role == role and not (head.persisted or head.kind in MONITORS):
                if read & own and read & shared:
                    yield unit

    own = views_of(soft)
    # A timer that reads both fires behind the log, also for its rules that read only soft state.
    read = (use.node for unit in readers(own, views_of(logged)) for use in unit.uses)
    return readers(own, views_of({*logged, *_arrivals_before(system, read)}))


def _arrivals_before(system: AnalysisGraph, ids: Iterable[str]) -> list[str]:
    """Return the arrivals that fill some collections in the same tick, through views."""
    nodes = system.nodes
    before = system.upstream_collections(
        ids, lambda id: not (nodes[id].persisted or nodes[id].kind in SOURCES)
    )
    return sorted(id for id in before if nodes[id].kind in SOURCES)


def with_soft_reads(attempt: PlanAttempt) -> PlanAttempt:
    system = attempt.result.inference.system
    units = rules_reading_soft_state(attempt)
    deployed = attempt.result.deployed
    insertions = []
    for role in dict.fromkeys(unit.role for unit in units):
        rules = tuple(dict.fromkeys(unit.rule.name for unit in units if unit.role == role))
        deployed = _guard_reads(deployed, role=role, rules=rules)
        tables = attempt.channel_guarantees.replication_analysis({}).soft_tables(role)
        names = tuple(sorted(system.nodes[id].collection.name for id in tables))
        insertions.append(SoftReads(role=role, rules=rules, tables=names))
    attempt.take(InsertionResult(deployed, tuple(insertions)), ())
    return attempt


def points_of_unlogged_copies(attempt: PlanAttempt) -> Iterator[Point]:
    """Yield a point for each write to copies that soft reads need behind a log, until it is there.

    The only flagged rule may have been one of these reads.
    """
    system = attempt.result.inference.system
    logs = logged_arrivals_by_role(attempt.insertions)
    for role in (one.role for one in attempt.insertions_of(SoftReads) if one.role not in logs):
        tables = attempt.channel_guarantees.replication_analysis(logs, role).tables.values()
        for table in (one for one in tables if one.role == role and one.needs_log):
            for unit in system.producers[table.id]:
                yield unflagged_point(f"S{unit.id}", unit, "a reply reads these copies")


@plan_step("soft reads")
def _guard_reads(
    deployed: CompiledCluster, *, role: str, rules: tuple[str, ...]
) -> CompiledCluster:
    """Let each of these rules derive a view of the module, which then fills the rule's head."""
    path = unused_module_path(deployed, "soft")
    deployed = embed_module(deployed, role, path, MODULE, {}, rule_origins.ORDER)
    program = role_of(deployed, role).program
    declared = {collection.name: collection for collection in program.collections}
    for rule in (rule for rule in program.rules if rule.name in rules):
        columns = _without_plain_key(declared[rule.head]).columns
        view = ir.Collection(f"{path}.{rule.name.replace('.', '_')}", "scratch", columns)
        read = replace(rule, head=view.name, op="<=")
        deployed = insert_rules(deployed, role, [view], [read], rule_origins.ORDER)
        row = tuple(ir.Var(column.name) for column in columns)
        passed_on = replace(rule, args=row, body=(ir.Atom(view.name, row),))
        deployed = replace_rules(deployed, role, {rule.name: [passed_on]})
    # A key conflict would reject a command at one replica, and not at the others.
    heads = {rule.head for rule in program.rules if rule.name in rules and rule.op != "<~"}
    program = role_of(deployed, role).program
    collections = tuple(
        _without_plain_key(one) if one.name in heads and one.kind == "scratch" else one
        for one in program.collections
    )
    changed = replace(program, collections=collections)
    return with_role(deployed, role, changed, deployed.externals[role])


def _without_plain_key(collection: ir.Collection) -> ir.Collection:
    """Return a collection in which two rows never conflict.  Its lattice values still merge."""
    merging = [isinstance(column.type, ir.Lattice) for column in collection.columns]
    columns = (
        replace(column, key=any(merging) and not merges)
        for column, merges in zip(collection.columns, merging, strict=True)
    )
    return replace(collection, columns=tuple(columns))


def arrivals_of_soft_reads(system: AnalysisGraph, role: str) -> Collection[str]:
    """Return the arrivals that trigger a role's soft reads.  Its log must take them."""
    modules = system.program(role).modules
    paths = tuple(f"{module.path}." for module in modules if module.source == MODULE)
    own = (unit for unit in system.units if unit.role == role)
    return _arrivals_before(system, (unit.head for unit in own if unit.rule.head.startswith(paths)))
