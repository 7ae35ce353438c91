"""Places and texts in the user's source, found through Python's frames.

A rule is a bare expression, so only the frame that evaluates it knows where it is
written.  Python keeps line and column of every instruction; the text of the
statement comes from linecache and ast.
"""

import ast
import inspect
import itertools
import linecache
import sys
import traceback
from collections.abc import Callable, Iterable, Iterator
from functools import lru_cache
from types import CodeType, FrameType
from typing import NoReturn

from bloomish.ir import Span
from bloomish.ir.errors import ProgramError
from bloomish.ir.memoization import once_per_code


def _is_notation_module(module: object) -> bool:
    """Return whether a module belongs to the notation, and not to the user's program."""
    return isinstance(module, str) and (
        module.startswith("bloomish.notation.") or module == "bloomish.readers.sql.embedded_views"
    )


Position = tuple[int, int]  # line from 1, UTF-8 column from 0


def user_frame() -> FrameType:
    """Return the innermost frame of the user's program."""
    frame: FrameType | None = sys._getframe(1)
    while frame is not None and _is_notation_module(frame.f_globals.get("__name__")):
        frame = frame.f_back
    assert frame is not None, "the language was called from nowhere"
    return frame


@once_per_code
def _instruction_positions(code: CodeType) -> list[tuple[int | None, ...]]:
    """Return the positions of all instructions.  Reading them for every rule would be quadratic."""
    return list(code.co_positions())


def _position_of(frame: FrameType) -> Position:
    line, _, column, _ = _instruction_positions(frame.f_code)[frame.f_lasti // 2]
    return (line or frame.f_lineno, column or 0)


class _StatementIndex:
    """The statements of one file, innermost first for every line."""

    def __init__(self, lines: list[str]) -> None:
        self.lines = lines
        self.by_line: dict[int, list[ast.stmt]] = {}
        self.body: list[ast.stmt] = []
        try:
            tree = ast.parse("".join(lines))
        except SyntaxError:  # the file changed since it was compiled: only its lines are usable
            return
        self.body = tree.body
        for node in _nested_statements(tree):
            for line in range(node.lineno, (node.end_lineno or node.lineno) + 1):
                self.by_line.setdefault(line, []).append(node)

    def find_statement(self, at: Position) -> ast.stmt | None:
        for node in reversed(self.by_line.get(at[0], ())):
            start = (node.lineno, node.col_offset)
            end = (node.end_lineno or node.lineno, node.end_col_offset or 0)
            if start <= at <= end:
                return node
        return None


def _nested_statements(outer: ast.AST) -> Iterator[ast.stmt]:
    """Yield all statements inside a node, each before those that it contains.

    `ast.walk` would take ten times as long, because it looks at expressions too.
    """
    for block in ("body", "handlers", "cases", "orelse", "finalbody"):
        for node in getattr(outer, block, ()):
            if isinstance(node, ast.stmt):
                yield node
            yield from _nested_statements(node)


@lru_cache(32)
def _index_holder(file: str) -> list[_StatementIndex]:
    """Return the list that holds the index of a file.  Syntax trees are large, so few are kept."""
    return []


def _statement_index_for(frame: FrameType) -> _StatementIndex:
    name = frame.f_code.co_filename
    lines = linecache.getlines(name, frame.f_globals)
    known = _index_holder(name)
    if not known or known[0].lines is not lines:
        known[:] = [_StatementIndex(lines)]
    return known[0]


def statement_of_frame(frame: FrameType) -> ast.stmt | None:
    """Return the statement that a frame evaluates, or None without source text."""
    return _statement_index_for(frame).find_statement(_position_of(frame))


def source_lines_of_frame(frame: FrameType) -> list[str]:
    """Return the lines of the file that a frame runs."""
    return _statement_index_for(frame).lines


def enclosing_bodies(frame: FrameType) -> list[list[ast.stmt]]:
    """Return the body of a frame's module, and those of the functions around its statement."""
    file = _statement_index_for(frame)
    around = file.by_line.get(frame.f_lineno, ())
    functions = (ast.FunctionDef, ast.AsyncFunctionDef)
    return [file.body, *(node.body for node in around if isinstance(node, functions))]


def is_annotated(frame: FrameType, name: str) -> bool:
    """Return whether the class body that a frame runs annotates a name.

    A running class body has `__annotations__` only under `from __future__ import annotations`.
    """
    around = _statement_index_for(frame).by_line.get(frame.f_lineno, ())
    bodies = [node.body for node in around if isinstance(node, ast.ClassDef)]
    annotated = (
        node.target for node in itertools.chain(*bodies[-1:]) if isinstance(node, ast.AnnAssign)
    )
    return any(getattr(target, "id", "") == name for target in annotated)


def expression_span(frame: FrameType) -> Span:
    """Return the place of the expression that a frame evaluates, without its text."""
    line, column = _position_of(frame)
    return Span(frame.f_code.co_filename, line, column + 1)


def span_of_frame(frame: FrameType) -> Span:
    """Return the place and text of the statement that a frame evaluates."""
    file = _statement_index_for(frame)
    at = _position_of(frame)
    node = file.find_statement(at)
    if node is None:
        text = file.lines[at[0] - 1].strip() if 0 < at[0] <= len(file.lines) else ""
        return Span(frame.f_code.co_filename, at[0], 0, text)
    return statement_span(frame.f_code.co_filename, file.lines, node)


def statement_span(file: str, lines: list[str], node: ast.stmt) -> Span:
    """Return a statement's place and text; for a class or function, only its first line."""
    if isinstance(node, (ast.ClassDef, ast.FunctionDef, ast.AsyncFunctionDef)):
        return Span(file, node.lineno, node.col_offset + 1, lines[node.lineno - 1].strip())
    last = node.end_lineno or node.lineno
    if hasattr(node, "body"):  # a loop or an if: the header is enough
        last = node.lineno
    taken = [line.rstrip("\n") for line in lines[node.lineno - 1 : last]]
    if last == node.end_lineno and node.end_col_offset is not None:
        taken[-1] = taken[-1].encode()[: node.end_col_offset].decode()
    indent = taken[0].encode()[: node.col_offset].decode()
    taken[0] = taken[0][len(indent) :]
    for number, line in enumerate(taken[1:], 1):
        blank = len(line) - len(line.lstrip())
        taken[number] = line[min(blank, len(indent)) :]
    return Span(file, node.lineno, len(indent) + 1, "\n".join(taken))


def trailing_comment(frame: FrameType) -> str:
    """Return the comment at the end of the statement's last line, or ""."""
    file = _statement_index_for(frame)
    node = file.find_statement(_position_of(frame))
    if node is None or node.end_lineno is None or node.end_col_offset is None:
        return ""
    rest = file.lines[node.end_lineno - 1].encode()[node.end_col_offset :].decode().strip()
    return rest.removeprefix("#").strip() if rest.startswith("#") else ""


def definition_span(code: CodeType) -> Span:
    """Return the line of a function's `def`, below its decorators."""
    lines = linecache.getlines(code.co_filename)
    for number in range(code.co_firstlineno, len(lines) + 1):
        text = lines[number - 1].strip()
        if text.startswith(("def ", "async def ", "lambda ")):
            return Span(code.co_filename, number, 1, text)
    return Span(code.co_filename, code.co_firstlineno, 1)


def fail(code: str, what: str, fix: str = "") -> NoReturn:
    """Refuse the statement that the user's program is executing."""
    frame = user_frame()
    if code.startswith("PYT"):
        fix = with_function_mark((caller for caller, _ in traceback.walk_stack(frame)), fix)
    raise ProgramError(span_of_frame(frame), what, fix, code=code)


def with_function_mark(frames: Iterable[FrameType], fix: str) -> str:
    """Put the advice to write `@function` before a fix, if a rule has called plain Python.

    `frames` lead from the fault outwards.  A helper that gets a collection builds a part of a rule,
    and cannot have the mark.
    """
    helper = ""
    for frame in itertools.takewhile(
        lambda one: one.f_code.co_flags & inspect.CO_OPTIMIZED, frames
    ):
        if _is_notation_module(frame.f_globals.get("__name__")):
            continue
        given = inspect.getargvalues(frame)
        modules = {type(given.locals.get(name)).__module__ for name in given.args}
        if {*filter(_is_notation_module, modules)} == {"bloomish.notation.terms"}:
            helper = frame.f_code.co_name
    if not helper.isidentifier():
        return fix
    return f"give `{helper}` the mark `@function` and types" + f"; or {fix}" * bool(fix)


def enclosing_node(
    frame: FrameType,
    kinds: tuple[type[ast.AST], ...],
    suits: Callable[[ast.AST], bool] = lambda node: True,
) -> ast.AST | None:
    """Return the innermost node of these `kinds` around the expression that a frame evaluates."""
    statement = statement_of_frame(frame)
    if statement is None:
        return None
    at = _position_of(frame)
    innermost: ast.AST | None = None
    for node in itertools.chain([statement], ast.walk(statement)):
        if isinstance(node, kinds) and suits(node):
            start = (getattr(node, "lineno", 0), getattr(node, "col_offset", 0))
            end = (getattr(node, "end_lineno", 0), getattr(node, "end_col_offset", 0))
            if start <= at < end:
                innermost = node  # ast.walk visits outer nodes first
    return innermost


def invalidate_if_changed(file: str) -> None:
    """Forget a file's text if it changed since it was read."""
    linecache.checkcache(file)
