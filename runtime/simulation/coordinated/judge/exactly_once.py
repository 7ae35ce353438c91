"""Guarantee 1: a message takes effect once.

A surplus copy is harmless if it changes no table, and shows nothing.  A message that never arrived
is harmless if its receiver, at some moment since, would have done nothing with it.  The serial run
may then have delivered the message at that moment.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from functools import cache, partial
from itertools import combinations

from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.simulation.coordinated.judge.atomicity import AtomicityChecker
from bloomish.runtime.simulation.coordinated.judge.input_row_tracking import (
    Sending,
    TaggedRun,
    Traffic,
)
from bloomish.runtime.simulation.coordinated.judge.observations import Deviation, ObservedMessage
from bloomish.runtime.simulation.coordinated.judge.serial_run import SerialNode, Step

MOST_HOPS = 3
"""How far the judge follows what a lost message would have sent."""


def find_surplus(run: TaggedRun) -> Iterator[Deviation]:
    """Yield the messages that nobody has sent, or that have taken effect too often."""
    also_sent = set[ObservedMessage]().union(*(node.also_sent for node in run.nodes.values()))
    for message, traffic, node in run.received:
        if message.wire in run.untraced or not traffic.takes:
            continue
        source = node.rules.sources[message.wire]
        times = (
            f"it was sent {_times(len(traffic.sendings))}, and taken {_times(len(traffic.takes))}"
        )
        if not traffic.copies_sent:
            if message not in also_sent:
                yield _deviation("invented:", message, "nobody has sent it to this node")
        elif traffic.is_repeated:
            continue
        elif len(traffic.takes) > traffic.copies_sent and (
            source.durable or source.kind == "input"
        ):
            yield _deviation("invented:", message, times)
        else:
            for step in traffic.surplus:
                if step not in run.tags and (name := _harm_of_surplus(run, step, traffic)):
                    text = f"{message} has taken effect again: {times}"
                    yield Deviation("counted twice:", node.name, name, None, text)


def _harm_of_surplus(run: TaggedRun, step: Step, traffic: Traffic) -> str:
    """Return a table that a surplus copy has changed, or an output in which it has shown again."""
    node = step.node
    if not (step.changed or step.effect.shown):
        return ""
    if not (trial := node.try_message(step.before, step.seen.time, step.rows)):
        return ""
    without, taken = trial
    changed = taken.differing_tables(without)
    if node.restarts and node.restarts[0] < step.seen.number:  # a first copy may be forgotten
        return min(node.rules.durable_tables.intersection(changed), default="")
    sendings = traffic.sendings.values()
    if sendings and all(_is_ordered_by_copies(run, sending) for sending in sendings):
        changed += (name for name, _ in taken.shown - without.shown)
    return min(changed, default="")


def find_confused_signers(run: TaggedRun) -> Iterator[Deviation]:
    """Yield the rows that copies have signed, and whose receiver has not told the senders apart.

    The row of a second copy then changes a table just as a repetition of the first row would.
    """
    takes: dict[object, list[Step]] = defaultdict(list)
    for message, traffic, _ in run.received:
        if len(traffic.sendings) == 1 and traffic.takes:
            (sending,) = traffic.sendings.values()
            step = sending.step
            if step and run.speaks_for_copies(step) and not run.has_repeated_cause(step):
                unsigned = _without_signature(message.values, step.node.name)
                takes[sending.tag, message._replace(values=unsigned)].append(traffic.takes[0])
    for steps in takes.values():
        if len(steps) > 1:
            steps.sort(key=steps[0].node.steps.index)
        for first, second in combinations(steps, 2):
            if name := _harm_of_second_signer(first, second):
                text = f"{second.messages[0]} has changed it again, after {first.messages[0]}"
                yield Deviation("counted twice:", second.node.name, name, None, text)


def _without_signature(values: Row, address: str) -> Row:
    return tuple(None if value == address else value for value in values)


def _harm_of_second_signer(first: Step, second: Step) -> str:
    """Return a table that both steps have changed, whoever has signed the second row."""
    node = second.node
    tables = first.changed.keys() & second.changed.keys()
    if any(first.seen.number < number < second.seen.number for number in node.restarts):
        tables &= node.rules.durable_tables
    if not tables or len(first.rows) != 1 or len(second.rows) != 1:
        return ""
    own = node.try_message(second.before, second.seen.time, second.rows)
    repeated = node.try_message(second.before, second.seen.time, first.rows)
    if not (own and repeated):
        return ""
    without, taken = own
    tables &= set(taken.differing_tables(without))
    return min(tables.difference(taken.differing_tables(repeated[1])), default="")


def _is_ordered_by_copies(run: TaggedRun, sending: Sending) -> bool:
    """Return whether copies have sent a message for a row whose order matters to them."""
    step = sending.step
    if step is None or not run.speaks_for_copies(step) or run.intent.may_vote(step.node.role):
        return False
    rules = step.node.rules
    copies = run.intent.tables(step.node.role, "copies")
    writers = (rule for message in step.messages for rule in rules.writers(message.wire))
    return any(rule.head in copies and rules.is_competing(rule) for rule in writers)


class LossFinder:
    """Finds the messages that have not arrived so far, although that makes a difference.

    `is_lossless` is true if the network has lost nothing, and no node has crashed.
    `transactions` judges the parts of transactions.
    """

    def __init__(self, run: TaggedRun, is_lossless: bool, transactions: AtomicityChecker) -> None:
        self._run = run
        self._is_lossless = is_lossless
        self._transactions = transactions
        self._standing = {
            message for node in run.nodes.values() for message in node.standing_messages()
        }

    def find(self) -> Iterator[Deviation]:
        for message, traffic, node in self._run.received:
            if message in self._transactions.parts or self._fails_unobserved(message, node):
                continue
            due = self._due_sendings(message, traffic, node)
            if len(traffic.takes) >= len(due) or self._may_fail_whole(message, due, node):
                continue
            if self._transactions.may_have_aborted(message, due[0].seen.number):
                continue
            if name := self._harm_of_loss(message, due[0], MOST_HOPS):
                yield _deviation("lost:", message, self._loss_text(due, traffic, name))

    def _fails_unobserved(self, message: ObservedMessage, node: SerialNode) -> bool:
        """Return whether a rule that the serial run lacks may have refused a message."""
        if len(node.replayed_rules) == len(node.rules.program.rules):
            return False
        return node.has_rejected(message) or self._run.intent.may_vote(node.role)

    @staticmethod
    def _may_fail_whole(message: ObservedMessage, due: list[Sending], node: SerialNode) -> bool:
        """Return whether a row belongs to a FIFO message that would fail at some moment."""
        sources = node.rules.sources
        for sending in due:
            sent = sending.step.effect.sent if sending.step and sources[message.wire].fifo else ()
            arriving = (row for row in sent if row.receiver == node.name and row.wire in sources)
            unit = [node.arrival_of(row) for row in arriving if sources[row.wire].fifo]
            states = node.states_since(sending.seen.number) if len(unit) > 1 else ()
            if any(node.try_message(state, time, unit) is None for state, time in states):
                return True
        return False

    def _due_sendings(
        self, message: ObservedMessage, traffic: Traffic, node: SerialNode
    ) -> list[Sending]:
        """Return the sendings of a row that must arrive."""
        source = node.rules.sources[message.wire]
        due = [sending for sending in traffic.sendings.values() if sending.is_due]
        if traffic.is_repeated:
            return due[:1] if source.durable or message in self._standing else []
        if source.durable:
            return due
        return [sending for sending in due if not self._is_forgotten(sending, node)]

    def _is_forgotten(self, sending: Sending, receiver: SerialNode) -> bool:
        """Return whether a sender has restarted before a log or a commit may have had the row."""
        intent = self._run.intent
        sender = sending.step.node if sending.step else receiver
        has_restarted = bool(sender.restarts) and sender.restarts[-1] > sending.seen.number
        return has_restarted and (
            intent.may_have_log(receiver.role) or intent.may_vote(receiver.role)
        )

    def _harm_of_loss(self, message: ObservedMessage, sending: Sending, hops: int) -> str:
        """Return a collection that a message would have changed, whenever it had arrived."""
        node = self._run.nodes.get(message.receiver)
        if node is None or message.wire not in node.rules.sources:
            return ""
        if self._run.intent.forced == "2pc":  # without guesses, any message may have been aborted
            return ""
        harm = ""
        harm_behind = cache(partial(self._harm_of_loss, sending=sending, hops=hops - 1))
        for change in node.changes_since(sending.seen.number, message):
            if change is None:
                return ""
            names = [*self._lasting(change.tables, message, sending, node)]
            if self._must_show(message, sending, node):
                names += change.outputs
            if not names and hops:
                onward = (sent for sent in change.sent if not self._was_taken(sent))
                names += filter(None, map(harm_behind, onward))
            if not names:
                return ""
            harm = min(names)
        return harm

    def _was_taken(self, message: ObservedMessage) -> bool:
        return message in self._run.traffic and bool(self._run.traffic[message].takes)

    def _lasting(
        self, tables: list[str], message: ObservedMessage, sending: Sending, node: SerialNode
    ) -> list[str]:
        """Return the tables that a message must reach.  For those in memory, it needs an order."""
        rules = node.rules
        is_ordered = any(map(rules.is_competing, rules.writers(message.wire)))
        if (step := sending.step) and step.is_competing:
            # A timer that flushes an outbox needs no queue.
            is_ordered |= not step.is_firing or self._run.speaks_for_copies(step)
        if self._is_lossless or (is_ordered and not node.restarts):
            return tables
        return [name for name in tables if name in rules.durable_tables]

    def _must_show(self, message: ObservedMessage, sending: Sending, node: SerialNode) -> bool:
        is_durable = message == sending.message and node.rules.sources[message.wire].durable
        # Even without faults, equal rows of two senders are shown once if they share a tick.
        sendings = self._run.traffic[sending.message].sendings.values()
        senders = {other.step.node.name for other in sendings if other.step}
        may_be_merged = len(senders) > 1 and self._was_taken(message)
        if is_durable or (self._is_lossless and not may_be_merged):
            return True
        is_direct = sending.step is not None and message in sending.step.effect.sent
        return is_direct and not node.restarts and _is_ordered_by_copies(self._run, sending)

    def _loss_text(self, due: list[Sending], traffic: Traffic, name: str) -> str:
        step = due[0].step
        sender = f"the original {step.node.name} sends it" if step else "it was inserted"
        taken = _times(len(traffic.takes))
        text = f"{sender} {_times(len(due))}, and it was taken {taken}; it would change {name}"
        if len({sending.seen.number for sending in due}) < len(due):
            text += ". Two rows have caused it in one tick, so two messages became one"
        return text


def _deviation(kind: str, message: ObservedMessage, text: str) -> Deviation:
    return Deviation(kind, message.receiver, message.wire, message.values, text)


def _times(number: int) -> str:
    return "once" if number == 1 else f"{number} times"
