"""The picture as one HTML file, with its data, style and scripts inside.

Collections are boxes in the colour of their mode, and rules are small boxes between them. A dashed
line takes effect in a later tick, and a violet one ends in a negation. Points of order are red.
The scripts of the page group the boxes, and draw them.
"""

import json
from collections.abc import Iterator
from html import escape
from importlib.resources import files
from typing import Any

from bloomish.analysis.check_result import Flag, Hop, Verdict
from bloomish.analysis.monotonicity_modes import mode_label
from bloomish.analysis.report.dataflow_diagram import Picture
from bloomish.analysis.report.diagram_colours import MODE_COLOURS, MODE_MEANING, MODE_NAMES, RED
from bloomish.analysis.report.text_formatting import fix_text, scope_text, verdict_word_text
from bloomish.ir.errors import location_text

MARKER = """<marker id="{}" viewBox="0 0 8 8" refX="7" refY="4" markerWidth="7" markerHeight="7"
orient="auto-start-reverse"><path d="M0 0L8 4L0 8z" fill="{}"/></marker>"""


def render(picture: Picture) -> str:
    """Return the page, ending with a newline."""
    return "\n".join(_page_lines(picture)) + "\n"


def _read_asset(name: str) -> str:
    return files("bloomish.analysis.report").joinpath(name).read_text(encoding="utf-8")


def script_safe_json(data: Any) -> str:
    """Return JSON that is safe in a script element: without `<` and JavaScript line separators."""
    text = json.dumps(data, ensure_ascii=False)
    return text.replace("<", "\\u003c").replace("\u2028", "\\u2028").replace("\u2029", "\\u2029")


def _page_lines(picture: Picture) -> Iterator[str]:
    title = escape(picture.name)
    yield "<!doctype html>"
    yield '<html lang="en"><head><meta charset="utf-8">'
    yield '<meta name="viewport" content="width=device-width, initial-scale=1">'
    yield f"<title>{title}</title>"
    yield f"<style>\n{_read_asset('picture.css')}</style></head><body>"
    flagged = sum(verdict.word == "needs coordination" for verdict in picture.report.verdicts)
    summary = f"{flagged} of {len(picture.report.verdicts)} verdicts need coordination"
    if picture.summary:
        summary = f"{picture.summary}; {summary}" if flagged else picture.summary
    yield f"<header><h1>{title}</h1><span>{summary}</span>"
    yield '<input id="find" type="search" placeholder="Find a name or text" aria-label="Find">'
    yield '<button id="fit">Show all</button><button id="groups">Close all groups</button>'
    yield from _legend_lines(picture)
    yield "</header><main>"
    yield '<svg id="sheet" xmlns="http://www.w3.org/2000/svg"><defs>'
    yield MARKER.format("to", "#8b93a3") + MARKER.format("not", "#7a3e9d")
    yield '</defs><g id="drawn"></g></svg>'
    yield "<aside></aside></main>"
    page_json = script_safe_json(_page_data(picture))
    yield f'<script type="application/json" id="data">{page_json}</script>'
    for script in ("dagre.min.js", "graph.js", "picture.js"):
        yield f"<script>\n{_read_asset(script)}</script>"
    yield "</body></html>"


def _legend_lines(picture: Picture) -> Iterator[str]:
    yield '<div class="legend">'
    used = {box.mode for box in picture.boxes}
    for mode, colour in MODE_COLOURS.items():
        if mode in used:
            meaning = escape(MODE_MEANING[mode])
            name = MODE_NAMES.get(mode, mode.lower())
            yield f'<span title="{meaning}"><i style="background:{colour}"></i>{name}</span>'
    if not any(box.is_rule for box in picture.boxes) and picture.summary:
        yield "<span>solid: reads</span><span>dashed: writes</span></div>"
        return
    yield f'<span><i style="border:2px solid {RED}"></i>point of order</span>'
    yield "<span>dashed: a later tick or another node</span>"
    yield '<span style="color:#7a3e9d">violet: negation</span></div>'


def _page_data(picture: Picture) -> dict[str, Any]:
    report = picture.report
    rules = {(box.lane, box.title): box.id for box in picture.boxes if box.is_rule}
    steps = {
        (derivation.role, derivation.rule): [
            [step.rule, mode_label(step.mode), step.text] for step in derivation.steps
        ]
        for derivation in report.derivations
    }
    by_verdict = {
        verdict.collection: [point.id for point in verdict.points] for verdict in report.verdicts
    }
    return {
        "modes": MODE_MEANING,
        "colours": MODE_COLOURS,
        "boxes": {
            box.id: {
                "title": box.title,
                "shape": box.shape,
                "isRule": box.is_rule,
                "mode": box.mode,
                "label": mode_label(box.mode),
                "lane": box.lane,
                "group": box.group,
                "flagged": box.flagged,
                "text": box.text,
                "place": location_text(box.span),
                "verdict": box.verdict,
                "bad": box.verdict == "needs coordination",
                "points": by_verdict.get(box.id, []),
                "steps": steps.get((box.lane, box.title), []) if box.is_rule else [],
            }
            for box in picture.boxes
        },
        "lines": [[line.source, line.target, line.later, line.negated] for line in picture.lines],
        "verdicts": [
            {
                "id": verdict.collection,
                "word": verdict_word_text(verdict),
                "bad": verdict.word == "needs coordination",
            }
            for verdict in report.verdicts
        ],
        "points": [
            {
                "id": point.id,
                "rule": rules.get((point.role, point.rule), ""),
                "kind": point.kind,
                "why": point.reason,
                "gate": scope_text(point) if point.rule else "",
                "guards": list(point.guards),
                "fixes": [
                    f"{fix.cost}: {fix_text(fix) if point.rule else fix.text}"
                    for fix in point.fixes
                ],
            }
            for point in report.points
        ],
        "flags": [
            _flag_data(verdict, flag, rules)
            for verdict in report.verdicts
            for flag in verdict.flags
        ],
    }


def _flag_data(verdict: Verdict, flag: Flag, rules: dict[tuple[str, str], str]) -> dict[str, Any]:
    return {
        "verdict": verdict.collection,
        "rule": rules.get((flag.point.role, flag.point.rule), ""),
        "path": _box_ids_on_path(flag.path, rules),
    }


def _box_ids_on_path(path: tuple[Hop, ...], rules: dict[tuple[str, str], str]) -> list[str]:
    """Return the ids of the boxes on a path: collections, and the rules between them."""
    named: dict[str, list[str]] = {}
    for (_, name), id in rules.items():
        named.setdefault(name, []).append(id)
    boxes: list[str] = []
    for hop in path:
        if hop.rule:
            boxes.extend(named.get(hop.rule, []))
        boxes.append(hop.collection)
    return boxes
