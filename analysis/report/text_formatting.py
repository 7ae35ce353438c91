"""The pieces of text that all reports share: labelled fields, runs, paths and fixes."""

import re
import textwrap
from collections.abc import Iterable, Iterator, Sequence

from bloomish import ir
from bloomish.analysis.check_result import (
    Counterexample,
    Fix,
    Hop,
    Invariance,
    Point,
    Report,
    Verdict,
)
from bloomish.ir.diagnostics import Diagnostic, severity
from bloomish.ir.errors import location_text

WIDTH = 100
_ROW = re.compile(r"\w\([^()]{0,60}\)")
_QUOTED = re.compile(r'"\w+ \d+"')
_GLUE = "\x00"
"""Stands for a space at which no line may end."""
CHANGES = "this changes the program"


def count_screen_lines(lines: Iterable[str]) -> int:
    """Count the lines that a screen of WIDTH columns needs."""
    parts = (part for line in lines for part in line.split("\n"))
    return sum(max(1, -(-len(part) // WIDTH)) for part in parts)


def is_line_of(span: ir.Span, name: str) -> bool:
    """Return whether a name such as `24` or `names.py:24` is a line of a statement."""
    line = name.rpartition(":")[2]
    last = span.line + span.text.count("\n")
    return line.isascii() and line.isdecimal() and 0 < span.line <= int(line[:9]) <= last


def on_one_line(source: str) -> str:
    """Return a rule of several lines as one line."""
    return re.sub(r"(?<=\() | (?=\)$)", "", " ".join(source.split()))


def source_line(source: str) -> Iterator[str]:
    """Yield a rule as one indented line, which is cut at the edge of the screen."""
    if line := on_one_line(source):
        yield f"    {line}" if len(line) <= WIDTH - 4 else f"    {line[: WIDTH - 8]} ..."


def warning_lines(warnings: Iterable[str]) -> Iterator[str]:
    """Yield each warning with its fix, and with the comment that answers it if there is one."""
    for warning in warnings:
        yield f"{severity(warning)}: {warning}"
        if isinstance(warning, Diagnostic):
            yield warning.how_to_ignore


def count_overflow_lines(warnings: Sequence[str]) -> int:
    """Count the lines by which many warnings may make a short report longer than its screen.

    The report has all warnings, and they must not crowd out its verdicts.
    """
    return count_screen_lines(warning_lines(warnings[2:]))


def verdict_word_text(verdict: Verdict) -> str:
    """Return the word of a verdict, with `per node` if each node also shows inputs of its own."""
    return f"{verdict.word}, per node" if verdict.own else verdict.word


def runs(found: Counterexample | None, last: int | None = None) -> Iterator[str]:
    """Yield the runs of a race.  The ticks that both runs begin with are printed once.

    With `last`, only so many of the last ticks of each part are printed.
    """
    if found is None:
        return

    def cut(some: list[str]) -> list[str]:
        if last is None or len(some) <= last + 1:
            return some
        return [f"... {len(some) - last} steps", *some[-last:]]

    ticks = [
        [f"{number}. {tick}" for number, tick in enumerate(schedule.ticks, 1)]
        for schedule in found.schedules
    ]
    names = ("first", "second") if len(ticks) > 1 else ("run",)
    shared = 0
    while len(ticks) > 1 and shared < min(map(len, ticks)) and ticks[0][shared] == ticks[1][shared]:
        shared += 1
    yield from labelled_list_lines("both", cut(ticks[0][:shared]))
    for name, own, schedule in zip(names, ticks, found.schedules, strict=True):
        yield from labelled_list_lines(name, [*cut(own[shared:]), f"then {schedule.end}"])


def search_limit_lines(report: Report) -> Iterator[str]:
    """Yield the lines that say how far the search went, if that leaves a verdict open."""
    if report.too_large:
        count = f"{len(report.too_large)} of the verdicts"
        yield f"no schedules were tried for {count}: they depend on too many rules"
    open_ = {
        verdict.collection
        for verdict in report.verdicts
        if verdict.word == "needs coordination" and not verdict.counterexample
    }
    if open_ & (report.searched or set()):
        yield "not proved: a short search found no race, but there may be one; see --witness"
    elif open_:
        yield "not proved: no runs were tried, so there may or may not be a race"


def scope_text(point: Point) -> str:
    """Return the columns within which order matters."""
    return f"per ({', '.join(point.gate)})" if point.gate else "the whole collection"


def path_text(hops: tuple[Hop, ...]) -> str:
    """Return a path as `put -[store_1]-> store`: collections, and the rules between them."""
    text = ""
    for hop in hops:
        if not text:
            text = hop.collection
        else:
            text += f" -[{hop.rule}]-> {hop.collection}" if hop.rule else f" -> {hop.collection}"
    return text


def labelled_lines(name: str, text: str) -> Iterator[str]:
    """Yield a text with a label before it."""
    yield from wrap_after_label(text, f"    {name:<9}")


def wrap_after_label(text: str, label: str) -> list[str]:
    """Return the lines of a text after a label.  A line does not end inside a short row."""

    def glued(found: re.Match[str]) -> str:
        return found[0].replace(" ", _GLUE)

    text = _QUOTED.sub(glued, _ROW.sub(glued, text))
    lines = textwrap.TextWrapper(WIDTH, label, " " * len(label), break_on_hyphens=False).wrap(text)
    return [line.replace(_GLUE, " ") for line in lines] or [label.rstrip()]


def labelled_list_lines(name: str, texts: Sequence[str]) -> Iterator[str]:
    """Yield some texts, with a label before the first one."""
    for number, text in enumerate(texts):
        yield from labelled_lines("" if number else name, text)


def fix_text(fix: Fix) -> str:
    """Return the text of a fix.  It says if the fix changes the program, or leaves a race."""
    changes = fix.changes or not (fix.confirmed or fix.is_coordination)
    text = f"{fix.text}; {CHANGES}" if changes and CHANGES not in fix.text else fix.text
    if fix.leaves:
        text += f"; this still leaves {', '.join(fix.leaves)}"
    return text if fix.confirmed else f"{text} (not tried)"


def invariant_confluence_line(invariance: Invariance) -> str:
    """Return whether an invariant survives merging."""
    place = location_text(invariance.span)
    state = "survives merging" if invariance.confluent else "may be violated by merging"
    return f"invariant {invariance.collection}  {state}" + (f"  ({place})" if place else "")


def row_loss_note_line(note: Point) -> str:
    """Return a rule that may lose a row, although no verdict depends on that."""
    channel = note.entry[-1].collection
    place = location_text(note.span) or note.rule
    return f"note  {place}: a crash can lose a row of {channel}; `durable=True` keeps it"
