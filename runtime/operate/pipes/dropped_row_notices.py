"""Tells a source or a sink of the rows that the nodes drop while it runs.

Before it ends, a source waits up to ten seconds until the nodes have processed its rows.  It says
so if they still work then.
"""

import asyncio
import time
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

from bloomish.ir.errors import pluralize
from bloomish.runtime.client.client import RequestFailed
from bloomish.runtime.network.node_status import Status
from bloomish.runtime.node.status.dropped_rows_text import DropKey, drop_counts, drop_text
from bloomish.runtime.operate.cluster.node_timeouts import node_timeout
from bloomish.runtime.operate.cluster.quiescence import QuiescenceDetector
from bloomish.runtime.operate.pipes.node_connections import NodeConnections, WaitReporter

DROPPED = "dropped by the nodes"
"""The name under which a command counts these rows."""
# Seconds between two looks at the nodes: while the command runs, and at its end.
LOOK_EVERY = 2.0
NAP = 0.05
TIMEOUT = 10.0
"""For how many seconds a source that has ended waits until the nodes have processed its rows."""


class DropWatch:
    """Follows the nodes' counts of dropped rows, and adds their growth to `counts[DROPPED]`."""

    def __init__(self, nodes: NodeConnections, notes: WaitReporter, counts: Counter[str]) -> None:
        self.counted_elsewhere: set[tuple[str, DropKey]] = set()
        """The nodes, collections and kinds whose rows the command counts by itself."""
        self._nodes = nodes
        self._notes = notes
        self._counts = counts
        self._known: dict[str, Counter[DropKey]] = {}
        self._looking = asyncio.Lock()

    @asynccontextmanager
    async def watch_periodically(self) -> AsyncIterator[int]:
        """Look at the nodes now and then.  Yield how many rows they had dropped before.

        All rows of a node that is down now will count as new.
        """
        statuses = await self._statuses()
        self._known = {name: drop_counts(status) for name, status in statuses.items()}
        task = asyncio.create_task(self._poll_forever())
        try:
            yield sum(known.total() for known in self._known.values())
        finally:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)

    async def _poll_forever(self) -> None:
        while True:
            await asyncio.sleep(LOOK_EVERY)
            await self.count_new_drops()

    async def _statuses(self) -> dict[str, Status]:
        statuses = {}
        for name in self._nodes.names:
            with suppress(RequestFailed):
                statuses[name] = await self._nodes.ask(name, "status")
        return statuses

    async def count_new_drops(self) -> dict[str, Status]:
        """Count the rows that were dropped since the last look.  Return the statuses."""
        async with self._looking:
            statuses = await self._statuses()
            for name, status in statuses.items():
                current = drop_counts(status)
                for key, rows in (current - self._known.get(name, Counter())).items():
                    if (name, key) not in self.counted_elsewhere:
                        self._counts[DROPPED] += rows
                        self._notes.report_once(
                            (name, key), f"{name} has dropped {drop_text(key, rows)}"
                        )
                self._known[name] = current
        return statuses

    async def watch_until_quiescent(self) -> None:
        """Look until the running nodes have no work left.  A busy cluster may never get there."""
        rest = QuiescenceDetector(NAP)
        seconds = node_timeout(TIMEOUT)
        end = time.monotonic() + seconds
        while (asked := time.monotonic()) < end:
            if rest.is_quiescent(await self.count_new_drops(), asked, time.monotonic()):
                return
            await asyncio.sleep(NAP)
        self._notes.say(
            f"NOTE: the nodes still work after {pluralize(int(seconds), 'second')}. "
            "`bloomish status` shows the rows that they drop from now on"
        )
