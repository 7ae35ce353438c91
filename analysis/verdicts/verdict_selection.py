"""Chooses the verdict for a collection, such as `monotone`, from the facts that are proved.

The inference only proposes a word.  The proposal decides which facts are tried first, and so saves
questions to the solver.  The proposal alone never makes a verdict green.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from functools import cached_property

from bloomish import ir
from bloomish.analysis.check_result import Assumption, Word, assumption_text
from bloomish.analysis.convergence.quiescence import QuiescenceAnalysis
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, reachable_from
from bloomish.analysis.inference_rules.rule_context import ProvedProperties
from bloomish.analysis.monotonicity_modes import EVENT, FLUX, GROW, NONDET
from bloomish.analysis.proofs import seal_steps, syntactic_monotonicity, verdict_search
from bloomish.analysis.proofs.counterexample_search import LATE_CONFLICT
from bloomish.analysis.proofs.log_determined_collections import is_ordered
from bloomish.analysis.proofs.normal_form import (
    Place,
    direct_sources,
    only_fifo_sender,
    slice_of,
    upstream,
)
from bloomish.analysis.proofs.proof_result import Proof, ProofGap, combine_proofs, missing_proof
from bloomish.analysis.proofs.protocol_promises import Promise, is_within
from bloomish.analysis.proofs.prover import REASONS, Prover
from bloomish.analysis.proofs.verdict_search import Judgement
from bloomish.ir.walk import atoms_of, mentions

FLAGGED: Word = "needs coordination"
KNOWN_RACES = (LATE_CONFLICT, *seal_steps.RACES)
"""The reasons for a failed proof that describe a known race, not just a missing proof."""


class VerdictEvidence:
    """Finds the best word that can be proved for each collection of a system."""

    def __init__(
        self,
        system: AnalysisGraph,
        replicas: Mapping[str, int],
        sources: frozenset[str] = frozenset(),
        fifo_logs: bool = False,
    ) -> None:
        """Treat the collections `sources` as inputs, and ignore the rules that fill them."""
        self.system = system
        self.replicas = replicas
        self._sources = sources
        given = {
            name: frozenset(
                collection.name
                for collection in role.program.collections
                if system.collection_id(name, collection.name) in sources
            )
            for name, role in system.roles.items()
        }
        self.prover = Prover(system, replicas, given, fifo_logs)
        self._rest = QuiescenceAnalysis(system)

    def corresponding_place(self, place: Place) -> Place:
        """Return this prover's place that corresponds to a place of another prover."""
        return self.prover.place(place.role.name, place.name)

    def covered_places(self, id: str) -> list[Place]:
        """Return the places that a verdict covers: the collection, or each role's sends on it."""
        node = self.system.nodes[id]
        if node.kind != "channel":
            return [self.prover.place(node.role, node.collection.name)]
        return self._channels[id]

    @cached_property
    def _channels(self) -> dict[str, list[Place]]:
        found: dict[str, list[Place]] = {}
        for role in self.prover.normal.roles.values():
            for place in role.places.values():
                if place.collection.kind == "channel":
                    found.setdefault(place.id, []).append(place)
        return found

    @cached_property
    def _with_fifo_logs(self) -> VerdictEvidence:
        return VerdictEvidence(self.system, self.replicas, self._sources, fifo_logs=True)

    def fifo_senders(self, id: str) -> list[str]:
        """Return the nodes whose FIFO channels feed a collection, and can count as logs."""
        fed = self._places_by_fifo_sender
        return sorted(node for node in fed if not fed[node].isdisjoint(self.covered_places(id)))

    @cached_property
    def _places_by_fifo_sender(self) -> dict[str, set[Place]]:
        """For each node that is the only sender on some FIFO channels: all that these feed."""
        roles = self.prover.normal.roles.values()
        places = [place for role in roles for place in role.places.values()]
        channels: dict[str, list[Place]] = {}
        for place in places:
            if place.collection.fifo and (sender := only_fifo_sender(place)):
                channels.setdefault(sender, []).append(place)
        fed: dict[Place, list[Place]] = {place: [] for place in places}
        for place in places if channels else ():
            for source in direct_sources(place):
                fed[source].append(place)
        return {node: {*reachable_from(own, fed.__getitem__)} for node, own in channels.items()}

    def follows_fifo_logs(self, id: str) -> bool:
        """Return whether FIFO channels order a collection's rows, except within one message."""
        if not self.fifo_senders(id):
            return False
        ordered = self._with_fifo_logs
        return all(
            is_ordered(place) and ordered.prover.prove_function(place)
            for place in ordered.covered_places(id)
        )

    def judge_collection(self, id: str, proposed: Word) -> Judgement:
        """Return the word for a collection.

        FIFO channels count as logs only if there is no proof otherwise.
        """
        found = self._judge(id, proposed)
        if found.proof or not self.fifo_senders(id):
            return found
        found = self._with_fifo_logs.judge_collection(id, proposed)
        if (gap := found.proof.gap) is None:
            return found
        return Judgement(
            FLAGGED, (), missing_proof(gap.fact, self.corresponding_place(gap.place), gap.why)
        )

    def _judge(self, id: str, proposed: Word) -> Judgement:
        places = self.covered_places(id)
        gaps = []
        if proposed == FLAGGED:
            for place in places:
                if any(source.guard and not source.given for source in upstream(place)):
                    # A protocol decides the order of its rows.
                    return Judgement(FLAGGED, (), missing_proof("ENDS", place))
        for found in self._judgement_attempts(places, proposed):
            if found.proof.gap is None:
                return found
            gaps.append(found.proof.gap)
        return Judgement(
            FLAGGED,
            (),
            missing_proof(gaps[0].fact, self.corresponding_place(gaps[0].place), gaps[0].why),
        )

    def _judgement_attempts(self, places: list[Place], proposed: Word) -> Iterator[Judgement]:
        prover = self.prover
        attempts: dict[Word, Callable[[], Judgement]] = {
            "monotone": lambda: verdict_search.prove_one_outcome(prover, places),
            "snapshot": lambda: verdict_search.prove_snapshot(
                prover, places, self.fully_replicated_places
            ),
            "convergent": lambda: verdict_search.prove_convergent(
                prover, places, self.fully_replicated_places
            ),
            "local": lambda: verdict_search.prove_local(prover, places),
        }
        if proposed in ("convergent", "local"):
            yield attempts.pop(proposed)()
        # The inference recognizes `snapshot` and `local` reliably, so they are not tried.
        if proposed == FLAGGED:
            del attempts["snapshot"], attempts["local"]
        for attempt in attempts.values():
            yield attempt()

    def proved_about_rules(self, id: str) -> ProvedProperties | None:
        """Return what is proved about the rules of a collection, if anything is."""
        found = self.proved_mode(id) or ProvedProperties()
        places = self._non_protocol_places(id)
        if places and self.system.nodes[id].plain_value_columns:
            has_its_key = all(map(self.prover.prove_no_conflict, self.covered_places(id)))
            found = replace(found, has_its_key=has_its_key)
        rules = [(place, i, rule.name) for place in places for i, rule in enumerate(place.rules)]
        names = frozenset(name for *_, name in rules)
        # Some of the rules may be monotone, even though the collection is not.
        if found.mode is None and len(names) > 1:
            falling = {name for place, i, name in rules if not self.prover.never_retracts(place, i)}
            found = replace(found, rising=names - falling)
        return None if found == ProvedProperties() else found

    def proved_mode(self, id: str) -> ProvedProperties | None:
        """Return the mode of a collection, if its rules are proved to be harmless at each node."""
        found = self._compute_proved_mode(id)
        if found is not None or not self.fifo_senders(id):
            return found
        return self._with_fifo_logs.proved_mode(id)

    def _non_protocol_places(self, id: str) -> list[Place]:
        """Return the places whose rules fill a collection, or [] if a protocol is involved."""
        places = [sent for place in self.covered_places(id) for sent in place.senders or [place]]
        sources = [source for place in places for source in slice_of(place) if source.arrives]
        logs = (source for source in sources if source.sequence and source.promise)
        if any(place.guard and not place.promise for place in (*places, *sources)) or any(logs):
            return []  # a protocol decides the order of its rows
        # Rows that are handed to a seal cannot be taken back.
        return [] if any(map(self._is_seal_internal, places)) else places

    def _compute_proved_mode(self, id: str) -> ProvedProperties | None:
        prover = self.prover
        places = self._non_protocol_places(id)
        if not places:
            return None
        sources = [source for place in places for source in slice_of(place) if source.arrives]
        proof = combine_proofs(map(prover.prove_no_conflict, places)) and combine_proofs(
            map(prover.prove_function, places)
        )
        if proof and not all(
            prover.prove_no_conflict(rows) for source in sources for rows in source.needs
        ):
            # The rows that the cursor passes may conflict.
            return ProvedProperties(NONDET, frozenset(), "cursor")
        no_retraction = proof and combine_proofs(map(prover.prove_no_retraction, places))
        passing = any(place.passing for place in places)
        if not (no_retraction if passing or places[0].collection.final else proof):
            return None
        needs = (source for place in sources for source in upstream(place) if source.arrives)
        read = frozenset(place.id for place in needs if place.promise or not place.needs)
        mode = EVENT if passing else GROW if no_retraction else FLUX
        return ProvedProperties(mode, read, ", ".join(sorted(proof.methods)))

    def _is_seal_internal(self, place: Place) -> bool:
        """Return whether a place belongs to an embedded seal."""
        return any(guard.scope and is_within(place.name, guard) for *_, guard in place.role.seals)

    def is_replicated(self, id: str) -> bool:
        """Return whether several nodes hold a collection."""
        places = self.covered_places(id)
        if self.system.nodes[id].kind == "channel" and self.system.closed:
            return False  # the verdict covers all messages together
        return any(self.prover.is_replicated(place.role) for place in places)

    def has_replicas(self, id: str) -> bool:
        """Return whether several nodes hold a collection as replicas, not as shards.

        That is so if some rule broadcasts the messages that feed it, or if no message feeds it.
        """
        places = [source for place in self.covered_places(id) for source in slice_of(place)]
        sends = [(to, sent, rule) for to in places for sent in to.senders for rule in sent.rules]
        to_all = (
            syntactic_monotonicity.broadcast_target_role(sent.role, rule) == to.role.name
            for to, sent, rule in sends
        )
        return self.is_replicated(id) and (not sends or any(to_all))

    def gets_same_messages(self, id: str) -> bool:
        """Return whether all nodes of a role get the same messages for a collection."""
        places = [source for place in self.covered_places(id) for source in slice_of(place)]
        arriving = (place for place in places if place.collection.kind in ("channel", "input"))
        return all(
            self.prover.prove_shared(place) for place in arriving if place.arrives
        ) and not any(mentions(rule, ir.Here) for place in places for rule in place.rules)

    def prove_replicas_agree(self, id: str) -> Proof:
        """Prove that all nodes of a role end with the same rows in a collection."""
        proof = combine_proofs(
            self.prover.prove_replicas_agree(place, self.fully_replicated_places)
            for place in self.covered_places(id)
        )
        return (
            self._with_fifo_logs.prove_replicas_agree(id)
            if not proof and self.fifo_senders(id)
            else proof
        )

    @cached_property
    def fully_replicated_places(self) -> frozenset[Place]:
        """The tables and channels whose rows are certain to reach all nodes of their role."""
        prover = self.prover
        return frozenset(
            place
            for role in prover.normal.roles.values()
            for place in role.places.values()
            if prover.is_replicated(role) and (place.table or self._is_read(place))
            if not (place.guard and place.guard.scope)
            and not place.is_fifo_log
            and self._is_eventually_delivered(place)
            and prover.prove_shared(place)
        )

    def _is_eventually_delivered(self, place: Place) -> bool:
        """Return whether a source stops changing in the end, and no crash loses a row of it."""
        if place.senders:
            units = self.system.producers[place.id]
            if any(map(self._rest.may_derive_forever, units)):
                return False
            if place.collection.durable:
                return True
            stores = [
                table
                for table in place.role.places.values()
                if table.table and place in table.reads()
            ]
            return all(map(self._is_retransmitted, place.senders)) and not any(
                map(self._is_forgotten, stores)
            )
        spreads = place.table and self.prover.prove_shared(place)
        return (
            bool(spreads)
            and place.id not in self._rest.endless_collections
            and not self._is_forgotten(place)
        )

    def _is_forgotten(self, table: Place) -> bool:
        """Return whether a table is in memory, although acknowledgements of it are on disk.

        After a crash, nobody would send its rows again.
        """
        lasting = (place for place in upstream(table) if place.table and place.collection.durable)
        negated = {
            atom.collection
            for place in upstream(table)
            for rule in place.rules
            for atom in atoms_of(rule)
            if atom.negated
        }
        return not table.collection.durable and any(
            place.name in negated and any(read.senders for read in place.reads())
            for place in lasting
        )

    def _is_retransmitted(self, sent: Place) -> bool:
        """Return whether each row is sent again and again, until it is acknowledged."""
        role = sent.role
        places = [sent]
        for place in places:
            if place.loses_rows or (place.arrives and place.collection.kind != "periodic"):
                return False
            if place.table or place.constant:
                continue
            for rule in place.rules:
                answers = [
                    atom
                    for atom in atoms_of(rule)
                    if atom.negated and sent in upstream(role.places[atom.collection])
                ]
                rest = tuple(literal for literal in rule.body if literal not in answers)
                shape = syntactic_monotonicity.as_monotone_rule(role, replace(rule, body=rest))
                if shape is None or shape.joins:
                    return False
                places += (read for read in shape.reads if read not in places)
        return True

    def _is_read(self, place: Place) -> bool:
        return bool(place.senders) and any(
            rule_node.role == place.role.name for rule_node in self.system.readers[place.id]
        )


def assumed_promises(promises: frozenset[Promise]) -> tuple[Assumption, ...]:
    """Return the promises that a proof uses, in the order of the source."""
    found = {Assumption(_promise_text(promise), promise.span) for promise in promises}
    return tuple(
        sorted(
            found,
            key=lambda assumption: (assumption.span.file, assumption.span.line, assumption.text),
        )
    )


def _promise_text(promise: Promise) -> str:
    if isinstance(promise, ir.Assume):
        return assumption_text(promise)
    if isinstance(promise, ir.Collection):
        return f"{promise.name.rstrip('~')} never meets two of 1, 1.0 and True"
    if isinstance(promise, ir.LatticeDecl):
        return f"the marked methods of {promise.name} are monotone"
    if isinstance(promise, ir.FunctionDecl):
        return f"{promise.name} is monotone"
    return f"protocol(by={', '.join(map(repr, promise.by))})".replace("'", '"')


MEANING = {
    "ACCEPTS": "that no key conflict in {} rejects a row",
    "GOES ON": "that no key conflict in {} stops the node",
    "IN TIME": "that the seal gets {} in time",
    "ASSUMED": "that the rules can keep what the program assumes about {}",
    "ENDS": "that {} ends the same in every order",
    "KEEPS": "that {} never takes a row back",
    "SAME": "that all replicas get the same rows in {}",
    "BELOW": "that each row of {} is right",
}


def gap_text(gap: ProofGap) -> str:
    """Return what is not proved, and why."""
    name = gap.place.name.rstrip("~").partition("@")[0]
    what = f"what is sent on {name}" if gap.place.name.endswith("~") else name
    if gap.why in KNOWN_RACES or gap.fact == "IN TIME":
        return f"not proved {MEANING[gap.fact].format(what)}: {gap.why}"
    why = f" ({gap.why})" if gap.has_reason else ""
    return f"not proved{why} {MEANING[gap.fact].format(what)}"


def is_undecided(gap: str) -> bool:
    """Return whether a `gap_text` says that the solver gave up, and so knows of no race."""
    return any(f"({REASONS[answer]})" in gap for answer in ("unknown", "stuck"))
