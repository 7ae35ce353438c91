"""The call of z3, and the cache of its answers.

Each question gets a new context, a fixed seed, and a limit on the solver's steps instead of on
time.  So the answer is the same in every process, and on a busy machine.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress
from fractions import Fraction
from functools import cache
from hashlib import blake2b
from importlib import metadata
from pathlib import Path
from typing import Any, Literal, NamedTuple, cast

from bloomish.analysis.cache_folder import cache_folder
from bloomish.analysis.logic.formulas import FALSE, Term, Theory, apply

Result = Literal["unsat", "sat", "unknown", "no solver"]
CACHE_BYTES = 4_000_000
"""A cache file of this size is started anew."""

Search = Literal["plain", "narrow", "wide"]
"""How z3 searches.  The last two simplify first, and "narrow" instantiates fewer quantifiers."""


class Answer(NamedTuple):
    """What the solver says, and how many steps it took.  Only "unsat" is a proof."""

    result: Result
    steps: int = 0


STUCK = Answer("unknown", 10_000_000)
"""Rarely, z3 works on without counting steps.  It is stopped after some 50 times the usual time."""


def solve(theory: Theory, goal: Term, rlimit: int, search: Search = "plain") -> Answer:
    """Return whether the axioms and the goal can hold together, within `rlimit` steps."""
    if goal == FALSE:
        return Answer("unsat")
    script = theory.script((*theory.axioms, goal))
    if (
        search != "plain" and _unfolded(script) > rlimit
    ):  # z3 does not count the steps that reading it takes
        return Answer("unknown")
    digest = blake2b(f"{rlimit} {search}\n{script}".encode(), digest_size=16).hexdigest()
    file = _cache_file()
    known = _answers(file)
    if digest not in known:
        if not solver_version():
            return Answer("no solver")
        known[digest] = answer = _run(script, rlimit, search)[0]
        if answer == STUCK:
            return answer
        with suppress(OSError):
            file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            with file.open("a") as lines:
                lines.write(f"{digest} {answer.result} {answer.steps}\n")
    return known[digest]


def _unfolded(script: str) -> int:
    """Return the length that a script has once its definitions are written out."""
    lengths: dict[str, int] = {}
    total = 0
    for line in script.splitlines():
        length = len(line) + sum(lengths.get(name, 0) for name in re.findall(r"\bd\d+", line))
        if line.startswith("(define-fun d"):
            lengths[line.split()[1]] = length
        elif line.startswith("(assert"):
            total += length
    return total


@cache
def solver_version() -> str:
    """Return the version of z3, or "" without it."""
    try:
        return metadata.version("z3-solver")
    except metadata.PackageNotFoundError:
        return ""


def _cache_file() -> Path:
    return cache_folder() / f"answers-{solver_version()}.txt"


@cache
def _answers(file: Path) -> dict[str, Answer]:
    """Return the answers in a cache file.  A damaged line is left out."""
    known = {}
    with suppress(OSError):
        if file.stat().st_size > CACHE_BYTES:
            file.unlink()
        for line in file.read_text("ascii", "replace").splitlines():
            match line.split():
                case [digest, "unsat" | "sat" | "unknown" as result, steps] if steps.isdigit():
                    known[digest] = Answer(cast(Result, result), int(steps))
    return known


def _run(script: str, rlimit: int, search: Search = "plain") -> tuple[Answer, Any]:
    import z3  # late: it takes a tenth of a second, and the cache may know all answers

    context = z3.Context()
    # Without relevancy, the solver instantiates quantifiers for all terms, and proves more.
    options = {"relevancy": 2 if search == "narrow" else 0, "random_seed": 0}
    if search == "plain":
        solver = z3.SimpleSolver(ctx=context)
        solver.set(**options)
    else:
        smt = z3.With(z3.Tactic("smt", context), **options)
        steps = ["simplify", "qe-light"]
        steps += ["nnf", *steps] if search == "narrow" else []
        solver = z3.Then(*steps, smt, ctx=context).solver()
        solver.set(timeout=10_000 + rlimit // 30)
    solver.set(rlimit=rlimit)
    solver.from_string(script)
    result = str(solver.check())
    if result == "unknown" and "keyboard" in solver.reason_unknown():
        raise KeyboardInterrupt
    if result == "unknown" and "timeout" in solver.reason_unknown():
        return STUCK, solver
    statistics = solver.statistics()
    steps = dict(iter(statistics)).get("rlimit count", 0)
    return Answer(cast(Result, result), int(steps)), solver


class Model:
    """An interpretation in which a goal holds.  It may be unreachable: replay it before use."""

    def __init__(self, theory: Theory, model: Any) -> None:
        self._theory = theory
        self._model = model

    def values(self, terms: Sequence[Term]) -> list[bool | Fraction | None]:
        """Return the values of terms without free variables; None if z3 cannot compute one."""
        import z3

        script = self._theory.script(apply("=", term, term) for term in terms)
        parsed = z3.parse_smt2_string(script, ctx=self._model.ctx)
        return [_python(self._model.eval(one.arg(0), model_completion=True)) for one in parsed]

    def numbers(self) -> list[Fraction]:
        """Return the numerals in the model, sorted: candidates for the values of its rows."""
        import z3

        waiting, seen, found = [], set(), set()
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
                if isinstance(value := _python(term), Fraction):
                    found.add(value)
                waiting += term.children()
        return sorted(found)


def _python(term: Any) -> bool | Fraction | None:
    import z3

    if z3.is_true(term) or z3.is_false(term):
        return bool(z3.is_true(term))
    if z3.is_int_value(term) or z3.is_rational_value(term):
        return Fraction(term.as_string())
    return None


def model(theory: Theory, goal: Term, rlimit: int) -> Model | None:
    """Return a model of the axioms and the goal, if the solver finds one.  It is not cached."""
    if solve(theory, goal, rlimit).result != "sat":
        return None
    answer, solver = _run(theory.script((*theory.axioms, goal)), rlimit)
    return Model(theory, solver.model()) if answer.result == "sat" else None
