"""Reads the body, the URL and the headers of a request, and refuses what is malformed."""

import asyncio
import json
from collections.abc import AsyncGenerator
from typing import Any
from urllib.parse import parse_qsl, quote, urlencode

from starlette.requests import Request
from starlette.types import Receive, Scope

from bloomish.ir.errors import Message
from bloomish.lattices.values import truncated_repr
from bloomish.runtime.client.errors import RequestFailed
from bloomish.runtime.client.service.call_results import SessionLost
from bloomish.runtime.client.service.session_tokens import Token
from bloomish.runtime.input.cell_parsing import parse_json
from bloomish.runtime.web.api.error_responses import KEY, SESSION, Problem

KEY_LENGTH = 255
BODY_TIMEOUT = 30
"""Seconds that the next part of a body may take."""


class StrictRequest(Request):
    """A request whose methods raise Problem.

    `authorize` gets this request, too, so it reads the body in the same way as the call.
    """

    def __init__(self, scope: Scope, receive: Receive, max_body: int) -> None:
        super().__init__(scope, receive)
        self._max_body = max_body
        self._arguments: dict[str, Any] | None = None

    def part(self, name: str, rest: str, query: str, arguments: dict[str, Any]) -> StrictRequest:
        """Return a POST to `/name/rest?query` that has the headers of this request."""
        path = f"{self.scope['path'].rstrip('/').rpartition('/')[0]}/{name}/{rest}"
        scope = {**self.scope, "path": path, "raw_path": quote(path).encode()}
        scope |= {"query_string": query.encode(), "path_params": {"name": name}}
        return StrictRequest(scope, self.receive, self._max_body).with_arguments(arguments)

    def with_arguments(self, arguments: dict[str, Any]) -> StrictRequest:
        """Return this request with another body, or, if it is no POST, with another URL."""
        if self.method != "POST":
            scope = {**self.scope, "query_string": urlencode(arguments).encode()}
            return StrictRequest(scope, self.receive, self._max_body)
        request = StrictRequest(self.scope, self.receive, self._max_body)
        request._arguments = arguments
        return request

    async def stream(self) -> AsyncGenerator[bytes]:
        """Yield the parts of the body, up to its limit."""
        if self._arguments is not None:
            yield json.dumps(self._arguments).encode()
            return
        announced = self.headers.get("content-length", "")
        self._check_size(int(announced[:20]) if announced.isdecimal() else 0)
        size = 0
        parts = super().stream()
        try:
            while (part := await asyncio.wait_for(anext(parts, None), BODY_TIMEOUT)) is not None:
                size += len(part)
                self._check_size(size)
                yield part
        except TimeoutError:
            raise Problem("too_slow", f"the body has paused for {BODY_TIMEOUT} seconds") from None

    def _check_size(self, size: int) -> None:
        if size > self._max_body:
            raise Problem(
                "too_large",
                Message(
                    f"the body has more than {self._max_body:,} bytes",
                    "keep long data in a file or a database, and send its name",
                ),
            )

    async def json(self) -> Any:
        """Return the arguments: the body of a POST, or else the parameters of the URL.

        `authorize` and the call both use this method, so they always see the same arguments.
        """
        if self._arguments is not None:
            return dict(self._arguments)
        if self.method != "POST":
            return self.texts()
        kind = self.headers.get("content-type", "").partition(";")[0].strip().lower()
        if kind != "application/json":
            raise Problem(
                "not_json",
                Message(
                    f"the Content-Type is {truncated_repr(kind) if kind else 'missing'}",
                    "send `Content-Type: application/json`, as `curl --json '{...}'` does",
                ),
            )
        try:
            return parse_json((await self.body()).decode("utf-8-sig") or "{}")
        except ValueError as fault:
            raise Problem("bad_request", f"the body is not valid JSON: {fault}") from None

    def texts(self) -> dict[str, str]:
        """Return the parameters of the URL."""
        found: dict[str, str] = {}
        try:
            pairs = parse_qsl(self.scope["query_string"].decode(), True, errors="strict")
        except ValueError:
            raise Problem("bad_request", "the parameters of the URL are not UTF-8") from None
        for name, text in pairs:
            if name in found:
                raise Problem(
                    "bad_argument",
                    Message(
                        f"the URL has {truncated_repr(name)} twice", "write a list as JSON: [1,2]"
                    ),
                )
            found[name] = text
        return found

    def idempotency_key(self) -> str | None:
        """Return the key that the caller has chosen, if any."""
        keys = self.headers.getlist(KEY)
        if keys and (len(keys) > 1 or not 0 < len(keys[0]) <= KEY_LENGTH):
            raise Problem("bad_request", f"{KEY} must be one text of 1 to {KEY_LENGTH} characters")
        return keys[0] if keys else None

    def token(self, in_url: str | None) -> Token:
        """Return the session token.

        A browser's EventSource cannot set headers, so the token may be in the URL.  When an
        EventSource reconnects, it sends the id of its last event, which is a later token.
        """
        text = self.headers.get("last-event-id") or self.headers.get(SESSION) or in_url
        try:
            return Token.read(text)
        except RequestFailed:  # a damaged cookie must not lock its user out
            raise SessionLost(f"{truncated_repr(text)} is not a session token") from None
