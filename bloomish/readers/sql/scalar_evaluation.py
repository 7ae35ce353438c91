"""Computes expressions as SQL does, with NULL as `None`.

Rules call `sql_value("$1 > 3 OR $2 IS NULL", (a, b))`. The text is SQL of DuckDB, in which `$1`
stands for the first value.
"""

import operator
import re
from collections.abc import Callable, Sequence
from decimal import Decimal
from functools import lru_cache
from typing import Any

import sqlglot
from sqlglot import exp
from sqlglot.errors import ParseError, TokenError

from bloomish.notation.user_functions import function

Compute = Callable[[tuple[Any, ...]], Any]


class Unsupported(Exception):
    """Rules cannot compute an expression; the text may say why."""


@function
def sql_value(expression: str, values: tuple) -> Any:  # type: ignore[type-arg]
    """Return the value of a SQL expression over some values."""
    return compile_expression(expression)(values)


@lru_cache(maxsize=10_000)
def compile_expression(expression: str) -> Compute:
    """Return a function that computes an expression. Raise `Unsupported` if there is none."""
    try:
        return _compile_node(sqlglot.parse_one(expression, read="duckdb"))
    except (ParseError, TokenError) as error:  # some expressions exist only in other dialects
        raise Unsupported from error


def _divide(a: Any, b: Any) -> Any:
    return None if b == 0 else a / b


def _truncating_divide(a: int, b: int) -> int | None:
    if b == 0:
        return None
    return abs(a) // abs(b) * (1 if (a < 0) == (b < 0) else -1)


def _remainder(a: int, b: int) -> int | None:
    times = _truncating_divide(a, b)
    return None if times is None else a - b * times


def _matches_like(text: str, pattern: str, flags: int = 0) -> bool:
    parts = {"%": ".*", "_": "."}
    wanted = "".join(parts.get(letter, re.escape(letter)) for letter in pattern)
    return re.fullmatch(wanted, text, re.DOTALL | flags) is not None


def _substring(text: str, start: int, length: int | None = None) -> str:
    first = max(start - 1, 0)
    return text[first:] if length is None else text[first : max(start - 1 + length, 0)]


def _is_in_list(value: Any, *values: Any) -> bool | None:
    if value is not None and value in values:
        return True
    return None if value is None or None in values else False


def _three_valued_logic(decisive: bool) -> Callable[[Any, Any], bool | None]:
    """Return SQL's three-valued OR if `decisive` is True, and its AND if it is False."""

    def settle(left: Any, right: Any) -> bool | None:
        if decisive in (left, right):
            return decisive
        return None if None in (left, right) else not decisive

    return settle


_STRICT: dict[type[exp.Expr], Callable[..., Any]] = {
    exp.Add: operator.add, exp.Sub: operator.sub, exp.Mul: operator.mul, exp.Div: _divide,
    exp.IntDiv: _truncating_divide, exp.Mod: _remainder, exp.Neg: operator.neg, exp.Abs: abs,
    exp.EQ: operator.eq, exp.NEQ: operator.ne, exp.LT: operator.lt, exp.LTE: operator.le,
    exp.GT: operator.gt, exp.GTE: operator.ge, exp.Not: operator.not_, exp.DPipe: operator.add,
    exp.Like: _matches_like,
    exp.ILike: lambda text, pattern: _matches_like(text, pattern, re.IGNORECASE),
    exp.Upper: str.upper, exp.Lower: str.lower, exp.Trim: lambda text, signs=" ": text.strip(signs),
    exp.Length: len, exp.Substring: _substring,
}  # fmt: skip
"""Functions that give NULL if an argument is NULL."""
_LENIENT: dict[type[exp.Expr], Callable[..., Any]] = {
    exp.And: _three_valued_logic(False), exp.Or: _three_valued_logic(True), exp.Is: operator.eq,
    exp.NullSafeEQ: operator.eq, exp.NullSafeNEQ: operator.ne,
    exp.Nullif: lambda one, other: None if one == other else one,
    exp.Coalesce: lambda *values: next((one for one in values if one is not None), None),
}  # fmt: skip
"""Functions that treat NULL as an ordinary argument."""
_CASTS: dict[str, Callable[[Any], Any]] = {"TEXT": str, "VARCHAR": str, "DOUBLE": float}


def literal_value(node: exp.Expr) -> Any:
    """Return the value of a literal, with a float for decimals and for more than 64 bits."""
    found = node.to_py()
    large = isinstance(found, int) and found.bit_length() > 63
    return float(found) if large or isinstance(found, Decimal) else found


def _compile_node(node: exp.Expr) -> Compute:
    match node:
        case exp.Paren():
            return _compile_node(node.this)
        case exp.Null() | exp.Boolean() | exp.Literal():
            fixed = literal_value(node)
            return lambda row: fixed
        case exp.Parameter() | exp.Placeholder():
            place = int(node.name) - 1
            return lambda row: row[place]
        case exp.Like() | exp.ILike() if node.args.get("negate"):
            return _compile_node(
                exp.Not(this=node.__class__(this=node.this, expression=node.expression))
            )
        case exp.In() if node.expressions:
            return _compile_call(_is_in_list, [node.this, *node.expressions], strict=False)
        case exp.Between() if not node.args.get("symmetric"):
            low = exp.GTE(this=node.this, expression=node.args["low"])
            return _compile_node(
                exp.and_(low, exp.LTE(this=node.this, expression=node.args["high"]))
            )
        case exp.Case() | exp.If():
            return _compile_case(node)
        case exp.Cast() if node.to.this.name in _CASTS:
            return _compile_call(_CASTS[node.to.this.name], [node.this])
    parts = list(node.iter_expressions())
    if isinstance(node, exp.Add | exp.Sub | exp.Mul | exp.Div) and any(map(_is_decimal, parts)):
        raise Unsupported(", which computes with exact decimals (write 1e0 for 1.0),")
    if type(node) in _LENIENT:
        return _compile_call(_LENIENT[type(node)], parts, strict=False)
    if type(node) not in _STRICT or node.args.get("escape"):
        raise Unsupported
    return _compile_call(_STRICT[type(node)], parts)


def _is_decimal(node: exp.Expr) -> bool:
    text = str(node.this)
    return isinstance(node, exp.Literal) and not node.is_string and "." in text and "e" not in text


def _compile_call(
    function: Callable[..., Any], parts: Sequence[exp.Expr], strict: bool = True
) -> Compute:
    """Return a function that computes a call. With `strict`, any NULL argument gives NULL."""
    given = [_compile_node(part) for part in parts]

    def run(row: tuple[Any, ...]) -> Any:
        values = [one(row) for one in given]
        return None if strict and None in values else function(*values)

    return run


def _compile_case(node: exp.Case | exp.If) -> Compute:
    """Return a function that computes the result of the first branch whose test is true."""
    branches = []
    for one in node.args.get("ifs") or [node]:
        test = one.this
        if isinstance(node, exp.Case) and node.this is not None:
            test = exp.EQ(this=node.this, expression=test)
        branches.append((_compile_node(test), _compile_node(one.args["true"])))
    otherwise = _compile_node(node.args.get("default") or node.args.get("false") or exp.null())

    def run(row: tuple[Any, ...]) -> Any:
        return next((result(row) for test, result in branches if test(row)), otherwise(row))

    return run
