"""Digests of the Python functions and lattices of a program.

A digest covers what the code does: its syntax tree, and the constants, functions and classes of its
own package that it uses.  It does not depend on its own name, its layout, comments or annotations,
the version of Python, or the hash seed.  Stores keep digests, so `known_digests` must find them.
"""

from __future__ import annotations

import ast
import inspect
import sys
from collections.abc import Iterator
from hashlib import blake2b
from itertools import groupby
from typing import Any

from bloomish.ir.python_source_lookup import package_of, parse_definition
from bloomish.ir.scalars import BY_CLASS

PREFIX = "ast:"
"""The prefix that distinguishes these digests from the digests of `legacy_digests.py`."""
PLAIN = (bool, int, float, str, bytes)
CONSTANTS = (*PLAIN, tuple, frozenset)
"""Types of values that cannot change."""
_MEANINGLESS = frozenset({"ctx", "kind", "type_comment", "annotation", "returns", "simple"})


def short_hash(text: str) -> str:
    """Return a short hash of a text."""
    return blake2b(text.encode(), digest_size=6).hexdigest()


def code_digest(external: Any) -> str:
    """Return the digest of a function or class."""
    return known_digests(external)[0]


def known_digests(external: Any) -> tuple[str, str]:
    """Return the digest of a function or class, and the one that earlier releases may have stored.

    The second digest leaves out the values of constants such as Decimals, times and UUIDs.
    """
    seen: set[object] = set()
    code = [*_code_fragments(external, seen)]
    scalars = sorted(item for item in seen if isinstance(item, str))
    return PREFIX + short_hash("\n".join(code + scalars)), PREFIX + short_hash("\n".join(code))


def _code_fragments(external: Any, seen: set[object]) -> Iterator[str]:
    """Yield the meaning of a function or class, and of everything that it uses in its package.

    `seen` gets the code that was visited, and a text for each constant of a type in `BY_CLASS`.
    """
    external = inspect.unwrap(external)
    if external in seen:
        return
    seen.add(external)
    definition: Any = parse_definition(external)
    definition.name = ""
    names: set[str] = set()
    yield _syntax_tree_text(definition, names)
    scope = getattr(external, "__globals__", None) or vars(sys.modules[external.__module__])
    if inspect.isfunction(external):
        names -= {*external.__code__.co_varnames, *external.__code__.co_cellvars}
    package = package_of(external)
    for name in sorted(names & scope.keys()):
        used = getattr(scope[name], "__wrapped__", scope[name])
        items = used if isinstance(used, (tuple, frozenset)) else (used,)
        if any(type(item) in BY_CLASS for item in items):
            shown = [ascii(item) for item in items if type(item) in BY_CLASS]
            seen.add(f"{name} = {sorted(shown) if isinstance(used, frozenset) else shown}")
        if isinstance(used, CONSTANTS) or package_of(used) == package:
            yield f"{name} = {_value_text(used, package, seen)}"


def _value_text(value: object, package: str, seen: set[object]) -> str:
    if isinstance(value, tuple):
        return f"({', '.join(_value_text(item, package, seen) for item in value)})"
    if isinstance(value, frozenset):
        return f"{{{', '.join(sorted(_value_text(item, package, set(seen)) for item in value))}}}"
    if package_of(value) == package:
        try:
            return "\n".join(_code_fragments(value, seen))
        except OSError:  # a class without source, such as one that `namedtuple` has made
            return ascii(getattr(value, "_fields", ""))
    for kind in PLAIN:
        if isinstance(value, kind):
            return kind.__repr__(value).encode("ascii", "backslashreplace").decode()
    return str(getattr(value, "__name__", type(value).__name__))


def _syntax_tree_text(node: object, names: set[str]) -> str:
    """Return a syntax tree as text, and collect the names in it."""
    if isinstance(node, list):
        items = (_syntax_tree_text(item, names) for item in node if not _is_docstring(item))
        return f"[{', '.join(items)}]"
    if not isinstance(node, ast.AST):
        return ascii(node)
    if isinstance(node, ast.Name):
        names.add(node.id)
    fields = dict(ast.iter_fields(node))
    if isinstance(node, ast.JoinedStr):
        fields["values"] = list(_f_string_parts(node))
    parts = (
        f"{name}={_syntax_tree_text(part, names)}"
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
