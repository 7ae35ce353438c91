"""`Json`: the column type, and the conversions to and from it that a rule need not spell out."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from bloomish import ir
from bloomish.checks.expression_types import READ_JSON, TypeMismatch
from bloomish.checks.type_relations import NUMBERS, TEXTS, plain_type
from bloomish.ir.json_documents import DOCUMENT, JSON, TO_JSON, TO_JSON_OBJECT, encode, has_json
from bloomish.ir.text import expr_text, type_text
from bloomish.lattices import json_methods
from bloomish.lattices.builtin_lattice_types import (
    expand_named_lattice,
    is_optional,
    list_item_type,
)
from bloomish.lattices.plain_value_methods import ENUMERATED
from bloomish.notation.terms import Expression, Term, require_value

TypeOf = Callable[[ir.Expr], ir.Type]
_NONE = ir.Const(None)

if TYPE_CHECKING:  # a function that takes a `Json` gets a dict, a list or a plain value
    Json = Any
else:

    class Json:
        """The type of a column that holds any JSON value.  In a rule, `Json(x)` converts to it."""

        __ir_type__ = JSON

        def __new__(cls, value: object) -> Term | bytes | None:
            with suppress(ValueError):
                return encode(value)
            term = require_value(value, "`Json()`")
            return Expression(_to_json(term._expr), term._uses)


def _to_json(expr: ir.Expr) -> ir.Expr:
    """Return the expression that converts a value to `Json`.  A dict becomes an object."""
    expr = _with_objects(expr)
    if isinstance(expr, ir.Method) and expr.name in (TO_JSON, TO_JSON_OBJECT):
        return expr
    if isinstance(expr, ir.Const):
        with suppress(ValueError):
            return ir.Const(json_methods.to_json((expr.value,)))
    return ir.Method(TO_JSON, ir.TupleExpr((expr,)))


def _with_objects(expr: ir.Expr) -> ir.Expr:
    """Replace each dict in an expression by a JSON object, because a dict evaluates to pairs."""
    match expr:
        case ir.TupleExpr(items):
            return ir.TupleExpr(tuple(map(_with_objects, items)))
        case ir.When(test, then, otherwise):
            return ir.When(test, _to_json(then), _to_json(otherwise))
        case ir.MapExpr(members):
            pairs = [(key, _with_objects(item)) for key, item in members]
            constants = [
                (key.value, item.value)
                for key, item in pairs
                if isinstance(key, ir.Const) and isinstance(item, ir.Const)
            ]
            if len(constants) == len(pairs):
                with suppress(ValueError):
                    return ir.Const(json_methods.to_json_object(constants))
            return ir.Method(TO_JSON_OBJECT, ir.TupleExpr(tuple(map(ir.TupleExpr, pairs))))
    return expr


def _is_json(type_: ir.Type) -> bool:
    return plain_type(type_) == DOCUMENT


def insert_json_conversions(expr: ir.Expr, wanted: ir.Type, type_of: TypeOf) -> ir.Expr:
    """Return an expression with a conversion wherever the type `wanted` has `Json`."""
    if not has_json(wanted) or isinstance(expr, ir.Wild) or expr == _NONE:
        return expr
    wanted = plain_type(wanted)
    if wanted == DOCUMENT:
        return expr if _is_json(type_of(expr)) else _to_json(expr)
    core = expand_named_lattice(wanted) if isinstance(wanted, ir.Lattice) else wanted
    if isinstance(expr, ir.Const) and isinstance(expr.value, tuple) and expr.value:
        expr = ir.TupleExpr(tuple(map(ir.Const, expr.value)))
    match expr, core:
        case ir.When(test, then, otherwise), _:
            return ir.When(
                test,
                insert_json_conversions(then, wanted, type_of),
                insert_json_conversions(otherwise, wanted, type_of),
            )
        case ir.TupleExpr(items), ir.TupleOf(parts) | ir.Lattice("Pair" | "Lex", parts):
            if len(items) == len(parts):
                pairs = zip(items, parts, strict=True)
                return ir.TupleExpr(
                    tuple(insert_json_conversions(item, part, type_of) for item, part in pairs)
                )
        case ir.TupleExpr(items), _ if item_type := list_item_type(core):
            return ir.TupleExpr(
                tuple(insert_json_conversions(item, item_type, type_of) for item in items)
            )
        case ir.MapExpr(members), ir.Lattice("MapUnion", (key_type, value_type)):
            return ir.MapExpr(
                tuple(
                    (
                        insert_json_conversions(key, key_type, type_of),
                        insert_json_conversions(item, value_type, type_of),
                    )
                    for key, item in members
                )
            )
    return expr


def convert_json_comparison(test: ir.Binary, type_of: TypeOf) -> ir.Expr:
    """Return a comparison of `Json` with another type as one within a type; raise TypeMismatch."""
    is_left = _is_json(type_of(test.left))
    document = test.left if is_left else test.right
    other = test.right if is_left else test.left
    if not _is_json(type_of(document)) or other == _NONE:
        return test

    def compared(own: ir.Expr, theirs: ir.Expr) -> ir.Binary:
        return ir.Binary(test.op, own, theirs) if is_left else ir.Binary(test.op, theirs, own)

    type_ = type_of(other)
    is_equality = test.op in ("==", "!=")
    if plain_type(type_) in NUMBERS:
        numeric = compared(ir.Method("as_number", document), other)
        if is_equality and is_optional(type_):  # `as_number` is None also for a text
            return ir.When(ir.Binary("==", other, _NONE), compared(document, _NONE), numeric)
        return numeric
    if is_equality:
        return compared(document, insert_json_conversions(other, JSON, type_of))
    if plain_type(type_) in TEXTS:
        return compared(ir.Method("as_str", document), other)
    what = f"`{expr_text(test)}`: `{test.op}` does not work on Json and {type_text(type_)}"
    raise TypeMismatch("TYP04", what, READ_JSON)


def convert_json_each(each: ir.Each, type_of: TypeOf) -> ir.Each:
    """Let `each` range over the items of an array or, with two variables, over an object."""
    source = each.source
    if isinstance(source, ir.Method) and source.name == ENUMERATED:
        if _is_json(type_of(source.receiver)):
            items = ir.Method("as_list", source.receiver)
            return replace(each, source=replace(source, receiver=items))
    elif _is_json(type_of(source)):
        method = "items" if len(each.items) == 2 else "as_list"
        return replace(each, source=ir.Method(method, source))
    return each
