"""Delivers each message of a durable channel exactly once, even if both ends crash.

Suppose that `shop` sends an order to `stock`, and either of them may be killed at any moment:

1. `shop` puts the order into its *outbox*, in the commit of the tick that sends it.
2. After the commit it sends the order, and repeats it until `stock` acknowledges it.
3. `stock` takes the order in a tick.  The commit of this tick also holds the order's number, so
   `stock` ignores the order when it comes again.
4. After this commit, `stock` acknowledges the order, and `shop` removes it from its outbox.

All rows that one tick sends to one receiver have one number.  Numbers are never compared with
contents, because two equal orders are two orders.

A receiver that has lost its disk would not know which numbers it has taken, and a sender that has
lost its disk would start again at 1.  So each message also names the first number that is still in
the outbox, and the sender's *stream*: a name that it draws when it has no numbers yet.  A sender's
disk may also be an older copy.  So at each start, its numbers jump to the time in microseconds.

A message with rows of a FIFO channel is *early* until all numbers before it are taken.  Only then
does it wait for a tick, so no tick takes two such messages of one sender.  The receiver alone
decides this, by its own program.  So neither messages nor disks change if a channel becomes FIFO.

A message is *in memory* if all its channels are `for_reads` or lossy.  It has a number like any
other, and so keeps its place.  But neither end writes for it:

- The sender has it only in memory, and a crash loses it.  The disk says which numbers are reserved,
  so no later message gets the same number.  A message that is stored takes the unacknowledged ones
  before it to the disk.  Otherwise each lost message would leave a gap to wait at.  A sender
  reserves a million numbers for each receiver, in the commit that each start makes anyway.  It
  writes again only when these are used up.
- The receiver stores its number only with the next commit that writes something else.  So after a
  crash it may take the message again, but never after an effect that the crash has left.

A *lossy* message leaves once, and is forgotten.  The next message names a later first number, so
the receiver does not wait for the lossy one, and ignores it if it comes late.  Only behind
unacknowledged messages does a lossy one enter the outbox, because it must not leave a gap there.
It is dropped instead if the receiver is *silent*: it has let a repetition go unanswered.  A sender
without a disk has a new stream at each start, and numbers cannot order two streams.  So a receiver
of messages in memory closes the connection of a process once the sender's next one has come.

Memory is bounded.  A receiver remembers ranges of numbers.  A sender has only the oldest messages
for each receiver in memory.  Later ones are *spilled*: they leave the memory with their commit, and
the driver reads them back when there is room.  For a node that is down, the outbox grows on the
disk, but messages of *bounded* channels are dropped once it has `BACKLOG` messages.

A message whose rows the receiver cannot read does not get here: see `unreadable_messages.py`.

This module does no I/O.  A real or simulated node sends and stores the data for it.

The native loop has a copy of the protocol, in `engine/src/node/delivery.rs`.  Change both.
"""

from collections import defaultdict, deque
from collections.abc import Container, Iterable, Mapping, Sequence, Set
from dataclasses import dataclass, field
from itertools import islice, takewhile
from typing import Any, NamedTuple

from bloomish import ir
from bloomish.runtime.evaluate.changes import pack_changes
from bloomish.runtime.evaluate.evaluator import FRAME_MAXIMUM, Row
from bloomish.runtime.network.framing import (
    MalformedMessage,
    MessageKind,
    channels_in_frame,
    frame_of_rows,
    pack,
    rows_in_frame,
    unpack_message,
)
from bloomish.runtime.store.invariant_assertions import require_invariant

WINDOW = 1024
"""How many unacknowledged messages a sender repeats, or sends ahead, to one receiver."""
BACKLOG = 4 * WINDOW
"""Clients' inserts wait while a running receiver has more unacknowledged messages than this."""
BACKLOG_BYTES = 8 << 20
"""Inserts also wait while these messages have more bytes than this."""
RESIDENT = 2 * BACKLOG
"""A sender spills the messages for a receiver once it has this many of them in memory."""
RESIDENT_BYTES = 2 * BACKLOG_BYTES
"""It also spills them once those in memory have this many bytes."""
STREAMS = 4
"""How many streams of one sender a receiver remembers.  Only the newest is in use; messages of
older ones may still be on their way."""
RESERVE = 1_000_000
"""How many numbers a sender of messages in memory reserves for each receiver with one write.  The
first such write is the commit that each start makes anyway."""
ALL_RECEIVERS = ""
"""The receiver in the row of `SENT` that has this reservation."""
LARGEST = FRAME_MAXIMUM - 1024
"""Rows that need more bytes than this are sent like the rows of plain channels."""

NO_MESSAGE = "not a message of a durable channel"

Frames = list[tuple[str, bytes]]
"""Frames, each with the node at the other end."""
Channels = dict[str, tuple[Row, ...]]
"""Rows by the name of their channel on the wire."""

_ADDRESS = ir.Plain("Address")
_INT = ir.Plain("int")
OUTBOX = ir.Collection(
    "-outbox",
    "table",
    (
        ir.Column("receiver", _ADDRESS, key=True),
        ir.Column("number", _INT, key=True),
        ir.Column("rows", ir.Plain("bytes")),
    ),
    durable=True,
    doc="messages that are not acknowledged",
)
SENT = ir.Collection(
    "-sent",
    "table",
    (
        ir.Column("receiver", _ADDRESS, key=True),
        ir.Column("stream", ir.Plain("str")),
        ir.Column("last", _INT),
    ),
    durable=True,
    doc="the number of the last stored message",
)
TAKEN = ir.Collection(
    "-taken",
    "table",
    (
        ir.Column("sender", _ADDRESS, key=True),
        ir.Column("streams", ir.Plain("Any")),
    ),
    durable=True,
    doc="for each stream its name, and which of its messages were taken",
)
TABLES = (OUTBOX, SENT, TAKEN)

StoredRow = tuple[Any, ...]
"""A row of one of these tables."""
Changes = tuple[list[StoredRow], list[StoredRow]]
"""Removed and added rows."""
Taken = tuple[int, tuple[int, ...]]
"""`(n, others)`: the receiver has taken all messages up to number `n`, and also those in
`others`."""


Room = tuple[int, int]
"""How many messages for one receiver fit into memory, and how many bytes."""


class DeliverySettings(NamedTuple):
    """What a node must know to deliver messages.  Channels have their names on the wire."""

    address: str
    stream: str
    channels: dict[str, int | None]
    """For each durable or lossy channel: how many columns are its key, or None for all."""
    fifo: set[str]
    in_memory: set[str]
    """The channels for which a sender writes nothing."""
    unstored: set[str]
    """The channels for which a receiver writes nothing."""
    lossy: set[str]
    bounded: set[str]
    reserve: int
    backlog: int
    window: int
    streams: int
    largest: int
    resident: Room | None
    """None if nothing is spilled."""


class Backlog(NamedTuple):
    """The messages that one receiver has not acknowledged, in memory and on disk."""

    messages: int
    size: int
    """Their bytes."""
    spilled_channels: Set[str]
    """The channels of the spilled messages, as far as the sender has seen them since its start."""


def delivery_settings(
    program: ir.Program, address: str, stream: str, resident: Room | None
) -> DeliverySettings:
    """Return the settings of a node that runs a program."""
    channels = numbered_channels(program)
    lossy = {wire for wire, channel in channels.items() if channel.loss == "lossy"}
    in_memory = lossy | {wire for wire, channel in channels.items() if channel.for_reads}
    return DeliverySettings(
        address,
        stream,
        channels={
            wire: sum(column.key for column in channel.columns) or None
            for wire, channel in channels.items()
        },
        fifo=lossy | fifo_channels(program),
        in_memory=in_memory,
        unstored=in_memory,
        lossy=lossy,
        bounded={wire for wire, channel in channels.items() if channel.loss},
        reserve=RESERVE,
        backlog=BACKLOG,
        window=WINDOW,
        streams=STREAMS,
        largest=LARGEST,
        resident=resident,
    )


def usual_room() -> Room:
    """Return the room of a node whose disk can read spilled messages back."""
    return RESIDENT, RESIDENT_BYTES


def numbered_channels(program: ir.Program) -> dict[str, ir.Collection]:
    """Return the durable and the lossy channels, by their names on the wire."""
    return {
        collection.wire or collection.name: collection
        for collection in program.collections
        if collection.kind == "channel" and (collection.durable or collection.loss)
    }


def fifo_channels(program: ir.Program) -> frozenset[str]:
    """Return the names that the FIFO channels have on the wire."""
    return frozenset(
        collection.wire or collection.name for collection in program.collections if collection.fifo
    )


def _row_keys(frame: bytes, channels: Mapping[str, int | None]) -> frozenset[object]:
    """Return the (wire name, key) of each row in a frame."""
    return frozenset(
        (wire, row[: channels.get(wire)])
        for wire, rows in rows_in_frame(frame).items()
        for row in rows
    )


@dataclass(frozen=True)
class PendingMessage:
    """A message that no tick has taken yet."""

    first: int
    """The first number in the sender's outbox."""
    frame: bytes
    keys: frozenset[object]


def parse_durable_message(
    peer: str, message: Sequence[Any], channels: Mapping[str, int | None]
) -> PendingMessage:
    """Return the content of a message of kind KEPT, or raise MalformedMessage."""
    _, _, first, number, rows = message
    if not (isinstance(number, int) and isinstance(first, int) and isinstance(rows, bytes)):
        raise MalformedMessage(NO_MESSAGE)
    frame = frame_of_rows(peer, rows)
    return PendingMessage(first, frame, _row_keys(frame, channels))


class StoredRows(dict[Any, StoredRow]):
    """The rows of a table by key, with a record of what has changed since the last commit."""

    def __init__(self) -> None:
        super().__init__()
        self.before: dict[Any, StoredRow | None] = {}
        """For each key whose row may have changed: the row at the last commit."""
        self._in_memory: dict[Any, StoredRow | None] = {}
        """For each key whose changes no commit needs to store: the row on the disk."""

    def __setitem__(self, key: Any, row: StoredRow) -> None:
        self.before.setdefault(key, self._in_memory.pop(key, self.get(key)))
        super().__setitem__(key, row)

    def __delitem__(self, key: Any) -> None:
        if (stored := self._in_memory.pop(key, self[key])) is not None:
            self.before.setdefault(key, stored)
        super().__delitem__(key)

    def set_in_memory(self, key: Any, row: StoredRow) -> None:
        """Change a row without asking for a commit."""
        if key not in self.before:
            self._in_memory.setdefault(key, self.get(key))
        super().__setitem__(key, row)

    def store(self, key: Any) -> bool:
        """Let the next commit store a row that is only in memory.  Return whether it is one."""
        if key not in self._in_memory:
            return False
        self.before[key] = self._in_memory.pop(key)
        return True

    def store_all(self) -> None:
        """Let the next commit store all rows that are only in memory."""
        self.before |= self._in_memory
        self._in_memory = {}

    def evict(self, key: Any) -> None:
        """Forget a committed row, which stays on the disk."""
        super().__delitem__(key)

    @property
    def has_new_rows(self) -> bool:
        """Whether some change since the last commit is no removal."""
        return not self.keys().isdisjoint(self.before)

    def changes(self) -> Changes:
        """Return the removed and the added rows since the last call."""
        pairs = [(old, self.get(key)) for key, old in sorted(self.before.items())]
        self.before = {}
        removed = [old for old, new in pairs if old is not None and old != new]
        added = [new for old, new in pairs if new is not None and old != new]
        return removed, added


@dataclass
class InFlightMessages:
    """Which messages to one receiver are on their way."""

    numbers: deque[int] = field(default_factory=deque)
    """The numbers of the messages for this receiver, from the first one that is still in the
    outbox, and without the spilled ones."""
    size: int = 0
    """The bytes of these messages."""
    sent: int = 0
    """How many of these messages were sent since the sender last started to repeat them."""
    last: int = 0
    """The number of the last message since the node has started, or 0."""
    is_silent: bool = False
    """Whether messages were repeated since the last acknowledgement."""
    unkept: list[tuple[int, bytes]] = field(default_factory=list)
    """The lossy messages that leave once, and are in no outbox."""
    newest_resident: int = 0
    """The last number that has joined `numbers`.  All later messages of the outbox are spilled."""
    spilled: int = 0
    spilled_size: int = 0
    spilled_channels: set[str] = field(default_factory=set)
    newest: int = 0
    """The last number that has entered the outbox."""
    dropped: int = 0
    """Spilled messages up to this number are removed as soon as they are read back."""

    def add_resident(self, number: int, size: int) -> None:
        """Note that the next message is in memory."""
        self.numbers.append(number)
        self.size += size
        self.newest_resident = number
        self.newest = max(self.newest, number)

    def is_full(self, resident: Room | None, share: int = 1) -> bool:
        """Return whether the messages in memory take at least 1/`share` of their room."""
        return resident is not None and (
            len(self.numbers) * share >= resident[0] or self.size * share >= resident[1]
        )


class DurableDelivery:
    """The durable channels of one node: what it has sent, and what it has taken."""

    def __init__(
        self,
        program: ir.Program,
        address: str,
        nodes: Container[str],
        stream: str,
        resident: Room | None = None,
    ) -> None:
        self.settings = delivery_settings(program, address, stream, resident)
        self._channels = self.settings.channels
        self._address = address
        self._nodes = nodes
        """All nodes of the cluster.  Messages to anyone else are not kept."""
        self._least_number = 1
        self._outbox = StoredRows()
        self._sent = StoredRows()
        self._taken = StoredRows()
        self._outgoing = defaultdict[str, InFlightMessages](InFlightMessages)
        self._spilling: list[tuple[str, int]] = []
        """The keys of the spilled messages that wait for their commit."""
        self.waiting: dict[tuple[str, str, int], PendingMessage] = {}
        """The messages that wait for a tick, by sender, stream and number."""
        self._offered = 0
        """How many of the waiting messages the last offer included."""
        self._early: dict[str, tuple[str, dict[int, PendingMessage]]] = {}
        """For each sender: its latest stream, and the messages that arrived out of order, by
        number."""
        self._admitted: dict[str, int] = {}
        """For each sender: the number of the last message that has moved on to `waiting`."""
        self._owed: dict[tuple[str, str], None] = {}
        """Senders and streams that get an acknowledgement after the next commit."""

    @property
    def sends(self) -> bool:
        """Whether the node's program has durable or lossy channels."""
        return bool(self._channels)

    @property
    def has_early(self) -> bool:
        """Whether a message of a FIFO channel waits for an earlier one."""
        return any(early for _, early in self._early.values())

    @property
    def unfinished(self) -> bool:
        """Whether a commit has something to store or to acknowledge."""
        return bool(self._owed or self._outbox.before or self._taken.before or self._sent.before)

    @property
    def must_sync(self) -> bool:
        """Whether a commit must come before anything else leaves the node.

        The removal of an acknowledged message may wait.  If a crash undoes the removal, the node
        repeats the message, and the receiver ignores it.
        """
        has_numbers = self._taken.before or self._sent.before
        return bool(self._outbox.has_new_rows or self._owed or has_numbers)

    # -- sending

    def reserve_numbers(self) -> None:
        """Reserve the first numbers of this start, if some messages are only in memory."""
        if self.settings.in_memory:
            self._reserve_from(self._least_number)

    def _reserve_from(self, number: int) -> None:
        stream, _ = self._reserved()
        self._sent[ALL_RECEIVERS] = (ALL_RECEIVERS, stream, number + self.settings.reserve)

    def _reserved(self) -> tuple[str, int]:
        _, stream, last = self._sent.get(ALL_RECEIVERS, (ALL_RECEIVERS, self.settings.stream, 0))
        return stream, last

    def keep(self, frames: Iterable[tuple[str, bytes]]) -> Frames:
        """Put the durable rows of a tick's frames into the outbox.  Return frames with the rest."""
        rest = []
        for receiver, frame in frames:
            if self._channels.keys().isdisjoint(channels_in_frame(frame)):
                rest.append((receiver, frame))
                continue
            plain, durable = self._split_by_durability(frame)
            if receiver not in self._nodes or len(frame) > LARGEST:
                rest.append((receiver, frame))
                continue
            if plain:
                rest.append((receiver, pack([MessageKind.ROWS, self._address, plain])))
            if not self._may_drop(receiver, durable):
                self._add_message(receiver, durable)
        return rest

    def _may_drop(self, receiver: str, rows: Channels) -> bool:
        outgoing = self._outgoing.get(receiver)
        if outgoing is None or not outgoing.is_silent:
            return False
        settings = self.settings
        is_full = len(outgoing.numbers) + outgoing.spilled >= settings.backlog
        return (settings.bounded if is_full else settings.lossy).issuperset(rows)

    def _add_message(self, receiver: str, rows: Channels) -> None:
        """Give a message the next number for its receiver, and keep it unless it is lossy."""
        first_stream, reserved = self._reserved()
        _, stream, stored = self._sent.get(receiver, (receiver, first_stream, 0))
        outgoing = self._outgoing[receiver]
        spills = outgoing.spilled > 0 or outgoing.is_full(self.settings.resident)
        is_in_memory = not spills and self.settings.in_memory.issuperset(rows)
        numbers = outgoing.numbers
        number = outgoing.last + 1 if outgoing.last else max(stored + 1, self._least_number)
        require_invariant(outgoing.newest < number, "the numbers of messages rise", OUTBOX.name)
        outgoing.last = number
        if not is_in_memory:
            self._sent[receiver] = (receiver, stream, number)
        elif number > reserved:
            self._reserve_from(number)
        if receiver not in self._sent:
            self._sent.set_in_memory(receiver, (receiver, stream, 0))
        if not (numbers or spills) and self.settings.lossy.issuperset(rows):
            outgoing.unkept.append((number, pack(rows)))
            return
        message = (receiver, number, pack(rows))
        if is_in_memory:
            self._outbox.set_in_memory((receiver, number), message)
        else:
            self._outbox[receiver, number] = message
            for earlier in reversed(numbers):
                if not self._outbox.store((receiver, earlier)):
                    break
        if spills:
            self._spilling.append((receiver, number))
            self.count_spilled(receiver, 1, len(message[2]), number)
            outgoing.spilled_channels.update(rows)
        else:
            outgoing.add_resident(number, len(message[2]))

    def count_spilled(self, receiver: str, messages: int, size: int, newest: int) -> None:
        """Note further messages that are only on the disk, up to the number `newest`."""
        outgoing = self._outgoing[receiver]
        outgoing.spilled += messages
        outgoing.spilled_size += size
        outgoing.newest = newest

    def wanted_from_disk(self) -> dict[str, int]:
        """Return the receivers with room for spilled messages, and the numbers these follow."""
        return {
            receiver: outgoing.newest_resident
            for receiver, outgoing in self._outgoing.items()
            if outgoing.spilled and not outgoing.is_full(self.settings.resident, 2)
        }

    def read_back(self, receiver: str, messages: Iterable[tuple[int, bytes]]) -> None:
        """Take the next spilled messages, as many as fit.  All of them must be committed."""
        require_invariant(not self._spilling, "messages are read after their commit", OUTBOX.name)
        outgoing = self._outgoing[receiver]
        for number, rows in messages:
            self._outbox.update({(receiver, number): (receiver, number, rows)})
            outgoing.add_resident(number, len(rows))
            outgoing.spilled -= 1
            outgoing.spilled_size -= len(rows)
            outgoing.spilled_channels.update(channels_in_frame(frame_of_rows(receiver, rows)))
            if outgoing.is_full(self.settings.resident):
                break
        if not outgoing.spilled:
            outgoing.spilled_channels.clear()
        if outgoing.dropped:
            self._on_ack(receiver, self._sent[receiver][1], outgoing.dropped, ())

    def _split_by_durability(self, frame: bytes) -> tuple[Channels, Channels]:
        """Return the rows of plain channels, and those of durable ones."""
        plain: Channels = {}
        durable: Channels = {}
        for wire, rows in rows_in_frame(frame).items():
            (durable if wire in self._channels else plain)[wire] = rows
        return plain, durable

    def due(self) -> Frames:
        """Return the messages to send now.  Their rows must have been committed."""
        due = []
        for receiver, outgoing in self._outgoing.items():
            stream = self._sent[receiver][1]
            for number, rows in outgoing.unkept:
                due.append((receiver, pack([MessageKind.KEPT, stream, number, number, rows])))
            outgoing.unkept.clear()
            numbers = outgoing.numbers
            while outgoing.sent < min(len(numbers), WINDOW):
                number = numbers[outgoing.sent]
                outgoing.sent += 1
                if (kept := self._outbox.get((receiver, number))) is not None:
                    is_committed = (receiver, number) not in self._outbox.before
                    require_invariant(
                        is_committed, "a message is sent after its commit", OUTBOX.name
                    )
                    message = [MessageKind.KEPT, stream, numbers[0], number, kept[2]]
                    due.append((receiver, pack(message)))
        return due

    def unacknowledged(self) -> dict[str, int]:
        """Return the first number in the outbox for each receiver that has not taken everything."""
        return {
            receiver: outgoing.numbers[0] if outgoing.numbers else outgoing.newest_resident + 1
            for receiver, outgoing in self._outgoing.items()
            if outgoing.numbers or outgoing.spilled
        }

    def last_numbers(self) -> dict[str, int]:
        """Return the last number in the outbox for each receiver that has not taken everything."""
        return {receiver: self._outgoing[receiver].newest for receiver in self.unacknowledged()}

    def backlogs(self) -> dict[str, Backlog]:
        """Return the backlog of each receiver that has not taken everything."""
        return {
            receiver: Backlog(
                len(outgoing.numbers) + outgoing.spilled,
                outgoing.size + outgoing.spilled_size,
                outgoing.spilled_channels,
            )
            for receiver, outgoing in self._outgoing.items()
            if outgoing.numbers or outgoing.spilled
        }

    def behind(self) -> list[str]:
        """Return the receivers that have too much to acknowledge."""
        return [
            receiver
            for receiver, outgoing in self._outgoing.items()
            if outgoing.spilled or len(outgoing.numbers) > BACKLOG or outgoing.size > BACKLOG_BYTES
        ]

    def repeat(self, receivers: Iterable[str]) -> None:
        """Let `due` return the messages to these receivers again, because they may be lost."""
        for receiver in receivers:
            if (outgoing := self._outgoing.get(receiver)) is not None:
                outgoing.sent = 0
                outgoing.is_silent = bool(outgoing.numbers)

    def drop(self, receivers: Iterable[str]) -> None:
        """Forget the messages to these receivers, because they have left the cluster."""
        for receiver in receivers:
            if outgoing := self._outgoing.get(receiver):
                outgoing.dropped = outgoing.newest
                self._on_ack(receiver, self._sent[receiver][1], outgoing.dropped, ())

    def _on_ack(self, receiver: str, stream: str, below: int, beyond: Iterable[int]) -> None:
        """Forget the messages that the receiver has committed."""
        outgoing = self._outgoing.get(receiver)
        if outgoing is None or self._sent[receiver][1] != stream:
            return
        outgoing.is_silent = False
        numbers = outgoing.numbers
        for number in (*takewhile(lambda number: number <= below, numbers), *beyond):
            if number <= outgoing.newest_resident and (receiver, number) in self._outbox:
                outgoing.size -= len(self._outbox[receiver, number][2])
                del self._outbox[receiver, number]
        while numbers and (receiver, numbers[0]) not in self._outbox:
            done = numbers.popleft()
            # The receiver waits at the gap of a restart, until a message names a later first one.
            is_at_gap = numbers and numbers[0] > done + 1
            outgoing.sent = 0 if is_at_gap else max(outgoing.sent - 1, 0)

    # -- receiving

    def receive(self, peer: str, frame: bytes) -> None:
        """Handle a message of kind KEPT or COMMITTED."""
        message = unpack_message(frame)
        if message[0] == MessageKind.COMMITTED:
            _, stream, below, beyond = message
            self._on_ack(peer, stream, below, beyond)
            return
        _, stream, _, number, _ = message
        content = parse_durable_message(peer, message, self._channels)
        below, beyond = self._taken_by_stream(peer).get(stream, (0, ()))
        if number <= below or number in beyond:
            self._owed[peer, stream] = None
        elif known := self.waiting.get((peer, stream, number)):
            if content.first > known.first:  # an older copy would let skipped reads come back
                self.waiting[peer, stream, number] = content
        elif not self._is_fifo(content):
            self.waiting[peer, stream, number] = content
        else:
            if self._early.get(peer, (None,))[0] != stream:
                # Drop the early messages of the other stream.  If that stream is still in use, its
                # sender repeats them.
                self._early[peer] = stream, {}
            self._early[peer][1][number] = content
            if number <= max(below + 1, content.first):
                self._admit_buffered_message(peer, stream, number)

    def is_regular(self, frame: bytes) -> bool:
        """Return False: without the engine, no quick test shows that the rows of a frame fit."""
        return False

    def _is_fifo(self, message: PendingMessage) -> bool:
        fifo = self.settings.fifo
        return bool(fifo) and not fifo.isdisjoint(channels_in_frame(message.frame))

    def _next_early(self, sender: str, stream: str, below: int) -> int:
        """Return the number of the early message that follows the taken ones, up to `below`."""
        known, early = self._early.get(sender, (None, {}))
        if known != stream or below + 1 in early:
            return below + 1
        after_gaps = (number for number, message in early.items() if number <= message.first)
        return min(after_gaps, default=below + 1)

    def _admit_buffered_message(self, sender: str, stream: str, number: int) -> None:
        """If message `number` has arrived out of order earlier, move it to `waiting`.

        An old copy of a read may seem due beside a later message.  Only one of them may wait.
        """
        known, early = self._early.get(sender, (None, {}))
        has_to_wait = (sender, stream, self._admitted.get(sender)) in self.waiting
        if known == stream and number in early and not has_to_wait:
            self._admitted[sender] = number
            self.waiting[sender, stream, number] = early.pop(number)

    def take(self) -> Frames:
        """Return the rows for the next tick, as frames with their senders."""
        frames = self.offer()
        self.accept()
        return frames

    def offer(self) -> Frames:
        """Return the frames as `take` does, but keep the messages waiting until `accept` is called.

        A tick sees equal rows as one.  So messages with equal rows, or with rows of equal key, go
        into different ticks.
        """
        frames: Frames = []
        there: set[object] = set()
        for (sender, _, _), message in self.waiting.items():
            if not message.keys.isdisjoint(there):
                break
            there |= message.keys
            frames.append((sender, message.frame))
        self._offered = len(frames)
        return frames

    def accept(self) -> None:
        """Count the messages of the last offer as taken."""
        for sender, stream, number in [*islice(self.waiting, self._offered)]:
            message = self.waiting.pop((sender, stream, number))
            first = message.first
            streams = self._taken_by_stream(sender)
            before = streams.pop(stream, (0, ()))
            taken = _mark_taken(before, first, number)
            is_taken = taken[0] >= before[0] and (number <= taken[0] or number in taken[1])
            require_invariant(is_taken, "a message that was taken stays taken", TAKEN.name)
            newest = [*streams.items(), (stream, taken)][-STREAMS:]
            channels = channels_in_frame(message.frame) if self.settings.unstored else []
            if channels and self.settings.unstored.issuperset(channels):
                self._taken.set_in_memory(sender, (sender, tuple(newest)))
            else:
                self._taken[sender] = (sender, tuple(newest))
            if first < number or not (channels and self.settings.lossy.issuperset(channels)):
                self._owed[sender, stream] = None
            known, early = self._early.get(sender, (None, {}))
            # The sender no longer has the messages in between.
            if known == stream and first > before[0] + 1:
                self._early[sender] = (
                    stream,
                    {
                        early_number: waiting
                        for early_number, waiting in early.items()
                        if early_number >= first
                    },
                )
            self._admit_buffered_message(sender, stream, self._next_early(sender, stream, taken[0]))
        self._offered = 0

    def _taken_by_stream(self, sender: str) -> dict[str, Taken]:
        """Return which messages of a sender were taken, by stream."""
        _, streams = self._taken.get(sender, (sender, ()))
        return dict(streams)

    def acknowledgements(self) -> Frames:
        """Return the acknowledgements to send after a commit."""
        if not self._owed:
            return []
        is_committed = not self._taken.before
        require_invariant(is_committed, "a message is acknowledged after its commit", TAKEN.name)
        owed, self._owed = self._owed, {}
        return [
            (
                sender,
                pack(
                    [
                        MessageKind.COMMITTED,
                        stream,
                        *self._taken_by_stream(sender).get(stream, (0, ())),
                    ]
                ),
            )
            for sender, stream in owed
        ]

    # -- storing

    def changes(self, has_writes: bool = False) -> dict[str, Changes]:
        """Return the removed and added rows of each table since the last call.

        A commit that `has_writes` anyway also stores the taken numbers that are only in memory.
        """
        if has_writes or self._outbox.has_new_rows:
            self._taken.store_all()
        tables = {OUTBOX.name: self._outbox, SENT.name: self._sent, TAKEN.name: self._taken}
        changes = {name: rows.changes() for name, rows in tables.items() if rows.before}
        while self._spilling:
            self._outbox.evict(self._spilling.pop())
        return changes

    def packed_changes(self, has_writes: bool = False) -> dict[str, bytes]:
        """Return the result of `changes`, packed as a write."""
        return pack_changes(self.changes(has_writes))

    def load(
        self, stored: Mapping[str, Iterable[StoredRow]], now: float = 0.0
    ) -> dict[str, Iterable[StoredRow]]:
        """Resume from the stored tables at the time `now`.

        Return the tables that belong to the program.
        """
        tables = dict(stored)
        self._outbox.update({row[:2]: row for row in tables.pop(OUTBOX.name, ())})
        self._sent.update({row[0]: row for row in tables.pop(SENT.name, ())})
        self._taken.update({row[0]: row for row in tables.pop(TAKEN.name, ())})
        self._least_number = max(int(now * 1e6), self._reserved()[1] + 1)
        for receiver, number, rows in sorted(self._outbox.values()):
            self._outgoing[receiver].add_resident(number, len(rows))
        return tables


def _mark_taken(taken: Taken, first: int, number: int) -> Taken:
    """Return `taken` with message `number` added.  All numbers below `first` count as taken."""
    below = max(taken[0], first - 1)
    beyond = {other for other in (*taken[1], number) if other > below}
    while below + 1 in beyond:
        below += 1
        beyond.remove(below)
    return below, tuple(sorted(beyond))
