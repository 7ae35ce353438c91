"""Which rows the replicas behind a log send, and which of them must be deduplicated."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from bloomish.analysis.coordination.facts.message_paths.effects_at_node import Visit
from bloomish.analysis.coordination.facts.message_paths.path_tracing import MessagePaths
from bloomish.analysis.coordination.facts.message_paths.symbolic_terms import RowTerm
from bloomish.analysis.dependency_graph_queries import reachable_from
from bloomish.checks.ephemeral_collections import is_volatile


@dataclass(frozen=True, slots=True)
class ReplicatedSend:
    """The rows that the replicas of one role send to another role, and that must count once."""

    sender_role: str
    receiver_role: str
    reasons: Mapping[str, str]
    """The names of the rules that send, each with the reason."""
    is_from_all_replicas: bool
    """Whether all replicas send the same rows."""
    is_to_a_log: bool
    is_reply: bool
    """Whether each of these rows returns to the node that has asked for it."""
    may_differ: bool
    """Whether some of these rows depend on soft state."""


def messages_from_replicas(message_paths: MessagePaths, role: str) -> list[Visit]:
    """Return the unsigned messages that each replica behind a log sends once to another role."""
    return [
        visit for visit, _ in _messages_sent_behind_log(message_paths, role) if visit.role != role
    ]


def messages_from_all_replicas(message_paths: MessagePaths, role: str) -> list[Visit]:
    """Return those of `messages_from_replicas` on whose channels all replicas send the same rows.

    Each replica numbers the rows that it sends.  If only some sent a row, the numbers would differ.
    """
    replica_messages = messages_from_replicas(message_paths, role)
    apart = {visit.arrival for visit in replica_messages if any(map(misses_replicas, visit.causes))}
    # All rows for one receiver share one order, and so one mechanism.
    soft = {visit.role for visit in replica_messages if depends_on_soft_state(message_paths, visit)}
    return [one for one in replica_messages if one.arrival not in apart and one.role not in soft]


def depends_on_soft_state(message_paths: MessagePaths, message: Visit) -> bool:
    """Return whether the rule of a message reads a table that stands beside its role's log."""
    return any(
        touch.unit is message.sender and touch.table in message_paths.soft_tables
        for cause in message.causes
        for touch in cause.touches
    )


def misses_replicas(command: Visit) -> bool:
    """Return whether some replicas never get a command, neither directly nor forwarded."""
    is_forwarded = any(
        effect.role == command.role and effect.is_for_all for effect in command.effects
    )
    return command.is_for_some and not is_forwarded


def messages_among_replicas(
    message_paths: MessagePaths, role: str, without_logs: MessagePaths
) -> Iterator[Visit]:
    """Yield the unsigned messages that several replicas send to their own role for one command."""
    for visit, causes in _messages_sent_behind_log(message_paths, role):
        # Replicas derive such a row from the command itself, once: see `order/forwarded_rows.py`.
        is_derived = (
            visit.is_for_all and not message_paths.system.nodes[visit.arrival].collection.durable
        )
        is_spread = any(without_logs.is_spread(role, cause.arrival) for cause in causes)
        if visit.role == role and (
            any(cause.is_for_all for cause in causes) or (is_spread and not is_derived)
        ):
            yield visit


def _messages_sent_behind_log(
    message_paths: MessagePaths, role: str
) -> Iterator[tuple[Visit, list[Visit]]]:
    """Yield each unsigned message that is sent once, with the role's commands that cause it."""
    for visit in message_paths.visits:
        causes = [
            cause for cause in visit.causes if cause.role == role and message_paths.is_logged(cause)
        ]
        if causes and not (visit.is_signed or visit.is_repeated or visit.table):
            yield visit, causes


def dedup_reasons_by_channel(
    message_paths: MessagePaths, replica_messages: Sequence[Visit]
) -> dict[str, str]:
    """Return the channels of these visits whose rows must arrive once, each with the reason."""
    found: dict[str, str] = {}
    for visit in replica_messages:
        if why := why_duplicates_harm(message_paths, visit):
            found.setdefault(visit.arrival, why)
    written = {
        access.table
        for visit in replica_messages
        if visit.arrival in found
        for access in visit.writes()
    }
    for visit in replica_messages:
        for touch in message_paths.conflicting_accesses(visit):
            if touch.table in written:
                found.setdefault(
                    visit.arrival, f"it must not overtake other rows for {touch.table}"
                )
    return found


def dedup_reasons_by_rule(
    message_paths: MessagePaths, replica_messages: Sequence[Visit]
) -> dict[str, str]:
    """Return the same reasons, by the names of the rules that send."""
    found = dedup_reasons_by_channel(message_paths, replica_messages)
    return {
        visit.sender.rule.name: found[visit.arrival]
        for visit in replica_messages
        if visit.sender and visit.arrival in found
    }


def why_duplicates_harm(message_paths: MessagePaths, first: Visit) -> str:
    """Return what goes wrong if a row arrives twice, or late; or "" if nothing does.

    A copy does no harm only if it adds the same rows again, to tables that nothing else changes.
    """
    if depends_on_soft_state(message_paths, first):
        return "it depends on soft state, so each replica may send other rows"
    for visit in _visit_and_consequences(first):
        if why := _why_it_writes_again(message_paths, visit):
            return why
        if visit.shown:
            return f"{min(visit.shown)} shows each row that arrives"
    return ""


def is_only_shown(message_paths: MessagePaths, message: Visit) -> bool:
    """Return whether the copies of a row change no table."""
    return not any(
        _why_it_writes_again(message_paths, visit) for visit in _visit_and_consequences(message)
    )


def _visit_and_consequences(first: Visit) -> list[Visit]:
    """Return a visit, and those of the rows that are sent once because of it."""
    return reachable_from(
        [first], lambda visit: [sent for sent in visit.effects if not sent.is_repeated]
    )


def _why_it_writes_again(message_paths: MessagePaths, visit: Visit) -> str:
    """Return how a late copy of a row may change a table, or send another row; or ""."""
    for touch in message_paths.conflicting_accesses(visit):
        if touch.writes:
            return f"{touch.unit.rule.name} writes {touch.table} in the order of arrival"
    for rule_node in message_paths.system.units:
        if (
            rule_node.role == visit.role
            and rule_node.rule.name in visit.rules
            and is_volatile(rule_node.rule)
        ):
            if any(
                body_atom.node in message_paths.known.events for body_atom in rule_node.positives
            ):
                return f"{rule_node.rule.name} reads the clock or chance for each row that arrives"
    for touch in visit.touches:
        is_changed = any(other.writes for _, other in message_paths.touches[touch.table])
        is_event = any(
            body_atom.node in message_paths.known.events for body_atom in touch.unit.positives
        )
        if is_changed and is_event and not touch.writes:
            return f"{touch.unit.rule.name} reads {touch.table} for each row that arrives"
    return ""


def reply_channels(replica_messages: Sequence[Visit]) -> set[str]:
    """Return the channels of these visits whose rows all return to the node that has asked."""
    unasked = {visit.arrival for visit in replica_messages if not visit.is_reply}
    return {visit.arrival for visit in replica_messages} - unasked


def may_duplicate_change_table(message_paths: MessagePaths, visit: Visit) -> bool:
    """Return whether a late copy of a row may change a table, although its first copy has come.

    That needs a write which overwrites, or which adds a row that may have been deleted since.
    """
    added = (touch.table for touch in visit.writes() if touch.how != "delete")
    is_deleted = any(
        access.how == "delete" for table in added for _, access in message_paths.touches[table]
    )
    return is_deleted or any(access.how == "replace" for access in visit.touches)


def has_the_same_senders(message_paths: MessagePaths, role: str, table: str) -> bool:
    """Return whether the key of a table decides which nodes of a role send the writes to it.

    `message_paths` must know of no log at that role, or else all its nodes would count as one.
    """
    senders: dict[object, set[RowTerm]] = defaultdict(set)
    for visit, touch in message_paths.touches[table]:
        for cause in visit.causes:
            if cause.role == role and touch.writes:
                senders[cause.arrival, visit.arrival].add(
                    cause.at.as_function_of_key(touch.known_key_columns)
                )
    is_open = any(
        at.contains_kind("column", "stored", "origin")
        for sender_terms in senders.values()
        for at in sender_terms
    )
    return not is_open and len({*map(frozenset, senders.values())}) <= 1
