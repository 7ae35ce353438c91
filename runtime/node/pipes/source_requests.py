"""Takes the rows of sources together with their positions, and derives the watermarks.

A source says which version of its position it has read from.  The node takes the rows only if that
is the version that it has.  So a retry, or a second reader, adds nothing twice.

Each partition has a *mark*.  A watermark is the least mark of all partitions that feed its inputs.
A partition without a mark holds it back, and so does an input without a source, until an operator
declares them idle.  A source may also report partitions as idle.  That is not stored, and lapses
soon.  So a source that is down, or cannot reach its broker, holds the watermark back again.
"""

import time
from collections import ChainMap
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from functools import cached_property
from typing import Any, NamedTuple

from bloomish import ir
from bloomish.checks.change_log_lookup import declared_change_logs
from bloomish.ir.inserted_waits import PREFIX, flatten_name
from bloomish.ir.pipe_collection_names import (
    DECLARE_IDLE,
    IDLE,
    MOVED,
    NEW_REJECTED_RECORDS,
    POSITIONS,
    UNREADABLE,
)
from bloomish.ir.walk import atoms_of
from bloomish.runtime.evaluate.evaluator import Evaluator, Row
from bloomish.runtime.input.end_of_input import EndInput, end_inputs, time_after_all_windows
from bloomish.runtime.input.json_fields import find_field_defaults
from bloomish.runtime.input.source_positions import (
    MOVED_ON,
    PASSED,
    PartitionProgress,
    TimeSpan,
    partition_name,
)
from bloomish.runtime.input.timestamp_outliers import default_jump_bound, duration_like
from bloomish.runtime.network.connection_context import ClientConnection
from bloomish.runtime.network.framing import unpack_value
from bloomish.runtime.network.node_status import SourceStatus
from bloomish.runtime.node.clients.client_session import ClientSession
from bloomish.runtime.node.clients.incremental_reads import RequestError
from bloomish.runtime.node.clients.reply_packing import send_reply
from bloomish.runtime.node.clients.request_handlers import ClientRequests
from bloomish.runtime.node.recovery.dropped_rows import RowOrigin
from bloomish.runtime.node.status.stream_frontiers import time_text

Positions = dict[str, tuple[int, Sequence[Any]]]
"""For each source: the version of its position, and its partitions as tuples."""
LEASE = 5.0
"""For how many seconds the report of a source counts for the watermark."""
INSTANT = 1e-6
"""The least step of a time.  `duration_like` rounds it up for ints and dates."""
LONG = 60.0
"""A partition has long held a watermark back if others have gone on for so many seconds."""


class PackedRows(Sequence[Row]):
    """An array of rows in MessagePack.  The engine reads its bytes; others get Python values."""

    def __init__(self, packed_rows: bytes) -> None:
        self.packed_rows = packed_rows

    @cached_property
    def _rows(self) -> Sequence[Row]:
        return tuple(unpack_value(self.packed_rows))

    def __bool__(self) -> bool:
        return self.packed_rows != b"\x90"

    def __len__(self) -> int:
        return len(self._rows)

    def __iter__(self) -> Iterator[Row]:
        return iter(self._rows)

    def __getitem__(self, place: Any) -> Any:
        return self._rows[place]


class _Batch:
    """The last rows of one source, and where it has read them."""

    def __init__(self, rows: PackedRows, packed_spans: bytes) -> None:
        self.rows = rows
        self._packed_spans = packed_spans

    @cached_property
    def origins(self) -> dict[Row, RowOrigin]:
        """The origin of each row.  It is computed only if a row is rejected."""
        spans = (TimeSpan(*span) for span in unpack_value(self._packed_spans))
        origins = (
            RowOrigin(span.partition, span.place_name, place)
            for span in spans
            for place in span.all_places()
        )
        pairs = [*zip(self.rows, origins, strict=False)]
        return dict(reversed(pairs))  # of equal rows, the first one counts


class _SourcePartition(NamedTuple):
    """A partition, or a stand-in for a source or an input that has none yet."""

    name: str
    source: str
    state: PartitionProgress
    is_idle: bool
    is_running: bool

    @property
    def input(self) -> str:
        return self.source.partition(":")[0]

    @property
    def inputs(self) -> set[str]:
        return {self.input, *self.state.other_inputs}

    @property
    def is_active(self) -> bool:
        return not (self.is_idle or self.state.has_ended)


class _SourceReport(NamedTuple):
    """What a source has last said of its partitions."""

    heard: float
    unit: str
    lags: Mapping[str, int]
    idle: Sequence[Row] = ()
    """The idle partitions, in the form of the table `IDLE`."""
    open_transactions: Sequence[str] = ()


class SourceRequests:
    """Answers the sources of one node."""

    def __init__(self, program: ir.Program, evaluator: Evaluator, clients: ClientRequests) -> None:
        self._evaluator = evaluator
        self._clients = clients
        self._names = {collection.name for collection in program.collections}
        self._ends = [(end, _covered_inputs(program, end)) for end in end_inputs(program)]
        self._change_logs = {*declared_change_logs(program)}
        self._reports: dict[str, _SourceReport] = {}
        self._refused: dict[str, float] = {}
        """When the watermark had passed the rows of a source.  It then waits for their retry."""
        self._issued: dict[str, list[Any]] = {}
        """The times that were last put into each watermark.  Its table has them only later."""
        self._batches: dict[tuple[str, str], _Batch] = {}
        """For each source and input: its last batch."""
        self._started = time.monotonic()
        self._advanced: dict[str, tuple[Any, float]] = {}
        """For each partition: its greatest time, and since when this node knows that time."""
        self._input_types = [
            column.type
            for collection in program.collections
            if collection.kind == "input"
            for column in collection.columns
        ]

    @property
    def verbs(self) -> dict[str, Callable[..., None]]:
        """The function that answers each request."""
        return {
            "position": self._handle_position,
            "field_defaults": self._handle_field_defaults,
            "insert_at": self._handle_insert_at,
            "lag": self._handle_lag,
            "declare_idle": self._handle_declare_idle,
        }

    def origin_of(self, input: str, row: Row) -> RowOrigin | None:
        """Return where a source has read a row of the next tick, if it has."""
        for (_, fed), batch in self._batches.items():
            if fed == input and (origin := batch.origins.get(row)):
                return origin
        return None

    def _require_tables(self) -> None:
        if POSITIONS not in self._names:
            raise RequestError(
                "this node cannot store the position of a source",
                fix="a source needs a node "
                "without a log. Its program must be coordinated and wait for a watermark, "
                "or lead to an output with `sink=True`",
            )

    # -- the state, with the changes that wait for the next tick

    def _rows_with_arrivals(self, table: str, input: str) -> list[Any]:
        arrived = (row for name, row in self._evaluator.arrivals() if name == input)
        return [*self._evaluator.contents(table), *arrived]

    def _positions(self) -> Positions:
        rows = sorted(self._rows_with_arrivals(POSITIONS, MOVED), key=lambda row: row[:2])
        return {source: (version, state) for source, version, state in rows}

    def _partitions(
        self, positions: Positions, newly_idle: Sequence[Row] = ()
    ) -> list[_SourcePartition]:
        """Return all partitions.  One is idle until it gets a record after that was declared."""
        now = time.monotonic()
        running = {name for name, report in self._reports.items() if now - report.heard < LEASE}
        retrying = {name for name, refused in self._refused.items() if now - refused < LEASE}
        idle = {*self._rows_with_arrivals(IDLE, DECLARE_IDLE), *newly_idle}
        idle.update(row for source in running for row in self._reports[source].idle)

        def partition(source: str, state: PartitionProgress) -> _SourcePartition:
            name = partition_name(source, state.name)
            is_idle = (name, state.records) in idle and source not in retrying
            if is_idle and state.newest is not None:
                if self._change_logs >= _inputs_of(source, [state]):  # its last changes apply
                    state = state._replace(mark=state.newest + duration_like(state.newest, INSTANT))
            return _SourcePartition(name, source, state, is_idle, source in running)

        feeders = [
            partition(source, state)
            for source, (_, rows) in positions.items()
            for state in [PartitionProgress(*row) for row in rows] or [PartitionProgress("")]
        ]
        fed = {input for feeder in feeders for input in feeder.inputs}
        awaited = {name for _, inputs in self._ends if inputs & fed for name in inputs}
        return feeders + [
            partition(input, PartitionProgress("")) for input in sorted(awaited - fed)
        ]

    def _watermark_peers(
        self, feeders: Sequence[_SourcePartition], inputs: set[str]
    ) -> list[_SourcePartition]:
        """Return the partitions under the watermark of some inputs."""
        covered = (names for end, names in self._ends if end.watermark and names & inputs)
        shared = next(covered, set[str]())
        return [feeder for feeder in feeders if feeder.inputs & shared]

    def _watermark_time(self, end: EndInput) -> Any:
        """Return the time of a watermark, or None."""
        table = f"{PREFIX}input_{flatten_name(end.collection.name)}.passed"
        if table not in self._names:
            return None
        times: list[Any] = [row[1] for row in self._evaluator.contents(table)]
        return max(times + self._issued.get(end.collection.name, []), default=None)

    def _lateness_cutoff(self, inputs: set[str]) -> Any:
        """Return the time below which the node refuses the rows of some inputs, or None."""
        times = (self._watermark_time(end) for end, covered in self._ends if inputs & covered)
        return next((feeder_time for feeder_time in times if feeder_time is not None), None)

    def _watermark_rows(
        self, feeders: Sequence[_SourcePartition], inputs: set[str]
    ) -> Iterator[tuple[str, list[Row]]]:
        """Yield the watermark of some inputs if it rises, or the row that ends them."""
        for end, covered in self._ends:
            if not inputs & covered:
                continue
            own = [feeder for feeder in feeders if feeder.inputs & covered]
            part: Row | None = () if _has_ended(own) else None
            if end.watermark is not None:
                mark = _compute_watermark(own, end.watermark.type)
                passed = self._watermark_time(end)
                part = (mark,) if mark is not None and (passed is None or mark > passed) else None
            if part is not None and (row := end.end_row(part)):
                yield end.collection.name, [row]

    # -- requests

    def _handle_position(self, client: ClientConnection, request: int, source: str) -> None:
        """Reply with the version of a source's position, its partitions, and the watermark."""
        self._require_tables()
        version, state = self._positions().get(source, (0, ()))
        if source in self._reports:  # the source begins anew, and may have much to read
            self._reports[source] = self._reports[source]._replace(idle=())
        cutoff = self._lateness_cutoff(_inputs_of(source, state))
        send_reply(client, request, [version, state, cutoff])

    def _handle_field_defaults(self, client: ClientConnection, request: int) -> None:
        """Reply with the defaults of all records in the inputs."""
        found = map(find_field_defaults, self._input_types)
        send_reply(client, request, dict(ChainMap(*found)))

    def _handle_insert_at(
        self,
        session: ClientSession,
        request: int,
        source: str,
        versions: tuple[int, int],
        state: Sequence[Row],
        packed: bytes,
        earliest: Any,
        rejected: Sequence[Row],
        packed_spans: bytes = b"",
        others: Sequence[tuple[str, bytes, bytes]] = (),
        unreadable_keys: Sequence[Row] = (),
    ) -> None:
        """Put rows and the position behind them into one tick.  `earliest` is their least time.

        `packed_spans` has a list of `TimeSpan`, which say where these rows were read.  `others` has
        the name, the rows and the spans of each further input.  `unreadable_keys` are for
        `UNREADABLE`.
        """
        self._require_tables()
        input = source.partition(":")[0]
        inputs = {input, *(name for name, _, _ in others)}
        old, new = versions
        positions = self._positions()
        if positions.get(source, (0,))[0] != old or new <= old:
            raise RequestError(MOVED_ON)
        if (
            earliest is not None
            and (cutoff := self._lateness_cutoff(inputs)) is not None
            and earliest < cutoff
        ):
            self._refused[source] = time.monotonic()
            raise RequestError(PASSED)
        self._refused.pop(source, None)
        feeders = self._partitions(positions | {source: (new, state)})
        batches = {
            name: _Batch(PackedRows(data), spans)
            for name, data, spans in [(input, packed, packed_spans), *others]
        }
        rows = batches[input].rows
        entries = [((order, *entry),) for order, entry in enumerate(rejected)]
        own = (
            (MOVED, [(source, new, state)]),
            (NEW_REJECTED_RECORDS, entries),
            (UNREADABLE, unreadable_keys),
        )
        given = ((name, batch.rows) for name, batch in batches.items())
        self._insert_atomically([*own, *given, *self._watermark_rows(feeders, inputs)])
        if packed_spans:
            self._batches |= {(source, name): batch for name, batch in batches.items()}
        for feeder in feeders:
            if self._advanced.get(feeder.name, (None,))[0] != feeder.state.newest:
                self._advanced[feeder.name] = feeder.state.newest, time.monotonic()
        # The source has counted its late rows itself.
        self._clients.reply_after_insert_tick(session, request, input, rows, lists_late_rows=False)

    def _insert_atomically(self, inserts: Sequence[tuple[str, Sequence[Row]]]) -> None:
        """Put all these rows into the next tick, or none."""
        before = self._evaluator.arrivals()
        try:
            for insert in inserts:
                if not insert[1]:
                    continue
                collection, rows = insert
                self._clients.put(collection, rows)
        except Exception:
            self._evaluator.set_arrivals(before)
            raise
        given = dict(inserts)
        for end, _ in self._ends:
            if end.watermark and (name := end.collection.name) in given:
                self._issued[name] = [row[end.watermark.place] for row in given[name]]

    def _handle_lag(
        self,
        client: ClientConnection,
        request: int,
        source: str,
        unit: str,
        lags: dict[str, int],
        idle: Sequence[tuple[str, int]] = (),
        open_transactions: Sequence[str] = (),
    ) -> None:
        """Note how much a source has yet to read, and which of its partitions are idle.

        Reply with the greatest time under its watermark.
        """
        positions = self._positions() if POSITIONS in self._names else {}
        if source not in positions:
            send_reply(client, request, None)
            return
        rows = [(partition_name(source, name), int(records)) for name, records in idle]
        lags = {key: int(lags[key]) for key in lags}
        blocked = [*map(str, open_transactions)]
        self._reports[source] = _SourceReport(time.monotonic(), str(unit), lags, rows, blocked)
        feeders = self._partitions(positions)
        inputs = _inputs_of(source, positions[source][1])
        peers = self._watermark_peers(feeders, inputs)
        if idle and peers:
            self._insert_atomically([*self._watermark_rows(feeders, inputs)])
        send_reply(client, request, _greatest_time(peers))

    def _handle_declare_idle(self, session: ClientSession, request: int, name: str) -> None:
        """Let the watermark go on without a partition.  Reply as for an insert."""
        self._require_tables()
        positions = self._positions()
        found = next(
            (feeder for feeder in self._partitions(positions) if feeder.name == name), None
        )
        if found is None:
            raise RequestError(f"this node has no source or partition {name!r}")
        if found.state.tombstones:
            raise RequestError(
                f"{name} ends with a tombstone, which waits for the time of the next change",
                fix=f"give its source `--idle-after {found.input}=SECONDS`, so that it applies",
            )
        row = name, found.state.records
        marks = self._watermark_rows(self._partitions(positions, [row]), found.inputs)
        self._insert_atomically([(DECLARE_IDLE, [row]), *marks])
        self._clients.reply_after_insert_tick(session, request, DECLARE_IDLE, [row])

    def status(self) -> list[SourceStatus]:
        """Return how far each partition has come, and whether it holds a watermark back."""
        if POSITIONS not in self._names:
            return []
        feeders = self._partitions(self._positions())
        statuses = []
        for feeder in feeders:
            peers = self._watermark_peers(feeders, feeder.inputs)
            holds_back = feeder in _lagging_partitions(peers)
            statuses.append(self._partition_status(feeder, holds_back))
            if holds_back and self._is_far_behind(feeder, peers):
                statuses[-1]["others_time"] = time_text(_greatest_time(peers))
        return statuses

    def _is_far_behind(self, feeder: _SourcePartition, peers: Sequence[_SourcePartition]) -> bool:
        """Return whether other partitions have long gone on: by their times, or by the clock."""
        newest = feeder.state.newest
        if newest is None or feeder.state.mark is None:
            return False
        lateness = newest - feeder.state.mark
        length = lateness.total_seconds() if isinstance(lateness, timedelta) else float(lateness)
        if _greatest_time(peers) - newest > duration_like(newest, default_jump_bound(length)):
            return True

        def advanced_at(partition: _SourcePartition) -> float:
            return self._advanced.get(partition.name, (None, self._started))[1]

        ahead = (peer for peer in peers if _greatest_time([peer, feeder]) > newest)
        return any(advanced_at(peer) - advanced_at(feeder) > LONG for peer in ahead)

    def _partition_status(self, feeder: _SourcePartition, holds_back: bool) -> SourceStatus:
        state = feeder.state
        source = feeder.source
        heard, unit, lags, _, blocked = self._reports.get(source, (None, "", {}, (), ()))
        marks = (end for end, inputs in self._ends if end.watermark and feeder.inputs & inputs)
        return {
            "name": feeder.name,
            "source": source,
            "watermark": next((flatten_name(end.collection.name) for end in marks), None),
            "input": feeder.input,
            "records": state.records,
            "time": None if state.newest is None else time_text(state.newest),
            "lag": lags.get(state.name),
            "lag_unit": unit,
            "silent_seconds": None if heard is None else time.monotonic() - heard,
            "state": "ended" if state.has_ended else "idle" if feeder.is_idle else "open",
            "held": len(state.held) + len(state.tombstones),
            "late": state.late,
            "implausible": state.implausible,
            "unreadable": state.unreadable,
            "holds_back": holds_back,
            "has_open_transaction": state.name in blocked,
        }


def _inputs_of(source: str, state: Sequence[Any]) -> set[str]:
    """Return the inputs that a source feeds."""
    others = (name for row in state for name in PartitionProgress(*row).other_inputs)
    return {source.partition(":")[0], *others}


def _greatest_time(feeders: Sequence[_SourcePartition]) -> Any:
    times = (feeder.state.newest for feeder in feeders)
    return max((newest for newest in times if newest is not None), default=None)


def _covered_inputs(program: ir.Program, end: EndInput) -> set[str]:
    """Return the inputs of which a row of `end` says that they have no more rows, or no earlier."""
    read = {atom.collection for rule in program.rules for atom in atoms_of(rule)}
    if end.watermark is not None:
        return read.intersection(end.watermark.covered)
    ends = {end_input.collection.name for end_input in end_inputs(program)}
    inputs = {
        collection.name for collection in program.collections if collection.kind == "input"
    } - ends
    return set() if end.key else {name for name in inputs & read if not name.startswith(PREFIX)}


def _has_ended(feeders: Sequence[_SourcePartition]) -> bool:
    """Return whether a source has ended, and all others have ended or were declared idle.

    Only a source or an input that has never had a record can be left behind in that way.
    """
    are_over = (
        feeder.state.has_ended or (feeder.is_idle and not feeder.state.records)
        for feeder in feeders
    )
    return any(feeder.state.has_ended for feeder in feeders) and all(are_over)


def _lagging_partitions(feeders: Sequence[_SourcePartition]) -> list[_SourcePartition]:
    """Return the partitions without a mark, or else those with the least one."""
    active = [feeder for feeder in feeders if feeder.is_active]
    if silent := [feeder for feeder in active if feeder.state.mark is None]:
        return silent
    least = min((feeder.state.mark for feeder in active), default=None)
    return [feeder for feeder in active if feeder.state.mark == least]


def _compute_watermark(feeders: Sequence[_SourcePartition], type_: ir.Type) -> Any:
    """Return the time below which these partitions have no more rows, or None."""
    if _has_ended(feeders):
        newest = _greatest_time(feeders)
        return time_after_all_windows(_future_time_bound(type_) if newest is None else newest)
    marks = (feeder.state.mark for feeder in _lagging_partitions(feeders) or feeders)
    if (mark := max((mark for mark in marks if mark is not None), default=None)) is None:
        return None
    # An idle partition may hold a row, which its source lets pass once the others are near it.
    running = (feeder.state for feeder in feeders if feeder.is_running and feeder.is_idle)
    return min([mark, *(held for state in running for held in state.unopposed_times)])


def _future_time_bound(type_: ir.Type) -> Any:
    """Return a time that no stream has passed yet, whatever the unit of its numbers."""
    now = datetime.now(UTC)
    number = time.time_ns()
    times = {"datetime": now, "date": now.date(), "timedelta": timedelta(seconds=time.time())}
    return (times | {"int": number, "float": float(number), "Decimal": Decimal(number)})[
        type_.name if isinstance(type_, ir.Plain) else "int"
    ]
