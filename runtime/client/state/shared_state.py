"""The objects with which a service uses the state that its instances share."""

from collections.abc import Awaitable
from typing import Any

from bloomish.runtime.client.session import Session
from bloomish.runtime.client.state.counter import Counter
from bloomish.runtime.client.state.last_write_wins import Latest
from bloomish.runtime.client.state.leaderboard import Leaderboard
from bloomish.runtime.client.state.lock import Leader, Lock
from bloomish.runtime.client.state.map import Map
from bloomish.runtime.client.state.node_interface import QueryableNode
from bloomish.runtime.client.state.queue import Queue
from bloomish.runtime.client.state.rate_limiter import Limiter
from bloomish.runtime.client.state.set import Set
from bloomish.runtime.evaluate.evaluator import Row


class SharedState:
    """The methods of a node that runs `bloomish.programs.state`: maps, locks, queues and more.

    An object costs nothing until it is used.  The replicas create it at its first use.
    """

    _session: Session

    def _request(self, verb: str, *arguments: object) -> Awaitable[Any]:
        return self._session.request(verb, *arguments)

    async def _rows(self, verb: str, *arguments: object) -> list[Row]:
        return await self._session.rows(verb, *arguments)

    def map(self: QueryableNode, name: str) -> Map:
        """Return a map whose keys change together.  It needs a majority of the replicas."""
        return Map(self, name)

    def lock(
        self: QueryableNode,
        name: str,
        *,
        ttl: float = 30.0,
        owner: str = "",
        timeout: float | None = None,
    ) -> Lock:
        """Return a lock: `async with node.lock("nightly") as held`."""
        return Lock(self, name, ttl=ttl, owner=owner, timeout=timeout)

    def leader(
        self: QueryableNode,
        name: str,
        *,
        ttl: float = 30.0,
        owner: str = "",
        timeout: float | None = None,
    ) -> Leader:
        """Return a lock that elects a leader: `async with node.leader("scheduler") as term`."""
        return Leader(self, name, ttl=ttl, owner=owner, timeout=timeout)

    def queue(self: QueryableNode, name: str) -> Queue:
        """Return a queue of jobs."""
        return Queue(self, name)

    def limiter(self: QueryableNode, name: str, limit: int, per: float = 1.0) -> Limiter:
        """Return a rate limit: at most `limit` requests in any `per` seconds, for each key."""
        return Limiter(self, name, limit, per)

    def counter(self: QueryableNode, name: str) -> Counter:
        """Return a counter, which never waits for other replicas."""
        return Counter(self, name)

    def set(self: QueryableNode, name: str) -> Set:
        """Return a set, which never waits for other replicas."""
        return Set(self, name)

    def latest(self: QueryableNode, name: str) -> Latest:
        """Return a map in which the latest write wins.  It never waits for other replicas."""
        return Latest(self, name)

    def leaderboard(self: QueryableNode, name: str) -> Leaderboard:
        """Return the best scores of players.  It never waits for other replicas."""
        return Leaderboard(self, name)
