"""Notices that a function may run code of the project which `code_digests.py` cannot follow.

A digest follows names.  It misses what other code puts into a dict, a class or a closure, and what
is found by a computed name.  Whole modules then count: those of the function, of the program and of
the code in such values, with all that they import from the project.

Whether a function is traced depends on the source, and not on what a cache holds at the moment.
"""

import ast
import inspect
import re
import sys
from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from enum import Enum
from functools import partial
from typing import Any

from bloomish.ir.python_source_lookup import package_of, parse_definition
from bloomish.ir.scalars import BY_CLASS
from bloomish.runtime.node.replica.code_digests import PLAIN, short_hash, syntax_tree_text
from bloomish.runtime.node.replica.global_definitions import (
    Global,
    definitions_of,
    globals_read,
    project_of,
)
from bloomish.runtime.node.replica.project_modules import (
    Project,
    imported_names,
    imported_sources,
    module_source,
    parsed,
)

_BY_COMPUTED_NAME = frozenset(
    "globals eval exec __import__ import_module modules __subclasses__ __globals__".split()
)


def untraced_modules(function: Any, program_modules: Collection[str]) -> set[str]:
    """Return the modules from which untraced code of a function may come; none if all is traced."""
    if (project := project_of(function.__module__)) is None:
        return set()
    trace = _Trace(project)
    trace.visit_code(function)
    if trace.is_whole and not trace.variables:
        return set()
    roots = {function.__module__, *(one for one in program_modules if project_of(one) == project)}
    if trace.is_whole:
        sources = imported_sources(roots).values()
        everywhere = Counter(name for one in sources for name in _identifiers(parsed(one.text)))
        if all(everywhere[name] <= trace.names[name] for name in trace.variables | trace.helpers):
            return set()
    return roots | _code_owners(trace.values, project, "__subclasses__" in trace.names)


def modules_digest(modules: Collection[str]) -> str:
    """Return a digest of some modules and their imports, without the size of a `Cluster`."""
    texts = {
        syntax_tree_text([one for one in parsed(source.text).body if not _is_cluster(one)], set())
        for source in imported_sources(modules).values()
    }
    return short_hash("\n".join(sorted(texts)))


def _is_cluster(statement: ast.stmt) -> bool:
    match statement:
        case ast.Assign(value=ast.Call(ast.Name("Cluster") | ast.Attribute(attr="Cluster"))):
            return True
    return False


class _Trace:
    """What a function reaches by names."""

    def __init__(self, project: Project) -> None:
        self._project = project
        self._seen: set[object] = set()
        self.is_whole = True
        """Whether all code was reached, unless other code changes one of the `variables`."""
        self.variables: set[str] = set()
        """The names of values that can change."""
        self.helpers: set[str] = set()
        """The names of plain functions, through which other code could change these values."""
        self.names = Counter[str]()
        """How often the reached code has each identifier."""
        self.values: list[object] = []

    def visit_code(self, code: Any) -> None:
        """Follow a function or a class of the project."""
        if code in self._seen:
            return
        self._seen.add(code)
        self.values.append(code)
        if inspect.isclass(code):
            own = (value for name, value in vars(code).items() if not name.endswith("__"))
            if not issubclass(code, (Enum, tuple)) and any(map(_is_container, own)):
                self.variables.add(code.__name__)
        elif vars(code) or {*code.__code__.co_freevars} - {"__class__"}:
            self.is_whole = False
        elif not _is_fixed((*(code.__defaults__ or ()), *(code.__kwdefaults__ or {}).values())):
            self.variables.add(code.__name__)
        with suppress(OSError, TypeError):  # a class without source
            self._visit_tree(parse_definition(inspect.unwrap(code)), code.__module__)

    def _visit_tree(self, tree: ast.AST, module: str) -> None:
        scope = vars(sys.modules[module])
        names = Counter(_identifiers(tree))
        self.names += names
        imported = imported_names(tree, scope.get("__package__") or "")
        if names.keys() & _BY_COMPUTED_NAME or any(
            module_source(name, self._project) for name in imported
        ):
            self.is_whole = False
        owners = (node.value for node in ast.walk(tree) if isinstance(node, ast.Attribute))
        as_owner = Counter(name for owner in owners for name in _own_identifier(owner))
        for variable, value in globals_read(tree, scope):
            if not inspect.ismodule(value):
                self._visit_global(variable)
            elif module_source(value.__name__, self._project):
                self.is_whole &= names[variable.name] == as_owner[variable.name]
                self.is_whole &= not names.keys() & {"__dict__"} and "__getattr__" not in vars(
                    value
                )

    def _visit_global(self, variable: Global) -> None:
        if variable in self._seen or project_of(variable.module) != self._project:
            return
        self._seen.add(variable)
        if variable.name not in (scope := vars(sys.modules[variable.module])):
            return
        self.values.append(value := scope[variable.name])
        if isinstance(value, PLAIN) or value is None:
            return
        definitions = [*definitions_of(variable)]
        if inspect.isfunction(value):
            self.helpers.add(variable.name)
        elif not inspect.isclass(value):  # such as `@function` and `@cache`
            value = getattr(value, "__wrapped__", value)
        if _is_code_of(value, self._project):
            self.visit_code(value)
            self.is_whole &= all(isinstance(one, Global) for one in definitions)
        elif not _is_fixed(value):
            self.variables.add(variable.name)
        for definition in definitions:
            if isinstance(definition, Global):
                self._visit_global(definition)
            elif definition not in self._seen:
                self._seen.add(definition)
                self._visit_tree(definition, variable.module)


def _is_code_of(value: Any, project: Project) -> bool:
    return bool(package_of(value)) and project_of(str(value.__module__)) == project


def _is_container(value: object) -> bool:
    """Return whether an attribute of a class is data that can change, and not a method."""
    return not (_is_fixed(value) or hasattr(value, "__get__"))


def _is_fixed(value: object) -> bool:
    """Return whether no code of the project can be put into a value."""
    if isinstance(value, (tuple, frozenset)):
        return all(map(_is_fixed, value))
    if inspect.isfunction(value):
        return value.__closure__ is None
    is_scalar = value is None or isinstance(value, (*PLAIN, Enum, re.Pattern, range))
    return (
        is_scalar or type(value) in BY_CLASS or inspect.isclass(value) or inspect.isbuiltin(value)
    )


def _own_identifier(node: ast.AST) -> Iterator[str]:
    match node:
        case ast.Name(name) | ast.Attribute(attr=name) | ast.alias(name, str()):
            yield name


def _identifiers(code: ast.AST) -> Iterator[str]:
    return (name for node in ast.walk(code) for name in _own_identifier(node))


def _code_owners(values: list[Any], project: Project, with_subclasses: bool) -> set[str]:
    """Return the modules of the project whose functions, classes or objects some values hold."""
    found: set[str] = set()
    seen: dict[int, object] = {}
    while values:
        if isinstance(value := values.pop(), PLAIN) or id(value) in seen:
            continue
        seen[id(value)] = value
        if isinstance(value, Mapping) and type(value).__module__ in ("builtins", "collections"):
            values += (*value, *value.values())
        elif isinstance(value, (list, tuple, set, frozenset)):
            values += value
        elif isinstance(value, partial) or inspect.ismethod(value):
            values.append(value.func if isinstance(value, partial) else value.__func__)
        elif _is_code_of(owner := value if package_of(value) else type(value), project):
            found.add(owner.__module__)
            values += (owner, getattr(value, "__dict__", None))
            values += (
                type.__subclasses__(value) if with_subclasses and inspect.isclass(value) else ()
            )
            for cell in getattr(value, "__closure__", None) or ():
                with suppress(ValueError):  # an empty cell
                    values.append(cell.cell_contents)
        elif callable(value):
            values.append(getattr(value, "__wrapped__", None))
    return found
