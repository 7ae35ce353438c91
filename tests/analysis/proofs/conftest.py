import pytest

from bloomish.analysis.logic.smt_formulas import FALSE, TRUE
from bloomish.analysis.logic.solver import solve
from bloomish.analysis.proofs import kernel


@pytest.fixture
def consistent_axioms(monkeypatch):
    """Fail if the solver proves a goal because the axioms alone contradict each other."""

    def checked(theory, goal, rlimit, search):
        answer = solve(theory, goal, rlimit, search)
        if answer.result == "unsat" and goal != FALSE:
            assert solve(theory, TRUE, 20_000, search).result != "unsat"
        return answer

    monkeypatch.setattr(kernel, "solve", checked)
