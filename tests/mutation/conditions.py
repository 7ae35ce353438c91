"""Mutants that leave out one condition of a function.  mutmut makes none of this kind."""

from __future__ import annotations

import ast
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path


def dropped(file: Path) -> Iterator[tuple[Path, Callable[[], str]]]:
    """Yield the file for each condition, with a function that returns its text without it."""
    text = file.read_text()
    functions = [one for one in ast.walk(ast.parse(text)) if isinstance(one, ast.FunctionDef)]
    found = {test: value for one in functions for test, value in _conditions(one)}
    for test in sorted(found, key=lambda test: (test.lineno, test.col_offset)):
        yield file, partial(_replaced, text, test, found[test])


def _conditions(node: ast.AST) -> Iterator[tuple[ast.expr, bool]]:
    """Yield conditions, each with the value at which it has no effect."""
    match node:
        case ast.Assert() | ast.JoinedStr():
            return
        case ast.BoolOp(operator, tests):
            yield from ((test, isinstance(operator, ast.And)) for test in tests)
        case ast.If(test, [*_, last], []) if not isinstance(test, ast.BoolOp):
            yield test, not isinstance(last, (ast.Return, ast.Continue, ast.Break, ast.Raise))
        case ast.comprehension(ifs=tests):
            yield from ((test, True) for test in tests if not isinstance(test, ast.BoolOp))
    for child in ast.iter_child_nodes(node):
        yield from _conditions(child)


def _replaced(text: str, test: ast.expr, value: bool) -> str:
    assert test.end_lineno is not None
    lines = text.encode().splitlines(keepends=True)  # columns count bytes
    before = [*lines[: test.lineno - 1], lines[test.lineno - 1][: test.col_offset]]
    after = [lines[test.end_lineno - 1][test.end_col_offset :], *lines[test.end_lineno :]]
    return f"{b''.join(before).decode()}({value}){b''.join(after).decode()}"
