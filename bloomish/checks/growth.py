"""Recursion over lattices must be monotone.

Recursive rules run on lattice values that are not final.  That is correct if each rule uses them
monotonically: a greater value never takes back what a smaller one derived ("Logic and Lattices",
Conway et al., SoCC 2012, section 3.2).  Otherwise the result would depend on the order of
evaluation, as it does with unstratified negation.

While it grows, the value of a Max, Bool, set or map rises, and the value of a Min falls.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import assert_never

from bloomish import ir
from bloomish.checks.expression_types import Clash
from bloomish.checks.strata import grows
from bloomish.checks.types import RuleChecker
from bloomish.ir.binding import assigned, is_positive, order
from bloomish.ir.errors import ProgramError
from bloomish.ir.schema import Schema
from bloomish.ir.text import expr_text, type_text
from bloomish.ir.walk import variables_of
from bloomish.lattices.direction import DOWN, FIXED, UNKNOWN, UP, Direction, either, opposite
from bloomish.lattices.methods import NoSuchMethod, method_of
from bloomish.lattices.structure import expand


def _growing(type_: ir.Type) -> Direction:
    """Return how a value of this type changes while it grows."""
    if not isinstance(type_, ir.Lattice):
        return FIXED
    return DOWN if type_.name == "Min" else UP


class _Rule:
    """A rule that reads lattice values while they still grow."""

    def __init__(self, typing: RuleChecker, rule: ir.Rule, growing: frozenset[str]) -> None:
        self.typing = typing
        self.rule = rule
        self.types = typing.rule(rule)
        self.directions: dict[str, Direction] = {}
        for literal in rule.body:
            if is_positive(literal):
                columns = typing.schema.collections[literal.collection].columns
                for column, arg in zip(columns, literal.args, strict=True):
                    if literal.collection in growing and isinstance(arg, ir.Var):
                        if isinstance(column.type, ir.Lattice):
                            self.directions[arg.name] = _growing(column.type)

    def wrong(self) -> str | None:
        """Return the first use of a growing value that is not monotone, as text, or None."""
        bound: set[str] = set()
        for place in order(self.rule.body):
            literal = self.rule.body[place]
            use = self._literal(literal, bound)
            if use is not None:
                return use
            bound |= variables_of(literal)
        columns = self.typing.schema.collections[self.rule.head].columns
        for arg, column in zip(self.rule.args, columns, strict=True):
            if isinstance(arg, ir.Aggregate):
                parts = [part for part in (arg.value, arg.by) if part is not None]
                still = all(self.direction(part) == FIXED for part in parts)
                if not still and not (
                    grows(arg, column.type) and self._fits(parts[0], column.type)
                ):
                    return f"`{expr_text(arg)}`"
            elif not self._fits(arg, column.type):
                return f"`{expr_text(arg)}` in the column `{column.name}` of `{self.rule.head}`"
        return None

    def _literal(self, literal: ir.Literal, bound: set[str]) -> str | None:
        match literal:
            case ir.Atom(name, args, negated):
                columns = self.typing.schema.collections[name].columns
                seen: set[str] = set()
                for column, arg in zip(columns, args, strict=True):
                    own = (
                        not negated
                        and isinstance(arg, ir.Var)
                        and isinstance(column.type, ir.Lattice)
                        and arg.name not in seen
                    )
                    if own and self._count(variables_of(arg)) == 1:
                        seen |= variables_of(arg)
                        continue
                    if self.direction(arg) != FIXED:
                        return f"`{expr_text(arg)}` in the column `{column.name}` of `{name}`"
            case ir.Condition(test):
                pair = assigned(literal, bound)
                if pair is not None and not self._count(frozenset((pair[0],))):
                    self.directions[pair[0]] = self.direction(pair[1])
                elif self.direction(test) not in (FIXED, UP):
                    return f"the condition `{expr_text(test)}`"
            case ir.Each(items, source):
                if self.direction(source) not in (FIXED, UP):
                    return f"`each` over `{expr_text(source)}`"
                if self.direction(source) == UP:
                    types = self.typing.elements(self.typing.expr(source, self.types), literal)
                    for item, type_ in zip(items, types, strict=True):
                        if isinstance(item, ir.Var):
                            self.directions[item.name] = _growing(type_)
                        elif not isinstance(item, ir.Wild) and self.direction(item) != FIXED:
                            return f"`{expr_text(item)}`"
            case _:
                assert_never(literal)
        return None

    def _count(self, names: frozenset[str]) -> int:
        """Count the columns with one of these variables; two columns test for equality."""
        return sum(
            isinstance(arg, ir.Var) and arg.name in names
            for literal in self.rule.body
            if isinstance(literal, ir.Atom)
            for arg in literal.args
        )

    # -------------------------------------------------------------- expressions

    def direction(self, expr: ir.Expr) -> Direction:
        """Return how the value of an expression moves while the lattice values grow."""
        if all(self.directions.get(name, FIXED) == FIXED for name in variables_of(expr)):
            return FIXED
        match expr:
            case ir.Var(name):
                return self.directions[name]
            case ir.Unary(_, operand):
                return opposite(self.direction(operand))
            case ir.Binary(op, left, right):
                return self._binary(op, left, right)
            case ir.Size(of):
                return FIXED if isinstance(of, str) else self.direction(of)
            case ir.Call(name, args):
                moves = {self.direction(arg) for arg in args}
                monotone = self.typing.schema.functions[name].monotone
                return UP if monotone and moves <= {FIXED, UP} else UNKNOWN
            case ir.Method():
                return self._method(expr)
            case ir.TupleExpr() | ir.SetExpr() | ir.MapExpr() | ir.Field() | ir.When():
                return UNKNOWN
            case ir.Const() | ir.Wild() | ir.Here() | ir.Now() | ir.TickNumber() | ir.Random():
                return FIXED
            case _:
                assert_never(expr)

    def _binary(self, op: str, left: ir.Expr, right: ir.Expr) -> Direction:
        one, two = self.direction(left), self.direction(right)
        match op:
            case "+" | "and" | "or" | "|":
                return either(one, two)
            case "-" | ">" | ">=":
                return either(one, opposite(two))
            case "<" | "<=":
                return either(opposite(one), two)
            case "*" | "/" | "//" | "div":
                for value, factor in ((left, right), (right, left)):
                    if isinstance(factor, ir.Const) and isinstance(factor.value, (int, float)):
                        if value is right and op != "*":
                            return UNKNOWN  # a constant divided by a growing value
                        moves = self.direction(value)
                        return moves if factor.value > 0 else opposite(moves)
        return UNKNOWN

    def _method(self, expr: ir.Method) -> Direction:
        receiver = self.typing.expr(expr.receiver, self.types)
        if not isinstance(receiver, ir.Lattice):
            return UNKNOWN
        try:
            method = method_of(self.typing.schema.lattices, receiver, expr.name)
        except NoSuchMethod:
            return UNKNOWN
        if method.kind == "plain":
            return UNKNOWN
        polarity: tuple[str, ...] = method.polarity
        if len(polarity) != 1 + len(expr.args):
            # A user's method, whose mark is about the receiver alone.
            polarity = ("+", *("0" for _ in expr.args))
        total: Direction = FIXED
        for part, sign in zip((expr.receiver, *expr.args), polarity, strict=True):
            moves = self.direction(part)
            if moves == FIXED:
                continue
            if sign == "0" or moves == UNKNOWN:
                return UNKNOWN
            # A polarity is about the order of the lattice, a direction about the order of values.
            part_type = self.typing.expr(part, self.types)
            rising = moves == _growing(part_type) if _growing(part_type) != FIXED else moves == UP
            total = either(total, UP if rising == (sign == "+") else DOWN)
        result = method.result(
            receiver, tuple(self.typing.expr(arg, self.types) for arg in expr.args)
        )
        return opposite(total) if _growing(result) == DOWN else total

    def _fits(self, expr: ir.Expr, column: ir.Type) -> bool:
        """Return whether a column only grows while the value of its expression changes."""
        direction = self.direction(expr)
        if direction == FIXED:
            return True
        if not isinstance(column, ir.Lattice):
            return False
        core = expand(column)
        match core.name, expr:
            case "Pair", ir.TupleExpr(items):
                return all(self._fits(i, t) for i, t in zip(items, core.args, strict=True))
            case "MapUnion", ir.MapExpr(pairs):
                return all(
                    self.direction(key) == FIXED and self._fits(value, core.args[1])
                    for key, value in pairs
                )
            case _, ir.TupleExpr() | ir.SetExpr() | ir.MapExpr():
                return False
        return direction == _growing(column)


def growth(schema: Schema, typing: RuleChecker, groups: Iterable[Iterable[str]]) -> None:
    """Raise ProgramError for a recursive rule that is not monotone in a lattice value.

    `groups` are the strata of the program.
    """
    lattices = frozenset(
        c.name
        for c in schema.program.collections
        if any(isinstance(column.type, ir.Lattice) for column in c.columns)
    )
    if not lattices:
        return
    component = {name: lattices.intersection(group) for group in groups for name in group}
    for rule in schema.program.rules:
        if rule.op != "<=" or not component[rule.head]:
            continue
        growing = component[rule.head] & _read(rule)
        if not growing:
            continue
        try:
            wrong = _Rule(typing, rule, growing).wrong()
        except Clash as clash:
            raise clash.at(rule.span) from None
        if wrong is not None:
            raise _refusal(schema, rule, wrong, growing)


def _read(rule: ir.Rule) -> frozenset[str]:
    return frozenset(literal.collection for literal in rule.body if is_positive(literal))


def _refusal(
    schema: Schema, rule: ir.Rule, wrong: str, growing: Mapping[str, object] | frozenset[str]
) -> ProgramError:
    name = min(growing)
    types = ", ".join(
        type_text(column.type)
        for column in schema.collections[name].columns
        if isinstance(column.type, ir.Lattice)
    )
    return ProgramError(
        rule.span,
        f"{wrong} may change its answer while `{name}` ({types}) still grows, and `{rule.head}` "
        "is part of that recursion",
        "ask only what stays true: a threshold (`v > n` for a Max, `v < n` for a Min), a morphism, "
        "or the value itself in a column of its lattice; or derive at the next tick with `<+`",
        code="LAT05",
    )
