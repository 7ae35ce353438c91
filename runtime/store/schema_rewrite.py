"""Gives the SQLite file of a store the tables of another program.

It writes only the tables that change.  If no value changes, as with a new column, SQLite copies the
rows by itself.

Even that takes seconds, so a replica at a switch only notes the next program in the file.  It goes
on with the rows in its memory and commits to its journal, while another thread writes the tables.
After a crash, the next start derives them again from the old ones, and then replays the journal.
"""

import sqlite3
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Future
from functools import partial
from itertools import islice

from bloomish import ir
from bloomish.lattices.values import Values
from bloomish.runtime.evaluate.evaluator import Row, split_table_rows
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.invariant_assertions import require_invariant
from bloomish.runtime.store.journal import next_commit_id
from bloomish.runtime.store.last_commit_file import CommitId
from bloomish.runtime.store.lazy_table_loading import LazyRows, RearrangedRows
from bloomish.runtime.store.schema_compatibility import durable_tables
from bloomish.runtime.store.sql_tables import DIGESTS, ENGINE, StoredTable, quote_identifier
from bloomish.runtime.store.sqlite_database import (
    MANY,
    META,
    NEXT,
    PARAMETERS,
    SET_META,
    Database,
    insert_rows,
    run_as_future,
)
from bloomish.runtime.store.sqlite_pages import in_memory_page_reader, pragma_number


def rewrite_commit_id(program: str, last: CommitId) -> CommitId:
    """Return the id of the commit that switches a store to another program.

    The id depends on the program.  So a journal that is written after the switch can never be
    replayed onto the old tables.
    """
    return next_commit_id(last, program.encode())


class DeferredWork:
    """Work for another thread.  If its result is needed before it begins, the caller does it."""

    def __init__(self, work: Callable[[], None], database: Database) -> None:
        self._work = work
        self._database = database
        self._result: Future[None] | None = None

    def start(self) -> bool:
        """Begin the work unless it has begun.  Return whether it has ended."""
        self._result = self._result or self._database.run_in_thread(self._work)
        return self._result.done()

    def finish(self) -> None:
        """Wait until the work has ended.  If it raised an exception, every call raises it again."""
        self._result = self._result or run_as_future(self._work)
        self._result.result()


class RewritableDatabase(Database):
    """A file whose program can change while it is open."""

    def lazy_rows(self) -> dict[str, LazyRows]:
        """Return the rows of each table.  They can be read until `rewrite` has ended."""

        def lazy(table: StoredTable, digest: int) -> LazyRows:
            return LazyRows(
                lambda: self._select_rows(self._db, table, digest, True),
                table.name,
                unlike=partial(self._rows_unlike_default, table),
            )

        return {name: lazy(table, self._digests[name]) for name, table in self.tables.items()}

    def _rows_unlike_default(self, table: StoredTable, usual: Mapping[int, object]) -> LazyRows:
        """Let SQLite find the rows that differ from the `usual` value of some column.

        This cannot check the table's digest.  The caller also reads or copies the whole table, and
        that checks it.
        """
        differs = " OR ".join(f"c{place} IS NOT ?" for place in usual)
        query = f'{_old_table_clause(table)} SELECT * FROM "-old" WHERE {differs}'
        values = [table.columns[place].to_sql(value) for place, value in usual.items()]

        def steps() -> Iterator[list[Row]]:
            try:
                cursor = self._db.execute(query, values)
                yield from map(table.from_sql, iter(partial(cursor.fetchmany, MANY), []))
            except (sqlite3.Error, ValueError) as fault:
                raise self._store_error(fault, table.name) from fault

        return LazyRows(steps)

    def check_rows(
        self, program: ir.Program, own: Sequence[ir.Collection], rows: Mapping[str, Iterable[Row]]
    ) -> None:
        """Raise BrokenInvariant if `rewrite` would lack a table, or get rows of another width."""
        for table in (*durable_tables(program).values(), *own):
            require_invariant(table.name in rows, "a rewrite is given each table", table.name)
            widths = {
                width
                for part, _ in split_table_rows(rows[table.name])
                for width in self._row_widths(part)
            }
            require_invariant(
                widths <= {len(table.columns)}, "a row has a cell for each column", table.name
            )

    def _row_widths(self, rows: Iterable[Row]) -> set[int]:
        """Return the lengths of some rows, as far as they are known without reading a file."""
        if isinstance(rows, RearrangedRows):
            return {len(rows.places), len(rows.constants)}
        if stored := self.tables.get(_stored_table_name(rows)):
            return {len(stored.columns)}
        return set(map(len, rows)) if isinstance(rows, list) else set()

    def rewrite(
        self,
        program: ir.Program,
        values: Values,
        own: Sequence[ir.Collection],
        rows: Mapping[str, Iterable[Row]],
        last: CommitId,
        notes: Mapping[str, str],
        address: str = "",
    ) -> None:
        """Give the file the tables of another program, in one transaction.

        A table is not rewritten if `rows` has this file's own `lazy_rows` for it.  With an
        `address`, the file belongs to that node from now on, and loses its old notes.  After a
        failure, only `close` may follow.
        """
        require_invariant(last.number > self._number, "a rewrite is a new commit", self.path)
        old = self.tables
        digests = self._digests
        run = self._db.execute
        self._define_tables(address or self._meta["node"], program, values, own)
        try:
            run("BEGIN IMMEDIATE")
            if address:
                for name in self.notes():
                    run(f"DELETE FROM {quote_identifier(META)} WHERE name = ?", (name,))
            self._digests = self._replace_tables(old, digests, rows)
            meta = [
                *self._meta.items(),
                self._program,
                (NEXT, ""),
                ("state", self._state_text(last)),
            ]
            self._db.executemany(SET_META, [*meta, *notes.items()])
            self._commit_and_truncate_wal()
            self._number = last.number
        except (sqlite3.Error, OSError, StoreError) as fault:
            self._roll_back()
            raise fault if isinstance(fault, StoreError) else self._store_error(fault) from fault

    def _replace_tables(
        self,
        old: Mapping[str, StoredTable],
        old_digests: Mapping[str, int],
        rows: Mapping[str, Iterable[Row]],
    ) -> dict[str, int]:
        """Write the tables that change.  Return the digests of all tables."""
        run = self._db.execute
        digests = dict.fromkeys(self.tables, 0)
        staying = {
            name
            for name, table in self.tables.items()
            if _stored_table_name(rows.get(name)) == name and old[name].schema == table.schema
        }
        changing = {name: table for name, table in self.tables.items() if name not in staying}
        copies = {
            name: (some, old[source])
            for name in changing
            if isinstance(some := rows.get(name), RearrangedRows)
            and (source := _stored_table_name(some.rows))
            and _has_same_sql_values(some, old[source], changing[name])
        }
        # A copy gets a new digest, so first check that its source still has the digest that was
        # committed.
        for table, digest in self._table_digests(
            [stored_table for _, stored_table in copies.values()]
        ):
            self._verify_digest(table, digest, old_digests[table.name])
        # Until the end, the new tables have other names, because the old ones are still read.
        # SQLite parses all tables to rename one, so empty tables are created last.
        filled = {name: table for name, table in changing.items() if rows[name] not in ([], ())}
        for place, (name, table) in enumerate(filled.items()):
            draft = f'"-new {place}"'
            run(table.schema.replace(quote_identifier(table.sql_name), draft, 1))
            if name in copies:
                self._copy_table(*copies[name], table, draft)
            else:
                digests[name] = self._fill_table(rows[name], table, draft)
        self._drop_tables([old[name] for name in old.keys() - staying])
        for place, table in enumerate(filled.values()):
            run(f'ALTER TABLE "-new {place}" RENAME TO {quote_identifier(table.sql_name)}')
        for name, table in changing.items():
            if name not in filled:
                run(table.schema)
        if dict(run("SELECT name, sql FROM sqlite_master")) != self._schemas:
            raise self._store_error("SQLite has not renamed the new tables as expected")
        self._found = {name: found for name, found in self._found.items() if name in staying}
        for table, digest in self._table_digests([changing[name] for name in copies]):
            digests[table.name] = digest
        return digests | {name: old_digests[name] for name in staying}

    def _drop_tables(self, tables: Sequence[StoredTable]) -> None:
        """Drop tables without overwriting their pages.

        Some builds of SQLite overwrite them by default.  The rewrite would then write more than
        twice as many bytes, and commits would wait for the busy disk.  A service erases its store
        after each switch anyway: see `secure_erase.py`.
        """
        usual = pragma_number(self._db, "secure_delete")
        self._db.execute("PRAGMA secure_delete = OFF")
        for table in tables:
            self._db.execute(f"DROP TABLE {quote_identifier(table.sql_name)}")
        self._db.execute(f"PRAGMA secure_delete = {usual}")

    def _fill_table(self, rows: Iterable[Row], table: StoredTable, draft: str) -> int:
        """Insert rows, and return their digest.  Few statements mean few waits for the GIL."""
        left = iter(rows)
        size = max(PARAMETERS // len(table.columns), 1)
        digest = 0
        while some := table.to_sql(list(islice(left, size))):
            insert_rows(self._db, draft, some)
            digest += table.digest(some)
        return digest % DIGESTS

    def _copy_table(
        self, rows: RearrangedRows, source: StoredTable, table: StoredTable, draft: str
    ) -> None:
        """Let SQLite fill a table from another one."""
        constants = [
            column.to_sql(constant)
            for column, constant, place in zip(
                table.columns, rows.constants, rows.places, strict=True
            )
            if place is None
        ]
        cells = ", ".join("?" if place is None else f"c{place}" for place in rows.places)
        insert = f'{_old_table_clause(source)} INSERT INTO {draft} SELECT {cells} FROM "-old"'
        self._db.execute(insert, constants)

    def _table_digests(self, tables: Sequence[StoredTable]) -> Iterator[tuple[StoredTable, int]]:
        """Yield each table with the digest of its rows."""
        reader = in_memory_page_reader(self._db) if tables and ENGINE else None
        for table in tables:
            if found := reader and self._digest_of_pages(self._db, reader, table):
                yield table, found[0]
            else:
                steps = iter(partial(self._db.execute(table.select).fetchmany, MANY), [])
                yield table, sum(map(table.digest_of_sql_rows, steps)) % DIGESTS


def _old_table_clause(table: StoredTable) -> str:
    """Return a WITH clause that names a table "-old", and its columns c0, c1 and so on."""
    names = ", ".join(f"c{place}" for place in range(len(table.columns)))
    return f'WITH "-old" ({names}) AS ({table.select})'


def _has_same_sql_values(rows: RearrangedRows, source: StoredTable, table: StoredTable) -> bool:
    """Return whether each value is the same SQL value in both tables."""
    pairs = zip(rows.places, table.columns, strict=True)
    return all(
        column is source.columns[place] or (column.shape and source.columns[place].shape)
        for place, column in pairs
        if place is not None
    )


def _stored_table_name(rows: Iterable[Row] | None) -> str:
    return rows.stored_as if isinstance(rows, LazyRows) else ""
