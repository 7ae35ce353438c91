"""A rate limit that all instances of an application share."""

import asyncio
from dataclasses import dataclass
from math import inf
from typing import Any

from bloomish.runtime.client.errors import TimedOut
from bloomish.runtime.client.state.node_interface import (
    QueryableNode,
    require_input,
    validate_count,
    validate_duration,
)
from bloomish.runtime.client.state.value_validation import validate_key


@dataclass(frozen=True)
class Permit:
    """The answer of a limiter, which is true if the request is allowed."""

    allowed: bool
    retry_after: float = 0.0
    """If the request is not allowed: the seconds until the next request can be allowed."""

    def __bool__(self) -> bool:
        return self.allowed


class Limiter:
    """Allows at most `limit` requests in any `per` seconds, for each key.

    It needs a majority of the replicas.  A request that is not allowed does not count.
    """

    def __init__(self, node: QueryableNode, name: str, limit: int, per: float) -> None:
        self._node = node
        self.name = name
        self.limit = validate_count("limit", limit)
        self.per = validate_duration("per", per, zero=False)

    async def allow(self, key: Any = "") -> Permit:
        """Count a request if the limit allows it: `if await limiter.allow(user)`."""
        question = require_input(self._node, "limiter.take", "a limiter")
        answer = await self._node.ask(
            question, (self.name, validate_key(key)), self.limit, self.per
        )
        return (
            Permit(True) if answer.collection.endswith("allowed") else Permit(False, answer.seconds)
        )

    async def wait(self, key: Any = "", *, timeout: float | None = None) -> None:
        """Wait until a request is allowed.  Raise `TimedOut` if that would take too long."""
        clock = asyncio.get_running_loop().time
        seconds = inf if timeout is None else validate_duration("timeout", timeout, endless=True)
        end = clock() + seconds
        while not (permit := await self.allow(key)):
            if clock() + permit.retry_after > end:
                raise TimedOut(f"the limiter {self.name} allows no request within {timeout:g} s")
            await asyncio.sleep(permit.retry_after)
