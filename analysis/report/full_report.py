"""The whole report as text: every verdict, and each cause with all its runs, paths and fixes.

A flagged verdict is either a race, which runs show, or only not proved.  A protocol takes one line
of the report, and one step of a path.  With `--explain`, the report also has the inside of each
protocol, the proofs, and how each mode was inferred.

With `--why`, each point has these fields:

- `why` says what in the rule depends on the order, if a race shows that.  Otherwise it names the
  fact about the rule that is not proved.  In JSON, `why` always says what depends on the order, and
  `missing` names the unproved fact.
- `risk` says what could go wrong with the rule, if no run that is shown has that.
- `harm` names a harm of this point, and `run` shows it.
- `both` is the common start of the two runs of a race, and `first` and `second` are their ends (the
  key `counterexample` in JSON).  If several rules fill one collection, the report shows the runs
  only for the rules that cause this difference.
- `path` leads from the channel or input to the collection.  The rules are in brackets.
- `fix` lists what you can do, each with its cost: nothing, persist, rewrite, delivery, seal,
  consensus or atomic commit.  The confirmed fixes come first (`confirmed` in JSON): `check` has
  applied each one, and this point was gone.  One fix that `check` tries is to remove a `Key`.
  Other fixes say `(not tried)`; `coordinate` tries those that are coordination.  A fix says so if
  it changes what the program does, loses updates, or only tells `check` to trust your data.  It
  also names the points that it leaves (`leaves` in JSON).
- `leaves` says which races stay if the rule's rows only get an order.
- `scope` (the key `gate` in JSON) names the columns within which order or completeness matters.  A
  rule that negates `said(ceremony, who)` must know all rows of one ceremony, but not the rows of
  other ceremonies.  So its scope is `ceremony`.

Unless you give `--explain`, the inner collections of a protocol that comes with bloomish are shown
as one line, and its rules as one step of a path.
"""

import textwrap
from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import groupby

from bloomish.analysis.check_result import Derivation, Fix, Flag, Harm, Hop, Point, Report, Verdict
from bloomish.analysis.inference_rules.head_transfer_rules import REJECTING
from bloomish.analysis.monotonicity_modes import mode_label
from bloomish.analysis.report import shared_table_lines, verdict_table
from bloomish.analysis.report.cause_grouping import MOST_UNGROUPED, grouped_causes
from bloomish.analysis.report.cause_ranking import (
    ReportedCause,
    harm_title,
    has_race_in,
    races_left_after_ordering,
    ranked_causes,
    summary_line,
)
from bloomish.analysis.report.text_formatting import (
    WIDTH,
    fix_text,
    invariant_confluence_line,
    is_line_of,
    labelled_lines,
    labelled_list_lines,
    path_text,
    row_loss_note_line,
    runs,
    scope_text,
    search_limit_lines,
    warning_lines,
)
from bloomish.analysis.verdicts.verdict_selection import FLAGGED
from bloomish.ir.errors import location_text

HIDDEN = "no point of order is known to cause these runs; one point can hide another"


def render_verdict(verdict: Verdict) -> str:
    """Return one verdict with its points of order."""
    lines = [
        verdict_table.verdict_line(verdict, len(verdict.collection)),
        *runs(None if has_race_in(verdict, {verdict.collection}) else verdict.counterexample),
    ]
    lines += (line for flag in verdict.flags for line in ("", *_point_lines([flag], (), {}, False)))
    return "\n".join(lines)


def full_report_lines(report: Report) -> Iterator[str]:
    """Yield all lines about a report without services."""
    explained = bool(report.derivations)
    yield summary_line(report)
    yield from warning_lines(report.warnings)
    yield from verdict_table.verdict_lines(report, every=True, explained=explained)
    yield from _proof_rule_lines(report)
    found = ranked_causes(report)
    if explained:
        found += (ReportedCause(point) for point in report.points if point.guards)
    groups = grouped_causes(report, found) if len(found) > MOST_UNGROUPED else {}
    if len(groups) < 2:
        yield from _cause_lines(report, found, explained)
    else:
        for name, causes in groups.items():
            yield from ("", f"== {name} ==", *_cause_lines(report, causes, explained))
    yield from [""] * bool(found)
    for invariance in report.invariants:
        yield invariant_confluence_line(invariance)
        if not invariance.confluent:
            yield from labelled_lines("why", invariance.why)
            yield from _fix_lines(invariance.fixes)
    for note in report.notes:
        yield from _note_lines(note)
    for derivation in report.derivations:
        yield from _derivation_lines(derivation)
    yield from shared_table_lines.why_lines(report)
    yield from search_limit_lines(report)


def select_causes(report: Report, name: str) -> list[ReportedCause]:
    """Return the causes with a name, in a line, or behind the collection with a name.

    If there are none, return those of the component or file with that name.
    """
    verdicts = _find_verdicts_by_name(report, name)
    ids = {point.id for verdict in verdicts for point in verdict.points}
    named = [
        cause
        for cause in ranked_causes(report)
        if name.lower() == cause.name.lower()
        or is_line_of(cause.span, name)
        or (cause.point is not None and cause.point.id in ids)
        or (cause.point is not None and name == _unqualified_name(cause.point.entry[-1].collection))
        or (cause.harm is not None and cause.harm.subject == _unqualified_name(name))
        or cause.verdict in verdicts
    ]
    return named or grouped_causes(report, ranked_causes(report)).get(name, [])


def why_lines(report: Report, name: str) -> Iterator[str]:
    """Yield the lines about what a name selects, or none if it selects nothing."""
    found = select_causes(report, name)
    ids = {cause.point.id for cause in found if cause.point}
    verdicts = _find_verdicts_by_name(report, name) or [
        verdict for verdict in report.verdicts if ids & {point.id for point in verdict.points}
    ]
    wide = max((len(verdict.collection) for verdict in verdicts), default=0)
    yield from (verdict_table.verdict_line(verdict, wide) for verdict in verdicts)
    for verdict in verdicts:
        yield from verdict_table.evidence_lines(verdict) if verdict.word != FLAGGED else ()
    yield from [*_cause_lines(report, found, explained=False), ""][not verdicts :] if found else ()
    for note in report.notes:
        if is_line_of(ReportedCause(note).span, name):
            yield from _note_lines(note)
    yield from shared_table_lines.why_lines(report, name)


def _find_verdicts_by_name(report: Report, name: str) -> list[Verdict]:
    return [
        verdict
        for verdict in report.verdicts
        if name in (verdict.collection, _unqualified_name(verdict.collection))
    ]


def _unqualified_name(collection: str) -> str:
    return collection.rpartition(".")[2]


def _proof_rule_lines(report: Report) -> Iterator[str]:
    """Yield what each kind of step in the proofs says."""
    used = {step.name: step.statement for verdict in report.verdicts for step in verdict.steps}
    for name in sorted(used):
        yield from textwrap.wrap(f"step `{name}`: {used[name]}", WIDTH, subsequent_indent="    ")


def _cause_lines(report: Report, found: Iterable[ReportedCause], explained: bool) -> Iterator[str]:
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
            left = "; ".join(races_left_after_ordering(report, point, cause.evidence))
            yield from ("", *_point_lines(flags, harms, told, explained, left)) if flags else ()
        elif cause.harm:
            yield from ("", cause.title, *_source_lines(cause.span.text), *runs(cause.evidence))
            yield from labelled_lines("fix", cause.harm.fix.text) if cause.harm.fix else ()
        elif cause.verdict:
            yield from ("", cause.title, *runs(cause.evidence))
            yield from labelled_lines("why", HIDDEN if cause.verdict.flags else cause.why)


def _source_lines(text: str) -> Iterator[str]:
    return (f"    {line}" for line in text.splitlines())


def _point_lines(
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
    yield ReportedCause(point).title + " (not proved)" * bool(is_open)
    yield from _source_lines(point.text)
    shown = (
        counterexample.reading.why
        for counterexample in (point.counterexample, *(harm.counterexample for harm in harms))
        if counterexample
    )
    why = next(filter(None, shown), "") if point.counterexample or harms else point.reason
    yield from labelled_lines("why", why) if why else ()
    if point.guards:
        yield from labelled_lines("guarded", "by " + ", ".join(point.guards))
        return
    if not why.startswith(point.why.removesuffix(REJECTING)):
        yield from labelled_lines("risk", point.why)
    for harm in harms:
        yield from labelled_lines("harm", harm_title(harm))
        yield from runs(harm.counterexample)
        yield from labelled_lines("fix", harm.fix.text) if harm.fix else ()
    if (race := point.counterexample) is not None:
        first = told.setdefault(race, point.id)
        yield from runs(race) if first == point.id else labelled_lines("runs", f"as for {first}")
    paths = (flag.path if explained else _collapse_protocol_hops(flag.path) for flag in flags)
    for path in dict.fromkeys(map(path_text, paths)):
        yield from labelled_lines("path", path)
    if point.rule:
        yield from labelled_lines("scope", scope_text(point))
    if lines := tuple(_fix_lines(point.fixes)):
        first = told.setdefault(lines, point.id)
        yield from lines if first == point.id else labelled_lines("fix", f"as for {first}")
    if left and any(fix.cost == "consensus" for fix in point.fixes):
        yield from labelled_lines("leaves", left)


def _collapse_protocol_hops(path: tuple[Hop, ...]) -> tuple[Hop, ...]:
    """Return a path in which the rules of a shipped protocol are one step."""
    hops: list[Hop] = []
    for is_shipped, group in groupby(path, key=lambda hop: bool(hop.protocol)):
        some = list(group)
        hops += [Hop(some[-1].collection, f"protocol {some[-1].protocol}")] if is_shipped else some
    return tuple(hops)


def _note_lines(note: Point) -> Iterator[str]:
    yield row_loss_note_line(note)
    yield from labelled_lines("why", note.why)
    yield from _fix_lines(note.fixes)


def _fix_lines(fixes: Sequence[Fix]) -> Iterator[str]:
    """Yield fixes, the confirmed ones first."""
    shown = enumerate(sorted(fixes, key=lambda fix: not fix.confirmed), 1)
    return labelled_list_lines(
        "fix", [f"{number}. {fix.cost}: {fix_text(fix)}" for number, fix in shown]
    )


def _derivation_lines(derivation: Derivation) -> Iterator[str]:
    place = location_text(derivation.span) or derivation.role
    yield f"{derivation.rule}  {mode_label(derivation.mode)}  ({place})"
    for line in derivation.text.splitlines():
        yield f"    {line}"
    for step in derivation.steps:
        yield f"    {step.rule:<4}{mode_label(step.mode):<8}{step.text}"
