"""The one graph of a deployment: which rule reads and fills which collection.

There is one `CollectionNode` for each collection of a role, and one `RuleNode` for each rule of a
role.  A channel is one node for all roles that use it.  The inference, the prover and the waits of
streams all take their edges from here.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import cached_property

from bloomish import ir
from bloomish.checks.rule_types import RuleChecker
from bloomish.ir.frozen_dataclasses import frozen
from bloomish.ir.graph_searches import reachable_from
from bloomish.ir.walk import group_by_columns

Target = ir.Program | ir.Deployment


@dataclass(frozen=True)
class CollectionNode:
    """A collection of a role.  If it is `persisted`, its rows stay until a rule deletes them."""

    id: str
    role: str
    collection: ir.Collection
    persisted: bool

    @cached_property
    def kind(self) -> ir.Kind:
        return self.collection.kind

    @cached_property
    def columns(self) -> tuple[ir.Column, ...]:
        return self.collection.columns

    @cached_property
    def keys(self) -> tuple[int, ...]:
        return tuple(i for i, column in enumerate(self.columns) if column.key)

    @cached_property
    def plain_value_columns(self) -> tuple[int, ...]:
        """The columns outside a declared key that are not lattices."""
        if not self.keys:
            return ()
        return tuple(
            i
            for i, column in enumerate(self.columns)
            if not column.key and not isinstance(column.type, ir.Lattice)
        )

    @cached_property
    def lattices(self) -> tuple[int, ...]:
        return tuple(
            i for i, column in enumerate(self.columns) if isinstance(column.type, ir.Lattice)
        )


@frozen
class BodyAtom:
    """An atom in the body of a rule: the literal number `index`, which reads `node`."""

    node: str
    atom: ir.Atom
    index: int


@dataclass(frozen=True)
class RuleNode:
    """A rule of a role, as the analysis sees it.

    `op` and `body` are those of `rule`, except for frame rules with a negation. These appear as the
    deletion that they mean.
    """

    id: int
    role: str
    rule: ir.Rule
    op: ir.Operator
    body: tuple[ir.Literal, ...]
    head: str
    positives: tuple[BodyAtom, ...]
    negatives: tuple[BodyAtom, ...]
    aggregates: tuple[tuple[int, ir.Aggregate], ...]

    @cached_property
    def uses(self) -> tuple[BodyAtom, ...]:
        return self.positives + self.negatives

    @property
    def group_by_columns(self) -> tuple[int, ...]:
        """The indices of the head columns that name the group of the rule's aggregates."""
        return group_by_columns(self.rule.args)

    @cached_property
    def conditions(self) -> tuple[ir.Condition, ...]:
        return tuple(part for part in self.body if isinstance(part, ir.Condition))

    @property
    def temporal(self) -> bool:
        return self.op != "<="


class DependencyGraph:
    """All collections of a program or deployment, and its rules as they are written."""

    def __init__(self, target: Target, given: frozenset[str] = frozenset()) -> None:
        self.name = target.name
        self.target = target
        self.given = given
        """Collections that count as inputs: the rules that fill them are left out."""
        roles = (
            target.roles
            if isinstance(target, ir.Deployment)
            else (ir.Role(target.name, target, 1),)
        )
        self.roles: dict[str, ir.Role] = {role.name: role for role in roles}
        self.sizes = {role.name: role.size for role in roles}
        """The number of nodes of each role."""
        self.closed = isinstance(target, ir.Deployment)
        self.nodes: dict[str, CollectionNode] = {}
        self.units: list[RuleNode] = []
        self._ids: dict[tuple[str, str], str] = {}
        self._channels: dict[str, str] = {}
        for role in roles:
            self._add_collections(role)
        for role in roles:
            self._add_role_rules(role)
        self.producers: dict[str, list[RuleNode]] = {id: [] for id in self.nodes}
        self.readers: dict[str, list[RuleNode]] = {id: [] for id in self.nodes}
        for rule_node in self.judged_rules:
            self.producers[rule_node.head].append(rule_node)
            for node in {body_atom.node for body_atom in rule_node.uses}:
                self.readers[node].append(rule_node)

    # ------------------------------------------------------------- building

    def _add_collections(self, role: ir.Role) -> None:
        for collection in role.program.collections:
            id = self._id_for(role.name, collection)
            self._ids[role.name, collection.name] = id
            if id not in self.nodes:
                owner = "" if collection.kind == "channel" else role.name
                self.nodes[id] = CollectionNode(id, owner, collection, collection.kind == "table")

    def _id_for(self, role: str, collection: ir.Collection) -> str:
        is_alone = len(self.roles) == 1
        if collection.kind != "channel":
            return collection.name if is_alone else f"{role}.{collection.name}"
        wire = collection.wire or collection.name
        return self._channels.setdefault(wire, collection.name if is_alone else wire)

    def _add_role_rules(self, role: ir.Role) -> None:
        for rule in role.program.rules:
            self._add_rule(role.name, rule, rule.op, rule.body)

    def _add_rule(
        self, role: str, rule: ir.Rule, op: ir.Operator, body: tuple[ir.Literal, ...]
    ) -> None:
        self.units.append(self.make_rule_node(len(self.units), role, rule, op, body))

    def make_rule_node(
        self, id: int, role: str, rule: ir.Rule, op: ir.Operator, body: tuple[ir.Literal, ...]
    ) -> RuleNode:
        """Return the `RuleNode` that has the head of `rule`, the operator `op`, and `body`."""
        positives: list[BodyAtom] = []
        negatives: list[BodyAtom] = []
        for index, part in enumerate(body):
            if isinstance(part, ir.Atom):
                body_atom = BodyAtom(self._ids[role, part.collection], part, index)
                (negatives if part.negated else positives).append(body_atom)
        return RuleNode(
            id,
            role,
            rule,
            op,
            body,
            self._ids[role, rule.head],
            tuple(positives),
            tuple(negatives),
            tuple((i, arg) for i, arg in enumerate(rule.args) if isinstance(arg, ir.Aggregate)),
        )

    # ------------------------------------------------------------ questions

    def collection_id(self, role: str, collection: str) -> str:
        """Return the id of a role's collection in this graph."""
        return self._ids[role, collection]

    def program(self, role: str) -> ir.Program:
        return self.roles[role].program

    @cached_property
    def judged_rules(self) -> list[RuleNode]:
        """All rules, without those that fill a given collection."""
        return [rule_node for rule_node in self.units if rule_node.head not in self.given]

    @cached_property
    def type_checkers(self) -> dict[str, RuleChecker]:
        """The type checker of each role."""
        return {name: RuleChecker(role.program) for name, role in self.roles.items()}

    def downstream_collections(
        self, ids: Iterable[str], through: Callable[[RuleNode], bool] = lambda rule_node: True
    ) -> frozenset[str]:
        """Return `ids`, and all collections that depend on them by rules that `through` accepts."""
        return frozenset(
            reachable_from(
                ids, lambda id: (reader.head for reader in self.readers[id] if through(reader))
            )
        )

    def upstream_collections(self, ids: Iterable[str], past: Callable[[str], bool]) -> list[str]:
        """Return `ids` and the collections that feed them, the nearest first.

        The search follows the sources of a collection only if `past` returns True for it.
        """
        sources = self._sources
        return reachable_from(ids, lambda id: sources[id] if sources[id] and past(id) else ())

    @cached_property
    def _sources(self) -> dict[str, list[str]]:
        """For each collection: the collections that its rules read."""
        return {
            id: [*dict.fromkeys(atom.node for producer in producers for atom in producer.uses)]
            for id, producers in self.producers.items()
        }
