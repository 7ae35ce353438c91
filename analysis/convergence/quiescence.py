"""Does a program become quiescent?  Replicas that never do cannot agree.

A clock that is read in every tick makes new rows for ever. So does a rule that keeps incrementing
its own result, unless each step needs a message from outside.
"""

from functools import cached_property

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, RuleNode
from bloomish.ir.variable_binding import possible_assignments
from bloomish.ir.walk import conjuncts, mentions, variables_of

CLOCKS = (ir.Random, ir.Now, ir.TickNumber)


class QuiescenceAnalysis:
    """Finds the collections of a system that may get new rows for ever."""

    def __init__(self, system: AnalysisGraph) -> None:
        self.system = system
        self._once: dict[str, bool] = {}

    @cached_property
    def endless_collections(self) -> frozenset[str]:
        """Collections that depend on a rule that is endless."""
        first = (
            rule_node.head
            for rule_node in self.system.judged_rules
            if self._is_endless_source(rule_node)
        )
        return self.system.downstream_collections(
            first, lambda rule_node: not self._is_triggered(rule_node)
        )

    def may_derive_forever(self, rule_node: RuleNode) -> bool:
        """Return whether a rule may derive new rows for ever."""
        return self._is_endless_source(rule_node) or (
            not self._is_triggered(rule_node)
            and any(body_atom.node in self.endless_collections for body_atom in rule_node.positives)
        )

    def _is_endless_source(self, rule_node: RuleNode) -> bool:
        if self._is_triggered(rule_node):
            return False
        return (
            _stores_clock_or_random(rule_node)
            or self._reads_timer_count(rule_node)
            or self._increments_own_result(rule_node)
        )

    def _reads_timer_count(self, rule_node: RuleNode) -> bool:
        return any(
            self.system.nodes[body_atom.node].kind == "periodic"
            and not all(isinstance(argument, ir.Wild) for argument in body_atom.atom.args)
            for body_atom in rule_node.positives
        )

    def _increments_own_result(self, rule_node: RuleNode) -> bool:
        """Return whether a rule computes a new value from one that it derived before."""
        previous = {
            name
            for body_atom in rule_node.positives
            if self.system.is_recursive_use(rule_node, body_atom)
            for name in variables_of(body_atom.atom)
        }
        return bool(previous) and any(
            isinstance(argument, (ir.Binary, ir.Call))
            and not _is_min_lattice(column.type)
            and variables_of(argument) & previous
            for argument, column in zip(
                rule_node.rule.args, self.system.nodes[rule_node.head].columns, strict=True
            )
        )

    def _is_triggered(self, rule_node: RuleNode) -> bool:
        return any(
            self.is_externally_triggered(body_atom.node) for body_atom in rule_node.positives
        )

    def is_externally_triggered(self, node: str) -> bool:
        """Return whether a collection has rows only in ticks in which a row came from outside."""
        if node not in self._once:
            self._once[node] = False  # a cycle of messages can go on without any input
            self._once[node] = self._compute_externally_triggered(node)
        return self._once[node]

    def _compute_externally_triggered(self, node: str) -> bool:
        if node in self.system.external_collections:
            return True
        units = self.system.producers[node]
        passing = self.system.nodes[node].kind in ("scratch", "channel", "output")
        return (
            passing
            and bool(units)
            and node not in self.system.facts
            and all(self._is_triggered(rule_node) for rule_node in units)
        )


def _stores_clock_or_random(rule_node: RuleNode) -> bool:
    """Return whether a clock or a random number ends up in a row, and not only in a test."""
    values = [
        arg.value if isinstance(arg, ir.Aggregate) else arg
        for arg in rule_node.rule.args
        if not isinstance(arg, ir.Aggregate) or arg.value is not None
    ]
    values += [
        value
        for condition in rule_node.conditions
        for part in conjuncts(condition.test)
        for _, value in possible_assignments(part)
    ]
    return any(value is not None and mentions(value, *CLOCKS) for value in values)


def _is_min_lattice(type: ir.Type) -> bool:
    """Return whether a type is the lattice `Min`, which an increment never changes."""
    return isinstance(type, ir.Lattice) and type.name == "Min"
