"""Finds pairs of times whose difference is bounded by the conditions of a rule.

    paid(id, t) <= orders(id, t) & payments(id, u) & (u >= t) & (u < t + 600)

Here `t - u` lies between -599 and 0.  So a payment changes only the orders of that interval.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from datetime import timedelta
from typing import Any

from bloomish import ir
from bloomish.ir.walk import conjuncts

INT = ir.Plain("int")
ZERO: dict[ir.Type, Any] = {
    INT: 0,
    ir.Plain("datetime"): timedelta(),
    ir.Plain("timedelta"): timedelta(),
}
"""The types whose sums are never rounded, each with its zero difference."""
Pair = tuple[ir.Expr, ir.Expr]


def intervals(rule: ir.Rule, type_of: Callable[[ir.Expr], ir.Type]) -> dict[Pair, tuple[Any, Any]]:
    """Map each pair `(a, b)` to the least and greatest `a - b` that a rule's conditions allow.

    A pair is left out unless its difference has both bounds.
    """
    most: dict[Pair, Any] = {}
    tests = (t for one in rule.body if isinstance(one, ir.Condition) for t in conjuncts(one.test))
    for low, high, is_strict in (one for test in tests for one in _comparisons(test)):
        terms, constants = Counter[ir.Expr](), list[Any]()
        _add(low, 1, terms, constants)
        _add(high, -1, terms, constants)
        sides = {sign: term for term, sign in terms.items() if sign}
        if sides.keys() != {1, -1} or sum(map(bool, terms.values())) != 2:
            continue
        pair, type_ = (sides[1], sides[-1]), type_of(sides[1])
        zero: Any = ZERO.get(type_)
        if type_ == type_of(sides[-1]) and {*map(type, [zero, *constants])} in ({int}, {timedelta}):
            bound = -sum(constants, zero)
            bound = bound - 1 if is_strict and type_ == INT else bound
            most[pair] = min(bound, most.get(pair, bound))
    return {(a, b): (-most[b, a], bound) for (a, b), bound in most.items() if (b, a) in most}


def _comparisons(test: ir.Expr) -> Iterator[tuple[ir.Expr, ir.Expr, bool]]:
    """Yield the lesser and the greater side of a test, and whether they cannot be equal."""
    if not isinstance(test, ir.Binary) or test.op not in ("<", "<=", ">", ">="):
        return
    low, high = (test.left, test.right) if "<" in test.op else (test.right, test.left)
    match low:
        case ir.When(ir.Binary("<", inner, other), ir.Unary("-", negated) as then, otherwise) if (
            inner == negated == otherwise and other == then
        ):  # `abs(inner)`
            yield from ((one, high, "=" not in test.op) for one in (inner, then))
        case _:
            yield low, high, "=" not in test.op


def _add(value: ir.Expr, sign: int, terms: Counter[ir.Expr], constants: list[Any]) -> None:
    """Split the sum `sign * value` into its summands, and add them to `terms` and `constants`."""
    match value:
        case ir.Binary("+" | "-" as op, left, right):
            _add(left, sign, terms, constants)
            _add(right, sign if op == "+" else -sign, terms, constants)
        case ir.Unary("-", operand):
            _add(operand, -sign, terms, constants)
        case ir.Const(int() | timedelta() as constant):
            constants.append(sign * constant)
        case _:
            terms[value] += sign
