"""Connects a client to a node in the same process."""

from __future__ import annotations

import asyncio
import socket

from bloomish.runtime.client.connection import NodeConnection, Receiver
from bloomish.runtime.network.transport import Transport


async def local_connection(transport: Transport, receiver: Receiver) -> NodeConnection:
    """Connect to the node that has this transport, over a pair of sockets."""
    ours, theirs = socket.socketpair()
    await transport.accept_local(theirs)
    _, connection = await asyncio.get_running_loop().create_connection(
        lambda: NodeConnection("", "", False, receiver), sock=ours
    )
    await connection.welcome
    return connection
