"""Watches the memory of a node, and tells the members of its log when it is short of memory."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from typing import TYPE_CHECKING

from bloomish import ir
from bloomish.ir.service import SERVING, Written
from bloomish.runtime.network.context import ClientConnection, Context
from bloomish.runtime.node.clients.replies import reply
from bloomish.runtime.node.replica.admission import SHORTAGE
from bloomish.runtime.node.replica.peers import ask_all
from bloomish.runtime.node.status import memory
from bloomish.runtime.node.step.core import Core
from bloomish.runtime.node.step.life import Life

if TYPE_CHECKING:
    from bloomish.runtime.client.client import RemoteNode

LOOK, RELAXED_LOOK = 0.25, 1.0
"""Seconds between two checks: LOOK while more than half of the limit is used, else RELAXED_LOOK."""
TELL, BELIEVED = 1.0, 5.0
"""A replica reports its shortage again every TELL seconds.  The other replicas believe a report for
BELIEVED seconds.
"""
WITH_FEED = 3
"""The factor by which a write needs more memory if a feed keeps its old and its new row."""


class MemoryWatch:
    """The memory of one node, and the shortages that it has heard of."""

    def __init__(
        self,
        program: ir.Program,
        life: Life,
        core: Core,
        context: Context,
        wake: Callable[[], None],
    ) -> None:
        self._life, self._core, self._context, self._wake = life, core, context, wake
        self._shortage = memory.Shortage()
        service, names = program.service, (one.name for one in core.evaluator.program.collections)
        self._input = f"{SERVING}.{SHORTAGE}"
        self._admits = self._input in names
        self._tables = Written(service.source).tables if service and service.source else []
        self._short: dict[str, tuple[str, float]] = {}
        """Each member that is short of memory, with its usage and when it has said so."""
        self._telling: asyncio.Task[object] | None = None
        self._told, self._has_warned = 0.0, False
        self._most_rows = 0
        """The peak number of rows since the values of deleted rows were last freed."""
        self._reserved = 0
        """The bytes of the indexes that are not built yet.  The first deletion may build them, and
        it must find room even if the node has taken rows up to its limit."""
        self.usage: memory.Usage | None = None
        """The memory usage at the last check."""
        self.refusal = ""
        """Why the replica turns away calls that add rows, if it does."""
        if service and core.stalls:
            share = WITH_FEED if service.feed else 1
            core.stalls.watch.find_spare_memory = lambda: memory.spare(self._reserved) // share

    @property
    def verbs(self) -> dict[str, Callable[..., None]]:
        """The function that answers each request."""
        return {"short_of_memory": self._hear}

    async def run(self) -> None:
        """Check the memory usage periodically, for ever."""
        try:
            while True:
                await asyncio.sleep(LOOK if self._look() > 0.5 or self.refusal else RELAXED_LOOK)
        finally:
            if self._telling is not None:
                self._telling.cancel()

    def _look(self) -> float:
        self._reserved = self._core.evaluator.unbuilt_indexes() if self._life.begun else 0
        self.usage = usage = memory.usage(self._reserved)
        if usage.share >= memory.WARNING and not self._has_warned:
            self._context.log.warning("this node uses %s\n  help: %s", usage, memory.CURE)
        self._has_warned = usage.share >= memory.WARNING - 0.05 * self._has_warned
        if not self._life.begun:
            return usage.share
        rows = sum(map(self._core.evaluator.count, self._tables))
        self._save_memory(usage.share, rows)
        if self._admits:
            if self._shortage.holds(usage.share, rows):
                self._short[self._context.address] = str(usage), time.monotonic()
                self._tell(str(usage))
            else:
                self._short.pop(self._context.address, None)
            self._decide()
        return usage.share

    def _save_memory(self, share: float, rows: int) -> None:
        """Let the evaluator free unused values sooner, the nearer the limit is."""
        at_once = share >= memory.WARNING and rows < memory.SHRUNK * self._most_rows
        self._most_rows = rows if at_once else max(self._most_rows, rows)
        self._core.evaluator.save_memory(memory.thrift(share), at_once)

    def _tell(self, usage: str) -> None:
        async def tell(other: RemoteNode) -> object:
            from bloomish.runtime.client.copies import request  # takes long to import

            return await request(other, "short_of_memory", self._context.address, usage)

        now = time.monotonic()
        if now - self._told >= TELL and (self._telling is None or self._telling.done()):
            others = sorted(self._core.members - {self._context.address})
            self._told = now
            self._telling = asyncio.create_task(ask_all(self._context, others, tell))

    def _hear(self, client: ClientConnection, request: int, member: str, usage: str) -> None:
        if self._admits and member in self._core.members:
            self._short[member] = str(usage), time.monotonic()
            self._decide()
        reply(client, request, None)

    def _decide(self) -> None:
        now = time.monotonic()
        self._short = {name: one for name, one in self._short.items() if now - one[1] < BELIEVED}
        if bool(self._short) == bool(self.refusal):
            return
        if self._short:
            name, (usage, _) = min(self._short.items())
            self.refusal = f"no call may add rows, because {name} uses {usage}"
            self.refusal += f"\n  help: {memory.CURE}"
            self._context.log.error("%s", self.refusal)
        else:
            self.refusal = ""
            self._context.log.warning("calls may add rows again")
        self._core.evaluator.insert(self._input, [(self.refusal,)])
        self._wake()
