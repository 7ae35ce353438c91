"""Replacing parts of expressions, literals, heads and rules."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import assert_never

from bloomish import ir

Change = Callable[[ir.Expr], ir.Expr | None]
"""Returns the replacement of an expression, or None to keep it and look at its parts."""


def transform_rule(rule: ir.Rule, change: Change) -> ir.Rule:
    """Return the rule with the expressions of its head and its body changed."""
    return replace(
        rule,
        args=tuple(transform_head_arg(arg, change) for arg in rule.args),
        body=tuple(transform_literal(literal, change) for literal in rule.body),
    )


def transform_literal(old: ir.Literal, change: Change) -> ir.Literal:
    """Return the literal with its expressions changed."""
    match old:
        case ir.Atom(_, args):
            return replace(old, args=_transform_all(args, change))
        case ir.Condition(test):
            return replace(old, test=transform_expr(test, change))
        case ir.Each(items, source):
            return replace(
                old, items=_transform_all(items, change), source=transform_expr(source, change)
            )
        case _:
            assert_never(old)


def transform_head_arg(arg: ir.HeadArg, change: Change) -> ir.HeadArg:
    """Return an argument of a head with its expressions changed."""
    if isinstance(arg, ir.Aggregate):
        value = None if arg.value is None else transform_expr(arg.value, change)
        by = None if arg.by is None else transform_expr(arg.by, change)
        return ir.Aggregate(arg.name, value, by)
    return transform_expr(arg, change)


def transform_expr(old: ir.Expr, change: Change) -> ir.Expr:
    """Return the expression with its parts changed; `change` sees the outermost part first."""
    new = change(old)
    if new is not None:
        return new
    match old:
        case ir.Var() | ir.Const() | ir.Wild():
            return old
        case ir.Here() | ir.Now() | ir.TickNumber() | ir.Random():
            return old
        case ir.Size(of):
            return old if isinstance(of, str) else ir.Size(transform_expr(of, change))
        case ir.Unary(op, operand):
            return ir.Unary(op, transform_expr(operand, change))
        case ir.Binary(op, left, right):
            return ir.Binary(op, transform_expr(left, change), transform_expr(right, change))
        case ir.When(test, then, otherwise):
            return ir.When(*_transform_all((test, then, otherwise), change))
        case ir.Call(function, args):
            return ir.Call(function, _transform_all(args, change))
        case ir.Method(method, receiver, args):
            return ir.Method(method, transform_expr(receiver, change), _transform_all(args, change))
        case ir.TupleExpr(items):
            return ir.TupleExpr(_transform_all(items, change))
        case ir.SetExpr(items):
            return ir.SetExpr(_transform_all(items, change))
        case ir.MapExpr(pairs):
            return ir.MapExpr(
                tuple(
                    (transform_expr(key, change), transform_expr(item, change))
                    for key, item in pairs
                )
            )
        case ir.Field(of, place, type_):
            return ir.Field(transform_expr(of, change), place, type_)
        case _:
            assert_never(old)


def _transform_all(exprs: tuple[ir.Expr, ...], change: Change) -> tuple[ir.Expr, ...]:
    return tuple(transform_expr(item, change) for item in exprs)


def tuple_of(items: tuple[ir.Expr, ...]) -> ir.Expr:
    """Return a tuple as the loader writes it: a tuple of constants is one constant."""
    values = tuple(item.value for item in items if isinstance(item, ir.Const))
    return ir.Const(values) if len(values) == len(items) else ir.TupleExpr(items)


def with_renamed_reads(rule: ir.Rule, names: Mapping[str, str]) -> ir.Rule:
    """Return the rule with collections of its body renamed.  `names` maps old names to new ones."""
    body = tuple(
        replace(part, collection=names[part.collection])
        if isinstance(part, ir.Atom) and part.collection in names
        else part
        for part in rule.body
    )
    return rule if body == rule.body else replace(rule, body=body)
