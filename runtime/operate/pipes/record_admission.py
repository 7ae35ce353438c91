"""Decides which records of a partition become rows, and which are rejected.

That depends on the earlier records of the same partition, and all that is known of these is in its
`PartitionProgress`.  So neither batches nor a restart change a decision.  Other partitions matter
in two ways: they may confirm a held row, and the watermark may pass a partition that is idle.

A tombstone may have only an estimated time.  That must not move a later change, so the tombstone
waits for the next row, and gets that row's time if it is earlier.

A change whose time is behind that of an earlier row of its partition gets that row's time.  If the
watermark has passed an idle partition, the change gets the time of the watermark, and also counts
as late.

A tombstone's estimate is the time of the previous change, plus the time between the two records.
Before the first change of a partition, it is the tombstone's own timestamp.  In a partition that
ends or becomes idle, a tombstone passes with its estimate, and is unreadable without one.  If 1,000
more tombstones follow it at once, it passes with the time of the previous change.
"""

import json
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from itertools import accumulate, count, groupby
from operator import attrgetter, itemgetter, sub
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
from bloomish.runtime.input.record_splitting import Line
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
from bloomish.runtime.operate.pipes.change_events import ChangeReader, LastChange
from bloomish.runtime.operate.pipes.change_filler_keys import FILLER_KEY, FillerKeyCheck
from bloomish.runtime.operate.pipes.change_order import ChangeOrderCheck
from bloomish.runtime.operate.pipes.change_outliers import ChangeOutlierFilter
from bloomish.runtime.operate.pipes.change_parsing import Change
from bloomish.runtime.operate.pipes.change_repeats import RepeatFilter
from bloomish.runtime.operate.pipes.change_snapshots import follow_snapshots
from bloomish.runtime.operate.pipes.record_decoding import DecodedRow
from bloomish.runtime.operate.pipes.source_batch import PackedBatchRows, RejectedRecord, SourceBatch
from bloomish.runtime.operate.pipes.source_sink_interface import Chunk, Source
from bloomish.runtime.operate.pipes.value_conversion import convert_avro_records

SHOWN = 1_000
"""How many characters of an unreadable record are kept."""
HALVED = 128
"""If the engine cannot take all records of a chunk, it is halved until it has at most so many."""
WAITING_TOMBSTONES = 1_000
"""If more tombstones wait in a partition, the oldest one gets the time of the previous change."""

TIMELESS = (
    "no change gives this tombstone a time, so the row stays. It needs a timestamp, and "
    "--time-unit if the times are numbers"
)
MISORDERED = (
    "another partition has a change of this key, and the older one applies last, so the row may "
    "be wrong. Give all changes of a declared key one partition. Then update this row again"
)
UNCOMPARED = (
    "the record's key is not the declared key, and the source no longer knows the changes that "
    "other partitions had at this time. So it cannot check their order\n  help: give all changes "
    "of a declared key one partition"
)
NEW_SNAPSHOT = (
    "Debezium starts anew with a snapshot, so the rows that were deleted before it stay. Compare "
    "the keys of the mirror with those of the table"
)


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


class ChangeObject(NamedTuple):
    """An object with the columns of a change log, or `UnreadableRecord`, and its origin."""

    given: Any
    change: Change
    place: object
    filler: str = ""
    """What `FillerKeyCheck` has said of the change."""


class RecordAdmission:
    """Admits the records of one source.  It has its name from the first of its `inputs`."""

    def __init__(
        self,
        source: Source,
        inputs: Sequence[SourceInput],
        reading: SourceOptions,
        order: ChangeOrderCheck | None = None,
    ) -> None:
        self._order = order or ChangeOrderCheck()
        self._source = source_name(inputs[0].name, source.name)
        self._inputs = {input.name: input for input in inputs}
        self._first = inputs[0]
        self._place_name = source.place_name
        self._skips_blanks = source.skips_blanks
        self._reading = reading
        self._sample_number = ""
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

    def header_line(self, head: Sequence[Line]) -> int:
        """Return the number of the header among the first lines of a table."""
        return self._readers_of(self._first, "")[0].header_line(head)

    def sample_number(self, header: str, lines: Sequence[Any]) -> str:
        """Return the cell that shows the decimal mark of some lines of a table, or ""."""
        return self._readers_of(self._first, header)[0].sample_number(lines)

    def resume(self, state: PartitionProgress) -> None:
        """Note the stored state of a partition, from which the source goes on."""
        if (time := max(state.unopposed_times, default=state.newest)) is not None:
            for input in self._change_readers:
                self._order.note_unseen(input, partition_name(self._source, state.name), time)

    def admit_chunk(
        self, state: PartitionProgress, chunk: Chunk, batch: SourceBatch
    ) -> PartitionProgress:
        """Add the records of a chunk to a batch.  Return the state of their partition."""
        before = batch.counts.copy()
        records = [*chunk.records]
        if chunk.header and chunk.sample_number != self._sample_number:
            self._sample_number = chunk.sample_number
            self._readers.clear()
        if records and isinstance(records[0], DecodedRow):
            for _, run in groupby(records, attrgetter("input")):
                state = self._admit_decoded_rows(state, chunk.header, [*run], batch)
        elif records:
            first = state.records + 1
            places = chunk.places or range(first, first + len(records))
            state = self._admit_records(self._first, state, chunk.header, records, places, batch)
        state = state._replace(position=json.dumps(chunk.position), has_ended=False)
        return _add_counts(state, batch.counts - before)

    def _admit_decoded_rows(
        self, state: PartitionProgress, header: str, run: Sequence[DecodedRow], batch: SourceBatch
    ) -> PartitionProgress:
        """Admit some rows of one input."""
        input = self._inputs[run[0].input]
        if any(isinstance(decoded.row, UnreadableRecord) for decoded in run):
            for name in self._change_readers:  # the record may have been for any of the inputs
                batch.add_unknown_key(name)
        if input.change_key and not header:
            return self._admit_changes(input, state, run, batch)
        records = [decoded.row for decoded in run]
        if state.tombstones:
            rows, _ = self._parse_rows(input, state, header, records)
            state = self._release_tombstones_before(input, state, rows, batch)
        places = [decoded.place for decoded in run]
        unreadable = batch.counts["unreadable"]
        state = self._admit_records(input, state, header, records, places, batch)
        if input.change_key and batch.counts["unreadable"] > unreadable:  # a line of CSV
            batch.add_unknown_key(input.name)
        return state

    def _parse_rows(
        self, input: SourceInput, state: PartitionProgress, header: str, records: Sequence[Any]
    ) -> tuple[list[Any], bool]:
        records = convert_avro_records(records, input.collection.columns)
        rows, are_rows = self._readers_of(input, header)[0].rows(records)
        return self._add_record_ids(input, state, rows), are_rows

    def _admit_changes(
        self,
        input: SourceInput,
        state: PartitionProgress,
        run: Sequence[DecodedRow],
        batch: SourceBatch,
    ) -> PartitionProgress:
        """Admit some records of a change log.  A tombstone needs the state after all before it."""
        reader = self._change_readers[input.name]
        last = LastChange(*state.last_change)
        repeats = RepeatFilter(input.name, last.repeat_filter)
        fillers = FillerKeyCheck(input.name, last.filler_keys)
        snapshot = last.snapshot
        pending = list[ChangeObject]()
        for decoded in run:
            change = reader.parse(decoded)
            repeats.note_offset(change)
            if reader.repeats_delete(change, last):
                pass
            elif repeats.is_repeat(change):
                batch.counts["repeated"] += 1
            elif change.form != "tombstone":
                is_anew, snapshot = follow_snapshots(change, snapshot)
                for other in self._change_readers if is_anew else ():
                    row = (_record_excerpt(change.new and change.new.fields),)
                    self._report_wrong_rows(
                        other, batch, state, row, decoded.place, "snapshot", NEW_SNAPSHOT
                    )
                objects, filler = reader.objects_of(change), fillers.judge(change)
                pending += (ChangeObject(one, change, decoded.place, filler) for one in objects)
            else:
                state = self._admit_change_objects(input, state, pending, batch)
                pending = []
                state = self._admit_tombstone(input, state, change, decoded.place, last, batch)
            last = reader.remember(change, last)
        state = self._admit_change_objects(input, state, pending, batch)
        last = last._replace(
            repeat_filter=repeats.as_stored(), snapshot=snapshot, filler_keys=fillers.as_stored()
        )
        return state._replace(last_change=tuple(last))

    def _admit_change_objects(
        self,
        input: SourceInput,
        state: PartitionProgress,
        objects: Sequence[ChangeObject],
        batch: SourceBatch,
    ) -> PartitionProgress:
        if not objects:
            return state
        records, changes, places, _ = zip(*objects, strict=True)
        rows, are_rows = self._parse_rows(input, state, "", records)
        for row, change, sequence in zip(rows, changes, count(self._next_id(state))):
            if type(row) is not tuple:
                if key := self._change_readers[input.name].find_key(change):
                    batch.unreadable_keys.append((input.name, key, sequence))
                else:
                    batch.add_unknown_key(input.name)
        self._report_doubts(input, state, objects, rows, batch)
        state = self._release_tombstones_before(input, state, rows, batch)
        return self._admit_rows(input, state, records, rows, are_rows, places, batch)

    def _report_doubts(
        self,
        input: SourceInput,
        state: PartitionProgress,
        objects: Sequence[ChangeObject],
        rows: Sequence[Any],
        batch: SourceBatch,
    ) -> None:
        """Report the changes that apply, but may leave a wrong row."""
        assert input.time is not None
        partition, time = partition_name(self._source, state.name), state.newest
        doubts = self._change_readers[input.name].doubts
        for (given, change, place, filler), row in zip(objects, rows, strict=True):
            if type(row) is not tuple or not (change.is_from_debezium or change.form == "envelope"):
                continue
            time = row[input.time] if time is None else max(time, row[input.time])
            found = [*doubts.find(change, given)]
            if change.is_from_debezium and self._order.is_in_doubt(
                input.name, partition, time, change
            ):
                found.append(("order", UNCOMPARED))
            if filler == "possible":
                found.append(("filler", FILLER_KEY))
            for subject, text in found:
                note = f"{partition}, {self._place_name} {place}: {text}"
                batch.notes.setdefault((input.name, subject), note)
            name, key, sequence = _stale_key(input, row)
            if self._order.is_misordered((name, key), partition, (time, sequence), change):
                self._report_wrong_rows(name, batch, state, row, place, "misordered", MISORDERED)
            if filler == "likely":
                self._report_wrong_rows(name, batch, state, row, place, "filler", FILLER_KEY)

    def _report_wrong_rows(
        self,
        input: str,
        batch: SourceBatch,
        state: PartitionProgress,
        row: Row,
        place: object,
        kind: str,
        why: str,
    ) -> None:
        """List a change that applies all the same.  No later change proves the mirror right."""
        self._list_rejected(input, batch, state, row, place, kind, why)
        batch.add_unknown_key(input)

    def _admit_tombstone(
        self,
        input: SourceInput,
        state: PartitionProgress,
        change: Change,
        place: object,
        last: LastChange,
        batch: SourceBatch,
    ) -> PartitionProgress:
        """Admit a tombstone, or let it wait in the state if the next row may limit its time."""
        known = max(state.unopposed_times, default=state.newest)
        latest = state.tombstones[-1][0] if state.tombstones else known
        delete, time = self._change_readers[input.name].read_tombstone(change, last, latest)
        if time is None or not last.has_record_time:
            (row,), is_row = self._parse_rows(input, state, "", [delete])
            time = row[input.time] if is_row and time is not None else None
            if is_row and (time is None or known is None or time > known):
                tombstones = *state.tombstones, (time, (row, str(place), input.name))
                state = state._replace(tombstones=tombstones, records=state.records + 1)
                excess = max(0, len(tombstones) - WAITING_TOMBSTONES)
                return self._release_tombstones(state, excess, known, batch)
        return self._admit_change_objects(
            input, state, [ChangeObject(delete, change, place)], batch
        )

    def _release_tombstones_before(
        self, input: SourceInput, state: PartitionProgress, rows: Sequence[Any], batch: SourceBatch
    ) -> PartitionProgress:
        """Admit the waiting tombstones, if one of the next rows has a time."""
        first = next((row for row in rows if type(row) is tuple), None)
        if first is None or input.time is None:
            return state
        return self._release_tombstones(state, len(state.tombstones), first[input.time], batch)

    def _release_tombstones(
        self, state: PartitionProgress, number: int, bound: Any, batch: SourceBatch
    ) -> PartitionProgress:
        """Admit the first waiting tombstones.  A `bound`, if there is one, limits their times."""
        for time, item in state.tombstones[:number]:
            input, row, place = self.unpack_held_row(item)
            assert input.time is not None
            if time is None and bound is None:
                batch.unreadable_keys.append(_stale_key(input, row))
                self._reject(input, batch, state, row, place, "unreadable", TIMELESS)
                continue
            if bound is None or (time is not None and time < bound):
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
        _, native = self._readers_of(input, header)
        if native and isinstance(records[0], str | bytes):
            if found := native.read(records, self._next_id(state), state.newest or 0):
                spread = TimeSpread(*found[1])
                if passed := self._state_if_spread_fits(input, state, spread):
                    span = self._span(state, places)
                    packed = PackedBatchRows(found[0], len(records), spread.least, span)
                    batch.inputs[input.name].packed.append(packed)
                    return passed._replace(records=state.records + len(records))
            if len(records) > HALVED:
                for half in (slice(len(records) // 2), slice(len(records) // 2, None)):
                    state = self._admit_records(
                        input, state, header, records[half], places[half], batch
                    )
                return state
        rows, are_rows = self._parse_rows(input, state, header, records)
        return self._admit_rows(input, state, records, rows, are_rows, places, batch)

    def _admit_rows(
        self,
        input: SourceInput,
        state: PartitionProgress,
        records: Sequence[Any],
        rows: Sequence[Any],
        are_rows: bool,
        places: Sequence[object],
        batch: SourceBatch,
    ) -> PartitionProgress:
        """Admit what `_parse_rows` has made of some records, and count them."""
        after = state.records + len(records)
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
        jumps = self._outlier_filter(state)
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
        jumps = self._outlier_filter(state)
        state = self._apply_decisions(state, decide(jumps), batch)
        return _add_counts(
            state._replace(held=tuple(map(tuple, jumps.held))), batch.counts - before
        )

    def _outlier_filter(self, state: PartitionProgress) -> OutlierFilter:
        def is_change(item: Sequence[Any]) -> bool:
            return bool(self.unpack_held_row(item)[0].change_key)

        given = self._reading.jump_bound, state.newest, state.held
        if self._change_readers:
            return ChangeOutlierFilter(*given, is_change)
        return OutlierFilter(*given)

    def _id_column(self, input: SourceInput) -> str:
        return SEQUENCE.name if input.change_key else self._reading.id_column

    def _readers_of(self, input: SourceInput, header: str) -> tuple[RecordReader, Any]:
        if (input.name, header) not in self._readers:
            columns = input.collection.columns
            given = [column for column in columns if column.name != self._id_column(input)]
            times = self._reading.times
            reader = RecordReader(
                self._source, input.name, given, times, header, input.defaults, self._sample_number
            )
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
        has_late_change = False
        for held_row, is_plausible in decided:
            time = held_row.time
            input, row, place = self.unpack_held_row(held_row.item)
            if not is_plausible:
                self._reject(
                    input, batch, state, row, place, "implausible", held_row.implausibility_reason
                )
            elif input.change_key:
                tracker.advance(time)
                has_late_change |= bool(self._why_passed(tracker.newest))
                self._pass_change(input, batch, state, row, place, tracker.newest)
            elif why := tracker.why_late(time):
                self._reject(input, batch, state, row, place, "late", why)
            elif why := self._why_passed(time):
                tracker.advance(time)
                self._reject(input, batch, state, row, place, "late", why)
            else:
                tracker.advance(time)
                self._pass(input, batch, state, [row], [place])
        if has_late_change and self._why_passed(tracker.newest):
            # The mark of the idle partition must pass the time that these changes have got.
            tracker.advance(self.lateness_cutoff)
            state = state._replace(estimated_time=self.lateness_cutoff)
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
            why = f"an earlier change has passed with the estimated time {value_text(time)}"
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
        self._list_rejected(input.name, batch, state, row, place, kind, why)
        batch.counts[kind] += 1
        if input.change_key and kind == "implausible":
            batch.unreadable_keys.append(_stale_key(input, row))

    def _list_rejected(
        self,
        input: str,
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
        rejected = RejectedRecord(input, row, reason, kind, _record_excerpt(partition), at)
        batch.rejected.append(rejected)
        batch.firsts.setdefault((kind, state.name), rejected)


def _stale_key(input: SourceInput, row: Row) -> tuple[str, Row, int]:
    """Return the entry of `unreadable_keys` for a change."""
    names = (column.name for column in input.collection.columns)
    cells: dict[str, Any] = dict(zip(names, row, strict=True))
    return input.name, tuple(cells[name] for name in input.change_key), cells[SEQUENCE.name]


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
