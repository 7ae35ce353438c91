"""The table of verdicts: one line for each collection, or one for each word."""

import textwrap
from collections.abc import Iterator, Sequence
from itertools import islice
from pathlib import Path

from bloomish.analysis.check_result import ProofStep, Report, Verdict
from bloomish.analysis.points_of_order import PointKind
from bloomish.analysis.report.text_formatting import WIDTH, labelled_lines, verdict_word_text
from bloomish.analysis.verdicts.verdict_selection import FLAGGED
from bloomish.ir.errors import location_text, pluralize

IDS = 4
"""The most points of order that a line of the short report names."""
NAMES = 140
"""The most characters for the names of the collections that share a word."""
DISAGREEMENT = {
    "Run": "another run may end differently",
    "Inst": "replicas may differ for a while",
    "Diverge": "replicas may differ for good",
}
"""Maps each label to the words that a report prints for a collection with a race."""


def verdict_lines(report: Report, every: bool, explained: bool) -> Iterator[str]:
    """Yield a line for each verdict.  Unless `explained`, a protocol takes one line.

    With `every`, a line names all points of order, and not only the first few.
    """
    if explained:
        protocols: dict[str, list[Verdict]] = {}
        single = list(report.verdicts)
    else:
        protocols = _verdicts_by_protocol(report)
        single = [
            verdict
            for verdict in report.verdicts
            if not (_is_protocol_internal_verdict(verdict) or verdict.protocol)
        ]
    inner = {} if explained else _protocol_internal_verdicts(report)
    names = (*protocols, *inner, *(verdict.collection for verdict in single))
    wide = max(map(len, names), default=0)
    for verdict in single:
        yield verdict_line(verdict, wide, every, explained)
        yield from evidence_lines(verdict) if explained else ()
    for name, inside in inner.items():
        found = "race" if any(verdict.counterexample for verdict in inside) else "not proved"
        text = f"{found}: {pluralize(len(inside), 'inner collection')} of a shipped protocol"
        yield f"{name:<{wide}}  {FLAGGED:<18}  {text}{_point_ids_text(inside, every)}"
    for name, inside in protocols.items():
        guards = ", ".join(
            dict.fromkeys(
                guard for verdict in inside for point in verdict.points for guard in point.guards
            )
        )
        text = f"{pluralize(len(inside), 'collection')}, guarded by {guards or 'the log'}"
        text = textwrap.shorten(text, WIDTH - wide - 22, placeholder=" ...")
        yield f"{name:<{wide}}  {'protocol':<18}  {text}"


def lines_by_verdict(report: Report) -> Iterator[str]:
    """Yield a line for each word, with the collections that have it."""
    names: dict[str, list[str]] = {}
    accepted = [verdict for verdict in report.verdicts if verdict.word == "accepted"]
    others = (verdict for verdict in report.verdicts if verdict.word != "accepted")
    for verdict in sorted(others, key=lambda verdict: verdict.word != FLAGGED):
        is_inner = verdict.word == "protocol" or verdict.protocol
        module = verdict.collection.rpartition(".")[0] or report.name
        names.setdefault(verdict_word_text(verdict), []).append(
            module if is_inner else verdict.collection
        )
    for word, some in names.items():
        some = [*dict.fromkeys(some)]
        shown = max(
            count for count in range(len(some) + 1) if len(", ".join(some[:count])) <= NAMES
        )
        more = f" and {len(some) - shown} more" if shown < len(some) else ""
        yield from textwrap.wrap(
            f"{word:<18}  {', '.join(some[:shown])}{more}", WIDTH, subsequent_indent=" " * 20
        )
    yield from (f"{one.word:<18}  {one.collection}: {one.advice}" for one in accepted)


def _is_protocol_internal_verdict(verdict: Verdict) -> bool:
    """Return whether a verdict is on a protocol's own collection, or on a deduplication outbox."""
    is_deduplication = Path(verdict.span.file).match("programs/log/voice.py")
    return verdict.word == "protocol" or (is_deduplication and verdict.word == "ordered")


def _verdicts_by_protocol(report: Report) -> dict[str, list[Verdict]]:
    """Return the collections of each protocol, by the role or the embedded module that runs it."""
    protocols: dict[str, list[Verdict]] = {}
    for verdict in report.verdicts:
        if _is_protocol_internal_verdict(verdict):
            module = verdict.collection.rpartition(".")[0]
            protocols.setdefault(module or report.name, []).append(verdict)
    return protocols


def _protocol_internal_verdicts(report: Report) -> dict[str, list[Verdict]]:
    """Return the flagged inner collections of shipped protocols, by role or embedded module."""
    inner: dict[str, list[Verdict]] = {}
    for verdict in report.verdicts:
        if verdict.protocol:
            inner.setdefault(verdict.collection.rpartition(".")[0] or report.name, []).append(
                verdict
            )
    return inner


def _point_ids_text(verdicts: Sequence[Verdict], every: bool) -> str:
    """Return the points of order of verdicts, for the end of a line."""
    ids = dict.fromkeys(
        point.id for verdict in verdicts for point in verdict.points if not point.guards
    )
    shown = [*ids] if every or len(ids) <= IDS else [*islice(ids, IDS - 1), "..."]
    return f": {', '.join(shown)}" if ids else ""


def verdict_line(verdict: Verdict, wide: int, every: bool = True, explained: bool = False) -> str:
    """Return a verdict, with its collection in a column that is `wide`."""
    advice = verdict.advice
    if verdict.word == FLAGGED:
        if verdict.flags and verdict.label in DISAGREEMENT:
            advice = DISAGREEMENT[verdict.label if verdict.has_replicas else "Run"]
        if verdict.kind == "output" and advice == DISAGREEMENT["Inst"]:
            advice = "replicas may hand out different rows"  # an output cannot take these rows back
        shown = {point.kind for point in verdict.points if point.counterexample}
        if shown == {PointKind.CLOCK.value} and advice == verdict.advice:
            advice = "depends on the time at which a rule runs"
        advice = f"race: {advice}" if verdict.counterexample else verdict.proof
        advice += _point_ids_text([verdict], every)
    if (verdict.word, verdict.label) == ("accepted", "Diverge") and verdict.has_replicas:
        advice += f" ({DISAGREEMENT['Diverge']})"
    if (
        verdict.assumes
        and not explained
        and verdict.word not in ("protocol", "ordered", "accepted")
    ):
        advice += " (assumed)"
    if explained and verdict.label:
        advice = f"[{verdict.label}]  {advice}"
    return f"{verdict.collection:<{wide}}  {verdict_word_text(verdict):<18}  {advice}".rstrip()


def evidence_lines(verdict: Verdict) -> Iterator[str]:
    """Yield what is proved about a verdict, how, and on which promises it rests."""
    if verdict.facts:
        yield from labelled_lines("proved", f"{', '.join(verdict.facts)}, by {verdict.proof}")
    for assumption in verdict.assumes:
        yield from labelled_lines(
            "accepts" if verdict.word == "accepted" else "assumes",
            f"{assumption.text}  ({location_text(assumption.span)})"
            if assumption.span.file
            else assumption.text,
        )
    for number, step in enumerate(verdict.steps, 1):
        yield from labelled_lines(
            "steps" if number == 1 else "", f"{number}. {_proof_step_text(step)}"
        )


def _proof_step_text(step: ProofStep) -> str:
    """Return the text of a proof step: its conclusion and its premises."""
    grounds = [*map(str, step.premises)]
    grounds += [f"{pluralize(step.questions, 'question')} to the solver"] * bool(step.questions)
    premises = f", from {', '.join(grounds)}" if grounds else ""
    return f"{step.fact} of {', '.join(step.collections)}: by `{step.name}`{premises}"
