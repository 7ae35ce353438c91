"""Turns an answer to a plan's question into edits of the user's file."""

import ast
import re
from collections.abc import Iterator
from typing import NamedTuple

from bloomish.editor.diagnostics_and_hovers import QuickFix


class Insertion(NamedTuple):
    """A text to insert.  `line` counts from 0, and `column` counts bytes of UTF-8."""

    line: int
    column: int
    text: str


def insertions_for(source: str, fix: QuickFix) -> list[Insertion]:
    """Return the edits, or none if the file has a syntax error or lacks the declarations."""
    try:
        module = ast.parse(source)
    except SyntaxError:
        return []
    classes = [node for node in ast.walk(module) if isinstance(node, ast.ClassDef)]
    if fix.channels:
        found = [*_fifo_options(classes, fix.channels)]
        return found if len(found) == len(fix.channels) else []
    owner = next((node for node in classes if node.name == fix.program), None)
    if owner is None:
        return []
    last = owner.body[-1]
    lines = re.split(r"\r\n|\r|\n", source)
    assert last.end_lineno is not None
    indent = lines[last.lineno - 1][: last.col_offset]
    end = len(lines[last.end_lineno - 1].encode())
    line = Insertion(last.end_lineno - 1, end, f"\n{indent}{fix.text}")
    return [*_import_of_assume(module), line]


def _fifo_options(classes: list[ast.ClassDef], channels: tuple[str, ...]) -> Iterator[Insertion]:
    for owner in classes:
        for statement in owner.body:
            match statement:
                case ast.Assign([ast.Name(name)], ast.Call(ast.Name("channel"), _, [*_, last])):
                    if name in channels or f"{owner.name}.{name}" in channels:
                        assert last.end_lineno is not None and last.end_col_offset is not None
                        yield Insertion(last.end_lineno - 1, last.end_col_offset, ", fifo=True")


def _import_of_assume(module: ast.Module) -> Iterator[Insertion]:
    imports = [
        node
        for node in module.body
        if isinstance(node, ast.ImportFrom) and node.module == "bloomish"
    ]
    if imports and not any(alias.name in ("*", "assume") for one in imports for alias in one.names):
        yield Insertion(imports[0].lineno - 1, 0, "from bloomish import assume\n")
