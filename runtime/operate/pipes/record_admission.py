"""Decides which records of a partition become rows, and which are rejected.

That depends on the earlier records of the same partition, and all that is known of these is in its
`PartitionProgress`.  So neither batches nor a restart change a decision.  Other partitions matter
in two ways: they may confirm a held row, and the watermark may pass a partition that is idle.

A tombstone may have only an estimated time.  That must not move a later change, so the tombstone
waits for the next row, and gets that row's time if it is earlier.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import accumulate, count
from operator import itemgetter, sub
from typing import Any, NamedTuple
from zlib import crc32

from bloomish import ir
from bloomish.checks.change_log_lookup import SEQUENCE
from bloomish.ir.text import value_text
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.input.end_of_input import is_beyond_any_watermark
from bloomish.runtime.input.json_fields import FieldDefaults
from bloomish.runtime.input.late_row_detection import LatenessTracker
from bloomish.runtime.input.record_parsing import FEW, RecordReader, UnreadableRecord
from bloomish.runtime.input.source_positions import (
    PartitionProgress,
    TimeSpan,
    partition_name,
    source_name,
)
from bloomish.runtime.input.time_parsing import TimeParser
from bloomish.runtime.input.timestamp_outliers import (
    HeldRow,
    OutlierFilter,
    default_jump_bound,
    duration_like,
)
from bloomish.runtime.operate.pipes.change_events import (
    ChangeReader,
    LastChange,
    Tombstone,
    may_be_tombstone,
)
from bloomish.runtime.operate.pipes.record_decoding import DecodedRow
from bloomish.runtime.operate.pipes.source_batch import PackedBatchRows, RejectedRecord, SourceBatch
from bloomish.runtime.operate.pipes.source_sink_interface import Chunk, Source

SHOWN = 1_000
"""How many characters of an unreadable record are kept."""
HALVED = 128
"""If the engine cannot take all records of a chunk, it is halved until it has at most so many."""
WAITING_TOMBSTONES = 1_000
"""If more tombstones wait in a partition, the oldest one gets the time of the previous change."""


@dataclass(frozen=True)
class SourceOptions:
    """How a source reads its records.  `lateness` and `max_jump` are as for `duration_like`."""

    lateness: float | None = None
    max_jump: float | None = None
    times: TimeParser = TimeParser()
    id_column: str = ""
    """The int column that gets a number for each record, except in a change log."""

    @property
    def jump_bound(self) -> float:
        """The bound on jumps in time."""
        return default_jump_bound(self.lateness or 0) if self.max_jump is None else self.max_jump


@dataclass(frozen=True)
class SourceInput:
    """An input that a source feeds."""

    collection: ir.Collection
    time: int | None
    """The column that a watermark covers, if any."""
    change_key: tuple[str, ...] = ()
    """The key columns, if the input is a change log."""
    defaults: FieldDefaults = field(default_factory=dict)

    @property
    def name(self) -> str:
        """The name of the input."""
        return self.collection.name


class TimeSpread(NamedTuple):
    """The times of some rows, beside the greatest time before each of them."""

    least: Any
    newest: Any
    behind: Any
    """How far a time is at most behind that greatest time."""
    ahead: Any


class RecordAdmission:
    """Admits the records of one source.  It has its name from the first of its `inputs`."""

    def __init__(
        self, source: Source, inputs: Sequence[SourceInput], reading: SourceOptions
    ) -> None:
        self._source = source_name(inputs[0].name, source.name)
        self._inputs = {input.name: input for input in inputs}
        self._first = inputs[0]
        self._place_name = source.place_name
        self._skips_blanks = source.skips_blanks
        self._reading = reading
        self._readers: dict[tuple[str, str], tuple[RecordReader, Any]] = {}
        """For each input and header: the reader, and that of the engine or None."""
        self._change_readers = {
            input.name: ChangeReader(
                input.collection,
                input.change_key,
                input.time,
                reading.times.unit,
                self._readers_of(input, "")[0],
                self._key_reader(input),
            )
            for input in inputs
            if input.change_key and input.time is not None
        }
        self.lateness_cutoff: Any = None
        """The node's watermark.  It is ahead of a partition's mark only after that was idle."""

    def admit_chunk(
        self, state: PartitionProgress, chunk: Chunk, batch: SourceBatch
    ) -> PartitionProgress:
        """Add the records of a chunk to a batch.  Return the state of their partition."""
        before = batch.counts.copy()
        records = [*chunk.records]
        if records and isinstance(records[0], DecodedRow):
            for run in _split_into_runs(records):
                state = self._admit_decoded_rows(state, chunk.header, run, batch)
        elif records:
            first = state.records + 1
            places = chunk.places or range(first, first + len(records))
            state = self._admit_records(self._first, state, chunk.header, records, places, batch)
        state = state._replace(position=json.dumps(chunk.position), has_ended=False)
        return _add_counts(state, batch.counts - before)

    def _admit_decoded_rows(
        self, state: PartitionProgress, header: str, run: Sequence[DecodedRow], batch: SourceBatch
    ) -> PartitionProgress:
        """Admit some rows of one input.  Only the first of them may be a tombstone."""
        input = self._inputs[run[0].input]
        pairs = [(decoded.row, decoded) for decoded in run]
        has_changes = bool(input.change_key) and not header
        if has_changes:
            state, pairs = self._read_changes(input, state, run, batch)
        if not pairs:
            return state
        records = [record for record, _ in pairs]
        places = [decoded.place for _, decoded in pairs]
        if state.tombstones and input.time is not None:
            rows = self._parse_rows(input, state, header, records)
            if times := [row[input.time] for row in rows if type(row) is tuple]:
                state = self._release_tombstones(state, len(state.tombstones), times[0], batch)
        unreadable = batch.counts["unreadable"]
        admitted = self._admit_records(input, state, header, records, places, batch)
        if has_changes and batch.counts["unreadable"] > unreadable:
            rows = self._parse_rows(input, state, header, records)
            for row, (_, decoded), sequence in zip(rows, pairs, count(self._next_id(state))):
                if isinstance(row, UnreadableRecord):
                    if key := self._change_readers[input.name].find_key(
                        decoded.row, decoded.record
                    ):
                        batch.unreadable_keys.append((input.name, key, sequence))
        return admitted

    def _parse_rows(
        self, input: SourceInput, state: PartitionProgress, header: str, records: Sequence[Any]
    ) -> list[Any]:
        rows, _ = self._readers_of(input, header)[0].rows(records)
        return self._add_record_ids(input, state, rows)

    def _read_changes(
        self,
        input: SourceInput,
        state: PartitionProgress,
        run: Sequence[DecodedRow],
        batch: SourceBatch,
    ) -> tuple[PartitionProgress, list[tuple[Any, DecodedRow]]]:
        """Return the changes of a run, each with its origin.  A tombstone may wait in the state."""
        reader = self._change_readers[input.name]
        last = LastChange(*state.last_change)
        known = max(state.unopposed_times, default=state.newest)
        latest = state.tombstones[-1][0] if state.tombstones else known
        pairs = []
        for decoded in run:
            change, last = reader.read(decoded.row, decoded.record, last, latest)
            if isinstance(change, Tombstone) and not last.has_record_time:
                (row,) = self._parse_rows(input, state, "", [dict(change)])
                if type(row) is tuple and input.time is not None and row[input.time] > known:
                    waiting = row[input.time], (row, str(decoded.place), input.name)
                    tombstones = *state.tombstones, waiting
                    state = state._replace(tombstones=tombstones, records=state.records + 1)
                    continue
            if change is not None:
                pairs.append((dict(change) if isinstance(change, Tombstone) else change, decoded))
        if len(state.tombstones) > WAITING_TOMBSTONES:
            state = self._release_tombstones(state, 1, known, batch)
        return state._replace(last_change=tuple(last)), pairs

    def _release_tombstones(
        self, state: PartitionProgress, number: int, bound: Any, batch: SourceBatch
    ) -> PartitionProgress:
        """Admit the first waiting tombstones.  A `bound`, if there is one, limits their times."""
        for time, item in state.tombstones[:number]:
            input, row, place = self.unpack_held_row(item)
            assert input.time is not None
            if bound is None or time < bound:
                state = state._replace(estimated_time=time)
            else:
                row = (*row[: input.time], bound, *row[input.time + 1 :])
            state = self._admit_parsed_rows(input, state, [row], [row], [place], batch)
        return state._replace(tombstones=state.tombstones[number:])

    def pass_tombstones(self, state: PartitionProgress, batch: SourceBatch) -> PartitionProgress:
        """Admit the waiting tombstones with their estimated times, because no row follows them."""
        before = batch.counts.copy()
        state = self._release_tombstones(state, len(state.tombstones), None, batch)
        return _add_counts(state, batch.counts - before)

    def _admit_records(
        self,
        input: SourceInput,
        state: PartitionProgress,
        header: str,
        records: list[Any],
        places: Sequence[object],
        batch: SourceBatch,
    ) -> PartitionProgress:
        """Admit records in the fastest way that works.  All ways have the same result."""
        reader, native = self._readers_of(input, header)
        after = state.records + len(records)
        if native and isinstance(records[0], str | bytes):
            if found := native.read(records, self._next_id(state), state.newest or 0):
                spread = TimeSpread(*found[1])
                if passed := self._state_if_spread_fits(input, state, spread):
                    span = self._span(state, places)
                    packed = PackedBatchRows(found[0], len(records), spread.least, span)
                    batch.inputs[input.name].packed.append(packed)
                    return passed._replace(records=after)
            if len(records) > HALVED:
                for half in (slice(len(records) // 2), slice(len(records) // 2, None)):
                    state = self._admit_records(
                        input, state, header, records[half], places[half], batch
                    )
                return state
        rows, are_rows = reader.rows(records)
        rows = self._add_record_ids(input, state, rows)
        if are_rows and (passed := self._state_if_all_on_time(input, state, rows)):
            state = passed
            self._pass(input, batch, state, rows, places)
        else:  # most parts of the chunk still pass as a whole
            for start in range(0, len(rows), FEW):
                part = slice(start, start + FEW)
                state = self._admit_parsed_rows(
                    input, state, records[part], rows[part], places[part], batch
                )
        return state._replace(records=after)

    def _admit_parsed_rows(
        self,
        input: SourceInput,
        state: PartitionProgress,
        records: Sequence[Any],
        rows: Sequence[Any],
        places: Sequence[object],
        batch: SourceBatch,
    ) -> PartitionProgress:
        if {*map(type, rows)} == {tuple}:
            if passed := self._state_if_all_on_time(input, state, rows):
                self._pass(input, batch, state, rows, places)
                return passed
        jumps = OutlierFilter(self._reading.jump_bound, state.newest, state.held)
        for record, row, place in zip(records, rows, places, strict=True):
            row = UnreadableRecord("it is empty") if row is None and not self._skips_blanks else row
            if isinstance(row, UnreadableRecord):
                excerpt = _record_excerpt(row.record if row is record else record)
                self._reject(input, batch, state, (excerpt,), place, "unreadable", row.reason)
            elif row is not None and input.time is None:
                self._pass(input, batch, state, [row], [place])
            elif row is not None and is_beyond_any_watermark(row[input.time]):
                why = "its time is so great that its window could never close"
                self._reject(input, batch, state, row, place, "implausible", why)
            elif row is not None:
                item = (row, str(place)) if input is self._first else (row, str(place), input.name)
                state = self._apply_decisions(state, jumps.add_row(row[input.time], item), batch)
        return state._replace(held=tuple(map(tuple, jumps.held)))

    def confirm_held_rows(
        self, state: PartitionProgress, reached: Any, batch: SourceBatch
    ) -> PartitionProgress:
        """Let the latest rows pass if they are near a time that another partition has reached."""
        return self._decide_held_rows(state, lambda jumps: jumps.confirm(reached), batch)

    def read_clock(self) -> Any:
        """Return the present as a time of the first change log, or None if that is unknown."""
        return next((reader.read_clock() for reader in self._change_readers.values()), None)

    def end_partition(self, state: PartitionProgress, batch: SourceBatch) -> PartitionProgress:
        """End a partition, and decide its held rows."""
        state = self.pass_tombstones(state, batch)
        return self._decide_held_rows(state, OutlierFilter.decide_held_rows, batch)._replace(
            has_ended=True
        )

    def unpack_held_row(self, item: Sequence[Any]) -> tuple[SourceInput, Row, str]:
        """Return the input, the row and the place of a held row."""
        row, place, *other = item
        return self._inputs[other[0]] if other else self._first, row, place

    def _decide_held_rows(
        self,
        state: PartitionProgress,
        decide: Callable[[OutlierFilter], Iterable[tuple[HeldRow, bool]]],
        batch: SourceBatch,
    ) -> PartitionProgress:
        before = batch.counts.copy()
        jumps = OutlierFilter(self._reading.jump_bound, state.newest, state.held)
        state = self._apply_decisions(state, decide(jumps), batch)
        return _add_counts(
            state._replace(held=tuple(map(tuple, jumps.held))), batch.counts - before
        )

    def _id_column(self, input: SourceInput) -> str:
        return SEQUENCE.name if input.change_key else self._reading.id_column

    def _readers_of(self, input: SourceInput, header: str) -> tuple[RecordReader, Any]:
        if (input.name, header) not in self._readers:
            columns = input.collection.columns
            given = [column for column in columns if column.name != self._id_column(input)]
            times = self._reading.times
            reader = RecordReader(self._source, input.name, given, times, header, input.defaults)
            self._readers[input.name, header] = reader, reader.native_reader(columns, input.time)
        return self._readers[input.name, header]

    def _key_reader(self, input: SourceInput) -> RecordReader:
        declared = {column.name: column for column in input.collection.columns}
        key = [declared[name] for name in input.change_key]
        return RecordReader(self._source, input.name, key, self._reading.times, "", input.defaults)

    def _next_id(self, state: PartitionProgress) -> int:
        """Return the next record's number: 23 bits tell the partitions apart, and 40 bits count."""
        name = partition_name(self._source, state.name).encode()
        return ((crc32(name) >> 9) << 40) + state.records + 1

    def _add_record_ids(
        self, input: SourceInput, state: PartitionProgress, rows: list[Any]
    ) -> list[Any]:
        if not (id_column := self._id_column(input)):
            return rows
        at = [column.name for column in input.collection.columns].index(id_column)
        return [
            (*row[:at], number, *row[at:]) if type(row) is tuple else row
            for row, number in zip(rows, count(self._next_id(state)), strict=False)
        ]

    def _state_if_all_on_time(
        self, input: SourceInput, state: PartitionProgress, rows: Sequence[Row]
    ) -> PartitionProgress | None:
        """Return the state after some rows, if none is late or jumps.  This is the usual case."""
        if input.time is None:
            return state
        if state.newest is None:
            return None
        times: list[Any] = [*map(itemgetter(input.time), rows)]
        newest = [*accumulate(times, max, initial=state.newest)]
        behind = [*map(sub, newest, times)]
        return self._state_if_spread_fits(
            input, state, TimeSpread(min(times), newest[-1], max(behind), -min(behind))
        )

    def _state_if_spread_fits(
        self, input: SourceInput, state: PartitionProgress, spread: TimeSpread
    ) -> PartitionProgress | None:
        """Return what `_state_if_all_on_time` returns for rows whose times have this spread."""
        if input.time is None:
            return state
        if state.newest is None or state.held or is_beyond_any_watermark(spread.newest):
            return None
        lateness = 0 if input.change_key else self._reading.lateness
        if lateness is not None and spread.behind > duration_like(state.newest, lateness):
            return None
        if spread.ahead > duration_like(state.newest, self._reading.jump_bound):
            return None
        # The mark is ahead of what follows from the lateness if an earlier run had a smaller one.
        if any(
            bound is not None and spread.least < bound
            for bound in (self.lateness_cutoff, state.mark)
        ):
            return None
        tracker = LatenessTracker(self._reading.lateness, state.newest, state.mark)
        tracker.advance(spread.newest)
        return state._replace(newest=tracker.newest, mark=tracker.mark)

    def _apply_decisions(
        self, state: PartitionProgress, decided: Iterable[tuple[HeldRow, bool]], batch: SourceBatch
    ) -> PartitionProgress:
        tracker = LatenessTracker(self._reading.lateness, state.newest, state.mark)
        for held_row, is_plausible in decided:
            time = held_row.time
            input, row, place = self.unpack_held_row(held_row.item)
            if not is_plausible:
                self._reject(
                    input, batch, state, row, place, "implausible", held_row.implausibility_reason
                )
            elif input.change_key:
                tracker.advance(time)
                self._pass_change(input, batch, state, row, place, tracker.newest)
            elif why := tracker.why_late(time):
                self._reject(input, batch, state, row, place, "late", why)
            elif why := self._why_passed(time):
                tracker.advance(time)
                self._reject(input, batch, state, row, place, "late", why)
            else:
                tracker.advance(time)
                self._pass(input, batch, state, [row], [place])
        return state._replace(newest=tracker.newest, mark=tracker.mark)

    def _why_passed(self, time: Any) -> str:
        if self.lateness_cutoff is None or time >= self.lateness_cutoff:
            return ""
        return f"the watermark had gone on to {value_text(self.lateness_cutoff)} without it"

    def _pass_change(
        self,
        input: SourceInput,
        batch: SourceBatch,
        state: PartitionProgress,
        row: Row,
        place: object,
        time: Any,
    ) -> None:
        """Let a change pass with a time.  Without it, a table would be wrong for good."""
        assert input.time is not None
        if why := self._why_passed(time):
            self._reject(input, batch, state, row, place, "late", f"{why}, so it applies from then")
            time = self.lateness_cutoff
        elif row[input.time] < time == state.estimated_time:
            why = f"a tombstone has passed with the estimated time {value_text(time)}"
            self._reject(input, batch, state, row, place, "late", f"{why}, so it applies from then")
        change = (*row[: input.time], time, *row[input.time + 1 :])
        self._pass(input, batch, state, [change], [place])

    def _pass(
        self,
        input: SourceInput,
        batch: SourceBatch,
        state: PartitionProgress,
        rows: Sequence[Row],
        places: Sequence[object],
    ) -> None:
        batch.inputs[input.name].rows += rows
        batch.inputs[input.name].spans.append(self._span(state, places))

    def _span(self, state: PartitionProgress, places: Sequence[object]) -> TimeSpan:
        partition = _record_excerpt(partition_name(self._source, state.name))
        if isinstance(places, range) and places.step == 1:
            return TimeSpan(partition, self._place_name, len(places), places.start)
        return TimeSpan(partition, self._place_name, len(places), [*map(_storable_place, places)])

    def _reject(
        self,
        input: SourceInput,
        batch: SourceBatch,
        state: PartitionProgress,
        row: Row,
        place: object,
        kind: str,
        why: str,
    ) -> None:
        partition = partition_name(self._source, state.name)
        reason = _record_excerpt(f"{kind}: {partition}, {self._place_name} {place}: {why}")
        at = _storable_place(place)
        rejected = RejectedRecord(input.name, row, reason, kind, _record_excerpt(partition), at)
        batch.rejected.append(rejected)
        batch.counts[kind] += 1
        batch.firsts.setdefault((kind, state.name), rejected)


def _split_into_runs(rows: Sequence[DecodedRow]) -> Iterator[Sequence[DecodedRow]]:
    """Split rows where their input changes, and before each one that may be a tombstone."""
    start = 0
    for end, decoded in enumerate(rows):
        if end and (decoded.input != rows[start].input or may_be_tombstone(decoded.row)):
            yield rows[start:end]
            start = end
    yield rows[start:]


def _add_counts(state: PartitionProgress, more: Counter[str]) -> PartitionProgress:
    return state._replace(
        late=state.late + more["late"],
        implausible=state.implausible + more["implausible"],
        unreadable=state.unreadable + more["unreadable"],
    )


def _storable_place(place: object) -> int | str:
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
