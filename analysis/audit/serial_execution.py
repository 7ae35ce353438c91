"""Guarantee 2: messages take effect one at a time.

Rows that share a tick see each other's `<=`, but no other write.  That equals some serial order,
unless the rows form a cycle in which each must come before the next.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import permutations, product

import networkx as nx

from bloomish import ir
from bloomish.analysis.audit.mechanisms import COMMIT, HARMLESS, LOG, QUEUE, TIME_ORDER, Mechanisms
from bloomish.analysis.audit.message_trees import Message
from bloomish.analysis.audit.required_guarantees import Need, Remedy
from bloomish.analysis.audit.row_effects import Arrival, Effect, Rules, has_aggregate
from bloomish.analysis.audit.symbolic_terms import SEVERAL, Term
from bloomish.analysis.audit.write_commutativity import (
    do_conflict,
    is_merge,
    stored_cells,
    tables_of_cells,
    writes_of_a_second_row,
)

PHASES = {"<=": 0, "<-": 1, "<+": 2, "<+-": 2}
"""The order in which the writes of one tick take effect."""


def needs(mechanisms: Mechanisms, messages: Sequence[Message]) -> Iterator[Need]:
    """Yield a need for each arrival on such a cycle, and for each message of several rows."""
    arrivals = dict.fromkeys(message.arrival for message in messages)
    graph = nx.DiGraph()
    for first, second in product(arrivals, repeat=2):
        if first.role == second.role and "standing" not in (first.kind, second.kind):
            if tables := _tables_between(mechanisms.rules, first, second):
                graph.add_edge(first, second, tables=tables)
    for component in nx.strongly_connected_components(graph):
        edges = graph.subgraph(component).edges(data="tables")
        if tables := {table for _, _, between in edges for table in between}:
            cycle = [arrival for arrival in arrivals if arrival in component]
            yield from _cycle_needs(mechanisms, cycle, tables)
    for arrival in arrivals:
        yield from _settling_needs(mechanisms, arrival)
    for message in messages:
        if message.send and not message.is_repeated:
            yield from _equal_row_needs(mechanisms, message, messages)
            yield from _atomic_message_needs(mechanisms, message)
        if message.cause and message.cause.arrival.kind == "standing":
            yield from _history_needs(mechanisms, message)


def _tables_between(rules: Rules, first: Arrival, second: Arrival) -> set[str]:
    """Return the tables by which a row of `first` comes before one of `second` in the same tick."""
    if first is second and first.kind == "periodic":
        return set()  # a timer has one row in a tick
    unseen = {write.head for write in second.writes if write.rule.op != "<="} & first.read
    seen = {write.head for write in first.writes if write.rule.op == "<="} & second.read
    # Two messages may have an order already, which one tick would lose.
    are_messages = first.kind == second.kind == "channel"
    overwritten = {
        one.head
        for one, other in product(first.writes, second.writes)
        if one.head == other.head and do_conflict(rules, one, other)
        if are_messages or PHASES[one.rule.op] <= PHASES[other.rule.op]
    }
    # A standing rule that updates a row once for two new rows loses an update.
    updated = _updated_later(rules, first) & _updated_later(rules, second)
    return unseen | seen | overwritten | updated


def _updated_later(rules: Rules, arrival: Arrival) -> set[str]:
    writes = rules.standing_writes_after(arrival)
    return {write.head for write in writes if write.rule.op == "<+-" and write.head in write.reads}


def _cycle_needs(
    mechanisms: Mechanisms, cycle: Sequence[Arrival], tables: set[str]
) -> Iterator[Need]:
    table = min(tables)
    effects = [effect for arrival in cycle for effect in arrival.effects]
    affected = {effect.head for effect in effects if effect.reads & tables} | tables
    # A client's operation on a CRDT may act on all that its node has seen.
    is_read_by_a_message = any(arrival.read for arrival in cycle if arrival.kind == "channel")
    # Two rows of one tick may each miss the other's write, although no result is wrong.
    may_miss = any(
        effect.rule.op == "<+" and effect.head not in effect.reads
        for effect in effects
        if effect.head in tables
    )
    words = [] if is_read_by_a_message else ["convergent"]
    if not may_miss:
        words.append("snapshot")
    proof = mechanisms.proof_for(affected, *words)
    orders = {mechanisms.order_of(arrival) for arrival in cycle} - {""}
    for arrival in cycle:
        touching = (
            effect for effect in arrival.effects if effect.head in tables or effect.reads & tables
        )
        effect = next(touching, arrival.effects[0])
        yield Need(
            "one at a time",
            f"a row of {arrival.name} must not share a tick with another row that uses {table}",
            effect.rule.span,
            f"only store the rows of {arrival.name} in a table, and let the other rules read that "
            "table",
            (mechanisms.order_of(arrival) if len(orders) == 1 else "") or proof,
            _queue_before(arrival, effect),
        )


def _queue_before(arrival: Arrival, effect: Effect) -> Remedy:
    return Remedy("queue", arrival.role, effect.rules[0].name)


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


def _history_needs(mechanisms: Mechanisms, message: Message) -> Iterator[Need]:
    """Yield the needs of a receiver that keeps each value of a total.  A shared tick skips one."""
    cause, send = message.cause, message.send
    assert cause and send
    rules = mechanisms.rules
    read = tables_of_cells(stored_cells(send.row))
    deriving = [send.rule, *(rule for _, rule in rules.view_rules(read))]
    is_total = any(map(has_aggregate, deriving)) or any(map(rules.has_lattice, read))
    waits = any(mechanisms.wait_of(cause.role, rule) for rule in deriving)
    if waits or not (is_total and rules.declared[message.name].durable):
        return
    for write, arrival in product(message.arrival.writes, rules.writers(send.reads)):
        keeps_each_row = is_merge(write) and rules.key_of(write) == write.row
        if keeps_each_row and arrival.kind == "channel":
            yield Need(
                "one at a time",
                f"two rows of {arrival.name} must not share a tick, because {write.head} keeps "
                f"each value of {message.name}",
                message.span,
                f"let {write.head} keep only the latest value",
                mechanisms.order_of(arrival) or mechanisms.proof_for([write.head], *HARMLESS),
                _queue_before(arrival, arrival.writes[0]),
            )


def _equal_row_needs(
    mechanisms: Mechanisms, message: Message, messages: Sequence[Message]
) -> Iterator[Need]:
    """Yield a need if a node makes equal rows of different ones, and a later node counts them."""
    cause, send = message.cause, message.send
    assert cause and send
    if cause.arrival.kind not in ("channel", "input"):
        return
    if has_aggregate(send.rule) and _may_aggregate_a_tick(mechanisms, cause.arrival, send):
        return
    if any(mechanisms.order_of(later.arrival) == TIME_ORDER for later in message.consequences()):
        return  # a stream acts like one batch, in which equal rows are one
    rules = mechanisms.rules
    kept = {item for term in send.row for item in _items_of(term)}
    if mechanisms.order_of(message.arrival) == COMMIT:  # each row of the trigger has a transaction
        views = [test for test in send.tests if test.collection in rules.events]
        if not views:
            return
        kept.update(views[-1].terms)
    kept |= _determined_by(kept, send)
    first = int(cause.arrival.kind == "channel")
    columns = {Term("column", str(place)) for place in range(first, len(cause.row))}
    counts = [
        write
        for later in message.consequences()
        for write in writes_of_a_second_row(rules, later.arrival)
    ]
    if counts and columns - kept:
        yield Need(
            "one at a time",
            f"two rows of {cause.name} in one tick must not become one row of {message.name}, "
            f"because {counts[0].head} counts them",
            message.span,
            f"pass all columns of {cause.name} on in {message.name}",
            mechanisms.order_of(cause.arrival),
            _queue_before(cause.arrival, send),
        )
    if not counts or mechanisms.order_of(message.arrival) == COMMIT:
        return
    for other in messages:
        if other.cause and _may_merge(message, other):
            yield Need(
                "one at a time",
                f"rows of {cause.name} and {other.cause.name} in one tick must not become one row "
                f"of {message.name}, because {counts[0].head} counts them",
                message.span,
                f"give {message.name} a column that tells the two rules apart",
                mechanisms.order_of(cause.arrival),
                _queue_before(cause.arrival, send),
            )


def _may_aggregate_a_tick(mechanisms: Mechanisms, cause: Arrival, send: Effect) -> bool:
    """Return whether rows act together by an exception, or each adds its share to the result."""
    names = {arg.name for arg in send.rule.args if isinstance(arg, ir.Aggregate)}
    waits = bool(mechanisms.wait_of(cause.role, send.rule))
    return cause.kind == "input" or waits or names <= {"sum", "count"}


def _items_of(term: Term) -> Iterator[Term]:
    """Yield a term, and the values that can be read back from it."""
    yield term
    is_record = term.name == "field 0" and len(term.args[0].args) == 1
    if term.name == "TupleExpr" or (is_record and term.args[0].name == "TupleExpr"):
        for arg in term.args:
            yield from _items_of(arg)


def _may_merge(message: Message, other: Message) -> bool:
    """Return whether rows of two different inputs or channels may make one node send equal rows."""
    assert message.cause and message.send and other.cause and other.send
    if other.arrival is not message.arrival or other.cause.role != message.cause.role:
        return False
    if other.is_repeated or other.cause.arrival is message.cause.arrival:
        return False
    if other.path[0] is message.path[0]:
        if other in message.path or message in other.path or message.excludes(other):
            return False  # one request does not send both rows at once
    return not any(
        mine != theirs and mine.kind == theirs.kind == "constant"
        for mine, theirs in zip(message.row, other.row, strict=True)
    )


def _determined_by(kept: set[Term], send: Effect) -> set[Term]:
    """Return the terms that a rule compares for equality with a value that follows from others."""
    conditions = (test.terms[0] for test in send.tests if not (test.collection or test.negated))
    known = dict.fromkeys(kept, Term("constant"))
    return {
        term
        for condition in conditions
        if condition.name == "=="
        for term, value in permutations(condition.args)
        if not value.replace(known).has("column", *SEVERAL)
    }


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
            _queue_before(cause.arrival, send),
        )
