"""Guarantee 1: a message takes effect once."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from bloomish.analysis.audit.mechanisms import HARMLESS, LOG, Delivery, Mechanisms
from bloomish.analysis.audit.message_trees import Message
from bloomish.analysis.audit.required_guarantees import Need
from bloomish.analysis.audit.row_effects import Effect, Rules
from bloomish.analysis.audit.write_commutativity import ignores_known_rows, is_idempotent


def needs(mechanisms: Mechanisms, messages: Sequence[Message]) -> Iterator[Need]:
    """Yield a need for each message whose loss or repetition would show."""
    for message in messages:
        if not message.cause or message.is_repeated:
            continue
        cure = f"declare {message.name} with `durable=True`"
        retries = retries_of(message, messages)
        if missed_by := _who_misses(mechanisms, message):
            met_by = mechanisms.delivery(message, _level_against_loss(message))
            if mechanisms.waits_in_memory(message.arrival) or mechanisms.is_held_back(message):
                met_by = ""
            met_by = met_by or (f"the repeated rows of {retries[0].name}" if retries else "")
            what = f"no row of {message.name} may be lost, because {missed_by} would miss it"
            yield Need("once", what, message.span, cure, met_by, message.remedy("once"))
        if any(retry.arrival is message.arrival for retry in retries):
            continue  # the rules repeat this row themselves
        if table := changed_by_a_copy(mechanisms.rules, message):
            met_by = mechanisms.delivery(message, Delivery.AT_MOST_ONCE)
            met_by = met_by or mechanisms.proof_for([table], *HARMLESS)
            what = f"no row of {message.name} may arrive twice, because it would change {table}"
            yield Need("once", what, message.span, cure, met_by, message.remedy("once"))


def changed_by_a_copy(rules: Rules, message: Message) -> str:
    """Return a table that a late second copy of a message may change, or ""."""
    arrival = message.arrival
    tables = [write.head for write in arrival.writes if not is_idempotent(rules, arrival, write)]
    for onward in message.onward:
        if onward.send and not ignores_known_rows(rules, arrival, onward.send):
            tables.append(changed_by_a_copy(rules, onward))
            if onward.send.has_clock():  # the second copy has another time or number
                tables += sorted(onward.arrival.written)
    return next(filter(None, tables), "")


def retries_of(message: Message, messages: Sequence[Message]) -> list[Message]:
    """Return the messages that bring each such row again, from a table that holds them all."""
    stored = {
        write.head
        for hop in message.path[1:]
        if hop.cause and hop.send
        for write in hop.cause.arrival.writes
        if all(test in hop.send.tests or test.collection == write.head for test in write.tests)
    }
    return [
        other
        for other in messages
        if other.is_repeated and other.send and _tables_behind(message) <= _tables_behind(other)
        if any(hop.send and sends_all_rows(hop.send, stored) for hop in other.path)
    ]


def sends_all_rows(send: Effect, tables: set[str]) -> bool:
    """Return whether a rule sends each row of one of some tables, until it is acknowledged."""
    read = send.reads & tables
    is_selective = any(
        test.has("any") and not (test.collection or test.has("clock")) for test in send.tests
    )
    return bool(read) and not is_selective and read.isdisjoint(send.negates)


def _tables_behind(message: Message) -> set[str]:
    return {table for later in message.consequences() for table in later.arrival.written}


def is_signed_by_a_replica(mechanisms: Mechanisms, message: Message) -> bool:
    """Return whether a row has the address with which one of several replicas has signed it."""
    return any(
        hop.row[place] in message.row[1:]
        for hop in message.path
        if hop.cause and mechanisms.order_of(hop.cause.arrival) == LOG
        if mechanisms.rules.roles[hop.cause.role].size > 1
        for place in hop.signatures
    )


def _who_misses(mechanisms: Mechanisms, message: Message) -> str:
    """Return a table for which a lost message is no documented exception, or ""."""
    if is_signed_by_a_replica(mechanisms, message):
        return ""
    rules = mechanisms.rules
    for last in message.consequences():
        is_ordered = any(mechanisms.order_of(hop.arrival) for hop in last.path)
        derived = [write.head for write in rules.standing_writes_after(last.arrival)]
        for table in [*sorted(last.arrival.written), *derived]:
            if is_ordered or rules.declared[table].durable:
                return table
    return ""


def _level_against_loss(message: Message) -> Delivery:
    """Return the level that a message needs.  A client may keep its commands in memory."""
    assert message.cause
    is_from_a_client = message.cause.arrival.kind == "input"
    return Delivery.AT_MOST_ONCE if is_from_a_client else Delivery.ONCE
