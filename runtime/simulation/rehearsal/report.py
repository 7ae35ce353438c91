"""The result of a rehearsal, as text and as data."""

from collections.abc import Iterable, Iterator
from typing import Any

from bloomish.analysis.report.text_formatting import labelled_lines
from bloomish.ir.text import row_text
from bloomish.ir.value_order import order_key
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.simulation.rehearsal.laws import Difference, LawName
from bloomish.runtime.simulation.rehearsal.rehearse import Rehearsal

HARMS: dict[LawName, str] = {
    "calm": "the plan changes a result, although each step waits for the one before",
    "abort": "a transaction aborts, although each of its parts would take effect",
    "answered": "a request that the original answers gets no answer",
    "ended": "a result is missing or wrong after all input has ended",
    "cut off": "the plan changes a result while no node can reach the others of its role",
    "lost once": "a message that is lost once, in the last step, changes a result for good",
}
HELP = (
    "if the plan has a question about these rows, write the line that you mean; "
    "otherwise change the rules, or report this plan as a bug"
)
ACCEPT = 'to start it all the same, write `Cluster(...).without_proof("the reason")`'
ROWS = 4


def rehearsal_lines(rehearsal: Rehearsal | None) -> Iterator[str]:
    """Yield the lines about a rehearsal that has failed, or has compared nothing."""
    if rehearsal is None:
        return
    if rehearsal.gave_up:
        yield f"REHEARSAL GAVE UP: {rehearsal.why_not}"
        yield "  help: look for an endless loop, and for a join without a shared variable"
        yield f"  help: {ACCEPT}"
    elif rehearsal.why_not:
        yield f"not rehearsed: {rehearsal.why_not}"
    if (difference := rehearsal.difference) is None:
        return
    yield f"REHEARSAL FAILED: {HARMS[difference.law]}"
    for number, step in enumerate(difference.script, 1):
        yield from labelled_lines("run" * (number == 1), f"{number}. {step}")
    yield from labelled_lines("then", _outcome_text(difference))
    yield f"  help: {HELP}"
    yield f"  help: {ACCEPT}"


def rehearsal_data(rehearsal: Rehearsal | None) -> dict[str, Any] | None:
    """Return a rehearsal for JSON."""
    if rehearsal is None:
        return None
    data = {
        "compared_steps": rehearsal.compared_steps,
        "why_not": rehearsal.why_not,
        "gave_up": rehearsal.gave_up,
    }
    if (found := rehearsal.difference) is None:
        return data | {"difference": None}
    difference = {
        "law": found.law,
        "steps": [*map(str, found.script)],
        "node": found.place.node,
        "collection": found.place.name,
        "expected": _row_texts(found.place.name, found.expected),
        "found": _row_texts(found.place.name, found.found),
    }
    return data | {"difference": difference}


def _outcome_text(difference: Difference) -> str:
    node, name = difference.place

    def listed(rows: Iterable[Row]) -> str:
        texts = _row_texts(name, rows)
        return ", ".join(texts[:ROWS]) + f" and {len(texts) - ROWS} more" * (len(texts) > ROWS)

    extra, missing = difference.found - difference.expected, difference.expected - difference.found
    other = "an undisturbed run" if difference.law == "lost once" else "the original"
    if extra and missing:
        return f"{node} has {listed(extra)}, but in {other} it has {listed(missing)}"
    if extra:
        return f"{node} has {listed(extra)}, but not in {other}"
    return f"{node} lacks {listed(missing)}, which it has in {other}"


def _row_texts(name: str, rows: Iterable[Row]) -> list[str]:
    return [row_text(name, row) for row in sorted(rows, key=order_key)]
