"""The rows that a node outputs, as a client sees them."""

import asyncio
import logging
from collections import deque
from collections.abc import AsyncIterator, Callable, Generator, Iterable
from dataclasses import dataclass
from typing import Any, Self

from bloomish.runtime.client.errors import ChangesMissed, RequestFailed
from bloomish.runtime.evaluate.evaluator import Row

log = logging.getLogger("bloomish.client")


@dataclass(frozen=True, slots=True)
class Change:
    """One change of an output: a new event, or a row that was added to or removed from a view.

    `first` is true for rows that a view held when the watch began.
    """

    row: Row
    added: bool = True
    tick: int = 0
    first: bool = False


ToItems = Callable[[int, Any, Any, bool], Iterable[Any]]
"""Turns tick, added rows, removed rows and `first` of an UPDATE message into items."""


class Watch[Item]:
    """The rows or changes of an output, for `async for`.  `close` ends it.

    A watch begins before any later request to the same node.  To miss nothing that *another*
    node causes, wait until the watch has begun: `done = await node.watch("done")`.

    It goes on after a lost connection, and after its replica receives a snapshot.  It may then
    have missed events, so it raises `ChangesMissed` at that place, and adds one to `gaps`.  If you
    catch the error and read on, the later events follow.  A watch of a view misses no change,
    because it compares the new rows with the old.

    Items wait in memory until somebody takes them.  If too many events wait, the watch ends with an
    error.  A watch of a view skips the intermediate states instead, and shows the current one.
    """

    def __init__(
        self, collection: str, to_items: ToItems, limit: int, end: Callable[[], None]
    ) -> None:
        self.collection = collection
        self.begun: asyncio.Future[Any] = asyncio.get_running_loop().create_future()
        self.gaps = 0
        """How often the watch may have missed events."""
        self._to_items = to_items
        self._limit = limit
        self._end = end
        """Tells the node that nobody watches any more."""
        self._tolerates_gaps = False
        self._items: deque[Item | ChangesMissed] = deque()
        self._changed = asyncio.Event()
        """Set when items have come, or the watch has ended."""
        self._error: RequestFailed | None = None
        self._closed = False
        self._first = 0
        """Number of items that were there when the watch began.  The limit does not count them."""
        self._known: set[Row] | None = set()
        """The current rows of a view; None if the output has only events."""
        self._again: set[Row] | None = None
        """The rows of the view that have come since the connection came back."""
        self._queued: set[Row] | None = None
        """None, unless too many items of a view are queued.  Then it holds the rows that the reader
        will have once it has taken all queued items.
        """
        self._tick = 0

    @property
    def is_view(self) -> bool:
        """Whether the output has current rows, as far as is known."""
        return self._known is not None

    def tolerate_gaps(self) -> Self:
        """Log a warning for a gap, instead of raising `ChangesMissed`.  Return this watch."""
        self._tolerates_gaps = True
        return self

    def __await__(self) -> Generator[Any, None, Watch[Item]]:
        return self._wait_until_started().__await__()

    async def _wait_until_started(self) -> Watch[Item]:
        await asyncio.wait({self.begun})
        if self._error is not None:
            raise self._error
        return self

    # -- what the node sends

    def begins(self, is_view: bool) -> None:
        """Note that the node has sent all initial rows of the view, so the watch has begun."""
        again, self._again = self._again, None
        if not is_view:
            self._known = None
            if self.begun.done():
                self._note_gap()
        elif again is not None and self._known is not None:
            known, self._known = self._known, again
            if self._queued is None:
                self._queue_changes(self._tick, again - known, known - again, False)
        if not self.begun.done():
            self.begun.set_result(None)

    def _note_gap(self) -> None:
        self.gaps += 1
        what = (
            f"the watch of {self.collection} may have missed events: its connection was lost, or "
            "its replica has received a snapshot"
        )
        fix = "to miss nothing, keep the rows in a table, and watch a view of it"
        if self._tolerates_gaps:
            log.warning("%s\n  help: %s", what, fix)
        else:
            fix += ". If you can do without these events, call `tolerate_gaps()` on the watch"
            self._items.append(ChangesMissed(what, fix=fix))
            self._changed.set()

    def begins_again(self) -> None:
        """Note that the connection was lost, and that the watch is being requested again."""
        if self.begun.done():
            self._again = set()

    def updated(self, tick: int, added: Any, removed: Any, first: bool) -> None:
        """Handle new rows of the output, and rows that a view has lost."""
        self._tick = tick
        if self._again is not None:
            self._again |= set(added)
            return
        if self._known is not None:
            if self._queued is None and len(self._items) > self._limit + self._first:
                self._queued = set(self._known)
            self._known.difference_update(removed)
            self._known.update(added)
        if self._queued is None:
            self._queue_changes(tick, added, removed, first)

    def _queue_missed_changes(self) -> None:
        """Queue the changes that lead from the last queued state of a view to its current rows."""
        if self._queued is not None and self._known is not None:
            queued, self._queued = self._queued, None
            self._queue_changes(self._tick, self._known - queued, queued - self._known, False)

    def _queue_changes(self, tick: int, added: Any, removed: Any, first: bool) -> None:
        before = len(self._items)
        self._items.extend(self._to_items(tick, added, removed, first))
        if first:
            self._first += len(self._items) - before
        if not self.is_view and len(self._items) > self._limit + self._first:
            self.fail(
                RequestFailed(
                    f"the watch of {self.collection} was ended, because nobody took its rows: "
                    f"{len(self._items):,} were waiting"
                )
            )
            self._end()
        self._changed.set()

    def fail(self, error: RequestFailed) -> None:
        """End the watch with an error, after the items that have come."""
        if self._error is None:
            self._error = error
        if not self.begun.done():
            self.begun.set_result(None)
        self._changed.set()

    # -- what its reader does

    def __aiter__(self) -> AsyncIterator[Item]:
        return self

    async def __anext__(self) -> Item:
        if not self._items:
            self._queue_missed_changes()
        while not self._items:
            if self._closed:
                raise StopAsyncIteration
            if self._error is not None:
                raise self._error
            self._changed.clear()
            await self._changed.wait()
        if isinstance(item := self._items.popleft(), ChangesMissed):
            raise item
        return item

    async def take(self, count: int) -> list[Item]:
        """Wait for the next `count` items and return them."""
        items: list[Item] = []
        try:
            while len(items) < count:
                items.append(await self.__anext__())
        except ChangesMissed:
            self._items.extendleft(reversed(items))  # the reader may go on
            raise
        return items

    def ready(self) -> list[Item]:
        """Return the items that have already come, without waiting.

        They end before a gap.  If the gap comes first, raise `ChangesMissed`.
        """
        self._queue_missed_changes()
        items: list[Item] = []
        while self._items:
            item = self._items.popleft()
            if isinstance(item, ChangesMissed):
                if not items:
                    raise item
                self._items.appendleft(item)
                break
            items.append(item)
        return items

    async def close(self) -> None:
        """End the watch, and with it any iteration."""
        if not self._closed:
            self._closed = True
            self._changed.set()
            self._end()
