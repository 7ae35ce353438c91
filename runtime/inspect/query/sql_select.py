"""Answers a SQL SELECT with SQLite, in this process, over the rows that the statement needs.

The node applies the comparisons with constants in each WHERE.  `type_rewriting.py` and
`decimal_rewriting.py` rewrite a statement where SQLite alone would get one of our types wrong.
"""

import sqlite3
import time
from collections.abc import Mapping, Sequence
from contextlib import closing, suppress
from decimal import Decimal
from itertools import islice
from typing import Any

from sqlglot import exp

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.ir.scalars import BY_NAME
from bloomish.lattices.values import Values
from bloomish.runtime.evaluate.evaluator import MIB, Row
from bloomish.runtime.evaluate.row_selection import AMONG, Comparison, Selection
from bloomish.runtime.input.cell_parsing import json_to_typed_value
from bloomish.runtime.inspect.query import sqlite_decimals
from bloomish.runtime.inspect.query.decimal_rewriting import rewrite_for_decimals
from bloomish.runtime.inspect.query.sql_scopes import ANY_COLUMNS, conjuncts, merges_columns
from bloomish.runtime.inspect.query.sqlite_dialect import (
    HELP,
    name_quoted_expressions,
    parse_statements,
    statement_text,
)
from bloomish.runtime.inspect.query.sqlite_types import (
    define_sqlite_functions,
    display_value,
    fill_table,
    sql_type,
)
from bloomish.runtime.inspect.query.type_rewriting import TypeRewriter
from bloomish.runtime.inspect.query.ungrouped_columns import ungrouped_column
from bloomish.runtime.inspect.query.view_evaluation import (
    MIRRORED,
    comparison_to_filter,
    require_within_limit,
    timeout_error,
    too_big_error,
)

MOST_ROWS = 2_000_000
"""The most rows in an answer."""
SELECTIONS = 250
"""If a statement needs more selections than this, its tables are read whole."""
_COMPARISONS: dict[type, str] = {
    exp.EQ: "==", exp.NEQ: "!=", exp.LT: "<", exp.LTE: "<=", exp.GT: ">", exp.GTE: ">=",
    exp.In: AMONG,
}  # fmt: skip
_READING = (
    sqlite3.SQLITE_SELECT, sqlite3.SQLITE_READ, sqlite3.SQLITE_FUNCTION, sqlite3.SQLITE_RECURSIVE,
)  # fmt: skip


class Select:
    """A parsed SELECT statement.

    `needed` has the selections of rows that it reads, and `tables` has their collections.
    """

    def __init__(self, text: str, collections: Mapping[str, ir.Collection], values: Values) -> None:
        self._text = text
        self._values = values
        self._tree = _parse_select(text)
        name_quoted_expressions(self._tree)
        by_name = {name.lower(): collection for name, collection in collections.items()}
        own = {cte.alias.lower() for cte in self._tree.find_all(exp.CTE)}
        self.tables: dict[str, ir.Collection] = {}
        self.unknown: list[str] = []
        """Names of tables that are no collections."""
        places: list[tuple[exp.Table, ir.Collection]] = []
        for table in self._tree.find_all(exp.Table):
            if collection := collections.get(table.name) or by_name.get(table.name.lower()):
                self.tables[collection.name] = collection
                places.append((table, collection))
            elif table.name and table.name.lower() not in own:
                self.unknown.append(table.name)
        try:
            self.ungrouped = ungrouped_column(self._tree, self.tables)
            """What is wrong, if the value of a column comes from an arbitrary row."""
            self._typing = TypeRewriter(self._tree, self.tables, values)
        except RecursionError:
            raise BloomishError(
                "the query is nested too deeply", fix="write `IN (...)` for a long list of `OR`"
            ) from None
        self.warnings = [*dict.fromkeys(self._typing.warnings)]
        found = dict.fromkeys(self._pushed_down_selection(*place) for place in places)
        self.needed = [*found] if len(found) <= SELECTIONS else [*map(Selection, self.tables)]

    @property
    def counted_collection(self) -> str | None:
        """The collection whose rows the statement counts, if it does nothing else."""
        tree = self._tree
        if {name for name, clause in tree.args.items() if clause} != {"expressions", "from_"}:
            return None
        match (
            [selected.unalias() for selected in tree.expressions],
            tree.args["from_"].this,
            [*self.tables],
        ):
            case [exp.Count(this=exp.Star() | exp.Literal())], exp.Table(), [name]:
                return name
        return None

    def _pushed_down_selection(self, table: exp.Table, collection: ir.Collection) -> Selection:
        """Return the rows to fetch for one use of a table, narrowed by its WHERE and LIMIT."""
        select = _enclosing_select(table)
        conditions, names = _where_conditions(table)
        if select is None:
            return Selection(collection.name)
        found = [self._as_comparison(expr, names, collection) for expr in conditions]
        tests = tuple(filter(None, found))
        limit = select.args.get("limit")
        clauses = {name for name, clause in select.args.items() if clause}
        is_plain = clauses <= {"expressions", "from_", "where", "limit"} and all(
            isinstance(selected.unalias(), (exp.Column, exp.Star))
            for selected in select.expressions
        )
        if limit and is_plain and all(test and test.op != "!=" for test in found):
            if isinstance(count := limit.expression, exp.Literal) and count.name.isdecimal():
                return Selection(collection.name, tests, int(count.name))
        return Selection(collection.name, tests)

    def _as_comparison(
        self, test: exp.Expr, names: set[str], table: ir.Collection
    ) -> Comparison | None:
        """Return the comparison of a table's column with constants, if the test is one."""
        if (op := _COMPARISONS.get(type(test))) is None:
            return None
        left = test.this
        constants = test.expressions if op == AMONG else [test.expression]
        if op != AMONG and isinstance(test.expression, exp.Column):
            constants = [left]
            left = test.expression
            op = MIRRORED[op]
        if not (isinstance(left, exp.Column) and left.table.lower() in names and constants):
            return None
        if not all(
            constant.is_string or constant.is_number or isinstance(constant, exp.Boolean)
            for constant in constants
        ):
            return None
        for place, column in enumerate(table.columns):
            kind = sql_type(column.type)
            if column.name.lower() == left.name.lower() and kind not in ("Any", "bytes", ""):
                with suppress(ValueError):
                    found = [_constant_column_value(constant, column) for constant in constants]
                    value = frozenset(found) if op == AMONG else found[0]
                    return comparison_to_filter(place, column, op, value, self._values)
        return None

    def columns_and_rows(
        self, rows: Sequence[Sequence[Row]], seconds: float, limit: int | None = None
    ) -> tuple[list[str], list[Sequence[Any]]]:
        """Return the names of the columns, and the first rows.

        `rows` has the result of each `needed` selection.
        """
        types = {
            name: {column.name: sql_type(column.type) for column in table.columns}
            for name, table in self.tables.items()
        }
        casts = any(cast.to.is_type("DECIMAL") for cast in self._tree.find_all(exp.Cast))
        is_exact = casts or any("Decimal" in columns.values() for columns in types.values())
        if is_exact or self._typing.has_changed:
            # Run the statement as it was written, to get the column names, and errors in the user's
            # own words.
            names, _ = self._run_in_sqlite(self._text, [()] * len(rows), seconds, 0)
            text = (
                rewrite_for_decimals(self._tree, types) if is_exact else statement_text(self._tree)
            )
            _, found = self._run_in_sqlite(text, rows, seconds, limit)
        else:
            names, found = self._run_in_sqlite(self._text, rows, seconds, limit)
        if is_exact:
            found = [[*map(sqlite_decimals.decode_decimal, row)] for row in found]
        return names, self._restore_types(found)

    def result_types(self, names: Sequence[str]) -> list[ir.Type | None]:
        """Return the type of each column of the answer, where it is known."""
        columns = self._typing.columns
        found = [typed for _, typed in columns]
        if len(columns) != len(names) or (ANY_COLUMNS, None) in columns:
            found = [dict(reversed(columns)).get(name.lower()) for name in names]
        return [
            typed_value.type if typed_value and not typed_value.mixed else None
            for typed_value in found
        ]

    def _restore_types(self, rows: list[Sequence[Any]]) -> list[Sequence[Any]]:
        """Return an answer whose computed bools and JSON look like those of a column."""
        columns = self._typing.columns
        forms = {
            at: typed.type
            for at, (_, typed) in enumerate(columns)
            if typed and not typed.mixed and typed.name in ("bool", "")
        }
        if not forms or (ANY_COLUMNS, None) in columns:
            return rows
        return [
            [display_value(forms[at], cell) if at in forms else cell for at, cell in enumerate(row)]
            for row in rows
        ]

    def _run_in_sqlite(
        self, text: str, rows: Sequence[Sequence[Row]], seconds: float, limit: int | None
    ) -> tuple[list[str], list[Sequence[Any]]]:
        with closing(sqlite3.connect(":memory:", detect_types=sqlite3.PARSE_DECLTYPES)) as db:
            faults = define_sqlite_functions(db)
            end = float("inf")
            try:
                for name, table in self.tables.items():
                    parts = zip(self.needed, rows, strict=True)
                    fill_table(
                        db,
                        table,
                        [found for selection, found in parts if selection.collection == name],
                    )
                # Makes SQLite declare these two tables.
                db.execute("SELECT 1 FROM json_each('[]'), json_tree('[]')")
                end = time.monotonic() + seconds
                db.set_progress_handler(lambda: time.monotonic() > end, 10_000)
                db.setlimit(sqlite3.SQLITE_LIMIT_LENGTH, 64 * MIB)
                db.set_authorizer(self._authorize_reads_only)
                cursor = db.execute(text)
                names = [column[0] for column in cursor.description]
                found = require_within_limit(islice(islice(cursor, MOST_ROWS + 1), limit))
            except (sqlite3.Error, ValueError) as fault:
                if time.monotonic() > end:
                    raise timeout_error(seconds) from None
                tables = "".join(
                    f"\n  it reads {_table_signature(table)}" for table in self.tables.values()
                )
                why = faults[0] if faults else fault
                raise BloomishError(f"the query fails: {why}{tables}\n  {HELP}") from None
        if len(found) > MOST_ROWS:
            raise too_big_error(f"{MOST_ROWS:,} rows")
        return names, found

    def _authorize_reads_only(
        self, action: int, table: str | None, column: str | None, *_: object
    ) -> int:
        """Allow only reading.  Forbid `rowid`, which would count only the fetched rows."""
        collection = self.tables.get(table or "")
        is_rowid = (
            collection
            and column == "ROWID"
            and all(own.name != column for own in collection.columns)
        )
        return sqlite3.SQLITE_OK if action in _READING and not is_rowid else sqlite3.SQLITE_DENY


def _constant_column_value(constant: exp.Expr, column: ir.Column) -> object:
    """Return a constant as a value of a column.  Raise ValueError."""
    kind = sql_type(column.type)
    value = constant.to_py()
    if kind in BY_NAME and (constant.is_string or kind == "Decimal"):
        return json_to_typed_value(str(value), column.type)
    return float(value) if isinstance(value, Decimal) else value


def _parse_select(text: str) -> exp.Query:
    trees = parse_statements(text)
    if len(trees) != 1 or not isinstance(trees[0], exp.Query):
        raise BloomishError("a query is one SELECT", fix="`bloomish exec` changes rows")
    return trees[0]


def _enclosing_select(table: exp.Table) -> exp.Select | None:
    """Return the SELECT whose FROM or JOIN has `table`; None if its columns are renamed there."""
    select = table.parent.parent if isinstance(table.parent, (exp.From, exp.Join)) else None
    return select if isinstance(select, exp.Select) and not table.alias_column_names else None


def _where_conditions(table: exp.Table) -> tuple[list[exp.Expr], set[str]]:
    """Return the WHERE conditions of a table's SELECT, and the qualifiers that name the table."""
    if (select := _enclosing_select(table)) is None:
        return [], set()
    joins = select.args.get("joins") or ()
    where = select.args.get("where")
    merged = any(map(merges_columns, joins))
    names = {table.alias_or_name.lower(), *(() if merged else ("",))}
    return [*conjuncts(where and where.this)], names


def _table_signature(table: ir.Collection) -> str:
    return f"{table.name}({', '.join(column.name for column in table.columns)})"
