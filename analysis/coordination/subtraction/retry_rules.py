"""The rules of a finished plan whose rows may be held back: see `retry_suppression.py`.

The rule "held" or an `idempotent` line says which rows these are.  This module finds
their rules in the coordinated program.
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass

from bloomish.analysis.coordination.attempt.plan_in_progress import PlanAttempt
from bloomish.analysis.coordination.facts.channel_rules import may_be_held
from bloomish.analysis.coordination.facts.effect_properties import is_reply
from bloomish.analysis.coordination.facts.repeated_rows import may_lose_in_turn, stamped_places
from bloomish.analysis.coordination.intent.channel_guarantees import ChannelGuarantees
from bloomish.analysis.coordination.order.command_submission import delivered_collection_name
from bloomish.analysis.dependency_graph_queries import (
    SOURCES,
    AnalysisGraph,
    RuleNode,
    reachable_from,
)
from bloomish.programs.log.interface import LOCAL_ORDER, OUTSTANDING


@dataclass(frozen=True, slots=True)
class RelayedChannel:
    """A channel that brings both first attempts and retries to a relay."""

    id: str
    name: str
    queue: str
    """The path of the queue in which its rows wait at the relay, or ""."""

    @property
    def event(self) -> str:
        """The collection from which the relay's rules read the rows."""
        return delivered_collection_name(self.queue, self.name) if self.queue else self.name


@dataclass(frozen=True, slots=True)
class Retry:
    """A rule of the coordinated program that repeats rows on a durable channel, or to a log."""

    unit: RuleNode
    key: tuple[int, ...]
    """The columns in which all copies of a row are equal.  The others count or time the copies."""
    other_events: tuple[str, ...]
    """The events that make the rule send a row once.  Such a row is never held back."""
    logs: tuple[str, ...] = ()
    """The paths of the logs that get the rows, if no channel does."""
    relayed: tuple[RelayedChannel, ...] = ()
    """The channels whose marked rows the rule passes on as retries."""
    channel: str = ""
    """The channel on which the user's rule sends."""
    is_proved: bool = False
    """Whether the rule "held" allows this, without a line."""


def find_retries(attempt: PlanAttempt) -> list[Retry]:
    """Return the retries on the channels that a plan has made durable, and those to its logs."""
    if not attempt.insertions:
        return []
    guarantees = attempt.channel_guarantees
    system = attempt.result.inference.system
    senders = [*_reliable_senders(guarantees.system, system)]
    # A standing rule puts each row on a durable channel only once, and marks none.
    standing = {one.head.id for one in guarantees.effects.all if not one.events}
    # A rule that passes retries on may mark them for the next relay.
    marked: set[str] = set()
    while True:
        found = (_as_retry(guarantees, system, written, unit, marked) for written, unit in senders)
        retries = [retry for retry in found if retry]
        channels = {retry.unit.head for retry in retries if not retry.logs}
        channels -= standing
        if channels == marked:
            return retries
        marked = channels


def triggering_events(system: AnalysisGraph, unit: RuleNode) -> list[str]:
    """Return the names of the arrivals and deferred views that make a rule fire."""
    return [*_events_with_sources(system, unit)]


def _reliable_senders(
    original: AnalysisGraph, system: AnalysisGraph
) -> Iterator[tuple[RuleNode, RuleNode]]:
    """Yield each rule whose rows only the plan keeps, as written and as coordinated."""
    for written in original.units:
        channel = original.nodes[written.head]
        if written.op != "<~" or channel.collection.durable or channel.lattices:
            continue
        for unit in system.units_of_rule(written.role, written.rule.name):
            if unit.op == "<~" and system.nodes[unit.head].collection.durable:
                yield written, unit
        submitting = [unit for unit in system.units if _submits_for(unit, written)]
        if len(submitting) == 1 and _logs_of(system, submitting[0]):
            yield written, submitting[0]


def _submits_for(unit: RuleNode, written: RuleNode) -> bool:
    """Return whether a rule derives the rows that another one sent, as a view for a log."""
    view = f".sent_{written.rule.head.replace('.', '_')}"
    is_moved = (unit.role, unit.rule.span) == (written.role, written.rule.span)
    has_its_rows = unit.rule.args in (written.rule.args, written.rule.args[1:])
    return is_moved and has_its_rows and unit.op == "<=" and view in unit.rule.head


def _logs_of(system: AnalysisGraph, unit: RuleNode) -> tuple[str, ...]:
    """Return the paths of the logs for which a rule's rows wait, once they are submitted."""
    if unit.op == "<~":
        return ()
    declared = {collection.name for collection in system.program(unit.role).collections}

    def next_views(view: RuleNode) -> list[RuleNode]:
        is_view = ".sent_" in view.rule.head or ".nodes_" in view.rule.head
        return system.readers[view.head] if is_view else []

    heads = (reached.rule.head for reached in reachable_from([unit], next_views))
    paths = (head.removesuffix(".submit") for head in heads if head.endswith(".submit"))
    return tuple(path for path in dict.fromkeys(paths) if f"{path}.{OUTSTANDING}" in declared)


def _as_retry(
    guarantees: ChannelGuarantees,
    system: AnalysisGraph,
    written: RuleNode,
    unit: RuleNode,
    marked: set[str],
) -> Retry | None:
    """Return a rule as a retry, if it is one.  The copies on the channels `marked` are known."""
    effects = guarantees.effects
    sends = [send for send in effects.producers[written.head] if send.unit is written]
    if not sends or not all(send.events for send in sends):
        return None
    proved = [send for send in sends if may_be_held(effects, send)]
    first = [send for send in sends if not (send in proved or guarantees.repeated.repeats(send))]
    causes = {id for send in sends for id in send.events}
    repeating = _names_in(system, unit.role, causes.difference(*(send.events for send in first)))
    events = _events_with_sources(system, unit)
    arrivals = sorted(
        {id for send in first for id in send.events & marked}.difference(
            *(
                send.events
                for send in first
                if is_reply(effects, send) or not may_lose_in_turn(effects, send, marked)
            )
        )
    )
    channels = (_relayed_channel(system, unit.role, id) for id in arrivals)
    relayed = tuple(channel for channel in channels if channel.event in events)
    if not relayed and repeating.isdisjoint(events):
        return None
    others = [event for event, sources in events.items() if not repeating.issuperset(sources)]
    others = [event for event in others if all(event != channel.event for channel in relayed)]
    stamped = {place for send in sends for place in stamped_places(effects, send)}
    key = tuple(place for place in range(1, len(written.rule.args)) if place not in stamped)
    if len(unit.rule.args) < len(written.rule.args):  # a command for all replicas has no address
        key = tuple(place - 1 for place in key)
    elif unit.op != "<~":
        key = (0, *key)
    is_proved = not relayed and len(proved) + len(first) == len(sends)
    logs = _logs_of(system, unit)
    return Retry(unit, key, tuple(others), logs, relayed, written.head, is_proved)


def _relayed_channel(system: AnalysisGraph, role: str, id: str) -> RelayedChannel:
    program = system.program(role)
    names = (collection.name for collection in program.collections)
    name = next(name for name in names if system.collection_id(role, name) == id)
    heads = {unit.rule.head for unit in system.readers[id] if unit.role == role}
    queues = (guard.scope for guard in program.guards if LOCAL_ORDER in guard.by)
    return RelayedChannel(
        id, name, next((path for path in queues if f"{path}.submit" in heads), "")
    )


def _events_with_sources(system: AnalysisGraph, unit: RuleNode) -> dict[str, list[str]]:
    """Return the events that a rule reads, itself or through the user's views.

    An event is an arrival, or a view that gets its rows a tick later.  Each has the arrivals that
    its rows come from.
    """
    names = {
        system.collection_id(unit.role, collection.name): collection.name
        for collection in system.program(unit.role).collections
    }

    def is_view(id: str) -> bool:
        is_inserted = any(maker.rule.origin for maker in system.producers[id])
        return not (system.nodes[id].kind in SOURCES or system.nodes[id].persisted or is_inserted)

    def is_arrival(id: str) -> bool:
        is_delivered = system.nodes[id].kind == "scratch" and "." in names[id]
        return system.nodes[id].kind in SOURCES or (is_delivered and not is_view(id))

    def is_deferred(id: str) -> bool:
        return is_view(id) and any(maker.op == "<+" for maker in system.producers[id])

    def sources(id: str) -> list[str]:
        behind = system.upstream_collections([id], is_view)
        return [names[source] for source in behind if is_arrival(source)]

    read = system.upstream_collections((use.node for use in unit.positives), is_view)
    return {names[id]: sources(id) for id in read if is_arrival(id) or is_deferred(id)}


def _names_in(system: AnalysisGraph, role: str, arrivals: Collection[str]) -> set[str]:
    """Return a role's names for some arrivals, also those behind a queue or a log."""
    program = system.program(role)
    declared = (collection.name for collection in program.collections)
    names = {name for name in declared if system.collection_id(role, name) in arrivals}
    scopes = [guard.scope for guard in program.guards]
    return names | {delivered_collection_name(scope, name) for scope in scopes for name in names}
