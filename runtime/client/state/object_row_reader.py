"""Reads and follows the rows of one object in a view.

The node filters them: see `node/clients/range_requests.py`.

Rows come without the name of the object, so they begin with their key.  A key that is gone is a row
with no other column.  Long work is done in steps, because the node may share this event loop.
"""

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterator, Sequence
from dataclasses import dataclass
from heapq import merge
from itertools import chain, islice
from operator import itemgetter
from typing import Any

from bloomish.ir.value_order import order_key
from bloomish.runtime.client.errors import ChangesMissed, NodeUnavailable
from bloomish.runtime.client.state.key_ranges import KeyRange
from bloomish.runtime.client.state.node_interface import QueryableNode
from bloomish.runtime.evaluate.evaluator import Row

STEP = 2000
"""How many rows are handled at once."""
RUN = 20_000
"""How many rows are sorted at once."""
COPIED = 10_000
"""A watch that does not show the current rows keeps a copy of them, if there are at most this
many."""
RETRY = 0.2
"""Seconds between two attempts of a watch to reach a node."""

Changes = AsyncGenerator[Sequence[Row]]


@dataclass(frozen=True)
class ObjectView:
    """A range of keys of one shared object, such as a map."""

    node: QueryableNode
    view: str
    name: str
    keys: KeyRange = KeyRange()
    catch_up: Callable[[], Awaitable[object]] | None = None
    """A function that waits until the node has all writes that any replica has acknowledged."""

    async def rows(self, limit: int | None = None) -> AsyncGenerator[list[Row]]:
        """Yield up to `limit` rows as of one moment, sorted by key, in chunks."""
        rows = await self._read(limit, follow=False, latest=True)
        async for batch in _rows_in_key_order(rows, limit):
            yield batch

    async def _read(self, limit: int | None, follow: bool, latest: bool) -> list[Row]:
        while True:
            connection = self.node.collections
            if latest and self.catch_up is not None:
                await self.catch_up()
            rows = await self._request("range", limit, follow)
            if self.node.collections is connection or self.catch_up is None:
                return rows
            latest = True  # the new connection may lead to another replica

    async def _request(self, verb: str, *arguments: object) -> list[Row]:
        return await self.node._rows(verb, self.view, self.name, *self.keys, *arguments)

    def request_cursor(self) -> Awaitable[Any]:
        """Ask the node for a cursor at its current state, before it handles any later request."""
        return self.node._request("range_changes", self.view, self.name, *self.keys, None, False)

    async def changes(self, begun: Awaitable[Any] | None = None) -> Changes:
        """Yield the current rows, and then all changes.

        If `begun` is given (the result of `request_cursor`), yield only the changes since that
        call.

        Changes that arrive together are yielded as one list.

        A restarted node, or another replica, does not know what has changed since the cursor.  Then
        the rows are read again, and compared with a local copy.
        """
        since = begun and await begun
        rows = await self._retry_until_answered(self._read, COPIED if since else None, True, False)
        cursor, is_complete = rows.pop()
        copy: dict[Any, Row] | None = {} if is_complete else None
        async for batch in _rows_in_key_order(rows):
            _apply_changes(batch, copy)
            if not since:
                yield batch
        is_copy_ahead = since not in (None, cursor)
        cursor = since or cursor
        while True:
            if rows := await self._retry_until_answered(
                self._request, "range_changes", cursor, not is_copy_ahead
            ):
                (cursor,) = rows.pop()
            elif copy is not None and not is_copy_ahead:
                rows = await self._retry_until_answered(self._read, None, True, True)
                cursor, _ = rows.pop()
                rows = await _changes_from_copy(copy, rows)
            else:
                raise ChangesMissed(
                    f"the watch of {self.name} has missed changes, which {self.node.address} no "
                    "longer knows",
                    fix="read the items, and watch again; with `current=True`, "
                    "a watch does that by itself",
                )
            is_copy_ahead = False
            for at in range(0, len(rows), STEP):
                _apply_changes(rows[at : at + STEP], copy)
                yield rows[at : at + STEP]
                await _yield_to_event_loop(len(rows))

    async def _retry_until_answered(
        self, request: Callable[..., Awaitable[list[Row]]], *arguments: object
    ) -> list[Row]:
        """Repeat a request until some node answers."""
        while True:
            try:
                return await request(*arguments)
            except NodeUnavailable:
                if self.node.closed:
                    raise
            await asyncio.sleep(RETRY)


def _apply_changes(changes: Sequence[Row], copy: dict[Any, Row] | None) -> None:
    if copy is not None:
        for row in changes:
            if len(row) > 1:
                copy[row[0]] = row
            else:
                copy.pop(row[0], None)


async def _changes_from_copy(copy: dict[Any, Row], rows: list[Row]) -> list[Row]:
    """Return the changes that lead from a copy to these rows.  Keys that are gone come first."""
    left = dict(copy)
    changed = list[Row]()
    async for batch in _rows_in_key_order(rows):
        # Compare by `repr`, because `1 == True` in Python.
        changed += (row for row in batch if repr(left.pop(row[0], None)) != repr(row))
    return [*zip(left), *changed]


async def _rows_in_key_order(
    rows: list[Row], limit: int | None = None
) -> AsyncGenerator[list[Row]]:
    """Yield the first rows in the order of their keys, and let other tasks run in between."""
    kinds: set[type] = set()
    runs = [rows[at : at + RUN] for at in range(0, len(rows), RUN)]
    for run in runs:
        kinds |= {type(row[0]) for row in run}
        await _yield_to_event_loop(len(rows))
    is_simple = len(kinds) == 1 and tuple not in kinds
    key: Callable[[Row], Any] = itemgetter(0) if is_simple else lambda row: order_key(row[0])
    for run in runs:
        run.sort(key=key)
        await _yield_to_event_loop(len(rows))
    is_sorted = all(
        key(run[-1]) < key(next_run[0]) for run, next_run in zip(runs, runs[1:], strict=False)
    )
    merged: Iterator[Row] = islice(chain(*runs) if is_sorted else merge(*runs, key=key), limit)
    while some := [*islice(merged, STEP)]:
        yield some
        await _yield_to_event_loop(len(rows))


async def _yield_to_event_loop(rows: int) -> None:
    if rows > STEP:
        await asyncio.sleep(0)
