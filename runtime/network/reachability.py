"""Tells a machine that is cut off from one that is only busy, and notices when it is back.

A machine's kernel accepts a connection even while the node on it works on a long tick.  TCP itself
is slow to notice a change, because its wait before the next retry grows as long as the partition
has lasted.
"""

import asyncio
import socket
from collections.abc import Awaitable
from contextlib import suppress
from typing import Any

from bloomish.operating_system import retransmission_pause, set_tcp_option

UNACKNOWLEDGED = 2.0
"""Seconds after which a connection between nodes is closed if TCP has not acknowledged its data."""
SLOW_CONNECT = 1.0
"""After this many seconds, a pending attempt to connect also probes the host with new connections.
"""
PROBE = 0.5
"""Seconds for which each probe waits."""
IDLE = 4
"""Seconds until the kernel's first keepalive."""
INTERVAL = 2
"""Seconds between two keepalives of the kernel."""
PROBES = 3
"""The number of keepalives that the kernel sends."""
LONG_PAUSE = 0.8
"""A client reconnects once TCP's pause between two retransmissions reaches this many seconds."""


async def accepts_connections(host: str, port: int, seconds: float) -> bool:
    """Return whether a machine accepts a connection in time."""
    try:
        async with asyncio.timeout(seconds):
            loop = asyncio.get_running_loop()
            transport, _ = await loop.create_connection(asyncio.Protocol, host, port)
    except OSError:
        return False
    transport.close()
    return True


async def connect_unless_peer_returns[Result](
    connecting: Awaitable[Result], host: str, port: int
) -> Result:
    """Wait for an attempt to connect.

    If the host was unreachable and is back, raise ConnectionError: a new attempt is then faster
    than TCP's next retransmission.
    """
    loop = asyncio.get_running_loop()

    async def probe() -> None:
        await asyncio.sleep(SLOW_CONNECT)
        failures = 0
        while not await accepts_connections(host, port, PROBE):
            failures += 1
            await asyncio.sleep(PROBE / 5)
        if failures:
            attempt.reschedule(loop.time())

    try:
        async with asyncio.timeout(None) as attempt:
            probing = loop.create_task(probe())
            try:
                return await connecting
            finally:
                probing.cancel()
    except TimeoutError:
        if attempt.expired():
            raise ConnectionError("it was cut off or slow until now") from None
        raise


def set_send_timeout(connection: Any, is_on: bool = True) -> None:
    """Make a socket fail when its data does not get through, if the system supports that."""
    set_tcp_option(connection, "TCP_USER_TIMEOUT", int(UNACKNOWLEDGED * 1000) * is_on)


def is_cut_off(connection: Any) -> bool:
    """Return whether TCP keeps retransmitting the data of a socket.  Only Linux reports that.

    Unlike `set_send_timeout`, this tolerates a peer that is only slow to read.
    """
    return retransmission_pause(connection) >= LONG_PAUSE


def enable_tcp_keepalive(connection: socket.socket) -> None:
    """Let a socket fail within ten seconds after the other machine has died."""
    with suppress(OSError):
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in (("KEEPIDLE", IDLE), ("KEEPINTVL", INTERVAL), ("KEEPCNT", PROBES)):
        set_tcp_option(connection, f"TCP_{option}", value)
