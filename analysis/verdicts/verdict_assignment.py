"""Verdicts: what a user may rely on.

Proofs decide whether a verdict is green.  The inference explains the other verdicts: it names the
points of order, their paths and their fixes.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import cache, cached_property, partial

from bloomish import ir
from bloomish.analysis.check_progress import iterate_with_progress
from bloomish.analysis.check_result import (
    Derivation,
    Flag,
    Invariance,
    Point,
    Report,
    Verdict,
    Word,
)
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, RuleNode
from bloomish.analysis.monotonicity_inference import Inference, infer_modes
from bloomish.analysis.monotonicity_modes import (
    CONST,
    DET,
    EVENT,
    FLUX,
    GROW,
    NONDET,
    PART,
    SEQ,
    Mode,
)
from bloomish.analysis.points_of_order import OrderFinding, PointKind
from bloomish.analysis.proofs.log_determined_collections import is_ordered
from bloomish.analysis.proofs.normal_form import slice_of
from bloomish.analysis.proofs.proof_result import ProofGap, combine_proofs
from bloomish.analysis.proofs.replica_agreement_steps import SKIPPED
from bloomish.analysis.proofs.verdict_search import Judgement
from bloomish.analysis.verdicts.accepted_races import accepted_verdict, idle_line_warnings
from bloomish.analysis.verdicts.blame import Blame, shipped_protocol
from bloomish.analysis.verdicts.divergence_labels import divergence_labels
from bloomish.analysis.verdicts.fix_suggestions import suggest_fixes
from bloomish.analysis.verdicts.invariant_confluence import judge_invariants
from bloomish.analysis.verdicts.key_conflict_losses import RACES
from bloomish.analysis.verdicts.message_loss import MessageLossAnalysis
from bloomish.analysis.verdicts.proof_explanation import proof_steps
from bloomish.analysis.verdicts.proof_gaps import findings_for_gap, missing_fact
from bloomish.analysis.verdicts.protocol_verdicts import ProtocolJudge, protocol_descriptions
from bloomish.analysis.verdicts.verdict_selection import (
    FLAGGED,
    KNOWN_RACES,
    VerdictEvidence,
    assumed_promises,
    gap_text,
    is_undecided,
)
from bloomish.ir import rule_origins
from bloomish.ir.text import rule_text
from bloomish.notation.printer_layout import INSERTED
from bloomish.programs.log.interface import LOCAL_ORDER

ADVICE: dict[Word, str] = {
    "monotone": "only grows, and ends the same in every order of arrival",
    "snapshot": "right, but may be incomplete; store the request to get the rest, coordinate to "
    "get the latest",
    "eventual": "may change, but ends the same in every order; do not act on it irreversibly",
    "convergent": "ends the same at all replicas, but depends on what each had seen",
    "ordered": "depends only on the decided log: replicas with equal logs are equal",
    "local": "depends only on this node's own ticks",
    "protocol": "depends on an order that the protocol itself guards",
    "needs coordination": "depends on the order of arrival",
}
LIVE = "live: rows may be taken back; ends the same in every order"
"""The advice on an eventual output, whose readers see each change."""
RECLAIMED = "loses the rows of closed windows; ends the same in every order"
LOSSY = "depends on rows that a crash can lose"
NO_LOSS = "not proved that it ends the same if a row is lost"
REJECTED = "misses the messages that a key conflict rejects"
OWN = "depends on the decided log, and on what each node has of its own"
QUEUED = (
    "depends on the order and the clock at this node; each message takes effect once, and alone"
)
"""The advice on a result that is proved to follow from one inserted queue."""
IN_ORDER = "depends only on the order in which {} sent its messages"
OWN_ORDER = "depends on the order in which {} sent its messages, and on what each node gets"
WITHIN_A_MESSAGE = (
    "two rows with the same key may conflict: a FIFO channel orders the ticks of its sender, but "
    "not the rows of one tick"
)
SPLIT = "the replicas hold different rows: some commands change only one of them"

MODES: dict[Word, Mode] = {"snapshot": PART, "eventual": FLUX, "local": DET, "ordered": SEQ}
WORDS = {mode: word for word, mode in MODES.items()}
MAY_BE_OWN: tuple[Word, ...] = ("monotone", "eventual", "convergent", "ordered")
"""Verdicts that say how a collection ends, so that replicas may be compared."""


@dataclass(frozen=True, slots=True)
class ExpectedVerdict:
    """The word that the inference expects for a collection, and the points of order behind it."""

    word: Word
    findings: tuple[OrderFinding, ...]
    blame: Blame
    rejected: bool = False
    """Whether the only problem is that a key conflict may reject rows that feed the collection."""


class VerdictJudge:
    """Gives each collection the best word that is proved, and explains the others."""

    def __init__(self, inference: Inference, evidence: VerdictEvidence) -> None:
        self.system: AnalysisGraph = inference.system
        self.evidence = evidence
        self.replicas = dict(evidence.replicas)
        self.unproved = Blame(inference)
        """The blame from before the proofs, which still has the points of order that a proof
        withdraws."""
        self.inference = _with_proofs(inference, evidence)
        inference.known.evaluations.clear()  # the flags of a report keep the inferences alive
        self.blame = Blame(self.inference)
        self.deliveries = MessageLossAnalysis(self.inference)
        self.protocols = ProtocolJudge(self.inference, evidence)
        self.points: dict[tuple[OrderFinding, bool], Point] = {}
        self.after_logs = self.system.downstream_collections(inference.known.lineage.decided_logs)
        self.split = self.system.downstream_collections(self._rules_for_some_nodes())
        """Collections that depend on log entries which only some of the replicas apply."""
        self._labels: dict[Blame, dict[str, str]] = {}
        self._guess = cache(self._expected_verdict)
        self._guards = cache(
            lambda rule_node: protocol_descriptions(self.inference, self.system.units[rule_node])
        )

    def build_report(self) -> Report:
        """Return the report, in which each verdict says how far replicas may disagree."""
        report = self.report_without_labels()
        return replace(report, verdicts=tuple(map(self._with_label, report.verdicts)))

    def report_without_labels(self, judges_paxos: bool = True) -> Report:
        """Return the report.  The planner leaves out the Multi-Paxos that it has inserted."""
        system = self.system
        sinks = [
            id
            for id in system.judged_collections
            if not system.is_inserted_for_wait(id)
            if judges_paxos or not _is_inside_inserted_paxos(system, id)
        ]
        verdicts = tuple(map(self.judge_collection, iterate_with_progress("judging", sinks)))
        flagged = (verdict for verdict in verdicts if verdict.word == FLAGGED)
        report = Report(
            self.system.name,
            tuple(self.system.roles),
            verdicts,
            tuple(self.points.values()),
            {id: mode.word for id, mode in self.inference.modes.items()},
            tuple(map(self._accept_if_log_ordered, judge_invariants(self.inference))),
            self._derivations(),
            (*self._redundant_final_warnings(), *idle_line_warnings(system, verdicts)),
            self.replicas,
            self._agreed_collections()
            if any(verdict.word == "convergent" for verdict in verdicts)
            else frozenset(),
            notes=tuple(self._harmless_loss_notes()),
            only_unproved=frozenset(
                verdict.collection for verdict in flagged if not self._is_racy(verdict)
            ),
        )
        return _renumber_points(report)

    def racy_collections(self) -> list[str]:
        """Return the flagged collections that have a point of order.

        Other collections are not judged, which saves time.  Nor are the inner collections of a
        protocol that comes with bloomish, which its user cannot change.
        """
        own = (
            id
            for id in self.system.judged_collections
            if not _enclosing_shipped_protocol(self.system, id)
        )
        return [id for id in own if self._may_be_flagged(id) and self._is_flagged(id)]

    def agreed_points(self, report: Report) -> list[Point]:
        """Return the points of order behind the `convergent` verdicts of a report.

        All replicas learn what such a rule has decided, so they agree.  It still depends on order.
        """
        ids = (verdict.collection for verdict in report.verdicts if verdict.word == "convergent")
        decided = (id for id in ids if self.inference.modes[id] is NONDET)
        findings = dict.fromkeys(
            finding for id in decided for finding in self.blame.nearest_findings(id)
        )
        own = (finding for finding in findings if not self._guards(finding.unit))
        return [
            self._make_point(f"C{number}", finding, self.blame)
            for number, finding in enumerate(own, 1)
        ]

    def _is_flagged(self, id: str) -> bool:
        return self.judge_collection(id).word == FLAGGED

    def _may_be_flagged(self, id: str) -> bool:
        return self._guess(id).word == FLAGGED or bool(self.deliveries.diverging_losses(id))

    def _is_racy(self, verdict: Verdict) -> bool:
        """Return whether a flagged verdict has a known race, and does not only lack a proof."""
        late = any(point.kind == PointKind.LATE_EFFECT.value for point in verdict.points)
        late = late and not is_undecided(verdict.proof)
        return (
            late or verdict.proof.endswith(KNOWN_RACES) or self._may_be_flagged(verdict.collection)
        )

    # -------------------------------------------------- what the inference expects

    @cached_property
    def blame_given_replication(self) -> Blame | None:
        """A second inference, in which rows proved to reach all replicas count as inputs.

        It is None if there are no such rows.
        """
        shared = frozenset(place.id for place in self.evidence.fully_replicated_places)
        if not shared:
            return None
        cut = AnalysisGraph(self.system.target, shared)
        return Blame(infer_modes(cut, cluster_properties=self.inference.known), self.system)

    def _agreed_collections(self) -> frozenset[str]:
        """Return the collections on which replicas agree, although runs may differ."""
        second = (self.blame_given_replication or self.blame).inference.modes
        return frozenset(
            id
            for id, mode in self.inference.modes.items()
            if mode is NONDET and second[id] in (CONST, GROW, EVENT, FLUX)
        )

    def _expected_verdict(self, id: str) -> ExpectedVerdict:
        guess = self._expected_verdict_from(id, self.blame)
        if guess.word == FLAGGED and self.blame_given_replication is not None:
            guess = self._expected_verdict_from(id, self.blame_given_replication)
            if guess.word in ("monotone", "eventual"):
                return replace(guess, word="convergent")
        return guess

    def _expected_verdict_from(self, id: str, blame: Blame) -> ExpectedVerdict:
        node = self.system.nodes[id]
        mode = blame.inference.modes[id]
        findings = blame.nearest_findings(id) if mode is NONDET else ()
        if mode is PART and node.persisted:
            why = (
                "rows that arrive in different ticks miss each other, and only the others are "
                "merged"
            )
            rule_node = self.system.producers[id][-1]
            findings = (OrderFinding(rule_node.id, PointKind.UNGUARDED_JOIN, "T5", why),)
        rejections = () if findings else blame.key_races_by_collection.get(id, ())
        if findings := findings or rejections:
            guarded = all(self._guards(finding.unit) for finding in findings)
            return ExpectedVerdict(
                "protocol" if guarded else FLAGGED, findings, blame, bool(rejections)
            )
        if mode is SEQ and self.protocols.is_in_log_module(node):
            return ExpectedVerdict("protocol", (), blame)
        if mode is EVENT and node.lattices:
            mode = PART  # rows that share a tick are merged into one value
        rising: Word = "ordered" if id in self.after_logs else "monotone"
        return ExpectedVerdict(FLAGGED if mode is NONDET else WORDS.get(mode, rising), (), blame)

    # ------------------------------------------------------------- verdicts

    def judge_collection(self, id: str) -> Verdict:
        """Return the verdict on one collection, without its label."""
        node = self.system.nodes[id]
        guess = self._guess(id)
        found = self._best_proved_verdict(id, guess)
        gap = found.proof.gap
        word = found.word
        blame = guess.blame
        is_open = gap is not None and not self._findings_explain_gap(guess, gap)
        findings = guess.findings if word in ("protocol", FLAGGED) else ()
        advice = LIVE if word == "eventual" and node.kind == "output" else ADVICE[word]
        if word == "protocol" != guess.word:
            findings = self.protocols.guarded_points(id)
            blame = self.blame
        elif gap is not None and (is_open or gap.why == "no solver"):
            advice = gap_text(gap)
            if is_open:
                findings = findings_for_gap(gap, self.unproved, self.evidence)
                blame = self.unproved
        elif word == FLAGGED and guess.rejected:
            advice = REJECTED
        lost = self.deliveries.diverging_losses(id)
        if lost and word != FLAGGED:
            word = FLAGGED
            advice = LOSSY
        if word == FLAGGED and (line := self.system.accepting_lines.get(id)):
            forgotten = tuple(one for one in findings if one.kind is PointKind.FORGOTTEN)
            if not (lost or forgotten):
                mode_word = self.inference.modes[id].word
                return accepted_verdict(self.system, id, mode_word, line, findings)
            findings, advice = forgotten, LOSSY  # the line accepts races, but no lost rows
        flags = [self._make_flag(finding, blame, id, is_open) for finding in findings]
        flags += (self._make_flag(finding, blame, id, False) for finding in lost)
        mode = self.inference.modes[id]
        if found.word not in (guess.word, "protocol"):
            rising = (
                EVENT if any(place.passing for place in self.evidence.covered_places(id)) else GROW
            )
            mode = rising if found.word == "monotone" else MODES.get(found.word, NONDET)
        span = node.collection.span
        verdict = Verdict(id, node.role, node.kind, word, mode.word, span, advice, tuple(flags))
        if word == FLAGGED:
            return replace(
                verdict,
                proof=gap_text(gap) if gap else NO_LOSS,
                protocol=_enclosing_shipped_protocol(self.system, id),
                has_replicas=False,
            )
        if word == "monotone" and self._is_reclaimed(id):
            verdict = replace(verdict, word="eventual", mode=FLUX.word, advice=RECLAIMED)
            found = found._replace(facts=tuple(fact for fact in found.facts if fact != "KEEPS"))
        return self._with_evidence(verdict, found)

    def _is_reclaimed(self, id: str) -> bool:
        node = self.system.nodes[id]
        stated = self.system.program(node.role).assumptions if node.role else ()
        return any(
            (assumption.kind, assumption.collection) == ("reclaimed", node.collection.name)
            for assumption in stated
        )

    def _best_proved_verdict(self, id: str, guess: ExpectedVerdict) -> Judgement:
        """Return the best word that is proved for a collection."""
        if any(finding.kind is PointKind.FORGOTTEN for finding in guess.findings):
            return Judgement(FLAGGED, (), combine_proofs([]))  # The proofs do not model crashes.
        if guess.word == "protocol":
            return self.protocols.judge_protocol(id, guess.word)
        found = self.evidence.judge_collection(id, guess.word)
        units = map(self._rule_of_finding, guess.findings)
        # A rule that hands rows to a module must not take them back.
        gives = self.inference.known.contracts.feeds_module
        if found.proof or not self.protocols.is_fed_by_protocol(id) or any(map(gives, units)):
            return found
        declared = self.protocols.judge_protocol(id, guess.word, found)
        gap = declared.proof.gap
        return found if gap and gap.why != "no solver" and guess.word == FLAGGED else declared

    def _findings_explain_gap(self, guess: ExpectedVerdict, gap: ProofGap) -> bool:
        """Return whether the points of order say why a proof is missing.

        They do not if only a key lacks a proof, and none of the points is about a key.
        """
        is_key = gap.is_about_a_key and not any(finding.kind in RACES for finding in guess.findings)
        only_key = is_key and self.evidence.prover.prove_function(gap.place)
        return guess.word == FLAGGED and bool(guess.findings) and not only_key

    def _with_evidence(self, verdict: Verdict, found: Judgement) -> Verdict:
        facts = found.facts
        proof = found.proof
        is_own = False
        is_skipped = False
        id = verdict.collection
        node = self.system.nodes[verdict.collection]
        if verdict.word in MAY_BE_OWN and self.evidence.is_replicated(id):
            same = self.evidence.prove_replicas_agree(id) if node.kind != "channel" else None
            is_own = not same
            is_skipped = same is not None and same.gap is not None and SKIPPED in same.gap.why
            if same:
                facts = (*facts, "SAME")
                proof = combine_proofs([proof, same])
        if is_own and verdict.word == "ordered":
            advice = SPLIT if id in self.split else OWN
            advice = f"depends only on the decided log, but {SKIPPED}" if is_skipped else advice
            verdict = replace(verdict, advice=advice)
        if verdict.word == "ordered" and id not in self.after_logs:
            if senders := self.evidence.fifo_senders(id):
                advice = (OWN_ORDER if is_own else IN_ORDER).format(" and ".join(senders))
                verdict = replace(verdict, advice=advice)
        if verdict.word == "ordered" and self._follows_inserted_queue(id):
            verdict = replace(verdict, advice=QUEUED)
        assumes = assumed_promises(proof.promises)
        return replace(
            verdict,
            own=is_own,
            evidence="assumed" if assumes else "proved",
            facts=facts,
            assumes=assumes,
            proof=", ".join(sorted(proof.methods)),
            steps=proof_steps(proof.theorems) if _is_explained(self.inference) else (),
        )

    def _follows_inserted_queue(self, id: str) -> bool:
        """Return whether all that reaches a collection passes one inserted queue."""
        places = self.evidence.covered_places(id)
        sources = [source for place in places for source in slice_of(place) if source.arrives]
        guards = (guard for place in places for guard in place.role.written.guards)
        queues = {guard.scope for guard in guards if LOCAL_ORDER in guard.by}
        return all(map(is_ordered, places)) and all(
            source.sequence in queues
            and all(rule.origin.startswith(INSERTED) for rule in source.producing_rules)
            for source in sources
        )

    def _with_label(self, verdict: Verdict) -> Verdict:
        id = verdict.collection
        # Replicas that reclaim closed windows differ no more than those that keep them.
        word = "monotone" if verdict.advice == RECLAIMED else verdict.word
        label = self._divergence_label(id, FLAGGED if verdict.word == "accepted" else word)
        if not label:
            return verdict
        if verdict.word in (FLAGGED, "accepted"):
            return replace(verdict, label=label, has_replicas=self.evidence.has_replicas(id))
        is_apart = verdict.own and verdict.word == "ordered" and id in self.after_logs
        return replace(verdict, label="Diverge" if is_apart else label)

    def _divergence_label(self, id: str, word: Word) -> str:
        """Return how far replicas may disagree on a collection, or "" without replicas."""
        guess = self._guess(id)
        if guess.blame not in self._labels:
            self._labels[guess.blame] = divergence_labels(guess.blame.inference, self.replicas)
        label = self._labels[guess.blame].get(id, "")
        if not label:
            return ""
        if word == FLAGGED and (
            guess.word != FLAGGED or guess.rejected or self.deliveries.diverging_losses(id)
        ):
            return "Diverge"
        if word != FLAGGED == guess.word:
            label = {"monotone": "Async", "snapshot": "Run"}.get(word, "Inst")
        # If replicas follow one log, or share all their choices, they agree within a run.  Only
        # different runs may differ.
        agreed = word == "convergent" or (word == "ordered" and label in ("Inst", "Diverge"))
        return "Run" if agreed and id not in self.split else label

    def _accept_if_log_ordered(self, invariance: Invariance) -> Invariance:
        """Accept an invariant over a decided log: replicas of a log never merge their states."""
        if invariance.confluent or invariance.collection not in self.after_logs - self.split:
            return invariance
        why = "it depends on a decided log, so replicas never merge different states"
        return replace(invariance, confluent=True, why=why, fixes=())

    def _rules_for_some_nodes(self) -> Iterator[str]:
        """Yield the heads of rules that apply a log entry at some replicas only.

        Such a rule contains a test like `node == here`, and no other rule applies the entry at the
        remaining replicas. Replicas with equal logs may then differ.
        """
        system = self.system
        for log in self.inference.known.lineage.decided_logs:
            reading = [reader for reader in system.readers[log] if system.sizes[reader.role] > 1]
            picking = [
                rule_node
                for rule_node in reading
                if any(map(_compares_with_here, rule_node.conditions))
            ]
            everywhere = {
                _node_independent_tests(rule_node)
                for rule_node in reading
                if rule_node not in picking
            }
            yield from (
                rule_node.head
                for rule_node in picking
                if _node_independent_tests(rule_node) not in everywhere
            )

    # --------------------------------------------------------------- points

    def _rule_of_finding(self, finding: OrderFinding) -> RuleNode:
        return self.system.units[finding.unit]

    def _make_flag(self, finding: OrderFinding, blame: Blame, id: str, is_open: bool) -> Flag:
        """Return a point with its path.  If `is_open`, no protocol counts as guarding the point."""
        key = finding, is_open and bool(self._guards(finding.unit))
        if (point := self.points.get(key)) is None:
            point = self._make_point(f"P{len(self.points) + 1}", finding, blame)
            point = self.points[key] = replace(point, guards=()) if is_open else point
        return Flag(point, partial(blame.blame_path, finding, id))

    def _harmless_loss_notes(self) -> Iterator[Point]:
        """Yield the rules that may lose a row although no nodes differ afterwards."""
        for number, finding in enumerate(self.deliveries.harmless_losses(), 1):
            yield self._make_point(f"N{number}", finding, self.blame)

    def _make_point(self, id: str, finding: OrderFinding, blame: Blame) -> Point:
        rule_node = self._rule_of_finding(finding)
        origin = blame.retraction_origin(finding)
        is_within = finding.kind in RACES and self.evidence.follows_fifo_logs(rule_node.head)
        return Point(
            id,
            finding.kind.value,
            rule_node.role,
            rule_node.rule.name,
            rule_node.rule.span.text or rule_text(rule_node.rule),
            rule_node.rule.span,
            WITHIN_A_MESSAGE if is_within else finding.why,
            finding.rule,
            finding.gate or (origin.gate if origin else ()),
            finding.through,
            blame.path_from_input(finding),
            suggest_fixes(self.system, finding, origin),
            self._guards(finding.unit),
            missing_fact(self.system, finding),
            rejects=finding.rejects and not is_within,
        )

    def _redundant_final_warnings(self) -> Iterator[str]:
        """Yield a warning for each output of events that is declared final, and misses no row."""
        for id, node in self.system.nodes.items():
            if self.inference.modes[id] is PART:
                continue  # `coordinate` lets its lookups wait
            if node.collection.final and not node.collection.sink and id not in self.system.views:
                yield f"`final=True` has no effect on {id}: it hands over events, which are final"

    def _derivations(self) -> tuple[Derivation, ...]:
        return tuple(
            Derivation(
                conclusion.unit.role,
                conclusion.unit.rule.name,
                conclusion.unit.head,
                conclusion.mode.word,
                conclusion.unit.rule.span.text or rule_text(conclusion.unit.rule),
                conclusion.unit.rule.span,
                conclusion.steps,
            )
            for conclusion in self.inference.conclusions
            if conclusion.steps
        )


def _renumber_points(report: Report) -> Report:
    """Give the lowest numbers to the unguarded points, because the short report shows them."""
    ranked = sorted(report.points, key=lambda point: bool(point.guards))
    if ranked == list(report.points):
        return report
    numbered = {point.id: replace(point, id=f"P{number}") for number, point in enumerate(ranked, 1)}
    return replace(report.with_points(numbered), points=tuple(numbered.values()))


def _enclosing_shipped_protocol(system: AnalysisGraph, id: str) -> str:
    """Return the shipped protocol to which a collection is internal, or ""."""
    units = (*system.producers[id], *system.readers[id])
    protocols = [shipped_protocol(system, rule_node) for rule_node in units]
    if not protocols or not all(protocols):
        return ""
    # The outputs of the log are for the node itself.  Those of other modules are for the user.
    return "" if system.nodes[id].kind == "output" and protocols[0] != "log" else protocols[0]


def _is_inside_inserted_paxos(system: AnalysisGraph, id: str) -> bool:
    """Return whether a collection belongs to the Multi-Paxos inside an inserted log.

    Whatever reaches it also reaches the log's other tables, and flags these.
    """
    is_inner = system.nodes[id].collection.name.split(".")[1:-1][:1] == ["log"]
    return is_inner and all(unit.rule.origin == rule_origins.ORDER for unit in system.producers[id])


def _is_explained(inference: Inference) -> bool:
    return any(conclusion.steps for conclusion in inference.conclusions)


def _with_proofs(inference: Inference, evidence: VerdictEvidence) -> Inference:
    """Return the inference without the points of order that are proved to be harmless."""
    if not any(conclusion.findings for conclusion in inference.conclusions):
        return inference
    blamed = (conclusion.unit for conclusion in inference.conclusions if conclusion.mode is NONDET)
    doubted = {body_atom.node for rule_node in blamed for body_atom in rule_node.uses}
    # A plain aggregate of one collection changes with its rows.  The solver would search in vain.
    doubted -= {
        rule_node.head
        for rule_node in inference.system.units
        if rule_node.aggregates and len(rule_node.body) == 1
    }
    verbose = _is_explained(inference)
    return infer_modes(
        inference.system, verbose, inference.known, evidence.proved_about_rules, doubted
    )


def _compares_with_here(condition: ir.Condition) -> bool:
    """Return whether a condition compares a node with `here`."""
    test = condition.test
    return isinstance(test, ir.Binary) and ir.Here() in (test.left, test.right)


def _node_independent_tests(rule_node: RuleNode) -> tuple[ir.Expr, ...]:
    """Return the tests of a rule that are the same at all replicas."""
    return tuple(
        condition.test for condition in rule_node.conditions if not _compares_with_here(condition)
    )
