"""Fetches a copy of a node's store: see `runtime/store/online_copy.py`.

The node keeps a copy open for a while, so only the pieces in transit must be fetched again after a
lost connection.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple
from zlib import crc32

from bloomish.runtime.client.client import RemoteNode
from bloomish.runtime.client.errors import NodeUnavailable, RequestFailed
from bloomish.runtime.store.online_copy import CopyWriter, count_pieces

WINDOW = 16
"""How many pieces are on their way at a time."""
REPLY_TIMEOUT = 30.0
"""Seconds that a node may take for its next answer."""
POLL = 0.02

Progress = Callable[[int], None]
"""A callback that gets the size of each piece that has arrived."""


class OpenCopy(NamedTuple):
    """The name under which a node keeps a copy, and the size of each file."""

    name: str
    sizes: Sequence[int]


class UnknownRequest(RequestFailed):
    """The node runs the previous release, which lacks a request."""


async def request_if_supported(node: RemoteNode, verb: str, *arguments: object) -> Any:
    """Return the answer to an operator's request.  Raise UnknownRequest if the node lacks it."""
    return await _await_answer(node, node._session.request(verb, *arguments))


async def _await_answer(node: RemoteNode, answer: asyncio.Future[Any]) -> Any:
    try:
        async with asyncio.timeout(REPLY_TIMEOUT):
            return await answer
    except TimeoutError:
        raise NodeUnavailable(
            f"{node.address} has not answered for {REPLY_TIMEOUT:g} s", fix="see `bloomish status`"
        ) from None
    except RequestFailed as fault:
        if str(fault).startswith("unknown request"):
            raise UnknownRequest(str(fault)) from fault
        raise


async def open_copy(node: RemoteNode) -> OpenCopy:
    """Let a node open a copy of its store."""
    while (found := await request_if_supported(node, "open_copy")) is None:
        await asyncio.sleep(POLL)
    return OpenCopy(*found)


async def close_copy(node: RemoteNode, copy: OpenCopy) -> None:
    """Tell a node that a copy is no longer needed.  Otherwise the node keeps it for a minute."""
    with suppress(RequestFailed, TimeoutError):
        async with asyncio.timeout(1.0):
            await request_if_supported(node, "close_copy", copy.name)


async def fetch_copy(
    node: RemoteNode, copy: OpenCopy, path: Path, progress: Progress = lambda size: None
) -> None:
    """Write a copy as the new store `path`.  Raise RequestFailed or OSError."""
    writer = CopyWriter(path, copy.sizes)
    asked = deque[asyncio.Future[Any]]()
    count = count_pieces(copy.sizes)
    try:
        for number in range(count):
            while len(asked) < min(WINDOW, count - number):
                asked.append(node._session.request("read_copy", copy.name, number + len(asked)))
            piece, checksum = await _await_answer(node, asked.popleft())
            if crc32(piece) != checksum:
                raise RequestFailed(
                    f"a piece of the store of {node.address} was damaged on its way",
                    fix="try again. If that fails, look at the network and at both machines",
                )
            writer.write(piece)
            progress(len(piece))
    finally:
        for answer in asked:
            if not answer.cancel() and not answer.cancelled():
                answer.exception()  # otherwise asyncio complains if nobody awaits the answer


async def fetch_store(node: RemoteNode, path: Path) -> None:
    """Write the present store of a node as the new store `path`."""
    copy = await open_copy(node)
    try:
        await fetch_copy(node, copy, path)
    finally:
        await close_copy(node, copy)
