"""Adds tried fixes to a report: fixes whose edits are shown to remove the point of order.

A fix that has been tried stands first, unless it changes what the program does.  If it keeps the
meaning whatever the data is, general advice to rewrite the rule is left out.
"""

from collections.abc import Callable, Container, Iterator
from dataclasses import replace
from functools import cache, partial

from bloomish import ir
from bloomish.analysis.check_result import Fix, Point, Report
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.fixes.candidate_edits import can_drop_key, candidate_fixes, drop_keys
from bloomish.analysis.fixes.edit_application import apply_edits
from bloomish.analysis.monotonicity_inference import Inference, infer_modes
from bloomish.analysis.points_of_order import PointKind
from bloomish.analysis.verdicts.message_loss import MessageLossAnalysis
from bloomish.analysis.verdicts.verdict_assignment import VerdictJudge
from bloomish.analysis.verdicts.verdict_selection import VerdictEvidence
from bloomish.checks.check_passes import check
from bloomish.ir.errors import ProgramError

RULES = 1_000
"""The maximum number of rules that all trials of fixes together may judge.  Further points get only
general advice."""
PointSignature = tuple[str, str, str]
"""What names a point of order in an edited program, too: its role, its rule and its kind."""


def with_verified_fixes(
    report: Report, target: ir.Program | ir.Deployment, only: Container[str] | None = None
) -> Report:
    """Return the report with fixes that are proved to settle its points of order.

    `only` has the ids of the points for which fixes are tried; by default these are all.
    """
    system = AnalysisGraph(target)
    if {role.program.notation for role in system.roles.values()} != {"python"}:
        return report
    tries = iter(range(RULES // max(1, len(system.units))))
    points: dict[str, Point] = {}
    for point in report.unguarded:
        if only is not None and point.id not in only:
            continue
        found = _find_working_fixes(
            system, point, partial(_verify_fix, system, report, point), tries
        )
        certain = any(not fix.promises and not fix.changes for fix in found)
        general = (
            _confirm_delivery_fix(system, report, point, fix, tries) if fix.edits else fix
            for fix in point.fixes
            if fix.edits or fix.cost != "rewrite" or not certain
        )
        points[point.id] = replace(point, fixes=(*found, *general))
    for id, fix in _key_removal_fixes(system, report, points, tries):
        points[id] = replace(points[id], fixes=(*points[id].fixes, fix))
    return report.with_points(
        {
            id: replace(point, fixes=tuple(sorted(point.fixes, key=lambda fix: fix.comes_last)))
            for id, point in points.items()
        }
    )


def _key_removal_fixes(
    system: AnalysisGraph, report: Report, asked: Container[str], tries: Iterator[int]
) -> Iterator[tuple[str, Fix]]:
    """Yield each key race that disappears if a `Key` is dropped, with that fix.

    Rows that no longer compete in one collection may do so in the next.  So if it does not help to
    drop one key, the keys of all key races are dropped together.
    """
    races: dict[str, list[Point]] = {}
    for point in report.unguarded:
        head = point.entry[-1].collection if point.kind == PointKind.KEY_RACE.value else ""
        if head and can_drop_key(system, head):
            races.setdefault(head, []).append(point)

    @cache
    def remaining_points(heads: tuple[str, ...]) -> set[PointSignature]:
        """Return the points of order that remain if the collections `heads` lose their keys.

        If dropping the keys adds a new point, return all the original points.
        """
        edited = (
            _infer_with_fix(system, drop_keys(system, heads))
            if next(tries, None) is not None
            else None
        )
        if edited is None:
            return _unguarded_signatures(report)
        evidence = VerdictEvidence(edited.system, report.replicas)
        after = _unguarded_signatures(VerdictJudge(edited, evidence).report_without_labels())
        return after if after <= _unguarded_signatures(report) else _unguarded_signatures(report)

    for head, points in races.items():
        for point in points:
            if point.id not in asked:
                continue
            choices = dict.fromkeys([(head,), tuple(races)])
            settled = (
                choice
                for choice in choices
                if _point_signature(point) not in remaining_points(choice)
            )
            if heads := next(settled, None):
                yield (
                    point.id,
                    _make_confirmed_fix(
                        drop_keys(system, heads), report, point, remaining_points(heads)
                    ),
                )


def _make_confirmed_fix(
    fix: Fix, report: Report, point: Point, left: Container[PointSignature]
) -> Fix:
    """Return a fix that settles a point, with the other points that are `left` after it."""
    leaves = (rival.id for rival in report.rivals(point) if _point_signature(rival) in left)
    return replace(fix, confirmed=True, leaves=tuple(leaves))


def _confirm_delivery_fix(
    system: AnalysisGraph, report: Report, point: Point, fix: Fix, tries: Iterator[int]
) -> Fix:
    """Confirm a fix if, with it, a crash can lose no row of the rule.

    This is checked separately, because the proofs do not model crashes.
    """
    after = _infer_with_fix(system, fix) if next(tries, None) is not None else None
    if after is None:
        return fix
    units = (
        loss.unit for loss in MessageLossAnalysis(after).worst_loss_by_rule.values() if loss.differs
    )
    losing = {(rule_node.role, rule_node.rule.name) for rule_node in units}
    if (point.role, point.rule) in losing:
        return fix
    left = {
        kind
        for kind in _unguarded_signatures(report)
        if kind[2] != point.kind or kind[:2] in losing
    }
    return _make_confirmed_fix(fix, report, point, left)


def _find_working_fixes(
    system: AnalysisGraph, point: Point, works: Callable[[Fix], Fix | None], tries: Iterator[int]
) -> list[Fix]:
    """Return the fixes that settle a point.  If none does, return pairs that settle it together.

    Of the fixes that rely on an assumption about the data, only the first is kept.  Of the fixes
    that edit the same declarations or rules, only the first is kept too.
    """
    proposed = [*dict.fromkeys(candidate_fixes(system, point))]
    pairs = [
        _combine_fixes(first, second)
        for first in proposed
        for second in proposed
        if second.promises and not first.promises and not first.changes
    ]
    return _settling_fixes(proposed, works, tries) or _settling_fixes(pairs, works, tries)


def _combine_fixes(first: Fix, second: Fix) -> Fix:
    text = f"{first.text}; and {second.text}"
    return Fix("rewrite", text, edits=(*first.edits, *second.edits), promises=True)


def _settling_fixes(
    proposed: list[Fix], works: Callable[[Fix], Fix | None], tries: Iterator[int]
) -> list[Fix]:
    found: list[Fix] = []
    edited: list[set[tuple[str, str]]] = []
    for fix in proposed:
        parts = {(edit.role, edit.name) for edit in fix.edits}
        if parts in edited or (fix.promises and any(other.promises for other in found)):
            continue
        if next(tries, None) is None:
            break
        if confirmed := works(fix):
            found.append(confirmed)
            edited.append(parts)
    return found


def _infer_with_fix(system: AnalysisGraph, fix: Fix) -> Inference | None:
    """Return the inference for the program with a fix, or None if that is not well formed."""
    edited = apply_edits(system.target, fix.edits)
    roles = [edited] if isinstance(edited, ir.Program) else [role.program for role in edited.roles]
    try:
        for program in roles:
            check(program)
    except ProgramError:
        return None
    return infer_modes(AnalysisGraph(edited))


def settles_point(system: AnalysisGraph, report: Report, point: Point, fix: Fix) -> bool:
    """Return whether a fix removes the point, and adds no other point."""
    return _verify_fix(system, report, point, fix) is not None


def _verify_fix(system: AnalysisGraph, report: Report, point: Point, fix: Fix) -> Fix | None:
    """Return a fix as confirmed if it settles a point, and else None."""
    after = _infer_with_fix(system, fix)
    settled = _point_signature(point)
    if after is None:
        return None
    evidence = VerdictEvidence(after.system, report.replicas)
    # Reject the fix early where possible, which saves most questions to the solver.
    for conclusion in after.conclusions:
        if settled in {
            (conclusion.unit.role, conclusion.unit.rule.name, finding.kind.value)
            for finding in conclusion.findings
        }:
            may_be_proved = conclusion.unit.op == "<~" or (fix.promises and len(fix.edits) == 1)
            if not (may_be_proved and evidence.proved_mode(conclusion.unit.head)):
                return None
    left = _unguarded_signatures(VerdictJudge(after, evidence).report_without_labels())
    return (
        _make_confirmed_fix(fix, report, point, left)
        if left <= _unguarded_signatures(report) - {settled}
        else None
    )


def _unguarded_signatures(report: Report) -> set[PointSignature]:
    return set(map(_point_signature, report.unguarded))


def _point_signature(point: Point) -> PointSignature:
    return point.role, point.rule, point.kind
