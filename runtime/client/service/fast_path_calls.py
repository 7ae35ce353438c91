"""Lets the engine make the plain calls of a service: see `client/fast_path.py`."""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any, NamedTuple, Protocol, Self

from bloomish.runtime.client.fast_path import FastPathRequests, Released
from bloomish.runtime.client.request_lifecycle import Request
from bloomish.runtime.client.service.call_encoding import (
    CallAttempts,
    Signature,
    new_call_ids,
    token_from_reply,
)
from bloomish.runtime.client.service.call_results import Ok
from bloomish.runtime.client.service.session_tokens import Token
from bloomish.runtime.network.framing import unpack_value


class CallFinisher(Protocol):
    """The methods of `ServiceCaller` that this module needs."""

    token: Token

    def finish_released_call(self, attempts: CallAttempts, first: Request) -> Awaitable[Ok[Any]]:
        """Finish a released call."""


class CallSettings(NamedTuple):
    """The settings and functions that the engine needs for the plain calls of a service."""

    caller: CallFinisher
    merged: Callable[[Token, bytes], Token]
    """A function that merges the token of a call with the packed token of its reply."""
    new_ids: Callable[[int], list[str]]
    new_ok: Callable[[tuple[Any, ...]], Any]
    unpack_rows: Callable[[Signature, bytes, tuple[Any, ...]], list[Any]]


class FastPathCalls(FastPathRequests):
    """The plain calls of one session."""

    _caller: CallFinisher

    def __new__(cls, caller: CallFinisher, loop: asyncio.AbstractEventLoop) -> Self:
        merged = partial(_merge_token, caller)
        new_ok = partial(tuple.__new__, Ok)
        self = super().__new__(
            cls, CallSettings(caller, merged, new_call_ids, new_ok, _unpack_rows), loop
        )
        self._caller = caller
        return self

    def _released_request(self, answer: asyncio.Future[Any], *details: Any) -> Released:
        attempts = CallAttempts(*details)
        reads = attempts.signature.is_query
        request = Request("ask", (attempts.input, attempts.row(), False), answer, reads, reads)
        return request, partial(self._caller.finish_released_call, attempts, request)


def _merge_token(caller: CallFinisher, sent: Token, parts: bytes) -> Token:
    token = token_from_reply(unpack_value(parts)) | sent
    caller.token |= token
    return token


def _unpack_rows(signature: Signature, ranked: bytes, arguments: tuple[Any, ...]) -> list[Any]:
    return signature.rows(unpack_value(ranked), arguments)
