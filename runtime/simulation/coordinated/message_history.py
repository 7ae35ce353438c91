"""Records the messages that the original nodes of one run have sent and taken."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

from bloomish import ir
from bloomish.ir.order import order_key
from bloomish.ir.text import row_text
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.simulation.coordinated.original_program import wire_name
from bloomish.runtime.simulation.coordinated.write_taps import ObservedWrite

Rows = Mapping[str, Sequence[Row]]
"""Rows by collection."""


class Deviation(NamedTuple):
    """A way in which the coordinated program has deviated from its original."""

    kind: str
    node: str
    collection: str
    row: Row | None
    text: str


class Message(NamedTuple):
    """A row of a channel, without its address, or a row of an input."""

    receiver: str
    wire: str
    values: Row

    def __str__(self) -> str:
        return f"{row_text(self.wire, self.values)} for {self.receiver}"


def make_message(receiver: object, wire: str, values: Sequence[object]) -> Message:
    """Return a message.  Its sets become sorted tuples, as they do inside a protocol."""
    return Message(str(receiver), wire, tuple(map(_without_sets, values)))


def arrived_message(node: str, collection: ir.Collection, row: Row) -> Message:
    """Convert a row that arrived at `node`, on a channel or an input, to a `Message`."""
    return make_message(node, wire_name(collection), row[collection.kind == "channel" :])


def _without_sets(value: object) -> object:
    if isinstance(value, frozenset):
        return tuple(sorted(map(_without_sets, value), key=order_key))
    return tuple(map(_without_sets, value)) if isinstance(value, tuple) else value


class MessageEvent(NamedTuple):
    """What one tick of a node did with a message.

    - "sent": the original's rules sent it.
    - "skipped": the same, for a command that the coordinated node got only as part of a snapshot.
    - "given": it came from outside the cluster.
    - "taken": the rules took it.
    - "rejected": it made a tick fail, as it would in the original.
    - "aborted": it was part of a transaction that this node submitted, and that was aborted.
    """

    what: Literal["sent", "skipped", "given", "taken", "rejected", "aborted"]
    message: Message
    tick: int
    time: float
    """What `now()` was for the rules."""
    clock: float
    """What the clock of the node showed.  It equals `time`, unless replicas agree on the time."""
    alone: bool = False
    """Whether only one row has arrived in that tick."""


class OriginalTick(NamedTuple):
    """One tick of an original node that has taken, written or sent something."""

    number: int
    """The place of the tick among those of all nodes."""
    position: int
    """One more than the position of the log's round that the tick applies, or 0."""
    taken: Sequence[Message]
    writes: Sequence[ObservedWrite]
    sent: Sequence[Message]


@dataclass
class NodeJournal:
    """The entries of one node.  A crash undoes the ticks whose writes were not on disk."""

    entries: list[MessageEvent] = field(default_factory=list)
    undone: list[MessageEvent] = field(default_factory=list)
    """The entries of ticks that a crash has undone. They no longer count as taken or as due for
    delivery, although other nodes may have received their messages.
    """
    steps: list[OriginalTick] = field(default_factory=list)
    undone_steps: list[OriginalTick] = field(default_factory=list)
    _safe: int = 0
    _safe_steps: int = 0

    def commit(self) -> None:
        self._safe = len(self.entries)
        self._safe_steps = len(self.steps)

    def crash(self) -> None:
        self.undone += self.entries[self._safe :]
        del self.entries[self._safe :]
        self.undone_steps += self.steps[self._safe_steps :]
        del self.steps[self._safe_steps :]


class LogRound(NamedTuple):
    """The commands that a log has at one position, and the agreed time while they are applied."""

    commands: Sequence[Row]
    time: float
    gates: Rows
    """The tables that decide which of these commands reach the user's rules."""
    after_suspension: bool
    """Whether the replica had already suspended a view at this position. If so, the original
    program cannot be compared with it from here on.
    """
