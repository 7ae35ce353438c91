"""Lends the connections of a node to the native loop, for one run.

Python opens, checks and closes every connection.  It lends a connection only while none of its
bytes are in Python's buffers.  So the native loop can use the socket itself, and no byte overtakes
another.

The engine encrypts, unless a connection needs the `ssl` module: see `network/native_tls.py`.
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from bloomish._engine import TlsSession
from bloomish.runtime.network.framing import FramedConnection, unpack_message
from bloomish.runtime.network.inbound_connections import InboundConnection
from bloomish.runtime.network.outbound_connection import OutboundConnection
from bloomish.runtime.network.transport import Transport
from bloomish.runtime.node.clients.backpressure import LARGEST_QUOTA
from bloomish.runtime.node.clients.client_session import ClientSession
from bloomish.runtime.node.clients.pending_questions import Asked
from bloomish.runtime.node.clients.request_handlers import ClientRequests
from bloomish.runtime.node.step.busy_signal import BusySignal
from bloomish.runtime.node.step.core import Core

Question = tuple[int, int, float]
"""The socket of the client, the number of the request, and when it came."""
KEPT = (-1, 0, 0.0)
"""A placeholder for a question whose connection Python has not lent to the native loop."""


class LentConnection(NamedTuple):
    """The facts about a lent connection that the native loop needs."""

    tls: TlsSession | bool
    """The engine's TLS session, if there is one.  Otherwise, whether Python must encrypt."""
    peer: tuple[str, bytes] | None = None
    """The peer's name, and the first bytes of its frames of rows."""
    session: str | None = None
    reads_batches: bool = False
    defers_acks: bool = False
    """Whether Python may get the peer's acknowledgements after the run."""
    quota: int = LARGEST_QUOTA
    """How many questions one read may take."""
    has_checksums: bool = False


class ConnectionUsage(NamedTuple):
    """What the native loop has done with a connection."""

    socket: int
    received: tuple[int, int]
    """How many frames of rows (or questions) were received, and how many bytes."""
    bytes_out: int
    requests: tuple[int | None, int]
    """The number of the last question or insert, and how many answers the client has confirmed."""
    sent: list[bytes]
    """The frames to keep until the other side confirms them."""
    unwritten: bytes
    unread: bytes


class ConnectionHandoff:
    """The callbacks of the native loop.  During a run, Python's other state is out of date."""

    def __init__(
        self, transport: Transport, clients: ClientRequests, core: Core, busy: BusySignal
    ) -> None:
        self._busy = busy
        self._transport = transport
        self._clients = clients
        self.has_called = core.has_called
        self._lent: dict[int, FramedConnection] = {}
        self._sessions: dict[int, ClientSession] = {}
        self._ended: list[FramedConnection] = []

    def begin(self) -> None:
        """Forget the connections of the last run."""
        self._lent.clear()
        self._sessions.clear()

    def lend(self, socket: int) -> LentConnection | None:
        """Lend the connection that has a socket, if that is possible now."""
        connection = self._transport.connection_for_socket(socket)
        if connection is None or not connection.is_quiet():
            return None
        self._lent[socket] = connection
        records = connection.records
        tls = records is not None and (records.engine or True)
        if isinstance(connection, OutboundConnection):
            defers_acks = not connection.outbound.measures_round_trip
            return LentConnection(
                tls, defers_acks=defers_acks, has_checksums=connection.has_checksums
            )
        assert isinstance(connection, InboundConnection)
        if connection.peer:
            peer = connection.peer, connection.rows_prefix
            return LentConnection(tls, peer, has_checksums=connection.has_checksums)
        if (
            session := self._clients.session_of_connection(connection)
        ) is None or connection.has_checksums:
            return None  # the engine reads no questions with checksums
        self._sessions[socket] = session
        return LentConnection(
            tls,
            None,
            session.prefix,
            connection.reads_batches,
            quota=session.current_question_quota,
        )

    def socket_to(self, peer: str) -> int | None:
        """Return the socket to a peer, or None if it is not free, as when frames are queued."""
        outbound = self._transport.outbound.get(peer)
        connection = None if outbound is None else outbound.writable_connection
        return None if connection is None else connection.socket

    def take_older(self, names: Sequence[str]) -> list[Question | None]:
        """Give the native loop the questions with these `names` that Python took before the run."""
        asked = self._clients.questions.asked
        found = list[Question | None]()
        for name in names:
            if name not in asked:
                found.append(None)
                continue
            session, number, since = asked[name]
            socket = session.client.socket if isinstance(session.client, FramedConnection) else -1
            if socket not in self._sessions:
                self.lend(socket)
            if self._sessions.get(socket) is session:
                del asked[name]
                found.append((socket, number, since))
            else:
                found.append(KEPT)
        return found

    def watchers(self, output: str) -> list[tuple[int, int]] | None:
        """Return the socket and the request of each watcher; None if Python must tell them."""
        watchers = self._clients.watchers_of(output)
        found = []
        for client, watch in watchers or ():
            if not (isinstance(client, FramedConnection) and client.can_send()):
                return None  # another connection may have its socket by now
            found.append((client.socket, watch))
        return None if watchers is None else found

    def decrypt(self, socket: int, data: bytes) -> tuple[bytes, bool]:
        """Return the content of TLS records, and whether the connection has ended."""
        connection = self._lent[socket]
        assert connection.records is not None
        with self._busy.lock:
            plain, has_ended = connection.records.decrypt(data)
        if has_ended:
            self.end(socket)
        return plain, has_ended

    def encrypt(self, socket: int, data: bytes) -> bytes:
        """Return TLS records; nothing if the connection has ended."""
        connection = self._lent[socket]
        assert connection.records is not None
        if not (records := connection.records.encrypt(data)):
            self.end(socket)
        return records

    def end(self, socket: int) -> None:
        """Close a connection after the run, because its TLS has ended or failed."""
        self._ended.append(self._lent[socket])

    def attach_sessions(self, questions: Mapping[str, Question]) -> Asked:
        """Return questions of the native loop in Python's form."""
        sessions = self._sessions
        return {
            name: (sessions[at], number, since) for name, (at, number, since) in questions.items()
        }

    # -- after a run

    def take_back_connection(self, use: ConnectionUsage) -> None:
        """Record a connection's traffic during the run, and write its unsent bytes."""
        connection = self._lent[use.socket]
        counters = self._transport.context.counters
        if use.unwritten:
            connection.write_unsent_bytes(use.unwritten)
        if isinstance(connection, OutboundConnection):
            counters.frames_out += len(use.sent)
            counters.bytes_out += sum(map(len, use.sent))
            connection.outbound.record_written(use.sent)
            return
        assert isinstance(connection, InboundConnection)
        if (session := self._sessions.get(use.socket)) is None:
            counters.frames_in += use.received[0]
            counters.bytes_in += use.received[1]
            connection.note_received_frames(*use.received)
            return
        last_request, confirmed = use.requests
        if last_request is not None:
            session.taken = last_request
        connection.note_sent_bytes(use.bytes_out)
        session.keep(use.sent, confirmed)
        session.open_questions.add(connection, *use.received)

    def take_inserts(self, inserts: Sequence[tuple[int, int, bytes]]) -> None:
        """Let Python answer the inserts whose rows the native loop has put into a tick."""
        for socket, number, request in inserts:
            self._clients.reply_after_insert_tick(
                self._sessions[socket], number, *unpack_message(request)[3]
            )

    def deliver_unhandled_bytes(self, used: Sequence[ConnectionUsage]) -> None:
        """Let the connections handle the bytes that the native loop has read but not handled."""
        for use in used:
            if use.unread:
                self._lent[use.socket].take_bytes(use.unread)
        while self._ended:
            self._ended.pop().abort()
