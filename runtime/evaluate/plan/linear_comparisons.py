"""Solves a comparison for a value of one row, if it adds to that value or subtracts from it.

In `reading(at, x) & reading(at + 1, y)`, a change of the second atom gives a value to `at + 1`.
The first atom is then looked up by that value minus 1.  In the same way, `t < at + 5` and
`abs(at - t) <= 5` bound `at` if `t` is known.  The comparisons are still tested afterwards.
"""

from collections.abc import Callable, Iterable, Iterator
from datetime import date, timedelta
from decimal import Decimal
from typing import NamedTuple

from bloomish import ir
from bloomish.ir.scalars import EPOCH

INT = ir.Plain("int")
FLOAT = ir.Plain("float")
STR = ir.Plain("str")
PREFIX = "startswith"
"""The operator of a comparison that holds if the value begins with the known text."""
REVERSED = {"==": "==", "<": ">", "<=": ">=", ">": "<", ">=": "<="}
"""For each comparison: the one that holds if its sides are swapped."""

_DAY = timedelta(days=1)
_MICROSECOND = timedelta(microseconds=1)
_FIRST, _LAST = ((limit - EPOCH.date()).days for limit in (date.min, date.max))
_MICROS_PER_DAY = _DAY // _MICROSECOND
SORTED: dict[ir.Type, tuple[float, float]] = {
    INT: (-4e18, 4e18),
    FLOAT: (-1e300, 1e300),
    ir.Plain("Decimal"): (-1e90, 1e90),
    ir.Plain("date"): (_FIRST, _LAST),
    ir.Plain("datetime"): ((_FIRST + 1) * _MICROS_PER_DAY, _LAST * _MICROS_PER_DAY),
    ir.Plain("timedelta"): (-4e8 * _MICROS_PER_DAY, 4e8 * _MICROS_PER_DAY),
}
"""The types whose ranges are read from a sorted index, each with a range of its values in which
no difference overflows.  Dates count days, and the other times count microseconds."""
EXACT = SORTED.keys() - {ir.Plain("Decimal")}
"""The types whose sorted index tells a value from its neighbours."""

TypeOf = Callable[[ir.Expr], ir.Type]


class ShiftedComparison(NamedTuple):
    """`value op known`, or with a `shift`, about `value op known + shift`.

    The engine rounds a shifted bound outwards.  A bound for an int is exact instead: `known` then
    undoes the sum or the difference of `value` and `amount`.
    """

    value: ir.Expr
    op: str
    known: ir.Expr
    amount: ir.Expr | None = None
    shift: float | None = None


def comparisons_in(test: ir.Expr) -> Iterator[ShiftedComparison]:
    """Yield a comparison for each side of a test that the other side bounds."""
    match test:
        case ir.Binary(op, left, right) if op in REVERSED:
            yield ShiftedComparison(left, op, right)
            yield ShiftedComparison(right, REVERSED[op], left)
        case ir.Method(name, text, (prefix,)) if name == PREFIX:
            yield ShiftedComparison(text, PREFIX, prefix)


def solve_comparison(given: ShiftedComparison, type_of: TypeOf) -> Iterator[ShiftedComparison]:
    """Yield what follows for each term, if the value is a sum, a difference or the `abs` of one."""
    if given.op == PREFIX:
        return
    match given.value:
        case ir.When(test, negated, inner) if given.op in ("<", "<="):
            # `abs(x)` is compiled to `when(x < -x, -x, x)`.
            if negated == ir.Unary("-", inner) and test == ir.Binary("<", inner, negated):
                yield from _solve_for_terms(
                    ShiftedComparison(inner, given.op, given.known), 1, type_of
                )
                yield from _solve_for_terms(
                    ShiftedComparison(inner, REVERSED[given.op], given.known), -1, type_of
                )
        case _:
            yield from _solve_for_terms(given, 1, type_of)


def _solve_for_terms(
    given: ShiftedComparison, sign: int, type_of: TypeOf
) -> Iterator[ShiftedComparison]:
    """Solve `value op sign * known` for each term of the value."""
    operand = given.value
    known = given.known
    if not isinstance(operand, ir.Binary) or operand.op not in ("+", "-"):
        return
    adds = operand.op == "+"
    for term, other, flips in (
        (operand.left, operand.right, False),
        (operand.right, operand.left, not adds),
    ):
        type_ = type_of(term)
        op = REVERSED[given.op] if flips else given.op
        if type_ == INT == type_of(other) == type_of(known):
            total = known if sign > 0 else _negate(known)
            pair = (other, total) if flips else (total, other)
            yield ShiftedComparison(
                term, op, ir.Binary("-" if adds or flips else "+", *pair), other
            )
        elif (added := _shift_amount(other, type_)) is not None:
            if not flips and sign > 0 and type_of(known) == type_:
                yield ShiftedComparison(term, op, known, shift=-added if adds else added)
        elif (
            (limit := _shift_amount(known, type_)) is not None
            and not adds
            and type_of(other) == type_
        ):
            yield ShiftedComparison(term, op, other, shift=sign * (-limit if flips else limit))


def _negate(number: ir.Expr) -> ir.Expr:
    if isinstance(number, ir.Const) and type(number.value) is int and number.value >= 0:
        return ir.Const(-number.value)
    return ir.Unary("-", number)


def overflow_free_range(type_: ir.Type, shifts: Iterable[float]) -> tuple[float, float]:
    """Return the values of a type between which no comparison with these shifts can fail."""
    lowest, highest = SORTED[type_]
    margin = max(map(abs, shifts))
    return lowest + margin, highest - margin


def _shift_amount(constant: ir.Expr, type_: ir.Type) -> float | None:
    """Return a constant that can be added to a type other than int, in the units of `SORTED`.

    Return None if it is no such constant, or is very large.
    """
    name = type_.name if isinstance(type_, ir.Plain) and type_ in SORTED else ""
    match value := constant.value if isinstance(constant, ir.Const) else None:
        case bool():
            return None
        case int() if name in ("float", "Decimal"):
            amount = float(value)
        case float() | Decimal() if name == type(value).__name__:
            amount = float(value)
        case timedelta() if name == "date" and not value % _DAY:
            amount = value / _DAY
        case timedelta() if name in ("datetime", "timedelta"):
            amount = value / _MICROSECOND
        case _:
            return None
    # `overflow_free_range` takes the amount off both ends, and most of the range must remain.
    return amount if abs(amount) < SORTED[type_][1] / 8 else None
