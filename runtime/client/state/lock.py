"""Locks and leader election.  A leader holds a lock for as long as it can."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager, aclosing, asynccontextmanager, suppress
from secrets import token_hex
from types import TracebackType
from typing import Any, NamedTuple

from bloomish.runtime.client.errors import NodeUnavailable
from bloomish.runtime.client.state.lease import GOODBYE, Leased, hold_lease
from bloomish.runtime.client.state.node_interface import (
    QueryableNode,
    require_input,
    validate_object_name,
)
from bloomish.runtime.client.state.object_row_reader import ObjectView


class _FencingToken(NamedTuple):
    token: int
    """The fencing token.  Each holder has a greater one than all before it."""


class Held(_FencingToken, Leased):
    """What the holder of a lock gets: the `token`, and whether the lock is `lost`."""


class Lock:
    """`async with Lock(node, "nightly") as held` waits for the lock, and releases it in the end.

    The first to ask gets it first.  If its holder dies, the lock is free again after `ttl`
    seconds.  If the lock is lost, for example because the network is cut, the block is cancelled,
    and `LeaseLost` is raised.

    After `timeout` seconds of waiting, `TimedOut` is raised.  With 0, there is only one attempt.
    """

    _prefix = "lock "

    def __init__(
        self,
        node: QueryableNode,
        name: str,
        *,
        ttl: float = 30.0,
        owner: str = "",
        timeout: float | None = None,
    ) -> None:
        self._node = node
        self.name = validate_object_name(name)
        self.ttl = ttl
        self.timeout = timeout
        self.owner = owner or node.address
        """Who holds the lock, as others see it."""
        self._blocks: dict[asyncio.Task[Any] | None, AbstractAsyncContextManager[Held]] = {}
        """The context manager of each task that holds the lock, or has just released it."""

    async def __aenter__(self) -> Held:
        block = self._hold_lock()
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
    async def _hold_lock(self) -> AsyncIterator[Held]:
        lock = self._prefix + self.name
        claim = token_hex(8)

        is_in_line = False

        async def ask(timeout: float, question: str = "lock.hold") -> Held | None:
            nonlocal is_in_line
            is_in_line = True
            answer = await self._node.ask(
                question, lock, claim, self.owner, self.ttl, timeout=timeout, repeatable=True
            )
            is_in_line = not answer.collection.endswith("busy")
            return Held(answer.token) if is_in_line else None

        async def ask_once(timeout: float) -> Held | None:
            return await ask(timeout, require_input(self._node, "lock.attempt", "a timeout"))

        try:
            what = f"the lock {self.name}"
            async with hold_lease(ask, self.ttl, what, self.timeout, ask_once) as held:
                yield held
        finally:
            if is_in_line:
                with suppress(NodeUnavailable):  # then the lease ends by itself
                    await self._node.ask(
                        "lock.leave", lock, claim, timeout=GOODBYE, repeatable=True
                    )

    async def holder(self) -> str | None:
        """Return the owner's name, as far as this node knows; None if nobody holds the lock."""
        owners = [str(owner) async for rows in self._object_view().rows() for _, owner in rows]
        return owners[0] if owners else None

    async def holders(self) -> AsyncIterator[str | None]:
        """Yield the current holder, if any, and then each new holder.  None means nobody."""
        async with aclosing(self._object_view().changes()) as found:
            async for rows in found:
                if rows:
                    last = rows[-1]  # within a tick, added rows come after removed rows
                    yield str(last[1]) if len(last) > 1 else None

    def _object_view(self) -> ObjectView:
        return ObjectView(self._node, "lock.holder", self._prefix + self.name)


class Leader(Lock):
    """A lock that says who leads: `async with Leader(node, "scheduler") as term`.

    The others wait for their turn.
    """

    _prefix = "leader "
