"""The five conditions under which an operation is free, and the questions that they ask.

Take any legal state, a call f of the operation, and any other call g.

1. Stable: if each succeeds there, f has the same outcome after g.
2. Harmless: the same, with f and g exchanged.
3. Commuting: if both write one key, they do the same to it, or they set different columns.
4. Independent: if g is `late`, and f succeeds after g, then f has the same outcome without g.
5.  Timeless: nothing depends on the time of f; see `timestamp_independence.py`.

An operation that is marked `late` need not meet conditions 2 and 3.  Only "unsat" is a proof.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import replace
from functools import cache, lru_cache, partial
from itertools import chain, islice
from typing import Any, NamedTuple
from typing import Literal as OneOf

from bloomish import ir
from bloomish.analysis.logic.smt_formulas import TRUE, Term, Theory, and_, compare, exists, not_
from bloomish.analysis.logic.value_encoding import UnsupportedRule
from bloomish.analysis.services.aggregate_axioms import ZERO
from bloomish.analysis.services.call_encoding import SymbolicOutcome
from bloomish.analysis.services.counterexamples import ROWS, ConflictExample, SmallModelReader
from bloomish.analysis.services.escrow_bounds import escrow_counters, lower_bound_invariants
from bloomish.analysis.services.premise_selection import theories_by_relevance
from bloomish.analysis.services.prover_cache import AnswerCache
from bloomish.analysis.services.read_write_sets import Footprints, are_only_additions
from bloomish.analysis.services.solver_budget import solve
from bloomish.analysis.services.stale_reads import stale_writes
from bloomish.analysis.services.state_encoding import ServiceEncoder, SymbolicState
from bloomish.analysis.services.timestamp_independence import TimestampColumns
from bloomish.checks.rule_types import RuleChecker
from bloomish.ir.service_structure import REFUSE, Written, part_name
from bloomish.ir.walk import atoms_of

QUICK = 60_000
"""The solver's steps for a first try at a question."""
SMALL = 200_000
"""The solver's steps for a small counterexample."""
RLIMIT = 400_000
"""The solver's steps for a proof.  A limit on time would make the classes depend on the machine."""
MANY = 4
"""If at least this many operations write a table, the prover first tries one question for all of
them: is the call stable however the table grows?"""
RACES = 3
"""The number of operations that are checked for a simple race before a long search for a proof
begins."""
REPLAYS = 4
"""The number of questions for which a counterexample is sought by running calls, at that moment."""

Condition = OneOf["stable", "harmless", "commuting", "independent"]
Claim = tuple[Term, Term]
"""Two formulas: what must be proved of a call in one state, and the same statement for the state in
which it is known to hold."""


class PairQuestion(NamedTuple):
    """Asks whether a condition holds between a call of `operation` and a call of `other`."""

    condition: Condition
    operation: str
    other: str

    def canonical_form(self) -> PairQuestion:
        """Return the canonical form of equivalent questions.  Its condition is never "harmless"."""
        if self.condition == "harmless":
            return PairQuestion("stable", self.other, self.operation)
        if self.condition == "commuting":
            return PairQuestion("commuting", *sorted(self[1:]))
        return self


class Obstacle(NamedTuple):
    """A question without a proof.  `result` is "sat", or says why the solver did not decide it."""

    question: PairQuestion
    result: str


class _CachingRuleChecker(RuleChecker):
    """Finds the types of each rule only once, because many questions translate it."""

    def __init__(self, program: ir.Program) -> None:
        super().__init__(program)
        self.infer_variable_types = cache(super().infer_variable_types)  # type: ignore[method-assign]


class Prover:
    """Asks the questions about one service, each once.  The invariants `without` are left out.

    With `remembers`, the answers are also cached on disk.
    """

    def __init__(
        self, written: Written, without: frozenset[str] = frozenset(), remembers: bool = False
    ) -> None:
        self.written = written
        self.without = without
        self.is_refuted: Callable[[PairQuestion], bool] = lambda question: False
        """Returns whether calls that were really run break the condition of a canonical question.
        Then no proof exists, and the search for one can be left out."""
        self.footprints = Footprints(written, without)
        self.stamps = TimestampColumns(self.footprints)
        self.calls = [
            name for name, operation in written.operations.items() if operation.kind != "query"
        ]
        self._checker = _CachingRuleChecker(self.footprints.program)
        self._results: dict[PairQuestion, str] = {}
        self._first_try = cache(self._cached_quick_check)
        self._races = cache(self._has_write_race)
        self._small = lru_cache(64)(self._encode_bounded)
        self._refuting: dict[PairQuestion, tuple[Prover, frozenset[str] | None]] = {}
        """Maps each refuted question to the prover that found the counterexample, and to the only
        tables that had rows in it."""
        self._writers = Counter(
            table for name in self.calls for table in self.footprints.of(name).changes
        )
        self._raises = cache(self._never_lowers)
        self._tolerates = cache(self._survives_growth)
        self.never_succeeds = cache(self._never_succeeds)
        self._without = cache(partial(Prover, written, remembers=remembers))
        crowded = sorted(table for table, writers in self._writers.items() if writers >= MANY)
        self._known = AnswerCache(self.footprints, crowded) if remembers else None

    def cached_result(self, what: str, question: PairQuestion, find_out: Callable[[], Any]) -> Any:
        """Return a result that depends only on the rules which a question reads, as JSON data."""
        if self._known is None:
            return find_out()
        return self._known.get_or_compute(f"{what} {question.condition}", question[1:], find_out)

    def with_late(self, marks: Mapping[str, bool]) -> Prover:
        """Return a prover for the same service, with the `late` marks changed as in `marks`.

        The two provers share their cached answers, because no answer depends on the marks.
        """
        service = self.written.service
        marked = (
            replace(operation, late=marks.get(operation.name, operation.late))
            for operation in service.operations
        )
        program = replace(self.written.program, service=replace(service, operations=tuple(marked)))
        other = Prover(Written(program), self.without)
        other._results = self._results
        other._first_try = self._first_try
        return other

    def with_escrow(self, more: Iterable[str] = ()) -> Prover:
        """Return a prover that ignores the lower bounds of the counters with `escrow=True`.

        It also ignores the lower bounds of the counters in `more`.
        """
        without = frozenset(
            lower_bound_invariants(self.written, {*escrow_counters(self.written), *more})
        )
        return self._without(without) if without else self

    def lowered_counters(self, name: str, counters: Iterable[str]) -> list[str]:
        """Return those of `counters` that a call of the operation `name` may lower."""
        written = self.footprints.of(name).changes.keys() & counters
        return [table for table in sorted(written) if not self._raises(name, table)]

    def is_free(self, name: str, late: bool | None = None) -> bool:
        """Return whether an operation meets all conditions.  `late` overrides its own mark."""
        if stale_writes(self.written, name) or any(self.stamps.faults(name)):
            return False
        return not any(self.obstacles(name, late))

    def obstacles(
        self, name: str, late: bool | None = None, among: Iterable[str] = ()
    ) -> Iterator[Obstacle]:
        """Yield the questions about an operation that have no proof.

        `late` overrides the operation's own mark.  `among` limits the other operations that it is
        compared with.
        """
        marked = {other for other in self.calls if self.written.operations[other].late}
        if late is not None:
            marked = marked | {name} if late else marked - {name}
        others = sorted(among or self.calls, key=lambda other: other != name)
        conditions: list[Condition] = ["stable"]
        conditions += () if name in marked else ("commuting", "harmless")
        questions = [
            PairQuestion(condition, name, other) for condition in conditions for other in others
        ]
        questions += (
            PairQuestion("independent", name, other) for other in others if other in marked
        )
        commuting = (question for question in questions if question.condition == "commuting")
        doubtful = (
            question
            for question in commuting
            if not self.footprints.operations_commute(*question[1:])
        )
        races = (
            question
            for question in islice(doubtful, RACES)
            if self._races(question.canonical_form())
        )
        likely = islice(self._prioritise_solver_questions(questions), REPLAYS)
        shortcuts = chain(
            (question for question in likely if self.is_refuted(question.canonical_form())), races
        )
        shortcut = None
        for question in questions:
            # Look for a counterexample before a long search for a proof, because one obstacle
            # makes all proofs useless.
            if not shortcut and self.survives_quick_solve(question):
                if shortcut := next(shortcuts, None):
                    yield Obstacle(shortcut, "sat")
            if question != shortcut:
                yield from self.unproved_questions([question])

    def survives_quick_solve(self, question: PairQuestion) -> bool:
        """Return whether a quick try of the solver leaves a question open."""
        return self._first_try(question.canonical_form())[0] == "unknown"

    def _prioritise_solver_questions(
        self, questions: Iterable[PairQuestion]
    ) -> Iterator[PairQuestion]:
        """Yield the questions that need the solver, first those in which a call may be refused."""
        needed = (
            question
            for question in questions
            if not self._is_proved_by_footprints(question.canonical_form())
        )
        pairs = (question for question in needed if question.condition != "independent")
        yield from sorted(
            pairs, key=lambda question: not self._may_refuse(question.canonical_form())
        )

    def _may_refuse(self, question: PairQuestion) -> bool:
        """Return whether one call changes a table that a `refuse` rule of the other call reads."""
        footprints = self.footprints
        condition, f, g = question
        rules = footprints.rules.get(part_name(f, REFUSE), ()) if condition == "stable" else ()
        read = footprints.tables(atom.collection for rule in rules for atom in atoms_of(rule))
        return not read.difference(footprints.of(f).stale).isdisjoint(footprints.of(g).changes)

    def _is_proved_by_footprints(self, question: PairQuestion) -> bool:
        """Return whether the tables that two calls read and write prove a condition."""
        footprints = self.footprints
        condition, f, g = question
        easy = {
            "stable": footprints.keeps_outcome_after,
            "commuting": footprints.operations_commute,
        }
        return easy.get(condition, footprints.reads_nothing_written_by)(f, g)

    def unproved_questions(self, questions: Iterable[PairQuestion]) -> Iterator[Obstacle]:
        """Yield the questions that have no proof."""
        for question in questions:
            canonical = question.canonical_form()
            if canonical not in self._results:
                self._results[canonical] = self._solver_result(canonical)
            if self._results[canonical] != "unsat":
                yield Obstacle(question, self._results[canonical])

    def _solver_result(self, question: PairQuestion) -> str:
        if self._first_try(question)[0] == "unsat":
            return "unsat"
        return str(self.cached_result("result", question, partial(self._solve_question, question)))

    def _cached_quick_check(self, question: PairQuestion) -> tuple[str, bool]:
        """Return the result of a quick try, and whether a "sat" may be due to an unknown total."""
        if self._is_proved_by_footprints(question):
            return "unsat", False
        tried = self.cached_result("try", question, partial(self._run_quick_check, question))
        result, has_totals, is_sparse = tried
        if is_sparse:
            self._refuting[question] = self, self._related_tables(question)
        return result, has_totals

    def _run_quick_check(self, question: PairQuestion) -> tuple[str, bool, bool]:
        """Make a quick try.  The last result says whether only tables that are near had rows."""
        condition, f, g = question
        for name in filter(self.never_succeeds, (f, g)):
            return f"the solver finds no call of {name} that succeeds", False, False
        if condition == "stable" and self._is_stable_under_growth(f, g):
            return "unsat", False, False
        try:
            machine, goal = self.violation_formula(question)
        except UnsupportedRule as why:
            return f"a rule has no translation: {why}", False, False
        result = solve(machine.theory, goal, QUICK)
        if result == "unknown" and (near := self._related_tables(question)) is not None:
            if (sparse := self._find_small_counterexample(question, near)) is not None:
                return "sat", sparse.has_totals, True
        return result, machine.has_totals, False

    def _find_small_counterexample(
        self, question: PairQuestion, tables: frozenset[str] | None
    ) -> ServiceEncoder | None:
        """Search for a counterexample with few rows, and return its `ServiceEncoder`, or None.

        The solver finds a small counterexample more easily than one of any size.
        """
        small, goal = self._small(question, ROWS, tables)
        return small.machine if solve(small.machine.theory, goal, SMALL) == "sat" else None

    def _has_write_race(self, question: PairQuestion) -> bool:
        """Return whether two calls write one key differently, ignoring invariants with totals."""
        relaxed = self._without(
            self.without.union(filter(self._has_totals, self.footprints.invariants))
        )

        def has_race() -> bool:
            if any(map(self.never_succeeds, question[1:])):
                return False
            try:
                return (
                    relaxed._find_small_counterexample(question, relaxed._related_tables(question))
                    is not None
                )
            except UnsupportedRule:
                return False

        if not self.cached_result("race", question, has_race):
            return False
        self._refuting[question] = relaxed, relaxed._related_tables(question)
        return True

    def _has_totals(self, invariant: str) -> bool:
        rules = self.written.transitive_view_rules([invariant])
        aggregates = (arg for rule in rules for arg in rule.args if isinstance(arg, ir.Aggregate))
        return any(aggregate.kind.counts or aggregate.kind.adds for aggregate in aggregates)

    def _solve_question(self, question: PairQuestion) -> str:
        result, has_totals = self._first_try(question)
        if result == "unknown" and self._find_small_counterexample(question, None) is not None:
            result = "sat"
        # In the default translation, a total treats a row with a changed column as a different
        # match. The translation of `keyed_table_encoding.py` does not, so it may find a proof.
        replaces = not all(
            map(are_only_additions, self.footprints.of(question.other).changes.values())
        )
        is_open = result == "unknown" or (result == "sat" and replaces and has_totals)
        if is_open and self.is_proved_by_key(question):
            return "unsat"
        if result == "unknown":
            machine, goal = self.violation_formula(question)
            result = solve(machine.theory, goal, RLIMIT, "wide")
            return solve(machine.theory, goal, RLIMIT) if result == "unknown" else result
        return result

    def is_proved_by_key(self, question: PairQuestion) -> bool:
        """Return whether `keyed_table_encoding.py` proves the claims, at once or one by one."""
        machine = ServiceEncoder(self.footprints, self._checker, by_key=True)
        given, claims = self._premises_and_claims(machine, question, lemmas=True)
        if solve(machine.theory, _negated_claims(given, claims), RLIMIT, "narrow") == "unsat":
            return True
        return all(_is_claim_proved(machine.theory, given, *claim) for claim in claims)

    def _is_stable_under_growth(self, f: str, g: str) -> bool:
        """Return whether `g` only adds to tables, and `f` is stable however these tables grow.

        If many operations write one table, this takes one question for each operation, instead of
        one for each pair.
        """
        changes = self.footprints.of(g).changes
        tables = tuple(sorted(self.footprints.of(f).reads.intersection(changes)))
        return (
            all(
                self._writers[table] >= MANY and are_only_additions(changes[table])
                for table in tables
            )
            and all(self._raises(g, table) for table in tables if table in self.written.counters)
            and self._tolerates(f, tables)
        )

    def _never_succeeds(self, operation: str) -> bool:
        """Return whether no call can succeed.  Then every proof about its success is vacuous."""
        return self._holds_of_a_success(operation, "fails", lambda machine, outcome: TRUE)

    def _never_lowers(self, operation: str, counter: str) -> bool:
        def negation(machine: ServiceEncoder, outcome: SymbolicOutcome) -> Term:
            key = machine.fresh_key(counter)
            return exists(key, compare("<", outcome.writes[counter].added_amount(*key), ZERO))

        return self._holds_of_a_success(operation, f"raises {counter}", negation)

    def _survives_growth(self, operation: str, tables: tuple[str, ...]) -> bool:
        def negation(machine: ServiceEncoder, outcome: SymbolicOutcome) -> Term:
            grown = SymbolicState({table: machine.grown_table(table) for table in tables})
            later = SymbolicOutcome(machine, outcome.call, grown)
            legal = machine.invariants_formula(
                outcome.footprint.invariants, grown
            )  # it reads all their tables
            return and_(
                legal, not_(and_(later.success_formula(), outcome.same_outcome_formula(later)))
            )

        return self._holds_of_a_success(operation, f"survives {tables}", negation)

    def _holds_of_a_success(
        self, name: str, what: str, negation: Callable[[ServiceEncoder, SymbolicOutcome], Term]
    ) -> bool:
        """Return whether a property is proved for every successful call in a legal state.

        `what` names the property, and `negation` builds the formula that it fails.
        """
        prove = partial(self._refutes_negation, name, negation)
        return bool(self._known.get_or_compute(what, [name], prove)) if self._known else prove()

    def _refutes_negation(
        self, name: str, negation: Callable[[ServiceEncoder, SymbolicOutcome], Term]
    ) -> bool:
        machine = ServiceEncoder(self.footprints, self._checker)
        start = SymbolicState()
        outcome = SymbolicOutcome(machine, machine.arbitrary_call(name), start)
        try:
            legal = machine.invariants_formula(self.footprints.constraining_invariants(name), start)
            goal = and_(legal, outcome.success_formula(), negation(machine, outcome))
        except UnsupportedRule:
            return False
        return solve(machine.theory, goal, QUICK) == "unsat"

    def examples(
        self, question: PairQuestion, other: Callable[[ir.Type], Any]
    ) -> Iterator[ConflictExample]:
        """Yield small states and two calls that may break a condition.

        `other` returns a sample value for a type whose values the translation treats as opaque.
        """
        question = question.canonical_form()
        first = (ROWS, *self._refuting.get(question, (self, None)))
        tries = dict.fromkeys((first, (ROWS, self, None), (ROWS + 1, self, None)))
        for rows, prover, tables in tries:
            try:
                small, goal = prover._small(question, rows, tables)
            except UnsupportedRule:
                return
            if solve(small.machine.theory, goal, SMALL * (rows - 1)) == "sat":
                yield from filter(None, [small.find_example(goal, SMALL * (rows - 1), other)])

    def _related_tables(self, question: PairQuestion) -> frozenset[str] | None:
        """Return the tables that two calls use, and those that their rows refer to.

        Return None if these are all tables.

        Most counterexamples need no other rows, and the invariants over the other tables slow the
        solver down.
        """
        footprints = self.footprints
        names = question[1:]
        rules = [rule for name in names for rule in footprints.operation_rules(name)]
        tables = footprints.tables(atom.collection for rule in rules for atom in atoms_of(rule))
        tables = tables.union(*(footprints.of(name).changes for name in names))
        all_tables = footprints.tables(
            invariants := footprints.constraining_invariants(*names, stale=True)
        )
        while (more := tables | footprints.tables_required_by(invariants, tables)) != tables:
            tables = more
        return None if all_tables <= tables else tables

    def _encode_bounded(
        self, question: PairQuestion, rows: int, tables: frozenset[str] | None
    ) -> tuple[SmallModelReader, Term]:
        machine, goal = self.violation_formula(question, rows, tables)
        return SmallModelReader(machine), goal

    def violation_formula(
        self, question: PairQuestion, rows: int = 0, tables: frozenset[str] | None = None
    ) -> tuple[ServiceEncoder, Term]:
        """Return the formula that two calls break the condition of a canonical question.

        Raise Unsupported if a rule has no translation.
        """
        machine = ServiceEncoder(self.footprints, self._checker, rows, filled=tables)
        return machine, _negated_claims(*self._premises_and_claims(machine, question))

    def _premises_and_claims(
        self, machine: ServiceEncoder, question: PairQuestion, lemmas: bool = False
    ) -> tuple[list[Term], list[Claim]]:
        """Return the premises of a canonical question, and the claims that must follow from them.

        With `lemmas`, an aggregate whose matches are proved to stay is translated only once.
        """
        start = SymbolicState()
        calls = [machine.arbitrary_call(name) for name in question[1:]]
        f, g = (SymbolicOutcome(machine, call, start) for call in calls)
        invariants = self.footprints.constraining_invariants(*question[1:], stale=machine.rows > 0)
        given = [
            *(machine.invariants_formula([invariant], start) for invariant in invariants),
            *g.success_conditions(),
        ]
        if question.condition == "commuting":
            return [*given, *f.success_conditions()], [(not_(f.race_formula(g)), TRUE)]
        later = SymbolicOutcome(machine, calls[0], g.state_after)
        known, asked = (f, later) if question.condition == "stable" else (later, f)
        met = known.success_conditions()
        given += met

        def twin(rule: ir.Rule, state: SymbolicState) -> SymbolicState | None:
            if state is not asked.state:
                return None
            lemma = machine.same_matches(rule, known.state, state)
            return known.state if _is_claim_proved(machine.theory, given, lemma) else None

        if lemmas:
            machine.twin = twin
        return given, [
            *zip(asked.success_conditions(), met, strict=True),
            (f.same_outcome_formula(later), TRUE),
        ]


def _negated_claims(given: Iterable[Term], claims: Iterable[Claim]) -> Term:
    return and_(*given, not_(and_(*(claim for claim, _ in claims))))


def _is_claim_proved(theory: Theory, given: list[Term], claim: Term, like: Term = TRUE) -> bool:
    """Return whether a claim is proved.

    Few premises are tried first, because needless premises only use up steps.
    """
    if claim in (TRUE, like):
        return True
    for smaller in theories_by_relevance(theory, given, and_(claim, like)):
        result = solve(smaller, not_(claim), SMALL, "narrow")
        if result == "unknown":
            result = solve(smaller, not_(claim), SMALL)
        if result == "unsat":
            return True
    return solve(theory, and_(*given, not_(claim)), RLIMIT, "narrow") == "unsat"
