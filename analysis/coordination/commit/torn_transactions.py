"""Finds the transactions that a plan would tear: one part could take effect without another.

Atomic commit covers the messages that one row causes at one node, in one tick.  It cannot cover a
part that is sent later or elsewhere, nor a refusal that no vote shows.
"""

from collections.abc import Iterator, Set
from dataclasses import dataclass
from itertools import permutations

from bloomish import ir
from bloomish.analysis.coordination.facts.message_paths.effects_at_node import TableAccess, Visit
from bloomish.analysis.coordination.facts.message_paths.path_tracing import MessagePaths
from bloomish.analysis.coordination.facts.message_paths.symbolic_terms import are_mutually_exclusive
from bloomish.analysis.coordination.intent.transaction_detection import (
    Transaction,
    TransactionAnalysis,
)
from bloomish.analysis.dependency_graph_queries import reachable_from


@dataclass(frozen=True, slots=True)
class TornTransaction:
    """A rule because of which a transaction may take effect in part, with the reason and a fix."""

    rule: ir.Rule
    why: str
    is_stated: bool
    """Whether the author has asked for the transaction.  Otherwise the plan asks."""


def torn_transactions(
    transactions: TransactionAnalysis, committed: Set[str]
) -> Iterator[TornTransaction]:
    """Yield each way in which a part of a transaction may take effect without the others."""
    ways = transactions.channel_guarantees.message_paths
    for line in transactions.channel_guarantees.stated.together:
        yield from _parts_sent_apart(ways, line)
        yield from _parts_sent_by_a_timer(ways, line)
    for group in transactions.groups:
        yield from _relayed_parts(transactions, group)
        if _has_inserted_commit(group, committed):
            yield from _hidden_refusals(transactions, group)


def without_commit(transactions: TransactionAnalysis, committed: Set[str]) -> list[Transaction]:
    """Return the transactions whose parts pass no commit."""
    return [group for group in transactions.groups if not _has_inserted_commit(group, committed)]


def diverging_copies(transactions: TransactionAnalysis, committed: Set[str]) -> Iterator[str]:
    """Yield a warning for each table of copies that a refused part changes.

    Only the nodes that have refused a part take it, and they take it without a lock.
    """
    guarantees = transactions.channel_guarantees
    for (role, id), arrival in guarantees.effects.arrivals.items():
        if not (id in committed and guarantees.message_paths.is_spread(role, id)):
            continue
        accepted = transactions.votes.effects_of(role, id)
        deciding = transactions.votes.deciding(role, id)
        for write in arrival.writes:
            table, rule = write.head.id, write.unit.rule.name
            is_unvoted = write not in accepted or (
                deciding and not any({*one.body} <= {*write.body} for one in deciding)
            )
            if is_unvoted and guarantees.stated.declared_kind(table) == "copies":
                yield (
                    f"{rule} changes {table} also if {role} refuses {id}, so its copies may "
                    f"differ after an abort: give {rule} the conditions of the refusal"
                )


def find_uncommitted_transactions(
    transactions: TransactionAnalysis, committed: Set[str]
) -> Iterator[TornTransaction]:
    """Yield the stated transactions that have no commit, although a part may lack its effect.

    These are refused.  If only another rule may raise, such as a reply, the program still runs,
    and the audit leaves a need open.
    """
    for group in without_commit(transactions, committed):
        sender = group.parts[0].sender
        if sender and group.is_stated and transactions.part_may_lack_effect(group):
            why = (
                f'{" and ".join(group.collections)} are stated to be "together", but no commit '
                "can be inserted for them: see the list of what is refused, or remove the line"
            )
            yield TornTransaction(sender.rule, why, is_stated=True)


def _has_inserted_commit(group: Transaction, committed: Set[str]) -> bool:
    """Return whether the parts of a group are among the entries of an inserted commit."""
    return any(part.arrival in committed for part in group.parts)


def _parts_sent_apart(message_paths: MessagePaths, line: Set[str]) -> Iterator[TornTransaction]:
    """Yield the stated parts of one input row that leave different nodes, or in different ticks."""
    for run in message_paths.runs:
        parts = [visit for visit in run if visit.sender and visit.arrival in line]
        for first, second in permutations(parts, 2):
            is_missing = second.arrival not in _causes_and_sibling_channels(first)
            if is_missing and first.arrival not in _causes_and_sibling_channels(second):
                is_later = len(second.path_from_input) >= len(first.path_from_input)
                if is_later and not are_mutually_exclusive(first.tests, second.tests):
                    yield _sent_apart(first, second)
                    return


def _parts_sent_by_a_timer(
    message_paths: MessagePaths, line: Set[str]
) -> Iterator[TornTransaction]:
    """Yield the stated parts that wait in a table for a timer, while another part is sent."""
    parts = [visit for visit in message_paths.visits if visit.sender and visit.arrival in line]
    for first, second in permutations(parts, 2):
        stored = {write.table for cause in first.causes for write in cause.writes()}
        timers = [
            cause
            for cause in second.causes
            if message_paths.system.nodes[cause.arrival].kind == "periodic"
        ]
        read = {
            access.table
            for timer in timers
            for access in timer.touches
            if access.unit is second.sender
        }
        if stored & read and second.arrival not in _causes_and_sibling_channels(first):
            yield _sent_apart(first, second)
            return


def _causes_and_sibling_channels(visit: Visit) -> set[str]:
    """Return the arrivals that cause a message, and the channels on which these send with it."""
    siblings = [sibling for cause in visit.causes for sibling in cause.effects]
    channels = {sibling.arrival for sibling in siblings if sibling.table == visit.table}
    return channels | {cause.arrival for cause in visit.causes}


def _sent_apart(first: Visit, second: Visit) -> TornTransaction:
    assert first.sender and second.sender
    why = (
        f'{first.arrival} and {second.arrival} are stated to be "together", but '
        f"{first.sender.rule.name} and {second.sender.rule.name} do not send them in one tick of "
        "one node: let both rules begin with the same collection"
    )
    return TornTransaction(second.sender.rule, why, is_stated=True)


def _relayed_parts(
    transactions: TransactionAnalysis, group: Transaction
) -> Iterator[TornTransaction]:
    """Yield the parts that their receiver only passes on, to a node that may refuse them."""

    def forwarded_visits(visit: Visit) -> list[Visit]:
        if transactions.acts_on_message(visit):
            return []
        return [onward for onward in visit.effects if not onward.is_reply]

    for part in group.parts:
        for onward in reachable_from(forwarded_visits(part), forwarded_visits):
            if onward.sender and transactions.may_refuse(onward):
                why = (
                    f"{part.role} only passes {part.arrival} on, and {onward.role} may refuse "
                    f"{onward.arrival} after the transaction has committed: let "
                    f"{group.cause.role} send {onward.arrival} directly"
                )
                yield TornTransaction(onward.sender.rule, why, group.is_stated)


def _hidden_refusals(
    transactions: TransactionAnalysis, group: Transaction
) -> Iterator[TornTransaction]:
    """Yield the rules that earn a yes for a refused part, by another row of the same table.

    A line with "decides" names tables, so it cannot tell these two rows apart.
    """
    for part in group.parts:
        effects, _ = transactions.effects(part)
        writes = [
            write for write in part.writes() if transactions.votes.decides(part.role, write.table)
        ]
        for guarded, other in permutations(writes, 2):
            rule = other.unit.rule
            if _has_a_fixed_key_beside(other, guarded) and effects.may_hold_without(
                rule, guarded.unit.rule
            ):
                why = (
                    f"{rule.name} changes {other.table} also if {guarded.unit.rule.name} does not "
                    f"apply, so {part.role} never refuses {part.arrival}: give the row of "
                    f"{rule.name} a table of its own"
                )
                yield TornTransaction(rule, why, group.is_stated)


def _has_a_fixed_key_beside(write: TableAccess, other: TableAccess) -> bool:
    """Return whether a write has a constant in a key column, unlike another one to its table."""
    return write.table == other.table and any(
        term.kind == "constant" and term != other.known_key_columns.get(place)
        for place, term in write.columns
    )
