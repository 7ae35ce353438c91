"""Reads a store of format 2, and returns its rows as format 3 has them.

Format 2 has the same SQL tables and digests, but no journals, and it does not hold its program.  So
the types of its columns come from the program that runs now; without one, they are guessed.  Its
logs have another layout:

- A ballot had no epoch.  All old ballots belong to the first epoch, whose replicas are the roster.
- A slot held commands instead of rounds.  Each command gets its own round, so its number stays.

Every replica converts votes and entries in the same way, so decided commands stay decided.

Nodes of format 2 cannot work together with later nodes.  A crash during the conversion leaves the
old file or the new one.  `bloomish data export` reads format 2 without changing the file, and takes
the types from the program of `--cluster FILE`.
"""

import json
import logging
import sqlite3
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from hashlib import blake2b
from itertools import chain, combinations, islice
from pathlib import Path
from typing import Any

from bloomish import ir
from bloomish.ir.value_order import order_key
from bloomish.lattices.values import Values
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.store.errors import StoreError, store_error
from bloomish.runtime.store.last_commit_file import (
    CHECKSUM_BYTES,
    CommitId,
    MarkerDamaged,
    read_marker,
)
from bloomish.runtime.store.sql_tables import DIGESTS, SqlRow, quote_identifier, stored_table
from bloomish.runtime.store.sqlite_database import META

log = logging.getLogger("bloomish.store")

ANY = ir.Plain("Any")
BOOL = ir.Plain("bool")
INT = ir.Plain("int")
STR = ir.Plain("str")
PLAIN = {"INTEGER": INT, "REAL": ir.Plain("float"), "TEXT": STR, "BLOB": ir.Plain("bytes")}
PAXOS = ("promised", "vote", "log", "applied", "current", "floor")
SEQUENCER = ("free", "seen", "lows", "unstored", "log", "applied")
"""The tables that identify a sequencer's log, as `PAXOS` identifies a Paxos log."""
OLD_BALLOT = ir.Lattice("Max", (ir.TupleOf((INT, ir.Plain("Address"))),))
MOST_GUESSES = 4096


@dataclass(frozen=True)
class Format2Store:
    """What a store of format 2 holds."""

    number: int
    """The number of its last commit."""
    program: ir.Program
    """Its tables, as a program without rules."""
    rows: Mapping[str, Sequence[Row]]


class _UncheckedValues(Values):
    """Leaves values as they are stored, because a log's values fit only after conversion."""

    def conform(self, type_: ir.Type) -> Callable[[Any], Any]:
        return lambda value: value


def read_format_2(path: Path, program: ir.Program | None) -> Format2Store:
    """Check and read a store, without changing it.  Raise StoreError if it is damaged or in use."""
    if program is None:
        log.warning(
            "%s has format 2, which does not say whether a column holds strings or other values\n"
            "  help: add `--cluster FILE`, so that this is not guessed",
            path,
        )
    try:
        uri = f"{path.absolute().as_uri()}?mode=ro"
        with closing(sqlite3.connect(uri, timeout=1.0, uri=True)) as db:
            number, stored = _read_tables(db, path)
        return _convert_tables(number, stored, program)
    except (sqlite3.Error, OSError, MarkerDamaged, KeyError, ValueError) as fault:
        raise store_error(path, fault) from fault


@dataclass(frozen=True)
class _Format2Table:
    name: str
    columns: Sequence[tuple[str, str]]
    """The name and the SQL type of each column."""
    rows: list[SqlRow]
    digest: int


def _read_tables(db: sqlite3.Connection, path: Path) -> tuple[int, list[_Format2Table]]:
    """Return the number of the last commit, and the tables.  Their digests are not checked yet."""
    meta = dict(db.execute(f"SELECT name, value FROM {quote_identifier(META)}"))
    if meta["node"] != path.stem:
        raise StoreError(f"{path}: its node is {meta['node']}", fix="give the file its old name")
    number, checksum, *texts = meta["state"].split(" ")
    digests = [int(text, 16) for text in texts]
    sealed = f"{meta['node']}\0{number}\0{sum(digests) % DIGESTS:x}".encode()
    last = CommitId(int(number), blake2b(sealed, digest_size=CHECKSUM_BYTES).digest())
    if last.checksum.hex() != checksum:
        raise ValueError("its state does not match its checksum")
    marked = read_marker(path.with_suffix(".mark"))
    if marked is not None and marked.number >= last.number and marked != last:
        raise ValueError(f"it lacks commit {marked.number:,}, which was acknowledged")
    names = {schema: name for name, schema in json.loads(meta["schema"]).items()}
    created = db.execute("SELECT name, sql FROM sqlite_master WHERE name != ?", (META,)).fetchall()
    tables = []
    for (table, schema), digest in zip(created, digests, strict=True):
        described = db.execute(f"PRAGMA table_info({quote_identifier(table)})")
        columns = [(name.strip("~"), sql_type) for _, name, sql_type, *_ in described]
        rows = db.execute(f"SELECT * FROM {quote_identifier(table)}").fetchall()
        tables.append(_Format2Table(names[schema], columns, rows, digest))
    return last.number, tables


def _convert_tables(
    number: int, stored: Sequence[_Format2Table], program: ir.Program | None
) -> Format2Store:
    declared = _declared_types(program)
    names = {table.name for table in stored}
    # A program file that `coordinate -o` printed in a release with format 2 contains its own copy
    # of the old log's rules.  So the rows of that log are not converted.
    paxos = _log_prefixes(names, PAXOS)
    paxos = [path for path in paxos if declared.get((f"{path}promised", "ballot")) != OLD_BALLOT]
    sequencers = [
        path
        for path in _log_prefixes(names, SEQUENCER)
        if (f"{path}log", "command") not in declared
    ]
    of_sequencers = [f"{path}{name}" for path in sequencers for name in ("log", "unstored")]
    declared |= {(name, "command"): ANY for name in of_sequencers}
    tables: dict[str, ir.Collection] = {}
    rows: dict[str, Sequence[Row]] = {}
    for table in stored:
        tables[table.name], rows[table.name] = _infer_column_types(table, declared)
    for name in of_sequencers:
        *others, command = tables[name].columns
        tables[name] = replace(tables[name], columns=(*others, replace(command, name="entries")))
        # Dummy values will do for the sender and the number.  Only the sequencer reads them, and
        # only when it makes an entry.
        rows[name] = [(*row[:-1], (("", 0, row[-1]),)) for row in rows[name]]
    for path in paxos:
        rows |= _convert_paxos_rows(path, rows)
        for name, *columns in ((f"{path}disk", "disk"), (f"{path}running", "one", "version")):
            typed = (ir.Column(column, declared.get((name, column), ANY)) for column in columns)
            tables[name] = ir.Collection(name, "table", tuple(typed), durable=True)
    return Format2Store(number, ir.Program("", tuple(tables.values()), ()), rows)


def _declared_types(program: ir.Program | None) -> dict[tuple[str, str], ir.Type]:
    """Return the type of each durable column, under its present and its former names."""
    if program is None:
        return {}
    found = {}
    for table in program.collections:
        path, dot, _ = table.name.rpartition(".")
        if table.durable:
            for column in table.columns:
                for name in {table.name, f"{path}{dot}{table.was}"}:
                    found[name, column.name] = found[name, column.was] = column.type
    return found


def _log_prefixes(names: set[str], tables: Sequence[str]) -> list[str]:
    """Return the module prefixes under which all of `tables` exist."""
    paths = {name[: name.rfind(".") + 1] for name in names}
    return sorted(path for path in paths if names.issuperset(path + table for table in tables))


def _convert_paxos_rows(path: str, rows: Mapping[str, Sequence[Any]]) -> dict[str, Sequence[Row]]:
    def ballot(old: tuple[int, str]) -> Row:
        return (0 if old == (0, "") else 1, *old)

    def batch(old: tuple[int, Row]) -> Row:
        commands = sorted(old[1], key=order_key)
        return (old[0], tuple((turn, (command,)) for turn, command in enumerate(commands)))

    return {
        f"{path}promised": [(ballot(old),) for (old,) in rows[f"{path}promised"]],
        f"{path}vote": [(slot, (ballot(a), batch(b))) for slot, (a, b) in rows[f"{path}vote"]],
        f"{path}log": [(slot, batch(old)) for slot, old in rows[f"{path}log"]],
        f"{path}disk": [("",)],
        f"{path}running": [(0, "")],
    }


def _infer_column_types(
    table: _Format2Table, declared: Mapping[tuple[str, str], ir.Type]
) -> tuple[ir.Collection, list[Row]]:
    """Return a table with the types under which its rows match their digest, and the rows."""
    types = []
    maybe_bools = []
    for place, (name, sql_type) in enumerate(table.columns):
        values = [row[place] for row in table.rows]
        type_ = declared.get((table.name, name))
        if type_ is None or _sql_type(type_) != sql_type:
            type_ = ANY if sql_type == "TEXT" and _holds_json(values) else PLAIN[sql_type]
        types.append(type_)
        if type_ == INT and {0, 1, None}.issuperset(values):
            maybe_bools.append(place)
    for bools in islice(_subsets(maybe_bools), MOST_GUESSES):
        columns = tuple(
            ir.Column(name, BOOL if place in bools else types[place])
            for place, (name, _) in enumerate(table.columns)
        )
        collection = ir.Collection(table.name, "table", columns, durable=True)
        sql = stored_table(collection, table.name, _UncheckedValues())
        if sql.digest_of_sql_rows(table.rows) % DIGESTS == table.digest:
            return collection, sql.from_sql(table.rows)
    raise ValueError(f"the rows of {table.name} do not match the digest that was committed")


def _subsets(items: Sequence[int]) -> Iterator[tuple[int, ...]]:
    return chain.from_iterable(combinations(items, size) for size in range(len(items) + 1))


def _sql_type(type_: ir.Type) -> str:
    table = ir.Collection("", "table", (ir.Column("", type_),))
    return stored_table(table, "", _UncheckedValues()).columns[0].sql_type


def _holds_json(texts: Sequence[Any]) -> bool:
    """Guess whether a column of SQL text holds JSON.  Numbers alone are more likely strings."""
    try:
        return not {type(json.loads(text)) for text in texts} <= {int, float}
    except ValueError, TypeError:
        return False
