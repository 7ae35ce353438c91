"""Runs sources: reads their records, and inserts the rows together with their position.

A source keeps nothing that its node does not have.  So after any doubt, such as a lost answer or a
second reader, it asks the node for its position, and goes on from there.
"""

from __future__ import annotations

import asyncio
import json
import time
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from bloomish import ir
from bloomish.checks.watermarks import declared_watermarks
from bloomish.ir.errors import BloomishError, pluralize
from bloomish.ir.json import from_json
from bloomish.ir.sink_collections import DROP, KEPT
from bloomish.ir.text import row_text
from bloomish.runtime.client.client import NodeUnavailable, RemoteNode, RequestFailed
from bloomish.runtime.input.source_partitions import (
    MOVED_ON,
    PASSED,
    Partition,
    partition_name,
    source_name,
)
from bloomish.runtime.input.timestamp_outliers import FOLLOWERS
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.status.dropped_rows_text import DropKey
from bloomish.runtime.operate.pipes.dropped_row_notices import DropWatch
from bloomish.runtime.operate.pipes.interface import Chunk, Source, Unreachable
from bloomish.runtime.operate.pipes.node_connections import (
    RETRY,
    NodeConnections,
    Say,
    WaitReporter,
    WorkerThread,
)
from bloomish.runtime.operate.pipes.record_admission import (
    RecordAdmission,
    SourceBatch,
    SourceOptions,
)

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


class SourceBinding(NamedTuple):
    """A source, and the input that gets its rows.  `who` is a node, a role, or ""."""

    who: str
    input: str
    source: Source


@dataclass(frozen=True)
class StopConditions:
    """When a source stops, and when it waits."""

    when_read: bool = False
    """Whether it stops once all partitions have nothing more."""
    ends_input: bool = False
    """Whether it then says that no more rows will come."""
    max_waiting: int = 100_000
    """It waits while a node keeps more results than this for a sink."""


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
    readers = [_SourceRunner(feeding, nodes, notes, stop, counts) for feeding in feedings]
    tasks: list[asyncio.Task[None]] = []
    try:
        for reader in readers:
            await reader.prepare(reading)
        if len({(reader.node, reader.name) for reader in readers}) < len(readers):
            raise BloomishError(
                "two sources of one input have the same name", cure="rename one of the files"
            )
        for reader in readers:  # no source may move the watermark before the node knows them all
            await nodes.retry_until_up(reader.register_with_node)
        drops = DropWatch(nodes, notes, counts)
        drops.counted_elsewhere = {(reader.node, reader.rejected) for reader in readers}
        async with drops.running():
            tasks += (asyncio.create_task(reader.run()) for reader in readers)
            await asyncio.gather(*tasks)
            await drops.look_until_rest()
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
        self._partitions = dict[str, Partition]()
        self._lags: dict[str, int] = {}
        self._looked = -LOOK
        self._rows_since = 0
        self._is_open = False
        self._next_note = 0.0

    async def prepare(self, reading: SourceOptions) -> None:
        """Find the node, and raise BloomishError if the options do not fit its input."""
        who, name, _ = self._feeding

        def has_input(node: RemoteNode) -> bool:
            return name in node.collections and node.collections[name].kind == "input"

        async def program_text() -> str:
            return await (await self._nodes.get(self.node)).program_text()

        found = await self._nodes.nodes_having(who, f"the input {name}", has_input)
        if not found:
            raise BloomishError(
                f"{who or 'the cluster'} has no input {name!r}",
                cure="name an input of the program, as in `click=clicks.jsonl`",
            )
        if len(found) > 1:
            raise BloomishError(
                f"several nodes have the input {name}, and a source feeds one",
                cure="write "
                f"`{found[0]}:{name}=...`. Each of these nodes needs a source of its own",
            )
        (self.node,) = found
        program = from_json(await self._nodes.retry_until_up(program_text))
        input = next(collection for collection in program.collections if collection.name == name)
        self._time = next(
            (
                watermark.covered[name]
                for watermark in declared_watermarks(program)
                if name in watermark.covered
            ),
            None,
        )
        _check_options(reading, input, self._time is not None, self._stop)
        self._admission = RecordAdmission(self._source, input, self._time, reading)

    async def register_with_node(self) -> None:
        """Open the source, and let the node know that it exists."""
        await self._open()
        if not self._version:
            try:
                await self._commit({}, SourceBatch())
            except RequestFailed as fault:
                if str(fault) != MOVED_ON:
                    raise
                await self._open()

    async def _open(self) -> None:
        """Go on from the position that the node has."""
        self._version, stored, floor = await self._nodes.ask(self.node, "position", self.name)
        self._partitions = {row[0]: Partition(*row) for row in stored}
        self._lags = {}
        self._admission.floor = floor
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

    async def run(self) -> None:
        is_in_doubt = False
        while True:
            try:
                if is_in_doubt:
                    await self._open()
                while await self._move_next_records():
                    self._notes.clear_waiting(self.name)
                return
            except (RequestFailed, Unreachable) as fault:
                if isinstance(fault, NodeUnavailable | Unreachable):
                    self._notes.waits(self.name, f"{self.name}: {fault}")
                elif str(fault) == MOVED_ON:
                    self._notes.say_once((self.name, MOVED_ON), f"NOTE: {self.name}: {fault}")
                elif str(fault) != PASSED:
                    raise
                is_in_doubt = True
                await asyncio.sleep(0 if str(fault) == PASSED else RETRY)

    async def _move_next_records(self) -> bool:
        """Move the next records to the node.  Return whether the source goes on."""
        await self._wait_for_backpressure()
        chunks: Sequence[Chunk] = await self._in_thread(self._source.read)
        batch = SourceBatch()
        partitions = dict(self._partitions)
        admission = self._admission
        for chunk in chunks:
            state = partitions.get(chunk.partition) or Partition(chunk.partition)
            moved = admission.admit(state, chunk, batch)
            is_same = not chunk.records and moved.position == state.position
            partitions[chunk.partition] = state if is_same else moved
            self._lags[chunk.partition] = chunk.lag
        is_read = bool(self._lags) and not any(self._lags.values())
        if is_read and self._stop.ends_input:
            partitions = {
                name: admission.end(partition, batch) for name, partition in partitions.items()
            }
        elif is_read:
            partitions = self._release_first_rows(partitions, batch)
        if partitions != self._partitions:
            await self._commit(partitions, batch)
        if is_read:
            self._report_held_rows()
        if is_read and self._stop.when_read:
            await self._report_lag()
            return False
        if not any(chunk.records for chunk in chunks):
            await asyncio.sleep(NAP)
        return True

    def _release_first_rows(
        self, partitions: dict[str, Partition], batch: SourceBatch
    ) -> dict[str, Partition]:
        """Let the only row of a partition pass if the other partitions are near its time."""
        times = [
            partition.newest for partition in partitions.values() if partition.newest is not None
        ]
        return {
            name: self._admission.release_held_rows(partition, max(times), batch)
            if times and partition.newest is None
            else partition
            for name, partition in partitions.items()
        }

    def _report_held_rows(self) -> None:
        for partition in self._partitions.values():
            name = partition_name(self.name, partition.name)
            if partition.held and partition.newest is not None:
                _, (row, place), _ = partition.held[0]
                what = f"{self._source.place_name} {place}: {row_text(self._feeding.input, row)}"
                self._notes.say_once(
                    f"held {name}",
                    f"NOTE: {name}, {what} is held, because it jumps ahead by more than "
                    f"--max-jump. It passes if {FOLLOWERS} later rows in a row jump, too",
                )
            else:
                self._notes.clear_waiting(f"held {name}")

    async def _commit(self, partitions: dict[str, Partition], batch: SourceBatch) -> None:
        """Let the node store a batch and the position behind it, or raise RequestFailed."""
        versions = self._version, max(self._version + 1, time.time_ns())
        earliest = None if self._time is None else batch.earliest_time(self._time)
        state = [*map(tuple, partitions.values())]
        aside = batch.aside[-KEPT:]
        arguments = [self.name, versions, state, batch.all_rows(), earliest, aside]
        if DROP in (await self._nodes.get(self.node)).collections:  # earlier releases take no spans
            arguments.append(batch.all_spans())
        rejected, reasons = await self._nodes.ask(self.node, "insert_at", *arguments)
        self._version = versions[1]
        self._partitions = partitions
        self._rows_since += batch.size
        for row, reason in reasons[:1]:
            batch.firsts["rejected", ""] = row, f"rejected: {' '.join(reason.split())}"
        for subject, (row, reason) in batch.firsts.items():
            text = f"{reason}\n  {row_text(self._feeding.input, row)}"
            self._notes.say_once((self.name, *subject), text)
        self._counts.update(batch.counts, inserted=batch.size - rejected, rejected=rejected)

    async def _report_lag(self) -> None:
        await self._nodes.ask(self.node, "lag", self.name, self._source.lag_unit, self._lags)

    async def _wait_for_backpressure(self) -> None:
        """Wait while a sink or a node is behind, so that no backlog fills a node's memory."""
        most = min(ROWS_PER_LOOK, self._stop.max_waiting)
        if time.monotonic() - self._looked < LOOK and self._rows_since < most:
            return
        nap = NAP / 8
        while True:
            await self._report_lag()
            if not (why := await self._backlog_reason()):
                break
            # A busy cluster lets it wait again and again, but seldom for long.
            if nap == NAP and time.monotonic() >= self._next_note:
                self._notes.say(f"waiting: {why}")
                self._next_note = time.monotonic() + NOTE_EVERY
            await asyncio.sleep(nap)
            nap = min(2 * nap, NAP)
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


def _check_options(
    reading: SourceOptions, input: ir.Collection, has_watermark: bool, stop: StopConditions
) -> None:
    if has_watermark and reading.lateness is None and not stop.ends_input:
        raise BloomishError(
            f"{input.name} has a watermark, so the source must know how late a row may be",
            cure="add `--lateness NUMBER`; 0 if the rows come in the order of their times",
        )
    numbers = [column.name for column in input.columns if column.type == ir.Plain("int")]
    if reading.id_column and reading.id_column not in numbers:
        raise BloomishError(
            f"--id: {input.name} has no int column {reading.id_column!r}",
            cure=f"give the input a column such as `{reading.id_column}=int`",
        )
