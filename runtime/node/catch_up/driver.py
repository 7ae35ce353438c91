"""Drives the exchange of `exchange.py` on a real machine."""

import asyncio
import time
from math import inf

from bloomish.ir.errors import Message
from bloomish.runtime.network.connection_context import NodeTransport
from bloomish.runtime.network.framing import (
    START_OF_COMPARISON,
    MalformedMessage,
    frame_of_rows,
    pack,
)
from bloomish.runtime.network.node_status import CatchUpStatus
from bloomish.runtime.node.catch_up.exchange import Timing
from bloomish.runtime.node.safety_checks.disk_handshake import DiskHandshake
from bloomish.runtime.node.step.commit_schedule import CommitSchedule
from bloomish.runtime.node.step.core import Core
from bloomish.runtime.node.step.frame_sender import FrameSender
from bloomish.runtime.node.step.lifecycle import Lifecycle
from bloomish.runtime.node.step.tick_loop import TickLoop

HOLD = 2.0
"""After its start, the inputs of a node wait so many seconds for a connection to a peer."""
LOOK = 0.05
"""Seconds between two checks of whether the inputs must still wait."""


class CatchUpDriver:
    """The timer, the connections and the ticks of a node's exchange."""

    def __init__(
        self,
        life: Lifecycle,
        core: Core,
        transport: NodeTransport,
        parts: tuple[TickLoop, CommitSchedule, FrameSender],
        greetings: DiskHandshake | None,
    ) -> None:
        self._life = life
        self._exchange = exchange = core.catch_up
        self.sharing = exchange.sharing
        self._core = core
        self._transport = transport
        self._loop, self._commits, self._sender = parts
        self._greetings = greetings
        self._timer: asyncio.TimerHandle | None = None
        self._has_started = False
        self._is_holding = False
        self._is_cut_off = False
        """Whether the node exchanges no rows, until an operator accepts the loss of its disk."""
        self._reconnects_until = 0.0
        self._unrecoverable = [
            entry.table for entry in self.sharing.own_entries if not entry.may_return
        ]
        """The tables after whose loss only an operator can let the node go on."""
        exchange.is_reachable = self._is_reachable
        if greetings is not None:
            exchange.has_lost_disk = lambda: greetings.lacks_own_rows

    def _is_reachable(self, peer: str) -> bool:
        outbound = self._transport.outbound.get(peer)
        knows = self._transport.context.directory.knows(peer)
        is_down = outbound and outbound.unreachable and time.monotonic() >= self._reconnects_until
        return knows and not is_down

    def take_first_tick(self) -> None:
        """Take the node's first tick, whose standing rows the peers fetch, and begin the rounds."""
        self._exchange.unechoed = frozenset(self._transport.context.fetched)
        self._loop.tick_now()
        if self.sharing.tables or self._unrecoverable:
            self._begin_rounds()
            self._has_started = True
            self._step()

    def _begin_rounds(self) -> None:
        limits = self._transport.context.limits
        self._exchange.start(time.monotonic(), Timing(limits.compare, limits.handshake), HOLD)

    def on_frame(self, peer: str, body: bytes) -> None:
        """Take a message of the exchange.  Raise MalformedMessage."""
        self._exchange.receive(peer, body, time.monotonic())
        self._schedule()

    def on_welcome(self, peer: str, is_able: bool, has_missed: bool) -> None:
        """Take note of a new connection, before its frames flow.

        A peer whose release has no exchange would refuse its messages.
        """
        if self.sharing.tables and not is_able:
            empty = frame_of_rows(self._transport.context.address, pack({}))
            self._transport.outbound[peer].rewrite_queue(
                lambda body: empty if body.startswith(START_OF_COMPARISON) else body
            )
        self._exchange.on_welcome(peer, is_able, time.monotonic())
        if has_missed:
            self._exchange.on_missed(peer)
        self._schedule()

    def on_missed(self, peer: str) -> None:
        """Let a peer fetch the rows of a frame that cannot be sent."""
        self._exchange.on_missed(peer)
        self._schedule()

    def holds_inputs(self) -> bool:
        """Return whether inputs must wait.  Any handshake may have shown that the disk was lost."""
        if not self._is_holding and self._exchange.has_lost_disk():
            self._schedule()
        return self._is_holding

    def holds_timer(self, name: str) -> bool:
        """Return whether a timer must wait, because it raises an entry as an input would."""
        return name in self.sharing.counts_at and self.holds_inputs()

    def why_not_ready(self) -> str:
        """Return why the node holds its inputs, or ""."""
        if not self.holds_inputs():
            return ""
        peers = ", ".join(self._exchange.waits_for(time.monotonic())) or "its peers"
        what = f"this node holds its inputs until it has caught up with {peers}"
        if not self._exchange.has_lost_disk():
            return what
        way_out = f"start {peers}"
        if self._unrecoverable:
            tables = ", ".join(f"`{table}`" for table in self._unrecoverable)
            what = f"this node holds its inputs: it counts on from {tables}, which its disk had"
            way_out = "start it with its own data folder"
        elif tables := ", ".join(f"`{entry.table}`" for entry in self.sharing.own_entries):
            way_out += f", and wait until the rules have sent its own entry of {tables} back"
        if self._greetings is not None and self._greetings.is_copy:
            what += ". Its data folder is a copy, which may be out of date"
        fix = (
            f"{way_out}. If that is impossible, accept that new writes here may be lost "
            f"behind old ones: `bloomish members replace {self._transport.context.address} --empty`"
        )
        return str(Message(what, fix))

    def status(self) -> CatchUpStatus | None:
        """Return what `health.py` needs, if the node shares any table."""
        exchange = self._exchange
        sharing = exchange.sharing
        if not (sharing.tables or sharing.stranded or sharing.own_entries or sharing.unrestored):
            return None
        return {
            "after_loss": self.why_not_ready() if exchange.has_lost_disk() else "",
            "differences": exchange.differences(),
            "rejected": sorted(exchange.rejected),
            "stranded": [*sharing.stranded],
            "own_entries": [entry.table for entry in sharing.own_entries],
            "unrestored": [*sharing.unrestored],
            "is_late_loss": self._greetings is not None and self._greetings.is_late_loss,
        }

    def stop(self) -> None:
        """End the rounds."""
        self._has_started = False
        if self._timer is not None:
            self._timer.cancel()

    def _schedule(self) -> None:
        if not self._has_started:
            return
        now = time.monotonic()
        was_cut_off = self._is_cut_off
        self._is_cut_off = bool(self._greetings and self._greetings.refusal_reason)
        if was_cut_off and not self._is_cut_off:  # only now can the node catch up
            self._reconnects_until = now + HOLD
            self._begin_rounds()
        waits = self._exchange.waits_for(now) or (
            self._unrecoverable and self._exchange.has_lost_disk()
        )
        was_holding, self._is_holding = self._is_holding, bool(waits)
        if self._greetings is not None and not (self._is_holding or self._is_cut_off):
            self._greetings.has_taken_inputs = True
        if was_holding:  # a held request may have timed out, or may go on
            self._transport.context.clients.congestion_changed()
        if not self._is_holding and self._exchange.has_lost_disk():
            if self._greetings is not None and self._commits.commit_for_clients():
                self._greetings.note_caught_up()
        wait = min(self._exchange.next_step() - now, LOOK if self._is_holding else inf)
        if self._timer is not None:
            self._timer.cancel()
        if wait < inf and self._has_started:
            self._timer = asyncio.get_running_loop().call_later(max(wait, 0), self._step)

    def _step(self) -> None:
        if self._life.stopped is None:
            self._loop.run_or_stop(self._advance)
            self._schedule()

    def _advance(self) -> None:
        exchange = self._exchange
        try:
            frames = exchange.advance(time.monotonic())
        except MalformedMessage as fault:
            self._transport.context.warn("comparison", f"a peer has sent {fault}")
            return
        if frames:
            if self._core.write_buffer.unsynced:  # no row leaves that a crash could undo
                self._commits.now(wait=False)
            self._sender.send(frames)
        if exchange.piece is not None:
            if self._loop.is_tick_pending:
                self._loop.tick_now()
            self._loop.merge_fetched_rows()
