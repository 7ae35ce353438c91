"""The report as text.  `short.py` fits it on one screen, and `full.py` has all of it."""

from __future__ import annotations

from collections.abc import Iterable

from bloomish.analysis.report import costs, full, service, short
from bloomish.analysis.report.commands import Commands
from bloomish.analysis.report.fields import height
from bloomish.analysis.report.full import render_verdict as render_verdict
from bloomish.analysis.result import Report
from bloomish.ir.errors import BloomishError

EVERYTHING = "all"
"""The name that selects every cause."""


def render(report: Report, commands: Commands | None = None) -> str:
    """Return the short report, or the whole one if it was made with `explain`."""
    if report.derivations:
        return render_why(report, EVERYTHING, commands)
    commands = commands or Commands()
    others = service.without_services(report)
    lines: list[str] = []
    # The notes on cost get the room that is left, and at least one line.
    room = short.SCREEN - 2 - any(note.is_likely for note in report.costs)
    for explained in report.services:
        lines += ("", *service.short_lines(explained, room))
    if others.verdicts or not report.services:
        lines += ("", *short.lines(others, max(room - len(lines), short.SCREEN // 2)))
    lines += costs.short_lines(report.costs, max(1, short.SCREEN - 2 - height(lines[1:])))
    return _text((*lines[1:], *commands.ending(report)))


def render_why(report: Report, name: str, commands: Commands | None = None) -> str:
    """Return the causes that a name selects, with all runs, paths and fixes.

    The name is that of a point of order, a collection or an operation; a line number; "cost"; or
    "all".  Raise BloomishError if nothing has that name.
    """
    commands = commands or Commands()
    others = service.without_services(report)
    lines: list[str] = []
    for explained in report.services:
        if name == EVERYTHING:
            lines += ("", *service.text(explained).splitlines())
        elif own := [*service.why_lines(explained, name)]:
            lines += ("", *own)
    if name == EVERYTHING and (others.verdicts or not report.services):
        lines += ("", *full.lines(others))
    elif name != EVERYTHING and (own := [*full.why_lines(others, name)]):
        lines += ("", *own)
    if notes := [*costs.why_lines(report.costs, name, every=name == EVERYTHING)]:
        lines += (*[""] * (not lines or bool(lines[-1])), *notes)
    if not lines:
        names = (
            *(point.id for point in others.unguarded),
            *(verdict.collection for verdict in report.verdicts),
        )
        names += (costs.COST,)
        raise BloomishError(
            f"the report has nothing about {name!r}",
            cure=f"name the line of a cause, or one of these: {', '.join((*names, EVERYTHING))}",
        )
    return _text((*lines[1:], commands.next(report)))


def _text(lines: Iterable[str]) -> str:
    return "".join(f"{line}\n" for line in lines)
