"""Can a rule hold in a tick that has only one message?  The solver decides.

Two players are matched if `seek(game, a) & seek(game, b) & (a < b)`.  Both atoms read one channel,
but no single message satisfies them.  So this rule would never fire behind a log.
"""

from dataclasses import replace

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, RuleNode
from bloomish.analysis.logic.rule_encoding import (
    EMPTY,
    Clause,
    EvaluationContext,
    SymbolicRelation,
)
from bloomish.analysis.logic.service_rule_encoding import IntegerEncoder
from bloomish.analysis.logic.smt_formulas import TRUE
from bloomish.analysis.logic.solver import solve
from bloomish.analysis.logic.value_encoding import UnsupportedRule
from bloomish.checks.ephemeral_collections import SOURCES
from bloomish.checks.rule_types import RuleChecker

RLIMIT = 100_000


def needs_two_messages(system: AnalysisGraph, rule_node: RuleNode, sources: frozenset[str]) -> bool:
    """Return whether a rule is proved to need two rows of its sources in one tick."""
    try:
        alone = (
            _SingleMessageTick(system, rule_node.role, source).never_matches(rule_node)
            for source in sorted(sources)
        )
        return all(alone) and not _SingleMessageTick(system, rule_node.role, None).never_matches(
            rule_node
        )
    except UnsupportedRule:
        return False


class _SingleMessageTick:
    """A tick in any state, in which only one row of `source` arrives.

    If `source` is None, any messages arrive.
    """

    def __init__(self, system: AnalysisGraph, role: str, source: str | None) -> None:
        self.system = system
        self.role = role
        self.source = source
        self.encoder = IntegerEncoder()
        checker = RuleChecker(system.program(role))
        self.moment = EvaluationContext(
            checker, self._relation_for_atom, self.encoder.theory.constant(), 0
        )
        self._relations: dict[str, SymbolicRelation] = {}

    def never_matches(self, rule_node: RuleNode) -> bool:
        """Return whether a rule is proved to have no match."""
        goal = self.encoder.encode_rule(rule_node.rule, self.moment).exists_match()
        self.encoder.values.add_singleton_axioms()
        return solve(self.encoder.theory, goal, RLIMIT).result == "unsat"

    def _relation_for_atom(self, atom: ir.Atom) -> SymbolicRelation:
        id = self.system.collection_id(self.role, atom.collection)
        if id not in self._relations:
            self._relations[id] = self._build_relation(id)
        return self._relations[id]

    def _build_relation(self, id: str) -> SymbolicRelation:
        system = self.system
        encoder = self.encoder
        node = system.nodes[id]
        makers = system.producers[id]
        collection = node.collection
        if node.kind in SOURCES and self.source is not None:
            row = [
                encoder.values.arbitrary_value(column.type, encoder.theory.constant)
                for column in node.columns
            ]
            return (
                encoder.union(collection, [Clause((), TRUE, row)]) if id == self.source else EMPTY
            )
        is_view = (
            node.kind in ("scratch", "output") and not node.persisted and id not in system.facts
        )
        if is_view and not any(
            self._is_cyclic(maker) or self._breaks_ties(maker) for maker in makers
        ):
            clauses = [
                encoder.encode_rule(self._with_counts_of_one(rule_node), self.moment)
                for rule_node in makers
            ]
            return encoder.union(collection, clauses)
        return SymbolicRelation(
            encoder.theory.declare_function(encoder.column_sorts(collection), "Bool")
        )

    def _is_cyclic(self, rule_node: RuleNode) -> bool:
        """Return whether a view depends on itself by way of other views."""
        system = self.system
        queue = [body_atom.node for body_atom in rule_node.uses]
        for id in queue:
            if not system.nodes[id].persisted and system.nodes[id].kind not in SOURCES:
                read = dict.fromkeys(
                    body_atom.node
                    for producer in system.producers[id]
                    for body_atom in producer.uses
                )
                queue += [source for source in read if source not in queue]
        return rule_node.head in queue

    def _breaks_ties(self, rule_node: RuleNode) -> bool:
        """Return whether a rule picks a winner among messages that compete for the same state.

        Behind a log there are no such ties.  So it does no harm if the rule for the losers of a tie
        never fires.
        """
        picks = any(aggregate.kind.picks for _, aggregate in rule_node.aggregates)
        return picks and any(
            self.system.is_recursive_use(rule_node, body_atom) for body_atom in rule_node.uses
        )

    def _with_counts_of_one(self, rule_node: RuleNode) -> ir.Rule:
        """Return a rule in which each count over the tick's only message is replaced by 1."""
        if self.source is None or {body_atom.node for body_atom in rule_node.positives} != {
            self.source
        }:
            return rule_node.rule
        if any(isinstance(part, ir.Each) for part in rule_node.body):
            return rule_node.rule
        counts = {place for place, aggregate in rule_node.aggregates if aggregate.kind.counts}
        args = (
            ir.Const(1) if place in counts else arg for place, arg in enumerate(rule_node.rule.args)
        )
        return replace(rule_node.rule, args=tuple(args))
