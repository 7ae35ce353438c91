"""The source text of a class body, for the mistakes that leave no trace in its rules."""

import ast
from collections.abc import Iterable, Iterator
from types import FrameType

from bloomish import ir
from bloomish.checks.impure_functions import Names
from bloomish.notation.class_body_scope import Scope
from bloomish.notation.source_locations import (
    enclosing_bodies,
    source_lines_of_frame,
    statement_span,
)

_DEFINITIONS = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)


class ClassSource:
    """The class statement that a frame has just run, and the values of the names in it."""

    def __init__(self, frame: FrameType, definition: ast.ClassDef, scope: Scope) -> None:
        self.scope = scope
        self.module: str = frame.f_globals.get("__name__", "")
        self.file = frame.f_code.co_filename
        self.names = Names({**frame.f_globals, **frame.f_locals, **scope})
        self.statements = [*statements_in(definition.body)]
        self.nodes = {statement: _evaluated_nodes(statement) for statement in self.statements}
        """The expressions of each statement, without those of the statements inside it."""
        self.outer_statements = [
            statement for block in enclosing_bodies(frame) for statement in statements_in(block)
        ]
        """The statements of the module, and of the functions that the class is in."""
        self._lines = source_lines_of_frame(frame)

    def span(self, statement: ast.stmt) -> ir.Span:
        """Return the place and the text of a statement."""
        return statement_span(self.file, self._lines, statement)

    def text_in_one_line(self, node: ast.expr) -> str:
        """Return the source of an expression, or "" if it spans several lines."""
        if node.lineno != node.end_lineno:
            return ""
        return self._lines[node.lineno - 1].encode()[node.col_offset : node.end_col_offset].decode()


def statements_in(block: Iterable[ast.AST]) -> Iterator[ast.stmt]:
    """Yield the statements of a block, also those in loops, but not those inside definitions."""
    for node in block:
        if isinstance(node, ast.stmt):
            yield node
        if not isinstance(node, _DEFINITIONS):
            for field in ("body", "handlers", "cases", "orelse", "finalbody"):
                yield from statements_in(getattr(node, field, ()))


def _evaluated_nodes(statement: ast.stmt) -> list[ast.AST]:
    """Return the nodes that Python evaluates for a statement itself."""
    if isinstance(statement, _DEFINITIONS):
        return []
    nodes: list[ast.AST] = [statement]
    for node in nodes:
        if not isinstance(node, (ast.Name, ast.Constant, ast.Lambda)):
            nodes += [part for part in ast.iter_child_nodes(node) if not isinstance(part, ast.stmt)]
    return nodes
