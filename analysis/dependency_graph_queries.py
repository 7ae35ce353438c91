"""The graph of a deployment (`wiring`), with the queries that `check` needs.

`AnalysisGraph` says which collections depend on each other, which ones messages reach, and which
ones get a verdict.

Dedalus has no tables. It keeps rows with frame rules, such as `p(X)@next :- p(X)`. A collection
with such a rule counts as persisted, like a `table`. A frame rule `p(X)@next :- p(X), notin d(X)`
also deletes rows, like `p(x) <- p(x) & d(x)`.
"""

from collections.abc import Iterable
from dataclasses import replace
from functools import cached_property

import networkx as nx

from bloomish import ir
from bloomish.analysis.dependency_graph import (
    BodyAtom,
    CollectionNode,
    DependencyGraph,
    RuleNode,
    Target,
)
from bloomish.analysis.ghost_collections import without_ghosts
from bloomish.analysis.streams.batch_equivalent import as_batch
from bloomish.checks.ephemeral_collections import output_views
from bloomish.checks.monotone_recursion import tolerated_non_monotone_rules
from bloomish.ir.graph_searches import reachable_from
from bloomish.ir.inserted_waits import is_inserted
from bloomish.ir.variable_binding import is_positive

__all__ = ["CollectionNode", "AnalysisGraph", "RuleNode", "BodyAtom", "reachable_from"]

MONITORS = ("invariant", "eventually")
"""Kinds of collections that only check a program."""

SOURCES = ("channel", "input", "periodic")
"""Kinds of collections whose rows arrive, and last for one tick."""
STAGED = ("<+", "<-", "<+-")
"""Operators that take effect in the node's next tick."""


class AnalysisGraph(DependencyGraph):
    """The graph that a check judges.

    It has no ghosts and no frame rules, and its windows count as finished.
    """

    def __init__(self, target: Target, given: frozenset[str] = frozenset()) -> None:
        self.implicit: dict[str, dict[int, ir.Lattice | None] | None] = {}
        """The results of `properties/lattice_variables.py`, by collection."""
        self._has_frames = False
        super().__init__(without_ghosts(as_batch(target)), given)

    def is_inserted_for_wait(self, id: str) -> bool:
        """Return whether a collection was inserted to make rules wait for windows or rounds."""
        node = self.nodes[id]
        roles = [self.roles[node.role]] if node.role else self.roles.values()
        return any(is_inserted(role.program, node.collection.name) for role in roles)

    def _add_role_rules(self, role: ir.Role) -> None:
        framed = frame_persisted_collections(role.program)
        for name in framed:
            id = self.collection_id(role.name, name)
            self.nodes[id] = replace(self.nodes[id], persisted=True)
            self._has_frames = True
        for rule in role.program.rules:
            if rule.head not in framed or frame_rule_negations(rule) is None:
                self._add_rule(role.name, rule, rule.op, rule.body)
                continue
            own = next(literal for literal in rule.body if is_positive(literal))
            for lost in framed[rule.head]:
                self._add_rule(role.name, rule, "<-", (own, _as_positive_atom(lost)))

    @cached_property
    def graph_as_written(self) -> DependencyGraph:
        """The graph with each rule as it is written.  A proof must account for frame rules, too."""
        return DependencyGraph(self.target) if self._has_frames or self.given else self

    def units_of_rule(self, role: str, rule: str) -> list[RuleNode]:
        """Return the units of a named rule; a frame rule with several negations has several."""
        return [
            rule_node
            for rule_node in self.units
            if (rule_node.role, rule_node.rule.name) == (role, rule)
        ]

    @cached_property
    def non_monotone_recursive_rules(self) -> dict[RuleNode, str]:
        """The recursive rules that are not monotone, each with its reason."""
        return {
            rule_node: why
            for name, role in self.roles.items()
            for rule, why in tolerated_non_monotone_rules(role.program).items()
            for rule_node in self.units_of_rule(name, rule)
        }

    @cached_property
    def facts(self) -> dict[str, list[ir.Facts]]:
        by_collection: dict[str, list[ir.Facts]] = {}
        for role in self.roles.values():
            for facts in role.program.facts:
                by_collection.setdefault(self._ids[role.name, facts.collection], []).append(facts)
        return by_collection

    def has_late_facts(self, id: str) -> bool:
        """Return whether a collection gets facts after the first tick, as in `p("a")@3`."""
        return any(facts.at not in (None, 1) for facts in self.facts.get(id, ()))

    @cached_property
    def external_collections(self) -> frozenset[str]:
        """Collections filled from outside: inputs, and channels on which no rule sends."""
        return frozenset(
            id
            for id, node in self.nodes.items()
            if node.kind == "input"
            or (node.kind == "channel" and not self.producers[id] and id not in self.given)
        )

    @cached_property
    def views(self) -> frozenset[str]:
        """The outputs that are views: derived from state alone."""
        return frozenset(
            self._ids[name, output]
            for name, role in self.roles.items()
            for output in output_views(role.program)
        )

    def is_live(self, id: str) -> bool:
        """Return whether an output is a live view: readers see its rows come and go."""
        return id in self.views and not self.nodes[id].collection.final

    def is_final_view(self, id: str) -> bool:
        """Return whether an output is a view that may never take back a row."""
        return id in self.views and self.nodes[id].collection.final

    @cached_property
    def asynchronous_collections(self) -> frozenset[str]:
        """Collections that messages reach: channels, inputs, and everything derived from them."""
        sources = ("input", "channel")
        first = [id for id, node in self.nodes.items() if node.kind in sources]
        first += [rule_node.head for rule_node in self.units if rule_node.op == "<~"]
        return self.downstream_collections((*first, *self.given))

    def shrinking_table_read_by(self, rule_node: RuleNode) -> str:
        """Return a table with deletions that the rule reads, directly or through views, or ""."""

        def read(id: str) -> Iterable[str]:
            views = () if self.nodes[id].persisted else self.producers[id]
            return (
                body_atom.node for view in views if view.op == "<=" for body_atom in view.positives
            )

        for id in reachable_from((body_atom.node for body_atom in rule_node.positives), read):
            if self.nodes[id].persisted and any(
                producer.op in ("<-", "<+-") for producer in self.producers[id]
            ):
                return id
        return ""

    def reads_messages(self, rule_node: RuleNode) -> bool:
        """Return whether messages reach the body of the rule."""
        return any(body_atom.node in self.asynchronous_collections for body_atom in rule_node.uses)

    @cached_property
    def digraph(self) -> nx.DiGraph:
        """Edges from the body to the head of all rules, except from a deleted row to itself."""
        graph = nx.DiGraph()
        graph.add_nodes_from(self.nodes)
        for rule_node in self.judged_rules:
            for body_atom in rule_node.uses:
                if not self.is_own_row(rule_node, body_atom):
                    graph.add_edge(body_atom.node, rule_node.head)
        return graph

    @cached_property
    def strong_components(self) -> list[frozenset[str]]:
        """Groups of collections that depend on each other, in the order of their dependencies."""
        condensed = list(nx.strongly_connected_components(self.digraph))
        condensed.reverse()
        return [frozenset(component) for component in _topological_order(self.digraph, condensed)]

    @cached_property
    def component(self) -> dict[str, int]:
        return {id: index for index, members in enumerate(self.strong_components) for id in members}

    @cached_property
    def temporal_cycle_components(self) -> frozenset[int]:
        """The indices of the components that have a cycle through a later tick.

        Such a cycle uses `<+`, `<~`, `<+-` or `<-`.
        """
        numbers = set()
        for rule_node in self.judged_rules:
            if rule_node.temporal:
                here = self.component[rule_node.head]
                if any(
                    self.component[body_atom.node] == here
                    and not self.is_own_row(rule_node, body_atom)
                    for body_atom in rule_node.uses
                ):
                    numbers.add(here)
        return frozenset(numbers)

    def is_recursive_use(self, rule_node: RuleNode, body_atom: BodyAtom) -> bool:
        """Return whether `body_atom` reads a collection that depends on the rule's head."""
        return self.component[body_atom.node] == self.component[
            rule_node.head
        ] and not self.is_own_row(rule_node, body_atom)

    @staticmethod
    def is_own_row(rule_node: RuleNode, body_atom: BodyAtom) -> bool:
        """Return whether an atom only names the row to delete, as in `p(x) <- p(x) & ...`."""
        return (
            rule_node.op == "<-"
            and body_atom.node == rule_node.head
            and not body_atom.atom.negated
            and body_atom.atom.args == rule_node.rule.args
        )

    @cached_property
    def judged_collections(self) -> list[str]:
        """The collections that get a verdict: outputs, durable tables, and unread collections.

        A group of collections that only read each other also counts as unread. The group's
        persisted collections get a verdict. If none is persisted, all collections of the group get
        one. So does a table that is stated to agree, if an accepted result would hide its races.
        """
        judged: dict[str, None] = {}
        accepted = self.upstream_collections(self.accepting_lines, lambda _: True)
        hidden = self.agreeing_tables.intersection(accepted)
        unread = {
            id for component in self.strong_components for id in self._unread_collections(component)
        }
        for id, node in self.nodes.items():
            if node.kind in MONITORS:
                continue
            if node.kind == "output" or (node.kind == "table" and node.collection.durable):
                judged[id] = None
            elif id in unread or id in hidden:
                judged[id] = None
        return list(judged)

    @cached_property
    def accepting_lines(self) -> dict[str, ir.Intent]:
        """The lines `assume("accepted", ...)`, by the id of the collection that each names."""
        return {
            self.collection_id(role, line.collections[0]): line
            for role in self.roles
            for line in self.program(role).intents
            if line.kind == "accepted" and (role, line.collections[0]) in self._ids
        }

    @cached_property
    def lossy_channels(self) -> set[str]:
        """The channels that a line `assume("lossy", ...)` names."""
        lines = ((role, line) for role in self.roles for line in self.program(role).intents)
        named = (
            (role, one) for role, line in lines if line.kind == "lossy" for one in line.collections
        )
        return {self._ids[place] for place in named if place in self._ids}

    @cached_property
    def agreeing_tables(self) -> set[str]:
        """The tables that are stated to be equal at all nodes."""
        stated = set[str]()
        for role in self.roles:
            program = self.program(role)
            names = [one.collection for one in program.assumptions if one.kind == "converged"]
            copies = (line for line in program.intents if line.kind == "copies")
            names += (name for line in copies for name in line.collections)
            stated.update(self._ids[role, name] for name in names if (role, name) in self._ids)
        return stated

    def _unread_collections(self, component: frozenset[str]) -> Iterable[str]:
        for id in component:
            for rule_node in self.readers[id]:
                if (
                    rule_node.head not in component
                    and self.nodes[rule_node.head].kind not in MONITORS
                ):
                    return ()
        filled = [id for id in component if self.producers[id] or self._is_table_with_facts(id)]
        lasting = [id for id in filled if self.nodes[id].persisted]
        return lasting or filled

    def _is_table_with_facts(self, id: str) -> bool:
        return self.nodes[id].kind == "table" and id in self.facts


def frame_rule_negations(rule: ir.Rule) -> tuple[ir.Atom, ...] | None:
    """Return the negated atoms of a frame rule, or None if the rule is not one.

    A frame rule copies the rows of a collection to the next tick, except those that the negated
    atoms name.
    """
    if rule.op != "<+":
        return None
    positive = [literal for literal in rule.body if is_positive(literal)]
    negated = tuple(
        literal for literal in rule.body if isinstance(literal, ir.Atom) and literal.negated
    )
    if len(positive) != 1 or len(positive) + len(negated) != len(rule.body):
        return None
    own = positive[0]
    if own.collection != rule.head or own.args != rule.args or own.at is not None:
        return None
    names = [arg.name for arg in own.args if isinstance(arg, ir.Var)]
    if len(names) != len(own.args) or len(set(names)) != len(names):
        return None
    return negated


def frame_persisted_collections(program: ir.Program) -> dict[str, tuple[ir.Atom, ...]]:
    """Return the collections that frame rules persist, each with the atoms that remove rows.

    A collection with several frame rules, all with negations, loses a row only if every frame rule
    leaves the row out. These frame rules are treated as ordinary rules. So are the frame rules of a
    collection that is also written with `<+-`, because the copy of the old row conflicts with the
    new row.
    """
    by_head: dict[str, list[tuple[ir.Atom, ...]]] = {}
    for rule in program.rules:
        frame = frame_rule_negations(rule)
        if frame is not None:
            by_head.setdefault(rule.head, []).append(frame)
    tables = {collection.name for collection in program.collections if collection.kind == "table"}
    replaced = {rule.head for rule in program.rules if rule.op == "<+-"}
    result: dict[str, tuple[ir.Atom, ...]] = {}
    for head, all_frames in by_head.items():
        if head in replaced:
            continue
        if () in all_frames or head in tables:
            result[head] = ()
        elif len(all_frames) == 1:
            result[head] = all_frames[0]
    return result


def _as_positive_atom(atom: ir.Atom) -> ir.Atom:
    return ir.Atom(atom.collection, atom.args, False, atom.at, atom.span)


def _topological_order(graph: nx.DiGraph, components: list[set[str]]) -> list[set[str]]:
    """Sort components by their dependencies, in a stable order."""
    number = {id: index for index, members in enumerate(components) for id in members}
    order = nx.DiGraph()
    order.add_nodes_from(range(len(components)))
    order.add_edges_from((number[a], number[b]) for a, b in graph.edges if number[a] != number[b])
    return [components[index] for index in nx.topological_sort(order)]
