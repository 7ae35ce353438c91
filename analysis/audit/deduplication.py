"""Guarantee 4: what all copies send takes effect once."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence, Set
from dataclasses import replace

from bloomish.analysis.audit.exactly_once import changed_by_a_copy
from bloomish.analysis.audit.mechanisms import COMMIT, LOG, Mechanisms
from bloomish.analysis.audit.message_trees import Message, writers_of
from bloomish.analysis.audit.required_guarantees import Need
from bloomish.analysis.audit.row_effects import Effect, Rules
from bloomish.analysis.audit.symbolic_terms import SEVERAL, WILDCARD, Term, Test
from bloomish.analysis.audit.write_commutativity import adds_a_value, increments, is_idempotent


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
        changed = changed_by_a_copy(rules, message) or _total_of_all_signers(rules, message)
        if any(mechanisms.order_of(decider.arrival) == LOG for decider in deciders):
            changed = changed or _shown_by(mechanisms, message)
        if changed:
            cure = "give each row an id, and ignore the ids that are known"
            yield Need(
                "copies",
                f"each node of {cause.role} sends {message.name}, but it must reach {changed} once",
                message.span,
                f"leave out `here`, or {cure}" if message.signatures else cure,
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
        is_aware = _contains(later, rules.key_of(write), signatures) or any(
            _admits_one_sender(rules, later, test, signatures) for test in write.tests
        )
        # A table of the senders lets a node count them.  But a total would get each amount again.
        counts_senders = write.reads & signed and not adds_a_value(write)
        if not (is_aware or counts_senders or _ignores_copies(rules, later, write, signatures)):
            return False
    return bool(signatures)


def _total_of_all_signers(rules: Rules, message: Message) -> str:
    """Return a table to which each signer's row may add its amount, or ""."""
    signatures = {message.row[place] for place in message.signatures}
    sums = filter(adds_a_value, message.arrival.writes)
    repeated = (write for write in sums if not _ignores_copies(rules, message, write, signatures))
    return next((write.head for write in repeated), "")


def _ignores_copies(rules: Rules, message: Message, write: Effect, signatures: Set[Term]) -> bool:
    """Return whether a write is idempotent, also if the second row has another signature."""
    tests = tuple(test for test in write.tests if not _contains(message, test.terms, signatures))
    return is_idempotent(rules, message.arrival, replace(write, tests=tests))


def _admits_one_sender(rules: Rules, message: Message, test: Test, signatures: Set[Term]) -> bool:
    """Return whether a test compares the signature with one address."""
    if test.negated or test.collection in rules.events:
        return False
    if test.collection:
        compared = test.terms
        fixed = [compared[place] for place in rules.key_places(test.collection)]
    elif test.terms[0].name == "==":
        compared = test.terms[0].args
        fixed = [term for term in compared if message.value_of(term) not in signatures]
    else:
        return False
    is_single = not any(term == WILDCARD or term.has(*SEVERAL) for term in fixed)
    is_signed = any(message.value_of(term) in signatures for term in compared)
    return is_signed and is_single and not _contains(message, fixed, signatures)


def _contains(message: Message, terms: Iterable[Term], values: Set[Term]) -> bool:
    return any(part in values for term in terms for part in message.value_of(term).parts())
