"""Follows each input row through the steps of all nodes.

Each input row and each firing of a timer gets a tag.  What a step sends gets a tag that extends the
tag of its cause.  Copies are one node: if they send equal rows under one tag, that is one message.

The tags do not travel with the rows.  So the n-th arrival of a row counts as its n-th sending.
Where a row was sent several times, the judge relies only on the numbers of sendings and arrivals.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterator, Mapping, Set
from dataclasses import dataclass, field
from functools import cached_property

from bloomish.ir.value_order import order_key
from bloomish.runtime.simulation.coordinated.judge.author_intent import AuthorIntent
from bloomish.runtime.simulation.coordinated.judge.observations import (
    Observation,
    ObservedMessage,
    wire_name,
)
from bloomish.runtime.simulation.coordinated.judge.repeated_rows import (
    RepetitionTrials,
    is_acknowledged,
)
from bloomish.runtime.simulation.coordinated.judge.serial_run import SerialNode, Step

Tag = int
MOST_RELAYS = 6
"""Through how many nodes the judge follows a repeated row."""


@dataclass(eq=False)
class Sending:
    """One message under one tag."""

    message: ObservedMessage
    tag: Tag
    seen: Observation
    step: Step | None
    """The first step that has sent it, or None if it came from outside the cluster."""
    is_repeated: bool = False
    """Whether the guarantees let it be lost or repeated: a timer, a standing rule or a quorum."""
    cause: Sending | None = None
    """The latest sending of the repeated row that has caused it, if there is one."""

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
    copies_sent: int = 0
    """How many steps have sent it, whatever their tags."""
    takes: list[Step] = field(default_factory=list)
    surplus: list[Step] = field(default_factory=list)
    """The takes after each sending has had its effect."""

    @property
    def is_repeated(self) -> bool:
        return any(sending.is_repeated for sending in self.sendings.values())

    @property
    def only_sending(self) -> Sending | None:
        """The sending that each take stems from, if there is no doubt about that."""
        if len(self.sendings) != 1 or self.is_repeated:
            return None
        return next(iter(self.sendings.values()))


class TaggedRun:
    """The steps of the nodes that the judge can follow, with the traffic between them.

    `untraced` has the wire names of channels on which rows may arrive that no step has sent.
    """

    def __init__(
        self,
        nodes: Mapping[str, SerialNode],
        intent: AuthorIntent,
        untraced: Set[str],
        trials: RepetitionTrials,
    ) -> None:
        self.nodes = nodes
        self.intent = intent
        self.untraced = untraced
        self._trials = trials
        self.traffic: dict[ObservedMessage, Traffic] = defaultdict(Traffic)
        self.tags: dict[Step, Tag] = {}
        """The tag of each step that is no mere repetition."""
        self._numbers: dict[Hashable, Tag] = {}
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
                    self.traffic[message].copies_sent += 1

    def _follow_step(self, step: Step) -> None:
        messages = step.messages
        causes = [self._follow_take(step, message) for message in messages]
        sent = sorted(step.effect.sent, key=order_key)
        for message in sent:
            self.traffic[message].copies_sent += 1
        if causes and all(cause is None for cause in causes):
            return  # what a surplus copy sends is no new message
        sender = step.node.role if self.speaks_for_copies(step) else step.node.name
        tag = self.tags[step] = self._tag(sender, frozenset(causes) or step.seen.number)
        cause = self._repeated_cause(step)
        repeated = self._repeated_messages(step, cause)
        for message in sent:
            sendings = self.traffic[message].sendings
            if tag not in sendings or not sendings[tag].is_due:
                sendings[tag] = Sending(message, tag, step.seen, step, message in repeated)
                if message.wire not in step.node.rules.standing_wires:
                    sendings[tag].cause = cause

    def _follow_take(self, step: Step, message: ObservedMessage) -> Tag | None:
        """Count an arrival.  Return its tag, which all copies share, or None if surplus."""
        traffic = self.traffic[message]
        sendings = [*traffic.sendings]
        earlier = traffic.takes[:]
        if not step.seen.is_undone:
            traffic.takes.append(step)
        unsent = step.node.role, message.wire, message.values, len(earlier)
        place = len(earlier) - len(traffic.surplus)
        if place < len(sendings) and unsent not in self._numbers:
            return self._tag(sendings[place], message.wire, message.values)
        is_timer = step.node.rules.sources[message.wire].kind == "periodic"
        if is_timer or traffic.is_repeated or message.wire in self.untraced:
            return self._tag(*unsent)
        if sum(map(_has_effect, earlier)) < len(sendings):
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

    def _repeated_cause(self, step: Step) -> Sending | None:
        sendings = self.traffic[step.messages[0]].sendings if len(step.rows) == 1 else {}
        latest = next(reversed(sendings.values()), None)
        return latest if latest and latest.is_repeated else None

    def _repeated_messages(self, step: Step, cause: Sending | None) -> set[ObservedMessage]:
        """Return the messages of a step that may be lost or repeated."""
        node = step.node
        sent = step.effect.sent
        if not (step.rows and sent):
            return sent
        repeated = {message for message in sent if message.wire in node.rules.standing_wires}
        if self.has_repeated_cause(step):
            again = {
                message for message in sent - repeated if message.wire in step.wires_sent_again
            }
            repeated |= again - self._needed_once(step, cause, again)
        if self.intent.may_have_log(node.role):
            plain = (message for message in sent if not node.rules.sources[message.wire].durable)
            repeated.update(message for message in plain if names_node(message.values, node.name))
        return repeated

    def _needed_once(
        self, step: Step, cause: Sending | None, sent: Set[ObservedMessage]
    ) -> set[ObservedMessage]:
        """Return the messages that need all guarantees, although their cause is repeated."""
        causes = cause.way if cause else []
        way = [step, *(sending.step for sending in causes if sending.step)]
        source = way[-1]
        onward = {
            message
            for message in sent
            if message.receiver in self.nodes
            and self.nodes[message.receiver].role != source.node.role
        }
        if causes and onward and is_acknowledged(source, causes[-1].message, step):
            return onward
        if not source.is_firing:
            return set()
        copies = step is source and self.speaks_for_copies(step)
        ordered = sorted(sent, key=order_key)
        return {message for message in ordered if self._trials.is_needed_once(way, message, copies)}

    def has_repeated_cause(self, step: Step) -> bool:
        return any(map(self._is_repeated, step.messages))

    def _is_repeated(self, message: ObservedMessage) -> bool:
        is_timer = self.nodes[message.receiver].rules.sources[message.wire].kind == "periodic"
        return is_timer or message.wire in self.untraced or self.traffic[message].is_repeated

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

    def sending_of(self, step: Step) -> Sending | None:
        """Return the sending that has caused a step, if there is no doubt about that."""
        sendings = [self.traffic[message].only_sending for message in step.messages]
        tags = {sending and sending.tag for sending in sendings}
        is_traced = self.untraced.isdisjoint(message.wire for message in step.messages)
        return sendings[0] if len(tags) == 1 and is_traced else None

    def steps_before(self, step: Step) -> Iterator[Step]:
        """Yield the steps that have led to a step, the last one first, as far as they are known."""
        while (sending := self.sending_of(step)) and sending.step and sending.is_due:
            if sending.seen.number >= step.seen.number:
                return
            step = sending.step
            yield step

    def is_reply(self, step: Step) -> bool:
        """Return whether a step takes a message that has left its role, and has come back."""
        roles = [earlier.node.role for earlier in self.steps_before(step)]
        return step.node.role in roles and roles[0] != step.node.role


def _has_effect(step: Step) -> bool:
    return bool(step.changed or step.effect.sent or step.effect.shown)


def names_node(value: object, address: str) -> bool:
    """Return whether a node's address occurs in a value."""
    if isinstance(value, tuple):
        return any(names_node(item, address) for item in value)
    return value == address
