"""The routes of a service.

    POST /NAME          calls an operation or a query, with the arguments as a JSON object
    GET  /NAME          calls a query, with the arguments in the URL
    GET  /NAME/watch    sends the answer of a query whenever it has changed
    GET  /openapi.json  describes these

The routes come from the node, so they follow an upgrade of the service.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import Any

from starlette.datastructures import Headers
from starlette.requests import ClientDisconnect
from starlette.responses import Response
from starlette.routing import Router
from starlette.types import Message, Receive, Scope, Send

from bloomish.ir.errors import BloomishError
from bloomish.ir.json import from_json
from bloomish.lattices.values import shortened
from bloomish.runtime.api.calls import Call, calls_of, in_order
from bloomish.runtime.api.events import Streams, as_stream, event
from bloomish.runtime.api.guard import Authorize, Identify, admit
from bloomish.runtime.api.link import Link
from bloomish.runtime.api.openapi import openapi
from bloomish.runtime.api.page import Page
from bloomish.runtime.api.problems import SESSION, Problem, json_response
from bloomish.runtime.api.request import StrictRequest
from bloomish.runtime.client.client import RemoteNode
from bloomish.runtime.client.collection import CollectionInfo
from bloomish.runtime.service.caller import LONGEST
from bloomish.runtime.service.wire import CALLER, SORTED

Reply = Response | AsyncIterator[bytes]
"""A response, or server-sent events."""
PASSING = ("unavailable", "session_lost")
"""The errors after which a watch should connect again."""


class Api:
    """An ASGI application that serves one service.  `bloomish.asgi` explains the arguments."""

    def __init__(
        self,
        link: Link,
        authorize: Authorize | None,
        timeout: float = 10.0,
        max_body: int = 1_000_000,
        page: Page | None = None,
        caller: Identify | None = None,
    ) -> None:
        if caller is not None and not callable(caller):
            raise BloomishError(
                "`caller` is not a function\n"
                "  help: pass one that takes a request, and returns the user's name or None"
            )
        if authorize is not None and not callable(authorize):
            raise BloomishError(
                "`authorize` is not a function\n"
                "  help: pass one that takes a request, and returns True or False"
            )
        if not 0 < timeout <= LONGEST:
            raise BloomishError(f"`timeout` is {timeout}; it must be above 0, and at most 60")
        self._link, self._authorize, self._page = link, authorize, page
        self._identify = caller
        self._timeout, self._max_body = timeout, max_body
        self._collections: Mapping[str, CollectionInfo] = {}
        self._calls: dict[str, Call] = {}
        self._streams = Streams()

    @asynccontextmanager
    async def lifespan(self, app: object = None) -> AsyncIterator[None]:
        """Connect at the start of a web server, and disconnect at its end."""
        try:
            await self._link.node()
            yield
        finally:
            self.end_streams()
            await self._link.close()

    def end_streams(self) -> None:
        """End all server-sent events."""
        self._streams.end()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":  # a router runs the lifespan, and refuses a WebSocket
            return await Router(lifespan=self.lifespan)(scope, receive, send)
        if is_head := scope["method"] == "HEAD":
            scope, send = {**scope, "method": "GET"}, partial(_without_body, send)
        try:
            reply = await self._reply(scope, receive)
            if not isinstance(reply, Response):
                return await self._streams.serve(_first(reply) if is_head else reply, receive, send)
        except (Problem, BloomishError) as fault:
            problem = Problem.of(fault)
            reply = json_response(problem.body, problem.status, problem.headers)
            if problem.body["error"] in PASSING and _wants_events(scope):
                reply = as_stream(problem)
        except ClientDisconnect:
            return
        await reply(scope, receive, send)

    async def _reply(self, scope: Scope, receive: Receive) -> Reply:
        root = scope.get("root_path", "")
        path = f"{scope['path']}/".removeprefix(f"{root}/").strip("/")
        name, _, rest = path.partition("/")
        request = StrictRequest({**scope, "path_params": {"name": name}}, receive, self._max_body)
        caller = await admit(request, self._authorize, self._identify)
        acting = {} if caller is None else {CALLER: caller}
        node = await self._link.node()
        if node.collections is not self._collections:
            self._collections, self._calls = node.collections, calls_of(node.collections)
        call = self._calls.get(name)
        if call is not None and not rest:
            _allow(request, *(("GET", "POST") if call.is_query else ("POST",)))
            return await self._call(request, node, call, acting)
        if call is not None and call.is_query and rest == "watch":
            _allow(request, "GET")
            return self._watch(request, node, call, acting)
        if path == "openapi.json":
            _allow(request, "GET")
            return json_response(openapi(from_json(await node.program_text()), self._calls, root))
        if self._page is not None and (reply := self._page.reply(path, root, self._calls)):
            _allow(request, "GET")
            if self._authorize is None:  # the page shows all rows, so a caller is not enough
                await admit(request, None)
            return reply
        routes = ", ".join(f"{root}/{one}" for one in (*self._calls, "openapi.json"))
        raise Problem("not_found", f"there is no {shortened(f'/{path}')}\n  help: try {routes}")

    async def _call(
        self, request: StrictRequest, node: RemoteNode, call: Call, acting: dict[str, str]
    ) -> Response:
        arguments, options = await _read(request, call)
        ok = await node.calls.ask(call.name, arguments, options | acting, self._timeout)
        return json_response(call.answer(ok), headers={SESSION: ok.token})

    async def _watch(
        self, request: StrictRequest, node: RemoteNode, call: Call, acting: dict[str, str]
    ) -> AsyncIterator[bytes]:
        arguments, options = await _read(request, call)
        async for ok in node.calls.watch(
            call.name, arguments, options | acting | {"timeout": self._timeout}
        ):
            yield event(call.answer(ok), id=ok.token)


async def _without_body(send: Send, message: Message) -> None:
    await send({**message, "body": b""} if "body" in message else message)


async def _first(events: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    """Yield only the first event, which decides the status.  Then close the stream."""
    try:
        yield await anext(events)
    finally:
        if isinstance(events, AsyncGenerator):
            await events.aclose()


def _wants_events(scope: Scope) -> bool:
    return "text/event-stream" in Headers(scope=scope).get("accept", "")


def _allow(request: StrictRequest, *methods: str) -> None:
    if request.method not in methods:
        text = f"this route does not take {request.method}\n  help: use {' or '.join(methods)}"
        allowed = ", ".join(methods).replace("GET", "GET, HEAD")
        raise Problem("wrong_method", text, {"Allow": allowed})


async def _read(request: StrictRequest, call: Call) -> tuple[list[object], dict[str, Any]]:
    """Return the arguments and the options of a call."""
    texts = request.texts()
    options: dict[str, Any] = {"session": request.token(texts.pop("session", None))}
    if call.cursor_option:
        options[call.cursor_option] = texts.pop(call.cursor_option, None)
    if not call.is_query:
        options["idempotency_key"] = request.idempotency_key()
    elif (latest := texts.pop("latest", "false")) in ("true", "false"):
        options["latest"] = latest == "true"
    else:
        raise Problem("bad_argument", f"`latest` is {shortened(latest)}, not true or false")
    if request.method == "GET":
        return call.arguments(call.from_texts(texts)), options
    given = await request.json()
    if texts:
        raise Problem(
            "bad_argument",
            f"the URL has {shortened(min(texts))}\n  help: a POST has its arguments in the body",
        )
    arguments = call.arguments(given)
    if options.get("idempotency_key") is not None:
        with suppress(RecursionError):  # the call itself then says what is wrong
            options[SORTED] = call.arguments(in_order(given))
    return arguments, options
