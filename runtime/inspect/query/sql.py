"""Answers a SQL SELECT with SQLite, in this process, over the rows that the statement needs.

The node applies the comparisons with constants in each WHERE.  Values that SQLite lacks are text,
and a collation gives them their order.  Decimals are the exception: see `decimals.py`.
"""

from __future__ import annotations

import json
import sqlite3
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from decimal import Decimal
from functools import lru_cache, partial
from itertools import islice
from typing import Any

import sqlglot
from sqlglot import exp
from sqlglot.errors import SqlglotError

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.ir.scalars import BY_NAME, TABLE, Scalar
from bloomish.lattices.values import Values
from bloomish.runtime.evaluate.evaluator import MIB, Row
from bloomish.runtime.evaluate.selection import Comparison, Selection
from bloomish.runtime.input.cells import typed_json
from bloomish.runtime.input.json_values import json_value, shape
from bloomish.runtime.inspect.query import decimals
from bloomish.runtime.inspect.query.exact import exact
from bloomish.runtime.inspect.query.views import (
    FEW,
    MIRRORED,
    comparison,
    too_big,
    too_long,
    within_limit,
)
from bloomish.runtime.store.tables import quoted

MOST_ROWS = 2_000_000
"""The most rows in an answer."""
_COMPARISONS: dict[type, str] = {
    exp.EQ: "==", exp.NEQ: "!=", exp.LT: "<", exp.LTE: "<=", exp.GT: ">", exp.GTE: ">=",
}  # fmt: skip
_DECLARED = {
    "int": "INTEGER", "float": "REAL", "str": "TEXT", "Address": "TEXT", "bytes": "BLOB", "Any": "",
    "bool": "bloomish_bool INTEGER",
    **{name: f"TEXT COLLATE {name}" for name in BY_NAME}, "Decimal": "BLOB",
}  # fmt: skip
_HELP = 'help: write the SQL of SQLite, with double quotes around names such as "order"'
_JSON = "bloomish_json TEXT"
_READING = (
    sqlite3.SQLITE_SELECT, sqlite3.SQLITE_READ, sqlite3.SQLITE_FUNCTION, sqlite3.SQLITE_RECURSIVE,
)  # fmt: skip


def _from_json(data: bytes) -> Any:
    try:
        return json.loads(data)
    except ValueError:  # UNION puts any value into such a column
        return data.decode(errors="replace")


sqlite3.register_converter("bloomish_json", _from_json)
sqlite3.register_converter(
    "bloomish_bool", lambda data: data == b"1" if data in (b"0", b"1") else _from_json(data)
)


class Select:
    """A statement.  `needed` are the rows that it reads, and `tables` their collections."""

    def __init__(self, text: str, collections: Mapping[str, ir.Collection], values: Values) -> None:
        self._text, self._values = text, values
        self._tree = _parsed(text)
        by_name = {name.lower(): one for name, one in collections.items()}
        own = {one.alias.lower() for one in self._tree.find_all(exp.CTE)}
        self.tables: dict[str, ir.Collection] = {}
        self.unknown: list[str] = []
        """Names of tables that are no collections."""
        found: dict[Selection, None] = {}
        for table in self._tree.find_all(exp.Table):
            if one := collections.get(table.name) or by_name.get(table.name.lower()):
                self.tables[one.name] = one
                found[self._selection(table, one)] = None
            elif table.name and table.name.lower() not in own:
                self.unknown.append(table.name)
        self.needed = [*found] if len(found) <= FEW**2 else [*map(Selection, self.tables)]

    def _selection(self, table: exp.Table, collection: ir.Collection) -> Selection:
        """Return the rows of a table that can matter where it stands."""
        select = table.parent.parent if isinstance(table.parent, (exp.From, exp.Join)) else None
        if not isinstance(select, exp.Select) or table.alias_column_names:
            return Selection(collection.name)
        joins, where = select.args.get("joins") or (), select.args.get("where")
        merged = any(one.args.get("using") or one.method for one in joins)
        names = {table.alias_or_name.lower(), *(() if merged else ("",))}
        found = [self._test(one, names, collection) for one in _conjuncts(where and where.this)]
        tests, limit = tuple(filter(None, found)), select.args.get("limit")
        clauses = {name for name, clause in select.args.items() if clause}
        is_plain = clauses <= {"expressions", "from_", "where", "limit"} and all(
            isinstance(one.unalias(), (exp.Column, exp.Star)) for one in select.expressions
        )
        if limit and is_plain and all(one and one.op != "!=" for one in found):
            if isinstance(count := limit.expression, exp.Literal) and count.name.isdecimal():
                return Selection(collection.name, tests, int(count.name))
        return Selection(collection.name, tests)

    def _test(self, test: exp.Expr, names: set[str], table: ir.Collection) -> Comparison | None:
        """Return the comparison of a table's column with a constant, if the test is one."""
        if (op := _COMPARISONS.get(type(test))) is None:
            return None
        left, right = test.this, test.expression
        if isinstance(right, exp.Column):
            left, right, op = right, left, MIRRORED[op]
        if not (isinstance(left, exp.Column) and left.table.lower() in names):
            return None
        if not (right.is_string or right.is_number or isinstance(right, exp.Boolean)):
            return None
        for place, column in enumerate(table.columns):
            kind = _plain(column.type)
            if column.name.lower() == left.name.lower() and kind not in ("Any", "bytes", ""):
                with suppress(ValueError):
                    value = right.to_py()
                    if isinstance(value, Decimal) and kind != "Decimal":
                        value = float(value)
                    if kind in BY_NAME and (right.is_string or kind == "Decimal"):
                        value = typed_json(str(value), column.type)
                    return comparison(place, column, op, value, self._values)
        return None

    def answer(
        self, rows: Sequence[Sequence[Row]], seconds: float, limit: int | None = None
    ) -> tuple[list[str], list[Sequence[Any]]]:
        """Return the names of the columns, and the first rows.  `rows` are those of `needed`."""
        types = {
            name: {column.name: _plain(column.type) for column in one.columns}
            for name, one in self.tables.items()
        }
        casts = any(cast.to.is_type("DECIMAL") for cast in self._tree.find_all(exp.Cast))
        if not (casts or any("Decimal" in columns.values() for columns in types.values())):
            return self._run(self._text, rows, seconds, limit)
        # The statement as it was written gives the names, and the errors in the user's words.
        names, _ = self._run(self._text, [()] * len(rows), seconds, 0)
        _, found = self._run(exact(self._tree, types), rows, seconds, limit)
        return names, [[*map(decimals.decoded, row)] for row in found]

    def _run(
        self, text: str, rows: Sequence[Sequence[Row]], seconds: float, limit: int | None
    ) -> tuple[list[str], list[Sequence[Any]]]:
        with closing(sqlite3.connect(":memory:", detect_types=sqlite3.PARSE_DECLTYPES)) as db:
            for scalar in TABLE:
                db.create_collation(scalar.name, partial(_collated, scalar))
            faults = decimals.define(db)
            end = float("inf")
            try:
                for name, table in self.tables.items():
                    parts = zip(self.needed, rows, strict=True)
                    _fill(db, table, [found for one, found in parts if one.collection == name])
                db.execute("SELECT 1 FROM json_each('[]'), json_tree('[]')")  # declares these
                end = time.monotonic() + seconds
                db.set_progress_handler(lambda: time.monotonic() > end, 10_000)
                db.setlimit(sqlite3.SQLITE_LIMIT_LENGTH, 64 * MIB)
                db.set_authorizer(self._permission)
                cursor = db.execute(text)
                names = [column[0] for column in cursor.description]
                found = within_limit(islice(islice(cursor, MOST_ROWS + 1), limit))
            except (sqlite3.Error, ValueError) as fault:
                if time.monotonic() > end:
                    raise too_long(seconds) from None
                tables = "".join(f"\n  it reads {_heading(one)}" for one in self.tables.values())
                why = faults[0] if faults else fault
                raise BloomishError(f"the query fails: {why}{tables}\n  {_HELP}") from None
        if len(found) > MOST_ROWS:
            raise too_big(f"{MOST_ROWS:,} rows")
        return names, found

    def _permission(self, action: int, table: str | None, column: str | None, *_: object) -> int:
        """Allow only reading.  Forbid `rowid`, which would count only the fetched rows."""
        one = self.tables.get(table or "")
        is_rowid = one and column == "ROWID" and all(own.name != column for own in one.columns)
        return sqlite3.SQLITE_OK if action in _READING and not is_rowid else sqlite3.SQLITE_DENY


def statements_in(text: str, kind: str = "query", help_: str = _HELP) -> list[exp.Expr]:
    """Return the statements of a text, or raise BloomishError."""
    try:
        return [tree for tree in sqlglot.parse(text, read="sqlite") if tree]
    except (SqlglotError, RecursionError) as fault:
        errors = getattr(fault, "errors", None)
        what = f"{errors[0]['description']}, at `{errors[0]['highlight']}`" if errors else fault
        raise BloomishError(f"the {kind} cannot be read: {what}\n  {help_}") from None


def _parsed(text: str) -> exp.Query:
    trees = statements_in(text)
    if len(trees) != 1 or not isinstance(trees[0], exp.Query):
        raise BloomishError("a query is one SELECT\n  help: `bloomish exec` changes rows")
    return trees[0]


def _conjuncts(test: exp.Expr | None) -> Iterator[exp.Expr]:
    match test:
        case exp.Paren():
            yield from _conjuncts(test.this)
        case exp.And():
            for part in test.flatten():
                yield from _conjuncts(part)
        case exp.Between():
            yield exp.GTE(this=test.this.copy(), expression=test.args["low"].copy())
            yield exp.LTE(this=test.this.copy(), expression=test.args["high"].copy())
        case exp.Expr():
            yield test


def _plain(type_: ir.Type) -> str:
    """Return the name of the type that SQL sees, or "" for a value that it sees as JSON."""
    kind, parts = shape(type_)
    if kind == "optional":
        return _plain(parts[0])
    name = "" if kind != "plain" else getattr(type_, "name", "")
    return "bool" if name == "Bool" else name if name in _DECLARED else ""


def _fill(db: sqlite3.Connection, table: ir.Collection, parts: Sequence[Sequence[Row]]) -> None:
    columns = [f"{quoted(c.name)} {_DECLARED.get(_plain(c.type), _JSON)}" for c in table.columns]
    db.execute(f"CREATE TABLE {quoted(table.name)} ({', '.join(columns)})")
    rows = parts[0]
    if len(parts) > 1:  # they may overlap; `repr` tells 1 from True
        rows = [*{repr(row): row for part in parts for row in part}.values()]
    forms = [_storing(column.type) for column in table.columns]
    cells = (
        map(form, one) if form else one
        for form, one in zip(forms, zip(*rows, strict=True), strict=False)
    )
    marks = ", ".join("?" * len(columns))
    db.executemany(f"INSERT INTO {quoted(table.name)} VALUES ({marks})", zip(*cells, strict=True))


def _storing(type_: ir.Type) -> Callable[[Any], Any] | None:
    """Return what turns a value into one of SQLite, if it is none yet."""
    kind = _plain(type_)
    if kind == "Decimal":
        return decimals.encoded
    if kind and kind != "Any" and kind not in BY_NAME:
        return None

    def stored(value: Any) -> Any:
        if value is None or (kind and isinstance(value, (int, float, str, bytes))):
            return value
        data = json_value(value, type_)
        return data if kind and isinstance(data, str) else json.dumps(data, ensure_ascii=False)

    return stored


def _collated(scalar: Scalar, left: str, right: str) -> int:
    one, other = _read(scalar.name, left), _read(scalar.name, right)
    if one is None or other is None:
        one, other = left, right
    return int(one > other) - int(one < other)


@lru_cache(1 << 16)
def _read(type_: str, text: str) -> Any:
    """Return the value of a text, or None.  A time without a zone is in UTC."""
    for attempt in (text, f"{text}Z", f"{text}T00:00Z"):
        with suppress(ValueError):
            return BY_NAME[type_].read(attempt)
    return None


def _heading(table: ir.Collection) -> str:
    return f"{table.name}({', '.join(column.name for column in table.columns)})"
