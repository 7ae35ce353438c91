"""The messages that one row causes in the whole cluster, as a tree for each source of rows."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence, Set
from dataclasses import dataclass, field
from functools import cached_property

from bloomish import ir
from bloomish.analysis.audit.required_guarantees import NotUnderstood
from bloomish.analysis.audit.row_effects import Arrival, Effect, Rules
from bloomish.analysis.audit.symbolic_terms import HERE, SEVERAL, Term, exclude_each_other
from bloomish.analysis.audit.write_commutativity import adds_up_values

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

    @cached_property
    def path(self) -> tuple[Message, ...]:
        """The messages from the source of the row up to this one."""
        return (*self.cause.path, self) if self.cause else (self,)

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
        places = {value: Term("constant", f"key {place}") for place, value in enumerate(key)}
        address = self.address.replace({v: p for v, p in places.items() if v.kind != "constant"})
        return None if address.has("column", "stored", "clock", "chosen", *SEVERAL) else address


def writers_of(messages: Iterable[Message], tables: Set[str]) -> list[Message]:
    """Return the messages that write some tables.  A standing rule is no message."""
    return [
        message
        for message in messages
        if message.arrival.written & tables and message.arrival.kind != "standing"
    ]


def trace_messages(rules: Rules) -> list[Message]:
    """Return all messages.  A cycle is followed until a row reaches one arrival a second time."""
    messages = [
        _source_message(rules, arrival)
        for arrival in rules.arrivals
        if arrival.effects and not (arrival.kind == "channel" and rules.producers[arrival.name])
        if arrival.name not in rules.from_protocols
    ]
    for cause in messages:  # the list grows while it is read
        if len(messages) > MOST_MESSAGES:
            raise NotUnderstood(f"all messages that {cause.path[0].name} causes", cause.span)
        if all(earlier.arrival is not cause.arrival for earlier in cause.path[:-1]):
            cause.onward += _messages_sent_by(rules, cause)
            messages += cause.onward
    return messages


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
            if cause.path[0].arrival.kind == "periodic" and adds_up_values(rules, arrival):
                is_repeated = False  # each firing sends a new amount
            values = tuple(term.chosen() for term in row)
            yield Message(arrival, address, values, is_repeated, cause, send)


def _is_used_up(rules: Rules, arrival: Arrival, send: Effect) -> bool:
    """Return whether the tick that sends a row also keeps the next tick from sending it again.

    That tick deletes the row from an outbox, notes it as sent, or moves a cursor past it.
    """
    tested = {(test.collection, test.negated) for test in send.tests}
    for write in arrival.writes:
        has_other_reason = any(
            test.has("clock") or (test.collection in rules.changing - rules.events - {write.head})
            for test in write.tests
            if test not in send.tests
            if not test.collection or (test.collection, test.negated) not in tested
        )
        if has_other_reason or exclude_each_other(write.tests, send.tests):
            continue
        if write.rule.op == "<+-" and _moves_on(rules, write, send):
            return True
        if write.head in (send.reads if write.rule.op == "<-" else send.negates):
            return True
    return False


def _moves_on(rules: Rules, overwrite: Effect, send: Effect) -> bool:
    """Return whether an overwrite sets a status, or moves a cursor over another table."""
    table = overwrite.head
    places = set(range(len(overwrite.row))) - set(rules.key_places(table))
    values = [overwrite.row[place] for place in places]
    if table not in send.reads or any(value.has("clock") for value in values):
        return False
    cursor = {f"{table} {place}" for place in places}
    for test in send.tests:
        stored = {
            part.name for term in test.terms for part in term.parts() if part.kind == "stored"
        }
        collections = {test.collection, *(name.partition(" ")[0] for name in stored)}
        if stored & cursor and collections & rules.changing - {table}:
            return True
    return any(value.kind == "constant" for value in values)
