"""A queue or a log takes each message whole, and finishes it before it takes the next."""

from collections.abc import Iterator, Sequence

from bloomish.analysis.audit.mechanisms import LOG, QUEUE, Mechanisms
from bloomish.analysis.audit.message_trees import Message
from bloomish.analysis.audit.required_guarantees import Need
from bloomish.analysis.audit.row_effects import Arrival
from bloomish.analysis.audit.symbolic_terms import SEVERAL


def needs(mechanisms: Mechanisms, messages: Sequence[Message]) -> Iterator[Need]:
    """Yield a need for each command that takes several ticks, or has several rows."""
    for arrival in dict.fromkeys(message.arrival for message in messages):
        yield from _settling_needs(mechanisms, arrival)
    for message in messages:
        if message.send and not mechanisms.is_repeated(message):
            yield from _atomic_message_needs(mechanisms, message)
        if mechanisms.is_signed_by_a_replica(message):
            yield from _shared_fifo_needs(mechanisms, message, messages)


def _settling_needs(mechanisms: Mechanisms, arrival: Arrival) -> Iterator[Need]:
    """Yield the need that a queue or a log waits for a row that takes several ticks."""
    if mechanisms.order_of(arrival) not in (QUEUE, LOG):
        return
    rules = mechanisms.rules
    ordered = [other for other in rules.arrivals if mechanisms.order_of(other)]
    used = {table for other in ordered for table in other.read}
    late = [write for write in rules.standing_writes_after(arrival) if write.rule.op != "<="]
    late += (write for write in arrival.writes if any(rule.op == "<+" for rule in write.rules[:-1]))
    program = mechanisms.programs[arrival.role]
    waits = any(rule.origin and rule.head.endswith(".changing") for rule in program.rules)
    for write in late:
        if write.head in used:
            yield Need(
                "one at a time",
                f"the next message must wait until {arrival.name} has changed {write.head}",
                write.rule.span,
                f"let a rule that reads {arrival.name} make that change",
                "a wait until no table changes" if waits else "",
            )


def _atomic_message_needs(mechanisms: Mechanisms, message: Message) -> Iterator[Need]:
    """Yield the needs that a command has all FIFO rows of one cause, and none of another cause."""
    cause, send = message.cause, message.send
    assert cause and send
    declared = mechanisms.rules.declared
    if not declared[message.name].fifo or mechanisms.order_of(message.arrival) not in (QUEUE, LOG):
        return
    is_packed = mechanisms.has_module(message.role, "whole:Unpacker")
    address, *values = send.row
    varying = {part for value in values for part in value.parts() if part.kind in SEVERAL}
    has_more_rows = bool(varying - {*address.parts()}) or any(
        other.role == message.role and declared[other.name].fifo
        for other in message.siblings
        if other.address == message.address
        if (other.name, other.row) != (message.name, message.row)
    )
    if has_more_rows:
        yield Need(
            "one at a time",
            f"the rows of {message.name} that one row causes must take effect in one tick",
            message.span,
            "send them as one row, with a tuple",
            "an atomic message" if is_packed or mechanisms.is_deduplicated(message) else "",
        )
    has_copies = any(mechanisms.line_about(table, "copies") for table in message.arrival.written)
    if has_more_rows and has_copies and message.address.kind not in ("all", "constant"):
        yield Need(
            "copies",
            f"a failing row of {message.name} must cost all copies the same rows of its message",
            message.span,
            "send each row to all copies, or on a channel without `fifo=True`",
        )
    is_merged = is_packed and mechanisms.has_module(cause.role, "whole:Packer")
    if is_merged and cause.arrival.kind in ("channel", "input"):
        yield Need(
            "one at a time",
            f"two rows of {cause.name} in one tick must not become one command of {message.role}",
            message.span,
            "send all that one row causes as one row, on one channel",
            "" if mechanisms.shares_ticks(cause.role) else mechanisms.order_of(cause.arrival),
        )


def _shared_fifo_needs(
    mechanisms: Mechanisms, signed: Message, messages: Sequence[Message]
) -> Iterator[Need]:
    """Yield an open need if output deduplication takes only one of two FIFO channels to a role."""
    assert signed.cause
    declared = mechanisms.rules.declared
    if not declared[signed.name].fifo or mechanisms.is_deduplicated(signed):
        return
    for other in messages:
        if not other.cause or (other.cause.role, other.role) != (signed.cause.role, signed.role):
            continue
        if declared[other.name].fifo and mechanisms.is_deduplicated(other):
            yield Need(
                "order",
                f"{signed.name} and {other.name} are FIFO channels, so they must share one order",
                signed.span,
                f"leave out `here`, or declare {signed.name} without `fifo=True`",
            )
