"""Translates the heads of clauses that aggregate, such as `t[K] == sum_(V, for_each=P)`.

pyDatalog's aggregates range over a set: the different combinations of the keys, the value and the
columns in `for_each`. So two equal salaries of different people are added twice only if `for_each`
names the person.
"""

import ast
from dataclasses import replace

from bloomish import ir
from bloomish.ir.walk import variables_of
from bloomish.readers.distinct_aggregates import split_for_distinct
from bloomish.readers.pydatalog.literals import ORIGIN, BodyTranslator, pattern_conditions
from bloomish.readers.source_positions import pydatalog_refusal as refusal

_REQUIRED = {
    "sum": ["for_each"], "len": [], "min": ["order_by"], "max": ["order_by"], "mean": ["for_each"],
    "concat": ["order_by", "sep"], "tuple": ["order_by"], "rank": ["order_by"],
    "running_sum": ["group_by", "order_by"],
}  # fmt: skip
"""The arguments that each aggregate requires."""


def aggregate_name(node: ast.expr) -> str:
    """Return which aggregate is called, or "". pyDatalog accepts `sum_`, `_sum` and `sum`."""
    name = node.func.id if isinstance(node, ast.Call) and isinstance(node.func, ast.Name) else ""
    return name.strip("_") if name.strip("_") in _REQUIRED else ""


def aggregate_rules(function: ir.Atom, call: ast.Call, body: BodyTranslator) -> list[ir.Rule]:
    """Return the rules for a clause that aggregates the value of a function for each key."""
    name = aggregate_name(call)
    keys = function.args[:-1]
    rule = ir.Rule("", function.collection, keys, "<=", (*body.literals,), span=function.span)
    given = {keyword.arg: keyword.value for keyword in call.keywords}
    if "key" in given and _REQUIRED[name]:  # the older name of the first argument
        given[_REQUIRED[name][0]] = given.pop("key")
    missing = [f"`{required}=`" for required in _REQUIRED[name] if required not in given]
    if missing or len(call.args) != (name != "rank"):
        what = " and ".join(missing) or f"{int(name != 'rank')} variables before its keywords"
        raise refusal(body.text.node_span(call), f"`{name}_` needs {what}, as in pyDatalog")

    def terms(keyword: str) -> tuple[ir.Expr, ...]:
        node = given.get(keyword, ast.Tuple([]))
        return tuple(
            map(
                body.translate_term, node.elts if isinstance(node, ast.Tuple | ast.List) else [node]
            )
        )

    def head(value: ir.HeadArg, *read: ir.Literal) -> ir.Rule:
        return replace(rule, args=(*keys, value), body=read or rule.body)

    values = tuple(map(body.translate_term, call.args))
    order = terms("order_by")
    value = values[0] if values else None
    helper = f"{rule.head.partition('[')[0]}_rows/{rule.span.line}.{rule.span.column}"
    match name:
        case "sum" | "mean":
            used = (*keys, *values, *terms("for_each"))
            row = dict.fromkeys(
                ir.Var(variable) for arg in used for variable in sorted(variables_of(arg))
            )
            total = ir.Aggregate("sum" if name == "sum" else "avg", value)
            return split_for_distinct(head(total), tuple(row), helper, ORIGIN)
        case "len":
            return [head(ir.Aggregate("count", value))]
        case "min" | "max" if order == values:
            return [head(ir.Aggregate("min" if name == "min" else "max", value))]
        case "min" | "max":
            by = ir.TupleExpr(order)
            return [head(ir.Aggregate("argmin" if name == "min" else "argmax", value, by))]
        case "rank":
            group = terms("group_by")
            rest = (key for key in keys if key not in (*order, *group))
            per = ir.TupleExpr(group) if group else None
            return [head(ir.Aggregate("index", ir.TupleExpr((*order, *rest)), per))]
        case "running_sum":
            group = terms("group_by")
            rows, pair, last = map(body.fresh_variable, ("rows", "pair", "total"))
            items = ir.Aggregate("collect", ir.TupleExpr((*order, ir.TupleExpr(keys), *values)))
            read = ir.Atom(helper, (*(ir.Wild() for _ in group), rows), span=rule.span)
            each = ir.Each((pair,), ir.Call("running", (rows,)), rule.span)
            parts = pattern_conditions(ir.TupleExpr((ir.TupleExpr(keys), last)), pair, rule.span)
            collected = replace(rule, head=helper, args=(*group, items), origin=ORIGIN)
            return [collected, head(last, read, each, *parts)]
    items = ir.Aggregate("collect", ir.TupleExpr((*order, *values)))
    collected = replace(rule, head=helper, args=(*keys, items), origin=ORIGIN)
    rows = ir.Var("rows")
    result = ir.Call("last_items", (rows,))
    if name == "concat":
        result = ir.Call("joined", (rows, body.translate_term(given["sep"])))
    return [collected, head(result, ir.Atom(helper, (*keys, rows), span=rule.span))]
