"""Turns `INSERT`, `UPDATE` and `DELETE` into changed rows.

Each statement becomes a SELECT, which `runtime/inspect/query/sql_select.py` answers.  The SELECT
returns the number of each old row, and the new cells.  So a cell that a statement does not name
never passes through SQLite.
"""

from collections.abc import Sequence
from dataclasses import replace
from decimal import Decimal
from itertools import compress
from operator import not_
from typing import Any

from sqlglot import exp

from bloomish import ir
from bloomish.ir.errors import BloomishError, pluralize
from bloomish.ir.text import value_text
from bloomish.ir.value_order import to_plain_value
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.input.cell_parsing import (
    NumberParser,
    cell_parser,
    holds_json,
    json_to_typed_value,
)
from bloomish.runtime.inspect.query.postgresql_idioms import refuse_postgresql
from bloomish.runtime.inspect.query.sql_select import Select
from bloomish.runtime.inspect.query.sqlite_dialect import parse_statements, statement_text
from bloomish.runtime.inspect.query.sqlite_types import parse_value, sql_type
from bloomish.runtime.operate.edits.edit_draft import EditDraft

_NUMBER = ir.Column("bloomish_row", ir.Plain("int"))
_IN_SQL = (type(None), int, float, str, bytes)
_CLAUSES: dict[type, set[str]] = {
    exp.Insert: {"this", "expression", "with_"},
    exp.Update: {"this", "expressions", "from_", "where", "with_"},
    exp.Delete: {"this", "where", "with_"},
}
_HELP = (
    "help: write `INSERT INTO t (a, b) VALUES ...` or `... SELECT ...`, `UPDATE t SET a = ... "
    "WHERE ...`, or `DELETE FROM t WHERE ...`"
)
_INSTEAD_OF = {
    "conflict": "help: for an upsert, write a rule: `t(key, value) <+- ...`; or write an UPDATE, "
    "and then an `INSERT ... SELECT ... WHERE NOT EXISTS (...)`",
    "returning": "help: leave out RETURNING; this command prints the rows that it changes",
    "using": "help: write `DELETE FROM t WHERE EXISTS (SELECT 1 FROM other WHERE ...)`",
}


async def run_statements(draft: EditDraft, text: str) -> None:
    """Add the changes of some statements to a draft, one after the other."""
    statements: list[str] = []
    try:
        trees = parse_statements(text, "statement", _HELP)
        statements = [*map(statement_text, trees)]
        await _run_trees(draft, trees)
    except BloomishError:
        refuse_postgresql(text, statements, draft.editor.source.collections)
        raise


async def _run_trees(draft: EditDraft, trees: Sequence[exp.Expr]) -> None:
    for tree in trees:
        if type(tree) not in _CLAUSES:
            raise BloomishError(
                f"`{tree.sql('sqlite')[:60]}` is no INSERT, UPDATE or DELETE",
                fix="`bloomish query` reads rows, and a new version changes the tables",
            )
        if other := sorted({*filter(tree.args.get, tree.args)} - _CLAUSES[type(tree)]):
            raise BloomishError(
                f"this {tree.key.upper()} has a clause that is not supported: "
                f"{other[0].strip('_')}\n  {_INSTEAD_OF.get(other[0], _HELP)}"
            )
        await (_run_insert if isinstance(tree, exp.Insert) else _run_update_or_delete)(draft, tree)


def _target_table(draft: EditDraft, target: exp.Expr) -> str:
    if not isinstance(target, exp.Table) or target.db or target.args.get("joins"):
        raise BloomishError(f"`{target.sql('sqlite')}` is not the name of a table\n  {_HELP}")
    return draft.editor.resolve_table_name(target.name)


def _column_positions(draft: EditDraft, table: str, names: Sequence[exp.Expr]) -> list[int]:
    places = [draft.place(table, expr.name) for expr in names]
    if len(set(places)) < len(places):
        raise BloomishError(f"a column of {table} is named twice\n  {_HELP}")
    return places


async def _run_insert(draft: EditDraft, tree: exp.Expr) -> None:
    target = tree.this
    given = tree.expression
    names = target.expressions if isinstance(target, exp.Schema) else []
    table = _target_table(draft, target.this if isinstance(target, exp.Schema) else target)
    columns = draft.editor.service.collections[table].columns
    names = names or target.alias_column_names and target.args["alias"].columns
    places = _column_positions(draft, table, names) if names else [*range(len(columns))]
    queries: list[exp.Expr]
    if isinstance(given, exp.Values):
        queries = [exp.Select(expressions=row.expressions) for row in given.expressions]
    elif isinstance(given, exp.Query):
        queries = [given]
    else:
        raise BloomishError(f"this INSERT has no rows\n  {_HELP}")
    rows: list[Row] = []
    for query in queries:
        for cells in (await _run_select(draft, tree, query, [columns[at] for at in places]))[0]:
            if len(cells) != len(places):
                raise BloomishError(
                    f"{pluralize(len(cells), 'value')} for {pluralize(len(places), 'column')} of "
                    f"{table}\n  {_HELP}"
                )
            rows.append(draft.row_with_defaults(table, _convert_cells(draft, table, places, cells)))
    await draft.insert(table, rows)


async def _run_update_or_delete(draft: EditDraft, tree: exp.Expr) -> None:
    """Run an UPDATE or a DELETE."""
    table = _target_table(draft, tree.this)
    settings = tree.expressions
    if not all(
        isinstance(setting, exp.EQ) and isinstance(setting.this, exp.Column) for setting in settings
    ):
        raise BloomishError(f"SET takes one column at a time\n  {_HELP}")
    if isinstance(tree, exp.Update) and not settings:
        raise BloomishError(f"this UPDATE sets no column\n  {_HELP}")
    places = _column_positions(draft, table, [setting.this for setting in settings])
    number = exp.column(_NUMBER.name, exp.to_identifier(tree.this.alias_or_name, quoted=True))
    query = exp.Select(
        expressions=[*(setting.expression for setting in settings), number],
        from_=exp.From(this=tree.this),
        where=tree.args.get("where"),
    )
    if joined := tree.args.get("from_"):
        more = joined.this.args.pop("joins", None) or ()
        query.set("joins", [exp.Join(this=joined.this), *more])
    columns = draft.editor.service.collections[table].columns
    answer, read = await _run_select(draft, tree, query, [columns[at] for at in places], table)
    new = []
    if settings:
        for *cells, at in answer:
            changed = _convert_cells(draft, table, places, cells)
            new.append(tuple(changed.get(place, cell) for place, cell in enumerate(read[at])))
    draft.remove_rows(table, (read[at] for at in dict.fromkeys(row[-1] for row in answer)))
    # A row that keeps its key also keeps its hidden columns.
    stays = [
        draft.row_key(table, row) == draft.row_key(table, read[cells[-1]])
        for row, cells in zip(new, answer, strict=False)
    ]
    draft.add(table, compress(new, stays))
    await draft.insert(table, [*compress(new, map(not_, stays))])


async def _run_select(
    draft: EditDraft,
    tree: exp.Expr,
    query: exp.Expr,
    columns: Sequence[ir.Column],
    numbered: str = "",
) -> tuple[list[Sequence[Any]], list[Row]]:
    """Return the rows of `query`, and the rows that it has read from the table `numbered`.

    That table gets an extra column for the query: the index of the row in the second list.
    """
    for column, value in zip(columns, query.expressions, strict=False):
        if sql_type(column.type) == "Decimal" and value.is_number:  # SQLite would round it
            value.replace(exp.Literal.string(value.sql()))
    if common := tree.args.get("with_"):
        query.set("with_", common.copy())
    collections = dict(draft.editor.source.collections)
    if numbered:
        declared = collections[numbered]
        collections[numbered] = replace(declared, columns=(*declared.columns, _NUMBER))
    select = Select(
        statement_text(query.transform(_quote_with_backticks)), collections, draft.values
    )
    draft.warnings += select.warnings
    for name in select.unknown:
        draft.editor.source.find_collection(name)
    for name in select.tables:
        if collections[name].kind == "input":
            raise BloomishError(f"{name} is no table and no view\n  {_HELP}")
    if numbered and select.columns_and_rows([[] for _ in select.needed], draft.seconds)[1]:
        raise BloomishError("SET has an aggregate", fix="put it into a subquery: `(SELECT ...)`")
    if select.ungrouped:
        raise BloomishError(select.ungrouped)
    found = await draft.rows(select.needed) if select.needed else []
    if untyped := [at for at, column in enumerate(columns) if sql_type(column.type) == "Any"]:
        # In an UPDATE, only the SET clause decides the values.  In an INSERT, any part of the query
        # may decide them.
        parts = [query.expressions[at] for at in untyped] if numbered else [query]
        _check_copied_values_keep_type(
            [*parts, *filter(None, [common, *query.args.get("joins", ())])], select, found
        )
    numbers: dict[str, tuple[int, Row]] = {}
    for wanted, rows in zip(select.needed, found, strict=True):
        if wanted.collection == numbered:
            rows[:] = [
                (*row, numbers.setdefault(repr(row), (len(numbers), row))[0]) for row in rows
            ]
    return select.columns_and_rows(found, draft.seconds)[1], [row for _, row in numbers.values()]


def _check_copied_values_keep_type(
    parts: Sequence[exp.Expr], select: Select, found: Sequence[list[Row]]
) -> None:
    """Raise BloomishError if SQL would change the type of a value on its way to an `Any` column."""
    names = {
        column.name.lower() for part in parts for column in part.find_all(exp.Column, exp.Star)
    }
    for wanted, rows in zip(select.needed, found, strict=True):
        for at, column in enumerate(select.tables[wanted.collection].columns):
            if column is _NUMBER or names.isdisjoint((column.name.lower(), "*")):
                continue
            exact_types = (*_IN_SQL, Decimal) if sql_type(column.type) == "Decimal" else _IN_SQL
            for row in rows:
                if type(to_plain_value(row[at])) in exact_types:
                    continue
                value = row[at]
                raise BloomishError(
                    f"{wanted.collection}.{column.name} has {value_text(value)}, which SQL would "
                    "write into a column of type Any as a text or a number",
                    fix="use a rule, which keeps the types of values",
                )


def _quote_with_backticks(node: exp.Expr) -> exp.Expr:
    """Keep SQLite from taking a misspelt name in double quotes for a text."""
    if isinstance(node, exp.Identifier) and node.quoted:
        return exp.Var(this=f"`{node.name.replace('`', '``')}`")
    return node


def _convert_cells(
    draft: EditDraft, table: str, places: Sequence[int], values: Sequence[Any]
) -> dict[int, object]:
    """Convert SQL values to the types of their columns.  Return them by column position."""
    columns = draft.editor.service.collections[table].columns
    cells = {}
    for place, value in zip(places, values, strict=True):
        column = columns[place]
        name = sql_type(columns[place].type)
        try:
            if name == "Decimal" and isinstance(value, float):
                raise ValueError(
                    f"{value} is a float, which may be rounded; use CAST(... AS DECIMAL)"
                )
            if name == "bool" and type(value) is int and value in (0, 1):
                value = bool(value)
            elif isinstance(value, Decimal) and name in ("int", "float"):
                value = (
                    json_to_typed_value(float(value), column.type)
                    if name == "float"
                    else _int_if_integral(value)
                )
            elif name == "datetime" and isinstance(value, str) and parse_value(name, value):
                value = parse_value(
                    name, value
                )  # as in a comparison, a time without a zone is in UTC
            elif type(value) is str and holds_json(column) and name != "Any":
                value = cell_parser(column, NumberParser())(value)
            elif not isinstance(value, (bytes, Decimal)):
                value = json_to_typed_value(value, column.type)
        except ValueError as fault:
            raise BloomishError(f"{table}.{column.name}: {fault}") from None
        cells[place] = draft.convert_cell(table, place, value)
    return cells


def _int_if_integral(number: Decimal) -> object:
    return int(number) if number == number.to_integral_value() else number
