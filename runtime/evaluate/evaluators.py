"""Chooses the evaluator that runs a program: the engine if it was built, else the reference."""

from __future__ import annotations

import os
import sys
import threading
from collections.abc import Mapping, Sequence
from contextlib import suppress
from importlib import import_module
from importlib.util import find_spec
from typing import TYPE_CHECKING, Literal

from bloomish.ir import Program
from bloomish.ir.errors import BloomishError
from bloomish.ir.python_references import Externals
from bloomish.runtime.evaluate.evaluator import Evaluator

if TYPE_CHECKING:
    from bloomish.runtime.evaluate.plan.plan_cache import PlanCache

Which = Literal["auto", "engine", "reference"]
ENGINE = "bloomish._engine"
VARIABLE = "BLOOMISH_EVALUATOR"
"""Environment variable that selects the evaluator when the caller passes "auto"."""


def is_engine_built() -> bool:
    """Return whether the Rust extension is installed.  Ask this before you import it."""
    if find_spec(ENGINE) is None:
        return False
    if ENGINE not in sys.modules and threading.current_thread() is not threading.main_thread():
        _load_engine_in_permanent_thread()
    return True


def _load_engine_in_permanent_thread() -> None:
    """Load the engine in a thread that never ends.

    The engine's allocator, mimalloc 3, treats the loading thread as the main thread.  If that
    thread ends, a later thread can crash at its first allocation.
    """
    loaded = threading.Event()

    def load() -> None:
        with suppress(ImportError):  # the caller's own import reports the error
            import_module(ENGINE)
        loaded.set()
        threading.Event().wait()

    threading.Thread(target=load, name="bloomish engine", daemon=True).start()
    loaded.wait()


def choose_evaluator(which: Which | str = "auto") -> Literal["engine", "reference"]:
    """Return the evaluator to use.  Raise BloomishError if it is the engine and was not built."""
    wanted = which if which != "auto" else os.environ.get(VARIABLE, "auto") or "auto"
    if wanted == "auto":
        return "engine" if is_engine_built() else "reference"
    if wanted == "engine":
        if not is_engine_built():
            raise BloomishError(
                "the engine (bloomish._engine) is not installed\n"
                "  help: build it with a Rust toolchain, or choose the reference evaluator"
            )
        return "engine"
    if wanted == "reference":
        return "reference"
    raise BloomishError(f"unknown evaluator {wanted!r}\n  help: choose engine, reference or auto")


def why_engine_is_unused(which: Which | str) -> str:
    """Return why a caller that asks for "auto" gets the reference evaluator, or ""."""
    if which != "auto":
        return ""
    if os.environ.get(VARIABLE) == "reference":
        return f"{VARIABLE} is set, so the slow reference evaluator runs this"
    if find_spec(ENGINE) is None:
        return "the engine is not built, so the slow reference evaluator runs this"
    return ""


def _fits_the_engine(program: Program) -> bool:
    """Return whether all rows have columns.  Dedalus allows `p()`, which the engine cannot hold."""
    return all(collection.columns for collection in program.collections)


def make_evaluator(
    program: Program,
    externals: Externals | None = None,
    *,
    node: str = "node-0",
    rosters: Mapping[str, Sequence[str]] | None = None,
    seed: int = 0,
    which: Which | str = "auto",
    plans: PlanCache | None = None,
) -> Evaluator:
    """Create an evaluator that runs `program` as the node `node`.

    `rosters` has the addresses of each role's nodes.  Evaluators with the same `plans` and rosters
    plan each program once.
    """
    externals = externals or Externals()
    rosters = rosters or {}
    # Each evaluator is imported only if it is used, which keeps start-up short.
    if choose_evaluator(which) == "engine" and _fits_the_engine(program):
        from bloomish.runtime.evaluate.native_evaluator import NativeEvaluator

        return NativeEvaluator(
            program, externals, node=node, rosters=rosters, seed=seed, plans=plans
        )
    from bloomish.runtime.evaluate.reference.evaluator import ReferenceEvaluator

    return ReferenceEvaluator(program, externals, node=node, rosters=rosters, seed=seed)
