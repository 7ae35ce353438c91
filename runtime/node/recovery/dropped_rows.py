"""The one path of the rows that a node drops: each is counted, and kept with its reason.

    kind           the row
    rejected       has made its tick fail: see `failed_tick.py`
    skipped        has failed when a queue or a log delivered it; or it stands for a group that
                   has failed when its window closed: see `window_remedy.py`
    omitted        is a change that only some rules have got: see `change_remedy.py`
    missed         has arrived while a rule that reads it was suspended: see `view_remedy.py`
    refused        has come from a peer, and does not fit its channel
    unreadable     is such a row of a durable channel, which an operator has discarded
    undeliverable  is of a durable channel, but too large, or for a node that does not exist

A node of a pipeline has tables for them: see `Dropping` in `templates/pipes.py`.  A row enters
these tables in the very tick that drops it, so no crash can lose the row but keep its effect on a
position.  Late rows, and the records that a source rejects, are kept in the same table.  Other
nodes keep their dropped rows in memory, and also save those that no sender has any more: see
`saved_rows.py`.

A service needs none of this, because it answers each call that fails.  Messages of a log are left
out too, because a log repeats what it needs.

An undeliverable row enters the tables one commit later.  A node with a log only counts its late
rows.  A node that keeps its dropped rows in memory does not list the missed ones.
"""

from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import cached_property
from itertools import count
from typing import Any, NamedTuple

from bloomish import ir
from bloomish.ir.inserted_waits import ORDER
from bloomish.ir.pipe_collection_names import (
    ASIDE,
    BLAME,
    DROP,
    DROP_COUNTS,
    MOST_REJECTED_RECORDS,
    PIPES,
    POSTPONE,
    REPLAYED,
)
from bloomish.ir.text import value_text
from bloomish.programs.log.interface import DELIVER, SKIP
from bloomish.runtime.evaluate.evaluator import (
    Evaluator,
    Refusal,
    RejectedRow,
    Row,
    RowRefused,
    TickFailed,
    is_same_rejection,
)
from bloomish.runtime.network.framing import rows_in_frame
from bloomish.runtime.network.node_status import DroppedStatus
from bloomish.runtime.node.recovery.bisection import MOST_SEARCHES
from bloomish.runtime.node.recovery.failures import END_RANK, SkippedCommands
from bloomish.runtime.node.recovery.saved_rows import SavedRows
from bloomish.runtime.node.replica.log_state import LogStateReader
from bloomish.runtime.node.step.durable_delivery import numbered_channels

SHOWN = 1_000
"""How many characters are kept of a row that no table can hold."""
UNKNOWN = "?"
"""Stands for each channel that the program lacks, so that peers cannot add counts without end."""


class RowOrigin(NamedTuple):
    """Where a source has read a row.  `place_name` is a word such as "line" or "offset"."""

    partition: str
    place_name: str
    place: int | str


class DroppedRow(NamedTuple):
    """A row that a node drops.  It may stand for several `rows`, which are not all kept."""

    serial: int
    collection: str
    row: Row
    reason: str
    kind: str
    partition: str | None = None
    place: int | str | None = None
    rows: int = 1

    @property
    def table_entry(self) -> Row:
        """The form in which the table `ASIDE` keeps the row."""
        return self[:-1]


class DroppedRows:
    """Counts and keeps the rows that one node drops."""

    def __init__(self, program: ir.Program, evaluator: Evaluator, logs: LogStateReader) -> None:
        self.has_tables = any(collection.name == DROP for collection in program.collections)
        self.origin_of: Callable[[str, Row], RowOrigin | None] = lambda collection, row: None
        """Returns where a source has read a row that has just arrived."""
        self.in_memory: deque[DroppedRow] = deque(maxlen=MOST_REJECTED_RECORDS)
        """The latest rows of a node without the tables, except those that it has rejected."""
        self._program = program
        self._evaluator = evaluator
        self._logs = logs
        self._counts = Counter[tuple[str, str]]()
        self._serials = count(1)
        self._saved: SavedRows | None = None
        self._transient = {
            collection.name
            for collection in program.collections
            if collection.kind in ("input", "periodic", "channel") and not collection.durable
        }
        """The collections whose dropped rows are not saved: nobody was told that they are safe."""

    def resume(self, saved: SavedRows) -> None:
        """List the rows that earlier starts have saved, and save rows from now on."""
        for fields in saved.rows():
            row = DroppedRow(next(self._serials), *fields)
            self.in_memory.append(row)
            self._counts[row.collection, row.kind] += row.rows
        self._saved = saved

    # -- the path

    def add(self, dropped: Sequence[DroppedRow]) -> None:
        """Count and keep some rows.  A node that `has_tables` needs a tick afterwards."""
        self.insert(dropped)
        self.remember_in_memory(dropped)

    def insert(self, dropped: Sequence[DroppedRow]) -> None:
        """Put some rows into the next tick, if the node has the tables.  That tick may fail."""
        if not self.has_tables:
            return
        for row in _latest_rows(dropped):
            try:
                self._evaluator.insert(DROP, [(row.table_entry, row.rows)])
            except RowRefused:  # such as a value that is nested too deeply
                as_text = row._replace(row=_as_text(row.row), reason=ascii(row.reason))
                self._evaluator.insert(DROP, [(as_text.table_entry, row.rows)])

    def remember_in_memory(self, dropped: Iterable[DroppedRow]) -> None:
        """Keep some rows in memory, unless the node has the tables."""
        if self.has_tables:
            return
        kept = [row for row in dropped if row.kind == "unreadable" or not self._program.service]
        for row in kept:
            self.in_memory.append(row)
            self._counts[row.collection, row.kind] += row.rows
        self._save([row for row in kept if row.kind != "refused"])

    def _save(self, dropped: Sequence[DroppedRow]) -> None:
        rows = [
            (row.serial if row.kind == "rejected" else None, row[1:])
            for row in dropped
            if row.kind == "unreadable" or row.collection not in self._transient
        ]
        if rows and self._saved is not None:
            self._saved.add(rows)

    def status(self, rejected: Iterable[RejectedRow]) -> list[DroppedStatus]:
        """Return the counts.  `rejected` are the rows that the node keeps for a replay."""
        counts: list[tuple[Any, ...]]
        if self.has_tables:
            counts = self._evaluator.contents(DROP_COUNTS)
        else:
            keys = ((row.collection, row.kind) for row in rejected if self._is_loss(row))
            counts = [(*key, rows) for key, rows in (self._counts + Counter(keys)).items()]
        return [
            {"collection": collection, "kind": kind, "rows": rows}
            for collection, kind, rows in sorted(counts)
            if rows > 0
        ]

    # -- a tick fails

    def before_retry(
        self, rejected: Sequence[RejectedRow], skipped: Sequence[SkippedCommands]
    ) -> None:
        """Tell the next try of a failed tick what it leaves out.

        Only that tick knows which commands have the skipped ranks, so its rules keep them.
        """
        if not self.has_tables:
            return
        self.insert([self._from_rejected(row) for row in rejected if self._is_loss(row)])
        for commands in skipped:
            if commands.end == END_RANK and commands.skip == f"{ORDER}.{SKIP}":
                self._evaluator.insert(POSTPONE, [(commands.start,)])
            else:
                blame = commands.skip, commands.start, commands.end, _why_skipped(commands)
                self._evaluator.insert(BLAME, [blame])

    def after_retry(
        self, rejected: Sequence[RejectedRow], skipped: Sequence[SkippedCommands]
    ) -> None:
        """Remember the rows and commands that the last tick has left out."""
        if not (self.has_tables or self._program.service):
            self._save([self._from_rejected(row) for row in rejected if self._is_loss(row)])
            self.remember_in_memory(
                row for commands in skipped for row in self._from_skipped(commands)
            )

    def after_replay(self, rejected: Sequence[RejectedRow]) -> None:
        """Forget the saved copies of rejected rows.  Their replay must have been committed."""
        if self._saved is not None:
            self._saved.remove({row.number for row in rejected})

    def take_back_replayed(self, rejected: Sequence[RejectedRow]) -> None:
        """Take back rejected rows, because the next tick tries them again."""
        if not self.has_tables:
            return
        stored: list[Any] = self._evaluator.contents(ASIDE)
        by_number = {row.number: row for row in rejected if self._is_loss(row)}
        numbers = {
            entry[0]: number
            for number, entry in stored
            if entry[0] in by_number and is_same_rejection(by_number[entry[0]], entry)
        }
        rows = [
            (number, row.collection, numbers.get(number, 0)) for number, row in by_number.items()
        ]
        self._evaluator.insert(REPLAYED, rows)

    def _is_loss(self, rejected: RejectedRow) -> bool:
        """Return whether a rejected row is gone, and is none of the node's own bookkeeping."""
        name = rejected.collection
        return not (self._program.service or name in self._logs.repeated or name.startswith(PIPES))

    def _from_rejected(self, rejected: RejectedRow) -> DroppedRow:
        name = rejected.collection
        row = rejected.row
        reason = rejected.reason
        dropped = DroppedRow(rejected.number, name, row, reason, "rejected")
        if (origin := self.origin_of(name, row)) is None:
            return dropped
        reason = f"rejected: {origin.partition}, {origin.place_name} {origin.place}: {reason}"
        return dropped._replace(reason=reason, partition=origin.partition, place=origin.place)

    def _from_skipped(self, commands: SkippedCommands) -> Iterator[DroppedRow]:
        scope = commands.skip.removesuffix(SKIP)
        reason = _why_skipped(commands)
        if not any(
            collection.name == f"{scope}candidate" for collection in self._program.collections
        ):
            return  # the rules of an early release do not show their commands
        candidates: list[Any] = self._evaluator.contents(f"{scope}candidate")
        for rank, slot, command in candidates:
            if commands.start <= rank < commands.end:
                serial = next(self._serials)
                yield DroppedRow(serial, scope + DELIVER, (command,), reason, "skipped", None, slot)

    def of_group(self, collection: str, row: Row, window: Any, failure: TickFailed) -> DroppedRow:
        """Return the entry for a group without which a window closes."""
        reason = printable(f"skipped: in the window {value_text(window)}: {failure}")
        return DroppedRow(next(self._serials), collection, row, reason, "skipped", None, window)

    # -- rows between nodes

    @cached_property
    def _channel_by_wire_name(self) -> dict[str, str]:
        """The name of each channel, by its name on the wire."""
        return {
            collection.wire or collection.name: collection.name
            for collection in self._program.collections
            if collection.kind == "channel"
        }

    def of_refusals(self, sender: str, refusals: Iterable[Refusal]) -> list[DroppedRow]:
        """Return the rows of a peer that do not fit this program.  They are kept as texts."""
        dropped = []
        for refusal in refusals:
            name = self._channel_by_wire_name.get(refusal.channel, UNKNOWN)
            # During an upgrade, the replicas of a log may differ in their channels.
            is_of_log = self._logs.prefixes and name == UNKNOWN
            if refusal.channel and not (is_of_log or refusal.channel in self._logs.channels):
                row = () if refusal.row is None else _as_text(refusal.row)
                reason = f"refused: from {sender}, for {refusal.channel}: {refusal.reason}"
                reason = printable(reason)
                serial = next(self._serials)
                dropped.append(DroppedRow(serial, name, row, reason, "refused", rows=refusal.rows))
        return dropped

    def of_discarded(self, sender: str, refusals: Sequence[Refusal]) -> list[DroppedRow]:
        """Return the rows of a numbered message that do not fit this program, as whole texts."""
        lossy = {
            wire for wire, one in numbered_channels(self._program).items() if one.loss == "lossy"
        }
        dropped = self.of_refusals(sender, (one for one in refusals if one.channel in lossy))
        for refusal in (one for one in refusals if one.channel not in lossy):
            name = self._channel_by_wire_name.get(refusal.channel, UNKNOWN)
            why = printable(f"unreadable: from {sender}, for {refusal.channel}: {refusal.reason}")
            dropped += (
                DroppedRow(next(self._serials), name, (repr(row),), why, "unreadable")
                for row in refusal.known_rows
            )
        return dropped

    def of_undeliverable(self, frame: bytes, why: str) -> list[DroppedRow]:
        """Return the rows of durable channels in a frame that cannot be sent, as texts."""
        channels = numbered_channels(self._program)
        reason = printable(f"undeliverable: {why}")
        return [
            DroppedRow(
                next(self._serials),
                self._channel_by_wire_name[wire],
                _as_text(row),
                reason,
                "undeliverable",
            )
            for wire, rows in rows_in_frame(frame).items()
            if wire in channels and channels[wire].durable
            for row in rows
        ]


def _latest_rows(dropped: Sequence[DroppedRow]) -> list[DroppedRow]:
    """Return the latest rows.  One earlier row of each collection and kind counts the rest."""
    earlier: dict[tuple[str, str], DroppedRow] = {}
    for row in dropped[:-MOST_REJECTED_RECORDS]:
        before = earlier.get((row.collection, row.kind))
        rows = row.rows + before.rows if before else row.rows
        earlier[row.collection, row.kind] = row._replace(rows=rows)
    return [*earlier.values(), *dropped[-MOST_REJECTED_RECORDS:]]


def _why_skipped(commands: SkippedCommands) -> str:
    if commands.end == END_RANK:
        return (
            f"skipped: it is in the rest of a round in which {MOST_SEARCHES} commands have failed"
        )
    return printable(f"skipped: {commands.failure or 'it has made a tick fail'}")


def _as_text(row: object) -> Row:
    return (printable(repr(row)),)


def printable(text: str) -> str:
    """Return the beginning of a text, in a form that a table can hold."""
    return text[:SHOWN].encode(errors="backslashreplace").decode()
