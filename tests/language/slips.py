"""Seeds ordinary slips into the shipped services, and counts those that load in silence.

    python -m tests.language.slips [SLIPS_OF_EACH_KIND] [--seed N] [--show KIND]

Each slip changes one statement.  Some silent slips are harmless, and many are a right program for
another purpose, which only a test can tell.
"""

import argparse
import ast
import copy
import random
import tempfile
import warnings
from collections import Counter
from dataclasses import dataclass
from functools import cache, reduce
from itertools import combinations
from pathlib import Path

from bloomish import ProgramError
from bloomish.analysis.target_loading import load_for_analysis
from tests.pages import ROOT

SERVICES = sorted((ROOT / "programs" / "services").glob("[a-z]*.py"))
OUTCOMES = ("error", "warning", "silent")
CALLS = ("operation", "query", "timer", "task")


@dataclass(frozen=True)
class Rule:
    """A rule as Python's syntax.  `mark` is the part of its operator that follows `<`."""

    head: ast.expr
    mark: str
    body: tuple[ast.expr, ...]

    def __str__(self):
        body = reduce(lambda left, right: ast.BinOp(left, ast.BitAnd(), right), self.body)
        return f"{ast.unparse(self.head)} <{self.mark} ({ast.unparse(body)})"

    def without(self, literal):
        return Rule(self.head, self.mark, tuple(part for part in self.body if part is not literal))

    def replacing(self, *pairs):
        """Return the rule with some nodes replaced.  Each pair has a node and its replacement."""
        return copy.deepcopy(self, {id(old): new for old, new in pairs})

    def nodes(self):
        return [node for part in (self.head, *self.body) for node in ast.walk(part)]


@dataclass(frozen=True)
class Slip:
    """A service in which `text` stands in the place of one statement."""

    service: "ShippedService"
    statement: ast.stmt
    text: str

    def source(self):
        lines = self.service.text.splitlines()
        indent = " " * self.statement.col_offset
        new_lines = [indent + line for line in self.text.splitlines()]
        lines[self.statement.lineno - 1 : self.statement.end_lineno] = new_lines
        return "\n".join(lines) + "\n"

    def __str__(self):
        place = f"{self.service.name}:{self.statement.lineno}"
        return f"{place}\n  - {rule_of(self.statement)}\n  + {self.text}"


class ShippedService:
    def __init__(self, path):
        self.name = path.name
        self.text = path.read_text()
        tree = ast.parse(self.text)
        self.statements = [node for node in ast.walk(tree) if rule_of(node)]
        self.variables = set()
        self.calls = set()
        for node in ast.walk(tree):
            if isinstance(node, ast.Assign):
                names = {name.id for name in ast.walk(node.targets[0]) if hasattr(name, "id")}
                word = ast.unparse(node.value).partition("(")[0]
                if word == "variables":
                    self.variables |= names
                elif word in CALLS:
                    self.calls |= names


def rule_of(statement):
    """Return the rule that a statement states, or None."""
    match statement:
        case ast.Expr(ast.Compare(head, [operator], [body])):
            literals = _literals(body)
            mark = "=" if isinstance(operator, ast.LtE) else ""
            while isinstance(literals[0], ast.UnaryOp):
                mark += "+" if isinstance(literals[0].op, ast.UAdd) else "-"
                literals[:1] = _literals(literals[0].operand)
            return Rule(head, mark, tuple(literals))
    return None


def _literals(body):
    if isinstance(body, ast.BinOp) and isinstance(body.op, ast.BitAnd):
        return [*_literals(body.left), *_literals(body.right)]
    return [body]


def _callee(node):
    return ast.unparse(node.func) if isinstance(node, ast.Call) else ""


def _variables(nodes, service):
    return [node for node in nodes if isinstance(node, ast.Name) and node.id in service.variables]


def _expression(text):
    return ast.parse(text, mode="eval").body


def call_left_out(rule, service):
    for literal in rule.body:
        if _callee(literal) in service.calls and len(rule.body) > 1:
            yield rule.without(literal)


def other_literal_left_out(rule, service):
    for literal in rule.body:
        if _callee(literal) not in ("", *service.calls) and len(rule.body) > 1:
            yield rule.without(literal)


def condition_left_out(rule, service):
    for literal in rule.body:
        if isinstance(literal, ast.Compare) and len(rule.body) > 1:
            yield rule.without(literal)


def condition_on_its_own_line(rule, service):
    last = rule.body[-1]
    if (isinstance(last, ast.Compare) or _callee(last) == "either") and len(rule.body) > 1:
        yield f"{rule.without(last)}\n({ast.unparse(last)})"


def rule_left_out(rule, service):
    yield "pass"


def python_at_import(rule, service):
    for node in rule.nodes():
        if _callee(node) == "now().to_datetime":
            moment = _expression("datetime.now(UTC)")
            yield f"from datetime import UTC, datetime\n{rule.replacing((node, moment))}"
        elif _callee(node) == "now" and "now()." not in str(rule):
            yield f"import time\n{rule.replacing((node, _expression('time.time()')))}"
        elif _callee(node).endswith(".id") and node in rule.body and len(rule.body) > 1:
            uses = [use for use in _variables(rule.nodes(), service) if use.id == node.args[0].id]
            pairs = [(use, _expression("str(uuid.uuid4())")) for use in uses]
            yield f"import uuid\n{rule.without(node).replacing(*pairs)}"


def arguments_swapped(rule, service):
    for call in (node for node in rule.nodes() if isinstance(node, ast.Call)):
        for first, second in combinations(call.args, 2):
            if _callee(call) != "either" and ast.dump(first) != ast.dump(second):
                yield rule.replacing((first, second), (second, first))


def wrong_variable(rule, service):
    for variable in _variables(rule.nodes(), service):
        for name in sorted(service.variables - {variable.id}):
            yield rule.replacing((variable, ast.Name(name)))


def variable_left_blank(rule, service):
    for literal in rule.body:
        for variable in _variables(ast.walk(literal), service):
            yield rule.replacing((variable, ast.Name("_")))


def wrong_operation(rule, service):
    for node in rule.nodes():
        if isinstance(node, ast.Name) and node.id in service.calls:
            for name in sorted(service.calls - {node.id}):
                yield rule.replacing((node, ast.Name(name)))


def wrong_operator(rule, service):
    for mark in ("=", "+", "-", "+-"):
        if mark != rule.mark:
            yield Rule(rule.head, mark, rule.body)


def notin_left_out(rule, service):
    for literal in rule.body:
        if _callee(literal) == "notin":
            yield rule.replacing((literal, literal.args[0]))


KINDS = {
    kind.__name__: kind
    for kind in (
        python_at_import,
        condition_on_its_own_line,
        call_left_out,
        other_literal_left_out,
        condition_left_out,
        rule_left_out,
        arguments_swapped,
        wrong_variable,
        variable_left_blank,
        wrong_operation,
        wrong_operator,
        notin_left_out,
    )
}


@cache
def shipped_services():
    return [ShippedService(path) for path in SERVICES]


def sample(kind, count, seed=0):
    """Return up to `count` slips of one kind, each in another statement."""
    chance = random.Random(f"{kind} {seed}")
    places = [
        (service, statement) for service in shipped_services() for statement in service.statements
    ]
    chance.shuffle(places)
    slips = []
    for service, statement in places:
        if len(slips) == count:
            break
        if changes := [*KINDS[kind](rule_of(statement), service)]:
            slips.append(Slip(service, statement, str(chance.choice(changes))))
    return slips


def outcome(slip, folder):
    """Return what loading says about a slip: one of OUTCOMES."""
    file = folder / f"slipped_{slip.service.name}"
    file.write_text(slip.source())
    try:
        with warnings.catch_warnings(action="ignore"):
            return "warning" if load_for_analysis(file).all_diagnostics else "silent"
    except ProgramError as error:
        assert error.code != "PYT16", f"the slip is not valid Python: {slip}"
        return "error"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("count", type=int, nargs="?", default=40)
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--show", nargs="*", default=(), choices=KINDS, help="print silent slips")
    options = parser.parse_args()
    counts = {kind: Counter() for kind in KINDS}
    with tempfile.TemporaryDirectory() as folder:
        for kind in KINDS:
            for slip in sample(kind, options.count, options.seed):
                said = outcome(slip, Path(folder))
                counts[kind][said] += 1
                if said == "silent" and kind in options.show:
                    print(kind, slip)
    counts["all"] = sum(counts.values(), Counter())
    print(" " * 26, *(f"{name:>8}" for name in OUTCOMES))
    for kind, count in counts.items():
        print(f"{kind:<26}", *(f"{count[name]:>8}" for name in OUTCOMES))
    return 0 if counts["all"] else 1


if __name__ == "__main__":
    raise SystemExit(main())
