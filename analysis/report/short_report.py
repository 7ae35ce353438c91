"""The report on one screen: the result, the verdicts, and each cause with its evidence.

The worst cause is shown in full.  The others get as much room as is left: their inputs and the end
of their run, or else one line.  If not even those lines fit, each component or file gets one.
"""

import textwrap
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import chain

from bloomish import ir
from bloomish.analysis.check_result import Counterexample, Edit, Fix, Point, Report
from bloomish.analysis.report import shared_table_lines, verdict_table
from bloomish.analysis.report.cause_grouping import MOST_UNGROUPED, grouped_causes
from bloomish.analysis.report.cause_ranking import (
    ReportedCause,
    races_left_after_ordering,
    ranked_causes,
    summary_line,
    without_duplicate_causes,
)
from bloomish.analysis.report.text_formatting import (
    WIDTH,
    count_overflow_lines,
    count_screen_lines,
    fix_text,
    invariant_confluence_line,
    labelled_lines,
    row_loss_note_line,
    runs,
    scope_text,
    search_limit_lines,
    source_line,
    warning_lines,
)
from bloomish.analysis.verdicts.verdict_selection import FLAGGED

SCREEN = 40
"""The most lines of a short report, on a screen of WIDTH columns."""
STEPS = 12
"""The most lines for the runs of one cause."""
ROWS = 10
"""If there is any cause, the table of verdicts has at most this many lines; half as many if all
verdicts are flagged.  Otherwise the verdicts with the same word share a line."""
REMARKS = 2
"""The most invariants, and the most notes."""
FEWEST_GROUPS = 6
"""The worst cause is shortened to make room for the lines of this many groups of causes."""
TIMEOUTS = (
    "coordination only makes the nodes agree on what the clock has decided. It cannot tell a slow "
    "node from a dead one, so a timeout needs rules that are safe in both cases"
)
REPEATS = (
    "a message takes effect each time that it comes, whatever the order: store the ids of the "
    "requests that are handled, and ignore these with `notin`"
)


def short_report_lines(report: Report, room: int) -> list[str]:
    """Return at most `room` lines about a report without services, and all its warnings."""
    room += count_overflow_lines(report.warnings)
    found = without_duplicate_causes(ranked_causes(report))
    top = [summary_line(report)]
    if not report.verdicts:
        top.append(f"{report.name}: nothing to judge: no output, and no unread collection")
    bottom = [*_remark_lines(report)]
    rows = [*verdict_table.verdict_lines(report, every=False, explained=False)]
    is_mixed = any(verdict.word != FLAGGED for verdict in report.verdicts)
    most = (
        (ROWS if is_mixed else ROWS // 2 + 1)
        if found
        else room - count_screen_lines([*top, *bottom])
    )
    top += rows if count_screen_lines(rows) <= most else verdict_table.lines_by_verdict(report)
    body = (
        _fit_causes_on_screen(report, found, room - count_screen_lines([*top, *bottom]) - 1)
        if found
        else []
    )
    return [*top, *body, *[""] * bool(body), *bottom]


def _remark_lines(report: Report) -> Iterator[str]:
    yield from warning_lines(report.warnings)
    broken = {harm.subject for harm in report.harms if harm.kind == "broken invariant"}
    others = (
        invariant
        for invariant in report.invariants
        if invariant.collection.rpartition(".")[2] not in broken
    )
    invariants = sorted(others, key=lambda invariant: invariant.confluent)
    for invariance in invariants[:REMARKS]:
        yield invariant_confluence_line(invariance)
        yield from () if invariance.confluent else labelled_lines("why", invariance.why)
    if report.searched is not None and not all(invariant.confluent for invariant in invariants):
        yield from labelled_lines(
            "search", "runs of a few requests broke none; `sim` tries longer ones"
        )
    notes = report.notes if len(report.notes) <= REMARKS else report.notes[:1]
    yield from map(row_loss_note_line, notes)
    left = (
        (len(invariants) - REMARKS, "invariants"),
        (len(report.notes) - len(notes), "such notes"),
    )
    if more := " and ".join(f"{number} more {noun}" for number, noun in left if number > 0):
        yield f"and {more}: see --why all"
    yield from shared_table_lines.summary_lines(report)
    yield from search_limit_lines(report)


def _fit_causes_on_screen(report: Report, found: Sequence[ReportedCause], room: int) -> list[str]:
    """Return the lines for the causes.  They grow in their order, while there is room."""
    sizes = [
        [
            _one_line_cause(cause),
            ["", *_brief_cause_lines(cause)],
            ["", *_full_cause_lines(report, cause)],
        ]
        for cause in found
    ]
    chosen = [sizes[0][2], *(size[0] for size in sizes[1:])]

    def used() -> int:
        return count_screen_lines(_join_blocks(chosen))

    # Causes of which no line fits are counted.  The first few still show their evidence.
    for place in range(1, min(3, len(found))):
        chosen[place] = sizes[place][1] if found[place].evidence else chosen[place]
    is_long = len(found) > MOST_UNGROUPED and used() > room
    if is_long and len(groups := grouped_causes(report, found)) > 1:
        return _fit_groups_on_screen(groups, sizes[0], room)
    while used() > room - (len(chosen) < len(found)) and len(chosen) > 1:
        chosen.pop()
    rest = [f"and {len(found) - len(chosen)} more causes: see --why all"] * (
        len(chosen) < len(found)
    )
    for size, is_shown in ((1, True), (2, True), (1, False)):
        for place in range(1, len(chosen)):
            before = chosen[place]
            if bool(found[place].evidence) == is_shown and len(sizes[place][size]) > len(before):
                chosen[place] = sizes[place][size]
                if used() > room - len(rest):
                    chosen[place] = before
    return [*_join_blocks(chosen), *rest]


def _fit_groups_on_screen(
    groups: Mapping[str, Sequence[ReportedCause]], worst: Sequence[list[str]], room: int
) -> list[str]:
    """Return the worst cause and a line for each group, as far as there is room."""
    wide = min(max(map(len, groups)), WIDTH // 3)
    lines = [_group_line(name, wide, causes) for name, causes in groups.items()]
    _, brief, full = worst
    block = full if count_screen_lines([*full, "", *lines[:FEWEST_GROUPS]]) <= room else brief
    most = max(1, room - count_screen_lines(block) - 1)
    if len(lines) > most:
        lines[most - 1 :] = [f"and {len(lines) - most + 1} more groups: see --why all"]
    return [*block, "", *lines]


def _group_line(name: str, wide: int, causes: Sequence[ReportedCause]) -> str:
    """Return the worst cause of a group, and how many others it has."""
    others = len({cause.name for cause in causes}) - 1
    more = f", and {others} more" * bool(others)
    start = f"{name:<{wide}}  {causes[0].name}  "
    room = max(WIDTH - len(start + more), WIDTH // 4)
    return start + textwrap.shorten(causes[0].headline, room, placeholder=" ...") + more


def _join_blocks(blocks: Iterable[list[str]]) -> list[str]:
    """Return blocks as lines.  A single line after a larger block gets an empty line before it."""
    lines: list[str] = []
    is_after_a_block = False
    for block in blocks:
        lines += [""] * (is_after_a_block and bool(block[0])) + block
        is_after_a_block = not block[0]
    return lines


def _one_line_cause(cause: ReportedCause) -> list[str]:
    if cause.evidence or cause.point is None:
        return [cause.title]
    return textwrap.wrap(f"{cause.title}: {cause.point.reason}", WIDTH, subsequent_indent="    ")


def _brief_cause_lines(cause: ReportedCause) -> Iterator[str]:
    yield cause.title + (" (not proved)" if not cause.evidence else "")
    yield from source_line(cause.span.text or (cause.point.text if cause.point else ""))
    if evidence := cause.evidence:
        yield from (
            labelled_lines("given", _abbreviate_rows(evidence.inputs)) if evidence.inputs else ()
        )
        yield from labelled_lines(
            "then", "; in another run, ".join(schedule.end for schedule in evidence.schedules)
        )
    elif cause.point:
        yield from labelled_lines("why", cause.point.reason)


def _abbreviate_rows(rows: Sequence[str]) -> str:
    return ", ".join(
        rows if len(rows) <= 4 else (rows[0], f"... ({len(rows) - 3} more)", *rows[-2:])
    )


def _full_cause_lines(report: Report, cause: ReportedCause) -> Iterator[str]:
    if (evidence := cause.evidence) is None:
        yield from _brief_cause_lines(cause)
    else:
        yield cause.title
        yield from source_line(cause.span.text or (cause.point.text if cause.point else ""))
        if cause.why and not (cause.harm and cause.harm.kind == "lost message"):
            yield from labelled_lines("why", cause.why)
        yield from _run_lines(evidence)
    if fix := _best_fix_text(report, cause):
        yield from labelled_lines("fix", fix)


def _run_lines(evidence: Counterexample) -> list[str]:
    """Return the runs.  A long one keeps only its last steps."""
    for steps in (None, 6, 4, 3, 2):
        if len(lines := [*runs(evidence, steps)]) <= STEPS:
            break
    return lines


def _best_fix_text(report: Report, cause: ReportedCause) -> str:
    """Return the one fix that is known to help without a trial, or "" if there is none."""
    if cause.harm and cause.harm.fix:
        return cause.harm.fix.text
    if cause.point is None or (fix := _unconditional_fix(cause.point, cause)) is None:
        return ""
    if fix.is_coordination and not fix.edits:
        if fix.cost == "watermark":
            return f"{fix.cost}: {fix.text}"
        if cause.evidence and cause.evidence.reading.cause != "order":
            return TIMEOUTS if cause.evidence.reading.cause == "timeout" else REPEATS
        # Only the plan knows which mechanism is the cheapest for the whole program.
        per = f" {scope_text(cause.point)}" if cause.point.gate else ""
        text = f"add coordination{per}, of the kind that `coordinate` picks"
        return "; ".join((text, *races_left_after_ordering(report, cause.point, cause.evidence)))
    others = (rival.id for rival in report.rivals(cause.point) if rival.kind != cause.point.kind)
    leaves = fix.leaves if fix.confirmed else tuple(others) if fix.edits else ()
    return f"{fix.cost}: {fix_text(replace(fix, confirmed=True, leaves=leaves))}"


def _unconditional_fix(point: Point, cause: ReportedCause) -> Fix | None:
    """Return a fix that keeps what the author means, and that relies on no promise."""
    plain = [fix for fix in point.fixes if not fix.comes_last and not fix.promises]
    sure = (fix for fix in plain if fix.confirmed or fix.cost == "watermark")
    durable = (fix for fix in plain if fix.edits and all(map(_is_durable, fix.edits)))
    inserted = [fix for fix in plain if fix.is_coordination and cause.evidence]
    meant = (fix for fix in plain if fix.is_likely_meant)
    return next(chain(sure, meant, durable, inserted), None)


def _is_durable(edit: Edit) -> bool:
    return isinstance(edit.part, ir.Collection) and edit.part.durable
