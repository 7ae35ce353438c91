"""Locks, and leaders, who hold a lock for as long as they can."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager, aclosing, asynccontextmanager, suppress
from secrets import token_hex
from types import TracebackType
from typing import Any, NamedTuple

from bloomish.runtime.client.errors import NodeUnavailable
from bloomish.runtime.state.asking import Asking
from bloomish.runtime.state.lease import GOODBYE, leased
from bloomish.runtime.state.watching import watched


class Held(NamedTuple):
    """What the holder of a lock gets."""

    token: int
    """The fencing token.  Each holder has a greater one than all before it."""


class Lock:
    """`async with Lock(node, "nightly") as held` waits for the lock, and releases it in the end.

    The first to ask gets it first.  If its holder dies, the lock is free again after `ttl`
    seconds.  If the lock is lost, for example because the network is cut, the block is cancelled,
    and `LeaseLost` is raised.
    """

    _prefix = "lock "

    def __init__(self, node: Asking, name: str, *, ttl: float = 30.0, owner: str = "") -> None:
        self._node = node
        self.name = name
        self.ttl = ttl
        self.owner = owner or node.address
        """Who holds the lock, as others see it."""
        self._blocks: dict[asyncio.Task[Any] | None, AbstractAsyncContextManager[Held]] = {}
        """The block of each task that holds the lock, or has held it until a moment ago."""

    async def __aenter__(self) -> Held:
        block = self._hold()
        held = await block.__aenter__()
        self._blocks[asyncio.current_task()] = block
        return held

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        fault: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        await self._blocks.pop(asyncio.current_task()).__aexit__(kind, fault, trace)

    @asynccontextmanager
    async def _hold(self) -> AsyncIterator[Held]:
        lock, claim = self._prefix + self.name, token_hex(8)

        async def ask(timeout: float) -> Held:
            answer = await self._node.ask(
                "lock.hold", lock, claim, self.owner, self.ttl, timeout=timeout, repeatable=True
            )
            return Held(answer.token)

        try:
            async with leased(ask, self.ttl, f"the lock {self.name}") as held:
                yield held
        finally:
            with suppress(NodeUnavailable):  # then the lease ends by itself
                await self._node.ask("lock.leave", lock, claim, timeout=GOODBYE, repeatable=True)

    async def holder(self) -> str | None:
        """Return the owner's name, as far as this node knows; None if nobody holds the lock."""
        for lock, _, owner in await self._node.contents("lock.holder"):
            if lock == self._prefix + self.name:
                return str(owner)
        return None

    async def holders(self) -> AsyncIterator[str | None]:
        """Yield who holds it now, if anybody does, and then each new holder; None for nobody."""
        async with aclosing(watched(self._node, "lock.holder", self._prefix + self.name)) as found:
            async for changes in found:
                last = changes[-1]  # within a tick, what is added comes after what is removed
                yield str(last.row[2]) if last.added else None


class Leader(Lock):
    """A lock that says who leads: `async with Leader(node, "scheduler") as term`.

    The others wait for their turn.
    """

    _prefix = "leader "
