"""Which rows does a rule send or derive again and again, also after a crash?

A rule that reads only tables repeats its rows: when its node restarts, and when the receiver does.
A rule that reads an event does so once.
"""

from collections.abc import Set
from functools import cached_property

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import (
    AnalysisGraph,
    BodyAtom,
    CollectionNode,
    RuleNode,
)


class RetransmissionAnalysis:
    """Finds the collections whose rows are derived again after a crash."""

    def __init__(self, system: AnalysisGraph) -> None:
        self.system = system

    def rederives_after_crash(self, rule_node: RuleNode) -> bool:
        """Return whether a rule derives its rows again after a crash, until there is an answer."""
        return self._is_repeated(rule_node, self.rederived_collections)

    @cached_property
    def rederived_collections(self) -> frozenset[str]:
        """The collections whose rows are derived again after a crash."""
        system = self.system
        lasting = {
            id for id, node in system.nodes.items() if node.kind not in ("input", "periodic")
        }
        queue = list(lasting)
        while queue:
            node = queue.pop()
            if node in lasting and not self._is_rederived(node, lasting):
                lasting.remove(node)
                queue += (rule_node.head for rule_node in system.readers[node])
        return frozenset(lasting)

    def _is_rederived(self, id: str, lasting: set[str]) -> bool:
        node = self.system.nodes[id]
        if node.kind in ("const", "roster") or is_durable(node):
            return True
        units = [rule_node for rule_node in self.system.producers[id] if rule_node.op != "<-"]
        if node.kind == "channel" and (node.collection.durable or not units):
            return False
        return all(self._is_repeated(rule_node, lasting) for rule_node in units)

    def _is_repeated(self, rule_node: RuleNode, lasting: Set[str]) -> bool:
        """Return whether a rule derives its rows again and again, until there is an answer."""
        return all(
            body_atom.node in lasting or self._is_timer_trigger(body_atom)
            for body_atom in rule_node.positives
        ) and not self.stops_by_itself(rule_node)

    def _is_timer_trigger(self, body_atom: BodyAtom) -> bool:
        """Return whether an atom reads a timer without its number, so the rule fires repeatedly."""
        return self.system.nodes[body_atom.node].kind == "periodic" and all(
            isinstance(argument, ir.Wild) for argument in body_atom.atom.args
        )

    def stops_by_itself(self, rule_node: RuleNode) -> bool:
        """Return whether a rule ends as soon as it has sent, without waiting for any answer.

        An example is `task(to, t) <~ tasks(t) & workers(to) &
        notin(sent(t))`, together with `sent(t) <+ tasks(t)`.
        """
        head = self.system.nodes[rule_node.head]
        if head.persisted:
            return False
        read = {body_atom.node for body_atom in rule_node.positives}
        if head.kind != "channel":
            read.add(rule_node.head)
        return any(
            other.positives
            and self._can_falsify(body_atom, other)
            and all(self._depends_only_on(cause.node, read) for cause in other.positives)
            for body_atom in rule_node.uses
            for other in self.system.producers[body_atom.node]
        )

    def _can_falsify(self, body_atom: BodyAtom, change: RuleNode) -> bool:
        """Return whether the rule `change` can make an atom false.

        A positive atom becomes false if its row is deleted or replaced.  A negated atom becomes
        false if a row is added.
        """
        if body_atom.atom.negated:
            return change.op != "<-"
        values = (
            body_atom.atom.args[i] for i in self.system.nodes[body_atom.node].plain_value_columns
        )
        replaced = not all(isinstance(value, ir.Wild) for value in values)
        return change.op == "<-" or (change.op == "<+-" and replaced)

    def _depends_only_on(self, id: str, read: Set[str]) -> bool:
        """Return whether the view `id` depends only on constants and the collections `read`."""
        node = self.system.nodes[id]
        if id in read or node.kind in ("const", "roster"):
            return True
        units = self.system.producers[id]
        return (
            node.kind == "scratch"
            and not node.persisted
            and bool(units)
            and all(
                self._depends_only_on(body_atom.node, read | {id})
                for rule_node in units
                for body_atom in rule_node.positives
            )
        )


def is_durable(node: CollectionNode) -> bool:
    """Return whether a collection is a table on disk."""
    return node.kind == "table" and node.collection.durable
