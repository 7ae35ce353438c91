"""Counts the rows that one operation sends on some channels, for the prices of a plan.

An operation is one row of one input or timer.  A bank that answers either "paid" or "declined"
sends one row, although it has two rules.
"""

from collections.abc import Collection
from dataclasses import replace
from itertools import combinations, product

import networkx as nx

from bloomish import ir
from bloomish.analysis.coordination.facts.message_paths.effects_at_node import Visit
from bloomish.analysis.coordination.facts.message_paths.path_tracing import MessagePaths
from bloomish.analysis.coordination.facts.message_paths.symbolic_terms import (
    SEVERAL,
    PathCondition,
    RowTerm,
    are_mutually_exclusive,
)
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, BodyAtom, RuleNode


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
        or _exclude_each_other(system, first.sender, second.sender)
    )


def _tests_at(cause: Visit, effect: Visit) -> list[PathCondition]:
    """Return the tests of an effect for one row of `cause`, which has one value in each column."""
    several = {part for term in (cause.at, *cause.row) for part in term.find_subterms(*SEVERAL)}

    def fixed(term: RowTerm) -> RowTerm:
        if term in several:
            return RowTerm("column", term)
        return RowTerm(term.kind, term.name, tuple(map(fixed, term.parts)))

    return [replace(test, left=fixed(test.left), right=fixed(test.right)) for test in effect.tests]


def _exclude_each_other(system: AnalysisGraph, first: RuleNode, second: RuleNode) -> bool:
    """Return whether one of two rules needs a row that the other negates.

    A rule excludes itself if its forms come from views whose rules exclude each other.
    """
    if first is not second:
        pairs = [(first, second)]
    else:
        views = {
            body_atom.node
            for body_atom in _needed_atoms(system, first)
            if _is_view(system, body_atom)
        }
        pairs = [pair for view in views for pair in combinations(system.producers[view], 2)]
    return bool(pairs) and all(
        _negates(system, rule_node, other) or _negates(system, other, rule_node)
        for rule_node, other in pairs
    )


def _negates(system: AnalysisGraph, rule_node: RuleNode, other: RuleNode) -> bool:
    """Return whether a rule negates an atom that another rule needs.

    Variables are compared by their names.  That may err, but it decides only a price.
    """
    negated = (
        body_atom for body_atom in _needed_atoms(system, rule_node) if body_atom.atom.negated
    )
    needed = (body_atom for body_atom in _needed_atoms(system, other) if not body_atom.atom.negated)
    return any(
        absent.node == present.node
        and all(
            isinstance(argument, ir.Wild) or argument == given
            for argument, given in zip(absent.atom.args, present.atom.args, strict=True)
        )
        for absent, present in product(negated, needed)
    )


def _needed_atoms(system: AnalysisGraph, rule_node: RuleNode) -> list[BodyAtom]:
    """Return the atoms of a rule, and those behind each view that has a single rule."""
    units = [rule_node]
    for reader in units:  # the list grows while it is read
        for body_atom in reader.positives:
            producers = system.producers[body_atom.node]
            if _is_view(system, body_atom) and len(producers) == 1 and producers[0] not in units:
                units += producers
    return [body_atom for reader in units for body_atom in reader.uses]


def _is_view(system: AnalysisGraph, body_atom: BodyAtom) -> bool:
    return system.nodes[body_atom.node].kind == "scratch" and not body_atom.atom.negated
