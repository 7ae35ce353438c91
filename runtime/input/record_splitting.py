"""Splits the lines of a table into cells, and JSON text into values.

Python's `csv` module is not used, because it does not say which cells were quoted.  Only unquoted
cells are stripped of spaces.

In TSV, quotes are text.  The exceptions: the header is quoted, the suffix is `.csv`, or a whole
cell is quoted and has doubled quotes inside.
"""

import io
import json
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import chain, repeat
from typing import Any, NamedTuple

from bloomish.ir import limits
from bloomish.runtime.input.cell_parsing import JSON, NULLS, QuotedCell, parse_json

Line = tuple[int, str]
"""A line with its number."""

_OPENING = re.compile(' *"')
_INSIDE = re.compile(r'(?>(?:[^"]++|"")*)')
_BY_SPREADSHEET = re.compile(r'"(?>(?:[^"]*+"")+)[^"]*+"')
_SPACE = re.compile(r"\s*")
PADDING = " \t\r\n\u00a0"
_new = tuple.__new__  # the constructor of a NamedTuple takes twice as long
_TOO_WIDE = f"the row has more than the limit of {limits.CELLS:,} cells"
_TOO_LONG = f"the row is longer than the limit of {limits.ROW:,} characters"


class SplitRecord(NamedTuple):
    """The cells of a row, or a JSON value, with the number of its first line.

    If the text cannot be read, `fault` says why.
    """

    line: int
    value: Any = None
    fault: str = ""


class CellGrid(NamedTuple):
    """Rows of one width that are not empty: the first line of each, and their cells by column."""

    lines: Sequence[int]
    columns: Sequence[Sequence[str]]

    def records(self) -> Iterator[SplitRecord]:
        """Return the same rows one by one."""
        return map(SplitRecord, self.lines, zip(*self.columns, strict=True))


@dataclass(frozen=True)
class CsvDialect:
    """What stands between the cells of a table, and whether they may be quoted."""

    separator: str
    quoting: bool = True
    quotes_mark_text: bool = False
    """Whether `""` is the empty text, as in PostgreSQL.  If not, it is an empty cell."""

    def below(self, header: str) -> CsvDialect:
        """Return the dialect of the rows below a header, which may be empty."""
        # A program that quotes the header also writes a missing value as `""`.
        return replace(self, quotes_mark_text=self.separator == "," and not header.startswith('"'))

    def split(self, lines: Sequence[Line], later: Iterable[Line]) -> CellGrid | list[SplitRecord]:
        """Return the `records` of some lines, as a `CellGrid` if possible."""
        return self.split_unquoted(lines) or _as_grid([*self.records(lines, later)])

    def split_unquoted(self, lines: Sequence[Line]) -> CellGrid | None:
        """Split lines all at once, if they are rows of one width."""
        numbers, texts = zip(*lines, strict=True)
        text = self.separator.join(texts)
        count, *others = {*map(str.count, texts, repeat(self.separator))}
        if others or '"' in text or len(text) > limits.ROW or count >= limits.CELLS:
            return None
        cells = [*map(str.strip, text.split(self.separator), repeat(PADDING))]
        columns = [cells[place :: count + 1] for place in range(count + 1)]
        is_full = all(columns[0]) or all(map(any, zip(*columns, strict=True)))
        return CellGrid(numbers, columns) if is_full else None

    def records(self, lines: Iterable[Line], later: Iterable[Line] = ()) -> Iterator[SplitRecord]:
        """Yield the cells of each row that is not empty.

        A quoted cell that is still open at the end of `lines` continues in the lines `later`.
        """
        rest = iter(lines)
        paddings = repeat(PADDING)
        for number, line in rest:
            if len(line) > limits.ROW:
                yield SplitRecord(number, fault=_TOO_LONG)
            elif self.quoting and '"' in line:
                try:
                    cells = self._split_quoted(line, chain(rest, later))
                except ValueError as fault:
                    yield SplitRecord(number, fault=str(fault))
                    continue
                if any(cells) or len(cells) == 1 or QuotedCell in map(type, cells):
                    yield SplitRecord(number, cells)
            elif line.count(self.separator) >= limits.CELLS:
                yield SplitRecord(number, fault=_TOO_WIDE)
            elif any(cells := [*map(str.strip, line.split(self.separator), paddings)]):
                yield _new(
                    SplitRecord,
                    (number, [*map(_unescape_tsv, cells)] if '""' in line else cells, ""),
                )

    def _split_quoted(self, line: str, rest: Iterator[Line]) -> list[str]:
        """Return the cells of a row that has quotes.

        While a quote is open, take more lines from `rest`.
        """
        cells: list[str] = []
        at = 0
        size = len(line)
        while at <= len(line):
            if len(cells) == limits.CELLS:
                raise ValueError(_TOO_WIDE)
            parts = []
            if opening := _OPENING.match(line, at):
                at = opening.end()
                while (inside := _INSIDE.match(line, at)) and inside.end() == len(line):
                    parts.append(inside[0])
                    number, line = next(rest, (0, ""))
                    at = 0
                    if not number or (size := size + len(line)) > limits.ROW:
                        more = f" within the limit of {limits.ROW:,} characters" * bool(number)
                        raise ValueError(f"not CSV: a quote is not closed{more}\n{_QUOTES}")
                assert inside is not None
                parts.append(inside[0])
                at = inside.end() + 1
            end = line.find(self.separator, at)
            end = len(line) if end < 0 else end
            plain = line[at:end].strip(PADDING)
            if parts and plain:
                raise ValueError(f"not CSV: text follows a closing quote\n{_QUOTES}")
            cell = "".join(parts).replace('""', '"') if parts else plain
            is_marked = parts and self.quotes_mark_text and cell in NULLS
            cells.append(QuotedCell(cell) if is_marked else cell)
            at = end + 1
        return cells


_QUOTES = '  help: put the whole cell in quotes, and write each quote inside it twice: `""`'


def _as_grid(records: list[SplitRecord]) -> CellGrid | list[SplitRecord]:
    if not records:
        return records
    lines, rows, faults = zip(*records, strict=True)
    if any(faults) or len({*map(len, rows)}) > 1 or not all(map(any, rows)):
        return records
    return CellGrid(lines, [*zip(*rows, strict=True)])


def _unescape_tsv(cell: str) -> str:
    """Return the text of a TSV cell.  Quotes stay, unless a spreadsheet has quoted the cell."""
    return cell[1:-1].replace('""', '"') if _BY_SPREADSHEET.fullmatch(cell) else cell


def json_records(lines: Iterable[Line]) -> Iterator[SplitRecord]:
    """Yield one JSON value per line.

    If the first value continues past its line, read the whole text as one JSON document instead.
    """
    rest = iter(lines)
    first = True
    for number, line in rest:
        if not line.strip():
            continue
        try:
            yield SplitRecord(number, parse_json(line))
        except ValueError as fault:
            if first and getattr(fault, "pos", 0) >= len(line.rstrip()):
                yield from _read_json_document(number, line, rest)
            else:
                yield SplitRecord(number, fault=json_error_text(fault))
        first = False


def _read_json_document(number: int, first: str, rest: Iterator[Line]) -> Iterator[SplitRecord]:
    buffer = io.StringIO()
    buffer.write(first)
    for _, line in rest:
        buffer.write(line)
        if buffer.tell() > limits.LINE:
            what = f"the JSON text is longer than the limit of {limits.LINE:,} characters"
            yield SplitRecord(number, fault=f"{what}\n  help: write one row per line")
            return
    text = buffer.getvalue().rstrip()
    at = 0
    line_number = number
    while (space := _SPACE.match(text, at)) and space.end() < len(text):
        line_number += space[0].count("\n")
        try:
            value, at = JSON.raw_decode(text, space.end())
        except (ValueError, RecursionError) as fault:
            where = number + fault.lineno - 1 if isinstance(fault, json.JSONDecodeError) else 0
            yield SplitRecord(where or line_number, fault=json_error_text(fault))
            return
        yield SplitRecord(line_number, value)
        line_number += text.count("\n", space.end(), at)


def json_error_text(fault: Exception) -> str:
    """Return why a text is not JSON."""
    if isinstance(fault, json.JSONDecodeError):
        return f"not JSON: {fault.msg}, at column {fault.colno}"
    return f"not JSON: {'it is nested too deeply' if isinstance(fault, RecursionError) else fault}"
