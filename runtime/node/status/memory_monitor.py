"""Watches the memory of a node, and tells the members of its log when it is short of memory.

A service then turns calls away by its rules: see `replica/admission_control.py`.  Any other program
refuses inserts, at the same levels: see `clients/admission.py`.

A call is abandoned only if its estimate also exceeds 16 MiB.  If its rows need more than 1 MiB, the
estimate includes the views over the tables that it changes.  With a change feed, the estimate is
multiplied by three.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING

from bloomish import ir
from bloomish.ir.errors import pluralize
from bloomish.ir.service_structure import SERVING, Written
from bloomish.runtime.network.connection_context import ClientConnection, ConnectionContext
from bloomish.runtime.node.clients.admission import Admission
from bloomish.runtime.node.clients.reply_packing import send_reply
from bloomish.runtime.node.recovery.endless_recursion import EndlessRecursions
from bloomish.runtime.node.replica.admission_control import CRITICAL_SHORTAGE, SHORTAGE
from bloomish.runtime.node.replica.peer_requests import ask_all_nodes
from bloomish.runtime.node.status import memory_usage
from bloomish.runtime.node.step.core import Core
from bloomish.runtime.node.step.lifecycle import Lifecycle
from bloomish.runtime.node.step.tick_loop import TickLoop

if TYPE_CHECKING:
    from bloomish.runtime.client.client import RemoteNode

CLOSE_LOOK = 0.05
"""Seconds between two checks from the warning on."""
LOOK = 0.25
"""Seconds between two checks above half of the limit."""
RELAXED_LOOK = 1.0
"""Seconds between two checks below half of the limit."""
TELL = 1.0
"""Seconds after which a replica reports its shortage again."""
BELIEVED = 5.0
"""Seconds for which the other replicas believe such a report."""
WITH_FEED = 3
"""The factor by which a write needs more memory if a feed keeps its old and its new row."""


@dataclass
class _ShortageLevel:
    """One degree of shortage: the input that tells the rules, and the verb that tells members."""

    input: str
    verb: str
    what: str
    shortage: memory_usage.MemoryShortage
    short: dict[str, tuple[str, float]] = field(default_factory=dict)
    """Each member that is short of memory, with its usage and when it has said so."""
    telling: asyncio.Task[object] | None = None
    told: float = 0.0
    refusal: str = ""


class MemoryMonitor:
    """The memory of one node, and the shortages that it has heard of."""

    def __init__(
        self,
        program: ir.Program,
        lifecycle: Lifecycle,
        core: Core,
        context: ConnectionContext,
        loop: TickLoop,
        admission: Admission,
    ) -> None:
        self._lifecycle = lifecycle
        self._core = core
        self._context = context
        self._loop = loop
        self._admission = admission
        self._is_service = program.service is not None
        self._levels = (
            _ShortageLevel(SHORTAGE, "short_of_memory", "add rows", memory_usage.MemoryShortage()),
            _ShortageLevel(
                CRITICAL_SHORTAGE,
                "out_of_memory",
                "both add and delete rows",
                memory_usage.MemoryShortage(memory_usage.CRITICAL_USAGE),
            ),
        )
        service = program.service
        names = (collection.name for collection in core.evaluator.program.collections)
        self._admits = f"{SERVING}.{SHORTAGE}" in names
        tables = [] if service else [one.name for one in program.collections if one.kind == "table"]
        self._tables = Written(service.source).tables if service and service.source else tables
        self._recursions = (
            None if service else EndlessRecursions(program, core.evaluator, core.recovery.suspended)
        )
        self._usual_rows: dict[str, int] = {}
        """The rows of each table at the last check below the warning."""
        self._has_warned = False
        self._most_rows = 0
        """The peak number of rows since the values of deleted rows were last freed."""
        self._reserved = 0
        """The bytes of the indexes that are not built yet.  A later call may build them, and
        it must find room even if the node has taken rows up to its limit."""
        self.usage: memory_usage.MemoryUsage | None = None
        """The memory usage at the last check."""
        if service and core.recovery.stalls:
            share = WITH_FEED if service.feed else 1
            core.recovery.stalls.watch.find_spare_memory = lambda: (
                memory_usage.spare_bytes_for_calls(self._reserved) // share
            )

    @property
    def refusal_reason(self) -> str:
        """Why the replica turns away calls that add rows, if it does."""
        return self._levels[0].refusal

    @property
    def request_handlers(self) -> dict[str, Callable[..., None]]:
        """The function that answers each request."""
        return {level.verb: partial(self._handle_shortage_report, level) for level in self._levels}

    async def run(self) -> None:
        """Check the memory usage periodically, for ever."""
        try:
            while True:
                share = self._check_usage()
                pause = (
                    LOOK if share > 0.5 or self.refusal_reason or self._recursions else RELAXED_LOOK
                )
                is_growing = self._recursions is not None and self._recursions.are_growing
                is_close = share >= memory_usage.WARNING or is_growing
                await asyncio.sleep(CLOSE_LOOK if is_close else pause)
        finally:
            for telling in filter(None, (level.telling for level in self._levels)):
                telling.cancel()

    def _check_usage(self) -> float:
        self._reserved = self._core.evaluator.unbuilt_indexes() if self._lifecycle.begun else 0
        self.usage = usage = memory_usage.memory_usage(self._reserved)
        if usage.share >= memory_usage.WARNING and not self._has_warned:
            self._context.log.warning("this node uses %s\n  help: %s", usage, memory_usage.FIX)
        self._has_warned = usage.share >= memory_usage.WARNING - 0.05 * self._has_warned
        if not self._lifecycle.begun:
            return usage.share
        counts = {table: self._core.evaluator.count(table) for table in self._tables}
        rows = sum(counts.values())
        if usage.share < memory_usage.WARNING:
            self._usual_rows = counts
        self._tune_evaluator_memory(usage.share, rows)
        self._check_recursions()
        if self._is_service and not self._admits:
            return usage.share
        for level in self._levels:
            if level.shortage.should_refuse_rows(usage.share, rows):
                text = str(usage) if self._is_service else f"{usage}{self._growth_text(counts)}"
                level.short[self._context.address] = text, time.monotonic()
                if self._is_service:
                    self._notify_members(level, text)
            else:
                level.short.pop(self._context.address, None)
            self._update_shortage(level)
        return usage.share

    def _growth_text(self, counts: Mapping[str, int]) -> str:
        """Return which table has gained most rows since the memory was ample."""
        if not any(counts.values()):
            return ""
        table = max(
            counts, key=lambda name: (counts[name] - self._usual_rows.get(name, 0), counts[name])
        )
        return f". The table {table} has grown most, to {pluralize(counts[table], 'row')}"

    def _check_recursions(self) -> None:
        def share_with(further: int) -> float:
            return memory_usage.memory_usage(self._reserved + further).share

        if self._recursions:
            suspended = len(self._core.recovery.suspended.views)
            for failure in self._recursions.check(self._loop.settled, share_with):
                self._context.log.error("a rule is suspended: %s", failure)
            if suspended != len(self._core.recovery.suspended.views):
                self._loop.schedule_tick()

    def _tune_evaluator_memory(self, share: float, rows: int) -> None:
        """Let the evaluator free unused values sooner, the nearer the limit is."""
        at_once = share >= memory_usage.WARNING and rows < memory_usage.SHRUNK * self._most_rows
        self._most_rows = rows if at_once else max(self._most_rows, rows)
        self._core.evaluator.save_memory(memory_usage.memory_pressure_level(share), at_once)

    def _notify_members(self, level: _ShortageLevel, usage: str) -> None:
        async def notify_peer(other: RemoteNode) -> object:
            from bloomish.runtime.client.store_download import (
                request_if_supported,  # takes long to import
            )

            return await request_if_supported(other, level.verb, self._context.address, usage)

        now = time.monotonic()
        if now - level.told >= TELL and (level.telling is None or level.telling.done()):
            others = sorted(self._core.replica.members - {self._context.address})
            level.told = now
            level.telling = asyncio.create_task(ask_all_nodes(self._context, others, notify_peer))

    def _handle_shortage_report(
        self, level: _ShortageLevel, client: ClientConnection, request: int, member: str, usage: str
    ) -> None:
        if self._admits and member in self._core.replica.members:
            level.short[member] = str(usage), time.monotonic()
            self._update_shortage(level)
        send_reply(client, request, None)

    def _update_shortage(self, level: _ShortageLevel) -> None:
        now = time.monotonic()
        level.short = {
            name: shortage for name, shortage in level.short.items() if now - shortage[1] < BELIEVED
        }
        if bool(level.short) == bool(level.refusal):
            return
        request = "call" if self._is_service else "insert"
        if level.short:
            name, (usage, _) = min(level.short.items())
            level.refusal = f"no {request} may {level.what}, because {name} uses {usage}"
            level.refusal += f"\n  help: {memory_usage.FIX}"
            self._context.log.error("%s", level.refusal)
        else:
            level.refusal = ""
            self._context.log.warning("%ss may %s again", request, level.what)
        if self._is_service:
            self._core.evaluator.insert(f"{SERVING}.{level.input}", [(level.refusal,)])
            self._loop.schedule_tick()
        else:
            self._admission.set_shortages(*(level.refusal for level in self._levels))
