"""Polls the nodes of a cluster.  All open pages share one poll."""

import asyncio
import time
from collections.abc import Callable, Mapping
from secrets import token_hex
from typing import Any

from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_status import Statuses
from bloomish.runtime.operate.cluster.cluster import Member
from bloomish.runtime.operate.cluster.status_polling import fetch_statuses
from bloomish.runtime.web.console.cluster_overview import build_overview
from bloomish.runtime.web.console.traffic_history import TrafficHistory

PAUSE = 1.5
"""For how many seconds all pages share the last statuses."""


class StatusPoller:
    """The statuses of a cluster, and their history."""

    def __init__(
        self, file: Callable[[], ClusterFile], members: Mapping[str, Member] | None = None
    ) -> None:
        self.file = file
        self._members = members or {}
        self._id = token_hex(8)
        """Tells an open page that another server has taken the port."""
        self._history = TrafficHistory()
        self._lock = asyncio.Lock()
        self._looked: tuple[ClusterFile, Statuses] | None = None
        self._ended = 0.0

    async def poll(self) -> tuple[ClusterFile, Statuses]:
        """Return the cluster file and the statuses.  Raise BloomishError if that file is bad."""
        async with self._lock:
            if self._looked is None or time.monotonic() - self._ended > PAUSE:
                file = self.file()
                began = time.time()
                statuses = await fetch_statuses(file, traffic=True)
                self._history.add(began, statuses)
                self._looked = (file, statuses)
                self._ended = time.monotonic()
            return self._looked

    async def last_poll(self) -> tuple[ClusterFile, Statuses]:
        """Return the result of the last poll, without waiting for a node that hangs now."""
        return self._looked or await self.poll()

    async def overview(self, after: float) -> dict[str, Any]:
        """Return the overview, with the traffic after a time."""
        file, statuses = await self.poll()
        recent = self._history.last_minute()
        return build_overview(file, statuses, recent, self._members) | {
            "server": self._id,
            "time": recent.end,
            "recent": recent.as_json(),
            "intervals": [interval.as_json() for interval in self._history.intervals_after(after)],
            "changes": list(self._history.changes),
        }
