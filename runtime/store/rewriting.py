"""Gives the SQLite file of a store the tables of another program.

Calls wait meanwhile, so it writes only the tables that change.  If no value changes, as with a new
column, SQLite copies the rows by itself.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import partial
from itertools import islice

from bloomish import ir
from bloomish.lattices.values import Values
from bloomish.runtime.evaluator import Row
from bloomish.runtime.store.commit_marker import CommitId
from bloomish.runtime.store.database import MANY, SET_META, Database, in_memory, progress_of
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.lazy_rows import LazyRows, Rearranged
from bloomish.runtime.store.tables import DIGESTS, StoredTable, quoted


class RewritableDatabase(Database):
    """A file whose program can change while it is open."""

    def lazy_rows(self) -> dict[str, LazyRows]:
        """Return the rows of each table.  They can be read until `rewrite` has ended."""

        def lazy(table: StoredTable, digest: int) -> LazyRows:
            return LazyRows(lambda: self._selected(self._db, table, digest, True), table.name)

        return {name: lazy(table, self._digests[name]) for name, table in self.tables.items()}

    def rewrite(
        self,
        program: ir.Program,
        values: Values,
        own: Sequence[ir.Collection],
        rows: Mapping[str, Iterable[Row]],
        last: CommitId,
        notes: Mapping[str, str],
    ) -> None:
        """Give the file the tables of another program, in one transaction.

        A table stays if it gets its own `lazy_rows`.  After a failure, only `close` may follow.
        """
        old, digests, run = self.tables, self._digests, self._db.execute
        self._describe(self._meta["node"], program, values, own)
        try:
            run("BEGIN IMMEDIATE")
            self._digests = self._replace_tables(old, digests, rows)
            meta = [*self._meta.items(), self._program, ("state", self._state(last))]
            self._db.executemany(SET_META, [*meta, *notes.items()])
            (pages,) = run("PRAGMA wal_autocheckpoint").fetchone()
            run("PRAGMA wal_autocheckpoint = 0")  # a later commit does that, in another thread
            run("COMMIT")
            run(f"PRAGMA wal_autocheckpoint = {pages}")
        except (sqlite3.Error, OSError, StoreError) as fault:
            self._undo()
            raise fault if isinstance(fault, StoreError) else self._error(fault) from fault

    def _replace_tables(
        self,
        old: Mapping[str, StoredTable],
        old_digests: Mapping[str, int],
        rows: Mapping[str, Iterable[Row]],
    ) -> dict[str, int]:
        """Write the tables that change.  Return the digests of all."""
        run, digests = self._db.execute, dict.fromkeys(self.tables, 0)
        staying = {
            name
            for name, table in self.tables.items()
            if _stored_as(rows.get(name)) == name and old[name].schema == table.schema
        }
        changing = {name: table for name, table in self.tables.items() if name not in staying}
        copies = {
            name: (some, old[source])
            for name in changing
            if isinstance(some := rows.get(name), Rearranged) and (source := _stored_as(some.rows))
        }
        # A copy gets a digest of its own, so its source must have the one that was committed.
        for table, digest, _ in self._digested([one for _, one in copies.values()]):
            self._compare(table, digest, old_digests[table.name])
        # Until the end, the new tables have other names, because the old ones are still read.
        for place, (name, table) in enumerate(changing.items()):
            draft = f'"-new {place}"'
            run(table.schema.replace(quoted(table.sql_name), draft, 1))
            if name in copies:
                self._copy(*copies[name], table, draft)
                continue
            insert, left = table.insert.replace(quoted(table.sql_name), draft, 1), iter(rows[name])
            while some_rows := table.to_sql(list(islice(left, MANY))):
                self._db.executemany(insert, some_rows)
        for name in old.keys() - staying:
            run(f"DROP TABLE {quoted(old[name].sql_name)}")
        for place, table in enumerate(changing.values()):
            run(f'ALTER TABLE "-new {place}" RENAME TO {quoted(table.sql_name)}')
        if dict(run("SELECT name, sql FROM sqlite_master")) != self._schemas:
            raise self._error("SQLite has not renamed the new tables as expected")
        self._found = {name: found for name, found in self._found.items() if name in staying}
        for table, digest, pages in self._digested([*changing.values()]):
            digests[table.name] = digest
            self._found |= {table.name: (digest, pages)} if pages is not None else {}
        return digests | {name: old_digests[name] for name in staying}

    def _copy(self, rows: Rearranged, source: StoredTable, table: StoredTable, draft: str) -> None:
        """Let SQLite fill a table from another one."""
        constants = [
            column.to_sql(constant)
            for column, constant, place in zip(
                table.columns, rows.constants, rows.places, strict=True
            )
            if place is None
        ]
        names = ", ".join(f"c{place}" for place in range(len(source.columns)))
        cells = ", ".join("?" if place is None else f"c{place}" for place in rows.places)
        self._db.execute(
            f'WITH "-old" ({names}) AS ({source.select}) INSERT INTO {draft} '
            f'SELECT {cells} FROM "-old"',
            constants,
        )

    def _digested(
        self, tables: Sequence[StoredTable]
    ) -> Iterator[tuple[StoredTable, int, Iterator[Row] | None]]:
        """Yield tables with the digest of their rows, and with the engine's reader if it can."""
        file = in_memory(self._db) if tables else b""
        for table in tables:
            try:
                pages = self._pages(self._db, file, table)
                digest = pages.digest(progress_of("loaded", table))
            except ValueError:
                steps = iter(partial(self._db.execute(table.select).fetchmany, MANY), [])
                yield table, sum(map(table.digest_read, steps)) % DIGESTS, None
            else:
                yield table, digest, pages


def _stored_as(rows: Iterable[Row] | None) -> str:
    return rows.stored_as if isinstance(rows, LazyRows) else ""
