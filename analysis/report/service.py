"""The report on a service: as text, JSON and SARIF, as a picture, and as verdicts."""

from __future__ import annotations

import re
import textwrap
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import asdict, replace
from typing import Any

from bloomish.analysis.report.json import as_json
from bloomish.analysis.report.picture import Box, Line, Picture
from bloomish.analysis.report.sarif import location
from bloomish.analysis.result import Evidence, Fix, Flag, Point, Report, Verdict
from bloomish.analysis.services.explanation import Explained, Explanation
from bloomish.analysis.services.footprints import Footprints
from bloomish.ir.errors import counted, where
from bloomish.ir.service import Written
from bloomish.ir.text import collection_text, rule_text
from bloomish.ir.walk import atoms_of

WIDTH = 100
ORDERED = {
    "id": "ordered-operation",
    "shortDescription": {"text": "An operation of a service is answered only after the log."},
    "defaultConfiguration": {"level": "note"},
}
"""The SARIF rule for an ordered operation."""


def text(service: Explained) -> str:
    """Return one line per operation, then the details of the ordered ones."""
    return class_text(service) + detail_text(service)


def class_text(service: Explained) -> str:
    """Return the first part of the text, which needs no fixes."""
    return "".join(f"{line}\n" for line in _class_lines(service))


def detail_text(service: Explained) -> str:
    """Return the rest of the text."""
    return "".join(f"{line}\n" for line in _detail_lines(service))


def _class_lines(service: Explained) -> Iterator[str]:
    yield from (f"warning: {warning}" for warning in service.warnings)
    wide = max((len(one.operation.name) for one in service.operations), default=0)
    for one in service.operations:
        yield f"{one.operation.name:<{wide}}  {one.word:<7}  {one.reason}"


def _detail_lines(service: Explained) -> Iterator[str]:
    for one in service.operations:
        if details := [*_details(one)]:
            yield ""
            yield f"{one.operation.name}  {where(one.span)}".rstrip()
        for label, detail in details:
            yield textwrap.fill(
                detail,
                WIDTH,
                initial_indent=f"    {label:<6}",
                subsequent_indent=" " * 10,
                break_on_hyphens=False,
            )
    yield ""
    locked = f"; the classes are those of {service.lock_file}" if service.lock_file else ""
    yield f"{service.program.name}: {_summary([service])}{locked}"


def _details(one: Explanation) -> Iterator[tuple[str, str]]:
    if one.witness is not None:
        yield "why", str(one.witness)
    elif one.other:
        lacks = f"; it knows too little of {', '.join(one.unknown)}" * bool(one.unknown)
        yield "why", f"the solver found no proof, and no replay showed a counterexample{lacks}"
    if one.invariants:
        yield "keeps", f"the invariant {', '.join(one.invariants)}"
    for rule in (one.rule,) if one.rule else one.rules:
        stated = " ".join((rule.span.text or rule_text(rule)).split())
        stated = re.sub(r"(?<=\() | (?=\)$)", "", stated)  # a rule of several lines
        yield "rule", f"line {rule.span.line}: {stated}" if rule.span.line else stated
    yield from (("fix", fix) for fix in one.fixes)
    if one.advice:
        yield "help", one.advice
    yield from (("note", note) for note in one.notes)


def _summary(services: Sequence[Explained]) -> str:
    words = [one.word for service in services for one in service.operations if one.word != "query"]
    counts = {"free": 0, "escrow": 0, "ordered": 0} | Counter(words)
    shown = (f"{n} {word}" for word, n in counts.items() if n or word != "escrow")
    return ", ".join((counted(len(words), "operation"), *shown))


def as_data(service: Explained) -> dict[str, Any]:
    """Return the report as data for JSON."""
    operations = [
        {
            "name": one.operation.name,
            "kind": one.operation.kind,
            "class": one.word,
            "late": one.operation.late,
            "reason": one.reason,
            "span": as_json(one.span),
            "counterexample": one.witness and asdict(one.witness),
            "rule": one.rule and one.rule.name,
            "other": one.other or None,
            "rules": [{"name": rule.name, "span": as_json(rule.span)} for rule in one.rules],
            "invariants": list(one.invariants),
            "why": [text for label, text in _details(one) if label not in ("fix", "help", "note")],
            "fixes": list(one.fixes),
            "help": one.advice or None,
            "notes": list(one.notes),
        }
        for one in service.operations
    ]
    return {"name": service.program.name, "lock_file": service.lock_file, "operations": operations}


def add_to_sarif(log: dict[str, Any], services: Sequence[Explained]) -> None:
    """Add the classes to a SARIF log, and a result for each ordered operation."""
    (run,) = log["runs"]
    rules = run["tool"]["driver"]["rules"]
    rules.append(ORDERED)
    for id, one in _named(services):
        run["properties"]["verdicts"][id] = one.word
        if one.word in ("ordered", "commit"):
            details = (f"{label.capitalize()}: {detail}." for label, detail in _details(one))
            result = {
                "ruleId": ORDERED["id"],
                "ruleIndex": len(rules) - 1,
                "level": "note",
                "message": {"text": "\n".join((f"{id} is {one.word}: {one.reason}.", *details))},
                "locations": [location(one.span, id)],
                "partialFingerprints": {"bloomish/v1": f"{id}/{ORDERED['id']}"},
            }
            run["results"].append(result)


def _named(services: Sequence[Explained]) -> Iterator[tuple[str, Explanation]]:
    for service in services:
        for one in service.operations:
            yield _id(services, service, one.operation.name), one


def _id(services: Sequence[Explained], service: Explained, name: str) -> str:
    return name if len(services) == 1 else f"{service.program.name}.{name}"


def with_verdicts(report: Report, services: Sequence[Explained]) -> Report:
    """Return a report that also has a verdict for each operation: its class."""
    verdicts = []
    for service in services:
        for one in service.operations:
            id, role = _id(services, service, one.operation.name), service.program.name
            why = "; ".join([detail for label, detail in _details(one) if label != "fix"])
            fixes = tuple(Fix("rewrite", fix) for fix in one.fixes)
            point = Point(id, "is ordered", role, "", "", one.span, why, "", (), "", (), fixes)
            flags = (Flag(point, ()),) if why or fixes else ()
            verdict = Verdict(id, role, "input", one.word, "", one.span, one.reason, flags)
            verdicts.append(replace(verdict, evidence=_evidence(one)))
    points = (point for verdict in verdicts for point in verdict.points)
    return replace(
        report,
        verdicts=(*report.verdicts, *verdicts),
        points=(*report.points, *points),
        warnings=(*report.warnings, *(text for one in services for text in one.warnings)),
    )


def _evidence(one: Explanation) -> Evidence:
    if one.witness:
        return "witness"
    return "not proved" if one.reason.startswith("not proved") else "proved"


def add_to_picture(picture: Picture, services: Sequence[Explained]) -> Picture:
    """Return a picture that also has the operations, and the tables that they read and write."""
    boxes, lines = list(picture.boxes), list(picture.lines)
    for service in services:
        written, lane = Written(service.program), service.program.name
        footprints = Footprints(written)
        classes = {one.operation.name: one for one in service.operations}
        for name in (*classes, *written.tables, *written.invariants):
            id, declared, one = (
                _id(services, service, name),
                written.collections[name],
                classes.get(name),
            )
            rules = written.rules_of(name) if one else footprints.rules[name]
            source = [rule.span.text or rule_text(rule) for rule in rules]
            shown = "\n".join([declared.span.text or collection_text(declared), *source])
            shape, word = (one.operation.kind, one.word) if one else (declared.kind, "")
            mode = word.capitalize() or "State"
            boxes.append(Box(id, name, shape, False, lane, lane, mode, shown, declared.span, word))
            running = footprints.rules_of(name) if one else rules
            read = footprints.tables(a.collection for rule in running for a in atoms_of(rule))
            lines += (Line(_id(services, service, table), id) for table in sorted(read))
            changed = footprints.of(name).changes if one else ()
            lines += (Line(id, _id(services, service, table), later=True) for table in changed)
    lanes = (*picture.lanes, *(service.program.name for service in services))
    report = with_verdicts(picture.report, services)
    return Picture(picture.name, lanes, tuple(boxes), tuple(lines), report, _summary(services))
