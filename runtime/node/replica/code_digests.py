"""Digests of the Python functions and lattices of a program.

A digest covers what the code does: its syntax tree, and the constants, functions and classes of its
own package that it uses.  For a function, it also covers the other global variables that it reads,
and what it uses in other modules of the project.  A digest does not depend on the code's own name,
its layout, comments or annotations, the version of Python, or the hash seed.  Stores keep digests,
so `known_digests` must find them.
"""

import ast
import inspect
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from hashlib import blake2b
from itertools import groupby
from types import MappingProxyType
from typing import Any

from bloomish.earlier_releases.python_315_digests import with_is_lazy, without_lazy_names
from bloomish.ir.python_source_lookup import globals_of, package_of, parse_definition
from bloomish.ir.scalars import BY_CLASS
from bloomish.runtime.node.replica.global_definitions import (
    Global,
    definitions_of,
    globals_read,
    project_of,
)

PREFIX = "ast:"
"""The prefix that distinguishes these digests from stored digests of tokens."""
PLAIN = (bool, int, float, str, bytes)
CONSTANTS = (*PLAIN, tuple, frozenset)
"""Types of values that cannot change."""
_MEANINGLESS = frozenset("ctx kind type_comment annotation returns simple is_lazy".split())
"""The fields of a syntax tree that do not change a result.  A test notices a field
that a new Python adds."""


def short_hash(text: str) -> str:
    """Return a short hash of a text."""
    return blake2b(text.encode(), digest_size=6).hexdigest()


def code_digest(external: Any) -> str:
    """Return the digest of a function or class."""
    return next(known_digests(external))


def known_digests(external: Any) -> Iterator[str]:
    """Yield the digest of a function or class, and then those that stores may have for it.

    The second digest leaves out the rest of the project.  The third also leaves out the values of
    constants such as Decimals, times and UUIDs.  For the others, see `python_315_digests.py`.
    """
    code, scalars, rest = _Meaning().fragments(external)
    for form in (code + scalars + rest, code + scalars, code):
        yield PREFIX + short_hash("\n".join(form))
    for meaning in (_Meaning(), _Meaning(without_lazy_names)):
        code, scalars, rest = map(with_is_lazy, meaning.fragments(external))
        yield PREFIX + short_hash("\n".join(code + scalars + sorted(rest)))


@dataclass
class _Meaning:
    """Collects the texts that say what one function or class does."""

    visible: Callable[[Mapping[str, Any]], Mapping[str, Any]] = MappingProxyType
    """Returns those global variables of a module that count."""
    seen: set[object] = field(default_factory=set)
    """The code that was visited, a text for each constant of a type in `BY_CLASS`, and a `Global`
    for each variable that `_code_fragments` does not cover."""

    def fragments(self, external: Any) -> tuple[list[str], list[str], list[str]]:
        """Return the texts for its package, its scalar constants, and the rest of the project."""
        code = [*self._code_fragments(external)]
        scalars = sorted(item for item in self.seen if isinstance(item, str))
        # An edited lattice is refused, so its digest must not cover more than the lattice may use.
        rest = [] if inspect.isclass(external) else self._project_fragments(external.__module__)
        return code, scalars, rest

    def _project_fragments(self, module: str) -> list[str]:
        """Return the meaning of each `Global` in `seen` that belongs to the project of a module."""
        project = project_of(module)
        fragments: list[str] = []
        done: set[object] = set()
        while project and (found := [one for one in self.seen - done if isinstance(one, Global)]):
            done.update(found)
            for variable in sorted(found):
                if project_of(variable.module) == project:
                    fragments += self._global_fragments(variable, project)
        return sorted(fragments)

    def _global_fragments(self, variable: Global, project: object) -> Iterator[str]:
        """Yield the code that defines a global variable.  `seen` gets those that it reads."""
        scope = self.visible(vars(sys.modules[variable.module]))
        if variable.name not in scope or inspect.ismodule(value := scope[variable.name]):
            return
        value = getattr(value, "__wrapped__", value)
        if package_of(value) and project_of(value.__module__) == project:
            with suppress(OSError):  # a class without source
                yield from (f"{variable.name} = {text}" for text in self._code_fragments(value))
        for definition in definitions_of(variable):
            if isinstance(definition, Global):
                self.seen.add(definition)
            else:
                self.seen.update(read for read, _ in globals_read(definition, scope))
                yield syntax_tree_text(definition, set())

    def _code_fragments(self, external: Any) -> Iterator[str]:
        """Yield the meaning of a function or class, and of all that it uses in its package."""
        external = inspect.unwrap(external)
        if external in self.seen:
            return
        self.seen.add(external)
        definition: Any = parse_definition(external)
        definition.name = ""
        names: set[str] = set()
        yield syntax_tree_text(definition, names)
        scope = self.visible(globals_of(external))
        if inspect.isfunction(external):
            names -= {*external.__code__.co_varnames, *external.__code__.co_cellvars}
        package = package_of(external)
        for name in sorted(names & scope.keys()):
            used = getattr(scope[name], "__wrapped__", scope[name])
            items = used if isinstance(used, (tuple, frozenset)) else (used,)
            if any(type(item) in BY_CLASS for item in items):
                shown = [ascii(item) for item in items if type(item) in BY_CLASS]
                self.seen.add(f"{name} = {sorted(shown) if isinstance(used, frozenset) else shown}")
            if isinstance(used, CONSTANTS) or package_of(used) == package:
                yield f"{name} = {self._value_text(used, package)}"
        self.seen.update(
            variable
            for variable, value in globals_read(definition, scope)
            if variable.module != external.__module__ or not _has_value_text(value, package)
        )

    def _value_text(self, value: object, package: str) -> str:
        if isinstance(value, tuple):
            return f"({', '.join(self._value_text(item, package) for item in value)})"
        if isinstance(value, frozenset):
            texts = (replace(self, seen={*self.seen})._value_text(one, package) for one in value)
            return f"{{{', '.join(sorted(texts))}}}"
        if package_of(value) == package:
            try:
                return "\n".join(self._code_fragments(value))
            except OSError:  # a class without source, such as one that `namedtuple` has made
                return ascii(getattr(value, "_fields", ""))
        for kind in PLAIN:
            if isinstance(value, kind):
                return kind.__repr__(value).encode("ascii", "backslashreplace").decode()
        return str(getattr(value, "__name__", type(value).__name__))


def _has_value_text(value: object, package: str) -> bool:
    """Return whether `_code_fragments` covers all of a global variable with this value."""
    if isinstance(value, (tuple, frozenset)):
        return all(_has_value_text(item, package) for item in value)
    is_scalar = value is None or isinstance(value, PLAIN) or type(value) in BY_CLASS
    return is_scalar or package_of(getattr(value, "__wrapped__", value)) == package


def syntax_tree_text(node: object, names: set[str]) -> str:
    """Return a syntax tree as text, and collect the names in it."""
    if isinstance(node, list):
        items = (syntax_tree_text(item, names) for item in node if not _is_docstring(item))
        return f"[{', '.join(items)}]"
    if not isinstance(node, ast.AST):
        return ascii(node)
    if isinstance(node, ast.Name):
        names.add(node.id)
    fields = dict(ast.iter_fields(node))
    if isinstance(node, ast.JoinedStr):
        fields["values"] = list(_f_string_parts(node))
    parts = (
        f"{name}={syntax_tree_text(part, names)}"
        for name, part in sorted(fields.items())
        if name not in _MEANINGLESS and part is not None and part != []
    )
    return f"{type(node).__name__}({', '.join(parts)})"


def _is_docstring(node: object) -> bool:
    return isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)


def _f_string_parts(text: ast.JoinedStr) -> Iterator[object]:
    """Yield the parts of an f-string.  Versions of Python split its literal text differently."""
    for literal, parts in groupby(text.values, lambda part: isinstance(part, ast.Constant)):
        if not literal:
            yield from parts
        elif joined := "".join(part.value for part in parts):  # type: ignore[attr-defined]
            yield joined
