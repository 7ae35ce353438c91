"""One running node: takes rows in, takes ticks, commits them, and sends the results.

A tick takes all rows that have arrived when it starts.  Small batches make a node quick
to answer; big batches make it fast under load.  So a tick waits only for the end of the
event loop's turn, and takes everything that has arrived by then.  Rows of peers do not even
wait for that if the node has few peers and no disk.  A tick may want another one without
any new rows; such ticks follow each other directly and share one commit.  Nothing is
polled: a node without work sleeps.

The way of a row from the network: `rows_arrived` checks it and keeps it for the next
tick.  `batch_arrived` starts the tick.  `_take_tick` runs the rules, commits what has
changed, and only then sends rows to peers and answers to clients.
"""

from __future__ import annotations

import asyncio
import time
import traceback
from collections.abc import Callable, Sequence
from dataclasses import asdict
from operator import itemgetter
from secrets import token_hex
from typing import Any

from bloomish import ir
from bloomish.checks.ephemeral import command_steps, has_standing_sends, works_in_steps
from bloomish.checks.regained import regained_tables
from bloomish.ir.errors import counted
from bloomish.ir.text import row_text
from bloomish.lattices.values import Values
from bloomish.runtime.evaluator import (
    FRAME_MAXIMUM,
    Evaluator,
    Refusal,
    Row,
    Series,
    Tick,
    TickFailed,
)
from bloomish.runtime.network.context import ClientConnection, NodeTransport
from bloomish.runtime.network.framing import (
    START_OF_DURABLE,
    START_OF_ROWS,
    Malformed,
    channels_in_frame,
    count_rows,
    rows_in_frame,
    unpack,
)
from bloomish.runtime.node.clients import ClientRequests
from bloomish.runtime.node.durable_delivery import DurableDelivery
from bloomish.runtime.node.founding import Founding
from bloomish.runtime.node.logs import log_states, why_not_ready
from bloomish.runtime.node.membership import SWITCH, demanded_version, membership_inputs
from bloomish.runtime.node.rejected_rows import (
    RejectedRow,
    RejectedRows,
    UnrecoverableTick,
    recover,
    skip_inputs,
)
from bloomish.runtime.node.timers import Periodic, Resend
from bloomish.runtime.reference.series import SERIES_TICKS, alone, followed
from bloomish.runtime.store.changes import pack_changes
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.store import Store
from bloomish.runtime.trace import trace as tracing
from bloomish.runtime.trace.tables import TableChanges

SERIES_SECONDS = 0.002
"""After this time no further tick joins a series, so that new arrivals get their turn."""
WHOLE_SERIES_SECONDS = 0.1
"""The same for nodes with durable channels, whose commits should hold the whole effect of a row."""
RESEND_ROUND_TRIPS = 4
"""The first repetition waits for this many round trips, or half of it: see `Resend`."""
LONGEST_FIRST_RESEND = 1.0
"""It waits no longer than this.  A peer that was paused for a moment looks like a slow network."""
FEW_NODES = 5
"""Up to this size of a cluster, rows of several peers seldom arrive in one turn of the loop."""
COMMIT_DELAY = 0.01
"""Maximum delay, in seconds, before committing changes whose results nobody has seen."""

SIGNS_OF_LIFE = ("FailureDetector.heartbeat", "MultiPaxos.progress")
"""How the channels end on which nodes send all the time, whether anything happens or not."""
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
        self.founding = founding
        self.rejected_rows = RejectedRows()
        self.tick_number = 0
        self.stopped: str | None = None
        """Why the node has stopped: "" if it was told to, None while it runs."""
        self.log = context.log
        self.warn = context.warn
        self._log_rows = context.log_rows
        self._switches = membership_inputs(program, SWITCH)
        outputs = {c.name for c in program.collections if c.kind == "output" and trace is None}
        self.clients = ClientRequests(program, self, outputs.difference(self._switches))
        self._incarnation = context.incarnation
        self._store = store
        self._on_stop = on_stop
        self.next_version = ""
        """The node has stopped because its log demands this version of the program."""
        self._skip_inputs = skip_inputs(program)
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
        # Durable channels.
        self._delivery = DurableDelivery(
            program, self.address, context.directory.nodes, token_hex(4)
        )
        self._regained = regained_tables(program)
        """Durable tables that a crash may cut short."""
        self._must_commit = False
        """Whether the node could forget something that others must not hear of before."""
        scopes = tuple(guard.scope for guard in program.guards if guard.regained)
        self._votes = {
            c.name
            for c in program.collections
            if c.durable and c.name.startswith(scopes) and c.name not in self._regained
        }
        """Durable tables of logs that a crash must not cut short."""
        self._has_voted = False
        """Whether one of them has changed.  Then the disk works while the others vote."""
        in_steps = store is not None and works_in_steps(program)
        self._commits_series = self._delivery.sends or in_steps
        """Whether all effects of a row are committed together, although they take several ticks."""
        self._command_steps = command_steps(program) if trace is None else []
        self._frames: list[tuple[str, bytes]] = []
        """Frames of the current series, if they wait for its end."""
        self._log_channels = {
            c.wire for c in program.collections if c.kind == "channel" and c.name.startswith(scopes)
        }
        self._signs_of_life = {
            c.wire for c in program.collections if c.wire.endswith(SIGNS_OF_LIFE)
        }
        """Channels of failure detectors and logs on which nodes send all the time."""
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
        # The trace has a record for every tick, so traced ticks do not form series.
        self._trace = trace
        self._series_ticks = SERIES_TICKS if trace is None else 1
        self._frames_to_self = 0
        self._table_changes = TableChanges(program)
        self._trace_inserts: dict[str, list[Row]] = {}
        self._trace_receives: list[tracing.Receive] = []
        self._trace_sends: list[tracing.Send] = []

    # -- life

    def begin(self) -> None:
        """Load the durable tables and take the first tick, which inserts the program's facts."""
        self._begun = True
        if self._store is not None:
            rows = self._store.rows()
            if rows is not None:
                self.evaluator.load(self._delivery.load(rows))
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

    async def close(self, patience: float = 1.0) -> None:
        """Stop, wait up to `patience` seconds until queued rows are sent, and close everything."""
        self.stop()
        await self.transport.close(patience)
        self._commit_or_stop()
        store, self._store = self._store, None
        if store is not None:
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
        self._delivery.receive(sender, unpack(body))
        if self._delivery.waiting:
            self._has_new_rows = True
        if self._delivery.unfinished:
            self._commit_soon()
        self._send(self._delivery.due())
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
        if self._ticks_at_once and not self._tick_wanted:
            self._tick_wanted = True
            self._tick()
        else:
            self.wake()

    def wake(self) -> None:
        """Take a tick at the end of the event loop's turn, so that other arrivals share it."""
        if not self._tick_wanted:
            self._tick_wanted = True
            asyncio.get_running_loop().call_soon(self._tick)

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
        delivery = self._delivery
        if delivery.waiting:
            for sender, frame in delivery.take():
                self._report_refused(sender, self.evaluator.receive(frame).refused)
        now = time.time()
        rejected: Sequence[RejectedRow] = ()
        try:
            done = self._series(now)
        except TickFailed as failure:
            done, rejected = self._recover(failure, now)
            self._keep(done)
        unfinished = delivery.unfinished
        if self._store is not None or unfinished:
            told = done.rows_out or rejected or self.clients.concerned_by(done)
            must = self._must_commit or unfinished
            if self._trace is not None or self._has_voted or (told and must):
                self._commit()
            elif unfinished or (self._store and self._store.uncommitted):
                self._commit_soon()
        # What the node could forget is committed now, so rows, outputs and answers may leave it.
        self.tick_number = done.number
        counters = self.counters
        counters.ticks += done.count
        counters.rows_in += done.rows_in
        frames: Sequence[tuple[str, bytes]] = ()
        if done.rows_out:
            if self._commits_series:
                later = delivery.due()
                self._repeat.sent_something()
            else:
                later = self.evaluator.frames()
            frames = self._send_rows(done.rows_out, later)
        if self._invariants:
            for tick in done.shown:
                self._report_violations(tick)
        if self._trace is not None:
            self._trace_tick(done.shown[0] if done.shown else Tick(done.number), now)
        if self.clients.busy:
            self.clients.after_ticks(done.shown, rejected)
        if self._switches and done.shown:
            self._follow_log(done.shown)
        if done.again or delivery.waiting:
            self.wake()
        if done.again or done.shown or done.packed or rejected or self._says_news(frames):
            self._last_progress = time.monotonic()

    def _send_rows(self, count: int, frames: list[tuple[str, bytes]]) -> list[tuple[str, bytes]]:
        """Send the frames that have waited, and these later ones.  Return all of them."""
        if self._frames:
            frames, self._frames = sorted(self._frames + frames, key=itemgetter(0)), []
        self.counters.rows_out += count
        self._send(frames)
        if self._resend is not None:
            self._resend.sent_something()
        return frames

    def _says_news(self, frames: Sequence[tuple[str, bytes]]) -> bool:
        """Return whether the node sends more than signs of life.

        A busy node looks only now and then, because that takes time.
        """
        if not frames or not self._signs_of_life:
            return bool(frames)
        return time.monotonic() - self._last_progress > LOOK_AGAIN and not all(
            body.startswith(START_OF_ROWS)
            and self._signs_of_life.issuperset(channels_in_frame(body))
            for _, body in frames
        )

    def _series(self, now: float) -> Series:
        """Take a tick and the ticks that it wants, and pass their changes to the store.

        If the rows of the first tick need no commit, they leave before that of later ticks.  Then
        peers work on them while the disk does.
        """
        if self._commits_series:
            return self._whole_series(now)
        store = self._store
        if store is None:
            return self.evaluator.series(now, self._series_ticks, SERIES_SECONDS)
        first = self.evaluator.series(now, 1, SERIES_SECONDS)
        self._write(first)
        if not first.again or self._series_ticks == 1:
            return first
        if first.rows_out and not self._must_commit:
            self._frames = self.evaluator.frames()
        try:
            more = self.evaluator.series(now, self._series_ticks - 1, SERIES_SECONDS)
        except TickFailed:
            return first  # the next series starts with this tick and reports the failure
        self._write(more)
        if self._frames and self._must_commit:
            self._send_rows(first.rows_out, [])
            first.rows_out = 0
        return followed(first, more)

    def _whole_series(self, now: float) -> Series:
        """Take ticks until nothing changes, so that one commit has all effects of a row.

        Otherwise a crash could leave half of its effects, and the row would not come again.
        """
        limit, end = self._series_ticks, time.monotonic() + WHOLE_SERIES_SECONDS
        done = self.evaluator.series(now, 1, WHOLE_SERIES_SECONDS)
        self._keep(done)
        while done.again and done.count < 2 * limit:
            ticks, seconds = limit - done.count, end - time.monotonic()
            if ticks <= 0 or seconds <= 0:
                if not any(map(self.evaluator.contents, self._command_steps)):
                    break
                ticks = 1  # only finish the current command
            try:
                more = self.evaluator.series(now, ticks, seconds)
            except TickFailed:
                break  # as above
            self._keep(more)
            done = followed(done, more)
        return done

    def _keep(self, done: Series) -> None:
        """Pass changes to the store, and keep the rows to be sent until they are committed.

        Equal rows of two ticks are two messages, so each tick needs frames of its own.
        """
        self._write(done)
        if not (self._commits_series and done.rows_out):
            return
        self._frames += self._delivery.keep(self.evaluator.frames())
        if not (self._must_commit or self._delivery.unfinished) and all(
            self._log_channels.issuperset(channels_in_frame(body)) for _, body in self._frames
        ):
            # A log asks the others for their votes before it writes its own.
            frames, self._frames = self._frames, []
            self._send(frames)

    def _write(self, done: Series) -> None:
        """Pass the changes of durable tables to the store."""
        if self._store is not None:
            self._store.apply(done.packed)
            if not self._regained.issuperset(done.packed):
                self._must_commit = True
                self._has_voted |= not self._votes.isdisjoint(done.packed)

    def _recover(self, failure: TickFailed, now: float) -> tuple[Series, Sequence[RejectedRow]]:
        """Take the failed tick without the rows that make it fail."""
        recovery = recover(
            self.evaluator,
            self.rejected_rows,
            failure,
            now,
            self.tick_number + 1,
            self._skip_inputs,
        )
        rejected, failures = recovery.rejected, recovery.failures
        self.counters.ticks_failed += len(failures)
        if (skipped := recovery.skipped) is not None:
            self.counters.ticks_failed += 1
            self.warn(
                f"skipped {skipped.rule}",
                f"skipped a command of a log: {self._explained(skipped)}",
            )
            self._trace_event("skipped", str(skipped))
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
        return alone(recovery.tick), rejected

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

    def _commit(self) -> None:
        """Commit the pending changes, because results that depend on them are about to be sent."""
        store, delivery = self._store, self._delivery
        changes = delivery.changes() if delivery.unfinished else {}
        if store is not None:
            if changes:
                store.apply(pack_changes(changes))
            if store.uncommitted:
                store.commit()
                self.counters.commits += 1
            self._must_commit = self._has_voted = False
        if delivery.unfinished and self.stopped is None:
            self._send(delivery.acknowledgements())

    def _commit_soon(self) -> None:
        """Let the pending changes share the next commit, because nobody has seen their results."""
        if not self._commit_scheduled:
            self._commit_scheduled = True
            self._commits_when_scheduled = self.counters.commits
            asyncio.get_running_loop().call_later(COMMIT_DELAY, self._commit_due)

    def _commit_due(self) -> None:
        self._commit_scheduled = False
        if self.counters.commits != self._commits_when_scheduled:
            # An urgent commit has taken the old changes along.  The next one may take the others.
            self._commit_soon()
        else:
            self._commit_or_stop()

    def _commit_or_stop(self) -> None:
        if self.stopped:
            # The node has failed, maybe in the middle of a tick.  What it has not committed
            # was not acknowledged, and half of a tick must not reach the disk.
            return
        try:
            self._commit()
        except StoreError as fault:
            self.stop(f"cannot commit: {fault}")

    # -- sending to peers

    def _send(self, frames: Sequence[tuple[str, bytes]], resend: bool = False) -> None:
        counters = self.counters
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
        return why_not_ready(log_states(self.program, self.evaluator))

    def status(self) -> dict[str, Any]:
        """Return counters and queues, and whether the node has work to do."""
        import psutil  # takes long to import, and a node starts without it

        peers = self.transport.outbound.items()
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
            "logs": [asdict(log) for log in log_states(self.program, self.evaluator)],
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

    That of a repeated question may, because a view may have it already.
    """
    match request:
        case (_, _, "insert" | "confirm", _) | (_, _, "ask", (_, _, False)):
            return False
    return True


def frame_id(sender: str, incarnation: int, receiver: str, number: int) -> str:
    """Return the id of a frame in a trace."""
    return f"{sender}.{incarnation}>{receiver}#{number}"
