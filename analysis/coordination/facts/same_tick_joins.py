"""Which messages must share a tick, although a log delivers them one by one.

A rule joins an order and its payment while both arrive.  Behind a log they never arrive together,
so the rule would never find a pair.  If the order were stored until its payment comes, it would
also match all later payments.  That changes the program, so its author has to decide.
"""

from collections.abc import Iterable, Sequence

import networkx as nx

from bloomish import ir
from bloomish.analysis.coordination.facts.single_message_ticks import needs_two_messages
from bloomish.analysis.dependency_graph_queries import SOURCES, AnalysisGraph, RuleNode
from bloomish.analysis.monotonicity_inference import Inference

Triggers = frozenset[tuple[str, int]]
"""Messages and timers, each with the number of ticks until its arrival has an effect."""


def messages_separated_by_log(inference: Inference, rule_node: RuleNode) -> tuple[str, ...]:
    """Return the messages that a rule joins, if a log would keep the rule from ever firing."""
    apart = events_joined_by_chance(inference.system, rule_node)
    return apart if apart and not inference.known.lineage.is_clocked(rule_node) else ()


def chance_join_message(names: Sequence[str]) -> str:
    """Return why no log is inserted before a join of several messages."""
    joined = " and ".join(names) if names[1:] else f"two rows of {names[0]}"
    return (
        f"{joined} meet only if they arrive in one tick, and a log delivers one "
        "message per tick: store them in tables, and join the tables"
    )


def events_joined_by_chance(system: AnalysisGraph, rule_node: RuleNode) -> tuple[str, ...]:
    """Return the messages and timers that a rule joins, if they only meet by chance."""
    passing = [
        body_atom.node
        for body_atom in rule_node.positives
        if _triggers_of(system, body_atom.node, ()) is not None
    ]
    prompts = _common_triggers(system, passing, ())
    if prompts is None:
        return ()
    common = frozenset(source for source, _ in prompts)
    if common and not (
        _may_need_two_events(system, rule_node) and needs_two_messages(system, rule_node, common)
    ):
        # A view may mix stored rows with messages that no table stores.  A join can miss those
        # messages, so such a view counts as well.
        lost = [
            body_atom.node
            for body_atom in rule_node.positives
            if body_atom.node not in passing
            and (brought := _one_tick_sources(system, body_atom.node, True)).isdisjoint(common)
            and not all(_is_stored(system, source, body_atom.node) for source in brought)
        ]
        passing = [*passing, *lost] if lost else []
    return tuple(dict.fromkeys(system.nodes[node].collection.name for node in passing))


def _may_need_two_events(system: AnalysisGraph, rule_node: RuleNode) -> bool:
    """Return whether a rule may need two one-tick rows at once.

    That is so if it joins such rows, or tests the result of a join or a count of them.  Merging
    such rows in a lattice is a way of counting them, too.
    """
    queue = [rule_node]
    for rule in queue:
        passing = [
            body_atom.node
            for body_atom in rule.positives
            if _triggers_of(system, body_atom.node, ())
        ]
        counts = any(aggregate.kind.counts for _, aggregate in rule.aggregates)
        merges = rule is not rule_node and system.nodes[rule.head].lattices
        if passing[1:] or (passing and (counts or merges)):
            constants = (
                isinstance(arg, ir.Const)
                for body_atom in rule_node.positives
                for arg in body_atom.atom.args
            )
            return (
                (rule is rule_node and bool(passing[1:]))
                or bool(rule_node.conditions)
                or any(constants)
            )
        views = (node for node in passing if system.nodes[node].kind not in SOURCES)
        queue += [maker for view in views for maker in system.producers[view] if maker not in queue]
    return False


def joined_event_sources(
    system: AnalysisGraph, rule_node: RuleNode, staged: bool = False
) -> frozenset[str]:
    """Return the messages and timers whose rows a rule joins in their own tick.

    With `staged`, also count the rows that reach the rule in a later tick, through `<+`.
    """
    return frozenset[str]().union(
        *(_one_tick_sources(system, body_atom.node, staged) for body_atom in rule_node.positives)
    )


def _one_tick_sources(system: AnalysisGraph, node: str, staged: bool = False) -> frozenset[str]:
    """Return the messages and timers whose rows are in a collection for one tick only."""
    queue = [node]
    for id in queue:
        if not system.nodes[id].persisted and system.nodes[id].kind not in SOURCES:
            makers = (
                rule_node for rule_node in system.producers[id] if staged or rule_node.op == "<="
            )
            read = dict.fromkeys(
                body_atom.node for rule_node in makers for body_atom in rule_node.positives
            )
            queue += [source for source in read if source not in queue]
    return frozenset(id for id in queue if system.nodes[id].kind in SOURCES)


def _is_stored(system: AnalysisGraph, source: str, view: str) -> bool:
    """Return whether the rows of a source also reach a view through a table."""
    between = nx.descendants(system.digraph, source) & nx.ancestors(system.digraph, view)
    return any(system.nodes[id].persisted for id in between)


def _common_triggers(
    system: AnalysisGraph, nodes: Iterable[str], above: tuple[str, ...]
) -> Triggers | None:
    """Return each message or timer that alone, with one row, can put a row into all `nodes`.

    Return None if all `nodes` may have rows without any arrival.
    """
    common: Triggers | None = None
    for node in nodes:
        prompts = _triggers_of(system, node, above)
        if prompts is not None:
            common = prompts if common is None else common & prompts
    return common


def _triggers_of(system: AnalysisGraph, node: str, above: tuple[str, ...]) -> Triggers | None:
    """Return each message or timer that alone, with one row, can put a row into `node`.

    Return None if `node` may have rows without any arrival.

    `above` has the collections that the recursion has visited, because views may be recursive.
    """
    kind = system.nodes[node].kind
    if kind in SOURCES:
        return frozenset([(node, 0)])
    if system.nodes[node].persisted or kind in ("const", "roster") or node in system.facts:
        return None
    found: Triggers = frozenset()
    for rule_node in system.producers[node]:
        if rule_node.temporal and node in above:
            return None  # the rule's rows may circulate for any number of ticks
        if node not in above:
            prompts = _common_triggers(
                system, (body_atom.node for body_atom in rule_node.positives), (*above, node)
            )
            if prompts is None:
                return None
            found |= {(source, ticks + rule_node.temporal) for source, ticks in prompts}
    return found
