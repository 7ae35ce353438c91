"""Looks after the store of a running node: moves journals, frees space, erases deleted rows."""

from __future__ import annotations

import asyncio

from bloomish.runtime.node.step.life import Life
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.store import Store

ERASE_DELAY = 300.0
"""So many seconds after a commit, a service begins to erase the bytes of deleted rows."""
TIDY_DELAY, TIDY_PAUSE = 5.0, 0.02
"""Seconds from a commit to the first step towards a smaller store, and between two steps."""


class Upkeep:
    """Holds the store of a node, if it has one, until the node is closed."""

    def __init__(self, life: Life, store: Store | None, erases: bool) -> None:
        self.store = store
        self._life, self._erases = life, erases
        self._tidy_scheduled = False
        self._erasure: asyncio.TimerHandle | None = None

    def committed(self) -> None:
        """Plan the work that a commit causes."""
        if self.store is not None and self.store.wants_move:
            asyncio.get_running_loop().call_soon(self._move)  # after the votes and the answers
        if not self._tidy_scheduled:
            self._tidy_soon()
        if self._erasure is None and self._erases:
            self._erasure = asyncio.get_running_loop().call_later(ERASE_DELAY, self._erase)

    def close(self, keep_store: bool) -> None:
        """Let go of the store.  With `keep_store`, somebody else must close it."""
        if self._erasure is not None:
            self._erasure.cancel()  # it would keep all rows of this node in memory
        store, self.store = self.store, None
        if store is not None and not keep_store:
            store.close()

    def _move(self) -> None:
        try:
            if self.store is not None and self._life.stopped is None:
                self.store.move(in_thread=True)
        except StoreError as fault:
            self._life.stop(f"cannot commit: {fault}")

    def _erase(self) -> None:
        self._erasure = None
        if self.store is not None:
            self.store.erase()
            if not self._tidy_scheduled:
                self._tidy_soon()

    def _tidy_soon(self) -> None:
        self._tidy_scheduled = True
        asyncio.get_running_loop().call_later(TIDY_DELAY, self._tidy)

    def _tidy(self) -> None:
        """Give disk space back, in steps between which the node goes on."""
        runs = self._life.stopped is None
        try:
            self._tidy_scheduled = runs and bool(self.store and self.store.tidy())
        except StoreError as fault:
            self._life.stop(f"cannot commit: {fault}")
            return
        if self._tidy_scheduled:
            asyncio.get_running_loop().call_later(TIDY_PAUSE, self._tidy)
