"""Reads what PostgreSQL's `COPY ... TO` writes, in its formats `text` and `csv`.

Nothing is guessed here, and no cell is cleaned: a dump was written by a program.
"""

import codecs
import json
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from datetime import timedelta
from decimal import Decimal
from functools import partial
from itertools import repeat
from typing import Any

from bloomish import ir
from bloomish.ir.errors import Message, pluralize
from bloomish.ir.scalars import BY_NAME
from bloomish.lattices.values import INT_MAX, INT_MIN, truncated_repr
from bloomish.runtime.input.cell_parsing import json_to_typed_value, parse_json
from bloomish.runtime.input.csv_layout import ABSENT, format_names
from bloomish.runtime.input.json_values import FLOAT, SET, json_shape
from bloomish.runtime.input.row_reader import RowBatch, RowReader
from bloomish.runtime.input.time_parsing import TimeParser

Cells = Sequence[str | None]

_ESCAPE = re.compile(r"\\(?:([0-7]{1,3})|x([0-9A-Fa-f]{1,2})|(.))", re.DOTALL)
_CONTROLS = dict(zip("bfnrtv", "\b\f\n\r\t\v", strict=True))
_CSV_CELL = re.compile(r'"((?>(?:[^"]++|"")*))"(?=,|\Z)|([^,"]*+)(?=,|\Z)')
_ARRAY_PART = re.compile(r'([{}])|"((?>(?:[^"\\]|\\.)*))"|([^{},"]+)|,', re.DOTALL)
_INTERVAL = re.compile(r"(?:([-+]?\d+) days?)? ?(?:([-+]?)(\d+):(\d\d):(\d\d(?:\.\d+)?))?")
_BYTE = re.compile(rb"\\(\\|[0-3][0-7]{2})?")
_NUMBER = re.compile(r"[-+]?(\d+\.?\d*|\.\d+)([eE][-+]?\d{1,6})?", re.ASCII)
_BOOLS = {"t": True, "true": True, "1": True, "f": False, "false": False, "0": False}
_TAGS = {"bytes", SET, FLOAT, *(f"${name}" for name in BY_NAME)}
"""An object with only one of these keys is a single value, as `query --postgresql` writes it."""
_ANY = ir.Plain("Any")


def read_dump_batches(
    reader: RowReader, lines: Iterable[bytes], is_csv: bool, has_header: bool | None = None
) -> Iterator[RowBatch]:
    """Yield the rows of a dump, or raise BadRow.

    Unless `has_header` says otherwise, a first row with exactly the column names is a header.
    """
    parsers = [
        _parser_for_type(column.nullable or column.type, reader.times) for column in reader.columns
    ]
    order: Sequence[int] = range(len(parsers))
    width = len(parsers)
    for number, record in _split_records(_data_lines(reader, lines, is_csv), is_csv):
        hint = ""
        try:
            text = record.decode(reader.encoding).removesuffix("\n").removesuffix("\r")
            cells = _split_csv_cells(text) if is_csv else [*map(_unescape, text.split("\t"))]
            names = [cell or "" for cell in cells] if number == 1 else []
            if names and has_header is None:
                has_header, hint = _is_header(reader, names)
            if names and has_header:
                order = _header_positions(reader, names)
                width = len(cells)
                for at, cell_index in enumerate(order):
                    if cell_index == ABSENT:
                        parsers[at] = reader.default_parser(reader.columns[at])
                continue
            if len(cells) != width:
                raise ValueError(
                    f"{pluralize(len(cells), 'cell')} for {pluralize(width, 'column')}"
                )
            row = reader.row([cells[place] for place in order], parsers)
        except UnicodeDecodeError:
            raise reader.bad_row_error(
                number, "this is not UTF-8\n  help: add `ENCODING 'UTF8'`"
            ) from None
        except ValueError as fault:
            why = Message.of(fault)
            raise reader.bad_row_error(
                number, Message(why.headline, hint) if hint else why
            ) from None
        if hint:
            reader.note(1, f"this line is loaded as a row; {hint}")
        yield RowBatch([number], [row])


def _data_lines(reader: RowReader, lines: Iterable[bytes], is_csv: bool) -> Iterator[bytes]:
    """Yield the lines before the end marker, without a byte order mark."""
    numbered = enumerate(lines, 1)
    in_quotes = False
    for number, line in numbered:
        line = line.removeprefix(codecs.BOM_UTF8) if number == 1 else line
        if not in_quotes and line in (b"\\.", b"\\.\n", b"\\.\r\n"):
            if any(rest.strip() for _, rest in numbered):
                reader.note(number, "`\\.` ends the data, so the lines below it are not loaded")
            return
        in_quotes ^= is_csv and line.count(b'"') % 2 == 1
        if line:
            yield line


def _split_records(lines: Iterable[bytes], is_csv: bool) -> Iterator[tuple[int, bytes]]:
    """Yield each row with its first line.  In CSV, a quoted cell may have more lines."""
    begun: list[bytes] = []
    number = quotes = 0
    for number, line in enumerate(lines, 1):
        begun.append(line)
        quotes += line.count(b'"') if is_csv else 0
        if quotes % 2 == 0:
            yield number + 1 - len(begun), b"".join(begun)
            begun.clear()
    if begun:
        yield number + 1 - len(begun), b"".join(begun)


def _is_header(reader: RowReader, cells: Sequence[str]) -> tuple[bool, str]:
    """Return whether a first row is a header.  If it only resembles one, also return a hint."""
    if {*cells} <= {*reader.names.names} and reader.names.has_required_columns(cells):
        reader.note(1, "this line is read as a header; if it is a row, add `--no-header`")
        return True, ""
    return False, "if it is a header, add `--header`" * bool(
        reader.names.count_named_columns(cells)
    )


def _header_positions(reader: RowReader, names: Sequence[str]) -> Sequence[int]:
    """Return the position of each column in a header."""
    order, extra = reader.names.match_header(names)
    if extra:
        reader.note(1, f"these columns are ignored: {format_names(extra)}")
    return order


def _unescape(cell: str) -> str | None:
    def decode_escape(found: re.Match[str]) -> str:
        if found[3] is not None:
            return _CONTROLS.get(found[3], found[3])
        code = int(found[1], 8) if found[1] else int(found[2], 16)
        if code > 127:
            raise ValueError(f"{found[0]} is a byte and no character: `COPY` does not write it")
        return chr(code)

    return None if cell == "\\N" else _ESCAPE.sub(decode_escape, cell)


def _split_csv_cells(text: str) -> Cells:
    cells: list[str | None] = []
    at = 0
    while at <= len(text):
        if (found := _CSV_CELL.match(text, at)) is None:
            raise ValueError(
                "not the CSV of `COPY`: a quote is not closed, or stands inside a cell"
            )
        cells.append(found[2] or None if found[1] is None else found[1].replace('""', '"'))
        at = found.end() + 1
    return cells


def _parser_for_type(type_: ir.Type, times: TimeParser) -> Callable[[Any], object]:
    """Return a function that parses a cell or an item of an array.  NULL becomes None."""
    kind, parts = json_shape(type_)
    parse: Callable[[Any], object]
    if kind == "optional":
        return _parser_for_type(parts[0], times)
    if kind in ("list", "tuple"):
        parse = partial(
            _parse_sequence,
            type_,
            [_parser_for_type(part_type, times) for part_type in parts],
            times,
        )
    elif isinstance(type_, ir.Plain) and type_.choices:
        spelled = dict(zip(type_.members, type_.choices, strict=False))
        spelled |= {str(choice): choice for choice in type_.choices}
        parse = partial(_parse_choice, spelled)
    else:
        own: dict[str, Callable[[Any], object]] = {
            **{name: scalar.read for name, scalar in BY_NAME.items()},
            "str": str,
            "Address": str,
            "bytes": _parse_bytea,
            "int": _parse_int,
            "float": _parse_float,
            "bool": _parse_bool,
            "Bool": _parse_bool,
            "timedelta": parse_interval,
            "datetime": times.read,
        }
        parse = own.get(getattr(type_, "name", "")) or partial(_parse_json_cell, type_, times)

    def parse_cell(cell: Any) -> object:
        if isinstance(cell, list) and kind not in ("list", "tuple"):
            raise ValueError("the array has too many dimensions")
        return None if cell is None else parse(cell)

    return parse_cell


def _parse_sequence(
    type_: ir.Type, parsers: Sequence[Callable[[Any], object]], times: TimeParser, cell: Any
) -> object:
    """Read an array, or the JSON of a column of type `json`."""
    is_list = json_shape(type_)[0] == "list"
    if isinstance(cell, str):
        if cell.startswith("[") or (
            isinstance(type_, ir.TupleOf) and type_.fields and _is_json_object(cell)
        ):
            return _parse_json_cell(type_, times, cell)
        cell = _parse_array(cell)
    if is_list:
        return tuple(map(parsers[0], cell))
    if len(cell) != len(parsers):
        raise ValueError(f"{pluralize(len(cell), 'item')} for a tuple of {len(parsers)}")
    return tuple(parse(item) for parse, item in zip(parsers, cell, strict=True))


def _parse_array(text: str) -> list[Any]:
    """Return `{a,"b c",NULL}` as a list of texts, lists and None."""
    open_: list[list[Any]] = [[]]
    at = 0
    while (found := _ARRAY_PART.match(text, at)) and (len(open_) > 1 or not at):
        at = found.end()
        if found[1] == "{":
            open_.append([])
            open_[-2].append(open_[-1])
        elif found[1] and len(open_) > 1:
            open_.pop()
        elif found[2] is not None:
            open_[-1].append(re.sub(r"(?s)\\(.)", r"\1", found[2]))
        elif found[3]:
            open_[-1].append(None if found[3] == "NULL" else found[3])
    if at < len(text) or len(open_) > 1 or not text.startswith("{"):
        raise ValueError(f"{truncated_repr(text)} is not an array")
    (array,) = open_[0]
    return list(array)


def _is_json_object(cell: str) -> bool:
    return bool(re.match(r'\{\s*(\}|"(?:[^"\\]|\\.)*"\s*:)', cell))


def _parse_choice(spelled: Mapping[str, object], cell: str) -> object:
    return spelled.get(cell, cell)


def _parse_bool(cell: str) -> bool:
    if cell not in _BOOLS:
        raise ValueError(f"{truncated_repr(cell)} is not true or false")
    return _BOOLS[cell]


def _parse_bytea(cell: str) -> bytes:
    """Read both forms of `bytea_output`: `hex` and `escape`."""

    def byte(found: re.Match[bytes]) -> bytes:
        if found[1] is None:
            raise ValueError
        return b"\\" if found[1] == b"\\" else bytes([int(found[1], 8)])

    try:
        return bytes.fromhex(cell[2:]) if cell.startswith("\\x") else _BYTE.sub(byte, cell.encode())
    except ValueError:
        raise ValueError(f"{truncated_repr(cell)} is not a bytea") from None


def _parse_int(cell: str) -> int:
    if not _NUMBER.fullmatch(cell):
        raise ValueError(f"{truncated_repr(cell)} is not an int")
    number = Decimal(cell)
    if not INT_MIN <= number <= INT_MAX or number != number.to_integral_value():
        raise _precision_loss_error(cell, "an int")
    return int(number)


def _parse_float(cell: str) -> float:
    """Read a float.  Refuse a number whose digits the float does not give back."""
    if cell in ("Infinity", "-Infinity", "NaN"):
        return float(cell)
    if not _NUMBER.fullmatch(cell):
        raise ValueError(f"{truncated_repr(cell)} is not a float")
    value = float(cell)
    number = Decimal(cell)
    digits = len(number.as_tuple().digits)
    if number != Decimal(repr(value)) and number != Decimal(f"{value:.{digits - 1}e}"):
        raise _precision_loss_error(cell, "a float")
    return value


def _precision_loss_error(number: str, kind: str) -> ValueError:
    return ValueError(
        Message(
            f"{truncated_repr(number)} does not fit into {kind} unchanged",
            "declare a `Decimal` for this number, or the column as `str`",
        )
    )


class _NumberLiteral(str):
    """A number in JSON, as it was written."""


def _parse_json_cell(type_: ir.Type, times: TimeParser, cell: str) -> object:
    try:
        value = parse_json(cell)
    except ValueError as fault:
        raise ValueError(
            Message(
                f"{truncated_repr(cell)} cannot be read as JSON: {fault}",
                "declare the column as `str`, or dump `to_jsonb(x)` in its place",
            )
        ) from None
    _require_lossless(json.loads(cell, parse_float=_NumberLiteral, parse_int=_NumberLiteral), type_)
    return json_to_typed_value(value, type_, times)


def _require_lossless(value: object, type_: ir.Type) -> None:
    """Raise ValueError if a type would round a number in JSON, or turn an object into pairs."""
    kind, parts = json_shape(type_)
    name = getattr(type_, "name", "")
    fields = getattr(type_, "fields", None)
    inner: Iterable[tuple[object, ir.Type]] = ()
    if kind == "optional":
        inner = [(value, parts[0])]
    elif name == "Json" and isinstance(value, (list, dict)):
        inner = zip(value.values() if isinstance(value, dict) else value, repeat(type_))
    elif isinstance(value, _NumberLiteral):
        if name == "float" or (name in ("Any", "Json") and not value.lstrip("-").isdecimal()):
            _parse_float(value)
        elif name in ("int", "Any"):
            _parse_int(value)
    elif isinstance(value, list):
        types = parts if kind == "tuple" else repeat(parts[0] if kind == "list" else _ANY)
        inner = zip(value, types, strict=False)
    elif isinstance(value, dict):
        if fields:
            inner = zip(map(value.get, fields), parts, strict=True)
        elif kind == "object":
            inner = zip(value.values(), repeat(parts[1]))
        elif len(value) != 1 or not value.keys() <= _TAGS:
            raise ValueError(
                Message(
                    "a JSON object would become a list of pairs",
                    "declare `str` to keep its text, `Json`, or a `NamedTuple` with its fields",
                )
            )
    for item, part in inner:
        _require_lossless(item, part)


def parse_interval(cell: str) -> object:
    """Read a duration as PostgreSQL writes it, such as `-1 days +02:00:00`.  Raise ValueError."""
    found = _INTERVAL.fullmatch(cell)
    if not (found and cell):
        if "mon" in cell or "year" in cell:
            raise ValueError(
                Message(
                    f"{cell!r} has no fixed length",
                    "dump `make_interval(secs => extract(epoch FROM x))` in its place",
                )
            )
        return json_to_typed_value(cell, ir.Plain("timedelta"))
    days, sign, hours, minutes, seconds = found.groups("0")
    try:
        clock = timedelta(0, 0, int(Decimal(seconds) * 10**6), 0, int(minutes), int(hours))
        return timedelta(int(days)) + (-clock if sign == "-" else clock)
    except OverflowError:
        raise ValueError(f"{cell!r} is too long for a timedelta") from None
