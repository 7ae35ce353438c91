"""The whole report as text: every verdict, and each cause with all its runs, paths and fixes.

A flagged verdict is either a race, which runs show, or only not proved.  A protocol takes one line
of the report, and one step of a path.  With `--explain`, the report also has the inside of each
protocol, the proofs, and how each mode was inferred.
"""

from __future__ import annotations

import textwrap
from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import groupby

from bloomish.analysis.modes import mode_label
from bloomish.analysis.report import table
from bloomish.analysis.report.causes import (
    Cause,
    causes,
    harm_title,
    has_race_in,
    left_by_order,
    summary,
)
from bloomish.analysis.report.fields import (
    WIDTH,
    field,
    fields,
    fix_text,
    gate,
    invariance_line,
    is_line_of,
    left_open,
    note_line,
    runs,
    warning_lines,
    way,
)
from bloomish.analysis.result import Derivation, Fix, Flag, Harm, Hop, Point, Report, Verdict
from bloomish.analysis.rules.head import REJECTING
from bloomish.analysis.verdicts.evidence import FLAGGED
from bloomish.ir.errors import where

HIDDEN = "no point of order is known to cause these runs; one point can hide another"


def render_verdict(verdict: Verdict) -> str:
    """Return one verdict with its points of order."""
    lines = [
        table.verdict_line(verdict, len(verdict.collection)),
        *runs(None if has_race_in(verdict, {verdict.collection}) else verdict.counterexample),
    ]
    lines += (line for flag in verdict.flags for line in ("", *_point([flag], (), {}, False)))
    return "\n".join(lines)


def lines(report: Report) -> Iterator[str]:
    """Yield all lines about a report without services."""
    explained = bool(report.derivations)
    yield summary(report)
    yield from warning_lines(report.warnings)
    yield from table.rows(report, every=True, explained=explained)
    yield from _statements(report)
    found = causes(report)
    if explained:
        found += (Cause(point) for point in report.points if point.guards)
    yield from _causes(report, found, explained)
    yield from [""] * bool(found)
    for invariance in report.invariants:
        yield invariance_line(invariance)
        if not invariance.confluent:
            yield from field("why", invariance.why)
            yield from _fixes(invariance.fixes)
    for note in report.notes:
        yield from _note(note)
    for derivation in report.derivations:
        yield from _derivation(derivation)
    yield from left_open(report)


def selected(report: Report, name: str) -> list[Cause]:
    """Return the causes with a name, in a line, or behind the collection with a name."""
    verdicts = _named(report, name)
    ids = {point.id for verdict in verdicts for point in verdict.points}
    return [
        cause
        for cause in causes(report)
        if name.lower() == cause.name.lower()
        or is_line_of(cause.span, name)
        or (cause.point is not None and cause.point.id in ids)
        or (cause.point is not None and name == _short(cause.point.entry[-1].collection))
        or (cause.harm is not None and cause.harm.subject == _short(name))
        or cause.verdict in verdicts
    ]


def why_lines(report: Report, name: str) -> Iterator[str]:
    """Yield the lines about what a name selects, or none if it selects nothing."""
    found = selected(report, name)
    ids = {cause.point.id for cause in found if cause.point}
    verdicts = _named(report, name) or [
        verdict for verdict in report.verdicts if ids & {point.id for point in verdict.points}
    ]
    wide = max((len(verdict.collection) for verdict in verdicts), default=0)
    yield from (table.verdict_line(verdict, wide) for verdict in verdicts)
    for verdict in verdicts:
        yield from table.evidence(verdict) if verdict.word != FLAGGED else ()
    yield from [*_causes(report, found, explained=False), ""][not verdicts :] if found else ()
    for note in report.notes:
        if is_line_of(Cause(note).span, name):
            yield from _note(note)


def _named(report: Report, name: str) -> list[Verdict]:
    return [
        verdict
        for verdict in report.verdicts
        if name in (verdict.collection, _short(verdict.collection))
    ]


def _short(collection: str) -> str:
    return collection.rpartition(".")[2]


def _statements(report: Report) -> Iterator[str]:
    """Yield what each kind of step in the proofs says."""
    used = {step.name: step.statement for verdict in report.verdicts for step in verdict.steps}
    for name in sorted(used):
        yield from textwrap.wrap(f"step `{name}`: {used[name]}", WIDTH, subsequent_indent="    ")


def _causes(report: Report, found: Iterable[Cause], explained: bool) -> Iterator[str]:
    """Yield each cause once.  A point of order comes with all its harms."""
    inner = {verdict.collection for verdict in report.verdicts if verdict.protocol}
    told: dict[object, str] = {}
    for cause in {cause.name if cause.point else id(cause): cause for cause in found}.values():
        if point := cause.point:
            flags = [
                flag
                for verdict in report.verdicts
                for flag in verdict.flags
                if flag.point.id == point.id
            ]
            flags.sort(key=lambda flag: any(hop.collection in inner for hop in flag.path[-1:]))
            harms = [harm for harm in report.harms if point.id in harm.points]
            left = "; ".join(left_by_order(report, point, cause.evidence))
            yield from ("", *_point(flags, harms, told, explained, left)) if flags else ()
        elif cause.harm:
            yield from ("", cause.title, *_source(cause.span.text), *runs(cause.evidence))
            yield from field("fix", cause.harm.fix.text) if cause.harm.fix else ()
        elif cause.verdict:
            yield from ("", cause.title, *runs(cause.evidence))
            yield from field("why", HIDDEN if cause.verdict.flags else cause.why)


def _source(text: str) -> Iterator[str]:
    return (f"    {line}" for line in text.splitlines())


def _point(
    flags: Sequence[Flag],
    harms: Collection[Harm],
    told: dict[object, str],
    explained: bool,
    left: str = "",
) -> Iterator[str]:
    """Yield the lines for a point of order, with its path to each collection.

    `told` maps the runs and fixes that were already printed to the ids of their points.  `left`
    says which races an order leaves.
    """
    point = flags[0].point
    is_open = point.rule and not (point.counterexample or point.guards or harms)
    yield Cause(point).title + " (not proved)" * bool(is_open)
    yield from _source(point.text)
    shown = (
        counterexample.reading.why
        for counterexample in (point.counterexample, *(harm.counterexample for harm in harms))
        if counterexample
    )
    why = next(filter(None, shown), "") if point.counterexample or harms else point.reason
    yield from field("why", why) if why else ()
    if point.guards:
        yield from field("guarded", "by " + ", ".join(point.guards))
        return
    if not why.startswith(point.why.removesuffix(REJECTING)):
        yield from field("risk", point.why)
    for harm in harms:
        yield from field("harm", harm_title(harm))
        yield from runs(harm.counterexample)
        yield from field("fix", harm.fix.text) if harm.fix else ()
    if (race := point.counterexample) is not None:
        first = told.setdefault(race, point.id)
        yield from runs(race) if first == point.id else field("runs", f"as for {first}")
    paths = (flag.path if explained else _folded(flag.path) for flag in flags)
    for path in dict.fromkeys(map(way, paths)):
        yield from field("path", path)
    if point.rule:
        yield from field("scope", gate(point))
    if lines := tuple(_fixes(point.fixes)):
        first = told.setdefault(lines, point.id)
        yield from lines if first == point.id else field("fix", f"as for {first}")
    if left and any(fix.cost == "consensus" for fix in point.fixes):
        yield from field("leaves", left)


def _folded(path: tuple[Hop, ...]) -> tuple[Hop, ...]:
    """Return a path in which the rules of a shipped protocol are one step."""
    hops: list[Hop] = []
    for is_shipped, group in groupby(path, key=lambda hop: bool(hop.protocol)):
        some = list(group)
        hops += [Hop(some[-1].collection, f"protocol {some[-1].protocol}")] if is_shipped else some
    return tuple(hops)


def _note(note: Point) -> Iterator[str]:
    yield note_line(note)
    yield from field("why", note.why)
    yield from _fixes(note.fixes)


def _fixes(fixes: Sequence[Fix]) -> Iterator[str]:
    """Yield fixes, the confirmed ones first."""
    shown = enumerate(sorted(fixes, key=lambda fix: not fix.confirmed), 1)
    return fields("fix", [f"{number}. {fix.cost}: {fix_text(fix)}" for number, fix in shown])


def _derivation(derivation: Derivation) -> Iterator[str]:
    place = where(derivation.span) or derivation.role
    yield f"{derivation.rule}  {mode_label(derivation.mode)}  ({place})"
    for line in derivation.text.splitlines():
        yield f"    {line}"
    for step in derivation.steps:
        yield f"    {step.rule:<4}{mode_label(step.mode):<8}{step.text}"
