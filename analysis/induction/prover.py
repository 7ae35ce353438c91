"""Asks the solver whether each step keeps each invariant.

A proof of one invariant may use that all invariants held before the step.  So if one is not proved,
the others are tried again without it, until the remaining ones keep each other.  That is Houdini
(Flanagan, Leino, FME 2001).  All limits count the solver's steps, and none of them counts time.
"""

from collections.abc import Callable, Iterator, Sequence
from functools import cache
from operator import ge
from typing import NamedTuple

from bloomish.analysis.induction.cluster_model import ClusterModel
from bloomish.analysis.induction.counterexamples import CounterexampleSearch, SearchBounds
from bloomish.analysis.induction.partial_counterexamples import find_partial_counterexample
from bloomish.analysis.induction.proof_result import (
    CounterexampleCandidate,
    InductionResult,
    InvariantResult,
    ReplayResult,
    StepKind,
)
from bloomish.analysis.induction.quantifiers import existential_formula
from bloomish.analysis.induction.transition_relation import (
    InvariantGoal,
    Transition,
    infer_sorts,
    step_kinds,
)
from bloomish.analysis.logic.induction_solver import cached_result, check_satisfiability
from bloomish.analysis.logic.smt_formulas import FALSE, TRUE, Term, and_, not_
from bloomish.ir.errors import ProgramError
from bloomish.notation.claims import CompiledClaims
from bloomish.notation.cluster import CompiledCluster


class SolverAttempt(NamedTuple):
    """One try to prove a goal.  Several short tries with different seeds beat one long try."""

    focused: bool
    steps: int


class EffortStage(NamedTuple):
    """One round of effort for each open goal: first attempts at a proof, then counterexamples."""

    attempts: Sequence[SolverAttempt]
    sizes: Sequence[SearchBounds]
    """The bounds that this stage adds to the search for counterexamples."""
    largest: int
    """The largest formula that this stage searches.  Bounds with larger formulas wait for a later
    stage."""


class StepGoal(NamedTuple):
    """A goal of a step, and its index among the goals of that step."""

    step: StepKind
    number: int
    goal: InvariantGoal


MILLION = 1_000_000
STAGES = (
    EffortStage(
        [SolverAttempt(True, MILLION // 2), SolverAttempt(False, MILLION // 2)],
        [
            SearchBounds(1, 1, 1),
            SearchBounds(1, 2, 2),
            SearchBounds(2, 2, 2),
            SearchBounds(1, 3, 2),
            SearchBounds(3, 2, 1),
            SearchBounds(2, 3, 2),
        ],
        largest=100_000,
    ),
    EffortStage(
        [SolverAttempt(True, 4 * MILLION)],
        [SearchBounds(2, 2, 1), SearchBounds(3, 2, 2), SearchBounds(4, 2, 1)],
        largest=400_000,
    ),
    EffortStage(
        [
            SolverAttempt(True, 6 * MILLION),
            SolverAttempt(False, 4 * MILLION),
            SolverAttempt(True, 8 * MILLION),
        ],
        [
            SearchBounds(3, 3, 2),
            SearchBounds(4, 2, 2),
            SearchBounds(5, 2, 2),
            SearchBounds(2, 5, 3),
            SearchBounds(4, 4, 2),
            SearchBounds(7, 2, 1),
        ],
        largest=3 * MILLION,
    ),
)
SIZES = [size for stage in STAGES for size in stage.sizes]
ATTEMPTS = [attempt for stage in STAGES for attempt in stage.attempts]
SEARCH_STEPS = 20 * MILLION

Replayer = Callable[[CounterexampleCandidate], ReplayResult | None]
"""Runs a candidate on the reference evaluator.  Returns None if that step cannot happen."""


class InductionProver:
    """Proves the claims about one cluster.  `show` is told what the prover is working on."""

    attempts: Sequence[SolverAttempt] = ATTEMPTS
    """The attempts of the solver, each with its own seed."""

    def __init__(
        self,
        cluster: CompiledCluster,
        claims: CompiledClaims,
        replay: Replayer,
        seed: int = 0,
        show: Callable[[str], None] = lambda text: None,
    ) -> None:
        self._claims = claims
        self._system = ClusterModel(cluster, claims)
        self._gaps = infer_sorts(self._system)
        self._replay = replay
        self._seed = seed
        self._show = show
        self._transition = cache(self._translate_step)
        self._search = cache(self._make_search)
        self._tried: set[tuple[StepGoal, SearchBounds]] = set()
        self._stages: dict[StepGoal, int] = {}
        """The stage in which each question was answered, when all invariants were assumed."""
        self._satisfiable: set[str] = set()

    def _translate_step(self, step: StepKind, size: SearchBounds | None = None) -> Transition:
        system = self._system
        version = self._system.sorts.version
        transition = Transition(system, step, size.sizes_by_sort(system) if size else None)
        assert system.sorts.version == version, "the sorts were not settled"
        return transition

    def prove(self) -> InductionResult:
        """Return the answers for all invariants."""
        self._check_assumptions()
        invariants = self._claims.invariants
        failed = {answer.invariant: answer for answer in self.failures()}
        causes = list(failed)
        before = 0
        while len(failed) > before:
            before = len(failed)
            held = [name for name in invariants if name not in failed]
            implied: set[str] = set()
            for question in self._iterate_with_progress(
                self._step_goals(held), "without them, does"
            ):
                step, _, (name, rule, *_) = question
                stages = STAGES[: self._stages.get(question, 0) + 1]
                if name not in failed and not any(
                    self._step_preserves_invariant(question, held, stage, implied)
                    for stage in stages
                ):
                    failed[name] = InvariantResult(name, "unknown", step, rule, needs=causes)
        return InductionResult(
            [failed.get(name, InvariantResult(name, "proved")) for name in invariants], self._gaps
        )

    def failures(self) -> Iterator[InvariantResult]:
        """Yield the invariants that a step may break, even if all of them held before it."""
        invariants = self._claims.invariants
        broken: set[str] = set()
        implied: set[str] = set()
        left = self._step_goals(invariants)
        for number, stage in enumerate(STAGES):
            asked, left = left, []
            for question in self._iterate_with_progress(
                asked, "trying harder: does" if number else "does"
            ):
                if question.goal.invariant in broken:
                    continue
                if self._step_preserves_invariant(question, invariants, stage, implied):
                    self._stages[question] = number
                elif self._has_cached_proof(question, STAGES[number + 1 :]):
                    left.append(question)
                elif (answer := self._find_counterexample(question, number)) is None:
                    left.append(question)
                else:
                    broken.add(answer.invariant)
                    yield answer
        first_goals = {step_goal.goal.invariant: step_goal for step_goal in reversed(left)}
        for name, (step, _, goal) in first_goals.items():
            if name not in broken and name not in implied:
                yield self._unknown_result(step, goal, self._transition(step).premises(invariants))

    def _unknown_result(
        self, step: StepKind, goal: InvariantGoal, premises: Sequence[Term]
    ) -> InvariantResult:
        scene = find_partial_counterexample(self._transition(step), goal.rows, premises)
        gaps = self._transition(step).theory.gaps_affecting(goal.violated)
        writers = (
            self._system.rules_affecting_claim(step.role, goal.rule) if step.kind == "tick" else []
        )
        return InvariantResult(
            goal.invariant, "unknown", step, goal.rule, gaps=gaps, writers=writers, sketch=scene
        )

    def _step_goals(self, invariants: Sequence[str]) -> list[StepGoal]:
        return [
            StepGoal(step, number, goal)
            for step in step_kinds(self._system)
            for number, goal in enumerate(self._transition(step).goals)
            if goal.invariant in invariants and goal.violated != FALSE
        ]

    def _iterate_with_progress(
        self, questions: Sequence[StepGoal], words: str
    ) -> Iterator[StepGoal]:
        for done, step_goal in enumerate(questions, 1):
            self._show(
                f"{words} {step_goal.step} keep {step_goal.goal.invariant}? ({done} of "
                f"{len(questions)})"
            )
            yield step_goal

    def _step_preserves_invariant(
        self, question: StepGoal, held: Sequence[str], stage: EffortStage, implied: set[str]
    ) -> bool:
        """Return whether the goal's step provably keeps its invariant, assuming those in `held`.

        An invariant needs no proof for each step if the other invariants imply it in every state.
        Such an invariant is added to `implied`.  The invariants in `implied` are never used to
        imply another one, because that reasoning could be circular.
        """
        name = question.goal.invariant
        transition = self._transition(question.step)
        if name in implied:
            return True
        if self._proves_goal(transition, question.goal.violated, transition.premises(held), stage):
            return True
        state = self._transition(StepKind("start"))  # the state before this step is arbitrary
        others = [other for other in held if other != name and other not in implied]
        premises = [
            *state.given,
            *(state.holds[premise] for premise in (*others, *self._claims.assumptions)),
        ]
        if self._proves_goal(state, and_(not_(state.holds[name]), *premises), (), STAGES[0]):
            implied.add(name)
        return name in implied

    def _has_cached_proof(self, question: StepGoal, stages: Sequence[EffortStage]) -> bool:
        """Return whether the cache has a proof from a later stage, so that no search is needed."""
        transition = self._transition(question.step)
        goal = question.goal.violated
        premises = transition.premises(self._claims.invariants)
        return any(
            self._proves_goal(transition, goal, premises, stage, cached_result) for stage in stages
        )

    def _proves_goal(
        self,
        transition: Transition,
        goal: Term,
        premises: Sequence[Term],
        stage: EffortStage,
        solve: Callable[[str, int, int], str] = check_satisfiability,
    ) -> bool:
        theory = transition.theory
        for attempt in stage.attempts:
            script = theory.script(
                dict.fromkeys(theory.goal_with_axioms(goal, premises, attempt.focused))
            )
            if script not in self._satisfiable:
                seed = self._seed * len(self.attempts) + self.attempts.index(attempt)
                if (result := solve(script, attempt.steps, seed)) == "unsat":
                    return True
                if result == "sat":
                    self._satisfiable.add(script)
        return False

    def _make_search(self, step: StepKind, size: SearchBounds) -> CounterexampleSearch:
        transition = self._transition(step, size)
        return CounterexampleSearch(transition, transition.premises(self._claims.invariants))

    def _find_counterexample(self, question: StepGoal, stage: int) -> InvariantResult | None:
        """Return a counterexample to a goal that the reference evaluator confirms, or None."""
        step, number, _ = question
        too_large: list[SearchBounds] = []
        for earlier_stage in STAGES[: stage + 1]:
            for size in earlier_stage.sizes:
                if (question, size) in self._tried or any(
                    all(map(ge, size, large_size)) for large_size in too_large
                ):
                    continue
                if (search := self._search(step, size)).size > STAGES[stage].largest:
                    too_large.append(size)
                    continue
                self._tried.add((question, size))
                goal = search.transition.goals[number]
                self._show(f"looking for a state in which {step} breaks {goal.invariant}")
                if (candidate := search.find_counterexample(goal.violated, SEARCH_STEPS)) is None:
                    continue
                replay = self._replay(candidate)
                if (
                    replay is None
                    or replay.violated_before
                    or goal.invariant not in replay.violated
                ):
                    continue
                if replay.violated.keys().isdisjoint(self._claims.assumptions):
                    return InvariantResult(
                        goal.invariant, "broken", step, goal.rule, (candidate, replay)
                    )
        return None

    def _check_assumptions(self) -> None:
        """Refuse assumptions that exclude every start, or every row of an input."""
        claims = self._claims
        if not claims.assumptions:
            return
        read = self._system.judge.same_tick_dependencies(claims.assumptions)
        inputs = [
            observed.name
            for observed in claims.inputs
            if observed.name in read and not observed.is_second_view
        ]
        for name in ("", *inputs):
            if not self._assumptions_are_satisfiable(name):
                names = ", ".join(f"`{assumption}`" for assumption in claims.assumptions)
                what = f"with a row of `{name}`" if name else "at its start"
                raise ProgramError(
                    self._system.judge.collections[claims.assumptions[0]].span,
                    f"no small cluster {what} satisfies the assumptions {names}, so a proof would "
                    "say nothing",
                    "an assumption lists what must not happen: each of its rows excludes a run",
                    code="CLA06",
                )

    def _assumptions_are_satisfiable(self, input_: str) -> bool:
        """Return whether the assumptions allow a start, and a state with a row of an input."""
        if not self._claims.guidance.opaque:
            return any(self._is_possible(input_, size) for size in SIZES)
        start = self._transition(StepKind("start"))  # small theories lack the laws of opaque values
        return not self._proves_goal(
            start, and_(*self._assumption_formulas(start, input_)), (), STAGES[0]
        )

    def _assumption_formulas(self, transition: Transition, input_: str) -> list[Term]:
        formulas: list[Term] = transition.premises(())
        if input_:
            rows = transition.relations.as_rule_rows(transition.before[input_])
            formulas.append(existential_formula(rows.variables, rows.test))
            formulas += [transition.holds[name] for name in self._claims.assumptions]
        return formulas

    def _is_possible(self, input_: str, size: SearchBounds) -> bool:
        transition = self._transition(StepKind("start"), size)
        search = CounterexampleSearch(transition, self._assumption_formulas(transition, input_))
        return search.size <= STAGES[-1].largest and search.add(TRUE, SEARCH_STEPS)
