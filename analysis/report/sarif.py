"""The report as SARIF 2.1.0, for code-review tools.

Each point of order is a result of level "warning", or "note" if a protocol guards it. Each kind of
point is a rule of the tool. The path from the channel is a code flow, and the message lists the
fixes. The notes of bloomish's own modules are left out.

Source: OASIS, Static Analysis Results Interchange Format 2.1.0.
"""

import json
from pathlib import Path
from typing import Any

from bloomish import ir
from bloomish.analysis.check_result import Harm, Point, Report, Verdict
from bloomish.analysis.points_of_order import PointKind
from bloomish.analysis.report.cause_ranking import harm_title
from bloomish.analysis.report.full_report import render_verdict
from bloomish.analysis.report.sarif_log import file_uri, make_sarif_log
from bloomish.analysis.report.text_formatting import (
    fix_text,
    path_text,
    runs,
    scope_text,
    verdict_word_text,
)
from bloomish.analysis.rule_cost_note import CostNote
from bloomish.analysis.verdicts.blame import SHIPPED
from bloomish.ir.diagnostics import Diagnostic, severity

KINDS: dict[PointKind, str] = {
    PointKind.LATCH: "A table stores rows that may still change.",
    PointKind.EXPORT: "A message contains rows that may still change.",
    PointKind.FINAL_OUTPUT: "An output hands out rows that may still change.",
    PointKind.DELETE_RACE: "A deletion may come before or after the row that it deletes.",
    PointKind.OVERWRITE: "The last row to arrive replaces the others of its key.",
    PointKind.KEY_RACE: "The first row to arrive keeps out the others of its key.",
    PointKind.UNGUARDED_JOIN: "A join stores only the rows that happen to share a tick.",
    PointKind.CLOCK: "The result depends on a clock or timer.",
    PointKind.CHOICE: "A choice considers only the rows that happen to share a tick.",
    PointKind.PARTIAL_TOTAL: "An aggregate covers only the rows that happen to share a tick.",
    PointKind.SENT_ONCE: "A message is sent once, so a crash can lose it.",
    PointKind.FORGOTTEN: "A crash empties a table in memory, and nobody sends its rows again.",
    PointKind.LATE_EFFECT: "A log may deliver a command before the last one has taken full effect.",
}
COUNTEREXAMPLE = {
    "id": "counterexample",
    "shortDescription": {"text": "Two schedules of the same messages end differently."},
    "defaultConfiguration": {"level": "warning"},
}
"""The SARIF rule for collections that differ between schedules, although no point of order explains
that."""
HARM = {
    "id": "harmful-run",
    "shortDescription": {"text": "A run breaks an invariant, or one of its ticks fails."},
    "defaultConfiguration": {"level": "warning"},
}
"""The SARIF rule for a harm that belongs to no point of order."""
COST = {
    "id": "growing-cost",
    "shortDescription": {"text": "A rule reads more rows as a table grows, but derives no more."},
    "defaultConfiguration": {"level": "note"},
}
"""The SARIF rule for a likely note on cost."""
WARNING = {
    "shortDescription": {"text": "A statement is accepted, but is probably a mistake."},
    "defaultConfiguration": {"level": "warning"},
}
"""The SARIF rule for a kind of warning.  Its id is the code of the warning."""


def render(report: Report) -> str:
    """Return one SARIF log, ending with a newline."""
    return json.dumps(as_data(report), indent=2, ensure_ascii=False) + "\n"


def as_data(report: Report) -> dict[str, Any]:
    """Return the data of the log."""
    kinds = list(KINDS)
    results = [
        _point_result(report, point, kinds.index(PointKind(point.kind)))
        for point in (*report.points, *report.notes)
        if not (_is_library_span(point.span) and (point.guards or point in report.notes))
    ]
    refuted = (
        verdict for verdict in report.verdicts if verdict.counterexample and not verdict.flags
    )
    results += [_counterexample_result(verdict, len(kinds)) for verdict in refuted]
    results += [_harm_result(harm, len(kinds) + 1) for harm in report.harms if not harm.points]
    costs = [_cost_result(note, len(kinds) + 2) for note in report.costs if note.is_likely]
    rules = [*map(_rule_descriptor, kinds), COUNTEREXAMPLE, HARM, *[COST] * bool(costs)]
    diagnostics = [warning for warning in report.warnings if isinstance(warning, Diagnostic)]
    for code in dict.fromkeys(warning.code for warning in diagnostics):
        results += [
            _warning_result(warning, len(rules)) for warning in diagnostics if warning.code == code
        ]
        rules.append({**WARNING, "id": code})
    return make_sarif_log(
        rules,
        [*results, *costs],
        {verdict.collection: verdict_word_text(verdict) for verdict in report.verdicts},
    )


def rule_id(kind: PointKind) -> str:
    """Return the id of a kind among the rules of the tool, such as `delete-race`."""
    return kind.value.replace(" ", "-")


def _rule_descriptor(kind: PointKind) -> dict[str, Any]:
    return {
        "id": rule_id(kind),
        "shortDescription": {"text": KINDS[kind]},
        "defaultConfiguration": {"level": "warning"},
    }


def _point_result(report: Report, point: Point, index: int) -> dict[str, Any]:
    reached = [verdict.collection for verdict in report.verdicts if point in verdict.points]
    lines = [f"{point.kind}: {point.reason}."]
    for harm in report.harms:
        if point.id in harm.points:
            lines += (f"Harm: {harm_title(harm)}.", *runs(harm.counterexample))
    lines += runs(point.counterexample)
    if point.kind != PointKind.SENT_ONCE.value and point.reason == point.why:
        lines.append(f"Order matters {scope_text(point)}.")
    if reached:
        lines.append(f"It affects {', '.join(reached)}.")
    lines.append(f"Path: {path_text(point.entry)}.")
    lines += [f"Fix ({fix.cost}): {fix_text(fix)}." for fix in point.fixes]
    result: dict[str, Any] = {
        "ruleId": rule_id(PointKind(point.kind)),
        "ruleIndex": index,
        "level": "note" if point.guards or point in report.notes else "warning",
        "message": {"text": "\n".join(lines)},
        "locations": [location(_reported_span(report, point), point.rule)],
        "partialFingerprints": {"bloomish/v1": f"{point.role}/{point.rule}/{point.kind}"},
        "properties": {"gate": list(point.gate), "role": point.role},
    }
    flows = [_code_flow(report, flag.path) for verdict in report.verdicts
             for flag in verdict.flags if flag.point == point]  # fmt: skip
    flows = flows or [_code_flow(report, point.entry)]
    result["codeFlows"] = [{"threadFlows": [{"locations": flow}]} for flow in flows]
    return result


def _is_library_span(span: ir.Span) -> bool:
    """Return whether a place is in a module of bloomish, which a user's review cannot change."""
    return bool(span.file) and Path(span.file).resolve().is_relative_to(SHIPPED)


def _reported_span(report: Report, point: Point) -> ir.Span:
    """Return the source location to report for a point of order.

    If the point is in a module of bloomish, use the location of an affected user's collection.
    """
    affected = (verdict.span for verdict in report.verdicts if point in verdict.points)
    spans = (span for span in (point.span, *affected) if span.file and not _is_library_span(span))
    return next(spans, point.span) if _is_library_span(point.span) else point.span


def _counterexample_result(verdict: Verdict, index: int) -> dict[str, Any]:
    return {
        "ruleId": COUNTEREXAMPLE["id"],
        "ruleIndex": index,
        "level": "warning",
        "message": {"text": render_verdict(verdict)},
        "locations": [location(verdict.span, verdict.collection)],
        "partialFingerprints": {"bloomish/v1": f"{verdict.collection}/{COUNTEREXAMPLE['id']}"},
        "properties": {"role": verdict.role},
    }


def _harm_result(harm: Harm, index: int) -> dict[str, Any]:
    return {
        "ruleId": HARM["id"],
        "ruleIndex": index,
        "level": "warning",
        "message": {"text": "\n".join((f"{harm_title(harm)}.", *runs(harm.counterexample)))},
        "locations": [location(harm.span, harm.subject)],
        "partialFingerprints": {"bloomish/v1": f"{harm.subject}/{harm.kind}"},
    }


def _warning_result(warning: Diagnostic, index: int) -> dict[str, Any]:
    return {
        "ruleId": warning.code,
        "ruleIndex": index,
        "level": severity(warning),
        "message": {"text": f"{warning.what}.\nFix: {warning.fix}."},
        "locations": [location(warning.span, warning.code)],
        "partialFingerprints": {"bloomish/v1": f"{warning.code}/{warning.span.text}"},
    }


def _cost_result(note: CostNote, index: int) -> dict[str, Any]:
    return {
        "ruleId": COST["id"],
        "ruleIndex": index,
        "level": "note",
        "message": {"text": f"{note.text}.\nFix: {note.fix}."},
        "locations": [location(note.span, note.head)],
        "partialFingerprints": {"bloomish/v1": f"{note.head}/{note.table}/{COST['id']}"},
    }


def _code_flow(report: Report, path: tuple[Any, ...]) -> list[dict[str, Any]]:
    spans = {
        (derivation.rule, derivation.head): derivation.span for derivation in report.derivations
    }
    return [
        {
            "location": {
                **location(spans.get((hop.rule, hop.collection), ir.Span()), hop.collection),
                "message": {"text": hop.collection + (f" (rule {hop.rule})" if hop.rule else "")},
            }
        }
        for hop in path
    ]


def location(span: ir.Span, name: str) -> dict[str, Any]:
    """Return a place in the source, with the name of what is there."""
    logical: dict[str, Any] = {"logicalLocations": [{"fullyQualifiedName": name}]}
    if not span.file:
        return logical
    region: dict[str, Any] = {}
    if span.line:
        region["startLine"] = span.line
        if span.column:
            region["startColumn"] = span.column
        if span.text:
            region["snippet"] = {"text": span.text}
    physical: dict[str, Any] = {"artifactLocation": {"uri": file_uri(span.file)}}
    if region:
        physical["region"] = region
    return {**logical, "physicalLocation": physical}
