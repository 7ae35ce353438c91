"""Finds the source of the Python functions and classes that a program names."""

from __future__ import annotations

import ast
import inspect
from typing import Any


def package_of(external: object) -> str:
    """Return the package of a function or class; "" for other objects."""
    known = inspect.isfunction(external) or inspect.isclass(external)
    top, *inner = str(external.__module__).split(".") if known else [""]
    # The shipped programs count as a package of their own, apart from the language that they
    # import.
    return ".".join([top, *inner[:1]]) if top == "bloomish" else top


def parse_definition(external: Any) -> ast.AST:
    """Return the definition of a function or class, with the line numbers of its file."""
    lines, first = inspect.getsourcelines(external)
    source = "".join(lines)
    is_indented = lines[0][0].isspace()
    try:
        block: Any = ast.parse(f"if 1:\n{source}" if is_indented else source).body[0]
    except SyntaxError:  # a lambda in the middle of a statement
        return ast.Constant(" ".join(source.split()))
    definition: ast.AST = block.body[0] if is_indented else block
    return ast.increment_lineno(definition, first - 1 - is_indented)
