"""Compiles a rule to a Python function that finds its matches, and the rows that each match used.

Programs normally run in the engine or in the reference evaluator.  Fault injection cannot use them:
they say what a rule derives, but not from which rows.  That is exactly what fault injection must
know.  It also runs a small program hundreds of times, so interpreting the rules again and again
would be slow.

Therefore each rule becomes the source text of a function, which Python then compiles.  The function
has one loop for each positive atom of the body.  A loop uses an index on the columns whose values
are already known.  Each comparison and each negated atom becomes an `if`, at the first place where
all its variables are known.
"""

import operator
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, NamedTuple, Protocol, assert_never

from bloomish import ir
from bloomish.ir import limits
from bloomish.ir.errors import Message, ProgramError
from bloomish.ir.variable_binding import (
    Names,
    as_assignment,
    evaluation_order,
    is_positive,
    ranges_over_rows,
)
from bloomish.ir.walk import variables_of
from bloomish.lattices.values import INT_MAX, INT_MIN
from bloomish.runtime.evaluate.reference.expressions import COMPARISONS

Row = tuple[Any, ...]


class RuleMatch(NamedTuple):
    """One way in which the body of a rule matches."""

    head: Row
    """The head row; if the rule has aggregates, the group and the values to aggregate."""
    rows: tuple[Row, ...]
    """The rows that matched the positive atoms, in the order of the body."""
    node: object
    """The node at which the rule fired; None if the rule names none."""
    denied: tuple[Row, ...] = ()
    """For each negated atom: the values of its arguments other than `_`. No row may have them."""


class RowLookup(Protocol):
    """The rows that a compiled rule can read.  `at` names a tick; None means the current one."""

    def rows(self, collection: str, at: int | None) -> Collection[Row]:
        """Return all rows of a collection."""

    def index_by_columns(
        self, collection: str, at: int | None, columns: tuple[int, ...]
    ) -> Mapping[Any, Sequence[Row]]:
        """Return the rows by their values in some columns."""


Finder = Callable[[RowLookup, Collection[object]], list[RuleMatch]]
"""Finds all matches; the second argument has the nodes at which rules may fire."""


@dataclass(frozen=True, slots=True)
class CompiledRule:
    """A rule, its function, and the parts of the rule that the lineage asks for."""

    rule: ir.Rule
    find: Finder
    find_possible: Finder
    """Finds matches without testing the negated atoms."""
    positive: tuple[ir.Atom, ...]
    negative: tuple[ir.Atom, ...]
    aggregates: tuple[ir.Aggregate, ...]


def compile_rule(rule: ir.Rule) -> CompiledRule:
    """Compile one rule of a Dedalus program."""
    atoms = [part for part in rule.body if isinstance(part, ir.Atom)]
    return CompiledRule(
        rule,
        _MatcherCodeWriter(rule).compile_finder(),
        _MatcherCodeWriter(rule, test_negated=False).compile_finder(),
        tuple(atom for atom in atoms if not atom.negated),
        tuple(atom for atom in atoms if atom.negated),
        tuple(arg for arg in rule.args if isinstance(arg, ir.Aggregate)),
    )


class _MatcherCodeWriter:
    """Writes the source of the function, and remembers which variables have a value."""

    def __init__(self, rule: ir.Rule, test_negated: bool = True) -> None:
        self.rule = rule
        self.test_negated = test_negated
        self.denied: dict[int, str] = {}
        self.names: dict[str, str] = {}
        self.bound: set[str] = set()
        self.setup: list[str] = []
        self.lines: list[str] = []
        self.depth = 1
        self.numbers = {
            id(atom): number
            for number, atom in enumerate(part for part in rule.body if is_positive(part))
        }
        self.later: list[tuple[str, ir.Expr]] = []

    # ----------------------------------------------------------------- shape

    def compile_finder(self) -> Finder:
        node = location_expression(self.rule)
        checked = isinstance(node, ir.Wild)
        for literal in self.ordered_body():
            if ranges_over_rows(literal) and not checked and self.is_bound(node):
                self.open_block(f"if {self.expression_code(node)} in running:")
                checked = True
            self.emit_literal(literal)
        if not checked:
            self.open_block(f"if {self.expression_code(node)} in running:")
        denied = [self.denied[id(part)] for part in self.rule.body if id(part) in self.denied]
        match = ", ".join(
            (self.head_code(), self.used_rows_code(), self.node_code(node), _tuple_code(denied))
        )
        self.write(f"out.append(Match({match}))")
        self.write(f"if len(out) > {max_matches()}: raise too_many()")
        source = "\n".join(
            ["def find(content, running):", "    out = []"]
            + [f"    {line}" for line in self.setup]
            + self.lines
            + ["    return out"]
        )
        scope: dict[str, Any] = {
            "Match": RuleMatch,
            "div": truncating_divide,
            "compare": COMPARISONS,
            "arithmetic": partial(_bounded_arithmetic, self.rule),
            "too_many": partial(too_many_matches_error, self.rule),
        }
        try:
            exec(compile(source, f"<rule {self.rule.name}>", "exec"), scope)
        except SyntaxError, MemoryError:  # Python limits how deeply blocks and brackets nest
            raise ProgramError(
                self.rule.span,
                "this rule exceeds the limit of fault injection: 20 joined atoms, 90 literals",
                "split it into several rules",
            ) from None
        finder: Finder = scope["find"]
        return finder

    def ordered_body(self) -> list[ir.Literal]:
        """Return the body with conditions first, then the atom with the most bound columns."""
        body = self.rule.body

        def prefer(position: int, bound: Names) -> int:
            literal = body[position]
            if not isinstance(literal, ir.Atom):
                return 1 << 20
            known = [
                variables_of(arg) <= bound and not isinstance(arg, ir.Wild) for arg in literal.args
            ]
            return 2 * sum(known) + all(known)

        return [body[position] for position in evaluation_order(body, prefer)]

    def emit_literal(self, literal: ir.Literal) -> None:
        """Write the code of one literal."""
        match literal:
            case ir.Atom(negated=True):
                self.emit_negation(literal)
            case ir.Atom():
                self.emit_loop(literal)
            case ir.Condition():
                self.emit_condition(literal)
            case ir.Each():
                raise ProgramError(self.rule.span, "fault injection cannot follow `each`")
            case _:
                assert_never(literal)

    # ----------------------------------------------------------------- lines

    def write(self, line: str) -> None:
        self.lines.append("    " * self.depth + line)

    def open_block(self, line: str) -> None:
        self.write(line)
        self.depth += 1

    def emit_loop(self, atom: ir.Atom) -> None:
        number = self.numbers[id(atom)]
        known = [
            (position, self.expression_code(arg))
            for position, arg in enumerate(atom.args)
            if not isinstance(arg, ir.Wild) and self.is_bound(arg)
        ]
        where = f"{atom.collection!r}, {atom.at!r}"
        row = f"r{number}"
        if len(known) == len(atom.args):
            self.setup.append(f"all{number} = content.rows({where})")
            self.write(f"{row} = {_tuple_code([code for _, code in known])}")
            self.open_block(f"if {row} in all{number}:")
        elif known:
            columns = tuple(position for position, _ in known)
            self.setup.append(f"by{number} = content.index_by_columns({where}, {columns!r})")
            key = known[0][1] if len(known) == 1 else _tuple_code([code for _, code in known])
            self.open_block(f"for {row} in by{number}.get({key}, ()):")
        else:
            self.setup.append(f"all{number} = content.rows({where})")
            self.open_block(f"for {row} in all{number}:")
        done = {position for position, _ in known}
        for position, arg in enumerate(atom.args):
            if position in done or isinstance(arg, ir.Wild):
                continue
            if isinstance(arg, ir.Var) and arg.name not in self.bound:
                self.write(f"{self.bind(arg.name)} = {row}[{position}]")
            else:
                self.later.append((f"{row}[{position}]", arg))
        for column, arg in list(self.later):
            if self.is_bound(arg):
                self.later.remove((column, arg))
                self.open_block(f"if {column} == {self.expression_code(arg)}:")

    def emit_condition(self, part: ir.Condition) -> None:
        pair = as_assignment(part, self.bound)
        if pair is None:
            self.open_block(f"if {self.expression_code(part.test)}:")
        else:
            code = self.expression_code(pair[1])
            self.write(f"{self.bind(pair[0])} = {code}")

    def emit_negation(self, atom: ir.Atom) -> None:
        number = f"n{len(self.setup)}"
        where = f"{atom.collection!r}, {atom.at!r}"
        known = [
            (position, self.expression_code(arg))
            for position, arg in enumerate(atom.args)
            if not isinstance(arg, ir.Wild)
        ]
        self.denied[id(atom)] = _tuple_code([code for _, code in known])
        if not self.test_negated:
            return
        if len(known) == len(atom.args):
            self.setup.append(f"{number} = content.rows({where})")
            self.open_block(f"if {_tuple_code([code for _, code in known])} not in {number}:")
        elif known:
            columns = tuple(position for position, _ in known)
            self.setup.append(f"{number} = content.index_by_columns({where}, {columns!r})")
            key = known[0][1] if len(known) == 1 else _tuple_code([code for _, code in known])
            self.open_block(f"if {key} not in {number}:")
        else:
            self.setup.append(f"{number} = content.rows({where})")
            self.open_block(f"if not {number}:")

    # ----------------------------------------------------------- what a match is

    def head_code(self) -> str:
        plain = [
            self.expression_code(arg) for arg in self.rule.args if not isinstance(arg, ir.Aggregate)
        ]
        if len(plain) == len(self.rule.args):
            return _tuple_code(plain)
        values = [
            self.used_rows_code() if arg.value is None else self.expression_code(arg.value)
            for arg in self.rule.args
            if isinstance(arg, ir.Aggregate)
        ]
        return f"({_tuple_code(plain)}, {_tuple_code(values)})"

    def used_rows_code(self) -> str:
        return _tuple_code([f"r{number}" for number in range(len(self.numbers))])

    def node_code(self, node: ir.Expr) -> str:
        return "None" if isinstance(node, ir.Wild) else self.expression_code(node)

    # ----------------------------------------------------------- expressions

    def bind(self, name: str) -> str:
        self.bound.add(name)
        return self.names.setdefault(name, f"v{len(self.names)}")

    def is_bound(self, expression: ir.HeadArg) -> bool:
        return variables_of(expression) <= self.bound

    def expression_code(self, expression: ir.Expr) -> str:
        if isinstance(expression, ir.Var):
            return self.names[expression.name]
        if isinstance(expression, ir.Const):
            return repr(expression.value)
        if isinstance(expression, ir.Binary):
            left, right = (
                self.expression_code(expression.left),
                self.expression_code(expression.right),
            )
            if expression.op == "div":
                return f"div({left}, {right})"
            if expression.op in COMPARISONS:
                return f"compare[{expression.op!r}]({left}, {right})"
            if expression.op in _GROWING:
                return f"arithmetic({expression.op!r}, {left}, {right})"
            return f"({left} {expression.op} {right})"
        if isinstance(expression, ir.Unary):
            return f"({expression.op} {self.expression_code(expression.operand)})"
        raise ProgramError(
            self.rule.span, f"fault injection cannot follow {type(expression).__name__}"
        )


def max_matches() -> int:
    """Return the limit on a rule's matches.  It is low, because each match keeps its rows."""
    return limits.python_match_limit() // 4


def limit_error(rule: ir.Rule, message: str) -> ProgramError:
    """Return the error for a rule that exceeds a limit of a tick."""
    why = Message.of(message)
    return ProgramError(rule.span, f"{rule.name}: {why.what}", why.fix)


def too_many_matches_error(rule: ir.Rule) -> ProgramError:
    """Return the error for a rule that has more matches than `max_matches` allows."""
    return limit_error(rule, limits.too_many_rows(max_matches(), "matches in fault injection"))


_GROWING = {"+": operator.add, "*": operator.mul}


def _bounded_arithmetic(rule: ir.Rule, op: str, left: Any, right: Any) -> Any:
    """Compute a value, within the range that the evaluators have."""
    if op == "*" and str in (type(left), type(right)):
        raise TypeError("text cannot be multiplied")
    value = _GROWING[op](left, right)
    if type(value) is int and not INT_MIN <= value <= INT_MAX:
        raise ProgramError(rule.span, f"int overflow: {value} does not fit 64 bits")
    if type(value) is str and len(value) > (most := limits.tick_values()):
        raise limit_error(rule, limits.too_many_rows(most))
    return value


def location_expression(rule: ir.Rule) -> ir.Expr:
    """Return the expression for the node at which a rule fires; `_` means any node.

    In Dedalus it is the first column of the first atom in the body, even if that atom is negated.
    """
    first = next(part for part in rule.body if isinstance(part, ir.Atom))
    return first.args[0] if first.args else ir.Wild()


def _tuple_code(parts: Sequence[str]) -> str:
    return f"({', '.join(parts)}{',' if len(parts) == 1 else ''})"


def truncating_divide(left: int, right: int) -> int:
    """Divide integers and round towards zero, as Molly's evaluator C4 does."""
    quotient = abs(left) // abs(right)
    return quotient if (left < 0) == (right < 0) else -quotient
