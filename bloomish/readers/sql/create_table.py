"""Translates CREATE TABLE into collections, and the way in which rows reach them.

Clients fill a table `orders` through the input `insert_orders`. A changing table also loses rows
through `delete_orders`. A const table holds the rows of its INSERT statements. A table without
PRIMARY KEY may hold equal rows, so each has a `rowid` from the client.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from bloomish import ir
from bloomish.ir.diagnostics import Diagnostic
from bloomish.readers.source_positions import sql_refusal as refusal
from bloomish.readers.sql.clause_effects import BlamedClause
from bloomish.readers.sql.query_model import QueryBranch, SqlRelation, SqlValue
from bloomish.readers.sql.rule_builder import ROWID, RuleBuilder
from bloomish.readers.sql.script_statements import SqlStatement
from bloomish.readers.sql.table_definitions import SqlColumn, TableDefinition, split_alter_table
from bloomish.readers.sql.token_tree import words_after

_TYPES: dict[str, ir.PlainName] = {
    "INT": "int", "BIGINT": "int", "SMALLINT": "int", "TINYINT": "int", "DOUBLE": "float",
    "TEXT": "str", "VARCHAR": "str", "BOOLEAN": "bool", "BLOB": "bytes", "VARBINARY": "bytes",
}  # fmt: skip


def declare_table(
    declared: TableDefinition, builder: RuleBuilder, changing: BlamedClause | None = None
) -> SqlRelation:
    """Declare the collections of a table, and return how to read it.

    `changing` says why the table also loses rows, if its declaration does not.
    """
    if declared.said == "changing":
        what = f"{declared.name} is declared `changing`, so it can lose rows"
        changing = BlamedClause("changing table", what, declared.span)
    exact = builder.exact
    key = declared.key
    columns = sorted(declared.columns, key=lambda column: exact and column.name not in key)
    values = [
        SqlValue(
            builder.fresh_variable(column.name),
            column_type(column, exact),
            exact and column.nullable,
        )
        for column in columns
    ]
    typed = [
        (column.name, value.column_type) for column, value in zip(columns, values, strict=True)
    ]
    typed += [(ROWID, "Any")] if exact and not key else []
    variables = (
        *(value.expr for value in values),
        *([builder.fresh_variable(ROWID)] if exact and not key else ()),
    )
    kind: ir.Kind = "const" if declared.said == "const" else "table"
    nullable = {
        column.name: ir.Plain(value.type)
        for column, value in zip(columns, values, strict=True)
        if value.null
    }
    name = builder.declare_collection(
        builder.name(declared.name), typed, kind, key if exact else (), nullable
    )
    atom = ir.Atom(name, variables)
    body: list[ir.Literal] = [atom]

    def fed(verb: str, target: str, op: ir.Operator) -> None:
        name = builder.name(f"{verb}_{declared.name}")
        feed = builder.declare_collection(
            name, typed, "input", key if exact and op == "<=" else (), nullable
        )
        builder.add_rule(target, variables, [ir.Atom(feed, variables)], op)

    if kind == "table":
        fed("insert", name, "<=")
    if changing is not None and exact:
        fed("delete", name, "<-")
    elif changing is not None:
        # For the analysis, the table is its inserted rows minus its deleted rows.
        gone = builder.declare_collection(builder.name(f"deleted_{declared.name}"), typed, "table")
        fed("delete", gone, "<=")
        builder.clauses[gone] = changing
        body.append(replace(atom, collection=gone, negated=True))
    names = [column.name for column in columns]
    keys = (
        declared_key.columns
        for declared_key in sorted(declared.keys, key=lambda declared_key: not declared_key.primary)
    )
    builder.keys[name] = [tuple(map(names.index, key_columns)) for key_columns in keys]
    by_name = dict(zip(names, values, strict=True))
    shown = tuple(column.name for column in declared.columns)
    ids = tuple(by_name[column_name].expr for column_name in key) or variables[-1:]
    return SqlRelation(
        shown,
        (QueryBranch(tuple(body), tuple(by_name[column_name] for column_name in shown), ids),),
    )


def unenforced_constraints(statements: Iterable[SqlStatement]) -> Iterator[Diagnostic]:
    """Yield an error for each kind of constraint that a statement declares, and no rule keeps."""
    for statement in statements:
        outer = statement.words
        if not (statement.table or split_alter_table(outer)) or statement.said == "ignore":
            continue
        words = [*outer, *(word for brackets in outer for word in brackets.inside)]
        for phrase in ("UNIQUE", "CHECK (", "REFERENCES"):
            starts = (words[place : place + 2] for place in range(len(words)))
            if any(words_after(start, phrase) is not None for start in starts):
                yield Diagnostic(
                    "unenforced-constraint",
                    statement.span,
                    f"a running table takes rows that break its {phrase.split()[0]} constraint",
                    "remove the constraint, or write a `Service`, whose invariants refuse such "
                    "rows: see docs/how-to/sql-recipes.md",
                )


def column_type(column: SqlColumn, exact: bool = True) -> ir.PlainName:
    """Return the type of a column. Types without an exact counterpart are rejected."""
    if not exact:
        return "Any"
    name = column.type.this.name if column.type is not None else "nothing"
    if column.computed is not None:
        what = f"{column.computed.sql()} cannot be translated into rules"
        raise refusal(column.span, what, "write the value in every INSERT")
    if name not in _TYPES:
        fix = "write DOUBLE, BIGINT or TEXT; `bloomish check` accepts all types"
        raise refusal(column.span, f"rules have no exact counterpart of the type {name}", fix)
    return _TYPES[name]
