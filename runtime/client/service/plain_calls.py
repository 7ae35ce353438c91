"""Lets the engine make the plain calls of a service: see `client/plain.py`."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any, NamedTuple, Protocol, Self

from bloomish.runtime.client.plain import PlainRequests, Released
from bloomish.runtime.client.requests import Request
from bloomish.runtime.client.service.answers import Ok
from bloomish.runtime.client.service.tokens import Token
from bloomish.runtime.client.service.wire import Attempts, Signature, new_ids, token_of
from bloomish.runtime.network.framing import unpack_value


class Calling(Protocol):
    """The methods of `Caller` that this module needs."""

    token: Token

    def go_on(self, attempts: Attempts, first: Request) -> Awaitable[Ok[Any]]:
        """Finish a released call."""


class Service(NamedTuple):
    """The settings and functions that the engine needs for the plain calls of a service."""

    caller: Calling
    merged: Callable[[Token, bytes], Token]
    """A function that merges the token of a call with the packed token of its reply."""
    new_ids: Callable[[int], list[str]]
    new_ok: Callable[[tuple[Any, ...]], Any]
    unpack_rows: Callable[[Signature, bytes, tuple[Any, ...]], list[Any]]


class PlainCalls(PlainRequests):
    """The plain calls of one session."""

    _caller: Calling

    def __new__(cls, caller: Calling, loop: asyncio.AbstractEventLoop) -> Self:
        merged = partial(_merged, caller)
        new_ok = partial(tuple.__new__, Ok)
        self = super().__new__(cls, Service(caller, merged, new_ids, new_ok, _unpack_rows), loop)
        self._caller = caller
        return self

    def _released(self, answer: asyncio.Future[Any], *details: Any) -> Released:
        attempts = Attempts(*details)
        reads = attempts.signature.is_query
        request = Request("ask", (attempts.input, attempts.row(), False), answer, reads, reads)
        return request, partial(self._caller.go_on, attempts, request)


def _merged(caller: Calling, sent: Token, parts: bytes) -> Token:
    token = token_of(unpack_value(parts)) | sent
    caller.token |= token
    return token


def _unpack_rows(signature: Signature, ranked: bytes, arguments: tuple[Any, ...]) -> list[Any]:
    return signature.rows(unpack_value(ranked), arguments)
