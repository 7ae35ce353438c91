"""Proves claims whose invariants name their premises.

A question with all invariants of a large proof is too much for the solver.  So a lemma may use only
the invariants that it names, and counts as proved if these are proved too.  Premises before a step
may form circles, because the induction is over steps.  Premises in the same state may not, which
`prover_hints.py` checks.
"""

from collections.abc import Iterator

from bloomish.analysis.induction.partial_counterexamples import find_partial_counterexample
from bloomish.analysis.induction.proof_result import InductionResult, InvariantResult, StepKind
from bloomish.analysis.induction.prover import (
    ATTEMPTS,
    MILLION,
    EffortStage,
    InductionProver,
    SolverAttempt,
)
from bloomish.analysis.induction.transition_relation import Transition
from bloomish.analysis.logic.smt_formulas import Term, not_
from bloomish.notation.prover_hints import Premises

LEMMA_ATTEMPTS = (
    SolverAttempt(True, MILLION),
    SolverAttempt(False, MILLION),
    SolverAttempt(True, 2 * MILLION),
    SolverAttempt(False, 2 * MILLION),
    SolverAttempt(True, 4 * MILLION),
    SolverAttempt(False, 4 * MILLION),
    SolverAttempt(True, 12 * MILLION),
)
FOR_STEPS = EffortStage(LEMMA_ATTEMPTS, (), 0)
FOR_STATES = EffortStage(sorted(LEMMA_ATTEMPTS, key=lambda attempt: attempt.focused), (), 0)
"""The stage for a lemma that follows from others in the same state.  Such a lemma uses laws that
steps seldom need, such as the law that any two quorums intersect."""


def lemma_premise_formulas(transition: Transition, name: str, premises: Premises) -> list[Term]:
    """Return the formulas from which a step must be shown to keep the lemma `name`."""
    before = transition.premises(list(dict.fromkeys((name, *premises.before))))
    return [*before, *(transition.holds_after[premise] for premise in premises.after)]


class LemmaProver(InductionProver):
    """Proves each lemma from its premises.

    An invariant that is not a lemma may assume that all invariants held before the step.
    """

    attempts = (*LEMMA_ATTEMPTS, *ATTEMPTS)

    def prove(self) -> InductionResult:
        self._check_assumptions()
        invariants = self._claims.invariants
        failed = {answer.invariant: answer for answer in self.failures()}
        causes = {name: [name] for name in failed}
        while new_lemmas := [
            invariant
            for invariant in invariants
            if invariant not in causes and causes.keys() & self._used_invariants(invariant)
        ]:
            for name in new_lemmas:
                found = (
                    cause
                    for used_name in self._used_invariants(name)
                    for cause in causes.get(used_name, ())
                )
                causes[name] = list(dict.fromkeys(found))
                failed[name] = InvariantResult(name, "unknown", needs=causes[name])
        return InductionResult(
            [failed.get(name, InvariantResult(name, "proved")) for name in invariants], self._gaps
        )

    def failures(self) -> Iterator[InvariantResult]:
        """Yield each invariant that cannot be proved, even when its premises are assumed."""
        invariants = self._claims.invariants
        for done, name in enumerate(invariants, 1):
            self._show(f"proving {name} ({done} of {len(invariants)})")
            if (answer := self.failure(name)) is not None:
                yield answer

    def _premises_of_lemma(self, name: str) -> Premises:
        return self._claims.guidance.lemmas.get(name, Premises(self._claims.invariants))

    def _used_invariants(self, name: str) -> tuple[str, ...]:
        premises = self._premises_of_lemma(name)
        return (*premises.before, *premises.after)

    def failure(self, name: str) -> InvariantResult | None:
        """Return why one invariant does not follow from its premises, or None if it does."""
        premises = self._premises_of_lemma(name)
        if premises.is_implied:
            state = self._transition(StepKind("start"))  # the state before this step is arbitrary
            known = [
                state.holds[premise] for premise in (*premises.after, *self._claims.assumptions)
            ]
            known = [*state.given, *known]
            if self._proves_goal(state, not_(state.holds[name]), known, FOR_STATES):
                return None
            for rule, rows in state.violations[name]:
                if (
                    scene := find_partial_counterexample(state, rows, known, is_step=False)
                ) is not None:
                    return InvariantResult(name, "unknown", rule=rule, sketch=scene)
            return InvariantResult(name, "unknown", rule=self._system.judge.collections[name].span)
        for question in self._step_goals([name]):
            transition = self._transition(question.step)
            known = lemma_premise_formulas(transition, name, premises)
            if not self._proves_goal(transition, question.goal.violated, known, FOR_STEPS):
                return self._find_counterexample(question, 0) or self._unknown_result(
                    question.step, question.goal, known
                )
        return None
