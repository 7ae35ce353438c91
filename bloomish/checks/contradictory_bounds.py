"""Warns of a rule that never fires, because its bounds on one variable exclude each other.

    book.refuse("bad weight") <= book(grams) & (grams <= 0) & (grams > 30_000)

The author has meant `either`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import product

from bloomish import ir
from bloomish.ir.diagnostics import Diagnostic
from bloomish.ir.text import expr_text
from bloomish.ir.walk import conjuncts


def contradictory_bound_warnings(rules: Iterable[ir.Rule]) -> Iterator[Diagnostic]:
    """Yield a warning for each rule in which a variable must be below and above two numbers."""
    for rule in rules:
        conditions = (literal.test for literal in rule.body if isinstance(literal, ir.Condition))
        tests = [test for condition in conditions for test in conjuncts(condition)]
        for first, second in product(tests, repeat=2):
            if _exclude_each_other(first, second):
                both = f"{expr_text(first)}, {expr_text(second)}"
                what = f"this rule never fires, because no value meets both of `{both}`"
                yield Diagnostic("never-fires", rule.span, what, f"write `either({both})`")
                break


def _exclude_each_other(upper: ir.Expr, lower: ir.Expr) -> bool:
    match upper, lower:
        case (
            ir.Binary("<" | "<=", ir.Var() as one, ir.Const(int(most) | float(most))),
            ir.Binary(">" | ">=", ir.Var() as other, ir.Const(int(least) | float(least))),
        ):
            return one == other and most < least
    return False
