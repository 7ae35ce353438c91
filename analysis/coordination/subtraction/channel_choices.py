"""What each channel gets, once the plan has its logs, commits, waits and queues."""

from collections.abc import Collection, Iterator
from dataclasses import replace
from functools import cached_property
from itertools import combinations_with_replacement

from bloomish import ir
from bloomish.analysis.coordination.attempt.plan_in_progress import PlanAttempt
from bloomish.analysis.coordination.facts.channel_rules import (
    is_order_visible,
    may_arrive_in_any_order,
    may_undo_a_timeout,
)
from bloomish.analysis.coordination.facts.commutation import order_dependencies
from bloomish.analysis.coordination.facts.effect_properties import (
    is_idempotent,
    is_read,
    is_timed,
    merges,
    only_shows,
)
from bloomish.analysis.coordination.facts.effects import Arrival, Effect
from bloomish.analysis.coordination.facts.queue_rules import is_confluent
from bloomish.analysis.coordination.intent.channel_guarantees import logged_arrivals_by_role
from bloomish.analysis.coordination.intent.declared_intent import assume_line_text
from bloomish.analysis.coordination.intent.repeated_channels import RepeatedChannels
from bloomish.analysis.coordination.order.mechanism import Log, Queue
from bloomish.analysis.coordination.plan import ledger
from bloomish.analysis.coordination.plan.coordination_plan import Insertion
from bloomish.analysis.coordination.plan.ledger import Exemption, LedgerEntry
from bloomish.analysis.coordination.seal.mechanism import Seal
from bloomish.ir.walk import mentions

IN_ORDER = "each row arrives once, in the order of its sender"
MAY_BE_LOST = "a row may be lost, but none is repeated or overtaken"
SKIPPED_FIRING = "sent for ever, so a lost row is a skipped firing"
BOUNDED = "a node that is down misses the rows beyond 4,096 messages"
UNDECIDED = "a client that restarts loses the rows that are not yet decided"
PROOFS = {
    "for ever": "sent for ever, and a copy changes nothing",
    "until acknowledged": "repeated until acknowledged, and a copy changes nothing",
}
EXCEPTIONS: dict[Exemption, tuple[str, str]] = {
    "read": ("a crash may lose or repeat a read, or its answer", "fifo=True"),
    "signed": ("each replica sends its own row, which may be lost, repeated or overtaken", ""),
    "each copy": ("each copy sends the row, so it is shown several times", ""),
    "lattice": ("two rows with one key may merge, although each has an effect", ""),
    "protocol": ("a `protocol` answers for its rows", ""),
    "outside": ("its sender is outside the cluster", ""),
}
"""For each exception: what may happen, and the option of the channel that prevents it."""


def _exception(channel: str, mechanism: str, name: Exemption) -> LedgerEntry:
    reason, option = EXCEPTIONS[name]
    return LedgerEntry(
        "channel", channel, mechanism, "exception", reason, exception=name, otherwise=option
    )


class ChannelChoices:
    """Writes the ledger's entries for channels."""

    def __init__(self, attempt: PlanAttempt) -> None:
        self._attempt = attempt
        self._guarantees = attempt.channel_guarantees
        self._effects = self._guarantees.effects
        self._result = attempt.result.inference.system
        self._verdicts = {one.collection: one.word for one in attempt.result.report.verdicts}
        self._logs = logged_arrivals_by_role(attempt.insertions)
        self._carriers: dict[str, list[Insertion]] = {}
        for insertion in attempt.insertions:
            for entry in insertion.entries * (insertion.carries_entries or insertion.has_log):
                self._carriers.setdefault(entry, []).append(insertion)
        self._parts = attempt.transactions.transaction_channels.channels
        made_durable = {id for id, node in self._result.nodes.items() if node.collection.durable}
        self._kept = {*self._parts, *made_durable, *self._noted_losses()}
        self.repeated = RepeatedChannels(
            self._effects, self._kept, self._guarantees.stated.lossy_channels
        )

    @property
    def doubts(self) -> list[Effect]:
        """The standing rules for which it matters whether their channel repeats a row."""
        return [send for send in self.repeated.doubts if send.head.id not in self._carriers]

    def _is_sent(self, channel: str) -> bool:
        return bool(self._result.producers.get(channel))

    def _noted_losses(self) -> Iterator[str]:
        """Yield the channels whose rows a durable table would miss, by the prover's notes."""
        for point in self._attempt.result.report.notes:
            for unit in self._effects.system.units_of_rule(point.role, point.rule):
                sends = (one for one in self._effects.producers[unit.head] if one.unit is unit)
                if unit.op == "<~" and not all(map(self._guarantees.repeated.repeats, sends)):
                    yield unit.head

    def entries(self) -> Iterator[LedgerEntry]:
        effects = self._effects
        for id, node in effects.nodes.items():
            if node.kind != "channel" or not effects.receivers[id]:
                continue
            if not effects.system.producers[id]:
                yield _exception(id, ledger.PLAIN, "outside")
            elif id in self._carriers:
                for carrier in self._carriers[id]:
                    yield from self._carried(id, carrier)
                waits = (one for one in self._carriers[id] if one.carried_as == ledger.WAIT)
                is_held = any(not isinstance(one, Seal) for one in waits)
                if self._is_sent(id) and not is_held:  # some senders or receivers are beside it
                    yield from self._chosen(id, node.collection)
            elif effects.is_of_a_protocol(id) or id not in self.repeated.channels:
                yield _exception(id, self._as_declared(node.collection), "protocol")
            else:
                chosen = [*self._chosen(id, node.collection)]
                yield from chosen
                if node.lattices and self._is_each_row_needed(id):
                    yield _exception(id, chosen[0].mechanism, "lattice")
        yield from self._reordered_channels()

    def _is_each_row_needed(self, channel: str) -> bool:
        effects = self._effects
        return not (
            channel in self.repeated.all
            or merges(effects, channel)
            or is_idempotent(effects, channel)
        )

    @staticmethod
    def _as_declared(channel: ir.Collection) -> str:
        if channel.for_reads:
            return ledger.IN_MEMORY if channel.fifo else ledger.ONCE_IN_MEMORY
        if channel.durable:
            return ledger.FIFO if channel.fifo else ledger.DURABLE
        return ledger.LOSSY if channel.loss else ledger.PLAIN

    def _chosen(self, id: str, declared: ir.Collection) -> Iterator[LedgerEntry]:
        """Yield the entries of a channel that no log, commit or wait carries."""
        effects = self._effects
        if declared.for_reads or declared.loss:  # a printed plan has decided that
            yield LedgerEntry("channel", id, self._as_declared(declared), "stated", "as declared")
        elif declared.fifo:
            yield LedgerEntry("channel", id, ledger.FIFO, reason=IN_ORDER)
        elif rule := self.repeated.plain.get(id):
            entry = LedgerEntry("channel", id, ledger.PLAIN, "proved", PROOFS[rule], rule=rule)
            if rule == "for ever" and may_undo_a_timeout(effects, id):
                entry = replace(entry, mechanism=ledger.LOSSY, reason=SKIPPED_FIRING)
            yield entry
        elif id in self.repeated.all or self._is_repeated_until_answered(id):
            yield self._lossy(id, ledger.LOSSY, MAY_BE_LOST)
        elif exception := self._exception_for_replicas(id):
            yield _exception(id, ledger.PLAIN, exception)
        elif may_arrive_in_any_order(effects, id, self._is_confluent(id, declared)):
            mechanism = ledger.DURABLE if id in self._on_disk else ledger.ONCE_IN_MEMORY
            reason = "each row arrives once, and only adds to a result"
            yield LedgerEntry("channel", id, mechanism, "proved", reason, rule="any order")
            if id not in self._on_disk:
                yield _exception(id, mechanism, "read")
        elif declared.durable and self._guarantees.stated.is_unordered(
            self._channels_in_one_order_with(id)
        ):
            yield self._unordered([id], id, ledger.DURABLE)
        elif id not in self._on_disk:
            yield _exception(id, ledger.IN_MEMORY, "read")
            yield from self._for_shown_rows(id, ledger.IN_MEMORY)
        else:
            exceptions = [] if declared.durable else [*self._for_shown_rows(id, ledger.FIFO)]
            yield from exceptions or [LedgerEntry("channel", id, ledger.FIFO, reason=IN_ORDER)]

    def _is_confluent(self, id: str, declared: ir.Collection) -> bool:
        """Test the results behind a channel.  Behind a durable one, they need only converge."""
        same = {"convergent": "eventual"} if declared.durable else {}
        verdicts = {name: same.get(word, word) for name, word in self._verdicts.items()}
        return is_confluent(self._effects.system, [id], verdicts)

    def _channels_in_one_order_with(self, channel: str) -> set[str]:
        """Return a channel, and those of the same two roles whose rows it must not overtake."""
        effects = self._effects

        def links(id: str) -> set[tuple[str, str]]:
            sends, receivers = effects.producers[id], effects.receivers[id]
            return {(send.unit.role, to.role) for send in sends for to in receivers}

        beside = (id for id in self.repeated.channels if links(id) & links(channel))
        return {channel, *(id for id in beside if is_order_visible(effects, channel, id))}

    def _unordered(self, channels: Collection[str], id: str, mechanism: str) -> LedgerEntry:
        is_stated = self._guarantees.stated.is_unordered(channels)
        reason = "a sender's row may overtake its earlier ones"
        line = assume_line_text("unordered", sorted(channels))
        basis: ledger.Basis = "stated" if is_stated else "asked"
        return LedgerEntry("channel", id, mechanism, basis, reason, line=line)

    def _lossy(self, id: str, mechanism: str, reason: str) -> LedgerEntry:
        basis: ledger.Basis = "stated" if id in self._guarantees.stated.lossy_channels else "asked"
        line = assume_line_text("lossy", [id])
        return LedgerEntry("channel", id, mechanism, basis, reason, line=line)

    def _is_repeated_until_answered(self, channel: str) -> bool:
        """Return whether a channel stays lossy until the author has answered a question on it."""
        is_asked = any(send.head.id == channel for send in self.repeated.doubts)
        sends = self._effects.producers[channel]
        return (
            is_asked
            and channel not in self._kept
            and all(is_timed(self._effects, send) for send in sends)
        )

    def _exception_for_replicas(self, channel: str) -> Exemption:
        """Return why the rows that all replicas of a log send need not be kept, or ""."""
        effects = self._effects
        if not self._guarantees.is_sent_by_all_replicas(channel, self._logs):
            return ""
        is_queued = channel in self._attempt.entries_of(Queue)
        if channel in self._kept or is_queued:
            return ""
        sends = effects.producers[channel]
        if all(any(mentions(arg, ir.Here) for arg in send.args[1:]) for send in sends):
            return "signed"
        return "each copy" if only_shows(effects, channel) else ""

    def _for_shown_rows(self, channel: str, mechanism: str) -> Iterator[LedgerEntry]:
        effects = self._effects
        if not only_shows(effects, channel) or channel in self._kept:
            return
        if channel in self._guarantees.stated.bounded_channels:
            line = assume_line_text("bounded", [channel])
            yield LedgerEntry("channel", channel, mechanism, "stated", BOUNDED, line=line)
        causes = (cause for send in effects.producers[channel] for cause in effects.causes(send))
        for cause in causes:
            has_copies = not self._copies.isdisjoint(cause.written | cause.read)
            is_spread = self._guarantees.message_paths.is_spread(cause.role, cause.id)
            if has_copies and is_spread and cause.role not in self._logs:
                yield _exception(channel, mechanism, "each copy")
                return

    # ------------------------------------------------------------------ in memory, or on the disk

    @cached_property
    def _copies(self) -> set[str]:
        stated = self._guarantees.stated
        return {table for table in stated.tables if stated.declared_kind(table) == "copies"}

    @cached_property
    def _lasting(self) -> set[str]:
        """The collections for which a crash is no excuse."""
        result = self._result.nodes
        return {
            id
            for id, node in self._effects.nodes.items()
            if id in self._kept
            or id in self._carriers
            or node.collection.final
            or (id in result and result[id].collection.durable)
        } | {
            entry
            for insertion in self._attempt.insertions
            if not (insertion.has_queue or insertion.auxiliary_name)
            for entry in insertion.entries
        }

    @cached_property
    def _on_disk(self) -> set[str]:
        """The channels that outlast a crash.  Only reads that touch nothing lasting do not."""
        effects = self._effects
        channels = [id for id in self.repeated.channels if id not in self.repeated.all]
        on_disk = {
            id
            for id in channels
            if not is_read(effects, id)
            or self._lasting & effects.system.downstream_collections([id])
        }

        def follows(send: Effect) -> bool:
            if is_timed(effects, send):
                return not self._lasting.isdisjoint(send.reads) or self._writes_to_last(send)
            return self._writes_to_last(send) or not send.events.isdisjoint(on_disk | self._lasting)

        while more := {id for id in channels if any(map(follows, effects.producers[id]))} - on_disk:
            on_disk |= more
        return on_disk

    def _writes_to_last(self, send: Effect) -> bool:
        """Return whether the cause of a row changes something lasting, or starts a transaction."""
        return any(
            self._lasting & cause.written or any(one.head.id in self._parts for one in cause.sends)
            for cause in self._effects.causes(send)
        )

    # ------------------------------------------------------------------ logs, commits and waits

    def _carried(self, id: str, carrier: Insertion) -> Iterator[LedgerEntry]:
        if carrier.deduplicates_entries:
            yield LedgerEntry("channel", id, ledger.DEDUPLICATED, reason=IN_ORDER)
            return
        mechanism = carrier.carried_as
        repeated = self._guarantees.repeated
        is_log = isinstance(carrier, Log)
        if is_log and (rule := repeated.plain.get(id)):
            yield LedgerEntry("channel", id, mechanism, "proved", PROOFS[rule], rule=rule)
        elif is_log and id in repeated.all:
            yield self._lossy(id, mechanism, "a row may be lost")
        elif isinstance(carrier, Log) and id in carrier.unkept:
            if id in self._guarantees.stated.forgetful:
                line = assume_line_text("forgets", [id])
                yield LedgerEntry("channel", id, mechanism, "stated", UNDECIDED, line=line)
            else:
                yield _exception(id, mechanism, "read")
        else:
            yield LedgerEntry("channel", id, mechanism, reason="each row takes effect once")

    def _reordered_channels(self) -> Iterator[LedgerEntry]:
        """Yield the entries of logs and commits at which a sender's rows may change places.

        One log or commit keeps the order in which one node gives it rows.  So this concerns only
        several shards, rows that pass beside it, and rows that different replicas may send.
        """
        effects = self._effects
        for carrier in self._attempt.insertions:
            if not isinstance(carrier, Log) and carrier.carried_as != ledger.COMMIT:
                continue
            loose = carrier.unordered if isinstance(carrier, Log) else carrier.entries
            roles = {to.role for id in loose for to in effects.receivers[id]}
            arrivals = [
                arrival
                for arrival in effects.arrivals.values()
                if arrival.role in roles and effects.producers[arrival.id]
            ]
            swapped = {
                arrival.id
                for pair in combinations_with_replacement(arrivals, 2)
                if any(arrival.id in loose for arrival in pair)
                if not all(self._keeps_order(carrier, arrival.id) for arrival in pair)
                if self._depend_on_order(*pair)
                for arrival in pair
            }
            for id in sorted(swapped.intersection(loose)):
                yield self._unordered(swapped, id, carrier.carried_as)

    def _keeps_order(self, carrier: Insertion, channel: str) -> bool:
        senders = {send.unit.role for send in self._effects.producers[channel]} - {carrier.role}
        is_one_voice = any(one.deduplicates_entries for one in self._carriers.get(channel, ()))
        has_one_sender = is_one_voice or senders.isdisjoint(self._logs)
        is_sharded = isinstance(carrier, Log) and carrier.shards > 1
        return not is_sharded and channel in carrier.entries and has_one_sender

    def _depend_on_order(self, first: Arrival, second: Arrival) -> bool:
        effects = self._effects
        mine, theirs = ({s.unit.role for s in effects.producers[one.id]} for one in (first, second))
        is_one_link = first.role == second.role and bool(mine & theirs)
        return is_one_link and any(order_dependencies(effects, first, second))
