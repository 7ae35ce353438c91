"""Server-sent events."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator

from starlette.responses import Response
from starlette.types import Receive, Send

from bloomish.ir.errors import BloomishError
from bloomish.runtime.api.problems import HEADERS, SESSION, Problem, json_line

HEARTBEAT = 15
"""Seconds between two comments, without which a proxy would close a quiet stream."""
STREAMS = 1_000
"""How many streams an application serves at once."""
_HEADERS = {**HEADERS, "Content-Type": "text/event-stream", "X-Accel-Buffering": "no"}


def event(data: object, **fields: str) -> bytes:
    """Return an event with JSON data."""
    head = "".join(f"{name}: {value}\n" for name, value in fields.items())
    return b"%sdata: %s\n" % (head.encode(), json_line(data))


def as_stream(problem: Problem) -> Response:
    """Return a problem as a stream that ends.  After any other status, an EventSource gives up."""
    fields = {"id": problem.headers[SESSION]} if SESSION in problem.headers else {}
    return Response(event(problem.body, event="error", **fields), headers=_HEADERS)


class Streams:
    """The open streams of an application."""

    def __init__(self) -> None:
        self._open: set[asyncio.Task[None]] = set()

    def end(self) -> None:
        """End all streams.  A web server that stops would wait for them forever."""
        for task in self._open:
            task.cancel()

    async def serve(self, events: AsyncIterator[bytes], receive: Receive, send: Send) -> None:
        """Send events until the caller leaves.  An error before the first one is raised."""
        if len(self._open) >= STREAMS:
            raise Problem("unavailable", f"{STREAMS:,} streams are open already")
        begun = False

        async def write(body: bytes, more: bool = True) -> None:
            await send({"type": "http.response.body", "body": body, "more_body": more})

        async def forward() -> None:
            nonlocal begun
            async for one in events:
                if not begun:
                    headers = [(k.lower().encode(), v.encode()) for k, v in _HEADERS.items()]
                    await send({"type": "http.response.start", "status": 200, "headers": headers})
                    begun = True
                await write(one)

        async def left() -> None:
            while (await receive())["type"] != "http.disconnect":
                pass

        tasks = forwarding, leaving = asyncio.create_task(forward()), asyncio.create_task(left())
        self._open.add(forwarding)
        try:
            first = asyncio.FIRST_COMPLETED
            while not (await asyncio.wait(tasks, timeout=HEARTBEAT, return_when=first))[0]:
                if begun:
                    await write(b":\n\n")
            if leaving.done():
                return
        finally:
            self._open.discard(forwarding)
            forwarding.cancel()
            leaving.cancel()
        fault = None if forwarding.cancelled() else forwarding.exception()
        if begun and isinstance(fault, (Problem, BloomishError)):
            await write(event(Problem.of(fault).body, event="error"))
        elif fault is not None or not begun:
            raise fault or Problem("unavailable", "the web server stops")
        await write(b"", more=False)
