"""One simulated node: its evaluator, its clock, and what its disk keeps across a crash."""

from __future__ import annotations

from collections.abc import Container, Mapping, Sequence
from dataclasses import dataclass, field

from bloomish.checks.ephemeral import command_steps, has_standing_sends, works_in_steps
from bloomish.checks.regained import regained_tables
from bloomish.runtime.evaluator import Evaluator, Row, Tick, TickFailed
from bloomish.runtime.network.framing import START_OF_DURABLE, unpack
from bloomish.runtime.node.durable_delivery import TABLES, DurableDelivery, Frames
from bloomish.runtime.node.rejected_rows import RejectedRow, RejectedRows, recover, skip_inputs
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_cluster import ClusterMember

Changes = Mapping[str, tuple[list[Row], list[Row]]]
"""Removed and added rows of durable tables."""
EPOCH = 1_700_000_000.0
"""What `now()` returns at virtual time zero, in seconds."""


@dataclass
class SimulatedNode:
    """The state of one node.  All times are virtual, in microseconds."""

    member: ClusterMember
    evaluator: Evaluator
    nodes: Container[str]
    """All nodes of the cluster."""
    up: bool = True
    """False between a crash and the restart."""
    never_returns: bool = False
    paused: bool = False
    """A paused node does nothing, and what arrives waits for it."""
    incarnation: int = 1
    """How often the node has been started."""
    clock_offset: int = 0
    """How far the node's clock is ahead."""
    next_tick: int = -1
    """The time of its next tick; -1 if none is scheduled."""
    stopped: str = ""
    """Why the node had to stop; empty while it runs."""
    rejected_rows: RejectedRows = field(default_factory=RejectedRows)
    waiting_rows: list[tuple[str, Sequence[Row]]] = field(default_factory=list)
    waiting_frames: Frames = field(default_factory=list)
    disk: dict[str, dict[Row, None]] = field(default_factory=dict)
    committed: bool = False
    """Has the disk been written?"""

    _uncommitted: list[Changes] = field(default_factory=list)

    def __post_init__(self) -> None:
        program = self.member.program
        self.name = self.member.node
        self.delivery = self._new_delivery()
        self.repeats_messages = has_standing_sends(program) or self.delivery.sends
        stored = (*program.collections, *(TABLES if self.delivery.sends else ()))
        self.durable = [c.name for c in stored if c.kind == "table" and c.durable]
        self.invariants = [c.name for c in program.collections if c.kind == "invariant"]
        self.commits_series = self.delivery.sends or (
            bool(self.durable) and works_in_steps(program)
        )
        self._command_steps = command_steps(program)
        self._has_half = False
        """Whether the disk has only the first steps of a command."""
        self._skips = skip_inputs(program)
        self._regained = regained_tables(program)
        self._fresh = self.evaluator.snapshot()

    def _new_delivery(self) -> DurableDelivery:
        return DurableDelivery(
            self.member.program, self.member.node, self.nodes, str(self.incarnation)
        )

    def clock(self, now: int) -> float:
        """Return what the node's clock shows, in seconds."""
        return EPOCH + (now + self.clock_offset) / SECOND

    def receive(self, sender: str, frame: bytes) -> Frames:
        """Take a frame of another node.  Return what to send because of it."""
        if not frame.startswith(START_OF_DURABLE):
            self.evaluator.receive(frame)
            return []
        self.delivery.receive(sender, unpack(frame))
        self._commit({})
        return self.delivery.due() + self.delivery.acknowledgements()

    def tick(self, now: int, resend: bool = False) -> tuple[Tick, Sequence[RejectedRow], Frames]:
        """Run one tick.  Return it, the rows that it had to reject, and the frames to send.

        `resend` adds all standing sends.  Raise `UnrecoverableTick` if the tick fails without any
        rows.
        """
        for _, frame in self.delivery.take():
            self.evaluator.receive(frame)
        time = self.clock(now)
        rejected: Sequence[RejectedRow] = ()
        try:
            tick = self.evaluator.tick(time)
        except TickFailed as failure:
            saved = recover(self.evaluator, self.rejected_rows, failure, time, 0, self._skips)
            tick, rejected = saved.tick, saved.rejected
        sent = tick.rows_out + (self.evaluator.resend() if resend else 0)
        frames = self.delivery.keep(self.evaluator.frames()) if sent else []
        self._commit(tick.durable)
        return tick, rejected, frames + self.delivery.due() + self.delivery.acknowledgements()

    def is_amid_command(self) -> bool:
        """Return whether a command of a log needs further ticks to take full effect."""
        return any(map(self.evaluator.contents, self._command_steps))

    def repeat(self) -> Frames:
        """Return all standing sends and all unacknowledged messages of durable channels."""
        standing = self.evaluator.frames() if self.evaluator.resend() else []
        self.delivery.repeat(self.delivery.unacknowledged())
        return [*standing, *self.delivery.due()]

    def _commit(self, changes: Changes) -> None:
        """Write changes to the disk, together with those of the durable channels.

        What the node can get again waits until something else must be written.  So a crash loses
        as much as it ever could.
        """
        if not self.durable:
            return
        self._uncommitted.append({**changes, **self.delivery.changes()})
        can_wait = self.committed and not self._has_half
        if can_wait and self._regained.issuperset(self._uncommitted[-1]):
            return
        self.committed, self._has_half = True, self.is_amid_command()
        for one in self._uncommitted:
            for name, (removed, added) in one.items():
                table = self.disk.setdefault(name, {})
                for row in removed:
                    table.pop(row, None)
                table.update(dict.fromkeys(added))
        self._uncommitted.clear()

    def crash(self) -> None:
        """Lose everything that is not on disk."""
        self.up = False
        self.next_tick = -1
        self.waiting_rows.clear()
        self.waiting_frames.clear()
        self._uncommitted.clear()
        self.evaluator.restore(self._fresh)

    def restart(self, disk_lost: bool) -> None:
        """Start again from the durable tables, as the last tick committed them."""
        self.up = True
        self.incarnation += 1
        if disk_lost:
            self.disk, self.committed = {}, False
        self.delivery = self._new_delivery()
        if self.committed:
            stored = {name: list(self.disk.get(name, ())) for name in self.durable}
            self.evaluator.load(self.delivery.load(stored))
