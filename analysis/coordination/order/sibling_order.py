"""The order in which a queue takes *siblings*: rows that one row causes for the same node.

A client sends a header and a body, and the rule for the body looks the header up.  Without
coordination, both arrive in one tick, and the body finds its header.  A queue takes the rows of a
tick in turn, sorted by the names of their channels.  So this queue must be told to take the header
first, and to let no other row come between the two.

That changes neither messages nor stored commands, so each node can gain the order by itself.
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from itertools import permutations, product
from typing import NamedTuple

import networkx as nx

from bloomish import ir
from bloomish.analysis.coordination.editing.program_editing import (
    replace_rules,
    role_of,
    row_label,
    with_function,
)
from bloomish.analysis.coordination.editing.steps import plan_step
from bloomish.analysis.coordination.facts.message_paths.effects_at_node import Visit
from bloomish.analysis.coordination.facts.message_paths.path_tracing import MessagePaths
from bloomish.analysis.coordination.facts.message_paths.symbolic_terms import are_mutually_exclusive
from bloomish.analysis.coordination.order.log_kinds import TURNS
from bloomish.analysis.dependency_graph_queries import reachable_from
from bloomish.ir.expression_rewriting import transform_head_arg
from bloomish.notation.cluster import CompiledCluster

Siblings = tuple[Visit, Visit]


class _Accesses(NamedTuple):
    """The collections that a row uses at its node."""

    reads: set[str]
    """The tables that it reads, or whose rows it deletes or overwrites."""
    needs_present: set[str]
    """The tables that its rules read, and never negate."""
    needs_absent: set[str]
    """The tables that its rules only negate."""
    adds_at_once: set[str]
    adds_later: set[str]
    deletes: set[str]


def sibling_order(ways: MessagePaths, role: str, entries: Collection[str]) -> tuple[str, ...]:
    """Return the entries that a role's queue must take one after the other, in that order.

    The result is empty if the names of the entries give that order anyway.
    """
    siblings = _sibling_graph(ways)
    accesses = {visit: _accesses_of(ways, visit) for visit in ways.visits}
    queued = {
        (one, other): (one.arrival, other.arrival)
        for one, other in siblings
        if one.role == role and one.arrival != other.arrival
        if one.arrival in entries and other.arrival in entries
    }
    together = nx.Graph([*queued.values()])
    before = nx.DiGraph()
    before.add_nodes_from(together)
    for must_precede in (_is_seen_by, _is_hidden_from):  # in a conflict, the first one wins
        needing = (pair for pair in siblings if must_precede(*map(accesses.__getitem__, pair)))
        causing = reachable_from(needing, siblings.predecessors)
        wanted = {queued[pair] for pair in causing if pair in queued}
        for first, second in sorted(wanted):
            if (second, first) not in wanted and not nx.has_path(before, second, first):
                before.add_edge(first, second)
    groups = [
        [*nx.lexicographical_topological_sort(before.subgraph(group))]
        for group in sorted(nx.connected_components(together), key=min)
        if before.subgraph(group).edges
    ]
    by_name = sorted(entries, key=lambda entry: row_label(ways.system.nodes[entry].collection))
    if all(group == by_name[by_name.index(group[0]) :][: len(group)] for group in groups):
        return ()
    return tuple(entry for group in groups for entry in group)


@plan_step("order of siblings")
def with_sibling_order(
    deployed: CompiledCluster, *, role: str, path: str, labels: tuple[str, ...]
) -> CompiledCluster:
    """Let the queue at `path` take the commands of a tick in the order of these labels."""
    order = ir.TupleExpr(tuple(map(ir.Const, labels)))

    def in_order(expr: ir.Expr) -> ir.Expr | None:
        return ir.Call("in_order_of", (expr, order)) if isinstance(expr, ir.Var) else None

    rules = role_of(deployed, role).program.rules
    (rule,) = (rule for rule in rules if rule.head == f"{path}.arranged")
    changed = replace(rule, args=tuple(transform_head_arg(arg, in_order) for arg in rule.args))
    deployed = with_function(deployed, role, f"{TURNS}:in_order_of")
    return replace_rules(deployed, role, {rule.name: [changed]})


def _sibling_graph(ways: MessagePaths) -> nx.DiGraph:
    """Return all pairs of siblings.  An edge leads to each pair that a relay makes of them."""

    def at_one_role(pairs: Iterable[Siblings]) -> Iterator[Siblings]:
        for one, other in pairs:
            if one.role == other.role and not are_mutually_exclusive(one.tests, other.tests):
                yield one, other

    graph = nx.DiGraph()

    def passed_on(pair: Siblings) -> list[Siblings]:
        onward = [*at_one_role(product(pair[0].effects, pair[1].effects))]
        graph.add_edges_from((pair, later) for later in onward)
        return onward

    sent = (pair for cause in ways.visits for pair in at_one_role(permutations(cause.effects, 2)))
    graph.add_nodes_from(reachable_from(sent, passed_on))
    return graph


def _accesses_of(ways: MessagePaths, visit: Visit) -> _Accesses:
    system = ways.system
    rules = [unit for name in visit.rules for unit in system.units_of_rule(visit.role, name)]

    def instant_heads(id: str) -> Iterator[str]:
        return (unit.head for unit in system.readers[id] if unit.op == "<=" and unit in rules)

    behind = ways.known.tables_behind
    read = {touch.table for touch in visit.touches if not touch.writes}
    present = {table for rule in rules for use in rule.positives for table in behind(use.node)}
    absent = {table for rule in rules for use in rule.negatives for table in behind(use.node)}
    at_once = {*reachable_from([visit.arrival], instant_heads)}
    deferred = [write for write in visit.writes() if write.table not in at_once]
    return _Accesses(
        read | {write.table for write in deferred if write.how in ("delete", "replace")},
        needs_present=read & (present - absent),
        needs_absent=read & (absent - present),
        adds_at_once=at_once,
        adds_later={write.table for write in deferred if write.how != "delete"},
        deletes={write.table for write in deferred if write.how == "delete"},
    )


def _is_seen_by(writer: _Accesses, reader: _Accesses) -> bool:
    """Return whether a row reads what another one adds within the tick."""
    return bool(writer.adds_at_once & reader.reads)


def _is_hidden_from(reader: _Accesses, writer: _Accesses) -> bool:
    """Return whether a row needs a table as it was before another row's deferred write."""
    return bool(reader.needs_present & writer.deletes or reader.needs_absent & writer.adds_later)
