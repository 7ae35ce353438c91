"""Does a run give what the author meant?  These checks read no plan and no verdict.

| a run fails if | it means |
|---|---|
| counted twice | a message is taken more often than it was sent, and changes a table again |
| overtaken | a write replaces a later one, although a node on their common way had ordered them |
| copies differ | at rest, two nodes hold different rows for a key of a table stated as `copies` |

Rows that a timer or a standing rule repeats are exempt.  What the replicas behind a log send for
one command counts as one message, unless it is signed.  The rules of a `protocol` are not judged.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import combinations
from typing import NamedTuple

from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.simulation.coordinated.message_history import Deviation, Message, OriginalTick
from bloomish.runtime.simulation.coordinated.shadow_node import ShadowNode, format_rows
from bloomish.runtime.simulation.coordinated.write_taps import ObservedWrite, row_key

Cell = tuple[str, str, Row]
"""A node, one of its tables, and a key."""


class Hop(NamedTuple):
    """A node that a row has passed.  `time` is set if the row overwrote something there."""

    node: str
    time: int | None


class MessagePath(NamedTuple):
    """One sending of a message, with the nodes on its way."""

    hops: tuple[Hop, ...]
    is_repeated: bool = False


class IntentChecker:
    """Follows all messages of a run through the original nodes."""

    def __init__(self, shadows: Mapping[str, ShadowNode]) -> None:
        self._shadows = {name: shadow for name, shadow in shadows.items() if shadow.follows}
        self.objections: list[Deviation] = []
        self._sent: dict[Message, dict[object, MessagePath]] = defaultdict(dict)
        self._taken = Counter[Message]()
        self._last: dict[Cell, tuple[ObservedWrite, Message, MessagePath]] = {}
        self._causes: dict[Cell, set[tuple[str, Row]]] = defaultdict(set)
        steps = [
            (step, shadow, is_undone)
            for shadow in self._shadows.values()
            for is_undone, own in enumerate((shadow.journal.steps, shadow.journal.undone_steps))
            for step in own
        ]
        unknown = (
            shadow for shadow in shadows.values() if not shadow.follows or shadow.role.before.guards
        )
        self._unknown = {wire for shadow in unknown for wire in shadow.role.wires}
        self._unknown |= {wire for shadow in shadows.values() for wire in shadow.role.unseen_wires}
        self._voted = {
            wire for shadow in shadows.values() for wire in shadow.role.transactional_wires
        }
        for step, shadow, is_undone in sorted(steps, key=lambda step: step[0].number):
            self._trace_step(shadow, step, bool(is_undone))

    def _trace_step(self, shadow: ShadowNode, step: OriginalTick, is_undone: bool) -> None:
        sendings = {message: self._record_arrival(message, is_undone) for message in step.taken}
        surplus = {message for message, sending in sendings.items() if sending is None}
        known = {message: sending for message, sending in sendings.items() if sending is not None}
        overwriting: set[Message] = set()
        for write in step.writes:
            causes = _causing_messages(shadow, write.tap.rule.name, write.key, step.taken)
            cell = shadow.node.name, write.tap.table.name, write.key
            self._causes[cell] |= {(message.wire, message.values) for message in causes}
            if write.tap.rule.op == "<+-" and len(causes) == 1:
                overwriting.update(causes)
            if not (is_undone or shadow.role.before.guards):
                self._check_write(shadow, cell, write, causes, surplus, known)
        for message in step.sent:
            values = () if message.wire in self._voted else message.values
            causes = _causing_messages(shadow, message.wire, values, step.taken)
            if causes and surplus.issuperset(causes):
                continue  # what a repeated message sends is no new message
            before = known.get(causes[0]) if len(causes) == 1 else None
            # Replicas behind a log are one node, whose time is the position in the log.
            node = shadow.node.name
            sender, time = (
                (shadow.role.name, step.position) if step.position else (node, step.number)
            )
            hops = (
                *(before.hops if before else ()),
                Hop(sender, time if overwriting & {*causes} else None),
            )
            is_repeated = (
                message.wire in shadow.role.repeating_wires
                or not causes
                or any(known[cause].is_repeated for cause in causes if cause in known)
            )
            is_own = len(causes) != 1 or message.wire in shadow.role.wires_with_sender
            # Two rows of one tick start two transactions, even if these have an equal part.
            for number in range(max(1, len(causes)) if message.wire in self._voted else 1):
                sending = node if is_own else sender, time, number
                self._sent[message].setdefault(sending, MessagePath(hops, is_repeated))

    def _record_arrival(self, message: Message, is_undone: bool) -> MessagePath | None:
        """Count an arrival.  Return its sending, or None if all sendings have arrived before."""
        sendings = [*self._sent.get(message, {}).values()]
        if not sendings or message.wire in self._unknown:
            return MessagePath(())  # from outside the cluster
        if any(sending.is_repeated for sending in sendings):
            return MessagePath((), is_repeated=True)
        number = self._taken[message]
        self._taken[message] += not is_undone
        if number >= len(sendings):
            return None
        # Of several equal messages, nobody can tell which one this is.
        return (
            sendings[0]
            if len(sendings) == 1
            else MessagePath(tuple(Hop(hop.node, None) for hop in sendings[number].hops))
        )

    def _check_write(
        self,
        shadow: ShadowNode,
        cell: Cell,
        write: ObservedWrite,
        causes: Sequence[Message],
        surplus: set[Message],
        known: Mapping[Message, MessagePath],
    ) -> None:
        node, table, key = cell
        if table not in shadow.role.durable_tables and shadow.node.incarnation > 1:
            return
        if causes and surplus.issuperset(causes) and write.changes and write.tap.rule.op != "<=":
            text = f"{causes[0]} was taken more often than sent, and has changed the table again"
            self.objections.append(Deviation("counted twice:", node, table, key, text))
        last = self._last.pop(cell, None)
        if (
            len(causes) != 1
            or causes[0] not in known
            or causes[0].wire in shadow.role.transactional_wires
        ):
            return
        if write.is_blind or write.tap.rule.op == "<-":
            self._last[cell] = write, causes[0], known[causes[0]]
            if last and write.changes and (write.is_blind or last[0].is_blind):
                if orderer := _ordering_node(known[causes[0]], last[2]):
                    text = f"{causes[0]} was taken after {last[1]}, but {orderer} had it first"
                    self.objections.append(Deviation("overtaken:", node, table, key, text))

    # ------------------------------------------------------------------ at rest

    def diverging_tables(self, kind: str) -> Iterator[Deviation]:
        """Yield the tables in which two nodes have written one key, and hold different rows for it.

        `kind` is "copies" for the tables that are stated so.  It is "" for the tables without a
        line, and then only keys count that the same messages have written.
        """
        for shadow, other in combinations(self._shadows.values(), 2):
            role = shadow.role
            if role is not other.role:
                continue
            for table in role.tables:
                is_whole = (
                    table in role.durable_tables
                    or shadow.node.incarnation == other.node.incarnation == 1
                )
                if role.intent_of(table) == kind and is_whole:
                    yield from self._differing_rows(
                        shadow, other, table, needs_same_causes=not kind
                    )

    def _is_written_elsewhere(
        self, shadow: ShadowNode, other: ShadowNode, table: str, key: Row
    ) -> bool:
        """Return whether a node has a key only as a fact, because its writes go to other nodes.

        A timer may change or delete that fact, too.
        """
        declared = shadow.role.declared[table]
        facts = shadow.role.before.facts
        stated = {
            row_key(declared, row)
            for table_facts in facts
            if table_facts.collection == table
            for row in table_facts.rows
        }
        timers = {
            wire for wire, read in shadow.role.stand_ins_by_wire.items() if read.kind == "periodic"
        }
        by_node = {
            node: {
                cause
                for cause in self._causes.get((node, table, key), ())
                if cause[0] not in timers
            }
            for node in (shadow.node.name, other.node.name)
        }
        causes = set[tuple[str, Row]]().union(*by_node.values())
        unwritten = (node for node, own in by_node.items() if not own)
        sent = (Message(node, *cause) in self._sent for node in unwritten for cause in causes)
        return key in stated and not all(sent)

    def _differing_rows(
        self, shadow: ShadowNode, other: ShadowNode, table: str, needs_same_causes: bool
    ) -> Iterator[Deviation]:
        first, second = shadow.node.name, other.node.name
        mine, theirs = _rows_by_key(shadow, table), _rows_by_key(other, table)
        for key in (*mine, *theirs):
            causes = [self._causes.get((node, table, key)) for node in (first, second)]
            is_at_both = None not in causes or (key in mine and key in theirs)
            is_shared = is_at_both and not self._is_written_elsewhere(shadow, other, table, key)
            if needs_same_causes:
                is_shared = bool(causes[0]) and causes[0] == causes[1]
            if is_shared and mine.get(key) != theirs.get(key):
                held = (
                    format_rows(table, rows.get(key, ())) or "no such row"
                    for rows in (mine, theirs)
                )
                text = "it has {}, but {node} has {}".format(*held, node=second)
                yield Deviation("copies differ:", first, table, None, text)
                return


def _rows_by_key(shadow: ShadowNode, table: str) -> dict[Row, list[Row]]:
    declared = shadow.role.declared[table]
    return {row_key(declared, row): [row] for row in shadow.node.evaluator.contents(table)}


def _causing_messages(
    shadow: ShadowNode, effect: str, values: Row, taken: Iterable[Message]
) -> list[Message]:
    """Return the messages of a tick that may have caused the row of a rule or a channel.

    Of several candidates, those count that share the most values with the row.
    """
    candidates = [message for message in taken if message.wire in shadow.role.triggers(effect)]
    shared = [sum(value in message.values for value in values) for message in candidates]
    return [
        message for message, count in zip(candidates, shared, strict=True) if count == max(shared)
    ]


def _ordering_node(earlier: MessagePath, later: MessagePath) -> str:
    """Return a node on the common way of two messages that has taken `earlier` first, or ""."""
    if [hop.node for hop in earlier.hops] != [hop.node for hop in later.hops]:
        return ""
    for earlier_hop, later_hop in zip(earlier.hops, later.hops, strict=True):
        if earlier_hop.time is not None and later_hop.time is not None:
            return earlier_hop.node if earlier_hop.time < later_hop.time else ""
    return ""
