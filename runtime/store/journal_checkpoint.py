"""A checkpoint: moves the changes in a full journal to SQLite, a little with each commit.

Moving them all at once would take 0.1 seconds or more, and the node would do nothing else
meanwhile.  So each commit takes a *share* of the steps.  In a running node, the database's thread
takes it.  That thread changes no journal, and nobody else uses the database until the share is
done.

Long values are expensive for SQLite, and the long values in a replicated log are deleted within a
second or two.  So a journal with long values waits a little before it is moved.  The move then
*omits* each row with a long value that the next journal has already removed.  The SQLite file
records the omitted rows, and the changes of the next journal begin by adding them.

To save work, a node may skip copying a row from the journal to SQLite if a later commit deletes
that row.  If that later commit is then lost, the row should exist again, but the node cannot
recover it.  So the node refuses to start, even without its commit marker.
"""

import time
from collections.abc import Generator, Iterator
from concurrent.futures import Future
from functools import partial
from itertools import count

from bloomish.runtime.evaluate.changes import TUPLE, removals_as_new_changes
from bloomish.runtime.store.invariant_assertions import require_invariant
from bloomish.runtime.store.journal import Journal
from bloomish.runtime.store.last_commit_file import CommitId
from bloomish.runtime.store.net_changes import PART, NetChanges
from bloomish.runtime.store.sqlite_database import Database, OmittedRows

TIMEOUT = 2.0
"""A journal with long values waits for this many seconds, or until the next one is half full."""
BRIEF_TIMEOUT = 0.5
"""The wait if all long values are tuples, such as batches.

Moving those to SQLite costs less than hurrying a move that began late.
"""
AHEAD = 8
"""A step that only prepares a move counts as this many steps when the work is paced.  So the
preparation ends early, and leaves time for SQLite.
"""


class JournalCheckpoint:
    """The move of one journal's changes to SQLite.

    `last` is the last commit in the journal.  The commits after it go to the `later` journal.
    """

    def __init__(
        self, journal: Journal, database: Database, last: CommitId, later: Journal | None = None
    ) -> None:
        self._left = AHEAD * len(journal.contents)
        """How many steps are left."""
        self._written = self._commits = self._hurried_at = 0
        self._owed = 0
        """The bytes of the commits for which no steps of the move have been taken yet."""
        self._share: Future[None] | None = None
        self._is_written = False
        """Whether SQLite has all changes, and the journal is not empty yet."""
        self._omitted: OmittedRows | None = None
        self._journal = journal
        self._database = database
        self._last = last
        self._size = journal.size
        """The size at the start of the move.  A later commit would be cleared, but not moved."""
        self._later = later if journal.long else None
        has_only_tuples = all(place.form == TUPLE for place, _ in journal.long.values())
        self._until = time.monotonic() + (BRIEF_TIMEOUT if has_only_tuples else TIMEOUT)
        self._steps = self._checkpoint_steps()

    def _checkpoint_steps(self) -> Iterator[bool | None]:
        """Take one step of the move per iteration.  Yield True if the step only waited."""
        journal = self._journal
        later = self._later
        changes = NetChanges(self._database.tables, self._read_long_value)
        for content in journal.contents:
            changes.add(content)
            yield None
        if later is not None:
            while not later.is_half_full and time.monotonic() < self._until:
                yield True
            self._omitted = yield from self._omit_removed_rows(changes, later)
        self._left = len(changes) + min(len(journal.long), journal.size // PART)
        yield from self._database.write(changes, self._last, self._omitted)
        self._is_written = True

    def _read_long_value(self, serial: int) -> object:
        if self._later is None or serial in self._journal.long:
            return self._journal.read_long_value(serial)
        return self._later.read_long_value(serial)

    def _omit_removed_rows(
        self, changes: NetChanges, later: Journal
    ) -> Generator[None, None, OmittedRows | None]:
        """Drop from `changes` the rows with long values that the `later` journal has removed.

        Return the dropped rows, or None if there are none.
        """
        ahead = NetChanges(self._database.tables, later.read_long_value, only_long=True)
        contents = later.contents[:]
        self._left = AHEAD * len(contents)
        for content in contents:
            ahead.add(content)
            yield
        rows = []
        self._left = AHEAD * len(ahead)
        for part in ahead.parts():
            removing, adding = removals_as_new_changes(part)
            changes.add(removing)
            rows.append(adding)
            yield
        return OmittedRows(self._last.number + len(contents), b"".join(rows)) if any(rows) else None

    def _wait_for_thread(self) -> None:
        """Wait for the thread.  After the last step, empty the journal."""
        share, self._share = self._share, None
        if share is not None:
            share.result()
        if self._is_written:
            is_whole = self._journal.size == self._size
            require_invariant(
                is_whole, "a journal gets no commit while it is moved", self._journal.path
            )
            self._is_written = False
            self._journal.clear()
            if self._later is not None and self._omitted is not None:
                self._later.contents.insert(0, self._omitted.rows)

    @property
    def _is_busy(self) -> bool:
        return self._share is not None and not self._share.done()

    def advance_checkpoint(self, written: int, room: int, in_thread: bool) -> None:
        """Do the part of the move that is due after a commit of `written` bytes.

        The steps are paced so that all are done when `room` more bytes have been committed.

        A commit never counts as larger than the mean commit size.  Otherwise a large commit would
        stall the node.
        """
        self._written = self._written + written
        self._commits = self._commits + 1
        self._owed += min(written, self._written // self._commits)
        if self._is_busy:
            return
        self._wait_for_thread()
        take = partial(self._run_share_of_steps, self._owed, room)
        self._owed = 0
        if in_thread:
            self._share = self._database.run_in_thread(take)
        else:
            take()
            self._wait_for_thread()

    def _run_share_of_steps(self, weight: int, room: int) -> None:
        for taken in count(1):
            self._left -= 1
            if next(self._steps, True) or taken * room > self._left * weight:
                return

    def run_for(self, seconds: float, unless_moved: bool) -> None:
        """Take steps for about `seconds`.

        With `unless_moved`, do nothing if a commit has taken steps since the last call.
        """
        before, self._hurried_at = self._hurried_at, self._commits
        if self._is_busy or (unless_moved and before != self._commits):
            return  # the node is busy, and its calls would wait
        self._wait_for_thread()
        end = time.monotonic() + seconds
        for waits in self._steps:
            self._left -= 1
            if waits or time.monotonic() > end:
                break
        self._wait_for_thread()

    def finish(self) -> None:
        """Take all steps that are left."""
        self._until = 0.0
        self._wait_for_thread()
        for _ in self._steps:
            pass
        self._wait_for_thread()
