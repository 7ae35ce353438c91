"""The messages that one row causes in the whole cluster, as a tree for each source of rows."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence, Set
from dataclasses import dataclass, field
from functools import cached_property
from typing import Literal as OneOf

from bloomish import ir
from bloomish.analysis.audit.required_guarantees import NotUnderstood, Remedy
from bloomish.analysis.audit.row_effects import Arrival, Effect, Rules, reachable
from bloomish.analysis.audit.symbolic_terms import (
    HERE,
    SEVERAL,
    WILDCARD,
    Term,
    Test,
    exclude_each_other,
    is_lower_bound,
)
from bloomish.analysis.audit.write_commutativity import (
    adds_a_value,
    changed_values,
    counting_writes,
    stored_cells,
)

MOST_MESSAGES = 3_000


@dataclass(eq=False)
class Message:
    """A row at the nodes `address`.  Unless it comes from outside, `cause` sent it by `send`."""

    arrival: Arrival
    address: Term
    row: tuple[Term, ...]
    is_repeated: bool
    """Whether a timer or a standing rule sends the row again if it is lost."""
    cause: Message | None = None
    send: Effect | None = None
    onward: list[Message] = field(default_factory=list)

    @property
    def role(self) -> str:
        return self.arrival.role

    @property
    def name(self) -> str:
        return self.arrival.name

    @property
    def span(self) -> ir.Span:
        """The rule that sends the row, or else a rule that reads it."""
        return (self.send or self.arrival.effects[0]).rule.span

    def remedy(self, guarantee: OneOf["once", "fifo"]) -> Remedy:
        """Return the remedy that gives the row's channel a guarantee."""
        assert self.cause and self.send
        return Remedy(guarantee, self.cause.role, self.send.rule.name)

    @cached_property
    def path(self) -> tuple[Message, ...]:
        """The messages from the source of the row up to this one."""
        return (*self.cause.path, self) if self.cause else (self,)

    @property
    def roles(self) -> set[str]:
        """The roles that the row has passed, with this one."""
        return {hop.role for hop in self.path}

    def consequences(self) -> Iterator[Message]:
        """Yield this message, and all that it causes."""
        yield self
        for message in self.onward:
            yield from message.consequences()

    def value_of(self, term: Term) -> Term:
        """Return a term of one of the arrival's effects, in the columns of the first row."""
        values = {Term("column", str(place)): value for place, value in enumerate(self.row)}
        return term.replace({**values, HERE: self.address.chosen()})

    @property
    def is_reply(self) -> bool:
        """Whether the row returns to a node, or to another role, that it has passed."""
        sender = self.cause.role if self.cause else ""
        return any(
            earlier.role == self.role
            and (earlier.role != sender or earlier.address.chosen() == self.address)
            for earlier in self.path[:-2]
        )

    @property
    def signatures(self) -> list[int]:
        """The columns in which the sender names itself."""
        row = self.send.row if self.send else ()
        return [place for place, term in enumerate(row) if place and HERE in term.parts()]

    @property
    def siblings(self) -> list[Message]:
        """The other messages that the cause may send with this one."""
        if not (self.cause and self.send):
            return []
        return [
            other
            for other in self.cause.onward
            if other is not self and other.send
            if not exclude_each_other(self.send.tests, other.send.tests)
        ]

    def excludes(self, other: Message) -> bool:
        """Return whether one row from the same source causes at most one of two messages."""
        for mine, theirs in zip(self.path, other.path, strict=False):
            if mine is not theirs:
                return theirs not in mine.siblings
        return False

    @property
    def is_spread(self) -> bool:
        """Whether the row reaches several nodes of its role."""
        return self.address.has(*SEVERAL) or any(
            other.arrival is self.arrival and other.row[1:] == self.row[1:]
            for other in self.siblings
            if other.address != self.address
        )

    def address_by_key(self, key: Sequence[Term]) -> Term | None:
        """Return the address as a function of some values, or None if they do not determine it."""
        address = in_terms_of_key(self.address, key)
        return None if address.has("column", "stored", "clock", "chosen", *SEVERAL) else address


def in_terms_of_key(term: Term, key: Sequence[Term]) -> Term:
    """Return a term in which a constant stands for each value of a key."""
    places = {value: Term("constant", f"key {place}") for place, value in enumerate(key)}
    return term.replace({value: at for value, at in places.items() if value.kind != "constant"})


def writers_of(messages: Iterable[Message], tables: Set[str]) -> list[Message]:
    """Return the messages that write some tables.  A standing rule is no message."""
    return [
        message
        for message in messages
        if message.arrival.written & tables and message.arrival.kind != "standing"
    ]


def trace_messages(rules: Rules) -> list[Message]:
    """Return all messages.

    A channel that only carries what a protocol hands out counts as one from outside the cluster.
    """
    messages: list[Message] = []
    sources = [arrival for arrival in rules.arrivals if arrival.name not in rules.from_protocols]
    for arrival in sorted(sources, key=lambda source: bool(rules.producers[source.name])):
        is_sent = arrival.kind == "channel" and any(
            message.cause and message.name == arrival.name for message in messages
        )
        if arrival.effects and not is_sent:
            messages += _messages_from(rules, arrival, MOST_MESSAGES - len(messages))
    return messages


def _messages_from(rules: Rules, source: Arrival, limit: int) -> list[Message]:
    """Return what a row causes.  A cycle is followed until it reaches one arrival a second time."""
    messages = [_source_message(rules, source)]
    for cause in messages:  # the list grows while it is read
        if len(messages) > limit:
            raise NotUnderstood(f"all messages that {cause.path[0].name} causes", cause.span)
        if all(earlier.arrival is not cause.arrival for earlier in cause.path[:-1]):
            cause.onward += _messages_sent_by(rules, cause)
            _end_repetition_at_acknowledgement(rules, cause)
            messages += cause.onward
    if source.kind == "periodic":
        _end_repetition_of_single_firings(rules, messages[0])
    return messages


def _end_repetition_at_acknowledgement(rules: Rules, cause: Message) -> None:
    """If a node acknowledges a repeated row, what else it sends for that row may not come again."""
    if not (cause.is_repeated and cause.cause and (retry := cause.path[1].send)):
        return
    answers = [message for message in cause.onward if message.role == cause.path[0].role]
    if any(_is_used_up(rules, answer.arrival, retry) for answer in answers):
        for message in cause.onward:
            message.is_repeated &= message in answers


def _source_message(rules: Rules, arrival: Arrival) -> Message:
    width = len(rules.declared[arrival.name].columns) if arrival.name in rules.declared else 0
    row = tuple(Term("column", f"{arrival.name} {place}") for place in range(width))
    is_alone = rules.roles[arrival.role].size == 1
    address = Term("constant" if is_alone else "column", arrival.role)
    return Message(arrival, address, row, arrival.kind in ("periodic", "standing"))


def _messages_sent_by(rules: Rules, cause: Message) -> Iterator[Message]:
    sends = cause.arrival.sends
    repeated = {send.head for send in sends if not _is_used_up(rules, cause.arrival, send)}
    for send in sends:
        row = [cause.value_of(term) for term in send.row]
        for arrival in rules.arrivals:
            if arrival.name != send.head:
                continue
            address = row[0]
            if address.kind in ("all", "constant") and address.name in rules.roles:
                if address.name != arrival.role:
                    continue
            elif send.row[0] == HERE and arrival.role != cause.role:
                continue
            if rules.roles[arrival.role].size == 1:
                address = Term("constant", arrival.role)
            is_repeated = cause.is_repeated and send.head in repeated
            if cause.path[0].arrival.kind == "periodic" and _is_added_up(rules, arrival, cause):
                is_repeated = False  # each firing sends a new amount
            values = tuple(term.chosen() for term in row)
            yield Message(arrival, address, values, is_repeated, cause, send)


def _is_added_up(rules: Rules, arrival: Arrival, cause: Message) -> bool:
    """Return whether a node adds a value of each row to a total, or passes it on to such a node."""
    return any(map(adds_a_value, counting_writes_behind(rules, arrival, cause.roles)))


def counting_writes_behind(rules: Rules, arrival: Arrival, passed: Set[str]) -> list[Effect]:
    """Return the writes that count each row, also behind relays, unless the row returns."""
    changed = rules.downstream(arrival.written)
    relayed = {send.head for send in arrival.sends if send.reads.isdisjoint(changed)}
    passed = {*passed, arrival.role}
    writes = counting_writes(rules, arrival)
    for later in rules.arrivals:
        if later.name in relayed and later.role not in passed:
            writes += counting_writes_behind(rules, later, passed)
    return writes


def _end_repetition_of_single_firings(rules: Rules, timer: Message) -> None:
    """Mark the rows that only one firing sends, or that a node keeps under their firing."""
    for first in timer.onward:
        assert first.send
        stamps = {*timer.row, *(term for term in first.row if term.has("clock"))}
        keys = (
            message.value_of(term)
            for message in first.consequences()
            for write in message.arrival.writes
            if not (message.is_reply or rules.loses_rows(write.head))
            for term in rules.key_of(write)
            if term.has("column")
        )
        if any(_grows_with(key, stamps) for key in keys) or _names_a_firing(rules, first.send):
            for message in first.consequences():
                message.is_repeated = False


def _grows_with(term: Term, stamps: Set[Term]) -> bool:
    """Return whether a term follows a firing's number or time.  A remainder comes round again."""
    return term in stamps or (
        term.name != "%" and any(_grows_with(arg, stamps) for arg in term.args)
    )


def _names_a_firing(rules: Rules, send: Effect) -> bool:
    """Return whether a timer's rule asks for certain numbers, as `n < 3` or a schedule does."""
    number = Term("column", "0")
    for test in send.tests:
        if test.collection in rules.events or (test.collection and test.negated):
            continue
        if not any(_grows_with(term, {number}) for term in test.terms):
            continue
        is_equality = test.collection or (test.terms[0].name == "==" and not test.negated)
        is_timeout = test.has("stored") and not is_equality
        if not (is_timeout or is_lower_bound(test, number)):
            return True
    return False


def _is_used_up(rules: Rules, arrival: Arrival, send: Effect) -> bool:
    """Return whether the tick that sends a row may keep a later tick from sending it again.

    That tick deletes the row from an outbox, notes it as sent, or moves a cursor past it.  Standing
    rules may finish that work.
    """
    for write in (*arrival.writes, *rules.standing_writes_after(arrival)):
        if exclude_each_other(write.tests, send.tests) or _waits_for_news(rules, write, send):
            continue
        if write.rule.op == "<+-" and write.head in send.reads and _moves_on(rules, write, send):
            return True
        if write.head in (send.reads if write.rule.op == "<-" else send.negates):
            return True
    return False


def _waits_for_news(rules: Rules, write: Effect, send: Effect) -> bool:
    """Return whether a write, unlike a send, waits for the clock or for what a message brings."""
    tested = {(test.collection, test.negated) for test in send.tests}
    own = [test for test in write.tests if test not in send.tests]
    lookups = {
        test.collection
        for test in own
        if test.collection in rules.changing - rules.events
        if (test.collection, test.negated) not in tested
    }
    behind = reachable(lookups, lambda name: () if name == write.head else rules.sources(name))
    return any(test.has("clock") for test in own) or "channel" in map(rules.kind, behind)


def _moves_on(rules: Rules, overwrite: Effect, send: Effect) -> bool:
    """Return whether an overwrite does more than to time or count attempts, or to renew a value."""
    table = overwrite.head
    values = changed_values(rules, overwrite)
    cells = {f"{table} {place}" for place in values}
    is_attempt = all(
        value.has("clock") or stored_cells([value]) & cells for value in values.values()
    )

    def may_fail_now(test: Test) -> bool:
        if test.collection == table:
            terms = (test.terms[place] for place in values)
            return any(term != WILDCARD and term.cell not in cells for term in terms)
        tested = stored_cells(test.terms)
        is_limit = is_attempt and not test.collection and tested <= cells
        return bool(tested & cells) and not (is_limit or test.has("clock"))

    is_reset = any(value.kind == "constant" for value in values.values())
    is_hidden = all(test.collection != table for test in send.tests)  # behind a view
    numbers = {
        Term("column", str(place))
        for place, term in enumerate(send.row)
        if stored_cells([term]) & cells and not overwrite.has_clock()
    }
    is_each_kept = any(
        numbers.intersection(rules.key_of(write))
        for receiver in rules.arrivals
        for write in receiver.writes
        if receiver.name == send.head and not rules.loses_rows(write.head)
    )
    if is_hidden:
        return not overwrite.has_clock()
    return is_reset or is_each_kept or any(map(may_fail_now, send.tests))
