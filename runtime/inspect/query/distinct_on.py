"""Rewrites PostgreSQL's DISTINCT ON as a subquery that numbers the rows of each key.

sqlglot can do so, too, but it drops the order of the answer, and applies a LIMIT too early.
"""

from sqlglot import exp

from bloomish.readers.generated_names import unique_name

_SUBQUERY = "numbered"
_NUMBER = "place_in_key"


def has_distinct_on(select: exp.Select) -> bool:
    """Return whether a SELECT begins with DISTINCT ON."""
    distinct = select.args.get("distinct")
    return bool(distinct and distinct.args.get("on"))


def rewrite_distinct_on(tree: exp.Expr) -> None:
    """Rewrite each DISTINCT ON of a statement, in place."""
    for select in reversed([*filter(has_distinct_on, tree.find_all(exp.Select))]):
        _keep_first_of_each_key(select)


def _keep_first_of_each_key(select: exp.Select) -> None:
    keys = select.args.pop("distinct").args["on"].expressions
    order = select.args.pop("order", None)
    sort_keys = order.expressions if order else []
    outer_clauses = {name: select.args.pop(name, None) for name in ("with_", "limit", "offset")}
    for sort_key in sort_keys:
        sort_key.set("this", _resolve_result(sort_key.this, select))
    number = exp.Window(
        this=exp.RowNumber(),
        partition_by=[_resolve_result(key, select) for key in keys],
        order=order and order.copy(),
    )

    rows = select.copy()
    rows.set("expressions", [cell.copy() for cell in select.expressions if cell.is_star])
    results: list[exp.Expr] = []
    for cell in select.expressions:
        if not cell.is_star:
            result = exp.column(_result_for(cell.unalias(), rows))
            results.append(exp.alias_(result, cell.args["alias"]) if cell.alias else result)
    for sort_key in sort_keys:
        sort_key.set("this", exp.column(_result_for(sort_key.this, rows), _SUBQUERY))
    rows.append("expressions", exp.alias_(number, _NUMBER))

    select.args.clear()
    select.set("expressions", [exp.Star()] if rows.is_star else results)
    select.from_(rows.subquery(_SUBQUERY), copy=False)
    select.where(exp.column(_NUMBER).eq(1), copy=False)
    select.set("order", order)
    for name, clause in outer_clauses.items():
        select.set(name, clause)


def _resolve_result(key: exp.Expr, select: exp.Select) -> exp.Expr:
    """Return the expression of the result that a number or an alias names; else the key itself."""
    for number, cell in enumerate(select.expressions, 1):
        is_named = isinstance(key, exp.Column) and not key.table and key.name == cell.alias
        if is_named or key == exp.Literal.number(number):
            result: exp.Expr = cell.unalias()
            return result.copy()
    return key.copy()


def _result_for(value: exp.Expr, select: exp.Select) -> exp.Identifier:
    """Return the name of the result that has a value.  Add such a result if there is none."""
    cell = next((cell for cell in select.expressions if cell.unalias() == value), None)
    if cell is None:
        taken = {name.lower() for name in select.named_selects}
        cell = value.copy()
        if not isinstance(value, exp.Column) or value.name.lower() in taken:
            cell = exp.alias_(cell, unique_name("computed", taken))
        select.append("expressions", cell)
    name: exp.Identifier = cell.args.get("alias") or cell.this
    return name
