"""Verdicts: what a user may rely on.

Proofs decide whether a verdict is green.  The inference explains the others: it names the points of
order, their paths and their fixes.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from functools import cached_property

from bloomish.analysis.findings import Finding, PointKind
from bloomish.analysis.inference import Inference, infer
from bloomish.analysis.modes import DET, EVENT, FLUX, GROW, NONDET, PART, SEQ, Mode
from bloomish.analysis.progress import counted
from bloomish.analysis.proofs.proof import by, every
from bloomish.analysis.proofs.words import Judgement
from bloomish.analysis.properties.contracts import within
from bloomish.analysis.result import Point, Report, Verdict, Word
from bloomish.analysis.rules.case import Proved
from bloomish.analysis.verdicts.blame import Blame
from bloomish.analysis.verdicts.evidence import FLAGGED, Evidence, assumptions, gap_text
from bloomish.analysis.verdicts.gaps import Gaps
from bloomish.analysis.verdicts.verdict import LOSSY, MAY_BE_OWN, Answer, Judge, conclude

ROUNDS = 8
"""How often the inference is repeated with new proofs.  More would only improve explanations."""
SPLIT = "the replicas hold different rows: some commands change only one of them"


def prove(inference: Inference, replicas: dict[str, int]) -> Report:
    """Return the report on a system, in which each green verdict has a proof."""
    return _Proving(inference, replicas).report()


def judged(inference: Inference, proved: bool) -> Report:
    """Return the report on a deployment, from proofs or from the inference alone."""
    return (prove if proved else conclude)(inference, inference.system.sizes)


def without_proof(inference: Inference, ids: Iterable[str]) -> list[str]:
    """Return those of some collections that need coordination.  The others are not looked at."""
    judge = _Proving(inference, inference.system.sizes)
    return [id for id in ids if judge._verdict(id, {}).word == FLAGGED]


def _with_proofs(inference: Inference, evidence: Evidence) -> Inference:
    """Return the inference without the points of order that are proved to be harmless."""
    verbose = any(conclusion.steps for conclusion in inference.conclusions)
    asked: dict[str, Proved | None] = {}
    for _ in range(ROUNDS):  # a point of order hides those behind it
        flagged = (one.unit.head for one in inference.conclusions if one.findings)
        open_ = [id for id in dict.fromkeys(flagged) if id not in asked]
        new = {id: evidence.mode(id) for id in counted("proving", open_)}
        if not any(new.values()):
            break
        asked |= new
        proved = {id: found for id, found in asked.items() if found}
        inference = infer(inference.system, verbose, inference.known, proved=proved)
    return inference


class _Proving(Judge):
    def __init__(self, inference: Inference, replicas: dict[str, int]) -> None:
        self.evidence = Evidence(inference.system, replicas)
        super().__init__(_with_proofs(inference, self.evidence), replicas)
        self.unguarded: set[Finding] = set()
        """Findings for gaps in a proof that no protocol answers for."""

    @cached_property
    def gaps(self) -> Gaps:
        return Gaps(self.inference, self.evidence)

    def _verdict(self, id: str, labelled: dict[str, str]) -> Verdict:
        proposed, label = self._proposed(id, labelled)
        if proposed.word == "protocol" and (open_ := [*filter(self._is_late, proposed.findings)]):
            self.unguarded.update(open_)
            proposed = replace(proposed, word=FLAGGED)
        found, answer = self._proved(id, proposed)
        if label and answer.word == FLAGGED != proposed.word:
            label = "Diverge"
        elif label and proposed.word == FLAGGED != answer.word:
            label = {"monotone": "Async", "snapshot": "Run"}.get(answer.word, "Inst")
        verdict = self._worded(id, answer, label)
        if answer.word not in (proposed.word, "protocol"):
            verdict = replace(verdict, mode=self._mode(id, answer.word).word)
        if verdict.word != FLAGGED:
            return self._with_evidence(verdict, found)
        if found.proof.gap is None:
            return replace(verdict, proof=f"not proved: it {LOSSY}")
        why = gap_text(found.proof.gap)
        advice = verdict.advice if proposed.word == FLAGGED else why
        return replace(verdict, advice=advice, proof=why)

    def _is_late(self, finding: Finding) -> bool:
        """Return whether a rule is out of step with a log.  The log's promise does not cover it."""
        unit = self.system.units[finding.unit]
        declared = self.system.program(unit.role).guards
        return (
            self.inference.known.pace.is_late(unit)
            and all(g.ordered and not g.scope for g in declared if within(unit.rule.head, g.scope))
            and not any(place.guard for place in self.evidence.places(unit.head))
        )

    def _proved(self, id: str, answer: Answer) -> tuple[Judgement, Answer]:
        """Return what is proved about a collection, and the answer with the word that follows."""
        if answer.word == "protocol":
            units = [self.system.units[finding.unit] for finding in answer.findings]
            named = [
                (unit.role, name) for unit in units for name in (unit.rule.name, unit.rule.head)
            ]
            named = named or [(self.system.nodes[id].role, self.system.nodes[id].collection.name)]
            promises = (
                g
                for role, name in named
                for g in self.system.program(role).guards
                if within(name, g.scope)
            )
            return Judgement("protocol", (), by("promise", *promises)), answer
        if any(finding.kind is PointKind.FORGOTTEN for finding in answer.findings):
            return Judgement(FLAGGED, (), by("crash")), answer  # proofs know no crashes
        found = self.evidence.judge(id, answer.word)
        gap = found.proof.gap
        if gap is None:
            return found, Answer(found.word, (), answer.blame)
        if answer.word == FLAGGED:
            return found, answer
        findings = self.gaps.findings(gap)
        if gap.place.guard is None:
            self.unguarded.update(findings)
            return found, Answer(FLAGGED, findings, self.gaps.blame)
        found = Judgement("protocol", (), by("promise", gap.place.guard))
        return found, Answer("protocol", findings, self.gaps.blame)

    def _with_evidence(self, verdict: Verdict, found: Judgement) -> Verdict:
        facts, proof, is_own = found.facts, found.proof, False
        id, node = verdict.collection, self.system.nodes[verdict.collection]
        if verdict.word in MAY_BE_OWN and self.evidence.is_replicated(id):
            same = self.evidence.same(id) if node.kind != "channel" else None
            is_own = not same
            if same:
                facts, proof = (*facts, "SAME"), every([proof, same])
        assumes = assumptions(proof.promises)
        return replace(
            verdict,
            advice=SPLIT if verdict.word == "ordered" and id in self.split else verdict.advice,
            own=is_own,
            evidence="assumed" if assumes else "proved",
            facts=facts,
            assumes=assumes,
            proof=", ".join(sorted(proof.methods)),
        )

    def _mode(self, id: str, word: Word) -> Mode:
        """Return the mode of a collection, given the word with which a proof has corrected it."""
        rising = GROW if self.system.nodes[id].persisted or id in self.system.views else EVENT
        modes = {
            "monotone": rising,
            "eventual": FLUX,
            "snapshot": PART,
            "ordered": SEQ,
            "local": DET,
        }
        return modes.get(word, NONDET)

    def _described(self, id: str, finding: Finding, blame: Blame) -> Point:
        point = super()._described(id, finding, blame)
        return replace(point, guards=()) if finding in self.unguarded else point
