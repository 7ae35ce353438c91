"""Guarantee 4: what all copies send takes effect once."""

from collections.abc import Iterable, Iterator, Sequence, Set
from dataclasses import replace

from bloomish.analysis.audit.mechanisms import COMMIT, LOG, Mechanisms
from bloomish.analysis.audit.message_trees import Message, counting_writes_behind, writers_of
from bloomish.analysis.audit.required_guarantees import Need
from bloomish.analysis.audit.row_effects import Effect, Rules
from bloomish.analysis.audit.symbolic_terms import SEVERAL, WILDCARD, Term, Test
from bloomish.analysis.audit.write_commutativity import (
    adds_a_value,
    changed_values,
    ignores_known_rows,
    is_idempotent,
)


def needs(mechanisms: Mechanisms, messages: Sequence[Message]) -> Iterator[Need]:
    """Yield a need for each row that several copies send for one cause, if a second copy shows."""
    rules = mechanisms.rules
    for message in messages:
        cause = message.cause
        if not cause or rules.roles[cause.role].size == 1:
            continue
        if mechanisms.is_repeated(message) and not _is_each_repetition_taken(rules, message):
            continue
        deciders = [row for row in _deciders(message, messages) if _is_at_copies(mechanisms, row)]
        if not (deciders or _has_a_twin(mechanisms, message)):
            continue
        changed = _changed_by_a_copy(rules, message) or _changed_by_each_signer(rules, message)
        if any(mechanisms.order_of(decider.arrival) == LOG for decider in deciders):
            changed = changed or _shown_by(mechanisms, message)
        if changed:
            fix = "give each row an id, and ignore the ids that are known"
            if cause.arrival.kind == "standing":
                fix = "send the row when a message changes the table, or ignore old versions"
            elif message.role == cause.role and message.address.kind != "all":
                fix += ". Or send no reply: let the node that asked take it itself, by `here`"
            yield Need(
                "copies",
                f"each node of {cause.role} sends {message.name}, but it must reach {changed} once",
                message.span,
                f"leave out `here`, or {fix}" if message.signatures else fix,
                _mechanism_for(mechanisms, message),
            )


def _is_each_repetition_taken(rules: Rules, message: Message) -> bool:
    """Return whether a timer's row is counted, or a standing rule's row overwrites a newer one."""
    assert message.cause and message.send
    if message.cause.arrival.kind == "periodic":
        return bool(counting_writes_behind(rules, message.arrival, message.cause.roles))
    is_blind = any(write.rule.op == "<+-" and not write.reads for write in message.arrival.writes)
    is_standing = message.cause.arrival.kind == "standing"
    return is_standing and is_blind and any(map(rules.loses_rows, message.send.reads))


def _has_a_twin(mechanisms: Mechanisms, message: Message) -> bool:
    """Return whether another copy may take the same cause, as the links of a chain do."""
    cause = message.cause
    assert cause and message.send
    events = mechanisms.rules.events
    if any(test.has("here") for test in message.send.tests if test.collection not in events):
        return False  # the rule chooses its sender
    return any(mechanisms.line_about(table, "copies") for table in cause.arrival.written) and any(
        other.row[1:] == cause.row[1:]
        if other.arrival is cause.arrival
        else any((sent.name, sent.row) == (message.name, message.row) for sent in other.onward)
        for other in message.path[0].consequences()
        if other.role == cause.role and other.address != cause.address
        if not other.excludes(message) and message not in other.path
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
    if arrival.kind == "periodic" and not tables:  # the timer belongs to the role as a whole
        has_copies = any(line.role == arrival.role for line in mechanisms.lines("copies"))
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
        # A table of the senders lets a node count them, or wait for a quorum.  But each sender
        # passes a test that it is new, so its values would be taken again.
        is_quorum = any(
            test.collection in rules.downstream(signed) - rules.events
            for test in write.tests
            if not _contains(later, test.terms, signatures)
        )
        has_values = any(value.kind == "column" for value in changed_values(rules, write).values())
        counts_senders = write.reads & signed and (is_quorum or not has_values)
        counts_senders = counts_senders and not adds_a_value(write)
        if not (is_aware or counts_senders or _ignores_copies(rules, later, write, signatures)):
            return False
    return bool(signatures)


def _changed_by_each_signer(rules: Rules, message: Message) -> str:
    """Return a table that the row of a second signer may change again, or ""."""
    signatures = {message.row[place] for place in message.signatures}
    writes = message.arrival.writes
    repeated = (write for write in writes if not _ignores_copies(rules, message, write, signatures))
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


def _changed_by_a_copy(rules: Rules, message: Message) -> str:
    """Return a table that a late second copy of a message may change, or ""."""
    arrival = message.arrival
    tables = [write.head for write in arrival.writes if not is_idempotent(rules, arrival, write)]
    for onward in message.onward:
        if onward.send and not ignores_known_rows(rules, arrival, onward.send):
            tables.append(_changed_by_a_copy(rules, onward))
            if onward.send.has_clock():  # the second copy has another time or number
                tables += sorted(onward.arrival.written)
    return next(filter(None, tables), "")
