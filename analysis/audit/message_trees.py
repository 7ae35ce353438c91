"""The messages that one row causes in the whole cluster, as a tree for each source of rows."""

from collections.abc import Iterable, Iterator, Sequence, Set
from dataclasses import dataclass, field
from functools import cached_property

from bloomish import ir
from bloomish.analysis.audit.required_guarantees import NotUnderstood
from bloomish.analysis.audit.row_effects import Arrival, Effect, Rules
from bloomish.analysis.audit.symbolic_terms import (
    HERE,
    SEVERAL,
    Term,
    exclude_each_other,
)
from bloomish.analysis.audit.write_commutativity import (
    counting_writes,
)

MOST_MESSAGES = 3_000


@dataclass(eq=False)
class Message:
    """A row at the nodes `address`.  Unless it comes from outside, `cause` sent it by `send`."""

    arrival: Arrival
    address: Term
    row: tuple[Term, ...]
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

    @property
    def is_timed(self) -> bool:
        """Whether the path of the row begins at a timer or a standing rule."""
        return self.path[0].arrival.kind in ("periodic", "standing")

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
            messages += cause.onward
    return messages


def _source_message(rules: Rules, arrival: Arrival) -> Message:
    width = len(rules.declared[arrival.name].columns) if arrival.name in rules.declared else 0
    row = tuple(Term("column", f"{arrival.name} {place}") for place in range(width))
    is_alone = rules.roles[arrival.role].size == 1
    address = Term("constant" if is_alone else "column", arrival.role)
    return Message(arrival, address, row)


def _messages_sent_by(rules: Rules, cause: Message) -> Iterator[Message]:
    for send in cause.arrival.sends:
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
            values = tuple(term.chosen() for term in row)
            yield Message(arrival, address, values, cause, send)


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
