"""The interface of all evaluators, and the data that they return.

An evaluator runs the rules of one node.  There are two of them: the engine (Rust), which
is fast, and the reference (Python), which defines what programs mean.  Nodes and the
simulator use only this interface, so they work with both.

An evaluator holds the state of one node.  It does not know the network or the clock: rows
come in (`insert`, `receive`), a tick runs the rules (`tick`), and frames for other nodes
come out (`frames`).
"""

import time
from collections.abc import Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from bloomish.ir import Program, Span
from bloomish.ir.service_structure import SCANNING
from bloomish.ir.text import row_text
from bloomish.runtime.evaluate.call_timeouts import CallWatchdog
from bloomish.runtime.evaluate.row_selection import Selection

if TYPE_CHECKING:
    from bloomish.runtime.evaluate.row_parts import PartWalk

Row = tuple[object, ...]
Arrival = tuple[str, Row]
"""A row for the next tick, with its collection."""

MIB = 1 << 20
FRAME_LIMIT = MIB
"""Rows for a peer are split into frames of about this size."""
FRAME_MAXIMUM = 16 * MIB
"""Larger frames are refused.  A single row may need a frame above FRAME_LIMIT."""
FRAME_VERSION = 1
RECENT = 3.0
"""A failed search for due rows is remembered for this many seconds.

The leader soon repeats the search.
"""


@dataclass(slots=True)  # not frozen, because that makes creating one four times as slow
class Tick:
    """What one tick did.  Rows are in value order, and collections without rows are left out."""

    number: int
    again: bool = False
    """Another tick would change something, even if nothing arrives."""
    events: dict[str, list[Row]] = field(default_factory=dict)
    """Rows of outputs and invariants that ephemeral rules derived at this tick."""
    added: dict[str, list[Row]] = field(default_factory=dict)
    """Rows that were added to views among the outputs and invariants."""
    removed: dict[str, list[Row]] = field(default_factory=dict)
    """Rows that were removed from these views."""
    durable: dict[str, tuple[list[Row], list[Row]]] = field(default_factory=dict)
    """Removed and added rows of each durable table, up to the start of the next tick."""
    rows_in: int = 0
    """Number of distinct rows that arrived."""
    rows_out: int = 0
    """Number of rows for other nodes."""


@dataclass(slots=True)
class Series:
    """What several ticks in a row did.

    `number` and `again` are those of the last tick, and rows are counted over all ticks.
    """

    number: int
    again: bool = False
    rows_in: int = 0
    rows_out: int = 0
    count: int = 1
    shown: list[Tick] = field(default_factory=list)
    """The ticks that have events, or rows added to or removed from views, in order."""
    packed: dict[str, bytes] = field(default_factory=dict)
    """The changes of durable tables by all ticks together.

    They are bytes that a store can write without unpacking them: see `runtime/evaluate/changes.py`.
    """


@dataclass(frozen=True, slots=True)
class RejectedRow:
    """A row that made a tick fail, or was rejected.  `number` counts those of its node."""

    number: int
    collection: str
    row: Row
    tick: int
    reason: str
    kind: str = "rejected"
    """Or "skipped", "missed", "refused", "undeliverable", "late", "implausible", "unreadable".

    A change that is "misordered", begins another "snapshot", or may have a "filler" as its key, has
    applied all the same.
    """
    partition: str | None = None
    place: Any = None
    """The line or offset in the `partition` of a source.  For a skipped row: its time or slot."""


def is_same_rejection(row: RejectedRow, entry: Sequence[object]) -> bool:
    """Return whether an entry in a node's table of rejected rows is this row from its memory."""
    number, collection, _, reason, kind = entry[:5]
    is_alike = (number, collection, kind) == (row.number, row.collection, row.kind)
    return is_alike and str(reason).endswith(row.reason)


class RowLimit(NamedTuple):
    """How large the rows may be that a tick adds to a table, or sends on a channel."""

    name: str
    """The name of the table, or the wire name of the channel."""
    is_table: bool
    inputs: Sequence[str]
    """The limit holds only for a tick in which one of these has a row, which can take the blame."""
    size: int
    """The bytes of a row's values in a message."""
    message: str


class TickFailed(Exception):
    """A tick could not be taken.  The node's state and its arrived rows are unchanged.

    `rule` names the rule that failed, or several rules joined by commas.  `rows` are the
    rows that made it fail.  `cause` names the kind of failure without any value, or is "".
    """

    def __init__(
        self,
        rule: str,
        rows: Sequence[Arrival] = (),
        message: str = "",
        span: Span | None = None,
        cause: str = "",
    ) -> None:
        super().__init__(rule, rows, message, span, cause)
        self.rule = rule
        self.rows: tuple[Arrival, ...] = tuple(rows)
        self.message = message
        self.span = span or Span()
        self.cause = cause

    @property
    def place(self) -> str:
        """The rule and where it is written, without any value."""
        return f"{self.span.file}:{self.span.line}: {self.rule}" if self.span.file else self.rule

    def __str__(self) -> str:
        text = f"{self.place}: {self.message}"
        for collection, row in self.rows:
            text += f"\n  {row_text(collection, row)}"
        return text


class SkippedMatchFailures:
    """The last failure of the search for due rows, for each timer and task.

    See `error_tolerant_rules.py`.
    """

    def __init__(self) -> None:
        self._last: dict[str, tuple[float, TickFailed]] = {}

    def record_failure(self, failure: TickFailed) -> None:
        """Remember a failure, if it comes from a search for due rows."""
        if failure.rule.startswith(SCANNING):
            operation = failure.rule.removeprefix(SCANNING).partition(".")[0]
            self._last[operation] = time.monotonic(), failure

    def current_failures(self) -> dict[str, TickFailed]:
        """Return the failures that still occur, by timer or task."""
        now = time.monotonic()
        return {
            name: failure for name, (when, failure) in self._last.items() if now - when < RECENT
        }


class RowRefused(ValueError):
    """An inserted row does not fit its collection.  Nothing was inserted."""


@dataclass(frozen=True, slots=True)
class Refusal:
    """Rows of a frame that do not fit this node's channels, and why.

    The sender is not told: for it, these rows were lost.  But see `unreadable_messages.py`.
    """

    reason: str
    channel: str = ""
    """Empty if the whole frame was refused."""
    rows: int = 1
    """Number of rows refused for this reason; 1 if the frame cannot be read."""
    row: object = None
    unchecked: tuple[object, ...] = field(default=(), compare=False, repr=False)
    """The rows of a channel that the program lacks."""

    @property
    def known_rows(self) -> tuple[object, ...]:
        """The refused rows, as far as they could be decoded."""
        return self.unchecked if self.row is None else (self.row,)


@dataclass(slots=True)  # not frozen, for the same reason as Tick
class Received:
    """How many rows of a frame were accepted, what was refused, and who sent the frame."""

    rows: int
    refused: tuple[Refusal, ...] = ()
    sender: str = ""


class RevealHiddenCells(NamedTuple):
    """Appends the hidden cells of `table` to each row.

    `ir/rollback_hidden_data.py` describes hidden rows.
    """

    collection: str
    """The collection with the hidden rows."""
    table: str
    defaults: Row
    """The cells of a row for which nothing is stored."""


class HideCells(NamedTuple):
    """Turns rows into hidden rows of `table`.  Their first `key` columns are the key."""

    table: str
    key: int
    defaults: Row | None
    """A row whose other columns have exactly these values is left out."""
    block: int
    """How many hidden rows, in value order, get the same block number."""


@dataclass(frozen=True, slots=True)
class HeldInMemory:
    """Refers to the rows that `collection` has in another evaluator at its next tick.

    `revealing` is applied first.  Without a `collection`, it yields all rows of a hidden table.
    For each column, `places` then gives the column that fills it.  Where it gives None, the value
    comes from `constants`.  `hiding` is applied last.
    """

    evaluator: Evaluator
    collection: str
    places: Sequence[int | None]
    constants: Row
    revealing: RevealHiddenCells | None = None
    hiding: HideCells | None = None


def split_table_rows(rows: Iterable[Row]) -> list[tuple[Iterable[Row], HeldInMemory | None]]:
    """Split the rows of a table into their `parts`, each with where it is `held`.

    Rows may lack both attributes.
    """
    return [(part, getattr(part, "held", None)) for part in getattr(rows, "parts", [rows])]


class Evaluator(Protocol):
    """The state of one node, and the rules that change it."""

    node: str
    name: str  # "engine" or "reference"
    program: Program
    stopwatch: CallWatchdog
    left_out: SkippedMatchFailures

    # -- rows in

    def insert(self, collection: str, rows: Sequence[Row]) -> None:
        """Add rows of an input, a periodic or (in the simulator) a channel to the next tick.

        If a row does not fit its columns, raise RowRefused and add none of them.
        """

    def receive(self, frame: bytes) -> Received:
        """Add the rows of a peer's frame to the next tick.  Never raise, whatever it holds."""

    def arrivals(self) -> list[Arrival]:
        """Return the rows that the next tick will take, sorted by collection and value."""

    def set_arrivals(self, arrivals: Sequence[Arrival]) -> None:
        """Replace the rows that the next tick will take."""

    # -- ticks

    def tick(self, now: float = 0.0) -> Tick:
        """Run the rules on the arrived rows.  On failure, raise TickFailed and change nothing."""

    def series(self, now: float, limit: int, time_limit: float, until_sent: bool = False) -> Series:
        """Take a tick, and further ticks while each wants another one.

        There are at most `limit` ticks, and none starts after `time_limit` seconds.  The series
        also ends

        - before a tick that fails,
        - after a tick that sends rows to this node itself, or with `until_sent` to anybody,
        - after a tick whose rows must not share a frame with those of another tick.

        If the first tick fails, raise TickFailed and change nothing.
        """

    def probe(self, now: float, arrivals: Sequence[Arrival]) -> TickFailed | None:
        """Return how a tick with exactly these rows would fail, or None.  Change nothing."""

    # -- rows out

    def frames(self, limit: int = FRAME_LIMIT) -> list[tuple[str, bytes]]:
        """Return the frames to send since the last call, as pairs of peer and frame body.

        Peers are in value order, and may include this node.  Frames are split at `limit`.
        """

    def sends(self) -> list[tuple[str, str, Row]]:
        """Like `frames`, but return rows: the destination, the channel's wire name, the row."""

    def set_absorbed(self, peer: str, wires: Set[str], increases: bool) -> None:
        """From now on, repeat no standing row that goes to a peer on one of these channels.

        With `increases`, a tick sends only what a lattice value adds to the row that it replaces.
        That holds for the channels on which no rule sends events.
        """

    def limit_rows(self, limits: Sequence[RowLimit]) -> None:
        """From now on, let a tick fail if it exceeds one of these limits."""

    def resend(self) -> int:
        """Queue all standing sends again that need repetitions.  Return how many rows they are.

        Absorbed rows need none.  Neither do durable channels, which repeat their rows themselves.
        """

    def resend_absorbed(self, peer: str) -> int:
        """Queue all standing sends that a peer absorbs, with whole values.  Return their number."""

    def resend_stood(
        self, now: float = 0.0, first: float = 0.0, last: float = 0.0, at_once: bool = False
    ) -> tuple[int, int]:
        """Queue the standing sends that are due.  Count these, and all that need repetitions.

        Each row has its own back-off.  It is due `first / 2` seconds after the call that finds it.
        Its further waits double from `2 * first` to `last`.  With `at_once`, all rows are due, and
        their waits begin anew.  If a row that was repeated has ceased to stand, that holds for the
        other repeated rows, because their receivers may have been waiting for that row.
        """

    def next_resend(self) -> float | None:
        """Return when the first of the rows is due that `resend_stood` has last found, if any."""

    # -- state

    def keep_to_itself(self) -> None:
        """Leave `Tick.durable` empty from now on, because nobody stores it."""

    def keep_only(self, collections: Set[str]) -> None:
        """Free the rows of all other collections.  No tick may follow.

        From now on, the kept tables have the rows with which their next tick would begin.
        """

    def save_memory(self, thrift: int, at_once: bool) -> None:
        """From now on, free unused values at `2 ** -thrift` times the size of the used values.

        With `at_once`, also free all unused values before the next series of ticks.
        """

    def index_in_advance(self, rows: int, for_views: bool) -> None:
        """From the next tick on, keep the indexes of relations with so many rows ready for events.

        With `for_views`, also keep those ready that the changes of views may read.
        """

    def unbuilt_indexes(self) -> int:
        """Estimate the bytes of the indexes that are not built yet, and will be at first use."""

    def visited(self) -> Mapping[str, int]:
        """Return for each rule how many rows it has read, if this evaluator counts them."""

    def seconds(self) -> Mapping[str, float]:
        """Return for each rule about how long it has run, if this evaluator measures that."""

    def hide(self, outputs: Set[str]) -> None:
        """From now on, let ticks report only that these outputs have changed, without rows."""

    def contents(self, collection: str) -> list[Row]:
        """Return the rows of any collection after the rules of the last tick, in value order.

        This includes rows that the end of the tick clears, and leaves out rows of `<+`.
        """

    def count(self, collection: str) -> int:
        """Return how many rows `contents` has."""

    def select(self, selections: Sequence[Selection], work: int = 0) -> list[Iterator[list[Row]]]:
        """For each selection from `contents`, return an iterator that yields its rows in steps.

        Raise SelectionTooBig if copying the rows costs more than `work`, which defaults to `WORK`.
        Later ticks do not change the result.
        """

    def version(self, table: str) -> int:
        """Return a number that is another one after each change of a table's `contents`."""

    def part_walk(self, table: str) -> PartWalk:
        """Return a pass over the parts of a table's `contents`.  Later ticks do not change it."""

    def fired(self) -> frozenset[str]:
        """Return the names of the rules that have derived something since this node was made.

        A snapshot does not include this, and going back to one does not change it.
        """

    def fingerprint(self) -> bytes:
        """Return a hash of the state that influences future ticks, except the tick's number."""

    def snapshot(self) -> object:
        """Return a copy of the whole state for `restore`, which may use it any number of times."""

    def restore(self, snapshot: object) -> None:
        """Go back to a snapshot of this evaluator, or of one created the same way."""

    def load(self, tables: Mapping[str, Iterable[Row]]) -> None:
        """Load durable tables as they were committed.  Call this before the first tick.

        The facts of these tables are then not inserted again.  The evaluator may take rows from the
        memory of another one: see `split_table_rows`.
        """
