"""The commits of a hosted node, and the fence that makes a deposed primary harmless.

Whatever the node says, to a peer or to a client, waits for a commit that begins afterwards.  That
commit has all changes so far, and may be empty.  The log takes it only from the present term.  So
the node says nothing that its group could forget.  And it shows no rows that were already outdated
when the request arrived, because no later primary had begun by then.

One commit is under way at a time, and all ticks meanwhile share the next one.  Nothing here blocks,
because the storage node runs in the same event loop.

A commit costs all members far more than a tick costs the primary, so commits should be few:

- Rows that peers send during a commit share one tick after it, as at a single node that waits for
  its disk.  Their results could not leave any earlier.
- A commit waits for the ticks that are already due, such as those for the node's rows to itself.
"""

import asyncio
import time
from collections.abc import Callable

from bloomish.runtime.network.network_counters import Counters
from bloomish.runtime.node.group.replicated_disk import GroupDisk
from bloomish.runtime.node.group.storage_program import LogHead
from bloomish.runtime.node.status.latency_histograms import Histogram
from bloomish.runtime.node.step.commit_pipeline import CommitPipeline
from bloomish.runtime.node.step.core import Core
from bloomish.runtime.node.step.durable_delivery import Frames
from bloomish.runtime.node.step.tick_loop import TickLoop

MOST_STEPS = 4
"""A commit waits for at most this many further steps, because a node may never stop ticking."""


class GroupCommits(CommitPipeline):
    """The commits of a hosted node.  `on_synced` is called when a commit should begin."""

    holds_frames_to_self = False
    """Commits keep the order of ticks, so a crash that undoes a frame also undoes its effects."""
    loop: TickLoop
    """The code that creates the node sets this before the first step."""

    def __init__(
        self,
        disk: GroupDisk,
        core: Core,
        counters: Counters,
        latency: Histogram,
        on_synced: Callable[[], None],
    ) -> None:
        super().__init__(core, None, counters, latency, on_synced)
        self._disk = disk
        self._is_open = True
        self._is_scheduled = False
        self.is_holding = True
        disk.on_note = self._commit_soon

    def commit(self, wait: bool) -> Frames:
        """Put all ticks so far into the next commit.  Return the acknowledgements."""
        for packed in self._core.writes(syncing=True):
            self._disk.apply(packed)
        if self._disk.has_uncommitted:
            self._commit_soon()
        return self._core.mark_synced()

    def send_after_commit(self, send: Callable[[], None]) -> None:
        """Call `send` when the group has taken the next commit."""
        if self._is_open:
            self._needed = self._disk.last_commit + self._disk.is_committing + 1
            self._hold(send)
            self._commit_soon()

    def answer_after_commit(self, tell: Callable[[], None]) -> None:
        """Call `tell` at once.

        The connections of clients pass all that they send to `send_after_commit`.
        """
        tell()

    def finish_synced_commit(self) -> bool:
        """Return True, because the next commit needs the ticks that nobody has asked to commit."""
        return True

    def close(self) -> None:
        """Drop all that is held.  The group may never commit it."""
        super().close()
        self._is_open = False

    def on_log_applied(self, head: LogHead) -> None:
        """Take note of what the log has applied, and send what has waited for that."""
        if self._is_open and self._disk.on_log_applied(head):
            self._record_latency(self._syncing or 0.0)
            self._syncing = None
            self.defers_rows_of_peers = False
            self._release_held_messages()
            self.loop.on_read_finished()
            if self._disk.has_uncommitted or self._needed > self._disk.last_commit:
                self._commit_soon()

    def _commit_soon(self) -> None:
        """Begin a commit at the end of the event loop's turn, so that its ticks share it."""
        if not (self._is_scheduled or self._disk.is_committing):
            self._is_scheduled = True
            asyncio.get_running_loop().call_soon(self._start_commit, MOST_STEPS)

    def _start_commit(self, steps_left: int) -> None:
        if steps_left and self.loop.tick_wanted:
            asyncio.get_running_loop().call_soon(self._start_commit, steps_left - 1)
            return
        if self._is_open:
            self._on_synced()
        self._is_scheduled = False
        if self._is_open:
            self._syncing = time.monotonic()
            self.defers_rows_of_peers = True
            self._disk.start_commit()

    def _release_held_messages(self) -> None:
        while self._held and self._held[0][0] <= self._disk.last_commit and not self.is_paused:
            self._held.popleft()[1]()
