"""Finds the statements that give a global variable of the user's project its value.

A digest cannot use the value of a dict or of another object that can change: a cache, for example,
differs between replicas.  So it uses these statements.
"""

import ast
import inspect
import sys
from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import lru_cache
from importlib.util import resolve_name
from pathlib import Path
from types import ModuleType
from typing import NamedTuple

from bloomish.ir.python_source_lookup import load_lazy_imports

_FOREIGN = ("bloomish", "__main__")
"""Modules that belong to no project.  A script could start another node if it ran again."""
_DEFINITIONS = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)


class Global(NamedTuple):
    """A global variable of a module."""

    module: str
    name: str


def project_of(module: str) -> tuple[Path, str] | None:
    """Return a key that is equal for the modules of one project, or None for a module of none.

    A project is an installed package, or all that is imported from any other folder.
    """
    file = getattr(sys.modules.get(module), "__file__", None) or ""
    top = module.partition(".")[0]
    if top in _FOREIGN or not file.endswith(".py"):
        return None
    path = Path(file).resolve()
    root = path.parents[module.count(".") + (path.name == "__init__.py")]
    return root, top * (root.name in ("site-packages", "dist-packages"))


def imported_module(statement: ast.ImportFrom, importer: ModuleType) -> str:
    """Return the name of the module after `from`, or "" if it has none."""
    with suppress(ImportError):
        return resolve_name("." * statement.level + (statement.module or ""), importer.__package__)
    return ""


def globals_read(code: ast.AST, scope: Mapping[str, object]) -> Iterator[tuple[Global, object]]:
    """Yield the global variables that code reads, with their values; also `prices.RATES`."""
    nodes = [*_nodes_without_annotations(code)]
    local = {node.arg for node in nodes if isinstance(node, ast.arg)}
    local |= {
        node.id for node in nodes if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)
    }

    def find(node: ast.AST) -> tuple[Global, object] | None:
        match node:
            case ast.Name(name) if name in scope and name not in local:
                return Global(str(scope.get("__name__")), name), scope[name]
            case ast.Attribute(owner, name) if (found := find(owner)) is not None:
                if isinstance(module := found[1], ModuleType) and name in vars(module):
                    return Global(module.__name__, name), vars(module)[name]
        return None

    return filter(None, map(find, nodes))


def _nodes_without_annotations(node: ast.AST) -> Iterator[ast.AST]:
    yield node
    annotations = (getattr(node, "annotation", None), getattr(node, "returns", None))
    for child in ast.iter_child_nodes(node):
        if child not in annotations:
            yield from _nodes_without_annotations(child)


def definitions_of(variable: Global) -> Iterator[ast.stmt | Global]:
    """Yield the statements that set or change a variable, and the variables that it imports."""
    module = sys.modules[variable.module]
    try:
        statements = _statements(inspect.getsource(module))
    except OSError, SyntaxError:  # an empty file, or one that has changed since its import
        return
    for statement in statements:
        nodes = [*ast.walk(statement)]
        for node in nodes:
            if isinstance(node, ast.ImportFrom):
                for alias in node.names:
                    if (alias.asname or alias.name) in (variable.name, "*"):
                        name = variable.name if alias.name == "*" else alias.name
                        yield Global(imported_module(node, module), name)
        if any(_changed_name(node) == variable.name for node in nodes):
            load_lazy_imports(statement, vars(module))
            yield statement


@lru_cache(maxsize=16)
def _statements(source: str) -> list[ast.stmt]:
    return [one for one in ast.parse(source).body if not isinstance(one, _DEFINITIONS)]


def _changed_name(node: ast.AST) -> str:
    """Return `x` for `x = ...`, `x[key] = ...`, `del x.field` and `x.update(...)`; else ""."""
    if isinstance(node, ast.Expr) and isinstance(node.value, ast.Call):
        if not isinstance(node := node.value.func, ast.Attribute):
            return ""
    elif not isinstance(getattr(node, "ctx", None), (ast.Store, ast.Del)):
        return ""
    while isinstance(node, (ast.Attribute, ast.Subscript)):
        node = node.value
    return node.id if isinstance(node, ast.Name) else ""
