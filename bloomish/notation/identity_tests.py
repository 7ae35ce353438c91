"""Warns of `if x is None` in a class body, where `x` is a variable of the rules.

Python lets no object change the meaning of `is`.  So the test is made once, on the variable itself,
and only the source text can reveal it.
"""

from __future__ import annotations

import ast
import warnings
from collections.abc import Iterator, Mapping
from types import FrameType

from bloomish.notation.source import statement_at
from bloomish.notation.terms import Var


def warn_of_identity_tests(frame: FrameType, namespace: Mapping[str, object]) -> None:
    """Warn of each such test in the class statement that a frame evaluates."""
    if not isinstance(statement := statement_at(frame), ast.ClassDef):
        return
    nodes = [*_own_nodes(statement)]
    loops = (one.target for one in nodes if isinstance(one, (ast.For, ast.comprehension)))
    looped = {one.id for target in loops for one in ast.walk(target) if isinstance(one, ast.Name)}
    values = {**frame.f_globals, **frame.f_locals, **namespace}
    tests = (one.test for one in nodes if isinstance(one, (ast.If, ast.IfExp)))
    for test in (part for whole in tests for part in ast.walk(whole)):
        match test:
            case ast.Compare(value, [ast.Is() | ast.IsNot() as op], [ast.Constant(None)]):
                root = value
                while isinstance(root, (ast.Attribute, ast.Subscript)):
                    root = root.value
                name = root.id if isinstance(root, ast.Name) else ""
                if isinstance(values.get(name), Var) and name not in looped:
                    text = _text(ast.unparse(test), ast.unparse(value), isinstance(op, ast.Is))
                    warnings.warn_explicit(text, UserWarning, frame.f_code.co_filename, test.lineno)


def _own_nodes(node: ast.AST) -> Iterator[ast.AST]:
    """Yield the nodes inside a class body, but not those of its functions and inner classes."""
    for child in ast.iter_child_nodes(node):
        if not isinstance(child, (ast.FunctionDef, ast.Lambda, ast.ClassDef)):
            yield child
            yield from _own_nodes(child)


def _text(test: str, value: str, is_none: bool) -> str:
    return (
        f"`{test}` is always {not is_none} here: Python tests the variable once, and not its value "
        "in each row\n"
        f"  help: put the test into the rule: `& ({value} {'==' if is_none else '!='} None)`"
    )
