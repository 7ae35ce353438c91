"""Sends frames of rows to one peer, over a connection that may break at any time.

Each direction between two nodes has its own connection.  The sender numbers its frames
and keeps them until the peer acknowledges them.  When a connection breaks, the sender
reconnects, and the peer's WELCOME says which frame arrived last; the sender continues
after it.  So no frame is lost or duplicated while both processes live.  Programs must
not rely on this, because a channel may lose and duplicate rows.

Memory is bounded.  If the queue is longer than `Limits.queue_limit`, clients' inserts
wait.  They wait only for a peer that works: if it shows no sign of life for `Limits.stall`
seconds, it counts as unreachable until it answers again.  If a peer cannot be reached, the
oldest frames over the limit are dropped.  Dropped rows are counted and logged.  A silent peer
may only be paused, so its queue has more room until it misses a handshake.  A peer in a long tick
is not silent: see `node/step/busy_signal.py`.

If the queue is longer than 64 MiB, inserts wait.  If the peer shows no sign of life for one second,
the connection ends, and the inserts go on.  The oldest frames over that limit are then dropped.
In a coordinated run, gossip and other lossy rows do not join a queue of 32 frames for a peer that
cannot be reached.
"""

import asyncio
import random
import ssl
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from bloomish.runtime.network.backoff import doubling
from bloomish.runtime.network.connection_context import NOT_PRIMARY, ConnectionContext, Welcome
from bloomish.runtime.network.framing import (
    FramedConnection,
    MalformedMessage,
    MessageKind,
    count_rows,
    hello_message,
    pack,
    unpack_message,
)
from bloomish.runtime.network.native_tls import load_tls_contexts
from bloomish.runtime.network.node_directory import UnknownNode
from bloomish.runtime.network.reachability import connect_unless_peer_returns, set_send_timeout
from bloomish.runtime.network.tls import certificate_name_error

PING = pack([MessageKind.PING])
ROOM_WHILE_SILENT = 4
"""How many times longer the queue may be while a peer is silent, but perhaps only busy."""
ONE_MEMBER = 2.0
"""Seconds that a member of a group may take to answer, before the next one is tried."""
ELECTION = 10.0
"""A group may be without a primary for this many seconds, before that is worth a warning."""


def _why_no_primary(faults: Mapping[str, str]) -> str:
    """Return why a group cannot be reached, given the fault of each member."""
    others = [f"{member}: {why}" for member, why in faults.items() if NOT_PRIMARY not in why]
    if not others:
        return "its group has no primary yet"
    return "; ".join(["its group has no primary yet, or the primary is out of reach", *others])


class OutboundConnection(FramedConnection):
    """One connection to a peer.  `Outbound` opens a new one when it breaks."""

    def __init__(self, outbound: Outbound) -> None:
        super().__init__()
        self.outbound = outbound
        self.welcome: asyncio.Future[int] = asyncio.get_running_loop().create_future()
        """The number of the last frame that the peer has received: 0 if it has restarted."""
        self.incarnation: object = None
        self.absorbed = frozenset[str]()
        """The peer's incarnation, and the channels on which this node need not repeat its rows."""
        self.fetched: dict[str, str] | None = None
        """The field `fetches` of the peer's WELCOME."""
        self.heard = 0
        """Number of messages that have arrived."""
        self.writable = True
        self.was_busy = False
        """Whether the peer has said that it is busy, since the last keepalive."""
        self._handle_hello = b""

    def cancel(self) -> None:
        """Close the connection because nobody waits for its WELCOME any more."""
        if self.welcome.done():
            if not self.welcome.cancelled():
                self.welcome.exception()  # or asyncio logs that nobody retrieved it
        else:
            self.welcome.cancel()
        if self.open:
            self.abort()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Check the peer's certificate and send HELLO."""
        super().connection_made(transport)
        # Frames that the kernel does not take wait in the queue, whose size is known and bounded.
        self.transport.set_write_buffer_limits(high=1)
        set_send_timeout(self.transport.get_extra_info("socket"))
        context = self.outbound.context
        peer = self.outbound.peer
        process = self.outbound.process
        if context.credentials is not None:
            wrong = certificate_name_error(self.transport.get_extra_info("peercert"), process)
            if wrong:
                self._fail_connection(wrong)
                return
        cluster = context.directory.cluster
        more: dict[str, Any] = context.origin._asdict() | {"checksums": True}
        more["greeting"] = context.handshake_fields(peer)
        if context.directory.secret:
            more["secret"] = context.directory.secret
        if process != peer:
            more["hosted"] = True
        if context.primary is not None:
            more["member"] = context.primary.member
        self._handle_hello = hello_message(
            cluster, context.address, process, context.incarnation, **more
        )
        self.send(self._handle_hello)

    def frame_received(self, body: bytes) -> None:
        """Handle a message of the peer: WELCOME, ACK or REFUSED."""
        self.heard += 1
        context = self.outbound.context
        peer = self.outbound.peer
        try:
            message = unpack_message(body)
            kind = message[0]
            if kind == MessageKind.ACK and self.welcome.done() and len(message) > 2:
                self.was_busy = True
                # TCP would take the full buffer of the peer for a broken link.
                set_send_timeout(self.transport.get_extra_info("socket"), is_on=False)
                context.loop.on_peer_busy(peer)
            elif kind == MessageKind.ACK and self.welcome.done():
                self.outbound.on_ack(int(message[1]))
            elif kind == MessageKind.WELCOME and not self.welcome.done():
                self.allow_large_frames()
                self.check_welcome(self._handle_hello, body, message[1])
                if message[1]["node"] != peer:
                    raise MalformedMessage(f"this is {message[1]['node']!r}")
                if why := context.on_handshake(peer, message[1].get("greeting")):
                    self._fail_connection(why)
                else:
                    self.incarnation = message[1].get("incarnation")
                    self.absorbed = context.repeated.intersection(message[1].get("absorbs", ()))
                    self.outbound.kept = frozenset(message[1].get("keeps", ()))
                    if "fetches" in message[1]:
                        self.fetched = dict(message[1]["fetches"])
                    self.welcome.set_result(int(message[1]["position"]))
            elif kind == MessageKind.REFUSED:
                if len(message) > 3:
                    context.on_handshake(peer, message[3])
                self._fail_connection(f"it refuses the connection: {message[1]}")
            else:
                raise MalformedMessage(f"unexpected message of kind {kind}")
        except (MalformedMessage, LookupError, TypeError, ValueError) as fault:
            self.protocol_error(f"invalid message: {fault}")

    def protocol_error(self, reason: str) -> None:
        """Count what is wrong and close the connection."""
        self.outbound.context.counters.frames_refused += 1
        self._fail_connection(reason)

    def _fail_connection(self, reason: str) -> None:
        if not self.welcome.done():
            self.welcome.set_exception(ConnectionRefusedError(reason))
        else:
            self.outbound.context.warn("outbound", f"{self.outbound.peer}: {reason}")
        self.abort()

    def pause_writing(self) -> None:
        """Stop writing, because the peer reads too slowly."""
        self.writable = False

    def resume_writing(self) -> None:
        """Write again."""
        self.writable = True
        self.outbound.write_queue()

    def connection_lost(self, exc: Exception | None) -> None:
        """Report the loss to the queue, and to the attempt to connect if it still waits."""
        self.open = False
        if not self.welcome.done():
            self.welcome.set_exception(exc or ConnectionResetError("it closed the connection"))
        self.outbound.connection_lost(self)


class Outbound:
    """The queue of frames for one peer, and the current connection to it."""

    def __init__(self, context: ConnectionContext, peer: str) -> None:
        self.context = context
        self.peer = peer
        self.process = peer
        """Whom the connection leads to: the peer itself, or a member of its group."""
        self._is_group = peer in context.directory.groups
        self._has_warned = False
        """Whether the node's log says that the peer cannot be reached."""
        if self._is_group:
            known = context.primaries.get(peer)
            self.process = known.member if known else context.directory.process_names(peer)[0]
        self._is_resting = False
        """Whether the task that dials waits between two attempts."""
        self._incarnation: object = None
        """The peer's incarnation in its last WELCOME."""
        self._has_dropped = False
        """Whether frames were dropped since that WELCOME."""
        self._absorbs = False
        """Whether some standing rows are not repeated to the peer.  Only a handshake then shows
        that it has restarted, so this node connects even if it has nothing to send."""
        self.kept = frozenset[str]()
        """The field `keeps` of the peer's last WELCOME."""
        self.last_number = 0
        """Number of the newest frame."""
        self.queue: deque[bytes] = deque()
        self.queued_bytes = 0
        self.unacknowledged: deque[bytes] = deque()
        """Frames that were written and not acknowledged.  The kernel's buffers bound them."""
        self.unreachable = False
        self._silent = False
        """The peer is unreachable, but may only be busy."""
        self.congested = False
        """Whether the queue is over its limit while the peer still seems to work."""
        self._connection: OutboundConnection | None = None
        self._dialing: asyncio.Task[None] | None = None
        self._tries_native = True
        """Whether the next attempt uses the engine's TLS.  Each failed handshake flips it."""
        self._connected_at: float | None = None
        self._backoff = doubling(context.limits.backoff_first, context.limits.backoff_last)
        self._stall_timer: asyncio.TimerHandle | None = None
        self._last_progress = (0, 0, 0)
        self._keepalive_timer: asyncio.TimerHandle | None = None
        self._heard_before = 0
        """The connection's count of received messages (`heard`) at the last ping."""
        self._unanswered_pings = 0
        self.round_trip = 0.0
        """The duration of the peer's last measured round trip, in seconds."""
        self._ping: tuple[int, float] | None = None
        """While a ping measures the round trip: the number of the last frame before the ping, and
        the time of the ping.
        """

    # -- sending

    @property
    def writable_connection(self) -> OutboundConnection | None:
        """The connection, if it can take the next frame now."""
        connection = self._connection
        return (
            connection
            if connection is not None
            and not self.queue
            and connection.writable
            and connection.can_send()
            else None
        )

    def record_written(self, bodies: Sequence[bytes]) -> None:
        """Keep frames that have gone to the free connection, until the peer acknowledges them."""
        self.last_number += len(bodies)
        self.unacknowledged += bodies

    def send(self, body: bytes) -> None:
        """Write a frame at once if possible, or queue it."""
        if (connection := self.writable_connection) is not None:
            self.record_written((body,))
            connection.write(body)
            return
        self.last_number += 1
        self.queue.append(body)
        self.queued_bytes += len(body)
        if self._connection is None:
            self._dial()
            if self.unreachable:
                self._trim_queue()
        self._update_congestion()

    def send_all(self, bodies: Sequence[bytes]) -> None:
        """Write some frames with one system call if possible, or queue them."""
        if (connection := self.writable_connection) is not None:
            self.record_written(bodies)
            connection.send_all(bodies)
        else:
            for body in bodies:
                self.send(body)

    def write_queue(self) -> None:
        """Write queued frames for as long as the connection accepts them."""
        connection = self._connection
        while (
            connection is not None and self.queue and connection.writable and connection.can_send()
        ):
            body = self.queue.popleft()
            self.queued_bytes -= len(body)
            self.unacknowledged.append(body)
            connection.send(body)
        self._update_congestion()

    @property
    def outstanding(self) -> int:
        """Number of the newest frame if the peer may lack some frame, else 0."""
        may_have_restarted = self._absorbs and self._connection is None
        return self.last_number if self.queue or self.unacknowledged or may_have_restarted else 0

    def rewrite_queue(self, rewrite: Callable[[bytes], bytes]) -> None:
        """Replace each frame that waits.  The frames keep their numbers."""
        self.queue = deque(map(rewrite, self.queue))
        self.queued_bytes = sum(map(len, self.queue))

    @property
    def measures_round_trip(self) -> bool:
        """Whether the time of the next acknowledgement matters."""
        return self._ping is not None

    def on_ack(self, number: int) -> None:
        """Forget all frames up to this number, because the peer has received them."""
        first = self.last_number - len(self.queue) - len(self.unacknowledged) + 1
        for _ in range(min(number - first + 1, len(self.unacknowledged))):
            self.unacknowledged.popleft()
        if self._ping is not None and number >= self._ping[0]:
            self.round_trip = asyncio.get_running_loop().time() - self._ping[1]
            self._ping = None

    # -- connecting

    def _dial(self) -> None:
        if self._dialing is None or self._dialing.done():
            self._dialing = asyncio.get_running_loop().create_task(self._connect_with_retries())

    async def _connect_with_retries(self) -> None:
        """Retry until connected, and then continue after the last frame that the peer has got."""
        context = self.context
        limits = self.context.limits
        loop = asyncio.get_running_loop()
        failures = 0
        warns_at = loop.time() + ELECTION * self._is_group
        if self._connected_at is None or loop.time() - self._connected_at > limits.backoff_last:
            self._backoff = doubling(limits.backoff_first, limits.backoff_last)
        else:  # the last connection broke soon, so reconnecting at once would not help
            await self._back_off()
        while True:
            try:
                connection, position = await self._connect_to_peer_or_primary()
                break
            except (OSError, ssl.SSLError, UnknownNode, TimeoutError) as fault:
                failures += 1
                if self.peer in context.departed:
                    self.unreachable = True
                    self._drop_oldest(len(self.queue))
                    self._update_congestion()
                    return
                # A single failure is normal when a cluster stops.
                if failures > 1 and not self._has_warned and loop.time() >= warns_at:
                    self._has_warned = True
                    reason = str(fault) or "it does not answer"
                    context.warn("dial", f"cannot reach {self.peer}, retrying: {reason}")
                self.unreachable = True
                self._silent = False
                self._trim_queue()
                self._update_congestion()
            await self._back_off()
        reconnected = self.unreachable or self._connected_at is not None
        self._connected_at = loop.time()
        if not connection.open:
            self._dialing = None
            self._dial()
            return
        self.unreachable = self._silent = False
        if self._has_warned or (reconnected and not self._is_group):
            context.warn("reached", f"reconnected to {self.peer}")
        self._has_warned = False
        first = self.last_number - len(self.queue) + 1
        for _ in range(min(position - first + 1, len(self.queue))):
            self.queued_bytes -= len(self.queue.popleft())  # it has arrived
        context.counters.connections_made += 1
        has_missed = self._has_dropped or self._incarnation not in (None, connection.incarnation)
        self._incarnation, self._has_dropped = connection.incarnation, False
        self._absorbs = bool(connection.absorbed)
        context.on_welcome(self.peer, Welcome(connection.absorbed, connection.fetched, has_missed))
        self._connection = connection
        connection.send(pack([MessageKind.START, self.last_number - len(self.queue) + 1]))
        self._unanswered_pings = self._heard_before = 0
        self._keep_alive(connection)
        self.write_queue()
        if reconnected:
            context.loop.resend_to(self.peer)

    async def _back_off(self) -> None:
        """Wait before the next attempt to connect, longer each time."""
        self._is_resting = True
        await asyncio.sleep(next(self._backoff) * random.uniform(0.8, 1.2))
        self._is_resting = False

    async def _connect_to_peer_or_primary(self) -> tuple[OutboundConnection, int]:
        """Open a connection to the peer.  In a group, only the primary accepts it."""
        seconds = self.context.limits.handshake
        first = self.process
        others = [
            process
            for process in self.context.directory.process_names(self.peer)
            if process != first
        ]
        faults: dict[str, str] = {}
        while True:
            connection = OutboundConnection(self)
            try:
                async with asyncio.timeout(seconds if first == self.peer else ONE_MEMBER):
                    return connection, await self._open(connection)
            except (OSError, UnknownNode) as fault:  # also time-outs and faults of TLS
                if not self._is_group:
                    raise
                faults[self.process] = str(fault) or "it does not answer"
                self.process = others[0] if others else first
                if not others:
                    raise ConnectionError(_why_no_primary(faults)) from fault
                del others[0]

    def switch_to_member(self, member: str) -> None:
        """Give up the connection or the attempt that is under way, unless it leads to `member`."""
        if member == self.process and not self._is_resting:
            return
        self.process = member
        self._connected_at = self._connected_at and 0.0
        self._is_resting = False
        if self._dialing is not None and self._dialing.cancel():
            self._dialing = None
            self._dial()
        self.disconnect()

    async def _open(self, connection: OutboundConnection) -> int:
        """Open the connection.  Return the number of the last frame that the peer has received."""
        context = self.context
        loop = asyncio.get_running_loop()
        try:
            host, port = context.directory.find(self.process)
            own = context.credentials
            tls = None if own is None else load_tls_contexts(own).client_context(self._tries_native)
            started = loop.time()
            connecting = loop.create_connection(lambda: connection, host, port, ssl=tls)
            await connect_unless_peer_returns(connecting, host, port)
            # The peer's kernel answers this, even if the peer itself is busy or still starting.
            self.round_trip = loop.time() - started
            return await connection.welcome
        except BaseException as fault:  # when cancelled, the connection may exist all the same
            self._tries_native ^= isinstance(fault, ssl.SSLError)
            connection.cancel()
            raise

    def connection_lost(self, connection: OutboundConnection) -> None:
        """Queue the unacknowledged frames again and reconnect."""
        if connection is not self._connection:
            return
        self._detach_connection()
        if self.queue or self._absorbs:
            self._dial()
        if not self.queue:
            self.context.loop.resend_to(self.peer)
        self._update_congestion()

    def disconnect(self) -> None:
        """Break the connection, so that further frames wait for a new handshake."""
        if self._connection is not None:
            self._connection.abort()

    def discard_frames(self) -> None:
        """Break the connection, and forget all frames that the peer has not acknowledged."""
        if (connection := self._connection) is not None:
            self._detach_connection()
            connection.abort()
            if self._absorbs:
                self._dial()
        if frames := len(self.queue):
            self._has_dropped = True
            self.queue.clear()
            self.queued_bytes = 0
            self.context.loop.on_frames_dropped(self.peer, self.last_number - frames + 1, frames)
            self._update_congestion()

    def _detach_connection(self) -> None:
        """Forget the current connection.  Its unacknowledged frames go back to the queue."""
        self._connection = None
        self.context.counters.connections_lost += 1
        if self._keepalive_timer is not None:
            self._keepalive_timer.cancel()
        self.queue.extendleft(reversed(self.unacknowledged))
        self.queued_bytes += sum(map(len, self.unacknowledged))
        self.unacknowledged.clear()

    # -- peers that stall, fall silent or cannot be reached

    def _update_congestion(self) -> None:
        """Compare the queue with its limit, and tell the node if inserts must wait."""
        over = self.queued_bytes > self.context.limits.queue_limit
        congested = over and self.is_responsive()
        if congested != self.congested:
            self.congested = congested
            self.context.clients.congestion_changed()

    def is_responsive(self) -> bool:
        """Return whether the peer seems to work.  Also start a check of whether it has stalled."""
        if not self.unreachable and self._stall_timer is None:
            if self._connection is not None:
                self._connection.send(PING)
            self._last_progress = self._progress_counters()
            self._stall_timer = asyncio.get_running_loop().call_later(
                self.context.limits.stall, self._check_for_stall
            )
        return not self.unreachable

    def _progress_counters(self) -> tuple[int, int, int]:
        """Return a few counters.  If none of them changes, the peer shows no sign of life."""
        connection = self._connection
        if connection is None:
            return (0, 0, 0)
        waiting = connection.transport.get_write_buffer_size()
        return (len(self.queue) - self.last_number, waiting, connection.heard)

    def _check_for_stall(self) -> None:
        """Give up the connection to a peer that has shown no sign of life."""
        self._stall_timer = None
        connection = self._connection
        if self.unreachable or self._progress_counters() != self._last_progress:
            self._update_congestion()
            # Inserts that still wait start the next check.
            self.context.clients.congestion_changed()
            return
        self.unreachable = self._silent = True
        if connection is not None:
            self.context.counters.peers_disconnected += 1
            self._detach_connection()
            connection.abort()
            self._dial()
        self.context.warn(
            "stalled",
            f"{self.peer} does nothing for {self.context.limits.stall:g} s: "
            "disconnected, and nobody waits for it",
        )
        self._trim_queue()
        self._update_congestion()
        self.context.clients.congestion_changed()

    def _trim_queue(self) -> None:
        """Drop the oldest frames over the limit, because the peer cannot be reached."""
        room = ROOM_WHILE_SILENT if self._silent else 1
        excess = self.queued_bytes - room * self.context.limits.queue_limit
        frames = 0
        while excess > 0 and frames < len(self.queue):
            excess -= len(self.queue[frames])
            frames += 1
        if frames:
            rows = self._drop_oldest(frames)
            self.context.warn(
                "unreachable",
                f"cannot reach {self.peer}, and its queue is full: {rows:,} rows lost",
            )

    def _drop_oldest(self, frames: int) -> int:
        """Drop the oldest frames of the queue.  Return how many rows they held."""
        first = self.last_number - len(self.queue) + 1
        self._has_dropped |= frames > 0
        rows = 0
        for _ in range(frames):
            body = self.queue.popleft()
            self.queued_bytes -= len(body)
            rows += count_rows(body)
        self.context.counters.rows_lost += rows
        self.context.loop.on_frames_dropped(self.peer, first, frames)
        return rows

    def _keep_alive(self, connection: OutboundConnection) -> None:
        """Ping the peer.  Close the connection if two pings were not answered."""
        if connection.heard != self._heard_before:
            self._heard_before = connection.heard
            self._unanswered_pings = 0
        elif self._unanswered_pings >= 2:
            self.context.counters.peers_disconnected += 1
            self.context.warn("silent", f"{self.peer} does not answer: disconnected")
            connection.abort()
            return
        set_send_timeout(connection.transport.get_extra_info("socket"), not connection.was_busy)
        connection.was_busy = False
        self._ping = (self.last_number - len(self.queue), asyncio.get_running_loop().time())
        connection.send(PING)
        self._unanswered_pings += 1
        self._keepalive_timer = asyncio.get_running_loop().call_later(
            self.context.limits.keepalive, self._keep_alive, connection
        )

    async def close(self, timeout: float) -> None:
        """Close the connection after at most `timeout` seconds.  Until then, write the queue."""
        deadline = asyncio.get_running_loop().time() + timeout
        while (
            self._connection is not None
            and (self.queue or self._connection.transport.get_write_buffer_size())
            and asyncio.get_running_loop().time() < deadline
        ):
            await asyncio.sleep(0.01)
        for timer in (self._stall_timer, self._keepalive_timer):
            if timer is not None:
                timer.cancel()
        if self._dialing is not None:
            self._dialing.cancel()
        connection, self._connection = self._connection, None
        if connection is not None:
            connection.close()
