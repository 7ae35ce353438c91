"""Guarantee 5: a transaction takes effect at all its nodes, or at none.

A transaction is what one tag sends on the channels of a `together` line, with one value of its
`per`.  Two transactions may have equal parts.  So the judge looks for some set of committed
transactions that explains how often each part has taken effect.  Each other transaction needs a
reason to abort.

A part is refused if a `refuse` rule matches, or if it misses what `decides`.  Without that line, it
must have each write that is not `optional`.  A part is also refused if it changes only some of the
keys that it lists, or keeps the old value.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence, Set
from itertools import product
from typing import Literal, NamedTuple

from bloomish.runtime.simulation.coordinated.judge.input_row_tracking import TaggedRun
from bloomish.runtime.simulation.coordinated.judge.observations import Deviation, ObservedMessage
from bloomish.runtime.simulation.coordinated.judge.serial_run import SerialNode, Step, TickEffect
from bloomish.runtime.simulation.coordinated.judge.triggered_rules import REFUSAL

MOST_TRIES = 20_000
"""How many sets of committed transactions are tried."""

Outcome = Literal["done", "refused", "either"]


class Transaction(NamedTuple):
    """The parts that a step has sent.  The step's own row is a part if the line names it."""

    step: Step
    parts: frozenset[ObservedMessage]


class AtomicityChecker:
    """Judges the transactions of a run so far."""

    def __init__(self, run: TaggedRun) -> None:
        self._run = run
        self._observed = {message for message, _, _ in run.received}
        found: dict[object, Transaction] = {}
        for step, tag in run.tags.items():
            for transaction in self._transactions_of(step):
                known = found.get((tag, transaction.parts))
                if known is None or known.step.seen.is_undone:
                    found[tag, transaction.parts] = transaction
        self._transactions = [*found.values()]
        self.parts = {part for transaction in self._transactions for part in transaction.parts}
        self.is_decided = True
        """False if a search has reached its limit."""
        self._tries = 0

    def _transactions_of(self, step: Step) -> Iterator[Transaction]:
        intent = self._run.intent
        messages = self._observed.intersection(step.effect.sent)
        for wires in intent.transactions[step.node.role]:
            parts = {message for message in messages if message.wire in wires}
            messages -= parts
            if parts and step.is_one_message:
                own = {message for message in step.messages if message.wire in wires}
                by_value = defaultdict[object, set[ObservedMessage]](set)
                for part in parts:
                    by_value[intent.dividing_values(part)].add(part)
                yield from (Transaction(step, frozenset(one | own)) for one in by_value.values())
            else:
                yield from (Transaction(step, frozenset({part})) for part in parts)

    # ------------------------------------------------------------------ one part

    def _outcome(self, node: SerialNode, wire: str, effect: TickEffect) -> Outcome:
        """Return whether a part has had its effects.  A missed one counts as a refusal."""
        rules, intent = node.rules, self._run.intent
        refusing = rules.refusing_rules(wire)
        effects = rules.effects_if_accepted(wire)
        named = [rule for rule in effects if rule.head in intent.tables(node.role, "decides")]
        optional = intent.tables(node.role, "optional")
        writers = [
            rule
            for first in effects
            if first.head in rules.tables and first.op != "<-"
            for rule in rules.consumers(first.head) or [first]
        ]
        required = named or [rule for rule in writers if rule.head not in optional]
        if any(rule.name not in node.replayed_rules for rule in (*refusing, *required)):
            return "either"
        fired = [rule for rule in required if rule.name in effect.fired]
        heads = Counter(rule.head for rule in required)
        if any(rule.name in effect.fired for rule in refusing) or any(
            heads[rule.head] == 1 and rule.name + REFUSAL in effect.fired for rule in fired
        ):
            return "refused"
        changed = {rule.head for rule in fired}
        return "done" if (changed if named else changed == heads.keys()) else "refused"

    def _outcome_of_take(self, step: Step, part: ObservedMessage) -> Outcome:
        """Return the outcome of a part.  A gateway's part is refused if what it passes on is."""
        rules = step.node.rules
        heads = {rule.head for rule in rules.rules_fired_by(part.wire)}
        deciding = heads & self._run.intent.tables(step.node.role, "decides")
        if rules.writers(part.wire) or rules.refusing_rules(part.wire) or deciding:
            outcome = self._outcome(step.node, part.wire, step.effect)
            return "either" if outcome == "refused" and self._acts_beside(step, part) else outcome
        for onward in self._observed.intersection(step.effect.sent):
            traffic = self._run.traffic[onward]
            if not traffic.takes and self._run.nodes[onward.receiver].has_rejected(onward):
                return "refused"
            if traffic.only_sending and traffic.takes and not self._run.is_reply(traffic.takes[0]):
                if self._outcome_of_take(traffic.takes[0], onward) == "refused":
                    return "refused"
        return "either"

    def _acts_beside(self, step: Step, part: ObservedMessage) -> bool:
        """Return whether a part has an effect before the other parts that share its tick.

        The parts of one transaction take effect together, but the judge's steps take them in turn.
        """
        own = (one.parts for one in self._transactions if part in one.parts)
        others = frozenset[ObservedMessage]().union(*own)
        first = step
        for earlier in reversed(step.node.steps[: step.node.steps.index(step)]):
            if earlier.seen is not step.seen or not others.issuperset(earlier.messages):
                break
            first = earlier
        trial = first is not step and step.node.try_message(first.before, step.seen.time, step.rows)
        return bool(trial and self._outcome(step.node, part.wire, trial[1]) == "done")

    def _outcomes(self, part: ObservedMessage) -> Counter[Outcome]:
        return Counter(self._outcome_of_take(step, part) for step in self._run.traffic[part].takes)

    # ------------------------------------------------------------------ all parts

    def find(self) -> Iterator[Deviation]:
        """Yield an objection for each torn transaction, and for each that has never ended."""
        for group in self._groups_with_equal_parts():
            uses = Counter(part for transaction in group for part in transaction.parts)
            outcomes = {part: self._outcomes(part) for part in uses}
            least = {part: min(outcomes[part]["done"], uses[part]) for part in uses}
            most = {part: outcomes[part]["done"] + outcomes[part]["either"] for part in uses}
            if not self._can_commit(group, least, most, set()):
                yield self._torn(group, outcomes)
                continue
            unexplained = [
                transaction
                for transaction in group
                if any(least[part] < uses[part] for part in transaction.parts)
                if not self._may_abort(transaction, outcomes)
            ]
            if unexplained and not self._can_commit(group, least, most, {*unexplained}):
                part = min(unexplained[-1].parts, key=str)
                text = "its transaction has had no effect, although no node would refuse its part"
                yield Deviation("lost:", part.receiver, part.wire, part.values, text)

    def _groups_with_equal_parts(self) -> Iterator[list[Transaction]]:
        users: dict[ObservedMessage, list[Transaction]] = defaultdict(list)
        for transaction in self._transactions:
            for part in transaction.parts:
                users[part].append(transaction)
        left = dict.fromkeys(self._transactions)
        while left:
            group = [left.popitem()[0]]
            for transaction in group:  # the list grows while it is read
                for part in transaction.parts:
                    for other in users.pop(part, ()):
                        if other in left:
                            del left[other]
                            group.append(other)
            yield group

    def _can_commit(
        self,
        group: Sequence[Transaction],
        least: dict[ObservedMessage, int],
        most: dict[ObservedMessage, int],
        needed: set[Transaction],
    ) -> bool:
        """Return whether some transactions, with all `needed` ones, use each part often enough."""
        parts = [*least]
        remaining = Counter(part for transaction in group for part in transaction.parts)
        counts = {(0,) * len(parts)}
        for transaction in group:
            remaining -= Counter(transaction.parts)
            added = [part in transaction.parts for part in parts]
            committed = {tuple(map(sum, zip(count, added, strict=True))) for count in counts}
            counts = {
                count
                for count in (committed if transaction in needed else committed | counts)
                if all(
                    least[part] - remaining[part] <= number <= most[part]
                    for part, number in zip(parts, count, strict=True)
                )
            }
            self._tries += len(counts)
            if self._tries > MOST_TRIES + len(self._transactions) * 4:
                self.is_decided = False
                return True
        return bool(counts)

    def _may_abort(
        self, transaction: Transaction, outcomes: dict[ObservedMessage, Counter[Outcome]]
    ) -> bool:
        """Return whether some node has refused its part, or would have at some moment."""
        step = transaction.step
        parts = transaction.parts
        has_restarted = any(number > step.seen.number for number in step.node.restarts)
        is_durable = all(step.node.rules.sources[part.wire].durable for part in parts)
        if step.seen.is_undone or not step.is_one_message or (has_restarted and not is_durable):
            return True
        groups = self._run.intent.transactions[step.node.role]
        unseen = {message.wire for message in step.effect.sent - self._observed}
        if any(group & unseen for group in groups):
            return True  # a part is hidden, or goes to a node that does not read it
        if any(self._run.traffic[part].may_repeat or outcomes[part]["refused"] for part in parts):
            return True
        return any(self._may_be_refused(part, parts, step.seen.number) for part in parts)

    def _may_be_refused(
        self, part: ObservedMessage, parts: Set[ObservedMessage], since: int
    ) -> bool:
        """Return whether a node would have refused a part at some moment since an observation.

        The part is tried alone, after each of the node's other parts, and after all of them.
        """
        node = self._run.nodes[part.receiver]
        others = [
            [node.arrival_of(other)]
            for other in sorted(parts - {part}, key=str)
            if other.receiver == part.receiver and other.wire in node.rules.sources
        ]
        earlier = [[], *([one] for one in others), *[others] * (len(others) > 1)]
        for (state, time), units in product(node.states_since(since), earlier):
            trial = node.try_message(state, time, [node.arrival_of(part)], [*units, ()])
            if trial is None or self._outcome(node, part.wire, trial[1]) != "done":
                return True
        return False

    def may_have_aborted(self, message: ObservedMessage, since: int) -> bool:
        """Return whether a row is a part of the transaction that it causes, and that may abort.

        No step shows such a transaction, because the node has never taken the row.
        """
        node = self._run.nodes[message.receiver]
        groups = (
            group for group in self._run.intent.transactions[node.role] if message.wire in group
        )
        if not (wires := next(groups, None)):
            return False
        parts = {message}
        for state, time in node.states_since(since):
            if trial := node.try_message(state, time, [node.arrival_of(message)]):
                parts.update(sent for sent in trial[1].sent if sent.wire in wires)
        return any(
            not self._is_read(part) or self._may_be_refused(part, parts, since)
            for part in parts
            if part.receiver in self._run.nodes
        )

    def _is_read(self, part: ObservedMessage) -> bool:
        """Return whether a rule of its receiver reads a part.  Otherwise nobody can vote for it."""
        rules = self._run.nodes[part.receiver].rules
        return part.wire in rules.sources and bool(rules.rules_fired_by(part.wire))

    @staticmethod
    def _torn(
        group: Sequence[Transaction], outcomes: dict[ObservedMessage, Counter[Outcome]]
    ) -> Deviation:
        def successes(part: ObservedMessage) -> tuple[int, str]:
            return outcomes[part]["done"], str(part)

        def spread(transaction: Transaction) -> int:
            return (
                max(map(successes, transaction.parts))[0]
                - min(map(successes, transaction.parts))[0]
            )

        parts = max(group, key=spread).parts
        done = max(parts, key=successes)
        missing = min(parts, key=successes)
        what = "was refused" if outcomes[missing]["refused"] else "was never taken"
        text = f"it has taken effect, although {missing} {what}"
        return Deviation("torn transaction:", done.receiver, done.wire, done.values, text)
