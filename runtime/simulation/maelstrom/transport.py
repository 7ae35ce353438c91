"""Carries the rows of a node to its peers in messages of Maelstrom.

A frame of rows travels as `{"type": "vote", "frame": ...}`.  Its type lists the channels, so that
Maelstrom's diagrams can be read.

Every message carries the clock of its sender.  It also returns the clock that its receiver last
sent, plus the time since then.  So answers measure the round trip, without messages of their own.
"""

import asyncio
from base64 import b64decode, b64encode
from collections.abc import Callable, Mapping, Sized
from typing import Any

from bloomish.runtime.network.connection_context import ConnectionContext
from bloomish.runtime.network.framing import rows_in_frame

Send = Callable[[str, dict[str, Any]], None]
"""Sends a body to a node or client."""

UNKNOWN_ROUND_TRIP = 0.5
"""Round trip in seconds that is assumed until a peer has answered."""


class MaelstromPeer:
    """What a node sends to one peer, and how long the peer takes to answer."""

    queue: Sized = ()
    """Always empty, because Maelstrom takes every message at once."""
    queued_bytes = 0
    outstanding = 0
    kept = frozenset[str]()

    def __init__(self, context: ConnectionContext, peer: str, send: Send) -> None:
        self._context = context
        self._peer = peer
        self._send = send
        self.last_number = 0
        self.received = 0
        """Number of frames that have arrived from the peer."""
        self.round_trip: float | None = None
        self._heard: tuple[float, float] | None = None
        """The peer's clock in its last message, and this node's clock when that message arrived."""
        self._unanswered_since: float | None = None
        """The time at which the oldest unanswered frame was sent."""

    @property
    def unreachable(self) -> bool:
        """Whether the peer has not answered for long."""
        since = self._unanswered_since
        timeout = self._context.limits.stall + 2 * (self.round_trip or UNKNOWN_ROUND_TRIP)
        return since is not None and _clock() - since > timeout

    def is_responsive(self) -> bool:
        """Return whether the peer seems to work."""
        return not self.unreachable

    def rewrite_queue(self, rewrite: Callable[[bytes], bytes]) -> None:
        """Do nothing, because no frame waits."""

    def send(self, body: bytes) -> None:
        """Send a frame."""
        now = _clock()
        self.last_number += 1
        if self._unanswered_since is None:
            self._unanswered_since = now
        message: dict[str, Any] = {
            "type": ", ".join(rows_in_frame(body)) or "acknowledgement",
            "frame": b64encode(body).decode(),
            "clock": now,
        }
        if self._heard is not None:
            clock, arrived = self._heard
            message["echo"] = clock + now - arrived
        self._send(self._peer, message)

    def on_message(self, message: Mapping[str, Any]) -> None:
        """Pass on a frame of the peer, and measure the round trip."""
        now = _clock()
        self.received += 1
        was_unreachable = self.unreachable
        self._unanswered_since = None
        self._heard = (message["clock"], now)
        if "echo" in message:
            self.round_trip = now - message["echo"]
        loop = self._context.loop
        loop.on_rows_arrived(self._peer, 1, self.received, b64decode(message["frame"]))
        if was_unreachable:
            loop.resend_to(self._peer)


class MaelstromTransport:
    """All peers of a node."""

    congested = False

    def __init__(self, context: ConnectionContext, send: Send) -> None:
        self.context = context
        self.outbound: dict[str, MaelstromPeer] = {}
        self._send = send

    @property
    def round_trip(self) -> float:
        """How many seconds the slowest peer takes to answer."""
        known = [peer.round_trip for peer in self.outbound.values() if peer.round_trip is not None]
        return max(known, default=UNKNOWN_ROUND_TRIP)

    def outbound_to(self, peer: str) -> MaelstromPeer:
        """Return a peer.  Create it on first use."""
        if peer not in self.outbound:
            self.outbound[peer] = MaelstromPeer(self.context, peer, self._send)
        return self.outbound[peer]

    def disconnect_senders(self) -> None:
        """Do nothing.  Maelstrom has no handshakes, so peers repeat all their standing sends."""

    def peer_positions(self) -> dict[str, list[int]]:
        """Return the incarnation of each peer, and the number of its last frame."""
        return {name: [1, peer.received] for name, peer in self.outbound.items()}

    async def close(self, timeout: float) -> None:
        """Do nothing, because everything has been sent."""


def _clock() -> float:
    return asyncio.get_running_loop().time()
