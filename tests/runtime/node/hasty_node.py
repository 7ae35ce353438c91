"""A node that answers first and commits later, as a store would that leaves it to the next second.

It is started in a node's place by tests that must notice."""

import asyncio

from bloomish.cli.main import main
from bloomish.runtime.node.replica import program_versions
from bloomish.runtime.store.store import Store

LATE = 1.0
"""Seconds; the kernel writes back later still, but a killed process loses none of that."""


class HastyStore(Store):
    """Commits what it was given once in a while."""

    is_slow = False
    _due = False
    _closed = False

    @property
    def has_uncommitted(self) -> bool:
        """Hide the delay.  Otherwise the node itself would notice, and stop."""
        return super().has_uncommitted and not self._due

    def commit(self) -> None:
        if not self._due:
            self._due = True
            asyncio.get_running_loop().call_later(LATE, self._at_last)

    def _at_last(self) -> None:
        self._due = False
        if not self._closed:
            super().commit()

    def close(self) -> None:
        self._closed = True
        super().close()


if __name__ == "__main__":
    program_versions.open_store = HastyStore  # type: ignore[attr-defined,misc]
    main()
