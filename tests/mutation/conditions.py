"""Mutants that leave out one condition of a function.  mutmut makes none of this kind."""

from __future__ import annotations

import ast
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby
from pathlib import Path

from tests.mutation.survivors import Mutant
from tests.mutation.switch import write_with_switches


@dataclass(frozen=True)
class Condition:
    """A condition in the syntax tree of its file, and the value at which it has no effect."""

    mutant: Mutant
    module: ast.Module
    test: ast.expr
    neutral: bool


def conditions_of(file: Path) -> Iterator[Condition]:
    """Yield the conditions of a file in the order of its text."""
    text = file.read_text()
    module = ast.parse(text)
    found = {
        test: (function.name, neutral)
        for function in ast.walk(module)
        if isinstance(function, (ast.FunctionDef, ast.AsyncFunctionDef))
        for test, neutral in _tests(function)
    }
    for test in sorted(found, key=lambda test: (test.lineno, test.col_offset)):
        function, neutral = found[test]
        was = "\n".join(map(str.strip, (ast.get_source_segment(text, test) or "").splitlines()))
        mutant = Mutant(str(file), test.lineno, was, str(neutral), function)
        yield Condition(mutant, module, test, neutral)


def _tests(node: ast.AST) -> Iterator[tuple[ast.expr, bool]]:
    """Yield conditions, each with the value at which it has no effect."""
    match node:
        case ast.Assert() | ast.JoinedStr():
            return
        case ast.BoolOp(operator, tests):
            is_and = isinstance(operator, ast.And)
            yield from ((test, is_and) for test in tests if not isinstance(test, ast.Constant))
        case ast.If(test, [*_, last], []) if not isinstance(test, ast.BoolOp):
            yield test, not isinstance(last, (ast.Return, ast.Continue, ast.Break, ast.Raise))
        case ast.comprehension(ifs=tests):
            yield from ((test, True) for test in tests if not isinstance(test, ast.BoolOp))
    for child in ast.iter_child_nodes(node):
        yield from _tests(child)


def plant_conditions(conditions: Sequence[Condition]) -> list[Mutant]:
    """Put each condition behind a switch, and return the mutants in the order of the switches."""
    numbers = {one.test: (number, one.neutral) for number, one in enumerate(conditions)}

    class Wrap(ast.NodeTransformer):
        def visit(self, node: ast.AST) -> ast.AST:
            self.generic_visit(node)
            if not isinstance(node, ast.expr) or node not in numbers:
                return node
            arguments = [node, *map(ast.Constant, numbers[node])]
            return ast.Call(ast.Name("_switch.condition"), arguments, [])

    for (file, module), _ in groupby(conditions, lambda one: (one.mutant.file, one.module)):
        write_with_switches(Path(file), Wrap().visit(module))
    return [one.mutant for one in conditions]
