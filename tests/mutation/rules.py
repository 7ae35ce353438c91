"""Mutants of the rules in a program: without a rule, without a condition, not durable.

A class body runs when its file is imported, so each mutant is a changed file, which a fork imports.
"""

from __future__ import annotations

import ast
import runpy
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path

from bloomish.ir.errors import BloomishError
from tests.mutation.copies import fresh_copy
from tests.mutation.files import judge
from tests.mutation.forks import Forks
from tests.mutation.survivors import Mutant, Wanted

NOT_ASKED = "not planted and not on_processes"
"""The tests of planted bugs look for the text of the rules.  Those on processes fail slowly."""
TURNED: dict[type[ast.cmpop], type[ast.cmpop]] = {
    ast.Lt: ast.LtE,
    ast.LtE: ast.Lt,
    ast.Gt: ast.GtE,
    ast.GtE: ast.Gt,
    ast.Eq: ast.NotEq,
    ast.NotEq: ast.Eq,
}


class Swap(ast.NodeTransformer):
    """Puts one node in the place of another."""

    def __init__(self, old: ast.AST, new: ast.AST) -> None:
        self.old, self.new = old, new

    def visit(self, node: ast.AST) -> ast.AST:
        return self.new if node is self.old else self.generic_visit(node)


def _changes(node: ast.AST) -> Iterator[tuple[ast.AST, ast.AST, str, str]]:
    """Yield what may replace a node inside a rule or a declaration, and the texts to show."""
    match node:
        case ast.BinOp(left, ast.BitAnd(), right):
            yield node, left, ast.unparse(right), ""
            if not isinstance(left, ast.BinOp):
                yield node, right, ast.unparse(left), ""
        case ast.Compare(left, [operator], [right]) if type(operator) in TURNED:
            turned = ast.Compare(left, [TURNED[type(operator)]()], [right])
            yield node, turned, ast.unparse(node), ast.unparse(turned)
        case ast.keyword("durable", ast.Constant(True)):
            gone = ast.keyword("durable", ast.Constant(False))
            yield node, gone, "durable=True", "durable=False"


def mutants(file: str, text: str) -> Iterator[tuple[Mutant, Callable[[], str]]]:
    """Yield the mutants of a program, each with a function that returns the text of its file."""
    module = ast.parse(text)
    for program in module.body:
        for statement in program.body if isinstance(program, ast.ClassDef) else ():
            found: list[tuple[ast.AST, ast.AST, str, str]] = []
            match statement:
                case ast.Expr(ast.Compare(comparators=[body]) as rule):
                    found = [(statement, ast.Pass(), ast.get_source_segment(text, rule) or "", "")]
                    found += [change for part in ast.walk(body) for change in _changes(part)]
                case ast.Assign():
                    found = [change for part in ast.walk(statement) for change in _changes(part)]
            for old, new, was, becomes in found:
                changed = partial(_swapped, module, old, new)
                line = getattr(old, "lineno", statement.lineno)
                was, becomes = was.replace("'", '"'), becomes.replace("'", '"')  # as in the file
                yield Mutant(file, line, was, becomes, ast.unparse(statement)), changed


def _swapped(module: ast.Module, old: ast.AST, new: ast.AST) -> str:
    Swap(old, new).visit(module)
    text = ast.unparse(ast.fix_missing_locations(module))
    Swap(new, old).visit(module)
    return text


def run(file: str, tests: Sequence[str], sample: slice, wanted: Wanted) -> tuple[list[Mutant], int]:
    """Try the mutants of a program.  Return the survivors, and how many were tried."""
    tree = fresh_copy()
    found = list(mutants(file, (tree / file).read_text()))[sample]
    chosen = ((one, text()) for one, text in found if wanted(one))
    judges = Forks(tree, [*tests, "-k", NOT_ASKED])
    return judge(tree, chosen, lambda tree: _is_well_formed(tree / file), judges.succeed)


def _is_well_formed(file: Path) -> bool:
    """Return whether the language accepts a file.  If not, no test deserves the credit."""
    try:
        runpy.run_path(str(file))
    except BloomishError:
        return False
    return True
