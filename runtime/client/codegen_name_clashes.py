"""Repairs a generated Python module in which a column's name shadows the name of a type.

In `class Row(NamedTuple): date: date; until: date`, the second annotation names the field.  Methods
and parameters hide names in the same way.  The users' names must stay, so the type gets an alias.
"""

import ast
import re
from collections.abc import Iterable, Iterator


def alias_shadowed_types(source: str) -> str:
    """Rewrite a module's `source` so that it refers to each shadowed type by an alias."""
    module = ast.parse(source)
    hidden = [
        name
        for statement in module.body
        if isinstance(statement, ast.ClassDef)
        for name in _shadowed_type_uses(statement)
    ]
    words = set(re.findall(r"\w+", source))
    aliases = dict[str, str]()
    for name in sorted({name.id for name in hidden}):
        alias = f"{name}_type"
        while alias in words:
            alias += "_"
        words.add(aliases.setdefault(name, alias))
    lines = source.encode().split(b"\n")  # the `ast` module gives columns in bytes
    for reference in sorted(hidden, key=lambda name: -name.col_offset):
        line = lines[reference.lineno - 1]
        alias = aliases[reference.id]
        lines[reference.lineno - 1] = (
            line[: reference.col_offset] + alias.encode() + line[reference.end_col_offset :]
        )
    imports = [statement for statement in module.body if isinstance(statement, ast.ImportFrom)]
    origins = {name.name: import_.module for import_ in imports for name in import_.names}
    classes = {statement.name for statement in module.body if isinstance(statement, ast.ClassDef)}
    for name, alias in aliases.items():
        if name in classes:
            lines.append(f"\n{alias} = {name}\n".encode())
        else:
            line = f"from {origins.get(name, 'builtins')} import {name} as {alias}".encode()
            lines.insert(imports[-1].lineno, line)
    return b"\n".join(lines).decode()


def _shadowed_type_uses(class_: ast.ClassDef) -> Iterator[ast.Name]:
    """Yield each use of a type name in a class where a member or a parameter shadows it."""
    fields = [statement for statement in class_.body if isinstance(statement, ast.AnnAssign)]
    methods = [
        statement
        for statement in class_.body
        if isinstance(statement, ast.FunctionDef | ast.AsyncFunctionDef)
    ]
    members = {
        *(ast.unparse(field.target) for field in fields),
        *(method.name for method in methods),
    }
    annotations: list[ast.expr | None] = [field.annotation for field in fields]
    for method in methods:
        parameters = [node for node in ast.walk(method.args) if isinstance(node, ast.arg)]
        annotations += [method.returns, *(parameter.annotation for parameter in parameters)]
        inside = [*ast.walk(method)]
        calls = [node for node in inside if isinstance(node, ast.Call)]
        types = [call.func for call in calls if isinstance(call.func, ast.Name)]
        types += _name_nodes(call.args[0] for call in calls if ast.unparse(call.func) == "cast")
        types += _name_nodes(node.annotation for node in inside if isinstance(node, ast.AnnAssign))
        own = {name.id for name in _name_nodes([method]) if isinstance(name.ctx, ast.Store)}
        own |= {parameter.arg for parameter in parameters}
        yield from (name for name in types if name.id in own)
    yield from (name for name in _name_nodes(annotations) if name.id in members)


def _name_nodes(trees: Iterable[ast.AST | None]) -> Iterator[ast.Name]:
    nodes = (node for tree in trees if tree for node in ast.walk(tree))
    return (node for node in nodes if isinstance(node, ast.Name))
