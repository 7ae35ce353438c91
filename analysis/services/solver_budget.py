"""Limits the solver's steps in optional searches, such as the search for a fix.

The class of an operation never depends on such a search.

A remembered answer counts as many steps as it once took.  So a report does not depend on the cache.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass

from bloomish.analysis.logic import solver
from bloomish.analysis.logic.smt_formulas import Term, Theory

TRANSLATION = 30_000
"""What it costs to translate a question, in steps."""


class OutOfSteps(Exception):
    """A search has used up its part of the budget."""


@dataclass(slots=True)
class SolverBudget:
    """The steps that are left for some searches."""

    steps: float

    @contextmanager
    def allot_share(self, searches: int) -> Iterator[None]:
        """Give the `with` block an equal share of the remaining steps, among `searches` searches.

        A solver call in the block raises OutOfSteps once the share is used up.
        """
        given = self.steps / searches
        own = SolverBudget(given)
        before = _CURRENT.set(own)
        try:
            yield
        finally:
            _CURRENT.reset(before)
            if own.steps < given:
                self.steps -= given - own.steps


_CURRENT: ContextVar[SolverBudget | None] = ContextVar("budget", default=None)


def has_solver_budget() -> bool:
    """Return whether the solver works within a budget."""
    return _CURRENT.get() is not None


def solve(theory: Theory, goal: Term, rlimit: int, search: solver.Search = "plain") -> str:
    """Return the result of the solver.  Raise OutOfSteps inside a share that is used up."""
    budget = _CURRENT.get()
    if budget is not None and budget.steps <= 0:
        raise OutOfSteps
    answer = solver.solve(theory, goal, rlimit, search)
    if budget is not None:
        budget.steps -= TRANSLATION + min(answer.steps, rlimit)
    return answer.result
