"""One simulated node: a driver of `node/step/core.py`, with a virtual clock and a simulated disk.

With the engine, the node uses the Rust core, as a real node does: see `node/step/native_core.py`.
The node takes one tick at a time, so that a trace and a story show each tick.
"""

from collections.abc import Callable, Container, Iterable, Sequence
from dataclasses import dataclass, field

from bloomish.checks.absorbed_channels import absorbed_channels, remaining_names, repeated_channels
from bloomish.checks.ephemeral_collections import has_standing_sends, multi_tick_command_collections
from bloomish.ir.service_structure import DRAWN_KEY, FOLDER_ORIGIN
from bloomish.runtime.evaluate.evaluator import Evaluator, RejectedRow, Row, Tick, TickFailed
from bloomish.runtime.network.framing import START_OF_DURABLE, MessageKind, unpack_message
from bloomish.runtime.node.catch_up.merge_rules import Sharing
from bloomish.runtime.node.recovery.failed_tick import RejectedRows
from bloomish.runtime.node.recovery.node_recovery import RecoveryRules
from bloomish.runtime.node.step.core import Core, CoreConfig, SyncPolicy
from bloomish.runtime.node.step.durable_delivery import Frames, Room, usual_room
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_cluster import EPOCH, ClusterMember
from bloomish.runtime.simulation.world.simulated_disk import SimulatedDisk, Tables
from bloomish.runtime.trace.secret_key_redaction import TEST_KEY


def core_class(evaluator: Evaluator) -> Callable[..., Core]:
    """Return the class of the core that decides for a real node with this evaluator."""
    if evaluator.name != "engine":
        return Core
    from bloomish.runtime.node.step.native_core import NativeCore  # a browser has no engine

    return NativeCore


@dataclass
class SimulatedNode:
    """The state of one node.  All times are virtual, in microseconds."""

    member: ClusterMember
    evaluator: Evaluator
    nodes: Container[str]
    """All nodes of the cluster."""
    recovery_rules: RecoveryRules
    group: SimulatedDisk | None = None
    """The disk of a replicated node."""
    epoch: float = EPOCH
    """What its clock shows at virtual time zero, in seconds since 1970."""
    room: Room = field(default_factory=usual_room, kw_only=True)
    """How much of its outbox for each receiver the node has in memory."""
    sharing: Sharing = field(default_factory=Sharing, kw_only=True)
    up: bool = True
    """False between a crash and the restart."""
    never_returns: bool = False
    paused: bool = False
    """A paused node does nothing, and what arrives waits for it."""
    incarnation: int = 1
    """How often the node has been started."""
    clock_offset: int = 0
    """How far the node's clock is ahead."""
    folder_origin: str = "original"
    """Tells the node's data folder from a copy of it."""
    skipped: int = 0
    """How much time has passed without events: see `SimulatedRun.jump`."""
    next_tick: int = -1
    """The time of its next tick; -1 if none is scheduled."""
    stopped: str = ""
    """Why the node had to stop; empty while it runs."""
    rejected_rows: RejectedRows = field(default_factory=RejectedRows)
    first_skip: TickFailed | None = None
    """Why a log or a queue has first skipped a command."""
    waiting_rows: list[tuple[str, Sequence[Row]]] = field(default_factory=list)
    waiting_frames: Frames = field(default_factory=list)

    def __post_init__(self) -> None:
        program = self.member.program
        self.name = self.member.node
        self._disk = self.group or SimulatedDisk()
        self._has_disk = any(collection.durable for collection in program.collections)
        self._early: Frames = []
        self._strangers: list[str] = []
        """The nodes that have joined while this one was down."""
        self._oldest: dict[str, int] = {}
        """For each receiver: the oldest unacknowledged message at the last repetition."""
        self._streams: dict[str, int] = {}
        """For each sender: its latest stream, which is the number of a start."""
        self.repeated = repeated_channels(self.evaluator.program)
        self.absorbed_at_start = absorbed_channels(self.evaluator.program)
        self._new_core()
        self.repeats_messages = has_standing_sends(program) or self.delivery.sends
        self.invariants = [
            collection.name for collection in program.collections if collection.kind == "invariant"
        ]
        self.inputs = {one.name for one in program.collections if one.kind == "input"}
        self.commits_series = self.core.policy.commits_series
        self._command_steps = multi_tick_command_collections(program)
        self._has_half = False
        """Whether the disk holds only the first ticks of a command that takes several ticks."""
        self.ever_suspended: dict[str, TickFailed] = {}
        """The views that the node has suspended at some time, each with its first failure."""
        self._fresh = self.evaluator.snapshot()
        self._insert_start_rows()

    def _insert_start_rows(self) -> None:
        values = {DRAWN_KEY: TEST_KEY, FOLDER_ORIGIN: self.folder_origin}
        for collection in self.member.program.collections:
            if collection.name in values:
                self.evaluator.insert(collection.name, [(values[collection.name],)])

    def _new_core(self) -> None:
        config = CoreConfig(
            self.nodes,
            str(self.incarnation),
            has_disk=self._has_disk,
            send_early=self._early.extend,
            resident=self.room if self._has_disk and self.group is None else None,
            stepwise=True,
            recovery_rules=self.recovery_rules,
            sharing=self.sharing,
        )
        self.core = core_class(self.evaluator)(self.member.program, self.evaluator, config)
        self.core.recovery.rejected_rows = self.rejected_rows
        self.delivery = self.core.delivery
        self.absorbed = self.absorbed_at_start
        """The channels on which this node needs no repetitions."""

    def _withdraw_names(self, rejected: Iterable[str]) -> None:
        self.absorbed = remaining_names(self.evaluator.program, self.absorbed, {*rejected})

    @property
    def disk(self) -> Tables:
        """The rows that a crash would leave."""
        return self._disk.tables()

    def clock(self, now: int) -> float:
        """Return what the node's clock shows, in seconds."""
        return self.epoch + (now + self.skipped + self.clock_offset) / SECOND

    def receive(self, sender: str, frame: bytes) -> Frames:
        """Take a frame of another node.  Return what to send because of it."""
        if not frame.startswith(START_OF_DURABLE):
            if refusals := self.evaluator.receive(frame).refused:
                self._withdraw_names(refusal.channel for refusal in refusals)
            return []
        if self.delivery.settings.lossy and self._is_of_earlier_stream(sender, frame):
            return []
        due = self.core.receive_durable(sender, frame)
        return due + self._commit_and_acknowledge(self.delivery.unfinished) + self._send_spilled()

    def _send_spilled(self) -> Frames:
        """Read spilled messages back, if there is room for them.  Return what to send."""
        if not self.delivery.wanted_from_disk():
            return []
        acknowledgements = self._commit_and_acknowledge(True)
        self.core.read_back_spilled(self._disk)
        return acknowledgements + self.delivery.due()

    def _is_of_earlier_stream(self, sender: str, frame: bytes) -> bool:
        """Return whether a real node would have closed the connection of this frame."""
        kind, stream, *_ = unpack_message(frame)
        if kind != MessageKind.KEPT:
            return False
        self._streams[sender] = max(self._streams.get(sender, 0), int(stream))
        return int(stream) < self._streams[sender]

    def tick(self, now: int, resend: bool = False) -> tuple[Tick, Sequence[RejectedRow], Frames]:
        """Run one tick.  Return it, the rows that it had to reject, and the frames to send.

        `resend` adds all standing sends.  Raise `UnrecoverableTick` if the tick fails without any
        rows.
        """
        self.core.clock_steps.watch(self.clock(now), (now + self.skipped) / SECOND)
        ready = self.core.tick(self.clock(now), lambda done: True)
        done = ready.done
        if ready.recovery:
            self.ever_suspended = self.core.recovery.suspended.views | self.ever_suspended
            self._withdraw_names(row.collection for row in ready.recovery.rejected)
            self.first_skip = self.first_skip or ready.recovery.skipped
        if resend:
            done.rows_out += self.evaluator.resend()
        acknowledgements = self._commit_and_acknowledge(ready.sync is SyncPolicy.NOW)
        frames = [*self._early, *self.core.frames(ready), *acknowledgements]
        self._early.clear()
        tick = done.shown[0] if done.shown else Tick(done.number)
        # Waiting messages get their tick a moment later: see `World._tick`.
        tick.again = done.again if self.delivery.waiting else ready.again
        return tick, ready.recovery.rejected if ready.recovery else (), frames

    def is_amid_command(self) -> bool:
        """Return whether a command of a log needs further ticks to take full effect."""
        return any(map(self.evaluator.contents, self._command_steps))

    def messages_to_resend(self, queued: int = 0) -> Frames:
        """Return all standing sends and all unacknowledged messages of durable channels.

        Absorbed rows are left out, apart from the `queued` ones that wait in the evaluator.
        """
        rows = self.evaluator.resend() + queued
        standing = self.evaluator.frames() if rows else []
        before, self._oldest = self._oldest, self.delivery.unacknowledged()
        # A repetition makes a receiver count as silent, and a silent one gets no lossy rows.
        is_patient = self.delivery.settings.lossy
        self.delivery.repeat(
            to for to, oldest in self._oldest.items() if not is_patient or before.get(to) == oldest
        )
        return [*standing, *self.delivery.due(), *self._send_spilled()]

    def with_numbered_lossy_rows(self, repeated: Frames) -> Frames:
        """Return repeated frames, where the rows of lossy channels have become new messages."""
        if not self.delivery.settings.lossy:
            return repeated
        numbered = [frame for frame in repeated if frame[1].startswith(START_OF_DURABLE)]
        plain = self.delivery.keep(
            frame for frame in repeated if not frame[1].startswith(START_OF_DURABLE)
        )
        acknowledgements = self._commit_and_acknowledge(self.delivery.must_sync)
        return [*plain, *numbered, *self.delivery.due(), *acknowledgements]

    def forget_messages_to(self, receiver: str) -> None:
        """Empty the outbox for a node that joins.  A real node has not known of it so far."""
        if self.up:
            self.delivery.drop([receiver])
        else:
            self._strangers.append(receiver)

    def commit(self) -> Frames:
        """Sync all changes, and return the acknowledgements."""
        return self._commit_and_acknowledge(True)

    def _commit_and_acknowledge(self, is_due: bool) -> Frames:
        """Sync if the core says so, and return the acknowledgements.

        Writes that are recoverable from peers wait for the next sync.  So a crash loses as many of
        them as it could on a real node.
        """
        core = self.core
        disk = self._disk
        is_first = self._has_disk and disk.is_new
        if not (is_due or self._has_half or is_first):
            return []
        disk.write(core.writes(syncing=True))
        disk.sync()
        self._has_half = self.is_amid_command()
        return core.mark_synced()

    def crash(self) -> None:
        """Lose everything that is not on disk."""
        self.up = False
        self.next_tick = -1
        self.waiting_rows.clear()
        self.waiting_frames.clear()
        self.evaluator.restore(self._fresh)

    def restart(self, now: int, disk_lost: bool) -> None:
        """Start again from the durable tables, as the last tick committed them."""
        self.up = True
        self.incarnation += 1
        if disk_lost:
            self._disk = SimulatedDisk()
        self._new_core()
        if not self._disk.is_new:
            self.core.load(self._disk.stored_rows(self.member.program), self.clock(now), self._disk)
        self.delivery.drop(self._strangers)
        self._strangers.clear()
        self._insert_start_rows()
