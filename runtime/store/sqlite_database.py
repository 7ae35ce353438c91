"""Keeps the durable tables of a node in an SQLite file, and notices if it is damaged.

SQLite does not check the content of its pages, and it opens a damaged log as if the log just ended
earlier.  So each table has a digest of its rows (`sql_tables.py`), and the *state* in the table
META has all digests, the last commit, and a checksum of both.

A row of more than 2 kB does not fit into a quarter of a page of 8 kB, so SQLite gives it a further
page.  A store that was created with pages of 4 kB keeps them, also through a backup.  There, rows
of 1 to 2.3 kB take 4.6 kB.
"""

from __future__ import annotations

import json
import logging
import sqlite3
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent import futures
from contextlib import closing, suppress
from dataclasses import dataclass
from functools import partial
from hashlib import blake2b
from itertools import chain
from pathlib import Path
from typing import IO, TYPE_CHECKING, NamedTuple
from urllib.parse import quote

from bloomish import ir
from bloomish.ir.json import serialize_program
from bloomish.lattices.values import Values
from bloomish.operating_system import use_full_syncs
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.store import secure_erase
from bloomish.runtime.store.errors import StoreError, store_error
from bloomish.runtime.store.invariant_assertions import require_invariant
from bloomish.runtime.store.last_commit_file import CHECKSUM_BYTES, CommitId
from bloomish.runtime.store.net_changes import NetChanges
from bloomish.runtime.store.online_copy import StoreCopy
from bloomish.runtime.store.sql_tables import (
    DIGESTS,
    ENGINE,
    SqlRow,
    StoredTable,
    quote_identifier,
    sql_names,
    stored_table,
)
from bloomish.runtime.store.sqlite_pages import PageReader, committed_pages, pragma_number
from bloomish.version import __version__

if TYPE_CHECKING:
    from bloomish import _engine

log = logging.getLogger("bloomish.store")
FORMAT = "3"
META = "-bloomish"
"""The table with the format, the node, the schema and the state.  No collection is named so."""
MANY = 10_000
"""How many rows are read at a time."""
FEW = 16
"""The same for the tables of bloomish itself, because a row of an outbox may have megabytes."""
PARAMETERS = 999
"""The number of parameters that every build of SQLite accepts in one statement."""
SOME = 16
"""Rows that are left over after the full statements are inserted in statements of this many rows.
"""
HEAVY = 1 << 20
"""If the write-ahead log has more than this many bytes, another thread commits it."""
GLANCE = 0.001
"""Seconds for which each step then waits for that thread."""
PAGE_SIZE = 8192
"""The bytes of a page in a new file.  A row of more than a quarter page takes a further page for
itself, so smaller pages waste disk space.  Larger ones make each move from the journal write more.
"""
LOGGED_BYTES = 4 << 20
"""SQLite moves its write-ahead log into the file when the log has this many bytes."""
PROGRESS_SECONDS = 5.0
"""Seconds between reports of how many rows have been read."""
OWN_STORE = (
    "no node can run on a copy of another node's store. Start this node with its own data folder, "
    "or with an empty one; its status then says how it gets its rows"
)
PROGRAM = "program"
"""The name under which META holds the program that wrote the file."""
NEXT = "next program"
"""The name under which META holds the program that the journals belong to, if it differs from
PROGRAM.
"""
RELEASE = "release"
"""The name under which META holds the version of bloomish that opened the file last."""
# Under the name CLOSED, META says whether the store was closed with all commits in this file.
CLOSED = "closed"
YES = "yes"
NO = "no"
_META = quote_identifier(META)
_META_SCHEMA = f"CREATE TABLE {_META} (name TEXT PRIMARY KEY, value TEXT NOT NULL) WITHOUT ROWID"
SET_META = f"INSERT OR REPLACE INTO {_META} VALUES (?, ?)"


class OmittedRows(NamedTuple):
    """Rows that were never written to SQLite, because the next journal removes them anyway.

    They still belong to the file's last commit.  See `journal_checkpoint.py`.
    """

    until: int
    """The number of the commit by which the journal has removed these rows."""
    rows: bytes
    """Packed changes that add them."""


@dataclass(frozen=True)
class VerifiedContent:
    """What the file holds, after all checks."""

    last: CommitId
    state: str
    digests: Mapping[str, int]
    omitted: OmittedRows | None
    has_next: bool
    """Whether an upgrade is unfinished: the tables are not yet those of the NEXT program."""


def parse_commit_state(state: str) -> tuple[CommitId, OmittedRows | None]:
    """Return the last commit and the omitted rows that a state names.  Raise ValueError."""
    head, _, note = state.partition(" omits ")
    number, checksum, *_ = head.split(" ")
    until, _, rows = note.partition(" ")
    omitted = OmittedRows(int(until), bytes.fromhex(rows)) if note else None
    return CommitId(int(number), bytes.fromhex(checksum)), omitted


def file_uri(path: Path) -> str:
    """Return the URI of a file.  `Path.as_uri` would let each node import an HTTP client."""
    return f"file://{quote(bytes(path.absolute()))}"


def insert_rows(
    db: sqlite3.Connection, table: str, rows: Sequence[SqlRow], verb: str = "INSERT OR FAIL"
) -> None:
    """Insert rows into the table with this quoted name, with few statements, for speed.

    After a failure, the caller must roll back its transaction.  A plain INSERT would undo its own
    rows, but for that SQLite would save each page in a temporary file.
    """
    width = len(rows[0]) if rows else 1
    most = max(PARAMETERS // width, 1)
    row_placeholders = f"({', '.join('?' * width)})"
    values = [*chain.from_iterable(rows)]
    for size in (most, min(SOME, most), 1):  # SQLite must prepare a statement for each size
        step = size * width
        if full_batches_end := len(values) - len(values) % step:
            groups = (values[at : at + step] for at in range(0, full_batches_end, step))
            db.executemany(
                f"{verb} INTO {table} VALUES {', '.join([row_placeholders] * size)}", groups
            )
            values = values[full_batches_end:]


def run_as_future(work: Callable[[], None]) -> futures.Future[None]:
    """Run `work` now, and return a finished future that holds its exception, if any."""
    outcome = futures.Future[None]()
    try:
        work()
        outcome.set_result(None)
    except BaseException as fault:
        outcome.set_exception(fault)
    return outcome


class Database:
    """The SQLite file of a store.  `read` checks it, and `take` locks it for this process."""

    def __init__(
        self,
        path: Path,
        address: str,
        program: ir.Program,
        values: Values,
        own: Sequence[ir.Collection],
    ) -> None:
        self.path = path
        self._define_tables(address, program, values, own)
        self._digests = dict.fromkeys(self.tables, 0)
        self._number = 0
        """The number of the last commit that the file holds."""
        self._found: dict[str, tuple[int, _engine.Pages]] = {}
        """For each table that the engine has checked: its digest, and the engine's reader for it.
        """
        self._thread = futures.ThreadPoolExecutor(1, "commit")
        self._jobs: set[futures.Future[None]] = set()
        """The jobs that the database's thread has not finished."""
        self.erasure_problem = ""
        """Why the last erasure has failed, if it has."""
        self.copies: set[StoreCopy] = set()
        """The open copies.  While there is one, all changes stay in the write-ahead log."""
        self._db: sqlite3.Connection
        self._file: IO[bytes]

    def _define_tables(
        self, address: str, program: ir.Program, values: Values, own: Sequence[ir.Collection]
    ) -> None:
        durable = [
            collection
            for collection in program.collections
            if collection.kind == "table" and collection.durable
        ]
        names = sql_names([collection.name for collection in (*durable, *own)])
        self.tables = {
            collection.name: stored_table(collection, names[collection.name], values)
            for collection in (*durable, *own)
        }
        self._own = {
            names[collection.name]: self.tables[collection.name].schema for collection in own
        }
        self._schemas = {META: _META_SCHEMA}
        self._schemas |= {table.sql_name: table.schema for table in self.tables.values()}
        schemas = {
            name: self.tables[name].schema
            for name in sorted(collection.name for collection in durable)
        }
        self._meta = {"format": FORMAT, "node": address, "schema": json.dumps(schemas)}
        self._program = (PROGRAM, serialize_program(program))

    # -- reading and checking

    def read(self) -> VerifiedContent | None:
        """Return what the file holds, or None if nothing was committed.  Do not change it.

        Raise StoreError if the file does not hold exactly what was committed.
        """
        if not self.path.exists():
            return None
        # SQLite writes a journal only when it creates the file.  If the node was killed then,
        # SQLite must roll the file back before it can read it.
        journal = self.path.with_name(f"{self.path.name}-journal")
        uri = f"{file_uri(self.path)}?mode={'rw' if journal.exists() else 'ro'}"
        opened = partial(sqlite3.connect, uri, timeout=1.0, uri=True, check_same_thread=False)
        try:
            with (
                closing(opened()) as db,
                closing(opened()) as other,
                futures.ThreadPoolExecutor(1, "check") as thread,
            ):
                # SQLite's own check runs beside ours, and its message comes first.
                checking = thread.submit(self._check_structure, other)
                if journal.exists():
                    checking.result()
                try:
                    return self._read(db)
                finally:
                    checking.result()
        except (sqlite3.Error, OSError) as fault:
            raise store_error(self.path, fault) from fault

    def _check_structure(self, db: sqlite3.Connection) -> None:
        if problem := _sqlite_check(db, "quick_check(3)"):
            raise self._store_error(problem, self._damaged_tables(db))

    def _read(self, db: sqlite3.Connection) -> VerifiedContent | None:
        schemas = dict(db.execute("SELECT name, sql FROM sqlite_master"))
        if not schemas:
            return None  # the node was killed before its first commit
        if schemas.get(META) != _META_SCHEMA:
            raise self._store_error(f"its table {META} is missing or has other columns")
        meta: dict[str, str] = dict(db.execute(f"SELECT name, value FROM {_META}"))
        for name, wanted in self._meta.items():
            if meta.get(name) != wanted:
                raise StoreError(
                    f"{self.path}: its {name} is {meta.get(name)}, this node's is {wanted}",
                    fix=OWN_STORE if name == "node" else "run the program that wrote the file",
                )
        missing = self._own.keys() - schemas
        schemas |= {name: self._own[name] for name in missing}
        if schemas != self._schemas:
            wrong = sorted(
                name
                for name in schemas | self._schemas
                if schemas.get(name) != self._schemas.get(name)
            )
            raise self._store_error("its columns are not those that were created", ", ".join(wrong))
        last, digests, omitted = self._parse_state(meta)
        with self.path.open("rb", buffering=0) as file:
            reader = committed_pages(db, file)
            for name, table in self.tables.items():
                if table.sql_name in missing:
                    self._verify_digest(table, 0, digests[name])
                elif (found := self._digest_of_pages(db, reader, table)) and found[0] == digests[
                    name
                ]:
                    self._found[name] = found
                else:
                    for _ in self._select_rows(db, table, digests[name], False):
                        pass
        return VerifiedContent(last, meta["state"], digests, omitted, bool(meta.get(NEXT)))

    def _damaged_tables(self, db: sqlite3.Connection) -> str:
        """Return the tables that SQLite's check finds damaged, or "" for the whole file."""
        names = [*(table.sql_name for table in self.tables.values()), META]
        damaged = [
            name for name in names if _sqlite_check(db, f"quick_check({quote_identifier(name)})")
        ]
        return "" if damaged == names else ", ".join(damaged)

    def _parse_state(
        self, meta: Mapping[str, str]
    ) -> tuple[CommitId, dict[str, int], OmittedRows | None]:
        """Return the last commit, the table digests and the `OmittedRows` rows, as stored in META.

        Raise StoreError if they do not match their checksum.
        """
        try:
            last, omitted = parse_commit_state(meta["state"])
            proof, *rest = meta["state"].partition(" omits ")[0].split(" ")[2:]
            if len(rest) == len(self.tables) - len(self._own):
                rest += ["0"] * len(self._own)
            digests = {
                name: int(digest, 16) for name, digest in zip(self.tables, rest, strict=True)
            }
        except (KeyError, ValueError) as fault:
            raise self._store_error(f"its state is missing or invalid ({fault})", META) from fault
        if proof != self._state_checksum(last, digests, omitted):
            raise self._store_error("its state does not match its checksum", META)
        return last, digests, omitted

    def _digest_of_pages(
        self, db: sqlite3.Connection, reader: PageReader, table: StoredTable
    ) -> tuple[int, _engine.Pages] | None:
        """Return a table's digest as the engine computes it, and the engine's reader of the table.

        Return None if the engine is missing or cannot read the table.  SQLite then reads it.
        """
        if ENGINE:
            error = partial(self._store_error, table=table.name)
            with suppress(ValueError):
                pages = table.page_reader(
                    _table_btree(db, reader, table), progress_logger("checked", table), error
                )
                return pages.digest(), pages
        return None

    def _select_rows(
        self, db: sqlite3.Connection, table: StoredTable, digest: int, wanted: bool
    ) -> Iterator[list[Row]]:
        """Read a table through SQLite, and yield its rows in batches.

        Raise StoreError if the rows do not match the table's `digest`.
        """
        found = count = 0
        progress = progress_logger("loaded" if wanted else "checked", table)
        try:
            cursor = db.execute(table.select)
            while rows := cursor.fetchmany(FEW if table.sql_name in self._own else MANY):
                found = found + table.digest_of_sql_rows(rows)
                count = count + len(rows)
                yield table.from_sql(rows) if wanted else []
                progress(count)
        except sqlite3.Error as fault:
            raise self._store_error(fault, table.name) from fault
        except ValueError as fault:
            raise self._store_error(str(fault), table.name) from fault
        self._verify_digest(table, found, digest)

    def _verify_digest(self, table: StoredTable, found: int, digest: int) -> None:
        if found % DIGESTS != digest:
            raise self._store_error(
                "its rows do not match the digest that was committed with them", table.name
            )

    def _store_error(self, fault: Exception | str, table: str = "") -> StoreError:
        return store_error(self.path, fault, table)

    # -- writing

    def connect(self) -> None:
        """Open the file."""
        self._db = sqlite3.connect(
            self.path, timeout=1.0, isolation_level=None, check_same_thread=False
        )
        self._file = self.path.open("rb", buffering=0)

    @property
    def connection(self) -> sqlite3.Connection:
        """The open file, for work that changes no row."""
        return self._db

    def take(self, content: VerifiedContent | None, last: CommitId) -> None:
        """Lock the file for this process, and create the tables that it lacks.

        `content` is the result of `read`, and `last` is its last commit.  Without `content`, the
        new file begins at that commit.
        """
        run = self._db.execute
        # Only one process may use the file.  A second node on it must fail.
        run("PRAGMA locking_mode = EXCLUSIVE")
        use_full_syncs(self._db)
        run("PRAGMA journal_mode = WAL")
        run("PRAGMA synchronous = FULL")
        self._limit_wal_size()
        run("BEGIN IMMEDIATE")
        if content is not None:
            self._digests = dict(content.digests)
            (found,) = run(f"SELECT value FROM {_META} WHERE name = 'state'").fetchone()
            if found != content.state:
                raise StoreError(f"{self.path}: another process has just written to it")
        there = {name for (name,) in run("SELECT name FROM sqlite_master")}
        for name in self._schemas.keys() - there:
            run(self._schemas[name])
        if content is None:
            self._db.executemany(SET_META, [*self._meta.items(), ("state", self._state_text(last))])
        run(SET_META, self._program)
        run(SET_META, (RELEASE, __version__))
        run(SET_META, (CLOSED, NO))
        run("COMMIT")
        self._number = last.number
        # The last process may have been killed before it synced its last commit.  Sync that commit
        # now, because this node has read it: other nodes may hear of it, and the marker will name
        # it.
        run("PRAGMA wal_checkpoint(TRUNCATE)")
        # The read-only connection left this file.  It is not needed with an exclusive lock.
        self.path.with_name(self.path.name + "-shm").unlink(missing_ok=True)

    def write(
        self, changes: NetChanges, last: CommitId, omitted: OmittedRows | None = None
    ) -> Iterator[None]:
        """Write the changes up to this commit, a few at a time, in one transaction.

        If this fails, the file stays as it was, and nothing more can be written to it.
        """
        require_invariant(
            last.number >= self._number, "a file never goes back to an older commit", self.path
        )
        try:
            self._db.execute("PRAGMA temp_store = MEMORY")  # each REPLACE saves its pages first
            self._db.execute("BEGIN IMMEDIATE")
            for name, removed, added, change in changes:
                self._write_rows(self.tables[name], removed, added)
                self._digests[name] = (self._digests[name] + change) % DIGESTS
                yield
            self._db.execute(SET_META, ("state", self._state_text(last, omitted)))
            yield from self._commit()
            self._number = last.number
            self._db.execute("PRAGMA temp_store = DEFAULT")
        except (sqlite3.Error, OSError, StoreError) as fault:
            self._roll_back()
            raise fault if isinstance(fault, StoreError) else self._store_error(fault) from fault

    def _commit(self) -> Iterator[None]:
        """End the transaction.  Syncing and copying many pages can take seconds."""
        log = self.path.with_name(f"{self.path.name}-wal")
        # If the folder has been deleted, the node goes on, because it may have the only rows.
        if not log.exists() or log.stat().st_size <= HEAVY:
            self._db.execute("COMMIT")
            return
        committing = self.run_in_thread(self._commit_and_truncate_wal)
        while not futures.wait([committing], GLANCE).done:
            yield
        committing.result()

    def _commit_and_truncate_wal(self) -> None:
        self._db.execute("COMMIT")
        self.truncate_wal()

    def truncate_wal(self) -> None:
        """Move the write-ahead log to the file, unless a copy is open."""
        if not self.copies:
            with suppress(sqlite3.Error):  # the log keeps what does not fit into the file
                self._limit_wal_size()
                self._db.execute("PRAGMA wal_checkpoint(TRUNCATE)")

    def _limit_wal_size(self) -> None:
        pages = LOGGED_BYTES // pragma_number(self._db, "page_size")
        self._db.execute(f"PRAGMA wal_autocheckpoint = {pages}")

    def open_copy(self, others: Sequence[int], timeout: float) -> StoreCopy | None:
        """Return a copy, or None if the database's thread is still busy after `timeout` seconds.

        `others` are the sizes of the store's other files.
        """
        end = time.monotonic() + timeout
        while jobs := tuple(self._jobs):
            if futures.wait(jobs, end - time.monotonic()).not_done:
                return None
        self._db.execute("PRAGMA wal_autocheckpoint = 0")
        log = self.path.with_name(f"{self.path.name}-wal")
        sizes = [self.path.stat().st_size, log.stat().st_size if log.exists() else 0, *others]
        copy = StoreCopy(self.path, self._file.fileno(), sizes, self.copies.discard)
        self.copies.add(copy)
        return copy

    def run_in_thread(self, work: Callable[[], None]) -> futures.Future[None]:
        """Run `work` in the database's thread.  Nobody else may use the file until it ends."""
        todo = [work]  # a failed `submit` may still queue the work, which must not run twice
        try:
            job = self._thread.submit(lambda: todo.pop()())
        except RuntimeError:  # the interpreter is about to exit, or no thread can start now
            return run_as_future(todo.pop())
        self._jobs.add(job)
        job.add_done_callback(self._jobs.discard)
        return job

    def start_rewriting(self) -> futures.Future[None]:
        """Let the database's thread rewrite the file: see `secure_erase.py`."""

        def rewrite() -> None:
            self.erasure_problem = secure_erase.rewrite(self._db, self.path)

        return self.run_in_thread(rewrite)

    def _roll_back(self) -> None:
        if self._db.in_transaction:
            try:
                self._db.execute("ROLLBACK")
            except sqlite3.Error as fault:  # the next start rolls the transaction back
                raise self._store_error(fault) from fault

    def _write_rows(self, table: StoredTable, old: list[SqlRow], new: list[SqlRow]) -> None:
        insert = partial(insert_rows, self._db, quote_identifier(table.sql_name))
        if old and new and table.key is not None:
            # If a removed row and an added row have the same key, replace the row.  That takes one
            # statement instead of two.
            key = table.key
            old_keys, new_keys = set(map(key, old)), set(map(key, new))
            if old_keys == new_keys:
                insert(new, "REPLACE")
                return
            insert([row for row in new if key(row) in old_keys], "REPLACE")
            old = [row for row in old if key(row) not in new_keys]
            new = [row for row in new if key(row) not in old_keys]
        if old and self._db.executemany(table.delete, old).rowcount != len(old):
            raise self._store_error("a row that should be deleted is missing", table.name)
        insert(new)

    def _state_checksum(
        self, last: CommitId, digests: Mapping[str, int], omitted: OmittedRows | None
    ) -> str:
        """Return a checksum of the last commit and all tables' digests.

        The sum of the digests is enough, because each digest depends on its table's name.
        """
        text = f"{last.number}\0{last.checksum.hex()}\0{sum(digests.values()) % DIGESTS:x}"
        return blake2b(
            (text + _omission_note(omitted)).encode(), digest_size=CHECKSUM_BYTES
        ).hexdigest()

    def _state_text(self, last: CommitId, omitted: OmittedRows | None = None) -> str:
        """Return what is stored with the tables: the last commit, the checksum and the digests."""
        digests = [f"{digest:x}" for digest in self._digests.values()]
        proof = self._state_checksum(last, self._digests, omitted)
        return " ".join([str(last.number), last.checksum.hex(), proof, *digests]) + _omission_note(
            omitted
        )

    def rows(self) -> dict[str, Iterator[Row]]:
        """Return an iterator over the rows of each table.  Consume them before any write."""
        try:
            reader = committed_pages(self._db, self._file)
            return {name: self._read_rows(table, reader) for name, table in self.tables.items()}
        except (sqlite3.Error, OSError) as fault:
            raise self._store_error(fault) from fault

    def _read_rows(self, table: StoredTable, reader: PageReader) -> Iterator[Row]:
        digest = self._digests[table.name]
        found = self._found.pop(table.name, None)
        if found is None or found[0] != digest:
            found = self._digest_of_pages(self._db, reader, table)
        if found is None or found[0] != digest:
            return chain.from_iterable(self._select_rows(self._db, table, digest, True))
        changed = self._store_error("its rows have changed since they were checked", table.name)
        found[1].again(
            _table_btree(self._db, reader, table), progress_logger("loaded", table), changed
        )
        return found[1]

    def count(self) -> int:
        """Return how many rows all tables have."""
        names = (quote_identifier(table.sql_name) for table in self.tables.values())
        return sum(self._db.execute(f"SELECT count(*) FROM {name}").fetchone()[0] for name in names)

    def select(self, table: str, query: str, *parameters: object) -> Iterator[SqlRow]:
        """Yield the rows of a query, in which `{}` stands for a table.  This checks no digest."""
        query = query.format(quote_identifier(self.tables[table].sql_name))
        try:
            with closing(self._db.execute(query, parameters)) as cursor:
                yield from cursor
        except sqlite3.Error as fault:
            raise self._store_error(fault, table) from fault

    # -- notes

    def notes(self) -> dict[str, str]:
        """Return all texts that `set_note` has saved, by name."""
        own = {*self._meta, PROGRAM, NEXT, RELEASE, CLOSED, "state"}
        rows = self._db.execute(f"SELECT name, value FROM {_META}")
        return {name: text for name, text in rows if name not in own}

    def set_note(self, name: str, text: str) -> None:
        """Save a text on disk."""
        try:
            self._db.execute(SET_META, (name, text))
        except (sqlite3.Error, OSError) as fault:
            raise self._store_error(fault) from fault

    def close(self) -> None:
        """Close the file."""
        self._found = {}
        for copy in tuple(self.copies):
            copy.close()
        self._thread.shutdown()
        self._db.close()
        self._file.close()


def _omission_note(omitted: OmittedRows | None) -> str:
    return f" omits {omitted.until} {omitted.rows.hex()}" if omitted else ""


def _table_btree(
    db: sqlite3.Connection, reader: PageReader, table: StoredTable
) -> tuple[PageReader, int]:
    found = db.execute("SELECT rootpage FROM sqlite_master WHERE name = ?", (table.sql_name,))
    return reader, found.fetchone()[0]


def progress_logger(done: str, table: StoredTable) -> Callable[[int], None]:
    """Return a callback that logs a count of rows, at most once per `PROGRESS_SECONDS` seconds."""
    told = time.monotonic()

    def report_progress(count: int) -> None:
        nonlocal told
        if time.monotonic() - told > PROGRESS_SECONDS:
            told = time.monotonic()
            log.warning("%s %s rows of %s", done, f"{count:,}", table.name)

    return report_progress


def _sqlite_check(db: sqlite3.Connection, pragma: str) -> str:
    """Run one of SQLite's own checks.  Return what it finds wrong, or ""."""
    try:
        results = [text for (text,) in db.execute(f"PRAGMA {pragma}")]
    except sqlite3.OperationalError:
        raise  # the file is locked or cannot be read
    except sqlite3.Error as fault:
        return str(fault)
    return "" if results == ["ok"] else "; ".join(results).replace("\n", " ")
