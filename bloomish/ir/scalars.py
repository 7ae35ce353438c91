"""Python's types that are column types beside the built-in ones: Decimal, the times and UUID.

Each is one row of `TABLE`, and all other code reads that table.  Equal values have one form, so
that replicas agree: a `datetime` is in UTC, and a Decimal has no zeros after its second place.
"""

import decimal
import operator
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from functools import reduce
from struct import Struct
from typing import Any
from uuid import UUID


@dataclass(frozen=True)
class Scalar:
    """A type whose values are numbered in their order.

    - `code` marks its values in frames and stores, so it never changes.
    - `to_number` and `of_number` convert to a number of 128 bits, and back.  The number is an int,
      except for a Decimal, which is its own number.
    - `text` and `parse` convert to the text in JSON, CSV and SQLite, and back.  `schema` is the
      JSON Schema of that text.
    - `source` returns a value as Python.
    - `example` returns different values for different small ints.  For an amount, 0 gives zero.
    - `methods` has the result type of each method or attribute without arguments.
    """

    cls: type[Any]
    code: int
    to_number: Callable[[Any], Any]
    of_number: Callable[[Any], Any]
    text: Callable[[Any], str]
    parse: Callable[[str], Any]
    schema: Mapping[str, object]
    source: Callable[[Any], str]
    example: Callable[[int], Any]
    methods: Mapping[str, str] = field(default_factory=dict)

    @property
    def name(self) -> str:
        return self.cls.__name__

    def normalise(self, value: Any) -> Any:
        """Return the one form of a value, or raise ValueError with the reason."""
        if type(value) is datetime is self.cls and value.tzinfo is UTC and not value.fold:
            # Most values have this form already, and a round trip takes ten times as long.
            return value
        try:
            return self.of_number(self.to_number(value))
        except OverflowError:
            raise ValueError("it is out of range") from None

    def read(self, text: str) -> Any:
        """Return the value of a text, or raise ValueError."""
        try:
            value = self.parse(text.strip())
        except ValueError, ArithmeticError:
            shown = text[:100]
            example = self.text(self.example(1))
            raise ValueError(
                f"{shown!r} is not a {self.name}\n  help: write it like {example}"
            ) from None
        try:
            return self.normalise(value)
        except ValueError as fault:
            raise ValueError(f"{text[:100]!r}: {fault}") from None


# -------------------------------------------------------------------- Decimal

DIGITS = 38
"""A Decimal has at most this many digits."""
PLACES = 100
"""No digit of a Decimal is more than this many places from the point."""
_ROUNDED = decimal.Context(DIGITS, decimal.ROUND_HALF_EVEN)
_QUOTIENT = decimal.Context(28, decimal.ROUND_HALF_EVEN)  # Python's default
EXACT = decimal.Context(3 * PLACES, decimal.ROUND_HALF_EVEN)
_CENT = Decimal("0.01")
_DECIMAL_TEXT = r"^[-+]?([0-9]+\.?[0-9]*|\.[0-9]+)([eE][-+]?[0-9]+)?$"


def _normalize_decimal(value: Decimal) -> Decimal:
    if not value.is_finite():
        raise ValueError("NaN and Infinity are not values")
    if not value:
        return Decimal("0.00")
    if not -PLACES <= value.adjusted() < PLACES:
        raise OverflowError
    short = _ROUNDED.normalize(value)
    if short != value:
        raise ValueError(
            f"a Decimal has at most {DIGITS} digits\n"
            '  help: make it from text, as in `Decimal("0.1")`, and not from a float'
        )
    exponent = int(short.as_tuple().exponent)
    if exponent < -PLACES:
        raise OverflowError
    return short if exponent <= -2 else EXACT.quantize(short, _CENT)


def _parse_decimal(text: str) -> Decimal:
    if not re.fullmatch(_DECIMAL_TEXT, text):
        raise ValueError(text)
    return Decimal(text)


# ---------------------------------------------------------------------- times

EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
SECOND = timedelta(seconds=1)
_FIRST_DAY = EPOCH.toordinal()
_MICROSECOND = timedelta(microseconds=1)
_DURATION = (
    r"^(-?)P(?:([0-9]+)W)?(?:([0-9]+)D)?"
    r"(?:T(?:([0-9]+)H)?(?:([0-9]+)M)?(?:([0-9]+(?:\.[0-9]{1,6})?)S)?)?$"
)
_CLOCK = r"(?:(-?[0-9]+) days?, )?([0-9]+):([0-5][0-9]):([0-5][0-9](?:\.[0-9]{1,6})?)"


def _since_epoch(value: datetime) -> int:
    try:
        return (value - EPOCH) // _MICROSECOND
    except TypeError:
        raise ValueError(
            "it has no time zone\n  help: add one: `tzinfo=UTC` in Python, `Z` or `+02:00` in text"
        ) from None


def _datetime_source(value: datetime) -> str:
    parts = [*value.timetuple()[:6], value.microsecond]
    while len(parts) > 5 and not parts[-1]:
        parts.pop()
    return f"datetime({', '.join(map(str, parts))}, tzinfo=UTC)"


def _format_duration(value: timedelta) -> str:
    """Return a duration as in ISO 8601: `P3DT4H`."""
    size = abs(value)
    seconds = f"{size.seconds % 60}.{size.microseconds:06}".rstrip("0").rstrip(".")
    parts = (f"{size.seconds // 3600}H", f"{size.seconds // 60 % 60}M", f"{seconds}S")
    days = f"{size.days}D" if size.days else ""
    time = "".join(part for part in parts if part[:-1] != "0") or ("" if days else "0S")
    return f"{'-' * (value.days < 0)}P{days}{'T' * bool(time)}{time}"


def _parse_duration(text: str) -> timedelta:
    """Read ISO 8601, or what Python prints: `3 days, 4:00:00`."""
    if found := re.fullmatch(_CLOCK, text):
        sign = ""
        parts = ("0", *found.groups("0"))
    elif (found := re.fullmatch(_DURATION, text)) and text[-1] not in "PT":
        sign = found[1]
        parts = found.groups("0")[1:]
    else:
        raise ValueError(text)
    weeks, days, hours, minutes = map(int, parts[:4])
    microseconds = int(EXACT.scaleb(Decimal(parts[4]), 6))
    size = timedelta(days, 0, microseconds, 0, minutes, hours, weeks)
    return -size if sign else size


_OF_DATES = dict.fromkeys(("year", "month", "day", "weekday", "isoweekday"), "int")
_OF_DATES["isoformat"] = "str"

TABLE = (
    Scalar(
        Decimal,
        code=2,
        to_number=Decimal,
        of_number=_normalize_decimal,
        text="{:f}".format,
        parse=_parse_decimal,
        schema={"type": ["string", "number"], "pattern": _DECIMAL_TEXT},
        source='Decimal("{:f}")'.format,
        example=lambda number: _normalize_decimal(EXACT.multiply(number, Decimal("2.50"))),
    ),
    Scalar(
        date,
        code=3,
        to_number=lambda value: value.toordinal() - _FIRST_DAY,
        of_number=lambda days: date.fromordinal(days + _FIRST_DAY),
        text=date.isoformat,
        parse=date.fromisoformat,
        schema={"type": "string", "format": "date"},
        source=lambda value: f"date({value.year}, {value.month}, {value.day})",
        example=lambda number: date(2030, 1, 30) + timedelta(number),
        methods=_OF_DATES,
    ),
    Scalar(
        datetime,
        code=4,
        to_number=_since_epoch,
        of_number=lambda microseconds: EPOCH + _MICROSECOND * microseconds,
        text=datetime.isoformat,
        parse=lambda text: datetime.fromisoformat(text.upper()),
        schema={"type": "string", "format": "date-time"},
        source=_datetime_source,
        example=lambda number: datetime(2030, 1, 31, 8, tzinfo=UTC) + timedelta(hours=number),
        methods=_OF_DATES
        | dict.fromkeys(("hour", "minute", "second", "microsecond"), "int")
        | {"date": "date", "timestamp": "float"},
    ),
    Scalar(
        timedelta,
        code=5,
        to_number=lambda value: value // _MICROSECOND,
        of_number=lambda microseconds: _MICROSECOND * microseconds,
        text=_format_duration,
        parse=_parse_duration,
        schema={"type": ["string", "number"], "pattern": _DURATION},
        source=lambda value: repr(value).removeprefix("datetime."),
        example=lambda number: timedelta(days=number, hours=12 * number),
        methods={"days": "int", "seconds": "int", "total_seconds": "float"},
    ),
    Scalar(
        UUID,
        code=6,
        to_number=lambda value: value.int - (1 << 127),
        of_number=lambda number: UUID(int=number + (1 << 127)),
        text=str,
        parse=UUID,
        schema={"type": "string", "format": "uuid"},
        source='UUID("{}")'.format,
        example=lambda number: UUID(int=number % (1 << 62), version=4),
        methods={"hex": "str"},
    ),
)

ARITHMETIC = {
    (left, op, right): result
    for lefts, ops, rights, result in (
        ("Decimal", "+ - * / // %", "Decimal int", "Decimal"),
        ("int", "+ - * / // %", "Decimal", "Decimal"),
        ("date", "+ -", "timedelta", "date"),
        ("timedelta", "+", "date", "date"),
        ("date", "-", "date", "timedelta"),
        ("datetime", "+ -", "timedelta", "datetime"),
        ("timedelta", "+", "datetime", "datetime"),
        ("datetime", "-", "datetime", "timedelta"),
        ("timedelta", "+ - %", "timedelta", "timedelta"),
        ("timedelta", "* /", "int float", "timedelta"),
        ("int float", "*", "timedelta", "timedelta"),
        ("timedelta", "//", "int", "timedelta"),
        ("timedelta", "/", "timedelta", "float"),
        ("timedelta", "//", "timedelta", "int"),
    )
    for left in lefts.split()
    for op in ops.split()
    for right in rights.split()
}
"""The operators that these types have, and the types of their results."""

BY_NAME = {scalar.name: scalar for scalar in TABLE}
BY_CLASS = {scalar.cls: scalar for scalar in TABLE}
BY_CODE = {scalar.code: scalar for scalar in TABLE}
NAMES: dict[str, Any] = {scalar.name: scalar.cls for scalar in TABLE} | {"UTC": UTC}
"""The names in the `source` of values."""
AMOUNTS = frozenset(name for name in BY_NAME if ARITHMETIC.get((name, "+", name)) == name)
"""The types that have sums and negative values."""


def offset_value(value: Any, steps: int) -> Any:
    """Return the value that lies `steps` steps after `value`, or `value` if there is none.

    The step of a Decimal is 0.01.
    """
    scalar = BY_CLASS[type(value)]
    try:
        if scalar.cls is Decimal:
            return _normalize_decimal(_CENT.fma(steps, value, EXACT))
        return scalar.of_number(scalar.to_number(value) + steps)
    except ValueError, OverflowError:
        return value


def defining_module(name: str) -> str:
    """Return the module that has one of `NAMES`."""
    return BY_NAME[name].cls.__module__ if name in BY_NAME else "datetime"


def scalar_type_of(value: object) -> Scalar | None:
    """Return the type of a value, which may be of a subclass; None if it is not in the table."""
    return next((BY_CLASS[cls] for cls in type(value).__mro__ if cls in BY_CLASS), None)


# ----------------------------------------------------------------- arithmetic

_OPERATORS: dict[str, tuple[Callable[[Any, Any], Any], Callable[[Any, Any], Any]]] = {
    "+": (operator.add, _ROUNDED.add),
    "-": (operator.sub, _ROUNDED.subtract),
    "*": (operator.mul, _ROUNDED.multiply),
    "/": (operator.truediv, _QUOTIENT.divide),
    "//": (operator.floordiv, _ROUNDED.divide_int),
    "%": (operator.mod, _ROUNDED.remainder),
}
"""For each operator: its function for any values, and its function for Decimals, which ignores the
thread's decimal context."""


# The causes of failures that can be named without any value.
OVERFLOW = "an overflow"
DIVISION_BY_ZERO = "a division by zero"


class Incomputable(ValueError):
    """Arithmetic has failed for one of these causes."""

    def __init__(self, message: str, cause: str) -> None:
        super().__init__(message)
        self.cause = cause


def computed(op: str, operands: Sequence[Any]) -> Any:
    """Return `a op b`, or `-a`; raise ValueError.  The engine calls this, too."""
    if len(operands) == 1:
        if type(operands[0]).__name__ not in AMOUNTS:
            raise ValueError(f"-{operands[0]!r}: not a number")
        return computed("*", (operands[0], -1))
    a, b = operands
    result = ARITHMETIC.get((type(a).__name__, op, type(b).__name__))
    if result is None:
        raise ValueError(f"{a!r} {op} {b!r}: not two numbers")
    if op in ("/", "//", "%") and not b:
        raise Incomputable(f"{a!r} {op} {b!r}: division by zero", DIVISION_BY_ZERO)
    try:
        value = _OPERATORS[op][result == "Decimal"](a, b)
        return BY_NAME[result].normalise(value) if result in BY_NAME else value
    except ArithmeticError, ValueError:
        raise Incomputable(f"{a!r} {op} {b!r}: overflow", OVERFLOW) from None


def total(name: str, values: Sequence[Any]) -> Any:
    """Return the "sum" or "avg" of values, whatever their order; raise ValueError."""
    kinds = sorted({type(value).__name__ for value in values})
    if len(kinds) > 1 or kinds[0] not in AMOUNTS:
        raise ValueError(f"{name} of values of type {' and '.join(kinds)}")
    scalar = BY_NAME[kinds[0]]
    numbers = map(scalar.to_number, values)
    try:
        if scalar.cls is Decimal:
            rounded = _normalize_decimal(_ROUNDED.plus(reduce(EXACT.add, numbers)))
        else:
            rounded = scalar.of_number(sum(numbers))
    except OverflowError:
        raise Incomputable(f"{name}: overflow", OVERFLOW) from None
    return computed("/", (rounded, len(values))) if name == "avg" else rounded


# -------------------------------------------------------------------- formats

_NARROW = Struct(">bq")


def to_extension(value: Any) -> tuple[int, bytes]:
    """Return the code and the bytes of a value in MessagePack; raise TypeError or ValueError.

    The value is `number * 10 ** exponent`.  The exponent has one byte, and the number 8 or 16.
    """
    scalar = BY_CLASS.get(type(value)) or scalar_type_of(value)
    if scalar is None:
        raise TypeError(f"{value!r} ({type(value).__name__}) cannot be sent")
    if scalar.cls is datetime and value.tzinfo is UTC:  # a shortcut for the most frequent case
        return scalar.code, _NARROW.pack(0, _since_epoch(value))
    number = scalar.to_number(scalar.normalise(value))
    exponent = 0
    if scalar.cls is Decimal:
        exponent = int(_ROUNDED.normalize(number).as_tuple().exponent)
        number = int(EXACT.scaleb(number, -exponent))
    if -(1 << 63) <= number < 1 << 63:
        return scalar.code, _NARROW.pack(exponent, number)
    return scalar.code, exponent.to_bytes(signed=True) + number.to_bytes(16, signed=True)


def from_extension(code: int, data: bytes) -> Any:
    """Return the value that `to_extension` wrote; raise ValueError."""
    scalar = BY_CODE.get(code)
    if scalar is None or len(data) not in (9, 17) or (data[0] and scalar.cls is not Decimal):
        raise ValueError(f"extension {code} of {len(data)} bytes is not a value")
    number: Any = int.from_bytes(data[1:], signed=True)
    if scalar.cls is Decimal:
        number = EXACT.scaleb(number, int.from_bytes(data[:1], signed=True))
    try:
        return scalar.of_number(number)
    except OverflowError:
        raise ValueError(f"a {scalar.name} is out of range") from None


def to_tagged(value: object) -> dict[str, str] | None:
    """Return JSON that tells the type, as in `{"$date": "2030-01-31"}`; None for other values."""
    scalar = BY_CLASS.get(type(value))
    return {f"${scalar.name}": scalar.text(value)} if scalar else None


def from_tagged(data: Mapping[str, object]) -> Any:
    """Return the value that `to_tagged` wrote, or None for another object; raise ValueError."""
    if len(data) == 1:
        ((tag, text),) = data.items()
        if tag[:1] == "$" and tag[1:] in BY_NAME and isinstance(text, str):
            return BY_NAME[tag[1:]].read(text)
    return None
