"""A SQL report for other tools: as JSON field by field, and as SARIF 2.1.0 (OASIS)."""

import json
from dataclasses import asdict
from typing import Any

from bloomish.analysis.report.sarif_log import file_uri, make_sarif_log
from bloomish.analysis.sql.clause_blame import DEPENDS, TAKES_BACK
from bloomish.analysis.sql.text_report import verdict_text
from bloomish.analysis.sql.verdicts import SqlReport, SqlVerdict
from bloomish.readers.sql.clause_effects import BlamedClause

VERSION = 3
"""Increased when a field is removed or changes its meaning."""
KINDS = {
    **TAKES_BACK,
    **{kind: why for kind, (_, why) in DEPENDS.items()},
    "not analysed": "The analysis does not support a clause.",
}


def sql_json(report: SqlReport) -> str:
    """Return one JSON object, ending with a newline."""
    data = {
        "version": VERSION,
        "needs_coordination": any(
            verdict.verdict == "needs coordination" for verdict in report.verdicts
        ),
        "status": report.status,
        "verdicts": [
            asdict(verdict) | {"says": verdict_text(verdict)} for verdict in report.verdicts
        ],
        "functions": report.functions,
        "left_out": [{"name": name, "why": why} for name, why in report.left_out],
        "assumed": [{"name": name, "span": asdict(span)} for name, span in report.assumed],
    }
    return json.dumps(data, indent=2, ensure_ascii=False) + "\n"


def sql_sarif(report: SqlReport) -> str:
    """Return one SARIF log, ending with a newline.

    What depends on chance or on time is a warning, and what only takes rows back is a note. A
    clause that could not be analysed is an error.
    """
    results = [
        _sarif_result(verdict, clause)
        for verdict in report.verdicts
        for clause in (*verdict.gaps, *verdict.reasons)
    ]
    rules = [
        {"id": _sarif_rule_id(kind), "shortDescription": {"text": text}}
        for kind, text in KINDS.items()
    ]
    sarif_log = make_sarif_log(
        rules, results, {verdict.name: verdict.verdict for verdict in report.verdicts}
    )
    return json.dumps(sarif_log, indent=2, ensure_ascii=False) + "\n"


def _sarif_rule_id(kind: str) -> str:
    return f"sql-{kind.replace(' ', '-')}"


def _sarif_result(verdict: SqlVerdict, clause: BlamedClause) -> dict[str, Any]:
    level = "warning" if verdict.verdict == "needs coordination" else "note"
    level = "error" if clause.kind == "not analysed" else level
    lines = [
        f"{verdict.name} {verdict_text(verdict)}: {clause.what}.",
        *([f"Help: {clause.fix}."] if clause.fix else []),
    ]
    region = {
        "snippet": {"text": clause.span.text},
        "startLine": max(clause.span.line, 1),
        "startColumn": max(clause.span.column, 1),
    }
    place = {"artifactLocation": {"uri": file_uri(clause.span.file)}, "region": region}
    return {
        "ruleId": _sarif_rule_id(clause.kind),
        "ruleIndex": list(KINDS).index(clause.kind),
        "level": level,
        "message": {"text": "\n".join(lines)},
        "locations": [{"physicalLocation": place}],
    }
