"""Translates queries: WITH, SELECT, set operations, and ORDER BY ... LIMIT."""

from __future__ import annotations

from dataclasses import replace

from sqlglot import exp

from bloomish import ir
from bloomish.readers.names import unique
from bloomish.readers.sql.builder import Builder, Columns
from bloomish.readers.sql.clauses import Clause
from bloomish.readers.sql.conditions import filtered
from bloomish.readers.sql.groups import grouped, is_grouped, meant
from bloomish.readers.sql.model import OTHERS, Frame, Items, Row, SqlRelation, Value
from bloomish.readers.sql.opaque import picked, windowed
from bloomish.readers.sql.script import column_name, identifier
from bloomish.readers.sql.sources import from_clause, known_clauses
from bloomish.readers.sql.values import is_called, value


def query(node: exp.Expr, outer: Frame | None, builder: Builder) -> SqlRelation:
    """Return the rows of a query. A subquery may use the row of the query around it."""
    while isinstance(node, exp.Paren):
        node = node.this
    around = dict(builder.ctes)
    with_ = node.args.get("with_") or exp.With()
    for cte in with_.expressions:
        _define(cte, bool(with_.args.get("recursive")), outer, builder)
    match node:
        case exp.SetOperation() | exp.Subquery() if _limit(node) is not None:
            found = _select(_cut_outside(node, outer, builder), outer, builder)
        case exp.SetOperation():
            found = _set_operation(node, outer, builder)
        case exp.Select():
            found = _select(node, outer, builder)
        case exp.Subquery(this=exp.Table() | exp.Subquery() as source):
            found = _select(_every(source), outer, builder)
        case exp.Subquery():
            found = query(node.this, outer, builder)
        case exp.Table() | exp.Values():
            found = _select(_every(node), outer, builder)
        case exp.Delete() | exp.Update() | exp.Insert():  # WITH moved AS (DELETE ... RETURNING *)
            verb = node.key.upper()
            what = f"{verb} only sees the rows that are there when it runs"
            reason = Clause("moment", what, builder.places.of(node, verb))
            moment = ir.Condition(builder.volatile(reason))
            found = _select(_every(node.this), outer, builder)
            rows = tuple(replace(row, body=(*row.body, moment)) for row in found.rows)
            found = replace(found, rows=rows)
        case _:
            builder.gap(node, f"{node.key.upper()} is not supported as a query")
            found = SqlRelation((OTHERS,), (Row((), (Value(ir.Const(0)),)),))
    builder.ctes = around
    return found


def _limit(node: exp.Expr) -> exp.Expr | None:
    return node.args.get("limit") or node.args.get("offset")


def _every(source: exp.Expr) -> exp.Select:
    """Return `SELECT * FROM source`."""
    return exp.Select(expressions=[exp.Star()], from_=exp.From(this=source))


def _cut_outside(node: exp.Expr, outer: Frame | None, builder: Builder) -> exp.Select:
    """Return `SELECT * FROM (...) LIMIT n` for a set operation or subquery that has a limit."""
    inner = node.copy()
    clauses = {
        clause_name: inner.args.pop(clause_name, None)
        for clause_name in ("order", "limit", "offset")
    }
    builder.ctes["#"] = query(inner, outer, builder)
    whole = _every(exp.Table(this=exp.to_identifier("#", quoted=True)))
    for name, clause in clauses.items():
        whole.set(name, clause)
    return whole


def defined(tree: exp.Create, builder: Builder) -> SqlRelation:
    """Return the rows of a view or table that a query defines."""
    columns = tree.this.expressions if isinstance(tree.this, exp.Schema) else ()
    return query(tree.expression, None, builder).named(map(column_name, columns))


# -------------------------------------------------------------------------- WITH


def _define(cte: exp.CTE, recursive: bool, outer: Frame | None, builder: Builder) -> None:
    name = identifier(cte.args["alias"].this)
    names = [identifier(column) for column in cte.args["alias"].args.get("columns") or ()]
    reads_itself = any(table.name.lower() == name for table in cte.this.find_all(exp.Table))
    if recursive and reads_itself and isinstance(cte.this, exp.Union):
        builder.ctes[name] = _recursive(name, names, cte.this, outer, builder)
    else:
        builder.ctes[name] = query(cte.this, outer, builder).named(names)


def _recursive(
    name: str, names: list[str], union: exp.Union, outer: Frame | None, builder: Builder
) -> SqlRelation:
    """Return the rows of a recursive query: a collection that its own rule reads."""
    start = query(union.left, outer, builder)
    names = [*names, *start.names[len(names) :]]
    distinct = union.args.get("distinct") is not False
    every = builder.exact and not distinct
    wanted = builder.part(f"{name}")
    columns: Columns = [(output_name, "Any") for output_name in names]
    variables = [builder.var(output_name) for output_name, _ in columns]
    rowid = [builder.var("rowid")] if every else []
    atom = ir.Atom(wanted, (*variables, *rowid))
    values = tuple(Value(variable, "Any", builder.exact) for variable in variables)
    builder.ctes[name] = SqlRelation(
        tuple(names), (Row((atom,), values, (*(rowid or variables),)),)
    )
    step = query(union.right, outer, builder)
    rows = []
    for number, part in enumerate((start, step)):
        for row in part.rows:
            ids = [ir.TupleExpr((ir.Const(number), *row.ids))] if every else []
            rows.append((row.body, [*(cell.expr for cell in row.values), *ids]))
    builder.helper(wanted, rows, [*columns, *((("rowid", "Any"),) if every else ())], outer)
    return builder.ctes[name]


# ------------------------------------------------------------------------ SELECT


def _select(node: exp.Select, outer: Frame | None, builder: Builder) -> SqlRelation:
    known_clauses(node, builder)
    frames = from_clause(node, outer, builder)
    items = _items(node, frames[0], builder)
    frames = [replace(frame, items=items) for frame in frames]
    frames = filtered(frames, node.args.get("where"), builder)
    if is_grouped(node):
        frames = filtered(grouped(node, frames, builder), node.args.get("having"), builder)
    frames = filtered(windowed(node, frames, builder), node.args.get("qualify"), builder)
    distinct = node.args.get("distinct")
    if distinct is not None and (on := distinct.args.get("on")) is not None:
        frames = _first(node, on, on.expressions, frames, builder)
        distinct = None
    if (limit := _limit(node)) is not None:
        frames = _first(node, limit, [], frames, builder)
    rows = []
    for frame in frames:
        values = tuple(value(expr, frame, builder) for _, expr in items)
        shown = {cell.expr for cell in values}
        rows.append(
            Row((*frame.body,), values, tuple(expr for expr in frame.ids if expr not in shown))
        )
    taken: set[str] = set()
    names = tuple(name if name == OTHERS else unique(name, taken) for name, _ in items)
    return SqlRelation(names, tuple(rows), builder.exact and distinct is not None)


def _items(select: exp.Select, frame: Frame, builder: Builder) -> Items:
    """Return the columns of a SELECT list with their names."""
    items: Items = []
    for number, item in enumerate(select.expressions, 1):
        star = item.this if isinstance(item, exp.Column) else item
        if isinstance(star, exp.Star):
            items += _starred(star, identifier(item.args.get("table")), frame, builder)
        else:
            called = item.sql_name() if isinstance(item, exp.Func) else f"col{number}"
            name = item.alias_or_name if isinstance(item, exp.Alias | exp.Column) else called
            items.append((name.lower(), item.unalias()))
    return items


def _starred(star: exp.Star, table: str, frame: Frame, builder: Builder) -> Items:
    """Return the columns of `*` or `t.*`, after applying EXCEPT, REPLACE and RENAME."""
    clauses = {name: star.args.get(name) or () for name in ("except_", "replace", "rename")}
    left_out = {excluded.name.lower() for excluded in clauses["except_"]}
    replaced = {replacement.alias.lower(): replacement.this for replacement in clauses["replace"]}
    renamed = {renaming.name.lower(): renaming.alias.lower() for renaming in clauses["rename"]}
    found: Items = []
    for alias, name in frame.columns:
        shown = is_called(alias, table) if table else (alias, name) not in frame.merged
        if shown and name not in left_out:
            column = replaced.get(name) or exp.column(name, alias, quoted=True)
            column.parent = column.parent or star  # so that it has a place in the text
            found.append((renamed.get(name, name), column))
    if not found:
        builder.gap(star, f"{star.sql()} has no columns here")
    return found


def _first(
    select: exp.Select, clause: exp.Expr, by: list[exp.Expr], frames: list[Frame], builder: Builder
) -> list[Frame]:
    """Return the frames that LIMIT or DISTINCT ON keeps: the first rows of an order."""
    words = "DISTINCT ON" if by else clause.key.upper()
    builder.judged_only(clause, words, words.split()[0], "TOP")
    count = clause.args.get("expression") or clause.args.get("count")
    if isinstance(clause, exp.Limit) and isinstance(count, exp.Literal) and count.name == "0":
        return [frames[0].also(ir.Condition(ir.Const(False)))]
    options = clause.args.get("limit_options")
    if (
        options is not None
        and options.args.get("percent")
        and count
        and count.unnest().name == "100"
    ):
        return frames  # SQL Server writes this before an ORDER BY in a view
    if not by and is_grouped(select) and not select.args.get("group"):
        return frames  # there is one row
    ordered = select.args.get("order") or exp.Order(expressions=[])
    order = {
        sort_key.this.sql(): meant(sort_key.this, frames[0].items)
        for sort_key in ordered.expressions
    }
    ties = options is None or not options.args.get("with_ties")
    what = "replaces the row of a key" if by else "drops a row"
    span = builder.places.of(clause, words.split()[0], "TOP")
    reason = Clause("top-n", f"{words} {what} when a better one arrives", span)
    return picked(
        frames, order, reason, builder, ties, [meant(expr, frames[0].items) for expr in by]
    )


# ---------------------------------------------------------------- set operations


def _set_operation(node: exp.SetOperation, outer: Frame | None, builder: Builder) -> SqlRelation:
    left, right = query(node.left, outer, builder), query(node.right, outer, builder)
    every = node.args.get("distinct") is False
    if node.args.get("by_name"):
        builder.judged_only(node, "UNION BY NAME")
        places = {name: number for number, name in enumerate(right.names)}
        order = [places.get(name, 0) for name in left.names]
        rows = [
            replace(row, values=tuple(row.values[position] for position in order))
            for row in right.rows
        ]
        right = SqlRelation(left.names, tuple(rows))
    if len(left.names) != len(right.names) and OTHERS not in (*left.names, *right.names):
        what = f"{len(left.names)} columns cannot be combined with {len(right.names)}"
        builder.gap(node.right, what)
    if isinstance(node, exp.Union):
        if builder.exact and every:  # Each side must first remove its own duplicates.
            left, right = (
                builder.stored(side, builder.part("distinct"), outer) if side.distinct else side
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
        builder.judged_only(node.right, f"{node.key.upper()} ALL", node.key.upper())
    removes = isinstance(node, exp.Except)
    wanted = builder.part(f"{'excluded' if removes else 'also'}")
    (whole,) = builder.stored(replace(right, distinct=True), wanted, outer).rows
    if removes:
        span = builder.places.of(node.right, "EXCEPT", "MINUS")
        what = "EXCEPT removes a row when the same row arrives on its right side"
        builder.clauses[wanted] = Clause("negation", what, span)
    assert isinstance(whole.body[0], ir.Atom)
    compared = whole.body[0].args[: -len(whole.values)]
    rows = []
    for row in left.rows:
        asked = ir.Atom(wanted, (*compared, *(cell.expr for cell in row.values)), negated=removes)
        rows.append(replace(row, body=(*row.body, asked)))
    return SqlRelation(left.names, tuple(rows), distinct=builder.exact)
