"""The answers of the prover as a web page.

A counterexample shows the cluster before and after the step.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from html import escape

from bloomish.analysis.induction.report import ADVICE, SKETCH, assumed, scene_of, why
from bloomish.analysis.induction.result import SENT, Proof, Scene
from bloomish.notation.claims import CompiledClaims

STYLE = """
body { font: 15px/1.45 system-ui, sans-serif; margin: 2em auto; max-width: 76em; padding: 0 1em; }
td { padding: 0.1em 1em 0.1em 0; }
pre, .place li, .step li { font: 13px/1.5 ui-monospace, monospace; overflow-wrap: anywhere; }
pre { white-space: pre-wrap; }
.proved { color: #17692f; } .broken { color: #b3261e; } .unknown { color: #7a5c00; }
.scene { display: grid; grid-template-columns: 3fr 2fr 3fr; gap: 1em; align-items: center; }
.place { border: 1px solid #888; border-radius: 8px; margin: 0.5em 0; padding: 0.4em 0.7em; }
.place.stepping { border: 3px solid #1f5fbf; } .place.network { border-style: dashed; }
.place ul, .step ul { list-style: none; margin: 0; padding: 0; }
.step { text-align: center; color: #1f5fbf; } .step svg { width: 100%; height: 24px; }
del { background: #fbe0de; } ins { background: #d9f2df; text-decoration: none; }
ins::before { content: "+ "; }
@media (max-width: 50em) { .scene { grid-template-columns: 1fr; } }
"""
ARROW = (
    '<svg viewBox="0 0 200 24" preserveAspectRatio="none" aria-hidden="true">'
    '<path d="M0 10h184V2l16 10-16 10v-8H0z" fill="currentColor"/></svg>'
)


def page(target: str, claims: CompiledClaims, proof: Proof) -> str:
    """Return a page that needs no other file."""
    title = escape(f"bloomish prove {target}")
    parts = [
        f'<!doctype html>\n<html lang="en"><meta charset="utf-8"><title>{title}</title>',
        f'<meta name="viewport" content="width=device-width"><style>{STYLE}</style>',
        f"<h1>{title}</h1><table>",
    ]
    for answer in proof.answers:
        reasons = "; ".join(filter(None, (why(answer), *map(str, answer.gaps))))
        parts.append(
            f'<tr><td class="{answer.word}">{answer.word}<td>{escape(answer.invariant)}'
            f"<td>{escape(reasons)}"
        )
    parts.append("</table>")
    for answer in proof.answers:
        heading = f"<h2>{escape(answer.invariant)}</h2><pre>{escape(answer.rule.text)}</pre>"
        if answer.counterexample is not None:
            scene = scene_of(claims, answer.invariant, *answer.counterexample)
            parts += [heading, *_scene(scene, "broken", "Violated", ADVICE)]
        elif answer.sketch is not None:
            parts += [heading, *_scene(answer.sketch, "unknown", "The rule matches with", SKETCH)]
    parts.append(f"<h2>Assumed</h2><ul>{_items(assumed(claims))}</ul></html>\n")
    return "\n".join(parts)


def _items(lines: Iterable[str], tag: str = "span") -> str:
    return "".join(f"<li><{tag}>{escape(line)}</{tag}>" for line in lines)


def _scene(scene: Scene, word: str, result: str, note: Iterable[str]) -> Iterator[str]:
    nodes = (node for nodes in scene.roles.values() for node in nodes)
    places = list(dict.fromkeys((*nodes, *scene.before, *scene.added)))
    yield '<div class="scene"><div><h3>Before</h3>'
    for place in places:
        yield _place(scene, place, _items(scene.before.get(place, ())))
    yield f'</div><div class="step"><b>{escape(scene.step)}</b>{ARROW}'
    yield f"<ul>{_items(scene.arrives)}</ul></div><div><h3>After</h3>"
    for place in places:
        gone = scene.removed.get(place, ())
        kept = _items(row for row in scene.before.get(place, ()) if row not in gone)
        changes = _items(gone, "del") + _items(scene.added.get(place, ()), "ins")
        yield _place(scene, place, kept + changes)
    yield f'</div></div><p class="{word}">{result}: {escape(", ".join(scene.violated))}</p>'
    yield f"<p>{escape(' '.join(note))}</p>"


def _place(scene: Scene, place: str, items: str) -> str:
    kind = "stepping" if place == scene.node else "network" if place == SENT else ""
    return f'<div class="place {kind}"><b>{escape(place)}</b><ul>{items}</ul></div>'
