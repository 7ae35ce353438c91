"""Repeats the messages that peers may have lost: standing sends, and those of durable channels."""

import asyncio
from collections import Counter

from bloomish.runtime.network.connection_context import NodeTransport
from bloomish.runtime.node.status.trace_recorder import NodeTraceRecorder
from bloomish.runtime.node.step.commit_schedule import CommitSchedule
from bloomish.runtime.node.step.core import Core
from bloomish.runtime.node.step.durable_delivery import Frames
from bloomish.runtime.node.step.frame_sender import FrameSender
from bloomish.runtime.node.step.timers import ResendTimer, StandingTimer

RESEND_ROUND_TRIPS = 4
"""The first repetition waits for this many round trips, or for at least half as long."""
LONGEST_FIRST_RESEND = 1.0
"""The first repetition waits no longer than this, because a briefly paused peer looks like a slow
network."""
BUSY = 1.0
"""A receiver that makes progress gets no repetitions until it is silent for this many seconds.

Repetitions would only add to its work.  If a connection breaks, all messages are repeated at once.
"""
STANDING_BYTES_PER_SECOND = 1_000_000
"""Limits the repetitions of standing sends to one peer.  Each acknowledged row restarts the waits
of the others, so a large outbox would otherwise be repeated as a whole, twenty times a second."""
LONGEST_PAUSE = 0.8
"""The longest pause for that limit, as a share of the longest wait.  So the pause has ended when
the rows are due again."""
SMALL_REPETITION = 20_000
"""A repetition of at most this many bytes does not count for that limit."""
READ_AGAIN = 0.05
"""Seconds after which a node reads from its outbox again, if the last read has left room."""


class Retransmitter:
    """The two timers with which one node repeats its rows."""

    def __init__(
        self,
        core: Core,
        transport: NodeTransport,
        sender: FrameSender,
        recorder: NodeTraceRecorder | None,
        has_standing_sends: bool,
        commits: CommitSchedule,
    ) -> None:
        self._commits = commits
        self._core = core
        self._transport = transport
        self._sender = sender
        self._recorder = recorder
        waits = self.initial_delay, transport.context.limits.resend_last
        self._durable = ResendTimer(self._find_unacknowledged, self._repeat_unacknowledged, *waits)
        self._oldest: dict[str, int] = {}
        """For each receiver: the oldest unacknowledged message when the timer last fired."""
        self._busy_until: dict[str, float] = {}
        self._stuck: dict[str, int] = {}
        """The entries of `_oldest` that are due to be repeated."""
        self._standing = StandingTimer(self._send_standing, *waits) if has_standing_sends else None
        self._paused_until: dict[str, float] = {}
        """For each peer that got a large repetition: when it may get the next one."""
        self._reading_back: asyncio.TimerHandle | None = None

    def send_loaded_messages(self) -> None:
        """Send the unacknowledged messages that were loaded from the disk."""
        if self._core.delivery.unacknowledged():
            self._sender.send(self._core.delivery.due())
            self._durable.on_send()

    def on_send(self, may_stand: bool = True) -> None:
        """Check soon for rows to repeat, because a tick has sent rows."""
        if self._core.delivery.sends:
            self._durable.on_send()
        if self._standing is not None and may_stand:
            self._standing.on_send()

    def send_spilled_soon(self, delay: float = 0.0) -> None:
        """Read spilled messages back and send them, if acknowledgements have made room."""
        if self._reading_back is None and self._core.delivery.wanted_from_disk():
            self._reading_back = asyncio.get_running_loop().call_later(delay, self._send_spilled)

    def _send_spilled(self) -> None:
        self._reading_back = None
        if self._commits.commit_and_read(self._core.read_back_spilled):
            self._sender.send(self._core.delivery.due())
            if self._core.delivery.unfinished:  # the messages for a node that has left are removed
                self._commits.commit_soon()
            self.send_spilled_soon(READ_AGAIN)

    def resend_to(self, peer: str) -> None:
        """Repeat at once, because the last connection to a peer has broken."""
        self._core.delivery.repeat([peer])
        self._sender.send(self._core.delivery.due())
        if self._standing is not None:
            self._paused_until.pop(peer, None)
            self._standing.resend_now()

    def on_peer_busy(self, peer: str) -> None:
        """Repeat nothing to a peer for a while, because it is in a long step."""
        self._busy_until[peer] = asyncio.get_running_loop().time() + BUSY

    def stop(self) -> None:
        """Stop the timers."""
        if self._standing is not None:
            self._standing.stop()
        self._durable.stop()

    def initial_delay(self) -> float:
        """Return the first wait of both timers.

        It allows for the round trip that an answer needs.
        """
        long = min(RESEND_ROUND_TRIPS * self._transport.round_trip, LONGEST_FIRST_RESEND)
        return max(self._transport.context.limits.resend_first, long)

    def _send_standing(self, now: float, at_once: bool) -> float | None:
        """Repeat the standing sends that are due.  Return when the next ones are.

        The store was committed before they were first sent.
        """
        evaluator = self._core.evaluator
        context = self._transport.context
        waits = self.initial_delay(), context.limits.resend_last
        rows, _ = evaluator.resend_stood(now, *waits, at_once)
        if rows and (frames := self._within_rate_limit(evaluator.frames())):
            context.counters.rows_resent += rows
            if self._core.delivery.settings.lossy:
                frames = self._send_lossy_rows(frames)
            self._sender.send(frames, resend=True)
            if self._recorder is not None:
                self._recorder.record_resends()
        return evaluator.next_resend()

    def _send_lossy_rows(self, frames: Frames) -> Frames:
        """Send the repeated rows of lossy channels as new messages.  Return the other rows.

        The sender leaves out repetitions for a peer with a queue.  That must happen before they
        get numbers, because later messages would wait for these.
        """
        delivery = self._core.delivery
        queued = {peer for peer, outbound in self._transport.outbound.items() if outbound.queue}
        plain = delivery.keep(frame for frame in frames if frame[0] not in queued)
        if delivery.must_sync and not self._commits.commit_for_clients():  # it reserves numbers
            return []
        self._sender.send(delivery.due())
        return plain

    def _within_rate_limit(self, frames: Frames) -> Frames:
        """Return the repeated frames that may go now, and begin the pauses that follow them."""
        now = asyncio.get_running_loop().time()
        sizes = Counter[str]()
        for peer, frame in frames:
            sizes[peer] += len(frame)
        large = {peer for peer, size in sizes.items() if size > SMALL_REPETITION}
        paused = {peer for peer in large if now < self._paused_until.get(peer, now)}
        longest = LONGEST_PAUSE * self._transport.context.limits.resend_last
        for peer in large - paused:
            self._paused_until[peer] = now + min(sizes[peer] / STANDING_BYTES_PER_SECOND, longest)
        return [(peer, frame) for peer, frame in frames if peer not in paused]

    def _find_unacknowledged(self) -> int | None:
        """Find the durable messages that are due again.  This is the `look` of `ResendTimer`."""
        before, self._oldest = self._oldest, self._core.delivery.unacknowledged()
        now = asyncio.get_running_loop().time()
        self._stuck = {}
        for receiver, number in self._oldest.items():
            if before.get(receiver, number) != number:
                self._busy_until[receiver] = now + BUSY
            elif receiver in before and self._busy_until.get(receiver, now) <= now:
                self._stuck[receiver] = number
        if not self._oldest:
            return None
        return hash(frozenset(self._stuck.items())) if self._stuck else 0

    def _repeat_unacknowledged(self) -> None:
        self._core.delivery.repeat(self._stuck)
        self._sender.send(self._core.delivery.due(), resend=True)
        self.send_spilled_soon()
        # A slow receiver may be down by now, and then clients need no longer wait for it.
        self._transport.context.clients.congestion_changed()
