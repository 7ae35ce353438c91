"""Reproduces the digests of functions that release 0.11.0 stored on Python 3.15.

These digests cover the field `is_lazy`, which that Python has added to import statements.  They
miss the code behind a `lazy import` that nothing had used yet.
"""

import ast
import inspect
import re
import sys
from collections.abc import Mapping
from typing import Any

_IMPORT = re.compile(r"\b(Import\((?=names=\[alias)|ImportFrom\((?=level=))")


def with_is_lazy(fragments: list[str]) -> list[str]:
    """Return the texts of some syntax trees, with that field in each import statement."""
    return [_IMPORT.sub(r"\1is_lazy=0, ", text) for text in fragments]


def without_lazy_names(scope: Mapping[str, Any]) -> dict[str, Any]:
    """Return the global variables of a module, without those that it imports lazily."""
    try:
        tree = ast.parse(inspect.getsource(sys.modules[scope["__name__"]]))
    except KeyError, OSError, SyntaxError, TypeError:  # a module without source imports nothing
        return {**scope}
    declared = scope.get("__lazy_modules__", ())
    lazy = {
        alias.asname or alias.name.partition(".")[0]
        for node in ast.walk(tree)
        if isinstance(node, (ast.Import, ast.ImportFrom))
        for alias in node.names
        if getattr(node, "is_lazy", False) or getattr(node, "module", alias.name) in declared
    }
    return {name: value for name, value in scope.items() if name not in lazy}
