"""Reads the records of a stream as rows: JSON texts, Python values, or the lines of a CSV file.

Each record is one row, and is read without regard to the others.  So a source can go on anywhere,
and a bad record spoils no other one.  Records are read column by column, which is fast.  If that
fails, they are read one by one, which finds the reason.  The engine has a still faster reader for
plain lines, in `source_lines.rs`.  The lines of CSV are read as those of a file: see `TableReader`.
So the engine also reads those with quotes, decimals and times: see `plain_lines.py`.

A record is *plain* if all columns of the input are `int`, `float`, `bool` or `str`, and the time is
an `int`.  A plain line of CSV has no quotes.  Plain JSON has no escapes and no further keys.
"""

import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import repeat
from operator import itemgetter
from typing import Any

from bloomish import ir
from bloomish.ir.errors import HELP, BloomishError, Message
from bloomish.lattices.values import Values, are_int64s_or_ascii, truncated_repr
from bloomish.runtime.evaluate.evaluator import MIB, Row
from bloomish.runtime.evaluate.evaluators import is_engine_built
from bloomish.runtime.input.cell_parsing import (
    JSON,
    NumberParser,
    cell_parser,
    holds_numbers,
    may_be_empty,
    parse_json,
)
from bloomish.runtime.input.csv_layout import ABSENT, TableLayout, UnclearLayout, find_layout
from bloomish.runtime.input.json_fields import FieldDefaults, ObjectFitter
from bloomish.runtime.input.record_splitting import PADDING, Line, SplitRecord, json_error_text
from bloomish.runtime.input.row_reader import ChangedHeader, RowReader, TableReader
from bloomish.runtime.input.time_parsing import TimeParser

if ENGINE := is_engine_built():
    from bloomish import _engine

LONGEST = 4 * MIB
"""A longer record is unreadable, so that a batch always fits a message."""
FEW = 32
"""A batch with a bad record is halved until it has at most this many records."""
_SIMPLE: dict[ir.Type, type] = {ir.Plain("int"): int, ir.Plain("str"): str}
_NATIVE: dict[ir.Type, str] = {ir.Plain(name): name for name in ("int", "float", "bool", "str")}


@dataclass(frozen=True)
class UnreadableRecord:
    """Why a record is no row."""

    reason: str
    record: Any = None
    """The record as it was read, if this stands in its place."""


class RecordReader:
    """Reads records as the rows of one input.  With a `header`, they are lines of CSV.

    `sample_number` shows the decimal mark of these lines, if it is known.
    """

    def __init__(
        self,
        source: str,
        input: str,
        columns: Sequence[ir.Column],
        times: TimeParser,
        header: str = "",
        defaults: FieldDefaults | None = None,
        sample_number: str = "",
    ) -> None:
        self._objects = ObjectFitter(source, columns, defaults or {})
        self._reader = reader = RowReader(source, input, columns, Values(), times=times)
        self._source = source
        self._columns = columns
        self._table: TableReader | None = None
        if header:
            try:
                head = [*enumerate(header.split("\n"), 1)]
                layout = self._layout_of([line for line in head if line[1].strip()] or head)
                reader.note_titles(layout)
                self._dialect = layout.dialect.below(head[-1][1])
                self._table = TableReader(reader, layout.dialect, is_source=True)
                self._table.numbers.go_on_from(sample_number)
                cells = next(self._dialect.records(head[-1:]), SplitRecord(0)).value or []
                self._table.use_header(SplitRecord(0, cells))
                self._width = len(cells)
            except ValueError as fault:
                raise BloomishError(
                    f"{source}: in the header, {Message.of(fault).headline}",
                    fix=f"the header must name the columns {', '.join(reader.names.names)}",
                ) from None

    def header_line(self, head: Sequence[Line]) -> int:
        """Return the number of the header among the first lines of a table, which must have one.

        If the first line will do, later ones do not count.  So the answer stays as a file grows.
        """
        with suppress(UnclearLayout):
            layout = self._layout_of(head[:1])
            cells = next(layout.dialect.records(head[:1]), SplitRecord(0)).value or []
            if layout.header and self._reader.names.has_required_columns(cells):
                return layout.start
        layout = self._reader.layout_of(head)
        return layout.start if layout.header else head[0][0]

    def sample_number(self, lines: Sequence[Any]) -> str:
        """Return the cell from which `--feed` would take the decimal mark of some lines, or ""."""
        assert self._table
        numbers = NumberParser(self._dialect.separator)
        columns = zip(self._columns, self._table.order, strict=True)
        places = {at: one for one, at in columns if holds_numbers(one) and at != ABSENT}
        marks = r'[."]' if self._dialect.separator == "," else "[.,]"
        marked = (line for line in lines if isinstance(line, str) and re.search(marks, line))
        records = (record for line in marked for record in self._dialect.records([(0, line)]))
        cells = []
        for record in records if places else ():
            for at in (at for at in places if at < len(record.value or ())):
                numbers.learn_decimal_mark(record.value[at])
                cells.append((places[at], record.value[at]))
            if shown := numbers.known_decimal_mark[1]:
                return shown
        for column, cell in cells:  # an ambiguous float may be read with a point
            with suppress(ValueError):
                cell_parser(column, numbers)(cell)
        return numbers.known_decimal_mark[1]

    def _layout_of(self, head: Sequence[Line]) -> TableLayout:
        return find_layout(head, "", self._reader.names, lambda cells, dialect: False)

    def rows(self, records: Sequence[Any]) -> tuple[list[Any], bool]:
        """Return for each record its row, or `UnreadableRecord`, or None if it is a blank line.

        Also return whether all of them are rows.
        """
        with suppress(ValueError, LookupError, TypeError, RecursionError):
            if len(rows := self._parse_by_columns(_decode_records(records))) == len(records):
                return rows, True
        if len(records) > FEW:
            halves = records[: len(records) // 2], records[len(records) // 2 :]
            (first, is_whole), (second, is_too) = map(self.rows, halves)
            return first + second, is_whole and is_too
        found = [*map(self._parse_record, records)]
        return found, all(type(row) is tuple for row in found)

    def native_reader(self, columns: Sequence[ir.Column], time: int | None) -> _engine.Lines | None:
        """Return the engine's reader of rows with these columns, if it knows their types.

        A column that the records lack gets their numbers.  `time` is the place of the time column.
        """
        is_known = all(column.type in _NATIVE and not may_be_empty(column) for column in columns)
        if not (ENGINE and is_known) or (time is not None and _NATIVE[columns[time].type] != "int"):
            return None
        names = self._reader.names.names
        separator = None
        places = {name: place for place, name in enumerate(names)}
        if self._table:
            if not self._dialect.separator.isascii() or len(self._dialect.separator) != 1:
                return None
            has_floats = any(_NATIVE[column.type] == "float" for column in columns)
            if has_floats and self._table.numbers.known_decimal_mark[0] != ".":
                return None
            is_all_text = all(_NATIVE[column.type] == "str" for column in self._columns)
            if ABSENT in self._table.order or is_all_text:  # it would take a header for a row
                return None
            places = dict(zip(names, self._table.order, strict=True))
            names = [""] * self._width
            separator = ord(self._dialect.separator)
        kinds = [
            (_NATIVE[column.type], places[column.name]) if column.name in places else ("id", 0)
            for column in columns
        ]
        return _engine.Lines(kinds, names, separator, time)

    # -- column by column

    def _parse_by_columns(self, records: Sequence[Any]) -> list[Row]:
        """Return the rows of all records.  If one needs care, return fewer or raise an error."""
        if not self._table:
            return [*zip(*self._parse_json_columns(records), strict=True)]
        lines = [*zip(repeat(0), records)]
        if batch := self._table.parse_in_engine(lines):
            return [*batch.rows]
        grid = self._dialect.split_unquoted(lines)
        return self._table.parse_by_columns(grid.columns) if grid else []

    def _parse_json_columns(self, records: Sequence[Any]) -> list[Sequence[Any]]:
        if {*map(type, records)} == {str}:
            texts = [*map(str.strip, records, repeat(" \t\r\n"))]
            records, ends = zip(*map(JSON.scan_once, texts, repeat(0)), strict=True)  # type: ignore[attr-defined]
            if [*ends] != [*map(len, texts)]:
                raise ValueError("a text is more than one value")
        if not self._objects.is_flat:
            records = [*map(self._objects.fit, records)]
        kinds = {*map(type, records)}
        reader = self._reader
        if kinds == {dict}:
            given: list[Any] = [[*map(itemgetter(name), records)] for name in reader.names.names]
        elif kinds <= {list, tuple}:
            given = [*zip(*records, strict=True)]
        else:
            raise ValueError("the records have different forms")
        return [
            values
            if type(values[0]) is _SIMPLE.get(column.type) and are_int64s_or_ascii(values)
            else [*map(conform, map(parse, values))]
            for column, values, parse, conform in zip(
                self._columns, given, reader.from_json, reader.conform, strict=True
            )
        ]

    # -- one by one

    def _parse_record(self, record: Any) -> Row | UnreadableRecord | None:
        try:
            if isinstance(record, UnreadableRecord):
                return record
            if record is None:
                raise ValueError("it has no value")
            (record,) = _decode_records([record])
            if not isinstance(record, str):
                return self._row_of_value(record)
            if not record.strip(PADDING if self._table else None):
                return None
            if self._table:
                cells = next(self._dialect.records([(0, record)]), None)
                return cells and self._table.parse_record(cells, has_header=True)
            return self._row_of_value(parse_record(record))
        except ChangedHeader as fault:
            raise BloomishError(
                f"{self._source}: {fault}: {truncated_repr(record)}",
                fix="move that header and the lines after it into a file of their own",
            ) from None
        except UnicodeDecodeError:
            return UnreadableRecord("it is not UTF-8, nor what `--encoding` names")
        except (ValueError, TypeError, RecursionError) as fault:
            return UnreadableRecord(" ".join(str(fault).replace(HELP, "; ").split()))

    def _row_of_value(self, value: Any) -> Row:
        return self._reader.row_of_json(0, self._objects.fit(value))


def parse_record(record: Any) -> Any:
    """Return the value of a JSON text, and any other record unchanged.  Raise ValueError."""
    (text,) = _decode_records([record])
    if not isinstance(text, str):
        return text
    try:
        return parse_json(text.removeprefix("\ufeff"))
    except ValueError as fault:
        raise ValueError(json_error_text(fault)) from None


def _decode_records(records: Sequence[Any]) -> Sequence[Any]:
    """Return records with their bytes decoded.  Raise ValueError."""
    kinds = {*map(type, records)}
    if kinds <= {str, bytes} and max(map(len, records), default=0) > LONGEST:
        raise ValueError(f"it is longer than {LONGEST:,} bytes")
    return [*map(bytes.decode, records)] if kinds == {bytes} else records
