"""One connection of a client to a node.  It passes on what the node sends."""

import asyncio
from collections.abc import Mapping, Sequence
from typing import Any, Protocol

from bloomish.runtime.client.errors import NodeUnavailable
from bloomish.runtime.network.framing import (
    TOO_SLOW,
    FramedConnection,
    MalformedMessage,
    MessageKind,
    hello_message,
    unpack_message,
)
from bloomish.runtime.network.tls import certificate_name_error

# A member of an Enum takes long to look up.
_REPLY = int(MessageKind.REPLY)
_ANSWERS = int(MessageKind.ANSWERS)


class HandshakeLost(NodeUnavailable):
    """The node has closed a new connection without a reason, as it does when it restarts."""


class Receiver(Protocol):
    """Handles what a node sends."""

    def complete_fast_path_calls(self, body: bytes) -> bytes:
        """Complete the fast-path calls whose success a message reports.  Return the rest of it."""

    def on_read_done(self) -> None:
        """Finish one read from the socket, after all its messages have been passed on."""

    def on_reply(self, number: int, error: str | None, result: Any) -> None:
        """Handle the answer to a request."""

    def on_answers(self, output: str, numbers: Sequence[int], rows: Sequence[Any]) -> None:
        """Handle the answers to several questions."""

    def on_update(self, number: int, tick: int, added: Any, removed: Any, first: bool) -> None:
        """Handle rows that a `watch` or `contents` request has asked for."""

    def on_disconnect(self, connection: NodeConnection) -> None:
        """Handle the end of the connection."""


class NodeConnection(FramedConnection):
    """The connection of a client to a node."""

    def __init__(
        self,
        cluster: str,
        node: str,
        secured: bool,
        receiver: Receiver,
        options: Mapping[str, Any] | None = None,
    ) -> None:
        super().__init__()
        self._options = options or {}
        self._handle_hello = hello_message(cluster, "", node, 0, batches=True, **self._options)
        self.node = node
        """The address that the node must have; "" if any node will do."""
        self._secured = secured
        self._receiver = receiver
        loop = asyncio.get_running_loop()
        self.welcome: asyncio.Future[dict[str, Any]] = loop.create_future()
        self.ended: asyncio.Future[None] = loop.create_future()
        self.reason = ""
        """Why the connection has ended."""
        self.refused = False
        """Whether one side has rejected a message of the other side."""
        self.lagged = False
        """Whether the node has closed the connection because this side read too slowly."""
        self.given_up = False
        """Whether the client has closed the connection because the node was silent or not ready."""
        self.has_others = False
        """Whether the client may go on at another replica."""
        self.heard = False
        """Whether any data has arrived since the last check by `monitor_connection`."""
        self.unconfirmed = 0
        """How many bytes have arrived since the session last confirmed its answers."""
        self._writable = asyncio.Event()
        self._writable.set()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Check the node's certificate and send HELLO."""
        super().connection_made(transport)
        if self._secured and self.node:
            wrong = certificate_name_error(self.transport.get_extra_info("peercert"), self.node)
            if wrong:
                self.protocol_error(wrong)
                return
        self.allow_large_frames()  # WELCOME names all columns of the program
        self.send(self._handle_hello)

    async def wait_until_writable(self) -> None:
        """Wait until the connection can take more data."""
        await self._writable.wait()

    def pause_writing(self) -> None:
        """Make `wait_until_writable` wait."""
        self._writable.clear()

    def resume_writing(self) -> None:
        """Let `wait_until_writable` return."""
        self._writable.set()

    def buffer_updated(self, nbytes: int) -> None:
        """Note the sign of life, and pass on the frames."""
        self.heard = True
        self.unconfirmed += nbytes
        super().buffer_updated(nbytes)

    def give_up(self, reason: str) -> None:
        """Close the connection, so that the session opens another one."""
        self.reason = reason
        self.given_up = True
        self.abort()

    def frame_received(self, body: bytes) -> None:
        """Handle a message of the node."""
        if body and not (body := self._receiver.complete_fast_path_calls(body)):
            return
        try:
            message = unpack_message(body)
            kind = message[0]
            if kind == _REPLY:
                self._receiver.on_reply(*message[1:])
            elif kind == _ANSWERS:
                self._receiver.on_answers(*message[1:])
            elif kind == MessageKind.WELCOME and not self.welcome.done():
                if self._options.get("checksums"):
                    self.check_welcome(self._handle_hello, body, message[1])
                self.welcome.set_result(message[1])
            elif kind == MessageKind.UPDATE:
                self._receiver.on_update(*message[1:])
            elif kind == MessageKind.REFUSED:
                early = "" if self.welcome.done() else "the node refuses this client: "
                self.reason = f"{early}{message[1]}"
                self.lagged = message[2:] == (TOO_SLOW,)
                self.refused = message[2:] != (True,) and not self.lagged
                self.close()
            else:
                raise MalformedMessage(f"unexpected message of kind {kind}")
        except (MalformedMessage, TypeError, LookupError) as fault:
            self.protocol_error(f"the node sent an invalid message: {fault}")

    def batch_done(self) -> None:
        """Tell the receiver that all frames of one read have been passed on."""
        self._receiver.on_read_done()

    def protocol_error(self, reason: str) -> None:
        """Close the connection, because the node sent something invalid."""
        self.reason = reason
        self.refused = True
        self.abort()

    def connection_lost(self, exc: Exception | None) -> None:
        """Tell everybody who waits that the connection has ended."""
        self.open = False
        error = NodeUnavailable if self.reason else HandshakeLost
        if not self.reason:
            self.reason = f"lost the connection to the node{': ' + str(exc) if exc else ''}"
        self._writable.set()
        if not self.welcome.done():
            self.welcome.set_exception(error(self.reason))
            self.welcome.exception()  # otherwise asyncio complains if nobody awaits the future
        if not self.ended.done():
            self.ended.set_result(None)
        self._receiver.on_disconnect(self)
