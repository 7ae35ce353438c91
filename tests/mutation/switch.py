"""Tells the product which of the mutants in its text is switched on."""

from __future__ import annotations

import ast
import os
from pathlib import Path

VARIABLE = "BLOOMISH_MUTANT"
"""Hands the number of the mutant to the processes that a test starts."""

reached: set[int] = set()
_chosen = int(os.environ.get(VARIABLE, "-1"))


def choose(number: int) -> None:
    """Switch a mutant on."""
    global _chosen
    _chosen = number
    os.environ[VARIABLE] = str(number)


def is_on(number: int) -> bool:
    """Return whether this mutant shall run, and note that its statement was reached."""
    reached.add(number)
    return number == _chosen


def condition(value: object, number: int, neutral: bool) -> object:
    """Return the value of a condition, or the neutral one if this mutant leaves it out.

    A test can only notice the mutant where the two differ. So only then is it reached.
    """
    return neutral if value is not neutral and is_on(number) else value


def write_with_switches(file: Path, module: ast.Module) -> None:
    """Write a module that calls the functions above, under the name `_switch`."""
    # Only the docstring and the import from `__future__` must come earlier.
    first = next(n for n, one in enumerate(module.body) if not _is_preamble(one))
    module.body[first:first] = ast.parse(f"import {__name__} as _switch").body
    file.write_text(ast.unparse(module))


def _is_preamble(statement: ast.stmt) -> bool:
    return isinstance(statement, ast.Expr) or getattr(statement, "module", "") == "__future__"
