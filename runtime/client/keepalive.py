"""Notices that a client's node has died without closing the connection, or cannot answer."""

import asyncio
from collections.abc import Callable
from typing import Any

from bloomish.runtime.client.connection import NodeConnection
from bloomish.runtime.network.reachability import accepts_connections, is_cut_off

CHECK = 1.0
"""Seconds between two checks of a connection."""
GLANCES = 4
"""How often per `CHECK` a waiting client asks TCP whether its data gets through."""
SUSPECT = 3
"""After this many checks without a sign of life, the machine is probed."""
MOVE = 5
"""After this many checks without a sign of life, another replica is tried."""
PROBE = 2.0
"""Seconds that the machine may take to accept a connection."""


async def monitor_connection(
    connection: NodeConnection,
    ping: Callable[[], asyncio.Future[Any]],
    is_waiting: Callable[[], bool],
    busy_seconds: Callable[[], float] = lambda: 0.0,
) -> None:
    """Monitor a connection, and close it if its node is unreachable, silent or not ready.

    A node that is only busy keeps its client, unless other replicas could answer instead.  `ping`
    sends a request to the node.  If there are other replicas, the reply is the reason why the node
    is not ready, if any.  `is_waiting` says whether some request has no answer yet.  `busy_seconds`
    says for how long the client's own call may keep the node silent.  At another replica, that call
    would do the same.
    """
    silent = 0
    pinged: asyncio.Future[Any] | None = None
    while True:
        connection.heard = False
        glances = GLANCES if is_waiting() else 1
        # Count checks instead of seconds, so that a time in which this process was blocked does not
        # count as silence of the node.
        for _ in range(glances):
            await asyncio.sleep(CHECK / glances)
            if not connection.open:
                return
            if is_cut_off(connection.transport.get_extra_info("socket")):
                # TCP would retransmit with ever longer pauses.  A new connection works as soon as
                # the network is back.
                connection.reason = "the machine of the node does not answer"
                return connection.abort()
        silent = 0 if connection.heard else silent + 1
        if pinged is not None and pinged.done():
            why = None if pinged.cancelled() or pinged.exception() else pinged.result()
            pinged = None
            if why and is_waiting():
                return connection.give_up(str(why))
        if pinged is None and (silent or (connection.has_others and is_waiting())):
            pinged = ping()
        if connection.has_others and silent >= MOVE and silent >= MOVE + busy_seconds() / CHECK:
            return connection.give_up("the node does not answer")
        if not connection.has_others and silent >= SUSPECT:
            silent = 0
            place = connection.transport.get_extra_info("peername")
            is_there = not isinstance(place, tuple) or await accepts_connections(
                place[0], place[1], PROBE
            )
            if not (is_there or connection.heard):
                return connection.give_up("the machine of the node does not answer")
