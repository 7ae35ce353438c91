"""Serves watches: one on a stream of its own, or all of a page on one stream."""

import asyncio
from collections import Counter
from collections.abc import Iterator
from contextlib import aclosing, contextmanager
from hashlib import blake2b
from typing import Any

from bloomish.ir.errors import Message
from bloomish.runtime.client.client import RemoteNode
from bloomish.runtime.web.api.call_schemas import ApiCall
from bloomish.runtime.web.api.error_responses import Problem, json_line
from bloomish.runtime.web.api.request_validation import StrictRequest
from bloomish.runtime.web.api.server_sent_events import Emit, format_event

WATCHES = 1_000
"""How many watches share one stream."""
OF_A_CALLER = 2_000
"""How many watches an API serves at once for one caller."""
OF_ALL = 30_000
"""How many watches an API serves at once in total."""
UNSENT = 8
"""How many watches of one stream may run their query, or wait to send its answer, at once."""


class OpenWatches:
    """Counts the watches of an API, so that one caller cannot use up the limit of all callers."""

    def __init__(self) -> None:
        self._of = Counter[str | None]()
        self._all = 0

    @contextmanager
    def count_watch(self, caller: str | None) -> Iterator[None]:
        """Count a watch during a block.  Raise Problem if there is no room for it."""
        if self._all >= OF_ALL:
            raise Problem("unavailable", f"{OF_ALL:,} watches are open already")
        if caller is not None and self._of[caller] >= OF_A_CALLER:
            raise Problem("unavailable", f"this caller has {OF_A_CALLER:,} watches already")
        self._of[caller] += 1
        self._all += 1
        try:
            yield
        finally:
            self._all -= 1
            self._of[caller] -= 1
            if not self._of[caller]:
                del self._of[caller]


class EventOutlet:
    """Where the events of a stream's watches go.

    A watch runs its query only when it has a permit, and keeps only a digest of the answer.  So a
    stream that nobody reads holds a few answers, however many watches it has.
    """

    def __init__(self, emit: Emit) -> None:
        self.emit = emit
        self.turns = asyncio.Semaphore(UNSENT)


class QueryWatch:
    """A query whose answer is sent whenever it has changed.  `label` goes into each event."""

    def __init__(
        self,
        node: RemoteNode,
        call: ApiCall,
        arguments: list[object],
        options: dict[str, Any],
        timeout: float,
        label: dict[str, int],
    ) -> None:
        self._calls = node.calls
        self._call = call
        self._arguments = arguments
        self._options = options
        self._timeout = timeout
        self._label = label
        self._digest = b""

    async def run(self, outlet: EventOutlet) -> None:
        """Send answers until the query fails."""
        moments = self._calls.requery_moments(self._call.name, self._arguments, self._options)
        async with aclosing(moments):
            async for _ in moments:
                async with outlet.turns:
                    await self._send_if_changed(outlet.emit)

    async def _send_if_changed(self, emit: Emit) -> None:
        options = self._options
        ok = await self._calls.ask(self._call.name, self._arguments, dict(options), self._timeout)
        answer = self._call.answer_json(ok)
        options["session"] = ok.token
        if (digest := blake2b(json_line(answer)).digest()) != self._digest:
            self._digest = digest
            await emit(format_event(self._label | answer, id=ok.token))


async def watch_subrequests(request: StrictRequest) -> list[StrictRequest]:
    """Return a request for each watch that a body lists, as if it had come alone."""
    match await request.json():
        case {"watches": [_, *_] as listed, **others} if not others:
            if len(listed) > WATCHES:
                raise Problem("too_large", f"more than {WATCHES:,} watches share one stream")
            return [_watch_subrequest(request, item) for item in listed]
    raise _malformed_body_error()


def _watch_subrequest(request: StrictRequest, watch: object) -> StrictRequest:
    match watch:
        case {"query": str(name), **rest} if name.isidentifier():
            arguments = rest.pop("arguments", {})
            latest = rest.pop("latest", False)
            if isinstance(arguments, dict) and isinstance(latest, bool) and not rest:
                return request.part(name, "watch", "latest=true" * latest, arguments)
    raise _malformed_body_error()


def _malformed_body_error() -> Problem:
    return Problem(
        "bad_request",
        Message(
            "the body is no list of watches",
            'write {"watches": [{"query": "history", "arguments": {"user": "ada"}}]}',
        ),
    )
