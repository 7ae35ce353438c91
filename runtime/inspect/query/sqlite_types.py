"""How SQLite holds the values of each column type.

Values that SQLite lacks are text, and a collation gives them their order.  Decimals are the
exception: see `sqlite_decimals.py`.
"""

import json
import re
import sqlite3
from calendar import monthrange
from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import date, datetime, timedelta
from functools import lru_cache, partial
from typing import Any, NamedTuple

from bloomish import ir
from bloomish.ir.scalars import BY_NAME, TABLE, Scalar, computed, total
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.input.cell_parsing import NumberParser, cell_parser
from bloomish.runtime.input.json_values import json_shape, json_value
from bloomish.runtime.input.postgresql_reader import parse_interval
from bloomish.runtime.inspect.query import sqlite_decimals
from bloomish.runtime.store.sql_tables import quote_identifier

_DECLARED = {
    "int": "INTEGER", "float": "REAL", "str": "TEXT", "Address": "TEXT", "bytes": "BLOB", "Any": "",
    "bool": "bloomish_bool INTEGER",
    **{name: f"TEXT COLLATE {name}" for name in BY_NAME}, "Decimal": "BLOB",
}  # fmt: skip
_JSON = "bloomish_json TEXT"
PREFIX = re.compile(r"\d{4}(-(\d\d(-(\d\d[T ])?)?)?)?")
"""Matches a prefix of a date, such as `2030-01`.  It sorts before all dates that begin with it."""
MONTHS = {"year": 12, "month": 1}
SECONDS = {"week": 604_800, "day": 86_400, "hour": 3600, "minute": 60, "second": 1}
"""The lengths of the units of an `INTERVAL`."""


class ExpressionType(NamedTuple):
    """The type of an expression.

    A `mixed` expression may also give values of another type, as `coalesce(day, 'never')` does.
    """

    type: ir.Type
    mixed: bool = False
    is_computed_text: bool = False
    """Whether a function gives this text.  SQLite takes such a text for greater than any number."""

    @property
    def name(self) -> str:
        return sql_type(self.type)


class DecodedText(str):
    """A text that was read from JSON, and so must not be read as JSON again."""


def _from_json(data: bytes) -> Any:
    try:
        value = json.loads(data)
    except ValueError:  # UNION puts any value into such a column
        return data.decode(errors="replace")
    return DecodedText(value) if isinstance(value, str) else value


sqlite3.register_converter("bloomish_json", _from_json)
sqlite3.register_converter(
    "bloomish_bool", lambda data: data == b"1" if data in (b"0", b"1") else _from_json(data)
)


def non_null_type(type_: ir.Type) -> ir.Type:
    """Return the type of a column's values other than None."""
    kind, parts = json_shape(type_)
    return non_null_type(parts[0]) if kind == "optional" else type_


def sql_type(type_: ir.Type) -> str:
    """Return the name of the type that SQL sees, or "" for a value that it sees as JSON."""
    type_ = non_null_type(type_)
    name = "" if json_shape(type_)[0] != "plain" else getattr(type_, "name", "")
    return "bool" if name == "Bool" else name if name in _DECLARED else ""


def fill_table(
    db: sqlite3.Connection, table: ir.Collection, parts: Sequence[Sequence[Row]]
) -> None:
    """Create a table with the rows of some selections."""
    columns = [
        f"{quote_identifier(column.name)} {_DECLARED.get(sql_type(column.type), _JSON)}"
        for column in table.columns
    ]
    db.execute(f"CREATE TABLE {quote_identifier(table.name)} ({', '.join(columns)})")
    rows = parts[0]
    if len(parts) > 1:  # the parts may overlap; `repr` tells 1 from True
        rows = [*{repr(row): row for part in parts for row in part}.values()]
    forms = [sqlite_converter(column.type) for column in table.columns]
    cells = (
        map(form, column) if form else column
        for form, column in zip(forms, zip(*rows, strict=True), strict=False)
    )
    marks = ", ".join("?" * len(columns))
    db.executemany(
        f"INSERT INTO {quote_identifier(table.name)} VALUES ({marks})", zip(*cells, strict=True)
    )


def sqlite_converter(type_: ir.Type) -> Callable[[Any], Any] | None:
    """Return the function that converts a value for SQLite, or None if none is needed."""
    kind = sql_type(type_)
    if kind == "Decimal":
        return sqlite_decimals.encode_decimal
    if kind and kind != "Any" and kind not in BY_NAME:
        return None

    def stored(value: Any) -> Any:
        if value is None or (kind and isinstance(value, (int, float, str, bytes))):
            return value
        data = json_value(value, type_)
        return data if kind and isinstance(data, str) else json.dumps(data, ensure_ascii=False)

    return stored


def display_value(type_: ir.Type, cell: Any) -> Any:
    """Convert a computed 0 or 1 to a bool, or JSON text to its value, if `type_` says so."""
    if sql_type(type_) == "bool" and type(cell) is int and cell in (0, 1):
        return bool(cell)
    return _from_json(cell.encode()) if not sql_type(type_) and type(cell) is str else cell


@lru_cache(1 << 16)
def parse_value(type_: str, text: str) -> Any:
    """Parse `text` as a value of `type_`, or return None.  A time without a zone is in UTC."""
    for attempt in (text, f"{text}Z", f"{text}T00:00Z"):
        with suppress(ValueError):
            return BY_NAME[type_].read(attempt)
    return None


def _compare_collated(scalar: Scalar, left: str, right: str) -> int:
    left_value, right_value = parse_value(scalar.name, left), parse_value(scalar.name, right)
    if left_value is None or right_value is None:
        left_value, right_value = left, right
    return int(left_value > right_value) - int(left_value < right_value)


def _parse_operand(type_: str, cell: Any) -> Any:
    value = parse_value(type_, str(cell)) if type_ in BY_NAME else cell
    if value is None:
        raise ValueError(f"{cell!r} is not a {type_}")
    return value


def _to_sqlite_cell(value: Any) -> Any:
    scalar = BY_NAME.get(type(value).__name__)
    return scalar.text(value) if scalar else value


def _time_arithmetic(op: str, left_type: str, left: Any, right_type: str, right: Any) -> Any:
    operands = _parse_operand(left_type, left), _parse_operand(right_type, right)
    return None if op in "/%" and not operands[1] else _to_sqlite_cell(computed(op, operands))


def _time_total(name: str, durations: str) -> Any:
    """Return the sum or the average of `durations`, a text from SQLite's `group_concat`."""
    return _to_sqlite_cell(
        total(name, [_parse_operand("timedelta", duration) for duration in durations.split(",")])
    )


def _cast(type_: str, cell: Any) -> Any:
    """Convert a value to a type that SQLite lacks.  The date of a time is its date in UTC."""
    if type_ == "bool" and type(cell) is int:
        return cell != 0
    if not isinstance(cell, str):
        raise ValueError(f"{cell!r} is not a {type_}")
    if type_ == "date" and (moment := parse_value("datetime", cell)):
        return _to_sqlite_cell(moment.date())
    if type_ == "timedelta":
        return _to_sqlite_cell(parse_value(type_, cell) or parse_interval(cell))
    value = parse_value(type_, cell) if type_ in BY_NAME else None
    return _to_sqlite_cell(
        value or cell_parser(ir.Column("", ir.Plain(type_)), NumberParser())(cell)
    )


def _require_comparable_time_text(type_: str, cell: Any) -> Any:
    """Return a computed text, after checking that times can be compared with it."""
    if type_ != "timedelta" and PREFIX.fullmatch(str(cell)):
        return cell
    _parse_operand("timedelta" if type_ == "timedelta" else "datetime", cell)
    return cell


def _time_shift(cell: Any, number: float, unit: str) -> Any:
    """Add an `INTERVAL`.  A month ends at its last day, and a date stays one if it can."""
    is_date = parse_value("date", str(cell)) and is_whole_days(number, unit)
    moment: date | datetime = _parse_operand("date" if is_date else "datetime", cell)
    if unit in SECONDS:
        return _to_sqlite_cell(computed("+", (moment, timedelta(seconds=number * SECONDS[unit]))))
    year, month = divmod(moment.year * 12 + moment.month - 1 + int(number * MONTHS[unit]), 12)
    return _to_sqlite_cell(
        moment.replace(year, month + 1, min(moment.day, monthrange(year, month + 1)[1]))
    )


def is_whole_days(number: float, unit: str) -> bool:
    """Return whether an `INTERVAL` consists of whole days."""
    return unit in MONTHS or number * SECONDS[unit] % SECONDS["day"] == 0


def define_sqlite_functions(db: sqlite3.Connection) -> list[str]:
    """Add collations and functions.  Return a list that gets the errors of the functions."""
    for scalar in TABLE:
        db.create_collation(scalar.name, partial(_compare_collated, scalar))
    functions: dict[str, Callable[..., Any]] = {
        "time_arithmetic": _time_arithmetic,
        "time_total": _time_total,
        "time_bound": _require_comparable_time_text,
        "time_shift": _time_shift,
        "cast_to": _cast,
    }
    return sqlite_decimals.register_decimal_functions(db, functions)
