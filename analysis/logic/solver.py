"""The call of z3, and the cache of its answers.

Each question gets a new context, a fixed seed, and a limit on the solver's steps instead of on
time.  So the answer is the same in every process, and on a busy machine.

That limit does not cover the reading of a question, during which z3 expands each defined function.
A question that would grow too long by this is not asked, and counts as having reached the limit.
"""

from contextlib import suppress
from functools import cache
from hashlib import blake2b
from importlib.util import find_spec
from pathlib import Path
from typing import Any, Literal, NamedTuple, cast

from bloomish.analysis.cache_folder import cache_folder
from bloomish.analysis.logic.smt_formulas import FALSE, Term, Theory, expanded_length
from bloomish.analysis.logic.solver_cache_file import answer_file
from bloomish.analysis.logic.solver_watchdog import interrupt_on_timeout

Result = Literal["unsat", "sat", "unknown", "stuck", "no solver"]
Search = Literal["plain", "narrow", "wide"]
"""How z3 searches.  "narrow" and "wide" simplify the formulas first, and "narrow" instantiates
fewer quantifiers."""
_ANSWER = r"(?:unsat|sat|unknown|stuck) \d+"
LONGEST_EXPANSION = 30_000_000
"""The most characters of a question with its definitions expanded.  z3 reads these in a second."""


class SolverAnswer(NamedTuple):
    """What the solver says, and how many steps it took.  Only "unsat" is a proof."""

    result: Result
    steps: int = 0


def solve(theory: Theory, goal: Term, rlimit: int, search: Search = "plain") -> SolverAnswer:
    """Return whether the axioms and the goal can hold together, within `rlimit` steps."""
    if goal == FALSE:
        return SolverAnswer("unsat")
    script = theory.script((*theory.axioms, goal))
    # Before the cache, which may have the answer from a release without this limit.
    if expanded_length(script) > LONGEST_EXPANSION:
        return SolverAnswer("unknown", rlimit)
    digest = blake2b(f"{rlimit} {search}\n{script}".encode(), digest_size=16).hexdigest()
    known = answer_file(cache_folder() / f"answers-{solver_version()}.txt", _ANSWER)
    # The playground has no solver, only cached answers.
    if not solver_version() and known.get(digest) is None:
        return SolverAnswer("no solver")
    line = known.get_or_compute(digest, lambda: "{} {}".format(*run_z3(script, rlimit, search)[0]))
    result, steps = line.split()
    return SolverAnswer(cast(Result, result), int(steps))


@cache
def solver_version() -> str:
    """Return the version of z3, or "" without it."""
    if (spec := find_spec("z3")) is not None and spec.origin is not None:
        for beside in Path(spec.origin).parents[1].glob("z3_solver-*.dist-info"):
            return beside.stem.removeprefix("z3_solver-")
    from importlib import metadata  # late: each node of a service would wait for this import

    with suppress(metadata.PackageNotFoundError):
        return metadata.version("z3-solver")
    return ""


def run_z3(script: str, rlimit: int, search: Search = "plain") -> tuple[SolverAnswer, Any]:
    """Return the answer of z3, and its solver."""
    import z3  # late: it takes a tenth of a second, and the cache may know all answers

    context = z3.Context()
    # Without relevancy, the solver instantiates quantifiers for all terms, and proves more.
    options = {"relevancy": 2 if search == "narrow" else 0, "random_seed": 0}
    if search == "plain":
        solver = z3.SimpleSolver(ctx=context)
        solver.set(**options)
    else:
        steps = ["simplify", "qe-light"]
        steps += ["nnf", *steps] if search == "narrow" else []
        smt = z3.With(z3.Tactic("smt", context), **options)
        solver = z3.Then(*steps, smt, ctx=context).solver()
    solver.set(rlimit=rlimit)
    solver.from_string(script)
    with interrupt_on_timeout(context.interrupt, rlimit) as stuck:
        result = str(solver.check())
    if result == "unknown" and stuck.is_set():
        return SolverAnswer("stuck", 50 * rlimit), solver
    if result == "unknown" and "keyboard" in solver.reason_unknown():
        raise KeyboardInterrupt
    count = dict(iter(solver.statistics())).get("rlimit count", 0)
    return SolverAnswer(cast(Result, result), int(count)), solver
