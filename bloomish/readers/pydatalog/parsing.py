"""Parses a text with Python's own parser, because pyDatalog uses Python's syntax.

pyDatalog executes its text. This reader only looks at the syntax tree, and rejects whatever would
have to be executed.
"""

import ast
import re
import warnings
from itertools import chain

from bloomish.ir import Span
from bloomish.ir.errors import ProgramError
from bloomish.readers.source_positions import pydatalog_refusal as refusal

DEPTH = 100
"""The deepest nesting of a statement, not counting `&`."""
_PARENTHESES = "put each comparison in parentheses, as in `p(X) & (X > 1)`"
_AND = ("clauses cannot use Python's `and`, `or` and `not`", "write `&` and `~`")
_REFUSED: dict[type[ast.AST], tuple[str, str]] = {
    ast.And: _AND,
    ast.Or: _AND,
    ast.Not: _AND,
    ast.BitOr: ("pyDatalog has no `|`", "write one clause for each alternative"),
    ast.BitAnd: ("Python reads `&` before a comparison", _PARENTHESES),
    ast.Compare: ("this comparison is chained, or used as a value", _PARENTHESES),
    ast.Call: (
        "this call is neither a predicate nor an aggregate in a head",
        "write `p(X) & ...`, or `(total[X] == sum_(Y, for_each=Z)) <= p(X, Y, Z)`",
    ),
    ast.Import: ("clauses cannot use Python imports", "write the clauses without Python code"),
    ast.ImportFrom: ("clauses cannot use Python imports", "write the clauses without Python code"),
    ast.Attribute: ("attributes of Python objects are not supported", "use a predicate"),
    ast.Set: ("pyDatalog has no sets and dicts as values", "use a tuple"),
    ast.Dict: ("pyDatalog has no sets and dicts as values", "use a tuple"),
    ast.Slice: ("only a variable that has a value can be sliced", "write `p(X) & (Y == X[1:])`"),
}
"""What no clause can contain, and what to write instead."""


class ParsedText:
    """A parsed text, whose statements may all be indented."""

    def __init__(self, text: str, filename: str) -> None:
        lines = re.split(r"\r\n?|\n", text)
        code = (line for line in lines if line.strip() and line.strip()[0] != "#")
        indented = next(code, "")[:1].isspace()
        self.filename = filename
        self.lines = ["if True:" * indented, *lines]
        try:
            with warnings.catch_warnings(action="ignore"):
                self.statements = ast.parse("\n".join(self.lines)).body
        except (SyntaxError, ValueError) as error:
            line = getattr(error, "lineno", None) or 2
            what = getattr(error, "msg", error)
            span = self._make_span(line, line, getattr(error, "offset", None) or 1)
            raise refusal(span, f"this is not pyDatalog text: {what}") from error
        except (RecursionError, MemoryError) as error:
            raise _too_deep_error(Span(filename)) from error
        if indented and isinstance(block := self.statements[0], ast.If):
            if block.orelse:
                raise self.unsupported_syntax_error(block)
            self.statements[:1] = block.body
        for statement in self.statements:
            if _nesting_depth(statement) > DEPTH:
                raise _too_deep_error(self.node_span(statement))

    def node_span(self, node: ast.AST) -> Span:
        """Return the place of a node, with the text of its lines."""
        assert isinstance(node, ast.stmt | ast.expr)
        before = self.lines[node.lineno - 1].encode()[: node.col_offset]
        return self._make_span(
            node.lineno, node.end_lineno or node.lineno, len(before.decode()) + 1
        )

    def _make_span(self, first: int, last: int, column: int) -> Span:
        shown = "\n".join(self.lines[first - 1 : last]).strip()
        return Span(self.filename, first - 1, column, shown)

    def unsupported_syntax_error(self, node: ast.AST) -> ProgramError:
        """Return the error for a piece of Python that no clause can contain."""
        part: ast.AST = getattr(node, "op", node)
        kind = type(part)
        what = f"a Python `{kind.__name__.lower()}` cannot be part of a clause"
        fix = "write predicates and comparisons, as in `p(X) <= q(X) & (X > 1)`"
        return refusal(self.node_span(node), *_REFUSED.get(kind, (what, fix)))


def conjuncts(node: ast.expr) -> list[ast.expr]:
    """Return the literals that `&` joins."""
    found = []
    while isinstance(node, ast.BinOp) and isinstance(node.op, ast.BitAnd):
        found.append(node.right)
        node = node.left
    return [node, *reversed(found)]


def _nesting_depth(statement: ast.AST) -> int:
    depth = 0
    level = [statement]
    while level:
        joined = (conjuncts(node) if isinstance(node, ast.expr) else [node] for node in level)
        level = [inner for node in chain(*joined) for inner in ast.iter_child_nodes(node)]
        depth += 1
    return depth


def _too_deep_error(span: Span) -> ProgramError:
    what = f"a statement exceeds the limit of {DEPTH} levels of operators and brackets"
    return refusal(span, what, "give a part of it a variable or a clause of its own")
