"""Where to insert a log: between what arrives and the rules that depend on its order.

A claim for a user name passes two rules before it is stored.  The log could order the claims at the
client, at the registry, or between the rules.  The best place is where the fewest rows pass.

So the rules of a role become a graph.  Its sources are channels, inputs and timers, because their
rows arrive in any order.  Its sinks are the flagged rules.  A minimum cut (Ford and Fulkerson,
1956) separates the two at the lowest cost.

- Only a channel or an input can be cut.  After a rule it is too late, because that rule has already
  combined the rows of one tick.
- A timer can be cut, too.  Its command carries the number of the firing.
- A channel whose rows depend on a clock or on chance is cut only if nothing else works.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass

import networkx as nx

from bloomish import ir
from bloomish.analysis.check_result import Point
from bloomish.analysis.coordination.facts.same_tick_joins import messages_separated_by_log
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, RuleNode
from bloomish.analysis.monotonicity_inference import Inference
from bloomish.analysis.monotonicity_modes import NONDET, PART, SEQ
from bloomish.analysis.points_of_order import PointKind
from bloomish.analysis.proofs.protocol_promises import covers_rule
from bloomish.analysis.properties.seal_contracts import is_in_module

SOURCE = "source"
SINK = "sink"
PACKER = "bloomish.programs.log.whole:Packer"
"""A protocol that only packs rows into messages, and gives these messages no order."""
UNSETTLED = 1_000.0
"""Multiplies the cost of cutting a channel whose rows depend on a clock or on chance."""
TIMER = 1_000_000.0
"""The cost of a cut at a timer.  It is high, because a timer fires even if nothing happens."""


@dataclass(frozen=True, slots=True)
class LogCut:
    """The collections of one role whose rows must go through a log."""

    entries: tuple[str, ...]
    """The names of the entries in the analyser's graph."""
    rows: float
    """How many rows per operation pass through the entries."""
    uncut: str = ""
    """A collection whose unordered rows reach the rules wherever the cut is made, or ""."""


def minimum_cut(inference: Inference, role: str, goals: Iterable[RuleNode]) -> LogCut:
    """Return the minimum cut between what arrives at a role and the rules `goals`."""
    graph = _dataflow_graph(inference, role, tuple(goals))
    if SOURCE not in graph:
        return LogCut((), 0.0)
    try:
        _, (reached, _) = nx.minimum_cut(graph, SOURCE, SINK)
    except nx.NetworkXUnbounded:
        path = nx.shortest_path(_uncuttable_edges(graph), SOURCE, SINK)
        return LogCut((), 0.0, path[1][0])
    cut = sorted(name for name, end in reached - {SOURCE} if (name, "out") not in reached)
    rates = RowRateEstimator(inference.system)
    return LogCut(tuple(dict.fromkeys(cut)), sum(rates.rows_per_operation(name) for name in cut))


def group_points_by_role(
    inference: Inference, points: Sequence[Point]
) -> dict[str, tuple[list[Point], list[RuleNode]]]:
    """Group points by the role that needs a log, with the rules that need an order.

    The order is not always needed at the flagged rule.  If a clock decides what is sent, the
    receiving rules need it.  If a message comes from a join whose rows meet only by chance, that
    join needs it.
    """
    system = inference.system
    found: dict[str, tuple[list[Point], list[RuleNode]]] = {}
    for point in points:
        units = system.units_of_rule(point.role, point.rule)
        if point.kind == PointKind.CLOCK.value:
            sent = {unit.head for unit in units if unit.op == "<~"}
            units = [reader for node in sent for reader in system.readers[node]] or units
        if point.kind == PointKind.UNGUARDED_JOIN.value:
            units = [join for unit in units for join in _joins_needing_order(inference, unit)]
        for unit in units:
            mine, goals = found.setdefault(unit.role, ([], []))
            goals.append(unit)
            if point not in mine:
                mine.append(point)
    return found


def _joins_needing_order(inference: Inference, unit: RuleNode) -> list[RuleNode]:
    """Return the rules that need an order so that `unit` misses no row.

    These are the joins in other roles that feed `unit` and may miss rows.  If there are none, the
    result is `[unit]`.
    """
    system = inference.system
    partial = {
        conclusion.unit.id for conclusion in inference.conclusions if conclusion.mode is PART
    }
    queue = [unit]
    elsewhere = []
    for reader in queue:
        gaps = [use.node for use in reader.positives if inference.modes[use.node] is PART]
        makers = [
            producer
            for node in gaps
            for producer in system.producers[node]
            if producer.id in partial
        ]
        if not makers and reader.role != unit.role:
            elsewhere.append(reader)
        queue += [maker for maker in makers if maker not in queue]
    return elsewhere or [unit]


def further_log_entries(
    inference: Inference, roles: Iterable[str], unguarded: Sequence[Point]
) -> dict[tuple[str, str], str]:
    """Return `{(role, collection): reason}` for the further collections that need the new log.

    A rule may read ordered and unordered rows together.  Then the unordered ones need the log too.
    """
    more: dict[tuple[str, str], str] = {}
    for role in roles:
        rules = dict.fromkeys(point.rule for point in unguarded if point.role == role)
        goals = [
            rule_node for rule in rules for rule_node in inference.system.units_of_rule(role, rule)
        ]
        goals = [
            rule_node for rule_node in goals if not messages_separated_by_log(inference, rule_node)
        ]
        goals = [
            rule_node for rule_node in goals if not _is_numbered_heartbeat(inference, rule_node)
        ]
        if not goals:
            continue
        for kinds in ((), ("output",)):
            rivals = _with_competing_rules(inference.system, goals, kinds)
            if entries := minimum_cut(inference, role, rivals).entries:
                for node in entries:
                    more[role, node] = _unordered_join_reason(
                        inference, nearest_goal_rule(inference.system, node, rivals)
                    )
                break
    return more


def _is_numbered_heartbeat(inference: Inference, rule_node: RuleNode) -> bool:
    """Return whether a rule sends the number of a timer, and nothing that a log has ordered.

    Its receivers order such rows.  So the timer stays beside the log, and needs no majority.
    """
    system = inference.system
    is_numbered = any(
        system.nodes[body_atom.node].kind == "periodic" and body_atom.atom.args != (ir.Wild(),)
        for body_atom in rule_node.positives
    )
    is_ordered = any(inference.modes[body_atom.node] is SEQ for body_atom in rule_node.uses)
    return rule_node.op == "<~" and is_numbered and not is_ordered


def overtaking_fifo_channels(
    system: AnalysisGraph, role: str, entries: Collection[str]
) -> dict[str, str]:
    """Return the other FIFO channels that could overtake `entries`, each with the reason.

    All FIFO channels between two nodes share one order.  So if one of them passes through a log or
    a queue, all must.
    """
    senders = {
        id: {rule_node.role for rule_node in system.producers[id]}
        for id, node in system.nodes.items()
        if node.collection.fifo and any(rule_node.role == role for rule_node in system.readers[id])
    }
    found = [entry for entry in entries if entry in senders]
    reasons = {}
    for entry in found:  # the list grows while it is read
        for other in senders:
            if other not in found and senders[other] & senders[entry]:
                found.append(other)
                reasons[other] = f"it is a FIFO channel, and shares one order with {entry}"
    return reasons


def nearest_goal_rule(system: AnalysisGraph, entry: str, goals: Sequence[RuleNode]) -> RuleNode:
    """Return the rule among `goals` that the rows of an entry reach first."""
    steps = nx.single_source_shortest_path_length(system.digraph, entry)
    far = len(system.nodes)
    return min(
        goals,
        key=lambda goal: min(
            (steps.get(body_atom.node, far) for body_atom in goal.uses), default=far
        ),
    )


def _unordered_join_reason(inference: Inference, rule_node: RuleNode) -> str:
    """Return how a rule joins unordered rows with rows from a log."""
    nodes = inference.system.nodes
    for body_atom in rule_node.uses:
        if inference.modes[body_atom.node] is SEQ:
            name = nodes[body_atom.node].collection.name
            return (
                f"{rule_node.rule.name} reads it together with {name}, which depends on that order"
            )
    name = nodes[rule_node.head].collection.name
    return f"{rule_node.rule.name} derives {name} from it, and {name} also depends on that order"


def _with_competing_rules(
    system: AnalysisGraph, goals: Iterable[RuleNode], kinds: Collection[str]
) -> list[RuleNode]:
    """Return the rules `goals`, and all other rules for their tables, or heads of these `kinds`.

    A table depends on the log alone only if every rule that changes it does.
    """
    rules: dict[int, RuleNode] = {}
    for goal in goals:
        rules[goal.id] = goal
        if system.nodes[goal.head].persisted or system.nodes[goal.head].kind in kinds:
            rules |= {rule_node.id: rule_node for rule_node in system.producers[goal.head]}
    return list(rules.values())


def _dataflow_graph(inference: Inference, role: str, goals: tuple[RuleNode, ...]) -> nx.DiGraph:
    """Return the dataflow graph of the collections that the `goals` depend on.

    Each collection is an edge, weighted with the cost of cutting there.
    """
    system = inference.system
    rates = RowRateEstimator(inference.system)
    graph = nx.DiGraph()
    queue = list(dict.fromkeys(body_atom.node for goal in goals for body_atom in goal.uses))
    seen = set(queue)
    for node in queue:
        graph.add_edge((node, "out"), SINK)
    while queue:
        node = queue.pop()
        price = _cut_cost(inference, role, node, rates)
        if price < float("inf"):
            graph.add_edge((node, "in"), (node, "out"), capacity=price)
        else:
            graph.add_edge((node, "in"), (node, "out"))
        if node in inference.known.lineage.decided_logs:
            continue  # a decided log is in order already
        if system.nodes[node].kind in ("channel", "input", "periodic"):
            graph.add_edge(SOURCE, (node, "in"))
            continue  # a channel forgets any order that its rows had before
        for rule_node in system.producers[node]:
            for body_atom in rule_node.uses:
                if system.is_own_row(rule_node, body_atom):
                    continue
                graph.add_edge((body_atom.node, "out"), (node, "in"))
                if body_atom.node not in seen:
                    seen.add(body_atom.node)
                    queue.append(body_atom.node)
    return graph


def _cut_cost(inference: Inference, role: str, node: str, rates: RowRateEstimator) -> float:
    """Return the cost of cutting at a collection: its rows per operation, or infinite."""
    system = inference.system
    kind = system.nodes[node].kind
    if kind == "periodic":
        return TIMER
    if kind not in ("channel", "input"):
        return float("inf")
    if not any(rule_node.role == role for rule_node in system.readers[node]):
        return float("inf")
    if is_protocol_owned(system, role, node):
        return float("inf")
    unsettled = inference.modes[node] in (NONDET, PART)
    return rates.rows_per_operation(node) * (UNSETTLED if unsettled else 1.0)


def is_protocol_owned(system: AnalysisGraph, role: str, node: str) -> bool:
    """Return whether a collection belongs to a protocol, which orders its rows itself."""
    program = system.program(role)
    names = [
        collection.name
        for collection in program.collections
        if system.collection_id(role, collection.name) == node
    ]
    units = [
        rule_node
        for rule_node in (*system.readers[node], *system.producers[node])
        if rule_node.role == role
    ]
    packers = {module.path for module in program.modules if module.source == PACKER}
    return any(
        any(is_in_module(name, guard.scope) for name in names)
        if guard.scope
        else any(covers_rule(guard, rule_node.rule) for rule_node in units)
        for guard in program.guards
        if guard.scope not in packers
    )


def timer_only_message(timer: str, wanted: str) -> str:
    """Return the message that nothing can be inserted, because only a timer triggers the rule."""
    return (
        f"it depends on when the timer {timer} fires at each node: send a message when it fires, "
        f"so that the message can be {wanted}"
    )


def _uncuttable_edges(graph: nx.DiGraph) -> nx.DiGraph:
    """Return the edges that cannot be cut."""
    return nx.DiGraph((a, b) for a, b, data in graph.edges(data=True) if "capacity" not in data)


class RowRateEstimator:
    """Estimates the rows of each collection per operation.

    An operation is one row of every input.
    """

    def __init__(self, system: AnalysisGraph) -> None:
        self.system = system
        self._known: dict[str, float] = {}

    def rows_per_operation(self, node: str) -> float:
        """Return the estimated number of rows per operation in a collection; at least one."""
        if node not in self._known:
            self._known[node] = 1.0  # so that a collection that feeds itself counts once
            units = [rule_node for rule_node in self.system.producers[node] if rule_node.op != "<-"]
            self._known[node] = max(1.0, sum(map(self._rows_derived_by, units)))
        return self._known[node]

    def _rows_derived_by(self, rule_node: RuleNode) -> float:
        """Return how many rows a rule derives.  A sent row counts once for each receiving node."""
        rate = 0.0
        fan = 1.0
        for body_atom in rule_node.positives:
            collection = self.system.nodes[body_atom.node]
            if collection.kind == "roster":
                known = self.system.roles.get(collection.collection.role)
                fan *= known.size if known else 1
            elif not collection.persisted:
                rate = max(rate, self.rows_per_operation(body_atom.node))
        return max(rate, 1.0) * fan if rule_node.op == "<~" else max(rate, 1.0)
