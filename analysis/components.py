"""The components of a program: the parts that no rule and no line connects.

No row of one component can change a row of another.  So each can be searched and reported alone.
A constant, such as a roster, connects nothing: each component that reads it has a copy.
"""

from collections.abc import Iterable, Iterator, Sequence, Set
from dataclasses import dataclass, replace
from functools import cached_property

import networkx as nx

from bloomish import ir
from bloomish.analysis.dependency_graph import DependencyGraph, RuleNode, Target
from bloomish.checks.ephemeral_collections import SOURCES, is_volatile
from bloomish.ir.graph_searches import reachable_from
from bloomish.ir.walk import walk_expressions


@dataclass(frozen=True, eq=False)
class Component:
    """Some collections of a graph, with the rules that fill them.

    Each collection is `own` in exactly one component.  `constants` has those that its rules read.
    """

    graph: DependencyGraph
    own: frozenset[str]
    constants: frozenset[str]

    @cached_property
    def roles(self) -> tuple[ir.Role, ...]:
        """All roles, each with only its part of the component."""
        return tuple(
            replace(role, program=self._program_of(role)) for role in self.graph.roles.values()
        )

    @cached_property
    def target(self) -> Target:
        """The component as a program or deployment, without the roles that have no part in it."""
        whole = self.graph.target
        if isinstance(whole, ir.Program):
            return self.roles[0].program
        listed = {one.role for role in self.roles for one in role.program.collections}
        roles = (role for role in self.roles if role.program.rules or role.name in listed)
        return replace(whole, roles=tuple(roles))

    @property
    def with_same_ids(self) -> Target:
        """`target`, whose collections keep their ids.  With one role, an id would lack the role."""
        target = self.target
        if isinstance(target, ir.Program) or len(target.roles) > 1:
            return target
        return replace(target, roles=self.roles)

    def _program_of(self, role: ir.Role) -> ir.Program:
        program = role.program
        ids = {
            one.name: self.graph.collection_id(role.name, one.name) for one in program.collections
        }
        own = {name for name, id in ids.items() if id in self.own}
        names = own | {name for name, id in ids.items() if id in self.constants}

        def has_part(path: str, among: Set[str]) -> bool:
            return any(_is_under(name, path) for name in among)

        return replace(
            program,
            collections=tuple(one for one in program.collections if one.name in names),
            rules=tuple(rule for rule in program.rules if rule.head in names),
            facts=tuple(facts for facts in program.facts if facts.collection in names),
            guards=tuple(guard for guard in program.guards if has_part(guard.scope, own)),
            modules=tuple(module for module in program.modules if has_part(module.path, names)),
            assumptions=tuple(one for one in program.assumptions if one.collection in names),
            intents=tuple(line for line in program.intents if own.issuperset(line.collections)),
        )


def components(graph: DependencyGraph, links: Iterable[Sequence[str]] = ()) -> list[Component]:
    """Return the components in the order of their first rules.  `links` connect more collections.

    What no rule uses, but for those of constants, belongs to the first component.
    """
    stated = [*_stated_links(graph), *links]
    constants = _constants(graph, {id for link in stated for id in link})
    reads = {unit.id: _read_by(graph, unit) for unit in graph.units}
    connected = nx.Graph()
    for link in (*([unit.head, *reads[unit.id]] for unit in graph.units), *stated):
        if ids := [id for id in link if id not in constants]:
            nx.add_star(connected, ids)
    groups = [
        group
        for group in nx.connected_components(connected)
        if any(graph.producers[id] for id in group)
    ] or [set()]

    def read_for(id: str) -> Iterator[str]:
        return (read for unit in graph.producers[id] for read in reads[unit.id])

    needed = [{*reachable_from(group, read_for)} for group in groups]
    needed[0] |= {*reachable_from(graph.nodes.keys() - set().union(*needed), read_for)}
    found = []
    taken: set[str] = set()
    for ids_of_group in needed:
        own = frozenset(ids_of_group - taken)
        found.append(Component(graph, own, frozenset(ids_of_group & constants)))
        taken |= own
    return found


def spans_of(program: ir.Program) -> list[ir.Span]:
    """Return where each collection and each rule of a program is written."""
    return [*(one.span for one in program.collections), *(rule.span for rule in program.rules)]


def _read_by(graph: DependencyGraph, unit: RuleNode) -> list[str]:
    """Return the collections that a rule reads.  It may also ask for the size of a roster."""
    sizes = (part.of for part in walk_expressions(unit.rule) if isinstance(part, ir.Size))
    counted = (graph.collection_id(unit.role, name) for name in sizes if isinstance(name, str))
    return [*(use.node for use in unit.uses), *counted]


def _stated_links(graph: DependencyGraph) -> Iterator[list[str]]:
    """Yield the collections of each line of intent, and those of each protocol."""
    for role in graph.roles.values():
        program = role.program
        declared = [one.name for one in program.collections]
        links: list[Iterable[str]] = [line.collections for line in program.intents]
        links += (
            [one.name for one in program.collections if _is_under(one.name, guard.scope)]
            for guard in program.guards
        )
        for link in links:
            yield [graph.collection_id(role.name, name) for name in link if name in declared]


def _constants(graph: DependencyGraph, stated: Set[str]) -> set[str]:
    """Return the collections that never change, and that no line names.  Rosters are always so."""
    timed = (
        graph.collection_id(role.name, facts.collection)
        for role in graph.roles.values()
        for facts in role.program.facts
        if facts.at is not None
    )
    arriving = (id for id, node in graph.nodes.items() if node.kind in SOURCES)
    active = (unit.head for unit in graph.units if unit.op != "<=" or is_volatile(unit.rule))
    named = (id for id in stated if graph.nodes[id].kind != "roster")
    return graph.nodes.keys() - graph.downstream_collections((*timed, *arriving, *active, *named))


def _is_under(name: str, path: str) -> bool:
    return not path or name.startswith(f"{path}.")
