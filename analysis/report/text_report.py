"""The report as text.

`short_report.py` fits it on one screen, and `full_report.py` has all of it.
"""

from collections.abc import Iterable

from bloomish.analysis.check_result import Report
from bloomish.analysis.report import cost_notes, full_report, service_report, short_report
from bloomish.analysis.report.full_report import render_verdict as render_verdict
from bloomish.analysis.report.next_step_hints import CommandHints
from bloomish.analysis.report.text_formatting import count_screen_lines
from bloomish.ir.errors import BloomishError

EVERYTHING = "all"
"""The name that selects every cause."""


def render(report: Report, commands: CommandHints | None = None) -> str:
    """Return the short report, or the whole one if it was made with `explain`."""
    if report.derivations:
        return render_why(report, EVERYTHING, commands)
    commands = commands or CommandHints()
    others = service_report.without_services(report)
    lines: list[str] = []
    # The notes on cost get the room that is left, and at least one line.
    room = short_report.SCREEN - 2 - any(note.is_likely for note in report.costs)
    for explained in report.services:
        lines += ("", *service_report.short_report_lines(explained, room))
    if others.verdicts or not report.services:
        lines += (
            "",
            *short_report.short_report_lines(
                others, max(room - len(lines), short_report.SCREEN // 2)
            ),
        )
    lines += cost_notes.fit_notes_into_lines(
        report.costs, max(1, short_report.SCREEN - 2 - count_screen_lines(lines[1:]))
    )
    return _join_lines((*lines[1:], *commands.closing_lines(report)))


def render_why(report: Report, name: str, commands: CommandHints | None = None) -> str:
    """Return the causes that a name selects, with all runs, paths and fixes.

    The name is that of a point of order, a collection or an operation; a line number; "cost"; or
    "all".  Raise BloomishError if nothing has that name.
    """
    commands = commands or CommandHints()
    others = service_report.without_services(report)
    lines: list[str] = []
    for explained in report.services:
        if name == EVERYTHING:
            lines += ("", *service_report.render_text(explained).splitlines())
        elif own := [*service_report.why_lines(explained, name)]:
            lines += ("", *own)
    if name == EVERYTHING and (others.verdicts or not report.services):
        lines += ("", *full_report.full_report_lines(others))
    elif name != EVERYTHING and (own := [*full_report.why_lines(others, name)]):
        lines += ("", *own)
    if notes := [*cost_notes.why_lines(report.costs, name, every=name == EVERYTHING)]:
        lines += (*[""] * (not lines or bool(lines[-1])), *notes)
    if not lines:
        names = (
            *(point.id for point in others.unguarded),
            *(verdict.collection for verdict in report.verdicts),
        )
        names += (cost_notes.COST,)
        raise BloomishError(
            f"the report has nothing about {name!r}",
            fix=f"name the line of a cause, or one of these: {', '.join((*names, EVERYTHING))}",
        )
    return _join_lines((*lines[1:], commands.next_command_line(report)))


def _join_lines(lines: Iterable[str]) -> str:
    return "".join(f"{line}\n" for line in lines)
