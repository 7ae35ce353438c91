"""Moves the changes in a full journal to SQLite, a little with each commit.

All at once, they would take 0.1 seconds or more, and the node would do nothing else meanwhile.
"""

from __future__ import annotations

import time
from collections.abc import Iterator

from bloomish.runtime.store.commit_marker import CommitId
from bloomish.runtime.store.database import Database
from bloomish.runtime.store.journal import Journal
from bloomish.runtime.store.net import NetChanges


class Moving:
    """The way of one journal's changes to SQLite.  `last` is the last commit in the journal."""

    def __init__(self, journal: Journal, database: Database, last: CommitId) -> None:
        self._left = 2 * len(journal.contents)
        """How many steps are left, more or less."""
        self._steps = self._all(journal, database, last)

    def _all(self, journal: Journal, database: Database, last: CommitId) -> Iterator[None]:
        changes = NetChanges(database.tables, journal.find)
        for content in journal.contents:
            changes.add(content)
            yield
        self._left = len(changes)
        yield from database.write(changes, last)
        journal.clear()

    def go_on(self, written: int, room: int) -> None:
        """Take some steps, so that none is left when so much room for commits has been used."""
        for _ in range(1 + max(self._left, 0) * written // max(room, written, 1)):
            self._left -= 1
            next(self._steps, None)

    def hurry(self, seconds: float) -> None:
        """Take steps for about so long."""
        end = time.monotonic() + seconds
        for _ in self._steps:
            self._left -= 1
            if time.monotonic() > end:
                return

    def finish(self) -> None:
        """Take all steps that are left."""
        for _ in self._steps:
            pass
