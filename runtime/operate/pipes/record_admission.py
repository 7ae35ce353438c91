"""Decides which records of a partition become rows, and which are set aside.

That depends only on the earlier records of the same partition, and all that is known of these is in
its `Partition`.  So neither batches, nor timing, nor a restart change a decision.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import accumulate, chain, count
from operator import itemgetter, sub
from typing import Any, NamedTuple
from zlib import crc32

from msgpack import Packer

from bloomish import ir
from bloomish.ir.text import value_text
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.input.end_of_input import is_beyond_any_watermark
from bloomish.runtime.input.source_partitions import Partition, Span, partition_name, source_name
from bloomish.runtime.input.stream_records import FEW, RecordReader, UnreadableRecord
from bloomish.runtime.input.time_parsing import TimeParser
from bloomish.runtime.input.timestamp_outliers import HeldRow, OutlierFilter, duration_like
from bloomish.runtime.network.framing import pack
from bloomish.runtime.operate.pipes.interface import Chunk, Source

SHOWN = 1_000
"""How many characters of an unreadable record are kept."""
HALVED = 128
"""If the engine cannot take all records of a chunk, it is halved until it has at most so many."""


@dataclass(frozen=True)
class SourceOptions:
    """How a source reads its records.  `lateness` and `max_jump` are as for `duration_like`."""

    lateness: float | None = None
    max_jump: float | None = None
    times: TimeParser = TimeParser()
    id_column: str = ""
    """The int column that gets a number for each record."""

    @property
    def jump_bound(self) -> float:
        """The bound on jumps in time."""
        return max(3_600, 100 * (self.lateness or 0)) if self.max_jump is None else self.max_jump


class TimeSpread(NamedTuple):
    """The times of some rows, beside the greatest time before each of them."""

    least: Any
    newest: Any
    behind: Any
    """How far a time is at most behind that greatest time."""
    ahead: Any


class PackedBatchRows(NamedTuple):
    """Rows that the engine has read: their bytes in MessagePack, their number and least time."""

    data: bytes
    rows: int
    least: int
    span: Span


class RejectedRecord(NamedTuple):
    """A record that is set aside.  A client gets it as a `RejectedRow`."""

    input: str
    row: Row
    reason: str
    kind: str
    partition: str
    place: int | str


@dataclass
class SourceBatch:
    """What one commit of a node gets from a source."""

    rows: list[Row] = field(default_factory=list)
    spans: list[Span] = field(default_factory=list)
    """Where the `rows` were read."""
    packed: list[PackedBatchRows] = field(default_factory=list)
    """Further rows."""
    aside: list[RejectedRecord] = field(default_factory=list)
    counts: Counter[str] = field(default_factory=Counter)
    """How many records were late, implausible and unreadable."""
    firsts: dict[tuple[str, str], tuple[Row, str]] = field(default_factory=dict)
    """For each of these kinds and each partition: the first such row, and the reason."""

    @property
    def size(self) -> int:
        """The number of all rows."""
        return len(self.rows) + sum(batch.rows for batch in self.packed)

    def earliest_time(self, time: int) -> Any:
        """Return the least value that a row has in its time column, or None."""
        times = chain(map(itemgetter(time), self.rows), (batch.least for batch in self.packed))
        return min(times, default=None)

    def all_rows(self) -> bytes:
        """Return all rows as an array in MessagePack."""
        header = Packer().pack_array_header
        others = pack(self.rows).removeprefix(header(len(self.rows)))
        return b"".join([header(self.size), others, *(batch.data for batch in self.packed)])

    def all_spans(self) -> bytes:
        """Return where `all_rows` were read, as an array in MessagePack."""
        spans = [*self.spans, *(packed.span for packed in self.packed)]
        return pack([*map(tuple, spans)])


class RecordAdmission:
    """Admits the records of one source.  `time` is the column that a watermark covers, if any."""

    def __init__(
        self, source: Source, input: ir.Collection, time: int | None, reading: SourceOptions
    ) -> None:
        self._source = source_name(input.name, source.name)
        self._input = input
        self._place_name = source.place_name
        self._skips_blanks = source.skips_blanks
        self._time = time
        self._reading = reading
        self._readers: dict[str, tuple[RecordReader, Any]] = {}
        """For each header: the reader, and that of the engine or None."""
        self.floor: Any = None
        """The node's watermark.  It is ahead of a partition's mark only after that was idle."""

    def admit(self, state: Partition, chunk: Chunk, batch: SourceBatch) -> Partition:
        """Add the records of a chunk to a batch.  Return the state of their partition."""
        before = batch.counts.copy()
        first = state.records + 1
        if chunk.records:
            places = chunk.places or range(first, first + len(chunk.records))
            state = self._admit_records(state, chunk.header, [*chunk.records], places, batch)
        state = state._replace(position=json.dumps(chunk.position), has_ended=False)
        return _add_counts(state, batch.counts - before)

    def _admit_records(
        self,
        state: Partition,
        header: str,
        records: list[Any],
        places: Sequence[object],
        batch: SourceBatch,
    ) -> Partition:
        """Admit records in the fastest way that works.  All ways have the same result."""
        reader, native = self._readers_of(header)
        after = state.records + len(records)
        if native and isinstance(records[0], str | bytes):
            if found := native.read(records, self._next_id(state), state.newest or 0):
                data = found[0]
                spread = TimeSpread(*found[1])
                if passed := self._state_if_spread_fits(state, spread):
                    span = self._span(state, places)
                    batch.packed.append(PackedBatchRows(data, len(records), spread.least, span))
                    return passed._replace(records=after)
            if len(records) > HALVED:
                for half in (slice(len(records) // 2), slice(len(records) // 2, None)):
                    state = self._admit_records(state, header, records[half], places[half], batch)
                return state
        rows, are_rows = reader.rows(records)
        rows = self._add_record_ids(state, rows)
        if are_rows and (passed := self._state_if_all_on_time(state, rows)):
            state = passed
            self._pass(batch, state, rows, places)
        else:  # most parts of the chunk still pass as a whole
            for start in range(0, len(rows), FEW):
                part = slice(start, start + FEW)
                state = self._admit_parsed_rows(
                    state, records[part], rows[part], places[part], batch
                )
        return state._replace(records=after)

    def _admit_parsed_rows(
        self,
        state: Partition,
        records: Sequence[Any],
        rows: Sequence[Any],
        places: Sequence[object],
        batch: SourceBatch,
    ) -> Partition:
        if {*map(type, rows)} == {tuple} and (passed := self._state_if_all_on_time(state, rows)):
            self._pass(batch, state, rows, places)
            return passed
        jumps = OutlierFilter(self._reading.jump_bound, state.newest, state.held)
        for record, row, place in zip(records, rows, places, strict=True):
            row = UnreadableRecord("it is empty") if row is None and not self._skips_blanks else row
            if isinstance(row, UnreadableRecord):
                self._reject_record(
                    batch, state, (_record_excerpt(record),), place, "unreadable", row.reason
                )
            elif row is not None and self._time is None:
                self._pass(batch, state, [row], [place])
            elif row is not None and is_beyond_any_watermark(row[self._time]):
                why = "its time is so great that its window could never close"
                self._reject_record(batch, state, row, place, "implausible", why)
            elif row is not None:
                decided = jumps.add_row(row[self._time], (row, str(place)))
                state = self._apply_decisions(state, decided, batch)
        return state._replace(held=tuple(map(tuple, jumps.held)))

    def release_held_rows(self, state: Partition, time: Any, batch: SourceBatch) -> Partition:
        """Let the held rows pass that are near a time, because something else vouches for it."""
        return self._decide_held_rows(state, lambda jumps: jumps.accept_time(time), batch)

    def end(self, state: Partition, batch: SourceBatch) -> Partition:
        """End a partition, and decide its held rows."""
        return self._decide_held_rows(state, OutlierFilter.end, batch)._replace(has_ended=True)

    def _decide_held_rows(
        self,
        state: Partition,
        decide: Callable[[OutlierFilter], Iterable[tuple[HeldRow, bool]]],
        batch: SourceBatch,
    ) -> Partition:
        before = batch.counts.copy()
        jumps = OutlierFilter(self._reading.jump_bound, state.newest, state.held)
        state = self._apply_decisions(state, decide(jumps), batch)
        return _add_counts(
            state._replace(held=tuple(map(tuple, jumps.held))), batch.counts - before
        )

    def _readers_of(self, header: str) -> tuple[RecordReader, Any]:
        if header not in self._readers:
            given = [
                column for column in self._input.columns if column.name != self._reading.id_column
            ]
            times = self._reading.times
            reader = RecordReader(self._source, self._input.name, given, times, header)
            self._readers[header] = reader, reader.native_reader(self._input.columns, self._time)
        return self._readers[header]

    def _next_id(self, state: Partition) -> int:
        """Return the next record's number: 23 bits tell the partitions apart, and 40 bits count."""
        name = partition_name(self._source, state.name).encode()
        return ((crc32(name) >> 9) << 40) + state.records + 1

    def _add_record_ids(self, state: Partition, rows: list[Any]) -> list[Any]:
        if not self._reading.id_column:
            return rows
        at = [column.name for column in self._input.columns].index(self._reading.id_column)
        return [
            (*row[:at], number, *row[at:]) if type(row) is tuple else row
            for row, number in zip(rows, count(self._next_id(state)), strict=False)
        ]

    def _state_if_all_on_time(self, state: Partition, rows: Sequence[Row]) -> Partition | None:
        """Return the state after some rows, if none is late or jumps.  This is the usual case."""
        if self._time is None:
            return state
        if state.newest is None:
            return None
        times: list[Any] = [*map(itemgetter(self._time), rows)]
        newest = [*accumulate(times, max, initial=state.newest)]
        behind = [*map(sub, newest, times)]
        return self._state_if_spread_fits(
            state, TimeSpread(min(times), newest[-1], max(behind), -min(behind))
        )

    def _state_if_spread_fits(self, state: Partition, spread: TimeSpread) -> Partition | None:
        """Return what `_state_if_all_on_time` returns for rows whose times have this spread."""
        if self._time is None:
            return state
        if state.newest is None or state.held or is_beyond_any_watermark(spread.newest):
            return None
        lateness = self._reading.lateness
        if lateness is not None and spread.behind > duration_like(state.newest, lateness):
            return None
        if spread.ahead > duration_like(state.newest, self._reading.jump_bound):
            return None
        # The mark is ahead of what follows from the lateness if an earlier run had a smaller one.
        if any(bound is not None and spread.least < bound for bound in (self.floor, state.mark)):
            return None
        return self._advance_state(state, spread.newest)

    def _apply_decisions(
        self, state: Partition, decided: Iterable[tuple[HeldRow, bool]], batch: SourceBatch
    ) -> Partition:
        for held_row, is_plausible in decided:
            time = held_row.time
            row, place = held_row.item
            if not is_plausible:
                self._reject_record(batch, state, row, place, "implausible", held_row.suspicion)
            elif state.mark is not None and time < state.mark:
                why = f"an earlier row has the time {value_text(state.newest)}"
                self._reject_record(batch, state, row, place, "late", why)
            else:
                if self.floor is not None and time < self.floor:
                    why = f"the watermark had gone on to {value_text(self.floor)} without it"
                    self._reject_record(batch, state, row, place, "late", why)
                else:
                    self._pass(batch, state, [row], [place])
                if state.newest is None or time > state.newest:
                    state = self._advance_state(state, time)
        return state

    def _advance_state(self, state: Partition, newest: Any) -> Partition:
        """Return a state with its greatest time, and with the mark that follows from it."""
        if (lateness := self._reading.lateness) is not None:
            with suppress(OverflowError):  # a date before the year 1
                mark = newest - duration_like(newest, lateness)
                state = state._replace(mark=mark if state.mark is None else max(mark, state.mark))
        return state._replace(newest=newest)

    def _pass(
        self, batch: SourceBatch, state: Partition, rows: Sequence[Row], places: Sequence[object]
    ) -> None:
        batch.rows += rows
        batch.spans.append(self._span(state, places))

    def _span(self, state: Partition, places: Sequence[object]) -> Span:
        partition = _record_excerpt(partition_name(self._source, state.name))
        if isinstance(places, range) and places.step == 1:
            return Span(partition, self._place_name, len(places), places.start)
        return Span(partition, self._place_name, len(places), [*map(_place, places)])

    def _reject_record(
        self, batch: SourceBatch, state: Partition, row: Row, place: object, kind: str, why: str
    ) -> None:
        partition = partition_name(self._source, state.name)
        reason = _record_excerpt(f"{kind}: {partition}, {self._place_name} {place}: {why}")
        at = _place(place)
        batch.aside.append(
            RejectedRecord(self._input.name, row, reason, kind, _record_excerpt(partition), at)
        )
        batch.counts[kind] += 1
        batch.firsts.setdefault((kind, state.name), (row, reason))


def _add_counts(state: Partition, more: Counter[str]) -> Partition:
    return state._replace(
        late=state.late + more["late"],
        implausible=state.implausible + more["implausible"],
        unreadable=state.unreadable + more["unreadable"],
    )


def _place(place: object) -> int | str:
    """Return a place as a node can store it."""
    if type(place) is int and 0 <= place < 2**63:
        return place
    text = _record_excerpt(place)  # a held row keeps its place as a text
    return int(text) if text.isdecimal() and int(text) < 2**63 else text


def _record_excerpt(record: object) -> str:
    """Return the beginning of a record as a text that a node can store."""
    if isinstance(record, bytes):
        return record[:SHOWN].decode(errors="backslashreplace")
    return str("" if record is None else record)[:SHOWN].encode(errors="backslashreplace").decode()
