"""A node's network: accepts connections from others, and opens one to each peer it sends to."""

import asyncio
import socket
import ssl
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from bloomish.runtime.network.connection_context import ConnectionContext, Primary
from bloomish.runtime.network.fork_safety import close_on_fork
from bloomish.runtime.network.framing import FramedConnection
from bloomish.runtime.network.inbound_connections import (
    Inbound,
    InboundConnection,
    max_pending_handshakes,
)
from bloomish.runtime.network.native_tls import load_tls_contexts
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.network.outbound_connection import Outbound
from bloomish.runtime.network.reachability import enable_tcp_keepalive
from bloomish.runtime.network.tls import Credentials
from bloomish.runtime.network.tls_records import RECORD

BACKLOG = 2048
"""Connections that the kernel may hold until the node accepts them."""
ACCEPT_AGAIN = 0.5
"""Wait, in seconds, after a connection could not be accepted."""


class ServerTls:
    """The TLS settings of the listening side, which are reloaded when the files change."""

    def __init__(self, credentials: Credentials, warn: Callable[[str, str], None]) -> None:
        self._credentials = credentials
        self._warn = warn
        self._contexts = load_tls_contexts(credentials)

    def context_for_connection(self, first_message: bytes) -> ssl.SSLContext:
        """Return the settings for a connection.  If new files cannot be used, keep the old ones."""
        try:
            self._contexts = load_tls_contexts(self._credentials)
        except OSError as fault:
            self._warn("certificate", f"keeps its old certificate; the new one fails: {fault}")
        return self._contexts.server_context(first_message)


def open_listener(host: str, port: int) -> socket.socket:
    """Return a socket that listens on a host's address.  Raise OSError if that is impossible."""
    family, _, _, _, name = socket.getaddrinfo(host, port)[0]
    return socket.create_server(name[:2], family=family, backlog=BACKLOG)


async def _wait_until_readable(sock: socket.socket) -> None:
    loop = asyncio.get_running_loop()
    ready = asyncio.Event()
    loop.add_reader(sock, ready.set)
    try:
        await ready.wait()
    finally:
        loop.remove_reader(sock)


async def _peek_first_bytes(connection: socket.socket, seconds: float) -> bytes:
    """Peek at the first bytes, without consuming them.  Close the connection if that fails."""
    try:
        async with asyncio.timeout(seconds):
            await _wait_until_readable(connection)
        return connection.recv(RECORD, socket.MSG_PEEK | socket.MSG_DONTWAIT)
    except BaseException:
        connection.close()
        raise


class Transport:
    """All connections of a node."""

    def __init__(self, context: ConnectionContext) -> None:
        self.context = context
        self.inbound = Inbound(context)
        self.outbound: dict[str, Outbound] = {}
        """The queue to each peer.  A peer is added when the first rows are sent to it."""
        self._accepting: list[asyncio.Task[None]] = []
        self._handshakes: dict[asyncio.Task[None], None] = {}
        """The tasks of the handshakes that are under way, the oldest first."""
        self._closed = False

    async def listen(self, listener: socket.socket) -> None:
        """Accept the connections of a socket that listens.  A node can have several."""
        close_on_fork(listener).setblocking(False)
        credentials = self.context.credentials
        tls = ServerTls(credentials, self.context.warn) if credentials is not None else None
        loop = asyncio.get_running_loop()
        self._accepting.append(loop.create_task(self._accept_connections(listener, tls)))

    async def _accept_connections(self, listener: socket.socket, tls: ServerTls | None) -> None:
        """Accept connections, and go on after any failure.

        asyncio's own server drops a connection silently if its TLS handshake fails.
        Here such a connection is counted and logged.
        """
        loop = asyncio.get_running_loop()
        with listener:
            while True:
                try:
                    # Not `sock_accept`: if that is cancelled, it may keep a connection open.
                    connection, name = listener.accept()
                except BlockingIOError:
                    await _wait_until_readable(listener)
                    continue
                except OSError as fault:
                    # Most often, the process has no file descriptors left.  Nothing tells when
                    # one is free again, so try again soon.
                    self.context.warn("accept", f"cannot accept a connection, retrying: {fault}")
                    await asyncio.sleep(ACCEPT_AGAIN)
                    continue
                if len(self._handshakes) >= max_pending_handshakes():
                    next(iter(self._handshakes)).cancel()
                enable_tcp_keepalive(close_on_fork(connection))
                with suppress(OSError):  # asyncio sets this option only on its own sockets
                    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                task = loop.create_task(self._handshake(connection, str(name), tls))
                self._handshakes[task] = None
                task.add_done_callback(partial(self._on_handshake_done, connection))
                await asyncio.sleep(0)  # existing connections have their turn, too

    def _on_handshake_done(self, connection: socket.socket, task: asyncio.Task[None]) -> None:
        del self._handshakes[task]
        if task.cancelled():  # perhaps before the task began; the other side would wait for ever
            with suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    async def _handshake(self, connection: socket.socket, name: str, tls: ServerTls | None) -> None:
        protocol = InboundConnection(self.inbound)
        seconds = self.context.limits.handshake
        try:
            loop = asyncio.get_running_loop()
            settings = None
            end = loop.time() + seconds
            if tls is not None:
                if not (first := await _peek_first_bytes(connection, seconds)):
                    connection.close()  # only a probe of whether the port is open
                    return
                settings = tls.context_for_connection(first)
            await loop.connect_accepted_socket(
                lambda: protocol,
                connection,
                ssl=settings,
                ssl_handshake_timeout=max(end - loop.time(), 1e-3) if tls else None,
            )
        except OSError as fault:
            self.context.counters.connections_refused += 1
            reason = str(fault) or "it has not finished its TLS handshake"
            self.context.warn("tls", f"refused the connection from {name}: {reason}")
            connection.close()

    async def accept_local(self, connection: socket.socket) -> None:
        """Accept a connection from this process, which needs no certificate."""
        local = InboundConnection(self.inbound)
        local.is_local = True
        transport, _ = await asyncio.get_running_loop().connect_accepted_socket(
            lambda: local, connection
        )
        if self._closed:
            transport.close()

    def close_foreign_connections(self) -> None:
        """Close the connections of other clusters, now that this node knows its own identity."""
        for connection in tuple(self.inbound.connections):
            if connection.is_from_other_cluster:
                connection.abort()

    def disconnect_senders(self) -> None:
        """Break the connections that peers have opened, so that each peer gets a new WELCOME."""
        for connection in tuple(self.inbound.connections):
            if connection.peer:
                connection.abort()

    def disconnect_peers(self) -> None:
        """Break all connections with peers, so that no row flows without a new handshake."""
        self.disconnect_senders()
        for outbound in self.outbound.values():
            outbound.disconnect()

    def disconnect_role(self, role: str) -> None:
        """Break all connections with a restored group, and forget the rows for its predecessor.

        These rows may have calls that the predecessor has already answered.
        """
        for connection in tuple(self.inbound.connections):
            if connection.peer and role_name(connection.peer) == role:
                connection.abort()
        for peer, outbound in tuple(self.outbound.items()):
            if role_name(peer) == role:
                outbound.discard_frames()

    def follow_primary(self, peer: str, primary: Primary) -> None:
        """Send to the new primary of a replicated peer, even if the old one stays connected."""
        context = self.context
        is_member = role_name(primary.member) == peer and context.directory.knows(primary.member)
        if is_member and primary > context.primaries.get(peer, (0,)):
            context.primaries[peer] = primary
            if (outbound := self.outbound.get(peer)) is not None:
                outbound.switch_to_member(primary.member)

    def connection_for_socket(self, socket: int) -> FramedConnection | None:
        """Return the connection that has a socket, if it is past its handshake."""
        if (welcomed := self.inbound.welcomed.get(socket)) is not None and welcomed.can_send():
            return welcomed
        free = (outbound.writable_connection for outbound in self.outbound.values())
        return next(
            (
                connection
                for connection in free
                if connection is not None and connection.socket == socket
            ),
            None,
        )

    def outbound_to(self, peer: str) -> Outbound:
        """Return the queue and connection to a peer.  Create them on first use."""
        return self.outbound.setdefault(peer, Outbound(self.context, peer))

    @property
    def congested(self) -> bool:
        """Whether the queue to some connected peer is over its limit."""
        return any(outbound.congested for outbound in self.outbound.values())

    @property
    def round_trip(self) -> float:
        """How many seconds the slowest connected peer takes to answer."""
        return max((outbound.round_trip for outbound in self.outbound.values()), default=0.0)

    def peer_positions(self) -> dict[str, list[int]]:
        """Return the incarnation of each peer, and the number of its last frame."""
        positions = self.inbound.positions.items()
        return {peer: [last.incarnation, last.position] for peer, last in positions}

    async def close(self, timeout: float = 1.0) -> None:
        """Stop accepting connections, and close all after at most `timeout` seconds.

        Until then, queued rows can still be sent.
        """
        self._closed = True
        for task in (*self._accepting, *self._handshakes):
            task.cancel()
        await asyncio.gather(*self._accepting, return_exceptions=True)
        await asyncio.gather(*(outbound.close(timeout) for outbound in self.outbound.values()))
        for connection in tuple(self.inbound.connections):
            connection.close()
