"""The report as text: one line per collection, then the points of order.

A flagged verdict is either a race, which two runs show, or only not proved.  By default, long lists
are cut.  A protocol takes one line of the report, and one step of a path.  With `--explain`, the
report has every line, and how each mode was inferred.
"""

from __future__ import annotations

import textwrap
from collections.abc import Container, Iterator, Sequence
from itertools import groupby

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
"""The maximum numbers of lines in a default report.  VERDICTS: for verdicts that need coordination,
and again for the others.  POINTS: for points of order in full.  PLACES: for the places of further
points.  INVARIANTS: for invariants, and again for notes."""
DISAGREEMENT = {
    "Run": "another run may end differently",
    "Inst": "replicas may differ for a while",
    "Diverge": "replicas may differ for good",
}
"""Maps each label to the words that a report prints for a collection with a race."""
FLAGGED = "needs coordination"
CHANGES = "this changes the program"
HIDDEN = "no point of order is known to cause these runs; one point can hide another"


def render(report: Report) -> str:
    """Return the whole report, ending with a newline."""
    return "\n".join(_lines(report)) + "\n"


def render_verdict(verdict: Verdict) -> str:
    """Return one verdict with its points of order."""
    lines = [
        _verdict(verdict, len(verdict.collection)),
        *runs(None if _has_race_in(verdict, {verdict.collection}) else verdict.counterexample),
    ]
    lines += (line for flag in verdict.flags for line in ("", *_point(flag, {}, True, True)))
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
    yield from _left_open(report)
    yield _summary(report)


# --------------------------------------------------------------------- verdicts


def _verdicts(report: Report, explained: bool) -> Iterator[str]:
    if explained:
        protocols: dict[str, list[Verdict]] = {}
        single = list(report.verdicts)
    else:
        protocols = _protocols(report)
        single = [one for one in report.verdicts if one.word != "protocol" and not one.protocol]
    flagged = [verdict for verdict in single if verdict.word == FLAGGED]
    harmless = [verdict for verdict in single if verdict.word != FLAGGED]
    if not explained:
        flagged, harmless = flagged[:VERDICTS], harmless[:VERDICTS]
    shown = [verdict for verdict in single if verdict in flagged or verdict in harmless]
    inner = {} if explained else _inner(report)
    names = (*protocols, *inner, *(verdict.collection for verdict in shown))
    wide = max(map(len, names), default=0)
    for verdict in shown:
        yield _verdict(verdict, wide, explained)
        yield from _evidence(verdict) if explained else ()
    if len(shown) < len(single):
        yield f"and {len(single) - len(shown)} more collections: see --explain"
    for name, inside in inner.items():
        evidence = "race" if any(one.counterexample for one in inside) else "not proved"
        text = f"{evidence}: {counted(len(inside), 'inner collection')} of a shipped protocol"
        yield f"{name:<{wide}}  {FLAGGED:<18}  {text}{_ids(inside)}"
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


def _inner(report: Report) -> dict[str, list[Verdict]]:
    """Return the flagged inner collections of shipped protocols, by role or embedded module."""
    inner: dict[str, list[Verdict]] = {}
    for verdict in report.verdicts:
        if verdict.protocol:
            inner.setdefault(verdict.collection.rpartition(".")[0] or report.name, []).append(
                verdict
            )
    return inner


def _ids(verdicts: Sequence[Verdict]) -> str:
    """Return the points of order of verdicts, for the end of a line."""
    ids = dict.fromkeys(point.id for one in verdicts for point in one.points if not point.guards)
    return f": {', '.join(ids)}" if ids else ""


def _verdict(verdict: Verdict, wide: int, explained: bool = False) -> str:
    advice = verdict.advice
    if verdict.word == FLAGGED:
        if verdict.flags and verdict.label in DISAGREEMENT:
            advice = DISAGREEMENT[verdict.label if verdict.has_replicas else "Run"]
        if verdict.kind == "output" and advice == DISAGREEMENT["Inst"]:
            advice = "replicas may hand out different rows"  # an output cannot take these rows back
        advice = f"race: {advice}" if verdict.counterexample else verdict.proof
        advice += _ids([verdict])
    if verdict.assumes and not explained and verdict.word not in ("protocol", "ordered"):
        advice += " (assumed)"
    if explained and verdict.label:
        advice = f"[{verdict.label}]  {advice}"
    return f"{verdict.collection:<{wide}}  {judged(verdict):<18}  {advice}".rstrip()


def _evidence(verdict: Verdict) -> Iterator[str]:
    """Yield what is proved about a verdict, how, and on which promises it rests."""
    if verdict.facts:
        yield from _field("proved", f"{', '.join(verdict.facts)}, by {verdict.proof}")
    for one in verdict.assumes:
        yield from _field(
            "assumes", f"{one.text}  ({where(one.span)})" if one.span.file else one.text
        )
    for number, step in enumerate(verdict.steps, 1):
        yield from _field("steps" if number == 1 else "", f"{number}. {_step(step)}")


def _step(step: ProofStep) -> str:
    """Return the text of a proof step: its conclusion and its premises."""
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
    """Yield the lines that show the counterexample of each verdict.

    Without `explained`, skip a verdict if one of its points of order already shows a race.
    """
    names = {verdict.collection for verdict in report.verdicts}
    refuted = [
        verdict
        for verdict in report.verdicts
        if verdict.counterexample and (explained or not _has_race_in(verdict, names))
    ]
    for verdict in refuted if explained else refuted[:POINTS]:
        yield ""
        yield verdict.collection
        yield from runs(verdict.counterexample)
        if not _has_race_in(verdict, names):
            yield from _field("why", HIDDEN if verdict.flags else verdict.proof)
    if refuted and not report.unguarded:
        yield ""


def _has_race_in(verdict: Verdict, collections: Container[str]) -> bool:
    """Return whether a point of order of a verdict has a race in one of these collections."""
    races = (point.counterexample for point in verdict.points)
    return any(race and race.collection in collections for race in races)


def runs(found: Counterexample | None) -> Iterator[str]:
    """Yield the runs of a race.  The ticks that both runs begin with are printed once."""
    if found is None:
        return
    ticks = [[f"{n}. {tick}" for n, tick in enumerate(one.ticks, 1)] for one in found.schedules]
    names = ("first", "second") if len(ticks) > 1 else ("run",)
    shared = 0
    while len(ticks) > 1 and shared < min(map(len, ticks)) and ticks[0][shared] == ticks[1][shared]:
        shared += 1
    yield from _fields("both", ticks[0][:shared])
    for name, own, schedule in zip(names, ticks, found.schedules, strict=True):
        yield from _fields(name, [*own[shared:], f"then {schedule.end}"])


def _left_open(report: Report) -> Iterator[str]:
    """Yield the line that explains "not proved", if any verdict is not proved."""
    open_ = {v.collection for v in report.verdicts if v.word == FLAGGED and not v.counterexample}
    if open_ & (report.searched or set()):
        yield "not proved: a short search found no race, but there may be one; see --witness"
    elif open_:
        yield "not proved: no runs were tried, so there may or may not be a race"


# -------------------------------------------------------------- points of order


def _points(report: Report, explained: bool) -> Iterator[str]:
    """Yield each point of order once, beginning with the points that have a race."""
    affected: dict[str, list[Flag]] = {}
    for verdict in report.verdicts:
        for flag in verdict.flags:
            if explained or (verdict.word == FLAGGED and not flag.point.guards):
                affected.setdefault(flag.point.id, []).append(flag)
    inner = {verdict.collection for verdict in report.verdicts if verdict.protocol}
    ranked = sorted(affected.values(), key=lambda flags: flags[0].point.counterexample is None)
    searched = {
        point.id
        for verdict in report.verdicts
        if verdict.collection in (report.searched or ())
        for point in verdict.points
    }
    told: dict[object, str] = {}
    full = len(affected) if explained else POINTS
    for flags in ranked[:full]:
        flags.sort(key=lambda flag: any(hop.collection in inner for hop in flag.path[-1:]))
        point = flags[0].point
        yield ""
        yield from _point(flags[0], told, explained, explained or point.id not in searched)
        if explained and not point.guards:
            yield from _field("scope", gate(point))
            for flag in flags[1:]:
                yield from _field("path", way(flag.path))
    if affected:
        yield ""
    others = [flags[0].point for flags in ranked[full:]]
    yield from map(_place, others[:PLACES])
    if len(others) > PLACES:
        yield f"and {len(others) - PLACES} more points of order: see --explain"
    if others:
        yield ""


def _place(point: Point) -> str:
    evidence = "" if point.counterexample or point.guards or not point.rule else " (not proved)"
    return f"{point.id}  {where(point.span) or point.rule}: {point.kind}{evidence}"


def _point(flag: Flag, told: dict[object, str], explained: bool, with_risk: bool) -> Iterator[str]:
    """Yield the lines for a point of order.

    `told` maps the runs and fixes that were already printed to the ids of their points.

    With `with_risk`, a point without a race also says what could go wrong, and what could help.
    """
    point = flag.point
    yield _place(point)
    for line in point.text.splitlines():
        yield f"    {line}"
    yield from _field("why", point.reason)
    if point.guards:
        yield from _field("guarded", "by " + ", ".join(point.guards))
        return
    if with_risk and point.reason != point.why:
        yield from _field("risk", point.why)
    if (race := point.counterexample) is not None:
        first = told.setdefault(race, point.id)
        yield from runs(race) if first == point.id else _field("runs", f"as for {first}")
    yield from _field("path", way(flag.path if explained else _folded(flag.path)))
    fixes = point.fixes if race or with_risk else [fix for fix in point.fixes if fix.confirmed]
    if lines := tuple(_fixes(fixes, explained)):
        first = told.setdefault(lines, point.id)
        yield from lines if first == point.id else _field("fix", f"as for {first}")


def _folded(path: tuple[Hop, ...]) -> tuple[Hop, ...]:
    """Return a path in which the rules of a shipped protocol are one step."""
    hops: list[Hop] = []
    for is_shipped, group in groupby(path, key=lambda hop: bool(hop.protocol)):
        some = list(group)
        hops += [Hop(some[-1].collection, f"protocol {some[-1].protocol}")] if is_shipped else some
    return tuple(hops)


def _notes(notes: Sequence[Point], explained: bool) -> Iterator[str]:
    """Yield the rules that may lose a row, although no verdict depends on it."""
    shown = notes if explained else notes[:INVARIANTS]
    for note in shown:
        channel = note.entry[-1].collection
        place = where(note.span) or note.rule
        yield f"note  {place}: a crash can lose a row of {channel}; `durable=True` keeps it"
        if explained:
            yield from _field("why", note.why)
            yield from _fixes(note.fixes, explained)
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


def _fields(name: str, texts: Sequence[str]) -> Iterator[str]:
    for number, text in enumerate(texts):
        yield from _field("" if number else name, text)


def _fixes(fixes: Sequence[Fix], explained: bool) -> Iterator[str]:
    """Yield fixes, the confirmed ones first.  By default, untried coordination is one line."""
    left = [fix for fix in fixes if fix.is_coordination and not fix.confirmed and not explained]
    shown = sorted((fix for fix in fixes if fix not in left), key=lambda fix: not fix.confirmed)
    texts = [f"{number}. {fix.cost}: {fix_text(fix)}" for number, fix in enumerate(shown, 1)]
    yield from _fields("fix", texts)
    if left:
        costs = " or ".join(dict.fromkeys(fix.cost for fix in left))
        yield from _field("next", f"`bloomish coordinate --plan` says whether {costs} settles it")


def fix_text(fix: Fix) -> str:
    """Return the text of a fix, with a note if it changes the program or was not tried."""
    changes = fix.changes or not (fix.confirmed or fix.is_coordination)
    text = f"{fix.text}; {CHANGES}" if changes and CHANGES not in fix.text else fix.text
    return text if fix.confirmed else f"{text} (not tried)"


# ------------------------------------------------------- invariants and derivations


def _invariance(invariance: Invariance, explained: bool) -> Iterator[str]:
    place = where(invariance.span)
    state = "survives merging" if invariance.confluent else "may be violated by merging"
    yield f"invariant {invariance.collection}  {state}" + (f"  ({place})" if place else "")
    if not invariance.confluent:
        yield from _field("why", invariance.why)
        yield from _fixes(invariance.fixes, explained) if explained else ()


def _derivation(derivation: Derivation) -> Iterator[str]:
    place = where(derivation.span) or derivation.role
    yield f"{derivation.rule}  {label_of(derivation.mode)}  ({place})"
    for line in derivation.text.splitlines():
        yield f"    {line}"
    for step in derivation.steps:
        yield f"    {step.rule:<4}{label_of(step.mode):<8}{step.text}"


def _summary(report: Report) -> str:
    flagged = sum(verdict.word == FLAGGED for verdict in report.verdicts)
    total = counted(len(report.verdicts), "verdict")
    if not flagged:
        return f"{total}, none needs coordination"
    return f"{total}, {flagged} need{'s' if flagged == 1 else ''} coordination"
