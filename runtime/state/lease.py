"""Blocks that hold something for as long as they renew it.

A lease lasts `ttl` seconds from the moment *before* its last renewal was asked for.  Replicas count
from the moment when they heard of it, which is later.  So the client stops before anybody else
begins, and no clocks are compared.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import TypeVar

from bloomish.runtime.client.errors import LeaseLost, NodeUnavailable, RequestFailed

log = logging.getLogger("bloomish.client")

RENEWALS = 3
"""How often a lease is renewed while it lasts, so that some renewals may fail."""

SHORTEST = 1.0
"""Seconds.  Replicas look for leases that have ended twice per second."""

GOODBYE = 1.0
"""Seconds to wait for the answer when a lease is given back.  Without one, it ends by itself."""

Thing = TypeVar("Thing")


@asynccontextmanager
async def leased(
    ask: Callable[[float], Awaitable[Thing]], ttl: float, what: str
) -> AsyncIterator[Thing]:
    """Wait for a thing, and renew its lease until the end of the block.

    `ask` asks for the thing or renews the lease; it gets the seconds that this may take.  If the
    lease is lost, the block is cancelled, and `LeaseLost` is raised.
    """
    if not ttl >= SHORTEST:
        raise RequestFailed(
            f"{what}: a lease of {ttl:g} s is too short\n  help: `ttl` is at least {SHORTEST:g}"
        )
    loop = asyncio.get_running_loop()
    pause = ttl / RENEWALS
    asking = asyncio.Lock()
    said = ""

    async def attempt() -> tuple[Thing, float] | None:
        """Return the thing, and the time until which it is ours; None if there is no answer."""
        nonlocal said
        began = loop.time()
        try:
            return await ask(pause), began + ttl
        except NodeUnavailable as fault:
            if fault.cause not in ("", said):
                said = fault.cause
                log.warning("%s waits, because %s", what, said)
            await asyncio.sleep(began + pause - loop.time())
            return None

    async def renew(thing: Thing) -> None:
        while True:
            await asyncio.sleep(pause)
            async with asking:
                answer = await attempt()
            if deadline.expired():
                return
            if answer is not None:
                # After a gap, we may hold it again.  Somebody else may have had it in between.
                deadline.reschedule(answer[1] if answer[0] == thing else loop.time())

    while (answer := await attempt()) is None:
        pass
    thing, until = answer
    deadline = asyncio.timeout_at(until)
    lost = LeaseLost(f"{what}: the lease of {ttl:g} s ended before it was renewed")
    try:
        async with deadline:
            renewing = asyncio.create_task(renew(thing))
            try:
                yield thing
                # Work that blocks the event loop keeps the deadline from interrupting the block.
                if (end := deadline.when()) is not None and loop.time() >= end:
                    raise lost
                await asking.acquire()  # a renewal must not overtake what ends the lease
            finally:
                renewing.cancel()
    except TimeoutError:
        if not deadline.expired():
            raise
        raise lost from None
