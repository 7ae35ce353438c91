"""What `check` says about a rule whose work may grow with a table, as plain data."""

from collections.abc import Iterable
from dataclasses import dataclass

from bloomish import ir


@dataclass(frozen=True, slots=True)
class CostNote:
    """A rule that may read many more rows of `table` than it derives.

    `head` is the collection that the rule derives.  `text` says what the rule reads, and when.
    """

    head: str
    table: str
    span: ir.Span
    text: str
    fix: str
    is_likely: bool
    """Whether the rule gets slow with most data, as a scan does.  Other rules get slow only if many
    rows share a value.  The short report leaves those out."""
    operations: tuple[str, ...] = ()
    """In a service: the operations and queries that run the rule."""


def sort_notes_by_likelihood(notes: Iterable[CostNote]) -> tuple[CostNote, ...]:
    """Return notes without repetitions: the likely ones, and then the others."""
    return tuple(sorted(dict.fromkeys(notes), key=lambda note: not note.is_likely))
