"""Which rows are retries: a timer sends them again, and their receiver needs only one copy."""

from __future__ import annotations

from collections.abc import Iterator, Set
from itertools import pairwise

from bloomish import ir
from bloomish.analysis.coordination.message_paths.effects_at_node import TableAccess, Visit
from bloomish.analysis.coordination.message_paths.gossip_detection import (
    derived_columns,
    old_values,
    rises,
)
from bloomish.analysis.coordination.message_paths.path_tracing import MessagePaths
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, RuleNode, reachable_from
from bloomish.checks.ephemeral_collections import is_volatile
from bloomish.ir.walk import conjuncts, mentions, variables_of


def repeating_arrivals(ways: MessagePaths, sender: RuleNode) -> set[str]:
    """Return the timers and channels for which a rule sends only rows that come again."""
    visits = [visit for visit in ways.visits if visit.sender is sender]
    if any(visit.table for visit in visits):
        return set()  # a standing rule puts each row on a durable channel only once
    causes = [(cause, visit) for visit in visits for cause in visit.causes]
    once = {cause.arrival for cause, visit in causes if not _is_retry(ways, cause, visit)}
    return {cause.arrival for cause, _ in causes} - once


def relayed_arrivals(ways: MessagePaths, sender: RuleNode) -> set[str]:
    """Return the channels that also bring first attempts, and whose retries a rule passes on."""
    visits = [visit for visit in ways.visits if visit.sender is sender]
    if any(visit.table or visit.is_reply for visit in visits):
        return set()
    copies = [
        (cause, visit)
        for visit in visits
        for cause in visit.causes
        if any(_is_retry(ways, earlier, cause) for earlier in cause.causes)
    ]
    once = {cause.arrival for cause, visit in copies if not _is_retry(ways, cause, visit)}
    return {cause.arrival for cause, _ in copies} - once - repeating_arrivals(ways, sender)


def _is_retry(ways: MessagePaths, cause: Visit, sent: Visit) -> bool:
    """Return whether the row that one visit sends comes again, and may therefore be lost."""
    comes_again = _is_sent_again(ways, cause, sent) or _is_passed_on(ways, cause, sent)
    return comes_again and not _is_each_copy_counted(ways.system, sent)


def _is_passed_on(ways: MessagePaths, relay: Visit, sent: Visit) -> bool:
    """Return whether a row comes again because relays without a memory pass on each retry."""
    way = sent.path_from_input
    is_one_way = len(sent.causes) == 1 and all(len(hop.causes) == 1 for hop in way[1:])
    if sent.is_reply or not is_one_way or not relay.causes:
        return False
    has_memory = any(any(hop.writes()) for hop in way[1:-1])
    return not has_memory and _is_sent_again(ways, way[0], way[1])


def _is_each_copy_counted(system: AnalysisGraph, sent: Visit) -> bool:
    """Return whether each copy of a row adds to a table, as a monthly salary does.

    A rule that first looks the row up among those that its node has taken counts it once.
    """
    onward = reachable_from(
        [sent], lambda visit: (effect for effect in visit.effects if not effect.is_reply)
    )
    return any(
        _accumulates(system, write) and not _skips_known_rows(system, visit, write)
        for visit in onward
        for write in visit.writes()
    )


def _accumulates(system: AnalysisGraph, write: TableAccess) -> bool:
    """Return whether a write computes a row from the table's old rows, or adds a fresh row."""
    if write.how == "replace":
        return write.table in _tables_read(system, write.unit)
    return write.how == "merge" and (
        is_volatile(write.unit.rule) or write.table in _tables_read(system, write.unit)
    )


def _skips_known_rows(system: AnalysisGraph, visit: Visit, write: TableAccess) -> bool:
    """Return whether a write needs a row to be missing from a table that the same visit fills."""
    filled = {other.table for other in visit.writes() if other.how != "delete"} - {write.table}
    negated = (use.node for unit in _with_views(system, write.unit) for use in unit.negatives)
    return not filled.isdisjoint(negated)


def _tables_read(system: AnalysisGraph, unit: RuleNode) -> set[str]:
    return {use.node for reader in _with_views(system, unit) for use in reader.positives}


def _with_views(system: AnalysisGraph, unit: RuleNode) -> list[RuleNode]:
    """Return a rule, and the rules of the views that it reads."""

    def makers(reader: RuleNode) -> Iterator[RuleNode]:
        for use in reader.positives:
            if system.nodes[use.node].kind == "scratch":
                yield from system.producers[use.node]

    return reachable_from([unit], makers)


def key_of_copies(ways: MessagePaths, sender: RuleNode) -> tuple[int, ...]:
    """Return the columns of a rule's rows that hold no time, and no number of an attempt."""
    system = ways.system
    timers = [visit for visit in ways.visits if system.nodes[visit.arrival].kind == "periodic"]
    rising = [(visit.arrival, 0) for visit in timers]
    rising += (
        (write.table, place)
        for visit in timers
        for write in visit.writes()
        for place in system.nodes[write.table].plain_value_columns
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
        for place in system.nodes[write.table].plain_value_columns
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
        _follows_each_row(ways, visit, sent.arrival)
        and _fires_for_each_row(touch.unit, visit.arrival)
        for visit, touch in deleting
    )


def _follows_each_row(ways: MessagePaths, answer: Visit, channel: str) -> bool:
    """Return whether each row of a channel causes a visit, perhaps through relays."""
    for cause, effect in reversed([*pairwise(answer.path_from_input)]):
        assert effect.sender
        uses = effect.sender.positives
        rosters = {use.node for use in uses if ways.system.nodes[use.node].kind == "roster"}
        if not _fires_for_each_row(effect.sender, cause.arrival, rosters):
            return False
        if cause.arrival == channel:
            return True
    return False


def _fires_for_each_row(unit: RuleNode, channel: str, rosters: Set[str] = frozenset()) -> bool:
    """Return whether a rule tests nothing, and reads only a channel, rosters and its own head."""
    args = (arg for use in unit.positives for arg in use.atom.args)
    return (
        {use.node for use in unit.positives} - {unit.head, *rosters} == {channel}
        and len(unit.positives) == len(unit.body)
        and all(isinstance(arg, (ir.Var, ir.Wild)) for arg in args)
    )
