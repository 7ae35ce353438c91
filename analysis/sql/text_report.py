"""A SQL report as text."""

import os
from bisect import bisect
from collections.abc import Iterator, Mapping, Sequence

from bloomish.analysis.sql.clause_blame import DEPENDS, FIXES
from bloomish.analysis.sql.verdicts import SqlReport, SqlVerdict
from bloomish.ir import Span
from bloomish.ir.control_characters import as_one_line
from bloomish.readers.sql.clause_effects import BlamedClause

MOST_REASONS = 3
WIDEST_NAME = 70


def render_sql_report(report: SqlReport, explain: bool = False) -> str:
    """Return a line for each view or statement, with the clauses to blame for what it does.

    `explain` shows all clauses, and not only the worst ones.
    """
    return "".join(as_one_line(line) + "\n" for line in _report_lines(report, explain))


def _report_lines(report: SqlReport, explain: bool) -> Iterator[str]:
    wide = min(
        max((len(_verdict_label(verdict)) for verdict in report.verdicts), default=0), WIDEST_NAME
    )
    files: dict[str, list[SqlVerdict]] = {}
    named: dict[str, list[SqlVerdict]] = {}
    for verdict in sorted(report.verdicts, key=_start_position):
        files.setdefault(verdict.span.file, []).append(verdict)
        named.setdefault(verdict.name, []).append(verdict)
    for verdict in report.verdicts:
        yield f"{_verdict_label(verdict):<{wide}}  {verdict_text(verdict)}"
        own = [clause for clause in verdict.reasons if _is_own_clause(clause, verdict, files)]
        most = len(own) if explain else MOST_REASONS
        for reason in (*verdict.gaps, *own[:most]):
            yield from _reason_lines(reason)
        if own[most:]:
            yield f"    and {len(own) - most} more (--explain shows them)"
        read = [
            source
            for name in verdict.reads
            for source in named.get(name, ())
            if source is not verdict
        ]
        yield from _inherited_problem_lines(
            [clause for clause in verdict.reasons if clause not in own], read
        )
    if not report.verdicts:
        yield "nothing was checked: there is no view, query or statement that fills a table"
    for why in ("dropped", "disabled"):
        if names := ", ".join(name for name, reason in report.left_out if reason == why):
            yield f"{why}, so not checked: {names}"
    if report.assumed:
        names = ", ".join(name for name, _ in report.assumed)
        yield f"not known, so taken for tables that only gain rows: {names}"
    if report.functions:
        yield f"not known, so taken for functions that do not change: {', '.join(report.functions)}"
    if any(verdict.verdict == "retracting" for verdict in report.verdicts):
        yield "rows that may be taken back are fine to show, but do not act on them for good"
    counts = {
        "need coordination": "needs coordination",
        "may take rows back": "retracting",
        "not analysed": "not analysed",
    }
    found = [verdict.verdict for verdict in report.verdicts]
    parts = [f"{found.count(kind)} {words}" for words, kind in counts.items() if kind in found]
    yield ", ".join([f"{len(found)} checked", *parts])


def _start_position(located: SqlVerdict | BlamedClause) -> tuple[int, int]:
    return located.span.line, located.span.column


def _is_own_clause(
    reason: BlamedClause, verdict: SqlVerdict, files: Mapping[str, list[SqlVerdict]]
) -> bool:
    """Return whether a clause belongs to this statement, or to a model that is not shown."""
    if reason.kind == "changing table":
        return False
    found = files.get(reason.span.file, [verdict])
    return found[max(bisect(found, _start_position(reason), key=_start_position) - 1, 0)] is verdict


def _inherited_problem_lines(
    reasons: Sequence[BlamedClause], others: Sequence[SqlVerdict]
) -> Iterator[str]:
    """Yield a line for each table or view from which a statement inherits its problems."""
    for reason in reasons:
        if reason.kind == "changing table":
            yield f"    {_location_text(reason.span)}: {reason.what}"
    views = [verdict for verdict in others if verdict.what not in ("update", "delete")]
    flagged = {verdict.name: verdict for verdict in views if verdict.verdict != "append-only"}
    if reasons:
        for name, other in flagged.items():
            yield f"    reads {name}, which {verdict_text(other)}"


def verdict_text(verdict: SqlVerdict) -> str:
    """Return a verdict in words for people who write SQL."""
    match verdict.verdict:
        case "append-only":
            verb = "gains" if len(verdict.assumed) == 1 else "gain"
            tables = (
                [f"{_name_list_text(verdict.assumed)} only {verb} rows"] if verdict.assumed else []
            )
            assumed = " and ".join((*verdict.assumes, *tables))
            return "never takes a row back" + (f", if {assumed}" if assumed else "")
        case "retracting":
            return "may take rows back"
        case "needs coordination":
            return f"depends on {DEPENDS[verdict.reasons[0].kind][0]}"
    return "not analysed"


def _name_list_text(names: Sequence[str]) -> str:
    shown = [*names[:2], *([f"{len(names) - 2} more"] if len(names) > 2 else [])]
    return " and ".join(shown) if len(shown) < 3 else f"{shown[0]}, {shown[1]} and {shown[2]}"


def _verdict_label(verdict: SqlVerdict) -> str:
    words = {"insert": "INTO ", "merge": "INTO ", "delete": "FROM ", "update": ""}
    verb = f"{verdict.what.upper()} {words[verdict.what]}" if verdict.what in words else ""
    return f"{verb}{verdict.name}" if verdict.name else f"line {verdict.span.line}"


def _reason_lines(reason: BlamedClause) -> Iterator[str]:
    yield f"    {_location_text(reason.span)}: {reason.what}"
    if reason.span.text:
        yield f"        {_truncate(reason.span.text)}"
    fix = reason.fix or FIXES.get(reason.kind)
    if fix:
        yield f"        help: {fix}"


def _location_text(span: Span) -> str:
    file = span.file
    if os.path.isabs(file):
        relative = os.path.relpath(file)
        file = file if relative.startswith(os.pardir) else relative
    return ":".join(str(part) for part in (file, span.line, span.column) if part)


def _truncate(text: str, most: int = 100) -> str:
    return text if len(text) <= most else text[: most - 3] + "..."
