"""Hands a node's frames to its peers' queues, once the changes they depend on are on disk."""

from collections import deque
from collections.abc import Callable
from functools import partial

from bloomish.ir.errors import pluralize
from bloomish.runtime.evaluate.evaluator import FRAME_MAXIMUM
from bloomish.runtime.network.connection_context import NodeTransport
from bloomish.runtime.network.framing import (
    START_OF_COMPARISON,
    START_OF_DURABLE,
    count_rows,
    without_channels,
)
from bloomish.runtime.node.group.frame_batching import FrameBatcher
from bloomish.runtime.node.status.trace_recorder import NodeTraceRecorder
from bloomish.runtime.node.status.traffic_counters import TrafficCounters
from bloomish.runtime.node.step.commit_pipeline import CommitPipeline
from bloomish.runtime.node.step.durable_delivery import Frames
from bloomish.runtime.node.step.superseded_frames import MOST_WAITING, is_superseded


class FrameSender:
    """Sends the frames of one node.  `to_self` takes the frames that the node sends to itself."""

    def __init__(
        self,
        transport: NodeTransport,
        commits: CommitPipeline,
        traffic: TrafficCounters,
        recorder: NodeTraceRecorder | None,
        to_self: Callable[[bytes], None],
    ) -> None:
        self.leave = commits.answer_after_commit
        """Lets an answer to clients wait in the same queue as the frames."""
        self.bundles: FrameBatcher | None = None
        """Holds some frames back, at the primary of a group."""
        self.on_undeliverable: Callable[[bytes, str], None] = lambda body, why: None
        """Gets each frame that cannot be sent, and the reason."""
        self.on_lost_frame: Callable[[str, bytes], None] = lambda peer, body: None
        """Gets each frame that cannot be sent, after its receiver.  It also gets repetitions."""
        self.superseded = frozenset[str]()
        """The channels whose rows do not queue up for a peer that cannot be reached."""
        self._transport = transport
        self._commits = commits
        self._traffic = traffic
        self._recorder = recorder
        self._to_self = to_self
        self._withheld: dict[str, deque[frozenset[str]]] = {}
        """For each peer: the channels of each call of `withhold` that has not ended."""

    def send(self, frames: Frames, resend: bool = False) -> None:
        """Send frames now, or after the sync that is under way."""
        if not self._commits.is_holding:
            self._send_now(frames, resend)
            return
        own: Frames = []
        if not self._commits.holds_frames_to_self:
            address = self._transport.context.address
            own = [frame for frame in frames if frame[0] == address]
            frames = [frame for frame in frames if frame[0] != address]
        if frames:
            self._commits.send_after_commit(partial(self._send_now, frames, resend))
        if own:
            self._send_now(own, resend)

    def withhold(self, peer: str, wires: frozenset[str]) -> None:
        """Leave some channels out of a peer's frames, until `send_anew` has its turn."""
        self._withheld.setdefault(peer, deque()).append(wires)

    def send_anew(self, peer: str, frames: Frames) -> None:
        """Send a peer's frames after all that wait for a commit, and end one call of `withhold`."""
        self._commits.send_after_commit(partial(self._send_anew_now, peer, frames))

    def _send_anew_now(self, peer: str, frames: Frames) -> None:
        self._withheld[peer].popleft()
        if not self._withheld[peer]:
            del self._withheld[peer]
        self._send_now(frames, resend=True, is_only_copy=True)
        if frames and self._recorder is not None:
            self._recorder.record_resends()

    def _send_now(self, frames: Frames, resend: bool, is_only_copy: bool = False) -> None:
        transport = self._transport
        context = self._transport.context
        counters = context.counters
        if self._traffic.counts_rows:
            self._traffic.count_sent_rows(frames)
        is_repetition = resend and not is_only_copy
        for peer, body in frames:
            if peer in self._withheld:
                body = without_channels(frozenset().union(*self._withheld[peer]), body)  # noqa: PLW2901
            if peer == context.address:
                self._send_to_self(body)
                continue
            outbound = transport.outbound.get(peer)
            if outbound is None or len(body) > FRAME_MAXIMUM:
                if not self._check_frame_deliverable(peer, body, is_repetition):
                    continue
                outbound = transport.outbound_to(peer)
            if is_repetition and outbound.queue:
                # The same rows wait in the queue already, or behind what waits there.
                counters.resends_held_back += 1
                continue
            is_full = len(outbound.queue) >= MOST_WAITING and outbound.unreachable
            if is_full and is_superseded(body, self.superseded):
                counters.resends_held_back += 1
                continue
            counters.frames_out += 1
            counters.bytes_out += len(body)
            if self.bundles is None:
                outbound.send(body)
            else:
                self.bundles.send(peer, body)
            if self._recorder is not None and not body.startswith(START_OF_COMPARISON):
                self._recorder.record_sent_frame(peer, outbound.last_number, body, resend)

    def _check_frame_deliverable(self, peer: str, body: bytes, resend: bool) -> bool:
        """Return whether a frame can be sent.  If not, count its rows as lost, and log them.

        Rows that are sent again are counted only once.
        """
        context = self._transport.context
        if not context.directory.knows(peer):
            why = f"this cluster has no node {peer!r}"
        elif len(body) > FRAME_MAXIMUM:
            why = f"a row for {peer} is too big: its frame has {len(body):,} bytes"
        else:
            return True
        self.on_lost_frame(peer, body)
        if not resend:
            rows = count_rows(body)
            context.counters.rows_lost += rows
            context.warn("undeliverable", f"{pluralize(rows, 'row')} lost: {why}")
            self.on_undeliverable(body, why)
        return False

    def _send_to_self(self, body: bytes) -> None:
        """Pass on rows that the node sends to itself.

        They cannot get lost.  But rules may have ignored them, so standing sends are repeated, too.
        So are durable messages: after a start, their numbers jump, and a FIFO message behind that
        gap is taken only when it is repeated.
        """
        if self._recorder is not None and not body.startswith(START_OF_DURABLE):
            self._recorder.record_self_send(body)
        self._to_self(body)
