"""Accepts connections from peers and clients, and checks everything that arrives.

Anybody can connect to a port and send garbage, or pretend to be another node.  So the
other side must identify itself first, frames have a maximum size, and a peer may send
rows only in its own name.  A connection that breaks these rules is closed, counted and
logged; the node and its other connections go on.

A frame of rows takes this way: `frame_received` -> `_handle_rows` ->
`TickLoop.on_rows_arrived`, where the evaluator checks each row against its channel.  After the
last frame of a read, `batch_done` -> `TickLoop.on_read_finished` starts the tick.

Some fields of HELLO and WELCOME are only for other nodes.

Only nodes send each other a `greeting`.  With it, they compare their disks and rosters.  A node of
a coordinated program also has `choices` in its `greeting` and in a client's WELCOME: the logs and
commits that it takes part in.  A peer's WELCOME lists in `absorbs` the channels on which the node
needs no repetitions.  In `fetches`, it has those whose rows the node fetches if it misses them,
each with the label of its table.  Only a node with that field takes COMPARE messages.  For `keeps`,
see `node/catch_up/needless_backlogs.py`.  A WELCOME has `forgets_commands`, which is true if a
restart loses the rows that the node has not yet handed to a log.
"""

import asyncio
import hmac
import resource
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from bloomish.runtime.network.cluster_identity import Origin
from bloomish.runtime.network.connection_context import ConnectionContext
from bloomish.runtime.network.framing import (
    PEER_BUFFER,
    PROTOCOL,
    START_OF_ROWS,
    TOO_SLOW,
    FramedConnection,
    MalformedMessage,
    MessageKind,
    keep_freed_memory,
    pack,
    unpack_message,
)
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.network.tls import certificate_name_error

UNIDENTIFIED = 1024
"""How many connections may be open without having sent HELLO.  Beyond that, the oldest is closed.
"""
LONG = 1 << 20
"""From this many bytes on, a frame counts as long."""
LONG_FRAMES = 8
"""How many long frames clients may send at the same time.  Other clients wait."""
OPERATORS = 16
"""How many operators and replicas a node admits as clients beyond its limit of clients."""
UNREAD = 1 << 20
"""While this many bytes wait for a client, the node handles none of its requests."""
USUAL_TIMEOUT = 30.0
"""The time-out of a client whose HELLO names none, in seconds."""
ACK_FRAMES = 64
"""An ACK is sent after this many frames of rows, or after `ACK_BYTES`."""
ACK_BYTES = 1 << 18
"""An ACK is sent after this many bytes of rows, or after `ACK_FRAMES`."""


def max_pending_handshakes() -> int:
    """Return how many connections may be in their handshake, given the file descriptors."""
    return min(UNIDENTIFIED, resource.getrlimit(resource.RLIMIT_NOFILE)[0] // 8)


@dataclass
class PeerPosition:
    """How many frames of rows have arrived from one incarnation of a peer."""

    incarnation: int
    position: int = 0
    """Number of the last frame that arrived."""
    connection: InboundConnection | None = None


@dataclass
class Inbound:
    """What all inbound connections of a node share."""

    context: ConnectionContext
    positions: dict[str, PeerPosition] = field(default_factory=dict)
    """The position of each peer.  It outlives connections, so that a peer continues where it was
    cut off.
    """
    connections: set[InboundConnection] = field(default_factory=set)
    welcomed: dict[int, InboundConnection] = field(default_factory=dict)
    """The connections that have completed their handshake, by socket."""
    unidentified: dict[InboundConnection, None] = field(default_factory=dict)
    """Connections without a HELLO message, the oldest first."""
    clients: int = 0
    """Number of connected clients."""
    sending: set[InboundConnection] = field(default_factory=set)
    """Clients that are sending a long frame."""
    waiting: list[InboundConnection] = field(default_factory=list)
    """Clients that want to send a long frame, too."""

    @property
    def max_clients(self) -> int:
        """Number of clients to accept.  Peers and files need file descriptors, too."""
        descriptors, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
        return min(self.context.limits.clients, descriptors // 2)


class InboundConnection(FramedConnection):
    """A connection that a peer or a client has opened to this node."""

    def __init__(self, inbound: Inbound) -> None:
        super().__init__()
        self.inbound = inbound
        self.context = inbound.context
        self.peer = ""
        """Address of the connected peer; "" for a client, and before HELLO."""
        self.origin = Origin()
        """The cluster of the peer."""
        self.is_client = False
        self.is_local = False
        self.name = "an unknown address"
        """Name of the other side, for the log."""
        self.initial_bytes = 0
        self.reads_batches = False
        self.timeout = USUAL_TIMEOUT
        self.rows_prefix = b""
        """The first bytes of every ROWS message of the peer, if it uses the shortest encoding."""
        self._checked_hello = b""
        """The HELLO message, if the frames after WELCOME are to have checksums."""
        self._position: PeerPosition | None = None
        self._unacknowledged_frames = 0
        self._unacknowledged_bytes = 0
        self._heard: bool
        """Something has arrived since the last check for silence."""
        self._timer: asyncio.TimerHandle | None = None
        self._sent = 0
        """How many bytes have been written to this connection."""
        self._hold_until_committed: Callable[[Callable[[], None]], None] | None = None
        """`ConnectionContext.gate`, once a client has been welcomed."""
        self._batch: Iterator[tuple[Any, ...]] | None = None
        """The questions of the last message that the node has not taken yet."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Give the other side some time to send a HELLO message."""
        super().connection_made(transport)
        self.inbound.connections.add(self)
        self.inbound.unidentified[self] = None
        if len(self.inbound.unidentified) > max_pending_handshakes():
            # Peers say HELLO at once, so this cannot lock them out.
            next(iter(self.inbound.unidentified))._refuse_connection(
                "too many others wait to say HELLO", True
            )
        name = self.transport.get_extra_info("peername")
        if isinstance(name, tuple):
            self.name = f"{name[0]}:{name[1]}"
        self._timer = asyncio.get_running_loop().call_later(
            self.context.limits.handshake, self._on_hello_timeout
        )

    def _on_hello_timeout(self) -> None:
        self._refuse_connection(
            f"no HELLO message within {self.context.limits.handshake:g} s", True
        )

    def _refuse_connection(self, reason: str, *more: object) -> None:
        """Refuse a connection before its WELCOME.  `more` are the further fields of REFUSED."""
        if not self.open:
            return
        self.inbound.unidentified.pop(self, None)
        self.context.counters.connections_refused += 1
        self.context.warn("connection", f"refused the connection from {self.name}: {reason}")
        self.send(pack([MessageKind.REFUSED, reason, *more]))
        self.close()

    def protocol_error(self, reason: str) -> None:
        """Count and log what is wrong, tell the other side, and close the connection."""
        self.context.counters.frames_refused += 1
        if not self.peer and not self.is_client:
            self._refuse_connection(reason)
            return
        self.context.warn("protocol", f"closed the connection from {self.name}: {reason}")
        self.send(pack([MessageKind.REFUSED, reason]))
        self.close()

    # -- messages

    def frame_received(self, body: bytes) -> None:
        """Handle one message: rows of a peer, a request of a client, or HELLO."""
        if self.rows_prefix and body.startswith(self.rows_prefix):
            self._handle_rows(body)
            return
        try:
            # Be lenient with clients, so that a wrong value fails only its own request.
            message = unpack_message(body, not self.is_client)
            self._heard = True
            if self.peer:
                self._handle_peer_message(message, body)
            elif self.is_client:
                if message[0] != MessageKind.REQUEST:
                    raise MalformedMessage(f"a client cannot send a message of kind {message[0]}")
                self._dispatch_request(message)
            else:
                self._handle_hello(message, body)
        except (MalformedMessage, LookupError, TypeError, ValueError) as fault:
            self.protocol_error(f"invalid message: {fault}")

    def _dispatch_request(self, message: tuple[Any, ...]) -> None:
        """Pass on a request, or each question of a batch that `take_frames` did not handle."""
        if self in self.inbound.sending:
            self._on_long_frame_done()
        if message[2:3] != ("ask_all",):
            self.context.clients.request(self, message)
            return
        kind, first, _, questions = message
        if type(first) is not int or not isinstance(questions, tuple):
            raise MalformedMessage("a request is [7, id, verb, arguments]")
        self._batch = (
            (kind, number, "ask", question) for number, question in enumerate(questions, first)
        )
        self._continue_batch()

    def _continue_batch(self) -> None:
        while self._batch and self.open and not self.holds:
            if (request := next(self._batch, None)) is None:
                self._batch = None
            else:
                self.context.clients.request(self, request)

    def _handle_frames(self) -> None:
        try:
            self._continue_batch()
        except (MalformedMessage, LookupError, TypeError, ValueError) as fault:
            self.protocol_error(f"invalid message: {fault}")
        if self.open and not self.holds:
            super()._handle_frames()

    def take_frames(self, buffer: bytearray, span: tuple[int, int]) -> int:
        """Let the node take many questions of a client at once."""
        if self in self.inbound.sending:
            self._on_long_frame_done()
        return self.context.clients.take_questions(self, buffer, span)

    def on_partial_frame(self, size: int) -> None:
        """Let only a few clients send long frames at the same time, because these take memory."""
        inbound = self.inbound
        if not self.is_client or size < LONG or self in inbound.sending:
            return
        if len(inbound.sending) < LONG_FRAMES:
            inbound.sending.add(self)
            self._schedule_progress_check()
        else:
            inbound.waiting.append(self)
            self.hold("long frames")

    def _on_long_frame_done(self) -> None:
        self.inbound.sending.remove(self)
        waiting, self.inbound.waiting = self.inbound.waiting, []
        for connection in waiting:  # a connection that finds no room waits again
            connection.release("long frames")

    def _handle_rows(self, body: bytes) -> None:
        position = self._position
        assert position is not None
        self.context.loop.on_rows_arrived(
            self.peer, position.incarnation, position.position + 1, body
        )
        self.note_received_frames(1, len(body))

    def note_received_frames(self, frames: int, size: int) -> None:
        """Note that the node has taken frames of rows, and acknowledge them from time to time."""
        assert self._position is not None
        self._position.position += frames
        self._heard = True
        self._unacknowledged_frames += frames
        self._unacknowledged_bytes += size
        if self._unacknowledged_frames >= ACK_FRAMES or self._unacknowledged_bytes >= ACK_BYTES:
            self._acknowledge()

    def batch_done(self) -> None:
        """Tell the node that it can take the rows of this read."""
        self.context.loop.on_read_finished()

    def _acknowledge(self) -> None:
        assert self._position is not None
        self._unacknowledged_frames = self._unacknowledged_bytes = 0
        self.send(pack([MessageKind.ACK, self._position.position]))

    def _handle_peer_message(self, message: tuple[Any, ...], body: bytes) -> None:
        assert self._position is not None
        kind = message[0]
        if kind == MessageKind.PING:
            self._acknowledge()
        elif kind == MessageKind.START:
            missed = int(message[1]) - 1 - self._position.position
            if missed > 0 and self._position.position > 0:
                self.context.counters.frames_missed += missed
            self._position.position = int(message[1]) - 1
        elif kind == MessageKind.ROWS and len(message) == 3 and message[1] == self.peer:
            self._handle_rows(body)  # valid, but not in the shortest encoding
        elif kind == MessageKind.ROWS and len(message) == 3:
            raise MalformedMessage(f"{self.peer} sent rows in the name of {message[1]!r}")
        elif kind in (MessageKind.KEPT, MessageKind.COMMITTED, MessageKind.COMPARE):
            self._handle_rows(body)
        else:
            raise MalformedMessage(f"a peer cannot send a message of kind {kind} here")

    # -- identification

    def _handle_hello(self, message: tuple[Any, ...], body: bytes) -> None:
        if message[0] != MessageKind.HELLO or len(message) != 2 or not isinstance(message[1], dict):
            raise MalformedMessage("expected a HELLO message")
        hello = message[1]
        if hello.get("hosted") is True and self.context.hosted is not None:
            if hello["to"] == self.context.address:
                return self._hand_to_hosted_node(self.context.hosted(), hello, body)
        context = self.context
        directory = self.context.directory
        if hello.get("checksums") is True and self.records is None:
            self._checked_hello = body
        claimed = str(hello["from"])
        if claimed:
            self.origin = Origin.from_handshake({"identity": ""} | hello)
        if hello["protocol"] != PROTOCOL:
            self._refuse_connection(
                f"it uses protocol version {hello['protocol']}, this node version {PROTOCOL}"
            )
        elif hello["to"] not in ("", context.address):
            self._refuse_connection(
                f"it wants to reach {hello['to']!r}, but this is {context.address}"
            )
        elif hello["cluster"] != directory.cluster and (claimed or hello["cluster"]):
            self._refuse_connection(f"it belongs to another cluster ({hello['cluster']!r})")
        elif not self._has_secret(hello):
            self._refuse_connection(
                "it lacks the secret of this cluster\n"
                "  help: use the cluster file that the run writes with its option --cluster"
            )
        elif claimed and not directory.knows(claimed):
            self._refuse_connection(f"this cluster has no node {claimed!r}")
        elif claimed and (wrong := self._certificate_mismatch(claimed, hello.get("member"))):
            self._refuse_connection(f"it claims to be {claimed}, but {wrong}")
        elif self.is_from_other_cluster:
            self._refuse_connection(
                f"{claimed} and {context.address} have disks of different clusters\n"
                "  help: `bloomish status` says which replica has the wrong one"
            )
        elif claimed and (why := context.on_handshake(claimed, hello.get("greeting"))):
            self._refuse_connection(why, False, context.handshake_fields(claimed))
        elif claimed:
            self._welcome_peer(claimed, int(hello["incarnation"]))
        else:
            self.reads_batches = hello.get("batches") is True
            self.timeout = float(hello.get("timeout") or USUAL_TIMEOUT)
            self._welcome_client(hello.get("brief") is True, hello.get("operator") is True)

    def _has_secret(self, hello: dict[str, Any]) -> bool:
        secret = self.context.directory.secret.encode()
        given = str(hello.get("secret")).encode()
        return self.is_local or not secret or hmac.compare_digest(given, secret)

    def _hand_to_hosted_node(self, hosted: object, hello: dict[str, Any], body: bytes) -> None:
        """Give this connection to the hosted node of a group, or say why that is impossible."""
        self.inbound.unidentified.pop(self, None)
        if not isinstance(hosted, Inbound):  # that is usual, so it is not counted
            self.send(pack([MessageKind.REFUSED, hosted, True]))
            self.close()
            return
        self.inbound.connections.remove(self)
        self.inbound = hosted
        self.context = hosted.context
        hosted.connections.add(self)
        self._handle_hello((MessageKind.HELLO, hello | {"to": ""}), body)

    @property
    def is_from_other_cluster(self) -> bool:
        """Whether the peer is a replica of another cluster."""
        return self.origin.is_foreign_to(self.context.origin)

    def _certificate_mismatch(self, claimed: str, member: object) -> str:
        if self.context.credentials is None:
            return ""
        if claimed in self.context.directory.groups:  # any of its members may speak for a group
            if role_name(str(member)) != claimed or not self.context.directory.knows(str(member)):
                return f"{member!r} is no member of that group"
            claimed = str(member)
        return certificate_name_error(self.transport.get_extra_info("peercert"), claimed)

    def _send_welcome(self, **more: object) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self.inbound.unidentified.pop(self, None)
        self.inbound.welcomed[self.socket] = self
        self.allow_large_frames()
        message = {
            "protocol": PROTOCOL,
            "cluster": self.context.directory.cluster,
            "node": self.context.address,
            "incarnation": self.context.incarnation,
            "clock": time.time(),
            "checksums": self.records is None,
            **self.context.origin._asdict(),
        }
        if self._checked_hello:
            self.send_checked_welcome(self._checked_hello, message | more)
        else:
            self.send(pack([MessageKind.WELCOME, message | more]))

    def _welcome_peer(self, peer: str, incarnation: int) -> None:
        position = self.inbound.positions.get(peer)
        if position is None or position.incarnation != incarnation:
            if position and position.connection and self.context.has_messages_in_memory:
                position.connection.abort()
            position = self.inbound.positions[peer] = PeerPosition(incarnation)
        elif position.connection is not None:
            # The peer has given up its old connection.  It sends again what was lost there.
            position.connection.abort()
        position.connection = self
        self._position = position
        self.peer = self.name = peer
        self.spare = PEER_BUFFER
        keep_freed_memory()
        self.rows_prefix = START_OF_ROWS + pack(peer)
        self._send_welcome(
            position=position.position,
            greeting=self.context.handshake_fields(peer),
            absorbs=sorted(self.context.absorbed),
            fetches=self.context.fetched,
            keeps=sorted(self.context.kept),
        )
        self._check_for_silence_later()

    def _check_for_silence_later(self) -> None:
        self._timer = asyncio.get_running_loop().call_later(
            3 * self.context.limits.keepalive, self._check_for_silence
        )

    def _check_for_silence(self) -> None:
        """Close the connection if the peer has stopped sending even pings."""
        if self._heard:
            self._heard = False
            self._check_for_silence_later()
            return
        self.context.counters.peers_disconnected += 1
        self.context.warn("silent", f"{self.name} fell silent: closed its connection")
        self.abort()

    def _welcome_client(self, brief: bool, is_operator: bool) -> None:
        most = self.inbound.max_clients
        if self.inbound.clients >= most + OPERATORS * is_operator:
            self._refuse_connection(
                f"{self.context.address} has {most:,} clients, and accepts no more"
            )
            return
        self.inbound.clients += 1
        self.is_client = self.gathers = self.takes_frames = True
        self.transport.set_write_buffer_limits(high=UNREAD)
        self.name = f"client {self.name}"
        about = self.context.clients.on_connect(self)
        if self.context.choices is not None:
            about |= {"choices": self.context.choices}
        self._send_welcome(batches=True, **about | ({"collections": {}} if brief else {}))
        self._hold_until_committed = self.context.gate

    # -- writing

    def pause_writing(self) -> None:
        """Handle no more requests of a client that does not read the answers."""
        if self.is_client:
            self.hold("answers")
            self._schedule_progress_check()

    def resume_writing(self) -> None:
        """Handle the next request."""
        if self.is_client:
            self.initial_bytes = 0
            self.release("answers")
            self.context.clients.congestion_changed()

    def _schedule_progress_check(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer = asyncio.get_running_loop().call_later(
            3 * self.context.limits.keepalive,
            self._disconnect_if_stalled,
            self._transfer_progress(),
        )

    def _transfer_progress(self) -> tuple[int, int]:
        """Return how much the client has read, and how much of its next frame has arrived."""
        return self._sent - self.transport.get_write_buffer_size(), self.unhandled_bytes

    def _disconnect_if_stalled(self, before: tuple[int, int]) -> None:
        """Disconnect a client that holds memory, and has neither read nor sent since `before`."""
        is_sending = self in self.inbound.sending
        if not self.open or not (is_sending or "answers" in self.holds):
            return
        if self._transfer_progress() != before or (is_sending and not self.inbound.waiting):
            self._schedule_progress_check()
        elif is_sending:
            self.protocol_error("others wait while it sends a part of a message, and then nothing")
        else:
            self._disconnect_slow_client(self.transport.get_write_buffer_size())

    def send(self, body: bytes) -> None:
        """Write one frame, or drop it if the connection has failed.

        A peer asks again when it reconnects, and a client notices the disconnect.
        """
        if self._hold_until_committed is not None and body[1] != MessageKind.REFUSED:
            self.send_all([body])
        else:
            super().send(body)
            self.note_sent_bytes(len(body) + 4)

    def send_all(self, bodies: Sequence[bytes]) -> None:
        """Write several frames."""
        if self._hold_until_committed is None:
            self._write_all(bodies, 0)
        else:
            self._hold_until_committed(partial(self._write_all, bodies, self.initial_bytes))

    def _write_all(self, bodies: Sequence[bytes], initial_bytes: int) -> None:
        self.initial_bytes = max(self.initial_bytes, initial_bytes)
        super().send_all(bodies)
        self.note_sent_bytes(sum(map(len, bodies)) + 4 * len(bodies))

    def note_sent_bytes(self, size: int) -> None:
        """Count written bytes, and disconnect a client that leaves too many of them unread."""
        self._sent += size
        if self.is_client and self.open:
            waiting = self.transport.get_write_buffer_size()
            if waiting > self.context.limits.client_backlog + self.initial_bytes:
                self._disconnect_slow_client(waiting)
            elif waiting <= self.context.limits.client_backlog:
                self.initial_bytes = 0

    def _disconnect_slow_client(self, waiting: int) -> None:
        self.context.counters.clients_disconnected += 1
        self.context.warn("slow client", f"{self.name} reads too slowly: disconnected")
        reason = f"this client reads too slowly: {waiting:,} bytes were waiting for it"
        super().send(pack([MessageKind.REFUSED, reason, TOO_SLOW]))
        self.close()
        # Give the client some time to read what was sent, but do not hold that memory forever.
        self._timer = asyncio.get_running_loop().call_later(
            3 * self.context.limits.keepalive, self.abort
        )

    def connection_lost(self, exc: Exception | None) -> None:
        """Forget the connection, and tell the node if it was a client's."""
        self.open = False
        if self not in self.inbound.connections:
            return
        self.inbound.connections.remove(self)
        if self.inbound.welcomed.get(self.socket) is self:
            del self.inbound.welcomed[self.socket]
        self.inbound.unidentified.pop(self, None)
        self.inbound.clients -= self.is_client
        if self in self.inbound.sending:
            self._on_long_frame_done()
        if self in self.inbound.waiting:
            self.inbound.waiting.remove(self)
        if self._timer is not None:
            self._timer.cancel()
        if self._position is not None and self._position.connection is self:
            self._position.connection = None
        if self.is_client:
            self.context.clients.on_disconnect(self)
