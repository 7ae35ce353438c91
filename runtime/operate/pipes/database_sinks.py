"""Sinks for a table of SQLite or PostgreSQL.

The cursors are rows of the table `bloomish_cursors`.  Each transaction deletes them, checks that
they are the ones that this sink has written, and writes the new ones.  So of two sinks with the
same cursors, only one stores the next results.

Each transaction also checks that the table of the results is still there.  Its rows are counted
only at a start, and after the table was replaced, because a count reads the whole table.
"""

from __future__ import annotations

import json
import logging
import os
import sqlite3
from abc import abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any

from bloomish import ir
from bloomish.ir.errors import BloomishError, pluralize
from bloomish.runtime.input.json_values import json_shape, json_value
from bloomish.runtime.operate.pipes.file_sink import has_name
from bloomish.runtime.operate.pipes.interface import Cursor, Incomplete, Results, Sink, Unreachable

CURSORS = (
    "CREATE TABLE IF NOT EXISTS bloomish_cursors (target text, node text, identity text NOT NULL, "
    "number bigint NOT NULL, since text NOT NULL, PRIMARY KEY (target, node))"
)
JSON = "json"
"""Stands for each type that has no counterpart in SQL."""
COUNT_SECONDS = 10
"""For how long PostgreSQL may count the rows of a table."""
log = logging.getLogger("bloomish.sink")


def _quote_identifier(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def _column_kind(type_: ir.Type) -> str:
    """Return the name of a plain type, whether or not it is optional, or else JSON."""
    form, parts = json_shape(type_)
    if form == "optional":
        return _column_kind(parts[0])
    return type_.name if form == "plain" and isinstance(type_, ir.Plain) else JSON


class _TableSink(Sink):
    """What both databases have in common.  A table is created before its first result."""

    TYPES: Mapping[str, str]
    """The SQL type for the name of each type of the language, and for JSON."""
    MARK: str
    """The placeholder for a parameter."""

    def __init__(self, place: str, table: str) -> None:
        self._place = place
        self._table = table
        self._database: Any = None

    @abstractmethod
    def _connect(self) -> Any:
        """Return a connection that begins no transaction by itself."""

    @abstractmethod
    def _begin(self) -> None:
        """Begin a transaction."""

    @abstractmethod
    def _version(self, table: str) -> object:
        """Return a value that changes when a table is replaced; None if the table is missing."""

    @abstractmethod
    def _count(self) -> int | None:
        """Return how many rows the table has, or None if that cannot be found out."""

    def _commit(self) -> None:
        self._database.execute("COMMIT")

    @abstractmethod
    def _translate_error(self, fault: Exception) -> Exception:
        """Return an error of the driver as `Unreachable` or as another `BloomishError`."""

    @abstractmethod
    def _converter(self, kind: str) -> Callable[[Any], Any] | None:
        """Return the function that prepares a plain value for the driver, if it needs one."""

    @abstractmethod
    def _insert(self, target: str, rows: Iterable[Sequence[Any]]) -> None:
        """Add rows to `TABLE (COLUMNS)`."""

    @contextmanager
    def _transaction(self) -> Iterator[Any]:
        try:
            self._database = self._database or self._connect()
            self._begin()
            yield self._database
            self._commit()
        except Exception as fault:
            self.close()  # this rolls the transaction back
            raise self._translate_error(fault) from None

    def open(self, output: str, columns: Sequence[ir.Column]) -> Sequence[Cursor]:
        self._columns = columns
        self._target = self._table or output
        self._name = ".".join(
            map(_quote_identifier, self._table.split(".") if self._table else [output])
        )
        types = (self.TYPES.get(_column_kind(column.type), self.TYPES[JSON]) for column in columns)
        listed = ", ".join(
            f"{_quote_identifier(column.name)} {column_type}"
            for column, column_type in zip(columns, types, strict=True)
        )
        self._creation = f"CREATE TABLE IF NOT EXISTS {self._name} ({listed})"
        with self._transaction() as database:
            self._create_table("bloomish_cursors", CURSORS)
            select = "SELECT node, identity, number, since FROM bloomish_cursors WHERE target = "
            found = database.execute(select + self.MARK, [self._target]).fetchall()
            self._cursors = {Cursor(*row) for row in found}
            if not any(cursor.number for cursor in self._cursors):
                self._create_table(self._name, self._creation)
        self._checked_version: object = None
        with self._transaction():  # a long count must not hold the lock for creating tables
            self._check_table()
        return sorted(self._cursors)

    def _check_table(self) -> None:
        """Raise Incomplete if the table is gone.  Warn if it has fewer rows than it has got."""
        version = self._version(self._name)
        stored = sum(cursor.number for cursor in self._cursors)
        if version is None:
            raise Incomplete(
                f"the table {self._target} is gone, but the sink has stored results in it",
                cure="restore the table. The nodes keep the results that follow. To go on "
                f"without the earlier ones, run: {self._creation}",
            )
        is_new = version != self._checked_version
        self._checked_version = version
        # After `--from`, the numbers also count the results that were skipped.
        if not (is_new and stored) or any(cursor.since for cursor in self._cursors):
            return
        if (rows := self._count()) is None:
            log.warning(
                "NOTE: cannot count the rows of %s, so missing ones go unnoticed", self._target
            )
        elif rows < stored:
            log.warning(
                "warning: the table %s has %s, but the sink has stored %s in it\n"
                "  help: that is fine if you have deleted old results. If the table was restored "
                "without `bloomish_cursors`, replay the stream to get the missing results",
                self._target,
                pluralize(rows, "row"),
                pluralize(stored, "result"),
            )

    def _create_table(self, table: str, statement: str) -> None:
        self._database.execute(statement)

    def write(self, results: Results, cursors: Sequence[Cursor]) -> None:
        mark = self.MARK
        names = ", ".join(_quote_identifier(column.name) for column in self._columns)
        with self._transaction() as database:
            delete = f"DELETE FROM bloomish_cursors WHERE target = {mark} RETURNING "
            found = database.execute(delete + "node, identity, number, since", [self._target])
            if {*found.fetchall()} != self._cursors:
                raise Unreachable(
                    f"another sink has written to the table {self._target}",
                    cure="run only one sink for an output",
                )
            self._check_table()
            insert = f"INSERT INTO bloomish_cursors VALUES ({', '.join([mark] * 5)})"
            database.cursor().executemany(insert, [(self._target, *cursor) for cursor in cursors])
            if results.rows:
                self._insert(f"{self._name} ({names})", self._prepare_rows(results.rows))
        self._cursors = {*cursors}

    def _prepare_rows(self, rows: Sequence[Sequence[Any]]) -> Iterable[Sequence[Any]]:
        columns: list[Any] = [*zip(*rows, strict=True)]
        for place, column in enumerate(self._columns):
            kind = _column_kind(column.type)
            if kind == JSON or kind not in self.TYPES:
                values = (json_value(value, column.type) for value in columns[place])
                columns[place] = [None if value is None else json.dumps(value) for value in values]
            elif convert := self._converter(kind):
                columns[place] = [
                    None if value is None else convert(value) for value in columns[place]
                ]
        return zip(*columns, strict=True)

    def close(self) -> None:
        if self._database is not None:
            self._database.close()
            self._database = None

    def _rejection_error(self, fault: Exception) -> BloomishError:
        return BloomishError(
            f"the table {self._target} does not take the results: {fault}",
            cure="change the table, and start the sink again. The nodes keep the results",
        )


class SqliteSink(_TableSink):
    """Writes to a table in a file of SQLite.  Dates, times and Decimals are texts, as in JSON."""

    AS_TEXT = ("Decimal", "date", "datetime", "timedelta", "UUID")
    TYPES = {"int": "INTEGER", "bool": "INTEGER", "float": "REAL", "bytes": "BLOB"}
    TYPES |= dict.fromkeys(("str", "Address", JSON, *AS_TEXT), "TEXT")
    MARK = "?"

    def _connect(self) -> Any:
        database = sqlite3.connect(self._place, timeout=30, isolation_level=None)
        database.execute("PRAGMA synchronous = EXTRA")
        self._file = os.stat(self._place)
        return database

    def _begin(self) -> None:
        self._require_same_file()
        self._database.execute("BEGIN IMMEDIATE")

    def _commit(self) -> None:
        super()._commit()
        self._require_same_file()

    def _require_same_file(self) -> None:
        """Raise Unreachable if the open file has lost its name.  SQLite may not notice that."""
        if not has_name(self._file, self._place):
            raise Unreachable(f"{self._place} was moved, replaced or removed")

    def _version(self, table: str) -> object:
        try:
            self._database.execute(f"SELECT 1 FROM {table} LIMIT 0").fetchall()
        except sqlite3.OperationalError as fault:
            if str(fault).startswith("no such table"):
                return None
            raise
        return self._database.execute("PRAGMA schema_version").fetchone()

    def _count(self) -> int | None:
        return int(self._database.execute(f"SELECT count(*) FROM {self._name}").fetchone()[0])

    def _translate_error(self, fault: Exception) -> Exception:
        if not isinstance(fault, sqlite3.Error):
            return fault
        code = getattr(fault, "sqlite_errorcode", 0) & 0xFF
        if code in (sqlite3.SQLITE_BUSY, sqlite3.SQLITE_FULL):
            return Unreachable(f"{self._place}: {fault}")
        if code in (sqlite3.SQLITE_CANTOPEN, sqlite3.SQLITE_NOTADB):
            return BloomishError(f"{self._place}: {fault}", cure="check the path")
        return self._rejection_error(fault)

    def _converter(self, kind: str) -> Callable[[Any], Any] | None:
        return json_value if kind in self.AS_TEXT else None

    def _insert(self, target: str, rows: Iterable[Sequence[Any]]) -> None:
        marks = ", ".join("?" * len(self._columns))
        self._database.executemany(f"INSERT INTO {target} VALUES ({marks})", rows)


class PostgresqlSink(_TableSink):
    """Writes to a table of PostgreSQL, with COPY."""

    TYPES = {
        "int": "bigint",
        "bool": "boolean",
        "float": "double precision",
        "str": "text",
        "Address": "text",
        "bytes": "bytea",
        "Decimal": "numeric",
        "date": "date",
        "datetime": "timestamptz",
        "timedelta": "interval",
        "UUID": "uuid",
        JSON: "json",
    }
    MARK = "%s"

    def __init__(self, place: str, table: str) -> None:
        super().__init__(place, table)
        try:
            import psycopg
        except ImportError:
            raise BloomishError(
                "a sink for PostgreSQL needs the package psycopg",
                cure="in the folder of bloomish, run `pip install '.[postgresql]'`",
            ) from None
        self._driver = psycopg

    def _connect(self) -> Any:
        database = self._driver.connect(self._place, autocommit=True)
        # A commit that the server has confirmed must not be lost: the nodes drop its results.
        database.execute(
            "SELECT set_config('synchronous_commit', 'local', false) "
            "WHERE current_setting('synchronous_commit') = 'off'"
        )
        return database

    def _begin(self) -> None:
        self._database.execute("BEGIN ISOLATION LEVEL READ COMMITTED")
        # Two sinks that begin together have no cursors yet, whose locks would make one wait.
        lock = "SELECT pg_advisory_xact_lock(hashtext('bloomish_cursors'), hashtext(%s))"
        self._database.execute(lock, [self._target])

    def _create_table(self, table: str, statement: str) -> None:
        """Create a table only if it is missing, so that a user without that right can write."""
        self._database.execute("SELECT pg_advisory_xact_lock(hashtext('bloomish_cursors'))")
        if self._version(table) is None:
            self._database.execute(statement)

    def _version(self, table: str) -> object:
        select = "SELECT oid, relfilenode FROM pg_class WHERE oid = to_regclass(%s)"
        return self._database.execute(select, [table]).fetchone()  # TRUNCATE changes the file

    def _count(self) -> int | None:
        database = self._database
        errors = self._driver.errors
        database.execute("SAVEPOINT counting")
        database.execute(f"SET LOCAL statement_timeout = '{COUNT_SECONDS}s'")
        try:
            rows = int(database.execute(f"SELECT count(*) FROM {self._name}").fetchone()[0])
        except (errors.InsufficientPrivilege, errors.QueryCanceled):
            rows = None
        database.execute("ROLLBACK TO SAVEPOINT counting")  # this also ends the time limit
        return rows

    def _translate_error(self, fault: Exception) -> Exception:
        text = " ".join(str(fault).split())
        if isinstance(fault, self._driver.OperationalError):
            return Unreachable(f"PostgreSQL: {text}")
        if isinstance(fault, self._driver.Error) and fault.sqlstate is None:
            return BloomishError(f"PostgreSQL: {text}", cure="check the URL and the table")
        return self._rejection_error(fault) if isinstance(fault, self._driver.Error) else fault

    def _converter(self, kind: str) -> Callable[[Any], Any] | None:
        return _without_nul if kind == "str" else None

    def _insert(self, target: str, rows: Iterable[Sequence[Any]]) -> None:
        with self._database.cursor().copy(f"COPY {target} FROM STDIN") as copy:
            for row in rows:
                copy.write_row(row)


def _without_nul(text: str) -> str:
    """Replace the one character that PostgreSQL cannot store.  It would stop the sink for good."""
    if "\0" in text:
        log.warning("a text has the character U+0000; PostgreSQL gets U+FFFD in its place")
        return text.replace("\0", "\ufffd")
    return text
