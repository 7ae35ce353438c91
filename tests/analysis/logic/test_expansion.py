"""The solver gets no question whose definitions expand beyond a limit."""

import pytest

from bloomish.analysis.logic import solver
from bloomish.analysis.logic.smt_formulas import Theory, and_, compare, not_

STEPS = 10_000


def doubling(theory, depth):
    """Return a predicate whose expansion doubles with each level."""
    x = theory.new_variable()
    left, right = (theory.declare_function(["Real"], "Real") for _ in range(2))
    holds = theory.define_function([x], compare("<", x, left(x)))
    for _ in range(depth):
        holds = theory.define_function([x], and_(holds(left(x)), holds(right(x))))
    return holds


def test_a_question_with_a_short_expansion_is_answered():
    theory = Theory()
    claim = doubling(theory, 4)(theory.constant())
    assert solver.solve(theory, and_(claim, not_(claim)), STEPS).result == "unsat"


@pytest.mark.parametrize("is_used", [True, False])
def test_a_question_with_a_long_expansion_reaches_the_limit_unread(is_used, monkeypatch):
    monkeypatch.setattr(solver, "run_z3", None)
    theory = Theory()
    holds, constant = doubling(theory, 60), theory.constant()
    goal = holds(constant) if is_used else compare("<", constant, theory.constant())
    assert solver.solve(theory, goal, STEPS) == ("unknown", STEPS)
