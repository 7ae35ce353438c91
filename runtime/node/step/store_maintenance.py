"""Looks after the store of a running node: moves journals, frees space, erases deleted rows."""

import asyncio
import time
from collections import deque
from contextlib import suppress

from bloomish import ir
from bloomish.runtime.node.replica.erasure_tracking import ErasureTracker
from bloomish.runtime.node.step.lifecycle import Lifecycle
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.private_files import create_private_file
from bloomish.runtime.store.store import Store

ERASE_DELAY = 300.0
"""A service starts an erasure this many seconds after it becomes possible.  That is half of the ten
minutes within which deleted rows are promised to be gone.
"""
LOOKS = 10
"""How often the node looks for rows to erase during ERASE_DELAY."""
TIDY_DELAY = 5.0
"""Seconds from a commit to the first step of shrinking the store."""
TIDY_PAUSE = 0.02
"""Seconds between two steps of shrinking the store."""
HOUR = 3600.0
WRITES = 3
"""An erasure writes each page three times: to a copy, to SQLite's log, and back."""


class StoreMaintenance:
    """Holds the store of a node, if it has one, until the node is closed.

    For a service, a file beside the store lists the deletions whose bytes are not erased yet.  Its
    first line names the last commit if the node has stopped cleanly with nothing left to erase.
    """

    def __init__(
        self,
        lifecycle: Lifecycle,
        store: Store | None,
        service: ir.Service | None,
        erasures: ErasureTracker,
    ) -> None:
        self.store = store
        self._lifecycle = lifecycle
        self._erasures = erasures
        self._tidy_scheduled = False
        self._erases = service is not None and store is not None
        self._delay = (service and service.erase_hours * HOUR / 2) or ERASE_DELAY
        self._look: asyncio.TimerHandle | None = None
        self._erasure: asyncio.TimerHandle | None = None
        self._erased = deque[tuple[float, int]](maxlen=100)
        """When the last erasures began, and about how many bytes each has written."""
        self._erasing_since = 0.0
        self._saved = ""
        if store is not None and self._erases:
            with suppress(OSError, ValueError):
                self._saved = store.path.with_suffix(".erase").read_text()
            number, _, removals = self._saved.partition("\n")
            erasures.load(removals)
            if not store.is_new and number != str(store.last_commit):
                erasures.assume_all_removed()

    def schedule_after_commit(self) -> None:
        """Plan the work that a commit causes."""
        if self.store is not None and self.store.needs_checkpoint:
            asyncio.get_running_loop().call_soon(
                self._checkpoint_journal
            )  # after the votes and the answers
        if not self._tidy_scheduled:
            self._reclaim_space_soon()
        if self._look is None and self._erases:
            loop = asyncio.get_running_loop()
            self._look = loop.call_later(self._delay / LOOKS, self._check_for_removals)

    @property
    def erasure_bytes(self) -> int:
        """About how many bytes erasures have written in the last hour."""
        return sum(size for began, size in self._erased if time.monotonic() - began < HOUR)

    @property
    def overdue_erasure_reason(self) -> str:
        """Why deleted rows stay on the disk for longer than promised, or ""."""
        if self.store is None:
            return ""
        if self.store.is_erasing and time.monotonic() - self._erasing_since > self._delay:
            return self.store.erasure_problem or "the rewrite of the store has not ended in time"
        return self.store.erasure_problem

    def close(self, keep_store: bool) -> None:
        """Let go of the store.  With `keep_store`, somebody else must close it."""
        for timer in filter(None, (self._look, self._erasure)):
            timer.cancel()  # a pending timer would keep all rows of this node in memory
        store, self.store = self.store, None
        if (
            store is not None
            and self._erases
            and self._lifecycle.begun
            and not self._lifecycle.stopped
        ):
            is_due = (
                self._erasures.has_new_erasable_bytes()
                or self._erasure is not None
                or store.is_erasing
            )
            self._save_removals(
                store, "" if is_due or store.erasure_problem else str(store.last_commit)
            )
        if store is not None and not keep_store:
            store.close()

    def _checkpoint_journal(self) -> None:
        try:
            if self.store is not None and self._lifecycle.stopped is None:
                self.store.checkpoint_step(in_thread=True)
        except StoreError as fault:
            self._lifecycle.stop(f"cannot commit: {fault}")

    def _check_for_removals(self) -> None:
        self._look = None
        if self.store is not None:
            if self._erasures.has_new_erasable_bytes() and self._erasure is None:
                self._erasure = asyncio.get_running_loop().call_later(self._delay, self._erase)
            self._save_removals(self.store, "")

    def _save_removals(self, store: Store, number: str) -> None:
        """Write the file that records the removals.

        If that file is missing, the next start assumes that any row may have been removed, and
        erases.
        """
        text = f"{number}\n{self._erasures.pending_removals_text()}"
        path = store.path.with_suffix(".erase")
        if text != self._saved:
            with suppress(OSError):
                create_private_file(path)
                path.write_text(text)
                self._saved = text

    def _erase(self) -> None:
        self._erasure = None
        if self.store is not None:
            if not self.store.is_erasing:
                self._erasing_since = time.monotonic()
            self.store.request_erasure()
            self._erased.append((time.monotonic(), WRITES * self.store.size))
            if not self._tidy_scheduled:
                self._reclaim_space_soon()

    def _reclaim_space_soon(self) -> None:
        self._tidy_scheduled = True
        asyncio.get_running_loop().call_later(TIDY_DELAY, self._reclaim_space)

    def _reclaim_space(self) -> None:
        """Give disk space back, in steps between which the node goes on."""
        runs = self._lifecycle.stopped is None
        try:
            self._tidy_scheduled = runs and bool(self.store and self.store.reclaim_space())
        except StoreError as fault:
            self._lifecycle.stop(f"cannot commit: {fault}")
            return
        if self._tidy_scheduled:
            asyncio.get_running_loop().call_later(TIDY_PAUSE, self._reclaim_space)
        elif runs and self.store and self.store.erasure_problem and self._erasure is None:
            self._erasure = asyncio.get_running_loop().call_later(self._delay, self._erase)
