"""Adds fixes to a report that have been tried: with their edits, the point of order is gone.

A fix that has been tried stands first, unless it changes what the program does.  If it keeps the
meaning whatever the data is, general advice to rewrite the rule is left out.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial

from bloomish import ir
from bloomish.analysis.fixes.candidates import candidates
from bloomish.analysis.fixes.edits import apply
from bloomish.analysis.graph import System
from bloomish.analysis.inference import infer
from bloomish.analysis.result import Fix, Flag, Point, Report, Verdict
from bloomish.analysis.verdicts.evidence import Evidence
from bloomish.analysis.verdicts.verdict import Judge
from bloomish.checks.passes import check
from bloomish.ir.errors import ProgramError

RULES = 1_000
"""The most rules that all tries together may judge.  Other points only get general advice."""


def with_tried_fixes(report: Report, target: ir.Program | ir.Deployment) -> Report:
    """Return the report with fixes that are proved to settle its points of order."""
    system = System(target)
    if {role.program.notation for role in system.roles.values()} != {"python"}:
        return report
    tries = iter(range(RULES // max(1, len(system.units))))
    points: dict[str, Point] = {}
    for point in report.unguarded:
        found = _found(system, point, partial(settles, system, report, point), tries)
        if found:
            certain = any(not fix.promises and not fix.changes for fix in found)
            general = (
                fix for fix in point.fixes if fix.edits or fix.cost != "rewrite" or not certain
            )
            fixes = sorted((*found, *general), key=lambda fix: fix.changes)
            points[point.id] = replace(point, fixes=tuple(fixes))
    return replace(
        report,
        verdicts=tuple(_with_points(verdict, points) for verdict in report.verdicts),
        points=tuple(points.get(point.id, point) for point in report.points),
    )


def _with_points(verdict: Verdict, points: dict[str, Point]) -> Verdict:
    flags = (Flag(points.get(flag.point.id, flag.point), flag.path) for flag in verdict.flags)
    return replace(verdict, flags=tuple(flags))


def _found(
    system: System, point: Point, works: Callable[[Fix], bool], tries: Iterator[int]
) -> list[Fix]:
    """Return the fixes that settle a point, or else the pairs of fixes that do so together.

    Of those that rely on the data, and of those that edit the same parts, only the first counts.
    """
    proposed = [*dict.fromkeys(candidates(system, point))]
    pairs = [
        _both(first, second)
        for first in proposed
        for second in proposed
        if second.promises and not first.promises and not first.changes
    ]
    return _settling(proposed, works, tries) or _settling(pairs, works, tries)


def _both(first: Fix, second: Fix) -> Fix:
    text = f"{first.text}; and {second.text}"
    return Fix("rewrite", text, edits=(*first.edits, *second.edits), promises=True)


def _settling(proposed: list[Fix], works: Callable[[Fix], bool], tries: Iterator[int]) -> list[Fix]:
    found: list[Fix] = []
    edited: list[set[tuple[str, str]]] = []
    for fix in proposed:
        parts = {(edit.role, edit.name) for edit in fix.edits}
        if parts in edited or (fix.promises and any(other.promises for other in found)):
            continue
        if next(tries, None) is None:
            break
        if works(fix):
            found.append(fix)
            edited.append(parts)
    return found


def settles(system: System, report: Report, point: Point, fix: Fix) -> bool:
    """Return whether the point is then gone, and no other one comes up."""
    edited = apply(system.target, fix.edits)
    roles = [edited] if isinstance(edited, ir.Program) else [r.program for r in edited.roles]
    try:
        for program in roles:
            check(program)
    except ProgramError:
        return False
    after, settled = infer(System(edited)), (point.role, point.rule, point.kind)
    evidence = Evidence(after.system, report.replicas)
    for one in after.conclusions:  # this saves most questions to the solver
        if settled in {(one.unit.role, one.unit.rule.name, f.kind.value) for f in one.findings}:
            may_be_proved = one.unit.op == "<~" or (fix.promises and len(fix.edits) == 1)
            if not (may_be_proved and evidence.mode(one.unit.head)):
                return False
    return _kinds(Judge(after, evidence).report()) <= _kinds(report) - {settled}


def _kinds(report: Report) -> set[tuple[str, str, str]]:
    return {(one.role, one.rule, one.kind) for one in report.unguarded}
