"""Dials several replicas at once, so that silent ones do not hold up a client.

The first replica gets a head start, because it usually answers, and each connection costs its node
some work.  The others follow in waves of growing size.

Source: Schinazi, Pauly, "Happy Eyeballs Version 2" (RFC 8305).
"""

import asyncio
from collections import deque
from collections.abc import Callable, Coroutine, Mapping, Sequence
from typing import Any

from bloomish.runtime.client.connection import NodeConnection

HEAD_START = 0.2
"""Seconds between two waves, unless all attempts so far have ended earlier."""
GROWTH = 8
"""Each wave dials this many times more replicas than the one before."""

Attempt = asyncio.Task[NodeConnection | None]


async def best_connection(
    names: Sequence[str],
    dial: Callable[[str], Coroutine[Any, Any, NodeConnection | None]],
    preferred: str = "",
    avoided: str = "",
) -> NodeConnection | None:
    """Return a connection to a replica that is ready, or else to any.  Close all others.

    `dial` returns None if a replica does not answer in time.  No other replica is chosen while
    `preferred` may still answer.  `avoided` is chosen only if no other replica is ready.
    """
    loop = asyncio.get_running_loop()
    waiting = deque(names)
    attempts: dict[str, Attempt] = {}
    wave_size = 1
    next_wave = loop.time()
    chosen = None
    try:
        while (chosen := _unbeatable_connection(attempts, preferred, avoided)) is None:
            running = [attempt for attempt in attempts.values() if not attempt.done()]
            if waiting and (not running or loop.time() >= next_wave):
                for _ in range(min(wave_size, len(waiting))):
                    name = waiting.popleft()
                    attempts[name] = loop.create_task(dial(name))
                wave_size *= GROWTH
                next_wave = loop.time() + HEAD_START
            elif running:
                seconds = next_wave - loop.time() if waiting else None
                await asyncio.wait(running, timeout=seconds, return_when=asyncio.FIRST_COMPLETED)
            else:
                answered = _welcomed_connections(attempts)
                chosen = answered.get(preferred or avoided) or next(iter(answered.values()), None)
                break
        return chosen
    finally:

        def close_unless_chosen(attempt: Attempt) -> None:
            if not attempt.cancelled() and attempt.exception() is None:
                connection = attempt.result()
                if connection is not None and connection is not chosen:
                    connection.close()

        for attempt in attempts.values():
            attempt.cancel()
            attempt.add_done_callback(close_unless_chosen)


def _welcomed_connections(attempts: Mapping[str, Attempt]) -> dict[str, NodeConnection]:
    """Return the connections that have been welcomed so far, in the order of their attempts."""
    results = {name: attempt.result() for name, attempt in attempts.items() if attempt.done()}
    return {name: connection for name, connection in results.items() if connection is not None}


def _unbeatable_connection(
    attempts: Mapping[str, Attempt], preferred: str, avoided: str
) -> NodeConnection | None:
    """Return a connection that no later answer can beat, if there is one."""
    if preferred in attempts and not attempts[preferred].done():
        return None
    for name, connection in _welcomed_connections(attempts).items():
        if name != avoided and not connection.welcome.result().get("why_not_ready"):
            return connection
    return None
