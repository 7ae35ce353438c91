"""What the casts and functions of SQLite take and give.

`type_rewriting.py` checks statements with this.

SQLite converts any argument without an error: `round(day)` is the year, and `date(took)` is NULL.
So a function takes a value that SQLite holds as text only if the function is listed here.
"""

import re
from collections.abc import Mapping
from typing import Any

from sqlglot import exp

from bloomish import ir
from bloomish.runtime.input.json_values import json_shape
from bloomish.runtime.inspect.query.sqlite_types import ExpressionType, non_null_type, sql_type

OF_TEXT = {
    "dpipe", "concat", "concatws", "like", "glob", "lower", "upper", "substring", "trim", "replace",
    "strposition",
}  # fmt: skip
"""Functions that read their arguments as text."""
_OF_DATES = {
    "date", "datetime", "time", "julianday", "unixepoch", "strftime", "tsordstotimestamp",
    "timetostr", "timediff", "time_shift",
}  # fmt: skip
_OF_ANYTHING = {
    "count", "length", "octet_length", "groupconcat", "typeof", "quote", "hex", "unhex", "unicode",
    "exists", "collate", "likely", "unlikely", "likelihood", "coalesce", "nullif", "min", "max",
    "least", "greatest", "lag", "lead", "firstvalue", "lastvalue", "nthvalue", "if",
}  # fmt: skip
_OF_NUMBERS = (
    exp.BitwiseAnd, exp.BitwiseOr, exp.BitwiseNot, exp.BitwiseLeftShift, exp.BitwiseRightShift,
    exp.Not, exp.Where, exp.Having, exp.Add, exp.Sub, exp.Mul, exp.Div, exp.Mod, exp.Neg,
)  # fmt: skip
"""Operators and clauses that read a value as a number."""
_CONVERSION = re.compile(r"%[-+ 0#!,.\d]*l*([^%])|%%")

RESULTS: Mapping[str, str] = {
    name: result
    for result, names in {
        "date": "date currentdate",
        "datetime": "datetime currenttimestamp",
        "int": "count length unixepoch strposition unicode sign rownumber rank denserank ntile "
        "json_array_length bitwiseand bitwiseor bitwisenot bitwiseleftshift bitwiserightshift",
        "float": "julianday round floor ceil trunc sqrt pow exp ln log mod",
        "str": "strftime timetostr time currenttime dpipe concat lower upper substring trim "
        "replace groupconcat hex printf format",
    }.items()
    for name in names.split()
}
"""The type of each function's result."""

_TYPE = exp.DataType.Type
_CASTS = {
    **dict.fromkeys(exp.DataType.INTEGER_TYPES - {_TYPE.BIT}, "int"),
    **dict.fromkeys(exp.DataType.FLOAT_TYPES, "float"),
    **dict.fromkeys((*exp.DataType.TEXT_TYPES, _TYPE.BPCHAR), "str"),
    **dict.fromkeys((_TYPE.DATETIME, _TYPE.TIMESTAMP, _TYPE.TIMESTAMPTZ), "datetime"),
    **dict.fromkeys((_TYPE.BINARY, _TYPE.VARBINARY, _TYPE.BLOB), "bytes"),
    _TYPE.DECIMAL: "Decimal",
    _TYPE.DATE: "date",
    _TYPE.INTERVAL: "timedelta",
    _TYPE.UUID: "UUID",
    _TYPE.BOOLEAN: "bool",
}
_FROM_TEXT = {"str", "Address"}
_FROM_NUMBERS = {*_FROM_TEXT, "int", "float", "Decimal", "bool"}
CAST_FROM: Mapping[str, set[str]] = {
    **dict.fromkeys(("int", "float", "Decimal"), _FROM_NUMBERS),
    **dict.fromkeys(("date", "datetime"), {*_FROM_TEXT, "date", "datetime"}),
    **{name: {*_FROM_TEXT, name} for name in ("timedelta", "UUID")},
    "bool": {*_FROM_TEXT, "bool", "int"},
    "bytes": {*_FROM_NUMBERS, "bytes", ""},
    "": {"int", "float"},
}
"""For each target of a cast, the types that it takes.  A cast to text takes all types.

The target "" is a type that no column has.  SQLite casts to a number then.
"""


def function_name(node: exp.Expr) -> str:
    """Return the name of a function or an operator, as the tables here have it."""
    return node.name.lower() if isinstance(node, exp.Anonymous) else node.key


def cast_target(cast: exp.Cast) -> str:
    """Return the name of the column type that a cast asks for, or "" if there is none."""
    return _CASTS.get(cast.to.this, "") if isinstance(cast.to.this, _TYPE) else ""


def accepts_argument(node: exp.Expr, part: exp.Expr, type_: str) -> bool:
    """Return whether `node` keeps the meaning of its argument `part`, which is no number."""
    name = function_name(node)
    if name in _OF_DATES:
        return type_ in ("date", "datetime") or part.arg_key == "format"
    if name in ("printf", "format"):
        return _is_printed_as_text(node, part)
    if name == "if" and part.arg_key == "this":
        return False
    if isinstance(node, exp.Func):
        return name in OF_TEXT or name in _OF_ANYTHING or name.startswith("json")
    return not isinstance(node, _OF_NUMBERS)


def _is_printed_as_text(call: exp.Expr, part: exp.Expr) -> bool:
    form, *arguments = call.iter_expressions()
    letters = filter(None, _CONVERSION.findall(form.name if form.is_string else ""))
    pairs = zip(arguments, letters, strict=False)
    return part is form or any(expr is part and letter in "szqQw" for expr, letter in pairs)


def json_path_type(
    container: ExpressionType | None, path: exp.Expr | None
) -> ExpressionType | None:
    """Return the type of the value at a path in JSON.  Without a path, that of each item."""
    if container is None or container.mixed or not isinstance(path, (exp.JSONPath, type(None))):
        return None
    type_ = container.type
    steps: list[Any] = [step.this for step in path.expressions[1:]] if path else [None]
    for step in steps:
        kind, parts = json_shape(type_)
        fields: tuple[str, ...] = getattr(type_, "fields", None) or ()
        if kind in ("list", "object"):
            type_ = parts[-1]
        elif step in fields:
            type_ = parts[fields.index(step)]
        elif kind == "tuple" and not fields and step in range(len(parts)):
            type_ = parts[step]
        else:
            return None
        type_ = non_null_type(type_)
    name = sql_type(type_)
    if name in ("", "Any", "bytes"):
        return None
    if name in ("Decimal", "str", "Address"):  # JSON has a Decimal as text
        return ExpressionType(ir.Plain("str"), is_computed_text=True)
    return ExpressionType(type_, mixed=name == "bool")  # an answer shows such a bool as 0 or 1
