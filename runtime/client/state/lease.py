"""Runs a block while it holds a lease, such as a lock or a job, and keeps renewing the lease.

A lease lasts `ttl` seconds from the moment *before* its last renewal was asked for.  Replicas count
from the moment when they heard of it, which is later.  So the client stops before anybody else
begins, and no clocks are compared.
"""

import asyncio
import logging
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from math import inf

from bloomish.runtime.client.errors import LeaseLost, NodeUnavailable, RequestFailed, TimedOut
from bloomish.runtime.client.state.node_interface import validate_duration

log = logging.getLogger("bloomish.client")

RENEWALS = 3
"""How often a lease is renewed while it lasts, so that some renewals may fail."""

SHORTEST = 1.0
"""The shortest lease, in seconds.  Replicas look for expired leases twice per second."""

GOODBYE = 1.0
"""Seconds to wait for the answer when a lease is given back.  Without an answer, the lease expires
by itself."""

FIRST = 2.0
"""Seconds that the first answer may take, however short the timeout is."""
TIMEOUT = 10.0
"""Seconds that the first answer may take if the timeout is 0."""


class Leased:
    """A resource that a `with` block holds under a lease, such as a lock or a job."""

    _clock: Callable[[], float] = float
    _until = inf

    @property
    def lost(self) -> bool:
        """Whether the lease has ended before its block.  Any thread can ask, at any time."""
        return self._clock() >= self._until

    def __getstate__(self) -> dict[str, object]:
        """Leave out the lease, so that a job can be sent to another process."""
        return {name: value for name, value in vars(self).items() if not name.startswith("_")}


@asynccontextmanager
async def hold_lease[Thing](
    ask: Callable[[float], Awaitable[Thing | None]],
    ttl: float,
    what: str,
    timeout: float | None = None,
    ask_once: Callable[[float], Awaitable[Thing | None]] | None = None,
) -> AsyncIterator[Thing]:
    """Wait for a resource, such as a lock or a job, and renew its lease during the block.

    `ask` requests the resource or renews the lease.  Its argument is a time-out in seconds.  If the
    lease is lost, the block is cancelled, and `LeaseLost` is raised.

    With a `timeout`, `ask_once` is called first.  It takes the resource only if nobody holds it.
    """
    if not (isinstance(ttl, (int, float)) and ttl >= SHORTEST):
        raise RequestFailed(
            f"{what}: a lease cannot last {ttl!r} seconds", fix=f"`ttl` is at least {SHORTEST:g}"
        )
    loop = asyncio.get_running_loop()
    pause = ttl / RENEWALS
    asking = asyncio.Lock()
    said = ""
    silence = NodeUnavailable(what)

    async def try_acquire(
        how: Callable[[float], Awaitable[Thing | None]], seconds: float
    ) -> tuple[Thing | None, float] | None:
        """Return the resource, and the time at which its lease ends; None without an answer."""
        nonlocal said, silence
        began = loop.time()
        try:
            return await how(seconds), began + ttl
        except NodeUnavailable as fault:
            silence = fault
            if fault.cause not in ("", said):
                said = fault.cause
                log.warning("%s waits, because %s", what, said)
            await asyncio.sleep(began + seconds - loop.time())
            return None

    def lasts(until: float) -> None:
        deadline.reschedule(until)
        lease._until = until

    async def renew_lease() -> None:
        while True:
            await asyncio.sleep(pause)
            async with asking:
                answer = await try_acquire(ask, pause)
            if deadline.expired() or lease.lost:
                return
            if answer is not None:
                # After a gap we may hold the lease again, although somebody else may have held it
                # in between.
                lasts(answer[1] if _is_same_lease(answer[0], thing) else loop.time())

    answer = None
    end = inf
    if timeout is not None:
        assert ask_once is not None
        end = loop.time() + validate_duration("timeout", timeout, endless=True)
        first_end = max(end, loop.time() + (FIRST if timeout else TIMEOUT))
        while answer is None and (left := first_end - loop.time()) > 0:
            answer = await try_acquire(ask_once, min(pause, left))
        if answer is None and not timeout:
            raise silence  # nobody knows whether the lock, job or permit is free
    while answer is None or (thing := answer[0]) is None:
        if (left := end - loop.time()) <= 0:
            why = f", because {said}" if said else ""
            raise TimedOut(f"{what} was not to be had within {timeout:g} s{why}")
        answer = await try_acquire(ask, min(pause, left))
    lease = thing if isinstance(thing, Leased) else Leased()
    lease._clock = loop.time
    deadline = asyncio.timeout(None)
    lost = LeaseLost(f"{what}: the lease of {ttl:g} s ended before it was renewed")
    try:
        async with deadline:
            lasts(answer[1])
            renewing = asyncio.create_task(renew_lease())
            try:
                yield thing
                # Work that blocks the event loop keeps the deadline from interrupting the block.
                if lease.lost:
                    raise lost
                await asking.acquire()  # a renewal must not overtake the lease's release
            finally:
                renewing.cancel()
                lease._until = -inf if deadline.expired() or lease.lost else inf
    except TimeoutError:
        if not deadline.expired():
            raise
        raise lost from None


def _is_same_lease(first: object, second: object) -> bool:
    """Return whether two answers name the same lock token or job number.

    Only their first items are compared, because the user's block may change the others.
    """
    if isinstance(first, tuple) and isinstance(second, tuple):
        return first[:1] == second[:1]
    return first == second
