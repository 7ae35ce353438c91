"""Finds the faults that break a program, or shows that none within the bounds do.

A program can fail in more ways than can be tried: each message may be lost, each node may crash at
any time.  But most faults cannot change a given result.  Lineage-driven fault injection (Alvaro,
Rosen, Hellerstein, "Lineage-driven Fault Injection", SIGMOD 2015) asks what a result was made from,
and tries only the faults that could break it.

The original method takes the lineage of one run, solves a formula, runs the program with the faults
of each solution, and begins again with the lineage of these runs.  With much negation that needs
very many runs: one run does not say what would have existed in another.  So this search takes the
lineage of all runs at once:

1. Run the program without faults.  Its *goals* are the rows of `post` at the end.
2. Compute for every row that can exist a formula over the faults (`symbolic_execution.py`).
3. For each goal, ask a solver for faults with which `pre` has the row and `post` has not.
4. If there are some, leave out those that are not needed, and run the program with the rest.

If there is no solution for any goal, no faults within the bounds break the program.

An example: node `a` sends a row to `b`, and sends it again after two ticks.  The row is at `b` in
the end unless both messages are lost, or `a` crashes before the first one.  So the solver finds
either the two losses or the crash.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field

from pysat.solvers import Solver

from bloomish import ir
from bloomish.ir.value_order import order_key
from bloomish.runtime.simulation.coverage import IdleRule, idle_rules
from bloomish.runtime.simulation.ldfi.boolean_circuit import FALSE
from bloomish.runtime.simulation.ldfi.compiled_program import compile_program
from bloomish.runtime.simulation.ldfi.execution import RecordedRun, run_all_ticks
from bloomish.runtime.simulation.ldfi.fault_model import (
    FaultBounds,
    FaultSet,
    InjectedFault,
    Progress,
    ignore_progress,
    sort_faults,
)
from bloomish.runtime.simulation.ldfi.pre_post_conditions import (
    check_specification,
    missing_goals,
    vacuity_reason,
)
from bloomish.runtime.simulation.ldfi.rule_compiler import Row
from bloomish.runtime.simulation.ldfi.symbolic_execution import SymbolicRun
from bloomish.runtime.simulation.world.property_collections import POST, PRE

_STEPS = 2_000
"""The number of steps between two reports of the solver."""


@dataclass(frozen=True, slots=True)
class FaultCounterexample:
    """A run that breaks the specification, and needs each of its faults for that."""

    faults: FaultSet
    missed: tuple[Row, ...]
    run: RecordedRun


@dataclass
class FaultSearchResult:
    """The result of a search.

    Without a counterexample, `complete` says whether all faults within the bounds are covered.
    """

    bounds: FaultBounds
    good: RecordedRun
    """The run without faults."""
    goals: tuple[Row, ...]
    counterexample: FaultCounterexample | None = None
    runs: int = 0
    steps: int = 0
    """How often the solver had to backtrack."""
    complete: bool = True
    untested: str = ""
    """Why no fault can break the specification, or ""."""
    idle: tuple[IdleRule, ...] = ()
    """The rules that fire in no run."""
    warnings: list[str] = field(default_factory=list)


class FaultSearch:
    """The search for faults that break one program."""

    def __init__(
        self,
        program: ir.Program,
        bounds: FaultBounds,
        limit: int | None = None,
        progress: Progress = ignore_progress,
    ) -> None:
        check_specification(program)
        self.code = compile_program(program)
        self.bounds = bounds
        self.limit = limit
        """The most steps of the solver."""
        self.progress = progress
        self.good = run_all_ticks(self.code, bounds)
        goals = sorted(self.good.rows(POST, bounds.eot), key=order_key)
        self.result = FaultSearchResult(bounds, self.good, tuple(goals), runs=1)
        self.result.untested = vacuity_reason(goals, self.good.rows(PRE, bounds.eot))

    def search(self) -> FaultSearchResult:
        """Look for faults that break a goal."""
        every = SymbolicRun(self.code, self.bounds, self.progress)
        self.result.idle = self.never_fired_rules(every.fired)
        pre, post = (every.rows(name, self.bounds.eot) for name in (PRE, POST))
        broken = {
            goal: every.gates.all_of((pre.get(goal, FALSE), -post.get(goal, FALSE)))
            for goal in self.result.goals
        }
        clauses = [
            *every.gates.defining_clauses(broken.values()),
            *every.faults.crash_bound_clauses(),
        ]
        with Solver(name="g4", bootstrap_with=clauses) as solver:
            for number, literal in enumerate(broken.values(), start=1):
                self.progress(f"row {number} of {len(broken)} of post")
                if self.has_solution(solver, [literal]):
                    broke = self.try_faults(self.minimize_faults(solver, literal, every))
                    assert broke, "the formulas of all runs disagree with a run"
                    break
                if not self.result.complete:
                    break
        return self.result

    def never_fired_rules(self, fired: set[str]) -> tuple[IdleRule, ...]:
        """Return the user's rules that fire in no run.

        The search delivers messages itself.  So a generated rule that would deliver a message
        counts as fired if such a message is sent.
        """
        program = self.code.program
        sent = {rule.head for rule in program.rules if rule.name in fired}
        delivering = {
            rule.name
            for rule in program.rules
            if rule.origin
            and any(isinstance(part, ir.Atom) and part.collection in sent for part in rule.body)
        }
        names = frozenset((program.name, rule) for rule in fired | delivering)
        return tuple(idle for idle in idle_rules((program,), names) if not idle.is_inserted)

    def has_solution(self, solver: Solver, assumptions: Iterable[int]) -> bool:
        """Return whether the solver has a solution.

        At the limit of steps, return False and mark the result as incomplete.
        """
        done = self.result.steps
        while True:
            budget = _STEPS if self.limit is None else min(_STEPS, self.limit - self.result.steps)
            if budget <= 0:
                self.result.complete = False
                self.result.warnings.append(f"stopped after {self.limit} steps, without an answer")
                return False
            solver.conf_budget(budget)
            found = solver.solve_limited(assumptions=list(assumptions))
            self.result.steps = solver.accum_stats()["conflicts"]
            if found is not None:
                return bool(found)
            self.progress(f"{self.result.steps - done:,} steps for this row")

    def minimize_faults(self, solver: Solver, goal: int, every: SymbolicRun) -> FaultSet:
        """Return the faults of the solver's solution, without the faults that are not needed."""
        faults = every.faults.faults_in_solution(solver.get_model())
        needed: set[InjectedFault] = set()
        while others := [fault for fault in sort_faults(faults) if fault not in needed]:
            fewer = every.faults.no_other_faults(faults - {others[-1]})
            if solver.solve(assumptions=[goal, *fewer]):
                faults = every.faults.faults_in_solution(solver.get_model())
            else:
                needed.add(others[-1])
        return faults

    def try_faults(self, faults: FaultSet) -> bool:
        """Run the program with these faults; keep the run if it breaks the specification."""
        self.result.runs += 1
        run = run_all_ticks(self.code, self.bounds, faults, self.good)
        missed = missing_goals(run, self.result.goals, self.bounds.eot)
        if missed:
            self.result.counterexample = FaultCounterexample(faults, tuple(missed), run)
        return bool(missed)
