"""The routes of a service.

    POST /NAME          calls an operation or a query, with the arguments as a JSON object
    GET  /NAME          calls a query, with the arguments in the URL
    GET  /NAME/watch    sends the answer of a query whenever it has changed
    POST /watch.events  does the same for a list of queries, on one stream
    GET  /openapi.json  describes the routes of each operation and query
    GET  /ready.txt     says whether the API reaches a replica

The routes come from the node, so they follow an upgrade of the service.
"""

import asyncio
from collections.abc import AsyncIterator, Iterable, Mapping
from contextlib import asynccontextmanager, suppress
from typing import Any

from starlette.middleware.cors import CORSMiddleware
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Router
from starlette.types import ASGIApp, Receive, Scope, Send

from bloomish.ir.errors import BloomishError, Message
from bloomish.ir.json import from_json
from bloomish.lattices.values import truncated_repr
from bloomish.runtime.client.client import RemoteNode
from bloomish.runtime.client.collection_info import CollectionInfo
from bloomish.runtime.client.service.call_encoding import (
    CALLER,
    REPEATED,
    SORTED,
    TURN,
    has_callers,
)
from bloomish.runtime.client.service.service_caller import LONGEST
from bloomish.runtime.web.api.asgi_base import Application, Reply, path_below_root, require_method
from bloomish.runtime.web.api.authorization import Authorizer, check_tls
from bloomish.runtime.web.api.call_schemas import ApiCall, callable_operations, sort_json_keys
from bloomish.runtime.web.api.error_redaction import ErrorRedactor, unavailable_problem
from bloomish.runtime.web.api.error_responses import SESSION, Problem, json_response
from bloomish.runtime.web.api.openapi import openapi_document
from bloomish.runtime.web.api.request_validation import StrictRequest
from bloomish.runtime.web.api.server_sent_events import (
    Emit,
    Stream,
    problem_event,
    run_until_one_ends,
)
from bloomish.runtime.web.api.service_connection import ServiceConnection
from bloomish.runtime.web.api.watch_streams import (
    EventOutlet,
    OpenWatches,
    QueryWatch,
    watch_subrequests,
)

SHARED = "watch.events"
"""The route of a stream with several watches.  No query can have this name."""
READY = "ready.txt"
"""The route for a load balancer.  It needs no authorization, and no query can have this name."""


async def readiness_response(links: Iterable[ServiceConnection]) -> Response:
    """Return the response of the route `READY`: whether all links reach a replica."""
    if all(await asyncio.gather(*(link.reaches_a_replica() for link in links))):
        return PlainTextResponse("ready\n")
    return PlainTextResponse("not ready\n", 503)


class Api(Application):
    """An ASGI application that serves one service.  `bloomish.asgi` explains the arguments."""

    def __init__(
        self,
        link: ServiceConnection,
        guard: Authorizer,
        timeout: float = 10.0,
        max_body: int = 1_000_000,
        reads_only: bool = False,
        error_details: bool = False,
    ) -> None:
        if not 0 < timeout <= LONGEST:
            raise BloomishError(f"`timeout` is {timeout}; it must be above 0, and at most 60")
        super().__init__()
        self._link = link
        self._guard = guard
        self._reads_only = reads_only
        self._timeout = timeout
        self._max_body = max_body
        self._collections: Mapping[str, CollectionInfo] = {}
        self._calls: dict[str, ApiCall] = {}
        self._error_details = error_details
        self._watches = OpenWatches()
        self._discretion: ErrorRedactor | None = None
        self._serve: ASGIApp = super().__call__
        if guard.origins:
            self._serve = CORSMiddleware(
                self._serve,
                allow_origins=guard.origins,
                allow_methods=("GET", "HEAD", "POST"),
                allow_headers=("*",),
                allow_credentials=True,
                expose_headers=(SESSION, "Retry-After", "WWW-Authenticate"),
            )

    @asynccontextmanager
    async def lifespan(self, app: object = None) -> AsyncIterator[None]:
        """Begin to connect at the start of a web server, and disconnect at its end."""
        try:
            await self._link.start()
            yield
        finally:
            self.end_streams()
            await self._link.close()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":  # a router runs the lifespan, and refuses a WebSocket
            return await Router(lifespan=self.lifespan)(scope, receive, send)
        await self._serve(scope, receive, send)

    async def _handle_request(self, scope: Scope, receive: Receive) -> Reply:
        root = scope.get("root_path", "")
        path = path_below_root(scope)
        if path == READY:
            return await readiness_response([self._link])
        name, _, rest = path.partition("/")
        request = StrictRequest({**scope, "path_params": {"name": name}}, receive, self._max_body)
        if path == SHARED and request.method == "POST":
            return await self._stream_several_watches(request)
        async with self._before_admission(request):
            node = await self._node_connection()
        request, caller = await self._admit(request)
        call = self._calls.get(name)
        if call is not None and not rest:
            require_method(request, *(("GET", "POST") if call.is_query else ("POST",)))
            if self._reads_only and not call.is_query:
                raise Problem(
                    "forbidden",
                    Message(
                        f"{name} is an operation, and this console only reads",
                        "start `bloomish status` with `--web-writes`",
                    ),
                )
            return await self._handle_call(request, node, call, caller)
        if call is not None and call.is_query and rest == "watch":
            require_method(request, "GET")
            return lambda emit: self._stream_watch(request, node, caller, EventOutlet(emit), {})
        if path == SHARED:
            require_method(request, "POST")
        if path == "openapi.json":
            require_method(request, "GET")
            async with self._redact_errors(path, caller):
                program = from_json(await node.program_text())
            is_guarded = self._guard.checks_callers
            return json_response(openapi_document(program, self._calls, root, is_guarded))
        routes = ", ".join(f"{root}/{route}" for route in (*self._calls, "openapi.json"))
        raise Problem(
            "not_found", Message(f"there is no {truncated_repr(f'/{path}')}", f"try {routes}")
        )

    @asynccontextmanager
    async def _before_admission(self, *requests: StrictRequest) -> AsyncIterator[None]:
        """Let an error of the block through only if the guard admits one of the requests."""
        try:
            yield
        except Problem, BloomishError:
            refusals = []
            for request in requests:
                try:
                    await self._guard.admit_request(request)
                    break
                except Problem as refusal:
                    refusals.append(refusal)
            else:
                raise refusals[0] from None
            raise

    async def _admit(self, request: StrictRequest) -> tuple[StrictRequest, str | None]:
        """Return a request as the guard has admitted it, and its caller.

        The guard sees the arguments under their present names.  Only the node knows these, so call
        `_node_connection` first.
        """
        async with self._before_admission(request):
            request = await self._with_present_names(request)
        return request, await self._guard.admit_request(request)

    async def _with_present_names(self, request: StrictRequest) -> StrictRequest:
        call = self._calls.get(request.path_params["name"])
        if call is None or not call.present_names:
            return request
        if not isinstance(given := await request.json(), dict):
            return request
        in_url = () if request.method == "POST" else ("session", "latest")
        renamed = call.with_present_names(given, (call.cursor_option, call.limit_option, *in_url))
        return request if renamed.keys() == given.keys() else request.with_arguments(renamed)

    async def _node_connection(self) -> RemoteNode:
        """Return the connection.  Refresh the routes after an upgrade."""
        try:
            node = await self._link.node()
        except BloomishError as fault:
            if self._guard.names_callers and not self._error_details:
                raise unavailable_problem(fault) from None
            raise
        if node.collections is not self._collections:
            self._calls = callable_operations(node.collections)
            self._collections = node.collections
            serves_users = self._guard.names_callers or has_callers(node.collections)
            is_discreet = serves_users and not self._error_details
            self._discretion = ErrorRedactor(node) if is_discreet else None
        return node

    @asynccontextmanager
    async def _redact_errors(self, name: str, caller: str | None) -> AsyncIterator[None]:
        """Turn an error in the block into a `Problem` with only what the caller may see."""
        try:
            yield
        except BloomishError as fault:
            if self._discretion is None:
                raise Problem.from_exception(fault) from None
            raise await self._discretion.redact(fault, name, caller) from None

    async def _handle_call(
        self, request: StrictRequest, node: RemoteNode, call: ApiCall, caller: str | None
    ) -> Response:
        async with self._redact_errors(call.name, caller):
            arguments, options = await _read_arguments(request, call, caller)
            host = request.client.host if request.client else ""
            # Clients behind one address may at least differ in what they call.
            options[TURN] = f"{hash((caller or host, call.name)):x}"
            ok = await node.calls.ask(call.name, arguments, options, self._timeout)
        return json_response(call.answer_json(ok), headers={SESSION: ok.token})

    async def _stream_watch(
        self,
        request: StrictRequest,
        node: RemoteNode,
        caller: str | None,
        outlet: EventOutlet,
        label: dict[str, int],
    ) -> None:
        """Send the answers of a query for as long as its caller is authorized."""
        call = self._calls.get(name := request.path_params["name"])
        if call is None or not call.is_query:
            raise Problem("not_found", f"there is no query {truncated_repr(name)}")
        async with self._redact_errors(name, caller):
            watch = QueryWatch(
                node, call, *await _read_arguments(request, call, caller), self._timeout, label
            )
            with self._watches.count_watch(caller):
                await run_until_one_ends(
                    watch.run(outlet), self._guard.recheck_periodically(request, caller)
                )

    async def _stream_several_watches(self, request: StrictRequest) -> Stream:
        """Return the stream of several watches.  The guard decides about each one."""
        check_tls(request)
        parts = await watch_subrequests(request)
        async with self._before_admission(*parts):
            node = await self._node_connection()
        verdicts: list[tuple[StrictRequest, str | None] | Problem] = []
        for part in parts:
            try:
                verdicts.append(await self._admit(part))
            except Problem as problem:
                verdicts.append(problem)
        refusals = [verdict for verdict in verdicts if isinstance(verdict, Problem)]
        if len(refusals) == len(parts):
            raise refusals[0]

        async def watch(number: int, outlet: EventOutlet) -> None:
            """Run one watch.  Its error becomes an event, and the other watches go on."""
            try:
                if isinstance(verdict := verdicts[number], Problem):
                    raise verdict
                part, caller = verdict
                await self._stream_watch(part, node, caller, outlet, {"watch": number})
            except Problem as problem:
                await outlet.emit(problem_event(problem, watch=number, status=problem.status))

        async def stream(emit: Emit) -> None:
            outlet = EventOutlet(emit)
            async with asyncio.TaskGroup() as group:
                for number in range(len(parts)):
                    group.create_task(watch(number, outlet))

        return stream


async def _read_arguments(
    request: StrictRequest, call: ApiCall, caller: str | None
) -> tuple[list[object], dict[str, Any]]:
    """Return the arguments and the options of a call."""
    texts = request.texts()
    options: dict[str, Any] = {"session": request.token(texts.pop("session", None))}
    if caller is not None:
        options[CALLER] = caller
    if call.cursor_option:
        options[call.cursor_option] = texts.pop(call.cursor_option, None)
        limit = texts.pop(call.limit_option, None)
        is_number = limit is not None and limit.isdecimal() and len(limit) < 20
        options[call.limit_option] = int(limit or 0) if is_number else limit
    if not call.is_query:
        options["idempotency_key"] = request.idempotency_key()
        options[REPEATED] = request.headers.get("Bloomish-Repeated") == "true"
    elif (latest := texts.pop("latest", "false")) in ("true", "false"):
        options["latest"] = latest == "true"
    else:
        raise Problem("bad_argument", f"`latest` is {truncated_repr(latest)}, not true or false")
    if request.method == "GET":
        return call.parse_arguments(call.parse_url_parameters(texts)), options
    given = await request.json()
    if texts:
        raise Problem(
            "bad_argument",
            Message(
                f"the URL has {truncated_repr(min(texts))}", "a POST has its arguments in the body"
            ),
        )
    for option in (call.cursor_option, call.limit_option):
        if option and isinstance(given, dict) and option in given:
            given = dict(given)
            if options[option] is not None:
                raise Problem("bad_argument", f"`{option}` is in the URL and in the body")
            options[option] = given.pop(option)
    arguments = call.parse_arguments(given)
    if options.get("idempotency_key") is not None:
        with suppress(RecursionError):  # the call itself will report the deep nesting
            options[SORTED] = call.parse_arguments(sort_json_keys(given))
    return arguments, options
