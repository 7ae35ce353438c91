"""Finds tables that each node of a role decides by its own timer, although others rely on them.

Three controllers get all heartbeats, and a timer assigns partitions to the workers that are alive.
No row writes `owner` at two nodes, so nothing shows that the table has copies.  But each controller
decides the same question, and tells the same workers.  The controllers are *rivals* if:

- a timer writes the table;
- the decision reads only facts, the clock, and rows that reach several of these nodes;
- a message that depends on the decision goes to another role, and is no reply.

A cache, a buffer or a circuit breaker has no rivals, because its node fills it from its own inputs
or replies.
"""

from collections.abc import Iterator, Set
from dataclasses import dataclass

from bloomish import ir
from bloomish.analysis.coordination.facts.message_paths.effects_at_node import TableAccess, Visit
from bloomish.analysis.coordination.facts.message_paths.path_tracing import MessagePaths
from bloomish.analysis.coordination.intent.declared_intent import DeclaredIntent
from bloomish.analysis.dependency_graph_queries import SOURCES, AnalysisGraph, RuleNode
from bloomish.ir.walk import mentions


@dataclass(frozen=True, slots=True)
class Rivalry:
    """How several nodes decide one table, each by its own timer."""

    why: str
    may_agree: bool
    """False if each node speaks for itself, or decides from what only that node has."""
    messages: tuple[Visit, ...]
    """The messages that carry the decision to other roles."""

    def signed_overwrites(self) -> Iterator[tuple[Visit, TableAccess]]:
        """Yield each signed message with which a receiver overwrites the row of another sender."""
        for message in self.messages:
            if message.is_signed:
                yield from ((message, write) for write in _shared_writes(message) if write.is_blind)


def find_table_rivalry(
    message_paths: MessagePaths, stated: DeclaredIntent, table: str
) -> Rivalry | None:
    """Return how the nodes of a role are rivals for a table, or None if they are not."""
    system = message_paths.system
    role = system.nodes[table].role
    writers = [visit for visit, touch in message_paths.touches[table] if touch.writes]
    timers = [visit.arrival for visit in writers if _is_a_firing(system, visit)]
    if system.sizes[role] == 1 or not timers:
        return None
    sources = _local_dependencies(system, [table])
    feeding = [
        (visit, touch)
        for source in sources
        for visit, touch in message_paths.touches.get(source, ())
        if touch.writes and not _is_a_firing(system, visit)
    ]
    if not all(message_paths.why_written_at_two_nodes(visit, touch) for visit, touch in feeding):
        return None
    # A rule may send the view from which the table is written, and not the table itself.
    decision = {table} | {
        id for id in sources & message_paths.known.events if not _arrives(system, id)
    }
    messages = tuple(
        visit for visit in message_paths.visits if _carries_decision(system, visit, role, decision)
    )
    if not messages:
        return None
    told = f"{messages[0].arrival} tells {messages[0].role}"
    why = f"each node decides it by its own timer {timers[0]}, and {told}"
    rules = [
        rule_node
        for id in sources
        if not _arrives(system, id)
        for rule_node in system.producers[id]
    ]
    is_own = (
        all(message.is_signed and not _shared_writes(message) for message in messages)
        or any(stated.declared_kind(id) == "varies" for id in sources - {table})
        or any(_asks_for_its_address(system, rule_node) for rule_node in rules)
    )
    return Rivalry(why, not is_own, messages)


def _is_a_firing(system: AnalysisGraph, visit: Visit) -> bool:
    return system.nodes[visit.arrival].kind == "periodic"


def _arrives(system: AnalysisGraph, collection: str) -> bool:
    return system.nodes[collection].kind in SOURCES


def _local_dependencies(system: AnalysisGraph, collections: list[str]) -> set[str]:
    """Return some collections, and all that they depend on at their own node."""
    return {*system.upstream_collections(collections, lambda id: not _arrives(system, id))}


def _carries_decision(system: AnalysisGraph, message: Visit, role: str, decision: Set[str]) -> bool:
    """Return whether a message carries a role's decision to nodes that all its senders share."""
    sender = message.sender
    if sender is None or sender.role != role or message.role == role:
        return False
    if message.is_reply or message.at.contains_kind("origin"):
        return False
    return not decision.isdisjoint(
        _local_dependencies(system, [body_atom.node for body_atom in sender.uses])
    )


def _shared_writes(message: Visit) -> list[TableAccess]:
    """Return the writes of a signed message whose key lacks the address of the sender."""
    assert message.sender is not None
    arguments = zip(message.sender.rule.args[1:], message.row[1:], strict=True)
    addresses = {term for argument, term in arguments if mentions(argument, ir.Here)}
    return [
        write
        for write in message.writes()
        if addresses.isdisjoint(write.known_key_columns.values())
    ]


def _asks_for_its_address(system: AnalysisGraph, rule_node: RuleNode) -> bool:
    """Return whether a rule reads `here`, other than as the receiver of a message."""
    messages = [
        body_atom.atom
        for body_atom in rule_node.uses
        if system.nodes[body_atom.node].kind == "channel"
    ]
    parts = [*rule_node.rule.args, *(part for part in rule_node.body if part not in messages)]
    return any(mentions(part, ir.Here) for part in parts)
