"""Finds pairs of times whose difference is bounded by the conditions of a rule.

    paid(id, t) <= orders(id, t) & payments(id, u) & (u >= t) & (u < t + 600)

Here `t - u` lies between -599 and 0.  So a payment changes only the orders of that interval.
With `u <= t` alone, it changes all later orders, but no earlier one.
"""

from collections import Counter
from collections.abc import Callable, Iterator
from datetime import timedelta
from itertools import product
from typing import Any, NamedTuple

from bloomish import ir
from bloomish.ir.walk import conjuncts, variables_of

INT = ir.Plain("int")
ZERO: dict[ir.Type, Any] = {
    INT: 0,
    ir.Plain("datetime"): timedelta(),
    ir.Plain("timedelta"): timedelta(),
}
"""The types whose sums are never rounded, each with its zero difference."""
Pair = tuple[ir.Expr, ir.Expr]


class Interval(NamedTuple):
    """The least and the greatest difference of two times.  `most` is None if there is no limit."""

    least: Any
    most: Any


def time_difference_bounds(
    rule: ir.Rule, type_of: Callable[[ir.Expr], ir.Type], is_narrow: bool = False
) -> dict[Pair, Interval]:
    """Map each pair `(a, b)` to the interval of `a - b`, if the conditions give it a lower end.

    The intervals whose ends are both stated come first; with `is_narrow`, there are no others.
    Then come those that follow from a chain of conditions, and last those without an upper end.
    """
    most = _stated_upper_bounds(rule, type_of)
    found = _two_sided_intervals(most)
    if is_narrow:
        return found
    for middle in dict.fromkeys(term for pair in most for term in pair):
        below = [(a, bound) for (a, b), bound in most.items() if b == middle]
        above = [(b, bound) for (a, b), bound in most.items() if a == middle]
        for (a, first), (b, second) in product(below, above):
            if a != b:
                most[a, b] = min(first + second, most.get((a, b), first + second))
    found |= {pair: ends for pair, ends in _two_sided_intervals(most).items() if pair not in found}
    most = _directly_compared_pairs(rule, type_of) | most
    return found | {
        (a, b): Interval(-distance, None)
        for (b, a), distance in most.items()
        if (a, b) not in found
    }


def ordered_columns(rule: ir.Rule, type_of: Callable[[ir.Expr], ir.Type]) -> set[tuple[int, int]]:
    """Return the pairs of head columns of which the first is never greater than the second.

    One of the two may be a `min_` or a `max_`, because that is the value of some match.
    """
    bounds = time_difference_bounds(rule, type_of)
    pairs = {pair for pair, ends in bounds.items() if ends.least >= ends.least * 0}
    plain = {
        position: arg for position, arg in enumerate(rule.args) if not isinstance(arg, ir.Aggregate)
    }
    values = plain | {
        position: arg.value
        for position, arg in enumerate(rule.args)
        if isinstance(arg, ir.Aggregate) and arg.kind.merges and arg.value
    }
    return {
        (low, high)
        for low, high in product(values, values)
        if (values[high], values[low]) in pairs and (low in plain or high in plain)
    }


def _two_sided_intervals(most: dict[Pair, Any]) -> dict[Pair, Interval]:
    return {
        (a, b): Interval(-most[b, a], distance)
        for (a, b), distance in most.items()
        if (b, a) in most
    }


def _all_comparisons(rule: ir.Rule) -> Iterator[tuple[ir.Expr, ir.Expr, bool]]:
    tests = (
        conjunct
        for literal in rule.body
        if isinstance(literal, ir.Condition)
        for conjunct in conjuncts(literal.test)
    )
    return (comparison for test in tests for comparison in _ordered_comparisons(test))


def _directly_compared_pairs(
    rule: ir.Rule, type_of: Callable[[ir.Expr], ir.Type]
) -> dict[Pair, Any]:
    """Map each pair that is compared as it is to 0.  That needs no sum, so floats qualify, too."""
    pairs = ((low, high) for low, high, _ in _all_comparisons(rule) if variables_of(low))
    return {(low, high): 0 for low, high in pairs if type_of(low) == type_of(high)}


def _stated_upper_bounds(rule: ir.Rule, type_of: Callable[[ir.Expr], ir.Type]) -> dict[Pair, Any]:
    """Map each pair `(a, b)` to the greatest `a - b` that a single condition allows."""
    most: dict[Pair, Any] = {}
    for low, high, is_strict in _all_comparisons(rule):
        terms = Counter[ir.Expr]()
        constants = list[Any]()
        _collect_summands(low, 1, terms, constants)
        _collect_summands(high, -1, terms, constants)
        sides = {sign: term for term, sign in terms.items() if sign}
        if sides.keys() != {1, -1} or sum(map(bool, terms.values())) != 2:
            continue
        pair = (sides[1], sides[-1])
        type_ = type_of(sides[1])
        zero: Any = ZERO.get(type_)
        if type_ == type_of(sides[-1]) and {*map(type, [zero, *constants])} in ({int}, {timedelta}):
            bound = -sum(constants, zero)
            bound = bound - 1 if is_strict and type_ == INT else bound
            most[pair] = min(bound, most.get(pair, bound))
    return most


def _ordered_comparisons(test: ir.Expr) -> Iterator[tuple[ir.Expr, ir.Expr, bool]]:
    """Yield the lesser and the greater side of a test, and whether they cannot be equal."""
    if not isinstance(test, ir.Binary) or test.op not in ("<", "<=", ">", ">="):
        return
    low, high = (test.left, test.right) if "<" in test.op else (test.right, test.left)
    match low:
        case ir.When(ir.Binary("<", inner, other), ir.Unary("-", negated) as then, otherwise) if (
            inner == negated == otherwise and other == then
        ):  # `abs(inner)`
            yield from ((expr, high, "=" not in test.op) for expr in (inner, then))
        case _:
            yield low, high, "=" not in test.op


def _collect_summands(
    value: ir.Expr, sign: int, terms: Counter[ir.Expr], constants: list[Any]
) -> None:
    """Split the sum `sign * value` into its summands, and add them to `terms` and `constants`."""
    match value:
        case ir.Binary("+" | "-" as op, left, right):
            _collect_summands(left, sign, terms, constants)
            _collect_summands(right, sign if op == "+" else -sign, terms, constants)
        case ir.Unary("-", operand):
            _collect_summands(operand, -sign, terms, constants)
        case ir.Const(int() | timedelta() as constant):
            constants.append(sign * constant)
        case _:
            terms[value] += sign
