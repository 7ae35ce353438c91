"""The answers of the prover as a web page.

A counterexample shows the cluster before and after the step.
"""

from collections.abc import Iterable, Iterator
from html import escape

from bloomish.analysis.induction.proof_result import SENT, CounterexampleScene, InductionResult
from bloomish.analysis.induction.report import (
    ADVICE,
    SKETCH,
    assumption_sentences,
    counterexample_lines,
    left_open_sentences,
    why_not_proved,
)
from bloomish.notation.claims import CompiledClaims
from bloomish.notation.cluster import CompiledCluster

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


def render_page(
    target: str, cluster: CompiledCluster, claims: CompiledClaims, proof: InductionResult
) -> str:
    """Return a page that needs no other file."""
    title = escape(f"bloomish prove {target}")
    parts = [
        f'<!doctype html>\n<html lang="en"><meta charset="utf-8"><title>{title}</title>',
        f'<meta name="viewport" content="width=device-width"><style>{STYLE}</style>',
        f"<h1>{title}</h1><table>",
    ]
    for answer in proof.answers:
        reasons = "; ".join(filter(None, (why_not_proved(answer), *map(str, answer.gaps))))
        parts.append(
            f'<tr><td class="{answer.word}">{answer.word}<td>{escape(answer.invariant)}'
            f"<td>{escape(reasons)}"
        )
    parts.append("</table>")
    for answer in proof.answers:
        heading = f"<h2>{escape(answer.invariant)}</h2><pre>{escape(answer.rule.text)}</pre>"
        if answer.counterexample is not None:
            scene = counterexample_lines(claims, answer.invariant, *answer.counterexample)
            parts += [heading, *_counterexample_html(scene, "broken", "Violated", ADVICE)]
        elif answer.sketch is not None:
            parts += [
                heading,
                *_counterexample_html(answer.sketch, "unknown", "The rule matches with", SKETCH),
            ]
    assumed = _list_items_html(assumption_sentences(claims))
    left_open = _list_items_html(left_open_sentences(cluster, claims))
    parts.append(f"<h2>Assumed</h2><ul>{assumed}</ul>")
    parts.append(f"<h2>Left open</h2><ul>{left_open}</ul></html>\n")
    return "\n".join(parts)


def _list_items_html(lines: Iterable[str], tag: str = "span") -> str:
    return "".join(f"<li><{tag}>{escape(line)}</{tag}>" for line in lines)


def _counterexample_html(
    scene: CounterexampleScene, word: str, result: str, note: Iterable[str]
) -> Iterator[str]:
    nodes = (node for nodes in scene.roles.values() for node in nodes)
    places = list(dict.fromkeys((*nodes, *scene.before, *scene.added)))
    yield '<div class="scene"><div><h3>Before</h3>'
    for place in places:
        yield _location_html(scene, place, _list_items_html(scene.before.get(place, ())))
    yield f'</div><div class="step"><b>{escape(scene.step)}</b>{ARROW}'
    yield f"<ul>{_list_items_html(scene.arrives)}</ul></div><div><h3>After</h3>"
    for place in places:
        gone = scene.removed.get(place, ())
        unchanged_html = _list_items_html(
            row for row in scene.before.get(place, ()) if row not in gone
        )
        changes = _list_items_html(gone, "del") + _list_items_html(
            scene.added.get(place, ()), "ins"
        )
        yield _location_html(scene, place, unchanged_html + changes)
    yield f'</div></div><p class="{word}">{result}: {escape(", ".join(scene.violated))}</p>'
    yield f"<p>{escape(' '.join(note))}</p>"


def _location_html(scene: CounterexampleScene, place: str, items: str) -> str:
    kind = "stepping" if place == scene.node else "network" if place == SENT else ""
    return f'<div class="place {kind}"><b>{escape(place)}</b><ul>{items}</ul></div>'
