"""Sinks for a table of SQLite or PostgreSQL.

The cursors are rows of the table `bloomish_cursors`.  Each transaction deletes them, checks that
they are the ones that this sink has written, and writes the new ones.  So of two sinks with the
same cursors, only one stores the next results.

One more row there has the *epoch*: how many sinks have begun to write to the table.  A sink that
finds a greater epoch than its own was replaced.

Each transaction also checks that the table of the results is still there.  Its rows are counted
only at a start, and after the table was replaced, because a count reads the whole table.

SQLite waits 30 seconds for a lock, and then retries.  The count of rows notices no changed row, and
no missing row that other rows make up for.  There is no count after a `--from`, nor with `upsert`.
"""

import json
import logging
import os
import socket
import sqlite3
import threading
from abc import abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from typing import Any

from bloomish import ir
from bloomish.ir.errors import BloomishError, pluralize
from bloomish.operating_system import use_full_syncs
from bloomish.runtime.input.json_values import json_shape, json_value
from bloomish.runtime.operate.pipes.driver_errors import (
    POSTGRESQL,
    SQLITE,
    Transient,
    lacks_unique_index,
    null_column,
    translate,
)
from bloomish.runtime.operate.pipes.file_sink import has_name
from bloomish.runtime.operate.pipes.postgresql_values import (
    COLUMN_TYPES,
    ColumnType,
    array_items,
    text_converter,
)
from bloomish.runtime.operate.pipes.source_sink_interface import (
    Cursor,
    Incomplete,
    Refused,
    Replaced,
    Results,
    Unreachable,
)
from bloomish.runtime.operate.pipes.upserts import Upsert, UpsertingSink

CURSORS = (
    "CREATE TABLE IF NOT EXISTS bloomish_cursors (target text, node text, identity text NOT NULL, "
    "number bigint NOT NULL, since text NOT NULL, PRIMARY KEY (target, node))"
)
JSON = "json"
"""Stands for each type that has no counterpart in SQL."""
COUNT_SECONDS = 10
"""For how long PostgreSQL may count the rows of a table."""
STATEMENT_SECONDS = 20
"""The timeout of a statement in PostgreSQL, unless the server has one for this user."""
TRANSACTION_SECONDS = 40
"""After this time, the sink gives up a transaction and its connection."""
CONNECTION_DEFAULTS = {
    ("connect_timeout", "PGCONNECT_TIMEOUT"): "10",
    ("target_session_attrs", "PGTARGETSESSIONATTRS"): "read-write",
    ("application_name", "PGAPPNAME"): "bloomish sink",
}
"""The settings that apply unless the URL or this environment variable has them."""
RESTART_FIX = "The nodes keep the results: start the sink again"
log = logging.getLogger("bloomish.sink")


def _quote_identifier(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def _column_list(columns: Iterable[ir.Column]) -> str:
    return ", ".join(_quote_identifier(column.name) for column in columns)


def _column_kind(type_: ir.Type) -> str:
    """Return the name of a plain type, whether or not it is optional, or else JSON."""
    form, parts = json_shape(type_)
    if form == "optional":
        return _column_kind(parts[0])
    return type_.name if form == "plain" and isinstance(type_, ir.Plain) else JSON


class _TableSink(UpsertingSink):
    """What both databases have in common.  A table is created before its first result."""

    TYPES: Mapping[str, str]
    """The SQL type for the name of each type of the language, and for JSON."""
    MARK: str
    """The placeholder for a parameter."""
    JSON_KEY: str
    """The SQL type for JSON in a key."""

    def __init__(self, place: str, table: str) -> None:
        self._place = place
        self._table = table
        self._database: Any = None
        self._epoch: int | None = None

    @abstractmethod
    def _connect(self) -> Any:
        """Return a connection that begins no transaction by itself."""

    @abstractmethod
    def _begin_transaction(self) -> None:
        """Begin a transaction."""

    @abstractmethod
    def _table_version(self, table: str) -> object:
        """Return a value that changes when a table is replaced; None if the table is missing."""

    @abstractmethod
    def _count_rows(self) -> int | None:
        """Return how many rows the table has, or None if that cannot be found out."""

    def _commit(self) -> None:
        self._database.execute("COMMIT")

    def _deadline(self) -> AbstractContextManager[object]:
        """Return a context that limits the time of a transaction."""
        return nullcontext()

    @abstractmethod
    def _translate_error(self, fault: Exception) -> Exception:
        """Return an error of the driver as `Unreachable` or as another `BloomishError`."""

    @abstractmethod
    def _value_converter(self, name: str, kind: str) -> Callable[[Any], Any] | None:
        """Return the function that prepares a column's plain values for the driver, if any."""

    def _json_converter(self, column: ir.Column) -> Callable[[Any], str | None]:
        """Return the function that prepares the values of a column that is not plain."""

        def as_json(value: Any) -> str | None:
            converted = json_value(value, column.type)
            return None if converted is None else json.dumps(converted)

        return as_json

    @abstractmethod
    def _insert_rows(self, target: str, rows: Iterable[Sequence[Any]]) -> None:
        """Add rows to `TABLE (COLUMNS)`."""

    @contextmanager
    def _transaction(self) -> Iterator[Any]:
        try:
            self._database = self._database or self._connect()
            with self._deadline():
                self._begin_transaction()
                yield self._database
                self._commit()
        except Exception as fault:
            self.close()  # this rolls the transaction back
            raise self._translate_error(fault) from None

    def open(self, output: str, columns: Sequence[ir.Column]) -> Sequence[Cursor]:
        self._columns = self.upsert.stored_columns if self.upsert else columns
        self._target = self._table or output
        self._name = ".".join(
            map(_quote_identifier, self._table.split(".") if self._table else [output])
        )
        definitions = [*map(self._column_definition, self._columns)]
        if self.upsert:
            definitions.append(f"PRIMARY KEY ({_column_list(self.upsert.key_columns)})")
        self._creation = f"CREATE TABLE IF NOT EXISTS {self._name} ({', '.join(definitions)})"
        with self._transaction() as database:
            self._create_table("bloomish_cursors", CURSORS)
            epoch = self._claim_epoch()
            select = "SELECT node, identity, number, since FROM bloomish_cursors WHERE target = "
            found = database.execute(select + self.MARK, [self._target]).fetchall()
            self._cursors = {Cursor(*row) for row in found}
            if not any(cursor.number for cursor in self._cursors):
                self._create_table(self._name, self._creation)
        self._epoch = epoch
        self._checked_version: object = None
        with self._transaction():  # a long count must not hold the lock for creating tables
            self._check_table()
        return sorted(self._cursors)

    def _column_definition(self, column: ir.Column) -> str:
        name = _quote_identifier(column.name)
        kind = _column_kind(column.type)
        kind = kind if kind in self.TYPES else JSON
        if self.upsert and column.key:
            return f"{name} {self.JSON_KEY if kind == JSON else self.TYPES[kind]} NOT NULL"
        return f"{name} {self.TYPES[kind]}"

    def _claim_epoch(self) -> int:
        """Store the epoch of this sink, and return it.  Raise Replaced if there is a newer one."""
        mark = self.MARK
        target = f"{self._target} (epoch)"
        delete = f"DELETE FROM bloomish_cursors WHERE target = {mark} RETURNING number"
        stored = sum(number for (number,) in self._database.execute(delete, [target]).fetchall())
        epoch = self._epoch or stored + 1
        if stored > epoch:
            raise Replaced(f"the table {self._target}")
        insert = f"INSERT INTO bloomish_cursors VALUES ({mark}, '', '', {mark}, '')"
        self._database.execute(insert, [target, epoch])
        return epoch

    def _check_table(self) -> None:
        """Raise Incomplete if the table is gone.  Warn if it has fewer rows than it has got."""
        version = self._table_version(self._name)
        stored = sum(cursor.number for cursor in self._cursors)
        if version is None:
            raise Incomplete(
                f"the table {self._target} is gone, but the sink has stored results in it",
                fix="restore the table. The nodes keep the results that follow. To go on "
                f"without the earlier ones, run: {self._creation}",
            )
        is_new = version != self._checked_version
        self._checked_version = version
        # After `--from`, the numbers also count the results that were skipped.
        # With `upsert`, many results share a row.
        if self.upsert or not (is_new and stored) or any(cursor.since for cursor in self._cursors):
            return
        if (rows := self._count_rows()) is None:
            log.warning(
                "NOTE: cannot count the rows of %s, so missing ones go unnoticed", self._target
            )
        elif rows < stored:
            log.warning(
                "warning: the table %s has %s, but the sink has stored %s in it\n"
                "  help: that is fine if you have deleted old results, or used `--dead-letter`. If "
                "the table was restored without `bloomish_cursors`, replay the stream to get the "
                "missing results",
                self._target,
                pluralize(rows, "row"),
                pluralize(stored, "result"),
            )

    def _create_table(self, table: str, statement: str) -> None:
        self._database.execute(statement)

    def write(self, results: Results, cursors: Sequence[Cursor]) -> None:
        mark = self.MARK
        with self._transaction() as database:
            self._claim_epoch()
            delete = f"DELETE FROM bloomish_cursors WHERE target = {mark} RETURNING "
            found = database.execute(delete + "node, identity, number, since", [self._target])
            if {*found.fetchall()} != self._cursors:
                raise Transient(f"the cursors of the table {self._target} have changed")
            self._check_table()
            insert = f"INSERT INTO bloomish_cursors VALUES ({', '.join([mark] * 5)})"
            database.cursor().executemany(insert, [(self._target, *cursor) for cursor in cursors])
            if self.upsert:
                self._replace_rows(self.upsert, results.rows)
            elif results.rows:
                target = f"{self._name} ({_column_list(self._columns)})"
                self._insert_rows(target, self._prepare_rows(results.rows, self._columns))
        self._cursors = {*cursors}

    def _replace_rows(self, upsert: Upsert, results: Sequence[tuple[Any, ...]]) -> None:
        """Store or delete the last result of each key.  Other columns of the table stay."""
        last = {upsert.key_of(result): upsert.stored_row(result) for result in results}
        key = [_quote_identifier(column.name) for column in upsert.key_columns]
        names = [_quote_identifier(column.name) for column in self._columns]
        if deleted := [values for values, row in last.items() if row is None]:
            tests = " AND ".join(f"{name} = \0" for name in key)
            self._execute_many(
                f"DELETE FROM {self._name} WHERE {tests}", deleted, upsert.key_columns
            )
        if rows := [row for row in last.values() if row is not None]:
            marks = ", ".join("\0" * len(names))
            changes = ", ".join(f"{name} = excluded.{name}" for name in names if name not in key)
            action = f"UPDATE SET {changes}" if changes else "NOTHING"
            self._execute_many(
                f"INSERT INTO {self._name} ({', '.join(names)}) VALUES ({marks}) "
                f"ON CONFLICT ({', '.join(key)}) DO {action}",
                rows,
                self._columns,
            )

    def _execute_many(
        self, statement: str, rows: Sequence[Sequence[Any]], columns: Sequence[ir.Column]
    ) -> None:
        """Run a statement for each row.  U+0000 marks its parameters, because no name has that."""
        if "%" in self.MARK:
            statement = statement.replace("%", "%%")
        prepared = self._prepare_rows(rows, columns)
        self._database.cursor().executemany(statement.replace("\0", self.MARK), prepared)

    def _prepare_rows(
        self, rows: Sequence[Sequence[Any]], declared: Sequence[ir.Column]
    ) -> Iterable[Sequence[Any]]:
        columns: list[Any] = [*zip(*rows, strict=True)]
        for place, column in enumerate(declared):
            kind = _column_kind(column.type)
            is_json = kind == JSON or kind not in self.TYPES
            convert = (
                self._json_converter(column)
                if is_json
                else self._value_converter(column.name, kind)
            )
            if convert:
                columns[place] = [
                    None if value is None else convert(value) for value in columns[place]
                ]
        return zip(*columns, strict=True)

    def close(self) -> None:
        if self._database is not None:
            self._database.close()
            self._database = None

    def _explain(self, driver: str, fault: Exception, where: str) -> BloomishError:
        """Return an error of the driver in its own words."""
        fix = f"check the destination, and that the table {self._target} takes the results"
        error = translate(driver, fault, where, fix)
        fix = error.fix
        required = null_column(driver, fault)
        written = {column.name.casefold() for column in self._columns}
        if required and required.casefold() not in written:  # no result could be stored
            fix = f"the sink does not write the column {required}: give it a default, or allow NULL"
        elif isinstance(error, Unreachable | Refused):
            return error
        elif self.upsert and lacks_unique_index(driver, fault):
            key = _column_list(self.upsert.key_columns)
            fix += f". That table needs a unique index on ({key})"
        return BloomishError(error.what, fix=f"{fix}. {RESTART_FIX}")


class SqliteSink(_TableSink):
    """Writes to a table in a file of SQLite.  Dates, times and Decimals are texts, as in JSON."""

    AS_TEXT = ("Decimal", "date", "datetime", "timedelta", "UUID")
    TYPES = {"int": "INTEGER", "bool": "INTEGER", "float": "REAL", "bytes": "BLOB"}
    TYPES |= dict.fromkeys(("str", "Address", JSON, *AS_TEXT), "TEXT")
    MARK = "?"
    JSON_KEY = "TEXT"

    def _connect(self) -> Any:
        database = sqlite3.connect(self._place, timeout=30, isolation_level=None)
        database.execute("PRAGMA synchronous = EXTRA")
        use_full_syncs(database)
        self._file = os.stat(self._place)
        return database

    def _begin_transaction(self) -> None:
        self._require_same_file()
        self._database.execute("BEGIN IMMEDIATE")

    def _commit(self) -> None:
        super()._commit()
        self._require_same_file()

    def _require_same_file(self) -> None:
        """Raise Unreachable if the open file has lost its name.  SQLite may not notice that."""
        if not has_name(self._file, self._place):
            raise Unreachable(f"{self._place} was moved, replaced or removed")

    def _table_version(self, table: str) -> object:
        try:
            self._database.execute(f"SELECT 1 FROM {table} LIMIT 0").fetchall()
        except sqlite3.OperationalError as fault:
            if str(fault).startswith("no such table"):
                return None
            raise
        return self._database.execute("PRAGMA schema_version").fetchone()

    def _count_rows(self) -> int | None:
        return int(self._database.execute(f"SELECT count(*) FROM {self._name}").fetchone()[0])

    def _translate_error(self, fault: Exception) -> Exception:
        is_of_driver = isinstance(fault, sqlite3.Error)
        return self._explain(SQLITE, fault, self._place) if is_of_driver else fault

    def _value_converter(self, name: str, kind: str) -> Callable[[Any], Any] | None:
        return json_value if kind in self.AS_TEXT else None

    def _insert_rows(self, target: str, rows: Iterable[Sequence[Any]]) -> None:
        marks = ", ".join("?" * len(self._columns))
        self._database.executemany(f"INSERT INTO {target} VALUES ({marks})", rows)


class PostgresqlSink(_TableSink):
    """Writes to a table of PostgreSQL, with COPY if the table allows that."""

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
    JSON_KEY = "jsonb"

    def __init__(self, place: str, table: str) -> None:
        super().__init__(place, table)
        try:
            import psycopg
        except ImportError:
            raise BloomishError(
                "a sink for PostgreSQL needs the package psycopg",
                fix="in the folder of bloomish, run `pip install '.[postgresql]'`",
            ) from None
        self._driver = psycopg
        self._check_url()
        logging.getLogger("psycopg").addFilter(_is_news)

    def _check_url(self) -> None:
        """Refuse a URL that the driver cannot read right.  Its own error may quote the password."""
        login = self._place.partition("://")[2].partition("?")[0].rpartition("@")[0]
        with suppress(self._driver.Error, UnicodeError):
            self._driver.conninfo.conninfo_to_dict(self._place)
            if "/" not in login and "@" not in login:
                return
        raise BloomishError(
            "this is no URL of a database",
            fix="write it like postgresql://USER:PASSWORD@HOST:PORT/DATABASE?sslmode=require. In a "
            "password, write `%`, `/` and `@` as %25, %2F and %40, or set PGPASSWORD instead",
        )

    def _connect(self) -> Any:
        given = self._driver.conninfo.conninfo_to_dict(self._place)
        defaults: dict[str, Any] = {
            name: value
            for (name, variable), value in CONNECTION_DEFAULTS.items()
            if name not in given and variable not in os.environ
        }
        # A pooler may give each transaction to another server process.  So the sink prepares no
        # statement, and changes no setting for longer than a transaction.
        return self._driver.connect(
            self._place, autocommit=True, prepare_threshold=None, client_encoding="UTF8", **defaults
        )

    @contextmanager
    def _deadline(self) -> Iterator[None]:
        """Cut the connection of a transaction that hangs.  libpq itself would wait for ever."""
        has_expired = threading.Event()

        def cut() -> None:
            has_expired.set()
            with suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

        with socket.socket(fileno=os.dup(self._database.fileno())) as connection:
            timer = threading.Timer(TRANSACTION_SECONDS, cut)
            timer.start()
            try:
                yield
            except self._driver.Error:
                if not has_expired.is_set():
                    raise
                raise Transient(
                    f"PostgreSQL has not answered for {TRANSACTION_SECONDS} s"
                ) from None
            finally:
                timer.cancel()

    def _begin_transaction(self) -> None:
        self._database.execute("BEGIN ISOLATION LEVEL READ COMMITTED")
        # A commit that the server has confirmed must not be lost: the nodes drop its results.  And
        # the lock of a sink that hangs must not keep its successor out.
        self._database.execute(
            "SELECT set_config(name, wanted, true) FROM (VALUES "
            "('synchronous_commit', 'off', 'on'), ('statement_timeout', '0', %s), "
            "('idle_in_transaction_session_timeout', '0', %s)) "
            "AS settings (name, unset, wanted) WHERE current_setting(name) = unset",
            [f"{STATEMENT_SECONDS}s", f"{TRANSACTION_SECONDS}s"],
        )
        # Two sinks that begin together have no cursors yet, whose locks would make one wait.
        lock = "SELECT pg_advisory_xact_lock(hashtext('bloomish_cursors'), hashtext(%s))"
        self._database.execute(lock, [self._target])

    def _create_table(self, table: str, statement: str) -> None:
        """Create a table only if it is missing, so that a user without that right can write."""
        self._database.execute("SELECT pg_advisory_xact_lock(hashtext('bloomish_cursors'))")
        if self._table_version(table) is None:
            self._database.execute(statement)

    def _table_version(self, table: str) -> object:
        select = "SELECT oid, relfilenode FROM pg_class WHERE oid = to_regclass(%s)"
        return self._database.execute(select, [table]).fetchone()  # TRUNCATE changes the file

    def _check_table(self) -> None:
        """Check the table, and look up the types of its columns, which may change at any time."""
        super()._check_table()
        found = self._database.execute(COLUMN_TYPES, [self._name])
        self._column_types = {name: ColumnType(*type_) for name, *type_ in found}

    def _has_row_security(self) -> bool:
        select = "SELECT row_security_active(to_regclass(%s))"
        return bool(self._database.execute(select, [self._name]).fetchone()[0])

    def _count_rows(self) -> int | None:
        if self._has_row_security():  # a policy may hide rows
            return None
        database = self._database
        errors = self._driver.errors
        database.execute("SAVEPOINT counting")
        database.execute(f"SET LOCAL statement_timeout = '{COUNT_SECONDS}s'")
        try:
            rows = int(database.execute(f"SELECT count(*) FROM {self._name}").fetchone()[0])
        except errors.InsufficientPrivilege, errors.QueryCanceled:
            rows = None
        database.execute("ROLLBACK TO SAVEPOINT counting")  # this also ends the time limit
        return rows

    def _translate_error(self, fault: Exception) -> Exception:
        is_of_driver = isinstance(fault, self._driver.Error)
        return self._explain(POSTGRESQL, fault, POSTGRESQL) if is_of_driver else fault

    def _value_converter(self, name: str, kind: str) -> Callable[[Any], Any] | None:
        if kind == "str":
            return _without_nul
        if name not in self._column_types:  # the statement fails, and names the column
            return None
        return text_converter(kind, self._column_types[name], self._text_dumper())

    def _json_converter(self, column: ir.Column) -> Callable[[Any], str | None]:
        stored = self._column_types.get(column.name)
        if stored is None or stored.category != "A":
            return super()._json_converter(column)
        text_of = self._text_dumper()
        return lambda value: text_of(array_items(value, column.type, stored, text_of))

    def _text_dumper(self) -> Callable[[Any], str]:
        """Return the function that gives the driver's text for a value."""
        adapt = self._driver.adapt
        transformer = adapt.Transformer(self._database)

        def driver_text(value: Any) -> str:
            if isinstance(value, str):
                return _without_nul(value)
            dumped = transformer.get_dumper(value, adapt.PyFormat.TEXT).dump(value)
            return bytes(dumped or b"").decode()

        return driver_text

    def _insert_rows(self, target: str, rows: Iterable[Sequence[Any]]) -> None:
        if self._has_row_security():  # PostgreSQL then refuses COPY
            marks = ", ".join([self.MARK] * len(self._columns))
            insert = f"INSERT INTO {target.replace('%', '%%')} VALUES ({marks})"
            self._database.cursor().executemany(insert, rows)
            return
        with self._database.cursor().copy(f"COPY {target} FROM STDIN") as copy:
            for row in rows:
                copy.write_row(row)


def _is_news(record: logging.LogRecord) -> bool:
    """Return False for the driver's note that an error has also aborted the later statements."""
    return not str(record.msg).startswith("error ignored terminating")


def _without_nul(text: str) -> str:
    """Replace the one character that PostgreSQL cannot store.  It would stop the sink for good."""
    if "\0" in text:
        log.warning("a text has the character U+0000; PostgreSQL gets U+FFFD in its place")
        return text.replace("\0", "\ufffd")
    return text
