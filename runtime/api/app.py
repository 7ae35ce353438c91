"""The routes of a service.

    POST /NAME          calls an operation or a query, with the arguments as a JSON object
    GET  /NAME          calls a query, with the arguments in the URL
    GET  /NAME/watch    sends the answer of a query whenever it has changed
    GET  /openapi.json  describes these

The routes come from the node, so they follow an upgrade of the service.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from typing import Any

from starlette.responses import Response
from starlette.routing import Router
from starlette.types import Receive, Scope, Send

from bloomish.ir.errors import BloomishError
from bloomish.ir.json import from_json
from bloomish.lattices.values import shortened
from bloomish.runtime.api.application import Application, Reply, allow, path_below_root
from bloomish.runtime.api.calls import Call, calls_of, in_order
from bloomish.runtime.api.events import event
from bloomish.runtime.api.guard import Guard
from bloomish.runtime.api.link import Link
from bloomish.runtime.api.openapi import openapi
from bloomish.runtime.api.problems import SESSION, Problem, json_response
from bloomish.runtime.api.request import StrictRequest
from bloomish.runtime.client.client import RemoteNode
from bloomish.runtime.client.collection import CollectionInfo
from bloomish.runtime.service.caller import LONGEST
from bloomish.runtime.service.wire import CALLER, SORTED


class Api(Application):
    """An ASGI application that serves one service.  `bloomish.asgi` explains the arguments."""

    def __init__(
        self,
        link: Link,
        guard: Guard,
        timeout: float = 10.0,
        max_body: int = 1_000_000,
        reads_only: bool = False,
    ) -> None:
        if not 0 < timeout <= LONGEST:
            raise BloomishError(f"`timeout` is {timeout}; it must be above 0, and at most 60")
        super().__init__()
        self._link, self._guard, self._reads_only = link, guard, reads_only
        self._timeout, self._max_body = timeout, max_body
        self._collections: Mapping[str, CollectionInfo] = {}
        self._calls: dict[str, Call] = {}

    @asynccontextmanager
    async def lifespan(self, app: object = None) -> AsyncIterator[None]:
        """Connect at the start of a web server, and disconnect at its end."""
        try:
            await self._link.node()
            yield
        finally:
            self.end_streams()
            await self._link.close()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":  # a router runs the lifespan, and refuses a WebSocket
            return await Router(lifespan=self.lifespan)(scope, receive, send)
        await super().__call__(scope, receive, send)

    async def _reply(self, scope: Scope, receive: Receive) -> Reply:
        root, path = scope.get("root_path", ""), path_below_root(scope)
        name, _, rest = path.partition("/")
        request = StrictRequest({**scope, "path_params": {"name": name}}, receive, self._max_body)
        caller = await self._guard.admit(request)
        acting = {} if caller is None else {CALLER: caller}
        node = await self._link.node()
        if node.collections is not self._collections:
            self._collections, self._calls = node.collections, calls_of(node.collections)
            self._guard.notice(node.collections)
        self._guard.confirm(request)
        call = self._calls.get(name)
        if call is not None and not rest:
            allow(request, *(("GET", "POST") if call.is_query else ("POST",)))
            if self._reads_only and not call.is_query:
                raise Problem(
                    "forbidden",
                    f"{name} is an operation, and this console only reads\n"
                    "  help: start `bloomish status` with `--web-writes`",
                )
            return await self._call(request, node, call, acting)
        if call is not None and call.is_query and rest == "watch":
            allow(request, "GET")
            return self._watch(request, node, call, acting)
        if path == "openapi.json":
            allow(request, "GET")
            return json_response(openapi(from_json(await node.program_text()), self._calls, root))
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
