"""Was each message taken as often as the original nodes have sent it, and in their order?

| message | at most | at least |
|---|---|---|
| plain | any number of times, if it was sent | once, if the run has lost nothing |
| durable | as often as it was sent | as often as it was sent |
| part of a transaction | as its channel says | once, unless the transaction was aborted |
| row of an input | as often as it was given | the same, if its node never crashed |

A message that the original repeats for ever must arrive once, and may arrive any number of times.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Set
from itertools import pairwise

from bloomish import ir
from bloomish.checks.ephemeral_collections import SOURCES
from bloomish.ir.variable_binding import is_positive
from bloomish.runtime.simulation.coordinated.message_history import Deviation, Message, MessageEvent
from bloomish.runtime.simulation.coordinated.original_program import (
    ChangedRole,
    has_lattice,
    wire_name,
)
from bloomish.runtime.simulation.coordinated.shadow_node import ShadowNode

_COUNTS_AS = {"rejected": "taken"}


class DeliveryLedger:
    """The messages of a run so far.

    `inserted` has the rows that a test has put on channels, by wire name. `behind_seals` has the
    messages that sealed rules should send, or is None if they are unknown. `is_calm` is true if the
    run has lost no message, and no node has crashed.
    """

    def __init__(
        self,
        shadows: Mapping[str, ShadowNode],
        inserted: Set[tuple[str, object]],
        behind_seals: Set[Message] | None,
        is_calm: bool,
    ) -> None:
        self._shadows = shadows
        self._inserted = inserted
        self._is_calm = is_calm
        self._counts: dict[str, Counter[Message]] = defaultdict(Counter)
        self._ever: dict[str, Counter[Message]] = defaultdict(Counter)
        self._senders: dict[Message, list[tuple[ShadowNode, MessageEvent]]] = defaultdict(list)
        self._possible = set(behind_seals or ())
        self._unknown: set[str] = set()
        """The wire names of the channels on which some rows were sent without a journal entry."""
        self._repeated: set[str] = set()
        for shadow in shadows.values():
            self._record_shadow(shadow, behind_seals is not None)

    def _record_shadow(self, shadow: ShadowNode, knows_seals: bool) -> None:
        role = shadow.role
        for entry in shadow.journal.entries:
            self._counts[_COUNTS_AS.get(entry.what, entry.what)][entry.message] += 1
            if entry.what in ("sent", "skipped"):
                self._senders[entry.message].append((shadow, entry))
        for entry in (*shadow.journal.entries, *shadow.journal.undone):
            self._ever[_COUNTS_AS.get(entry.what, entry.what)][entry.message] += 1
            if entry.what not in ("taken", "rejected"):
                self._possible.add(entry.message)
        self._repeated |= role.repeating_wires
        for channel, _ in role.sending_rules():
            name = channel.name
            is_sealed = (
                name in role.waiting_collections
                and knows_seals
                and name not in role.nondeterministic_collections
            )
            is_merged = has_lattice(channel) or has_lattice(role.declared_after[name])
            if not shadow.follows or is_merged or (name in role.left_out and not is_sealed):
                self._unknown.add(wire_name(channel))
            elif is_sealed:
                self._repeated.add(wire_name(channel))

    def _receiver_and_collection(self, message: Message) -> tuple[ShadowNode, ir.Collection] | None:
        """Return the receiver of a message and its collection, or None if it cannot be judged."""
        shadow = self._shadows.get(message.receiver)
        if shadow is None or not shadow.follows:
            return None
        collection = shadow.role.stand_ins_by_wire.get(message.wire)
        return None if collection is None or has_lattice(collection) else (shadow, collection)

    def _deviation(self, kind: str, message: Message, text: str) -> Deviation:
        return Deviation(kind, message.receiver, message.wire, message.values, text)

    # ------------------------------------------------------------------ at most

    def excess_deliveries(self) -> Iterator[Deviation]:
        """Yield the messages that nobody has sent, or that were taken too often or too early."""
        for message in self._ever["taken"]:
            if (
                found := self._receiver_and_collection(message)
            ) is None or message.wire in self._unknown:
                continue
            receiver, collection = found
            if (message.wire, message.values) in self._inserted:
                continue
            times = self._counts["taken"][message]
            sent = len(self._senders.get(message, ()))
            if collection.kind == "input":
                sent = self._ever["given"][message]
            is_counted = collection.durable and message.wire not in self._repeated
            if (
                collection.name in receiver.role.transactional_collections
            ):  # equal parts of one tick stay apart
                is_counted &= all(entry.alone for _, entry in self._senders.get(message, ()))
            if message not in self._possible:
                yield self._deviation("invented:", message, "nobody has sent it to this node")
            elif is_counted or collection.kind == "input":
                if times > sent + self._ever["aborted"][message]:
                    text = f"it was sent {_times_text(sent)}, and taken {_times_text(times)}"
                    yield self._deviation("invented:", message, text)
        for shadow in self._shadows.values():
            yield from self._fifo_violations(shadow)

    def _fifo_violations(self, receiver: ShadowNode) -> Iterator[Deviation]:
        """Yield the messages of FIFO channels that were taken before an earlier one."""
        role = receiver.role
        streams: dict[object, list[tuple[int, int, Message]]] = defaultdict(list)
        if receiver.follows:
            for entry in receiver.journal.entries:
                senders = self._senders.get(entry.message, ())
                wire = entry.message.wire
                if entry.what == "taken" and len(senders) == 1 and wire not in self._repeated:
                    channel = role.stand_ins_by_wire[wire]
                    sender, sent = senders[0]
                    if role.declared_after[channel.name].fifo or channel.fifo:
                        # The user's FIFO channels are ordered together. Each inserted FIFO channel
                        # is ordered separately.
                        order = sender.node.name, "" if channel.fifo else wire
                        streams[order].append((sent.tick, entry.tick, entry.message))
        for stream in streams.values():
            for first, second in pairwise(sorted(stream, key=lambda entry: entry[:2])):
                if first[1] > second[1] and second[2].wire not in self._unknown:
                    text = f"it has overtaken {first[2]} on a FIFO channel"
                    yield self._deviation("out of order:", second[2], text)

    def wrong_agreed_times(self) -> Iterator[Deviation]:
        """Yield the commands whose agreed time is not between their sending and their delivery.

        Call this only if all clocks are right.
        """
        for shadow in self._shadows.values():
            role = shadow.role
            if not role.agreed_time or not shadow.follows:
                continue
            for entry in shadow.journal.entries:
                message = entry.message
                if (
                    entry.what == "taken"
                    and role.stand_ins_by_wire[message.wire].name in role.log_stand_ins
                ):
                    senders = self._senders.get(message, ())
                    # A crash may have undone the tick that first sent the message.
                    is_known = len(senders) == self._ever["sent"][message]
                    is_known &= message.wire not in self._unknown
                    is_known &= (
                        role.stand_ins_by_wire[message.wire].name in role.joined_with_agreed_time
                    )
                    sent = (sender.time for _, sender in senders if is_known)
                    if not min(sent, default=0.0) <= entry.time <= entry.clock:
                        text = f"its agreed time is {entry.time - entry.clock:+.6f} s off the clock"
                        yield self._deviation("false plan:", message, text)

    # ------------------------------------------------------------------ at least

    def missing_deliveries(self) -> Iterator[Deviation]:
        """Yield the messages that the original would deliver, and that were not taken so far."""
        taken = self._counts["taken"]
        aborted = self._counts["aborted"]
        for message, senders in self._senders.items():
            if (found := self._receiver_and_collection(message)) is None:
                continue
            role = found[0].role
            name = found[1].name
            sent = len(senders)
            is_of_replicas = name in role.transactional_collections and any(
                shadow.role.shared_logs for shadow, _ in senders
            )
            if (
                name in role.heard_channels or is_of_replicas
            ):  # all replicas together send each message once
                sent = max(Counter(sender for sender, _ in senders).values())
            if name not in role.reliable_channels:
                sent = self._is_calm and any(entry.what == "sent" for _, entry in senders)
            elif not role.is_durable(name) or message.wire in self._repeated:
                sent = 1
            if taken[message] + aborted[message] < sent:
                yield self._lost_message(message, role, name)
        for message, times in self._counts["given"].items():
            if (found := self._receiver_and_collection(message)) and found[0].node.incarnation == 1:
                if taken[message] + aborted[message] < times:
                    yield self._deviation("lost:", message, "the rules of its node never got it")
        for shadow in self._shadows.values():
            if shadow.follows and shadow.node.up:
                for message in shadow.standing_messages():
                    if self._receiver_and_collection(message) and not (
                        self._ever["taken"][message] or aborted[message]
                    ):
                        text = (
                            f"it never arrives, although the original {shadow.node.name} repeats it"
                        )
                        yield self._deviation("lost:", message, text)
            yield from self._atomicity_violations(shadow)

    def _lost_message(self, message: Message, role: ChangedRole, name: str) -> Deviation:
        sender, sent = self._senders[message][-1]
        if name in role.transactional_collections:
            for other in self._transaction_parts(sender).get(sent.tick, ()):
                if other != message and self._counts["taken"][other]:
                    text = f"it was never taken, unlike {other}, and nothing was aborted"
                    return self._deviation("torn transaction:", message, text)
            return self._deviation("lost:", message, "its transaction has never ended")
        times = sum(shadow is sender for shadow, _ in self._senders[message])
        taken = self._counts["taken"][message]
        text = f"the original {sender.node.name} sends it {_times_text(times)}"
        if sent.what == "skipped":
            text += ", for a command that a snapshot has skipped"
        why = "its channel is durable" if role.is_durable(name) else "the network has lost nothing"
        return self._deviation(
            "lost:", message, f"{text}; it was taken {_times_text(taken)}; {why}"
        )

    def _transaction_parts(self, sender: ShadowNode) -> dict[int, list[Message]]:
        """Return the messages that `sender` has sent as parts of transactions, by tick.

        Only ticks in which exactly one row arrived count.
        """
        parts: dict[int, list[Message]] = defaultdict(list)
        for entry in sender.journal.entries:
            if (
                entry.what == "sent"
                and entry.alone
                and (found := self._receiver_and_collection(entry.message))
            ):
                if found[1].name in found[0].role.transactional_collections:
                    parts[entry.tick].append(entry.message)
        return parts

    def _atomicity_violations(self, sender: ShadowNode) -> Iterator[Deviation]:
        """Yield an objection for each transaction with one part committed and one aborted."""
        role = sender.role
        taken = self._counts["taken"]
        aborted = self._counts["aborted"]
        indirect = {
            wire_name(channel)
            for channel, rule in role.sending_rules()
            if not any(
                is_positive(literal) and role.declared[literal.collection].kind in SOURCES
                for literal in rule.body
            )
        }
        if not aborted:
            return
        for parts in self._transaction_parts(sender).values():
            parts = [
                message
                for message in parts
                if len(self._senders[message]) == 1 and message.wire not in indirect
            ]
            rest = [message for message in parts if taken[message] and not aborted[message]]
            # If a part was both taken and aborted, the abort was that of another transaction.
            if rest and (
                failed := [message for message in parts if aborted[message] and not taken[message]]
            ):
                text = f"it was committed, although {failed[0]} was aborted"
                yield self._deviation("torn transaction:", rest[0], text)


def _times_text(number: int) -> str:
    return "once" if number == 1 else f"{number} times"
