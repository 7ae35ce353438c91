"""Watches the memory of a node, and sets the brakes of `clients/admission.py` when it is short.

A call is abandoned only if its estimate also exceeds 16 MiB.  If its rows need more than 1 MiB, the
estimate includes the views over the tables that it changes.  With a change feed, the estimate is
multiplied by three.
"""

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass

from bloomish import ir
from bloomish.ir.errors import Message, pluralize
from bloomish.ir.service_structure import Written
from bloomish.runtime.network.connection_context import ConnectionContext
from bloomish.runtime.node.clients.admission import Admission
from bloomish.runtime.node.recovery.endless_recursion import EndlessRecursions
from bloomish.runtime.node.status import memory_usage
from bloomish.runtime.node.step.core import Core
from bloomish.runtime.node.step.lifecycle import Lifecycle
from bloomish.runtime.node.step.tick_loop import TickLoop

CLOSE_LOOK = 0.05
"""Seconds between two checks from the warning on, and for a program with a recursion over ticks."""
LOOK = 0.25
"""Seconds between two checks above half of the limit."""
RELAXED_LOOK = 1.0
"""Seconds between two checks below half of the limit."""
WITH_FEED = 3
"""The factor by which a write needs more memory if a feed keeps its old and its new row."""


@dataclass
class _ShortageLevel:
    """One degree of shortage, and what it forbids."""

    what: str
    shortage: memory_usage.MemoryShortage
    refusal: str = ""


class MemoryMonitor:
    """The memory of one node."""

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
            _ShortageLevel("add rows", memory_usage.MemoryShortage()),
            _ShortageLevel(
                "both add and delete rows", memory_usage.MemoryShortage(memory_usage.CRITICAL_USAGE)
            ),
        )
        service = program.service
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

    async def run(self) -> None:
        """Check the memory usage periodically, for ever."""
        while True:
            share = self._check_usage()
            self._admission.review()  # a queue may have grown
            pause = LOOK if share > 0.5 or self._admission.has_queues else RELAXED_LOOK
            is_close = share >= memory_usage.WARNING or self._recursions
            await asyncio.sleep(CLOSE_LOOK if is_close else pause)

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
        for level in self._levels:
            self._update_shortage(level, usage, counts)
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

    def _update_shortage(
        self, level: _ShortageLevel, usage: memory_usage.MemoryUsage, counts: Mapping[str, int]
    ) -> None:
        is_short = level.shortage.should_refuse_rows(usage.share, sum(counts.values()))
        if is_short == bool(level.refusal):
            return
        request = "call" if self._is_service else "insert"
        if is_short:
            growth = "" if self._is_service else self._growth_text(counts)
            what = f"no {request} may {level.what}, because {self._context.address} uses {usage}"
            level.refusal = str(Message(what + growth, memory_usage.FIX))
            self._context.log.error("%s", level.refusal)
        else:
            level.refusal = ""
            self._context.log.warning("%ss may %s again", request, level.what)
        self._admission.set_shortages(*(level.refusal for level in self._levels))
