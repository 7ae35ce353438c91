"""Warns of a function that uses a module which `from bloomish import *` has replaced.

    import random
    from bloomish import *      # has a `random` of its own

The function then fails in each call.
"""

import ast
import inspect
import sys
from collections.abc import Iterator
from typing import Any

from bloomish import ir
from bloomish.checks.impure_functions import read_function
from bloomish.ir.diagnostics import Diagnostic
from bloomish.ir.python_source_lookup import package_of
from bloomish.notation.class_source import ClassSource
from bloomish.notation.user_functions import Function


def hidden_module_warnings(source: ClassSource) -> Iterator[Diagnostic]:
    """Yield a warning for each such use in the functions that the rules of a class call."""
    used = (one for rule in source.scope.statements.rules for one in rule.uses)
    functions = {one.__wrapped__ for one in used if isinstance(one, Function)}
    seen: set[object] = set()
    for function in sorted(functions, key=lambda function: function.__name__):
        for name, place in _hidden_modules(function, seen):
            yield Diagnostic(
                "hidden-module",
                place,
                f"`{name}` is bloomish's `{name}()` here, and not Python's module, so each call "
                f"of `{function.__name__}` fails",
                f"import the module under another name: `import {name} as python_{name}`",
            )


def _hidden_modules(function: Any, seen: set[object]) -> Iterator[tuple[str, ir.Span]]:
    """Yield each use in a function, and in the functions of its own package that it calls."""
    if function in seen or package_of(function).startswith("bloomish."):
        return
    seen.add(function)
    tree, names = read_function(function)
    for node in ast.walk(tree):
        if isinstance(node, ast.Name):
            value = names.value(node)
            value = value.__wrapped__ if isinstance(value, Function) else value
            if package_of(value) == "bloomish.notation" and node.id in sys.stdlib_module_names:
                yield node.id, ir.Span(function.__code__.co_filename, node.lineno)
            elif inspect.isfunction(value) and package_of(value) == package_of(function):
                yield from _hidden_modules(value, seen)
