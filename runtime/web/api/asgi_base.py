"""What the API and the console share: `HEAD`, streams, and errors as JSON."""

from abc import ABC, abstractmethod
from functools import partial

from starlette.datastructures import Headers
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response
from starlette.types import Message, Receive, Scope, Send

from bloomish.ir.errors import BloomishError
from bloomish.runtime.web.api.error_responses import Problem, json_response
from bloomish.runtime.web.api.server_sent_events import EventStreams, Stream, problem_stream

Reply = Response | Stream
"""A response, or server-sent events."""
PASSING = ("unavailable", "session_lost")
"""The temporary errors, after which a watch should connect again."""


class Application(ABC):
    """An ASGI application for HTTP."""

    def __init__(self) -> None:
        self._streams = EventStreams()

    def end_streams(self) -> None:
        """End all server-sent events."""
        self._streams.end_all_streams()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if is_head := scope["method"] == "HEAD":
            scope = {**scope, "method": "GET"}
            send = partial(_send_without_body, send)
        try:
            reply = await self._handle_request(scope, receive)
            if not isinstance(reply, Response):
                return await self._streams.serve_events(reply, receive, send, is_head)
        except (Problem, BloomishError) as fault:
            problem = Problem.from_exception(fault)
            reply = json_response(problem.body, problem.status, problem.headers)
            if problem.body["error"] in PASSING and _wants_events(scope):
                reply = problem_stream(problem)
        except ClientDisconnect:
            return
        await reply(scope, receive, send)

    @abstractmethod
    async def _handle_request(self, scope: Scope, receive: Receive) -> Reply:
        """Return the reply to a request, or raise Problem or BloomishError."""


def path_below_root(scope: Scope) -> str:
    """Return the path of a request below the place of the application, without outer slashes."""
    return f"{scope['path']}/".removeprefix(f"{scope.get('root_path', '')}/").strip("/")


def require_method(request: Request, *methods: str) -> None:
    """Raise Problem unless the request has one of these methods."""
    if request.method not in methods:
        text = f"this route does not take {request.method}\n  help: use {' or '.join(methods)}"
        allowed = ", ".join(methods).replace("GET", "GET, HEAD")
        raise Problem("wrong_method", text, {"Allow": allowed})


async def _send_without_body(send: Send, message: Message) -> None:
    await send({**message, "body": b""} if "body" in message else message)


def _wants_events(scope: Scope) -> bool:
    return "text/event-stream" in Headers(scope=scope).get("accept", "")
