"""Translates the expressions of a query.

Comparisons and arithmetic of values that cannot be NULL become operators of the rules, so that the
analysis sees how a result changes. All else calls `sql_value`, which computes as SQL does.
"""

import re
from collections.abc import Iterable
from dataclasses import replace
from functools import cache
from typing import Any

from sqlglot import Dialect, exp

from bloomish import ir
from bloomish.readers.sql.clause_effects import (
    PICKING,
    BlamedClause,
    expression_sql,
    truncated_sql,
    volatility_reason,
)
from bloomish.readers.sql.dialect_extensions import WINDOWS
from bloomish.readers.sql.query_model import (
    NULL,
    OTHERS,
    FromScope,
    SqlRelation,
    SqlValue,
    exceeds_size,
)
from bloomish.readers.sql.rule_builder import RuleBuilder
from bloomish.readers.sql.scalar_evaluation import Unsupported, compile_expression, literal_value
from bloomish.readers.sql.script_statements import OTHER_DIALECTS, normalized_identifier
from bloomish.readers.sql.size_limits import EXPRESSION

_OPERATORS: dict[type[exp.Expr], str] = {
    exp.Add: "+", exp.Sub: "-", exp.Mul: "*", exp.EQ: "==", exp.NEQ: "!=", exp.LT: "<",
    exp.LTE: "<=", exp.GT: ">", exp.GTE: ">=", exp.And: "and", exp.Or: "or",
}  # fmt: skip
_VARIABLE = re.compile(r"\$\{\w+\}|\{\{")
"""A literal with a variable, whose value is not known."""
PARAMETERS = (exp.Parameter, exp.Placeholder, exp.SessionParameter)
AGGREGATES = (exp.AggFunc, exp.Filter, exp.WithinGroup)
_AROUND = (exp.Filter, exp.WithinGroup, exp.IgnoreNulls, exp.RespectNulls)
_SIMPLE = (exp.Column, exp.Query, exp.Subquery, exp.Exists, exp.AggFunc, exp.Window, *PARAMETERS)


def translate_expression(node: exp.Expr, frame: FromScope, builder: RuleBuilder) -> SqlValue:
    """Return the value of an expression. The frame gets the literals that it needs."""
    known = frame.known.get(node)
    if known is not None:
        return known
    reason = volatility_reason(node, builder.places)
    if reason is not None:
        builder.reject_if_exact(node, "{}")
        return SqlValue(builder.volatile_expression(reason))
    match node:
        case exp.Paren() | exp.Alias():
            return translate_expression(node.this, frame, builder)
        case exp.Column() if not isinstance(node.this, exp.Star):
            if node.args.get("join_mark"):
                builder.record_unsupported_clause(
                    node, "an outer join with (+) is not supported; write LEFT JOIN"
                )
            return _require_column(node, frame, builder)
        case exp.Literal() if not builder.exact and _VARIABLE.search(node.name):
            return _opaque_value(node, [])
        # A surrogate key identifies its arguments, as a tuple of them does.
        case exp.Anonymous(name="dbt_surrogate_key") if not builder.exact:
            parts = (
                translate_expression(expression, frame, builder).expr
                for expression in node.expressions
            )
            return SqlValue(ir.TupleExpr(tuple(parts)))
        case exp.Null() | exp.Boolean() | exp.Literal() | exp.Neg(this=exp.Literal()):
            try:
                return _constant_value(literal_value(node))
            except ValueError:
                builder.record_unsupported_clause(node, f"{node.name} is not a number")
        case exp.Parameter() | exp.Placeholder() | exp.SessionParameter():
            builder.reject_if_exact(node, "a parameter")
            return _opaque_value(node, [])
        case exp.Subquery() | exp.Query():
            if reads_only_outer_row(node, builder):
                return _outer_row_subquery_value(node, frame, builder)
            return _scalar_subquery_value(node, frame, builder)
        case exp.Exists(this=query) | exp.In(args={"query": exp.Expr() as query}):
            if reads_only_outer_row(query, builder):
                tested = (
                    [translate_expression(node.this, frame, builder)]
                    if query is not node.this
                    else []
                )
                return _opaque_value(
                    node, [*tested, _outer_row_subquery_value(query, frame, builder)]
                )
            return _exists_or_in_value(node, query, frame, builder)
        case exp.Cast() | exp.Filter() if not builder.exact:
            return translate_expression(node.this, frame, builder)
        case exp.AggFunc() | exp.Window() if not isinstance(node, exp.Grouping):
            builder.record_unsupported_clause(node, f"{node.sql()} is not allowed here")
    return _translate_operator(node, frame, builder) or _translate_as_call(node, frame, builder)


def _opaque_value(node: exp.Expr, parts: Iterable[SqlValue]) -> SqlValue:
    """Return an unknown value, of which only the `parts` that it is computed from are known."""
    values = ir.TupleExpr(tuple(dict.fromkeys(part.expr for part in parts)))
    return SqlValue(ir.Call("sql_value", (ir.Const(expression_sql(node)), values)))


def _constant_value(found: Any) -> SqlValue:
    """Return a constant with the type that rules have for it."""
    types: dict[type, ir.PlainName] = {bool: "bool", int: "int", float: "float", str: "str"}
    return SqlValue(ir.Const(found), types.get(type(found), "Any"), found is None)


def _translate_operator(node: exp.Expr, frame: FromScope, builder: RuleBuilder) -> SqlValue | None:
    """Translate `node` into an operator of the rules; None if no operator behaves as SQL's."""
    if isinstance(node, exp.Is) and isinstance(node.expression, exp.Null):
        tested = translate_expression(node.this, frame, builder).expr
        known = ir.Const(tested == NULL) if isinstance(tested, ir.Const) else None
        return SqlValue(known or ir.Binary("==", tested, NULL), "bool")
    if isinstance(node, exp.Not):
        inner = translate_expression(node.this, frame, builder)
        if isinstance(inner.expr, ir.Const) and isinstance(inner.expr.value, bool):
            return SqlValue(ir.Const(not inner.expr.value), "bool")
        if inner.null or (builder.exact and inner.type != "bool"):
            return None
        return SqlValue(ir.Unary("not", inner.expr), "bool")
    operator = _OPERATORS.get(type(node))
    if operator is None:
        return None
    left, right = (
        translate_expression(node.this, frame, builder),
        translate_expression(node.expression, frame, builder),
    )
    types = {left.type, right.type}
    computes = operator in "+-*"
    if builder.exact and len(types - {"Any"}) > 1 and types - {"int", "float", "Any"}:
        raise builder.error_at_node(
            node, f"{node.sql()} combines {left.type} with {right.type}", "use CAST"
        )
    if left.null or right.null:
        return None
    if builder.exact and (len(types) > 1 or computes and types - {"int", "float"}):
        return None
    return SqlValue(ir.Binary(operator, left.expr, right.expr), left.type if computes else "bool")  # type: ignore[arg-type]


def _translate_as_call(node: exp.Expr, frame: FromScope, builder: RuleBuilder) -> SqlValue:
    """Return a call that computes an expression from its columns, subqueries and aggregates."""
    leaves: list[SqlValue] = []

    def leaf(part: exp.Expr) -> exp.Expr:
        if part is copy or not (
            isinstance(part, _SIMPLE)
            or part in frame.known
            or volatility_reason(part, builder.places)
        ):
            return part
        leaves.append(translate_expression(part, frame, builder))
        return exp.Parameter(this=exp.Literal.number(len(leaves)))

    if not builder.exact:
        for part in node.find_all(exp.Anonymous):
            known = part.name.lower().split("_")[0] in (*WINDOWS, "dbt")
            known = known or part.name.upper() in _known_function_names()
            if not known and not volatility_reason(part, builder.places):
                builder.functions.setdefault(part.name.lower())
    if any(between.args.get("symmetric") for between in node.find_all(exp.Between)):
        builder.reject_if_exact(node, "BETWEEN SYMMETRIC")
    copy = node.copy()
    text = expression_sql(copy.transform(leaf, copy=False), "duckdb" if builder.exact else "")
    values = tuple(leaf_value.expr for leaf_value in leaves)
    constants = [expr.value for expr in values if isinstance(expr, ir.Const)]
    if builder.exact or (len(constants) == len(values) and not _VARIABLE.search(text)):
        try:
            compute = compile_expression(text)
            if len(constants) == len(values):
                return _constant_value(compute(tuple(constants)))
        except Unsupported as what:
            builder.reject_if_exact(node, f"{{}}{what}")
        except AttributeError, TypeError, ValueError:  # such as LOWER(1)
            builder.reject_if_exact(node, "{}, which has no value,")
    nulls = any(leaf_value.null for leaf_value in leaves) or not isinstance(node, exp.Predicate)
    return SqlValue(
        ir.Call("sql_value", (ir.Const(text), ir.TupleExpr(values))), null=builder.exact and nulls
    )


# ------------------------------------------------------------------------- columns


def _require_column(node: exp.Column, frame: FromScope, builder: RuleBuilder) -> SqlValue:
    """Return the value of a column, or report that there is none."""
    if (found := _resolve_column(node, frame, builder)) is not None:
        return found
    if frame.grouped:
        builder.reject_if_exact(node, "{}, which is neither grouped nor aggregated,")
    builder.record_unsupported_clause(node, f"this query reads no table with a column {node.sql()}")
    return SqlValue(NULL, null=True)


def _resolve_column(node: exp.Column, frame: FromScope, builder: RuleBuilder) -> SqlValue | None:
    """Return the value of a column: of this query, or of the queries around it."""
    for find in (resolve_local_column, struct_field):
        for scope in frame.enclosing_scopes():
            found = find(node, scope, builder)
            if found is not None:
                return found
    name = normalized_identifier(node.this)
    table = normalized_identifier(node.args.get("table"))
    if not table and (meant := dict(frame.items).get(name)) is not None:
        others = [
            item for item in frame.items if item[0] != name
        ]  # an alias cannot refer to itself
        found = translate_expression(meant, replace(frame, items=others), builder)
        if exceeds_size(found.expr, EXPRESSION):
            what = f"{name} exceeds the limit of {EXPRESSION:,} parts of an expression"
            raise builder.error_at_node(node, what, "compute it in a query of WITH")
        return found
    return None


def resolve_local_column(
    node: exp.Column, frame: FromScope, builder: RuleBuilder
) -> SqlValue | None:
    """Return the value of a column that this query reads itself, or None."""
    name = normalized_identifier(node.this)
    table = normalized_identifier(node.args.get("table"))
    slots = [
        slot
        for slot in frame.columns
        if slot[1] == name
        and (slot not in frame.merged if not table else alias_matches(slot[0], table))
    ]
    if len(slots) > 1 and builder.exact:
        fix = f"write the table before it, as in t.{name}"
        raise builder.error_at_node(node, f"several tables have a column {node.sql()}", fix)
    if slots:
        return frame.columns[slots[0]]
    for (alias, column), others in frame.columns.items():
        if column == OTHERS and (not table or alias_matches(alias, table)):
            return _opaque_field(others, name, name, builder)
    return None


def struct_field(node: exp.Column, frame: FromScope, builder: RuleBuilder) -> SqlValue | None:
    """Return a field of a struct column, as in `item.id` or `t.item.id`, or None."""
    names = node.parts
    for size in range(1, 1 if builder.exact else min(len(names), 3)):
        table = names[0] if size == 2 else None
        base_column = resolve_local_column(
            exp.Column(this=names[size - 1], table=table), frame, builder
        )
        if base_column is not None:
            field = ".".join(expr.name.lower() for expr in names[size:])
            return _opaque_field(base_column, field, node.sql(), builder)
    return None


def _opaque_field(container: SqlValue, name: str, label: str, builder: RuleBuilder) -> SqlValue:
    """Return a column of an undeclared table, or a field of a column."""
    computed = ir.Call("sql_column", (ir.Const(name), container.expr))
    builder.labels.setdefault(computed, label)
    return SqlValue(computed)


def alias_matches(alias: str, table: str) -> bool:
    return table in (alias, alias.split(".")[-1])


# ---------------------------------------------------------------------- subqueries


def reads_only_outer_row(query: exp.Expr, builder: RuleBuilder) -> bool:
    """Return whether a subquery only reads arrays of the outer row, and picks none by chance."""
    lists = [*query.find_all(exp.Unnest)]
    if builder.exact or not lists or query.find(exp.Table, exp.Window, *PICKING):
        return False
    if any(
        unnest.find(exp.AggFunc) for unnest in lists
    ):  # the aggregate belongs to the outer query
        return False
    for cut in query.find_all(exp.Limit, exp.Fetch, exp.Offset):
        select = cut.parent
        order = select.args.get("order") if isinstance(select, exp.Select) else None
        if select is None or order is None:
            return False
        if {selected.unalias() for selected in select.expressions} - {
            sort_key.this for sort_key in order.expressions
        }:
            return False
    return True


def _outer_row_subquery_value(query: exp.Expr, frame: FromScope, builder: RuleBuilder) -> SqlValue:
    """Return the value of a subquery that reads only the outer row, as a function of that row."""
    parts: list[SqlValue | None] = []
    for node in query.walk():
        if volatility_reason(node, builder.places):
            parts.append(translate_expression(node, frame, builder))
        elif isinstance(node, exp.Column) and not isinstance(node.this, exp.Star):
            # `_resolve_column` gives None if the name is no column, but an item of an array.
            parts.append(_resolve_column(node, frame, builder))
    return _opaque_value(query, filter(None, parts))


def _scalar_subquery_value(node: exp.Expr, frame: FromScope, builder: RuleBuilder) -> SqlValue:
    """Return the value of a subquery, which aggregates its rows into one or has one row."""
    relation = builder.query(node, frame, builder)
    (row, *more) = relation.rows
    if not more and _has_one_row(node):
        frame.body += row.body
        frame.known[node] = row.values[0]
        return row.values[0]
    builder.reject_if_exact(node, "a subquery that is used as a value, and may have several rows,")
    return _correlated_aggregate(node, relation, "collect", frame, builder)


def _has_one_row(node: exp.Expr) -> bool:
    """Return whether a query aggregates all of its rows into one."""
    while isinstance(node, exp.Subquery | exp.Paren):
        node = node.this
    clauses = ("group", "having", "limit", "offset", "qualify")
    plain = isinstance(node, exp.Select) and not any(
        node.args.get(clause_name) for clause_name in clauses
    )
    return plain and all(map(find_aggregates, node.expressions))


def _exists_or_in_value(
    node: exp.Expr, query: exp.Expr, frame: FromScope, builder: RuleBuilder
) -> SqlValue:
    """Return EXISTS or IN as a value.

    The analysis treats it like a count of the subquery's rows.
    """
    builder.reject_if_exact(node, f"{node.key.upper()} as a value")
    relation = builder.query(query, frame, builder)
    counted = _correlated_aggregate(node, relation, "count", frame, builder)
    return SqlValue(ir.Binary(">=", counted.expr, ir.Const(1)), "bool")


def _correlated_aggregate(
    node: exp.Expr,
    relation: SqlRelation,
    how: ir.AggregateName,
    frame: FromScope,
    builder: RuleBuilder,
) -> SqlValue:
    """Return an aggregate over the rows of a subquery that belong to this row."""
    rows = [(row.body, [ir.Aggregate(how, row.values[0].expr)]) for row in relation.rows]
    wanted = builder.helper_name("value")
    name, compared = builder.add_helper_collection(wanted, rows, [("value", "Any")], frame)
    what = f"{truncated_sql(node)} changes when rows arrive"
    builder.clauses[name] = BlamedClause("subquery", what, builder.places.node_span(node, "("))
    builder.lookups.add(name)
    found = builder.fresh_variable("value")
    frame.body.append(ir.Atom(name, (*compared, found)))
    frame.known[node] = SqlValue(found)
    return SqlValue(found)


@cache
def _known_function_names() -> frozenset[str]:
    """Return the names of all functions that a common dialect has."""
    parsers = (Dialect.get_or_raise(dialect).parser_class for dialect in (None, *OTHER_DIALECTS))
    return frozenset(name for parser in parsers for name in parser.FUNCTIONS)


def find_aggregates(node: exp.Expr) -> list[exp.Expr]:
    """Return the aggregates in an expression of a SELECT list, skipping subqueries."""

    def stops(part: exp.Expr) -> bool:
        return isinstance(part, exp.Query | exp.Subquery) or _is_aggregate(part)

    return [expr for expr in node.dfs(prune=stops) if _is_aggregate(expr)]


def _is_aggregate(node: exp.Expr) -> bool:
    """Return whether a call aggregates a group. The function of a window does not."""
    if not isinstance(node, AGGREGATES) or isinstance(node, exp.Grouping):
        return False
    while isinstance(node.parent, _AROUND) and node.arg_key == "this":
        node = node.parent
    return not isinstance(node.parent, exp.Window) or node.arg_key != "this"
