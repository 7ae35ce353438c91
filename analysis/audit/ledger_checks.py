"""Each channel, arrival and vote is in the ledger, and the coordinated program has what it says."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from bloomish import ir
from bloomish.analysis.audit.drop_conditions import condition_of
from bloomish.analysis.audit.mechanisms import COMMIT, LOG, QUEUE, Delivery, Mechanisms
from bloomish.analysis.audit.message_trees import Message
from bloomish.analysis.audit.required_guarantees import Guarantee, Need
from bloomish.analysis.coordination.plan import ledger

ORDERS = {ledger.QUEUE: QUEUE, ledger.LOG: LOG, ledger.COMMIT: COMMIT}
LOSING = (ledger.PLAIN, ledger.LOSSY, ledger.IN_MEMORY, ledger.ONCE_IN_MEMORY)
PLANNER_FAULT = "report this as a fault of the planner, and test with `bloomish sim`"


def needs(mechanisms: Mechanisms, messages: Sequence[Message]) -> Iterator[Need]:
    """Yield the needs of each subject that the ledger must list."""
    rules = mechanisms.rules
    subjects: dict[tuple[ledger.Topic, str, str], list[Message]] = defaultdict(list)
    for message in messages:
        if message.arrival.kind == "standing":
            continue
        subjects["arrival", message.name, message.role].append(message)
        if message.arrival.kind == "channel" and rules.producers[message.name]:
            subjects["channel", message.name, ""].append(message)
        is_part = message.cause and mechanisms.line_about(message.name, "together")
        if is_part and mechanisms.order_of(message.arrival) == COMMIT:
            subjects["vote", message.name, message.role].append(message)
    for (topic, name, role), rows in subjects.items():
        entries = mechanisms.entries(topic, name, role)
        span = rows[0].span if topic == "channel" else rows[0].arrival.effects[0].rule.span
        subject = f"{name} at {role}" if role and rows[0].arrival.kind == "channel" else name
        if not entries:
            yield _need_of_entry(topic, subject, span)
        elif topic != "vote":
            yield from _subject_needs(mechanisms, subject, entries, rows, span)
    yield from _table_needs(mechanisms)


def _table_needs(mechanisms: Mechanisms) -> Iterator[Need]:
    """Yield an open need for each table that a row writes, and that a restart would empty."""
    rules = mechanisms.rules
    arrivals = (arrival for arrival in rules.arrivals if arrival.kind != "standing")
    for name in sorted({table for arrival in arrivals for table in arrival.written}):
        if rules.kind(name) != "table" or mechanisms.line_about(name, "forgets"):
            continue
        users = (*rules.producers[name], *rules.readers[name])
        if any(rules.roles[role].program.guards for role, _ in users):
            continue  # a protocol may answer for it
        if not all(table.durable for table in mechanisms.declarations_of(name)):
            what = f"{name} must keep its rows through a restart"
            yield Need("once", what, rules.declared[name].span, PLANNER_FAULT)


def _need_of_entry(topic: ledger.Topic, subject: str, span: ir.Span) -> Need:
    if topic == "channel":
        what = f"rows of {subject} must arrive once and in order, or the ledger must say why not"
        return Need("once", what, span, f"declare {subject} with `fifo=True`")
    if topic == "vote":
        what = f"the ledger must say what decides the vote on {subject}"
        return Need("transaction", what, span, PLANNER_FAULT)
    what = f"the rows of {subject} must take turns, or the ledger must say why not"
    fix = "only store these rows in a table, and let the other rules read that table"
    return Need("one at a time", what, span, fix)


def _subject_needs(
    mechanisms: Mechanisms,
    subject: str,
    entries: Sequence[ledger.LedgerEntry],
    rows: Sequence[Message],
    span: ir.Span,
) -> Iterator[Need]:
    """Yield that each listed mechanism is there, that each row has one, and why it is enough."""
    topic = entries[0].topic
    is_sent = topic == "channel"
    guarantee: Guarantee = "once" if is_sent else "one at a time"
    covered = {
        entry.mechanism: [row for row in rows if _has_mechanism(mechanisms, entry, entries, row)]
        for entry in entries
    }
    is_complete = all(any(row in some for some in covered.values()) for row in rows)
    for mechanism, some in covered.items():
        yield Need(
            "order" if mechanism == ledger.FIFO else guarantee,
            f'the {topic} {subject} must have what the ledger says: "{mechanism}"',
            span,
            PLANNER_FAULT,
            "the coordinated program" if some and is_complete else "",
        )
    grounds = [entry for entry in entries if entry.basis != "full"]
    may_lose = is_sent and any(_may_lose(mechanisms, entries, row) for row in rows)
    if may_lose:  # a ground for another order, or for a bound, is no ground for any other loss
        grounds = [
            one
            for one in grounds
            if one.rule != "any order" and not (one.assumes("unordered") or one.assumes("bounded"))
        ]
    if not grounds and (may_lose or ledger.DURABLE in covered or ledger.NO_QUEUE in covered):
        yield _need_of_entry(topic, subject, span)
    for entry in entries:
        if condition := condition_of(mechanisms, entry, covered[entry.mechanism] or rows):
            name, text, holds = condition
            what = f"the ledger names {name} for {subject}, so {text}"
            yield Need(guarantee, what, span, PLANNER_FAULT, "the rules" if holds else "")


def _may_lose(mechanisms: Mechanisms, entries: Sequence[ledger.LedgerEntry], row: Message) -> bool:
    """Return whether a channel, the memory of a queue or of an outbox, or a hold may lose a row."""
    if any(entry.mechanism in LOSING for entry in entries):
        return True
    if not row.cause:
        return False
    is_submitted = mechanisms.is_submitted(row) and mechanisms.delivery(row, Delivery.AT_MOST_ONCE)
    is_unkept = bool(is_submitted) and not mechanisms.delivery(row, Delivery.ONCE)
    return is_unkept or mechanisms.waits_in_memory(row.arrival) or mechanisms.is_held_back(row)


def _has_mechanism(
    mechanisms: Mechanisms,
    entry: ledger.LedgerEntry,
    entries: Sequence[ledger.LedgerEntry],
    row: Message,
) -> bool:
    """Return whether the coordinated program gives a row the mechanism of one of its entries."""
    mechanism = entry.mechanism
    if mechanism in (ledger.PLAIN, ledger.NO_QUEUE):
        return True
    if mechanism in ORDERS:
        order = mechanisms.order_of(row.arrival)
        if mechanism == ledger.LOG and mechanisms.rules.roles[row.role].size == 1:
            return order in (LOG, QUEUE)  # the log of one node needs no consensus
        return order == ORDERS[mechanism]
    if mechanism == ledger.WAIT:
        return mechanisms.has_wait(row.arrival)
    if mechanism == ledger.DEDUPLICATED:
        return not row.cause or mechanisms.is_deduplicated(row)
    may_be_bounded = any(other.assumes("bounded") for other in entries)
    channels = mechanisms.declarations_of(row.name)
    if row.cause and not mechanisms.channel_of(row):  # an outbox or a packer carries the row
        levels = {ledger.FIFO: Delivery.FIFO, ledger.DURABLE: Delivery.ONCE}
        return bool(mechanisms.delivery(row, levels.get(mechanism, Delivery.AT_MOST_ONCE)))
    return all(mechanism in _mechanisms_of(channel, may_be_bounded) for channel in channels)


def _mechanisms_of(channel: ir.Collection, may_be_bounded: bool) -> tuple[str, ...]:
    """Return the words of the ledger that are true of a declaration."""
    if channel.loss == "lossy":
        return (ledger.LOSSY,)
    if channel.loss and not may_be_bounded:
        return ()
    if channel.fifo and channel.for_reads:
        return (ledger.IN_MEMORY, ledger.FIFO) if channel.loss else (ledger.IN_MEMORY,)
    if channel.for_reads:
        return (ledger.ONCE_IN_MEMORY,)
    if channel.fifo:
        return (ledger.FIFO, ledger.DURABLE)
    return (ledger.DURABLE,) if channel.durable else ()
