"""Keeps retries from piling up on a channel that a plan has made durable.

    deposit(bank, id, amount) <~ pay(id, amount) & banks(bank)
    deposit(bank, id, amount) <~ retry(_) & pending(id, amount) & banks(bank)

The first attempt must arrive once and in order, so the channel becomes FIFO.  A retry must not
overtake an earlier row, so it stays on that channel.  But it may be lost.  So the second rule sends
only one copy of a row to a bank that does not answer: see `programs/protocols/retries.py`.

A channel that the author has declared durable keeps all its rows.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace

from bloomish import ir
from bloomish.analysis.analysis_graph import SOURCES, AnalysisGraph, RuleNode
from bloomish.analysis.coordination.log.command_submission import delivered_collection_name
from bloomish.analysis.coordination.mechanisms.delivery import Delivery
from bloomish.analysis.coordination.message_paths.node_visits import TableAccess, Visit
from bloomish.analysis.coordination.message_paths.path_tracing import MessagePaths
from bloomish.analysis.coordination.message_paths.rising_counters import (
    derived_columns,
    old_values,
    rises,
)
from bloomish.analysis.coordination.plan_attempt import PlanAttempt, analyse_deployment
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
from bloomish.ir import origins
from bloomish.ir.walk import conjuncts, mentions, variables_of
from bloomish.notation.cluster import CompiledCluster

MODULE = "bloomish.programs.protocols.retries"
ORIGIN = origins.DELIVERY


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
            repeating = _names_in(system, unit.role, _repeating_arrivals(ways, written))
            events = _triggering_events(system, unit)
            if not repeating.isdisjoint(events):
                others = tuple(event for event in events if event not in repeating)
                yield Retry(unit, _key_of_copies(ways, written), others)


def _repeating_arrivals(ways: MessagePaths, sender: RuleNode) -> set[str]:
    """Return the timers and channels for which a rule sends only rows that come again."""
    visits = [visit for visit in ways.visits if visit.sender is sender]
    if any(visit.table for visit in visits):
        return set()  # a standing rule puts each row on a durable channel only once
    causes = [(cause, visit) for visit in visits for cause in visit.causes]
    once = {cause.arrival for cause, visit in causes if not _is_sent_again(ways, cause, visit)}
    return {cause.arrival for cause, _ in causes} - once


def _key_of_copies(ways: MessagePaths, sender: RuleNode) -> tuple[int, ...]:
    """Return the columns of a rule's rows that hold no time, and no number of an attempt."""
    system = ways.system
    timers = [visit for visit in ways.visits if system.nodes[visit.arrival].kind == "periodic"]
    rising = [(visit.arrival, 0) for visit in timers]
    rising += (
        (write.table, place)
        for visit in timers
        for write in visit.writes()
        for place in system.nodes[write.table].plain_values
        if write.how == "replace" and rises(system, write.unit, place)
    )
    counters = derived_columns(system, rising)
    return tuple(
        place
        for place, arg in enumerate(sender.rule.args)
        if place and (sender.head, place) not in counters and not mentions(arg, ir.Now)
    )


def _is_sent_again(ways: MessagePaths, cause: Visit, sent: Visit) -> bool:
    """Return whether a row is repeated, be it at each firing or after a timeout."""
    writes = [*cause.writes()]
    return sent.is_repeated or (
        ways.system.nodes[cause.arrival].kind == "periodic"
        and all(_restarts_timeout(ways.system, cause, write) for write in writes)
        and any(_is_deleted_by_answer(ways, sent, write.table) for write in writes)
    )


def _restarts_timeout(system: AnalysisGraph, firing: Visit, write: TableAccess) -> bool:
    """Return whether a write only notes the time or number of an attempt, and sets no limit."""
    unit = write.unit
    changed = [
        place
        for place in system.nodes[write.table].plain_values
        if unit.rule.args[place] not in old_values(unit, place)
    ]
    if write.how != "replace" or not all(rises(system, unit, place) for place in changed):
        return False
    for reader in system.readers[write.table]:
        if reader.role != firing.role or reader.rule.name not in firing.rules:
            continue
        read = [
            use.atom.args[place]
            for use in reader.uses
            if use.node == write.table
            for place in changed
        ]
        names = {name for arg in read for name in variables_of(arg)}
        tests = (test for condition in reader.conditions for test in conjuncts(condition.test))
        if not all(isinstance(arg, (ir.Var, ir.Wild)) for arg in read) or any(
            names & variables_of(test) and not mentions(test, ir.Now) for test in tests
        ):
            return False
    return True


def _is_deleted_by_answer(ways: MessagePaths, sent: Visit, table: str) -> bool:
    """Return whether each sent row is answered, and only such answers delete rows of a table.

    Otherwise each firing may be a message of its own, such as the bill for another month.
    """
    deleting = [(visit, touch) for visit, touch in ways.touches[table] if touch.how == "delete"]
    return bool(deleting) and all(
        visit.sender
        and _fires_for_each_row(visit.sender, sent.arrival)
        and _fires_for_each_row(touch.unit, visit.arrival)
        for visit, touch in deleting
    )


def _fires_for_each_row(unit: RuleNode, channel: str) -> bool:
    """Return whether a rule tests nothing, and reads only a channel and its own head."""
    args = (arg for use in unit.positives for arg in use.atom.args)
    return (
        {use.node for use in unit.positives} - {unit.head} == {channel}
        and len(unit.positives) == len(unit.body)
        and all(isinstance(arg, (ir.Var, ir.Wild)) for arg in args)
    )


def _triggering_events(system: AnalysisGraph, unit: RuleNode) -> list[str]:
    """Return the arrivals that a rule reads, itself or through the user's views."""
    names = {
        system.id(unit.role, collection.name): collection.name
        for collection in system.program(unit.role).collections
    }

    def is_view(id: str) -> bool:
        is_inserted = any(maker.rule.origin for maker in system.producers[id])
        return not (system.nodes[id].kind in SOURCES or system.nodes[id].persisted or is_inserted)

    def is_event(id: str) -> bool:
        is_delivered = system.nodes[id].kind == "scratch" and "." in names[id]
        return system.nodes[id].kind in SOURCES or (is_delivered and not is_view(id))

    behind = system.upstream((use.node for use in unit.positives), is_view)
    return [names[id] for id in behind if is_event(id)]


def _names_in(system: AnalysisGraph, role: str, arrivals: Collection[str]) -> set[str]:
    """Return a role's names for some arrivals, also those behind a queue or a log."""
    program = system.program(role)
    declared = (collection.name for collection in program.collections)
    names = {name for name in declared if system.id(role, name) in arrivals}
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
