"""Commits the changes of a node, and holds back what depends on them until the disk has them.

A quick disk is synced on the spot.  A slow one is synced by another thread, and the node takes its
next ticks meanwhile.  The core is then told at once that the disk has everything.  That is safe
because nobody outside the node sees the results yet.  Every frame and every answer passes through
`send_after_commit`, and waits there in order until the sync is done.

The node still waits for a slow disk when a client asks for contents, a watch or the status, and
when one sync has taken more than a second.  It also waits when a full journal with few changes has
gone to SQLite, and once a second for the commit marker.
"""

import asyncio
import time
from collections import deque
from collections.abc import Callable

from bloomish.runtime.network.network_counters import Counters
from bloomish.runtime.node.status.latency_histograms import Histogram
from bloomish.runtime.node.step.core import Core
from bloomish.runtime.node.step.durable_delivery import Frames
from bloomish.runtime.store.invariant_assertions import require_invariant
from bloomish.runtime.store.store import Store

AHEAD = 1.0
"""For this many seconds a node may go on ticking during one sync.  Then it waits, to bound its
memory."""


class CommitPipeline:
    """The commits of one node.  All methods that write raise StoreError.

    `on_synced` is called when the other thread is done, and must call `finish_synced_commit`.
    """

    holds_frames_to_self = True
    """Whether the node's frames to itself wait for a commit, too."""

    def __init__(
        self,
        core: Core,
        store: Store | None,
        counters: Counters,
        latency: Histogram,
        on_synced: Callable[[], None],
    ) -> None:
        self._core = core
        self._store = store
        self._on_synced = on_synced
        self._counters = counters
        self._latency = latency
        self.is_holding = False
        """Whether outgoing messages now depend on a commit that is not on disk yet."""
        self.is_paused = False
        """Whether a backup holds back all outgoing messages."""
        self.is_gathering = False
        """Whether a commit that nobody waits for is put off, because more ticks will join it."""
        self._needed = 0
        """The number of that commit."""
        self.defers_rows_of_peers = False
        """Whether rows of peers now wait for their tick: see `group/fenced_commits.py`."""
        self._held: deque[tuple[int, Callable[[], None]]] = deque()
        self._syncing: float | None = None
        """When the sync that runs in the other thread began."""
        self._watched: int | None = None
        """The file descriptor that signals the end of that sync."""
        self._is_due = False
        """Whether another commit must follow this sync."""

    @property
    def is_syncing(self) -> bool:
        """Whether the other thread works on a commit."""
        return self._syncing is not None

    def commit(self, wait: bool) -> Frames:
        """Commit all ticks so far.

        Return the acknowledgements, which must pass `send_after_commit`.

        With `wait`, the disk has everything afterwards, and nothing is held any more.
        """
        core = self._core
        store = self._store
        is_needed = core.write_buffer.must_sync or core.delivery.must_sync
        if wait or (self._syncing is not None and time.monotonic() - self._syncing > AHEAD):
            self._finish()
        for packed in core.writes(syncing=True):
            if store is not None:
                store.apply(packed)
        self._is_due = False
        if store is not None and store.has_uncommitted and self.is_gathering and not wait:
            self._needed = store.last_commit + 1 + self.is_syncing
            self.is_holding = True
        elif store is not None and store.has_uncommitted:
            last = store.last_commit
            self._is_due = self._syncing is not None
            if not self._is_due:
                self._start(store, wait or not store.is_slow)
            if is_needed and self._syncing is not None:
                self._needed = last + 1 + self._is_due
            self._check_commit_is_awaited(store, wait, is_needed)
        acknowledgements = core.mark_synced()
        if self.is_holding or self._syncing is not None:
            self._release_held_messages()
        return acknowledgements

    def _check_commit_is_awaited(self, store: Store, wait: bool, is_needed: bool) -> None:
        """Check that nothing can leave that depends on a commit which is not on disk yet."""
        if self._syncing is None and not store.has_uncommitted:
            return
        require_invariant(not wait, "a commit that was waited for is on disk", store.path)
        if is_needed:
            unfinished_commit = store.last_commit + 1 + store.has_uncommitted
            is_awaited = self._needed >= unfinished_commit
            require_invariant(is_awaited, "nothing leaves before its commit is on disk", store.path)

    def finish_synced_commit(self) -> bool:
        """Finish the commit that is synced.  Return whether the next one is due."""
        self._finish()
        self._release_held_messages()
        return self._is_due

    def send_after_commit(self, send: Callable[[], None]) -> None:
        """Call `send` now, or once the commit that it may depend on is on disk."""
        if self.is_holding:
            self._hold(send)
        else:
            send()

    def _hold(self, send: Callable[[], None]) -> None:
        is_in_order = not self._held or self._held[-1][0] <= self._needed
        require_invariant(is_in_order, "messages wait in the order of their commits", "the node")
        self._held.append((self._needed, send))

    def answer_after_commit(self, tell: Callable[[], None]) -> None:
        """Like `send_after_commit`, for a function that writes to clients."""
        self.send_after_commit(tell)

    def pause(self, is_paused: bool) -> None:
        """Begin or end to hold back all that would leave, whatever the disk has."""
        self.is_paused = is_paused
        self._release_held_messages()

    def close(self) -> None:
        """Stop all further work, because the node has failed or its store will be closed."""
        self._held.clear()
        self._store = None
        self._syncing = None
        if self._watched is not None:
            asyncio.get_running_loop().remove_reader(self._watched)
            self._watched = None

    def _start(self, store: Store, wait: bool) -> None:
        began = time.monotonic()
        if wait:
            store.commit()
            self._record_latency(began)
        else:
            file = store.start_commit()
            self._syncing = began
            if self._watched is None:
                self._watched = file
                asyncio.get_running_loop().add_reader(file, self._on_synced)

    def _finish(self) -> None:
        if self._syncing is not None and self._store is not None:
            began, self._syncing = self._syncing, None
            self._store.finish_commit()
            self._record_latency(began)

    def _record_latency(self, began: float) -> None:
        self._latency.add(time.monotonic() - began)
        self._counters.commits += 1

    def _release_held_messages(self) -> None:
        """Send the held messages whose commits are on disk now."""
        synced = self._needed if self._store is None else self._store.last_commit
        while self._held and self._held[0][0] <= synced and not self.is_paused:
            self._held.popleft()[1]()
        self.is_holding = synced < self._needed or self.is_paused
