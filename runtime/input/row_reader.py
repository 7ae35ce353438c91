"""Reads rows from text, for `--feed`, and writes them as text, for `--watch`.

The columns' types decide how the cell of a table is read.  Tuples and lattice values are JSON, in
tables as well.  In JSON, a row is an array in the order of the columns, or an object with the
columns' names.  Bytes are `{"bytes": hex}`; in a cell also `\\x` and hex, or plain text.
docs/reference/files.md has all rules.
"""

import json
import logging
import math
import re
from array import array
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import datetime
from functools import cache, partial
from itertools import chain, dropwhile, islice
from operator import itemgetter
from typing import Any, Literal, NamedTuple

from bloomish import ir
from bloomish.ir.errors import BloomishError, Message, pluralize
from bloomish.ir.text import type_text
from bloomish.lattices.values import Conform, Values, are_int64s_or_ascii, truncated_repr
from bloomish.readers.text_decoding import UTF_8, lowercase_suffix, open_maybe_gzipped
from bloomish.readers.text_decoding import stream_lines as text_lines
from bloomish.runtime.evaluate.evaluator import FRAME_MAXIMUM, Row
from bloomish.runtime.evaluate.reference.expressions import pack_value
from bloomish.runtime.input.cell_parsing import (
    NumberParser,
    cell_parser,
    holds_days,
    holds_numbers,
    json_to_typed_value,
    may_be_empty,
)
from bloomish.runtime.input.csv_layout import (
    ABSENT,
    ColumnNames,
    TableLayout,
    UnclearLayout,
    find_layout,
    format_names,
    normalize_name,
)
from bloomish.runtime.input.day_parsing import AmbiguousCell
from bloomish.runtime.input.json_fields import json_defaults
from bloomish.runtime.input.json_values import json_shape, json_value
from bloomish.runtime.input.plain_lines import (
    WHOLE_ROWS,
    CellSource,
    PackedRows,
    Packing,
    native_reader,
)
from bloomish.runtime.input.record_splitting import (
    CellGrid,
    CsvDialect,
    Line,
    SplitRecord,
    json_records,
)
from bloomish.runtime.input.time_parsing import TimeParser

Format = Literal["csv", "tsv", "json", "jsonl", ""]
"""What the suffix of a file says.  Without one, the first line decides."""

SUFFIXES: dict[str, Format] = {
    ".csv": "csv",
    ".tsv": "tsv",
    ".tab": "tsv",
    ".json": "json",
    ".jsonl": "jsonl",
    ".ndjson": "jsonl",
}
# How much of a table is searched for its separator, its header, its decimal mark and the order
# of day and month.
HEAD_LINES = 200
HEAD_CHARACTERS = 2**20
BATCH = 1000
"""The rows of a table in a file are read in batches of this size, column by column.

Other rows are read one by one, so that none waits for later lines.
"""
FRAME_BYTES = 64
"""About how many bytes a message needs beside a row and the name of its collection."""
_BUILTIN: dict[ir.Type, Callable[[str], object]] = {
    ir.Plain("int"): int,
    ir.Plain("str"): str,
    ir.Plain("datetime"): datetime.fromisoformat,
}
"""For these types, Python's own constructors give the same result as our parsers for most cells,
and are faster.
"""
_IF_A_DUMP = "; if the file is from PostgreSQL's COPY, add `--postgresql`"
_ESCAPED = re.compile(r"\\[\\bfnrtv]")
_STEMS = ("total", "sum", "gesamt")
"""Every word that `_TOTAL` matches contains one of these stems."""
_TOTAL = re.compile(r"(grand |sub)?totals?:?|sum(me)?:?|gesamt(summe|ergebnis)?:?", re.IGNORECASE)
_LONGEST_TOTAL = len("gesamtergebnis:")


def format_of(path: str) -> Format:
    """Return what the name of a file says about its format.  The ending `.gz` says nothing."""
    return SUFFIXES.get(lowercase_suffix(path.lower().removesuffix(".gz")), "")


class BadRow(BloomishError):
    """A line is not a row of its collection; the text names the file and the line."""


class ChangedHeader(Exception):
    """A source meets another header.  It could not know that header after a restart."""


class RowBatch(NamedTuple):
    """Some rows, and the line where each begins."""

    lines: Sequence[int]
    rows: Sequence[Row]
    packed: PackedRows | None = None
    """The whole rows, if the engine has read them.  `rows` then has only the wanted columns."""


class RowReader:
    """Reads the lines of one source as rows of one collection.

    With `for_table`, the source may have only a header.
    With `packing` as well, the engine reads and packs the batches whose lines are all plain.
    """

    def __init__(
        self,
        source: str,
        name: str,
        columns: Sequence[ir.Column],
        values: Values,
        for_table: bool = False,
        times: TimeParser | None = None,
        packing: Packing | None = None,
        encoding: str | None = None,
    ) -> None:
        self.encoding = encoding or UTF_8
        self.packing = packing
        self.times = times or TimeParser()
        self.line = 0
        """Where the last row begins."""
        self.for_table = for_table
        self._source = source
        self._name = name
        self.columns = columns
        self.names = ColumnNames(columns)
        self.conform = [_column_converter(column, values) for column in columns]
        self._json_times = [self.times] * len(columns)
        self.from_json = self._json_parsers()
        self.day_columns = [at for at, column in enumerate(columns) if holds_days(column)]
        self._durations = [
            at
            for at, column in enumerate(columns)
            if for_table and ir.Plain("timedelta") in (column.type, *json_shape(column.type)[1])
        ]
        self._noted: set[str] = set()

    def rows(
        self,
        lines: Iterable[str],
        form: Format = "",
        report: Callable[[BadRow], object] | None = None,
    ) -> Iterator[Row]:
        """Yield the rows of all lines.  Raise BadRow for an invalid line, and if there is no row.

        With `report`, pass the error of a line to that function instead, and skip the line.  An
        empty string in `lines` is a signal that the next line may take long to arrive.
        """
        for batch in self.read_batches(lines, form, report):
            for self.line, row in zip(batch.lines, batch.rows, strict=True):
                yield row

    def read_batches(
        self,
        lines: Iterable[str],
        form: Format = "",
        report: Callable[[BadRow], object] | None = None,
        is_file: bool = False,
    ) -> Iterator[RowBatch]:
        """Yield the rows of all lines in batches.

        Without `for_table` and `is_file`, each batch has one row.
        """
        head, rest = first_lines(iter(lines))
        numbered = chain(head, enumerate(filter(None, rest), head[-1][0] + 1 if head else 1))
        if not head:
            found: Iterator[RowBatch | Row | BadRow] = iter(())
        elif form in ("json", "jsonl") or (not form and head[0][1].lstrip()[0] in "[{"):
            found = self._read_json(head, json_records(numbered), form)
        else:
            found = self._read_table(head, numbered, form, is_file)
        empty = True
        for row in found if self.for_table else self._without_too_large(found):
            empty = False
            if not isinstance(row, BadRow):
                yield row if isinstance(row, RowBatch) else RowBatch([self.line], [row])
            elif report is None:
                raise row
            else:
                report(row)
        if empty and not (self.for_table and head):
            fix = "leave out this file" if self.for_table else "leave out its `--feed`"
            raise BadRow(f"{self._source}: there are no rows", fix=fix)

    def _without_too_large(
        self, found: Iterable[RowBatch | Row | BadRow]
    ) -> Iterator[RowBatch | Row | BadRow]:
        """Put an error in the place of each row that no message can take to a node."""
        for item in found:
            if isinstance(item, BadRow):
                yield item
            elif not isinstance(item, RowBatch):
                yield self._unless_too_large(item)
            elif self._fits_message(item.packed.data if item.packed else pack_value(item.rows)):
                yield item
            else:
                for self.line, row in zip(item.lines, item.rows, strict=True):
                    yield self._unless_too_large(row)

    def _fits_message(self, packed: bytes) -> bool:
        return len(packed) + len(self._name) + FRAME_BYTES <= FRAME_MAXIMUM

    def _unless_too_large(self, row: Row) -> Row | BadRow:
        """Return a row, or an error if no message can take it to a node."""
        if self._fits_message(packed := pack_value(row)):
            return row
        what = f"the row has {len(packed):,} bytes, and a message has at most {FRAME_MAXIMUM:,}"
        return self.bad_row_error(self.line, Message(what, "split its longest value"))

    def file_batches(self, path: str) -> Iterator[RowBatch]:
        """Yield the rows of a file, which may be compressed with gzip."""
        form = format_of(path)
        with open_maybe_gzipped(path) as stream:
            lines = text_lines(stream, path, is_table=form == "csv", encoding=self.encoding)
            yield from self.read_batches(lines, form, is_file=True)

    def bad_row_error(self, line: int, what: object) -> BadRow:
        """Return the error for a line."""
        columns = format_names(
            [
                f"{column.name}: {type_text(column.nullable or column.type)}"
                for column in self.columns
            ]
        )
        why = Message.of(what)
        row = f"a row is {self._name}({columns})"
        return BadRow(f"{self._source}:{line}: {why.what}\n  {row}", fix=why.fix)

    def note(self, line: int, what: str) -> None:
        """Warn that something was left out or changed.  Each warning is given only once."""
        if what not in self._noted and len(self._noted) < 10:
            self._noted.add(what)
            where = f"{self._source}:{line}" if line else self._source
            logging.getLogger("bloomish.text").warning("NOTE: %s: %s", where, what)

    def default_parser(self, column: ir.Column) -> Callable[[Any], object]:
        """Return the parser of a column that a header lacks.  It ignores its cell."""
        default = self.names.defaults[column.name]
        return lambda cell: default

    def row(self, given: Sequence[Any], parsers: Iterable[Callable[[Any], object]]) -> Row:
        """Return cells or JSON values as a row, or raise ValueError."""
        row: list[object] = []
        try:
            for value, parse, conform in zip(given, parsers, self.conform, strict=True):
                row.append(conform(parse(value)))
        except ValueError as fault:
            kind = AmbiguousCell if isinstance(fault, AmbiguousCell) else ValueError
            raise kind(f"column {self.columns[len(row)].name}: {fault}") from None
        return tuple(row)

    # ---------------------------------------------------------------- tables

    def layout_of(self, head: Sequence[Line], form: Format = "") -> TableLayout:
        """Return the layout of a table that begins with these lines, or raise BadRow."""
        tables = cache(partial(TableReader, self))

        def fits(cells: Sequence[str], dialect: CsvDialect) -> bool:
            return tables(dialect).can_be_row(cells)

        try:
            return find_layout(head, form, self.names, fits)
        except UnclearLayout as fault:
            raise self.bad_row_error(fault.line, fault) from None

    def note_titles(self, layout: TableLayout) -> None:
        """Warn if lines above the header are skipped."""
        if layout.titles:
            self.note(layout.titles, f"skipped as a title: the header is in line {layout.start}")

    def _read_table(
        self, head: Sequence[Line], lines: Iterable[Line], form: Format, is_file: bool
    ) -> Iterator[RowBatch | Row | BadRow]:
        layout = self.layout_of(head, form)
        packing = self.packing if self.for_table else WHOLE_ROWS
        table = TableReader(self, layout.dialect, packing=packing)
        return table.rows(layout, head, lines, in_batches=self.for_table or is_file)

    # ------------------------------------------------------------------ JSON

    def _json_parsers(self) -> list[Callable[[Any], object]]:
        return [
            partial(json_to_typed_value, type_=column.nullable or column.type, times=times)
            for column, times in zip(self.columns, self._json_times, strict=True)
        ]

    def _learn_day_orders(self, values: Iterable[Any]) -> None:
        """Note the order of day and month in JSON values that may be rows."""
        for value in values if self.day_columns else ():
            cells = value if isinstance(value, list) else [value]
            if isinstance(value, dict):
                with suppress(ValueError):
                    places, _ = self.names.match_header([*value])
                    given = [*value.values()]
                    cells = [None if place == ABSENT else given[place] for place in places]
            if len(cells) == len(self.columns):
                for at in self.day_columns:
                    self._json_times[at].learn_day_order(cells[at])

    def _read_json(
        self, head: Sequence[Line], records: Iterable[SplitRecord], form: Format
    ) -> Iterator[Row | BadRow]:
        self._json_times = [self.times.for_one_column() for _ in self.columns]
        self.from_json = self._json_parsers()
        self._learn_day_orders(record.value for record in json_records(iter(head)))
        for line, value, fault in records:
            self.line = line
            if fault:
                yield self.bad_row_error(line, fault)
                continue
            row = self._json_row(line, value)
            if not self._may_be_rows(value, form):
                yield row
                continue
            self._learn_day_orders(value)
            rows = [self._json_row(line, item, f"item {at}: ") for at, item in enumerate(value, 1)]
            all_fit = bool(rows) and not any(isinstance(parsed_row, BadRow) for parsed_row in rows)
            if isinstance(row, BadRow):
                partly = any(not isinstance(parsed_row, BadRow) for parsed_row in rows)
                yield from rows if partly or len(value) != len(self.columns) else [row]
            elif all_fit and isinstance(value[0], dict):
                yield from rows
            elif all_fit and form == "json" and rows != [row]:
                fix = "write each row as an object, or name the file `.jsonl` for one row per line"
                yield self.bad_row_error(
                    line, f"this array can be one row or a list of rows\n  help: {fix}"
                )
            else:
                yield row

    def _may_be_rows(self, value: object, form: Format) -> bool:
        if not isinstance(value, list):
            return False
        scalars = form == "json" and len(self.columns) == 1
        return scalars or all(isinstance(item, (list, dict)) for item in value)

    def _json_row(self, line: int, data: Any, item: str = "") -> Row | BadRow:
        try:
            return self.row_of_json(line, data)
        except ValueError as fault:
            return self.bad_row_error(line, f"{item}{fault}")

    def row_of_json(self, line: int, data: Any) -> Row:
        """Return a JSON value as a row, or raise ValueError."""
        names = self.names.names
        if isinstance(data, dict):
            data = self._values_in_column_order(line, data)
        elif not isinstance(data, list | tuple):
            if len(names) != 1:
                raise ValueError(f"{truncated_repr(data)} is neither an array nor an object")
            data = [data]
        if len(data) != len(names):
            raise ValueError(f"{len(data)} values for {len(names)} columns")
        for at in self._durations:
            if type(data[at]) is int or isinstance(data[at], float):
                what = f"a number in {names[at]} is read as seconds; pandas writes milliseconds"
                self.note(line, what)
        return self.row(data, self.from_json)

    def _values_in_column_order(self, line: int, data: dict[str, Any]) -> list[Any]:
        names = self.names.names
        values = list(data.values())
        if len(data) == len(names) and all(name in data for name in names):
            return [data[name] for name in names]
        order, extra = self.names.match_header(list(data))
        if extra:
            self.note(
                line, f"{self._name} has no such column, so it is ignored: {format_names(extra)}"
            )
        defaults = json_defaults(self.names, self.columns)
        return [
            defaults[name] if place == ABSENT else values[place]
            for name, place in zip(names, order, strict=True)
        ]


class TableReader:
    """Reads the rows of one table, whose layout is known.

    A source may go on at any line.  So with `is_source`, an ambiguous day is an error, and no row
    counts as a total.  A source stores the number that has shown its decimal mark.

    Without `packing`, the engine reads nothing.
    """

    def __init__(
        self,
        reader: RowReader,
        dialect: CsvDialect,
        is_source: bool = False,
        packing: Packing | None = WHOLE_ROWS,
    ) -> None:
        self._reader = reader
        self._packing = packing
        self._dialect = dialect
        self._is_source = is_source
        self.numbers = NumberParser(dialect.separator)
        self._times = [reader.times.for_one_column() for _ in reader.columns]
        self._sums = {at: 0.0 for at, column in enumerate(reader.columns) if holds_numbers(column)}
        if is_source:
            self._times = [reader.times] * len(reader.columns)
            self._sums = {}
        self._parsers = [
            cell_parser(column, self.numbers, times)
            for column, times in zip(reader.columns, self._times, strict=True)
        ]
        self.order: Sequence[int] = range(len(reader.columns))
        """The place of each column among the cells of a line."""
        self._least = len(reader.columns)
        self._count = 0
        self._in_quotes = False
        """Whether `_warn_about_cleanup` has seen an odd number of quotes."""

    def rows(
        self, layout: TableLayout, head: Sequence[Line], lines: Iterable[Line], in_batches: bool
    ) -> Iterator[RowBatch | Row | BadRow]:
        reader = self._reader
        dialect = self._dialect.below(dict(head)[layout.start] if layout.header else "")
        rest: Iterator[Line] = dropwhile(
            lambda numbered_line: numbered_line[0] < layout.start, lines
        )
        warns = reader.for_table and not all(map(holds_numbers, reader.columns))
        checked = self._warn_about_cleanup(rest) if warns else rest
        records = dialect.records(checked)
        if layout.header:
            self._read_header(next(records))
        if layout.is_guess:
            names = format_names(reader.names.names)
            reader.note(layout.start, f"read as a row; if it is a header, it must name {names}")
        reader.note_titles(layout)
        for record in self._dialect.records(
            numbered_line for numbered_line in head if numbered_line[0] >= layout.start
        ):
            if not record.fault and len(record.value) >= self._least:
                for at in self._sums:
                    self.numbers.learn_decimal_mark(record.value[self.order[at]])
                for at in reader.day_columns:
                    if self.order[at] != ABSENT:
                        self._times[at].learn_day_order(record.value[self.order[at]])
        if not in_batches:
            yield from self._parse_row_by_row(records, layout)
        while some := [*islice(rest, BATCH)]:
            if packed := self.parse_in_engine(some):
                yield packed
                continue
            batch = dialect.split([*self._warn_about_cleanup(some)] if warns else some, checked)
            if not isinstance(batch, CellGrid):
                yield from self._parse_row_by_row(batch, layout)
            elif rows := self.parse_by_columns(batch.columns):
                yield RowBatch(batch.lines, rows)
            else:
                yield from self._parse_row_by_row(batch.records(), layout)

    def _warn_about_cleanup(self, lines: Iterable[Line]) -> Iterator[Line]:
        """Yield the lines, and warn if spaces around cells are cut or a backslash is kept."""
        mark = self._dialect.separator
        before, after = f" {mark}", f"{mark} "
        for number, line in lines:
            bare = line
            if self._dialect.quoting and (self._in_quotes or '"' in line):
                parts = line.split('"')
                bare = '"'.join(parts[self._in_quotes :: 2])
                self._in_quotes ^= len(parts) % 2 == 0
            if before in bare or after in bare or bare[:1] == " " or bare.endswith((" \n", " ")):
                self._reader.note(number, f"spaces around cells are cut{_IF_A_DUMP}")
            if mark == "\t" and "\\" in line and _ESCAPED.search(line):
                self._reader.note(number, f"a backslash is read as itself{_IF_A_DUMP}")
            yield number, line

    def parse_in_engine(self, lines: list[Line]) -> RowBatch | None:
        """Return the packed rows of some lines, or None if Python must read these lines."""
        reader = self._reader
        packing = self._packing
        if packing is None or self._in_quotes:
            return None

        def pack(at: int, cell: str) -> bytes:
            return packing.pack(reader.conform[at](self._parsers[at](cell)))

        sources = [
            CellSource(column, place, partial(pack, at), at in packing.wanted or at in self._sums)
            for at, (column, place) in enumerate(zip(reader.columns, self.order, strict=True))
        ]
        engine = native_reader(sources, self._least, self._dialect, self.numbers)
        # A letter that `_TOTAL` matches has at most two bytes.
        found = engine.read(lines, 2 * _LONGEST_TOTAL) if engine else None
        if found is None:
            return None
        data, sizes, excerpts, words, firsts = found
        if self._may_have_header(firsts) or _has_total(words):
            return None
        rows = packing.unpack(excerpts)
        for at in self._sums:
            self._sums[at] += sum(map(float, filter(None, map(itemgetter(at), rows))))
        self._count += len(rows)
        return RowBatch(range(lines[0][0], lines[-1][0] + 1), rows, PackedRows(data, sizes))

    def _may_have_header(self, firsts: str) -> bool:
        """Return whether a cell of the first column names a column.  NULs separate the cells."""
        return not self._reader.names.folded.isdisjoint(normalize_name(firsts).split("\0"))

    def parse_by_columns(self, cells: Sequence[Sequence[str]]) -> list[Row]:
        """Parse a grid column by column, and return its rows.

        Return no rows if a line may need special handling, such as a repeated header or a total.
        """
        if len(cells) != self._least:
            return []
        may_be_header = self._may_have_header("\0".join(cells[self.order[0]]))
        has_quotes = not self._dialect.quoting and any(
            '"' in "".join(row_cells) for row_cells in cells
        )
        labels = cells if self._sums else ()
        short = [column for column in labels if min(map(len, column)) <= _LONGEST_TOTAL]
        if may_be_header or has_quotes or _has_total("\0".join(chain(*short))):
            return []
        before = self.numbers.known_decimal_mark
        try:
            columns = [self._parse_column(at, cells) for at in range(len(self.order))]
        except ValueError:
            columns = []
        # The first cell that shows a decimal mark decides it, so such a grid must be read row by
        # row.
        if not columns or self.numbers.known_decimal_mark != before:
            self.numbers.known_decimal_mark = before
            return []
        for at in self._sums:
            self._sums[at] += sum(map(float, filter(None, columns[at])))
        self._count += len(cells[0])
        return [*zip(*columns, strict=True)]

    def _parse_column(self, at: int, by_column: Sequence[Sequence[str]]) -> Sequence[Any]:
        """Return the values of one column in some rows, or raise ValueError."""
        column = self._reader.columns[at]
        place = self.order[at]
        cells = by_column[place]
        builtin = _BUILTIN.get(column.type)
        conform = self._reader.conform[at]
        if builtin and place != ABSENT and not may_be_empty(column):
            if builtin is int:
                with suppress(ValueError, OverflowError):
                    return _parse_integers(cells)
            with suppress(ValueError):
                values = [*map(builtin, cells)]
                return values if are_int64s_or_ascii(values) else [*map(conform, values)]
        return [*map(conform, map(self._parsers[at], cells))]

    def _parse_row_by_row(
        self, records: Iterable[SplitRecord], layout: TableLayout
    ) -> Iterator[Row | BadRow]:
        reader = self._reader
        for record in records:
            reader.line = record.line
            try:
                if (row := self.parse_record(record, layout.header)) is not None:
                    yield row
            except ValueError as fault:
                why = Message.of(fault)
                if record.line == layout.start and not why.fix:
                    why = Message(why.what, "if this line is a header, it must name these columns")
                yield reader.bad_row_error(record.line, why)

    def parse_record(self, record: SplitRecord, has_header: bool) -> Row | None:
        """Return the row of a line, or None if the line is skipped.  Raise ValueError."""
        if record.fault:
            raise ValueError(record.fault)
        cells = record.value
        if len(cells) > 1 and not any(cells) and not self._has_text(record):
            return None
        if not self._is_header(cells):
            return self._reject_total_row(record, has_header)
        if self._is_source and self._places_in(cells)[0] != self.order:
            raise ChangedHeader("a later header names the columns in another order")
        if not has_header or self.can_be_row(cells):
            fix = "keep one header, at the top; if this line is a row, feed JSON"
            raise UnclearLayout(record.line, "this header comes after rows", fix)
        self._reader.note(record.line, "skipped: this line repeats the header")
        if not self._is_source:
            self._read_header(record)
        return None

    def _read_header(self, record: SplitRecord) -> None:
        try:
            self.use_header(record)
        except ValueError as fault:
            fix = "name each column once in the first line; if this line is a row, add a header"
            raise self._reader.bad_row_error(
                record.line, f"in the header, {fault}\n  help: {fix}"
            ) from None

    def _places_in(self, header: Sequence[str]) -> tuple[list[int], list[str]]:
        """Match a header.  The producer of a source may add columns, but not misspell one."""
        names = self._reader.names
        return names.match_header(header, self._is_source and not names.misspellings(header))

    def use_header(self, record: SplitRecord) -> None:
        """Read the next lines by the names in a header.  Raise ValueError if they do not fit."""
        cells = record.value
        self.order, extra = self._places_in(cells)
        for at, (column, place) in enumerate(zip(self._reader.columns, self.order, strict=True)):
            self._parsers[at] = cell_parser(column, self.numbers, self._times[at])
            if place == ABSENT:
                self._parsers[at] = self._reader.default_parser(column)
                self._sums.pop(at, None)
        self._least = max(place for place, cell in enumerate(cells, 1) if cell)
        if extra := extra[: len(extra) - (len(cells) - self._least)]:
            self._reader.note(record.line, f"these columns are ignored: {format_names(extra)}")
            places = zip(self._reader.names.names, self.order, strict=True)
            if any(extra) and (absent := [name for name, place in places if place == ABSENT]):
                what = f"the header lacks {format_names(absent)}, so the default applies"
                self._reader.note(record.line, what)

    def _has_text(self, record: SplitRecord) -> bool:
        """Return whether a line of empty cells is a row with an empty text."""
        return self.can_be_row(record.value) and "" in self.parse_row(record.value)

    def _is_header(self, cells: Sequence[str]) -> bool:
        names = self._reader.names
        if len(names.names) == 1 or not names.telling or len(cells) < self._least:
            return False
        if normalize_name(cells[self.order[0]]) not in names.folded:
            return False
        return names.count_named_columns(cells) >= sum(place != ABSENT for place in self.order)

    def parse_row(self, cells: Sequence[str]) -> Row:
        """Return the row of a line's cells, or raise ValueError."""
        if len(cells) < self._least or any(cells[self._least :]):
            raise ValueError(
                f"{pluralize(len(cells), 'cell')} for {pluralize(self._least, 'column')}"
            )
        return self._reader.row([cells[place] for place in self.order], self._parsers)

    def can_be_row(self, cells: Sequence[str]) -> bool:
        """Return whether cells can be a row."""
        try:
            self.parse_row(cells)
        except ValueError as fault:
            return isinstance(fault, AmbiguousCell)
        return True

    def _reject_total_row(self, record: SplitRecord, headed: bool) -> Row:
        """Return a row.  Refuse it if it is the total of the rows above it."""
        cells = record.value
        row = self.parse_row(cells)
        if not self._dialect.quoting and any(cell[:1] == '"' == cell[1:][-1:] for cell in cells):
            self._reader.note(record.line, "quotes are text in TSV; in a `.csv` file they are not")
        if headed and self._sums:
            numbers: Any = row
            for at, above in self._sums.items():
                if number := float(numbers[at] or 0):
                    is_sum = self._count > 1 and math.isclose(number, above)
                    if is_sum and any(map(_TOTAL.fullmatch, cells)):
                        fix = "delete it; if it is a row, move it to the top"
                        raise UnclearLayout(
                            record.line, "this line is the total of the rows above", fix
                        )
                    self._sums[at] = above + number
            self._count += 1
        return row


def _parse_integers(cells: Sequence[str]) -> list[int]:
    """Return cells that are plain ints of 64 bits.  The JSON parser is twice as fast as `int`."""
    text = ",".join(cells)
    if text.encode().translate(None, b"-0123456789,"):
        raise ValueError("a cell has other characters")
    values: list[int] = json.loads(f"[{text}]")
    if len(array("q", values)) != len(cells):
        raise ValueError("a cell has a comma, or is empty")
    return values


def _has_total(cells: str) -> bool:
    """Return whether some cell is a word such as "Total".  NULs separate the cells."""
    lowered = cells.casefold()
    has_stem = any(stem in lowered for stem in _STEMS)
    return has_stem and any(map(_TOTAL.fullmatch, {*cells.split("\0")}))


def first_lines(lines: Iterator[str]) -> tuple[list[Line], Iterator[str]]:
    """Return the first lines of a table with their numbers, and an iterator over the rest.

    Leading blank lines are skipped.  It stops early if the next line has not arrived yet.
    """
    head: list[Line] = []
    number = size = 0
    for line in lines:
        number += bool(line)
        if line and (head or line.strip()):
            head.append((number, line))
            size += len(line)
        if head and (not line or len(head) == HEAD_LINES or size > HEAD_CHARACTERS):
            break
    return head, lines


def _column_converter(column: ir.Column, values: Values) -> Conform:
    conform = values.conform(column.nullable or column.type)
    return (
        conform
        if column.nullable is None
        else lambda value: None if value is None else conform(value)
    )


def row_json(row: Row) -> list[object]:
    """Return a row as JSON can hold it."""
    return [json_value(value, strict=False) for value in row]
