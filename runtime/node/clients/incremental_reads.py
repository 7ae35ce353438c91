"""Answers `select` and `program` in short steps, so that the node can work between them.

All rows of one request are copied at the same moment, between two ticks.  After each step, the
node has at least as much time for its own work as the step has taken.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace
from functools import cached_property
from typing import Any
from weakref import WeakKeyDictionary

from bloomish import ir
from bloomish.ir.errors import FixableError
from bloomish.ir.json import to_json
from bloomish.lattices.builtin_lattice_types import has_any
from bloomish.lattices.values import Values, ValueTypeError
from bloomish.runtime.evaluate.evaluator import MIB, Row
from bloomish.runtime.evaluate.row_selection import AMONG, HOLDS, LIMIT, SIZE, Comparison, Selection
from bloomish.runtime.network.connection_context import ClientConnection
from bloomish.runtime.network.framing import TOO_BIG

AT_ONCE = 4
"""How many requests may hold copies of rows.  Others wait."""
SELECTIONS = 256
"""The most selections in a request."""
TESTS = 64
"""The most tests in a selection."""
ANSWER_MAXIMUM = 256 * MIB
"""The most bytes in one answer."""
BRIEF = 0.001
"""The shortest pause that a timer can measure, in seconds."""
UNREAD = 0.01
"""Seconds between two checks of a client that has much left to read."""
NARROW = "help: compare a column with a value, best those of the key; or ask for fewer rows"


class RequestError(FixableError):
    """A request cannot be answered; the text is sent to the client."""

    kind: str | None = None
    """A name by which a client can recognise this kind of error."""


class TooBigToAnswer(RequestError):
    """A query asks for more rows than the node can copy or send."""

    kind = TOO_BIG

    def __init__(self, why: str) -> None:
        super().__init__(f"the query is too big: {why}\n  {NARROW}")


def parse_selections(
    asked: Sequence[Any], find: Callable[[str], ir.Collection], values: Values
) -> list[Selection]:
    """Return the selections of a request, with values of their columns' types."""
    if len(asked) > SELECTIONS:
        raise RequestError(
            f"a query can have {SELECTIONS} selections, and this one has {len(asked):,}"
        )
    found = []
    for selection in asked:
        match selection:
            case (str(name), (), None) if name.startswith(SIZE):
                find(name.removeprefix(SIZE))
                found.append(Selection(name))
            case (str(name), tuple(tests), None | int() as limit) if len(tests) <= TESTS:
                if limit is not None and not 0 <= limit <= LIMIT:
                    raise RequestError(
                        f"a limit is between 0 and {LIMIT:,}, and this one is {limit}"
                    )
                collection = find(name)
                found.append(
                    Selection(
                        name,
                        tuple(_parse_comparison(test, collection, values) for test in tests),
                        limit,
                    )
                )
            case _:
                raise RequestError(
                    f"a selection is [collection, at most {TESTS} tests, limit or nil]"
                )
    return found


def _parse_comparison(test: object, collection: ir.Collection, values: Values) -> Comparison:
    match test:
        case (int(place), str(op), value) if 0 <= place < len(collection.columns):
            column = collection.columns[place]
            try:
                if op in HOLDS:
                    return Comparison(place, op, values.conform_value(value, column.type))
                if op == AMONG and isinstance(value, tuple) and not has_any(column.type):
                    items = frozenset(values.conform_value(item, column.type) for item in value)
                    return Comparison(place, op, items)
            except ValueTypeError as misfit:
                raise RequestError(f"{collection.name}.{column.name}: {misfit}") from None
    raise RequestError(f"a test is [number of a column, one of {' '.join(HOLDS)} {AMONG}, value]")


class IncrementalReads:
    """The long answers that one node is working on.  The answers take turns."""

    def __init__(self, program: ir.Program) -> None:
        self._program = program
        self._places = asyncio.Semaphore(AT_ONCE)
        self._lock = asyncio.Lock()
        self._lines = WeakKeyDictionary[ClientConnection, asyncio.Lock]()

    @asynccontextmanager
    async def _acquire_slot(self, client: ClientConnection) -> AsyncIterator[None]:
        """Limit the long answers that are under way to `AT_ONCE`, like a semaphore.

        First wait while the client has much left to read.
        """
        async with self._lines.setdefault(client, asyncio.Lock()):
            while client.open and "answers" in client.holds:
                await asyncio.sleep(UNREAD)
            await self._places.acquire()
        try:
            yield
        finally:
            self._places.release()

    async def send(self, client: ClientConnection, steps: Iterator[int]) -> None:
        """Run the steps that send an answer.  Each step yields the number of bytes that it sent."""
        sent = 0
        async with self._acquire_slot(client):
            while client.open and (size := await self._run_step(steps)) is not None:
                if (sent := sent + size) > ANSWER_MAXIMUM:
                    raise TooBigToAnswer(f"its rows have more than {ANSWER_MAXIMUM // MIB} MiB")

    async def stream_answer(self, client: ClientConnection, steps: Iterator[int]) -> None:
        """Run the steps that send an answer of any size, no faster than the client reads it."""
        async with self._acquire_slot(client):
            while client.open and await self._run_step(steps) is not None:
                while client.open and client.initial_bytes:
                    await asyncio.sleep(UNREAD)

    async def run_steps_with_pauses(self, steps: Iterator[int]) -> None:
        """Run steps that send nothing, with pauses for the node's own work."""
        while await self._run_step(steps) is not None:
            pass

    async def _run_step(self, steps: Iterator[int]) -> int | None:
        async with self._lock:
            began = time.monotonic()
            size = next(steps, None)
            took = time.monotonic() - began
            await asyncio.sleep(took if took > BRIEF else 0)
        return size

    async def program(self) -> list[Row]:
        """Return the program as JSON, split into rows of one piece each.

        A service is returned in its source form: see `source_form`.
        """
        text = await asyncio.to_thread(lambda: self._program_json)
        return [(text[start : start + MIB],) for start in range(0, len(text), MIB)]

    @cached_property
    def _program_json(self) -> str:
        return to_json(source_form(self._program))


def source_form(program: ir.Program) -> ir.Program:
    """Return a compiled service in its source form, with its free and escrow operations marked.

    Any other program is returned unchanged.
    """
    if program.service is None or (source := program.service.source) is None:
        return program
    assert source.service is not None
    service = replace(source.service, free=program.service.free, escrow=program.service.escrow)
    return replace(source, service=service)
