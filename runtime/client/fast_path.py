"""The fast path: the engine packs the plain requests of a client, and reads their answers.

A call or a question is *plain* if it has the usual time-out, and arguments only by position.  Most
are, and succeed at once.  For a plain request, Python only waits for a future.  If anything else
happens, such as a refusal, a time-out or a lost connection, the engine *releases* the request: it
hands the request back to Python.  It then is a `Request` like any other.
`service/fast_path_calls.py` has the part for services.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import Any, NamedTuple, Self

from bloomish import _engine
from bloomish.runtime.client.answer_row import Answer, answer_from_row
from bloomish.runtime.client.collection_info import CollectionInfo
from bloomish.runtime.client.future_wakeup import Waiter, wake_waiters, wake_waiters_soon
from bloomish.runtime.client.request_lifecycle import (
    BATCH,
    BATCH_OF_READS,
    QUESTION_MAXIMUM,
    Request,
)
from bloomish.runtime.network.framing import pack, unpack_value

Released = tuple[Request, Callable[[], Awaitable[Any]]]
"""A request, and the function that finishes it."""


class FastPathSettings(NamedTuple):
    """The settings that the engine needs for all plain requests."""

    longest: int
    """How many bytes a question may have, so that a full batch fits into a message."""
    most_writes: int
    most_reads: int
    future: type[asyncio.Future[Any]]
    future_options: dict[str, Any]
    pack: Callable[[object], bytes]


class FastPathRequests(_engine.Batches):
    """The plain requests of one session.

    A request can be plain only after the engine has been told about its operation or input.
    """

    _waiters: list[Waiter]
    released: dict[asyncio.Future[Any], Released]
    """The requests that the engine has released, by their futures.

    Each one stays here until its caller resumes it.
    """

    def __new__(cls, asked: object, loop: asyncio.AbstractEventLoop) -> Self:
        limits = QUESTION_MAXIMUM // (BATCH + 1), BATCH, BATCH_OF_READS
        self = super().__new__(
            cls, FastPathSettings(*limits, asyncio.Future, {"loop": loop}, pack), asked
        )
        self._waiters = []
        self.released = {}
        return self

    def complete_fast_path_calls(self, body: bytes) -> bytes:
        """Complete the requests whose success a message reports.  Return the rest of it."""
        waiters, rest = self.take_successes(body)
        self._waiters += waiters
        return rest

    def wake_callers(self, at_once: bool) -> None:
        """Wake the callers of completed requests: `at_once`, or in the next loop iteration."""
        waiters, self._waiters = self._waiters, []
        if at_once:
            wake_waiters(iter(waiters))
        else:
            wake_waiters_soon(waiters)

    def take_back_requests(self, numbers: Sequence[int] | None) -> Iterator[Request]:
        """Take sent requests back from the engine, and yield them: these `numbers`, or all."""
        for number, deadline, answer, details in self.release(numbers):
            request, _ = self.released[answer] = self._released_request(answer, *details)
            request.sent = True
            request.number = number
            request.deadline = deadline
            yield request

    def _released_request(self, answer: asyncio.Future[Any], *details: Any) -> Released:
        raise NotImplementedError


class QuestionSettings(NamedTuple):
    """The settings that the engine needs for the plain questions to a program."""

    new_answer: type[Answer]
    unpack_answer: Callable[[str, bytes], Answer]


class FastPathQuestions(FastPathRequests):
    """The plain questions to a program.  `go_on` waits for the answer to a released one."""

    _collections: dict[str, CollectionInfo]
    _go_on: Callable[[Request], Awaitable[Answer]]

    def __new__(
        cls, go_on: Callable[[Request], Awaitable[Answer]], loop: asyncio.AbstractEventLoop
    ) -> Self:
        known: dict[str, CollectionInfo] = {}
        self = super().__new__(cls, QuestionSettings(Answer, partial(_unpack_answer, known)), loop)
        self._collections = known
        self._go_on = go_on
        return self

    def register_collections(self, collections: Mapping[str, CollectionInfo]) -> None:
        """Tell the engine which inputs and outputs of a program it can handle without Python."""
        self.forget()
        self._collections |= collections
        for name, collection in collections.items():
            if collection.arguments is not None and not collection.may_hold_dicts:
                self.learn(name, collection.arguments)
            elif collection.kind == "output" and not collection.column_converters:
                self.learn(name, (name, collection.names[1:]))

    def _released_request(self, answer: asyncio.Future[Any], *details: Any) -> Released:
        name, values, repeatable, read_only = details
        question = name, ("", *values), False
        request = Request("ask", question, answer, repeatable or read_only, read_only)
        return request, partial(self._go_on, request)


def _unpack_answer(collections: Mapping[str, CollectionInfo], output: str, row: bytes) -> Answer:
    return answer_from_row(collections, output, unpack_value(row))
