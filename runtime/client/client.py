"""Lets a Python program talk to a running node: insert rows, ask questions, and watch outputs.

    async with connect("127.0.0.1:4711") as node:
        done = node.watch("done")
        await node.insert("want", [(1, "key", "value")])
        async for row in done:
            ...

A client is not a node.  It has no address, so rules cannot send rows to it.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Callable, Iterable, Mapping, Sequence
from copy import copy
from dataclasses import replace
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast, overload

from bloomish.ir.pipe_collection_names import ASIDE
from bloomish.ir.service_structure import PENDING_CALLS, REPLY, SERVING
from bloomish.runtime.client.answer_row import Answer, answer_from_row
from bloomish.runtime.client.collection_info import (
    UNKNOWN,
    CollectionInfo,
    collections_from_welcome,
    omitted_values,
)
from bloomish.runtime.client.connect_context_manager import Opening
from bloomish.runtime.client.errors import (
    LeaseLost,
    NodeUnavailable,
    OutcomeUnknown,
    RequestFailed,
    RowsRejected,
)
from bloomish.runtime.client.output_watch import Change, Watch
from bloomish.runtime.client.request_lifecycle import USUAL, Request, unsendable_error
from bloomish.runtime.client.session import Dial, Session
from bloomish.runtime.client.state.shared_state import SharedState
from bloomish.runtime.evaluate.evaluator import FRAME_MAXIMUM, RejectedRow, Row, is_same_rejection
from bloomish.runtime.evaluate.evaluators import is_engine_built
from bloomish.runtime.evaluate.row_selection import LIMIT, Comparison, Selection, sort_rows
from bloomish.runtime.network.cluster_identity import Origin
from bloomish.runtime.network.framing import pack
from bloomish.runtime.network.node_status import Status, TrafficStatus

if TYPE_CHECKING:
    from bloomish.runtime.client.service.acting_as_user import Acting
    from bloomish.runtime.client.service.call_results import FeedSnapshot, RowChange
    from bloomish.runtime.client.service.service_caller import ServiceCaller
    from bloomish.runtime.network.node_directory import Directory
    from bloomish.runtime.network.tls import Credentials

__all__ = [
    "Answer",
    "Change",
    "CollectionInfo",
    "LeaseLost",
    "RemoteNode",
    "NodeUnavailable",
    "OutcomeUnknown",
    "RejectedRow",
    "RequestFailed",
    "RowsRejected",
    "Watch",
    "connect",
]

log = logging.getLogger("bloomish.client")

RETRY = 0.2
"""Seconds between two attempts to reach a node, and between two checks of its state."""
LEAVE = f"{SERVING}.leave"
"""The question that drains a replica of a service."""
WATCH_LIMIT = 1_000_000
"""How many unread rows a watch may queue, in addition to its initial rows."""


class RemoteNode(SharedState):
    """A running node, seen by a client."""

    def __init__(self, dial: Dial, timeout: float) -> None:
        self._session = Session(dial, timeout, self._on_welcome)
        self._open_connection = dial
        self._inserts = 0
        self._undecided_since: int | None = None
        """The session's `restarts` at the first insert that no `decided` has waited for."""

    @cached_property
    def calls(self) -> ServiceCaller:
        """The calls of this connection, if the node runs a service."""
        from bloomish.runtime.client.service.service_caller import (
            ServiceCaller,  # most clients never need it
        )

        return ServiceCaller(self._session, lambda: self.collections, self._open_connection)

    async def open(self) -> None:
        """Connect, or raise NodeUnavailable."""
        await self._session.open()

    def _on_welcome(self, welcome: Mapping[str, Any]) -> None:
        """Store the node's description from its WELCOME message.

        After a restart, the node may run another program.
        """
        self.address: str = welcome["node"]
        self.identity: str | None = welcome.get("identity")
        """If the node is a replica: the identity with which its cluster was founded."""
        self.origin = Origin.from_handshake(welcome)
        self.clock: float | None = welcome.get("clock")
        """What the node's clock showed when the connection began."""
        self.was_founding: bool = welcome.get("founding", False)
        """Whether the node's log had yet to begin when the connection began."""
        self.plan_choices: Mapping[str, Any] | None = welcome.get("choices")
        """For a coordinated program: the logs and commits that the node takes part in."""
        self.program: str = welcome["program"]
        self.evaluator: str = welcome["evaluator"]
        self.collections = collections_from_welcome(welcome)
        self._has_taught = False

    def _collection_info(self, collection: str) -> CollectionInfo:
        """Return what is known about a collection, or `UNKNOWN`.

        An unknown name is no error here, because the node reports it when it gets the request.
        """
        return self.collections.get(collection, UNKNOWN)

    # -- inserting

    async def insert(self, collection: str, rows: Iterable[Sequence[object]]) -> None:
        """Insert rows into an input.  Return when the tick that took them is committed.

        All rows share one tick, unless they are too big for one message of 16 MiB.  So equal rows
        count once: give each event an id.
        Raise RequestFailed and insert nothing if a row does not fit the columns.  Raise
        RowsRejected if some of the rows were late, or made the tick fail; the others are in.
        """
        given: Sequence[Sequence[object]] = rows if isinstance(rows, list) else list(rows)
        if not all(issubclass(kind, (tuple, list)) for kind in {*map(type, given)}):
            odd = next(row for row in given if not isinstance(row, (tuple, list)))
            raise RequestFailed(
                f"{odd!r} is not a row: `insert({collection!r}, ...)` takes a list of tuples"
            )
        try:
            parts = list(_split_into_messages(self._collection_info(collection).sendable(given)))
        except (TypeError, ValueError, OverflowError, RecursionError) as fault:
            raise unsendable_error(fault) from None
        requests = [self._session.request("insert", collection, part) for part in parts]
        answers = await asyncio.gather(*requests, return_exceptions=True)
        self._inserts += 1
        if self._undecided_since is None:
            self._undecided_since = self._session.restarts
        count = 0
        rejected: list[tuple[Row, str]] = []
        for answer in answers:
            if isinstance(answer, BaseException):
                raise answer
            count += answer[0]
            rejected += answer[1]
        await self._session.wait_until_writable()
        if count:
            decoded = self._collection_info(collection).convert_received_rows(
                [row for row, _ in rejected]
            )
            reasons = [reason for _, reason in rejected]
            raise RowsRejected(count, list(zip(decoded, reasons, strict=True)))

    async def ask(
        self,
        question: str,
        *values: object,
        timeout: float | None = USUAL,
        repeatable: bool = False,
        read_only: bool = False,
        **named: object,
    ) -> Any:
        """Call an operation or a query of a service, or ask a program a question.

        A service returns `Ok`, or raises `Refused` or `Failed`.  Beside its arguments, a call takes
        `idempotency_key`, `session` and, for a query, `latest`, `cursor` and `limit`.  It is
        retried until `timeout`.

        For a program, this inserts a row into an input, and returns the `Answer` to it.
        The first column of the input must be `request`.  `ask` puts a unique id there, and the
        answer is the row of any output whose column `request` has this id.  The other columns are
        `values`, in order or by name.

        The question is asked once, even if the connection is lost.  `OutcomeUnknown` means that the
        question was sent and may take effect, but the request timed out or the node restarted.
        After a restart, a `repeatable` question is asked again, under the same name.  The same is
        true for one that is `read_only`: it changes nothing, so it has no unknown outcome.
        """
        if not self._has_taught:
            self._prepare_plain_questions()
        plain = self._session.plain
        if (
            plain is not None
            and not named
            and timeout == USUAL
            and dict not in map(type, values)  # a dict may need a warning
            and (future := plain.ask(question, values, repeatable, read_only)) is not None
        ):
            if plain.is_due:
                self._session.flush_fast_path()
            try:
                success = await future
            except asyncio.CancelledError:
                self._session.cancel_fast_path_request(future)
                raise
            except TimeoutError, RequestFailed:
                # Only a request that the engine has handed back to Python can fail.  `go_on` meets
                # the same failure again.
                success = None
            if future not in plain.released:
                return success
            _, go_on = plain.released.pop(future)
            return await go_on()
        if REPLY in self.collections:
            return await self.calls.ask(question, values, named, timeout)
        asked = self.collections.get(question, UNKNOWN)
        if len(values) == asked.arguments and not named:
            given: list[object] = ["", *values]
        else:
            given = self._question_row(question, values, named)
        (row,) = asked.sendable((given,))
        output, answer = await self._session.ask(question, row, timeout, repeatable, read_only)
        return answer_from_row(self.collections, output, answer)

    def _prepare_plain_questions(self) -> None:
        """Enable the engine's fast path for this connection's questions (see `fast_path.py`).

        This applies only if the node runs a program.  The calls of a service take another path.
        """
        session = self._session
        self._has_taught = session.can_send_batch
        if self._has_taught and REPLY not in self.collections and is_engine_built():
            from bloomish.runtime.client.fast_path import FastPathQuestions  # it needs the engine

            if not isinstance(session.plain, FastPathQuestions):
                session.plain = FastPathQuestions(
                    self._finish_in_python, asyncio.get_running_loop()
                )
            session.plain.register_collections(self.collections)

    async def _finish_in_python(self, request: Request) -> Answer:
        """Finish a plain question that the engine has handed back to Python: see `fast_path.py`."""
        output, answer = await self._session.question_outcome(request, USUAL)
        return answer_from_row(self.collections, output, answer)

    def acting_as(self, caller: str) -> Acting:
        """Return an object whose `ask` and `watch` call a service as this user: see `caller()`."""
        from bloomish.runtime.client.service.acting_as_user import (
            Acting,  # most clients never need it
        )

        if REPLY not in self.collections:
            raise RequestFailed(f"{self.program} is a program, and only a service has callers")
        return Acting(self.calls, caller)

    def _question_row(
        self, question: str, values: tuple[object, ...], named: dict[str, object]
    ) -> list[object]:
        """Return the row of a question, without its first column `request`."""
        declared = self._collection_info(question)
        columns = declared.names
        if declared.arguments is None:
            known = [
                name
                for name, collection in self.collections.items()
                if collection.arguments is not None
            ]
            raise RequestFailed(
                f"{question!r} is not a question, because it is no input whose first column is "
                f"`request`; {self.program} has: {', '.join(known) or 'none'}"
            )
        rest = columns[1 + len(values) :]
        named = omitted_values(declared.columns[1 + len(values) :]) | named
        if len(values) >= len(columns) or set(rest) != set(named):
            raise RequestFailed(f"{question} takes {', '.join(columns[1:])}")
        return ["", *values, *(named[name] for name in rest)]

    async def decided(self) -> None:
        """Return when the log of a coordinated program has all rows that were inserted before.

        An `insert` returns when the row is safe on this node.  If the node then sends it to a log,
        a majority of the replicas has it on disk only when `decided` returns.  The same holds
        for the free calls of a service.

        Raise OutcomeUnknown if the node has restarted since such an insert, and may have lost it.
        A client reports each restart only once, so give each task that relies on this error its own
        client.
        """
        if REPLY in self.collections:
            await self.calls.decided()
            return
        session, inserts, since = self._session, self._inserts, self._undecided_since
        await session.request("decided")
        self._undecided_since = None if inserts == self._inserts else session.restarts
        if since not in (None, session.restarts) and session.welcome.get("forgets_commands"):
            raise OutcomeUnknown(
                f"{self.address} has been restarted; nobody knows whether the log has the rows "
                "that were inserted before",
                fix="look whether they have taken effect, or insert them again if they have ids",
            )

    # -- watching

    @overload
    def watch(self, collection: str, *, limit: int = WATCH_LIMIT) -> Watch[Row]: ...

    @overload
    def watch[Item](
        self, collection: str, *, limit: int = WATCH_LIMIT, row: Callable[..., Item]
    ) -> Watch[Item]: ...

    @overload
    def watch(self, collection: str, *values: object, **named: object) -> Any: ...

    def watch(
        self,
        collection: str,
        *values: object,
        limit: Any = WATCH_LIMIT,
        row: Any = None,
        **named: object,
    ) -> Any:
        """Watch the rows of an output: new events, and rows that are added to a view.

        A view's current rows come first.  Rows that a view loses are not shown; see
        `changes`.  The watch begins with this call, so it misses nothing that a later
        `insert` into the same node causes.

        Each row is a plain tuple, in the order of the columns.  `row` converts the values of each
        row, for example into a NamedTuple.

        For a query of a service, with its arguments, this yields the whole answer as an `Ok`.  It
        yields the answer again whenever that has changed.
        """
        if REPLY in self.collections and self._collection_info(collection).kind != "output":
            options = {"limit": limit} if limit is not WATCH_LIMIT else {}
            # A parameter of the service's query may also be called `row` or `limit`.
            options |= {"row": row} if row is not None else {}
            return self.calls.watch(collection, values, named | options)
        if values or named:
            raise RequestFailed(f"only a query of a service takes arguments, not {collection!r}")
        decode = self._collection_info(collection).convert_received_rows

        def rows(tick: int, added: Any, removed: Any, first: bool) -> Iterable[Any]:
            return decode(added) if row is None else [row(*values) for values in decode(added)]

        return self._session.watch(collection, limit, rows)

    @overload
    def changes(self, collection: str, *, limit: int = WATCH_LIMIT) -> Watch[Change]: ...

    @overload
    def changes(self, *, after: str | None = None) -> AsyncIterator[RowChange]: ...

    def changes(
        self, collection: str | None = None, *, limit: int = WATCH_LIMIT, after: str | None = None
    ) -> Any:
        """Watch the changes of an output: like `watch`, but with the rows that a view loses.

        Without an output, follow the `change_feed` of a service: yield each `RowChange` after a
        cursor once, in the order of the log.  Without a cursor, begin at the empty tables.  Raise
        `CursorExpired` if the service lacks some of these changes.
        """
        if collection is None:
            from bloomish.runtime.client.service import (
                change_feed as feed,  # most clients never need it
            )

            return feed.follow_changes(self, after)
        if after is not None:
            raise RequestFailed(
                "a cursor belongs to the whole feed", fix="write `changes(after=cursor)`"
            )
        decode = self._collection_info(collection).convert_received_rows

        def changes(tick: int, added: Any, removed: Any, first: bool) -> Iterable[Change]:
            gone = [Change(row, False, tick, first) for row in decode(removed)]
            return gone + [Change(row, True, tick, first) for row in decode(added)]

        return self._session.watch(collection, limit, changes)

    async def snapshot(self) -> FeedSnapshot:
        """Return the rows of all tables in the `change_feed` of a service, with a cursor."""
        from bloomish.runtime.client.service import (
            change_feed as feed,  # most clients never need it
        )

        return await feed.take_snapshot(self)

    async def _connection_to_role(self, role: str) -> RemoteNode:
        """Return a new connection to a group of the same partitioned service."""
        from bloomish.runtime.client.dialer import Dialer  # late, as in `connect`

        if not (isinstance(self._open_connection, Dialer) and self._open_connection.has_cluster):
            raise RequestFailed(
                "this needs a connection to each group",
                fix='connect with the cluster file: `connect("cluster.toml")`',
            )
        other = RemoteNode(self._open_connection.for_role(role), self._open_connection.timeout)
        await other.open()
        return other

    # -- looking around

    async def contents(self, collection: str) -> list[Row]:
        """Return all rows of any collection after the last tick, in value order."""
        rows = await self._session.rows("contents", collection)
        return self._collection_info(collection).convert_received_rows(rows)

    async def select(
        self, collection: str, where: Mapping[str, object] | None = None, limit: int | None = None
    ) -> list[Row]:
        """Return the rows that have these values in these columns, in value order.

        The node filters the rows, and goes on with its work meanwhile.  It refuses a request that
        is too big for that.  With a `limit`, only the first rows are returned.
        """
        known = self._collection_info(collection)
        tests = []
        if known is not UNKNOWN:
            for name, value in (where or {}).items():
                if name not in known.names:
                    raise RequestFailed(
                        f"{collection} has no column {name!r}; it has: {', '.join(known.names)}"
                    )
                place = known.names.index(name)
                (row,) = known.sendable(
                    [[value if known_name == name else None for known_name in known.names]]
                )
                tests.append(Comparison(place, "==", row[place]))
        (rows,) = await self.selected([Selection(collection, tuple(tests), limit)])
        return known.convert_received_rows(rows)

    async def selected(self, selections: Sequence[Selection]) -> list[list[Row]]:
        """Return the rows of several selections after the same tick, as the node sends them."""
        asked = [
            selection._replace(limit=None) if (selection.limit or 0) > LIMIT else selection
            for selection in selections
        ]
        rows = await self._session.rows("select", *asked)
        found = []
        start = 0
        for selection in selections:
            end = rows.index((), start)
            found.append(sort_rows(rows[start:end])[: selection.limit])
            start = end + 1
        return found

    async def program_text(self) -> str:
        """Return the node's program as JSON text.

        For a service, this is the source, not the compiled form.
        """
        pieces: list[Any] = await self._session.rows("program")
        return "".join(piece for (piece,) in pieces)

    async def status(self) -> Status:
        """Return the node's counters, its queues and the number of its last tick."""
        status = await self._session.request("status")
        assert isinstance(status, dict)
        return cast(Status, status)

    async def traffic(self) -> TrafficStatus:
        """Return the traffic counts for the console.  The node keeps counting for 30 seconds."""
        return cast(TrafficStatus, await self._session.request("traffic"))

    async def why_not_ready(self) -> str:
        """Return why the node cannot answer all questions now, or ""."""
        return str(await self._session.request("why_not_ready"))

    async def rejected_rows(self) -> list[RejectedRow]:
        """Return the rows that made ticks fail, oldest first.

        After them come the latest rows that were dropped for another reason, or before the node's
        last start.  These have negative numbers, and cannot be replayed.
        """
        rows: list[RejectedRow] = []
        while page := await self._session.request("rejected_rows", rows[-1].number if rows else 0):
            for number, collection, row, tick, reason in page:
                (decoded,) = self._collection_info(collection).convert_received_rows([row])
                rows.append(RejectedRow(number, collection, decoded, tick, reason))
        places = {row.number: place for place, row in enumerate(rows)}
        for number, entry in await self._dropped_entries():
            serial, collection, row, *why = entry
            dropped = RejectedRow(-number, collection, row, 0, *why)
            if serial in places and is_same_rejection(known := rows[places[serial]], entry):
                rows[places[serial]] = replace(
                    dropped, number=serial, row=known.row, tick=known.tick
                )
            else:
                rows.append(dropped)
        return rows

    async def _dropped_entries(self) -> list[Any]:
        """Return the numbered entries of the node's rejected rows, on disk or in memory."""
        if ASIDE in self.collections:
            return await self.contents(ASIDE)
        entries: list[Any] = []
        has_dropped = (
            "dropped_rows" in await self.status()
        )  # a node without that key lacks the request
        while has_dropped:
            page = await self._session.request("dropped_rows", entries[-1][0] if entries else 0)
            entries += ((entry[0], entry) for entry in page)
            has_dropped = bool(page)
        return entries

    async def replay(self, numbers: Sequence[int] | None = None) -> int:
        """Try the rejected rows with these numbers again, or all of them.

        Return how many were tried.
        """
        return int(await self._session.request("replay", numbers))

    async def introduce(self, replica: str, disk: str) -> tuple[str, bool, str]:
        """Tell the node the disk of another replica.

        See `runtime/node/replica/log_bootstrap.py`.
        """
        answer = await self._session.request("introduce", replica, disk)
        return str(answer[0]), bool(answer[1]), str(answer[2])

    async def checksums(self) -> dict[str, dict[str, str]]:
        """Return the checksums of the node's tables, by position in its log."""
        return dict(await self._session.request("checksums"))

    async def _pause_logs(self, goal: Sequence[int] | None = None) -> list[int]:
        """Pause the node's logs for a checksum: see `node/replica/divergence_checksums.py`."""
        return [*await self._session.request("pause_logs", goal)]

    async def why_unreachable(self, other: str) -> str:
        """Return why the node cannot connect to another node of its cluster, or ""."""
        return str(await self._session.request("reach", other))

    async def flush(self) -> None:
        """Return when the log has every row and call that the node has accepted from any client."""
        await self._session.request("decided")
        if PENDING_CALLS in self.collections:  # a free call may not be part of a log command yet
            calls: list[Any] = (await self.selected([Selection(PENDING_CALLS)]))[0]
            last = max((number for _, number, *_ in calls), default=0)
            earlier = Selection(PENDING_CALLS, (Comparison(1, "<=", last),), 1)
            while any(await self.selected([earlier])):
                await asyncio.sleep(RETRY)

    async def drain(self) -> None:
        """Stop a replica from answering calls early, and wait until the log has all its calls."""
        await self._session.ask(LEAVE, [""], None, True, False)

    @property
    def closed(self) -> bool:
        """Whether the connection has ended for good: by `close`, or because of a restore."""
        return self._session.closed

    async def close(self) -> None:
        """Close the connection."""
        await self._session.close()
        if "calls" in vars(self):
            await self.calls.close()

    async def gone(self) -> str:
        """Wait until the connection ends, and return why."""
        return await self._session.wait_until_disconnected()


class connect(Opening[RemoteNode]):
    """Connect to a node: `async with connect(address) as node`.

    Programs without an event loop write `with`, and no `await` before the methods of the node.
    Without a block, write `node = await connect(address)`, and later `await node.close()`.

    `address` is `host:port`.  It may also be a node's name (`replica-0`), if `cluster` is the
    cluster file or a Directory.  `tls` is a folder with ca.pem, client.pem and client.key, or
    Credentials; by default it is the folder that the cluster file names.

    `connect("cluster.toml")` uses any replica of a cluster, and switches to another if its replica
    fails or is not ready.  If the cluster has several roles, `address` names one: `replica`.

    A node that is still starting gets `timeout` seconds to answer.  With `wait=False`, there
    is only one attempt.  The client reconnects by itself.  Meanwhile, a request waits for up to
    `timeout` seconds.
    """

    def __init__(
        self,
        address: str | Path = "",
        *,
        cluster: Directory | str | Path | None = None,
        tls: Credentials | str | Path | None = None,
        timeout: float = 10.0,
        wait: bool = True,
    ) -> None:
        from bloomish.runtime.client.dialer import Dialer  # the star import must not pay for it

        super().__init__()
        if cluster is None and str(address).endswith(".toml"):
            cluster = address
            address = ""
        self._dialer = Dialer(str(address), cluster, tls, timeout)
        self._timeout = timeout
        self._wait = wait

    async def _open(self) -> RemoteNode:
        node = RemoteNode(self._dialer, self._timeout)
        loop = asyncio.get_running_loop()
        said = ""
        end = loop.time() + self._timeout
        while True:
            try:
                await node.open()
                return node
            except NodeUnavailable as fault:
                if self._dialer.hopeless or not self._wait:
                    raise
                if loop.time() + RETRY > end:
                    raise NodeUnavailable(
                        str(fault), fix="start the node, or correct its address or certificates"
                    ) from fault
                if str(fault) != said:
                    said = str(fault)
                    log.warning("%s; trying again for %.0f s", said, end - loop.time())
            await asyncio.sleep(RETRY)


def without_retries(opening: connect) -> connect:
    """Return a `connect` that makes only one attempt each time that it is opened."""
    once = copy(opening)
    once._wait = False
    return once


def is_hopeless(opening: connect) -> bool:
    """Return whether the last attempt has failed with an error that a retry would only repeat."""
    return opening._dialer.hopeless


def _split_into_messages(rows: Sequence[Sequence[object]]) -> Iterable[Sequence[Sequence[object]]]:
    """Split the rows of an insert so that each part fits into one message."""
    if len(rows) > 1 and len(pack(rows[:1])) * len(rows) > FRAME_MAXIMUM // 16:
        # Measuring the rows takes time, so it is done only if they are many or long.
        if len(pack(rows)) > FRAME_MAXIMUM - (1 << 16):
            half = len(rows) // 2
            yield from _split_into_messages(rows[:half])
            yield from _split_into_messages(rows[half:])
            return
    yield rows
