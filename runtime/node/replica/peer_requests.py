"""Lets a node send requests to other nodes, as their client."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from typing import TYPE_CHECKING

from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.connection_context import ConnectionContext, ConnectionLimits
from bloomish.runtime.network.tls import Credentials

if TYPE_CHECKING:
    from bloomish.runtime.client.client import RemoteNode

REACH = 2.0
"""Seconds that a node may take to answer another one."""


class PeerUnreachable(Exception):
    """Another node has not answered.  The text says why."""


def context_before_start(file: ClusterFile, name: str) -> ConnectionContext:
    """Return the context in which a node asks its peers before it has one of its own."""
    credentials = Credentials.from_folder(file.tls, name) if file.tls else None
    return ConnectionContext(name, file.directory, 0, ConnectionLimits(), credentials)


@asynccontextmanager
async def connect_to_peer(
    context: ConnectionContext, other: str, timeout: float = REACH
) -> AsyncIterator[RemoteNode]:
    """Connect briefly to a node.  Raise Unreachable if the connection or a request fails."""
    from bloomish.runtime.client.client import RemoteNode, RequestFailed  # takes long to import
    from bloomish.runtime.client.dialer import OPERATOR, Dialer

    dialer = Dialer(other, context.directory, context.credentials, timeout, brief=True)
    dialer.hello_options |= OPERATOR
    node = RemoteNode(dialer, timeout)
    try:
        await node.open()
        yield node
    except RequestFailed as fault:
        raise PeerUnreachable(str(fault)) from fault
    finally:
        await node.close()


@asynccontextmanager
async def connect_to_peers(
    context: ConnectionContext, others: Sequence[str]
) -> AsyncIterator[list[RemoteNode]]:
    """Connect to some nodes at the same time.  Leave out those that do not answer in time."""
    nodes: list[RemoteNode] = []

    async def dial(other: str) -> None:
        with suppress(PeerUnreachable, TimeoutError):
            async with asyncio.timeout(REACH):
                nodes.append(await stack.enter_async_context(connect_to_peer(context, other)))

    async with AsyncExitStack() as stack:
        await asyncio.gather(*map(dial, others))
        yield nodes


async def ask_all_nodes[Answer](
    context: ConnectionContext,
    others: Sequence[str],
    question: Callable[[RemoteNode], Awaitable[Answer]],
) -> dict[str, Answer]:
    """Ask the nodes concurrently.  Return the timely answers, in the order of the given nodes."""
    answers: dict[str, Answer] = {}

    async def ask(other: str) -> None:
        with suppress(PeerUnreachable, TimeoutError):
            async with asyncio.timeout(REACH), connect_to_peer(context, other) as node:
                answers[other] = await question(node)

    await asyncio.gather(*map(ask, others))
    return {other: answers[other] for other in others if other in answers}


async def why_unreachable(context: ConnectionContext, other: str) -> str:
    """Return why a node cannot connect to another one, or ""."""
    try:
        async with connect_to_peer(context, other):
            return ""
    except PeerUnreachable as fault:
        return str(fault)
