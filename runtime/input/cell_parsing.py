"""Reads the cells of a table as values, also as the spreadsheets of other countries write them.

An ambiguous number needs another one that shows the decimal mark, earlier in the table or within
its first 200 lines.  There are two exceptions.  `1.234` in a `float` column has a decimal point,
unless semicolons separate the cells.  `"1,234"` in an `int` column is 1234 if commas separate the
cells.  An `int` such as `1.23457E+11` is refused, because the spreadsheet has dropped its last
digits.
"""

import json
import logging
import re
import unicodedata
from collections.abc import Callable
from datetime import timedelta
from decimal import Decimal
from functools import cache, lru_cache, partial
from itertools import repeat
from typing import Any

from bloomish import ir
from bloomish.ir.errors import Message
from bloomish.ir.json_documents import DOCUMENT, encode
from bloomish.ir.scalars import BY_NAME, from_tagged
from bloomish.ir.sets import set_of
from bloomish.lattices.builtin_lattice_types import is_optional
from bloomish.lattices.values import DEPTH, truncated_repr
from bloomish.runtime.input.day_parsing import AmbiguousCell, with_iso_day
from bloomish.runtime.input.json_values import FLOAT, INFINITIES, SET, json_shape
from bloomish.runtime.input.time_parsing import TimeParser

_TRUE = "true t yes y 1 wahr ja vrai oui verdadero verdadeiro vero waar sant prawda истина"
_FALSE = "false f no n 0 falsch nein faux non falso onwaar falskt fałsz ложь"
_BOOLS = dict.fromkeys(_TRUE.split(), True) | dict.fromkeys(_FALSE.split(), False)
NULLS = ("", "\\N")
"""The cells that stand for None."""
_HEX = re.compile(r'\\x((?:[0-9a-f]{2})*)|\{"bytes": ?"((?:[0-9a-f]{2})*)"\}')
_NULLS_OF_NUMBERS = ("null", "na", "n/a", "#n/a")
_WITHOUT_NULL_WORDS = ("str", "Address", "bytes", "Any", "Json")
_NOT_JSON = {"str", "Address", "bytes", "int", "float", "bool", "Bool", *BY_NAME}
_PLAIN_NUMBER = re.compile(r"-?\d{1,40}(\.\d{1,40})?", re.ASCII)
_JSON_NUMBER = re.compile(r"-?(0|[1-9]\d{0,39})(\.\d{1,40})?([eE][-+]?\d{1,3})?", re.ASCII)
_NEGATIVE = re.compile(r"\((.*)\)|-(.*)|(.*)-", re.DOTALL)


def _number_pattern(mark: str, group: str) -> re.Pattern[str]:
    """Return a pattern for numbers with this decimal mark and this thousands separator.

    It also accepts groups of two digits, as written in India.
    """
    grouped = rf"[1-9]\d{{0,2}}(?:[{group} '\u2019]\d{{2,3}})*[{group} '\u2019]\d{{3}}"
    return re.compile(rf"\+?(?=[{mark}]?\d)({grouped}|\d*)(?:[{mark}](\d*))?([eE][-+]?\d{{1,4}})?")


_NOTATIONS = {".": _number_pattern(".", ","), ",": _number_pattern(",", ".")}
_MARKS = {".": "point", ",": "comma"}


class QuotedCell(str):
    """A cell that is text because of its quotes, and would be None without them."""


class NumberParser:
    """Reads the numbers of one table, which all have the same decimal mark.

    `1,234` may mean 1234 or 1.234.  It is read only if another number of the table shows which mark
    is the decimal mark. Without a separator, the numbers are arguments of a command, where a point
    is a decimal point.
    """

    def __init__(self, separator: str = "") -> None:
        self._separator = separator
        self._mark = ""
        self._example = ""

    @property
    def known_decimal_mark(self) -> tuple[str, str]:
        """The decimal mark, and the cell that has shown it.  Both are empty at first."""
        return self._mark, self._example

    @known_decimal_mark.setter
    def known_decimal_mark(self, known: tuple[str, str]) -> None:
        self._mark, self._example = known

    def go_on_from(self, example: str) -> None:
        """Take the decimal mark that a cell has shown, or for which it was read with a point."""
        self.learn_decimal_mark(example)
        if example and not self._mark:
            self.known_decimal_mark = ".", example

    def learn_decimal_mark(self, cell: str) -> None:
        """Note the decimal mark of a cell, if it is the first that shows one."""
        if (not self._mark or self._is_guess) and len(
            readings := _values_by_decimal_mark(cell)
        ) == 1:
            if self._mark in ("", *readings):
                (self._mark,) = readings
                self._example = cell

    @property
    def _is_guess(self) -> bool:
        """Whether the decimal mark was only guessed, from an ambiguous float such as `1.234`."""
        return (
            bool(self._separator)
            and "." in self._example
            and depends_on_decimal_mark(self._example)
        )

    def may_be_misread(self, type_name: str) -> bool:
        """Return whether a point in a cell of this type is not known to be a decimal point."""
        if type_name == "Decimal":
            return self._mark != "." or self._is_guess
        return type_name == "float" and self._mark != "."

    def parse_int(self, cell: str) -> int:
        """Return a cell as an int, or raise ValueError."""
        try:
            return int(cell)
        except ValueError:
            number = self._parse_decimal(cell, "an int")
        if number != number.to_integral_value() or number.adjusted() > 18:
            raise ValueError(f"{truncated_repr(cell)} is not an int")
        if number.adjusted() > 10 and int(number.as_tuple().exponent) > 0:
            raise ValueError(
                Message(
                    f"{cell!r} may have lost digits: spreadsheets round long numbers like this",
                    "format the column as a number without decimals, and save it again",
                )
            )
        return int(number)

    def parse_float(self, cell: str) -> float:
        """Return a cell as a float, or raise ValueError."""
        if self._mark == "." or "." not in cell:
            try:
                return float(cell)
            except ValueError:
                pass
        return float(self._parse_decimal(cell, "a float"))

    def parse_decimal(self, cell: str) -> Decimal:
        """Return a cell as a Decimal, or raise ValueError."""
        if self._mark == "." and _PLAIN_NUMBER.fullmatch(cell) and not self._is_guess:
            return Decimal(cell)
        return self._parse_decimal(cell, "a Decimal")

    def _parse_decimal(self, cell: str, kind: str) -> Decimal:
        readings = _values_by_decimal_mark(cell)
        if not readings:
            raise ValueError(f"{truncated_repr(cell)} is not {kind}")
        if "." not in cell and "," not in cell and len(readings) == 2:
            return readings["."]
        self.learn_decimal_mark(cell)
        if not self._mark and self._uses_decimal_point(cell, kind):
            self._mark = "."
            self._example = cell
        if not self._mark or (kind == "a Decimal" and self._is_guess and len(readings) == 2):
            raise AmbiguousCell(
                Message(
                    f"{cell!r} is ambiguous: it can be {readings['.']} or {readings[',']}",
                    "save the numbers without separators of thousands; if this is a decimal "
                    f"mark, add a zero: {cell}0",
                )
            )
        if self._mark not in readings:
            raise ValueError(
                Message(
                    f"{truncated_repr(cell)} does not go with {self._example!r}, which was read "
                    f"with a decimal {_MARKS[self._mark]}",
                    "write all numbers in one way",
                )
            )
        return readings[self._mark]

    def _uses_decimal_point(self, cell: str, kind: str) -> bool:
        """Return whether to read an ambiguous cell with `.` as its decimal mark."""
        if kind == "an int":
            return "," in cell and self._separator in (",", "")
        if kind == "a Decimal":
            return "." in cell and not self._separator
        return "." in cell and self._separator != ";"


def _values_by_decimal_mark(cell: str) -> dict[str, Decimal]:
    """Return the value of a cell for each decimal mark with which it is a valid number."""
    if len(cell) > 400 or not all(
        character.isdecimal() or not character.isdigit() for character in cell
    ):  # not 10²
        return {}
    text = unicodedata.normalize("NFKC", cell).replace("\u2212", "-").strip()
    sign = ""
    if negative := _NEGATIVE.fullmatch(text):
        text = negative[negative.lastindex or 0]
        sign = "-"
    readings = {}
    for mark, notation in _NOTATIONS.items():
        if found := notation.fullmatch(text):
            integer_part, fraction, exponent = found.groups("")
            digits = "".join(filter(str.isdecimal, integer_part))
            readings[mark] = Decimal(f"{sign}{digits}.{fraction}{exponent}")
    return readings


def non_null_type(column: ir.Column) -> ir.Type | None:
    """Return the type of the values other than None, for a column whose cells may be empty."""
    kind, parts = json_shape(column.type)
    return parts[0] if kind == "optional" else column.nullable


def cell_parser(
    column: ir.Column, numbers: NumberParser, times: TimeParser | None = None
) -> Callable[[str], object]:
    """Return the function that reads a cell of a column, or raises ValueError.

    Without `times`, a time must be in ISO 8601.
    """
    inner = non_null_type(column)
    if inner is None:
        return _parser_for_type(column.type, numbers, times)
    parse = _parser_for_type(inner, numbers, times)
    is_text = isinstance(inner, ir.Plain) and inner.name in _WITHOUT_NULL_WORDS
    if is_text:
        nulls = (*NULLS, "NULL") if inner == DOCUMENT else NULLS
        return lambda cell: None if cell in nulls and type(cell) is not QuotedCell else parse(cell)
    return lambda cell: None if cell in NULLS or cell.lower() in _NULLS_OF_NUMBERS else parse(cell)


def holds_json(column: ir.Column) -> bool:
    """Return whether the cells of a column are JSON, also where the value is a text."""
    type_ = non_null_type(column) or column.type
    return json_shape(type_)[0] != "plain" or getattr(type_, "name", "") not in _NOT_JSON


def may_be_empty(column: ir.Column) -> bool:
    """Return whether an empty cell of a column is None."""
    return non_null_type(column) is not None


@lru_cache(16)
def depends_on_decimal_mark(cell: str) -> bool:
    """Return whether the value of a cell depends on the decimal mark, as that of `1,234` does."""
    return len({*_values_by_decimal_mark(cell).values()}) > 1


def holds_numbers(column: ir.Column) -> bool:
    """Return whether the cells of a column are numbers."""
    type_ = non_null_type(column) or column.type
    return (
        isinstance(type_, ir.Plain)
        and type_.name in ("int", "float", "Decimal")
        and not type_.choices
    )


def holds_days(column: ir.Column) -> bool:
    """Return whether the cells of a column are dates or times."""
    type_ = non_null_type(column) or column.type
    return isinstance(type_, ir.Plain) and type_.name in ("date", "datetime")


def _parser_for_type(
    type_: ir.Type, numbers: NumberParser, times: TimeParser | None
) -> Callable[[str], object]:
    if isinstance(type_, ir.TupleOf):
        return partial(_parse_json_cell, type_=type_, times=times)
    if isinstance(type_, ir.Plain) and type_.choices:
        spelled = dict(zip(type_.members, type_.choices, strict=False))
        spelled |= {str(choice): choice for choice in type_.choices}
        return lambda cell: spelled.get(cell, spelled.get(cell.strip(), cell))
    parsers: dict[str, Callable[[str], object]] = {
        "str": str,
        "Address": str,
        "bytes": _parse_bytes,
        "int": numbers.parse_int,
        "float": numbers.parse_float,
        "bool": _parse_bool,
        "Bool": _parse_bool,
        "Any": _parse_any,
        **{name: scalar.read for name, scalar in BY_NAME.items()},
        "Decimal": numbers.parse_decimal,
        "date": (times or TimeParser()).read_date,
        "datetime": times.read if times else _parse_zoned_time,
    }
    return parsers.get(type_.name, partial(_parse_json_cell, type_=type_, times=times))


def _parse_zoned_time(cell: str) -> object:
    return BY_NAME["datetime"].read(with_iso_day(cell))


def _parse_bytes(cell: str) -> bytes:
    found = _HEX.fullmatch(cell)
    return bytes.fromhex(found[found.lastindex or 0]) if found else cell.encode()


def _parse_bool(cell: str) -> bool:
    try:
        return _BOOLS[cell.strip().lower()]
    except KeyError:
        raise ValueError(f"{truncated_repr(cell)} is not true or false") from None


def _parse_any(cell: str) -> object:
    try:
        value = parse_json(cell)
    except ValueError:
        return cell
    return _json_to_any(value)


def _parse_json_cell(cell: str, type_: ir.Type, times: TimeParser | None) -> object:
    try:
        return json_to_typed_value(parse_json(cell), type_, times)
    except ValueError as fault:
        raise ValueError(f"{truncated_repr(cell)} cannot be read as JSON: {fault}") from None


def _object_without_duplicates(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    found = dict(pairs)
    if len(found) < len(pairs):
        twice = next(key for key, _ in pairs if found.pop(key, found) is found)
        raise ValueError(f"an object has the key {truncated_repr(twice)} twice")
    return found


class _LongFloat(float):
    """A number in JSON with more digits than a float keeps.  A Decimal gets them all."""

    digits: str


def _parse_json_float(digits: str) -> float:
    if len(digits) <= 16:
        return float(digits)
    number = _LongFloat(digits)
    number.digits = digits
    return number


JSON = json.JSONDecoder(object_pairs_hook=_object_without_duplicates, parse_float=_parse_json_float)
"""Refuses an object that has a key twice, where `json.loads` would keep the last value."""


def parse_json(text: str) -> Any:
    """Return the value of a JSON text, or raise ValueError."""
    try:
        return JSON.decode(text)
    except RecursionError:
        raise ValueError("it is nested too deeply") from None


def json_to_typed_value(
    value: object, type_: ir.Type | None, times: TimeParser | None = None
) -> object:
    """Turn a JSON value into one for a type.  Raise ValueError.

    An object for a record names its fields, and may leave out the optional ones.  With `times`, the
    value is from a file or a source, where a number may also be written as a text.
    """
    if isinstance(type_, ir.Plain) and type_.of is None:
        if times and type_.name == "datetime" and type(value) in (str, int, float, _LongFloat):
            return times.read(getattr(value, "digits", None) or str(value))
        if times and type_.name == "date" and isinstance(value, str):
            return times.read_date(value)
        if times and type_.name in ("int", "float") and isinstance(value, str):
            value = parse_json(value) if _JSON_NUMBER.fullmatch(value) else value
        return _json_to_scalar(value, type_.name)
    kind, parts = json_shape(type_)
    if kind == "optional":
        return None if value is None else json_to_typed_value(value, parts[0], times)
    if isinstance(value, dict) and isinstance(type_, ir.TupleOf) and type_.fields:
        fields = dict(zip(type_.fields, parts, strict=True))
        if not all(name in fields and is_optional(fields[name]) for name in value.keys() ^ fields):
            raise ValueError(f"a {type_.record} has the fields {', '.join(type_.fields)}")
        value = [value.get(field) for field in type_.fields]
    elif isinstance(value, dict) and isinstance(type_, ir.Lattice) and type_.name == "MapUnion":
        value = [*value.items()]
    elif isinstance(value, dict) and isinstance(type_, ir.Plain):
        raise ValueError(f"{truncated_repr(value)} is not an array")
    if isinstance(value, (list, tuple)):
        if kind == "tuple" and len(value) == len(parts):
            return tuple(map(json_to_typed_value, value, parts, repeat(times)))
        if kind in ("list", "object"):
            item = parts[0] if kind == "list" else ir.TupleOf(parts)
            return tuple([json_to_typed_value(element, item, times) for element in value])
    return from_json(value)


def _json_to_scalar(value: object, name: str) -> object:
    if name == "Any":
        return _json_to_any(value)
    if name == DOCUMENT.name:
        return encode(value)
    if name == "float" and isinstance(value, str):
        return INFINITIES.get(value, value)
    if name == "int" and isinstance(value, float):
        return _int_if_integral(value)
    if scalar := BY_NAME.get(name):
        if isinstance(value, str):
            return scalar.read(value)
        if name in ("Decimal", "timedelta") and type(value) in (int, float, _LongFloat):
            number = BY_NAME["Decimal"].read(getattr(value, "digits", None) or repr(value))
            try:
                return number if name == "Decimal" else timedelta(seconds=float(number))
            except OverflowError:
                raise ValueError(f"{value} seconds are too long for a timedelta") from None
    return from_json(value)


def _json_to_any(value: object) -> object:
    converted = from_json(value)
    if _has_lost_an_object(value, converted):
        _warn_of_object()
    return converted


def _has_lost_an_object(value: object, converted: object) -> bool:
    """Return whether an object has become pairs, and not the bytes or scalar that it stands for."""
    if not isinstance(converted, tuple):
        return False
    if isinstance(value, list):
        return any(map(_has_lost_an_object, value, converted))
    return isinstance(value, dict)


@cache  # once in a process
def _warn_of_object() -> None:
    logging.getLogger("bloomish.text").warning(
        "warning: a JSON object in a column of type Any becomes a list of pairs\n"
        "  help: declare the column as `Json`, which gives any JSON value back unchanged"
    )


def _int_if_integral(value: float) -> object:
    """Return `1.0` as an int.  From 2**53 on, keep the float, because it may have lost digits."""
    number = Decimal(getattr(value, "digits", None) or value)
    is_int = abs(value) < 2**53 and number == number.to_integral_value()
    return int(number) if is_int else float(value)


def from_json(value: object, depth: int = 0) -> object:
    """Turn a JSON value into a value of the language.  An object is a map, bytes or a scalar.

    Raise ValueError if the hexadecimal text of bytes is invalid, or the value is far too deep.
    """
    if depth > 2 * DEPTH:  # the type of the column decides about the exact limit
        raise ValueError(f"a value is nested deeper than {DEPTH}")
    if isinstance(value, list):
        return tuple([from_json(item, depth + 1) for item in value])
    if isinstance(value, dict):
        if set(value) == {"bytes"} and isinstance(value["bytes"], str):
            try:
                return bytes.fromhex(value["bytes"])
            except ValueError:
                raise ValueError(
                    f"{truncated_repr(value['bytes'])} is not bytes in hexadecimal"
                ) from None
        if set(value) == {SET} and isinstance(value[SET], list):
            return set_of(from_json(item, depth + 1) for item in value[SET])
        if set(value) == {FLOAT} and value[FLOAT] in [*INFINITIES]:
            return INFINITIES[value[FLOAT]]
        if (scalar := from_tagged(value)) is not None:
            return scalar
        return tuple([(key, from_json(item, depth + 1)) for key, item in value.items()])
    return float(value) if type(value) is _LongFloat else value
