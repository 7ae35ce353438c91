"""Translates queries: WITH, SELECT, set operations, and ORDER BY ... LIMIT."""

from dataclasses import replace

from sqlglot import exp

from bloomish import ir
from bloomish.readers.generated_names import unique_name
from bloomish.readers.sql.clause_effects import BlamedClause
from bloomish.readers.sql.conditions import apply_filter
from bloomish.readers.sql.expressions import alias_matches, translate_expression
from bloomish.readers.sql.from_clause import report_unknown_clauses, translate_from
from bloomish.readers.sql.group_by import (
    resolve_select_reference,
    select_aggregates,
    translate_group_by,
)
from bloomish.readers.sql.query_model import (
    OTHERS,
    FromScope,
    Items,
    QueryBranch,
    SqlRelation,
    SqlValue,
)
from bloomish.readers.sql.rule_builder import Columns, RuleBuilder
from bloomish.readers.sql.script_statements import column_name, normalized_identifier
from bloomish.readers.sql.windows_and_limits import with_pick_condition, with_window_values


def translate_query(node: exp.Expr, outer: FromScope | None, builder: RuleBuilder) -> SqlRelation:
    """Return the rows of a query. A subquery may use the row of the query around it."""
    while isinstance(node, exp.Paren):
        node = node.this
    around = dict(builder.ctes)
    with_ = node.args.get("with_") or exp.With()
    for cte in with_.expressions:
        _define_cte(cte, bool(with_.args.get("recursive")), outer, builder)
    match node:
        case exp.SetOperation() | exp.Subquery() if _limit_or_offset(node) is not None:
            found = _translate_select(_wrap_with_limit(node, outer, builder), outer, builder)
        case exp.SetOperation():
            found = _translate_set_operation(node, outer, builder)
        case exp.Select():
            found = _translate_select(node, outer, builder)
        case exp.Subquery(this=exp.Table() | exp.Subquery() as source):
            found = _translate_select(_select_star_from(source), outer, builder)
        case exp.Subquery():
            found = translate_query(node.this, outer, builder)
        case exp.Table() | exp.Values():
            found = _translate_select(_select_star_from(node), outer, builder)
        case exp.Delete() | exp.Update() | exp.Insert():  # WITH moved AS (DELETE ... RETURNING *)
            verb = node.key.upper()
            what = f"{verb} only sees the rows that are there when it runs"
            reason = BlamedClause("moment", what, builder.places.node_span(node, verb))
            moment = ir.Condition(builder.volatile_expression(reason))
            found = _translate_select(_select_star_from(node.this), outer, builder)
            rows = tuple(replace(row, body=(*row.body, moment)) for row in found.rows)
            found = replace(found, rows=rows)
        case _:
            builder.record_unsupported_clause(
                node, f"{node.key.upper()} is not supported as a query"
            )
            found = SqlRelation((OTHERS,), (QueryBranch((), (SqlValue(ir.Const(0)),)),))
    builder.ctes = around
    return found


def _limit_or_offset(node: exp.Expr) -> exp.Expr | None:
    return node.args.get("limit") or node.args.get("offset")


def _select_star_from(source: exp.Expr) -> exp.Select:
    """Return `SELECT * FROM source`."""
    return exp.Select(expressions=[exp.Star()], from_=exp.From(this=source))


def _wrap_with_limit(node: exp.Expr, outer: FromScope | None, builder: RuleBuilder) -> exp.Select:
    """Return `SELECT * FROM (...) LIMIT n` for a set operation or subquery that has a limit."""
    inner = node.copy()
    clauses = {
        clause_name: inner.args.pop(clause_name, None)
        for clause_name in ("order", "limit", "offset")
    }
    builder.ctes["#"] = translate_query(inner, outer, builder)
    select_all = _select_star_from(exp.Table(this=exp.to_identifier("#", quoted=True)))
    for name, clause in clauses.items():
        select_all.set(name, clause)
    return select_all


def translate_definition(tree: exp.Create, builder: RuleBuilder) -> SqlRelation:
    """Return the rows of a view or table that a query defines."""
    columns = tree.this.expressions if isinstance(tree.this, exp.Schema) else ()
    return translate_query(tree.expression, None, builder).with_column_names(
        map(column_name, columns)
    )


# -------------------------------------------------------------------------- WITH


def _define_cte(
    cte: exp.CTE, recursive: bool, outer: FromScope | None, builder: RuleBuilder
) -> None:
    name = normalized_identifier(cte.args["alias"].this)
    names = [
        normalized_identifier(column) for column in cte.args["alias"].args.get("columns") or ()
    ]
    reads_itself = any(table.name.lower() == name for table in cte.this.find_all(exp.Table))
    if recursive and reads_itself and isinstance(cte.this, exp.Union):
        builder.ctes[name] = _translate_recursive_cte(name, names, cte.this, outer, builder)
    else:
        builder.ctes[name] = translate_query(cte.this, outer, builder).with_column_names(names)


def _translate_recursive_cte(
    name: str, names: list[str], union: exp.Union, outer: FromScope | None, builder: RuleBuilder
) -> SqlRelation:
    """Return the rows of a recursive query: a collection that its own rule reads."""
    start = translate_query(union.left, outer, builder)
    names = [*names, *start.names[len(names) :]]
    distinct = union.args.get("distinct") is not False
    every = builder.exact and not distinct
    wanted = builder.helper_name(f"{name}")
    columns: Columns = [(output_name, "Any") for output_name in names]
    variables = [builder.fresh_variable(output_name) for output_name, _ in columns]
    rowid = [builder.fresh_variable("rowid")] if every else []
    atom = ir.Atom(wanted, (*variables, *rowid))
    values = tuple(SqlValue(variable, "Any", builder.exact) for variable in variables)
    builder.ctes[name] = SqlRelation(
        tuple(names), (QueryBranch((atom,), values, (*(rowid or variables),)),)
    )
    step = translate_query(union.right, outer, builder)
    rows = []
    for number, part in enumerate((start, step)):
        for row in part.rows:
            ids = [ir.TupleExpr((ir.Const(number), *row.ids))] if every else []
            rows.append((row.body, [*(cell.expr for cell in row.values), *ids]))
    builder.add_helper_collection(
        wanted, rows, [*columns, *((("rowid", "Any"),) if every else ())], outer
    )
    return builder.ctes[name]


# ------------------------------------------------------------------------ SELECT


def _translate_select(
    node: exp.Select, outer: FromScope | None, builder: RuleBuilder
) -> SqlRelation:
    report_unknown_clauses(node, builder)
    frames = translate_from(node, outer, builder)
    items = _select_items(node, frames[0], builder)
    frames = [replace(frame, items=items) for frame in frames]
    frames = apply_filter(frames, node.args.get("where"), builder)
    if select_aggregates(node):
        frames = apply_filter(
            translate_group_by(node, frames, builder), node.args.get("having"), builder
        )
    frames = apply_filter(
        with_window_values(node, frames, builder), node.args.get("qualify"), builder
    )
    distinct = node.args.get("distinct")
    if distinct is not None and (on := distinct.args.get("on")) is not None:
        frames = _apply_limit(node, on, on.expressions, frames, builder)
        distinct = None
    if (limit := _limit_or_offset(node)) is not None:
        frames = _apply_limit(node, limit, [], frames, builder)
    rows = []
    for frame in frames:
        values = tuple(translate_expression(expr, frame, builder) for _, expr in items)
        shown = {cell.expr for cell in values}
        rows.append(
            QueryBranch(
                (*frame.body,), values, tuple(expr for expr in frame.ids if expr not in shown)
            )
        )
    taken: set[str] = set()
    names = tuple(name if name == OTHERS else unique_name(name, taken) for name, _ in items)
    return SqlRelation(names, tuple(rows), builder.exact and distinct is not None)


def _select_items(select: exp.Select, frame: FromScope, builder: RuleBuilder) -> Items:
    """Return the columns of a SELECT list with their names."""
    items: Items = []
    for number, item in enumerate(select.expressions, 1):
        star = item.this if isinstance(item, exp.Column) else item
        if isinstance(star, exp.Star):
            items += _expand_star(
                star, normalized_identifier(item.args.get("table")), frame, builder
            )
        else:
            called = item.sql_name() if isinstance(item, exp.Func) else f"col{number}"
            name = item.alias_or_name if isinstance(item, exp.Alias | exp.Column) else called
            items.append((name.lower(), item.unalias()))
    return items


def _expand_star(star: exp.Star, table: str, frame: FromScope, builder: RuleBuilder) -> Items:
    """Return the columns of `*` or `t.*`, after applying EXCEPT, REPLACE and RENAME."""
    clauses = {name: star.args.get(name) or () for name in ("except_", "replace", "rename")}
    left_out = {excluded.name.lower() for excluded in clauses["except_"]}
    replaced = {replacement.alias.lower(): replacement.this for replacement in clauses["replace"]}
    renamed = {renaming.name.lower(): renaming.alias.lower() for renaming in clauses["rename"]}
    found: Items = []
    for alias, name in frame.columns:
        shown = alias_matches(alias, table) if table else (alias, name) not in frame.merged
        if shown and name not in left_out:
            column = replaced.get(name) or exp.column(name, alias, quoted=True)
            column.parent = column.parent or star  # so that it has a place in the text
            found.append((renamed.get(name, name), column))
    if not found:
        builder.record_unsupported_clause(star, f"{star.sql()} has no columns here")
    return found


def _apply_limit(
    select: exp.Select,
    clause: exp.Expr,
    by: list[exp.Expr],
    frames: list[FromScope],
    builder: RuleBuilder,
) -> list[FromScope]:
    """Return the frames that LIMIT or DISTINCT ON keeps: the first rows of an order."""
    words = "DISTINCT ON" if by else clause.key.upper()
    builder.reject_if_exact(clause, words, words.split()[0], "TOP")
    count = clause.args.get("expression") or clause.args.get("count")
    if isinstance(clause, exp.Limit) and isinstance(count, exp.Literal) and count.name == "0":
        return [frames[0].with_literals(ir.Condition(ir.Const(False)))]
    options = clause.args.get("limit_options")
    if (
        options is not None
        and options.args.get("percent")
        and count
        and count.unnest().name == "100"
    ):
        return frames  # SQL Server writes this before an ORDER BY in a view
    if not by and select_aggregates(select) and not select.args.get("group"):
        return frames  # there is one row
    ordered = select.args.get("order") or exp.Order(expressions=[])
    order = {
        sort_key.this.sql(): resolve_select_reference(sort_key.this, frames[0].items)
        for sort_key in ordered.expressions
    }
    ties = options is None or not options.args.get("with_ties")
    what = "replaces the row of a key" if by else "drops a row"
    span = builder.places.node_span(clause, words.split()[0], "TOP")
    reason = BlamedClause("top-n", f"{words} {what} when a better one arrives", span)
    return with_pick_condition(
        frames,
        order,
        reason,
        builder,
        ties,
        [resolve_select_reference(expr, frames[0].items) for expr in by],
    )


# ---------------------------------------------------------------- set operations


def _translate_set_operation(
    node: exp.SetOperation, outer: FromScope | None, builder: RuleBuilder
) -> SqlRelation:
    left, right = (
        translate_query(node.left, outer, builder),
        translate_query(node.right, outer, builder),
    )
    every = node.args.get("distinct") is False
    if node.args.get("by_name"):
        builder.reject_if_exact(node, "UNION BY NAME")
        places = {name: number for number, name in enumerate(right.names)}
        order = [places.get(name, 0) for name in left.names]
        rows = [
            replace(row, values=tuple(row.values[position] for position in order))
            for row in right.rows
        ]
        right = SqlRelation(left.names, tuple(rows))
    if len(left.names) != len(right.names) and OTHERS not in (*left.names, *right.names):
        what = f"{len(left.names)} columns cannot be combined with {len(right.names)}"
        builder.record_unsupported_clause(node.right, what)
    if isinstance(node, exp.Union):
        if builder.exact and every:  # Each side must first remove its own duplicates.
            left, right = (
                builder.materialize(side, builder.helper_name("distinct"), outer)
                if side.distinct
                else side
                for side in (left, right)
            )
        sides = ((number, row) for number, side in enumerate((left, right)) for row in side.rows)
        size = min(len(left.names), len(right.names))
        rows = [
            replace(row, values=row.values[:size], ids=(ir.Const(side_number), *row.ids))
            for side_number, row in sides
        ]
        apart = not builder.exact  # rows of different parts have no common key
        return SqlRelation(left.names[:size], tuple(rows), distinct=apart or not every)
    if every:
        builder.reject_if_exact(node.right, f"{node.key.upper()} ALL", node.key.upper())
    removes = isinstance(node, exp.Except)
    wanted = builder.helper_name(f"{'excluded' if removes else 'also'}")
    (all_rows,) = builder.materialize(replace(right, distinct=True), wanted, outer).rows
    if removes:
        span = builder.places.node_span(node.right, "EXCEPT", "MINUS")
        what = "EXCEPT removes a row when the same row arrives on its right side"
        builder.clauses[wanted] = BlamedClause("negation", what, span)
    assert isinstance(all_rows.body[0], ir.Atom)
    compared = all_rows.body[0].args[: -len(all_rows.values)]
    rows = []
    for row in left.rows:
        asked = ir.Atom(wanted, (*compared, *(cell.expr for cell in row.values)), negated=removes)
        rows.append(replace(row, body=(*row.body, asked)))
    return SqlRelation(left.names, tuple(rows), distinct=builder.exact)
