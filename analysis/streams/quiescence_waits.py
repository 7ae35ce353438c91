"""Lets the rules behind a final output wait until the whole cluster is quiescent.

    labels(vertex, label) <= offer(_, vertex, label)                     # a falling `Min`
    member(master, vertex, label) <~ labels(vertex, label) & ...         # stratum 1
    sizes(label, count()) <= members(_, label)                           # stratum 2

No seal can count the messages of such a cycle.  But once all inputs have ended, there comes a time
at which no node has work and no row is on its way.  `Resting` in `programs/protocols/streams.py`
finds that time.  The rules of the first *stratum* then fire, once.  The cluster becomes quiescent
again, the next stratum fires, and so on.

With `assume("ends", ...)`, this wait is also preferred to a log or a queue that would make a final
output depend on the order of arrival.  Without that line, the plan adds an input for the end, which
`--feed` fills.
"""

from collections.abc import Mapping
from dataclasses import replace
from functools import partial

import networkx as nx

from bloomish import ir
from bloomish.analysis.coordination.editing.program_editing import replace_rules, with_channels
from bloomish.analysis.dependency_graph import RuleNode
from bloomish.analysis.streams.closing_window_filters import GuardedWaitInserter
from bloomish.analysis.streams.round_barriers import FIRST, PATH, Barrier, RoundStamps
from bloomish.analysis.streams.stream_graph import CollectionName, StreamGraph
from bloomish.analysis.streams.wait_insertion import (
    YES,
    DeploymentWithWaits,
    finish_insertion,
    has_lattice_column,
    wildcard_atom,
)
from bloomish.analysis.streams.window_analysis import (
    SINGLE_WINDOW,
    CannotWait,
    WindowAnalysis,
    WindowedRule,
)
from bloomish.ir.walk import atoms_of, mentions, walk_expressions
from bloomish.notation.cluster import CompiledCluster


def with_quiescence_waits(deployed: CompiledCluster) -> DeploymentWithWaits:
    """Let each rule that needs all rows wait for quiescence, if a final output depends on it.

    Raise CannotWait if the rules before these outputs may never become quiescent.
    """
    deployed = _without_delays_in_cycles(deployed)
    flow = StreamGraph(deployed.deployment)
    if any(program.guards for program in flow.programs.values()):
        raise CannotWait("a protocol never becomes quiescent")
    region = _final_output_dependencies(flow)
    survey = WindowAnalysis(flow, set(), settled=region)
    sinks = [
        rule_node
        for rule_node in flow.rules
        if flow.head_collection(rule_node) in region and survey.has_irrevocable_result(rule_node)
    ]
    strata = _stratum_by_rule(
        flow, [rule_node for rule_node in sinks if _needs_all_rows(flow, rule_node)]
    )
    if not strata:
        raise CannotWait("no rule needs all rows")
    feeding = (
        flow.upstream_collections(
            name for rule_node in strata for name in flow.body_collections(rule_node)
        )
        & flow.changing_collections
    )
    rules = [
        *dict.fromkeys(
            [
                *(
                    rule_node
                    for rule_node in flow.rules
                    if flow.head_collection(rule_node) in feeding
                ),
                *strata,
            ]
        )
    ]
    splice = GuardedWaitInserter(deployed, flow)
    barrier = Barrier(splice, survey)
    for rule_node in rules:
        barrier.check_rule(rule_node, may_replace=True)
        if (
            rule_node.rule.op == "<+-"
            and not flow.reads_event(rule_node)
            and rule_node not in strata
        ):
            raise CannotWait(f"{rule_node.rule.name} replaces rows in a cycle")
    stamps = RoundStamps(
        1,
        {
            WindowedRule(rule_node, SINGLE_WINDOW): FIRST + stratum_unit
            for rule_node, stratum_unit in strata.items()
        },
        {},
    )
    ends = barrier.insert("Resting", rules, feeding, stamps, sorted({*stamps.offsets.values()}))
    channels = sorted(name for name in feeding if not name.role)
    for role, program in flow.programs.items():
        read = {
            atom.collection
            for rule_node in rules
            if rule_node.role == role
            for atom in atoms_of(rule_node.rule)
        }
        for channel in program.collections:
            if channel.name not in read:
                continue
            if channel.kind == "channel":
                splice.add_rule(
                    role, f"{PATH}.stirred", [YES], wildcard_atom(channel.name, channel)
                )
    found = finish_insertion(splice, survey, [*stamps.offsets], channels)
    found.ends = ends
    found.waits_for_quiescence = True
    found.growing = ()
    return found


def with_merging_channels(deployed: CompiledCluster) -> CompiledCluster:
    """Give the last column of a channel in a cycle the lattice into which all its readers merge it.

        best(vertex, distance) <= offer(_, vertex, distance)

    No result changes.  But the prover can then see that a sender's earlier values do not matter.
    """
    flow = StreamGraph(deployed.deployment)
    for name in sorted(name for name in _final_output_dependencies(flow) if not name.role):
        *others, last = flow.declared[name].columns
        lattices = {_merge_target_type(flow, reader, name) for reader in flow.readers[name]}
        is_cyclic = any(_is_upstream_of(flow, maker, maker) for maker in flow.makers[name])
        extremes = [{ir.Lattice(lattice_name, (last.type,))} for lattice_name in ("Min", "Max")]
        is_plain = not has_lattice_column(others) and not any(column.key for column in others)
        if is_cyclic and is_plain and lattices in extremes:
            keys = tuple(replace(column, key=True) for column in others)
            columns = (*keys, ir.Column(last.name, lattices.pop() or last.type))
            deployed = with_channels(deployed, {name.name}, partial(replace, columns=columns))
    return deployed


def _merge_target_type(
    flow: StreamGraph, reader: RuleNode, channel: CollectionName
) -> ir.Type | None:
    """Return the type of the table's column to which a rule only copies a channel's last value."""
    rule = reader.rule
    head = flow.declared[flow.head_collection(reader)]
    value = atoms_of(rule)[flow.body_collections(reader).index(channel)].args[-1]
    is_copied = (
        isinstance(value, ir.Var)
        and value in rule.args
        and [*walk_expressions(rule)].count(value) == 2
    )
    is_merged = (
        head.kind == "table" and rule.op in ("<=", "<+") and not mentions(rule, ir.Aggregate)
    )
    return head.columns[rule.args.index(value)].type if is_copied and is_merged else None


def _final_output_dependencies(flow: StreamGraph) -> set[CollectionName]:
    """Return the final outputs, and all changing collections that feed them."""
    return (
        flow.upstream_collections(
            name for name, collection in flow.declared.items() if collection.final
        )
        & flow.changing_collections
    )


def _is_upstream_of(flow: StreamGraph, rule_node: RuleNode, other: RuleNode) -> bool:
    return not flow.downstream_collections([flow.head_collection(rule_node)]).isdisjoint(
        flow.body_collections(other)
    )


def _without_delays_in_cycles(deployed: CompiledCluster) -> CompiledCluster:
    """Write `<=` for each `<+` by which a table feeds itself without a message.

    Such a rule only adds rows, so its end is the same.  And a node then has no work left after a
    tick in which nothing has arrived.
    """
    flow = StreamGraph(deployed.deployment)
    region = _final_output_dependencies(flow)
    for rule_node in flow.rules:
        is_stored = (
            flow.head_collection(rule_node) in region
            and flow.collection_kind(flow.head_collection(rule_node)) == "table"
        )
        if is_stored and rule_node.rule.op == "<+" and not flow.reads_event(rule_node):
            if _is_upstream_of(flow, rule_node, rule_node):
                if may_retract(flow, rule_node, lattices=False):
                    raise CannotWait(f"{rule_node.rule.name} negates or aggregates in a cycle")
                changed = {rule_node.rule.name: [replace(rule_node.rule, op="<=")]}
                deployed = replace_rules(deployed, rule_node.role, changed)
    return deployed


def _needs_all_rows(flow: StreamGraph, sink: RuleNode) -> bool:
    """Return whether a sink must wait.  A rule in a cycle cannot, because it causes more rows."""
    if flow.changing_collections.isdisjoint(flow.body_collections(sink)) or _is_upstream_of(
        flow, sink, sink
    ):
        return False
    return sink.rule.op in ("<+", "<+-") or may_retract(flow, sink, lattices=True)


def may_retract(flow: StreamGraph, last: RuleNode, lattices: bool) -> bool:
    """Return whether a rule, or a view that it reads, may lose a row when more rows arrive."""
    rules = [last]
    for rule_node in rules:
        for atom, name in zip(
            atoms_of(rule_node.rule), flow.body_collections(rule_node), strict=True
        ):
            if name not in flow.changing_collections:
                continue
            is_replaced = any(maker.rule.op in ("<-", "<+-") for maker in flow.makers[name])
            is_merged = lattices and has_lattice_column(flow.declared[name].columns)
            if atom.negated or is_replaced or is_merged or mentions(rule_node.rule, ir.Aggregate):
                return True
            if flow.collection_kind(name) == "scratch":
                rules += [maker for maker in flow.makers[name] if maker not in rules]
    return False


def _stratum_by_rule(flow: StreamGraph, waiting: list[RuleNode]) -> Mapping[RuleNode, int]:
    """Return a number for each rule that is greater than those of the rules that feed it."""
    graph = nx.DiGraph()
    graph.add_nodes_from(waiting)
    graph.add_edges_from((a, b) for a in waiting for b in waiting if _is_upstream_of(flow, a, b))
    numbers = {
        member: level
        for level, part in enumerate(nx.topological_generations(graph), 1)
        for member in part
    }
    return {rule_node: numbers[rule_node] for rule_node in waiting}
