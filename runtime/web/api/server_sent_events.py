"""Server-sent events."""

import asyncio
from collections.abc import Awaitable, Callable

from starlette.responses import Response
from starlette.types import Receive, Send

from bloomish.ir.errors import BloomishError
from bloomish.runtime.web.api.error_responses import HEADERS, SESSION, Problem, json_line

Emit = Callable[[bytes], Awaitable[None]]
"""Sends an event.  It returns when the connection can take another one."""
Stream = Callable[[Emit], Awaitable[None]]
"""Sends the events of one response."""

HEARTBEAT = 15
"""Seconds between two comment lines, without which a proxy would close a quiet stream."""
STREAMS = 10_000
"""How many streams an application serves at once."""
_HEADERS = {**HEADERS, "Content-Type": "text/event-stream", "X-Accel-Buffering": "no"}


def format_event(data: object, **fields: str) -> bytes:
    """Return an event with JSON data."""
    head = "".join(f"{name}: {value}\n" for name, value in fields.items())
    return b"%sdata: %s\n" % (head.encode(), json_line(data))


def problem_event(problem: Problem, **more: object) -> bytes:
    """Return the event that ends a watch."""
    fields = {"id": problem.headers[SESSION]} if SESSION in problem.headers else {}
    return format_event(more | problem.body, event="error", **fields)


def problem_stream(problem: Problem) -> Response:
    """Return a problem as an event stream with status 200 and a single event.

    A browser's EventSource does not reconnect after any other status.
    """
    return Response(problem_event(problem), headers=_HEADERS)


async def run_until_one_ends(*works: Awaitable[object]) -> None:
    """Run awaitables until the first one returns or raises, and then cancel the others."""
    tasks = [asyncio.ensure_future(work) for work in works]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
    if faults := [fault for task in done if (fault := task.exception())]:
        raise faults[0]


class _EventStreamBody:
    """The body of an event stream.  The HTTP status is sent together with the first event."""

    def __init__(self, send: Send) -> None:
        self._send = send
        self._lock = asyncio.Lock()
        self.begun = False

    async def write(self, body: bytes, more: bool = True) -> None:
        async with self._lock:
            if not self.begun:
                headers = [
                    (name.lower().encode(), value.encode()) for name, value in _HEADERS.items()
                ]
                await self._send({"type": "http.response.start", "status": 200, "headers": headers})
                self.begun = True
            await self._send({"type": "http.response.body", "body": body, "more_body": more})

    async def keep_alive(self) -> None:
        while True:
            await asyncio.sleep(HEARTBEAT)
            if self.begun:
                await self.write(b":\n\n")


class EventStreams:
    """The open streams of an application."""

    def __init__(self) -> None:
        self._open: set[asyncio.Event] = set()

    def end_all_streams(self) -> None:
        """End all streams.  A web server that stops would wait for them forever."""
        for ending in self._open:
            ending.set()

    async def serve_events(
        self, stream: Stream, receive: Receive, send: Send, is_head: bool
    ) -> None:
        """Send events until the caller leaves.  An error before the first one is raised.

        For a HEAD request, the stream ends with its first event, which decides the status.
        """
        if len(self._open) >= STREAMS:
            raise Problem("unavailable", f"{STREAMS:,} streams are open already")
        body = _EventStreamBody(send)
        ending = asyncio.Event()
        has_left = False

        async def emit(encoded_event: bytes) -> None:
            await body.write(encoded_event)
            if is_head:
                ending.set()

        async def wait_for_disconnect() -> None:
            nonlocal has_left
            while (await receive())["type"] != "http.disconnect":
                pass
            has_left = True

        self._open.add(ending)
        try:
            await run_until_one_ends(
                stream(emit), body.keep_alive(), wait_for_disconnect(), ending.wait()
            )
        except (Problem, BloomishError) as fault:
            if not body.begun:
                raise
            await body.write(format_event(Problem.from_exception(fault).body, event="error"))
        finally:
            self._open.discard(ending)
        if has_left:
            return
        if not body.begun:
            raise Problem("unavailable", "the web server stops")
        await body.write(b"", more=False)
