"""Which rows of timers and standing rules may be lost, repeated or overtaken?

A row is *repeated* only if a later row can stand in for it.  The judge tries that: it fires the
sender's timer again, and hands the rows to their receivers, also through relays.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence, Set

from bloomish.runtime.simulation.coordinated.judge.observations import ObservedMessage
from bloomish.runtime.simulation.coordinated.judge.serial_run import SerialNode, Step

MUCH_LATER = 720_720_000
"""A number of firings.  Rules such as "each tenth firing" come round again after it."""
MOST_TRIALS = 20
"""How many different rows of one sender and channel may turn out to be repeated.  The judge then
takes the others for repeated, too.
"""


def is_acknowledged(source: Step, retry: ObservedMessage, step: Step) -> bool:
    """Return whether the answers of a step would end the retries of the step `source`."""
    node = source.node
    sent = (row for row in step.effect.sent if row.receiver == node.name)
    answers = [node.arrival_of(row) for row in sent if row.wire in node.rules.sources]
    return bool(answers) and node.ends_repetition(
        *node.state_at(source.seen.number), answers, source, retry
    )


class RepetitionTrials:
    """Tries the rows that timers cause, and remembers the results."""

    def __init__(self, nodes: Mapping[str, SerialNode]) -> None:
        self._nodes = nodes
        self._results: dict[tuple[str, ObservedMessage], bool] = {}
        self._repeated: Counter[tuple[str, str]] = Counter()

    def is_needed_once(self, way: Sequence[Step], message: ObservedMessage, copies: bool) -> bool:
        """Return whether a row that a timer has caused must take effect exactly once.

        `way` has the steps from the row's sender back to the firing.  `copies` says whether the
        timer is one of copies.
        """
        sender = way[0].node.name
        key = sender, message
        if key not in self._results and self._repeated[sender, message.wire] < MOST_TRIALS:
            passed = {step.node.role for step in way}
            is_needed = self._is_added_up(message, way[0], passed, copies)
            if len(way) == 1 and not is_needed:
                is_needed = self._belongs_to_firing(message, way[0])
            self._results[key] = is_needed
            self._repeated[sender, message.wire] += not is_needed
        return self._results.get(key, False)

    def _receiver_of(self, message: ObservedMessage) -> SerialNode | None:
        node = self._nodes.get(message.receiver)
        is_read = node and not node.why_stopped and message.wire in node.rules.sources
        return node if is_read else None

    def _onward(self, sent: Set[ObservedMessage], passed: Set[str]) -> list[ObservedMessage]:
        """Return the messages that are no replies."""
        return [row for row in sent if (to := self._receiver_of(row)) and to.role not in passed]

    def _is_added_up(
        self, message: ObservedMessage, sender: Step, passed: Set[str], or_counted: bool
    ) -> bool:
        """Return whether even a third copy of a row would add to a total, also behind relays."""
        if not (node := self._receiver_of(message)):
            return False
        rules = node.rules
        operands = 1 if or_counted else 2
        adding = [rule for rule in rules.writers(message.wire) if rules.operands(rule) >= operands]
        if not (adding or rules.wires_of(rules.rules_fired_by(message.wire))):
            return False
        unit = [node.arrival_of(message)]
        passed = {*passed, node.role}
        sent: set[ObservedMessage] = set()
        for state, time in (node.state_at(sender.seen.number), (node.state, node.time)):
            if trial := node.try_message(state, time, unit, after=(unit, unit)):
                twice, thrice = trial
                changed = thrice.differing_tables(twice)
                if any(rule.name in thrice.fired and rule.head in changed for rule in adding):
                    return True
                sent |= thrice.sent
        onward = self._onward(sent, passed)
        return any(self._is_added_up(row, sender, passed, or_counted) for row in onward)

    def _belongs_to_firing(self, message: ObservedMessage, firing: Step) -> bool:
        """Return whether a row is an entry of a schedule, or is kept beside the next firing's."""

        def sent_by(distance: int, is_instead: bool = False) -> set[ObservedMessage]:
            effect = firing.node.try_firing(firing, distance, is_instead) or firing.effect
            return {row for row in effect.sent if row.wire == message.wire}

        if message in (following := sent_by(1)) or message in (late := sent_by(MUCH_LATER)):
            return False
        if not late:
            return all(message not in sent_by(distance, is_instead=True) for distance in (-1, 1))
        successors = following or late
        is_replaced = not successors <= firing.effect.sent
        return is_replaced and self._is_kept(message, successors, firing, {firing.node.role})

    def _is_kept(
        self,
        message: ObservedMessage,
        successors: Set[ObservedMessage],
        firing: Step,
        passed: Set[str],
    ) -> bool:
        """Return whether a row adds to a table for good, even after the next firing's rows."""
        if not (node := self._receiver_of(message)):
            return False
        arriving = (row for row in successors if row[:2] == message[:2])
        units = [[node.arrival_of(row)] for row in sorted(arriving, key=str)]
        state, time = node.state_at(firing.seen.number)
        if not (
            units and (trial := node.try_message(state, time, [node.arrival_of(message)], units))
        ):
            return False
        without, taken = trial
        if any(taken.tables[name] > without.tables[name] for name in node.rules.growing_tables):
            return True
        passed = {*passed, node.role}
        onward = self._onward(taken.sent - without.sent, passed)
        return any(self._is_kept(row, without.sent, firing, passed) for row in onward)
