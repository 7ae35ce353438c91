"""Follows the feed of a service.  `programs/serving/core/feeds.py` keeps its changes."""

import asyncio
from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import AsyncExitStack, suppress
from typing import Any, NamedTuple, Protocol

from bloomish import ir
from bloomish.ir.json import from_json
from bloomish.ir.service_structure import GROUPS, REPLY, SERVING, Written
from bloomish.lattices.values import truncated_repr
from bloomish.programs.serving.records import BLOCK
from bloomish.runtime.client.collection_info import CollectionInfo
from bloomish.runtime.client.errors import QueryTooBig, RequestFailed
from bloomish.runtime.client.request_lifecycle import USUAL
from bloomish.runtime.client.service.call_results import CursorExpired, FeedSnapshot, RowChange
from bloomish.runtime.client.service.service_caller import ServiceCaller
from bloomish.runtime.client.session import Session
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.evaluate.row_selection import Comparison, Selection
from bloomish.runtime.network.framing import MalformedMessage, pack, unpack_message
from bloomish.runtime.store.invariant_assertions import require_invariant

FEED = f"{SERVING}.feed"
CHANGES = f"{SERVING}.changes"
PAUSE = 0.05
"""Seconds between two polls of a feed without changes."""
UNKNOWN, FORGOTTEN = 0.0, -1.0
"""The `history` of a position that has recorded none or is at the start of a feed, and that of a
position whose last change had expired.
"""


class FeedClient(Protocol):
    """The methods of `RemoteNode` that are needed to follow a feed."""

    program: str
    collections: dict[str, CollectionInfo]
    _session: Session

    @property
    def calls(self) -> ServiceCaller: ...
    async def contents(self, collection: str) -> list[Row]: ...
    async def selected(self, selections: Sequence[Selection]) -> list[list[Row]]: ...
    async def program_text(self) -> str: ...
    async def close(self) -> None: ...
    async def _connection_to_role(self, role: str) -> FeedClient: ...


class _FeedPosition(NamedTuple):
    """The position of the next change in one group's feed.  A cursor has one for each group."""

    cluster: str
    origin: int
    number: int
    history: float = UNKNOWN
    """The log's time at the change before.  A log that has gone back gives that number to a change
    with a later time.
    """


class _FeedRange(NamedTuple):
    """The only row of the table `FEED`, which says what range of changes the feed holds."""

    cluster: str
    origin: int
    start: int
    whole: bool
    first: int
    end: int


class _ConnectionChanged(Exception):
    """The connection leads to another replica now, or to another version."""


def _cursor_expired_error(why: str) -> CursorExpired:
    return CursorExpired(
        f"the feed cannot go on: {why}",
        fix="take all rows with `snapshot = node.snapshot()`, and go on after `snapshot.cursor`",
    )


def _encode_cursor(places: Sequence[_FeedPosition]) -> str:
    return urlsafe_b64encode(pack([1, *places])).decode().rstrip("=")


def _decode_cursor(cursor: object) -> list[_FeedPosition]:
    with suppress(MalformedMessage, ValueError, TypeError, RecursionError):
        kind, *parts = unpack_message(urlsafe_b64decode(f"{cursor}=="))
        forms = [str, int, int], [str, int, int, float]
        if kind == 1 and parts and all([*map(type, part)] in forms for part in parts):
            return [_FeedPosition(*part) for part in parts]
    raise RequestFailed(
        f"{truncated_repr(cursor)} is no cursor of a feed",
        fix="pass the `cursor` of a change or of a snapshot",
    )


class _GroupFeed:
    """The feed of one log, as some replica has it."""

    def __init__(self, node: FeedClient) -> None:
        self._node = node
        self._connection: object = None
        """The node's `collections`.

        Each connection has its own object, so this identifies the connection.
        """
        self.rows: Mapping[str, Callable[[Any], Any]] = {}
        """For each table of the feed: the function that makes a named tuple of a row."""
        self._keys: Mapping[str, int] = {}
        self._most = BLOCK
        """How many changes one request asks for."""

    async def _load_feed_tables(self) -> None:
        """Learn the tables of the feed, unless the connection is the same as before."""
        node = self._node
        if self._connection is node.collections:
            return
        known = node.collections
        program = from_json(await node.program_text())
        self._require_same_connection(known)
        if FEED not in known:
            raise RequestFailed(
                f"{node.program} has no feed",
                fix="name its tables in the class of a service: `change_feed(orders, guests)`",
            )
        service = Written(program)
        self._keys = {name: service.key_size(name) for name in service.service.feed}
        self.rows = {name: _row_converter(name, known[name].columns) for name in self._keys}
        self._connection = known

    def _require_same_connection(self, connection: object) -> None:
        if connection is not self._node.collections:
            raise _ConnectionChanged

    async def _select_with_feed_span(self, *more: Selection) -> tuple[_FeedRange, list[list[Any]]]:
        """Return the span of the feed, and the rows of `more` selections from the same tick."""
        await self._load_feed_tables()
        while True:
            try:
                spans, *found = await self._node.selected([Selection(FEED), *more])
            finally:
                self._require_same_connection(self._connection)
            if spans:
                return _FeedRange(*spans[0]), found  # type: ignore[arg-type]
            await self._catch_up()  # the feed has no row before the log's first round

    async def _catch_up(self) -> None:
        await self._node.calls.catch_up(USUAL)
        self._require_same_connection(self._connection)

    async def start_position(self) -> _FeedPosition:
        """Return the start of the feed.

        Raise CursorExpired if the tables have rows that are older than the feed's first change.
        """
        while True:
            with suppress(_ConnectionChanged):
                span, _ = await self._select_with_feed_span()
                if not span.whole or span.start < span.first:
                    raise _cursor_expired_error(
                        "there is no cursor, and some rows are older than all changes"
                    )
                return _FeedPosition(span.cluster, span.origin, span.start)

    async def with_history(self, place: _FeedPosition) -> _FeedPosition:
        """Return a position with its history.  If it has none, take that of the feed."""
        while place.history == UNKNOWN:
            with suppress(_ConnectionChanged):
                span, (before,) = await self._select_with_feed_span(_other_history(place))
                is_known = (span.cluster, span.origin) == place[:2]
                if not (is_known and span.start < place.number <= span.end):
                    break
                return place._replace(history=before[0][2] if before else FORGOTTEN)
        return place

    async def changes_after(self, place: _FeedPosition) -> list[Any]:
        """Return the next stored changes from `place` on, or raise CursorExpired."""
        while True:
            with suppress(_ConnectionChanged):
                return await self._read_changes_after(place)

    async def _read_changes_after(
        self, place: _FeedPosition, is_current: bool = False
    ) -> list[Any]:
        span, changes, others = await self._read_page(place)
        is_behind = (span.origin, span.end) < (place.origin, place.number)
        has_forked = bool(others) and place.history != UNKNOWN
        if (is_behind or has_forked or span.cluster != place.cluster) and not is_current:
            await self._catch_up()
            return await self._read_changes_after(place, True)
        if span.cluster != place.cluster:
            raise _cursor_expired_error(
                "the cursor is of another cluster, or of the one before a restore"
            )
        if is_behind or (has_forked and span.origin == place.origin):
            raise _cursor_expired_error(
                "the log has gone back, and lacks changes that the cursor has passed"
            )
        if span.origin != place.origin:
            raise _cursor_expired_error(
                "the restore of a group, an upgrade or an import has changed its tables since the "
                "cursor was made"
            )
        if place.number < span.first:
            raise _cursor_expired_error(
                "the cursor is older than the changes that the service keeps"
            )
        numbers = [number for _, number, *_ in changes]
        has_no_gap = numbers == [*range(place.number, place.number + len(numbers))]
        require_invariant(has_no_gap, "a cursor passes each change once", CHANGES)
        return changes

    async def _read_page(self, place: _FeedPosition) -> tuple[_FeedRange, list[Any], list[Any]]:
        """Return the span, the next changes that fit into one answer, and `_other_history`."""
        first = place.number
        if first % BLOCK == 0:
            self._most = min(BLOCK, 2 * self._most)
        while True:
            tests = (
                Comparison(0, "==", first // BLOCK),
                Comparison(1, ">=", first),
                Comparison(1, "<", first + self._most),
            )
            try:
                span, (changes, others) = await self._select_with_feed_span(
                    Selection(CHANGES, tests), _other_history(place)
                )
            except QueryTooBig:
                if self._most == 1:
                    raise
                self._most = max(1, self._most // 16)
            else:
                return span, changes, others

    async def snapshot(self) -> tuple[dict[str, list[Any]], _FeedPosition]:
        """Return all rows by table, and the position of the first change that they lack."""
        while True:
            with suppress(_ConnectionChanged):
                return await self._read_feed_snapshot()

    async def _read_feed_snapshot(self) -> tuple[dict[str, list[Any]], _FeedPosition]:
        """Read one table after the other, and then apply the changes that came meanwhile."""
        await self._load_feed_tables()
        await self._catch_up()
        span, _ = await self._select_with_feed_span()
        connection = self._connection
        place = _FeedPosition(span.cluster, span.origin, span.end)
        tables: dict[str, dict[bytes, Any]] = {}
        for name, size in self._keys.items():
            rows = await self._node._session.rows("contents", name)
            tables[name] = {pack(row[:size]): row for row in rows}
        self._require_same_connection(connection)
        end = (await self._select_with_feed_span())[0].end
        while place.number < end:
            for _, number, time, name, old, new, _ in (await self._read_changes_after(place))[
                : end - place.number
            ]:
                key = pack((old or new)[: self._keys[name]])
                tables[name].pop(key, None)
                tables[name] |= {key: new} if new else {}
                place = place._replace(number=number + 1, history=time)
        place = await self.with_history(place)
        self._require_same_connection(connection)
        return {name: [*map(self.rows[name], tables[name].values())] for name in tables}, place


def _other_history(place: _FeedPosition) -> Selection:
    """Select the change before a position, unless that change has the position's history."""
    number = place.number - 1
    tests = (0, "==", number // BLOCK), (1, "==", number), (2, "!=", place.history)
    return Selection(CHANGES, tuple(Comparison(*test) for test in tests))


def _row_converter(table: str, columns: Sequence[ir.Column]) -> Callable[[Any], Any]:
    names = tuple(column.name for column in columns)
    row = ir.Column("row", ir.TupleOf(tuple(column.type for column in columns), table, names))
    (form,) = CollectionInfo("table", (row,)).column_converters
    return form


async def _group_feeds(node: FeedClient, stack: AsyncExitStack) -> list[_GroupFeed]:
    """Return the feed of each group.  `stack` closes the connections that this opens."""
    if REPLY not in node.collections:
        raise RequestFailed(
            f"{node.program} is a program, and only a service has a feed",
            fix='watch an output, with `changes("name")`',
        )
    roles: list[Any] = await node.contents(GROUPS) if GROUPS in node.collections else []
    if len(roles) <= 1:
        return [_GroupFeed(node)]
    others = []
    for _, role in roles:
        others.append(other := await node._connection_to_role(role))
        stack.push_async_callback(other.close)
    return [*map(_GroupFeed, others)]


async def follow_changes(node: FeedClient, after: str | None) -> AsyncIterator[RowChange]:
    """Yield the changes after a cursor, for ever."""
    async with AsyncExitStack() as stack:
        groups = await _group_feeds(node, stack)
        places = (
            [await group.start_position() for group in groups]
            if after is None
            else _decode_cursor(after)
        )
        if len(places) != len(groups):
            raise _cursor_expired_error("the cursor is of another cluster")
        places = [await group.with_history(at) for group, at in zip(groups, places, strict=True)]
        while True:
            before = places[:]
            for at, group in enumerate(groups):
                is_within_a_round = True
                while is_within_a_round:
                    found = await group.changes_after(places[at])
                    is_within_a_round = False
                    forms = group.rows
                    for _, number, time, table, old, new, is_last in found:
                        places[at] = places[at]._replace(number=number + 1, history=time)
                        old, new = (row and forms[table](row) for row in (old, new))
                        yield RowChange(table, old, new, _encode_cursor(places), is_last)
                        is_within_a_round = not is_last
            if places == before:
                await asyncio.sleep(PAUSE)


async def take_snapshot(node: FeedClient) -> FeedSnapshot:
    """Return the rows of all tables of the feed, and the cursor after them."""
    async with AsyncExitStack() as stack:
        parts = [await group.snapshot() for group in await _group_feeds(node, stack)]
    rows: dict[str, list[Any]] = {}
    for tables, _ in parts:
        for name, table_rows in tables.items():
            rows.setdefault(name, []).extend(table_rows)
    return FeedSnapshot(rows, _encode_cursor([place for _, place in parts]))
