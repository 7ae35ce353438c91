"""Turns the keys inside a stream or an iteration into invariants.

`got = table(round=Key(int), source=Key(int), target=Key(int), value=float)` has one row for each
key, because each page lives at one node.  The prover cannot see that, and a conflict would reject
whichever row came second.  Without the key, the order of arrival decides nothing.  An invariant
then reports the two rows, in every run that has them.
"""

from dataclasses import replace

from bloomish import ir
from bloomish.analysis.coordination.editing.program_editing import replace_rules, with_role
from bloomish.analysis.streams.closing_window_filters import GuardedWaitInserter
from bloomish.analysis.streams.stream_graph import CollectionName, StreamGraph
from bloomish.analysis.streams.wait_insertion import (
    INT,
    DeploymentWithWaits,
    WaitInserter,
    column_variables,
    has_lattice_column,
    make_atom,
    make_comparison,
    without_key,
)
from bloomish.ir.inserted_waits import flatten_name
from bloomish.notation.cluster import CompiledCluster


def with_checked_keys(
    deployed: CompiledCluster, waiting: DeploymentWithWaits
) -> tuple[CompiledCluster, list[CollectionName]]:
    """Replace the keys of the collections that feed the waits by invariants.

    Return the new deployment, and the names of these collections.
    """
    if waiting.waits_for_quiescence:
        deployed = _without_upserts(deployed, waiting)
    flow = StreamGraph(deployed.deployment)
    ordered = {
        flow.head_collection(rule_node) for queue in waiting.queues for rule_node in queue.rules
    }
    heads = sorted({flow.head_collection(rule_node) for rule_node in waiting.feeding} - ordered)
    keyed = [name for name in heads if _can_have_key_conflict(flow.declared[name])]
    keyed = [name for name in keyed if not _is_aggregate_scratch(flow, name)]
    for role, program in flow.programs.items():
        collections = tuple(
            replace(collection, columns=without_key(collection.columns))
            if flow.name(role, collection.name) in keyed
            else collection
            for collection in program.collections
        )
        program = replace(program, collections=collections)
        deployed = with_role(deployed, role, program, deployed.externals[role])
    splice = GuardedWaitInserter(deployed, flow)
    for name in keyed:  # the rows of a channel go on into a table
        if name.role:
            _add_key_invariant(splice, name)
    return splice.deployed, keyed


def _without_upserts(deployed: CompiledCluster, waiting: DeploymentWithWaits) -> CompiledCluster:
    """Replace `<+-` by `<=` where it stores only what one rule sends once the cluster is quiescent.

    That rule sends its rows once, so no later row replaces an earlier one.
    """
    flow = StreamGraph(deployed.deployment)
    waits = {wait.stated for wait in waiting.waits}
    for rule_node in flow.rules:
        if rule_node.rule.op != "<+-" or rule_node not in waiting.feeding:
            continue
        read = [
            name for name in flow.body_collections(rule_node) if name in flow.changing_collections
        ]
        senders = [maker for name in read for maker in flow.makers[name]]
        is_alone = (
            len(read) == len(senders) == len(flow.makers[flow.head_collection(rule_node)]) == 1
        )
        if is_alone and not read[0].role and senders[0] in waits:
            changed = {rule_node.rule.name: [replace(rule_node.rule, op="<=")]}
            deployed = replace_rules(deployed, rule_node.role, changed)
    return deployed


def _can_have_key_conflict(collection: ir.Collection) -> bool:
    """Return whether a collection has a key and other columns, but no lattice column."""
    columns = collection.columns
    return not has_lattice_column(columns) and 0 < sum(column.key for column in columns) < len(
        columns
    )


def _is_aggregate_scratch(flow: StreamGraph, name: CollectionName) -> bool:
    """Return whether a scratch has one row for each key, because one aggregate derives it."""
    rule, *others = (maker.rule for maker in flow.makers[name])
    columns = zip(flow.declared[name].columns, rule.args, strict=True)
    values = [arg for column, arg in columns if not column.key]
    has_single_row = all(isinstance(arg, ir.Aggregate) and not arg.kind.ranks for arg in values)
    return flow.collection_kind(name) == "scratch" and not others and has_single_row


def _add_key_invariant(splice: WaitInserter, name: CollectionName) -> None:
    """Add an invariant that lists each key with several rows.  Only tests and operators read it."""
    declared = splice.flow.declared[name]
    row = column_variables(declared)
    rows = ir.Var("rows")
    key = [cell for cell, column in zip(row, declared.columns, strict=True) if column.key]
    columns = tuple(
        ir.Column(cell.name, column.type)
        for cell, column in zip(row, declared.columns, strict=True)
        if column.key
    )
    counted, broken = (
        f"{flatten_name(name.name)}_{suffix}" for suffix in ("rows_per_key", "key_conflict")
    )
    splice.scratch(name.role, counted, *columns, ir.Column("rows", INT))
    splice.declare(name.role, ir.Collection(broken, "invariant", columns))
    splice.add_rule(name.role, counted, [*key, ir.Aggregate("count")], make_atom(name.name, *row))
    splice.add_rule(
        name.role,
        broken,
        key,
        make_atom(counted, *key, rows),
        make_comparison(rows, ">", ir.Const(1)),
    )
    splice.add_facts_or_assumptions(
        name.role,
        assumptions=tuple(ir.Assume("ghost", ghost_name, ()) for ghost_name in (counted, broken)),
    )
