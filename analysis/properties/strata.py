"""The strata of collections within a tick, and their cycles through later ticks."""

from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.checks.stratification import compute_strata, dependency_edges


def stratum_numbers(system: AnalysisGraph) -> dict[str, int]:
    """Return for each collection how many negations or aggregates lie below it in a tick."""
    numbers: dict[str, int] = {}
    for name, role in system.roles.items():
        program = role.program
        negative: dict[str, list[tuple[str, bool]]] = {}
        for rule in program.rules:
            if rule.op == "<=":
                for edge in dependency_edges(program, rule):
                    negative.setdefault(rule.head, []).append((edge.source, edge.negative))
        local: dict[str, int] = {}
        for component in compute_strata(program):
            level = 0
            for member in component:
                for source, is_negative in negative.get(member, ()):
                    level = max(level, local.get(source, 0) + is_negative)
            for member in component:
                local[member] = level
        for collection, level in local.items():
            id = system.collection_id(name, collection)
            numbers[id] = max(numbers.get(id, 0), level)
    return numbers


def non_monotone_temporal_cycles(system: AnalysisGraph) -> list[frozenset[str]]:
    """Return the cycles that contain both a non-monotone rule and a step to a later tick.

    Non-monotone means a negation, aggregate, deletion or overwrite. If messages reach such a cycle,
    every rule that feeds it is a point of order (Alvaro et al., "Consistency Analysis in Bloom",
    CIDR 2011, section 4).
    """
    clusters = []
    for number in sorted(system.temporal_cycle_components):
        component = system.strong_components[number]
        inner = [
            (rule_node, body_atom)
            for rule_node in system.units
            if rule_node.head in component
            for body_atom in rule_node.uses
            if body_atom.node in component and not system.is_own_row(rule_node, body_atom)
        ]
        if any(
            body_atom.atom.negated or rule_node.aggregates or rule_node.op in ("<-", "<+-")
            for rule_node, body_atom in inner
        ):
            clusters.append(component)
    return clusters
