"""Mutants of Python functions, made by mutmut.

All mutants of a sample are in the copy at once, each behind a switch. So the tests are imported
only once, and one run shows which test reaches which mutant. `trials.py` does the rest.
"""

from __future__ import annotations

import ast
import contextlib
import difflib
import json
import subprocess
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import zip_longest
from pathlib import Path
from typing import Any

from tests.mutation.conditions import dropped
from tests.mutation.copies import environment, fresh_copy
from tests.mutation.survivors import Mutant, equivalent

SETTINGS = """
[tool.mutmut]
source_paths = ["."]
# Texts are for people, so their wording is free.
disable_mutation_types = ["string"]
do_not_mutate_patterns = ["^ *(why|moment) = "]
"""
IMPORT = "from tests.mutation.switch import is_on as _is_on"

Change = tuple[Path, Callable[[], str]]
"""A file, and a function that returns its changed text."""


def run(
    place: str, tests: Sequence[str], sample: slice, conditions: bool = False
) -> tuple[list[Mutant], int]:
    """Try the mutants of a file or folder.  Return the survivors, and how many were tried."""
    changes = dropped if conditions else _changes
    tree = fresh_copy()
    with (tree / "pyproject.toml").open("a") as settings:
        settings.write(SETTINGS)
    with contextlib.chdir(tree):  # mutmut looks for its settings here
        files = sorted(Path(place).rglob("*.py")) or [Path(place)]
        mutants = plant([change for file in files for change in changes(file)][sample])
    verdicts = tree / "survivors.json"
    trials = [sys.executable, "-m", "tests.mutation.trials", str(len(mutants)), verdicts, *tests]
    if subprocess.run(trials, cwd=tree, env=environment(tree)).returncode:
        raise SystemExit("the tests fail without a mutant\nhelp: repair that first")
    return [mutants[number] for number in json.loads(verdicts.read_text())], len(mutants)


def _changes(file: Path) -> Iterator[Change]:
    """Yield what mutmut would change in the functions of a file."""
    from libcst import FunctionDef
    from mutmut.mutation.file_mutation import create_mutations

    module, mutations, _, _ = create_mutations(str(file), file.read_text())

    def text(one: Any) -> str:
        return module.deep_replace(one.original_node, one.mutated_node).code

    for one in mutations:
        if isinstance(one.contained_by_top_level_function, FunctionDef):
            yield file, partial(text, one)


def plant(changes: Iterable[Change]) -> list[Mutant]:
    """Write the changes into their files, and return them in the order of their switches.

    Leave out those that no test can notice, because a survivor takes the longest.
    """
    known = equivalent()
    mutants: list[Mutant] = []
    switches: dict[Path, Switches] = {}
    for file, changed in changes:
        right, wrong = file.read_text(), changed()
        old, new = _differing(ast.parse(right), ast.parse(wrong))
        mutant = _described(file, right.splitlines(), wrong.splitlines())
        if not any(one.covers(mutant) for one in known):
            switches.setdefault(file, Switches()).add(old, new, len(mutants))
            mutants.append(mutant)
    for file, switch in switches.items():
        module = switch.visit(ast.parse(file.read_text()))
        # Only the docstring and the import from `__future__` must come earlier.
        first = next(n for n, one in enumerate(module.body) if not _is_preamble(one))
        module.body[first:first] = ast.parse(IMPORT).body
        file.write_text(ast.unparse(module))
    return mutants


def _is_preamble(statement: ast.stmt) -> bool:
    return isinstance(statement, ast.Expr) or getattr(statement, "module", "") == "__future__"


def _described(file: Path, right: Sequence[str], wrong: Sequence[str]) -> Mutant:
    pairs = enumerate(zip_longest(right, wrong), start=1)
    line = next(number for number, (old, new) in pairs if old != new)
    return Mutant.of_diff(str(file), line, "\n".join(difflib.unified_diff(right, wrong)))


def _differing(old: ast.AST, new: ast.AST) -> tuple[ast.stmt, ast.stmt]:
    """Return the smallest statement that contains the whole difference, from both trees."""
    found = None
    while True:
        if isinstance(old, ast.stmt) and isinstance(new, ast.stmt):
            found = old, new
        pairs = zip_longest(ast.iter_child_nodes(old), ast.iter_child_nodes(new))
        unlike = [(a, b) for a, b in pairs if not (a and b and ast.dump(a) == ast.dump(b))]
        if len(unlike) != 1 or not all(unlike[0]):
            assert found is not None
            return found
        ((old, new),) = unlike


class Switches(ast.NodeTransformer):
    """Puts `if _is_on(7): <the wrong statement> else:` in front of statements."""

    def __init__(self) -> None:
        self._wrong: dict[tuple[int, int], list[tuple[int, ast.stmt]]] = {}

    def add(self, old: ast.stmt, new: ast.stmt, number: int) -> None:
        """Let the mutant with this number run one statement instead of another."""
        self._wrong.setdefault((old.lineno, old.col_offset), []).append((number, new))

    def visit(self, node: ast.AST) -> ast.AST:
        if isinstance(node, ast.expr):
            return node
        node = self.generic_visit(node)
        if isinstance(node, ast.stmt):
            for number, wrong in self._wrong.get((node.lineno, node.col_offset), ()):
                node = ast.If(ast.parse(f"_is_on({number})", mode="eval").body, [wrong], [node])
        return node
