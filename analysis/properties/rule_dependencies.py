"""Support: the collections that the answer of a rule depends on.

A seal says that all rows of a group have arrived. An answer about this group is final if everything
that it depends on is sealed and derived in the same tick. `SupportFinder` checks this. It starts at
an atom, follows the rules of views downwards, and remembers which columns hold the group.

The walk has two uses. Seal insertion walks down to channels and inputs. `r14_contract` stops at
collections that are sealed already.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, BodyAtom, RuleNode
from bloomish.analysis.monotonicity_modes import CONST, LASTING, Mode

Fixed = tuple[tuple[int, ir.Expr], ...]
"""Pairs of a column index and the value in that column: a constant, or a variable of the rule at
which the walk started."""


@dataclass(frozen=True, slots=True)
class SupportLeaf:
    """A collection at which the walk ends.

    `strict` means that it must be complete, because later rows could take the answer back.
    Otherwise later rows only add answers.
    """

    node: str
    fixed: Fixed
    strict: bool


@dataclass(slots=True)
class Support:
    """Everything that an answer depends on, and the obstacles to sealing it."""

    leaves: list[SupportLeaf] = field(default_factory=list)
    units: dict[int, RuleNode] = field(default_factory=dict)
    obstacles: list[str] = field(default_factory=list)


class SupportFinder:
    """Finds the support of atoms in a system whose modes are known."""

    def __init__(
        self,
        system: AnalysisGraph,
        modes: Mapping[str, Mode],
        is_leaf: Callable[[str], bool],
        reveals: Callable[[RuleNode, BodyAtom], bool],
        clocks: Callable[[RuleNode], tuple[str, ...]],
    ) -> None:
        self.system = system
        self.modes = modes
        self.is_leaf = is_leaf
        self.reveals = reveals
        self.clocks = clocks

    def supporting_collections(
        self, rule_node: RuleNode, uses: tuple[BodyAtom, ...], strict: bool = False
    ) -> Support:
        """Return the collections that the atoms `uses` of a rule depend on.

        With `strict`, all of them must be complete.
        """
        ground = Support()
        group = {rule_node.rule.args[i] for i in rule_node.group_by_columns}
        for body_atom in uses:
            fixed = tuple(
                (column, argument)
                for column, argument in enumerate(body_atom.atom.args)
                if isinstance(argument, ir.Const)
                or (
                    isinstance(argument, ir.Var) and (not rule_node.aggregates or argument in group)
                )
            )
            self._visit_atom(rule_node, body_atom, fixed, strict, ground, set())
        return ground

    def _visit_atom(
        self,
        rule_node: RuleNode,
        body_atom: BodyAtom,
        fixed: Fixed,
        strict: bool,
        ground: Support,
        seen: set[tuple[str, Fixed, bool]],
    ) -> None:
        strict = (
            strict
            or body_atom.atom.negated
            or bool(rule_node.aggregates)
            or self.reveals(rule_node, body_atom)
        )
        node = body_atom.node
        if self.modes[node] is CONST and not self.is_leaf(node):
            return
        if (node, fixed, strict) in seen:
            return
        seen.add((node, fixed, strict))
        if body_atom.atom.at is not None:
            ground.obstacles.append(f"{body_atom.atom.collection} is read at one numbered tick")
        elif self.is_leaf(node):
            ground.leaves.append(SupportLeaf(node, fixed, strict))
        elif not strict and self.system.nodes[node].persisted and self.modes[node] in LASTING:
            ground.leaves.append(SupportLeaf(node, fixed, strict))
        elif self.system.nodes[node].kind == "periodic":
            ground.obstacles.append(
                f"the timer {body_atom.atom.collection} decides when the rule runs"
            )
        else:
            self._visit_collection(node, fixed, strict, ground, seen)

    def _visit_collection(
        self,
        node: str,
        fixed: Fixed,
        strict: bool,
        ground: Support,
        seen: set[tuple[str, Fixed, bool]],
    ) -> None:
        name = self.system.nodes[node].collection.name
        if self.system.has_late_facts(node):
            ground.obstacles.append(f"{name} gets facts in a later tick")
        for rule_node in self.system.producers[node]:
            why = self._incompleteness_reason(rule_node, name)
            if why:
                ground.obstacles.append(why)
                continue
            ground.units[rule_node.id] = rule_node
            # Only grouping columns without a lattice keep rows apart. A rank or a lattice value
            # also depends on other rows.
            apart = set(rule_node.group_by_columns) - set(self.system.nodes[node].lattices)
            holds: dict[ir.Expr, ir.Expr] = {}
            for column, value in fixed:
                argument = rule_node.rule.args[column]
                if isinstance(argument, ir.Var) and column in apart:
                    holds.setdefault(argument, value)
            for body_atom in rule_node.uses:
                inner = tuple(
                    (column, argument if isinstance(argument, ir.Const) else holds[argument])
                    for column, argument in enumerate(body_atom.atom.args)
                    if isinstance(argument, ir.Const) or argument in holds
                )
                self._visit_atom(rule_node, body_atom, inner, strict, ground, seen)

    def _incompleteness_reason(self, rule_node: RuleNode, name: str) -> str:
        """Return why the rows of a rule may be incomplete although its body is complete, or ""."""
        if rule_node.op in ("<-", "<+-"):
            return f"rows of {name} are deleted or replaced"
        if rule_node.op != "<=":
            return f"rows of {name} appear one tick later than their source (`{rule_node.op}`)"
        if self.clocks(rule_node):
            return f"a clock flows into {name}"
        if (
            self.system.nodes[rule_node.head].persisted
            and self.modes[rule_node.head] not in LASTING
        ):
            asks = [
                body_atom
                for body_atom in rule_node.negatives
                if self.modes[body_atom.node] is not CONST
            ]
            asks += [
                body_atom for body_atom in rule_node.positives if self.reveals(rule_node, body_atom)
            ]
            if asks or rule_node.aggregates:
                return f"{name} stores rows that may still change"
        return ""
