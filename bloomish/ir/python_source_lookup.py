"""Finds the source of the Python functions and classes that a program names."""

import ast
import inspect
import sys
import types
from contextlib import suppress
from typing import Any

_LAZY_IMPORT: Any = getattr(types, "LazyImportType", ())
"""What a `lazy import` binds to a name until its first use.  Python 3.14 has none."""


def package_of(external: object) -> str:
    """Return the package of a function or class; "" for other objects."""
    known = inspect.isfunction(external) or inspect.isclass(external)
    top, *inner = str(external.__module__).split(".") if known else [""]
    # The shipped programs count as a package of their own, apart from the language that they
    # import.
    return ".".join([top, *inner[:1]]) if top == "bloomish" else top


def parse_definition(external: Any) -> ast.AST:
    """Return the definition of a function or class, with the line numbers of its file.

    Afterwards, the global names in it have their values: see `load_lazy_imports`.
    """
    lines, first = inspect.getsourcelines(external)
    source = "".join(lines)
    is_indented = lines[0][0].isspace()
    try:
        block: Any = ast.parse(f"if 1:\n{source}" if is_indented else source).body[0]
    except SyntaxError:  # a lambda in the middle of a statement
        return ast.Constant(" ".join(source.split()))
    definition: ast.AST = block.body[0] if is_indented else block
    load_lazy_imports(definition, globals_of(external))
    return ast.increment_lineno(definition, first - 1 - is_indented)


def globals_of(external: Any) -> dict[str, Any]:
    """Return the global variables that a function or class can read."""
    return getattr(external, "__globals__", None) or vars(sys.modules[external.__module__])


def load_lazy_imports(code: ast.AST, scope: dict[str, Any]) -> None:
    """Carry out each `lazy import` whose name some code uses, as running that code would."""

    def load(node: ast.AST) -> object:
        match node:
            case ast.Name(name):
                if isinstance(scope.get(name), _LAZY_IMPORT):
                    scope[name] = scope[name].resolve()
                return scope.get(name)
            case ast.Attribute(owner, name) if inspect.ismodule(module := load(owner)):
                value = vars(module).get(name)
                is_waiting = f"{module.__name__}.{name}" in getattr(sys, "lazy_modules", ())
                is_lazy = is_waiting or isinstance(value, _LAZY_IMPORT)
                return getattr(module, name) if is_lazy else value
        return None

    for node in ast.walk(code):
        with suppress(Exception):  # a module that fails to load has no code that could run
            load(node)
