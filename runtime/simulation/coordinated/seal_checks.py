"""Checks that sealed results equal what the original program derives from all rows at once.

A seal holds a rule back, so that rule cannot be compared tick by tick.  Instead, a new original
node takes all of its rows in one tick.  The receivers of its messages are evaluated in the same
way.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence

from bloomish import ir
from bloomish.runtime.evaluate.evaluator import Row, TickFailed
from bloomish.runtime.input.end_of_input import end_inputs
from bloomish.runtime.simulation.coordinated.judge.observations import (
    Deviation,
    ObservedMessage,
    format_rows,
    has_lattice,
    make_message,
    wire_name,
)
from bloomish.runtime.simulation.coordinated.shadow_node import (
    STEPS,
    ShadowNode,
    rows_only_in,
)

Part = dict[str, object]
"""The values that name a part of a stream, by column."""


class SealedResults:
    """What the rules behind seals should derive and send, after the rows of a run so far."""

    def __init__(self, shadows: Mapping[str, ShadowNode]) -> None:
        self._shadows = shadows
        self._behind = [shadow for shadow in shadows.values() if shadow.role.seal_dependents]
        self._rows: dict[str, dict[str, list[Row]]] = {}
        self.sent: set[ObservedMessage] | None = None
        """None if the results cannot be known."""
        if self._behind and self._is_determined():
            try:
                self.sent = self._evaluate_all()
            except TickFailed:  # no verdict covers rules that fail
                self._rows.clear()

    def _is_determined(self) -> bool:
        sealed = {
            wire_name(shadow.role.declared[name])
            for shadow in self._behind
            for name in shadow.role.sealed_collections
        }
        return not any(
            not shadow.follows
            or shadow.node.rejected_rows.total
            or self._has_late_rows(shadow)
            or any(
                wire_name(channel) in sealed
                and (
                    channel.name in shadow.role.nondeterministic_collections or has_lattice(channel)
                )
                for channel, _ in shadow.role.sending_rules()
            )
            for shadow in self._shadows.values()
        )

    def _evaluate_all(self) -> set[ObservedMessage] | None:
        """Evaluate each node on the others' messages until the set of messages stops changing.

        Return that set, or None if it still changes after `STEPS` passes.
        """
        shadows = self._shadows.values()
        first = set[ObservedMessage]().union(*(shadow.sent for shadow in shadows))
        sent: set[ObservedMessage] = set()
        for _ in range(STEPS):
            before = sent
            known = first | sent
            sent = {
                sent_message
                for shadow in self._behind
                for sent_message in self._evaluate(shadow, known)
            }
            if sent == before:
                return sent
        self._rows.clear()
        return None

    def _evaluate(
        self, shadow: ShadowNode, messages: set[ObservedMessage]
    ) -> Iterator[ObservedMessage]:
        role = shadow.role
        node = shadow.node.name
        evaluator = shadow.make(role.sealed_batch_program, role.externals)
        for _, name, row in shadow.inputs:
            if name in role.stand_ins:
                evaluator.insert(name, [row])
        for channel in map(
            role.declared.__getitem__, role.sealed_collections - role.stand_ins.keys()
        ):
            mine = (
                sent_message
                for sent_message in messages
                if sent_message[:2] == (node, wire_name(channel))
            )
            evaluator.insert(channel.name, [(node, *sent_message.values) for sent_message in mine])
        rows = self._rows[node] = defaultdict(list)
        for _ in range(STEPS):
            tick = evaluator.tick()
            for name, events in tick.events.items():
                rows[name] += events
            yield from (make_message(to, wire, row[1:]) for to, wire, row in evaluator.sends())
            if not tick.again:
                break
        for name in role.seal_dependents & role.promises.keys():
            rows[name] += evaluator.contents(name)

    # ------------------------------------------------------------------ the ends

    @staticmethod
    def _end_rows(shadow: ShadowNode) -> dict[str, list[tuple[int, Part]]]:
        """For each end-of-input collection, return the (tick, part) of each inserted row."""
        return {
            end.collection.name: [
                (tick, _partition_key(end.collection, row, [column.name for column in end.key]))
                for tick, name, row in shadow.inputs
                if name == end.collection.name
            ]
            for end in end_inputs(shadow.role.after)
        }

    def _has_late_rows(self, shadow: ShadowNode) -> bool:
        """Return whether a client has broken its promise that no more rows come."""
        ends = self._end_rows(shadow)
        declared = shadow.role.declared
        return any(
            ended < tick and _partition_key(declared[name], row, [*part]).items() <= part.items()
            for tick, name, row in shadow.inputs
            if name not in ends and declared[name].kind == "input"
            for parts in ends.values()
            for ended, part in parts
        )

    def _end_test(self) -> Callable[[ir.Collection, Row], bool]:
        """Return a test of whether all clients have ended the part to which a row belongs."""
        ends = [
            parts for shadow in self._shadows.values() for parts in self._end_rows(shadow).values()
        ]
        return lambda collection, row: all(
            any(_partition_key(collection, row, [*part]) == part for _, part in parts)
            for parts in ends
        )

    # ------------------------------------------------------------------ objections

    def deviations(self, shown: Callable[[str, str], Sequence[Row]]) -> Iterator[Deviation]:
        """Yield an objection for each sealed result that differs from the original's so far.

        `shown` returns all rows that an output of a node has emitted.
        """
        yield from self._invented_messages()
        has_ended = self._end_test()
        for node, expected in self._rows.items():
            shadow = self._shadows[node]
            role = shadow.role
            evaluator = shadow.node.evaluator
            is_whole = role.gets_all_sealed_rows and (
                shadow.node.incarnation == 1 or role.durable_tables == set(role.tables)
            )
            for name in sorted(
                (role.seal_dependents - role.nondeterministic_collections) & role.promises.keys()
            ):
                collection = role.declared[name]
                word = role.promises[name].word
                if collection.kind not in ("table", "output"):
                    continue
                rows = evaluator.contents(name)
                if word in ("monotone", "snapshot") and not has_lattice(collection):
                    rows = [*dict.fromkeys([*shown(node, name), *rows])]
                    invented = rows_only_in(rows, expected[name])
                elif word in ("monotone", "eventual") and is_whole:
                    invented = [
                        row
                        for row in rows_only_in(rows, expected[name])
                        if has_ended(collection, row)
                    ]
                else:
                    continue
                lost = [
                    row for row in rows_only_in(expected[name], rows) if has_ended(collection, row)
                ]
                if invented:
                    text = (
                        f"it has {format_rows(name, invented)}, unlike the original with all rows"
                    )
                    yield Deviation("invented:", node, name, None, text)
                elif lost and is_whole and word != "snapshot":
                    text = (
                        f"it lacks {format_rows(name, lost)}, which the original has with all rows"
                    )
                    yield Deviation("lost:", node, name, None, text)

    def _invented_messages(self) -> Iterator[Deviation]:
        """Yield the messages of waiting rules that the original with all rows does not send."""
        if self.sent is None:
            return
        waiting: set[str] = set()
        unknown: set[str] = set()
        possible = set(self.sent)
        for shadow in self._shadows.values():
            role = shadow.role
            possible |= shadow.sent
            for channel, _ in role.sending_rules():
                is_merged = has_lattice(channel) or has_lattice(role.declared_after[channel.name])
                is_certain = not (is_merged or channel.name in role.nondeterministic_collections)
                if is_certain and channel.name in role.waiting_collections:
                    waiting.add(wire_name(channel))
                elif channel.name in role.hidden_collections:
                    unknown.add(wire_name(channel))
        for shadow in self._shadows.values():
            for message in shadow.taken_messages():
                if message.wire in waiting - unknown and message not in possible:
                    text = "the original with all rows does not send it"
                    yield Deviation("invented:", *message, text)

    @property
    def has_rows(self) -> bool:
        """Whether a rule that waits for a seal should have derived something."""
        return bool(self.sent) or any(
            rows.get(name)
            for node, rows in self._rows.items()
            for name in self._shadows[node].role.waiting_collections
        )


def _partition_key(collection: ir.Collection, row: Row, key: Sequence[str]) -> Part:
    """Return a row's values for the columns of `key` that its collection has."""
    values = dict(zip((column.name for column in collection.columns), row, strict=True))
    return {name: values[name] for name in key if name in values}
