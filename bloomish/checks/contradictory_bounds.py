"""Warns of a rule that never fires, because its bounds on one variable exclude each other.

    book.refuse("bad weight") <= book(grams) & (grams <= 0) & (grams > 30_000)

The author has meant `either`.  A `count()` has a bound of its own: an empty group has no row.
"""

from collections.abc import Iterable, Iterator
from itertools import product

from bloomish import ir
from bloomish.ir.diagnostics import Diagnostic
from bloomish.ir.text import expr_text
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import conjuncts


def contradictory_bound_warnings(rules: Iterable[ir.Rule]) -> Iterator[Diagnostic]:
    """Yield a warning for each rule in which a variable must be below and above two numbers."""
    for rule in rules:
        for first, second in product(_tests_of(rule), repeat=2):
            if _exclude_each_other(first, second):
                both = f"{expr_text(first)}, {expr_text(second)}"
                what = f"this rule never fires, because no value meets both of `{both}`"
                yield Diagnostic("never-fires", rule.span, what, f"write `either({both})`")
                break


def zero_count_warnings(program: ir.Program, rules: Iterable[ir.Rule]) -> Iterator[Diagnostic]:
    """Yield a warning for each rule that waits for a `count()` of 0."""
    scratches = {one.name for one in program.collections if one.kind == "scratch"}
    for rule in rules:
        zeros = {ir.Const(0), *filter(None, map(_tested_for_zero, _tests_of(rule)))}
        for atom in filter(is_positive, rule.body):
            places = [place for place, arg in enumerate(atom.args) if arg in zeros]
            if atom.collection in scratches and any(
                _is_a_count(program, atom.collection, place) for place in places
            ):
                yield Diagnostic(
                    "never-fires",
                    rule.span,
                    f"this rule never fires, because `{atom.collection}` has no row for an empty "
                    "group, so its `count()` is never 0",
                    f"test with `notin` that `{atom.collection}` has no such row",
                )


def _tested_for_zero(test: ir.Expr) -> ir.Var | None:
    match test:
        case ir.Binary("==" | "<=", ir.Var() as tested, ir.Const(0)):
            return tested
        case ir.Binary("<", ir.Var() as tested, ir.Const(1)):
            return tested
    return None


def _is_a_count(program: ir.Program, name: str, place: int) -> bool:
    values = [rule.args[place] for rule in program.rules if rule.head == name]
    counts = (isinstance(value, ir.Aggregate) and value.kind.counts for value in values)
    return bool(values) and all(counts)


def _tests_of(rule: ir.Rule) -> list[ir.Expr]:
    conditions = (literal.test for literal in rule.body if isinstance(literal, ir.Condition))
    return [test for condition in conditions for test in conjuncts(condition)]


def _exclude_each_other(upper: ir.Expr, lower: ir.Expr) -> bool:
    match upper, lower:
        case (
            ir.Binary("<" | "<=", ir.Var() as one, ir.Const(int(most) | float(most))),
            ir.Binary(">" | ">=", ir.Var() as other, ir.Const(int(least) | float(least))),
        ):
            return one == other and most < least
    return False
