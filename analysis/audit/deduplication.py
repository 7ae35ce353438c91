"""Guarantee 4: what all copies send takes effect once."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence, Set

from bloomish.analysis.audit.effects import Rules
from bloomish.analysis.audit.mechanisms import COMMIT, LOG, Mechanisms
from bloomish.analysis.audit.messages import Message, writers_of
from bloomish.analysis.audit.needs import Need
from bloomish.analysis.audit.once import changed_by_a_copy
from bloomish.analysis.audit.terms import Term
from bloomish.analysis.audit.writes import increments, is_idempotent


def needs(mechanisms: Mechanisms, messages: Sequence[Message]) -> Iterator[Need]:
    """Yield a need for each row that several copies send for one cause, if a second copy shows."""
    rules = mechanisms.rules
    for message in messages:
        cause = message.cause
        if not cause or rules.roles[cause.role].size == 1:
            continue
        is_counted = cause.arrival.kind == "periodic" and increments(rules, message.arrival)
        if message.is_repeated and not is_counted:
            continue
        deciders = [row for row in _deciders(message, messages) if _is_at_copies(mechanisms, row)]
        if not deciders:
            continue
        changed = changed_by_a_copy(rules, message)
        if any(mechanisms.order_of(decider.arrival) == LOG for decider in deciders):
            changed = changed or _shown_by(mechanisms, message)
        if changed:
            yield Need(
                "copies",
                f"each node of {cause.role} sends {message.name}, but it must reach {changed} once",
                message.span,
                "give each row an id, and ignore the ids that are known",
                _mechanism_for(mechanisms, message),
            )


def _deciders(message: Message, messages: Sequence[Message]) -> list[Message]:
    """Return the cause of a message.  For an outbox table, add the messages that fill it."""
    assert message.cause and message.send
    if message.cause.arrival.kind in ("input", "channel"):
        return [message.cause]
    return [message.cause, *writers_of(messages, message.send.reads)]


def _is_at_copies(mechanisms: Mechanisms, message: Message) -> bool:
    """Return whether several nodes that should act as one take a row."""
    arrival = message.arrival
    tables = arrival.written | arrival.read
    has_copies = any(mechanisms.line_about(table, "copies") for table in tables)
    is_for_all = arrival.kind == "periodic" or (arrival.kind == "channel" and not message.cause)
    return (has_copies or mechanisms.order_of(arrival) == LOG) and (message.is_spread or is_for_all)


def _shown_by(mechanisms: Mechanisms, message: Message) -> str:
    """Return an output that would show each copy of a row, or ""."""
    if message.signatures or (mechanisms.plan.is_explored and message.is_reply):
        return ""
    return next((show.head for later in message.consequences() for show in later.arrival.shows), "")


def _mechanism_for(mechanisms: Mechanisms, message: Message) -> str:
    assert message.cause
    is_stamped = mechanisms.has_module(message.cause.role, "sieve:StampingForEach")
    is_part = mechanisms.order_of(message.arrival) == COMMIT
    if mechanisms.is_deduplicated(message) or (is_stamped and is_part):
        return "output deduplication"
    return "the sender's address" if _are_senders_told_apart(mechanisms.rules, message) else ""


def _are_senders_told_apart(rules: Rules, message: Message) -> bool:
    """Return whether each write that a second row could change depends on who has signed it."""
    signatures = {message.row[place] for place in message.signatures}
    writes = [(later, write) for later in message.consequences() for write in later.arrival.writes]
    signed = {write.head for later, write in writes if _contains(later, write.row, signatures)}
    for later, write in writes:
        tested = [term for test in write.tests for term in test.terms]
        is_aware = _contains(later, (*rules.key_of(write), *tested), signatures)
        if not (is_aware or write.reads & signed or is_idempotent(rules, later.arrival, write)):
            return False
    return bool(signatures)


def _contains(message: Message, terms: Iterable[Term], values: Set[Term]) -> bool:
    return any(part in values for term in terms for part in message.value_of(term).parts())
