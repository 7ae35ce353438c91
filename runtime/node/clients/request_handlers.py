"""Answers the clients of a node: takes their rows, and sends them the rows that they watch.

A client must be able to rely on an answer.  So an insert is answered only after the tick
that took its rows has been committed, and the answer names the rows that were rejected.
Every client that watches an output gets all its rows.  If the output is a view, the client
first gets the current rows, and then what each tick adds and removes, in one message.

Requests are handled in the order in which a client makes them, and `insert_turns.py` lets its
inserts take effect in that order.  If the queue to some peer is full, inserts wait.  If clients
have much to read, requests for contents wait.  The node reads nothing more from a client whose
request waits.  `backpressure.py` bounds its questions, and `call_queue.py` the work of a tick.

docs/reference/wire.md has the requests of ordinary clients.  These serve operators and replicas:

- `traffic` returns the calls by operation, or the rows by channel.  The node counts for 30 seconds
  after each such request.
- `dropped_rows(number)` returns the next
  `[number, collection, row, reason, kind, partition, place]`, unless the node keeps such rows on
  disk.
- `loading(node, what, bytes)` says that a node begins to load `"its store"` or `"a snapshot"`, or
  with `""` that it is done.
- `web_certificate(file, days)` says that the certificate of a web server expires soon.
- `withheld(call, caller, error)` lets a node with `--log-rows` log an error.
- `brakes(node, report)` says which channels a node has no room for: see `admission.py`.
- `origin` returns `{identity, adopted}`, for a client whose WELCOME had `founding: true`.

Some limits protect the node:

- One tick takes only a limited number of each client's questions, and the others wait.  This number
  begins at 128, and can grow to 2,048.  The node adjusts it so that the answers of one tick have
  about 1 MiB.
- A client waits while 1,000 of its `select`, `range` and `program` requests are under way.
- While more than 256 MiB of answers to `contents` wait to be read, further `contents` requests
  wait.
- At most eight clients at a time can send a message of more than 1 MiB.  Further clients with such
  a message wait.
"""

import asyncio
import time
from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from math import inf
from secrets import token_hex
from typing import Any, NamedTuple, Protocol

from bloomish import ir
from bloomish.checks.ephemeral_collections import ephemeral_collections, is_ephemeral
from bloomish.ir.errors import with_article
from bloomish.ir.service_structure import WITHDRAWAL
from bloomish.lattices.values import Values
from bloomish.programs.log.interface import LOCAL_ORDER
from bloomish.runtime.client.errors import BEHIND
from bloomish.runtime.evaluate.evaluator import (
    RejectedRow,
    Row,
    RowRefused,
    Series,
    Tick,
)
from bloomish.runtime.evaluate.row_selection import SelectionTooBig
from bloomish.runtime.network.connection_context import ClientConnection, NodeTransport, Span
from bloomish.runtime.network.framing import (
    EFFECTS,
    REQUEST,
    UNAVAILABLE,
    MalformedMessage,
    MessageKind,
    pack,
)
from bloomish.runtime.node.catch_up.driver import CatchUpDriver
from bloomish.runtime.node.clients.admission import Admission
from bloomish.runtime.node.clients.call_queue import WHY_OUTVOTED, CallQueue, WaitingCall
from bloomish.runtime.node.clients.client_session import ClientSession
from bloomish.runtime.node.clients.incremental_reads import (
    IncrementalReads,
    RequestError,
    TooBigToAnswer,
    parse_selections,
)
from bloomish.runtime.node.clients.insert_conflicts import Sharing
from bloomish.runtime.node.clients.insert_turns import InsertTurns
from bloomish.runtime.node.clients.pending_questions import PendingQuestions
from bloomish.runtime.node.clients.program_description import ProgramDescription
from bloomish.runtime.node.clients.range_requests import RangeHost, RangeRequests
from bloomish.runtime.node.clients.reply_packing import (
    Replies,
    packed_rows,
    send_error,
    send_reply,
    update_message,
)
from bloomish.runtime.node.clients.watched_queries import WatchedQueries
from bloomish.runtime.node.pipes.pipe_rules import late_row_outputs
from bloomish.runtime.node.replica.bootstrap_wait import BootstrapWait
from bloomish.runtime.node.replica.log_bootstrap import LogBootstrap
from bloomish.runtime.node.safety_checks.disk_handshake import DiskHandshake
from bloomish.runtime.node.safety_checks.group_generations import GroupGenerations
from bloomish.runtime.node.status.event_reporter import EventReporter
from bloomish.runtime.node.status.memory_monitor import MemoryMonitor
from bloomish.runtime.node.status.traffic_counters import TrafficCounters
from bloomish.runtime.node.step.commit_schedule import CommitSchedule
from bloomish.runtime.node.step.core import Core
from bloomish.runtime.node.step.lifecycle import Lifecycle
from bloomish.runtime.node.step.rows_after_end import outputs_after_end
from bloomish.runtime.node.step.tick_loop import TickLoop

WATCHABLE = ("output", "invariant")
REJECTED_SHOWN = 100
"""The answer to an insert lists at most this many rejected rows, but counts all of them."""
UNREAD_CONTENTS = 256 << 20
"""While clients have more than this many bytes of contents left to read, further requests for
contents wait."""
STANDING = 10_000
"""One connection may have this many watches of outputs, and this many `decided` requests."""
BEFORE_FIRST_TICK = (("introduce",), ("greet",), ("beginning",), ("why_not_ready",))
"""The requests that a node answers before it has begun."""
DURING_A_HOLD = ("hold", "release", "status", "why_not_ready", "confirm")
"""The requests that a node answers while a backup holds back all else."""
READS = (("contents",), ("select",))
"""The requests that read tables.  A tick that is due comes first: on a busy machine, a series can
end between the tick that answered a client and the tick that has its rows of `<+`."""
EARLY = 1 << 20
"""A client that has sent this many bytes of requests before the first tick must wait."""
GATHERING = 0.01
"""For this many seconds, the ticks of pipelined inserts follow each other before their commit."""
REMEMBERED = 60.0
"""Seconds that a node remembers a client whose connection is lost."""


class RequestHost(Lifecycle, Protocol):
    """The parts of a node that `ClientRequests` needs to answer clients."""

    admission: Admission
    catch_up: CatchUpDriver
    core: Core
    founding: LogBootstrap | None
    greetings: DiskHandshake | None
    generations: GroupGenerations | None
    memory: MemoryMonitor
    transport: NodeTransport
    waiting: BootstrapWait | None

    def why_not_ready(self) -> str:
        """Return why the node should get no requests now, or ""."""


class ClientExpectations(NamedTuple):
    """What the native loop must know about the clients."""

    questions: int
    watched_outputs: list[str]
    has_watched_queries: bool
    inserts_wait: bool
    counts: tuple[bool, bool]
    """Whether a console wants calls to be counted, and whether it wants rows to be counted."""
    sharing: list[tuple[str, str, Sharing]]


@dataclass(slots=True, eq=False)
class _PendingInsert:
    """An insert whose rows are in the next tick."""

    session: ClientSession
    request: int
    collection: str
    rows: Sequence[Row]
    lists_late_rows: bool


class _PendingDecidedRequest(NamedTuple):
    """A request `decided`, with the commands and messages that the node had sent before it."""

    client: ClientConnection
    request: int
    commands: list[int]
    messages: Mapping[str, int]


class ClientRequests:
    """The clients of one node, what they have asked for, and what they watch."""

    def __init__(
        self,
        program: ir.Program,
        values: Values,
        node: RequestHost,
        loop: TickLoop,
        commits: CommitSchedule,
        traffic: TrafficCounters,
        observer: EventReporter,
    ) -> None:
        self._program = program
        self._values = values
        self._node = node
        self._core = node.core
        self._suspended = node.core.recovery.suspended
        self._loop = loop
        self._commits = commits
        self._is_traced = observer.recorder is not None
        timed = late_row_outputs(program)
        self._late_outputs = [*timed.items(), *outputs_after_end(program).items()]
        self.observed = {*observer.outputs, *(output for _, output in self._late_outputs)}
        """The outputs whose rows Python reads, whether or not a client watches them."""
        self._description = ProgramDescription(program)
        self._early: list[tuple[ClientConnection, tuple[Any, ...]]] = []
        """Requests that came before the first tick."""
        self._early_bytes = Counter[ClientConnection]()
        self.serves_only_own_process = False
        """Whether the requests of all other clients count as early, while the disk is checked."""
        self._throttled: list[tuple[ClientSession, ClientConnection]] = []
        """The clients that have used up their quota of the next tick."""
        self._collections = {collection.name: collection for collection in program.collections}
        self._clients: dict[ClientConnection, ClientSession] = {}
        self._connections: dict[ClientConnection, str] = {}
        """A name for each connection, which no other connection of any node has."""
        self._sessions: dict[str, ClientSession] = {}
        """The sessions that have a name.  Their clients may come back."""
        self._watchers: dict[str, dict[tuple[ClientConnection, int], None]] = {}
        """By collection: clients and the ids of their `watch` requests, in order."""
        self._watch_counts = Counter[ClientConnection]()
        self._inserts: list[_PendingInsert] = []
        """Inserts to answer after the next tick."""
        self._turns = InsertTurns(program, values, timed)
        self._gathering_end: float | None = None
        """While the ticks of pipelined inserts wait for their commit: when no more may follow."""
        self._postponed: deque[tuple[ClientConnection, tuple[Any, ...]]] = deque()
        """Requests that wait: at most one of each client."""
        self._held_until: dict[ClientConnection, float] = {}
        self.verbs: dict[str, Callable[..., None]] = {
            "resume": self._handle_resume,
            "confirm": self._handle_confirm,
            "insert": self._handle_insert,
            "ask": self._handle_ask,
            "give_up": self._handle_give_up,
            "timeout": self._handle_timeout,
            "changed": self._handle_changed,
            "watch": self._handle_watch,
            "unwatch": self._handle_unwatch,
            "contents": self._handle_contents,
            "select": self._handle_select,
            "program": self._send_program,
            "decided": self._handle_wait_until_decided,
        }
        """The function that answers each request.  `admin_requests.py` has more of them."""
        self.replies = Replies(node.core)
        self._reading = IncrementalReads(program)
        offered = RangeHost(
            self._find_collection,
            self.replies,
            commits.commit_for_clients,
            self._update_watched_outputs,
        )
        self._ranges = RangeRequests(program, node.core.evaluator, values, self._reading, offered)
        self.verbs |= {"range": self._ranges.read, "range_changes": self._ranges.changes}
        self._undecided: list[_PendingDecidedRequest] = []
        """Requests that wait until all commands below the given numbers are in a log."""
        ephemeral = ephemeral_collections(program)
        self._views = {
            rule.head for rule in program.rules if not is_ephemeral(program, rule, ephemeral)
        }
        """Collections that have current rows, not only events."""
        self.traffic = traffic
        self.questions = PendingQuestions(program, self._views, traffic.latencies.answer, traffic)
        self.calls = CallQueue(
            program,
            node.core,
            self.questions,
            traffic.latencies.tick,
            self._take_waiting_call,
            self._take_postponed,
        )
        outputs = (
            collection.name
            for collection in program.collections
            if collection.kind == "output" and not self._is_traced
        )
        self._watchable = frozenset(outputs).difference(self.questions.outputs, self.observed)
        """The outputs that answer no question, so that only watching clients need their rows."""
        self._watched_queries = WatchedQueries(program)
        if program.service is not None:
            stated = program.service.seconds
            timeout_of = self.questions.question_timeout
            node.core.evaluator.stopwatch.set_time_limits(lambda call: stated or timeout_of(call))

    def hide_unread_outputs(self) -> None:
        """Tell the evaluator which outputs nobody watches, because listing rows takes time."""
        self._core.evaluator.hide(self._watchable.difference(self._watchers))

    def is_affected_by(self, done: Series) -> bool:
        """Return whether clients will be told something about these ticks."""
        return bool(self._inserts or (done.shown and (self._watchers or self.questions)))

    def native_expectations(self) -> ClientExpectations | None:
        """Return what the clients wait for, as the native loop needs it.

        Return None if some client's request needs Python to handle the next tick.
        """
        traffic = self.traffic
        if self._inserts or self._undecided or self._throttled or self._checks_each_row:
            return None
        outputs = [name for name in self._watchers if name not in self.observed]
        self.calls.notice_long_ticks()
        # An insert may withdraw a waiting call.
        inserts_wait = bool(self._postponed or self.calls) or self.congested
        counts = traffic.counts_calls, traffic.counts_rows
        return ClientExpectations(
            len(self.questions.asked),
            outputs,
            bool(self._watched_queries),
            inserts_wait,
            counts,
            self._turns.known_pairs(),
        )

    @property
    def _insert_refusal_reason(self) -> str:
        """Why the node takes no rows of clients, or ""."""
        return self._node.greetings.refusal_reason if self._node.greetings else ""

    @property
    def _checks_each_row(self) -> bool:
        """Whether rows may be refused or held now, so that no shortcut may take them."""
        may_refuse = self._insert_refusal_reason or self._node.admission.checks_each_row
        return bool(may_refuse or self.calls.is_outvoted or self._node.catch_up.holds_inputs())

    def watchers_of(self, output: str) -> Iterable[tuple[ClientConnection, int]] | None:
        """Return the clients that watch an output, each with the id of its request.

        Return None if some client follows a range of that output.
        """
        return None if output in self._ranges.followed else self._watchers[output]

    def session_of_connection(self, client: ClientConnection) -> ClientSession | None:
        """Return the session of a connection, unless the client has a newer connection."""
        session = self._clients[client]
        return session if session.client is client else None

    @property
    def connection_count(self) -> int:
        """Number of connected clients."""
        return len(self._clients)

    @property
    def unanswered_inserts(self) -> int:
        """Number of inserts that have not been answered."""
        return len(self._inserts) + len(self._postponed)

    # -- clients come and go

    def on_connect(self, client: ClientConnection) -> dict[str, Any]:
        """Return the data for a new client: the program, its collections and their columns."""
        self._clients[client] = ClientSession(client, self.questions.count_of)
        self._connections[client] = token_hex(8)
        founding = self._node.founding
        return {
            **({"founding": True} if founding is not None and not founding.begun else {}),
            "program": self._program.name,
            "evaluator": self._core.evaluator.name,
            "why_not_ready": self._node.why_not_ready(),
            "connection": self._connections[client],
            **self._description.as_dict,
        }

    def on_disconnect(self, client: ClientConnection) -> None:
        """Forget a client's watches, and keep its other requests for a while."""
        session = self._clients.pop(client)
        self._held_until.pop(client, None)
        del self._connections[client], self._early_bytes[client]
        self._early = [entry for entry in self._early if entry[0] is not client]
        if session.client is client:
            session.client = None
            if session.name:
                loop = asyncio.get_running_loop()
                session.forgetting = loop.call_later(REMEMBERED, self._forget_session, session)
            else:
                self._forget_session(session)
        self._undecided = [
            undecided for undecided in self._undecided if undecided.client is not client
        ]
        self._watched_queries.remove_client(client)
        self._postponed = deque(entry for entry in self._postponed if entry[0] is not client)
        for watchers in tuple(self._watchers.values()):
            for other, watch in tuple(watchers):
                if other is client:
                    self._end_watch(client, watch)
        del self._watch_counts[client]
        self.congestion_changed()

    def _forget_session(self, session: ClientSession) -> None:
        """Forget a client that has not come back."""
        self._sessions.pop(session.name, None)
        self.questions.forget_session(session)

    def announce_stop(self, reason: str) -> None:
        """Tell all clients why the node stops."""
        self.calls.close()
        for client in tuple(self._clients):
            client.send(pack([MessageKind.REFUSED, reason, True]))

    # -- requests

    def request(self, client: ClientConnection, message: tuple[Any, ...]) -> None:
        """Answer a request, now or after the tick that it needs."""
        is_early = not self._node.begun or (self.serves_only_own_process and not client.is_local)
        if is_early and message[2:3] not in BEFORE_FIRST_TICK:
            self._early.append((client, message))
            self._early_bytes[client] += len(pack(message))
            if self._early_bytes[client] > EARLY:
                client.hold("early")
            return
        if message[2:3] in READS and self._loop.tick_wanted:
            self._loop.tick_now()
        match message:
            # The inserts into a service are the protocol's own, and need no order.
            case (_, _, "insert", (str(input), tuple(rows))) if self._program.service is None:
                if self._turns.must_wait(self._clients[client], input, rows):
                    self._tick_before_insert(client)
        if _may_show_changes(message):
            self._commits.commit_or_stop()
        if not self._node.stopped:
            self._dispatch_request(client, message)

    def _tick_before_insert(self, client: ClientConnection) -> None:
        """Take the tick with the earlier inserts.  Its commit waits for the ticks that follow."""
        event_loop = asyncio.get_running_loop()
        if self._gathering_end is None:
            self._gathering_end = time.monotonic() + GATHERING
            self._commits.gather(True)
            event_loop.call_soon(self._commit_gathered_ticks)
        elif time.monotonic() > self._gathering_end:
            client.hold("turn")  # peers, timers and other clients come first
            event_loop.call_soon(client.release, "turn")
        self._loop.tick_now()

    def _commit_gathered_ticks(self) -> None:
        if self._inserts:
            self._loop.tick_now()
        self._gathering_end = None
        self._commits.gather(False)

    def take_early_requests(self) -> None:
        """Answer the requests that have waited for the first tick."""
        requests, self._early = self._early, []
        for client, message in requests:
            client.release("early")
            self._handle_postponed_request(client, message)

    def _dispatch_request(self, client: ClientConnection, message: tuple[Any, ...]) -> None:
        if len(message) != 4 or type(message[1]) is not int or not isinstance(message[3], tuple):
            raise MalformedMessage("a request is [7, id, verb, arguments]")
        _, request, verb, arguments = message
        is_held = self._is_held(verb, arguments)
        if self._must_wait(verb, arguments) or (is_held and self._may_wait(client)):
            client.hold("postponed")
            self._postponed.append((client, message))
            self._node.admission.review()  # it retries the request while there are brakes
            return
        self._held_until.pop(client, None)
        answer = self.verbs.get(verb)
        to: ClientConnection | ClientSession = client
        if verb in EFFECTS:
            to = self._clients[client]
            if to.client is not client:
                return  # the client has a newer connection, and repeats the request there
            to.taken = request
        if is_held:
            why = self._node.catch_up.why_not_ready() or str(WHY_OUTVOTED)
            return send_error(to, request, why, UNAVAILABLE)
        try:
            if answer is None:
                known = ", ".join(sorted(self.verbs))
                raise RequestError(f"unknown request {verb!r}; known requests: {known}")
            answer(to, request, *arguments)
        except TypeError as fault:
            raise MalformedMessage(f"wrong arguments of {verb}: {fault}") from fault
        except (RequestError, RowRefused) as fault:
            send_error(to, request, str(fault))

    def take_questions(self, client: ClientConnection, buffer: bytearray, span: Span) -> int:
        """Take the leading frames in `span` that hold questions.  Return their size in bytes."""
        node = self._node
        session = self.session_of_connection(client)
        if not node.begun or node.stopped is not None or self._is_traced:
            return 0
        if session is None or self._suspended.views or self._checks_each_row:
            return 0
        self.calls.notice_long_ticks()
        size, count = self.questions.take_questions(self._core.evaluator, session, buffer, span)
        if size:
            self._loop.on_question()
            self._count_questions(session, count, size)
        return size

    def _count_questions(self, session: ClientSession, count: int, size: int) -> None:
        """Count new questions of a session, and stop reading from it if it has reached a limit."""
        if (client := session.client) is not None:
            session.open_questions.add(client, count, size)
            is_used_up = session.quota.try_charge(count, self._core.tick_number)
            if is_used_up and "quota" not in client.holds:
                client.hold("quota")
                self._throttled.append((session, client))

    def _is_held(self, verb: str, arguments: Sequence[object]) -> bool:
        """Return whether a request brings an input to a node that has yet to catch up.

        A replica that differs from its majority holds its inputs until it is repaired.
        """
        if verb not in EFFECTS:
            return False
        if not (self.calls.delays_all() or self._node.catch_up.holds_inputs()):
            return False
        is_order = any(name in self._node.admission.orders for name in arguments[:1])
        return not (is_order or self._insert_refusal_reason)

    def _may_wait(self, client: ClientConnection) -> bool:
        """Return whether the held request of a client is still within its time-out."""
        now = time.monotonic()
        return now < self._held_until.setdefault(client, now + client.timeout)

    def _must_wait(self, verb: str, arguments: Sequence[object]) -> bool:
        """Return whether a request must wait, because its rows would take too much memory or time.

        While a backup holds back the node's answers, nearly all requests wait.
        """
        if self._commits.is_paused_by_backup:
            return verb not in DURING_A_HOLD
        if verb in ("watch", "contents", "select", "program"):
            return sum(client.initial_bytes for client in self._clients) > UNREAD_CONTENTS
        if verb in ("insert", "ask") and arguments and self.calls.delays(arguments[0]):
            return True
        if verb not in ("insert", "insert_at") or not self.congested:
            return False
        # A receiver without memory takes nothing, so an insert must not wait for its refusal.
        return self._node.transport.congested or not self._node.admission.refusals()

    @property
    def congested(self) -> bool:
        """Whether inserts must wait because some peer takes rows too slowly."""
        transport = self._node.transport
        return (
            transport.congested
            or self._node.admission.waits_for_slow_node
            or self._node.admission.waits_for_witness
            or any(
                peer not in transport.outbound or transport.outbound[peer].is_responsive()
                for peer in self._core.delivery.behind()
            )
        )

    def _handle_resume(
        self, client: ClientConnection, request: int, name: str, answers: int
    ) -> None:
        """Go on with the session of a client whose connection was lost."""
        new = self._clients[client]
        session = self._sessions.get(name)
        if session is not None and not session.has_answers_after(answers):
            if session.forgetting is not None:
                session.forgetting.cancel()
            session.client = None
            session.name = ""
            self.questions.forget_session(session)
            session = None
        if session is None:
            new.begin_session(name, answers)
            self._sessions[name] = new
            send_reply(client, request, None)
            return
        if session.forgetting is not None:
            session.forgetting.cancel()
        session.client = client
        self._clients[client] = session
        session.confirm(answers)
        send_reply(client, request, session.taken)
        session.resend_answers()

    def _handle_confirm(self, client: ClientConnection, request: int, answers: int) -> None:
        """Forget the answers that the client confirms it has received."""
        self._clients[client].confirm(answers)
        send_reply(client, request, None)

    def _handle_insert(
        self, session: ClientSession, request: int, collection: str, rows: Sequence[Row]
    ) -> None:
        """Put rows into the next tick.  `after_ticks` sends the reply later."""
        self.put(collection, rows)
        self.calls.book(session, "", collection, len(rows))
        if collection == WITHDRAWAL:
            for (name,) in rows:
                self.calls.withdraw(session, str(name))
        self.reply_after_insert_tick(session, request, collection, rows)

    def reply_after_insert_tick(
        self,
        session: ClientSession,
        request: int,
        collection: str,
        rows: Sequence[Row],
        lists_late_rows: bool = True,
    ) -> None:
        """Answer an insert after the tick that has its rows."""
        self._inserts.append(_PendingInsert(session, request, collection, rows, lists_late_rows))
        self._turns.note(session, collection, rows)

    def put(self, collection: str, rows: Sequence[Row], frees_room: bool = False) -> None:
        """Put the rows of a client into the next tick.  Raise RequestError or RowRefused."""
        declared = self._find_collection(collection)
        if declared.kind != "input":
            raise RequestError(
                f"clients can insert only into inputs; "
                f"{collection} is {with_article(declared.kind)}"
            )
        if self._insert_refusal_reason:
            raise RequestError(self._insert_refusal_reason)
        if not frees_room and (why := self._node.admission.refusal_of(collection)):
            raise RequestError(why)
        self._core.evaluator.insert(collection, rows)
        self._loop.on_insert(collection, rows)

    def _handle_ask(
        self, session: ClientSession, request: int, collection: str, row: Row, again: bool
    ) -> None:
        """Put a question into the next tick.  A later tick answers.

        If the question comes again after a restart, a view may have its answer already.
        """
        if self._find_collection(collection).columns[0].name != REQUEST:
            raise RequestError(f"{collection} takes no questions: it has no column {REQUEST}")
        if self._suspended.views:
            for output in self.questions.answering_outputs(collection):
                self._find_collection(output)
        session.open_questions.require_capacity()
        name = f"{session.prefix}.{request}"
        if again:
            self.questions.ask(name, session, request, collection)
            self.questions.find_old_answer(self._core.evaluator.contents)
            if name not in self.questions:
                return
        named = (name, *row[1:])
        if self.calls.must_wait(session, collection):
            timeout = session.question_timeout(request)
            self.calls.add(session, str(row[0]) if row else "", name, collection, named, timeout)
        else:
            self.put(collection, [named])
            self.calls.book(session, name, collection)
        self.questions.ask(name, session, request, collection)
        self._count_questions(session, 1, len(pack(row)))

    def _take_waiting_call(self, name: str, call: WaitingCall) -> None:
        try:
            self.put(call.input, [call.row])
        except (RequestError, RowRefused) as fault:
            self.questions.fail_question(name, str(fault))

    def _handle_give_up(self, client: ClientConnection, request: int, question: int) -> None:
        """Forget a question, because its client has stopped waiting."""
        self.questions.forget_question(self._clients[client], question)
        send_reply(client, request, None)

    def _handle_timeout(self, client: ClientConnection, request: int, seconds: float) -> None:
        """Note the time-out of the client's next questions, including calls of a service."""
        if not seconds > 0:
            raise RequestError("a time-out is a positive number of seconds")
        self._clients[client].waits(request, seconds)
        send_reply(client, request, None)

    def _handle_changed(
        self, client: ClientConnection, request: int, connection: str, query: str, arguments: Row
    ) -> None:
        """Reply True when the answer of a query may have changed; False if the node cannot tell.

        `connection` names the connection on which the client first made this request.  If that is
        not the current one, the client may have missed a change, so the reply is True at once.
        """
        if connection != self._connections[client]:
            return send_reply(client, request, True)
        try:
            is_waiting = self._watched_queries.add((client, request), query, arguments)
        except LookupError:
            raise RequestError(f"{query} has other parameters") from None
        if not is_waiting:
            send_reply(client, request, False)

    def on_tables_changed(self, packed: Mapping[str, bytes]) -> None:
        """Tell the clients whose queries may have other answers now."""
        if self._watched_queries:
            for client, request in self._watched_queries.pop_affected_waiters(packed):
                send_reply(client, request, True)

    def _handle_watch(self, client: ClientConnection, request: int, collection: str) -> None:
        declared = self._find_collection(collection)
        if declared.kind not in WATCHABLE:
            raise RequestError(
                f"clients can watch only outputs; {collection} is {with_article(declared.kind)}"
            )
        _check_connection_limit(self._watch_counts[client], "watches")
        watchers = self._watchers.setdefault(collection, {})
        self._watch_counts[client] += (client, request) not in watchers
        watchers[client, request] = None
        self.hide_unread_outputs()
        is_view = collection in self._views
        if is_view:
            self.replies.send_rows(client, request, self._core.evaluator.contents(collection))
        send_reply(client, request, is_view)

    def _handle_unwatch(self, client: ClientConnection, request: int, watch: int) -> None:
        self._end_watch(client, watch)
        self._watched_queries.remove((client, watch))
        send_reply(client, request, None)

    def _end_watch(self, client: ClientConnection, watch: int) -> None:
        for name, watchers in tuple(self._watchers.items()):
            if (client, watch) in watchers:
                del watchers[client, watch]
                self._watch_counts[client] -= 1
            if not watchers:
                self._update_watched_outputs(name)

    def _update_watched_outputs(self, name: str) -> None:
        """Keep an output in `_watchers` for as long as it is watched, or has followed ranges."""
        if not self._watchers.setdefault(name, {}) and name not in self._ranges.followed:
            del self._watchers[name]
        self.hide_unread_outputs()

    def _handle_contents(self, client: ClientConnection, request: int, collection: str) -> None:
        self._find_collection(collection)
        self.replies.send_rows(client, request, self._core.evaluator.contents(collection))
        send_reply(client, request, None)

    def _handle_select(self, client: ClientConnection, request: int, *asked: object) -> None:
        """Send the rows of each selection, and after them an empty row."""

        def steps() -> Iterator[int]:
            selections = parse_selections(asked, self._find_collection, self._values)
            if not self._commits.commit_for_clients():
                raise RequestError("the node has stopped")
            try:
                found = self._core.evaluator.select(selections)
            except SelectionTooBig as big:
                raise TooBigToAnswer(f"reading so much of {big} would hold up the node") from None
            for selected in found:
                for rows in selected:
                    yield self.replies.send_rows(client, request, rows)
                yield self.replies.send_rows(client, request, [()])

        self.replies.reply_later(client, request, self._reading.send(client, steps()))

    def _send_program(self, client: ClientConnection, request: int) -> None:
        async def send() -> None:
            pieces = await self._reading.program()
            steps = (self.replies.send_rows(client, request, [piece]) for piece in pieces)
            await self._reading.send(client, steps)

        self.replies.reply_later(client, request, send())

    @cached_property
    def _feeds_a_queue(self) -> bool:
        """Whether the node has a queue, or sends on a durable channel that may lead to one."""
        program = self._program
        durable = {
            collection.name
            for collection in program.collections
            if collection.kind == "channel" and collection.durable
        }
        has_queue = any(LOCAL_ORDER in guard.by for guard in program.guards)
        return has_queue or any(rule.head in durable for rule in program.rules)

    def _handle_wait_until_decided(self, client: ClientConnection, request: int) -> None:
        """Reply once the logs and queues have all rows that this node has sent to them so far."""
        core = self._core
        if not (core.replica.logs.sends_commands or self._feeds_a_queue):
            raise RequestError(
                "this node sends nothing to a log: an insert is safe when it returns"
            )
        _check_connection_limit(
            sum(undecided.client is client for undecided in self._undecided), "`decided` requests"
        )
        messages = core.delivery.last_numbers() if core.delivery.sends else {}
        self._undecided.append(
            _PendingDecidedRequest(client, request, core.replica.logs.next_numbers(), messages)
        )
        self._answer_decided()

    def _answer_decided(self) -> None:
        for client, request in self._pop_decided_requests():
            send_reply(client, request, None)

    def awaited_messages(self) -> dict[str, int]:
        """Return the oldest unacknowledged message for each peer that is worth waiting for."""
        transport = self._node.transport
        outbound = transport.outbound
        return {
            peer: number
            for peer, number in self._core.delivery.unacknowledged().items()
            if peer not in transport.context.dispensable
            or not (peer in outbound and outbound[peer].unreachable)
        }

    def _pop_decided_requests(self) -> list[tuple[ClientConnection, int]]:
        """Return the requests whose rows have arrived now, and forget them."""
        waiting = []
        decided = []
        oldest = self.awaited_messages()
        for undecided in self._undecided:
            is_under_way = any(
                oldest.get(to, inf) <= last for to, last in undecided.messages.items()
            )
            if is_under_way or self._core.replica.logs.has_undecided_commands(undecided.commands):
                waiting.append(undecided)
            else:
                decided.append((undecided.client, undecided.request))
        self._undecided = waiting
        return decided

    def _find_collection(self, collection: str) -> ir.Collection:
        declared = self._collections.get(collection)
        if declared is None:
            known = ", ".join(sorted(self._collections))
            raise RequestError(
                f"{self._program.name} has no collection {collection!r}; it has: {known}"
            )
        if self._suspended.views and (why := self._suspended.suspension_reason(collection)):
            raise RequestError(why)
        return declared

    def notify_watch_gap(self) -> None:
        """Tell each client that watches events that its watch has restarted, and may have a gap."""
        for name in self._watchers.keys() - self._views:
            for client, watch in tuple(self._watchers.get(name, ())):
                send_reply(client, watch, False)

    def end_suspended_watches(self) -> None:
        """End the watches of suspended views, which would look empty."""
        for name, watchers in tuple(self._watchers.items()):
            if why := self._suspended.suspension_reason(name):
                for client, watch in tuple(watchers):
                    send_error(client, watch, why)
                    self._end_watch(client, watch)

    def congestion_changed(self) -> None:
        """Send more answers, and retry the postponed requests at the end of the event loop's turn.

        They are not retried at once, because the node may be in a tick now.  That tick would
        acknowledge an insert without having its rows.
        """
        self._node.admission.review()
        self.questions.send_queued_answers()
        if self._undecided and not self._core.replica.logs.sends_commands:
            self._answer_decided()  # an acknowledgement brings no tick
        if self._postponed:
            asyncio.get_running_loop().call_soon(self._take_postponed)

    def _take_postponed(self) -> None:
        """Handle the postponed requests, except for those that still have to wait."""
        postponed, self._postponed = self._postponed, deque()
        for client, message in postponed:
            if self._must_wait(*message[2:]) or (
                self._is_held(*message[2:]) and self._may_wait(client)
            ):
                self._postponed.append((client, message))
            else:
                client.release("postponed")
                self._handle_postponed_request(client, message)

    def _handle_postponed_request(self, client: ClientConnection, message: tuple[Any, ...]) -> None:
        """Handle a request that has waited, unless its connection is closed by now."""
        if client.open:
            try:
                self.request(client, message)
            except MalformedMessage as fault:
                client.protocol_error(str(fault))

    # -- after a tick

    def after_ticks(
        self, ticks: Sequence[Tick], rejected: Sequence[RejectedRow]
    ) -> Callable[[], None] | None:
        """Return a function that tells clients of these ticks, if needed.

        Call it once the ticks are committed.
        """
        if not (ticks or rejected or self._inserts or self._undecided or self._throttled):
            return None
        throttled, self._throttled = self._throttled, []
        inserts, self._inserts = self._inserts, []
        self._turns.clear()
        decided = self._pop_decided_requests() if self._undecided else ()

        def tell() -> None:
            if self._watchers:
                for tick in ticks:
                    self._send_updates(tick)
            reasons = self._rejection_reasons(ticks, rejected)
            for insert in inserts:
                outcome = self._insert_outcome(insert, reasons.get(insert.collection, {}))
                send_reply(insert.session, insert.request, outcome)
            for input in self.questions.inputs.intersection(reasons):
                for row, why in reasons[input].items():
                    if (name := str(row[0])) in self.questions:
                        self.questions.fail_question(name, f"the node rejected it: {[[row, why]]}")
            if ticks:
                self.questions.find_answers(ticks)
            for client, request in decided:
                send_reply(client, request, None)
            for session, client in throttled:
                session.quota.renew_quota()
                client.release("quota")

        return tell

    def _send_updates(self, tick: Tick) -> None:
        for name, watchers in tuple(self._watchers.items()):
            added = [*tick.events.get(name, ()), *tick.added.get(name, ())]
            removed = tick.removed.get(name, ())
            if not added and not removed:
                continue
            if name in self._ranges.followed:
                self._ranges.record_changes(name, added, removed)
            if watchers:
                for rest in packed_rows(added, removed, False):
                    for client, watch in tuple(watchers):
                        client.send(update_message(watch, tick.number, rest))

    def _rejection_reasons(
        self, ticks: Sequence[Tick], rejected: Sequence[RejectedRow]
    ) -> dict[str, dict[Row, str]]:
        """Return, by input, the rows that were late or have made a tick fail, with the reasons."""
        reasons: dict[str, dict[Row, str]] = {}
        for input, output in self._late_outputs:
            if late := [row for tick in ticks for row in tick.events.get(output, ())]:
                reasons.setdefault(input, {}).update(dict.fromkeys(late, BEHIND))
        for entry in rejected:
            reasons.setdefault(entry.collection, {})[entry.row] = entry.reason
        return reasons

    def _insert_outcome(self, insert: _PendingInsert, reasons: Mapping[Row, str]) -> list[object]:
        """Return how many rows of an insert were rejected, and the first of them with reasons."""
        if not reasons:
            return [0, []]
        # Convert the rows to the evaluator's form, which for example has sets instead of arrays.
        conform = [
            self._values.conform(column.type)
            for column in self._collections[insert.collection].columns
        ]
        rows = [
            tuple(form(value) for form, value in zip(conform, row, strict=True))
            for row in insert.rows
        ]
        pairs = [[row, reasons[row]] for row in rows if reasons.get(row, BEHIND) != BEHIND]
        if insert.lists_late_rows:
            pairs += ([row, BEHIND] for row in rows if reasons.get(row) == BEHIND)
        return [len(pairs), pairs[:REJECTED_SHOWN]]


def _check_connection_limit(count: int, what: str) -> None:
    if count >= STANDING:
        raise RequestError(
            f"this connection has {STANDING:,} {what} already",
            fix="end some of them, or open another connection",
        )


def _may_show_changes(request: tuple[Any, ...]) -> bool:
    """Return whether the answer to a request may show changes that are not committed yet.

    The answer to a repeated question may show them, because a view may already hold that answer.
    Requests for ranges do not count, because they commit by themselves when necessary.
    """
    match request:
        case (_, _, "insert" | "confirm" | "range" | "range_changes" | "read_copy", _):
            return False
        case (_, _, "ask", (_, _, False)) | (_, _, "follow_history", (False, *_)):
            return False
    return True
