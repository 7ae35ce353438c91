"""Keeps retries from piling up on a channel that a plan has made durable.

    deposit(bank, id, amount) <~ pay(id, amount) & banks(bank)
    deposit(bank, id, amount) <~ retry(_) & pending(id, amount) & banks(bank)

The first attempt must arrive once and in order, so the channel becomes FIFO.  A retry must not
overtake an earlier row, so it stays on that channel.  But it may be lost.  So the second rule sends
only one copy of a row to a bank that does not answer: see `programs/protocols/retries.py`.

A channel that the author has declared durable keeps all its rows.  So does one whose receiver
counts each copy.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace

from bloomish import ir
from bloomish.analysis.coordination.log.command_submission import delivered_collection_name
from bloomish.analysis.coordination.mechanisms.durable_channel import Delivery
from bloomish.analysis.coordination.message_paths.path_tracing import MessagePaths
from bloomish.analysis.coordination.message_paths.retry_detection import (
    key_of_copies,
    repeating_arrivals,
)
from bloomish.analysis.coordination.plan_in_progress import PlanAttempt, analyse_deployment
from bloomish.analysis.coordination.program_editing import (
    embed_module,
    replace_rules,
    unused_module_path,
)
from bloomish.analysis.coordination.template_instantiation import (
    insert_rules,
    instantiate_template,
)
from bloomish.analysis.coordination.templates import retries as templates
from bloomish.analysis.dependency_graph_queries import SOURCES, AnalysisGraph, RuleNode
from bloomish.ir import rule_origins
from bloomish.notation.cluster import CompiledCluster

MODULE = "bloomish.programs.protocols.retries"
ORIGIN = rule_origins.DELIVERY


@dataclass(frozen=True, slots=True)
class Retry:
    """A rule of the coordinated program that repeats rows on a durable channel."""

    unit: RuleNode
    key: tuple[int, ...]
    """The columns in which all copies of a row are equal.  The others count or time the copies."""
    other_events: tuple[str, ...]
    """The events that make the rule send a row once.  Such a row is never held back."""


def with_bounded_retries(attempt: PlanAttempt) -> PlanAttempt:
    """Hold back the retries for nodes that are down, unless that would cost a proof."""
    before = attempt.result
    system = before.inference.system
    retries = find_retries(attempt)
    deployed = before.deployed
    path = unused_module_path(deployed, "retry")
    receivers = (unit.role for retry in retries for unit in system.readers[retry.unit.head])
    for role in dict.fromkeys(receivers):
        deployed = embed_module(deployed, role, path, f"{MODULE}:Answering", {}, ORIGIN)
    for role in dict.fromkeys(retry.unit.role for retry in retries):
        deployed = embed_module(deployed, role, path, f"{MODULE}:Retrying", {}, ORIGIN)
    for number, retry in enumerate(retries, 1):
        deployed = _with_held_rows(deployed, system, path, number, retry)
    result = analyse_deployment(deployed, attempt.request.proved)
    if len(result.whole.unguarded) > len(before.whole.unguarded):
        return attempt
    channels = {retry.unit.head for retry in retries}
    insertions = [
        replace(insertion, holds_retries=True)
        if isinstance(insertion, Delivery) and insertion.channel in channels
        else insertion
        for insertion in attempt.insertions
    ]
    return replace(attempt, result=result, insertions=insertions)


def find_retries(attempt: PlanAttempt) -> list[Retry]:
    """Return the retries on the channels that a plan has made durable."""
    if not attempt.insertions_of(Delivery):
        return []
    return [*_retries_in(attempt.channel_guarantees.message_paths, attempt.result.inference.system)]


def _retries_in(ways: MessagePaths, system: AnalysisGraph) -> Iterator[Retry]:
    """Yield the retries in the coordinated `system`.  `ways` are those of the original."""
    original = ways.system
    for written in original.units:
        channel = original.nodes[written.head]
        if written.op != "<~" or channel.collection.durable or channel.lattices:
            continue
        for unit in system.units_of_rule(written.role, written.rule.name):
            if unit.op != "<~" or not system.nodes[unit.head].collection.durable:
                continue
            repeating = _names_in(system, unit.role, repeating_arrivals(ways, written))
            events = _triggering_events(system, unit)
            if not repeating.isdisjoint(events):
                others = tuple(event for event in events if event not in repeating)
                yield Retry(unit, key_of_copies(ways, written), others)


def _triggering_events(system: AnalysisGraph, unit: RuleNode) -> list[str]:
    """Return the arrivals that a rule reads, itself or through the user's views."""
    names = {
        system.collection_id(unit.role, collection.name): collection.name
        for collection in system.program(unit.role).collections
    }

    def is_view(id: str) -> bool:
        is_inserted = any(maker.rule.origin for maker in system.producers[id])
        return not (system.nodes[id].kind in SOURCES or system.nodes[id].persisted or is_inserted)

    def is_event(id: str) -> bool:
        is_delivered = system.nodes[id].kind == "scratch" and "." in names[id]
        return system.nodes[id].kind in SOURCES or (is_delivered and not is_view(id))

    behind = system.upstream_collections((use.node for use in unit.positives), is_view)
    return [names[id] for id in behind if is_event(id)]


def _names_in(system: AnalysisGraph, role: str, arrivals: Collection[str]) -> set[str]:
    """Return a role's names for some arrivals, also those behind a queue or a log."""
    program = system.program(role)
    declared = (collection.name for collection in program.collections)
    names = {name for name in declared if system.collection_id(role, name) in arrivals}
    scopes = [guard.scope for guard in program.guards]
    return names | {delivered_collection_name(scope, name) for scope in scopes for name in names}


def _with_held_rows(
    deployed: CompiledCluster, system: AnalysisGraph, path: str, number: int, retry: Retry
) -> CompiledCluster:
    """Let a rule send only the rows that the module at `path` does not hold back."""
    unit = retry.unit
    declared = {collection.name: collection for collection in system.program(unit.role).collections}
    columns = declared[unit.rule.head].columns
    names = {name: f"{path}.{name}_{number}" for name in ("sent", "passed")}
    key = ir.TupleExpr((ir.Const(number), *(ir.Var(columns[place].name) for place in retry.key)))
    part = instantiate_template(
        templates.Retried,
        path,
        names | {"entry": unit.rule.head},
        {"row": columns[1:]},
        {"key": key},
    )
    due, *sending = part.rules
    absent = (
        ir.Atom(name, (ir.Wild(),) * len(declared[name].columns), negated=True)
        for name in retry.other_events
    )
    moved = replace(unit.rule, head=names["sent"], op="<=")
    rules = (moved, replace(due, body=(*due.body, *absent)), *sending)
    deployed = insert_rules(deployed, unit.role, part.collections, rules, ORIGIN)
    return replace_rules(deployed, unit.role, {unit.rule.name: []})
