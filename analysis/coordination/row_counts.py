"""Counts the rows that one operation sends on some channels, for the prices of a plan.

An operation is one row of one input or timer.  A bank that answers either "paid" or "declined"
sends one row, although it has two rules.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from itertools import combinations

import networkx as nx

from bloomish.analysis.analysis_graph import AnalysisGraph, RuleNode
from bloomish.analysis.coordination.message_paths.node_visits import Visit
from bloomish.analysis.coordination.message_paths.path_tracing import MessagePaths
from bloomish.analysis.coordination.message_paths.symbolic_terms import (
    SEVERAL,
    PathCondition,
    RowTerm,
    are_mutually_exclusive,
)


def count_rows_per_operation(paths: MessagePaths, arrivals: Collection[str]) -> int:
    """Return how many rows of these collections one operation causes at most, but at least one.

    A row counts once for each node that it may reach.
    """
    counts: dict[Visit, int] = {}

    def rows_from(visit: Visit) -> int:
        if visit not in counts:
            counts[visit] = 0  # ends a cycle
            is_logged = paths.is_logged(visit)
            nodes = paths.system.sizes[visit.role]
            # Replicas count as one node, unless each of them signs what it sends.
            onward = {
                effect: rows_from(effect) * (nodes if is_logged and effect.is_signed else 1)
                for effect in visit.effects
            }
            rows = (visit.arrival in arrivals) + _heaviest_branch(paths.system, visit, onward)
            counts[visit] = rows * (nodes if visit.at.is_multi_valued else 1)
        return counts[visit]

    return max([1, *(rows_from(run[0]) for run in paths.runs)])


def _heaviest_branch(system: AnalysisGraph, cause: Visit, rows: dict[Visit, int]) -> int:
    """Return the greatest sum of rows over effects of `cause` that can happen together."""
    compatible = nx.Graph()
    compatible.add_nodes_from((visit, {"rows": count}) for visit, count in rows.items() if count)
    pairs = [*combinations(compatible, 2)]
    compatible.add_edges_from(pair for pair in pairs if not _are_alternatives(system, cause, *pair))
    _, total = nx.max_weight_clique(compatible, "rows")
    return int(total)


def _are_alternatives(system: AnalysisGraph, cause: Visit, first: Visit, second: Visit) -> bool:
    """Return whether two effects of one row are the same message, or exclude each other."""
    assert first.sender and second.sender
    if first.role == second.role:
        is_one_message = (first.arrival, first.row) == (second.arrival, second.row)
    else:  # it is unknown to which of the two roles the address belongs
        is_one_message = first.sender is second.sender and not first.at.is_multi_valued
    return (
        is_one_message
        or are_mutually_exclusive(_tests_at(cause, first), _tests_at(cause, second))
        or _negates_view_of(system, first.sender, second.sender)
        or _negates_view_of(system, second.sender, first.sender)
    )


def _tests_at(cause: Visit, effect: Visit) -> list[PathCondition]:
    """Return the tests of an effect for one row of `cause`, which has one value in each column."""
    several = {part for term in (cause.at, *cause.row) for part in term.find(*SEVERAL)}

    def fixed(term: RowTerm) -> RowTerm:
        if term in several:
            return RowTerm("column", term)
        return RowTerm(term.kind, term.name, tuple(map(fixed, term.parts)))

    return [replace(test, left=fixed(test.left), right=fixed(test.right)) for test in effect.tests]


def _negates_view_of(system: AnalysisGraph, unit: RuleNode, other: RuleNode) -> bool:
    """Return whether a rule fires only if a view lacks the row that another rule needs."""
    needed = _deciding_views(system, other, negated=False)
    return not needed.isdisjoint(_deciding_views(system, unit, negated=True))


def _deciding_views(system: AnalysisGraph, unit: RuleNode, negated: bool) -> set[str]:
    """Return the views that a rule reads or negates, also through views with a single rule."""
    units = [unit]
    for reader in units:  # the list grows while it is read
        for use in reader.positives:
            producers = system.producers[use.node]
            is_view = system.nodes[use.node].kind == "scratch"
            if is_view and len(producers) == 1 and producers[0] not in units:
                units += producers
    uses = (use for reader in units for use in (reader.negatives if negated else reader.positives))
    return {use.node for use in uses if system.nodes[use.node].kind == "scratch"}
