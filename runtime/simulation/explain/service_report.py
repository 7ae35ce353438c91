"""The report on a service: its plan, with a counterexample and fixes per ordered operation."""

import math
from collections.abc import Callable, Container, Iterator
from contextlib import AbstractContextManager, nullcontext, suppress
from dataclasses import astuple, replace
from functools import cache, cached_property, partial
from itertools import chain, islice

from bloomish import ir
from bloomish.analysis.check_progress import iterate_with_progress
from bloomish.analysis.function_fingerprints import fingerprint_functions
from bloomish.analysis.services.compiler.pagination_warnings import skipped_tie_warnings
from bloomish.analysis.services.conflict_causes import find_conflict_cause
from bloomish.analysis.services.coordination_freedom_prover import PairQuestion, Prover
from bloomish.analysis.services.counterexamples import ConflictExample
from bloomish.analysis.services.escrow_bounds import escrow_counters
from bloomish.analysis.services.offline_calls import WAITS, is_offline, not_free_errors
from bloomish.analysis.services.omission_notes import omission_notes
from bloomish.analysis.services.operation_classes import (
    BREAKS,
    ServicePlan,
    classify_operation,
    plan_service,
)
from bloomish.analysis.services.operation_fixes import COST, OperationFixes
from bloomish.analysis.services.partitioned_plan import explain_operations
from bloomish.analysis.services.report_data import ConflictWitness, Explained, OperationExplanation
from bloomish.analysis.services.solver_budget import OutOfSteps, SolverBudget
from bloomish.analysis.services.stale_reads import revocation_warnings, stale_writes
from bloomish.analysis.services.task_key_warnings import unstable_key_warnings
from bloomish.checks.lattice_test_values import ElementGenerator
from bloomish.ir.diagnostics import filter_ignored_warnings
from bloomish.ir.service_structure import DUE, REFUSE, Written, part_name
from bloomish.ir.walk import atoms_of, mentions
from bloomish.notation.elaborate import Compiled
from bloomish.programs.serving.records import FRESH_SECONDS
from bloomish.runtime.evaluate.cost.cost_warnings import notes_on_program
from bloomish.runtime.simulation.explain.counterexample_replay import CounterexampleReplay
from bloomish.runtime.simulation.explain.counterexample_search import (
    example_variants,
    find_confirmed_example,
    invented_examples,
)
from bloomish.runtime.simulation.explain.reachable_states import StateTour
from bloomish.runtime.simulation.services.reference_machine import Machine
from bloomish.runtime.simulation.world.generated_value_names import ValueNames

QUESTIONS = 3
"""For each operation, counterexamples are sought for at most this many prover questions."""
EXAMPLE_STEPS = 3_000_000
"""The budget of solver steps for all counterexamples of one service."""
FIX_STEPS = 5_000_000
"""The budget of solver steps for all fixes of one service."""
UNFINISHED = "the search for a fix has used up its steps; `bloomish check --thorough` completes it"

Share = Callable[[], AbstractContextManager[None]]
"""Returns a context manager within which the solver may spend a part of its budget of steps."""


def explain_service(service: Compiled) -> Explained:
    """Return the class of each operation, and why.  Raise BloomishError for an outdated plan."""
    return ServiceExplainer(service).full_report()


class ServiceExplainer:
    """Makes the report on a service: first the classes of operations and the costs, then fixes.

    With `thorough`, the solver has no limit on its steps.  Without `invents`, no counterexample is
    sought among invented calls, which takes long and decides no class.
    """

    def __init__(
        self,
        service: Compiled,
        thorough: bool = False,
        warnings: tuple[str, ...] = (),
        invents: bool = True,
    ) -> None:
        self._service = service
        self._thorough = thorough
        self._warnings = warnings
        self._invents = invents
        self.prover = Prover(Written(service.program), remembers=True)
        self._is_split = self.prover.written.service.partition is not None
        self.machine = Machine(service.program, service.externals)
        self.elements = ElementGenerator(self.machine.values)
        self.timed = frozenset(filter(self._reads_the_time, self.prover.calls))
        self._nouns = ValueNames([self.machine.program])
        self._tour = StateTour(self.machine, self._nouns)
        self._witness = cache(self._cached_counterexample)
        self._on_tour = cache(self._tour_counterexample)
        self._is_cacheable = bool(fingerprint_functions([(service.program, service.externals)]))
        """Whether the functions that calls run give the same results in every process."""
        self._functions_of = cache(self._digest_of_functions)
        if self._is_cacheable:
            self.prover.is_refuted = self._is_refuted

    @cached_property
    def plan(self) -> ServicePlan:
        return plan_service(self._service, self.prover)

    def explain_classes(self) -> Explained:
        """Return the classes with their counterexamples, and the costs, but no fixes."""
        return self._classes

    @cached_property
    def _classes(self) -> Explained:
        written = self.prover.written
        costs = notes_on_program(self._service.program, self._service.externals)
        omissions = omission_notes(written)
        early = self.plan.free | self.plan.escrow
        warnings = (*self._warnings, *filter_ignored_warnings(not_free_errors(written, early)))
        if self._is_split:
            split = replace(explain_operations(written), warnings=warnings, costs=costs)
            return _with_wrong_results(replace(split, omissions=omissions), written)
        found = {
            name: self._basic_explanation(operation)
            for name, operation in written.operations.items()
        }
        names = [
            name for name in self._ordered_operations() if not written.operations[name].ordered
        ]
        for name in iterate_with_progress("classing", names):
            # Decide first, outside the budget, so that a cached plan does not change what the
            # budget pays for.
            classify_operation(self.prover, name)
        budget = self._solver_budget(EXAMPLE_STEPS)
        for done, name in enumerate(iterate_with_progress("explaining", names)):
            share = partial(budget.allot_share, len(names) - done)
            found[name] = self._add_timestamp_reason(found[name]) or self._add_reason_not_free(
                found[name], share
            )
        local = (one.name for one in written.operations.values() if one.kind == "query")
        alone = {name for name in (*early, *local) if is_offline(written, name)} | self.plan.escrow
        warnings += (*filter_ignored_warnings(revocation_warnings(written, alone)),)
        classes = Explained(written.program, tuple(found.values()), self.plan.file, warnings, costs)
        return _with_wrong_results(replace(classes, omissions=omissions), written)

    def full_report(self, only: Container[str] | None = None) -> Explained:
        """Return the whole report.  With `only`, fixes are sought just for these operations."""
        found = {
            explanation.operation.name: explanation for explanation in self._classes.operations
        }
        budget = self._solver_budget(EXAMPLE_STEPS)
        names = [name for name in self._ordered_operations() if only is None or name in only]
        stamped = [name for name in names if self._add_timestamp_reason(found[name])]
        for done, name in enumerate(iterate_with_progress("explaining", stamped)):
            share = partial(budget.allot_share, len(stamped) - done)
            found[name] = self._add_reason_not_free(replace(found[name], rule=None), share)
        budget = self._solver_budget(FIX_STEPS)
        for done, name in enumerate(iterate_with_progress("seeking a fix for", names)):
            found[name] = self._add_fixes(
                found[name], partial(budget.allot_share, len(names) - done)
            )
        for name in iterate_with_progress(
            "trying again for", [name for name in names if found[name].advice == UNFINISHED]
        ):
            if budget.steps > 0:  # the other searches have left some steps
                found[name] = self._add_fixes(found[name], partial(budget.allot_share, 1))
        return replace(self._classes, operations=tuple(found.values()))

    def _ordered_operations(self) -> list[str]:
        """Return the ordered operations that a change of the service might make free."""
        operations = self.prover.written.operations
        ordered = (
            name
            for name, operation_decision in self.plan.decisions.items()
            if operation_decision.word == "ordered"
        )
        return [
            name for name in ordered if operations[name].kind == "operation" and not self._is_split
        ]

    def _solver_budget(self, steps: int) -> SolverBudget:
        return SolverBudget(math.inf if self._thorough else steps)

    def _reads_the_time(self, name: str) -> bool:
        """Return whether the rules of an operation use the time for anything but storing it."""
        faults = self.prover.stamps.faults(name)
        due = self.prover.footprints.rules.get(f"{name}.due", ())
        return any(mentions(rule, ir.Now) for rule in (*due, *(rule for rule, _, _ in faults)))

    def _basic_explanation(self, operation: ir.Operation) -> OperationExplanation:
        name = operation.name
        span = self.prover.written.collections[operation.name].span
        is_alone = is_offline(self.prover.written, name)
        if operation.kind == "query":
            bounded = f"answered from its replica, by rows at most {FRESH_SECONDS:g} s old"
            reason = "answered at once, from its replica" if is_alone else bounded
            return OperationExplanation(operation, "query", reason, span)
        plain = OperationExplanation(operation, *self.plan.decisions[name], span)
        if plain.word == "free" and not is_alone:
            return replace(plain, reason=WAITS)
        if plain.word == "escrow":
            return replace(plain, notes=(f"without rights it uses the log; {COST}",))
        return plain

    def _operation_prover(self, name: str) -> Prover:
        """Return the prover for an operation.

        If the operation lowers a counter with escrow, the prover ignores that counter's bound,
        because escrow keeps the bound without ordering.
        """
        lowered = self.prover.lowered_counters(name, escrow_counters(self.prover.written))
        return self.prover.with_escrow() if lowered else self.prover

    def _add_fixes(self, found: OperationExplanation, share: Share) -> OperationExplanation:
        operation = found.operation
        fixes = OperationFixes(
            self._operation_prover(operation.name), self.plan.free | self.plan.escrow
        )
        notes = dict.fromkeys((*fixes.escrow_notes(operation.name), *found.notes))
        found = replace(found, fixes=(), advice="", notes=tuple(notes))
        try:
            with share():
                for fix in chain(fixes.cheapest_fix(operation), fixes.escrow_fixes(operation)):
                    found = replace(found, fixes=(*found.fixes, fix))
                if found.fixes:
                    return found
                if operation.ordered:
                    found = self._add_reason_not_free(found, nullcontext)
                return replace(found, advice=fixes.ordered_operation_advice(found))
        except OutOfSteps:
            return replace(found, advice=UNFINISHED)

    def _add_timestamp_reason(self, found: OperationExplanation) -> OperationExplanation | None:
        """Add the rule that needs the time, if that alone has decided the class; else None."""
        name = found.operation.name
        if found.operation.ordered or stale_writes(self.prover.written, name):
            return None
        return next(
            (replace(found, rule=rule) for rule, _, _ in self.prover.stamps.faults(name)), None
        )

    def _add_reason_not_free(
        self, found: OperationExplanation, share: Share
    ) -> OperationExplanation:
        """Add the reason why an operation cannot be free, even if it is declared as ordered."""
        name = found.operation.name
        prover = self._operation_prover(found.operation.name)
        for table in stale_writes(prover.written, name):
            return replace(found, rule=prover.footprints.of(name).changes[table][0].rule)
        if prover.never_succeeds(name):
            rules = prover.written.operation_rules(name)
            refusals = [rule for rule in rules if rule.head == part_name(name, REFUSE)]
            invariants = prover.footprints.of(name).invariants
            return replace(found, rules=tuple(refusals or rules), invariants=invariants)
        questions = []
        obstacles = islice(prover.obstacles(name), QUESTIONS)
        # The first obstacle has decided the class, and its example is cached.  So it is free.
        is_decisive = not (found.operation.ordered or any(self.prover.stamps.faults(name)))
        limits = (nullcontext, share) if is_decisive else (share,)
        for limit in limits:
            with suppress(OutOfSteps), limit():
                obstacles_to_try = obstacles if limit is share else islice(obstacles, 1)
                for question, _ in obstacles_to_try:
                    questions.append(question)
                    if witness := self._witness(prover, question.canonical_form()):
                        return _add_witness(found, prover, question, witness)
        for rule, _, _ in self.prover.stamps.faults(name):
            return replace(found, rule=rule)
        return _add_cause(found, prover, questions[0]) if questions else found

    def _digest_of_functions(self, operation: str) -> str | None:
        """Return a digest of the functions that a call may run, also in views and invariants."""
        written = self.prover.written
        own = written.operation_rules(operation)
        read = (atom.collection for rule in own for atom in atoms_of(rule))
        views = (*read, part_name(operation, DUE), *written.invariants)
        program = replace(written.program, rules=(*own, *written.transitive_view_rules(views)))
        return fingerprint_functions([(program, self._service.externals)])

    def _functions_asked_about(self, question: PairQuestion) -> str:
        return f"{self._functions_of(question.operation)} {self._functions_of(question.other)}"

    def _is_refuted(self, question: PairQuestion) -> bool:
        what = f"refuted {self._functions_asked_about(question)}"
        return bool(
            self.prover.cached_result(what, question, lambda: bool(self._on_tour(question)))
        )

    def _tour_counterexample(self, question: PairQuestion) -> ConflictExample | None:
        story = CounterexampleReplay(self.machine, question.condition, self.timed).describe_failure
        return next(filter(story, self._tour.call_pairs(question.operation, question.other)), None)

    def _cached_counterexample(
        self, prover: Prover, question: PairQuestion
    ) -> ConflictWitness | None:
        """Return the counterexample for a question, from the cache if the functions allow that."""
        if not self._is_cacheable:
            return self._find_counterexample(prover, question)

        def sought() -> object:
            return (found := self._find_counterexample(prover, question)) and astuple(found)

        what = f"witness {self._invents} {self._functions_asked_about(question)}"
        if (data := prover.cached_result(what, question, sought)) is None:
            return None
        condition, state, (first, second), story, refusal = data
        return ConflictWitness(condition, tuple(state), (first, second), story, refusal)

    def _candidate_examples(
        self, prover: Prover, question: PairQuestion
    ) -> Iterator[ConflictExample]:
        """Yield the examples that are worth a replay, the cheaper ones first."""
        if prover.survives_quick_solve(question):
            yield from filter(None, [self._on_tour(question)])
        solved = prover.examples(question, lambda type_: self.elements.small_elements(type_)[-1])
        yield from example_variants(self.machine, islice(solved, 1))
        yield from filter(None, [self._on_tour(question)])
        yield from example_variants(self.machine, solved)
        if self._invents:
            yield from invented_examples(self.machine, question.operation, question.other)

    def _find_counterexample(
        self, prover: Prover, question: PairQuestion
    ) -> ConflictWitness | None:
        replay = CounterexampleReplay(self.machine, question.condition, self.timed)
        examples = self._candidate_examples(prover, question)
        found = find_confirmed_example(self.machine, self._nouns, examples, replay.describe_failure)
        if found is None:
            return None
        is_unstable = question.condition == "commuting" and replay.changes_the_outcome(found)
        return ConflictWitness(
            "stable" if is_unstable else question.condition,
            tuple(replay.rows(self.machine.state(found.state))),
            (replay.call_text(found, found.g), replay.call_text(found, found.f)),
            replay.describe_failure(found),
            replay.refusal_reason(found),
        )


def _with_wrong_results(service: Explained, written: Written) -> Explained:
    """Add the warnings about wrong results.  Each is also a note on its operation."""
    warnings = list(service.warnings)
    operations = []
    for explanation in service.operations:
        operation = explanation.operation
        found = filter_ignored_warnings(
            (*skipped_tie_warnings(written, operation), *unstable_key_warnings(written, operation))
        )
        warnings += found
        operations.append(replace(explanation, notes=(*explanation.notes, *found)))
    return replace(service, operations=tuple(operations), warnings=tuple(warnings))


def _add_witness(
    found: OperationExplanation, prover: Prover, question: PairQuestion, witness: ConflictWitness
) -> OperationExplanation:
    if witness.condition != question.canonical_form().condition:  # more than a race
        is_own = question.canonical_form().operation == found.operation.name
        question = question._replace(condition="stable" if is_own else "harmless")
    breaks = BREAKS[question.condition].format(other=question.other)
    reason = found.reason if found.operation.ordered else breaks
    witness = replace(witness, condition=question.condition)
    return _add_cause(replace(found, reason=reason, witness=witness), prover, question)


def _add_cause(
    explanation: OperationExplanation, prover: Prover, question: PairQuestion
) -> OperationExplanation:
    cause = find_conflict_cause(
        prover.footprints, question, explanation.witness.refusal if explanation.witness else None
    )
    unknown = () if explanation.witness else cause.unknown
    return replace(
        explanation,
        other=question.other,
        rules=cause.rules,
        invariants=cause.invariants,
        unknown=unknown,
    )
