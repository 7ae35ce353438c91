"""Answers the requests `range` and `range_changes`: some keys of one object in a view.

The first column of such a view names an object, such as a map.  The second one is a key of it.

A client that follows a range reads it once, and gets a *cursor*.  Then it asks again and again for
the changes after its cursor.  The node keeps the recent changes of an object, and nothing about a
client except its pending request.  So a slow client costs no memory, and a lost connection loses no
change.

The engine finds a range by looking at all keys.  If this search is slow twice, the node sorts the
object's rows, and keeps them in order for as long as clients ask.  If many requests are queued,
they wait until the rows are sorted.
"""

import asyncio
import sys
import time
from bisect import bisect_left
from collections import Counter, deque
from collections.abc import Callable, Generator, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import islice
from secrets import token_hex
from typing import NamedTuple

from bloomish import ir
from bloomish.ir.value_order import Key, order_key
from bloomish.lattices.values import Values, ValueTypeError
from bloomish.runtime.evaluate.evaluator import MIB, Evaluator, Row
from bloomish.runtime.evaluate.row_selection import LIMIT, Comparison, Selection
from bloomish.runtime.network.connection_context import ClientConnection
from bloomish.runtime.network.framing import MessageKind, pack
from bloomish.runtime.node.clients.incremental_reads import AT_ONCE, IncrementalReads, RequestError
from bloomish.runtime.node.clients.reply_packing import Replies
from bloomish.runtime.node.clients.sorted_row_list import SortedRows

IDLE_RANGE_SECONDS = 300.0
"""Seconds that changes are kept, and that an object is followed after the last request."""
HISTORY = 64 * MIB
"""The most bytes of changes that are kept for one object."""
OVERHEAD = 300
"""The bytes that each change costs beyond its packed size."""
SORTED = 256 * MIB
"""An object with more bytes than this is not kept sorted."""
SLOW = 0.01
"""A search that takes more seconds than this counts as slow."""
WAITING = 100_000
"""How many requests may wait for the changes of one object.  Others are answered at once."""
LONG_POLL_TIMEOUT = 20.0
"""After this many seconds without a change, a waiting client gets an empty answer, in case it has
left."""
REST = 4
"""If answering followers took 1 ms, the next answers wait 4 ms, so that answers cannot starve
ticks."""
CROWD = 16
"""If more requests than this are queued for an object that is being sorted, they wait for the sort,
because a search for each request would take longer.
"""
STEP = 1000
"""How many sorted rows are sent at once."""
LEAST: Key = ()
GREATEST: Key = (sys.maxsize,)

Change = tuple[Key, Row]
"""A key, and its row without the first column.  For a deleted key, the row has no further
columns."""


class RangeHost(NamedTuple):
    """The parts of `ClientRequests` that `RangeRequests` needs to answer a request."""

    find: Callable[[str], ir.Collection]
    replies: Replies
    commit: Callable[[], bool]
    """Commits all ticks so far, and returns whether clients may see their rows."""
    follow: Callable[[str], None]
    """A callback for when `RangeRequests.followed` gains or loses a view."""


class RequestedRange(NamedTuple):
    """The keys of an object from `start` on, and before `end`.  None leaves that side open."""

    view: str
    name: object
    start: object
    end: object

    @property
    def order_key_bounds(self) -> tuple[Key, Key]:
        """The order keys of `start` and `end`.  An open side gets `LEAST` or `GREATEST`."""
        return (
            LEAST if self.start is None else order_key(self.start),
            GREATEST if self.end is None else order_key(self.end),
        )


@dataclass(slots=True)
class _WaitingQuestion:
    client: ClientConnection
    request: int
    bounds: tuple[Key, Key]
    after: int
    until: float


@dataclass
class _RequestQueue:
    """A queue of requests of one kind for one object.

    They take turns, so that other requests are served too.
    """

    places: asyncio.Semaphore = field(default_factory=lambda: asyncio.Semaphore(AT_ONCE - 1))
    length: int = 0


class _TickChanges(NamedTuple):
    """The changes that one tick has made to an object."""

    changes: list[Change]
    size: int
    time: float


class _ObjectChangeLog:
    """The recent changes of one object, and the clients that wait for more."""

    def __init__(self) -> None:
        self.name = token_hex(8)
        """A random name that distinguishes these cursors from those of other nodes and of earlier
        runs."""
        self.used = time.monotonic()
        self.questions: list[_WaitingQuestion] = []
        self.last = 0
        """How many ticks have changed the object since it was first followed."""
        self._history: deque[_TickChanges] = deque()
        self._size = 0
        self.rows: SortedRows | None = None
        self.sorting = False
        """Whether the rows are being sorted, or are too many to keep sorted."""

    def add(self, changes: list[Change]) -> None:
        """Remember the changes of a tick, and forget old ones."""
        now = time.monotonic()
        size = len(pack([row for _, row in changes]))
        size += OVERHEAD * len(changes)
        while self._history and (
            self._size > HISTORY or self._history[0].time < now - IDLE_RANGE_SECONDS
        ):
            self._size -= self._history.popleft().size
        self.last += 1
        self._history.append(_TickChanges(changes, size, now))
        self._size += size
        if self.rows is not None:
            _apply_changes(changes, self.rows)

    def changes_since(self, after: int) -> list[Change] | None:
        """Return the changes after a tick, in order; None if some are forgotten."""
        if not 0 <= self.last - after <= len(self._history):
            return None
        ticks = [*islice(reversed(self._history), self.last - after)]
        return [change for tick in reversed(ticks) for change in tick.changes]


def _apply_changes(changes: list[Change], rows: SortedRows) -> None:
    for key, row in changes:
        rows.put(key, row if len(row) > 1 else None)


class RangeRequests:
    """The ranges that the clients of one node read and follow."""

    def __init__(
        self,
        program: ir.Program,
        evaluator: Evaluator,
        values: Values,
        reading: IncrementalReads,
        clients: RangeHost,
    ) -> None:
        self._program = program
        self._evaluator = evaluator
        self._values = values
        self._reading = reading
        self._clients = clients
        self.followed: dict[str, dict[object, _ObjectChangeLog]] = {}
        """The followed objects, by view and then by the name of the object."""
        self._slow = Counter[tuple[str, object]]()
        self._sorting: dict[tuple[str, object], asyncio.Task[None]] = {}
        self._lines: dict[tuple[str, object, bool], _RequestQueue] = {}
        """The queues of requests, by view, by object, and by whether the requests ask for the whole
        object."""
        self._due: set[_ObjectChangeLog] = set()
        """The objects whose waiting requests may be answerable now."""
        self._resting = 0.0

    def _parse_range(self, view: str, *values: object) -> RequestedRange:
        """Return the requested range, with its name and bounds converted to the columns' types."""
        declared = self._clients.find(view)
        if declared.kind != "output" or len(declared.columns) < 2:
            raise RequestError(f"{view} has no ranges: it is no output with a name and a key")
        name, key = (column.type for column in declared.columns[:2])
        try:
            lift = self._values.conform_value
            sides = (None if value is None else lift(value, key) for value in values[1:])
            return RequestedRange(view, lift(values[0], name), *sides)
        except ValueTypeError as misfit:
            raise RequestError(f"{view}: {misfit}") from None

    def _view_has_value_columns(self, asked: RequestedRange) -> bool:
        """Return whether the view has columns after the key.

        Without them, the change for an added key would look like the change for a deleted key.
        """
        return len(self._clients.find(asked.view).columns) > 2

    # -- reading a range

    def read(
        self,
        client: ClientConnection,
        request: int,
        view: str,
        name: object,
        start: object,
        end: object,
        limit: int | None,
        follow: bool,
    ) -> None:
        """Send the rows of a range as of one moment, in any order, without their first column.

        With a `limit`, the rows include the `limit` smallest ones, but there may be more.  With
        `follow`, an extra last row holds the cursor and a flag.  The flag is false if the rows
        exceed the limit; then no rows are sent.
        """
        asked = self._parse_range(view, name, start, end)
        if limit is not None and (type(limit) is not int or limit < 0):
            raise RequestError(f"a limit is an integer from 0 on, and this one is {limit!r}")

        def send(rows: Sequence[Row]) -> int:
            return self._clients.replies.send_rows(client, request, rows)

        def steps() -> Iterator[int]:
            if not self._clients.commit():
                raise RequestError("the node has stopped")
            if not follow:
                yield from map(send, self._rows_in_range(asked, limit, least=True))
                return
            followed = self._track_object_changes(asked)
            cursor = (followed.name, followed.last)
            held = list[Row]()
            for rows in self._rows_in_range(
                asked, None if limit is None else limit + 1, least=False
            ):
                if limit is not None:
                    held += rows
                    if len(held) > limit:
                        yield send([(cursor, False)])
                        return
                yield send(rows if limit is None else ())
            yield send([*held, (cursor, True)])

        is_whole = (start, end, limit) == (None, None, None)
        self._clients.replies.reply_later(
            client, request, self._answer_in_turn(client, asked, is_whole, steps())
        )

    async def _answer_in_turn(
        self, client: ClientConnection, asked: RequestedRange, is_whole: bool, steps: Iterator[int]
    ) -> None:
        """Wait for this request's turn, and then send its answer step by step."""
        kind = (asked.view, asked.name, is_whole)
        line = self._lines.setdefault(kind, _RequestQueue())
        line.length += 1
        try:
            async with line.places:
                if line.length > CROWD and (sorting := self._sorting.get(asked[:2])):
                    await asyncio.wait([sorting])
                await self._reading.stream_answer(client, steps)
        finally:
            line.length -= 1
            if not line.length:
                del self._lines[kind]

    def _rows_in_range(
        self, asked: RequestedRange, limit: int | None, least: bool
    ) -> Iterator[list[Row]]:
        """Yield the rows in steps.

        With a limit, `least` selects the smallest rows; otherwise any rows will do.
        """
        followed = self.followed.get(asked.view, {}).get(asked.name)
        if followed is not None and followed.rows is not None:
            followed.used = time.monotonic()
            found = followed.rows.rows_between(*asked.order_key_bounds, limit)
            yield from (found[at : at + STEP] for at in range(0, len(found), STEP))
            return
        took, count = yield from self._scan_range(asked, limit if least else None)
        if took > SLOW and count <= LIMIT and self._view_has_value_columns(asked):
            self._slow[asked[:2]] += 1
            if self._slow[asked[:2]] > 1 and not self._track_object_changes(asked).sorting:
                self._sort_object(asked._replace(start=None, end=None))

    def _scan_range(
        self, asked: RequestedRange, limit: int | None = None
    ) -> Generator[list[Row], None, tuple[float, int]]:
        """Yield the rows of a range by searching the evaluator's table.

        Return the processor time of the search, and the number of rows.
        """
        tests = [Comparison(0, "==", asked.name)]
        sides = ((">=", asked.start), ("<", asked.end))
        tests += (Comparison(1, op, value) for op, value in sides if value is not None)
        limit = limit if limit is None or limit <= LIMIT else None
        selection = Selection(_source_table(self._program, asked.view), tuple(tests), limit)
        took = 0.0
        count = 0
        began = time.thread_time()
        (steps,) = self._evaluator.select([selection], sys.maxsize)
        for rows in steps:
            took = took + time.thread_time() - began
            count = count + len(rows)
            yield [row[1:] for row in rows]
            began = time.thread_time()
        return took, count

    def _sort_object(self, full_range: RequestedRange) -> None:
        """Sort the rows of an object, in steps."""
        followed = self._track_object_changes(full_range)
        followed.sorting = True

        def steps() -> Iterator[int]:
            if not self._clients.commit():
                return
            rows = SortedRows()
            size = 0
            applied = followed.last
            for found in self._scan_range(full_range):
                if (size := size + len(pack(found))) > SORTED:
                    return
                for at in range(0, len(found), STEP):
                    for row in found[at : at + STEP]:
                        rows.put(order_key(row[0]), row)
                    yield 0
            while changes := followed.changes_since(applied):
                applied = followed.last
                _apply_changes(changes[: STEP * 10], rows)
                for at in range(STEP * 10, len(changes), STEP * 10):
                    yield 0
                    _apply_changes(changes[at : at + STEP * 10], rows)
            followed.rows = rows if changes is not None else None
            followed.sorting = False

        task = asyncio.get_running_loop().create_task(self._reading.run_steps_with_pauses(steps()))
        self._sorting[full_range[:2]] = task
        task.add_done_callback(lambda _: self._sorting.pop(full_range[:2], None))

    # -- following a range

    def _track_object_changes(self, asked: RequestedRange) -> _ObjectChangeLog:
        """Start recording the changes of an object, or extend the time for which they are kept."""
        if not self._view_has_value_columns(asked):
            raise RequestError(f"{asked.view} cannot be followed: it has no column after its key")
        objects = self.followed.setdefault(asked.view, {})
        if asked.name not in objects:
            objects[asked.name] = _ObjectChangeLog()
            self._clients.follow(asked.view)
            self._expire_requests(asked)
        objects[asked.name].used = time.monotonic()
        return objects[asked.name]

    def _expire_requests(self, asked: RequestedRange) -> None:
        """Answer requests that have waited too long, and forget an object that nobody asks for."""
        objects = self.followed[asked.view]
        if time.monotonic() - objects[asked.name].used < IDLE_RANGE_SECONDS:
            self._answer_soon(objects[asked.name])
            asyncio.get_running_loop().call_later(
                LONG_POLL_TIMEOUT / 2, self._expire_requests, asked
            )
            return
        del objects[asked.name], self._slow[asked[:2]]
        if not objects:
            del self.followed[asked.view]
            self._clients.follow(asked.view)

    def changes(
        self,
        client: ClientConnection,
        request: int,
        view: str,
        name: object,
        start: object,
        end: object,
        cursor: tuple[str, int] | None,
        wait: bool,
    ) -> None:
        """Send the changes after `cursor`, and then the next cursor.

        With `wait`, the request waits if there are no changes yet.

        If the changes are no longer known, send no row.  Without a cursor, reply with the current
        cursor.
        """
        asked = self._parse_range(view, name, start, end)
        followed = self.followed.get(view, {}).get(asked.name)
        match cursor:
            case None if self._clients.commit():
                followed = self._track_object_changes(asked)
                client.send(
                    pack([MessageKind.REPLY, request, None, (followed.name, followed.last)])
                )
            case (str(of), int(after)) if followed is not None and of == followed.name:
                followed.used = now = time.monotonic()
                wait = wait and len(followed.questions) < WAITING
                until = now + LONG_POLL_TIMEOUT if wait else now
                followed.questions.append(
                    _WaitingQuestion(client, request, asked.order_key_bounds, after, until)
                )
                if after != followed.last or not wait:
                    self._answer_soon(followed)
            case _:
                client.send(pack([MessageKind.REPLY, request, None, None]))

    def record_changes(self, view: str, added: Sequence[Row], removed: Sequence[Row]) -> None:
        """Record the rows that a committed tick has added to a followed view or removed from it."""
        objects = self.followed[view]
        by_object: dict[object, dict[Key, Row]] = {}
        for rows, width in ((removed, 2), (added, None)):
            for row in rows:
                if row[0] in objects:
                    by_object.setdefault(row[0], {})[order_key(row[1])] = row[1:width]
        for name, changes in by_object.items():
            objects[name].add([*changes.items()])
            self._answer_soon(objects[name])

    def _answer_soon(self, followed: _ObjectChangeLog) -> None:
        if followed.questions:
            if not self._due:
                pause = self._resting - time.monotonic()
                asyncio.get_running_loop().call_later(max(pause, 0), self._answer_waiting_clients)
            self._due.add(followed)

    def _answer_waiting_clients(self) -> None:
        """Answer all waiting clients at once.  With many clients, each answer has more changes."""
        began = time.thread_time()
        due = self._due
        self._due = set()
        for followed in due:
            asking: dict[int, list[_WaitingQuestion]] = {}
            for question in followed.questions:
                if question.client.open:
                    asking.setdefault(question.after, []).append(question)
            followed.questions = []
            for after, questions in asking.items():
                self._answer_waiting(followed, followed.changes_since(after), questions)
        self._resting = time.monotonic() + REST * (time.thread_time() - began)

    def _answer_waiting(
        self,
        followed: _ObjectChangeLog,
        changes: list[Change] | None,
        questions: list[_WaitingQuestion],
    ) -> None:
        """Answer each waiting request whose range has one of the `changes`.  The others wait on."""
        now = time.monotonic()
        known = changes or []
        places = sorted(range(len(known)), key=lambda place: known[place][0])
        keys = [known[place][0] for place in places]
        for question in questions:
            start, end = question.bounds
            own = places[bisect_left(keys, start) : bisect_left(keys, end)]
            if changes is not None:
                if not own and now < question.until:
                    question.after = followed.last
                    followed.questions.append(question)
                    continue
                rows = [known[place][1] for place in sorted(own)]
                rows.append(((followed.name, followed.last),))
                self._clients.replies.send_rows(question.client, question.request, rows)
            question.client.send(pack([MessageKind.REPLY, question.request, None, None]))


def _source_table(program: ir.Program, view: str) -> str:
    """If `view` only copies a table, return that table, which has indexes.  Else return `view`."""
    match [rule for rule in program.rules if rule.head == view]:
        case [ir.Rule(op="<=", body=(ir.Atom(negated=False) as atom,)) as rule]:
            if atom.args == rule.args and len({*filter(_is_variable, atom.args)}) == len(atom.args):
                return atom.collection
    return view


def _is_variable(arg: ir.Expr) -> bool:
    return isinstance(arg, ir.Var)
