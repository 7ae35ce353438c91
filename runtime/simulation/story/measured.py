"""What a measurement of the book returns: a table, and what it must show."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from bloomish.ir.text import aligned_table_lines


@dataclass(frozen=True)
class Measured:
    """A table, and for each claim of the book whether the table shows it."""

    columns: Sequence[str]
    rows: Sequence[Sequence[object]]
    claims: Mapping[str, bool]

    def table_lines(self) -> list[str]:
        """Return the table as text, and a line for each claim."""
        cells = [list(map(_format_value, row)) for row in (self.columns, *self.rows)]
        claims = (f"{'yes' if so else 'NO'}: {claim}" for claim, so in self.claims.items())
        return [*aligned_table_lines(cells, underlined=True), "", *claims]


def _format_value(value: object) -> str:
    return f"{value:,.3g}" if isinstance(value, float) else str(value)
