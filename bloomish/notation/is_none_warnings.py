"""Warns of `if x is None` in a class body, where `x` is a variable of the rules.

Python lets no object change the meaning of `is`.  So the test is made once, on the variable itself,
and only the source text can reveal it.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator

from bloomish.ir.diagnostics import Diagnostic
from bloomish.notation.class_source import ClassSource
from bloomish.notation.terms import Var


def identity_test_warnings(source: ClassSource) -> Iterator[Diagnostic]:
    """Yield a warning for each such test in a class."""
    looped: set[str] = set()
    tests: list[tuple[ast.stmt, ast.AST]] = []
    for statement, nodes in source.nodes.items():
        for node in nodes:
            if isinstance(node, (ast.For, ast.comprehension)):
                looped |= {part.id for part in ast.walk(node.target) if isinstance(part, ast.Name)}
            elif isinstance(node, (ast.If, ast.IfExp)):
                tests += [(statement, part) for part in ast.walk(node.test)]
    for statement, test in tests:
        match test:
            case ast.Compare(value, [ast.Is() | ast.IsNot() as op], [ast.Constant(None)]):
                root = value
                while isinstance(root, (ast.Attribute, ast.Subscript)):
                    root = root.value
                is_rule_variable = isinstance(source.names.value(root), Var)
                if is_rule_variable and ast.unparse(root) not in looped:
                    is_none = isinstance(op, ast.Is)
                    condition = f"{ast.unparse(value)} {'==' if is_none else '!='} None"
                    yield Diagnostic(
                        "identity-test",
                        source.span(statement),
                        f"`{ast.unparse(test)}` is always {not is_none} here: Python tests the "
                        "variable once, and not its value in each row",
                        f"put the test into the rule: `& ({condition})`",
                    )
