"""Answers the clients of a node: takes their rows, and sends them the rows that they watch.

A client must be able to rely on an answer.  So an insert is answered only after the tick
that took its rows has been committed, and the answer names the rows that were rejected.
Every client that watches an output gets all its rows.  If the output is a view, the client
first gets the current rows, and then what each tick adds and removes, in one message.

Requests are handled in the order in which a client makes them.  If the queue to some
peer is full, inserts wait.  If clients have much to read, requests for contents wait.  The
node reads nothing more from a client whose request waits.
"""

from __future__ import annotations

import asyncio
import json
from collections import deque
from collections.abc import Callable, Coroutine, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass
from functools import cached_property
from secrets import token_hex
from typing import Any, Protocol

from bloomish import ir
from bloomish.checks.ephemeral import ephemeral_collections, is_ephemeral
from bloomish.deprecated import VERBS, json_keys
from bloomish.ir.json import encode_value
from bloomish.ir.service import ANSWER, MAY_TAKE_LONG, page_input
from bloomish.lattices.values import Values
from bloomish.runtime.evaluator import (
    FRAME_MAXIMUM,
    MIB,
    Evaluator,
    Row,
    RowRefused,
    Series,
    Tick,
)
from bloomish.runtime.network.context import ClientConnection, NodeTransport, Span
from bloomish.runtime.network.framing import EFFECTS, Kind, Malformed, pack
from bloomish.runtime.node.client_session import ClientSession
from bloomish.runtime.node.core import Core
from bloomish.runtime.node.founding import Founding
from bloomish.runtime.node.latencies import Latencies
from bloomish.runtime.node.peers import why_unreachable
from bloomish.runtime.node.questions import REQUEST, Questions
from bloomish.runtime.node.ranges import Clients, Ranges
from bloomish.runtime.node.reading import NARROW, Reading, RequestError, read_selections
from bloomish.runtime.node.rejected_rows import RejectedRow
from bloomish.runtime.node.traffic import Traffic
from bloomish.runtime.node.watched_queries import WatchedQueries
from bloomish.runtime.selection import TooBig

WATCHABLE = ("output", "invariant")
REJECTED_SHOWN = 100
"""Rejected rows that the answer to an insert names; it counts all of them."""
CHUNK = 20_000
"""Maximum number of rows in one UPDATE message."""
UNREAD_CONTENTS = 256 << 20
"""While clients have more bytes of contents to read, others wait for theirs."""
REMEMBERED = 60.0
"""Seconds that a node remembers a client whose connection is lost."""
UPDATE_MAXIMUM = FRAME_MAXIMUM // 2
"""Maximum size of one UPDATE message, in bytes."""


class NodeState(Protocol):
    """What the answers to clients need from their node."""

    core: Core
    evaluator: Evaluator
    founding: Founding | None
    latencies: Latencies
    transport: NodeTransport
    values: Values
    tick_number: int

    def status(self) -> dict[str, Any]:
        """Return counters, queues and the tick's number."""

    def client_request(self, client: ClientConnection, message: tuple[Any, ...]) -> None:
        """Answer a request."""

    def copy_of_store(self) -> bytes:
        """Return the node's store as one file, or raise RequestError."""

    def commit_for_clients(self) -> bool:
        """Commit all ticks so far.  Return whether clients may see their rows."""

    def wake(self) -> None:
        """Take a tick soon."""

    def inserted(self, collection: str, rows: Sequence[Row]) -> None:
        """Note that a client's rows are in the next tick."""

    def why_not_ready(self) -> str:
        """Return why the node should get no requests now, or ""."""

    @property
    def congested(self) -> bool:
        """Whether inserts must wait because the queue to some peer is full."""


@dataclass(slots=True, eq=False)
class _Insert:
    """An insert whose rows are in the next tick."""

    session: ClientSession
    request: int
    collection: str
    rows: Sequence[Row]


class ClientRequests:
    """The clients of one node, what they have asked for, and what they watch."""

    def __init__(self, program: ir.Program, node: NodeState, outputs: Set[str]) -> None:
        """Answer for a node.  `outputs` are those whose rows nobody needs but clients."""
        self._program = program
        self._node = node
        self._collections = {collection.name: collection for collection in program.collections}
        self._clients: dict[ClientConnection, ClientSession] = {}
        self._connections: dict[ClientConnection, str] = {}
        """A name for each connection, which no other connection of any node has."""
        self._sessions: dict[str, ClientSession] = {}
        """The sessions that have a name.  Their clients may come back."""
        self._watchers: dict[str, dict[tuple[ClientConnection, int], None]] = {}
        """By collection: clients and the ids of their `watch` requests, in order."""
        self._inserts: list[_Insert] = []
        """Inserts to answer after the next tick."""
        self._postponed: deque[tuple[ClientConnection, tuple[Any, ...]]] = deque()
        """Requests that wait: at most one of each client."""
        self._verbs: dict[str, Callable[..., None]] = {
            "resume": self._resume,
            "confirm": self._confirm,
            "insert": self._insert,
            "ask": self._ask,
            "give_up": self._give_up,
            "timeout": self._timeout,
            "changed": self._changed,
            "watch": self._watch,
            "unwatch": self._unwatch,
            "contents": self._contents,
            "select": self._select,
            "program": self._send_program,
            "status": self._status,
            "traffic": self._traffic,
            "checksums": self._checksums,
            "pause_logs": self._pause_logs,
            "why_not_ready": self._why_not_ready,
            "rejected_rows": self._rejected_rows,
            "replay": self._replay,
            "introduce": self._introduce,
            "origin": self._origin,
            "decided": self._decided,
            "copy_of_store": self._copy_of_store,
            "reach": self._reach,
        }
        self._reading = Reading(program)
        offered = Clients(self._find, self._send_contents, self._reply_later, self._watch_changed)
        self._ranges = Ranges(program, node, self._reading, offered)
        self._verbs |= {"range": self._ranges.read, "range_changes": self._ranges.changes}
        self._answering: set[asyncio.Task[None]] = set()
        self._undecided: list[tuple[ClientConnection, int, list[int]]] = []
        """Requests that wait until the commands below these numbers are in a log."""
        ephemeral = ephemeral_collections(program)
        self._views = {
            rule.head for rule in program.rules if not is_ephemeral(program, rule, ephemeral)
        }
        """Collections that have current rows, not only events."""
        self.traffic = Traffic(program, node.latencies)
        self._questions = Questions(program, self._views, node.latencies.answer, self.traffic)
        self._watchable = frozenset(outputs).difference(self._questions.outputs)
        self.watched_queries = WatchedQueries(program)
        if program.service is not None:
            stated, timeout_of = program.service.seconds, self._questions.timeout_of
            node.evaluator.stopwatch.enforce(lambda call: stated or timeout_of(call))

    def hide_unread_outputs(self) -> None:
        """Tell the evaluator which outputs nobody watches, because listing rows takes time."""
        self._node.evaluator.hide(self._watchable.difference(self._watchers))

    def concerned_by(self, done: Series) -> bool:
        """Return whether clients will be told something about these ticks."""
        return bool(self._inserts or (done.shown and (self._watchers or self._questions)))

    @property
    def connections(self) -> int:
        """Number of connected clients."""
        return len(self._clients)

    @property
    def unanswered_inserts(self) -> int:
        """Number of inserts that have not been answered."""
        return len(self._inserts) + len(self._postponed)

    # -- clients come and go

    def connected(self, client: ClientConnection) -> dict[str, Any]:
        """Return the data for a new client: the program, its collections and their columns."""
        self._clients[client], self._connections[client] = ClientSession(client), token_hex(8)
        founding = self._node.founding
        return {
            **({"founding": True} if founding is not None and not founding.begun else {}),
            "program": self._program.name,
            "evaluator": self._node.evaluator.name,
            "why_not_ready": self._node.why_not_ready(),
            "connection": self._connections[client],
            "long_calls": _long_calls(self._program),
            "parameters": _declared_parameters(self._program),
            "collections": self._described,
        }

    @cached_property
    def _described(self) -> dict[str, Any]:
        carriers = {lattice.name: lattice.carrier for lattice in self._program.lattices}
        return {
            collection.name: [
                collection.kind,
                [[c.name, _plain_type(c.type, carriers), c.key] for c in collection.columns],
            ]
            for collection in self._program.collections
        }

    def disconnected(self, client: ClientConnection) -> None:
        """Forget a client's watches.  Remember its other requests for a while."""
        session = self._clients.pop(client)
        del self._connections[client]
        if session.client is client:
            session.client = None
            if session.name:
                loop = asyncio.get_running_loop()
                session.forgetting = loop.call_later(REMEMBERED, self._forget, session)
            else:
                self._forget(session)
        self._undecided = [entry for entry in self._undecided if entry[0] is not client]
        self.watched_queries.remove_client(client)
        self._postponed = deque(entry for entry in self._postponed if entry[0] is not client)
        for watchers in tuple(self._watchers.values()):
            for other, watch in tuple(watchers):
                if other is client:
                    self._end_watch(client, watch)
        self.congestion_changed()

    def _forget(self, session: ClientSession) -> None:
        """Forget a client that has not come back."""
        self._sessions.pop(session.name, None)
        self._questions.give_up(session)

    def node_stops(self, reason: str) -> None:
        """Tell all clients why the node stops."""
        for client in tuple(self._clients):
            client.send(pack([Kind.REFUSED, reason, True]))

    # -- requests

    def request(self, client: ClientConnection, message: tuple[Any, ...]) -> None:
        """Answer a request, now or after the tick that it needs."""
        if len(message) != 4 or type(message[1]) is not int or not isinstance(message[3], tuple):
            raise Malformed("a request is [7, id, verb, arguments]")
        _, request, verb, arguments = message
        if self._must_wait(verb):
            client.hold("postponed")
            self._postponed.append((client, message))
            return
        answer = self._verbs.get(VERBS.get(verb, verb))
        to: ClientConnection | ClientSession = client
        if verb in EFFECTS:
            to = self._clients[client]
            if to.client is not client:
                return  # the client has a newer connection, and repeats the request there
            to.taken = request
        try:
            if answer is None:
                known = ", ".join(sorted(self._verbs))
                raise RequestError(f"unknown request {verb!r}; known requests: {known}")
            answer(to, request, *arguments)
        except TypeError as fault:
            raise Malformed(f"wrong arguments of {verb}: {fault}") from fault
        except (RequestError, RowRefused) as fault:
            to.send(pack([Kind.REPLY, request, str(fault), None]))

    def take_questions(self, client: ClientConnection, buffer: bytearray, span: Span) -> int:
        """Take the questions with which some frames begin.  Return how many bytes they have."""
        session = self._clients[client]
        if session.client is not client or self._node.core.suspended.views:
            return 0
        return self._questions.take(self._node.evaluator, session, buffer, span)

    def _must_wait(self, verb: str) -> bool:
        """Return whether the rows of such a request would take too much memory now."""
        if verb in ("watch", "contents", "select", "program", "copy_of_store"):
            return sum(client.initial_bytes for client in self._clients) > UNREAD_CONTENTS
        return verb == "insert" and self._node.congested

    def _reply(self, to: ClientConnection | ClientSession, request: int, result: object) -> None:
        to.send(pack([Kind.REPLY, request, None, result]))

    def _resume(self, client: ClientConnection, request: int, name: str, answers: int) -> None:
        """Go on with the session of a client whose connection was lost."""
        new, session = self._clients[client], self._sessions.get(name)
        if session is None:
            new.begin(name, answers)
            self._sessions[name] = new
            self._reply(client, request, None)
            return
        if session.forgetting is not None:
            session.forgetting.cancel()
        session.client, self._clients[client] = client, session
        session.confirm(answers)
        self._reply(client, request, session.taken)
        session.send_again()

    def _confirm(self, client: ClientConnection, request: int, answers: int) -> None:
        """Forget answers that the client has."""
        self._clients[client].confirm(answers)
        self._reply(client, request, None)

    def _insert(
        self, session: ClientSession, request: int, collection: str, rows: Sequence[Row]
    ) -> None:
        """Put rows into the next tick.  `after_ticks` answers."""
        self._put(collection, rows)
        self._inserts.append(_Insert(session, request, collection, rows))

    def _put(self, collection: str, rows: Sequence[Row]) -> None:
        declared = self._find(collection)
        if declared.kind != "input":
            raise RequestError(
                f"clients can insert only into inputs; {collection} is {_a(declared)}"
            )
        self._node.evaluator.insert(collection, rows)
        self._node.inserted(collection, rows)
        self._node.wake()

    def _ask(
        self, session: ClientSession, request: int, collection: str, row: Row, again: bool
    ) -> None:
        """Put a question into the next tick.  A later tick answers.

        If the question comes again after a restart, a view may have its answer already.
        """
        if self._find(collection).columns[0].name != REQUEST:
            raise RequestError(f"{collection} takes no questions: it has no column {REQUEST}")
        if self._node.core.suspended.views:
            for output in self._questions.answering(collection):
                self._find(output)
        name = f"{session.prefix}.{request}"
        if again:
            self._questions.ask(name, session, request, collection)
            self._questions.find_old_answer(self._node.evaluator.contents)
            if name not in self._questions:
                return
        self._put(collection, [(name, *row[1:])])
        self._questions.ask(name, session, request, collection)

    def _give_up(self, client: ClientConnection, request: int, question: int) -> None:
        """Forget a question, because its client has stopped waiting."""
        self._questions.give_up(self._clients[client], question)
        self._reply(client, request, None)

    def _timeout(self, client: ClientConnection, request: int, seconds: float) -> None:
        """Note the time-out of the client's next questions.  It limits the calls of a service."""
        if not seconds > 0:
            raise RequestError("a time-out is a positive number of seconds")
        self._clients[client].waits(request, seconds)
        self._reply(client, request, None)

    def _changed(
        self, client: ClientConnection, request: int, connection: str, query: str, arguments: Row
    ) -> None:
        """Reply True when the answer of a query may have changed; False if the node cannot tell.

        A client repeats its requests on a new connection, and may have missed a change meanwhile.
        """
        if connection != self._connections[client]:
            return self._reply(client, request, True)
        try:
            is_waiting = self.watched_queries.add((client, request), query, arguments)
        except LookupError:
            raise RequestError(f"{query} has other parameters") from None
        if not is_waiting:
            self._reply(client, request, False)

    def tables_changed(self, packed: Mapping[str, bytes]) -> None:
        """Tell the clients whose queries may have other answers now."""
        for client, request in self.watched_queries.take_concerned(packed):
            self._reply(client, request, True)

    def _watch(self, client: ClientConnection, request: int, collection: str) -> None:
        declared = self._find(collection)
        if declared.kind not in WATCHABLE:
            raise RequestError(f"clients can watch only outputs; {collection} is {_a(declared)}")
        self._watchers.setdefault(collection, {})[(client, request)] = None
        self.hide_unread_outputs()
        is_view = collection in self._views
        if is_view:
            self._send_contents(client, request, self._node.evaluator.contents(collection))
        self._reply(client, request, is_view)

    def _send_contents(self, client: ClientConnection, request: int, rows: Sequence[Row]) -> int:
        """Send rows that the client has asked for, and return their size.  They are no backlog."""
        size = 0
        for rest in _packed_rows(rows, (), True):
            body = _update(request, self._node.tick_number, rest)
            client.initial_bytes += len(body)
            size += len(body)
            client.send(body)
        return size

    def _unwatch(self, client: ClientConnection, request: int, watch: int) -> None:
        self._end_watch(client, watch)
        self.watched_queries.remove((client, watch))
        self._reply(client, request, None)

    def _end_watch(self, client: ClientConnection, watch: int) -> None:
        for name, watchers in tuple(self._watchers.items()):
            watchers.pop((client, watch), None)
            if not watchers:
                self._watch_changed(name)

    def _watch_changed(self, name: str) -> None:
        """Keep an output in `_watchers` for as long as it is watched, or has followed ranges."""
        if not self._watchers.setdefault(name, {}) and name not in self._ranges.followed:
            del self._watchers[name]
        self.hide_unread_outputs()

    def _contents(self, client: ClientConnection, request: int, collection: str) -> None:
        self._find(collection)
        self._send_contents(client, request, self._node.evaluator.contents(collection))
        self._reply(client, request, None)

    def _select(self, client: ClientConnection, request: int, *asked: object) -> None:
        """Send the rows of each selection, and after them an empty row."""

        def steps() -> Iterator[int]:
            selections = read_selections(asked, self._find, self._node.values)
            if not self._node.commit_for_clients():
                raise RequestError("the node has stopped")
            try:
                found = self._node.evaluator.select(selections)
            except TooBig as big:
                raise RequestError(
                    f"the query is too big: reading so much of {big} would hold up the node\n"
                    f"  {NARROW}"
                ) from None
            for selected in found:
                for rows in selected:
                    yield self._send_contents(client, request, rows)
                yield self._send_contents(client, request, [()])

        self._reply_later(client, request, self._reading.send(client, steps()))

    def _send_program(self, client: ClientConnection, request: int) -> None:
        async def send() -> None:
            self._send_contents(client, request, await self._reading.program())

        self._reply_later(client, request, send())

    def _reply_later(
        self, client: ClientConnection, request: int, work: Coroutine[Any, Any, object]
    ) -> None:
        async def reply() -> None:
            try:
                self._reply(client, request, await work)
            except RequestError as fault:
                client.send(pack([Kind.REPLY, request, str(fault), None]))

        task = asyncio.get_running_loop().create_task(reply())
        self._answering.add(task)
        task.add_done_callback(self._answering.discard)

    def _copy_of_store(self, client: ClientConnection, request: int) -> None:
        """Send the store, in rows with one piece each."""
        content = memoryview(self._node.copy_of_store())
        for start in range(0, len(content), MIB):
            self._send_contents(client, request, [(content[start : start + MIB],)])
        self._reply(client, request, None)

    def _reach(self, client: ClientConnection, request: int, other: str) -> None:
        """Reply why this node cannot connect to another one, or ""."""
        self._reply_later(client, request, why_unreachable(self._node.transport.context, other))

    def _status(self, client: ClientConnection, request: int) -> None:
        self._reply(client, request, json_keys.of_status(self._node.status()))

    def _traffic(self, client: ClientConnection, request: int) -> None:
        self._reply(client, request, self.traffic.report())

    def _checksums(self, client: ClientConnection, request: int) -> None:
        self._reply(client, request, self._node.core.checksums.sums)

    def _pause_logs(
        self, client: ClientConnection, request: int, goal: Sequence[int] | None
    ) -> None:
        try:
            stops = self._node.core.checksums.pause(goal)
        except ValueError as fault:
            raise RequestError(str(fault)) from fault
        self._node.wake()
        self._reply(client, request, stops)

    def _why_not_ready(self, client: ClientConnection, request: int) -> None:
        self._reply(client, request, self._node.why_not_ready())

    def _rejected_rows(self, client: ClientConnection, request: int, after: int) -> None:
        """Reply with the next page: rejected rows with numbers above `after`."""
        page: list[list[object]] = []
        size = 0
        for entry in self._node.core.rejected_rows.rows:
            if entry.number > after and size < UPDATE_MAXIMUM // 4:
                page.append([entry.number, entry.collection, entry.row, entry.tick, entry.reason])
                size += len(pack(page[-1]))
        self._reply(client, request, page)

    def _replay(self, session: ClientSession, request: int, numbers: Sequence[int] | None) -> None:
        """Put rejected rows into the next tick again."""
        rows = self._node.core.rejected_rows.take(numbers)
        arrivals = self._node.evaluator.arrivals()
        arrivals += [(entry.collection, entry.row) for entry in rows]
        self._node.evaluator.set_arrivals(arrivals)
        for entry in rows:
            self._node.inserted(entry.collection, [entry.row])
        self._reply(session, request, len(rows))
        self._node.wake()

    def _introduce(self, client: ClientConnection, request: int, replica: str, disk: str) -> None:
        """Exchange the names of disks with another replica."""
        if self._node.founding is None:
            raise RequestError("this node keeps no log")
        self._reply(client, request, self._node.founding.introduced(replica, disk))

    def _origin(self, client: ClientConnection, request: int) -> None:
        """Reply with what a WELCOME says about the cluster, now that the node has begun."""
        self._reply(client, request, self._node.transport.context.origin._asdict())

    def _decided(self, client: ClientConnection, request: int) -> None:
        """Reply when all that this node has sent to logs so far has been decided."""
        if not self._node.core.logs.sends_commands:
            raise RequestError(
                "this node sends nothing to a log: an insert is safe when it returns"
            )
        self._undecided.append((client, request, self._node.core.logs.next_numbers()))
        for waiting, number in self._take_decided():
            self._reply(waiting, number, None)

    def _take_decided(self) -> list[tuple[ClientConnection, int]]:
        """Return the requests whose commands are decided now, and forget them."""
        waiting, decided = [], []
        for client, request, ends in self._undecided:
            if self._node.core.logs.is_undecided(ends):
                waiting.append((client, request, ends))
            else:
                decided.append((client, request))
        self._undecided = waiting
        return decided

    def _find(self, collection: str) -> ir.Collection:
        declared = self._collections.get(collection)
        if declared is None:
            known = ", ".join(sorted(self._collections))
            raise RequestError(
                f"{self._program.name} has no collection {collection!r}; it has: {known}"
            )
        if self._node.core.suspended.views and (why := self._node.core.suspended.why(collection)):
            raise RequestError(why)
        return declared

    def end_suspended_watches(self) -> None:
        """End the watches of suspended views, which would look empty."""
        for name, watchers in tuple(self._watchers.items()):
            if why := self._node.core.suspended.why(name):
                for client, watch in tuple(watchers):
                    client.send(pack([Kind.REPLY, watch, why, None]))
                    self._end_watch(client, watch)

    def congestion_changed(self) -> None:
        """Look at the postponed requests at the end of the event loop's turn.

        The node may be in a tick now.  That tick would acknowledge an insert without its rows.
        """
        if self._postponed:
            asyncio.get_running_loop().call_soon(self._take_postponed)

    def _take_postponed(self) -> None:
        """Handle the postponed requests, except for those that still have to wait."""
        postponed, self._postponed = self._postponed, deque()
        for client, message in postponed:
            if self._must_wait(message[2]):
                self._postponed.append((client, message))
            else:
                client.release("postponed")
                self.take_up(client, message)

    def take_up(self, client: ClientConnection, message: tuple[Any, ...]) -> None:
        """Handle a request that has waited, unless its connection is closed by now."""
        if client.open:
            try:
                self._node.client_request(client, message)
            except Malformed as fault:
                client.protocol_error(str(fault))

    # -- after a tick

    def after_ticks(
        self, ticks: Sequence[Tick], rejected: Sequence[RejectedRow]
    ) -> Callable[[], None] | None:
        """Return what tells clients of these ticks, if any.  Call it when they are committed."""
        if not (ticks or rejected or self._inserts or self._undecided):
            return None
        inserts, self._inserts = self._inserts, []
        decided = self._take_decided() if self._undecided else ()

        def tell() -> None:
            for tick in ticks if self._watchers else ():
                self._send_updates(tick)
            for insert in inserts:
                self._reply(insert.session, insert.request, self._outcome(insert, rejected))
            for entry in rejected:
                name = str(entry.row[0]) if entry.collection in self._questions.inputs else ""
                if name in self._questions:
                    why = [[entry.row, entry.reason]]
                    self._questions.fail(name, f"the node rejected it: {why}")
            if ticks and self._questions:
                self._questions.find_answers(ticks)
            for client, request in decided:
                self._reply(client, request, None)

        return tell

    def _send_updates(self, tick: Tick) -> None:
        for name, watchers in tuple(self._watchers.items()):
            added = [*tick.events.get(name, ()), *tick.added.get(name, ())]
            removed = tick.removed.get(name, ())
            if not added and not removed:
                continue
            if name in self._ranges.followed:
                self._ranges.changed(name, added, removed)
            for rest in _packed_rows(added, removed, False) if watchers else ():
                for client, watch in tuple(watchers):
                    client.send(_update(watch, tick.number, rest))

    def _outcome(self, insert: _Insert, rejected: Sequence[RejectedRow]) -> list[object]:
        """Return how many rows of an insert were rejected, and the first of them with reasons."""
        reasons = {
            entry.row: entry.reason for entry in rejected if entry.collection == insert.collection
        }
        if not reasons:
            return [0, []]
        # The rows as the evaluator has them, for example with sets instead of arrays.
        conform = [
            self._node.values.conform(column.type)
            for column in self._collections[insert.collection].columns
        ]
        rows = [
            tuple(form(value) for form, value in zip(conform, row, strict=True))
            for row in insert.rows
        ]
        pairs = [[row, reasons[row]] for row in rows if row in reasons]
        return [len(pairs), pairs[:REJECTED_SHOWN]]


def _declared_parameters(program: ir.Program) -> dict[str, dict[str, list[Any]]]:
    """Return the defaults and former names in the calls of a service, and in their answers."""
    source = program.service.source if program.service else None
    found: dict[str, dict[str, list[Any]]] = {}
    for one in source.collections if source else ():
        if one.kind == "input" or one.name.endswith(f".{ANSWER}"):
            for column in (column for column in one.columns if column.default or column.was):
                default = [*map(encode_value, column.default)]
                found.setdefault(one.name, {})[column.name] = [json.dumps(default), column.was]
    return found


def _long_calls(program: ir.Program) -> dict[str, float]:
    """Return the calls that may keep the node busy, each with its time limit; 0 if it has none."""
    seconds = program.service.seconds if program.service else 0.0
    facts = (one for one in program.facts if one.collection == MAY_TAKE_LONG)
    names = [str(name) for one in facts for (name,) in one.rows]
    return dict.fromkeys((*names, *map(page_input, names)), seconds)


def _a(collection: ir.Collection) -> str:
    article = "an" if collection.kind[0] in "aeiou" else "a"
    return f"{article} {collection.kind}"


# An UPDATE message is [9, watch, tick, added, removed, first].  The last three elements are the
# same for all clients, so they are packed once, and the first three are put in front of them.


def _update(watch: int, tick: int, rest: bytes) -> bytes:
    """Return an UPDATE message: an array of six elements, which ends with the three of `rest`."""
    return b"\x96" + pack([Kind.UPDATE, watch, tick])[1:] + rest


def _packed_rows(added: Sequence[Row], removed: Sequence[Row], first: bool) -> Iterator[bytes]:
    """Yield the last three elements of as many UPDATE messages as the rows need."""
    for start in range(0, max(len(added), len(removed)), CHUNK):
        chunk = slice(start, start + CHUNK)
        yield from _halved_until_small(added[chunk], removed[chunk], first)


def _halved_until_small(
    added: Sequence[Row], removed: Sequence[Row], first: bool
) -> Iterator[bytes]:
    body = pack([added, removed, first])[1:]
    rows = max(len(added), len(removed))
    if len(body) <= UPDATE_MAXIMUM or rows == 1:
        yield body
        return
    half = rows // 2
    yield from _halved_until_small(added[:half], removed[:half], first)
    yield from _halved_until_small(added[half:], removed[half:], first)


def _plain_type(type_: ir.Type, carriers: Mapping[str, ir.Type]) -> object:
    """Return a column's type as plain data, and a user's lattice as the type that carries it."""
    if isinstance(type_, ir.Plain):
        if type_.choices:
            return ["choices", type_.name, type_.choices, type_.python, type_.members]
        if type_.of is not None:
            return ["of", type_.name, _plain_type(type_.of, carriers), type_.python]
        return type_.name
    if isinstance(type_, ir.TupleOf):
        kind = ["record", type_.record, " ".join(type_.fields)] if type_.record else ["tuple"]
        return [*kind, *(_plain_type(item, carriers) for item in type_.items)]
    if type_.name in carriers:
        return _plain_type(carriers[type_.name], carriers)
    return [type_.name, *(_plain_type(arg, carriers) for arg in type_.args)]
