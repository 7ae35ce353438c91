"""Finds the separator and the header of a table in its first lines.

A first line is read as a row if it fits the columns, and fewer than half of its cells name one.  A
note says so if a cell is, or resembles, a name.  A line with one right and one misspelt name is
refused.  If all columns are text, a header in another language is inserted as a row.

Titles above the header and a repeated header are skipped with a note, unless they could also be
rows of data.  Empty rows, and empty cells after the last column, are skipped.  A row `Total` with
the sum of the rows above is an error.
"""

import re
import unicodedata
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from difflib import SequenceMatcher

from bloomish import ir
from bloomish.ir.errors import Message, pluralize
from bloomish.lattices.values import truncated_repr
from bloomish.runtime.input.cell_parsing import may_be_empty
from bloomish.runtime.input.record_splitting import CsvDialect, Line, SplitRecord

_SEPARATORS = {",": "commas", ";": "semicolons", "\t": "tabs", "|": "bars"}
_DECLARED = re.compile(r'"?sep=(.)"?[,;\s]*', re.IGNORECASE)
_NAME = re.compile(r"[^\W\d][\w -]{2,59}")

ABSENT = -1
"""The place of an optional column that is missing."""

Fits = Callable[[Sequence[str], CsvDialect], bool]
"""Returns whether some cells are a valid row of a table that has no header."""


class UnclearLayout(ValueError):
    """The layout of a table is wrong or ambiguous.  `line` is where the problem shows."""

    def __init__(self, line: int, what: str, fix: str) -> None:
        super().__init__(Message(what, fix))
        self.line = line


def normalize_name(name: str) -> str:
    """Return a name without case, spaces, hyphens and underscores."""
    name = unicodedata.normalize("NFKC", name).casefold()
    return "".join(name.replace("_", "").replace("-", "").replace("\ufeff", "").split())


def _resembles(cell: str, name: str) -> bool:
    """Return whether a cell looks like another spelling of a name, or like a longer form of it."""
    if not _NAME.fullmatch(cell) or len(name) < 3:
        return False
    short, long = sorted(map(normalize_name, (cell, name)), key=len)
    return short in long or SequenceMatcher(None, short, long).ratio() >= 0.75


class ColumnNames:
    """The names of a collection's columns, as a header or a JSON object may spell them.

    Each reader of rows asks this class which columns may be missing, and what these then get.
    """

    def __init__(self, columns: Sequence[ir.Column]) -> None:
        self.names = names = [column.name for column in columns]
        self.defaults = {
            column.name: column.default[0] if column.default else None
            for column in columns
            if column.default or may_be_empty(column)
        }
        """The value of each column that may be missing."""
        self.folded = {normalize_name(name) for name in names}
        self.telling = any(len(name) > 2 for name in names)
        """Whether a cell that equals a column's name is evidence of a header.  Short names such as
        `a` and `x` are also common values."""

    def header_positions(self, cells: Sequence[str]) -> dict[str, list[int]]:
        """Return for each column the positions of the header cells that name it.

        An exact name wins over one that differs in case, spaces, hyphens or underscores.
        """
        exact: dict[str, list[int]] = {name: [] for name in self.names}
        similar: dict[str, list[int]] = {}
        for place, cell in enumerate(cells):
            (exact[cell] if cell in exact else similar.setdefault(normalize_name(cell), [])).append(
                place
            )
        return {name: exact[name] or similar.pop(normalize_name(name), []) for name in self.names}

    def count_named_columns(self, cells: Sequence[str]) -> int:
        """Return how many columns the cells name."""
        return sum(map(bool, self.header_positions(cells).values()))

    def misspellings(self, cells: Sequence[str]) -> dict[str, str]:
        """Return each cell that names no column but resembles a missing one, with that column."""
        missing = [name for name, found in self.header_positions(cells).items() if not found]
        unknown = [cell for cell in cells if normalize_name(cell) not in self.folded]
        return {cell: name for cell in unknown for name in missing if _resembles(cell, name)}

    def has_required_columns(self, cells: Sequence[str]) -> bool:
        """Return whether the cells name all columns that are not optional."""
        return all(
            found or name in self.defaults for name, found in self.header_positions(cells).items()
        )

    def match_header(
        self, cells: Sequence[str], is_open: bool = False
    ) -> tuple[list[int], list[str]]:
        """Return the position of each column in a header, and the header cells that name none.

        Raise ValueError if a required column is missing, or if a column is named twice.  An unknown
        name might be a misspelling of a missing one, so it rules out defaults, unless `is_open`.
        """
        places = self.header_positions(cells)
        used = {place for found in places.values() for place in found}
        extra = [cell for place, cell in enumerate(cells) if place not in used]
        missing = sorted(name for name, found in places.items() if not found)
        required = [name for name in missing if name not in self.defaults]
        if required or (missing and any(extra) and not is_open):
            unknown = f"; no such column: {format_names(extra)}" if any(extra) else ""
            why = "; a default applies only if all names are known" * (not required)
            raise ValueError(f"missing: {format_names(required or missing)}{unknown}{why}")
        if twice := [name for name, found in places.items() if len(found) > 1]:
            raise ValueError(f"named twice: {format_names(twice)}")
        return [found[0] if found else ABSENT for found in places.values()], extra


def format_names(names: Sequence[str]) -> str:
    """Return some names for a message."""
    more = f" and {len(names) - 20:,} more" * (len(names) > 20)
    return ", ".join(name[:60] or "one without a name" for name in names[:20]) + more


@dataclass(frozen=True)
class TableLayout:
    """How a table is written.

    `start` is the line of its header or, without a header, of its first row.
    """

    dialect: CsvDialect
    start: int
    header: bool = False
    titles: int = 0
    """The number of the first non-empty line above the header; 0 if there is none."""
    is_guess: bool = False
    """Whether the first line is read as a row, although it may be a header."""


def find_layout(head: Sequence[Line], form: str, names: ColumnNames, fits: Fits) -> TableLayout:
    """Return the layout of a table that begins with these lines, or raise UnclearLayout."""
    start, first = head[0]
    if first.startswith("```"):
        raise UnclearLayout(start, "this line is a code fence of Markdown", "delete both fences")
    if declared := _DECLARED.fullmatch(first):
        head = head[1:]
        start = start + 1
        dialects = [CsvDialect(declared[1])]
    else:
        dialects = [
            CsvDialect(separator, separator != "\t" or form == "csv") for separator in _SEPARATORS
        ]
        dialects.sort(key=lambda dialect: form == "tsv" and dialect.quoting)
        # TSV with quoting, in case the header is quoted.
        dialects += [CsvDialect("\t")] * (form != "csv")
    tables = {
        dialect: [record for record in dialect.records(head) if not record.fault]
        for dialect in dialects
    }
    named = [
        (names.count_named_columns(record.value), record, dialect)
        for dialect, records in tables.items()
        for record in records
    ]
    hits, header, dialect = min(
        named,
        key=lambda candidate: (-candidate[0], candidate[1].line),
        default=(0, SplitRecord(start), dialects[0]),
    )
    above = [record for record in tables[dialect] if record.line < header.line]
    rows = [record for record in above if all(record.value) and fits(record.value, dialect)]
    if hits == len(names.names) or (hits > 1 and names.has_required_columns(header.value)):
        if not rows:
            return TableLayout(dialect, header.line, True, above[0].line if above else 0)
        if names.telling and (hits > 1 or not dict(head).get(header.line - 1, "").strip()):
            raise UnclearLayout(
                rows[0].line,
                f"this line can be a row or a title, because line {header.line} names the columns",
                "delete the lines above the header, or move the header to the top",
            )
    plain = _headerless_dialect(head, tables, form, len(names.names), fits)
    if hits and not rows and not _is_data_row(header, tables[plain], plain, names, fits):
        # Reading the table will report the missing columns.
        return TableLayout(dialect, header.line, True)
    cells: Sequence[str] = next((record.value for record in tables[plain]), [])
    has_names = names.count_named_columns(cells) or names.misspellings(cells)
    is_guess = has_names and names.telling and not _has_number(cells) and fits(cells, plain)
    return TableLayout(plain, start, is_guess=bool(is_guess))


def _has_number(cells: Sequence[str]) -> bool:
    return any(not any(map(str.isalpha, cell)) for cell in cells if cell)


def _is_data_row(
    line: SplitRecord,
    records: Sequence[SplitRecord],
    dialect: CsvDialect,
    names: ColumnNames,
    fits: Fits,
) -> bool:
    """Return whether a line that names only some columns is a row of data, and not a header."""
    cells: Sequence[str] = next(
        (record.value for record in records if record.line == line.line), []
    )
    if not fits(cells, dialect):
        return False
    if _has_number(cells) or not names.telling:
        return True
    is_like_a_header = all(map(_NAME.fullmatch, filter(None, cells))) and names.misspellings(cells)
    return not is_like_a_header and 2 * names.count_named_columns(cells) < len(names.names)


def _headerless_dialect(
    head: Sequence[Line],
    tables: dict[CsvDialect, list[SplitRecord]],
    form: str,
    width: int,
    fits: Fits,
) -> CsvDialect:
    """Return the dialect in which the most lines parse as valid rows."""
    usual = next(iter(tables))
    if width == 1:
        return usual
    scores: dict[str, tuple[int, int, bool]] = {}
    dialects: dict[str, CsvDialect] = {}
    for dialect, records in tables.items():
        separator = dialect.separator
        if dialects.setdefault(separator, dialect) is dialect:
            wide = [record.value for record in records if len(record.value) >= width]
            in_prose = all(f"{separator} " in line for _, line in head if separator in line)
            scores[separator] = (sum(fits(cell, dialect) for cell in wide), len(wide), not in_prose)
    best = [separator for separator, score in scores.items() if score == max(scores.values())]
    if not scores[best[0]][1]:
        return usual
    if len(best) > 1 and best[1] != "|" and form != "tsv" and scores[best[0]][0]:
        first, second = (_SEPARATORS[separator] for separator in best[:2])
        raise UnclearLayout(
            head[0][0],
            f"{truncated_repr(head[0][1].rstrip())} has {pluralize(width, 'cell')} between "
            f"{first}, and also between {second}",
            "add a first line that names the columns",
        )
    return dialects[best[0]]
