"""The report on a service: as text, JSON and SARIF, as a picture, and as verdicts."""

import textwrap
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import asdict, replace
from itertools import chain
from typing import Any

from bloomish import ir
from bloomish.analysis.check_result import Evidence, Fix, Flag, Point, Report, Verdict
from bloomish.analysis.report.dataflow_diagram import Box, Connector, Picture
from bloomish.analysis.report.json_report import as_json
from bloomish.analysis.report.sarif import location
from bloomish.analysis.report.text_formatting import (
    WIDTH,
    count_overflow_lines,
    count_screen_lines,
    on_one_line,
    warning_lines,
    wrap_after_label,
)
from bloomish.analysis.rule_cost_note import sort_notes_by_likelihood
from bloomish.analysis.services.read_write_sets import Footprints
from bloomish.analysis.services.report_data import Explained, OperationExplanation
from bloomish.ir.diagnostics import Diagnostic
from bloomish.ir.errors import location_text, pluralize
from bloomish.ir.service_structure import Written
from bloomish.ir.text import collection_text, rule_text
from bloomish.ir.walk import atoms_of, mentions

ROWS = 12
"""With more operations than this, those with the same class and reason share a line."""
NOTES = 2
"""The most notes in the short report.  A note on a wrong result is a warning, so it is shown."""
CLASSES = ("free", "escrow", "ordered", "commit", "query")
IS_ORDERED = "is ordered"
"""The kind of the point that explains the class of an operation."""
ORDERED = {
    "id": "ordered-operation",
    "shortDescription": {"text": "An operation of a service is answered only after the log."},
    "defaultConfiguration": {"level": "note"},
}
"""The SARIF rule for an ordered operation."""
OMISSIONS = {
    "open-call": "An operation or a query has no guard, although others have one.",
    "missing-row": "A call succeeds although the row that it changes or deletes is missing.",
    "any-user": "A variable that occurs only once stands where other rules have caller().",
    "quoted-word": "A rule has a text that may be meant as None, caller() or now().",
}
"""The codes of the notes on what may be a slip, with their descriptions for SARIF."""


def render_text(service: Explained) -> str:
    """Return the result, one line per operation, and then all details."""
    lines = [_result_line(service), *warning_lines(service.warnings)]
    lines += _class_lines(service.operations)
    for explanation in service.operations:
        lines += _operation_lines(explanation, explanation.span, [*_detail_fields(explanation)])
    lines += [""] * bool(service.omissions)
    lines += (line for _, note in service.omissions for line in _omission_lines(note))
    return "".join(f"{line}\n" for line in lines)


def why_lines(service: Explained, name: str) -> Iterator[str]:
    """Yield all details of the operations that a name or a line number selects."""
    for explanation in select_operations(service, name):
        yield from _class_lines([explanation])
        yield from _operation_lines(explanation, explanation.span, [*_detail_fields(explanation)])
        for note in _omissions_of(service, explanation.operation.name):
            yield from _omission_lines(note)
        yield ""


def _omissions_of(service: Explained, operation: str) -> list[Diagnostic]:
    return [note for name, note in service.omissions if name == operation]


def _omission_lines(note: Diagnostic, alike: Sequence[str] = ()) -> list[str]:
    """Return a note with its fix.  `alike` names other operations that have such a note."""
    place = f"{location_text(note.span)}: " * bool(note.span.file)
    others = f"; likewise {', '.join(f'`{name}`' for name in alike)}" * bool(alike)
    fix = f"{note.fix}; if it is meant, add `# bloomish: ignore[{note.code}]`"
    return [
        *wrap_after_label(f"{place}{note.what}{others}", "note  "),
        *wrap_after_label(fix, "      help: "),
    ]


def _short_omission_lines(service: Explained) -> Iterator[str]:
    """Yield the first note of each code, with the names of the other operations that have one."""
    for code in OMISSIONS:
        if found := [(name, note) for name, note in service.omissions if note.code == code]:
            _, *alike = dict.fromkeys(name for name, _ in found)
            yield from _omission_lines(found[0][1], alike)


def select_operations(service: Explained, name: str) -> list[OperationExplanation]:
    """Return the operation with a name, or those that have their cause in a line."""
    line = name.rpartition(":")[2]
    return [
        explanation
        for explanation in service.operations
        if name
        in (explanation.operation.name, f"{service.program.name}.{explanation.operation.name}")
        or line in (str(explanation.span.line), str(_ordering_cause_span(explanation).line))
        or any(
            line == str(note.span.line)
            for note in _omissions_of(service, explanation.operation.name)
        )
    ]


def short_report_lines(service: Explained, room: int) -> list[str]:
    """Return the result, the classes, and as many counterexamples as fit into `room` lines."""
    operations = service.operations
    top = [_result_line(service)]
    top += _class_lines(operations) if len(operations) <= ROWS else _grouped_class_lines(operations)
    notes = [
        f"note  {explanation.operation.name}: {note}"
        for explanation in operations
        for note in explanation.notes
        if note not in service.warnings
    ]
    if len(notes) > NOTES:
        notes[NOTES:] = [f"and {pluralize(len(notes) - NOTES, 'more note')}: see --why all"]
    bottom = [*warning_lines(service.warnings), *notes, *_short_omission_lines(service)]
    room += count_overflow_lines(service.warnings)
    if len(top) > (most := max(2, room - count_screen_lines(bottom) - 1)):
        top[most:] = [f"and {len(top) - most} more lines: see --why all"]
    blocks: dict[str, list[str]] = {}
    shown_first = sorted(operations, key=lambda explanation: explanation.witness is None)
    for labels in (("why",), ("why", "keeps", "rule")):
        for explanation in shown_first:
            if explanation.other or labels[1:] and _is_ordered_for_time(explanation):
                details = [detail for detail in _detail_fields(explanation) if detail[0] in labels][
                    :3
                ]
                larger = blocks | {
                    explanation.operation.name: _operation_lines(
                        explanation, _ordering_cause_span(explanation), details
                    )
                }
                if count_screen_lines([*top, *bottom, *chain(*larger.values())]) < room:
                    blocks = larger
    body = [
        line for explanation in operations for line in blocks.get(explanation.operation.name, ())
    ]
    return [*top, *body, *[""] * bool(body), *bottom]


def _is_ordered_for_time(explanation: OperationExplanation) -> bool:
    """Return whether an operation is ordered because a rule needs the time."""
    return explanation.rule is not None and mentions(explanation.rule, ir.Now)


def _ordering_cause_span(explanation: OperationExplanation) -> ir.Span:
    """Return the first rule that makes an operation ordered, or else its declaration."""
    spans = (
        rule.span
        for rule in (explanation.rule, *explanation.rules)
        if rule is not None and rule.span.line
    )
    return next(spans, explanation.span)


def _result_line(service: Explained) -> str:
    locked = f"; the classes are those of {service.lock_file}" if service.lock_file else ""
    return f"{service.program.name}: {_summary_line([service])}{locked}"


def _class_lines(operations: Sequence[OperationExplanation]) -> Iterator[str]:
    wide = max((len(explanation.operation.name) for explanation in operations), default=0)
    for explanation in operations:
        yield f"{explanation.operation.name:<{wide}}  {explanation.word:<7}  {explanation.reason}"


def _grouped_class_lines(operations: Sequence[OperationExplanation]) -> Iterator[str]:
    """Yield a line for each class and reason, with the place of the cause."""
    alike: dict[tuple[str, str], list[OperationExplanation]] = {}
    for explanation in sorted(operations, key=lambda explanation: CLASSES.index(explanation.word)):
        alike.setdefault((explanation.word, explanation.reason), []).append(explanation)
    for (word, reason), explanations in alike.items():
        names = ", ".join(explanation.operation.name for explanation in explanations)
        line = (
            _ordering_cause_span(explanations[0]).line
            if word == "ordered" and (explanations[0].rule or explanations[0].rules)
            else 0
        )
        place = f" (line {line})" if line else ""
        yield from textwrap.wrap(
            f"{word:<7}  {names}: {reason}{place}", WIDTH, subsequent_indent=" " * 9
        )


def _operation_lines(
    explanation: OperationExplanation, span: ir.Span, details: Sequence[tuple[str, str]]
) -> list[str]:
    """Return the details of an operation below its name, or no line without any."""
    lines = ["", f"{explanation.operation.name}  {location_text(span)}".rstrip()] if details else []
    for label, detail in details:
        lines += wrap_after_label(detail, f"    {label:<6}")
    return lines


def _detail_fields(explanation: OperationExplanation) -> Iterator[tuple[str, str]]:
    if explanation.witness is not None:
        yield "why", str(explanation.witness)
    elif explanation.other:
        lacks = f"; it knows too little of {', '.join(explanation.unknown)}" * bool(
            explanation.unknown
        )
        yield "why", f"the solver found no proof, and no replay showed a counterexample{lacks}"
    if explanation.invariants:
        yield "keeps", f"the invariant {', '.join(explanation.invariants)}"
    rules = (explanation.rule,) if explanation.rule else explanation.rules
    for rule in rules:
        stated = on_one_line(rule.span.text or rule_text(rule))
        yield "rule", f"line {rule.span.line}: {stated}" if rule.span.line else stated
    yield from (("fix", fix) for fix in explanation.fixes)
    if explanation.advice:
        yield "help", explanation.advice
    yield from (("note", note) for note in explanation.notes)


def _summary_line(services: Sequence[Explained]) -> str:
    words = [
        explanation.word
        for service in services
        for explanation in service.operations
        if explanation.word != "query"
    ]
    counts = {"free": 0, "escrow": 0, "ordered": 0} | Counter(words)
    shown = (f"{count} {word}" for word, count in counts.items() if count or word != "escrow")
    return ", ".join((pluralize(len(words), "operation"), *shown))


def as_data(service: Explained) -> dict[str, Any]:
    """Return the report as data for JSON."""
    operations = [
        {
            "name": explanation.operation.name,
            "kind": explanation.operation.kind,
            "class": explanation.word,
            "late": explanation.operation.late,
            "reason": explanation.reason,
            "span": as_json(explanation.span),
            "counterexample": explanation.witness and asdict(explanation.witness),
            "rule": explanation.rule and explanation.rule.name,
            "other": explanation.other or None,
            "rules": [
                {"name": rule.name, "span": as_json(rule.span)} for rule in explanation.rules
            ],
            "invariants": list(explanation.invariants),
            "why": [
                text
                for label, text in _detail_fields(explanation)
                if label not in ("fix", "help", "note")
            ],
            "fixes": list(explanation.fixes),
            "help": explanation.advice or None,
            "notes": [*explanation.notes, *_note_lines(service, explanation.operation.name)],
        }
        for explanation in service.operations
    ]
    return {"name": service.program.name, "lock_file": service.lock_file, "operations": operations}


def _note_lines(service: Explained, operation: str) -> Iterator[str]:
    for omission in _omissions_of(service, operation):
        yield f"line {omission.span.line}: {omission.what}; {omission.fix}"
    notes = (note for note in service.costs if operation in note.operations)
    yield from (f"line {note.span.line}: {note.text}; {note.fix}" for note in notes)


def add_to_sarif(log: dict[str, Any], services: Sequence[Explained]) -> None:
    """Add the classes to a SARIF log, and a result for each ordered operation and each note."""
    (run,) = log["runs"]
    rules = run["tool"]["driver"]["rules"]
    rules.append(ORDERED)
    for id, explanation in _operations_by_id(services):
        run["properties"]["verdicts"][id] = explanation.word
        if explanation.word in ("ordered", "commit"):
            details = (
                f"{label.capitalize()}: {detail}." for label, detail in _detail_fields(explanation)
            )
            result = {
                "ruleId": ORDERED["id"],
                "ruleIndex": len(rules) - 1,
                "level": "note",
                "message": {
                    "text": "\n".join(
                        (f"{id} is {explanation.word}: {explanation.reason}.", *details)
                    )
                },
                "locations": [location(explanation.span, id)],
                "partialFingerprints": {"bloomish/v1": f"{id}/{ORDERED['id']}"},
            }
            run["results"].append(result)
    for code, description in OMISSIONS.items():
        results = [
            {
                "ruleId": code,
                "ruleIndex": len(rules),
                "level": "note",
                "message": {"text": f"{note.what}.\nFix: {note.fix}."},
                "locations": [location(note.span, _operation_id(services, service, name))],
            }
            for service in services
            for name, note in service.omissions
            if note.code == code
        ]
        if results:
            rules.append(ORDERED | {"id": code, "shortDescription": {"text": description}})
            run["results"] += results


def _operations_by_id(services: Sequence[Explained]) -> Iterator[tuple[str, OperationExplanation]]:
    for service in services:
        for explanation in service.operations:
            yield _operation_id(services, service, explanation.operation.name), explanation


def _operation_id(services: Sequence[Explained], service: Explained, name: str) -> str:
    return name if len(services) == 1 else f"{service.program.name}.{name}"


def with_verdicts(report: Report, services: Sequence[Explained]) -> Report:
    """Return a report that also has a verdict for each operation: its class."""
    verdicts = []
    for service in services:
        for explanation in service.operations:
            id = _operation_id(services, service, explanation.operation.name)
            role = service.program.name
            why = "; ".join(
                [detail for label, detail in _detail_fields(explanation) if label != "fix"]
            )
            fixes = tuple(Fix("rewrite", fix) for fix in explanation.fixes)
            point = Point(
                id, IS_ORDERED, role, "", "", explanation.span, why, "", (), "", (), fixes
            )
            flags = (Flag(point, ()),) if why or fixes else ()
            verdict = Verdict(
                id, role, "input", explanation.word, "", explanation.span, explanation.reason, flags
            )
            verdicts.append(replace(verdict, evidence=_evidence_kind(explanation)))
    points = (point for verdict in verdicts for point in verdict.points)
    return replace(
        report,
        verdicts=(*report.verdicts, *verdicts),
        points=(*report.points, *points),
        warnings=(*report.warnings, *(text for service in services for text in service.warnings)),
        services=tuple(services),
        costs=sort_notes_by_likelihood(
            (*report.costs, *(note for service in services for note in service.costs))
        ),
    )


def without_services(report: Report) -> Report:
    """Return a report as it was before `with_verdicts`."""
    roles = {service.program.name for service in report.services}
    warnings = {text for service in report.services for text in service.warnings}
    return replace(
        report,
        verdicts=tuple(
            verdict
            for verdict in report.verdicts
            if verdict.kind != "input" or verdict.role not in roles
        ),
        points=tuple(point for point in report.points if point.kind != IS_ORDERED),
        warnings=tuple(text for text in report.warnings if text not in warnings),
        services=(),
    )


def _evidence_kind(explanation: OperationExplanation) -> Evidence:
    if explanation.witness:
        return "witness"
    return "not proved" if explanation.reason.startswith("not proved") else "proved"


def add_to_picture(picture: Picture, services: Sequence[Explained]) -> Picture:
    """Return a picture that also has the operations, and the tables that they read and write."""
    boxes = list(picture.boxes)
    lines = list(picture.lines)
    for service in services:
        written = Written(service.program)
        lane = service.program.name
        footprints = Footprints(written)
        classes = {explanation.operation.name: explanation for explanation in service.operations}
        for name in (*classes, *written.tables, *written.invariants):
            id = _operation_id(services, service, name)
            declared = written.collections[name]
            explanation = classes.get(name)
            rules = written.operation_rules(name) if explanation else footprints.rules[name]
            # One statement may become several rules.
            source = dict.fromkeys(rule.span.text or rule_text(rule) for rule in rules)
            shown = "\n".join([declared.span.text or collection_text(declared), *source])
            shape, word = (
                (explanation.operation.kind, explanation.word)
                if explanation
                else (declared.kind, "")
            )
            mode = word.capitalize() or "State"
            boxes.append(Box(id, name, shape, False, lane, lane, mode, shown, declared.span, word))
            running = footprints.operation_rules(name) if explanation else rules
            read = footprints.tables(atom.collection for rule in running for atom in atoms_of(rule))
            lines += (
                Connector(_operation_id(services, service, table), id) for table in sorted(read)
            )
            changed = footprints.of(name).changes if explanation else ()
            lines += (
                Connector(id, _operation_id(services, service, table), later=True)
                for table in changed
            )
    lanes = (*picture.lanes, *(service.program.name for service in services))
    report = with_verdicts(picture.report, services)
    return Picture(picture.name, lanes, tuple(boxes), tuple(lines), report, _summary_line(services))
