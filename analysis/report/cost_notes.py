"""The notes on cost as text.  The short report has only those that most data makes true."""

from collections.abc import Iterator, Sequence

from bloomish.analysis.report.text_formatting import (
    count_screen_lines,
    is_line_of,
    wrap_after_label,
)
from bloomish.analysis.rule_cost_note import CostNote
from bloomish.ir.errors import location_text, pluralize

COST = "cost"
"""The name with which `--why` selects all notes on cost."""
MOST = 2
"""The most notes in the short report."""
NONE = "no note on cost: `check` knows no rule here that reads many more rows than it derives"


def note_lines(note: CostNote) -> list[str]:
    """Return a note with its place and its fix.  "maybe" marks one that depends on the data."""
    place = f"{location_text(note.span)}: " * bool(note.span.file)
    return [
        *wrap_after_label(place + note.text, "note  " if note.is_likely else "maybe "),
        *wrap_after_label(note.fix, "      help: "),
    ]


def fit_notes_into_lines(notes: Sequence[CostNote], room: int) -> list[str]:
    """Return the likely notes that fit into `room` lines, and count the other likely ones."""
    likely = [note for note in notes if note.is_likely]
    if not likely:
        return []
    for count in range(min(len(likely), MOST), -1, -1):
        lines = [line for note in likely[:count] for line in note_lines(note)]
        if left := len(likely) - count:
            more = f"and {pluralize(left, 'more note')}" if count else pluralize(left, "note")
            lines.append(f"{more} on cost: see --why {COST}")
        if count_screen_lines(lines) <= room:
            return lines
    return []


def why_lines(notes: Sequence[CostNote], name: str, every: bool) -> Iterator[str]:
    """Yield the notes on a line, a collection or an operation; or else `every` note."""
    for note in notes:
        is_named = name in (COST, note.head, *note.operations) or is_line_of(note.span, name)
        yield from note_lines(note) if every or is_named else ()
    if name == COST and not notes:
        yield NONE
