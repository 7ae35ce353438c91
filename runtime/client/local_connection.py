"""Connects a client to a node in the same process."""

import asyncio
import socket
from collections.abc import Coroutine
from typing import Any

from bloomish.runtime.client.connection import NodeConnection, Receiver
from bloomish.runtime.network.transport import Transport


async def run_in_loop[T](loop: asyncio.AbstractEventLoop | None, work: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine in the `loop` of another thread, or in this loop if `loop` is None."""
    if loop is None:
        return await work
    return await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(work, loop))


async def local_connection(
    transport: Transport, receiver: Receiver, loop: asyncio.AbstractEventLoop | None = None
) -> NodeConnection:
    """Connect to a node over a pair of sockets.

    The node may run in the `loop` of another thread.
    """
    ours, theirs = socket.socketpair()
    await run_in_loop(loop, transport.accept_local(theirs))
    _, connection = await asyncio.get_running_loop().create_connection(
        lambda: NodeConnection("", "", False, receiver), sock=ours
    )
    await connection.welcome
    return connection
