"""The requests and watches of a client.  They outlive its connections.

Suppose that a connection breaks while an `insert` waits for its answer.  The client cannot know
whether the node has taken the rows.  So it connects again, and both sides say how far they got:

1. The client says how many answers it has.  The node has kept the later ones, and sends them.
2. The node says which request it has taken last.  The client sends the later ones again.

So every request takes effect once.  A node that was restarted has forgotten the session.  Then
nobody knows the outcome of earlier requests, and the client says so (`OutcomeUnknown`).  Requests
that change nothing are sent again in any case.

Another replica does not know the session either.  A node of another cluster ends the session,
because it lacks what the client has seen.  A process that is a fork begins a session of its own.

The questions of one iteration of the event loop are a *batch*: they are packed and sent together.
In all other respects, each of them is a request of its own.  The engine keeps plain requests
until it releases them: see `fast_path.py`.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Awaitable, Callable, Sequence
from math import inf
from secrets import token_hex
from typing import TYPE_CHECKING, Any
from weakref import WeakSet

from bloomish.ir.errors import BloomishError
from bloomish.ir.service_structure import REPLY
from bloomish.runtime.client.connection import NodeConnection, Receiver
from bloomish.runtime.client.errors import NodeUnavailable, QueryTooBig, RequestFailed
from bloomish.runtime.client.future_wakeup import set_results
from bloomish.runtime.client.keepalive import monitor_connection
from bloomish.runtime.client.output_watch import ToItems, Watch
from bloomish.runtime.client.request_lifecycle import (
    BATCH,
    BATCH_OF_READS,
    USUAL,
    Request,
    fail_request,
    pack_batch,
    pack_request,
    unavailable_error,
)
from bloomish.runtime.evaluate.evaluator import MIB, Row
from bloomish.runtime.network.backoff import doubling
from bloomish.runtime.network.cluster_identity import Origin
from bloomish.runtime.network.framing import EFFECTS, TOO_BIG, UNAVAILABLE

if TYPE_CHECKING:
    from bloomish.runtime.client.fast_path import FastPathRequests

CONFIRM = 64
"""A client confirms its answers after this many answers.  The node then forgets them."""
CONFIRM_BYTES = 4 * MIB
"""A client also confirms its answers after this many bytes."""
WITHDRAWING = 0.5
"""The most seconds for which a withdrawn question waits for its answer."""
WHY = 0.1
"""An unanswered question waits this share of its time-out for the node to say why there is no
answer.
"""
LATE = 0.005
"""A time-out may fire this many seconds late, so that one pass over all requests serves many
time-outs."""
FIRST_WAIT, LAST_WAIT = 0.05, 0.5
"""Seconds between two attempts to connect again."""
INHERITED: list[object] = []
"""The sessions that a forked process has inherited, kept alive: garbage collecting them would
disturb the parent's sockets."""

Dial = Callable[[Receiver], Awaitable[NodeConnection]]
"""Opens a connection.  Returns it when the node has welcomed it, or raises NodeUnavailable."""


class _ProcessIdCache:
    """Caches the process id, so that checking for a fork costs no system call per question."""

    id = os.getpid()
    sessions: WeakSet[Session] = WeakSet()

    @classmethod
    def after_fork(cls) -> None:
        cls.id = os.getpid()
        for session in cls.sessions:
            session.plain = None  # so Python makes the next call, and begins another session


os.register_at_fork(after_in_child=_ProcessIdCache.after_fork)


class Session:
    """A client's requests and watches, which it carries over to each new connection."""

    def __init__(
        self, dial: Dial, timeout: float, welcomed: Callable[[dict[str, Any]], None]
    ) -> None:
        self._dial = dial
        self._timeout = timeout
        """How many seconds requests wait for a lost connection."""
        self._welcomed = welcomed
        self._last_number = 0
        self._origin = Origin()
        self._closed = False
        self.welcomes = 0
        """How many connections the session has had.  The node may run another program at each
        one."""
        self.restarts = 0
        """How often the session has come back to a node that did not know it any more."""
        self._reset_state()
        _ProcessIdCache.sessions.add(self)

    def _reset_state(self) -> None:
        self.name = token_hex(8)
        self._process = os.getpid()
        self._loop: asyncio.AbstractEventLoop | None = None
        self._nodes: list[str] = []
        """The nodes that know this session's name, the current one last."""
        self._watching: asyncio.Task[None] | None = None
        self._connection: NodeConnection | None = None
        self._ready = False
        """Whether requests can be sent now."""
        self.timeout: float | None = None
        """The time-out that was last announced to the node.  It applies to the next questions."""
        self.welcome: dict[str, Any] = {}
        """What the node has said at the start of the current connection."""
        self._takes_batches = False
        """Whether the node understands `ask_all`."""
        self._batch: list[Sequence[object]] = []
        """The arguments of the most recent questions, which have not been packed yet."""
        self._is_alone = False
        """Whether the last question was the only open one."""
        self._requests: dict[int, Request] = {}
        self.plain: FastPathRequests | None = None
        self._has_read_more = False
        """Whether the current read had messages other than successes of plain requests.

        If so, the callers are woken in the next iteration of the event loop.
        """
        self._watches: dict[int, Watch[Any]] = {}
        self._contents: dict[int, list[Row]] = {}
        """Rows that have come so far for each `contents` request."""
        self._greeting = 0
        """The number of the last `resume` request."""
        self._answers = 0
        """How many answers have arrived to requests that change something."""
        self._reconnecting: asyncio.Task[None] | None = None
        self._problem = ""
        """Why requests fail at once."""
        self._timer: asyncio.TimerHandle | None = None
        self._deadline = inf
        """When the one timer for all questions fires.  A timer for each question would cost more
        than sending it."""

    def _after_fork(self) -> None:
        """Leave the connection to the parent process, and open another one."""
        if not self._closed:
            INHERITED.append(dict(vars(self)))
            self._reset_state()
            self._reconnecting = asyncio.get_running_loop().create_task(self._reconnect())

    @property
    def closed(self) -> bool:
        """Whether the session has ended for good."""
        return self._closed

    @property
    def can_send_batch(self) -> bool:
        """Whether this process can send a batch now."""
        return self._ready and self._takes_batches and self._process == _ProcessIdCache.id

    # -- connecting

    async def open(self) -> None:
        """Connect for the first time.  Raise NodeUnavailable if that fails."""
        connection = await self._dial(self)
        self._leads_to_other_cluster(connection)
        self._send_session_name(connection)
        self._on_connected(connection)
        if self.welcome.get("founding"):
            self.request("origin").add_done_callback(self._record_origin)

    def _record_origin(self, answer: asyncio.Future[Any]) -> None:
        if not answer.cancelled() and answer.exception() is None:
            self._origin = Origin.from_handshake(answer.result())

    def _on_connected(self, connection: NodeConnection) -> None:
        """Use a new connection, which may have failed already."""
        self._connection = connection
        self._problem = ""
        self._reconnecting = None
        self._loop = asyncio.get_running_loop()
        self.welcomes += 1
        self.timeout = None
        self.welcome = connection.welcome.result()
        self._welcomed(self.welcome)
        self._takes_batches = self.welcome.get("batches", False)
        connection.gathers = True
        self._ready = connection.open
        if self._watching is not None:
            self._watching.cancel()
        self._watching = asyncio.get_running_loop().create_task(
            monitor_connection(connection, self._ping, self._is_waiting, self._longest_busy_seconds)
        )
        if not connection.open:
            self.on_disconnect(connection)

    def _ping(self) -> asyncio.Future[Any]:
        if self._connection is not None and self._connection.has_others:
            return self.request("why_not_ready")
        return self.request("confirm", self._answers)

    def _is_waiting(self) -> bool:
        if self.plain is not None and self.plain.unanswered:
            return True
        return any(not request.answer.done() for request in self._requests.values())

    def _longest_busy_seconds(self) -> float:
        """Return for how long a question of this client may keep the node from answering."""
        self._take_over_from_engine()
        limits = self.welcome.get("long_calls", {})
        waiting = (request for request in self._requests.values() if not request.answer.done())
        asked = {request.arguments[0] for request in waiting if request.verb == "ask"}
        return max((limits[name] or self.timeout or 0 for name in asked & limits.keys()), default=0)

    def _leads_to_other_cluster(self, connection: NodeConnection) -> bool:
        """Return whether a connection leads to another cluster than the earlier ones."""
        origin = Origin.from_handshake(connection.welcome.result())
        is_foreign = origin.is_foreign_to(self._origin)
        if not (is_foreign or self._origin.name) and origin.identity is not None:
            self._origin = origin
        return is_foreign

    def _send_session_name(self, connection: NodeConnection) -> asyncio.Future[Any]:
        """Send the name of this session.  The node replies with the last request that it took."""
        answer: asyncio.Future[Any] = asyncio.get_running_loop().create_future()
        node = connection.welcome.result()["node"]
        if node in self._nodes[:-1]:  # that node lacks what other replicas have answered since
            self.name = token_hex(8)
            self._nodes = []
        if node not in self._nodes:
            self._nodes.append(node)
        self._requests.pop(self._greeting, None)
        self._greeting = number = self._next_number()
        self._requests[number] = Request("resume", [self.name, self._answers], answer, True)
        _send_request(connection, number, self._requests[number])
        return answer

    def on_disconnect(self, connection: NodeConnection) -> None:
        """Reconnect, unless the session is closed, or one side has rejected the other's message."""
        if connection is not self._connection:
            return
        self._stop_sending()
        if self._closed:
            return
        for number, watch in tuple(self._watches.items()):
            if connection.lagged and not watch.is_view:
                self._watches.pop(number).fail(NodeUnavailable(connection.reason))
        if connection.refused:
            self._end_session(connection.reason)
        elif self._reconnecting is None:
            self._reconnecting = asyncio.get_running_loop().create_task(self._reconnect())

    def _stop_sending(self) -> None:
        self._ready = False
        self._send_batch()  # only what can be packed is sent again
        self._take_over_from_engine()
        if self.plain is not None:
            self.plain.forget()

    async def _reconnect(self) -> None:
        loop = asyncio.get_running_loop()
        lost = loop.time()
        pauses = doubling(FIRST_WAIT, LAST_WAIT)
        reason = self._connection.reason if self._connection is not None else ""
        while True:
            try:
                connection = await self._dial(self)
                welcome = connection.welcome.result()
                if welcome.get("founding") and self._origin.identity is not None:
                    connection.close()  # the node does not know its cluster yet
                    raise NodeUnavailable(f"{connection.node}: {welcome['why_not_ready']}")
                if self._leads_to_other_cluster(connection):
                    connection.close()
                    self._end_session(
                        f"{connection.node} belongs to another cluster now, which was founded anew "
                        "or restored from a backup\n  help: connect anew"
                    )
                    return
                greeting = self._send_session_name(connection)
                await asyncio.wait(
                    {greeting, connection.ended}, return_when=asyncio.FIRST_COMPLETED
                )
                if greeting.done() and connection.open:
                    break
                reason = connection.reason
            except (NodeUnavailable, BloomishError) as fault:  # a joined node may refuse to begin
                reason = f"{reason.partition('; ')[0]}; {fault}"
            if loop.time() - lost >= self._timeout:
                self._problem = reason
                self._fail_requests()
            await asyncio.sleep(next(pauses))
        self._resend_requests(connection, greeting.result())
        self._on_connected(connection)

    def _resend_requests(self, connection: NodeConnection, taken: int | None) -> None:
        """Send all unanswered requests and all watches again, in their original order.

        `taken` is the number of the last request that the node took, or None if it was restarted.
        """
        self.restarts += taken is None and self._connection is not None
        stays = self._connection is None or self._connection.node == connection.node
        for number in sorted({*self._requests, *self._watches}):
            if number in self._watches:
                watch = self._watches[number]
                watch.begins_again()
                _send_request(connection, number, _watch_request(watch))
                continue
            request = self._requests[number]
            if request.outcome_unknown and taken is not None and number <= taken:
                continue  # the answer will come
            if request.outcome_unknown and taken is None and not request.repeatable:
                fail_request(
                    request, "the node has been restarted" if stays else "its replica has failed"
                )
            if request.verb == "ask" and self._has_changed_signature(
                request.arguments[0], connection
            ):
                fail_request(request, "the service has been upgraded")
            if request.answer.done():
                del self._requests[number]
                continue
            if request.sent and request.verb == "ask":
                request.arguments = [*request.arguments[:-1], True]
            if number in self._contents:
                self._contents[number].clear()
            _send_request(connection, number, request)

    def _has_changed_signature(self, name: object, connection: NodeConnection) -> bool:
        """Return whether the parameters of the operation `name` differ on the new `connection`."""
        if not self.welcome:  # the first connection of a fork
            return False
        old, new = (
            message["collections"] for message in (self.welcome, connection.welcome.result())
        )
        return REPLY in new and old.get(name) != new.get(name)

    # -- requests

    def _next_number(self) -> int:
        if self._process != os.getpid():
            self._after_fork()
        self._send_batch()  # requests keep their order
        self._last_number += 1
        return self._last_number

    def request(self, verb: str, *arguments: object) -> asyncio.Future[Any]:
        """Send a request and return its future result."""
        return self._request(self._next_number(), verb, arguments)

    def _request(self, number: int, verb: str, arguments: Sequence[object]) -> asyncio.Future[Any]:
        request = Request(verb, arguments, asyncio.Future(loop=self._loop), False)
        self._submit_request(number, request)
        return request.answer

    def _submit_request(self, number: int, request: Request) -> None:
        """Send a request on its own, now or when there is a connection."""
        if self._problem:
            fail_request(request, self._problem)
            return
        body = pack_request(number, request)
        self._requests[number] = request
        if self._ready and self._connection is not None:
            request.sent = True
            self._connection.send(body)

    def changed(self, query: str, arguments: Sequence[object]) -> asyncio.Future[Any]:
        """Return a future that completes when the answer of a query may have changed.

        Cancelling the future cancels the request.
        """
        number = self._next_number()

        def ended(answer: asyncio.Future[Any]) -> None:
            if answer.cancelled() and self._requests.pop(number, None) is not None and self._ready:
                self.request("unwatch", number).add_done_callback(lambda done: done.exception())

        answer = self._request(
            number, "changed", (self.welcome.get("connection"), query, arguments)
        )
        answer.add_done_callback(ended)
        return answer

    def announce_timeout(self, timeout: float) -> None:
        """Tell the node the time-out of the next questions."""
        if timeout != self.timeout:
            self.request("timeout", timeout).add_done_callback(lambda done: done.exception())
            self.timeout = timeout
            if self.plain is not None:
                self.plain.forget()

    def send_question(
        self,
        collection: str,
        row: Sequence[object],
        timeout: float | None,
        repeatable: bool,
        read_only: bool,
    ) -> Request:
        """Send a question, and return its request.

        The caller must await `question_outcome(request, ...)`, unless the future `request.answer`
        has succeeded.
        """
        if self._process != _ProcessIdCache.id:
            self._after_fork()
        loop = self._loop or asyncio.get_running_loop()
        deadline = inf if timeout is None else loop.time() + timeout
        arguments = (collection, row, False)
        batched = self._ready and self._takes_batches
        number = self._last_number = self._last_number + 1
        answer: asyncio.Future[Any] = asyncio.Future(loop=loop)
        request = Request(
            "ask", arguments, answer, repeatable or read_only, read_only, batched, number, deadline
        )
        if batched:
            batch = self._batch
            is_alone = self._is_alone and not self._unanswered_count()
            self._requests[number] = request
            batch.append(arguments)
            if is_alone or len(batch) >= (BATCH_OF_READS if read_only else BATCH):
                self._send_batch()  # a single caller does not wait for others
            elif len(batch) == 1:
                loop.call_soon(self._send_batch)
        else:
            self._submit_request(number, request)
        if deadline < self._deadline:
            self._set_timer(deadline)
        return request

    def _send_batch(self, at_once: bool = True) -> None:
        """Send the questions that wait: at once, or with the other messages of this batch."""
        connection = self._connection
        plain = self.plain
        if connection is None:
            return
        bodies = self._pack_waiting_questions() if self._batch else []
        if plain is not None and plain.unsent and self._loop is not None:
            first = self._last_number + 1
            deadline = self._loop.time() + USUAL
            self._last_number += plain.unsent
            bodies.append(plain.take_batch(first, deadline))
            self._is_alone = self._unanswered_count() == 1
            if deadline < self._deadline:
                self._set_timer(deadline)
        if bodies and at_once:
            connection.send_all(bodies)
        else:
            for body in bodies:
                connection.send(body)

    def _unanswered_count(self) -> int:
        return len(self._requests) + (0 if self.plain is None else self.plain.unanswered)

    def _pack_waiting_questions(self) -> list[bytes]:
        """Return the messages for the questions that Python packs."""
        batch, self._batch = self._batch, []
        first = self._last_number + 1 - len(batch)
        self._is_alone = self._unanswered_count() == 1
        if len(batch) > 1 and (body := pack_batch(first, batch)):
            return [body]
        bodies = []
        for number in range(first, first + len(batch)):
            try:
                bodies.append(pack_request(number, self._requests[number]))
            except RequestFailed as fault:
                if not (answer := self._requests.pop(number).answer).done():
                    answer.set_exception(fault)
        return bodies

    async def question_outcome(
        self, request: Request, timeout: float | None, withdrawal: str = ""
    ) -> tuple[str, Row]:
        """Return the output that answers a question, with the row.

        When the time is over, the name of the question goes into the input `withdrawal`, if the
        node has one.  The rules then have a moment to answer that the question has no effect.
        """
        try:
            return await request.answer  # type: ignore[no-any-return]
        except TimeoutError:
            assert timeout is not None
            if withdrawal and self._withdraw(request, withdrawal, min(timeout / 4, WITHDRAWING)):
                return await self.question_outcome(request, timeout)
            if request.sent:
                self.request("give_up", request.number)
            raise await self.timeout_error(request, timeout) from None
        except asyncio.CancelledError:
            self.cancel_question(request)
            raise

    def _withdraw(self, request: Request, withdrawal: str, seconds: float) -> bool:
        """Withdraw a question, and let it wait for `seconds` more.  Return False if impossible."""
        is_open = self._ready and request.sent and self._requests.get(request.number) is request
        if not is_open or withdrawal not in self.welcome["collections"]:
            return False
        loop = asyncio.get_running_loop()
        request.answer = loop.create_future()
        request.deadline = loop.time() + seconds
        if request.deadline < self._deadline:
            self._set_timer(request.deadline)
        inserting = self.request("insert", withdrawal, [(f"{self.name}.{request.number}",)])
        inserting.add_done_callback(lambda done: done.exception())
        return True

    async def timeout_error(self, request: Request, timeout: float) -> NodeUnavailable:
        """Return the error of a question whose time is over, with the cause that the node knows."""
        reason = f"{request.arguments[0]}: no answer within {timeout:g} s"
        if cause := await self._why_no_answer(timeout * WHY):
            reason += f", because {cause}"
        reason += "\n  help: `bloomish status --cluster FILE` shows what is wrong"
        fault = unavailable_error(request, reason)
        fault.cause = cause
        return fault

    def cancel_question(self, request: Request) -> None:
        """Tell the node that nobody waits for the answer to a question any more."""
        if request.answer.cancelled() and request.sent:
            self.request("give_up", request.number)

    def ask(
        self,
        collection: str,
        row: Sequence[object],
        timeout: float | None,
        repeatable: bool,
        read_only: bool,
    ) -> Awaitable[tuple[str, Row]]:
        """Ask a question, and wait for its `question_outcome`."""
        if self.plain is not None and self.plain.unsent:
            self._send_batch(at_once=False)  # questions keep their order
        return self.question_outcome(
            self.send_question(collection, row, timeout, repeatable, read_only), timeout
        )

    def _set_timer(self, deadline: float) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._deadline = deadline
        self._timer = asyncio.get_running_loop().call_at(deadline, self._expire_questions)

    def _expire_questions(self) -> None:
        """End the questions whose time is over."""
        now = max(self._deadline, asyncio.get_running_loop().time())
        self._deadline = inf
        first = inf
        self._take_over_from_engine()
        for request in self._requests.values():
            if request.answer.done():
                continue
            if request.deadline <= now:
                request.answer.set_exception(TimeoutError())
            else:
                first = min(first, request.deadline)
        if first < inf:
            self._set_timer(max(first, now + LATE))

    async def _why_no_answer(self, timeout: float) -> str:
        """Return the reason why questions get no answers, from the connection or from the node."""
        if self._connection is not None and not self._ready:
            return self._connection.reason
        try:
            async with asyncio.timeout(timeout):
                return str(await self.request("why_not_ready"))
        except TimeoutError:
            return "the node itself does not answer"
        except RequestFailed:  # the connection has just been lost
            return ""

    async def rows(self, verb: str, *arguments: object) -> list[Row]:
        """Return the rows that a request asks for, as the node sends them."""
        number = self._next_number()
        rows = self._contents[number] = []
        try:
            await self._request(number, verb, arguments)
        finally:
            del self._contents[number]
        return rows

    def watch(self, collection: str, limit: int, to_items: ToItems) -> Watch[Any]:
        """Watch an output."""
        number = self._next_number()
        watch: Watch[Any] = Watch(collection, to_items, limit, lambda: self._end_watch(number))
        if self._problem:
            watch.fail(NodeUnavailable(self._problem))
            return watch
        self._watches[number] = watch
        if self._ready and self._connection is not None:
            _send_request(self._connection, number, _watch_request(watch))
        return watch

    def _end_watch(self, number: int) -> None:
        if self._watches.pop(number, None) is not None and self._ready:
            self.request("unwatch", number).add_done_callback(lambda done: done.exception())

    async def wait_until_writable(self) -> None:
        """Wait until the connection can take more data."""
        if self._connection is not None:
            await self._connection.wait_until_writable()

    # -- plain requests

    def flush_fast_path(self) -> None:
        """Send the batch now if it is full or nobody else calls; else in the next iteration."""
        assert self.plain is not None and self._loop is not None
        if self.plain.unsent > 1 or (self._is_alone and not self._unanswered_count()):
            self._send_batch()
        else:
            self._loop.call_soon(self._send_batch)

    def complete_fast_path_calls(self, body: bytes) -> bytes:
        """Handle the successes of plain requests in a message.  Return the rest of it, if any."""
        if (plain := self.plain) is None:
            return body
        if plain.unanswered and not (body := plain.complete_fast_path_calls(body)):
            self._count_answer()
        else:
            plain.wake_callers(at_once=False)
            self._has_read_more = True
        return body

    def on_read_done(self) -> None:
        """Finish one read from the socket, after all its messages have been passed on."""
        if self.plain is not None:
            has_read_more, self._has_read_more = self._has_read_more, False
            self.plain.wake_callers(at_once=not has_read_more)

    def _take_over_from_engine(self, numbers: Sequence[int] | None = None) -> None:
        """Move sent requests from the engine to Python: those with these `numbers`, or all."""
        if self.plain is not None and self.plain.unanswered:
            self._requests |= {
                request.number: request for request in self.plain.take_back_requests(numbers)
            }

    def cancel_fast_path_request(self, answer: asyncio.Future[Any]) -> None:
        """Tell the node that nobody waits for a plain request any more."""
        self._send_batch()
        self._take_over_from_engine()
        if self.plain is not None and answer in self.plain.released:
            self.cancel_question(self.plain.released.pop(answer)[0])

    # -- what the node sends

    def on_update(self, number: int, tick: int, added: Any, removed: Any, first: bool) -> None:
        """Handle rows that a `watch` or `contents` request has asked for."""
        if number in self._watches:
            self._watches[number].updated(tick, added, removed, first)
        elif number in self._contents:
            self._contents[number].extend(added)

    def on_reply(self, number: int, error: str | None, result: Any) -> None:
        """Handle the answer to a request."""
        if number in self._watches:
            if error is None:
                self._watches[number].begins(result)
            else:
                self._watches.pop(number).fail(RequestFailed(error))
            return
        self._take_over_from_engine((number,))
        request = self._requests.pop(number, None)
        if request is None:
            return
        if request.verb in EFFECTS:
            self._count_answer()
        if request.answer.done():
            return
        if error is None:
            request.answer.set_result(result)
        elif result == TOO_BIG:
            request.answer.set_exception(QueryTooBig(error))
        else:
            kind = NodeUnavailable if result == UNAVAILABLE else RequestFailed
            request.answer.set_exception(kind(error))
            request.answer.exception()  # otherwise asyncio complains if nobody awaits the answer

    def on_answers(self, output: str, numbers: Sequence[int], rows: Sequence[Row]) -> None:
        """Handle a message with several answers.  It counts as one answer for `confirm`."""
        self._take_over_from_engine(numbers)
        take = self._requests.pop
        pairs = zip(numbers, rows, strict=True)
        set_results(
            [
                (request.answer, (output, row))
                for number, row in pairs
                if (request := take(number, None))
            ]
        )
        self._count_answer()

    def _count_answer(self) -> None:
        self._answers += 1
        connection = self._connection
        if connection is None:
            return
        if self._answers % CONFIRM == 0 or connection.unconfirmed > CONFIRM_BYTES:
            connection.unconfirmed = 0
            self.request("confirm", self._answers)

    # -- the end

    def _fail_requests(self) -> None:
        for request in self._requests.values():
            fail_request(request, self._problem)

    def _end_session(self, reason: str) -> None:
        """End the session: fail all open requests and watches, and all later ones."""
        self._stop_sending()
        self._closed = True
        self._problem = reason
        self.plain = None  # the garbage collector does not see what the engine refers to
        if self._watching is not None:
            self._watching.cancel()
        if self._timer is not None:
            self._timer.cancel()
        self._fail_requests()
        watches, self._watches = self._watches, {}
        for watch in watches.values():
            watch.fail(NodeUnavailable(reason))

    async def close(self) -> None:
        """End the session and its connection."""
        if self._process != os.getpid():
            self._closed = True
            self._problem = "the connection to the node is closed"
            return
        if self._reconnecting is not None:
            self._reconnecting.cancel()
        if not self._closed:
            self._end_session("the connection to the node is closed")
        if self._connection is not None:
            self._connection.close()
            await self._connection.ended

    async def wait_until_disconnected(self) -> str:
        """Wait until the current connection ends, and return why."""
        assert self._connection is not None
        await asyncio.shield(self._connection.ended)
        return self._connection.reason


def _watch_request(watch: Watch[Any]) -> Request:
    return Request("watch", (watch.collection,), watch.begun, True)


def _send_request(connection: NodeConnection, number: int, request: Request) -> None:
    request.sent = True
    connection.send(pack_request(number, request))
