"""One running node: takes rows in, takes ticks, commits them, and sends the results.

A tick takes all rows that have arrived when it starts.  Small batches make a node quick
to answer; big batches make it fast under load.  So a tick waits only for the end of the
event loop's turn, and takes everything that has arrived by then.  Rows of peers do not even
wait for that if the node follows a leader, or has few peers and no disk.  A tick may want
another one without any new rows; such ticks follow each other directly and share one commit.
Nothing is polled: a node without work sleeps.

This is the driver of `core.py` on a real machine: it has the sockets, the disk and the timers.
`rows_arrived` checks a row from the network and keeps it for the next tick.  `batch_arrived` starts
the tick.  `_take_tick` lets the core run the rules, and then writes, syncs and sends as it says.
"""

from __future__ import annotations

import asyncio
import sqlite3
import time
import traceback
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import asdict
from functools import cached_property, partial
from secrets import token_hex
from typing import Any

from bloomish import ir
from bloomish.checks.ephemeral import has_standing_sends
from bloomish.ir.errors import counted
from bloomish.ir.service import EDITED, SCANNING, TIMED
from bloomish.ir.text import row_text
from bloomish.ir.visible import visible
from bloomish.lattices.values import Values
from bloomish.programs.log.interface import STALL, SWITCH
from bloomish.runtime.evaluator import (
    FRAME_MAXIMUM,
    Evaluator,
    Refusal,
    Row,
    Tick,
    TickFailed,
)
from bloomish.runtime.network.context import ClientConnection, NodeTransport, Span
from bloomish.runtime.network.framing import (
    START_OF_DURABLE,
    START_OF_ROWS,
    Malformed,
    channels_in_frame,
    count_rows,
    rows_in_frame,
)
from bloomish.runtime.node.clients import ClientRequests
from bloomish.runtime.node.clocks import TrustedClock, clock_status, uptime
from bloomish.runtime.node.commits import Commits
from bloomish.runtime.node.core import Core, Ready, Sync
from bloomish.runtime.node.founding import Founding
from bloomish.runtime.node.latencies import Latencies
from bloomish.runtime.node.logs import demanded_version
from bloomish.runtime.node.membership import membership_inputs, present_in_logs
from bloomish.runtime.node.reading import RequestError
from bloomish.runtime.node.rejected_rows import Recovery, RejectedRow, UnrecoverableTick
from bloomish.runtime.node.repairs import Repaired, RepairFiles
from bloomish.runtime.node.service_status import service_status
from bloomish.runtime.node.stalls import note_beside
from bloomish.runtime.node.suspended import RETRY, SuspendedViews
from bloomish.runtime.node.timers import Periodic, Resend
from bloomish.runtime.node.trials import MigrationTrial
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.store import Store
from bloomish.runtime.trace import trace as tracing
from bloomish.runtime.trace.tables import TableChanges

RESEND_ROUND_TRIPS = 4
"""The first repetition waits for this many round trips, or half of it: see `Resend`."""
LONGEST_FIRST_RESEND = 1.0
"""It waits no longer than this.  A peer that was paused for a moment looks like a slow network."""
FEW_NODES = 5
"""Up to this size of a cluster, rows of several peers seldom arrive in one turn of the loop."""
COMMIT_DELAY = 0.01
"""Maximum delay, in seconds, before committing changes whose results nobody has seen."""

ERASE_DELAY = 300.0
"""So many seconds after a commit, a service begins to erase the bytes of deleted rows."""
TIDY_DELAY, TIDY_PAUSE = 5.0, 0.02
"""Seconds from a commit to the first step towards a smaller store, and between two steps."""
LOOK_AGAIN = 0.1
"""How many seconds after the last progress a node looks whether what it sends is news."""

HIDDEN = " (`--log-rows` shows the values)"
"""Ends a message of the log that leaves out values."""
KEPT = " (`rejected_rows()` of a client shows the row)"


class Node:
    """A running node.  It starts with `begin`, in a running event loop.

    `transport` carries rows to peers and from them, and has the node's name.
    """

    def __init__(
        self,
        program: ir.Program,
        evaluator: Evaluator,
        transport: NodeTransport,
        *,
        values: Values,
        store: Store | None = None,
        founding: Founding | None = None,
        suspended: SuspendedViews | None = None,
        trial: MigrationTrial | None = None,
        trace: tracing.TraceFile | None = None,
        on_stop: Callable[[str], None] = lambda reason: None,
    ) -> None:
        context = transport.context
        context.node = self
        self.address = context.address
        self.program = program
        self.evaluator = evaluator
        self.transport = transport
        self.values = values
        self.counters = context.counters
        self.latencies = Latencies()
        self.founding = founding
        self.clock = TrustedClock()
        self.core = Core(
            program,
            evaluator,
            context.directory,
            token_hex(4),
            has_disk=store is not None,
            send_early=self._send,
            timer=time.monotonic,
            stepwise=trace is not None,  # the trace has a record for every tick
            suspended=suspended,
            trial=trial,
            note=note_beside(store.path) if store and present_in_logs(program, STALL) else None,
        )
        self._repair_files = RepairFiles(self.address, store.path if store else None)
        self.rejected_rows = self.core.rejected_rows
        self.running_tasks = Counter[str]()
        """How many functions of each task of a service run."""
        self.checksum_seconds = 0.0
        """The processor time that the node has spent to sum rows."""
        self.tick_number = 0
        self.stopped: str | None = None
        """Why the node has stopped: "" if it was told to, None while it runs."""
        self.log = context.log
        self.warn = context.warn
        self._log_rows = context.log_rows
        self._switches = membership_inputs(program, SWITCH)
        outputs = {c.name for c in program.collections if c.kind == "output" and trace is None}
        self._has_edits = any(one.name == EDITED for one in program.collections)
        self.clients = ClientRequests(program, self, outputs.difference(self._switches, [EDITED]))
        self._incarnation = context.incarnation
        self._store = store
        self._commits = Commits(
            self.core, store, self.counters, self.latencies.commit, self._disk_has_synced
        )
        self._on_stop = on_stop
        self.next_version = ""
        """The node has stopped because its log demands this version of the program."""
        self._invariants = {c.name for c in program.collections if c.kind == "invariant"}
        self._channels = {c.wire for c in program.collections if c.kind == "channel"}
        # When to tick.
        self._begun = False
        self._early_requests: list[tuple[ClientConnection, tuple[Any, ...]]] = []
        """Requests of clients that came before the first tick."""
        self._ticks_at_once = store is None and len(context.directory.nodes) <= FEW_NODES
        self._tick_wanted = False
        self._has_new_rows = False
        self._last_progress = time.monotonic()
        self._commit_scheduled = False
        self._commits_when_scheduled = 0
        self._tidy_scheduled = False
        self._erasure: asyncio.TimerHandle | None = None
        self._suspended: set[str] = set()
        """The views that the log has called suspended."""
        self._retry: asyncio.TimerHandle | None = None
        # Durable channels.
        self._delivery = self.core.delivery
        self._repeated: dict[str, int] = {}
        """For each receiver, the oldest unacknowledged message when the timer last looked."""
        self._repeat = Resend(
            self._find_unacknowledged,
            self._repeat_unacknowledged,
            self._first_resend,
            context.limits.resend_last,
        )
        # Timers of the program, and of standing sends.
        self._periodics = [
            Periodic(c.period, lambda number, name=c.name: self._fired(name, number))  # type: ignore[misc]
            for c in program.collections
            if c.kind == "periodic"
        ]
        self._standing: list[tuple[str, bytes]] = []
        """Frames of standing sends that the resend timer is about to repeat."""
        self._standing_rows = 0
        self._resend: Resend | None = None
        if has_standing_sends(program):
            self._resend = Resend(
                self._find_standing,
                self._send_standing,
                self._first_resend,
                context.limits.resend_last,
            )
        self._trace = trace
        self._frames_to_self = 0
        self._table_changes = TableChanges(program)
        self._trace_inserts: dict[str, list[Row]] = {}
        self._trace_receives: list[tracing.Receive] = []
        self._trace_sends: list[tracing.Send] = []

    @cached_property
    def _loop(self) -> asyncio.AbstractEventLoop:
        return asyncio.get_running_loop()  # each such call is a system call

    def now(self) -> float:
        """Return the time that the rules would read now."""
        return self.clock.read(time.time(), uptime())

    # -- life

    def begin(self) -> None:
        """Load the durable tables and take the first tick, which inserts the program's facts."""
        self._begun = True
        if self._store is not None:
            rows = self._store.rows()
            if rows is not None:
                self.core.load(rows, self.now())
        self.clients.hide_unread_outputs()
        self._trace_event("start")
        for periodic in self._periodics:
            periodic.start()
        self._tick_wanted = True
        self._tick()
        if self.founding is not None:
            self.founding.begun = True
        requests, self._early_requests = self._early_requests, []
        for client, message in requests:
            self.clients.take_up(client, message)
        if self.stopped is None and self._delivery.unacknowledged():
            self._send(self._delivery.due())
            self._repeat.sent_something()

    def stop(self, reason: str = "") -> None:
        """Take no more ticks.  A reason means that the node has failed."""
        if self.stopped is not None:
            return
        if not reason and self._commits.is_holding:
            self._commit_or_stop()  # so that the answers that wait come before the last word
            if self.stopped is not None:
                return
        if reason:
            self._commits.close()
        self.stopped = reason
        for periodic in self._periodics:
            periodic.stop()
        if self._resend is not None:
            self._resend.stop()
        self._repeat.stop()
        if reason:
            self.log.error("%s", reason)
        self._trace_event("stop", reason)
        self.clients.node_stops(reason or f"{self.address} has been stopped")
        self._on_stop(reason)

    async def close(self, patience: float = 1.0, keep_store: bool = False) -> None:
        """Stop, wait up to `patience` seconds until queued rows are sent, and close everything.

        With `keep_store`, whoever has given the node its store must close it.
        """
        self.stop()
        await self.transport.close(patience)
        self._commit_or_stop()
        self._commits.close()
        if self._erasure is not None:
            self._erasure.cancel()  # it would keep all rows of this node in memory
        store, self._store = self._store, None
        if store is not None and not keep_store:
            store.close()
        if self._trace is not None:
            self._trace.close()

    # -- rows arrive from peers

    def rows_arrived(self, sender: str, incarnation: int, number: int, body: bytes) -> None:
        """Check the rows of a frame, and keep the valid ones for the next tick."""
        counters = self.counters
        counters.frames_in += 1
        counters.bytes_in += len(body)
        if body.startswith(START_OF_DURABLE):
            self._durable_arrived(sender, body)
        else:
            received = self.evaluator.receive(body)
            if received.rows:
                self._has_new_rows = True
            if received.refused:
                self._report_refused(sender, received.refused)
        if self._trace is not None:
            self._trace_frame(sender, incarnation, number, body)

    def _durable_arrived(self, sender: str, body: bytes) -> None:
        """Keep rows of durable channels for a tick, or handle the answer to such rows."""
        if not self._begun:
            return  # the tables are not loaded yet, and the sender repeats its message
        if self.stopped:
            return  # the outbox of a node that has failed may hold messages that the disk lacks
        due = self.core.durable_arrived(sender, body)
        if self._delivery.waiting:
            self._has_new_rows = True
        if self._delivery.unfinished:
            self._commit_soon()
        self._send(due)
        self.congestion_changed()

    def _report_refused(self, sender: str, refused: Sequence[Refusal]) -> None:
        for refusal in refused:
            if refusal.channel:
                self.counters.rows_refused += refusal.rows
            else:
                self.counters.frames_refused += 1
            known = refusal.channel in self._channels
            channel = f" for {refusal.channel}" if refusal.channel else ""
            reason = refusal.reason
            if refusal.row is not None and not self._log_rows:
                reason = f"a value does not fit its column{HIDDEN}"
            self.warn(
                f"refused {refusal.channel if known else '?'}",
                f"refused {counted(refusal.rows, 'row')} from {sender}{channel}: {reason}",
            )

    def batch_arrived(self) -> None:
        """Take a tick if a read has brought rows for it."""
        if not self._has_new_rows:
            return
        if (self._ticks_at_once or self.core.follows) and not self._tick_wanted:
            self._tick_wanted = True
            self._tick()
        else:
            self.wake()

    def wake(self) -> None:
        """Take a tick at the end of the event loop's turn, so that other arrivals share it."""
        if not self._tick_wanted:
            self._tick_wanted = True
            self._loop.call_soon(self._tick)

    # -- a tick

    def _tick(self) -> None:
        """Take the tick that is wanted.  The node stops if this cannot be done."""
        if not (self._tick_wanted and self._begun) or self.stopped is not None:
            return
        try:
            self._take_tick()
        except UnrecoverableTick as stuck:
            failure = self._explained(stuck.failure)
            self.stop(f"a tick fails even without arrived rows: {failure}")
        except StoreError as fault:
            self.stop(f"cannot commit a tick: {fault}")
        except Exception:
            self.stop(f"a tick ended in a bug of bloomish:\n{traceback.format_exc()}")

    def _take_tick(self) -> None:
        self._tick_wanted = self._has_new_rows = False
        core, steady, began = self.core, uptime(), time.monotonic()
        now = self.clock.read(time.time(), steady)
        core.clock_steps.watch(now, steady)
        ready = core.tick(now, self.clients.concerned_by)
        ended = time.monotonic()
        self.latencies.tick.add(ended - began)
        done, counters, is_traced = ready.done, self.counters, self._trace is not None
        rejected = self._report(ready)
        if ready.sync is not Sync.NO:
            if ready.sync is Sync.NOW or is_traced:
                self._commit(wait=False)
            elif not self._commit_scheduled:
                self._commit_soon()
        # What the node could forget is committed now, or else `Commits.leave` holds what leaves.
        self.tick_number = done.number
        counters.ticks += done.count
        counters.rows_in += done.rows_in
        frames = core.frames(ready)
        tell = self.clients.after_ticks(done.shown, rejected)
        if tell and not is_traced:
            self._commits.leave(tell)  # clients wait for their answers, and peers mostly do not
        if done.packed and self.clients.watched_queries:
            self.clients.tables_changed(done.packed)
        if done.rows_out or ready.rows_early:
            counters.rows_out += done.rows_out + ready.rows_early
            if frames:
                self._send(frames)
            if core.commits_series:
                self._repeat.sent_something()
            if self._resend is not None:
                self._resend.sent_something()
        if self._has_edits:
            for tick in done.shown:
                if EDITED in tick.events:
                    self._report_edits(tick.events[EDITED])
        if self._invariants:
            for tick in done.shown:
                self._report_violations(tick)
        if is_traced:
            self._trace_tick(done.shown[0] if done.shown else Tick(done.number), now)
            if tell:
                self._commits.leave(tell)
        if self._switches and done.shown:
            self._follow_log(done.shown)
        if ready.again or self._delivery.waiting:
            self.wake()
        is_news = done.again or done.shown or done.packed or rejected
        if is_news or (frames and self._says_news(frames, ended)):
            self._last_progress = ended

    def _says_news(self, frames: Sequence[tuple[str, bytes]], now: float) -> bool:
        """Return whether the node sends more than signs of life.

        A busy node looks only now and then, because that takes time.
        """
        heartbeats = self.core.logs.heartbeats
        if not heartbeats:
            return True
        return now - self._last_progress > LOOK_AGAIN and not all(
            body.startswith(START_OF_ROWS) and heartbeats.issuperset(channels_in_frame(body))
            for _, body in frames
        )

    def _report(self, ready: Ready) -> Sequence[RejectedRow]:
        """Log what was unusual about a series.  Return the rows that it has rejected."""
        for sender, refused in ready.refused:
            self._report_refused(sender, refused)
        departed = self.transport.context.departed
        if ready.departed or departed:
            departed.update(ready.departed)
            departed.difference_update(self.core.members)
        if self.core.suspended.views or self._suspended:
            self._report_suspended()
        if ready.repaired and ready.repaired.changes:
            self._report_repair(ready.repaired)
        return self._report_recovery(ready.recovery) if ready.recovery else ()

    def _report_repair(self, repaired: Repaired) -> None:
        try:
            kept = f"the differing rows are in {self._repair_files.save(repaired)}"
        except OSError as fault:
            kept = f"the differing rows cannot be saved: {fault}"
        tables = ", ".join(repaired.changes)
        self.log.error("took the rows of %s in %s; %s", repaired.giver, tables, kept)

    def _report_suspended(self) -> None:
        """Log which views are suspended or work again, and try the former again soon."""
        views = self.core.suspended.views
        for view in views.keys() - self._suspended:
            self.warn("suspended", f"suspended {view}: {self._explained(views[view])}")
        for view in self._suspended - views.keys():
            self.warn("resumed", f"{view} works again")
        self._suspended = set(views)
        self.clients.end_suspended_watches()
        if views and self._retry is None:
            self._retry = self._loop.call_later(RETRY, self._try_suspended)

    def _try_suspended(self) -> None:
        self._retry = None
        self.core.suspended.try_again(self.evaluator, self.now())
        self._tick_wanted = True
        self._tick()

    def _report_recovery(self, recovery: Recovery) -> Sequence[RejectedRow]:
        rejected, failures = recovery.rejected, recovery.failures
        self.counters.ticks_failed += len(failures)
        if (skipped := recovery.skipped) is not None:
            self.counters.ticks_failed += 1
            is_local = skipped.rule.startswith((TIMED, SCANNING))
            what = "a call has failed outside the log" if is_local else "skipped a command of a log"
            self.warn(f"skipped {skipped.rule}", f"{what}: {self._explained(skipped)}")
            self._trace_event("skipped", str(skipped))
        self.counters.commands_skipped_alone += recovery.skipped_alone
        if (stalled := recovery.stalled) is not None:
            self.counters.ticks_failed += 1
            self.warn("stalled", f"cannot finish a command of a log: {self._explained(stalled)}")
            self._trace_event("stalled", str(stalled))
        self.counters.rows_rejected += len(rejected)
        for entry, why in zip(rejected, failures, strict=False):
            self.warn(
                f"rejected {why.rule}",
                f"rejected row no. {entry.number}, {entry.collection}"
                + (f"{entry.row!r}: {why}" if self._log_rows else f": {why.place} fails{KEPT}"),
            )
        if len(rejected) > len(failures):
            self.log.warning("rejected a whole batch: %s rows", f"{len(rejected):,}")
        for entry in rejected:
            self._trace_event("rejected", f"{entry.collection}{entry.row!r}: {entry.reason}")
        return rejected

    def _follow_log(self, ticks: Sequence[Tick]) -> None:
        """Stop if a log demands another version of the program, and this node has it."""
        version, possible = demanded_version(self._switches, ticks, self.evaluator)
        if possible:
            self.next_version = version
            self.stop()
        elif version:
            self.warn(
                "version",
                "this replica applies no commands, because the others run another version of the "
                f"program ({version})\n  help: install the same version here",
            )

    def _report_edits(self, rows: Sequence[Any]) -> None:
        for _, (user, host, summary, text) in rows:
            statement = f", with: {text}" if text and self._log_rows else ""
            line = " ".join(f"the operator {user}@{host} has {summary}{statement}".split())
            self.log.warning("%s", visible(line))

    def _report_violations(self, tick: Tick) -> None:
        for name in self._invariants:
            rows = [*tick.events.get(name, ()), *tick.added.get(name, ())]
            self.counters.violations += len(rows)
            for row in rows:
                self._trace_event("violated", f"invariant violated: {row_text(name, row)}")
                self.warn(
                    f"invariant {name}",
                    f"invariant violated at tick {tick.number}: {name}"
                    + (repr(row) if self._log_rows else HIDDEN),
                )

    def _explained(self, failure: TickFailed) -> str:
        """Return why a tick has failed, for the log."""
        return str(failure) if self._log_rows else f"{failure.place} fails{HIDDEN}"

    # -- committing

    def _commit(self, wait: bool) -> None:
        """Commit the pending changes.  Without `wait`, a slow disk works in the background."""
        before = self.counters.commits
        acknowledgements = self._commits.commit(wait or self._trace is not None)
        if self.counters.commits > before or self._commits.is_syncing:
            self._tidy_soon()
            if self._erasure is None and self.program.service is not None:
                self._erasure = self._loop.call_later(ERASE_DELAY, self._erase)
        if acknowledgements and self.stopped is None:
            self._send(acknowledgements)

    def _disk_has_synced(self) -> None:
        try:
            if self._commits.go_on():
                self._commit(wait=False)
        except StoreError as fault:
            self.stop(f"cannot commit: {fault}")
        except Exception:
            self.stop(f"a commit ended in a bug of bloomish:\n{traceback.format_exc()}")

    def _commit_soon(self) -> None:
        """Let the pending changes share the next commit, because nobody has seen their results."""
        if not self._commit_scheduled:
            self._commit_scheduled = True
            self._commits_when_scheduled = self.counters.commits
            self._loop.call_later(COMMIT_DELAY, self._commit_due)

    def _commit_due(self) -> None:
        self._commit_scheduled = False
        if self.counters.commits != self._commits_when_scheduled:
            # An urgent commit has taken the old changes along.  The next one may take the others.
            self._commit_soon()
        else:
            self._commit_or_stop(wait=self.stopped is not None)

    def _commit_or_stop(self, wait: bool = True) -> None:
        if self.stopped:
            # The node has failed, maybe in the middle of a tick.  What it has not committed
            # was not acknowledged, and half of a tick must not reach the disk.
            return
        try:
            self._commit(wait)
        except StoreError as fault:
            self.stop(f"cannot commit: {fault}")

    def _erase(self) -> None:
        self._erasure = None
        if self._store is not None:
            self._store.erase()
            self._tidy_soon()

    def _tidy_soon(self) -> None:
        if not self._tidy_scheduled:
            self._tidy_scheduled = True
            self._loop.call_later(TIDY_DELAY, self._tidy)

    def _tidy(self) -> None:
        """Give disk space back, in steps between which the node goes on."""
        try:
            self._tidy_scheduled = self.stopped is None and bool(self._store and self._store.tidy())
        except StoreError as fault:
            self.stop(f"cannot commit: {fault}")
            return
        if self._tidy_scheduled:
            self._loop.call_later(TIDY_PAUSE, self._tidy)

    def copy_of_store(self) -> bytes:
        """Return the node's store as one file, with all that is committed."""
        if self._store is None:
            raise RequestError(f"{self.address} keeps nothing on disk")
        try:
            return self._store.copy()
        except StoreError as fault:
            self.stop(f"cannot commit: {fault}")
            raise RequestError(str(fault)) from fault
        except (MemoryError, sqlite3.Error) as fault:
            raise RequestError(
                f"the store of {self.address} is too large for a copy in memory\n"
                "  help: stop this replica, and copy its data folder"
            ) from fault

    # -- sending to peers

    def _send(self, frames: Sequence[tuple[str, bytes]], resend: bool = False) -> None:
        if self._commits.is_holding:
            self._commits.leave(partial(self._send_now, frames, resend))
        else:
            self._send_now(frames, resend)

    def _send_now(self, frames: Sequence[tuple[str, bytes]], resend: bool) -> None:
        counters = self.counters
        if self.clients.traffic.counts_rows:
            self.clients.traffic.sent(frames)
        for peer, body in frames:
            if peer == self.address:
                self._send_to_self(body, resend)
                continue
            outbound = self.transport.outbound.get(peer)
            if outbound is None or len(body) > FRAME_MAXIMUM:
                if not self._deliverable(peer, body, resend):
                    continue
                outbound = self.transport.outbound_to(peer)
            if resend and outbound.queue:
                # The same rows wait in the queue already, or behind what waits there.
                counters.resends_held_back += 1
                continue
            counters.frames_out += 1
            counters.bytes_out += len(body)
            outbound.send(body)
            if self._trace is not None:
                frame = self._frame_id(peer, outbound.last_number)
                self._trace_sends.append(tracing.Send(frame, peer, rows_in_frame(body), resend))

    def _deliverable(self, peer: str, body: bytes, resend: bool) -> bool:
        """Return whether a frame can be sent.  If not, count its rows as lost, and log them.

        Rows that are sent again are counted only once.
        """
        if not self.transport.context.directory.knows(peer):
            why = f"this cluster has no node {peer!r}"
        elif len(body) > FRAME_MAXIMUM:
            why = f"a row for {peer} is too big: its frame has {len(body):,} bytes"
        else:
            return True
        if not resend:
            rows = count_rows(body)
            self.counters.rows_lost += rows
            self.warn("undeliverable", f"{counted(rows, 'row')} lost: {why}")
        return False

    def _send_to_self(self, body: bytes, resend: bool) -> None:
        """Keep rows that the node sends to itself for its next tick.

        They cannot get lost.  But rules may have ignored them, so standing sends are repeated, too.
        """
        if body.startswith(START_OF_DURABLE):
            if resend:
                return
            self._durable_arrived(self.address, body)
            if self._has_new_rows:
                self.wake()
            return
        self._frames_to_self += 1
        if self._trace is not None:
            rows = rows_in_frame(body)
            frame = self._frame_id(self.address, self._frames_to_self)
            self._trace_sends.append(tracing.Send(frame, self.address, rows))
            self._trace_receives.append(tracing.Receive(frame, self.address, rows))
        received = self.evaluator.receive(body)
        self._report_refused(self.address, received.refused)
        self.wake()

    def repeat_to(self, peer: str) -> None:
        """Repeat standing sends and durable rows, which the peer may have lost."""
        if self.stopped is not None:
            return
        self._delivery.repeat([peer])
        self._send(self._delivery.due())
        if self._resend is not None:
            self._resend.at_once()

    def frames_dropped(self, peer: str, first: int, count: int) -> None:
        """Note in the trace that frames were dropped."""
        frames = [self._frame_id(peer, first + place) for place in range(count)]
        self._trace_event("lost", f"to {peer}", frames)

    # -- timers

    def _first_resend(self) -> float:
        """Return the first wait of `Resend`.  No answer can come before a round trip is over."""
        limits = self.transport.context.limits
        long = min(RESEND_ROUND_TRIPS * self.transport.round_trip, LONGEST_FIRST_RESEND)
        return max(limits.resend_first, long)

    def _fired(self, name: str, number: int) -> None:
        self.evaluator.insert(name, [(number,)])
        self._trace_insert(name, [(number,)])
        self.wake()

    def _find_standing(self) -> int | None:
        """Find the standing sends that are not new.  `Resend` explains the result."""
        self._standing_rows, standing = self.evaluator.resend_stood()
        self._standing = self.evaluator.frames() if self._standing_rows else []
        if not self._standing_rows:
            return 0 if standing else None
        return hash(tuple(self._standing))

    def _send_standing(self) -> None:
        """Repeat standing sends.  The store was committed before they were first sent."""
        standing, self._standing = self._standing, []
        self.counters.rows_resent += self._standing_rows
        self._send(standing, resend=True)
        if self._trace is not None:
            self._trace_tick(Tick(self.tick_number), time.time())

    def _find_unacknowledged(self) -> int | None:
        """Find the durable rows that are not new.  `Resend` explains the result."""
        before, now = self._repeated, self._delivery.unacknowledged()
        self._repeated = now
        if not now:
            return None
        return hash(frozenset(before.items() & now.items())) if before.items() & now.items() else 0

    def _repeat_unacknowledged(self) -> None:
        self._delivery.repeat(self._repeated)
        self._send(self._delivery.due(), resend=True)
        self.congestion_changed()  # a receiver that has fallen behind may be down by now

    # -- clients

    def client_connected(self, client: ClientConnection) -> dict[str, Any]:
        """Return the data about this node for a new client."""
        return self.clients.connected(client)

    def client_request(self, client: ClientConnection, message: tuple[Any, ...]) -> None:
        """Answer a request of a client."""
        if not self._begun and message[2:3] not in (("introduce",), ("why_not_ready",)):
            self._early_requests.append((client, message))
            return
        if _may_show_changes(message):
            self._commit_or_stop()
        if not self.stopped:
            self.clients.request(client, message)

    def client_frames(self, client: ClientConnection, buffer: bytearray, span: Span) -> int:
        """Take the questions with which some frames begin.  Return how many bytes they have."""
        if not self._begun or self.stopped is not None or self._trace is not None:
            return 0
        if taken := self.clients.take_questions(client, buffer, span):
            self._last_progress = time.monotonic()
            self.wake()
        return taken

    def commit_for_clients(self) -> bool:
        """Commit all ticks so far.  Return whether clients may see their rows."""
        if self.stopped is None:
            self._commit_or_stop()
        return self.stopped is None

    def client_disconnected(self, client: ClientConnection) -> None:
        """Forget a client."""
        self.clients.disconnected(client)

    def inserted(self, collection: str, rows: Sequence[Row]) -> None:
        """Note that a client's rows are in the next tick."""
        self._last_progress = time.monotonic()
        self._trace_insert(collection, rows)

    @property
    def congested(self) -> bool:
        """Whether inserts must wait because some peer takes rows too slowly."""
        return self.transport.congested or any(
            peer not in self.transport.outbound or self.transport.outbound[peer].worth_waiting_for()
            for peer in self._delivery.behind()
        )

    def congestion_changed(self) -> None:
        """Continue with inserts that had to wait, if no peer is too slow any more."""
        self.clients.congestion_changed()

    def why_not_ready(self) -> str:
        """Return why this node should get no requests now, or ""."""
        if self.founding is not None and not self.founding.begun:
            return self.founding.waits_for()
        if self.core.checksums.is_outvoted:
            return "this replica holds other rows than a majority; see `bloomish status`"
        return self.core.logs.why_not_ready(self.now())

    def table_sizes(self) -> dict[str, int]:
        """Return the number of rows in each table."""
        count = self.evaluator.count
        return {c.name: count(c.name) for c in self.program.collections if c.kind == "table"}

    def status(self) -> dict[str, Any]:
        """Return counters and queues, and whether the node has work to do."""
        import psutil  # takes long to import, and a node starts without it

        context = self.transport.context
        credentials, service = context.credentials, self.program.service
        peers = [one for one in self.transport.outbound.items() if one[0] not in context.departed]
        if self._trace is not None:
            self.counters.trace_records_lost = self._trace.lost
        return {
            "address": self.address,
            "program": self.program.name,
            "evaluator": self.evaluator.name,
            "incarnation": self._incarnation,
            "tick": self.tick_number,
            "counters": self.counters.as_dict(),
            "queues": {peer: [len(out.queue), out.queued_bytes] for peer, out in peers},
            "unreachable": [peer for peer, out in peers if out.unreachable],
            "outstanding": {peer: out.outstanding for peer, out in peers},
            "received": self.transport.received(),
            "unacknowledged": list(self._delivery.unacknowledged()),
            "pending": self._tick_wanted or self.clients.unanswered_inserts > 0,
            "idle_seconds": time.monotonic() - self._last_progress,
            "rejected_rows": len(self.rejected_rows.rows),
            "clients": self.clients.connections,
            "why_not_ready": self.why_not_ready(),
            "logs": [asdict(log) for log in self.core.logs.states()],
            "undecided_seconds": self.core.logs.waited(self.now()),
            "suspended": sorted(self.core.suspended.views),
            "checksums": self.core.checksums.sums,
            "checksum_seconds": self.checksum_seconds,
            "differences": self.core.checksums.differences,
            "outvoted": self.core.checksums.is_outvoted,
            "repairs": self._repair_files.status(),
            "certificate_days": credentials.days_left() if credentials else None,
            "service": service_status(self.evaluator, self.running_tasks) if service else None,
            "identity": context.origin.name,
            **({"adopted": True} if context.adopted else {}),
            "clock": clock_status(self.program, self.evaluator, time.time()),
            "memory_bytes": psutil.Process().memory_info().rss,
            "store_bytes": self._store.size if self._store is not None else 0,
            "disk_free_bytes": self._store.disk_free if self._store is not None else None,
        }

    # -- the trace

    def _frame_id(self, peer: str, number: int) -> str:
        return frame_id(self.address, self._incarnation, peer, number)

    def _trace_frame(self, sender: str, incarnation: int, number: int, body: bytes) -> None:
        try:
            rows = rows_in_frame(body)
        except Malformed:
            rows = {}  # the frame was refused and counted; the diagram still shows its arrow
        frame = frame_id(sender, incarnation, self.address, number)
        self._trace_receives.append(tracing.Receive(frame, sender, rows))

    def _trace_insert(self, collection: str, rows: Sequence[Row]) -> None:
        if self._trace is not None:
            self._trace_inserts.setdefault(collection, []).extend(rows)

    def _trace_tick(self, tick: Tick, now: float) -> None:
        assert self._trace is not None
        added, removed = self._table_changes.since_last_tick(self.evaluator)
        for name in self._table_changes.too_large:
            self._trace_event("unrecorded", name)
        self._trace.write(
            tracing.TickRecord(
                self.address,
                tick.number,
                now,
                self._trace_inserts,
                self._trace_receives,
                self._trace_sends,
                tick.events,
                {**added, **tick.added},
                {**removed, **tick.removed},
                self._table_changes.taken(self.evaluator),
            )
        )
        self._trace_inserts = {}
        self._trace_receives = []
        self._trace_sends = []

    def _trace_event(self, what: str, text: str = "", ids: Sequence[str] = ()) -> None:
        if self._trace is not None:
            self._trace.write(
                tracing.EventRecord(what, self.address, time.time(), text, ids, self.tick_number)
            )


def _may_show_changes(request: tuple[Any, ...]) -> bool:
    """Return whether the answer to a request may show changes that are not committed yet.

    That of a repeated question may, because a view may have it already.  Ranges commit by
    themselves when they must.
    """
    match request:
        case (_, _, "insert" | "confirm" | "range" | "range_changes", _):
            return False
        case (_, _, "ask", (_, _, False)):
            return False
    return True


def frame_id(sender: str, incarnation: int, receiver: str, number: int) -> str:
    """Return the id of a frame in a trace."""
    return f"{sender}.{incarnation}>{receiver}#{number}"
