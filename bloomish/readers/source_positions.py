"""Finds the line and column of a mistake, and makes the error that names them."""

from bisect import bisect
from dataclasses import dataclass
from functools import cached_property, partial
from itertools import accumulate

from bloomish.ir import Span
from bloomish.ir.errors import ProgramError


@dataclass(frozen=True)
class SourceText:
    """A text, which may begin in the middle of a file."""

    text: str
    filename: str = ""
    first_line: int = 1

    @cached_property
    def lines(self) -> list[str]:
        """The lines of the text."""
        return self.text.split("\n")

    @cached_property
    def _line_end_offsets(self) -> list[int]:
        return list(accumulate(len(line) + 1 for line in self.lines))

    def line_number_at(self, offset: int) -> int:
        """Return the number of the line in which a character is."""
        return bisect(self._line_end_offsets, offset) + 1

    def span_between(self, start: int, end: int) -> Span:
        """Return the span of the characters from `start` to `end`."""
        line = self.line_number_at(start)
        column = start - (self._line_end_offsets[line - 2] if line > 1 else 0) + 1
        shown = " ".join(self.text[start:end].split())
        return Span(self.filename, line + self.first_line - 1, column, shown)


def _error_with_column(code: str, span: Span, what: str, fix: str = "") -> ProgramError:
    """Return a `ProgramError` that also names the column.

    One line of these notations often holds a whole rule.
    """
    place = f" (column {span.column})" if span.column else ""
    return ProgramError(span, f"{what}{place}", fix, code=code)


sql_refusal = partial(_error_with_column, "SQL01")
dedalus_refusal = partial(_error_with_column, "DED01")
pydatalog_refusal = partial(_error_with_column, "PDL01")
