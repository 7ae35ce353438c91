"""The verdict `protocol`: only rules that a `protocol(by=...)` covers lack a proof.

The collections of these rules then count as sources, like inputs.  All other rules need a proof:
those that feed the protocol, and those that read its results.  A rule needs no proof if only
protocols decide when it fires: no other message, input, timer or clock reaches it at its node.  Nor
does a rule that only hands a protocol's results to a protocol.
"""

from itertools import chain

from bloomish import ir
from bloomish.analysis.check_result import Word
from bloomish.analysis.dependency_graph_queries import SOURCES, CollectionNode, RuleNode
from bloomish.analysis.monotonicity_inference import Inference
from bloomish.analysis.monotonicity_modes import NONDET, PART
from bloomish.analysis.points_of_order import OrderFinding
from bloomish.analysis.proofs.log_determined_collections import is_ordered
from bloomish.analysis.proofs.proof_result import Proof, ProofGap, combine_proofs, proof_by
from bloomish.analysis.proofs.protocol_promises import covers_rule
from bloomish.analysis.proofs.verdict_search import Judgement
from bloomish.analysis.properties.seal_contracts import is_in_module
from bloomish.analysis.verdicts.verdict_selection import FLAGGED, VerdictEvidence
from bloomish.programs.log.interface import LOCAL_ORDER


def enclosing_protocols(inference: Inference, rule_node: RuleNode) -> list[ir.Guard]:
    """Return the protocols that a rule belongs to."""
    if inference.known.contracts.feeds_module(rule_node):
        return []  # a module does not answer for the rows that its user hands to it
    declared = inference.system.program(rule_node.role).guards
    return [guard for guard in declared if covers_rule(guard, rule_node.rule)]


def protocol_descriptions(inference: Inference, rule_node: RuleNode) -> tuple[str, ...]:
    """Return the `by` texts of the protocols that a rule belongs to, such as "ballot order"."""
    return tuple(
        dict.fromkeys(
            chain.from_iterable(guard.by for guard in enclosing_protocols(inference, rule_node))
        )
    )


class ProtocolJudge:
    """Judges the collections that depend on a protocol."""

    def __init__(self, inference: Inference, evidence: VerdictEvidence) -> None:
        self.inference = inference
        self.system = inference.system
        self.evidence = evidence
        self.promises = {
            id: frozenset(chain.from_iterable(found))
            for id, units in self.system.producers.items()
            if (found := [enclosing_protocols(inference, rule_node) for rule_node in units])
            and all(found)
        }
        """The collections that only rules of protocols fill, each with these protocols."""
        doubtful = {id for id in self.promises if inference.modes[id] in (NONDET, PART)}
        racing = {
            conclusion.unit.head for conclusion in inference.conclusions if conclusion.findings
        }
        logs = inference.known.lineage.decided_logs
        reached = self.system.downstream_collections(
            doubtful, lambda rule_node: rule_node.head not in logs
        )
        self.downstream = {id for id in reached - racing if inference.modes[id] is NONDET}
        """The collections that are `Nondet` only because a protocol feeds them, and that have no
        point of order of their own."""
        self.sources = frozenset(doubtful | self._protocol_driven_collections(racing))
        self._queued = {
            id
            for id, units in self.system.readers.items()
            if self.system.nodes[id].kind == "channel" and units and self.system.producers[id]
            if all(
                LOCAL_ORDER in protocol_descriptions(inference, rule_node) for rule_node in units
            )
        }
        """The channels that lead only into queues.  Sending on one is like submitting to a log."""
        self._fed = self.system.downstream_collections(self.promises)
        self._cuts: dict[frozenset[str], VerdictEvidence] = {}

    def is_in_log_module(self, node: CollectionNode) -> bool:
        """Return whether a collection belongs to an embedded module that keeps a log."""
        rules = [rule_node.rule for rule_node in self.system.producers[node.id]]
        if not node.role:
            return False
        return any(
            guard.ordered
            and guard.scope
            and is_in_module(node.collection.name, guard.scope)
            and all(covers_rule(guard, rule) for rule in rules)
            for guard in self.system.program(node.role).guards
        )

    def is_fed_by_protocol(self, id: str) -> bool:
        """Return whether a protocol feeds a collection."""
        return id in self._fed

    def _protocol_driven_collections(self, racing: set[str]) -> set[str]:
        """Return what in `downstream` an arrival, clock or race reaches only through a protocol."""
        system = self.system
        lineage = self.inference.known.lineage
        arriving = {id for id, node in system.nodes.items() if node.kind in SOURCES}
        timed = {
            rule_node.head for rule_node in system.units if lineage.clock_expressions(rule_node)
        }
        own = (racing | arriving | timed) - self.promises.keys()
        free = system.downstream_collections(
            own, lambda rule_node: rule_node.head not in self.promises
        )
        return {
            id
            for id in self.downstream - timed
            if not any(
                body_atom.node in free
                for rule_node in system.producers[id]
                for body_atom in rule_node.uses
            )
        }

    def guarded_points(self, id: str) -> tuple[OrderFinding, ...]:
        """Return the protocol-guarded points of order that affect a collection."""
        behind = self.promises.keys() & self.system.upstream_collections([id], lambda _: True)
        declared = (
            conclusion
            for conclusion in self.inference.conclusions
            if conclusion.unit.head in behind
        )
        return tuple(finding for conclusion in declared for finding in conclusion.findings)

    def judge_protocol(self, id: str, expected: Word, found: Judgement | None = None) -> Judgement:
        """Return the verdict `protocol`, or the first gap that no protocol's promise covers.

        `found` is the failed attempt to prove the collection as a whole, if there was one.
        """
        sources = self.sources | ({id} if self.is_in_log_module(self.system.nodes[id]) else set())
        while True:
            used, others = self._sources_and_remainder(id, sources)
            if used:
                proof = combine_proofs(
                    self._evidence_with_sources(sources)
                    .judge_collection(other, expected if other == id else "protocol")
                    .proof
                    for other in others
                )
                promises = frozenset[ir.Guard]().union(*filter(None, map(self.promises.get, used)))
                found = Judgement(
                    "protocol", (), proof and proof_by("promise", *promises, *proof.promises)
                )
            found = found or self.evidence.judge_collection(id, expected)
            if found.proof.gap is None:
                return found
            gap = found.proof.gap._replace(
                place=self.evidence.corresponding_place(found.proof.gap.place)
            )
            culprit = gap.place.id
            if culprit in sources or not self._promise_covers_gap(culprit, gap):
                return Judgement(FLAGGED, (), Proof(gap=gap))
            sources |= {culprit}

    def _sources_and_remainder(
        self, id: str, sources: frozenset[str]
    ) -> tuple[list[str], list[str]]:
        """Return two lists: the `sources` that feed `id`, and the collections left to prove."""
        nodes = self.system.nodes
        producers = self.system.producers
        logs = {log for log in self.inference.known.lineage.decided_logs if nodes[log].role}
        behind = self.system.upstream_collections([id], lambda node_id: node_id not in logs)
        inner = {*sources, *self.promises, *((self.downstream | self._queued) - {id})}
        units = (
            producer
            for node_id in behind
            if node_id in inner and node_id not in logs
            for producer in producers[node_id]
        )
        read = (body_atom.node for rule_node in units for body_atom in rule_node.uses)
        feeding = (source for source in read if source not in inner and producers[source])
        others = [
            candidate for candidate in dict.fromkeys((id, *feeding)) if candidate not in sources
        ]
        return [node_id for node_id in behind if node_id in sources], others

    def _evidence_with_sources(self, sources: frozenset[str]) -> VerdictEvidence:
        if sources not in self._cuts:
            self._cuts[sources] = VerdictEvidence(self.system, self.evidence.replicas, sources)
        return self._cuts[sources]

    def _promise_covers_gap(self, id: str, gap: ProofGap) -> bool:
        """Return whether a protocol's promise covers a gap.

        Rules behind a declared log must still be proved to ignore empty ticks.
        """
        if gap.is_about_a_key and self._copies_a_key(id):
            return True
        follows_a_log = is_ordered(gap.place)
        return id in self.promises and bool(gap.place.guard or not follows_a_log)

    def _copies_a_key(self, id: str) -> bool:
        """Return whether a table only copies a protocol's channel, and has that channel's key."""
        nodes = self.system.nodes
        units = self.system.producers[id]
        if len(units) != 1 or len(units[0].body) != 1 or units[0].op != "<=":
            return False
        (rule_node,) = units
        return any(
            nodes[body_atom.node].kind == "channel"
            and body_atom.node in self.promises
            and rule_node.rule.args == body_atom.atom.args[1:]
            and nodes[id].keys == tuple(key - 1 for key in nodes[body_atom.node].keys if key)
            for body_atom in rule_node.positives
        )
