"""Exact arithmetic for SQLite, which has no decimal numbers: they are text, computed in Python."""

from __future__ import annotations

import sqlite3
from collections.abc import Mapping
from decimal import Decimal
from typing import Any

from sqlglot import exp
from sqlglot.errors import SqlglotError
from sqlglot.optimizer.annotate_types import annotate_types
from sqlglot.optimizer.qualify import qualify

from bloomish.ir.errors import BloomishError
from bloomish.ir.scalars import BY_NAME, EXACT, computed

_DECIMAL = BY_NAME["Decimal"]
_TYPES = {"Decimal": "DECIMAL", "int": "BIGINT", "float": "DOUBLE", "bool": "BIGINT"}
_OPERATORS: dict[type, str] = {exp.Add: "+", exp.Sub: "-", exp.Mul: "*", exp.Div: "/", exp.Mod: "%"}
_COMPUTED = (exp.Func, exp.Neg, exp.Window, exp.Filter, *_OPERATORS)


def exact(tree: exp.Query, types: Mapping[str, Mapping[str, str]]) -> tuple[str, set[int]]:
    """Return a statement that computes exactly, and the places of its decimal columns.

    `types` has the name of the type of each column, by table.
    """
    schema: dict[str, object] = {
        table: {name: _TYPES.get(kind, "TEXT") for name, kind in columns.items()}
        for table, columns in types.items()
    }
    tree = tree.copy()
    for number in list(tree.find_all(exp.Literal)):
        if number.is_number and not number.is_int and not isinstance(number.parent, exp.Predicate):
            number.replace(exp.cast(exp.Literal.string(number.name), "DECIMAL"))
    try:
        tree = qualify(tree, dialect="sqlite", schema=schema, validate_qualify_columns=False)
        annotate_types(tree, schema=schema, dialect="sqlite")
    except SqlglotError as fault:
        raise BloomishError(
            f"the query cannot be computed exactly: {fault}\n  help: name the table of each column"
        ) from None
    places = {place for place, one in enumerate(tree.selects) if one.is_type("DECIMAL")}
    decimal = [one for one in tree.bfs() if isinstance(one, _COMPUTED) and one.is_type("DECIMAL")]
    for node in reversed(decimal):
        if isinstance(node.parent, exp.Case) and node.arg_key == "ifs":
            continue  # WHEN ... THEN ... is no value by itself
        new = _in_python(node)
        if not (isinstance(node.parent, (exp.Window, exp.Filter)) and node.arg_key == "this"):
            text = exp.Cast(this=new, to=exp.DataType.build("TEXT"))
            new = exp.Paren(this=exp.Collate(this=text, expression=exp.var(_DECIMAL.name)))
        node.replace(new)
    return tree.sql("sqlite"), places


def _in_python(node: exp.Expr) -> exp.Expr:
    """Return an expression that calls Python where SQLite would compute with floats."""

    def call(op: str, left: exp.Expr, right: exp.Expr) -> exp.Expr:
        parts = [exp.Literal.string(op), left.copy(), right.copy()]
        return exp.Anonymous(this="decimal_op", expressions=parts)

    if type(node) in _OPERATORS:
        return call(_OPERATORS[type(node)], node.this, node.expression)
    if isinstance(node, (exp.Neg, exp.Cast)):
        return call("*", node.this, exp.Literal.number(-1 if isinstance(node, exp.Neg) else 1))
    if isinstance(node, exp.Sum):
        return exp.Anonymous(this="decimal_sum", expressions=[node.this.copy()])
    return node.copy()


def read(value: Any) -> Any:
    """Return a value of SQLite as a Decimal, unless it is no number."""
    try:
        return _DECIMAL.read(str(value))
    except ValueError:
        return value


def _computed(op: str, left: Any, right: Any) -> str | None:
    if left is None or right is None or (op in "/%" and not read(right)):
        return None
    return _DECIMAL.text(computed(op, (read(left), read(right))))


class _Sum:
    def __init__(self) -> None:
        self._total, self._count = Decimal(0), 0

    def step(self, value: Any, sign: int = 1) -> None:
        if value is not None:
            self._total = EXACT.fma(sign, read(value), self._total)
            self._count += sign

    def inverse(self, value: Any) -> None:
        self.step(value, -1)

    def value(self) -> str | None:
        return _DECIMAL.text(_DECIMAL.normal(self._total)) if self._count else None

    finalize = value


def define(db: sqlite3.Connection) -> None:
    """Add the functions that `exact` calls."""
    db.create_function("decimal_op", 3, _computed, deterministic=True)
    db.create_window_function("decimal_sum", 1, _Sum)
