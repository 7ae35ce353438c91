"""Lets a node commit now or within a moment, and stops the node if a commit fails."""

import asyncio
import traceback
from collections.abc import Callable

from bloomish.runtime.network.network_counters import Counters
from bloomish.runtime.node.step.commit_pipeline import CommitPipeline
from bloomish.runtime.node.step.frame_sender import FrameSender
from bloomish.runtime.node.step.lifecycle import Lifecycle
from bloomish.runtime.node.step.store_maintenance import StoreMaintenance
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.store import Store

COMMIT_DELAY = 0.01
"""Maximum delay, in seconds, before committing changes whose results nobody has seen."""


class CommitSchedule:
    """Decides when a node commits.  With `always_waits`, it never syncs in another thread."""

    def __init__(
        self,
        lifecycle: Lifecycle,
        commits: CommitPipeline,
        sender: FrameSender,
        upkeep: StoreMaintenance,
        counters: Counters,
        always_waits: bool,
    ) -> None:
        self._lifecycle = lifecycle
        self._commits = commits
        self._sender = sender
        self._upkeep = upkeep
        self._counters = counters
        self._always_waits = always_waits
        self._scheduled: dict[float, bool] = {}
        """Maps the delay of each pending timer to whether later changes need another timer with the
        same delay.
        """

    @property
    def is_paused_by_backup(self) -> bool:
        """Whether a backup holds back all that the node says."""
        return self._commits.is_paused

    @property
    def defers_rows_of_peers(self) -> bool:
        """Whether rows of peers get their tick only after the commit that is under way."""
        return self._commits.defers_rows_of_peers

    def now(self, wait: bool) -> None:
        """Commit, or raise StoreError.  Without `wait`, a slow disk syncs in the background."""
        before = self._counters.commits
        acknowledgements = self._commits.commit(wait or self._always_waits)
        if self._counters.commits > before or self._commits.is_syncing:
            self._upkeep.schedule_after_commit()
        if acknowledgements and self._lifecycle.stopped is None:
            self._sender.send(acknowledgements)

    def gather(self, is_gathering: bool) -> None:
        """Begin or end to let the next ticks share one commit.  Their results wait for it."""
        self._commits.is_gathering = is_gathering
        if not is_gathering:
            self.commit_or_stop(wait=False)

    def commit_or_stop(self, wait: bool = True) -> None:
        """Commit all ticks so far, or stop the node."""
        if self._lifecycle.stopped:
            # The node has failed, maybe in the middle of a tick.  What it has not committed
            # was not acknowledged, and half of a tick must not reach the disk.
            return
        try:
            self.now(wait)
        except StoreError as fault:
            self._lifecycle.stop(f"cannot commit: {fault}")

    def commit_for_clients(self) -> bool:
        """Commit all ticks so far.  Return whether clients may see their rows."""
        if self._lifecycle.stopped is None:
            self.commit_or_stop()
        return self._lifecycle.stopped is None

    def commit_and_read(self, read: Callable[[Store], None]) -> bool:
        """Commit all ticks so far, and then call `read`.  Return whether the node still runs."""
        if self.commit_for_clients() and self._upkeep.store is not None:
            try:
                read(self._upkeep.store)
            except StoreError as fault:
                self._lifecycle.stop(f"cannot read its store: {fault}")
        return self._lifecycle.stopped is None

    def commit_soon(self, delay: float = 0.0) -> None:
        """Let the pending changes share the next commit, because nobody has seen their results."""
        delay = max(delay, COMMIT_DELAY)
        if delay not in self._scheduled:
            begun = self._counters.commits + self._commits.is_syncing
            asyncio.get_running_loop().call_later(delay, self._on_commit_due, delay, begun)
        self._scheduled[delay] = delay in self._scheduled

    def _on_commit_due(self, delay: float, commits_before: int) -> None:
        has_later_changes = self._scheduled.pop(delay)
        if self._counters.commits <= commits_before:
            self.commit_or_stop(wait=self._lifecycle.stopped is not None)
        elif has_later_changes:
            # An urgent commit has already written the old changes.  The next one may write the
            # newer changes.
            self.commit_soon(delay)

    def on_disk_synced(self) -> None:
        """Continue after the other thread has finished a sync."""
        try:
            if self._commits.finish_synced_commit():
                self.now(wait=False)
        except StoreError as fault:
            self._lifecycle.stop(f"cannot commit: {fault}")
        except Exception:
            self._lifecycle.stop(f"a commit ended in a bug of bloomish:\n{traceback.format_exc()}")

    def commit_before_stop(self, has_failed: bool) -> None:
        """Commit, so that held answers leave before clients are told that the node stops.

        After a failure, drop these answers instead.
        """
        if has_failed:
            self._commits.close()
        elif self._commits.is_holding:
            self.commit_or_stop()

    def close(self) -> None:
        """Commit the remaining changes, and stop committing after that."""
        self.commit_or_stop()
        self._commits.close()
