"""The connection of a command to a node."""

from typing import Any

from bloomish.runtime.client.client import RemoteNode, connect
from bloomish.runtime.client.connection import HandshakeLost
from bloomish.runtime.operate.cluster.node_timeouts import node_timeout

CONNECT = 10.0
"""Seconds that a node may take to accept a connection."""


class as_client(connect):
    """Connects to a node, and waits as long as the options of the running command allow."""

    def __init__(self, address: str, **options: Any) -> None:
        options.setdefault("timeout", node_timeout(CONNECT))
        super().__init__(address, **options)

    async def _open(self) -> RemoteNode:
        try:
            return await super()._open()
        except HandshakeLost:
            # A node restarts by itself for a snapshot or an upgrade, and drops the connections that
            # it has just accepted.  Its port stays open, so a second connection waits for it.
            return await super()._open()
