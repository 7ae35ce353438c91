"""Prints the rows of an answer as a table, as CSV or as JSON."""

import json
import re
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from decimal import Decimal
from itertools import chain, islice
from typing import Any

import click
from rich.cells import cell_len

from bloomish import ir
from bloomish.cli.terminal_escaping import write_data
from bloomish.ir.control_characters import as_one_line, escape_control_characters
from bloomish.ir.errors import pluralize
from bloomish.ir.json_documents import DOCUMENT, JSON
from bloomish.runtime.input.cell_parsing import depends_on_decimal_mark, holds_json, may_be_empty
from bloomish.runtime.input.postgresql_writer import postgresql_text
from bloomish.runtime.inspect.query.prepared_query import QueryResult

FORMS = click.option(
    "--format",
    "form",
    type=click.Choice(["text", "table", "csv", "json"]),
    default="text",
    show_default=True,
    help="Output format; `text` is a table.",
)
POSTGRESQL = "postgresql"
"""The form of CSV with PostgreSQL's arrays and intervals."""
WIDEST = 60
"""A cell that is longer than this does not widen its column."""
_FORMULA = re.compile(r"[\t\r\n]|[\s\0-\x1f\ufeff]*[-+=@\uff0d\uff0b\uff1d\uff20]")
"""The beginning of a text that a spreadsheet may run as a formula, also in East Asian full-width
signs."""
_APOSTROPHES = (
    "NOTE: a text that a spreadsheet would run has got a `'` before it\n"
    "  help: `bloomish query --exact` changes no value"
)
_NEEDS_QUOTES = re.compile(r'[",;\t\r\n\0]|\A[\s\ufeff]|\s\Z|\A(\\[N.])?\Z')
"""Matches a CSV cell that needs quotes: it has a separator or a quote, has outer spaces, or would
be read as None or as the end of the data.
"""
_NULL = object()


def print_answer(answer: QueryResult, form: str, exact: bool = False) -> None:
    """Print an answer.  With `exact`, CSV has every value unchanged."""
    if form == "json":
        for place, row in enumerate(answer.rows):
            text = escape_control_characters(json_text(dict(zip(answer.columns, row, strict=True))))
            write_data(f"{',' if place else '['}\n  {text}")
        write_data("\n]\n" if answer.rows else "[]\n")
    elif form == "csv":
        _write_csv(answer, exact)
    elif form == POSTGRESQL:
        _write_for_postgresql(answer)
    else:
        lines = AlignedTable(answer).lines(answer.rows, heading=True)
        while some := [*islice(lines, 1000)]:
            print("\n".join(some))
        print(pluralize(len(answer.rows), "row") + (", and more beyond the limit" * answer.more))


class ChangePrinter:
    """Prints the rows that an answer loses and gains."""

    def __init__(self, form: str, exact: bool = False) -> None:
        self._form = form
        self._exact = exact
        self._table: AlignedTable | None = None

    def print_change(self, lost: QueryResult, gained: QueryResult) -> None:
        """Print one change.  The first one has the heading."""
        first = self._table is None
        names = gained.columns
        self._table = table = self._table or AlignedTable(gained)
        changes = [*((False, row) for row in lost.rows), *((True, row) for row in gained.rows)]
        if self._form == "json":
            for added, row in changes:
                print(json_text({"added": added, "row": dict(zip(names, row, strict=True))}))
        elif self._form == "csv":
            rows = [("added" if added else "removed", *row) for added, row in changes]
            declared = gained.declared and (ir.Column("change", ir.Plain("str")), *gained.declared)
            _write_csv(QueryResult(("change", *names), rows, declared=declared), self._exact, first)
        else:
            signs = [" "] * 2 * first + ["+" if added else "-" for added, _ in changes]
            lines = table.lines([row for _, row in changes], heading=first)
            for sign, line in zip(signs, lines, strict=True):
                print(sign, line)
        sys.stdout.flush()


class AlignedTable:
    """Columns that are as wide as the cells of an answer.  Numbers stand on the right."""

    def __init__(self, answer: QueryResult) -> None:
        self._names = [*map(_single_line_cell, answer.columns)]
        self._widths = [*map(cell_len, self._names)]
        self._right = [False] * len(self._names)
        for place, cells in enumerate(zip(*answer.rows, strict=True)):
            widths = (cell_len(_single_line_cell(cell)) for cell in cells)
            self._widths[place] = max(self._widths[place], min(max(widths), WIDEST))
            self._right[place] = {*map(type, cells)} <= {int, float, Decimal, type(None)}

    def lines(self, rows: Iterable[Sequence[Any]], heading: bool) -> Iterator[str]:
        """Yield a line for each row.  With `heading`, begin with the underlined column names."""
        if heading:
            yield self._format_row(self._names)
            yield self._format_row("-" * width for width in self._widths)
        for row in rows:
            yield self._format_row(map(_single_line_cell, row))

    def _format_row(self, cells: Iterable[str]) -> str:
        padded = []
        for cell, width, right in zip(cells, self._widths, self._right, strict=True):
            room = " " * (width - cell_len(cell))
            padded.append(room + cell if right else cell + room)
        return "  ".join(padded).rstrip()


def json_text(data: Any) -> str:
    """Return data as JSON text.  It may contain cells of an answer, such as Decimals."""
    return json.dumps(data, ensure_ascii=False, default=_cell_text)


def _cell_text(cell: Any) -> str:
    if isinstance(cell, Decimal):
        return f"{cell:f}"
    return cell if isinstance(cell, str) else str(cell) if type(cell) is int else json_text(cell)


def _single_line_cell(cell: Any) -> str:
    text = _cell_text(cell)
    return text if text.isprintable() else as_one_line(text).replace("\t", "\\t")


def _write_csv(answer: QueryResult, exact: bool, heading: bool = True) -> None:
    """Write lines of CSV.  Unless they must be `exact`, a spreadsheet can open them safely."""
    rows: list[Sequence[Any]] = [answer.columns] * heading
    if exact:
        writers = [*map(_round_trip_cell_writer, answer.declared)] or [
            _round_trip_cell_writer(ir.Column("", JSON)) if type_ == DOCUMENT else _exact_cell
            for type_ in answer.types or [None] * len(answer.columns)
        ]
        for row in answer.rows:
            cells = [write(cell) for write, cell in zip(writers, row, strict=True)]
            if all(cell is None for cell in cells):
                cells[0] = _NULL  # readers skip a line of empty cells
            rows.append(cells)
    else:
        rows += answer.rows
        if any(_is_formula(cell) for row in rows for cell in row):
            click.echo(_APOSTROPHES, err=True)
            rows = [[f"'{cell}" if _is_formula(cell) else cell for cell in row] for row in rows]
    for row in rows:
        write_data((",".join(map(_csv_cell, row)) or '""') + "\n")


def _write_for_postgresql(answer: QueryResult) -> None:
    types = answer.types or [None] * len(answer.columns)
    rows = (map(postgresql_text, row, types) for row in answer.rows)
    for cells in chain([answer.columns], rows):
        write_data(",".join(map(_csv_cell, cells)) + "\n")


def _round_trip_cell_writer(column: ir.Column) -> Callable[[Any], Any]:
    """Return the function that writes a cell so that it is read back as the same value."""
    if not holds_json(column):
        return _exact_cell
    is_optional = may_be_empty(column)
    return lambda cell: None if cell is None and is_optional else json_text(cell)


def _exact_cell(cell: Any) -> Any:
    if isinstance(cell, Decimal) and depends_on_decimal_mark(text := _cell_text(cell)):
        return f"{text}0"  # a reader might take 1.234 for 1234
    if isinstance(cell, dict) and [*cell] == ["bytes"]:
        return f"\\x{cell['bytes']}"
    return cell


def _is_formula(cell: Any) -> bool:
    return isinstance(cell, str) and bool(_FORMULA.match(cell))


def _csv_cell(cell: Any) -> str:
    if cell is None or cell is _NULL:
        return "" if cell is None else "\\N"
    text = _cell_text(cell)
    return '"' + text.replace('"', '""') + '"' if _NEEDS_QUOTES.search(text) else text
