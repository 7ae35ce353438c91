"""Reads what PostgreSQL's `COPY ... TO` writes, in its formats `text` and `csv`.

Nothing is guessed here, and no cell is cleaned: a dump was written by a program.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import timedelta
from decimal import Decimal
from functools import partial
from typing import Any

from bloomish import ir
from bloomish.ir.errors import counted
from bloomish.lattices.values import shortened
from bloomish.runtime.input.cells import Numbers, cell_parser, parse_json, typed_json
from bloomish.runtime.input.json_values import shape
from bloomish.runtime.input.layout import ABSENT, listed
from bloomish.runtime.input.row_text import Batch, RowReader

Cells = Sequence[str | None]

_ESCAPE = re.compile(r"\\(?:([0-7]{1,3})|x([0-9A-Fa-f]{1,2})|(.))", re.DOTALL)
_CONTROLS = dict(zip("bfnrtv", "\b\f\n\r\t\v", strict=True))
_CSV_CELL = re.compile(r'"((?>(?:[^"]++|"")*))"(?=,|\Z)|([^,"]*+)(?=,|\Z)')
_ARRAY_PART = re.compile(r'([{}])|"((?>(?:[^"\\]|\\.)*))"|([^{},"]+)|,', re.DOTALL)
_INTERVAL = re.compile(r"(?:([-+]?\d+) days?)? ?(?:([-+]?)(\d+):(\d\d):(\d\d(?:\.\d+)?))?")


def dump_batches(reader: RowReader, lines: Iterable[bytes], is_csv: bool) -> Iterator[Batch]:
    """Yield the rows of a dump, or raise BadRow.  A first line of column names is a header."""
    parsers = [_parser(column.nullable or column.type) for column in reader.columns]
    order: Sequence[int] = range(len(parsers))
    width = len(parsers)
    for number, record in _records(lines, is_csv):
        try:
            text = record.decode().removesuffix("\n").removesuffix("\r")
            cells = _csv_cells(text) if is_csv else [*map(_unescaped, text.split("\t"))]
            if number == 1 and (places := _header(reader, cells)):
                order, width = places, len(cells)
                for at in (at for at, place in enumerate(order) if place == ABSENT):
                    parsers[at] = partial(_default, reader.columns[at])
                continue
            if len(cells) != width:
                raise ValueError(f"{counted(len(cells), 'cell')} for {counted(width, 'column')}")
            yield Batch([number], [reader.row([cells[place] for place in order], parsers)])
        except UnicodeDecodeError:
            raise reader.bad(number, "this is not UTF-8\n  help: add `ENCODING 'UTF8'`") from None
        except ValueError as fault:
            raise reader.bad(number, fault) from None


def _records(lines: Iterable[bytes], is_csv: bool) -> Iterator[tuple[int, bytes]]:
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


def _header(reader: RowReader, cells: Cells) -> Sequence[int]:
    """Return the position of each column if the cells are a header; otherwise ()."""
    names = [cell or "" for cell in cells]
    if 2 * reader.names.hits(names) <= min(len(names), len(reader.columns)):
        return ()
    order, extra = reader.names.order(names)
    if extra:
        reader.note(1, f"these columns are ignored: {listed(extra)}")
    return order


def _default(column: ir.Column, cell: object) -> object:
    return column.default[0]


def _unescaped(cell: str) -> str | None:
    def meant(found: re.Match[str]) -> str:
        if found[3] is not None:
            return _CONTROLS.get(found[3], found[3])
        code = int(found[1], 8) if found[1] else int(found[2], 16)
        if code > 127:
            raise ValueError(f"{found[0]} is a byte and no character: `COPY` does not write it")
        return chr(code)

    return None if cell == "\\N" else _ESCAPE.sub(meant, cell)


def _csv_cells(text: str) -> Cells:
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


def _parser(type_: ir.Type) -> Callable[[Any], object]:
    """Return a function that parses a cell or an item of an array.  NULL becomes None."""
    kind, parts = shape(type_)
    parse: Callable[[Any], object]
    if kind == "optional":
        return _parser(parts[0])
    if kind in ("list", "tuple"):
        parse = partial(_sequence, type_, [*map(_parser, parts)], kind == "list")
    else:
        own: dict[str, Callable[[Any], object]]
        own = {"timedelta": interval, "float": float, "Decimal": _decimal}
        parse = own.get(getattr(type_, "name", "")) or cell_parser(ir.Column("", type_), Numbers())

    def parsed(cell: Any) -> object:
        if isinstance(cell, list) and kind not in ("list", "tuple"):
            raise ValueError("the array has too many dimensions")
        return None if cell is None else parse(cell)

    return parsed


def _sequence(
    type_: ir.Type, parsers: Sequence[Callable[[Any], object]], is_list: bool, cell: Any
) -> object:
    """Read an array, or the JSON of a column of type `json`."""
    if isinstance(cell, str):
        if cell.startswith("[") or (not is_list and cell.startswith('{"') and '":' in cell):
            return typed_json(parse_json(cell), type_)
        cell = _array(cell)
    if is_list:
        return tuple(map(parsers[0], cell))
    if len(cell) != len(parsers):
        raise ValueError(f"{counted(len(cell), 'item')} for a tuple of {len(parsers)}")
    return tuple(parse(item) for parse, item in zip(parsers, cell, strict=True))


def _array(text: str) -> list[Any]:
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
        raise ValueError(f"{shortened(text)} is not an array")
    (array,) = open_[0]
    return list(array)


def _decimal(cell: str) -> object:
    return typed_json(cell, ir.Plain("Decimal"))


def interval(cell: str) -> object:
    """Read a duration as PostgreSQL writes it, such as `-1 days +02:00:00`.  Raise ValueError."""
    found = _INTERVAL.fullmatch(cell)
    if not (found and cell):
        if "mon" in cell or "year" in cell:
            raise ValueError(
                f"{cell!r} has no fixed length\n"
                "  help: dump `make_interval(secs => extract(epoch FROM x))` in its place"
            )
        return typed_json(cell, ir.Plain("timedelta"))
    days, sign, hours, minutes, seconds = found.groups("0")
    try:
        clock = timedelta(0, 0, int(Decimal(seconds) * 10**6), 0, int(minutes), int(hours))
        return timedelta(int(days)) + (-clock if sign == "-" else clock)
    except OverflowError:
        raise ValueError(f"{cell!r} is too long for a timedelta") from None
