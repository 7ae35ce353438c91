"""The calls of z3 for inductive invariants, whose questions have sorts of their own.

Each question gets a new context, a given seed, and a limit on the solver's steps.  So the answer is
the same in every process, and on a busy machine.
"""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from hashlib import blake2b
from typing import Any

from bloomish.analysis.cache_folder import cache_folder
from bloomish.analysis.logic.smt_formulas import Term
from bloomish.analysis.logic.solver import solver_version
from bloomish.analysis.logic.solver_cache_file import AnswerFile, answer_file
from bloomish.analysis.logic.solver_watchdog import interrupt_on_timeout
from bloomish.ir.errors import BloomishError

RESULTS = ("unsat", "sat", "unknown")
Points = Mapping[str, Mapping[tuple[str, ...], str]]
"""The values of symbols, for those arguments that the solver has looked at."""


def check_satisfiability(script: str, steps: int, seed: int) -> str:
    """Return "unsat" if the formulas of a script contradict each other, or "sat" or "unknown"."""
    digest = _query_digest(script, steps, seed)
    return _answer_cache().get_or_compute(
        digest, lambda: _check_sat(_make_solver(script, seed)[0], steps)
    )


def cached_result(script: str, steps: int, seed: int) -> str:
    """Return the result of `check_satisfiability` if it is in the cache, else "unknown"."""
    return _answer_cache().get(_query_digest(script, steps, seed)) or "unknown"


def _query_digest(script: str, steps: int, seed: int) -> str:
    return blake2b(f"{steps} {seed}\n{script}".encode(), digest_size=16).hexdigest()


def _answer_cache() -> AnswerFile:
    return answer_file(cache_folder() / f"inductions-{solver_version()}.txt", "|".join(RESULTS))


def _make_solver(script: str, seed: int) -> tuple[Any, Any]:
    """Return a solver with the formulas of a script, and a parser that knows its symbols."""
    if not solver_version():
        raise BloomishError("a proof needs the solver z3", fix="install the package z3-solver")
    import z3  # late: it takes a tenth of a second, and the cache may know all answers

    solver = z3.SimpleSolver(ctx=z3.Context())
    # A solver that first guesses "false" invents fewer rows.
    solver.set(random_seed=seed, phase_selection=0)
    parser = z3.ParserContext(solver.ctx)
    solver.add(parser.from_string(script))
    return solver, parser


def _check_sat(solver: Any, steps: int) -> str:
    solver.set(rlimit=steps)
    with interrupt_on_timeout(solver.ctx.interrupt, steps):
        result = str(solver.check())
    if result == "unknown" and "keyboard" in solver.reason_unknown():
        raise KeyboardInterrupt
    return result


class ModelSearch:
    """Finds models of a script whose sorts are finite, and narrows them step by step."""

    def __init__(self, script: str) -> None:
        self._solver, self._parser = _make_solver(script, 0)
        self._model: Any = None

    @contextmanager
    def temporary_scope(self) -> Iterator[None]:
        """Take back what a block has added."""
        before = self._solver.num_scopes()
        yield
        self._solver.pop(self._solver.num_scopes() - before)

    def add(self, script: str, steps: int) -> bool:
        """Add the formulas of a script if some model satisfies them, too.

        Return whether one does.
        """
        self._solver.push()
        self._solver.add(self._parser.from_string(script))
        if (model := self._find_model(steps)) is None:
            self._solver.pop()
            return False
        self._model = model
        return True

    def _find_model(self, steps: int) -> Any:
        return self._solver.model() if _check_sat(self._solver, steps) == "sat" else None

    def value(self, term: Term) -> str:
        """Return the value of a term in the last model: a numeral, or the name of a constant."""
        (equation,) = self._parser.from_string(f"(assert (= {term.text} {term.text}))")
        value = self._model.eval(equation.arg(0), model_completion=True)
        return str(value.as_string() if term.sort == "Int" else value.sexpr())


class PartialSearch(ModelSearch):
    """Finds partial models, which satisfy only the instances of quantifiers that triggers give."""

    def __init__(self, script: str) -> None:
        super().__init__(script)
        self._solver.set(mbqi=False)

    def _find_model(self, steps: int) -> Any:
        import z3

        result = _check_sat(self._solver, steps)
        is_saturated = result == "unknown" and "incomplete" in self._solver.reason_unknown()
        if result != "sat" and not is_saturated:
            return None
        # A compact model hides which points the solver has looked at.  The option is global.
        compact = z3.get_param("model.compact")
        z3.set_param("model.compact", False)
        try:
            return self._solver.model()
        except z3.Z3Exception:
            return None
        finally:
            z3.set_param("model.compact", compact)

    def last_model(self) -> Points:
        """Return the last model."""
        model = self._model

        def text(value: Any) -> str:
            return str(value.as_string() if value.sort().name() == "Int" else value.sexpr())

        def points(symbol: Any) -> dict[tuple[str, ...], str]:
            entries = model[symbol].as_list()[:-1] if symbol.arity() else [[model[symbol]]]
            return {tuple(map(text, arguments)): text(value) for *arguments, value in entries}

        return {symbol.name(): points(symbol) for symbol in model.decls()}
