"""Models of a formula, from which services make examples.  No verdict depends on this file."""

from collections.abc import Sequence
from decimal import Decimal
from fractions import Fraction
from typing import Any

from bloomish.analysis.logic.smt_formulas import Term, Theory, apply_symbol
from bloomish.analysis.logic.solver import run_z3, solve
from bloomish.ir.scalars import BY_NAME, EXACT


class SolverModel:
    """An interpretation in which a goal holds.  It may be unreachable: replay it before use."""

    def __init__(self, theory: Theory, model: Any) -> None:
        self._theory = theory
        self._model = model

    def values(self, terms: Sequence[Term]) -> list[bool | Fraction | None]:
        """Return the values of terms without free variables; None if z3 cannot compute one."""
        import z3

        script = self._theory.script(apply_symbol("=", term, term) for term in terms)
        parsed = z3.parse_smt2_string(script, ctx=self._model.ctx)
        return [
            _to_python_value(self._model.eval(equation.arg(0), model_completion=True))
            for equation in parsed
        ]

    def sorted_numerals(self) -> list[Fraction]:
        """Return the numerals in the model, sorted: candidates for the values of its rows."""
        import z3

        waiting = []
        seen = set()
        found = set()
        for symbol in self._model.decls():
            meaning = self._model[symbol]
            if isinstance(meaning, z3.FuncInterp):
                *entries, otherwise = meaning.as_list()
                waiting += [otherwise, *(part for entry in entries for part in entry)]
            else:
                waiting.append(meaning)
        while waiting:
            term = waiting.pop()
            if term is not None and term.get_id() not in seen:
                seen.add(term.get_id())
                if isinstance(value := _to_python_value(term), Fraction):
                    found.add(value)
                waiting += term.children()
        return sorted(found)


def _to_python_value(term: Any) -> bool | Fraction | None:
    import z3

    if z3.is_true(term) or z3.is_false(term):
        return bool(z3.is_true(term))
    if z3.is_int_value(term) or z3.is_rational_value(term):
        return Fraction(term.as_string())
    return None


def find_model(theory: Theory, goal: Term, rlimit: int) -> SolverModel | None:
    """Return a model of the axioms and the goal, if the solver finds one.  It is not cached."""
    if solve(theory, goal, rlimit).result != "sat":
        return None
    answer, solver = run_z3(theory.script((*theory.axioms, goal)), rlimit)
    return SolverModel(theory, solver.model()) if answer.result == "sat" else None


def scalar_near(name: str, point: Fraction) -> object:
    """Return the value of the scalar type `name` that is nearest to a model's number `point`."""
    scalar = BY_NAME[name]
    try:
        if scalar.cls is Decimal:
            return scalar.normalise(EXACT.scaleb(round(point * 10**6), -6))
        return scalar.of_number(round(point))
    except ValueError, OverflowError:
        return scalar.example(0)
