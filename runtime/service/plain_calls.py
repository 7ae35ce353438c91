"""Lets the engine pack the plain calls of a client, and read their answers.

A call is *plain* if it has no options, and arguments only by position.  Most calls are, and succeed
at once.  For them, Python only waits for a future.  At anything else, such as a refusal, a time-out
or a lost connection, the engine *releases* the call.  It then is a `Request` like any other.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Any, NamedTuple, Protocol, Self

from bloomish import _engine
from bloomish.runtime.client.requests import BATCH, BATCH_OF_READS, QUESTION_MAXIMUM, Request
from bloomish.runtime.client.waking import Waiter, wake
from bloomish.runtime.network.framing import pack, unpack_value
from bloomish.runtime.service.answers import Ok
from bloomish.runtime.service.tokens import Token
from bloomish.runtime.service.wire import Attempts, Signature, new_ids, token_of


class HasToken(Protocol):
    """A `Caller`."""

    token: Token


class Terms(NamedTuple):
    """What the engine needs for all calls."""

    longest: int
    """How many bytes a question may have, so that a full batch fits into a message."""
    most_operations: int
    most_queries: int
    future: type[asyncio.Future[Any]]
    future_options: dict[str, Any]
    new_ids: Callable[[int], list[str]]
    new_ok: Callable[[tuple[Any, ...]], Any]
    pack: Callable[[object], bytes]
    unpack_rows: Callable[[Signature, bytes], list[Any]]


def _unpack_rows(signature: Signature, ranked: bytes) -> list[Any]:
    return signature.rows(unpack_value(ranked))


class PlainCalls(_engine.PlainCalls):
    """The plain calls of one session.  It takes only the operations that it has learnt."""

    caller: HasToken
    _waiters: list[Waiter]
    released: dict[asyncio.Future[Any], tuple[Attempts, Request]]
    """By its future: each released call, until its caller goes on with it."""

    def __new__(cls, caller: HasToken, loop: asyncio.AbstractEventLoop) -> Self:
        limits = QUESTION_MAXIMUM // (BATCH + 1), BATCH, BATCH_OF_READS
        future = asyncio.Future, {"loop": loop}
        new_ok = partial(tuple.__new__, Ok)
        self = super().__new__(cls, Terms(*limits, *future, new_ids, new_ok, pack, _unpack_rows))
        self.caller, self._waiters, self.released = caller, [], {}
        return self

    def without_successes(self, body: bytes) -> bytes:
        """Complete the calls whose success a message reports.  Return the rest of the message."""
        waiters, rest = self.take_successes(body, self._merged)
        self._waiters += waiters
        return rest

    def wake(self) -> None:
        """Let the callers of completed calls go on now, which saves a turn of the event loop."""
        waiters, self._waiters = self._waiters, []
        wake(iter(waiters))

    def _merged(self, sent: Token, parts: bytes) -> Token:
        token = token_of(unpack_value(parts)) | sent
        self.caller.token |= token
        return token

    def requests(self, numbers: Sequence[int] | None) -> Iterator[Request]:
        """Release the sent calls with these numbers, or all."""
        for number, deadline, answer, *call in self.release(numbers):
            attempts = Attempts(*call)
            question, reads = (attempts.input, attempts.row(), False), attempts.signature.is_query
            request = Request("ask", question, answer, reads, reads, True, number, deadline)
            self.released[answer] = attempts, request
            yield request
