"""Tries the fixes for a point of order on its component, instead of the whole program."""

from collections.abc import Container, Sequence
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.check_result import Fix, Point, Report
from bloomish.analysis.component_reports import divided
from bloomish.analysis.components import Component
from bloomish.analysis.dependency_graph import Target
from bloomish.analysis.fixes import fix_verification
from bloomish.analysis.logic.solver import solver_version
from bloomish.analysis.result_cache import cached_object
from bloomish.ir.json import to_json


def with_tried_fixes(
    report: Report, target: Target, only: Container[str] | None = None, remembers: bool = False
) -> Report:
    """Return the report with verified fixes for the points `only`, or else for the first points.

    A trial judges only the component of its point.  With `remembers`, its result is cached.
    """
    if not report.unguarded or not (shares := divided(report, target)):
        return fix_verification.with_verified_fixes(report, target, only)
    graph = shares[0][0].graph
    if only is None:
        most = max(1, fix_verification.RULES // len(graph.units))
        only = [point.id for point in report.unguarded[:most]]
    declared = {
        (role.name, collection.name): graph.collection_id(role.name, collection.name)
        for role in graph.roles.values()
        for collection in role.program.collections
    }

    def takes_a_name(fix: Fix, component: Component) -> bool:
        """Return whether a fix declares a name that another component has."""
        names = ((edit.role, edit.name) for edit in fix.edits if type(edit.part) is ir.Collection)
        ids = {declared[name] for name in names if name in declared}
        return not ids <= component.own | component.constants

    points: dict[str, Point] = {}
    for component, share in shares:
        if asked := [point for point in share.unguarded if point.id in only]:
            found = _tried_fixes(share, component.with_same_ids, asked, remembers)
            for point, fixes in zip(asked, found, strict=True):
                usable = (fix for fix in fixes if not takes_a_name(fix, component))
                points[point.id] = replace(point, fixes=tuple(usable))
    return report.with_points(points)


def _tried_fixes(
    report: Report, target: Target, asked: Sequence[Point], remembers: bool
) -> list[tuple[Fix, ...]]:
    """Return the fixes of each point in `asked`."""
    ids = [point.id for point in asked]

    def find_out() -> list[tuple[Fix, ...]]:
        tried = fix_verification.with_verified_fixes(report, target, ids)
        fixes = {point.id: point.fixes for point in tried.points}
        return [fixes[id] for id in ids]

    if not remembers:
        return find_out()
    flags = [[(one.id, one.rule, one.kind) for one in own.points] for own in report.verdicts]
    setting = (ids, flags, report.replicas, solver_version())
    return cached_object(f"fixes {setting}\n{to_json(target)}", find_out)
