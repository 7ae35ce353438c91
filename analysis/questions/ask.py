"""Answers Datalog questions about a program with pyDatalog.

Each question runs in a process of its own with a time limit, because pyDatalog keeps its clauses in
global state and cannot be interrupted.

The inference itself does not use pyDatalog, because that is too slow. A part of the inference
rules, written as Datalog clauses, took 13 s for a program of 200 rules; `check` takes less than 2 s
for 1,000 rules. For the same reason, graph searches compute the closures of the catalog, such as
`reaches`.
"""

import ast
import json
import subprocess
import sys
from dataclasses import dataclass
from typing import NoReturn

from bloomish.analysis.questions.catalog import RELATIONS, Catalog, Row
from bloomish.ir.errors import BloomishError


@dataclass(frozen=True, slots=True)
class Answers:
    """The variables of a question, in the order in which it names them, and the rows."""

    variables: tuple[str, ...]
    rows: tuple[Row, ...]


@dataclass(frozen=True, slots=True)
class DatalogQuestion:
    """A valid question: the body of a Datalog clause."""

    body: str
    variables: tuple[str, ...]
    relations: tuple[str, ...]


def ask(catalog: Catalog, query: str, seconds: float = 10.0) -> Answers:
    """Answer a question; a BloomishError says what is wrong with it."""
    question = parse_question(query)
    facts = {name: sorted(set(RELATIONS[name].rows(catalog)), key=str)
             for name in question.relations}  # fmt: skip
    task = {"facts": facts, "body": question.body, "variables": question.variables}
    command = [sys.executable, "-m", "bloomish.analysis.questions.datalog_subprocess"]
    try:
        done = subprocess.run(
            command, input=json.dumps(task), capture_output=True, text=True, timeout=seconds
        )
    except subprocess.TimeoutExpired:
        raise BloomishError(
            f"no answer within {seconds:g} s; set a column to a constant, or allow more time with "
            "--timeout"
        ) from None
    if done.returncode:
        last = done.stderr.strip().splitlines()[-1:] or ["pyDatalog failed"]
        raise BloomishError(f"pyDatalog rejects the question: {last[0]}")
    rows = json.loads(done.stdout)
    return Answers(
        question.variables, tuple(sorted((tuple(row) for row in rows), key=_row_sort_key))
    )


def _row_sort_key(row: Row) -> tuple[tuple[bool, str | int], ...]:
    return tuple((isinstance(value, str), value) for value in row)


# -------------------------------------------------------------------- parsing


def parse_question(query: str) -> DatalogQuestion:
    """Parse a question: literals joined by `,` or `&`; `~p(X)` negates, `X != Y` compares.

    The question is parsed as Python and rebuilt from the parts that are allowed, because pyDatalog
    would execute anything else in it.
    """
    text = query.strip().rstrip(".;").strip()
    if not text:
        _raise_bad_question(query, "is empty")
    try:
        tree = ast.parse(text, mode="eval").body
    except SyntaxError as error:
        _raise_bad_question(query, f"is not valid: {error.msg}")
    reader = _QuestionParser(query)
    elements = tree.elts if isinstance(tree, ast.Tuple) else [tree]
    parts = [part for element in elements for part in reader.parse_conjuncts(element)]
    if not any(positive for _, positive in parts):
        _raise_bad_question(query, "needs at least one literal that is not negated")
    ordered = [part for part, positive in parts if positive]
    ordered += [part for part, positive in parts if not positive]
    return DatalogQuestion(
        " & ".join(ordered), tuple(reader.variables), tuple(dict.fromkeys(reader.relations))
    )


class _QuestionParser:
    def __init__(self, query: str) -> None:
        self.query = query
        self.variables: dict[str, None] = {}
        self.relations: list[str] = []
        self.blanks = 0

    def parse_conjuncts(self, node: ast.expr) -> list[tuple[str, bool]]:
        """Return the literals of an expression as text, each with whether it binds variables."""
        match node:
            case ast.BinOp(left=left, op=ast.BitAnd(), right=right):
                return self.parse_conjuncts(left) + self.parse_conjuncts(right)
            case ast.UnaryOp(op=ast.Invert(), operand=operand):
                return [(f"~{self.parse_literal(operand)}", False)]
            case ast.Compare(left=left, ops=[op], comparators=[right]):
                sign = _COMPARE.get(type(op))
                if sign is None:
                    _raise_bad_question(
                        self.query, "has an unknown comparison; use ==, !=, <, <=, > or >="
                    )
                return [(f"({self.parse_term(left)} {sign} {self.parse_term(right)})", False)]
            case _:
                return [(self.parse_literal(node), True)]

    def parse_literal(self, node: ast.expr) -> str:
        match node:
            case ast.Call(func=ast.Name(id=name), args=args, keywords=[]):
                relation = RELATIONS.get(name)
                if relation is None:
                    known = ", ".join(RELATIONS)
                    why = f"names an unknown relation {name}; the relations are {known}"
                    _raise_bad_question(self.query, why)
                if len(args) != len(relation.columns):
                    columns = ", ".join(relation.columns)
                    _raise_bad_question(
                        self.query, f"gives {name} {len(args)} columns; write {name}({columns})"
                    )
                self.relations.append(name)
                return f"{name}({', '.join(self.parse_term(argument) for argument in args)})"
            case _:
                text = ast.unparse(node)
                why = f"contains `{text}`, which is not a literal; write name(X, 'constant', _)"
                _raise_bad_question(self.query, why)

    def parse_term(self, node: ast.expr) -> str:
        match node:
            case ast.Name(id="_"):
                self.blanks += 1
                return f"Blank{self.blanks}"
            case ast.Name(id=name) if name[:1].isupper():
                self.variables[name] = None
                return name
            case ast.Name(id=name) | ast.Constant(value=str(name)):
                return repr(name)
            case ast.Constant(value=value) if isinstance(value, (int, float)):
                return repr(value)
            case ast.UnaryOp(op=ast.USub(), operand=ast.Constant(value=value)) if isinstance(
                value, (int, float)
            ):
                return repr(-value)
            case ast.Attribute():
                return repr(ast.unparse(node))  # server.store, unquoted
            case _:
                _raise_bad_question(
                    self.query,
                    f"contains `{ast.unparse(node)}`, which is neither a variable nor a constant",
                )


_COMPARE: dict[type[ast.cmpop], str] = {
    ast.Eq: "==", ast.NotEq: "!=", ast.Lt: "<", ast.LtE: "<=", ast.Gt: ">", ast.GtE: ">=",
}  # fmt: skip


def _raise_bad_question(query: str, why: str) -> NoReturn:
    raise BloomishError(
        f"the question {query!r} {why}",
        fix="join literals by commas, as in: channel(X), reaches_negated(X, Y), output(Y)",
    )
