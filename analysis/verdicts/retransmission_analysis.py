"""Which rows does a rule send or derive again and again, also after a crash?

A rule that reads only tables repeats its rows: when its node restarts, and when the receiver does.
A rule that reads an event does so once.
"""

from __future__ import annotations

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

    def rederives_after_crash(self, unit: RuleNode) -> bool:
        """Return whether a rule derives its rows again after a crash, until there is an answer."""
        return self._is_repeated(unit, self.rederived_collections)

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
                queue += (unit.head for unit in system.readers[node])
        return frozenset(lasting)

    def _is_rederived(self, id: str, lasting: set[str]) -> bool:
        node = self.system.nodes[id]
        if node.kind in ("const", "roster") or is_durable(node):
            return True
        units = [unit for unit in self.system.producers[id] if unit.op != "<-"]
        if node.kind == "channel" and (node.collection.durable or not units):
            return False
        return all(self._is_repeated(unit, lasting) for unit in units)

    def _is_repeated(self, unit: RuleNode, lasting: Set[str]) -> bool:
        """Return whether a rule derives its rows again and again, until there is an answer."""
        return all(
            use.node in lasting or self._is_timer_trigger(use) for use in unit.positives
        ) and not self.stops_by_itself(unit)

    def _is_timer_trigger(self, use: BodyAtom) -> bool:
        """Return whether an atom reads a timer without its number, so the rule fires repeatedly."""
        return self.system.nodes[use.node].kind == "periodic" and all(
            isinstance(argument, ir.Wild) for argument in use.atom.args
        )

    def stops_by_itself(self, unit: RuleNode) -> bool:
        """Return whether a rule ends as soon as it has sent, without waiting for any answer.

        An example is `task(to, t) <~ tasks(t) & workers(to) &
        notin(sent(t))`, together with `sent(t) <+ tasks(t)`.
        """
        head = self.system.nodes[unit.head]
        if head.persisted:
            return False
        read = {use.node for use in unit.positives}
        if head.kind != "channel":
            read.add(unit.head)
        return any(
            other.positives
            and self._can_falsify(use, other)
            and all(self._depends_only_on(cause.node, read) for cause in other.positives)
            for use in unit.uses
            for other in self.system.producers[use.node]
        )

    def _can_falsify(self, use: BodyAtom, change: RuleNode) -> bool:
        """Return whether the rule `change` can make an atom false.

        A positive atom becomes false if its row is deleted or replaced.  A negated atom becomes
        false if a row is added.
        """
        if use.atom.negated:
            return change.op != "<-"
        values = (use.atom.args[i] for i in self.system.nodes[use.node].plain_value_columns)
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
                self._depends_only_on(use.node, read | {id})
                for unit in units
                for use in unit.positives
            )
        )


def is_durable(node: CollectionNode) -> bool:
    """Return whether a collection is a table on disk."""
    return node.kind == "table" and node.collection.durable
