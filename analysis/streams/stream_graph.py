"""A view of the deployment's graph (`wiring`) for the code that makes streams wait."""

from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import cached_property
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.dependency_graph import CollectionNode, DependencyGraph, RuleNode
from bloomish.analysis.ghost_collections import ghost_names
from bloomish.checks.ephemeral_collections import SOURCES, ephemeral_collections, is_volatile
from bloomish.ir.walk import atoms_of


class CollectionName(NamedTuple):
    """A collection of a role.  For a channel, the role is empty and the name is its wire name."""

    role: str
    name: str

    def __str__(self) -> str:
        return f"{self.role}.{self.name}" if self.role else self.name


class StreamGraph:
    """The graph of a deployment, by the names of its collections.  Ghost rules are left out."""

    def __init__(self, deployment: ir.Deployment) -> None:
        self.programs = {role.name: role.program for role in deployment.roles}
        roles = (
            replace(role, program=_without_ghost_rules(role.program)) for role in deployment.roles
        )
        self._graph = graph = DependencyGraph(replace(deployment, roles=tuple(roles)))
        self._names = {id: _collection_name(node) for id, node in graph.nodes.items()}
        self.ids = {name: id for id, name in self._names.items()}
        """The name that each collection has in reports."""
        self.rules = graph.units
        self.declared = {name: graph.nodes[id].collection for name, id in self.ids.items()}
        self.makers = {name: graph.producers[id] for name, id in self.ids.items()}
        self.readers = {name: graph.readers[id] for name, id in self.ids.items()}

    def name(self, role: str, collection: str) -> CollectionName:
        return self._names[self._graph.collection_id(role, collection)]

    def local_declaration(self, role: str, name: CollectionName) -> ir.Collection:
        """Return the declaration that a role has of a collection.  Roles name a channel freely."""
        return next(
            collection
            for collection in self.programs[role].collections
            if self.name(role, collection.name) == name
        )

    def head_collection(self, rule_node: RuleNode) -> CollectionName:
        return self._names[rule_node.head]

    def body_collections(self, rule_node: RuleNode) -> list[CollectionName]:
        """Return the collection of each atom of a rule."""
        return [self.name(rule_node.role, atom.collection) for atom in atoms_of(rule_node.rule)]

    def collection_kind(self, name: CollectionName) -> ir.Kind:
        return self.declared[name].kind

    def expression_type(self, rule_node: RuleNode, value: ir.Expr) -> ir.Type:
        """Return the type of an expression in a rule."""
        checker = self._graph.type_checkers[rule_node.role]
        return checker.type_of(value, checker.infer_variable_types(rule_node.rule))

    def is_event(self, role: str, atom: ir.Atom) -> bool:
        """Return whether the rows that an atom reads last for one tick."""
        return atom.collection in ephemeral_collections(self.programs[role])

    def reads_event(self, rule_node: RuleNode) -> bool:
        """Return whether a rule reads an event."""
        return any(self.is_event(rule_node.role, atom) for atom in atoms_of(rule_node.rule))

    def downstream_collections(
        self, names: Iterable[CollectionName], through: Callable[[RuleNode], bool] = lambda _: True
    ) -> set[CollectionName]:
        """Return `names`, and all collections that they feed by rules that `through` accepts."""
        found = self._graph.downstream_collections((self.ids[name] for name in names), through)
        return {self._names[id] for id in found}

    def upstream_collections(self, names: Iterable[CollectionName]) -> set[CollectionName]:
        """Return `names`, and all collections that feed them."""
        found = self._graph.upstream_collections(
            (self.ids[name] for name in names), lambda id: True
        )
        return {self._names[id] for id in found}

    @cached_property
    def changing_collections(self) -> set[CollectionName]:
        """The collections that do not have the same rows in every tick."""
        timed = (
            self.name(role, facts.collection)
            for role, program in self.programs.items()
            for facts in program.facts
            if facts.at is not None
        )
        sources = (name for name, collection in self.declared.items() if collection.kind in SOURCES)
        staged = (
            self.head_collection(rule_node)
            for rule_node in self.rules
            if rule_node.rule.op != "<=" or is_volatile(rule_node.rule)
        )
        return self.downstream_collections([*sources, *staged, *timed])


def _collection_name(node: CollectionNode) -> CollectionName:
    collection = node.collection
    return CollectionName(
        node.role, collection.name if node.role else collection.wire or collection.name
    )


def _without_ghost_rules(program: ir.Program) -> ir.Program:
    hidden = ghost_names(program)
    return replace(program, rules=tuple(rule for rule in program.rules if rule.head not in hidden))
