"""Packs what a node sends to a client: the reply to a request, and rows."""

import asyncio
from collections.abc import Coroutine, Iterator, Sequence
from typing import Any

from bloomish.runtime.evaluate.evaluator import FRAME_MAXIMUM, Row
from bloomish.runtime.network.connection_context import ClientConnection
from bloomish.runtime.network.framing import MessageKind, pack
from bloomish.runtime.node.clients.client_session import ClientSession
from bloomish.runtime.node.clients.incremental_reads import RequestError
from bloomish.runtime.node.step.core import Core

CHUNK = 20_000
"""Maximum number of rows in one UPDATE message."""
UPDATE_MAXIMUM = FRAME_MAXIMUM // 2
"""Maximum size of one UPDATE message, in bytes."""
WORKING = 1_000
"""While this many long answers for a client are under way, its next requests wait."""


def send_reply(to: ClientConnection | ClientSession, request: int, result: object) -> None:
    """Send the result of a request."""
    to.send(pack([MessageKind.REPLY, request, None, result]))


def send_error(
    to: ClientConnection | ClientSession, request: int, why: str, kind: str | None = None
) -> None:
    """Say why a request has no result."""
    to.send(pack([MessageKind.REPLY, request, why, kind]))


class Replies:
    """Sends the replies that include rows, and the replies that take a while to compute."""

    def __init__(self, core: Core) -> None:
        self._core = core
        self._answering: dict[ClientConnection, set[asyncio.Task[None]]] = {}

    def send_rows(self, client: ClientConnection, request: int, rows: Sequence[Row]) -> int:
        """Send rows that the client has asked for, and return their size.

        These rows do not count as backlog.
        """
        size = 0
        for rest in packed_rows(rows, (), True):
            body = update_message(request, self._core.tick_number, rest)
            client.initial_bytes += len(body)
            size += len(body)
            client.send(body)
        return size

    def reply_later(
        self, client: ClientConnection, request: int, work: Coroutine[Any, Any, object]
    ) -> None:
        """Run some work without blocking the node, and then reply with its result."""

        async def answer() -> None:
            try:
                send_reply(client, request, await work)
            except RequestError as fault:
                send_error(client, request, str(fault), fault.kind)

        def on_task_done(task: asyncio.Task[None]) -> None:
            tasks.remove(task)
            client.release("working")
            if not tasks:
                del self._answering[client]

        tasks = self._answering.setdefault(client, set())
        tasks.add(task := asyncio.get_running_loop().create_task(answer()))
        task.add_done_callback(on_task_done)
        if len(tasks) >= WORKING:
            client.hold("working")


# An UPDATE message is [9, watch, tick, added, removed, first].  The last three elements are the
# same for all clients, so they are packed once, and the first three are put in front of them.


def update_message(watch: int, tick: int, rest: bytes) -> bytes:
    """Return an UPDATE message: an array of six elements, which ends with the three of `rest`."""
    return b"\x96" + pack([MessageKind.UPDATE, watch, tick])[1:] + rest


def packed_rows(added: Sequence[Row], removed: Sequence[Row], first: bool) -> Iterator[bytes]:
    """Yield the last three elements of as many UPDATE messages as the rows need."""
    for start in range(0, max(len(added), len(removed)), CHUNK):
        chunk = slice(start, start + CHUNK)
        yield from _split_to_fit(added[chunk], removed[chunk], first)


def _split_to_fit(added: Sequence[Row], removed: Sequence[Row], first: bool) -> Iterator[bytes]:
    body = pack([added, removed, first])[1:]
    rows = max(len(added), len(removed))
    if len(body) <= UPDATE_MAXIMUM or rows == 1:
        yield body
        return
    half = rows // 2
    yield from _split_to_fit(added[:half], removed[:half], first)
    yield from _split_to_fit(added[half:], removed[half:], first)
