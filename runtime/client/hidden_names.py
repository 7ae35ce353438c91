"""Repairs a generated Python module in which a column's name shadows the name of a type.

In `class Row(NamedTuple): date: date; until: date`, the second annotation names the field.  Methods
and parameters hide names in the same way.  The users' names must stay, so the type gets an alias.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterable, Iterator


def with_aliases(source: str) -> str:
    """Rewrite a module's `source` so that it refers to each shadowed type by an alias."""
    module = ast.parse(source)
    hidden = [name for one in module.body if isinstance(one, ast.ClassDef) for name in _hidden(one)]
    words = set(re.findall(r"\w+", source))
    aliases = dict[str, str]()
    for name in sorted({one.id for one in hidden}):
        alias = f"{name}_type"
        while alias in words:
            alias += "_"
        words.add(aliases.setdefault(name, alias))
    lines = source.encode().split(b"\n")  # the `ast` module gives columns in bytes
    for one in sorted(hidden, key=lambda one: -one.col_offset):
        line = lines[one.lineno - 1]
        alias = aliases[one.id]
        lines[one.lineno - 1] = line[: one.col_offset] + alias.encode() + line[one.end_col_offset :]
    imports = [one for one in module.body if isinstance(one, ast.ImportFrom)]
    origins = {name.name: one.module for one in imports for name in one.names}
    classes = {one.name for one in module.body if isinstance(one, ast.ClassDef)}
    for name, alias in aliases.items():
        if name in classes:
            lines.append(f"\n{alias} = {name}\n".encode())
        else:
            line = f"from {origins.get(name, 'builtins')} import {name} as {alias}".encode()
            lines.insert(imports[-1].lineno, line)
    return b"\n".join(lines).decode()


def _hidden(class_: ast.ClassDef) -> Iterator[ast.Name]:
    """Yield each use of a type name in a class where a member or a parameter shadows it."""
    fields = [one for one in class_.body if isinstance(one, ast.AnnAssign)]
    methods = [
        one for one in class_.body if isinstance(one, ast.FunctionDef | ast.AsyncFunctionDef)
    ]
    members = {*(ast.unparse(one.target) for one in fields), *(one.name for one in methods)}
    annotations: list[ast.expr | None] = [one.annotation for one in fields]
    for method in methods:
        parameters = [one for one in ast.walk(method.args) if isinstance(one, ast.arg)]
        annotations += [method.returns, *(one.annotation for one in parameters)]
        inside = [*ast.walk(method)]
        calls = [one for one in inside if isinstance(one, ast.Call)]
        types = [one.func for one in calls if isinstance(one.func, ast.Name)]
        types += _names(one.args[0] for one in calls if ast.unparse(one.func) == "cast")
        types += _names(one.annotation for one in inside if isinstance(one, ast.AnnAssign))
        own = {one.id for one in _names([method]) if isinstance(one.ctx, ast.Store)}
        own |= {one.arg for one in parameters}
        yield from (one for one in types if one.id in own)
    yield from (one for one in _names(annotations) if one.id in members)


def _names(trees: Iterable[ast.AST | None]) -> Iterator[ast.Name]:
    nodes = (node for tree in trees if tree for node in ast.walk(tree))
    return (node for node in nodes if isinstance(node, ast.Name))
