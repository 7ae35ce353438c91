"""Prints the rows of an answer as a table, as CSV or as JSON."""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Iterable, Iterator, Sequence
from decimal import Decimal
from typing import Any

import click
from rich.cells import cell_len

from bloomish.cli.terminal import unfiltered
from bloomish.ir.errors import counted
from bloomish.ir.visible import visible
from bloomish.runtime.query.questions import Answer

FORMS = click.option(
    "--format",
    "form",
    type=click.Choice(["text", "table", "csv", "json"]),
    default="text",
    show_default=True,
    help="Output format; `text` is a table.",
)
WIDEST = 60
"""A longer cell does not widen its column."""
_FORMULA = re.compile(r"[\t\r\n]|[\s\0-\x1f\ufeff]*[-+=@\uff0d\uff0b\uff1d\uff20]")
"""How a text begins that a spreadsheet may run, also in the full-width signs of East Asia."""
_SEPARATES = re.compile(r'[",;\t\r\n]')


def show(answer: Answer, form: str) -> None:
    """Print an answer."""
    if form == "json":
        objects = [json_text(dict(zip(answer.columns, row, strict=True))) for row in answer.rows]
        print("[\n  " + ",\n  ".join(objects) + "\n]" if objects else "[]")
    elif form == "csv":
        _write_csv([answer.columns, *answer.rows])
    else:
        print("\n".join(Table(answer).lines(answer.rows, heading=True)))
        print(counted(len(answer.rows), "row") + (", and more beyond the limit" * answer.more))


class Changes:
    """Prints the rows that an answer loses and gains."""

    def __init__(self, form: str) -> None:
        self._form = form
        self._table: Table | None = None

    def show(self, lost: Answer, gained: Answer) -> None:
        """Print one change.  The first one has the heading."""
        first, names = self._table is None, gained.columns
        self._table = table = self._table or Table(gained)
        changes = [*((False, row) for row in lost.rows), *((True, row) for row in gained.rows)]
        if self._form == "json":
            for added, row in changes:
                print(json_text({"added": added, "row": dict(zip(names, row, strict=True))}))
        elif self._form == "csv":
            rows = [("added" if added else "removed", *row) for added, row in changes]
            _write_csv([("change", *names)] * first + rows)
        else:
            signs = [" "] * 2 * first + ["+" if added else "-" for added, _ in changes]
            lines = table.lines([row for _, row in changes], heading=first)
            for sign, line in zip(signs, lines, strict=True):
                print(sign, line)
        sys.stdout.flush()


class Table:
    """Columns that are as wide as the cells of an answer.  Numbers stand on the right."""

    def __init__(self, answer: Answer) -> None:
        self._names = [*map(_on_one_line, answer.columns)]
        self._widths = [*map(cell_len, self._names)]
        self._right = [False] * len(self._names)
        for place, cells in enumerate(zip(*answer.rows, strict=True)):
            widths = (cell_len(_on_one_line(cell)) for cell in cells)
            self._widths[place] = max(self._widths[place], min(max(widths), WIDEST))
            self._right[place] = {*map(type, cells)} <= {int, float, Decimal, type(None)}

    def lines(self, rows: Iterable[Sequence[Any]], heading: bool) -> Iterator[str]:
        """Yield a line for each row; with `heading`, two lines before these."""
        if heading:
            yield self._line(self._names)
            yield self._line("-" * width for width in self._widths)
        for row in rows:
            yield self._line(map(_on_one_line, row))

    def _line(self, cells: Iterable[str]) -> str:
        padded = []
        for cell, width, right in zip(cells, self._widths, self._right, strict=True):
            room = " " * (width - cell_len(cell))
            padded.append(room + cell if right else cell + room)
        return "  ".join(padded).rstrip()


def json_text(data: Any) -> str:
    """Return cells, or data that has some, as JSON."""
    return json.dumps(data, ensure_ascii=False, default=_text)


def _text(cell: Any) -> str:
    if isinstance(cell, Decimal):
        return f"{cell:f}"
    return cell if isinstance(cell, str) else str(cell) if type(cell) is int else json_text(cell)


def _on_one_line(cell: Any) -> str:
    text = _text(cell)
    return text if text.isprintable() else visible(text).replace("\n", "\\n").replace("\t", "\\t")


def _write_csv(rows: Iterable[Sequence[Any]]) -> None:
    """Write lines of CSV.  A file gets the exact text, and a terminal no control character."""
    out = sys.stdout if sys.stdout.isatty() else unfiltered(sys.stdout)
    out.write("".join((",".join(map(_csv_cell, row)) or '""') + "\n" for row in rows))


def _csv_cell(cell: Any) -> str:
    text = "" if cell is None else _text(cell)
    if isinstance(cell, str) and _FORMULA.match(text):
        text = f"'{text}"
    return '"' + text.replace('"', '""') + '"' if _SEPARATES.search(text) else text
