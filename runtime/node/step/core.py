"""What a node decides, without sockets, files, clocks or an event loop.

A *driver* does the I/O: `tick_loop.py` on a real machine, and the simulator in virtual time.  It
hands rows to the core, calls `tick`, and then does what the returned `StepResult` says, in this
order:

1. Send the *early* frames.  They depend on nothing that is not on disk, so the core hands them over
   while the tick still runs.  A leader's peers vote while its own disk works.
2. Write `writes()`.
3. If `StepResult.sync` is `NOW`, sync the disk, call `mark_synced`, and send the acknowledgements
   that it returns.  If it is `SOON`, do the same within a moment.  A driver may always sync
   earlier.
4. Answer the clients, and send `frames(ready)`.
5. If `StepResult.again` holds, call `tick` again without waiting for anything.

So a node never sends a result that a crash could undo.  `frames` asserts that.  Only tables that
are *recoverable from peers* may lag behind what others have heard: see
`checks/recoverable_tables.py`.

A driver need not wait in step 3 if it holds back all frames and answers until the sync is done: see
`commit_pipeline.py`.

The native loop has a copy of the ordinary decisions, in `engine/src/node/core.rs`.  Change both.
With the engine, simulations use that copy, too: see `native_core.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Mapping, Sequence, Set
from dataclasses import dataclass
from enum import Enum
from operator import itemgetter
from typing import TYPE_CHECKING, Any, NamedTuple

from bloomish import ir
from bloomish.checks.ephemeral_collections import (
    has_multi_tick_state,
    multi_tick_command_collections,
)
from bloomish.checks.recoverable_tables import regained_tables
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
from bloomish.runtime.node.recovery.failed_tick import RecoveredTick
from bloomish.runtime.node.recovery.node_recovery import NodeRecovery, RecoveryRules
from bloomish.runtime.node.replica.backup_log_buffer import LogTail
from bloomish.runtime.node.replica.divergence_checksums import Checksums, Sums
from bloomish.runtime.node.replica.divergence_repair import RepairResult, Repairs, agreeing_majority
from bloomish.runtime.node.replica.erasure_tracking import ErasureTracker
from bloomish.runtime.node.replica.log_retention import LogRetention
from bloomish.runtime.node.replica.log_state import LogStateReader
from bloomish.runtime.node.replica.migration_dry_run import MigrationDryRun
from bloomish.runtime.node.replica.snapshot_sender import Snapshots
from bloomish.runtime.node.status.clock_status import ClockJumpDetector
from bloomish.runtime.node.step.durable_delivery import (
    LARGEST,
    DurableDelivery,
    Frames,
)

if TYPE_CHECKING:
    from bloomish.runtime.node.step.native_delivery import NativeDelivery

SERIES_SECONDS = 0.002
"""After this time no further tick joins a series, so that new arrivals get their turn."""
WHOLE_SERIES_SECONDS = 0.1
"""The same limit for nodes with durable channels.  It is longer, because one commit should hold the
whole effect of a row."""
LOOK_EVERY = 0.5
"""Seconds between two checks of the logs: who the members are, and whether commands get through."""

Writes = list[Mapping[str, bytes]]
"""Changes of durable tables, in order, as `pack_changes` makes them."""


class SyncPolicy(Enum):
    """When the disk must have the writes."""

    NO = "there are none"
    SOON = "nobody hears of them yet"
    NOW = "before anything else leaves the node"


_NO, _SOON, _NOW = SyncPolicy  # a member of an Enum takes long to look up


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


class NativePolicy(NamedTuple):
    """What the native core must know about a program.  The fields of `Core` explain it."""

    has_disk: bool
    commits_series: bool
    limit: int
    seconds: float
    recoverable: Set[str]
    votes: Set[str]
    configurations: Set[str]
    log_channels: Set[str]
    durable_channels: Set[str]
    command_steps: Sequence[str]
    signals: Sequence[str]


class UnsavedState(NamedTuple):
    """The state that is not yet on disk.

    The Python core and the native core hand it to each other.  `Core` explains the fields.
    """

    must_sync: bool
    unsynced: bool
    has_voted: bool
    writes: Writes


class UnfinishedFrames(NamedTuple):
    """The frames of a series that the native core has not finished.  See the fields of `Core`."""

    held: Frames
    early: Frames
    rows_early: int


class Core:
    """The state of one node between two starts.

    `nodes` are those of the cluster, and `stream` is a name that no earlier start has had.  `timer`
    measures how long ticks take.  Without one, time never ends a series.  A core that is `stepwise`
    takes one tick at a time.  `note` is memory that outlives the process: see
    `local_fault_classification.py`.  If the core `is_lent` to the native loop, the engine keeps the
    state of its durable channels.
    """

    def __init__(
        self,
        program: ir.Program,
        evaluator: Evaluator,
        nodes: Container[str],
        stream: str,
        *,
        has_disk: bool,
        send_early: Callable[[Frames], None],
        timer: Callable[[], float] | None = None,
        stepwise: bool = False,
        recovery_rules: RecoveryRules | None = None,
        note: Any = None,
        trial: MigrationDryRun | None = None,
        is_lent: bool = False,
    ) -> None:
        self.evaluator = evaluator
        self.stream = stream
        self.delivery: DurableDelivery | NativeDelivery
        if is_lent:
            from bloomish.runtime.node.step import native_delivery

            self.delivery = native_delivery.NativeDelivery(program, evaluator, nodes, stream)
        else:
            self.delivery = DurableDelivery(program, evaluator.node, nodes, stream)
        self.logs = LogStateReader(program, evaluator)
        self.checksums = Checksums(program, evaluator, has_disk)
        self.erasures = ErasureTracker(program, evaluator)
        self.tail = LogTail(program)
        self.clock_steps = ClockJumpDetector(evaluator)
        self.recovery = NodeRecovery(
            program, evaluator, recovery_rules or RecoveryRules(), self.logs, note
        )
        self.tick_number = 0
        self.members: frozenset[str] = frozenset()
        """The members of the node's logs, as of the last check."""
        self.follows = False
        """Whether the node had logs and led none of them, when that was last checked."""
        self.must_sync = False
        """Whether unsynced changes must reach the disk before anything leaves the node."""
        self.commits_series = self.delivery.sends or (has_disk and has_multi_tick_state(program))
        """Whether all effects of a row are committed together, although they take several ticks."""
        self._program = program
        self._nodes = nodes
        self._has_fifo = bool(self.delivery.settings.fifo)
        self._frame_limit = LARGEST if self._has_fifo else FRAME_LIMIT
        """The rows that a tick sends on FIFO channels arrive together, so they need one frame."""
        self._refused: list[tuple[str, Sequence[Refusal]]] = []
        self._absences = LogRetention(program, evaluator)
        self._repairs = Repairs(program, evaluator)
        self.snapshots = Snapshots(evaluator, stream)
        self._signals = self.snapshots.signals + self.checksums.signals + self._repairs.signals
        """The collections with which the rules ask the runtime for something."""
        self._was_asked = False
        self._trial = trial
        self.has_disk = has_disk
        self._send_early = send_early
        self._timer = timer
        self._limit = 1 if stepwise else SERIES_TICKS
        self._command_steps = [] if stepwise else multi_tick_command_collections(program)
        self._recoverable = regained_tables(program)
        self._votes = self.logs.tables - self._recoverable
        self._has_voted = False
        """Whether a vote has changed.  If so, this node syncs its disk while the other replicas
        vote."""
        self._writes: Writes = []
        self._changes: Writes = []
        """The changes of durable tables in the current series."""
        self._unsynced = False
        self._sync_is_due = False
        self._held: Frames = []
        """Frames of the current series that wait for its end."""
        self._early: Frames = []
        """Frames that depend on nothing unsynced.  If a sync is needed, they are sent before it."""
        self._of_one_channel = tuple(
            frame_of_rows(evaluator.node, pack({wire: None})[:-1]) for wire in self.logs.channels
        )
        """For each channel of a log: the first bytes of a frame that has rows of only that channel.
        """
        self._rows_early = 0
        self._looked = 0.0

    def load(self, stored: Mapping[str, Iterable[Row]], now: float) -> None:
        """Go on from the tables on the disk.  Call this before the first tick."""
        self.evaluator.load(self.delivery.load(stored, now))

    # -- events

    def receive_durable(self, sender: str, frame: bytes) -> Frames:
        """Take a message of a durable channel, or its acknowledgement.  Return what to send now.

        Afterwards, `delivery` says whether a message waits for a tick, or is owed a sync.
        """
        self.delivery.receive(sender, frame)
        return self.delivery.due()

    def compare_checksums(self, others: Mapping[str, Mapping[str, Sums]]) -> bool:
        """Compare with the checksums of other members.  Return whether a repair needs a tick."""
        self.checksums.compare(others, self.members)
        return self.checksums.is_outvoted and self._repairs.begin_repair(
            agreeing_majority(self.checksums.sums, others, len(self.members))
        )

    def tick(
        self, now: float, is_seen: Callable[[Series], bool], done: Series | TickFailed | None = None
    ) -> StepResult:
        """Take a tick, and those that follow it directly.

        If the native core has taken the ticks already, `done` is their result or their failure.
        `is_seen` says whether clients will be told something about these ticks.  Raise
        `UnrecoverableTick` if the node cannot go on.
        """
        delivery = self.delivery
        if not self.tick_number:
            delivery.reserve_numbers()
        refused = self._refused = (
            self._receive(delivery.take()) if done is None and delivery.waiting else []
        )
        recovery = None
        watching = WATCH.set(self.recovery.watch)
        try:
            if isinstance(done, TickFailed):
                raise done
            if done is None:
                done = self._run_until_stable(now) if self.commits_series else self._run_series(now)
        except TickFailed as failure:
            recovery = self.recovery.recover(failure, now, self.tick_number + 1)
            done = single_tick_series(recovery.tick)
            self._hold_until_synced(done)
        finally:
            WATCH.reset(watching)
        if recovery or (self.recovery.stalls.watch.faults and not done.again):
            self.recovery.stalls.forget_tick_faults()
        for sender, refusals in refused:
            self.recovery.dropped_rows.remember_in_memory(
                self.recovery.dropped_rows.of_refusals(sender, refusals)
            )
        self.tick_number = done.number
        again = done.again or bool(delivery.waiting)
        if recovery or self.recovery.windows.is_active:
            again |= self.recovery.windows.after_tick(now)
        ready = StepResult(
            done, _NO, again, recovery, refused, self._rows_early, changes=self._changes
        )
        self._rows_early = 0
        self._changes = []
        is_asked = any(map(self.evaluator.count, self._signals))
        if is_asked or self._was_asked or self._trial is not None:
            self._was_asked = is_asked
            self._serve_rule_requests(ready, now)
        if self.seconds_until_log_check(now) <= 0:
            ready.departed = self._check_logs(now)
        if self._unsynced or delivery.unfinished:
            is_told = done.rows_out or (recovery and recovery.rejected) or is_seen(done)
            urgent = self._has_voted or (is_told and (self.must_sync or delivery.must_sync))
            ready.sync = _NOW if urgent else _SOON
            self._sync_is_due = bool(urgent)
        return ready

    def _receive(self, frames: Frames) -> list[tuple[str, Sequence[Refusal]]]:
        refused: list[tuple[str, Sequence[Refusal]]] = []
        for sender, frame in frames:
            if refusals := self.evaluator.receive(frame).refused:
                self.recovery.dropped_rows.insert(
                    self.recovery.dropped_rows.of_refusals(sender, refusals)
                )
                refused.append((sender, refusals))
        return refused

    def _serve_rule_requests(self, ready: StepResult, now: float) -> None:
        """Do what the rules ask for: snapshots, checksums, trials of migrations, and repairs."""
        ready.again |= self.snapshots.do_requested_work() | self.checksums.checksum_if_paused(now)
        ready.may_have_skipped = self.snapshots.has_stopped_receiving()
        if ready.may_have_skipped:
            self.tail.clear()
        if self._trial is not None:
            ready.again |= self._trial.run_if_requested()
            ready.called_off = self._trial.take_abort_reasons()
        if repaired := self._repairs.advance_repair(self.checksums):
            ready.repaired = repaired
            self.checksums = Checksums(self._program, self.evaluator, self.has_disk)
            self.checksums.start_if_due(
                now
            )  # before the log reaches a pause that is planned already

    def tick_while_stopped(self, now: float, insert: Callable[[], None]) -> Writes:
        """Take one tick on a stopped node, with only the rows that the function `insert` inserts.

        Return all its writes.  Nothing leaves the node.  Raise TickFailed.
        """
        self._send_early = lambda frames: None
        self.evaluator.set_arrivals([])
        insert()
        self._hold_until_synced(self.evaluator.series(now, 1, _FOR_EVER))
        return self.writes(syncing=True)

    def writes(self, syncing: bool = False) -> Writes:
        """Return the changes to write.  Before a sync, they include the durable channels' state."""
        writes, self._writes = self._writes, []
        delivery = self.delivery
        if syncing and (delivery.unfinished or (self._unsynced and delivery.sends)):
            changes = delivery.packed_changes(self._unsynced)
            if changes and self.has_disk:
                writes.append(changes)
        return writes

    def mark_synced(self) -> Frames:
        """Note that the disk has all of `writes(syncing=True)`.  Return the acknowledgements."""
        assert not self._writes, "a sync has left out some writes"
        self._unsynced = self._sync_is_due = self.must_sync = self._has_voted = False
        return self.delivery.acknowledgements()

    def frames(self, ready: StepResult) -> Frames:
        """Return the frames of a series that have not left early."""
        assert not self._sync_is_due, "rows or answers would leave before the sync"
        if not ready.done.rows_out:
            return []
        later = self.delivery.due() if self.commits_series else self.evaluator.frames()
        if not (self._early or self._held):
            return later
        held = self._early + self._held
        self._early = []
        self._held = []
        return sorted(held + later, key=itemgetter(0))

    # -- the native core

    def native_policy(self) -> NativePolicy:
        """Return what the native core must know about the program."""
        seconds = WHOLE_SERIES_SECONDS if self.commits_series else SERIES_SECONDS
        return NativePolicy(
            self.has_disk,
            self.commits_series,
            self._limit,
            seconds if self._timer else _FOR_EVER,
            self._recoverable,
            self._votes,
            set(self.logs.configurations),
            self.logs.channels,
            set(self.delivery.settings.channels),
            self._command_steps,
            self._signals,
        )

    @property
    def needs_python(self) -> bool:
        """Whether the native core cannot take the next tick."""
        watch = self.recovery.stalls.watch
        is_serving = self._was_asked or self._trial is not None or self.recovery.windows.is_active
        return bool(watch.faults or watch.has_called or self.recovery.suspended.views or is_serving)

    @property
    def can_run_natively(self) -> bool:
        """Whether the native loop can take over.

        That loop handles only messages that it has read itself.
        """
        return not (self.needs_python or self.delivery.waiting or self.delivery.has_early)

    def unsaved(self) -> UnsavedState:
        """Return the unsynced writes and their flags, to hand them to the native core."""
        return UnsavedState(self.must_sync, self._unsynced, self._has_voted, self._writes)

    def resume_from_native(
        self, number: int, unsaved: UnsavedState, saved: int, waiting: UnfinishedFrames
    ) -> None:
        """Take the state back from the native core, whose last tick has this `number`.

        `unsaved` has all new writes of the native core.  `saved` says how many writes, old and new,
        that core has committed.
        """
        self.tick_number = number
        self.must_sync, self._unsynced, self._has_voted, writes = unsaved
        if self.has_disk:
            for packed in writes:
                self._record_commit(packed)
        del self._writes[:saved]
        held, self._early, self._rows_early = waiting
        self._held = self.delivery.keep(held)

    def has_called(self) -> bool:
        """Return whether a user's function or a long join has run since this was last asked."""
        has_called = self.recovery.stalls.watch.has_called
        if has_called:
            self.recovery.stalls.watch.end_ticks()
        return has_called

    # -- series of ticks

    def _run_series(self, now: float) -> Series:
        """Take a tick, and the further ticks that it asks for.

        If the rows of the first ticks need no sync, they leave before the sync that later ticks
        need.
        """
        seconds = SERIES_SECONDS if self._timer else _FOR_EVER
        first = self.evaluator.series(now, self._limit, seconds, self.has_disk)
        self._buffer_writes(first)
        if not (self.has_disk and first.again and first.rows_out) or first.count == self._limit:
            return first
        if not self.must_sync:
            self._early = self.evaluator.frames()
            # A leader sends its request for votes before it casts its own.
            if self._votes and not first.packed:
                self._send_before_commit(first)
        try:
            more = self.evaluator.series(now, self._limit - first.count, seconds)
        except TickFailed:
            return first  # the next series starts with this tick and reports the failure
        self._buffer_writes(more)
        if self._early and self.must_sync:
            self._send_before_commit(first)
        return concatenate_series(first, more)

    def _send_before_commit(self, done: Series) -> None:
        self._release_early()
        self._rows_early, done.rows_out = done.rows_out, 0

    def _run_until_stable(self, now: float) -> Series:
        """Take ticks until nothing changes, so that one commit has all effects of a row.

        Otherwise a crash could leave half of its effects, and the row would not come again.

        Each message of a FIFO channel needs a tick of its own, but they share the commit.
        """
        limit = self._limit
        timer = self._timer
        end = timer() + WHOLE_SERIES_SECONDS if timer else 0.0
        done = self.evaluator.series(now, limit, WHOLE_SERIES_SECONDS if timer else _FOR_EVER, True)
        self._hold_until_synced(done)
        while (done.again or self._may_take_more()) and done.count < 2 * limit:
            ticks = limit - done.count
            seconds = end - timer() if timer else _FOR_EVER
            if ticks <= 0 or seconds <= 0:
                if not (done.again and any(map(self.evaluator.contents, self._command_steps))):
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
        if not (self._has_fifo and self.delivery.waiting):
            return False
        return not any(map(self.evaluator.count, self._signals))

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

        Equal rows of two ticks are two messages, so each tick needs frames of its own.
        """
        self._buffer_writes(done)
        if self.commits_series and done.rows_out:
            frames = self.evaluator.frames(self._frame_limit)
            if not self._are_log_frames(frames):
                self._held += self.delivery.keep(frames)
            elif self._held or self.must_sync or self.delivery.must_sync:
                self._held += frames
            else:
                self._early += frames
        if self._early and (self.must_sync or not done.packed):
            self._release_early()  # a log asks the others for their votes before it writes its own

    def _are_log_frames(self, frames: Frames) -> bool:
        """Return whether these frames have only rows of logs."""
        return all(
            body.startswith(self._of_one_channel)
            or self.logs.channels.issuperset(channels_in_frame(body))
            for _, body in frames
        )

    def _release_early(self) -> None:
        frames, self._early = self._early, []
        self._send_early(frames)

    def _buffer_writes(self, done: Series) -> None:
        has_called = self.has_called()
        if done.packed:
            self._changes.append(done.packed)
        # The first write marks a disk as used, even if it is empty.
        if self.has_disk and (done.packed or not self.tick_number):
            self._record_commit(done.packed)
            self._unsynced = True
            if not self._recoverable.issuperset(done.packed):
                self.must_sync = True
                self._has_voted |= not self._votes.isdisjoint(done.packed)
            # A replica that has answered a command must remember that after a crash.  Otherwise it
            # might later agree to give that command up.
            self.must_sync |= has_called

    def _record_commit(self, packed: Mapping[str, bytes]) -> None:
        self._writes.append(packed)
        self.checksums.record_commit(packed)
        self._absences.record_commit(packed)
        self.erasures.record_commit(packed)
        self.tail.record_commit(packed)
        if not packed.keys().isdisjoint(self.logs.configurations):
            # Check the members at once, because after a restart nothing would say who has left.
            self._looked = -LOOK_EVERY

    # -- following the logs

    def seconds_until_log_check(self, now: float) -> float:
        """Return the seconds until a tick must check the logs again."""
        return LOOK_EVERY - abs(now - self._looked)

    def _check_logs(self, now: float) -> list[str]:
        """Check the logs.  Return the nodes that have left, and drop their messages."""
        self._looked = now
        self.logs.undecided_seconds(now)
        self.recovery.stalls.reset_limit_if_passed(now)
        if self.has_disk and self.logs.prefixes:
            self._absences.update_awaited_members(now, self.checksums.tables)
        self.follows = self.logs.is_follower_only()
        before, self.members = self.members, self.logs.members()
        if self.members in (before, frozenset()):
            return []
        unknown = {
            receiver for receiver in self.delivery.unacknowledged() if receiver not in self._nodes
        }
        departed = sorted((before | unknown) - self.members - {self.evaluator.node})
        self.delivery.drop(departed)
        # If a crash brought these messages back, nobody would acknowledge them.
        self.must_sync |= bool(departed) and self.delivery.unfinished
        return departed


_FOR_EVER = 1e6
