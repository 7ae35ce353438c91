"""Keeps the durable tables of a node on disk, and refuses files that are damaged.

A node may tell others about a row only if the row survives a crash.  So the changes of a
tick are committed before its rows, outputs and answers leave the node.  Several ticks can
share a commit as long as nobody has seen their results.

A commit goes to a journal (`journal.py`), which is synced to disk.  When the journal is full,
its changes go to an SQLite file together (`sqlite_database.py`).  That takes long, so each of the
next commits does a part of it.

A node that starts with a damaged file has forgotten something that it told others.  This
breaks consensus protocols: a Paxos acceptor that forgets a vote may vote twice.  So each
commit has a checksum of itself and of all commits before it, and the commit marker, another
file, repeats the number and the checksum of the last commit (`last_commit_file.py`).

At its start, a node reads and checks everything before it writes.  Files that it refuses
therefore stay unchanged, and can be examined or repaired.

Rows that arrive together are handled in one tick, so they need only one sync.  If a tick sends
nothing to anybody, the node may put off the sync for up to about 0.2 s, and then sync several ticks
at once.  If syncs take more than 5 ms, another thread does them.  The node takes further ticks
meanwhile, and their messages and answers wait.
"""

import logging
import os
import shutil
import sqlite3
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Future
from contextlib import ExitStack, closing, suppress
from functools import partial
from hashlib import blake2b
from pathlib import Path
from typing import NamedTuple

from bloomish import ir
from bloomish.ir.json import serialize_program
from bloomish.lattices.values import Values
from bloomish.runtime.evaluate.changes import join_changes
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.store import vacuum
from bloomish.runtime.store.background_sync import Syncer, timed_sync
from bloomish.runtime.store.errors import StoreError, store_error, unusable_store_fix
from bloomish.runtime.store.invariant_assertions import require_invariant
from bloomish.runtime.store.journal import Journal, RecoveredCommits, journal_paths, next_commit_id
from bloomish.runtime.store.journal_checkpoint import JournalCheckpoint
from bloomish.runtime.store.last_commit_file import (
    CHECKSUM_BYTES,
    CommitId,
    CommitMarker,
    MarkerDamaged,
    read_marker,
)
from bloomish.runtime.store.lazy_table_loading import LazyRows
from bloomish.runtime.store.net_changes import NetChanges
from bloomish.runtime.store.online_copy import CopyWriter, StoreCopy
from bloomish.runtime.store.private_files import create_private_file
from bloomish.runtime.store.schema_compatibility import durable_tables
from bloomish.runtime.store.schema_rewrite import (
    DeferredWork,
    RewritableDatabase,
    rewrite_commit_id,
)
from bloomish.runtime.store.sqlite_database import CLOSED, NEXT, PAGE_SIZE, YES, VerifiedContent

log = logging.getLogger("bloomish.store")
MISSING_MARKER = "%s: %s is missing, so nobody can tell whether commit %s was the last one"
TIDY_STEP = 0.01
"""Seconds that one call of `reclaim_space` may spend on moving a journal."""
COPY_TIMEOUT = 0.05
"""Seconds that `open_copy` waits for the thread that writes to SQLite."""
SLOW_SYNC = 0.005
"""If syncs take more seconds than this, another thread does them."""
Commit = tuple[bytes, bytes, float]
"""A commit of the native loop: its checksum, its content, and how long its sync has taken."""


class JournalLoan(NamedTuple):
    """Where the native loop writes the next commit: see `journal.rs` in the engine."""

    file: int
    size: int
    end: int
    marker: int
    slot: int
    number: int
    checksum: bytes


class Store:
    """The durable tables of one node.

    `apply` keeps changes in memory, and `commit` writes them to disk.  `start_commit` does the same
    without blocking the caller.

    `own` are tables of bloomish itself.  They are added to a file that lacks them.  If this store
    is new and replaces another one, `number` is the last commit number of that store.
    """

    def __init__(
        self,
        path: str | Path,
        address: str,
        program: ir.Program,
        values: Values,
        own: Sequence[ir.Collection] = (),
        number: int = 0,
    ) -> None:
        self.path = Path(path)
        self.marker_path = self.path.with_suffix(".mark")
        self._journal_paths = journal_paths(self.path)
        self._database = RewritableDatabase(self.path, address, program, values, own)
        self._pending: list[Mapping[str, bytes]] = []
        """The changes since the last commit."""
        self._syncer: Syncer | None = None
        self._syncing: tuple[CommitId, bytes] | None = None
        """The commit that the syncer works on, and its content."""
        self._slow_syncs = 0
        """A bit mask of the last eight syncs, with a 1 for each slow one."""
        self._moving: JournalCheckpoint | None = None
        """The move of the other journal's contents to SQLite, if one is under way."""
        self._unmoved = 0
        """The journal space that the last commit used.  `checkpoint_step` does work in proportion
        to it, and resets it.
        """
        self._must_rewrite = False
        self._rewriting: Future[None] | None = None
        """The job that writes the SQLite file anew, or truncates its log.  Meanwhile, the journal
        takes commits."""
        self._is_erasing = False
        """Whether the job `_rewriting` serves `request_erasure`."""
        self._was_copied = False
        """Whether an open copy has kept SQLite from truncating its write-ahead log."""
        self._new_tables: DeferredWork | None = None
        """The job that writes the tables of a new program.  Until it ends, the journal takes all
        commits."""
        self._new_rows: Mapping[str, Iterable[Row]] | None = None
        self._has_unsynced = False
        """Whether a commit has begun, and is not on disk.  After a failure, this stays true."""
        first = blake2b(address.encode(), digest_size=CHECKSUM_BYTES).digest()
        self._last = CommitId(number, first)
        try:
            content = self._database.read()
            before = self._last = self._last if content is None else content.last
            journals = RecoveredCommits(self._journal_paths, before)
        except OSError as fault:
            raise store_error(self.path, fault) from fault
        if content is not None and content.has_next:
            raise StoreError(
                f"{self.path}: its node has stopped in the middle of an upgrade",
                fix="start the node once, with the new version",
            )
        self._last = journals.last
        self._check_marker(content)
        if content is not None and content.omitted and self._last.number < content.omitted.until:
            raise StoreError(
                f"{self.path}: it is complete only with commit {content.omitted.until:,}, but its "
                f"journals end with commit {self._last.number:,}",
                fix=unusable_store_fix(self.path),
            )
        self._files = ExitStack()
        try:
            self._lock_and_replay_journals(content, before, journals)
        except (sqlite3.Error, OSError, StoreError) as fault:
            # Build the error before closing.  Closing may free space, which would hide that the
            # disk is full.
            error = fault if isinstance(fault, StoreError) else store_error(self.path, fault)
            self._files.close()
            raise error from fault

    def _lock_and_replay_journals(
        self, content: VerifiedContent | None, before: CommitId, journals: RecoveredCommits
    ) -> None:
        """Take the files for this process alone, and write what is in the journals to SQLite.

        The commits in the journals follow the commit `before`.
        """
        create_private_file(self.path)
        self._database.connect()
        self._files.callback(self._database.close)
        if content is None:
            self._database.connection.execute(f"PRAGMA page_size = {PAGE_SIZE}")
            vacuum.enable_incremental_vacuum(self._database.connection)
        self._database.take(content, before)
        if RecoveredCommits(self._journal_paths, before).last != journals.last:
            raise StoreError(f"{self.path}: another process has just written to its journal")
        if journals.contents:
            omitted = [content.omitted.rows] if content and content.omitted else []
            net = NetChanges(self._database.tables, journals.read_long_value)
            for commit_content in (*omitted, *journals.contents):
                net.add(commit_content)
            for _ in self._database.write(net, self._last):
                pass
        vacuum.vacuum_fully(self._database.connection, self.path)
        self.is_new = not self._last.number or (content is None and not journals.contents)
        self._journal, self._other = map(Journal, self._journal_paths)
        for journal in (self._journal, self._other):
            self._files.callback(journal.close)
        self._marker = CommitMarker(self.marker_path, self._last)
        self._files.callback(self._marker.close)

    def _check_marker(self, content: VerifiedContent | None) -> None:
        """Raise StoreError if the files lack the commit that the marker names."""
        try:
            marked = read_marker(self.marker_path)
        except OSError as fault:
            raise store_error(self.path, fault) from fault
        except MarkerDamaged as fault:
            raise store_error(self.path, str(fault)) from fault
        number = 0 if content is None else self._last.number
        last = self._last
        if marked is None:
            if number:
                log.warning(MISSING_MARKER, self.path, self.marker_path.name, f"{number:,}")
        elif number < marked.number:
            ends = "the file is missing" if content is None else f"it ends with commit {number:,}"
            raise StoreError(
                f"{self.path}: {ends}, but {self.marker_path.name} says that commit "
                f"{marked.number:,} was acknowledged; the file, its log or a journal is damaged, "
                "missing or an older copy",
                fix=f"{unusable_store_fix(self.path)}, or remove {self.marker_path.name} to go on "
                "without the missing commits",
            )
        elif number == marked.number and content is not None and last != marked:
            raise store_error(
                self.path, f"commit {number:,} is not the one that {self.marker_path.name} names"
            )

    @property
    def last_commit(self) -> int:
        """The number of the last commit."""
        return self._last.number

    def rows(self) -> Mapping[str, Iterable[Row]] | None:
        """Return the rows of each table, or None if the store is new.  Call this before `commit`.

        Rows are read while they are used, because there may be many millions.
        """
        rows, self._new_rows = self._new_rows, None
        return None if self.is_new else rows or self._database.rows()

    def tables(self) -> dict[str, list[Row]] | None:
        """Return the result of `rows` as lists."""
        rows = self.rows()
        return (
            None if rows is None else {name: list(table_rows) for name, table_rows in rows.items()}
        )

    def lazy_rows(self) -> dict[str, LazyRows]:
        """Return the rows of each table, which are read only when somebody wants them."""
        return self._database.lazy_rows()

    def queue_sizes(self, table: str) -> list[tuple[str, int, int, int]]:
        """Return each receiver with the count of its rows, their bytes, and their last number.

        The table has the columns of an outbox.  Call this before `commit`.
        """
        query = 'SELECT receiver, count(*), sum(length("rows")), max(number) FROM {} GROUP BY 1'
        return [*self._database.select(table, query)] if table in self._database.tables else []

    def queue_after(self, table: str, receiver: str, number: int) -> Iterator[tuple[int, bytes]]:
        """Yield the committed rows of a receiver that follow a number, in order.

        Yield nothing while the file is being rewritten, because that can take minutes.
        """
        if not self._is_rewriting:
            self.empty_journals()
            query = 'SELECT number, "rows" FROM {} WHERE receiver = ? AND number > ? ORDER BY 1'
            yield from self._database.select(table, query, receiver, number)

    def apply(self, packed: Mapping[str, bytes]) -> None:
        """Add changes to the next commit.  `pack_changes` explains their form."""
        if packed or not self._last.number:
            self._pending.append(packed)

    @property
    def has_uncommitted(self) -> bool:
        """Whether changes have been applied and not committed."""
        return bool(self._pending)

    def commit(self) -> None:
        """Commit all applied changes.  After that, others may see results that depend on them.

        If this fails, raise StoreError.  The files then hold the last commit.
        """
        self.finish_commit()
        if self._pending:
            self._complete_commit(*self._write_journal(), partial(timed_sync, self._journal.file))

    @property
    def is_slow(self) -> bool:
        """Whether most recent syncs were so slow that the caller should prefer `start_commit`."""
        return self._slow_syncs.bit_count() > 4

    def start_commit(self) -> int:
        """Begin a commit, and sync it in another thread.

        Return a file descriptor that becomes readable once `finish_commit` would not block.
        """
        require_invariant(
            self._syncing is None, "a commit begins after the last one has ended", self.path
        )
        written = self._write_journal()
        try:
            if self._syncer is None:
                self._syncer = Syncer()
                self._files.callback(self._syncer.close)
            self._syncer.start(self._journal.file)
        except OSError as fault:
            raise store_error(self.path, fault) from fault
        self._syncing = written
        return self._syncer.socket.fileno()

    def finish_commit(self) -> None:
        """Wait for the commit that has been started, if there is one.  It fails like `commit`."""
        syncing, self._syncing = self._syncing, None
        if syncing is not None and self._syncer is not None:
            self._complete_commit(*syncing, self._syncer.wait_for_sync)

    def _write_journal(self) -> tuple[CommitId, bytes]:
        """Write the applied changes to the journal.  Return the commit and the changes."""
        content = join_changes(*self._pending, known=self._journal.long)
        self._pending = []
        commit = next_commit_id(self._last, content)
        self._has_unsynced = True
        try:
            self._journal.write(commit, content)
        except OSError as fault:
            raise store_error(self.path, fault) from fault
        return commit, content

    def _complete_commit(self, commit: CommitId, content: bytes, sync: Callable[[], float]) -> None:
        """Wait for the sync of a commit, and then record the commit as done."""
        try:
            weight = self._record_commit(commit, content, sync())
            self._marker.write(commit)
        except OSError as fault:
            raise store_error(self.path, fault) from fault
        self._make_room(weight)

    @property
    def can_lend_to_native_loop(self) -> bool:
        """Whether the native loop may take the next steps, because no commit is under way."""
        return bool(self._last.number) and not (self._pending or self._has_unsynced)

    def lend(self) -> tuple[JournalLoan, Mapping[int, object]]:
        """Return where the next commit goes, and the long values that the journal has."""
        is_idle = self._syncing is None
        require_invariant(is_idle, "a journal is lent between two commits", self.path)
        journal = self._journal
        marker = self._marker
        files = journal.file, journal.allocated, journal.size, marker.file, marker.next_slot
        return JournalLoan(*files, *self._last), journal.long

    def record_native_commits(self, commits: Sequence[Commit], error: int | None) -> None:
        """Record the commits of the native loop as done.  Raise StoreError if one has failed."""
        weight = 0
        try:
            for checksum, content, seconds in commits:
                weight += self._record_commit(
                    CommitId(self._last.number + 1, checksum), content, seconds
                )
                self._marker.advance_slot()
            if error is not None:
                self._has_unsynced = True
                raise OSError(error, os.strerror(error))
        except OSError as fault:
            raise store_error(self.path, fault) from fault
        self._make_room(weight)

    def _record_commit(self, commit: CommitId, content: bytes, seconds: float) -> int:
        """Record a synced commit as the last one.  The commit marker is written afterwards.

        Return how much room the commit uses in the journal.
        """
        self._slow_syncs = (self._slow_syncs << 1 | (seconds > SLOW_SYNC)) & 0xFF
        self._last = commit
        self._has_unsynced = False
        return self._journal.mark_synced(commit, content)

    def _make_room(self, weight: int) -> None:
        if self._is_rewriting or self._new_tables:
            return
        if self._journal.room <= 0:
            self._rotate_journals()
        elif self._moving is not None and self._other.contents:
            self.checkpoint_step()
            self._unmoved = weight

    @property
    def needs_checkpoint(self) -> bool:
        """Whether `checkpoint_step` has work."""
        return bool(self._unmoved)

    def checkpoint_step(self, in_thread: bool = False) -> None:
        """Move a part of the full journal to SQLite, in proportion to the size of the last commit.

        Call this after the answers that waited for the commit have left.  Otherwise the next commit
        does this work.  Raise StoreError on a failure; with `in_thread`, a later call raises it.
        """
        weight, self._unmoved = self._unmoved, 0
        if weight and self._moving is not None:
            self._moving.advance_checkpoint(
                weight, self._journal.bytes_until_checkpoint_due, in_thread
            )

    @property
    def _is_rewriting(self) -> bool:
        return self._rewriting is not None and not self._rewriting.done()

    def _rotate_journals(self) -> None:
        is_idle = self._syncing is None
        require_invariant(is_idle, "the journals change places between two commits", self.path)
        self._finish_checkpoint()
        self._journal, self._other = self._other, self._journal
        self._moving = JournalCheckpoint(self._other, self._database, self._last, self._journal)

    def _finish_checkpoint(self) -> None:
        """Empty the other journal.  Raise StoreError if that has failed."""
        if self._new_tables is not None:
            self._new_tables.finish()
            self._new_tables = None
        if self._rewriting is not None:
            self._rewriting.result()
        if self._moving is not None:
            self._unmoved = 0
            self._moving.finish()
        if self._other.contents:
            raise StoreError(f"{self.path}: earlier commits could not be written to it")

    def request_erasure(self) -> None:
        """Let `reclaim_space` remove from all files the bytes of the rows deleted so far."""
        self._must_rewrite = self._journal.must_erase = self._other.must_erase = True

    @property
    def is_erasing(self) -> bool:
        """Whether the last `request_erasure` has work left."""
        return self._must_rewrite or (self._is_rewriting and self._is_erasing)

    @property
    def erasure_problem(self) -> str:
        """Why the last `request_erasure` has failed, or ""."""
        return self._database.erasure_problem

    def _erase_journals(self) -> None:
        """Take one step of erasing old bytes from the journals."""
        require_invariant(
            not self._other.contents, "a journal is erased after it is moved", self.path
        )
        if self._other.must_erase:
            self._other.clear()
        elif self._syncing is not None:
            self._journal.room = 0  # so the commit that is under way switches journals
        elif self._journal.contents:
            self._rotate_journals()
        else:
            self._journal.clear()

    def reclaim_space(self) -> bool:
        """Take a short step towards smaller files.  Return whether another step is needed.

        Each commit moves a part of a full journal to SQLite.  This method is needed too, because
        after a large deletion there may be no more commits.
        """
        try:
            if self._is_rewriting:
                pass
            elif self._new_tables is not None:
                if self._new_tables.start():
                    self._finish_checkpoint()
            elif self._moving is not None and self._other.contents:
                self._moving.run_for(TIDY_STEP, unless_moved=not self._must_rewrite)
            elif self._journal.must_erase or self._other.must_erase:
                self._erase_journals()
            elif self._database.copies:
                pass
            elif self._was_copied:
                self._was_copied = self._is_erasing = False
                self._rewriting = self._database.run_in_thread(self._database.truncate_wal)
            elif self._must_rewrite:
                self._must_rewrite = False
                self._is_erasing = True
                self._rewriting = self._database.start_rewriting()
            else:
                return vacuum.vacuum_step(self._database.connection, self.path)
            return True
        except (sqlite3.Error, OSError) as fault:
            raise store_error(self.path, fault) from fault

    def open_copy(self) -> StoreCopy | None:
        """Return a copy with all commits, or None if the caller must ask again in a moment.

        An erasure that is under way begins anew after the copy.  Raise OSError.
        """
        if self._new_tables is not None and not self._new_tables.start():
            return None
        if self._is_rewriting and self._is_erasing:
            self._must_rewrite = True
            self._database.connection.interrupt()
        journals = sorted((self._journal, self._other), key=lambda journal: journal.path)
        sizes = [*(journal.size for journal in journals), self.marker_path.stat().st_size]
        self._was_copied = True
        return self._database.open_copy(sizes, COPY_TIMEOUT)

    def save_as(self, path: Path) -> None:
        """Copy the store to `path`.  No running node may be using the store."""
        try:
            copy = self.open_copy()
            assert copy is not None
            with closing(copy):
                writer = CopyWriter(path, copy.sizes)
                for piece in copy.read_pieces():
                    writer.write(piece)
        except OSError as fault:
            raise store_error(path, fault) from fault

    def count(self) -> int:
        """Return how many rows the store has.  Call this before `commit`."""
        return self._database.count()

    def empty_journals(self) -> None:
        """Write all commits to SQLite."""
        self.finish_commit()
        self._finish_checkpoint()
        JournalCheckpoint(self._journal, self._database, self._last).finish()

    def rewrite_for_program(
        self,
        program: ir.Program,
        values: Values,
        own: Sequence[ir.Collection],
        convert: Callable[[Mapping[str, LazyRows]], Mapping[str, Iterable[Row]]],
        notes: Mapping[str, str],
        later: bool = False,
    ) -> None:
        """Switch the store to another program.  `convert` makes the new tables from the old ones.

        A crash leaves the old tables or the new ones.  After a failure, only `close` may follow.
        With `later`, the tables are written by later calls of `reclaim_space`, or by
        `finish_rewrite` after a crash.
        """
        self.empty_journals()
        if self._pending or self._has_unsynced:
            raise StoreError(f"{self.path}: it lacks the last changes of the old version")
        rows = convert(self.lazy_rows())
        commit = rewrite_commit_id(serialize_program(program), self._last)
        self._database.check_rows(program, own, rows)
        for name in rows.keys() - durable_tables(program).keys() - {table.name for table in own}:
            require_invariant(not any(rows[name]), "a rewrite drops no rows that it is given", name)
        write = partial(self._database.rewrite, program, values, own, rows, commit, notes)
        if later:
            self._database.set_note(NEXT, serialize_program(program))
            self._new_tables = DeferredWork(write, self._database)
            self._new_rows = rows
        else:
            write()
        self._record_rewrite(commit)

    def reassign_to_node(
        self,
        address: str,
        program: ir.Program,
        values: Values,
        own: Sequence[ir.Collection],
        rows: Mapping[str, Iterable[Row]],
        notes: Mapping[str, str],
        after: int = 0,
    ) -> None:
        """Make this the store of another node, with these rows and only these notes.

        A table is not rewritten if `rows` has this store's own `lazy_rows` for it.  `after` is the
        last commit number of the store that this one will replace; new commits get higher numbers.
        """
        require_invariant(
            not self._pending, "a store is handed over with all changes committed", self.path
        )
        self._database.check_rows(program, own, rows)
        self.empty_journals()
        commit = rewrite_commit_id(
            address, self._last._replace(number=max(self._last.number, after))
        )
        self._database.rewrite(program, values, own, rows, commit, notes, address)
        self._record_rewrite(commit)

    def _record_rewrite(self, commit: CommitId) -> None:
        self._last = commit
        self.is_new = False
        try:
            self._marker.write(commit)
        except OSError as fault:
            raise store_error(self.path, fault) from fault

    def notes(self) -> dict[str, str]:
        """Return all texts that `set_note` has saved, by name."""
        return self._database.notes()

    def set_note(self, name: str, text: str) -> None:
        """Save a text on disk."""
        self._finish_checkpoint()  # so that no row changes are being written at the same time
        self._database.set_note(name, text)

    @property
    def size(self) -> int:
        """Number of bytes in the store's files."""
        return sum(file.stat().st_size for file in self.path.parent.glob(f"{self.path.stem}.*"))

    @property
    def free_disk_bytes(self) -> int:
        """Number of bytes that the disk has left."""
        try:
            return shutil.disk_usage(self.path.parent).free
        except OSError:  # the folder has been deleted
            disk = os.fstatvfs(self._marker.file)
            return disk.f_bavail * disk.f_frsize

    def has_files(self) -> bool:
        """Return whether a new start would find the files to which this store writes."""
        try:
            is_same = os.path.samestat(self.marker_path.stat(), os.fstat(self._marker.file))
        except OSError:
            return False
        return is_same and self.path.exists()

    def close(self) -> None:
        """Close the files.  Changes that were not committed are lost."""
        if self._is_rewriting:
            self._database.connection.interrupt()
        try:
            self.empty_journals()
        except StoreError as fault:
            log.warning("%s\n  The journals keep the last commits until the next start", fault)
        else:
            with suppress(StoreError):  # the commit marker still shows that the files are complete
                self._database.set_note(CLOSED, YES)
        self._files.close()
