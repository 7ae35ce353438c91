"""Starts sessions that call again as soon as they are answered, and counts their calls."""

import time
from typing import cast

from benchmarks.etcd import Played
from bloomish.runtime.client.client import RemoteNode

WARM = 20
"""How many calls each session makes before the measurement."""
TURNS = 10
"""How often the sessions and their peer take turns, because a machine's speed changes."""


class Sessions:
    """The sessions of a node. Each continues to the number in `go`, and reports in `done`."""

    def __init__(self, node: RemoteNode) -> None:
        self.last = 0
        """The number of calls that the sessions have made."""
        self._node = node
        self._done = node.watch("done")

    async def play(self, sessions: int, each: int) -> float:
        """Run this many sessions with this many calls each, and return the seconds."""
        first, self.last = self.last + 1, self.last + each
        started = time.perf_counter()
        await self._node.insert("go", [(one, first, self.last) for one in range(sessions)])
        await self._done.take(sessions)
        return time.perf_counter() - started

    async def took(self) -> list[float]:
        """Return the seconds that some calls of the last `play` took."""
        return [cast(float, row[0]) for row in await self._node.contents("took")]

    async def filling(self, sessions: int, seconds: float) -> int:
        """Return how many calls per session take about this many seconds, after a warm-up."""
        each, elapsed = WARM, 0.0
        await self.play(sessions, each)
        while elapsed < seconds / 10:
            each *= 2
            elapsed = await self.play(sessions, each)
        return round(each * seconds / elapsed)


class Calls:
    """The sessions of a node, whose next turns take as long as asked for."""

    def __init__(self, client: RemoteNode) -> None:
        self._sessions = Sessions(client)
        self._each: dict[int, int] = {}
        """By the number of clients: how many calls of each one fill a turn."""

    async def warm_up(self, clients: int, seconds: float) -> None:
        self._each[clients] = await self._sessions.filling(clients, seconds)

    async def play(self, clients: int, seconds: float) -> Played:
        """Return how many calls take about this many seconds, judging by the last turn."""
        each = self._each[clients]
        elapsed = await self._sessions.play(clients, each)
        self._each[clients] = max(WARM, round(each * seconds / elapsed))
        return Played(clients * each, elapsed, await self._sessions.took())
