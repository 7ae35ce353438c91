"""What a node decides, without sockets, files, clocks or an event loop.

A *driver* does the I/O: `tick_loop.py` on a real machine, and the simulator in virtual time.  It
hands rows to the core, calls `tick`, and then does what the returned `StepResult` says, in this
order:

1. Send the *early* frames.  All that they depend on is on disk already, so the core hands them over
   while the tick still runs.  A leader's peers vote while its own disk works.
2. Write `writes()`, or `writes(syncing=True)` if a sync follows.
3. If `StepResult.sync` is `NOW`, sync the disk, call `mark_synced`, and send the acknowledgements
   that it returns.  If it is `SOON`, do the same within a moment, and if it is `LATER`, within
   seconds.  A driver may always sync earlier.
4. Answer the clients, and send `frames(ready)`.
5. If `StepResult.again` holds, call `tick` again without waiting for anything.

If `delivery.wanted_from_disk()` names a receiver, the driver syncs and calls `read_back_spilled`.

So a node never sends a result that a crash could undo.  `frames` asserts that.  Only tables that
are *recoverable from peers* may lag behind what others have heard: see
`checks/recoverable_tables.py`.  So may the removal of a command from an outbox for a log.  After a
crash, the node sends that command again, as if its acknowledgement had been lost.

In a coordinated program, the changes by timers and lossy rows are *deferred*.  Frames that do not
depend on them leave without a sync: see `checks/deferrable_tables.py`.

One call of `tick` may run several ticks in a row, which are a *series*.

A driver need not wait in step 3 if it holds back all frames and answers until the sync is done: see
`commit_pipeline.py`.

The state of a core is grouped by job:

    config         what the driver has told it
    policy         what follows from that and the program
    delivery       the durable channels
    unreadable     their messages that do not fit the program
    write_buffer   what the disk lacks
    _frame_buffer  what has not left yet
    replica        the logs: members, snapshots, checksums and repairs
    catch_up       the comparisons with peers, and the rows that the node fetches from them
    recovery       what to do if a rule fails

The native loop has a copy of the ordinary decisions, in `engine/src/node/core.rs`.  Change both.
With the engine, simulations use that copy, too: see `native_core.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Mapping, Sequence, Set
from dataclasses import KW_ONLY, dataclass, field, replace
from enum import Enum
from operator import itemgetter
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from bloomish import ir
from bloomish.checks.deferrable_tables import deferrable_tables
from bloomish.checks.ephemeral_collections import (
    has_multi_tick_state,
    multi_tick_command_collections,
)
from bloomish.checks.recoverable_tables import log_outboxes, regained_tables
from bloomish.runtime.evaluate.changes import added_rows
from bloomish.runtime.evaluate.evaluator import (
    FRAME_LIMIT,
    Evaluator,
    Refusal,
    Row,
    Series,
    TickFailed,
)
from bloomish.runtime.evaluate.local_fault_classification import WATCH
from bloomish.runtime.evaluate.reference.tick_series import (
    SERIES_TICKS,
    concatenate_series,
    single_tick_series,
)
from bloomish.runtime.network.framing import channels_in_frame, frame_of_rows, pack
from bloomish.runtime.node.catch_up.exchange import CatchUp
from bloomish.runtime.node.catch_up.merge_rules import Sharing
from bloomish.runtime.node.recovery.failed_tick import RecoveredTick
from bloomish.runtime.node.recovery.node_recovery import NodeRecovery, RecoveryRules
from bloomish.runtime.node.replica.divergence_repair import RepairResult
from bloomish.runtime.node.replica.migration_dry_run import MigrationDryRun
from bloomish.runtime.node.replica.replica_state import ReplicaState
from bloomish.runtime.node.status.clock_status import ClockJumpDetector
from bloomish.runtime.node.step.durable_delivery import (
    LARGEST,
    OUTBOX,
    DurableDelivery,
    Frames,
    Room,
)
from bloomish.runtime.node.step.growth_limits import growth_limits
from bloomish.runtime.node.step.unreadable_messages import UnreadableMessages

if TYPE_CHECKING:
    from bloomish.runtime.node.step.native_delivery import NativeDelivery

SERIES_SECONDS = 0.002
"""After this time no further tick joins a series, so that new arrivals get their turn."""
WHOLE_SERIES_SECONDS = 0.1
"""The same limit for nodes with durable channels.  It is longer, because one commit should hold the
whole effect of a row."""
FEW_WRITES = 32
DEFERRING_TICKS = 8_192
"""Only Python defers changes.  So it takes this many ticks after a native run with few writes, all
of them deferrable.  It hands the node back earlier if a client or a durable channel needs it."""

Writes = list[Mapping[str, bytes]]
"""Changes of durable tables, in order, as `pack_changes` makes them."""


class SyncPolicy(Enum):
    """When the disk must have the writes."""

    NO = "there are none"
    LATER = "a crash may undo them, as if timers had skipped and lossy rows were lost"
    SOON = "nobody hears of them yet"
    NOW = "before anything else leaves the node"


_NO, _LATER, _SOON, _NOW = SyncPolicy  # a member of an Enum takes long to look up


@dataclass(slots=True)
class StepResult:
    """The result of a series of ticks, and what the driver must do next."""

    done: Series
    sync: SyncPolicy = SyncPolicy.NO
    again: bool = False
    recovery: RecoveredTick | None = None
    """The rows and commands that were left out, if the first tick failed."""
    refused: Sequence[tuple[str, Sequence[Refusal]]] = ()
    """Rows of durable channels that do not fit this program, by sender."""
    rows_early: int = 0
    """How many rows were sent early.  `done` does not count them."""
    departed: Sequence[str] = ()
    """Nodes that have left the log, and whose messages were dropped."""
    repaired: RepairResult | None = None
    """What a repair has changed, if one has ended."""
    changes: Sequence[Mapping[str, bytes]] = ()
    """All changes of durable tables, also at a node without a disk."""
    may_have_skipped: bool = False
    """Whether a snapshot may have replaced some commands, so that their events were never derived
    here."""
    called_off: Sequence[str] = ()
    """Why the upgrade that this replica offers was called off just now."""


class SpillDisk(Protocol):
    """A disk that can read parts of the outbox, whose rows have a receiver, a number and bytes."""

    def queue_sizes(self, table: str) -> Sequence[tuple[str, int, int, int]]:
        """Return each receiver with the count of its rows, their bytes, and their last number."""

    def queue_after(self, table: str, receiver: str, number: int) -> Iterable[tuple[int, bytes]]:
        """Yield the committed rows of a receiver that follow a number, in order."""


@dataclass(frozen=True, slots=True)
class CoreConfig:
    """What a driver tells a core about its node."""

    nodes: Container[str]
    """The nodes of the cluster."""
    stream: str
    """A name that no earlier start has had."""
    _: KW_ONLY
    has_disk: bool
    send_early: Callable[[Frames], None]
    resident: Room | None = None
    """How much of the outbox stays in memory.  This needs a `SpillDisk`.  With None, all of it."""
    timer: Callable[[], float] | None = None
    """Measures how long ticks take.  Without one, time never ends a series."""
    stepwise: bool = False
    """Whether to take one tick at a time."""
    recovery_rules: RecoveryRules = field(default_factory=RecoveryRules)
    note: Any = None
    """Memory that outlives the process: see `local_fault_classification.py`."""
    trial: MigrationDryRun | None = None
    sharing: Sharing = field(default_factory=Sharing)
    is_lent: bool = False
    """Whether the core is lent to the native loop.  The engine then keeps its durable channels."""
    may_defer: bool = False
    """Whether the changes by timers and lossy rows may wait for a later sync."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Policy:
    """The constants by which a core decides.  The engine's core reads these fields by name."""

    has_disk: bool
    commits_series: bool
    """Whether all effects of a row are committed together, although they take several ticks."""
    limit: int
    """How many ticks a series may have."""
    seconds: float
    """After this time no further tick joins a series."""
    recoverable: frozenset[str]
    """The tables that are recoverable from peers."""
    outboxes: Set[str]
    """The tables that keep commands until a log has them."""
    votes: Set[str]
    """The other tables of the logs."""
    configurations: Set[str]
    log_channels: frozenset[str]
    log_frame_starts: tuple[bytes, ...]
    """For each channel of a log: the first bytes of a frame that has rows of only that channel."""
    durable_channels: Set[str]
    has_fifo: bool
    frame_limit: int
    """The rows that a tick sends on FIFO channels arrive together, so they need one frame."""
    command_steps: Sequence[str]
    """The collections that have rows while a command takes several ticks."""
    signals: Sequence[str]
    """The collections with which the rules ask the runtime for something."""


@dataclass(slots=True)
class WriteBuffer:
    """The changes that the disk lacks, and how urgently it needs them."""

    writes: Writes = field(default_factory=list)
    changes: Writes = field(default_factory=list)
    """The changes of durable tables in the current series, also at a node without a disk."""
    unsynced: bool = False
    must_sync: bool = False
    """Whether unsynced changes must reach the disk before anything leaves the node."""
    has_voted: bool = False
    """Whether a vote has changed.  If so, the node syncs its disk while the other replicas vote."""
    sync_is_due: bool = False
    """Whether the driver was told to sync at once, and has not done so yet."""
    deferred: set[str] = field(default_factory=set)
    """The tables with unsynced changes, if all these changes are deferred.  Otherwise empty."""


@dataclass(slots=True)
class FrameBuffer:
    """The frames of the current series that have not left yet."""

    held: Frames = field(default_factory=list)
    """Frames that wait for the end of the series."""
    early: Frames = field(default_factory=list)
    """Frames that depend on nothing unsynced.  If a sync is needed, they are sent before it."""
    rows_early: int = 0
    """How many rows have left early."""


class UnsavedState(NamedTuple):
    """The state that is not yet on disk.

    The Python core and the native core hand it to each other.  `WriteBuffer` explains the fields.
    """

    must_sync: bool
    unsynced: bool
    has_voted: bool
    writes: Writes


class Core:
    """The state of one node between two starts.  `program` lacks what `runtime_rules.py` adds."""

    def __init__(self, program: ir.Program, evaluator: Evaluator, config: CoreConfig) -> None:
        nodes = config.nodes
        stream = config.stream
        self.config = config
        self.evaluator = evaluator
        self.delivery: DurableDelivery | NativeDelivery
        if config.is_lent:
            from bloomish.runtime.node.step import native_delivery

            self.delivery = native_delivery.NativeDelivery(
                program, evaluator, nodes, stream, config.resident
            )
        else:
            self.delivery = DurableDelivery(program, evaluator.node, nodes, stream, config.resident)
        self.unreadable = UnreadableMessages(
            evaluator, self.delivery.settings.lossy, self.delivery.is_regular
        )
        self.replica = ReplicaState(
            program, evaluator, stream, has_disk=config.has_disk, trial=config.trial
        )
        self.recovery = NodeRecovery(
            program, evaluator, config.recovery_rules, self.replica.logs, config.note
        )
        self.catch_up = CatchUp(evaluator, config.sharing, stream)
        if limits := growth_limits(program, config.sharing):
            evaluator.limit_rows(limits)
        self.clock_steps = ClockJumpDetector(evaluator)
        self.policy = self._make_policy(program)
        self._deferrable = deferrable_tables(program) if config.may_defer else {}
        self._last_deferring_tick = 0
        self.tick_number = 0
        self.write_buffer = WriteBuffer()
        self._frame_buffer = FrameBuffer()
        self._refused: list[tuple[str, Sequence[Refusal]]] = []
        self._functions = self.recovery.stalls.watch
        """The monitor of the user's functions.  Each tick reads it."""

    def _make_policy(self, program: ir.Program) -> Policy:
        config = self.config
        logs = self.replica.logs
        settings = self.delivery.settings
        commits_series = self.delivery.sends or (config.has_disk and has_multi_tick_state(program))
        seconds = WHOLE_SERIES_SECONDS if commits_series else SERIES_SECONDS
        recoverable = regained_tables(program)
        outboxes = log_outboxes(program)
        return Policy(
            has_disk=config.has_disk,
            commits_series=commits_series,
            limit=1 if config.stepwise else SERIES_TICKS,
            seconds=seconds if config.timer else _FOR_EVER,
            recoverable=recoverable,
            outboxes=outboxes,
            votes=logs.tables - recoverable - outboxes,
            configurations=set(logs.configurations),
            log_channels=logs.channels,
            log_frame_starts=tuple(
                frame_of_rows(self.evaluator.node, pack({wire: None})[:-1])
                for wire in logs.channels
            ),
            durable_channels=set(settings.channels),
            has_fifo=bool(settings.fifo),
            frame_limit=LARGEST if settings.fifo else FRAME_LIMIT,
            command_steps=[] if config.stepwise else multi_tick_command_collections(program),
            signals=self.replica.signals,
        )

    def load(
        self, stored: Mapping[str, Iterable[Row]], now: float, disk: SpillDisk | None = None
    ) -> None:
        """Go on from the tables on the disk.  Call this before the first tick.

        If the outbox does not fit into memory, only its oldest messages are read, from `disk`.
        """
        delivery = self.delivery
        resident = delivery.settings.resident
        sizes = disk.queue_sizes(OUTBOX.name) if disk and resident else ()
        if resident and any(
            count > resident[0] or size > resident[1] for _, count, size, _ in sizes
        ):
            stored = {**stored, OUTBOX.name: ()}
            for receiver_sizes in sizes:
                delivery.count_spilled(*receiver_sizes)
        self.evaluator.load(delivery.load(stored, now))
        if disk:
            self.read_back_spilled(disk)

    def read_back_spilled(self, disk: SpillDisk) -> None:
        """Fill the room that acknowledgements have made.  The disk must have all writes."""
        for receiver, number in self.delivery.wanted_from_disk().items():
            self.delivery.read_back(receiver, disk.queue_after(OUTBOX.name, receiver, number))

    # -- events

    def receive_durable(self, sender: str, frame: bytes) -> Frames:
        """Take a message of a durable channel, or its acknowledgement.  Return what to send now.

        Afterwards, `delivery` says whether a message waits for a tick, or is owed a sync.
        """
        if not self.unreadable.holds_back(sender, frame):
            self.delivery.receive(sender, frame)
        return self.delivery.due()

    def discard_unreadable(self) -> None:
        """Let the next ticks take the held messages, but not their unreadable rows."""
        for sender, frame in self.unreadable.discard():
            self.delivery.receive(sender, frame)

    def tick(
        self, now: float, is_seen: Callable[[Series], bool], done: Series | TickFailed | None = None
    ) -> StepResult:
        """Take a tick, and those that follow it directly.

        If the native core has taken the ticks already, `done` is their result or their failure.
        `is_seen` says whether clients will be told something about these ticks.  Raise
        `UnrecoverableTick` if the node cannot go on.
        """
        delivery = self.delivery
        recovery = self.recovery
        replica = self.replica
        if not self.tick_number:
            delivery.reserve_numbers()
        refused = self._refused = (
            self._receive(delivery.take()) if done is None and delivery.waiting else []
        )
        recovered = None
        watching = WATCH.set(recovery.watch)
        try:
            if isinstance(done, TickFailed):
                raise done
            if done is None:
                commits_series = self.policy.commits_series
                done = self._run_until_stable(now) if commits_series else self._run_series(now)
        except TickFailed as failure:
            recovered = recovery.recover(failure, now, self.tick_number + 1)
            self.catch_up.on_rejected(recovered.rejected)
            done = single_tick_series(recovered.tick)
            self._hold_until_synced(done)
        finally:
            WATCH.reset(watching)
        if recovered or (self._functions.faults and not done.again):
            recovery.stalls.forget_tick_faults()
        for sender, refusals in refused:
            dropped = recovery.dropped_rows
            dropped.remember_in_memory(dropped.of_discarded(sender, refusals))
        self.tick_number = done.number
        again = done.again or bool(delivery.waiting)
        if recovered or recovery.windows.is_active:
            again |= recovery.windows.after_tick(now)
        unsaved = self.write_buffer
        unsent = self._frame_buffer
        ready = StepResult(
            done, _NO, again, recovered, refused, unsent.rows_early, changes=unsaved.changes
        )
        unsent.rows_early = 0
        unsaved.changes = []
        is_asked = any(map(self.evaluator.count, replica.signals))
        if is_asked or replica.is_serving:
            served = replica.serve_requests(now, is_asked)
            ready.again |= served.again
            ready.may_have_skipped = served.may_have_skipped
            ready.called_off = served.called_off
            ready.repaired = served.repaired
        if replica.seconds_until_log_check(now) <= 0:
            ready.departed = self._check_logs(now)
        if unsaved.unsynced or delivery.unfinished:
            is_awaited = (recovered and recovered.rejected) or is_seen(done)
            if is_awaited or delivery.unfinished:
                self._last_deferring_tick = 0
                unsaved.deferred.clear()
            elif unsaved.deferred:
                ready.sync = _LATER
                return ready
            is_told = done.rows_out or is_awaited
            urgent = unsaved.has_voted or (is_told and (unsaved.must_sync or delivery.must_sync))
            ready.sync = _NOW if urgent else _SOON
            unsaved.sync_is_due = bool(urgent)
        return ready

    def _receive(self, frames: Frames) -> list[tuple[str, Sequence[Refusal]]]:
        refused: list[tuple[str, Sequence[Refusal]]] = []
        for sender, frame in frames:
            if refusals := self.evaluator.receive(frame).refused:
                dropped = self.recovery.dropped_rows
                dropped.insert(dropped.of_discarded(sender, refusals))
                refused.append((sender, refusals))
        return refused

    def tick_while_stopped(self, now: float, insert: Callable[[], None]) -> Writes:
        """Take one tick on a stopped node, with only the rows that the function `insert` inserts.

        Return all its writes.  Nothing leaves the node.  Raise TickFailed.
        """
        self.config = replace(self.config, send_early=lambda frames: None)
        self.evaluator.set_arrivals([])
        insert()
        self._hold_until_synced(self.evaluator.series(now, 1, _FOR_EVER))
        return self.writes(syncing=True)

    def writes(self, syncing: bool = False) -> Writes:
        """Return the changes to write.  Before a sync, they include the durable channels' state."""
        unsaved = self.write_buffer
        writes, unsaved.writes = unsaved.writes, []
        delivery = self.delivery
        if syncing and (delivery.unfinished or (unsaved.unsynced and delivery.sends)):
            changes = delivery.packed_changes(unsaved.unsynced)
            if changes and self.policy.has_disk:
                writes.append(changes)
        return writes

    def mark_synced(self) -> Frames:
        """Note that the disk has all of `writes(syncing=True)`.  Return the acknowledgements."""
        unsaved = self.write_buffer
        assert not unsaved.writes, "a sync has left out some writes"
        unsaved.unsynced = unsaved.sync_is_due = unsaved.must_sync = unsaved.has_voted = False
        unsaved.deferred.clear()
        return self.delivery.acknowledgements()

    def frames(self, ready: StepResult) -> Frames:
        """Return the frames of a series that have not left early."""
        unsent = self._frame_buffer
        assert not self.write_buffer.sync_is_due, "rows or answers would leave before the sync"
        later = []
        if ready.done.rows_out:
            later = self.delivery.due() if self.policy.commits_series else self._new_frames()
        self.catch_up.unechoed = frozenset()
        if not ready.done.rows_out or not (unsent.early or unsent.held):
            return later
        held = unsent.early + unsent.held
        unsent.early = []
        unsent.held = []
        return sorted(held + later, key=itemgetter(0))

    def _new_frames(self, limit: int = FRAME_LIMIT) -> Frames:
        return self.catch_up.without_echo(self.evaluator.frames(limit))

    # -- the native core

    @property
    def needs_python(self) -> bool:
        """Whether the native core cannot take the next tick."""
        watch = self._functions
        is_serving = self.replica.is_serving or self.recovery.windows.is_active
        is_serving = is_serving or bool(self.catch_up.unechoed)
        is_serving = is_serving or self.tick_number < self._last_deferring_tick
        return bool(watch.faults or watch.has_called or self.recovery.suspended.views or is_serving)

    @property
    def can_run_natively(self) -> bool:
        """Whether the native loop can take over.

        That loop handles only messages that it has read itself.
        """
        return not (self.needs_python or self.delivery.waiting or self.delivery.has_early)

    def unsaved(self) -> UnsavedState:
        """Return the unsynced writes and their flags, to hand them to the native core."""
        unsaved = self.write_buffer
        return UnsavedState(unsaved.must_sync, unsaved.unsynced, unsaved.has_voted, unsaved.writes)

    def resume_from_native(
        self, number: int, unsaved: UnsavedState, saved: int, unsent: FrameBuffer
    ) -> None:
        """Take the state back from the native core, whose last tick has this `number`.

        `unsaved` has all new writes of the native core.  `saved` says how many writes, old and new,
        that core has committed.  `unsent` has the frames of a series that it has not finished.
        """
        self.tick_number = number
        own = self.write_buffer
        own.must_sync, own.unsynced, own.has_voted, writes = unsaved
        own.deferred.clear()
        if (
            0 < len(writes) <= FEW_WRITES
            and self._deferrable
            and set().union(*writes) <= self._deferrable.keys()
        ):
            self._last_deferring_tick = number + DEFERRING_TICKS
        if self.policy.has_disk:
            own.writes += writes
            for packed in writes:
                self.replica.record_commit(packed)
        del own.writes[:saved]
        unsent.held = self.delivery.keep(unsent.held)
        self._frame_buffer = unsent

    def has_called(self) -> bool:
        """Return whether a user's function or a long join has run since this was last asked."""
        has_called = self._functions.has_called
        if has_called:
            self._functions.end_ticks()
        return has_called

    # -- series of ticks

    def _run_series(self, now: float) -> Series:
        """Take a tick, and the further ticks that it asks for.

        If the rows of the first ticks need no sync, they leave before the sync that later ticks
        need.
        """
        unsaved = self.write_buffer
        unsent = self._frame_buffer
        policy = self.policy
        first = self.evaluator.series(now, policy.limit, policy.seconds, policy.has_disk)
        self._buffer_writes(first)
        if not (policy.has_disk and first.again and first.rows_out) or first.count == policy.limit:
            return first
        if not unsaved.must_sync:
            unsent.early = self._new_frames()
            # A leader sends its request for votes before it casts its own.
            if policy.votes and not first.packed:
                self._send_before_commit(first)
        try:
            more = self.evaluator.series(now, policy.limit - first.count, policy.seconds)
        except TickFailed:
            return first  # the next series starts with this tick and reports the failure
        self._buffer_writes(more)
        if unsent.early and unsaved.must_sync:
            self._send_before_commit(first)
        return concatenate_series(first, more)

    def _send_before_commit(self, done: Series) -> None:
        self._release_early()
        self._frame_buffer.rows_early, done.rows_out = done.rows_out, 0

    def _run_until_stable(self, now: float) -> Series:
        """Take ticks until nothing changes, so that one commit has all effects of a row.

        Otherwise a crash could leave half of its effects, and the row would not come again.

        Each message of a FIFO channel needs a tick of its own, but they share the commit.
        """
        policy = self.policy
        limit = policy.limit
        timer = self.config.timer
        end = timer() + policy.seconds if timer else 0.0
        done = self.evaluator.series(now, limit, policy.seconds, True)
        self._hold_until_synced(done)
        while (done.again or self._may_take_more()) and done.count < 2 * limit:
            ticks = limit - done.count
            seconds = end - timer() if timer else _FOR_EVER
            if ticks <= 0 or seconds <= 0:
                if not (done.again and any(map(self.evaluator.contents, policy.command_steps))):
                    break
                ticks = 1  # only finish the current command
            try:
                if done.again:
                    more = self.evaluator.series(now, ticks, seconds)
                else:
                    more = self._series_with_next_messages(now, ticks, seconds)
            except TickFailed:
                break  # the next series starts with this tick and reports the failure
            self._hold_until_synced(more)
            done = concatenate_series(done, more)
        return done

    def _may_take_more(self) -> bool:
        """Return whether waiting FIFO messages may extend the current series of ticks."""
        if not (self.policy.has_fifo and self.delivery.waiting):
            return False
        return not any(map(self.evaluator.count, self.policy.signals))

    def _series_with_next_messages(self, now: float, ticks: int, seconds: float) -> Series:
        """Take ticks with the waiting messages.  If the first tick fails, they keep waiting."""
        refused = self._receive(self.delivery.offer())
        try:
            done = self.evaluator.series(now, ticks, seconds)
        except TickFailed:
            self.evaluator.set_arrivals([])
            raise
        self.delivery.accept()
        self._refused += refused
        return done

    def _hold_until_synced(self, done: Series) -> None:
        """Note the writes of some ticks, and hold their frames until the writes are synced.

        Equal rows of two ticks are two messages, so each tick needs frames of its own.  A log's
        frames leave early if all that they depend on is on disk.
        """
        unsaved = self.write_buffer
        unsent = self._frame_buffer
        policy = self.policy
        self._buffer_writes(done)
        if policy.commits_series and done.rows_out:
            frames = self._new_frames(policy.frame_limit)
            if unsaved.deferred and self._depend_on_deferred(frames):
                unsaved.deferred.clear()
            if not self._are_log_frames(frames):
                unsent.held += self.delivery.keep(frames)
            elif unsent.held or unsaved.must_sync or self.delivery.must_sync:
                unsent.held += frames
            else:
                unsent.early += frames
        if unsent.early and (unsaved.must_sync or not done.packed):
            self._release_early()  # a log asks the others for their votes before it writes its own

    def _depend_on_deferred(self, frames: Frames) -> bool:
        wires = {wire for _, body in frames for wire in channels_in_frame(body)}
        return not all(wires <= self._deferrable[table] for table in self.write_buffer.deferred)

    def _are_log_frames(self, frames: Frames) -> bool:
        """Return whether these frames have only rows of logs."""
        return all(
            body.startswith(self.policy.log_frame_starts)
            or self.policy.log_channels.issuperset(channels_in_frame(body))
            for _, body in frames
        )

    def _release_early(self) -> None:
        unsent = self._frame_buffer
        frames, unsent.early = unsent.early, []
        self.config.send_early(frames)

    def _buffer_writes(self, done: Series) -> None:
        unsaved = self.write_buffer
        policy = self.policy
        has_called = self.has_called()
        if done.packed:
            unsaved.changes.append(done.packed)
        # The first write marks a disk as used, even if it is empty.
        if policy.has_disk and (done.packed or not self.tick_number):
            unsaved.writes.append(done.packed)
            self.replica.record_commit(done.packed)
            may_defer = self._deferrable and (unsaved.deferred or not unsaved.unsynced)
            if may_defer and self.tick_number and done.packed.keys() <= self._deferrable.keys():
                unsaved.deferred.update(done.packed)
            else:
                unsaved.deferred.clear()
            unsaved.unsynced = True
            if any(
                table not in policy.outboxes or any(added_rows(done.packed[table]))
                for table in done.packed.keys() - policy.recoverable
            ):
                unsaved.must_sync = True
                unsaved.has_voted |= not policy.votes.isdisjoint(done.packed)
            # A replica that has answered a command must remember that after a crash.  Otherwise it
            # might later agree to give that command up.
            unsaved.must_sync |= has_called
        if done.rows_out and not policy.commits_series:  # these frames are made after the sync
            unsaved.deferred.clear()

    # -- following the logs

    def _check_logs(self, now: float) -> list[str]:
        """Check the logs.  Return the nodes that have left, and drop their messages."""
        self.recovery.stalls.reset_limit_if_passed(now)
        before = self.replica.members
        self.replica.check_logs(now)
        members = self.replica.members
        if members in (before, frozenset()):
            return []
        nodes = self.config.nodes
        unknown = {receiver for receiver in self.delivery.unacknowledged() if receiver not in nodes}
        departed = sorted((before | unknown) - members - {self.evaluator.node})
        self.delivery.drop(departed)
        # If a crash brought these messages back, nobody would acknowledge them.
        self.write_buffer.must_sync |= bool(departed) and self.delivery.unfinished
        return departed


_FOR_EVER = 1e6
