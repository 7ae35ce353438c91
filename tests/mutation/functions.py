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

from tests.mutation.conditions import conditions_of, plant_conditions
from tests.mutation.copies import environment, fresh_copy
from tests.mutation.survivors import Mutant, Wanted
from tests.mutation.switch import write_with_switches

SETTINGS = """
[tool.mutmut]
source_paths = ["."]
# Texts are for people, so their wording is free.
disable_mutation_types = ["string"]
do_not_mutate_patterns = ["^ *(why|moment) = "]
"""

Change = tuple[Path, Callable[[], str]]
"""A file, and a function that returns its changed text."""


def run(
    place: str, tests: Sequence[str], sample: slice, wanted: Wanted, conditions: bool = False
) -> tuple[list[Mutant], int]:
    """Try the mutants of a file or folder.  Return the survivors, and how many were tried."""
    tree = fresh_copy()
    with (tree / "pyproject.toml").open("a") as settings:
        settings.write(SETTINGS)
    with contextlib.chdir(tree):  # mutmut looks for its settings here
        files = sorted(Path(place).rglob("*.py")) or [Path(place)]
        if conditions:
            found = [one for file in files for one in conditions_of(file)][sample]
            mutants = plant_conditions([one for one in found if wanted(one.mutant)])
        else:
            mutants = plant([one for file in files for one in _changes(file)][sample], wanted)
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


def plant(changes: Iterable[Change], wanted: Wanted) -> list[Mutant]:
    """Write the changes into their files, and return them in the order of their switches."""
    mutants: list[Mutant] = []
    switches: dict[Path, Switches] = {}
    for file, changed in changes:
        right, wrong = file.read_text(), changed()
        mutant = _described(file, right.splitlines(), wrong.splitlines())
        if wanted(mutant):
            old, new = _differing(ast.parse(right), ast.parse(wrong))
            switches.setdefault(file, Switches()).add(old, new, len(mutants))
            mutants.append(mutant)
    for file, switch in switches.items():
        write_with_switches(file, switch.visit(ast.parse(file.read_text())))
    return mutants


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
    """Puts `if is_on(7): <the wrong statement> else:` in front of statements."""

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
                is_on = ast.parse(f"_switch.is_on({number})", mode="eval").body
                node = ast.If(is_on, [wrong], [node])
        return node
