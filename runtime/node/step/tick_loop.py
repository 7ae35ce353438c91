"""The loop of a running node: takes rows in, takes ticks, commits them, and sends the results.

A tick takes all rows that have arrived when it starts.  Small batches make a node quick
to answer; big batches make it fast under load.  So a tick waits only for the end of the
event loop's turn, and takes everything that has arrived by then.  Rows of peers do not even
wait for that if the node follows a leader, or has few peers and no disk.  A tick may want
another one without any new rows; such ticks follow each other directly and share one commit.
Nothing is polled: a node without work sleeps.

This is the driver of `core.py` on a real machine.  `on_rows_arrived` checks a row from the network
and keeps it for the next tick.  `on_read_finished` starts the tick.  `step` lets the core run the
rules, and then writes, syncs and sends as it says.  The step only moves bytes.  What needs the
values of rows is behind two interfaces: `LoopClients` for the clients, and `EventReporter` for rare
events.

If the engine is there, it takes the ordinary steps itself: see `native_loop.py`.
"""

import asyncio
import time
import traceback
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cached_property
from typing import Protocol

from bloomish.operating_system import uptime
from bloomish.runtime.evaluate.evaluator import Refusal, RejectedRow, Row, Series, Tick, TickFailed
from bloomish.runtime.network.connection_context import ConnectionContext
from bloomish.runtime.network.framing import (
    START_OF_COMPARISON,
    START_OF_DURABLE,
    START_OF_ROWS,
    channels_in_frame,
)
from bloomish.runtime.node.recovery.dropped_rows import DroppedRow
from bloomish.runtime.node.recovery.failures import UnrecoverableTick
from bloomish.runtime.node.recovery.view_remedy import RETRY
from bloomish.runtime.node.status.clock_status import OVERLOOKED, TrustedClock
from bloomish.runtime.node.status.event_reporter import EventReporter
from bloomish.runtime.node.status.latency_histograms import Histogram
from bloomish.runtime.node.step.busy_signal import BusySignal
from bloomish.runtime.node.step.commit_schedule import CommitSchedule
from bloomish.runtime.node.step.core import Core, SyncPolicy
from bloomish.runtime.node.step.durable_delivery import Frames
from bloomish.runtime.node.step.frame_sender import FrameSender
from bloomish.runtime.node.step.lifecycle import Lifecycle
from bloomish.runtime.node.step.retransmission import Retransmitter
from bloomish.runtime.store.errors import StoreError

FEW_NODES = 5
"""In a cluster of up to this many nodes, rows of several peers seldom arrive in the same turn of
the event loop.
"""
LOOK_AGAIN = 0.1
"""This many seconds after the last progress, a node checks whether it still sends anything new."""
RECOVERABLE_DELAY = 0.1
"""For this many seconds, the storage node of a primary lets changes that are recoverable from peers
wait for the sync of its next vote.  The native loop of a follower waits as long.
"""
DEFERRED_DELAY = 5.0
"""The changes by timers and lossy rows wait at most this many seconds for their sync."""
# A member of an Enum takes long to look up.
_NO = SyncPolicy.NO
_NOW = SyncPolicy.NOW


class LoopClients(Protocol):
    """The clients of a node, as its loop sees them."""

    def is_affected_by(self, done: Series) -> bool:
        """Return whether clients will be told something about these ticks."""

    def after_ticks(
        self, ticks: Sequence[Tick], rejected: Sequence[RejectedRow]
    ) -> Callable[[], None] | None:
        """Return a function that tells clients of these ticks, if needed.

        Call it once the ticks are committed.
        """

    def on_tables_changed(self, packed: Mapping[str, bytes]) -> None:
        """Tell the clients whose queries may have other answers now."""

    def notify_watch_gap(self) -> None:
        """Tell the clients that watch events that they may have missed some."""

    def end_suspended_watches(self) -> None:
        """End the watches of suspended views, which would look empty."""

    def congestion_changed(self) -> None:
        """Continue with inserts that had to wait, if no peer is too slow any more."""


class TickLoop:
    """Decides when a node ticks, and takes its steps."""

    audience: LoopClients
    """The code that creates the loop sets this before the first step."""

    def __init__(
        self,
        life: Lifecycle,
        context: ConnectionContext,
        core: Core,
        commits: CommitSchedule,
        sender: FrameSender,
        repeats: Retransmitter,
        observer: EventReporter,
        latency: Histogram,
    ) -> None:
        self.clock = TrustedClock()
        self.busy = BusySignal()
        self.tick_wanted = False
        self.settled = 0
        """How often the node has ticked until its rules wanted no further tick."""
        self.is_lent = False
        """Whether the native loop takes the ticks.  That loop calls `tick_soon` for a tick that it
        cannot take."""
        self.on_changes: Callable[[], Callable[[], None]] | None = None
        """Called after ticks that have changed durable tables.  Its result is called when these are
        committed.  While this is set, the native loop takes no step."""
        self.on_rejected: Callable[[Iterable[str]], None] = lambda collections: None
        """Gets the collection of each rejected or refused row, or "" if that is unknown."""
        self.lacks_memory_for: Callable[[bytes], bool] = lambda message: False
        """Says whether a message of a durable channel must stay with its sender for now."""
        self.on_comparison: Callable[[str, bytes], None] = lambda sender, body: None
        """Gets each message with which a peer compares its tables."""
        self._lifecycle = life
        self._context = context
        self._core = core
        self._replica = core.replica
        self._commits = commits
        self._sender = sender
        self._repeats = repeats
        self._observer = observer
        self._latency = latency
        self._ticks_at_once = not core.policy.has_disk and len(context.directory.nodes) <= FEW_NODES
        self._has_new_rows = False
        self._last_progress = time.monotonic()
        self._retry: asyncio.TimerHandle | None = None
        """The timer that tries the suspended views again."""

    @cached_property
    def _event_loop(self) -> asyncio.AbstractEventLoop:
        return asyncio.get_running_loop()  # each call of this function is a system call

    def now(self) -> float:
        """Return the time that the rules would read now."""
        return self.clock.read(time.time(), uptime())

    def time_of_tick(self) -> tuple[float, float]:
        """Return the time for the next tick, and the uptime at that time.

        Tell the rules if the clock has gone back.
        """
        # If the process is paused between the two readings, the clock would seem to have jumped.
        while True:
            steady = uptime()
            wall = time.time()
            if (read_at := uptime()) - steady < OVERLOOKED / 2:
                break
        now = self.clock.read(wall, steady)
        self._core.clock_steps.watch(now, steady)
        return now, read_at

    @property
    def is_tick_pending(self) -> bool:
        """Whether a tick will follow, even if no more rows arrive."""
        return self.tick_wanted or self._has_new_rows

    @property
    def idle_seconds(self) -> float:
        """For how many seconds the node has had no activity.

        Activity is a row of a client, a change of a durable table, an output, a rejected row, and a
        message other than a heartbeat.  Ticks that follow each other do not count: where a series
        of them ends depends on the evaluator, on the trace and on the speed of the machine.
        """
        return time.monotonic() - self._last_progress

    # -- rows arrive from peers

    def on_rows_arrived(self, sender: str, incarnation: int, number: int, body: bytes) -> None:
        """Check the rows of a frame, and keep the valid ones for the next tick."""
        counters = self._context.counters
        counters.frames_in += 1
        counters.bytes_in += len(body)
        if body.startswith(START_OF_COMPARISON):
            return self.on_comparison(sender, body)
        if body.startswith(START_OF_DURABLE):
            self._on_durable_frame(sender, body)
        else:
            received = self._core.evaluator.receive(body)
            if received.rows:
                self._has_new_rows = True
            if received.refused:
                self._refuse(sender, received.refused)
        if self._observer.recorder is not None:
            self._observer.recorder.received(sender, incarnation, number, body)

    def own_rows_arrived(self, body: bytes) -> None:
        """Keep rows that the node has sent to itself for its next tick."""
        address = self._context.address
        if body.startswith(START_OF_DURABLE):
            self._on_durable_frame(address, body)
            if self._has_new_rows:
                self.schedule_tick()
        else:
            if refusals := self._core.evaluator.receive(body).refused:
                self._refuse(address, refusals)
            self.schedule_tick()

    def merge_fetched_rows(self) -> None:
        """Take a tick with the rows that the node has fetched from a peer."""
        exchange = self._core.catch_up
        assert exchange.piece is not None
        if self._observer.recorder is not None:
            self._observer.recorder.received(exchange.piece.peer, 0, 0, exchange.piece.frame)
        exchange.merge_piece(is_alone=not (self.is_tick_pending or self._core.delivery.waiting))
        self._last_progress = time.monotonic()
        self.tick_now()

    def _refuse(self, sender: str, refusals: Sequence[Refusal]) -> None:
        self.on_rejected(refusal.channel for refusal in refusals)
        self._observer.report_refused_rows(sender, refusals)
        self._drop(self._core.recovery.dropped_rows.of_refusals(sender, refusals))

    def drop_undeliverable(self, body: bytes, why: str) -> None:
        """Drop the rows of a frame that cannot be sent."""
        self._drop(self._core.recovery.dropped_rows.of_undeliverable(body, why))

    def _drop(self, dropped: Sequence[DroppedRow]) -> None:
        self._core.recovery.dropped_rows.add(dropped)
        if dropped and self._core.recovery.dropped_rows.has_tables:
            self.schedule_tick()

    def _on_durable_frame(self, sender: str, body: bytes) -> None:
        """Keep the rows of a durable channel for the next tick, or handle an acknowledgement."""
        if not self._lifecycle.begun:
            return  # the tables are not loaded yet, and the sender repeats its message
        if self._lifecycle.stopped:
            return  # the outbox of a node that has failed may hold messages that the disk lacks
        if self.lacks_memory_for(body):
            return  # the sender repeats it
        due = self._core.receive_durable(sender, body)
        if self._core.delivery.waiting:
            self._has_new_rows = True
        if self._core.delivery.unfinished:
            self._commits.commit_soon()
        self._sender.send(due)
        self.after_acknowledgements()

    def after_acknowledgements(self) -> None:
        """Use the room that acknowledgements may have made in the outbox."""
        self._repeats.send_spilled_soon()
        self.audience.congestion_changed()

    def on_read_finished(self) -> None:
        """Take a tick if a read has brought rows for it."""
        if not self._has_new_rows or self._commits.defers_rows_of_peers:
            return
        if (self._ticks_at_once or self._replica.follows) and not self.tick_wanted:
            self.tick_now()
        else:
            self.schedule_tick()

    def resend_to(self, peer: str) -> None:
        """Repeat standing sends and durable rows, which the peer may have lost."""
        if self._lifecycle.stopped is None:
            self._repeats.resend_to(peer)

    def on_peer_busy(self, peer: str) -> None:
        """Note that a peer lives, and does not read because it is in a long step."""
        self._repeats.on_peer_busy(peer)

    def on_frames_dropped(self, peer: str, first: int, count: int) -> None:
        """Note in the trace that frames were dropped."""
        if self._observer.recorder is not None:
            self._observer.recorder.record_drop(peer, first, count)

    # -- rows arrive from clients and timers

    def on_insert(self, collection: str, rows: Sequence[Row]) -> None:
        """Take a tick soon, because the evaluator has got rows of a client."""
        if self._observer.recorder is not None:
            self._observer.recorder.record_insert(collection, rows)
        self.on_question()

    def on_question(self) -> None:
        """Take a tick soon, because the evaluator has taken questions of a client."""
        self._last_progress = time.monotonic()
        self.schedule_tick()

    def on_timer(self, periodic: str, number: int) -> None:
        """Put the row of a timer into the next tick."""
        self._core.evaluator.insert(periodic, [(number,)])
        if self._observer.recorder is not None:
            self._observer.recorder.record_insert(periodic, [(number,)])
        self.schedule_tick()

    # -- a step

    def schedule_tick(self) -> None:
        """Take a tick at the end of the event loop's turn, so that other arrivals share it."""
        if not self.tick_wanted:
            self.tick_wanted = True
            if not self.is_lent:
                self.tick_soon()

    def tick_soon(self) -> None:
        """Let Python take the tick that is wanted."""
        self._event_loop.call_soon(self._tick)

    def take_tick_request(self) -> bool:
        """Return whether a tick is wanted, and clear that flag.  The caller must take the tick."""
        is_wanted = self.tick_wanted
        self.tick_wanted = False
        self._has_new_rows = False
        return is_wanted

    def tick_now(self) -> None:
        """Take a tick without waiting for other arrivals."""
        self.tick_wanted = True
        self._tick()

    def _tick(self) -> None:
        if self._lifecycle.begun and self._lifecycle.stopped is None and self.take_tick_request():
            self.run_or_stop(self.step)

    def run_or_stop(self, steps: Callable[[], object]) -> object:
        """Call `steps`, and return the result.  On a failure, stop the node and return None."""
        life = self._lifecycle
        try:
            return steps()
        except UnrecoverableTick as stuck:
            failure = self._observer.failures.failure_text(stuck.failure)
            life.stop(f"a tick fails even without arrived rows: {failure}")
        except StoreError as fault:
            life.stop(f"cannot commit a tick: {fault}")
        except Exception:
            life.stop(f"a tick ended in a bug of bloomish:\n{traceback.format_exc()}")
        return None

    def step(self, ticked: Series | TickFailed | None = None, now: float = 0.0) -> None:
        """Tick, write and sync, answer and send.

        If the native loop has already ticked, `ticked` is its result, and `now` is the tick's time.
        """
        with self.busy:
            self._step(ticked, now)

    def _step(self, ticked: Series | TickFailed | None, now: float) -> None:
        core = self._core
        audience = self.audience
        observer = self._observer
        began = time.monotonic()
        now = self.time_of_tick()[0] if ticked is None else now
        ready = core.tick(now, audience.is_affected_by, ticked)
        ended = time.monotonic()
        self._latency.add(ended - began)
        done = ready.done
        counters = self._context.counters
        is_traced = observer.recorder is not None
        rejected = observer.report_before_commit(ready)
        if ready.recovery:
            self.on_rejected(row.collection for row in ready.recovery.rejected)
        if core.recovery.suspended.views:
            self._retry_suspended_soon()
        if ready.sync is not _NO:
            if ready.sync is _NOW or is_traced:
                self._commits.now(wait=False)
            elif ready.sync is SyncPolicy.LATER:
                self._commits.commit_soon(DEFERRED_DELAY)
            elif self.on_changes is not None and not core.write_buffer.must_sync:
                self._commits.commit_soon(RECOVERABLE_DELAY)
            else:
                self._commits.commit_soon()
        # By now, all changes that must survive a crash are committed, or else
        # `Commits.send_after_commit` holds the outgoing messages back until they are.
        counters.ticks += done.count
        counters.rows_in += done.rows_in
        frames = core.frames(ready)
        if ready.may_have_skipped:
            self._sender.leave(audience.notify_watch_gap)
        tell = audience.after_ticks(done.shown, rejected)
        if tell and not is_traced:
            # Answer clients first, because they wait and peers mostly do not.
            self._sender.leave(tell)
        for packed in ready.changes:
            audience.on_tables_changed(packed)
        if ready.changes and self.on_changes is not None:
            self._sender.leave(self.on_changes())
        if done.rows_out or ready.rows_early:
            counters.rows_out += done.rows_out + ready.rows_early
            if frames:
                self._sender.send(frames)
            self._repeats.on_send()
        if is_traced or (done.shown and observer.is_affected_by(done.shown)):
            observer.report_after_sends(done, now)
            if tell and is_traced:
                self._sender.leave(tell)
            observer.stop_if_version_changes(done.shown)
        if ready.again or core.delivery.waiting:
            self.schedule_tick()
        else:
            self.settled += 1
        is_news = done.shown or ready.changes or rejected
        if is_news or (frames and self._sends_more_than_heartbeats(frames, ended)):
            self._last_progress = ended

    def after_native_steps(self, has_news: bool, sent: Frames, unsent: Frames, stand: bool) -> None:
        """Do what is left after the native loop's steps, such as sending the `unsent` frames.

        `stand` says whether the node has standing sends.
        """
        if unsent:
            self._sender.send(unsent)
        if frames := sent + unsent:
            self._repeats.on_send(stand)
        now = time.monotonic()
        if has_news or (frames and self._sends_more_than_heartbeats(frames, now)):
            self._last_progress = now

    def _sends_more_than_heartbeats(self, frames: Frames, now: float) -> bool:
        """Return whether the node sends anything other than heartbeats.

        A busy node checks its frames only now and then, because the check takes time.
        """
        heartbeats = self._replica.logs.heartbeats
        if not heartbeats:
            return True
        return now - self._last_progress > LOOK_AGAIN and not all(
            body.startswith(START_OF_ROWS) and heartbeats.issuperset(channels_in_frame(body))
            for _, body in frames
        )

    def _retry_suspended_soon(self) -> None:
        self.audience.end_suspended_watches()
        if self._retry is None:
            self._retry = self._event_loop.call_later(RETRY, self._retry_suspended)

    def _retry_suspended(self) -> None:
        self._retry = None
        self._core.recovery.suspended.resume_working_views(self.now())
        self.tick_now()
