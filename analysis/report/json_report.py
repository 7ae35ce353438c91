"""The report as JSON, field by field."""

import json
from dataclasses import asdict, replace
from typing import Any

from bloomish.analysis.check_result import Flag, Point, Report, Verdict
from bloomish.analysis.report.shared_table_lines import sharing_in
from bloomish.ir.diagnostics import errors_among

VERSION = 1
"""Increased when a field is removed or changes its meaning, not when one is added."""
OMITTED = ("protocols", "reading", "rejects")
"""The fields of source locations, counterexamples and points that JSON leaves out."""


def render(report: Report) -> str:
    """Return one JSON object, ending with a newline."""
    return json.dumps(as_data(report), indent=2, ensure_ascii=False) + "\n"


def as_data(report: Report) -> dict[str, Any]:
    """Return the data to print; verdicts refer to points of order by their id."""
    return {
        "version": VERSION,
        "name": report.name,
        "roles": list(report.roles),
        "replicas": report.replicas,
        "needs_coordination": report.needs_coordination,
        "verdicts": [_verdict_data(verdict) for verdict in report.verdicts],
        "points": [_point_data(point) for point in report.points],
        "notes": [_point_data(note) for note in report.notes],
        "harms": [as_json(harm) for harm in report.harms],
        "invariants": [as_json(invariance) for invariance in report.invariants],
        "modes": report.modes,
        "derivations": [as_json(derivation) for derivation in report.derivations],
        "warnings": list(report.warnings),
        "errors": errors_among(report.warnings),
        "too_large": list(report.too_large),
        "costs": [as_json(note) for note in report.costs],
        "shared": [
            {"table": name, "obstacle": table.obstacle, "stranded": table.is_stranded}
            for name, table in sharing_in(report).shared.items()
        ],
    }


def as_json(value: Any) -> dict[str, Any]:
    """Return a dataclass as data."""
    return asdict(
        value,
        dict_factory=lambda pairs: {key: content for key, content in pairs if key not in OMITTED},
    )


def _verdict_data(verdict: Verdict) -> dict[str, Any]:
    return {
        "collection": verdict.collection,
        "role": verdict.role,
        "kind": verdict.kind,
        "verdict": verdict.word,
        "mode": verdict.mode,
        "label": verdict.label,
        "own": verdict.own,
        "span": as_json(verdict.span),
        "advice": verdict.advice,
        "flags": [_flag_data(flag) for flag in verdict.flags],
        "evidence": verdict.evidence,
        "facts": list(verdict.facts),
        "assumes": [as_json(assumption) for assumption in verdict.assumes],
        "proof": verdict.proof,
        "steps": [as_json(step) for step in verdict.steps],
        "counterexample": verdict.counterexample and as_json(verdict.counterexample),
    }


def _point_data(point: Point) -> dict[str, Any]:
    fixes = [
        as_json(replace(fix, edits=())) | {"edits": list(map(str, fix.edits))}
        for fix in point.fixes
    ]
    return as_json(replace(point, fixes=())) | {"fixes": fixes}


def _flag_data(flag: Flag) -> dict[str, Any]:
    return {"point": flag.point.id, "path": [as_json(hop) for hop in flag.path]}
