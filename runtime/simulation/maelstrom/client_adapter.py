"""Passes the requests of Maelstrom's clients to a node, and its answers back.

For the node, all of them together are one client: it inserts requests, and watches the outputs that
answer them.

A client of Maelstrom that has waited too long leaves, and comes back under another name.  Maelstrom
reads nothing more from a node that answers somebody who has left.  So late answers are dropped.
"""

import asyncio
from collections.abc import Mapping, Sequence
from itertools import count
from typing import Any

from bloomish.runtime.network.framing import MessageKind, unpack_message
from bloomish.runtime.node.node import Node
from bloomish.runtime.simulation.maelstrom.message_bodies import (
    ABORTED,
    MALFORMED,
    BadRequest,
    BodyCodec,
)
from bloomish.runtime.simulation.maelstrom.transport import Send

REQUEST_TIMEOUT = 4.5
"""Seconds in which a request can be answered.  Clients wait for 5."""
STORE_REQUEST_TIMEOUT = 0.7
"""The same limit for a store, because clients of the workload lin-kv wait for only 1 second."""
STORE = frozenset({"write", "cas"})
"""A program with one of these requests is a store."""

Request = tuple[str, int]
"""A client, and the number that it gave its request."""


class MaelstromClients:
    """All clients of one node, as one connection."""

    open = True
    is_local = False
    initial_bytes = 0
    reads_batches = False
    timeout = 0.0

    def __init__(self, node: Node, bodies: BodyCodec, send: Send) -> None:
        self.holds: set[str] = set()
        self._node = node
        self._bodies = bodies
        self._send = send
        self._timeout = (
            REQUEST_TIMEOUT if STORE.isdisjoint(bodies.inputs) else STORE_REQUEST_TIMEOUT
        )
        self._waiting: dict[Request, float] = {}
        """The deadline of each request, the oldest request first."""
        self._inserts: dict[int, Request] = {}
        """Requests that are not in a committed tick yet, by the number of their insert."""
        self._numbers = count(1)
        self._watched: dict[int, str] = {}
        """The watched outputs, by the number of the watch request."""
        node.clients.on_connect(self)
        for output in bodies.outputs:
            self._watched[self._ask("watch", output)] = output

    @property
    def has_waiting_request(self) -> bool:
        """Whether a request can still be answered."""
        self._expire_requests()
        return bool(self._waiting)

    def request(self, client: str, body: Mapping[str, Any], arrived: float) -> None:
        """Insert the row of a request that arrived at this time."""
        self._expire_requests()
        request = (client, body.get("msg_id", 0))
        self._waiting[request] = arrived + self._timeout
        try:
            collection, row = self._bodies.request_to_row(client, body)
        except BadRequest as fault:
            self._refuse_request(request, fault.code, str(fault))
            return
        number = next(self._numbers)
        self._inserts[number] = request
        self._node.clients.request(
            self, (MessageKind.REQUEST, number, "insert", (collection, [row]))
        )

    def _ask(self, verb: str, *arguments: object) -> int:
        number = next(self._numbers)
        self._node.clients.request(self, (MessageKind.REQUEST, number, verb, arguments))
        return number

    def _expire_requests(self) -> None:
        now = asyncio.get_running_loop().time()
        while self._waiting and (oldest := next(iter(self._waiting.items())))[1] < now:
            del self._waiting[oldest[0]]

    def _answer_request(self, request: Request, body: dict[str, Any]) -> None:
        """Answer a request, once, and only while its client waits."""
        self._expire_requests()
        if self._waiting.pop(request, None) is not None:
            self._send(request[0], body)

    def _refuse_request(self, request: Request, code: int, text: str) -> None:
        body = {"type": "error", "in_reply_to": request[1], "code": code, "text": text}
        self._answer_request(request, body)

    # -- called by the node

    def send(self, body: bytes) -> None:
        """Handle the outcome of an insert, or rows of an output."""
        message = unpack_message(body)
        if message[0] == MessageKind.UPDATE:
            output = self._watched[message[1]]
            for row in message[3]:
                client, answer = self._bodies.decode_answer_row(output, row)
                self._answer_request((client, answer["in_reply_to"]), answer)
        elif message[0] == MessageKind.REPLY and (request := self._inserts.pop(message[1], None)):
            _, _, error, outcome = message
            if error is not None:
                self._refuse_request(request, MALFORMED, error)
            elif outcome[0]:
                self._refuse_request(request, ABORTED, outcome[1][0][1])

    def send_all(self, bodies: Sequence[bytes]) -> None:
        """Handle several messages."""
        for body in bodies:
            self.send(body)

    def hold(self, reason: str) -> None:
        """Do nothing: a client of Maelstrom waits for its answer before it asks again."""

    def release(self, reason: str) -> None:
        """Do nothing."""

    def protocol_error(self, reason: str) -> None:
        """Raise an error, because the node and this class do not understand each other."""
        raise AssertionError(reason)
