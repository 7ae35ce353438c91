"""Calls a service over a client's session: ids, retries, the connection's token, and watches."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Mapping, Sequence
from contextlib import aclosing, suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from bloomish.ir.service_structure import GROUPS, WITHDRAWAL
from bloomish.programs.serving.records import (
    EDIT,
    OUTDATED,
    PASSED,
    SESSION_AHEAD,
    TRIAL,
    UNCONFIRMED,
    WITHDRAWN,
    Edit,
    Note,
)
from bloomish.runtime.client.collection_info import CollectionInfo
from bloomish.runtime.client.dialer import Dialer
from bloomish.runtime.client.errors import NodeUnavailable, OutcomeUnknown, RequestFailed
from bloomish.runtime.client.request_lifecycle import USUAL, Request
from bloomish.runtime.client.service.call_encoding import (
    CALLER,
    DECIDE,
    REPEATED,
    SORTED,
    TURN,
    CallAttempts,
    Signature,
    callable_inputs,
    new_call_ids,
)
from bloomish.runtime.client.service.call_results import BadCall, Failed, Ok, Refused, SessionLost
from bloomish.runtime.client.service.session_tokens import NEW, Token
from bloomish.runtime.client.session import Dial, Session
from bloomish.runtime.evaluate.evaluators import is_engine_built

if TYPE_CHECKING:
    from bloomish.runtime.client.service.group_sessions import GroupSessions

LONGEST = 60.0
"""No call is retried for longer than this.  The service remembers a generated key for twice as
long."""
PAUSE = 0.1
"""Seconds between two attempts, and at least between two runs of a watched query."""
LAST_CHANCE = 1.0
"""For how many seconds a query is retried at a replica whose stale tables are too old."""
CATCH_UP = 0.5
"""Seconds that a replica may take to reach a token's position, before the log is asked for it."""
FIRST_GROUP_WAIT = 1.0
"""Seconds that a call waits for group 0 to say where its log ends."""
FIRST_GROUP_PAUSE = 10.0
"""Seconds for which no call asks group 0 again, after it has not answered."""
NOTED = 4_000
"""The maximum length of an error text that is written to a node's log, in characters."""
LEAVE_SESSION = (
    "try again when the nodes reach each other. To go on without that write, pass `session=None`"
)
ALLOW_OLD_ROWS = (
    "try again when a majority is up. To allow rows of any age, declare the query `offline=True`"
)
OPTIONS = ("idempotency_key", "latest", "session", CALLER)


class ServiceCaller:
    """Makes the calls of one connection to a service.

    `collections` is a function that returns the node's current collections.

    If the session's `dial` may choose any group of a partitioned service, each call goes straight
    to its own group.
    """

    def __init__(
        self,
        session: Session,
        collections: Callable[[], Mapping[str, CollectionInfo]],
        dial: Dial | None = None,
    ) -> None:
        self._session = session
        self._collections = collections
        self._groups: GroupSessions | None = None
        if GROUPS in collections() and isinstance(dial, Dialer) and dial.has_groups:
            from bloomish.runtime.client.service import group_sessions  # most clients never need it

            self._groups = group_sessions.GroupSessions(session, dial)
        self._welcomes = 0
        """The number of the session's connection from which the signatures were read."""
        self._signatures: dict[str, Signature] = {}
        self.token = NEW
        """The session token, which records what this connection has written and read."""
        self._reached = 0
        """The greatest position of a caller's token that the present replica is known to have."""
        self._confirmed = session.welcomes
        """The number of the last connection at which the log was known to have all of `token`."""
        self._first_group_end = 0
        """A position that the log of group 0 is known to have reached."""
        self._first_group_pause_end = 0.0

    def _signature(self, name: str) -> Signature:
        if self._welcomes != self._session.welcomes:
            self._welcomes = self._session.welcomes
            self._signatures = {}
            self._reached = 0
        if name not in self._signatures:
            if name not in (known := callable_inputs(self._collections())):
                raise BadCall(
                    f"{name!r} is no operation or query; clients can call: "
                    f"{', '.join(known) or 'nothing'}"
                )
            self._signatures[name] = Signature(name, self._collections())
        return self._signatures[name]

    async def ask(
        self, name: str, values: Sequence[object], named: dict[str, Any], timeout: float | None
    ) -> Ok[Any]:
        """Call an operation or a query.  `named` has arguments, and the options of the call."""
        signature = self._signature(name)
        is_confirmed = self._confirmed == self._session.welcomes
        if not named and timeout == USUAL and self._groups is None and is_confirmed:
            self._prepare_plain_calls(signature)
        key = named.pop("idempotency_key", None)
        latest = named.pop("latest", False)
        own = "session" not in named
        token = self.token if own else Token.read(named.pop("session"))
        caller = named.pop(CALLER, "")
        cursor = named.pop(signature.cursor_option, None)
        limit = signature.page_size(named.pop(signature.limit_option, None))
        in_order = named.pop(SORTED, None)
        is_repeated = named.pop(REPEATED, False)
        turn = named.pop(TURN, "")
        arguments = signature.canonical_arguments(values, named, caller)
        after = signature.page_start(cursor, arguments)
        _check_options(signature, key, latest, timeout)
        id_ = "" if signature.is_query or key is not None else new_call_ids(1)[0]
        attempts = CallAttempts(signature, arguments, token, id_, False, latest, after)
        attempts.caller = caller
        attempts.turn = turn
        attempts.unanswered = is_repeated
        attempts.limit = limit
        if key is not None:
            attempts.use_idempotency_key(
                key, in_order and signature.canonical_arguments(in_order, {}, caller)
            )
        timeout = timeout or LONGEST
        # The outcome of a repeated call is unknown, whatever its token is.
        if not (is_repeated or own):
            timeout = await self._check_token(name, token, timeout)
        elif not (is_repeated or is_confirmed):
            timeout = await self._check_own_token(name, timeout)
        answer = await self._finish_call(attempts, timeout, own)
        if not own:
            self._reached = max(self._reached, answer.token.position)
        return answer

    async def _check_token(self, name: str, token: Token, timeout: float) -> float:
        """Raise SessionLost if a token is beyond the log.  Return the seconds that are left."""
        if self._groups is not None and token.needs:
            return await self._check_need_of_first_group(self._groups, name, token, timeout)
        # A group ignores the position of a token.
        if token.position > self._reached and GROUPS not in self._collections():
            return await self._wait_for_position(name, token, timeout)
        return timeout

    async def _check_own_token(self, name: str, timeout: float) -> float:
        """Check the token after a new connection, because the log may have gone back meanwhile."""
        welcomes = self._session.welcomes
        self._first_group_end = 0
        try:
            timeout = await self._check_token(name, self.token, timeout)
        except SessionLost:
            self.token = NEW
            raise
        self._confirmed = welcomes
        return timeout

    async def _wait_for_position(self, name: str, token: Token, timeout: float) -> float:
        """Return the seconds that are left when the replica has the position of a token.

        Raise SessionLost if the log itself is shorter.  That must be known before the call is sent,
        because a waiting call would take effect once the log has grown.
        """
        time = asyncio.get_running_loop().time
        end = time() + timeout
        signature = Signature(DECIDE, self._collections())
        position = Token.of(token.cluster, token.position, ())
        wait = min(CATCH_UP, timeout / 4)
        while token.position > self._reached:
            try:
                answer = await self.retry(CallAttempts(signature, (), position), wait)
                self._reached = max(self._reached, answer.token.position)
            except SessionLost:  # the token is of another cluster, which the call itself reports
                break
            except NodeUnavailable as fault:
                if end - time() < 2 * PAUSE or self._session.closed:
                    why = f"the replica has not caught up with the session: {fault.what}"
                    raise NodeUnavailable(f"{name}: {why}", fix=fault.fix) from None
                with suppress(NodeUnavailable):  # without a majority, the replica may yet catch up
                    last = await self._pass_through_log(NEW, (end - time()) / 2)
                    if last.position < token.position:
                        raise _beyond_the_log_error(name) from None
                    self._reached = max(self._reached, last.position)
                wait = max(PAUSE, min(2 * wait, end - time()))
        return _rest_of(timeout, end - time())

    async def _check_need_of_first_group(
        self, groups: GroupSessions, name: str, token: Token, timeout: float
    ) -> float:
        """Raise SessionLost if a token needs a write beyond the log of group 0.

        Return the seconds that are left.  If group 0 does not answer, the call goes on, because its
        own group may have the write.
        """
        time = asyncio.get_running_loop().time
        start = time()
        routes = await groups.routes(timeout)
        needed = token.needs.get(routes.roles[0], 0) if routes else 0
        if routes and needed > self._first_group_end and start >= self._first_group_pause_end:
            if session := await groups.session_of(routes.roles[0], timeout):
                caller = ServiceCaller(session, self._collections)
                try:
                    last = await caller._pass_through_log(NEW, min(FIRST_GROUP_WAIT, timeout / 4))
                except RequestFailed:
                    self._first_group_pause_end = time() + FIRST_GROUP_PAUSE
                else:
                    self._first_group_end = last.position
                    # A group ignores the needs in a token of another cluster.
                    if last.position < needed and last.cluster == token.cluster:
                        raise _beyond_the_log_error(name)
        return _rest_of(timeout, start + timeout - time())

    def _prepare_plain_calls(self, signature: Signature) -> None:
        """Let the engine make the next plain calls of an operation."""
        session = self._session
        session.announce_timeout(USUAL)
        if session.can_send_batch and is_engine_built():
            from bloomish.runtime.client.service.fast_path_calls import (
                FastPathCalls,  # it needs the engine
            )

            if not isinstance(session.plain, FastPathCalls):
                session.plain = FastPathCalls(self, asyncio.get_running_loop())
            signature.enable_fast_path(session.plain)

    async def finish_released_call(self, attempts: CallAttempts, first: Request) -> Ok[Any]:
        """Finish a plain call that the engine has released."""
        return await self._finish_call(attempts, USUAL, True, first)

    async def _finish_call(
        self, attempts: CallAttempts, timeout: float, own: bool, first: Request | None = None
    ) -> Ok[Any]:
        """Retry a call, and keep the token of its answer.

        `own` says that the call uses the session token of this connection, and not a token that the
        caller has passed.
        """
        try:
            answer = await self.retry(attempts, timeout, first)
        except (Refused, Failed) as answered:
            self.token |= answered.token
            raise
        except SessionLost as lost:
            if own:
                gone = attempts.token.needs.keys() - lost.token.needs.keys()
                self.token = self.token.without(gone) if lost.token.position else NEW
            raise
        self.token |= answer.token
        return answer

    async def retry(
        self, attempts: CallAttempts, timeout: float, first: Request | None = None
    ) -> Ok[Any]:
        """Make attempts until one has an answer, or the time is over.

        `first` is the first attempt, if the caller has sent it already.
        """
        name = attempts.signature.name
        read_only = attempts.signature.is_query
        time = asyncio.get_running_loop().time
        end = first.deadline if first else time() + timeout
        left = timeout
        while True:
            session = self._session
            if first is None:
                self._switch_to_current_signature(attempts)
            if self._groups is not None:
                session = await self._groups.session_for_call(attempts, left)
                left = max(round(end - time(), 2), left / 2)
            session.announce_timeout(timeout)
            request = first or session.send_question(
                attempts.input, attempts.row(), left, False, read_only
            )
            first = None
            try:
                _, reply = await session.question_outcome(request, timeout, WITHDRAWAL)
            except NodeUnavailable as fault:
                if isinstance(fault, OutcomeUnknown):
                    attempts.record_no_reply()
                problem = fault
            except RequestFailed:
                if not self._switch_to_current_signature(attempts):
                    raise
                problem = NodeUnavailable(f"{name}: the service has been upgraded")
            else:
                if (answer := attempts.answer(reply)) is not None:
                    return answer
                if attempts.goes_on and (left := round(end - time(), 2)) >= PAUSE:
                    continue
                problem = NodeUnavailable(f"{name}: {attempts.problem}")
                if attempts.problem == OUTDATED:
                    end = min(end, time() + LAST_CHANCE)
                elif attempts.problem == SESSION_AHEAD:
                    problem = NodeUnavailable(problem.what, fix=LEAVE_SESSION)
                elif attempts.problem == UNCONFIRMED:
                    problem = NodeUnavailable(problem.what, fix=ALLOW_OLD_ROWS)
                elif attempts.problem == WITHDRAWN:
                    problem = await session.timeout_error(replace(request, sent=False), timeout)
            left = round(end - time() - PAUSE, 2)
            # Make no attempt whose reply cannot come in time, because its outcome would be unknown.
            if left < PAUSE or session.closed:
                if attempts.unanswered and not isinstance(problem, OutcomeUnknown):
                    raise OutcomeUnknown(f"an attempt may have taken effect; {problem}")
                raise problem
            await asyncio.sleep(PAUSE)

    def _switch_to_current_signature(self, attempts: CallAttempts) -> bool:
        """Switch a call to the signature that the node has now.

        Return whether that is a change.
        """
        name = attempts.signature.name
        if "." in name:  # the result of a task, or a question of the protocol
            return False
        try:
            if (signature := self._signature(name)) is attempts.signature:
                return False
            attempts.upgrade(signature)
        except RequestFailed as fault:
            if attempts.unanswered:
                raise OutcomeUnknown(f"an attempt may have taken effect; {fault}") from None
            raise
        return True

    def watch(
        self, name: str, values: Sequence[object], named: dict[str, Any]
    ) -> AsyncIterator[Ok[Any]]:
        """Yield the answer of a query, and again whenever it has changed."""
        signature = self._signature(name)
        if not signature.is_query:
            raise BadCall(f"{name} is an operation", fix="watch a query")
        return self._watch_answers(name, values, named)

    async def _watch_answers(
        self, name: str, values: Sequence[object], named: dict[str, Any]
    ) -> AsyncIterator[Ok[Any]]:
        rows = None
        timeout = named.pop("timeout", LONGEST)
        async with aclosing(self.requery_moments(name, values, named)) as moments:
            async for _ in moments:
                answer = await self.ask(name, values, dict(named), timeout)
                if "session" in named:
                    named["session"] = answer.token
                if rows is None or _answers_differ(answer.rows, rows):
                    rows = list(answer.rows)
                    yield answer

    async def requery_moments(
        self, name: str, values: Sequence[object], named: Mapping[str, Any]
    ) -> AsyncGenerator[None]:
        """Yield whenever a watch must run its query: at once, and after each possible change."""
        time = asyncio.get_running_loop().time
        while True:
            next_run = time() + PAUSE
            change = self._change_future(name, values, named)
            try:
                yield
                if change is not None:
                    await asyncio.wait({change})  # after an error, too, the query runs again
            finally:
                if change is not None:
                    change.cancel()
            await asyncio.sleep(next_run - time())

    def _change_future(
        self, name: str, values: Sequence[object], named: Mapping[str, Any]
    ) -> asyncio.Future[Any] | None:
        """Return a future that completes when the answer of a query may have changed.

        Return None if the watch must poll instead.
        """
        if named.get("latest") or GROUPS in self._collections():
            return None  # one replica does not learn of all writes at once
        signature = self._signature(name)
        options = (*OPTIONS, signature.cursor_option, signature.limit_option)
        given = {key: value for key, value in named.items() if key not in options}
        arguments = signature.canonical_arguments(values, given, named.get(CALLER, ""))
        return self._session.changed(name, arguments)

    def note_withheld(self, name: str, caller: str, error: str) -> None:
        """Ask the node to log an error that was withheld from a caller.  Do not await the reply."""
        noting = self._session.request("withheld", name, caller, error[:NOTED])
        noting.add_done_callback(lambda done: done.cancelled() or done.exception())

    async def send_edit(self, edit: Edit, timeout: float) -> str:
        """Send an operator's edit, and return its id.

        The service refuses a successful dry run with the reason `PASSED`.  That raises no error
        here.
        """
        signature = Signature(EDIT, self._collections())
        id_ = new_call_ids(1)[0]
        try:
            await self.retry(CallAttempts(signature, (edit,), self.token, id_), timeout)
        except Refused as refusal:
            if refusal.reason != PASSED:
                raise
        return id_

    async def catch_up(self, timeout: float) -> None:
        """Return when the replica has applied every command that the log has now."""
        needs = Token.of(self.token.cluster, 0, self.token.needs.items())
        try:
            # The log itself may lack the token's position or its calls, if it has gone back.
            await self._pass_through_log(needs, timeout)
        except SessionLost:
            await self._pass_through_log(NEW, timeout)

    async def _pass_through_log(self, token: Token, timeout: float) -> Token:
        """Send an empty edit through the log, and return the token of its answer."""
        signature = Signature(EDIT, self._collections())
        edit = Edit(TRIAL, "", Note("", "", "", ""), (), ())
        try:
            attempts = CallAttempts(signature, (edit,), token, new_call_ids(1)[0])
            return (await self.retry(attempts, timeout)).token
        except Refused as refusal:  # the edit names no version
            return refusal.token

    async def decided(self) -> None:
        """Return when the log has all calls of this connection."""
        # A partitioned service answers a call only when the log has it, so there is nothing to wait
        # for.
        if GROUPS not in self._collections():
            signature = Signature(DECIDE, self._collections())
            if self._confirmed != self._session.welcomes:
                await self._check_own_token("decided", LONGEST)
            await self.retry(CallAttempts(signature, (), self.token), LONGEST)

    async def close(self) -> None:
        """Close the sessions that were opened for groups."""
        if self._groups is not None:
            await self._groups.close()


def _rest_of(timeout: float, left: float) -> float:
    """Return the timeout of a call that has `left` seconds.  A brief wait does not shorten it."""
    return timeout if timeout - left < PAUSE else max(left, PAUSE)


def _beyond_the_log_error(name: str) -> SessionLost:
    return SessionLost(
        f"{name}: the session has seen more than the log has\n"
        "  help: go on with the `token` of this error, or a new session"
    )


def _check_options(signature: Signature, key: object, latest: object, timeout: object) -> None:
    problem = ""
    if timeout is not None and not (isinstance(timeout, (int, float)) and 0 < timeout <= LONGEST):
        problem = (
            f"`timeout` is {timeout!r}, but a call waits for more than 0 and at most 60 seconds\n"
            "  help: to try for longer, repeat the call with the same `idempotency_key`"
        )
    elif key is not None and (signature.is_query or not isinstance(key, str) or not key):
        problem = "`idempotency_key` is a text that is not empty, and only operations take one"
    elif latest is not False and (latest is not True or not signature.is_query):
        problem = "`latest` is True or False, and only queries take it"
    if problem:
        raise BadCall(f"{signature.name}: {problem}")


def _answers_differ(left: object, right: object) -> bool:
    """Return whether two answers differ.  Unlike `!=`, this tells 1, 1.0 and True apart."""
    if left != right:
        return True
    if isinstance(left, dict) and isinstance(right, dict):
        return any(_answers_differ(item, right[key]) for key, item in left.items())
    if isinstance(left, (list, tuple)) and isinstance(right, (list, tuple)):
        return any(map(_answers_differ, left, right))
    return isinstance(left, (int, float)) and type(left) is not type(right)
