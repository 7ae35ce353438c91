"""Follows each input row through the steps of all nodes.

Each input row and each firing of a timer gets a tag.  What a step sends gets a tag that extends the
tag of its cause.  Copies are one node: if they send equal rows under one tag, that is one message.

The tags do not travel with the rows.  So the n-th arrival of a row counts as its n-th sending.
Where a row was sent several times, the judge relies only on the numbers of sendings and arrivals,
and on the first and the last sending.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Hashable, Iterator, Mapping, Set
from dataclasses import dataclass, field
from functools import cache, cached_property
from operator import attrgetter

from bloomish.ir.value_order import order_key
from bloomish.runtime.simulation.coordinated.judge.author_intent import AuthorIntent
from bloomish.runtime.simulation.coordinated.judge.observations import (
    Observation,
    ObservedMessage,
    wire_name,
)
from bloomish.runtime.simulation.coordinated.judge.serial_run import SerialNode, Step

Tag = int
MOST_RELAYS = 6
"""Through how many nodes the judge follows a row back."""


@dataclass(eq=False)
class Sending:
    """One message under one tag."""

    message: ObservedMessage
    tag: Tag
    seen: Observation
    step: Step | None
    """The first step that has sent it, or None if it came from outside the cluster."""
    is_timed: bool = False
    """Whether it stems from a timer or a standing rule."""
    cause: Sending | None = None
    """The latest timed sending of the row that has caused it, if there is one."""
    is_free: bool = False
    """Whether it has no guarantee: a replica has signed it, or it follows rows that are hidden."""
    is_lossy: bool = False
    """Whether its channel is lossy, or it answers a lossy row."""

    @property
    def way(self) -> list[Sending]:
        """This sending and its causes, back to a timer or a standing rule."""
        way = [self]
        while (cause := way[-1].cause) and len(way) <= MOST_RELAYS:
            way.append(cause)
        return way

    @property
    def is_due(self) -> bool:
        """Whether it was surely sent: no crash has undone it, and its cause is known."""
        return not self.seen.is_undone and (self.step is None or self.step.is_one_message)


@dataclass
class Traffic:
    """All sendings and arrivals of one row at one node."""

    sendings: dict[Tag, Sending] = field(default_factory=dict)
    senders: list[Step] = field(default_factory=list)
    """The steps that have sent it, whatever their tags."""
    offers: int = 0
    """How often it came from outside the cluster."""
    timed: Sending | None = None
    """The latest sending that stems from a timer or a standing rule."""
    is_standing: bool = False
    """Whether a standing rule may have sent it, and so more often than the steps show."""
    is_free: bool = False
    is_lossy: bool = False
    takes: list[Step] = field(default_factory=list)
    surplus: list[Step] = field(default_factory=list)
    """The takes after each sending has had its effect."""

    @property
    def may_repeat(self) -> bool:
        """Whether a surplus copy counts as a new message for all that it causes."""
        return self.is_free or self.timed is not None

    @property
    def only_sending(self) -> Sending | None:
        """The sending that each take stems from, if there is no doubt about that."""
        if len(self.sendings) != 1 or self.may_repeat:
            return None
        return next(iter(self.sendings.values()))


class TaggedRun:
    """The steps of the nodes that the judge can follow, with the traffic between them.

    `untraced` has the wire names of channels on which rows may arrive that no step has sent.
    """

    def __init__(
        self, nodes: Mapping[str, SerialNode], intent: AuthorIntent, untraced: Set[str]
    ) -> None:
        self.nodes = nodes
        self.intent = intent
        self.untraced = untraced
        self.traffic: dict[ObservedMessage, Traffic] = defaultdict(Traffic)
        self.tags: dict[Step, Tag] = {}
        """The tag of each step that is no mere repetition."""
        self._numbers: dict[Hashable, Tag] = {}
        self._known_senders = cache(self._find_known_senders)
        events: list[tuple[Observation, SerialNode, Step | None]] = []
        for node in nodes.values():
            offers = (seen for seen in node.observed.observations if seen.what == "offered")
            events += ((seen, node, None) for seen in offers)
            events += ((step.seen, node, step) for step in node.steps)
        for seen, node, step in sorted(events, key=lambda event: event[0].number):
            if step is None:
                self._follow_offer(node, seen)
            else:
                self._follow_step(step)

    def _tag(self, *parts: Hashable) -> Tag:
        return self._numbers.setdefault(parts, len(self._numbers))

    def _follow_offer(self, node: SerialNode, seen: Observation) -> None:
        for name, rows in seen.rows.items():
            if node.rules.declared[name].kind != "periodic":
                for row in rows:
                    message = node.message_of((name, row))
                    tag = self._tag(seen.number, message)
                    self.traffic[message].sendings[tag] = Sending(message, tag, seen, None)
                    self.traffic[message].offers += 1

    def _follow_step(self, step: Step) -> None:
        messages = step.messages
        causes = [self._follow_take(step, message) for message in messages]
        sent = sorted(step.effect.sent, key=order_key)
        for message in sent:
            self.traffic[message].senders.append(step)
        if causes and all(cause is None for cause in causes):
            return  # what a surplus copy sends is no new message
        sender = step.node.role if self.speaks_for_copies(step) else step.node.name
        tag = self.tags[step] = self._tag(sender, frozenset(causes) or step.seen.number)
        for message in sent:
            traffic = self.traffic[message]
            if tag not in traffic.sendings or not traffic.sendings[tag].is_due:
                sending = traffic.sendings[tag] = self._sending(message, tag, step)
                traffic.timed = sending if sending.is_timed else traffic.timed
                traffic.is_standing |= message.wire in step.node.rules.standing_wires
                traffic.is_free |= sending.is_free
                traffic.is_lossy |= sending.is_lossy

    def _sending(self, message: ObservedMessage, tag: Tag, step: Step) -> Sending:
        node = step.node
        causes = [self.traffic[taken] for taken in step.messages]
        sending = Sending(message, tag, step.seen, step)
        if step.is_firing or not causes or message.wire in node.rules.standing_wires:
            sending.is_timed = True
        else:
            sending.cause = next((cause.timed for cause in causes if cause.timed), None)
            sending.is_timed = sending.cause is not None
        if self.intent.may_have_log(node.role) and not node.rules.sources[message.wire].durable:
            sending.is_free = names_node(message.values, node.name)
        if any(self._is_unknown(step, taken) for taken in step.messages):
            sending.is_free |= message.wire in step.wires_sent_again
        sending.is_lossy = message.wire in self.intent.lossy_wires or (
            any(cause.is_lossy for cause in causes) and bool(self.round_trip(step, message))
        )
        return sending

    def _is_unknown(self, step: Step, taken: ObservedMessage) -> bool:
        """Return whether the judge cannot tell how often a row that a step took may arrive."""
        is_timer = step.node.rules.sources[taken.wire].kind == "periodic"
        is_mixed = is_timer and not step.is_firing
        return is_mixed or taken.wire in self.untraced or self.traffic[taken].is_free

    def _follow_take(self, step: Step, message: ObservedMessage) -> Tag | None:
        """Count an arrival.  Return its tag, which all copies share, or None if surplus."""
        traffic = self.traffic[message]
        sendings = [*traffic.sendings]
        earlier = traffic.takes[:]
        if not step.seen.is_undone:
            traffic.takes.append(step)
        unsent = step.node.role, message.wire, message.values, len(earlier)
        place = len(earlier) - (0 if traffic.timed else len(traffic.surplus))
        if place < len(sendings) and unsent not in self._numbers:
            return self._tag(sendings[place], message.wire, message.values)
        is_timer = step.node.rules.sources[message.wire].kind == "periodic"
        if is_timer or traffic.may_repeat or message.wire in self.untraced:
            if traffic.timed and place >= len(sendings) and not step.seen.is_undone:
                traffic.surplus.append(step)
            return self._tag(*unsent)
        if sum(take.has_effect for take in earlier) < len(sendings):
            # If a first copy had no effect, the message may as well have been slow.
            return self._tag(sendings[-1], message.wire, message.values)
        if not step.seen.is_undone:
            traffic.surplus.append(step)
        return None

    def speaks_for_copies(self, step: Step) -> bool:
        """Return whether the rules of a step read or write copies.

        A timer that uses no table belongs to the copies of its role, too.
        """
        copies = self.intent.tables(step.node.role, "copies")
        touched = step.node.rules.touched_tables
        if copies and step.is_firing and not touched(step.messages[0].wire):
            return True
        return any(copies & touched(message.wire) for message in step.messages)

    def round_trip(self, step: Step, message: ObservedMessage) -> list[Step]:
        """Return the steps that a request has passed, if a step's message answers it, or []."""
        trip = [step]
        while step.rows and len(trip) <= MOST_RELAYS:
            senders = self.traffic[step.messages[0]].senders
            if not senders:
                break
            if any(sender.node.name == message.receiver for sender in senders):
                return trip
            trip.append(step := senders[0])
        return []

    # ------------------------------------------------------------------ for the checks

    @cached_property
    def received(self) -> list[tuple[ObservedMessage, Traffic, SerialNode]]:
        """Each row whose arrivals at its receiver were observed, with that receiver."""
        found = []
        for message, traffic in self.traffic.items():
            node = self.nodes.get(message.receiver)
            source = node and node.rules.sources.get(message.wire)
            if node and source and source.name not in node.observed.hidden:
                if source.kind != "periodic" and node.rules.rules_fired_by(wire_name(source)):
                    found.append((message, traffic, node))
        return found

    def steps_before(self, step: Step, is_latest: bool = False) -> Iterator[Step]:
        """Yield the steps that have led to a step, the last one first, as far as they are known.

        Of a node's equal rows, take the earliest or the latest.  A firing was led to by the step
        that has put its row into a buffer.
        """
        while senders := self._possible_senders(step):
            message = step.messages[0]
            step = senders[-1 if is_latest else 0]
            yield step
            if any(other.messages != step.messages for other in senders if other.rows):
                return
            if step.is_firing:
                fills = (fill for fill, sent in step.sent_if_earlier if message not in sent)
                if not (fill := next(fills, None)):
                    return
                yield (step := fill)

    def _possible_senders(self, step: Step) -> list[Step]:
        """Return the steps from which a step's rows can stem, if these all belong to one node."""
        found: list[list[Step]] = []
        for message in step.messages:
            numbers, senders = self._known_senders(message)
            count = bisect_left(numbers, step.seen.number)
            if count > len(senders):
                return []
            found.append(senders[:count])
        return found[0] if found and all(other == found[0] for other in found) else []

    def _find_known_senders(self, message: ObservedMessage) -> tuple[list[int], list[Step]]:
        """Return when a row was sent, and by which steps, until a sender is in doubt or another."""
        traffic = self.traffic[message]
        sendings = sorted(traffic.sendings.values(), key=attrgetter("seen.number"))
        senders: list[Step] = []
        for sending in () if message.wire in self.untraced or traffic.is_free else sendings:
            if not (sending.step and sending.is_due):
                break
            if senders and not self.is_one_node(senders[0], sending.step):
                break
            senders.append(sending.step)
        return [sending.seen.number for sending in sendings], senders

    def is_one_node(self, step: Step, other: Step) -> bool:
        """Return whether two steps belong to one node, or to copies."""
        if step.node is other.node:
            return True
        is_one_role = step.node.role == other.node.role
        return is_one_role and self.speaks_for_copies(step) and self.speaks_for_copies(other)

    def is_reply(self, step: Step) -> bool:
        """Return whether a step takes a message that has left its role, and has come back."""
        roles = [earlier.node.role for earlier in self.steps_before(step)]
        return step.node.role in roles and roles[0] != step.node.role


def names_node(value: object, address: str) -> bool:
    """Return whether a node's address occurs in a value."""
    if isinstance(value, tuple):
        return any(names_node(item, address) for item in value)
    return value == address
