"""Strata: the order in which a tick completes its collections.

A collection that a rule negates or aggregates must be complete before the rule runs.  So no
collection may depend on its own negation through `<=` rules.  A cycle through `<+` or `<~`
is fine: it is a state machine (Apt, Blair and Walker, 1988; Dedalus, Alvaro et al., 2010).
"""

from dataclasses import dataclass

from bloomish import ir
from bloomish.ir.declaration_lookup import Schema, schema_of
from bloomish.ir.errors import ProgramError, location_text
from bloomish.ir.graph_searches import strongly_connected_components
from bloomish.ir.text import rule_text

_LATER = {"python": "`<+`", "dedalus": "`@next`"}
"""How a rule derives for the next tick, in the notations that have ticks."""


@dataclass(frozen=True, slots=True)
class DependencyEdge:
    """A rule's head reads `source`; if negative, `source` must be complete first."""

    source: str
    negative: bool
    literal: int  # its position in the body
    why: str = ""  # for a negative edge: "negation" or "aggregation"


def is_monotone_aggregate(aggregate: ir.Aggregate, column: ir.Type) -> bool:
    """Return whether the aggregate only grows, in the column's lattice, as its group does."""
    if not isinstance(column, ir.Lattice):
        return False
    return column.name == aggregate.kind.rises_in


def dependency_edges(program: ir.Program | Schema, rule: ir.Rule) -> tuple[DependencyEdge, ...]:
    """Return what a rule reads, in the order of its body."""
    columns = schema_of(program).collections[rule.head].columns
    aggregated = any(
        isinstance(arg, ir.Aggregate) and not is_monotone_aggregate(arg, column.type)
        for arg, column in zip(rule.args, columns, strict=True)
    )
    reads = []
    for number, literal in enumerate(rule.body):
        if isinstance(literal, ir.Atom):
            why = "negation" if literal.negated else "aggregation" if aggregated else ""
            reads.append(DependencyEdge(literal.collection, bool(why), number, why))
    return tuple(reads)


def compute_strata(program: ir.Program | Schema) -> list[list[str]]:
    """Return the collections in the order in which a tick completes them.

    Each list holds collections that depend on each other through `<=` rules.  If such a
    cycle contains a negation or an aggregate, raise a ProgramError that shows its rules.
    """
    schema = schema_of(program)
    reads: dict[str, list[str]] = {}
    negative: list[tuple[ir.Rule, DependencyEdge]] = []
    for rule in schema.program.rules:
        if rule.op != "<=":
            continue
        for edge in dependency_edges(schema, rule):
            reads.setdefault(rule.head, []).append(edge.source)
            if edge.negative:
                negative.append((rule, edge))
    groups = strongly_connected_components(
        (collection.name for collection in schema.program.collections), reads
    )
    member = {name: number for number, component in enumerate(groups) for name in component}
    for rule, edge in negative:
        if member[rule.head] == member[edge.source]:
            raise _unstratifiable_error(schema, rule, edge, set(groups[member[rule.head]]))
    return groups


def _unstratifiable_error(
    schema: Schema, rule: ir.Rule, edge: DependencyEdge, component: set[str]
) -> ProgramError:
    path = _shortest_rule_chain(schema, edge.source, rule.head, component)
    notes = []
    for step, reads, why in [(rule, edge.source, edge.why), *path]:
        how = f" through {why}" if why else ""
        place = location_text(step.span)
        notes.append(f"{step.head} needs {reads}{how}: {step.name}{f' at {place}' * bool(place)}")
        if path:
            notes += [f"    {line}" for line in (step.span.text or rule_text(step)).splitlines()]
    fixes = []
    if later := _LATER.get(schema.program.notation):
        fixes.append(
            f"break the cycle with {later}, so that `{rule.head}` changes at the next tick"
        )
    if path or not later:
        fixes.append(f"derive `{edge.source}` without `{rule.head}`")
    what = f"`{rule.head}` depends on its own {edge.why} within one tick"
    code = "NEG02" if edge.why == "negation" else "AGG06"
    return ProgramError(rule.span, what, ", or ".join(fixes), tuple(notes), code=code)


def _shortest_rule_chain(
    schema: Schema, start: str, goal: str, component: set[str]
) -> list[tuple[ir.Rule, str, str]]:
    """Return the shortest chain of `<=` rules through which `start` reads `goal`."""
    if start == goal:
        return []
    rules: dict[str, list[tuple[ir.Rule, DependencyEdge]]] = {}
    for rule in schema.program.rules:
        if rule.op == "<=" and rule.head in component:
            rules.setdefault(rule.head, []).extend(
                (rule, edge) for edge in dependency_edges(schema, rule)
            )
    came: dict[str, tuple[str, ir.Rule, DependencyEdge]] = {}
    layer = [start]
    while layer and goal not in came:
        following = []
        for name in layer:
            for rule, edge in rules.get(name, ()):
                if edge.source in component and edge.source not in came and edge.source != start:
                    came[edge.source] = (name, rule, edge)
                    following.append(edge.source)
        layer = following
    chain: list[tuple[ir.Rule, str, str]] = []
    while goal != start:
        before, rule, edge = came[goal]
        chain.append((rule, goal, edge.why))
        goal = before
    return chain[::-1]
