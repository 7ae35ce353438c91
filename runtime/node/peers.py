"""Lets a node ask another one as a client."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING

from bloomish.runtime.network.context import Context

if TYPE_CHECKING:
    from bloomish.runtime.client.client import RemoteNode

REACH = 2.0
"""Seconds that a node may take to answer another one."""


class Unreachable(Exception):
    """Another node has not answered.  The text says why."""


@asynccontextmanager
async def dialled(
    context: Context, other: str, timeout: float = REACH
) -> AsyncIterator[RemoteNode]:
    """Connect to a node for a moment.  Raise Unreachable if that or a request fails."""
    from bloomish.runtime.client.client import RequestFailed, connect  # takes long to import

    try:
        async with connect(
            other, cluster=context.directory, tls=context.credentials, timeout=timeout, wait=False
        ) as node:
            yield node
    except RequestFailed as fault:
        raise Unreachable(str(fault)) from fault
