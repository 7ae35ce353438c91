"""Divides a report among the components of its program."""

from dataclasses import replace

from bloomish.analysis.check_result import Point, Report
from bloomish.analysis.components import Component, components
from bloomish.analysis.dependency_graph import DependencyGraph, Target


def divided(report: Report, target: Target) -> list[tuple[Component, Report]]:
    """Return each component with its share of a report, or [] if there are not several."""
    graph = DependencyGraph(target)
    heads = {(unit.role, unit.rule.name): unit.head for unit in graph.units}

    def head(point: Point) -> str:
        return heads.get((point.role, point.rule), "")

    # A key conflict may stop a node, so a verdict can have a cause in an unconnected rule.
    links = [[verdict.collection, *map(head, verdict.points)] for verdict in report.verdicts]
    if any(id not in graph.nodes for link in links for id in link):
        return []  # the verdicts on a stream may be about rules that only its batch form has
    found = components(graph, (link for link in links if link[1:]))

    def share(one: Component) -> Report:
        ids = one.own | one.constants
        return replace(
            report,
            verdicts=tuple(verdict for verdict in report.verdicts if verdict.collection in one.own),
            points=tuple(point for point in report.points if head(point) in one.own),
            modes={id: mode for id, mode in report.modes.items() if id in ids},
            invariants=tuple(kept for kept in report.invariants if kept.collection in one.own),
        )

    return [(one, share(one)) for one in found] if found[1:] else []
