"""The report as text: one line per collection, then the points of order.

By default the report fits on a screen.  Long lists are cut, and each protocol that guards its own
order is one line.  With `--explain`, the report has every line, and how each mode was inferred.
"""

from __future__ import annotations

import textwrap
from collections.abc import Iterator, Sequence

from bloomish.analysis.modes import label_of
from bloomish.analysis.result import (
    Counterexample,
    Derivation,
    Fix,
    Flag,
    Hop,
    Invariance,
    Point,
    ProofStep,
    Report,
    Verdict,
)
from bloomish.ir.errors import counted, where

WIDTH = 100
VERDICTS, POINTS, PLACES, INVARIANTS = 15, 3, 10, 5
"""The most lines of a default report: for verdicts that need coordination, and for others; for
points of order in full, and for places of others; for invariants, and for notes."""
DISAGREEMENT = {
    "Run": "another run may end differently",
    "Inst": "replicas may differ for a while",
    "Diverge": "replicas may differ for good",
}
"""What a label says about a collection that needs coordination."""


def render(report: Report) -> str:
    """Return the whole report, ending with a newline."""
    return "\n".join(_lines(report)) + "\n"


def render_verdict(verdict: Verdict) -> str:
    """Return one verdict with its points of order."""
    lines = [
        _verdict(verdict, len(verdict.collection)),
        *_counterexample(None if verdict.flags else verdict.counterexample),
    ]
    lines += (line for flag in verdict.flags for line in ("", *_point(flag)))
    return "\n".join(lines)


def _lines(report: Report) -> Iterator[str]:
    explained = bool(report.derivations)
    for warning in report.warnings:
        yield f"warning: {warning}"
    if not report.verdicts:
        yield f"{report.name}: nothing to judge: no output, and no unread collection"
    yield from _verdicts(report, explained)
    yield from _statements(report)
    yield from _counterexamples(report, explained)
    yield from _points(report, explained)
    shown = report.invariants if explained else report.invariants[:INVARIANTS]
    for invariance in shown:
        yield from _invariance(invariance, explained)
    if len(shown) < len(report.invariants):
        yield f"and {len(report.invariants) - len(shown)} more invariants: see --explain"
    yield from _notes(report.notes, explained)
    for derivation in report.derivations:
        yield from _derivation(derivation)
    if report.too_large:
        count = f"{len(report.too_large)} of the verdicts"
        yield f"no schedules were tried for {count}: they depend on too many rules"
    yield _summary(report)


# --------------------------------------------------------------------- verdicts


def _verdicts(report: Report, explained: bool) -> Iterator[str]:
    if explained:
        protocols: dict[str, list[Verdict]] = {}
        single = list(report.verdicts)
    else:
        protocols = _protocols(report)
        single = [verdict for verdict in report.verdicts if verdict.word != "protocol"]
    flagged = [verdict for verdict in single if verdict.word == "needs coordination"]
    harmless = [verdict for verdict in single if verdict.word != "needs coordination"]
    if not explained:
        flagged, harmless = flagged[:VERDICTS], harmless[:VERDICTS]
    shown = [verdict for verdict in single if verdict in flagged or verdict in harmless]
    wide = max(map(len, (*protocols, *(verdict.collection for verdict in shown))), default=0)
    for verdict in shown:
        yield _verdict(verdict, wide, explained)
        yield from _evidence(verdict) if explained else ()
    if len(shown) < len(single):
        yield f"and {len(single) - len(shown)} more collections: see --explain"
    for name, inside in protocols.items():
        guards = ", ".join(dict.fromkeys(g for v in inside for p in v.points for g in p.guards))
        text = f"{counted(len(inside), 'collection')}, guarded by {guards}"
        text = textwrap.shorten(text, WIDTH - wide - 22, placeholder=" ...")
        yield f"{name:<{wide}}  {'protocol':<18}  {text}"


def _protocols(report: Report) -> dict[str, list[Verdict]]:
    """Return the collections of each protocol, by the role or the embedded module that runs it."""
    protocols: dict[str, list[Verdict]] = {}
    for verdict in report.verdicts:
        if verdict.word == "protocol":
            module = verdict.collection.rpartition(".")[0]
            protocols.setdefault(module or report.name, []).append(verdict)
    return protocols


def _verdict(verdict: Verdict, wide: int, explained: bool = False) -> str:
    advice = verdict.advice
    if verdict.word == "needs coordination" and verdict.flags:
        advice = advice if advice == verdict.proof else DISAGREEMENT.get(verdict.label, advice)
        ids = ", ".join(flag.point.id for flag in verdict.flags if not flag.point.guards)
        advice += f": {ids}" if ids else ""
    if verdict.assumes and not explained and verdict.word not in ("protocol", "ordered"):
        advice += " (assumed)"
    if explained and verdict.label:
        advice = f"[{verdict.label}]  {advice}"
    return f"{verdict.collection:<{wide}}  {judged(verdict):<18}  {advice}".rstrip()


def _evidence(verdict: Verdict) -> Iterator[str]:
    """Yield what is proved about a verdict, how, and on which promises it rests."""
    if verdict.word == "needs coordination":
        if verdict.counterexample is None and verdict.proof != verdict.advice:
            yield from _field("open", verdict.proof)
    elif verdict.facts:
        yield from _field("proved", f"{', '.join(verdict.facts)}, by {verdict.proof}")
    for one in verdict.assumes:
        yield from _field(
            "assumes", f"{one.text}  ({where(one.span)})" if one.span.file else one.text
        )
    for number, step in enumerate(verdict.steps, 1):
        yield from _field("steps" if number == 1 else "", f"{number}. {_step(step)}")


def _step(step: ProofStep) -> str:
    """Return what a step concludes, and from what."""
    grounds = [*map(str, step.premises)]
    grounds += [f"{counted(step.questions, 'question')} to the solver"] * bool(step.questions)
    premises = f", from {', '.join(grounds)}" if grounds else ""
    return f"{step.fact} of {', '.join(step.collections)}: by `{step.name}`{premises}"


def _statements(report: Report) -> Iterator[str]:
    """Yield what each kind of step in the proofs says."""
    used = {step.name: step.statement for one in report.verdicts for step in one.steps}
    for name in sorted(used):
        yield from textwrap.wrap(f"step `{name}`: {used[name]}", WIDTH, subsequent_indent="    ")


def judged(verdict: Verdict) -> str:
    """Return the word of a verdict, with `per node` if each node also shows inputs of its own."""
    return f"{verdict.word}, per node" if verdict.own else verdict.word


def _counterexamples(report: Report, explained: bool) -> Iterator[str]:
    """Yield the witnesses.  By default, these are left out if a point of order says it all."""
    refuted = [
        verdict
        for verdict in report.verdicts
        if verdict.counterexample
        and (explained or not verdict.flags or verdict.advice == verdict.proof)
    ]
    for verdict in refuted if explained else refuted[:POINTS]:
        yield ""
        yield verdict.collection
        yield from _counterexample(verdict.counterexample)
        yield from () if verdict.flags else _field("why", verdict.proof)
    if refuted:
        yield ""


def _counterexample(found: Counterexample | None) -> Iterator[str]:
    if found is None:
        return
    names = ("first", "second") if len(found.schedules) > 1 else ("run",)
    for name, schedule in zip(names, found.schedules, strict=True):
        for number, tick in enumerate(schedule.ticks, 1):
            yield from _field(name if number == 1 else "", f"{number}. {tick}")
        yield from _field("", f"then {schedule.end}")


# -------------------------------------------------------------- points of order


def _points(report: Report, explained: bool) -> Iterator[str]:
    """Yield each point of order once.  Fixes that are the same as for the point before are cut."""
    affected: dict[str, list[Flag]] = {}
    for verdict in report.verdicts:
        for flag in verdict.flags:
            if explained or (verdict.word == "needs coordination" and not flag.point.guards):
                affected.setdefault(flag.point.id, []).append(flag)
    told: dict[tuple[Fix, ...], str] = {}
    full = len(affected) if explained else POINTS
    for flags in [*affected.values()][:full]:
        point = flags[0].point
        yield ""
        yield from _point(flags[0], told.get(point.fixes, ""))
        told.setdefault(point.fixes, point.id)
        if explained and not point.guards:
            yield from _field("scope", gate(point))
            for flag in flags[1:]:
                yield from _field("path", way(flag.path))
    if affected:
        yield ""
    others = [flags[0].point for flags in affected.values()][full:]
    yield from map(_place, others[:PLACES])
    if len(others) > PLACES:
        yield f"and {len(others) - PLACES} more points of order: see --explain"
    if others:
        yield ""


def _place(point: Point) -> str:
    return f"{point.id}  {where(point.span) or point.rule}: {point.kind}"


def _point(flag: Flag, same_fixes: str = "") -> Iterator[str]:
    point = flag.point
    yield _place(point)
    for line in point.text.splitlines():
        yield f"    {line}"
    yield from _field("why", point.why)
    if point.guards:
        yield from _field("guarded", "by " + ", ".join(point.guards))
        return
    yield from _field("path", way(flag.path))
    yield from _field("fix", f"as for {same_fixes}") if same_fixes else _fixes(point.fixes)


def _notes(notes: Sequence[Point], explained: bool) -> Iterator[str]:
    """Yield the rules that may lose a row, although no verdict depends on it."""
    shown = notes if explained else notes[:INVARIANTS]
    for note in shown:
        channel = note.entry[-1].collection
        place = where(note.span) or note.rule
        yield f"note  {place}: a crash can lose a row of {channel}; `durable=True` keeps it"
        if explained:
            yield from _field("why", note.why)
            yield from _fixes(note.fixes)
    if len(shown) < len(notes):
        yield f"and {len(notes) - len(shown)} more notes: see --explain"


def gate(point: Point) -> str:
    """Return the columns within which order matters."""
    return f"per ({', '.join(point.gate)})" if point.gate else "the whole collection"


def way(hops: tuple[Hop, ...]) -> str:
    """Return a path as `put -[store_1]-> store`: collections, and the rules between them."""
    text = ""
    for hop in hops:
        if not text:
            text = hop.collection
        else:
            text += f" -[{hop.rule}]-> {hop.collection}" if hop.rule else f" -> {hop.collection}"
    return text


def _field(name: str, text: str) -> Iterator[str]:
    indent = " " * 13
    lines = textwrap.wrap(text, WIDTH - len(indent), break_on_hyphens=False) or [""]
    for number, line in enumerate(lines):
        label = name if number == 0 else ""
        yield f"    {label:<9}{line}".rstrip()


def _fixes(fixes: Sequence[Fix]) -> Iterator[str]:
    for number, fix in enumerate(fixes, 1):
        yield from _field("fix" if number == 1 else "", f"{number}. {fix.cost}: {fix.text}")


# ------------------------------------------------------- invariants and derivations


def _invariance(invariance: Invariance, explained: bool) -> Iterator[str]:
    place = where(invariance.span)
    state = "survives merging" if invariance.confluent else "may be violated by merging"
    yield f"invariant {invariance.collection}  {state}" + (f"  ({place})" if place else "")
    if not invariance.confluent:
        yield from _field("why", invariance.why)
        yield from _fixes(invariance.fixes) if explained else ()


def _derivation(derivation: Derivation) -> Iterator[str]:
    place = where(derivation.span) or derivation.role
    yield f"{derivation.rule}  {label_of(derivation.mode)}  ({place})"
    for line in derivation.text.splitlines():
        yield f"    {line}"
    for step in derivation.steps:
        yield f"    {step.rule:<4}{label_of(step.mode):<8}{step.text}"


def _summary(report: Report) -> str:
    flagged = sum(verdict.word == "needs coordination" for verdict in report.verdicts)
    total = counted(len(report.verdicts), "verdict")
    if not flagged:
        return f"{total}, none needs coordination"
    return f"{total}, {flagged} need{'s' if flagged == 1 else ''} coordination"
