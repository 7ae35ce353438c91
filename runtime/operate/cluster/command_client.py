"""The connection of a command to a node."""

from __future__ import annotations

from typing import Any

from bloomish.runtime.client.client import connect
from bloomish.runtime.operate.cluster.node_timeouts import node_timeout

CONNECT = 10.0
"""Seconds that a node may take to accept a connection."""


class as_client(connect):
    """Connects to a node, and waits as long as the options of the running command allow."""

    def __init__(self, address: str, **options: Any) -> None:
        super().__init__(address, **{"timeout": node_timeout(CONNECT)} | options)
