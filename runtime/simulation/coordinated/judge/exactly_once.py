"""Each row arrives once.

A surplus copy is harmless if it changes no table, and shows nothing.  A message that never arrived
is harmless if its receiver, at some moment since, would have done nothing with it.  The serial run
may then have delivered the message at that moment.

A crash may lose or repeat a read with its answer, and a row that leads to nothing that must last.

The answer to a write to a durable table must arrive, unless its client has restarted.  A row of a
`lossy` channel, or its answer, may be lost.  It must not come twice, or after a later row of its
sender.  A row that a replica has signed with `here` may be lost, repeated or late.

Equal rows that one tick sends are one message.  That is a loss if a table would have counted them.
The guarantees do not say how often an output shows them.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator
from functools import cache
from itertools import combinations
from math import inf

from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.node.step.durable_delivery import BACKLOG
from bloomish.runtime.simulation.coordinated.judge.atomicity import AtomicityChecker
from bloomish.runtime.simulation.coordinated.judge.emptied_buffers import forgotten_rows
from bloomish.runtime.simulation.coordinated.judge.input_row_tracking import (
    Sending,
    TaggedRun,
    Traffic,
)
from bloomish.runtime.simulation.coordinated.judge.later_firings import (
    lasting_change,
    later_rows,
    trace_of_copy,
)
from bloomish.runtime.simulation.coordinated.judge.observations import Deviation, ObservedMessage
from bloomish.runtime.simulation.coordinated.judge.serial_run import SerialNode, Step
from bloomish.runtime.simulation.coordinated.judge.soft_replies import SoftReplies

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
        sent = len(traffic.senders) + traffic.offers
        is_kept = (source.durable or source.kind == "input") and not traffic.may_repeat
        if not sent:
            if message not in also_sent:
                yield _deviation("invented:", message, "nobody has sent it to this node")
        elif len(traffic.takes) > sent and is_kept:
            yield _deviation("invented:", message, times)
        elif not (traffic.is_free or traffic.is_standing or _is_among_copies(run, traffic, node)):
            for step in traffic.surplus:
                if name := _harm_of_surplus(run, step, message):
                    if len(traffic.takes) <= len(traffic.sendings):
                        times = "it had not been sent so often by then"
                    text = f"{message} has taken effect again: {times}"
                    yield Deviation("counted twice:", node.name, name, None, text)
                    break


def _is_among_copies(run: TaggedRun, traffic: Traffic, node: SerialNode) -> bool:
    """Return whether copies pass a row to each other, and take it once for each sending.

    Copies are one node, but take their steps at different times.  So one of them may take the row
    before a slower one has come to the step that sends it.
    """
    return len(traffic.takes) <= len(traffic.sendings) and all(
        sender.node.role == node.role and run.speaks_for_copies(sender)
        for sender in traffic.senders
    )


def _harm_of_surplus(run: TaggedRun, step: Step, message: ObservedMessage) -> str:
    """Return a table that a surplus copy has changed, or an output in which it has shown again."""
    node = step.node
    traffic = run.traffic[message]
    number = step.seen.number
    has_crashed = any(other.has_restarted(-1, number) for other in run.nodes.values())
    if has_crashed and any(_answers_read(run, sender, message) for sender in traffic.senders):
        return ""
    if traffic.timed and (step.changed or step.effect.sent):
        changed = [
            lasting_change(run, message, later_rows(traffic.timed, number), number - 1)
            or lasting_change(run, message, {message}, traffic.takes[0].seen.number - 1)
            or trace_of_copy(step, traffic.timed)
        ]
    elif step in run.tags or not (step.changed or step.effect.shown):
        return ""
    elif trial := node.try_message(step.before, step.seen.time, step.rows):
        without, taken = trial
        changed = taken.differing_tables(without)
        if not has_crashed and all(_is_shown_once(run, sender) for sender in traffic.senders):
            changed += (name for name, _ in taken.shown - without.shown)
    else:
        return ""
    return min(
        _lasting_tables(run, node).intersection(changed) if has_crashed else changed, default=""
    )


def _lasting_tables(run: TaggedRun, node: SerialNode) -> set[str]:
    """Return the tables of a node for which no crash may lose or repeat a row."""
    copies = set() if node.restarts else run.intent.tables(node.role, "copies")
    return node.rules.durable_tables | copies


def _answers_read(run: TaggedRun, step: Step, message: ObservedMessage) -> bool:
    trip = run.round_trip(step, message)
    return bool(trip) and not any(passed.changed for passed in trip)


def find_confused_signers(run: TaggedRun) -> Iterator[Deviation]:
    """Yield the rows that copies have signed, and whose receiver has not told the senders apart.

    The row of a second copy then changes a table just as a repetition of the first row would.
    """
    takes: dict[object, list[Step]] = defaultdict(list)
    for message, traffic, _ in run.received:
        if len(traffic.sendings) == 1 and traffic.takes:
            (sending,) = traffic.sendings.values()
            step = sending.step
            if step and run.speaks_for_copies(step) and _has_single_cause(run, sending, step):
                unsigned = _without_signature(message.values, step.node.name)
                takes[sending.tag, message._replace(values=unsigned)].append(traffic.takes[0])
    for steps in takes.values():
        if len(steps) > 1:
            steps.sort(key=steps[0].node.steps.index)
        for first, second in combinations(steps, 2):
            if name := _harm_of_second_signer(first, second):
                text = f"{second.messages[0]} has changed it again, after {first.messages[0]}"
                yield Deviation("counted twice:", second.node.name, name, None, text)


def _has_single_cause(run: TaggedRun, sending: Sending, step: Step) -> bool:
    return not sending.is_timed and not any(
        taken.wire in run.untraced or run.traffic[taken].is_free for taken in step.messages
    )


def _without_signature(values: Row, address: str) -> Row:
    return tuple(None if value == address else value for value in values)


def _harm_of_second_signer(first: Step, second: Step) -> str:
    """Return a table that both steps have changed, whoever has signed the second row."""
    node = second.node
    tables = first.changed.keys() & second.changed.keys()
    if node.has_restarted(first.seen.number, second.seen.number):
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


def _is_shown_once(run: TaggedRun, step: Step) -> bool:
    """Return whether outputs show a step's rows once.  Copies promise that only for an order."""
    if not run.speaks_for_copies(step):
        return run.intent.forced != "paxos"
    if run.intent.may_vote(step.node.role):
        return False
    rules = step.node.rules
    copies = run.intent.tables(step.node.role, "copies")
    writers = (rule for message in step.messages for rule in rules.writers(message.wire))
    return any(rule.head in copies and rules.is_competing(rule) for rule in writers)


class LossFinder:
    """Finds the messages that have not arrived so far, although that makes a difference.

    `is_lossless` is true if the network has lost nothing, and no node has crashed.
    The faults have ended at the observation `healed_at`.  `transactions` judges the parts of
    transactions.
    """

    def __init__(
        self, run: TaggedRun, is_lossless: bool, healed_at: int, transactions: AtomicityChecker
    ) -> None:
        self._run = run
        self._is_lossless = is_lossless
        self._healed_at = healed_at
        self._transactions = transactions
        self._soft_replies = SoftReplies(run)
        self._backlogs: Counter[str] = Counter()
        for message, traffic, _ in run.received:
            self._backlogs[message.receiver] += len(traffic.sendings)

    def find(self) -> Iterator[Deviation]:
        for message, traffic, node in self._run.received:
            if message in self._transactions.parts or self._fails_unobserved(message, node):
                continue
            due = self._due_sendings(message, traffic, node)
            if due and (name := self._harm_of_silence(message, traffic, node)):
                text = f"it is still being sent, but no longer taken; it would change {name}"
                yield _deviation("lost:", message, text)
            if len(traffic.takes) >= len(due) or self._may_fail_whole(message, due, node):
                continue
            if self._transactions.may_have_aborted(message, due[0].seen.number):
                continue
            if traffic.timed and self._is_made_up(traffic.timed, traffic):
                continue
            has_crashed = self._has_crashed(due[0], node)
            have_merged = len(traffic.takes) >= len({sending.seen.number for sending in due})
            if name := self._harm_of_loss(message, due[0], MOST_HOPS, has_crashed, have_merged):
                yield _deviation("lost:", message, self._loss_text(due, traffic, name))
        for node in self._run.nodes.values():
            for fill, table, row in forgotten_rows(self._run, node):
                sending = Sending(row, -1, fill.seen, fill)
                if self._was_taken(row):
                    continue
                if name := self._harm_of_loss(row, sending, MOST_HOPS, has_crashed=True):
                    text = (
                        f"a restart has emptied it after {fill.messages[0]}, so {row} never came; "
                        f"it would change {name}. Write `durable=True`, or "
                        f'`assume("forgets", {table})`'
                    )
                    yield Deviation("lost:", node.name, table, None, text)
                    break

    def _fails_unobserved(self, message: ObservedMessage, node: SerialNode) -> bool:
        """Return whether a rule that the serial run lacks may have refused a message."""
        if len(node.replayed_rules) == len(node.rules.program.rules):
            return False
        return node.has_rejected(message) or self._run.intent.may_vote(node.role)

    @staticmethod
    def _may_fail_whole(message: ObservedMessage, due: list[Sending], node: SerialNode) -> bool:
        """Return whether a row belongs to a bundle that would fail at some moment."""
        sources = node.rules.sources
        for sending in due:
            sent = sending.step.effect.sent if sending.step else ()
            arriving = (row for row in sent if row.receiver == node.name and row.wire in sources)
            unit = [*map(node.arrival_of, arriving)]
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
        due = [sending for sending in due if not self._soft_replies.is_replaced(sending)]
        if traffic.is_free or traffic.is_lossy:
            return due[:1] if source.durable and not traffic.is_lossy else []
        if traffic.timed and traffic.is_standing:
            return due[:1] if source.durable or message in later_rows(traffic.timed, inf) else []
        if message.wire in self._run.intent.forgetful_wires and not source.durable:
            return [
                one
                for one in due
                if not (one.step.node if one.step else node).has_restarted(one.seen.number)
            ]
        return due

    def _harm_of_silence(self, message: ObservedMessage, traffic: Traffic, node: SerialNode) -> str:
        """Return a table that would change if the repetitions of a row did not stay away."""
        if not (traffic.timed and traffic.takes) or node.rules.sources[message.wire].durable:
            return ""
        last = traffic.takes[-1].seen
        is_sent = traffic.is_standing or traffic.timed.seen.number > self._healed_at
        if last.number > self._healed_at or not is_sent:
            return ""
        if message not in later_rows(traffic.timed, inf):
            return ""
        trial = node.try_message(node.state, last.time, [node.arrival_of(message)])
        changed = trial[1].differing_tables(trial[0]) if trial else []
        return (
            changed[0] if changed and not lasting_change(self._run, message, {message}, inf) else ""
        )

    def _is_made_up(self, sending: Sending, traffic: Traffic) -> bool:
        """Return whether other firings make up for a lost row, or a timer could have skipped it."""
        run = self._run
        message = sending.message
        if traffic.is_standing:
            return False
        if traffic.takes and not lasting_change(
            run, message, {message}, traffic.takes[0].seen.number - 1
        ):
            return True
        for step in filter(None, (cause.step for cause in sending.way)):
            rules = step.node.rules
            if step.node.has_restarted(step.seen.number) and {*rules.tables} - rules.durable_tables:
                return True
        later = later_rows(sending, inf)
        assert sending.step
        if (trip := run.round_trip(sending.step, message)) and sending.cause:
            return bool(later) or not any(step.changed for step in trip)
        is_stuck = sending.seen.number > self._healed_at and message in later and not traffic.takes
        return bool(later) and not is_stuck and not lasting_change(run, message, later, inf)

    @staticmethod
    def _has_crashed(sending: Sending, receiver: SerialNode) -> bool:
        """Return whether an end of a channel has restarted since a row was sent."""
        ends = [receiver, *([sending.step.node] if sending.step else [])]
        return any(node.has_restarted(sending.seen.number) for node in ends)

    def _harm_of_loss(
        self,
        message: ObservedMessage,
        sending: Sending,
        hops: int,
        has_crashed: bool,
        have_merged: bool = False,
    ) -> str:
        """Return a collection that a message would have changed, whenever it had arrived.

        `have_merged` says that an equal row of the same tick has arrived for each missing row.
        """
        run = self._run
        node = run.nodes.get(message.receiver)
        if node is None or message.wire not in node.rules.sources:
            return ""
        if run.intent.forced == "2pc":  # without lines, any message may have been aborted
            return ""
        is_own = message == sending.message
        if not is_own and message.wire in run.intent.lossy_wires:
            return ""
        if has_crashed and (step := sending.step) and not node.rules.sources[message.wire].durable:
            is_answer = not is_own and (node is step.node or bool(run.round_trip(step, message)))
            if is_answer or _answers_read(run, step, message):
                return ""
        harm = ""
        harm_behind = cache(
            lambda sent: self._harm_of_loss(sent, sending, hops - 1, has_crashed, have_merged)
        )
        for change in node.changes_since(sending.seen.number, message):
            if change is None:
                return ""
            names = [
                name
                for name in change.tables
                if not has_crashed or name in _lasting_tables(run, node)
            ]
            names += (
                name
                for name in change.outputs
                if not have_merged or node.rules.declared[name].final
                if self._must_show(message, sending, node.rules.declared[name].final, has_crashed)
            )
            if not names and hops:
                onward = (sent for sent in change.sent if not self._was_taken(sent))
                names += filter(None, map(harm_behind, onward))
            if not names:
                return ""
            harm = min(names)
        return harm

    def _was_taken(self, message: ObservedMessage) -> bool:
        return message in self._run.traffic and bool(self._run.traffic[message].takes)

    def _must_show(
        self, message: ObservedMessage, sending: Sending, is_final: bool, has_crashed: bool
    ) -> bool:
        run = self._run
        node = run.nodes[message.receiver]
        if message == sending.message and node.rules.sources[message.wire].durable:
            return True
        if not (step := sending.step):
            return not has_crashed
        if not _is_shown_once(run, step):
            return self._is_lossless and not self._was_taken(message)
        is_beyond = message.wire in run.intent.bounded_wires and self._backlogs[node.name] > BACKLOG
        if not (has_crashed or is_beyond):
            return True
        trip = run.round_trip(step, message)
        is_write = any(passed.node.rules.durable_tables & passed.changed.keys() for passed in trip)
        return (is_final or is_write) and not node.has_restarted(sending.seen.number)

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
