"""Runs sources: reads their records, and inserts the rows together with their position.

A source keeps nothing that its node does not have.  So after any doubt, such as a lost answer or a
second reader, it asks the node for its position, and goes on from there.

A source waits while a node keeps too many results, has more than 64 messages that a peer has not
taken, or works on a queue of more than 3,000 rows in the order of time.
"""

import asyncio
import json
import time
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from bloomish.ir.control_characters import as_one_line
from bloomish.ir.errors import BloomishError, pluralize
from bloomish.ir.pipe_collection_names import DROP, MOST_REJECTED_RECORDS, UNREADABLE
from bloomish.ir.text import row_text
from bloomish.runtime.client.client import NodeUnavailable, RequestFailed
from bloomish.runtime.input.source_positions import (
    MOVED_ON,
    PASSED,
    PartitionProgress,
    partition_name,
    source_name,
)
from bloomish.runtime.input.timestamp_outliers import FOLLOWERS
from bloomish.runtime.network.backoff import doubling
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.status.dropped_rows_text import DropKey
from bloomish.runtime.operate.pipes.change_order import ChangeOrderCheck
from bloomish.runtime.operate.pipes.driver_errors import Transient
from bloomish.runtime.operate.pipes.dropped_row_notices import DropWatch
from bloomish.runtime.operate.pipes.file_source import FileSource
from bloomish.runtime.operate.pipes.node_connections import (
    RETRY,
    NodeConnections,
    Say,
    WaitReporter,
    WorkerThread,
)
from bloomish.runtime.operate.pipes.record_admission import RecordAdmission, SourceOptions
from bloomish.runtime.operate.pipes.record_decoding import Decoder, decode_chunk, with_text
from bloomish.runtime.operate.pipes.source_batch import RejectedRecord, SourceBatch
from bloomish.runtime.operate.pipes.source_inputs import (
    check_options,
    find_ignored_options,
    find_inputs,
)
from bloomish.runtime.operate.pipes.source_sink_interface import Chunk, Record, Source, Unreachable
from bloomish.runtime.store.invariant_assertions import require_invariant

MESSAGES = 64
"""A source waits while a node has more messages than this for a peer that has not taken them."""
QUEUED = 3_000
"""A source waits while a node works on a queue of more rows than this.  A longer queue would be
written to disk, and leave the processor's cache."""
LOOK = 0.5
"""A source looks at the backlogs after this many seconds."""
ROWS_PER_LOOK = 5_000
"""A source also looks at the backlogs after this many rows."""
NAP = 0.1
"""Seconds for which a source sleeps if it has found no record."""
NOTE_EVERY = 60.0
"""Seconds between two notes that a source waits for a backlog."""
FIRST_RECORDS = 100
"""A source is new until it has read this many records."""
UNREADABLE_SHARE = 0.9
"""A new source stops if at least this share of its records is unreadable."""
EVIDENCE = 10
"""With fewer records than this, it waits for more before it stops."""


class SourceBinding(NamedTuple):
    """A source, and the inputs that get its rows.  `who` is a node, a role, or ""."""

    who: str
    input: str
    source: Source
    other_inputs: tuple[str, ...] = ()
    decoder: Decoder | None = None
    idle_after: float | None = None
    """A partition without a row for this many seconds holds the watermark back no longer."""


@dataclass(frozen=True)
class StopConditions:
    """When a source stops, and when it waits."""

    when_read: bool = False
    """Whether it stops once all partitions have nothing more."""
    ends_input: bool = False
    """Whether it then says that no more rows will come."""
    max_waiting: int = 100_000
    """It waits while a node keeps more results than this for a sink."""
    allows_unreadable: bool = False
    """Whether a new source goes on although nearly all its records are unreadable."""


async def run_sources(
    file: ClusterFile,
    feedings: Sequence[SourceBinding],
    reading: SourceOptions,
    stop: StopConditions,
    say: Say,
    counts: Counter[str],
) -> None:
    """Run some sources.

    Count the rows that they insert, those that they do not, and those
    that the nodes drop afterwards.
    """
    notes = WaitReporter(say)
    nodes = NodeConnections(file, notes)
    orders = defaultdict[str, ChangeOrderCheck](ChangeOrderCheck)
    readers = [_SourceRunner(feeding, nodes, notes, stop, counts) for feeding in feedings]
    unread = {*readers}
    tasks: list[asyncio.Task[None]] = []
    try:
        for reader in readers:
            await reader.prepare(reading, orders)
        if len({(reader.node, reader.name) for reader in readers}) < len(readers):
            raise BloomishError(
                "two sources of one input have the same name", fix="rename one of the files"
            )
        inputs = [input for reader in readers for input in reader.inputs]
        for warning in find_ignored_options(reading, inputs):
            say(f"warning: {warning}")
        for reader in readers:  # no source may move the watermark before the node knows them all
            await nodes.retry_until_up(reader.register_with_node)
        drops = DropWatch(nodes, notes, counts)
        drops.counted_elsewhere = {(reader.node, reader.rejected) for reader in readers}
        async with drops.watch_periodically():
            tasks += (asyncio.create_task(reader.run(unread)) for reader in readers)
            await asyncio.gather(*tasks)
            await drops.watch_until_quiescent()
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        await nodes.close()
        for reader in readers:
            reader.close()


class _SourceRunner:
    """Runs one source."""

    def __init__(
        self,
        feeding: SourceBinding,
        nodes: NodeConnections,
        notes: WaitReporter,
        stop: StopConditions,
        counts: Counter[str],
    ) -> None:
        self._feeding = feeding
        self._source = feeding.source
        self._in_thread = WorkerThread()
        self._nodes = nodes
        self._notes = notes
        self._stop = stop
        self._counts = counts
        self.name = source_name(feeding.input, feeding.source.name)
        self.rejected = DropKey(feeding.input, "rejected")
        """The dropped rows that the node names in its replies."""
        self._version = 0
        self._partitions = dict[str, PartitionProgress]()
        self._lags: dict[str, int] = {}
        self._looked = -LOOK
        self._rows_since = 0
        self._is_open = False
        self._next_note = 0.0
        self._reached: Any = None
        """The greatest time of all partitions under the same watermark."""
        self._last_rows: dict[str, float] = {}
        """When each partition has last had a row or a lag."""
        self._idle: list[tuple[str, int]] = []
        """The partitions that the last read has found idle, each with its count of records."""
        self._undecided: list[Chunk] = []
        """The first few records of a new source, while nearly all of them are unreadable."""

    async def prepare(self, reading: SourceOptions, orders: Mapping[str, ChangeOrderCheck]) -> None:
        """Find the node, and raise BloomishError if the options do not fit its inputs.

        The sources of one node share its entry in `orders`.
        """
        binding = self._feeding
        names = binding.input, *binding.other_inputs
        self.node, self.inputs = await find_inputs(self._nodes, binding.who, names)
        for input in self.inputs:
            check_options(reading, input, self._stop.ends_input)
        if binding.idle_after is not None and all(input.time is None for input in self.inputs):
            self._notes.say(f"warning: --idle-after is ignored: {binding.input} has no watermark")
        has_change_log = any(input.change_key for input in self.inputs)
        self._source.needs_metadata = has_change_log or binding.decoder is not None
        self._source.may_become_idle = binding.idle_after is not None
        self._admission = RecordAdmission(self._source, self.inputs, reading, orders[self.node])
        if isinstance(self._source, FileSource):
            self._source.has_decoder = binding.decoder is not None
            if binding.decoder is None:
                self._source.header_line = self._admission.header_line
                self._source.find_sample_number = self._admission.sample_number

    async def register_with_node(self) -> None:
        """Open the source, and let the node know that it exists."""
        while not self._is_open:
            try:
                await self._open()
            except Transient as fault:  # any other fault may come from a wrong URL
                self._notes.report_waiting(self.name, f"{self.name}: {fault}")
                await asyncio.sleep(RETRY)
        is_old = DROP not in (await self._nodes.get(self.node)).collections
        if is_old and (self._feeding.other_inputs or self._feeding.idle_after is not None):
            raise BloomishError(
                f"{self.node} runs a release that knows neither --idle-after nor several inputs",
                fix="update the node first",
            )
        if not self._version:
            try:
                await self._commit_batch({}, SourceBatch())
            except RequestFailed as fault:
                if str(fault) != MOVED_ON:
                    raise
                await self._open()

    async def _open(self) -> None:
        """Go on from the position that the node has."""
        self._version, stored, cutoff = await self._nodes.ask(self.node, "position", self.name)
        self._partitions = {row[0]: PartitionProgress(*row) for row in stored}
        self._lags = {}
        self._last_rows = {}
        self._idle = []
        self._undecided = []
        self._admission.lateness_cutoff = cutoff
        for partition in self._partitions.values():
            self._admission.resume(partition)
            missing = {*partition.other_inputs}.difference(self._feeding.other_inputs)
            if missing and (partition.held or partition.tombstones):
                raise BloomishError(
                    f"{self.name} may still hold rows for {min(missing)}",
                    fix="name the same inputs as before",
                )
        if self._is_open:
            self._is_open = False
            await self._in_thread(self._source.close)
        positions = {
            name: json.loads(partition.position) for name, partition in self._partitions.items()
        }
        await self._in_thread(self._source.open, positions)
        self._is_open = True

    def close(self) -> None:
        self._in_thread.end(self._source.close if self._is_open else tuple)

    async def run(self, unread: set[_SourceRunner]) -> None:
        """Run until the stop conditions hold.  `unread` has the sources that have more to read."""
        is_in_doubt = False
        while True:
            try:
                if is_in_doubt:
                    await self._open()
                while await self._move_next_records(unread):
                    self._notes.clear_waiting(self.name)
                return
            except (RequestFailed, Unreachable) as fault:
                if isinstance(fault, NodeUnavailable | Unreachable):
                    self._notes.report_waiting(self.name, f"{self.name}: {fault}")
                elif str(fault) == MOVED_ON:
                    self._notes.report_once((self.name, MOVED_ON), f"NOTE: {self.name}: {fault}")
                elif str(fault) != PASSED:
                    raise
                is_in_doubt = True
                await asyncio.sleep(0 if str(fault) == PASSED else RETRY)

    async def _move_next_records(self, unread: set[_SourceRunner]) -> bool:
        """Move the next records to the node.  Return whether the source goes on."""
        are_others_read = unread <= {self}
        await self._wait_for_backpressure()
        chunks: list[Chunk] = await self._in_thread(self._read_chunks)
        self._lags |= {chunk.partition: chunk.lag for chunk in chunks}
        is_read = bool(self._lags) and not any(self._lags.values())
        may_stop = is_read and self._stop.when_read
        if may_stop:
            await self._report_lag()  # the other sources may have come further
        batch = SourceBatch()
        partitions = self._admit_chunks([*self._undecided, *chunks], batch)
        if self._is_nearly_all_unreadable(partitions, batch):
            self._wait_for_evidence(chunks, partitions, batch, may_stop)
            await asyncio.sleep(NAP)
            return True
        self._undecided = []
        idle = self._find_idle_partitions(chunks)
        if is_read and self._stop.ends_input:
            partitions = {
                name: self._admission.end_partition(partition, batch)
                for name, partition in partitions.items()
            }
        else:
            for name in idle:
                partitions[name] = self._admission.pass_tombstones(partitions[name], batch)
            partitions = self._confirm_held_rows(partitions, idle, batch)
        if has_moved := partitions != self._partitions:
            await self._commit_batch(partitions, batch)
        self._idle = [(name, partitions[name].records) for name in idle]
        if is_read:
            self._report_held_rows()
        if may_stop:
            unread.discard(self)
            if self._stop.ends_input or self._is_finished(are_others_read):
                await self._report_lag()
                if isinstance(self._source, FileSource) and (note := self._source.unread_note()):
                    self._notes.say(f"NOTE: {note}")
                return False
        if not has_moved:
            await asyncio.sleep(NAP)
        return True

    def _read_chunks(self) -> list[Chunk]:
        """Read the next records, and decode them.  Both may block."""
        names = [input.name for input in self.inputs]
        chunks = [*self._source.read()]
        for at, chunk in enumerate(chunks):
            if (encoding := self._source.encoding) and self._feeding.decoder is None:
                records = [with_text(record, encoding) for record in chunk.records]
                chunk = chunks[at] = chunk._replace(records=records)
            if chunk.records and (
                self._source.needs_metadata or isinstance(chunk.records[0], Record)
            ):
                first = self._partitions.get(chunk.partition, PartitionProgress("")).records + 1
                decoder = self._feeding.decoder
                chunks[at] = decode_chunk(chunk, first, names, decoder, self._source.skips_blanks)
        return chunks

    def _admit_chunks(
        self, chunks: Sequence[Chunk], batch: SourceBatch
    ) -> dict[str, PartitionProgress]:
        """Add some chunks to a batch.  Return the state of all partitions behind them."""
        partitions = dict(self._partitions)
        for chunk in chunks:
            state = partitions.get(chunk.partition) or PartitionProgress(chunk.partition)
            state = state._replace(other_inputs=self._feeding.other_inputs)
            moved = self._admission.admit_chunk(state, chunk, batch)
            is_same = not chunk.records and moved.position == state.position
            partitions[chunk.partition] = state if is_same else moved
        return partitions

    def _is_nearly_all_unreadable(
        self, partitions: dict[str, PartitionProgress], batch: SourceBatch
    ) -> bool:
        """Return whether a new source seems to have the wrong format, or the wrong input."""
        is_new = sum(state.records for state in self._partitions.values()) < FIRST_RECORDS
        if self._stop.allows_unreadable or not (is_new and batch.counts["unreadable"]):
            return False
        unreadable = sum(state.unreadable for state in partitions.values())
        return unreadable >= UNREADABLE_SHARE * sum(state.records for state in partitions.values())

    def _wait_for_evidence(
        self,
        chunks: Sequence[Chunk],
        partitions: dict[str, PartitionProgress],
        batch: SourceBatch,
        is_last_read: bool,
    ) -> None:
        """Keep a few unreadable records until more come.  Raise BloomishError if there are many."""
        records = sum(state.records for state in partitions.values())
        first = _rejection_text(next(row for row in batch.rejected if row.kind == "unreadable"))
        if is_last_read or records >= EVIDENCE:
            unreadable = sum(state.unreadable for state in partitions.values())
            debezium = 'for Debezium, `assume("changes", ...)`'
            if any(input.change_key for input in self.inputs):
                debezium = "for decimals in base64, give Debezium `decimal.handling.mode=string`"
            raise BloomishError(
                f"{self.name}: {unreadable:,} of the first {pluralize(records, 'record')} cannot "
                f"be read, so the source stops before them\n  {first}",
                fix="correct the input's columns, or name a decoder with --decode. For Avro, add "
                f"?schema.registry.url=URL; {debezium}. To reject such records and go on, add "
                "--allow-unreadable",
            )
        self._undecided += (chunk for chunk in chunks if chunk.records)
        self._notes.report_once(
            (self.name, "undecided"), f"waiting: for a readable record\n  {first}"
        )

    def _confirm_held_rows(
        self, partitions: dict[str, PartitionProgress], idle: Sequence[str], batch: SourceBatch
    ) -> dict[str, PartitionProgress]:
        """Let the last rows of each partition pass if other partitions are near their times.

        In an idle partition of a change log, the clock confirms them, too.
        """
        times = [self._reached, *(state.newest for state in partitions.values())]
        confirmed = dict(partitions)
        for name, state in partitions.items():
            if not state.held or self._lags.get(name) != 0:
                continue
            clock = self._admission.read_clock() if name in idle else None
            if known := [reached for reached in (*times, clock) if reached is not None]:
                confirmed[name] = self._admission.confirm_held_rows(state, max(known), batch)
        return confirmed

    def _find_idle_partitions(self, chunks: Sequence[Chunk]) -> list[str]:
        if (idle_after := self._feeding.idle_after) is None:
            return []
        now = time.monotonic()
        for chunk in chunks:
            if chunk.records or chunk.lag or chunk.partition not in self._last_rows:
                self._last_rows[chunk.partition] = now
        return [
            name
            for name, last_row in self._last_rows.items()
            if now - last_row >= idle_after and not self._lags[name]
        ]

    def _is_finished(self, are_others_read: bool) -> bool:
        """Return whether a source that has nothing more to read may stop.

        Held rows wait for the times of the other sources, and these need the idle partitions.
        """
        if self._feeding.idle_after is not None:
            return are_others_read and len(self._idle) == len(self._last_rows)
        return are_others_read or not any(state.held for state in self._partitions.values())

    def _report_held_rows(self) -> None:
        for partition in self._partitions.values():
            name = partition_name(self.name, partition.name)
            if partition.held and (partition.newest is not None or self._stop.when_read):
                input, row, place = self._admission.unpack_held_row(partition.held[0][1])
                what = f"{self._source.place_name} {place}: {row_text(input.name, row)}"
                why = (
                    "no other row confirms its time yet. It passes with a second row near that "
                    "time, with --end, or with --max-jump inf"
                    if partition.newest is None
                    else f"it jumps ahead by more than --max-jump. It passes if {FOLLOWERS} later "
                    "rows in a row jump, too, or if another partition or input comes near its time"
                )
                self._notes.report_once(
                    f"held {name}", f"NOTE: {name}, {what} is held, because {why}"
                )
            else:
                self._notes.clear_waiting(f"held {name}")

    async def _commit_batch(
        self, partitions: dict[str, PartitionProgress], batch: SourceBatch
    ) -> None:
        """Let the node store a batch and the position behind it, or raise RequestFailed."""
        for name, old in self._partitions.items():
            goes_on = name in partitions and partitions[name].records >= old.records
            require_invariant(goes_on, "no partition goes back", partition_name(self.name, name))
        versions = self._version, max(self._version + 1, time.time_ns())
        times = (
            batch.inputs[input.name].earliest_time(input.time)
            for input in self.inputs
            if input.time is not None
        )
        earliest = min((least for least in times if least is not None), default=None)
        state = [partition.as_stored() for partition in partitions.values()]
        first = batch.inputs[self._feeding.input]
        arguments = [
            self.name,
            versions,
            state,
            first.all_rows(),
            earliest,
            batch.rejected[-MOST_REJECTED_RECORDS:],
        ]
        collections = (await self._nodes.get(self.node)).collections
        if DROP in collections:  # stored rules may take no more
            others = [
                (name, batch.inputs[name].all_rows(), batch.inputs[name].all_spans())
                for name in self._feeding.other_inputs
            ]
            arguments += first.all_spans(), others
        if UNREADABLE in collections:
            arguments.append(batch.unreadable_keys)
        rejected, reasons = await self._nodes.ask(self.node, "insert_at", *arguments)
        self._version = versions[1]
        self._partitions = partitions
        self._rows_since += batch.size
        for subject, record in batch.firsts.items():
            self._notes.report_once((self.name, *subject), _rejection_text(record))
        for subject, note in batch.notes.items():
            self._notes.report_once(("doubt", *subject), f"NOTE: {note}")
        for row, reason in reasons[:1]:
            text = f"rejected: {' '.join(reason.split())}\n  {row_text(self._feeding.input, row)}"
            self._notes.report_once((self.name, "rejected"), text)
        self._counts.update(batch.counts, inserted=batch.size - rejected, rejected=rejected)

    async def _report_lag(self) -> None:
        """Tell the node the lags.  A partition counts as idle only right after a read."""
        arguments: list[Any] = [self.name, self._source.lag_unit, self._lags]
        if self._source.open_transactions:
            arguments += self._idle, self._source.open_transactions
        elif self._feeding.idle_after is not None:
            arguments.append(self._idle)
        self._idle = []
        self._reached = await self._nodes.ask(self.node, "lag", *arguments)

    async def _wait_for_backpressure(self) -> None:
        """Wait while a sink or a node is behind, so that no backlog fills a node's memory."""
        most = min(ROWS_PER_LOOK, self._stop.max_waiting)
        if time.monotonic() - self._looked < LOOK and self._rows_since < most:
            return
        naps = doubling(NAP / 8, NAP)
        while True:
            await self._report_lag()
            if not (why := await self._backlog_reason()):
                break
            # A busy cluster lets it wait again and again, but seldom for long.
            if (nap := next(naps)) == NAP and time.monotonic() >= self._next_note:
                self._notes.say(f"waiting: {why}")
                self._next_note = time.monotonic() + NOTE_EVERY
            await asyncio.sleep(nap)
        self._looked = time.monotonic()
        self._rows_since = 0

    async def _backlog_reason(self) -> str:
        """Return why the cluster should get no rows now, or ""."""
        for name in self._nodes.names:
            try:
                results, messages, queued = await self._nodes.ask(name, "backlog")
            except NodeUnavailable:
                continue  # its senders have a backlog if that matters
            for output in results:
                if results[output] > self._stop.max_waiting:
                    return (
                        f"{name} keeps {pluralize(results[output], 'result')} for the sink of "
                        f"{output}"
                    )
            for peer in messages:
                if messages[peer] > MESSAGES:
                    return f"{peer} has not yet taken the rows of {name}"
            if queued > QUEUED:
                return f"{name} works on a queue of {pluralize(queued, 'row')} in the order of time"
        return ""


def _rejection_text(record: RejectedRecord) -> str:
    return f"{as_one_line(record.reason)}\n  {row_text(record.input, record.row)}"
