"""Finds the rows that a comparison leaves, if it bounds a column, adds to it or divides it.

In `reading(at, x) & reading(at + 1, y)`, a change of the second atom gives a value to `at + 1`.
The first atom is then looked up by that value minus 1.  In the same way, `at <= t` and `t < at + 5`
bound `t` if `at` is known, and `at` if `t` is known.  So do `abs(at - t) <= 5` and `at // 60 == t`.
The comparisons are still tested afterwards.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import date, timedelta
from decimal import Decimal
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.library import in_library
from bloomish.ir.binding import Names
from bloomish.ir.scalars import EPOCH
from bloomish.ir.service import SERVING
from bloomish.ir.walk import mentions, variables_of
from bloomish.runtime.evaluate.plan.data import Shift
from bloomish.runtime.evaluate.plan.expressions import usable
from bloomish.runtime.evaluate.plan.rule import PlannedRule

INT, FLOAT = ir.Plain("int"), ir.Plain("float")
LARGEST_OFFSET = 1 << 48
"""As in `interner.rs`: the engine notices ints that a constant up to this could make overflow."""
REVERSED = {"==": "==", "<": ">", "<=": ">=", ">": "<", ">=": "<="}
"""For each comparison: the one that holds if its sides are swapped."""

_DAY, _MICROSECOND = timedelta(days=1), timedelta(microseconds=1)
_FIRST, _LAST = ((one - EPOCH.date()).days for one in (date.min, date.max))
_MICROS_PER_DAY = _DAY // _MICROSECOND
SORTED: dict[ir.Type, tuple[float, float]] = {
    INT: (-4e18, 4e18),
    FLOAT: (-1e300, 1e300),
    ir.Plain("Decimal"): (-1e90, 1e90),
    ir.Plain("date"): (_FIRST, _LAST),
    ir.Plain("datetime"): ((_FIRST + 1) * _MICROS_PER_DAY, _LAST * _MICROS_PER_DAY),
    ir.Plain("timedelta"): (-4e8 * _MICROS_PER_DAY, 4e8 * _MICROS_PER_DAY),
}
"""The types whose ranges are read from an ordered index, each with a range of its values in which
no difference overflows.  Dates count days, and the other times count microseconds."""


class Offset(NamedTuple):
    """A bound from the literal at `place`.

    With `by`, it is the int `known * times + by`.  With `shift`, it is `known + shift`, which the
    engine rounds outwards.  Otherwise the rule itself compares a column with `known`.
    """

    known: ir.Expr
    place: int
    by: int | None = None
    times: int = 1
    shift: float | None = None


Ends = tuple[Offset | None, Offset | None]


def solved(planned: PlannedRule, arg: ir.Expr, type_: ir.Type, bound: Names) -> Offset | None:
    """Return the value of a free int, if an equation adds a constant to that variable."""
    if not planned.comparisons or type_ != INT:
        return None
    found = _compared(planned, arg, type_, bound)
    return next((value for op, value in found if op == "==" and value.by is not None), None)


def short_range(planned: PlannedRule, arg: ir.Expr, type_: ir.Type, bound: Names) -> Ends | None:
    """Return the least and the greatest value of a free variable, if other rows bound it twice."""
    if not planned.comparisons or type_ not in SORTED:
        return None
    compared = _compared(planned, arg, type_, bound)
    found = {op[0]: value for op, value in compared if variables_of(value.known)}
    # No hash table finds a shifted value, or a computed float.
    if (same := found.get("=")) and (
        same.shift is not None or (type_ == FLOAT and isinstance(same.known, ir.Binary))
    ):
        return same, same
    if "<" in found and ">" in found:
        return found[">"], found["<"]
    return _with_quotient(planned, arg, bound) if type_ == INT else None


def _with_quotient(planned: PlannedRule, arg: ir.Expr, bound: Names) -> Ends | None:
    """Return the least and the greatest value of a free int, if other rows give its quotient."""
    for place, op, side, known in _sides(planned, arg, bound):
        match op, side:
            case "==", ir.Binary("//", divided, ir.Const(int(size))) if divided == arg:
                is_given = bool(variables_of(known)) and _is_known(planned, known, INT, bound)
                if is_given and 1 < size < LARGEST_OFFSET:
                    least = Offset(known, place, by=0, times=size)
                    return least, least._replace(by=size - 1)
    return None


def open_range(planned: PlannedRule, arg: ir.Expr, type_: ir.Type, bound: Names) -> Ends | None:
    """Return the bounds that an event or the clock puts on a free variable, or None.

    An ordered index makes each write slower.  The shipped protocols write much, and compare few
    rows, so they get none.  In a service, the compiler asks for the ordered indexes.
    """
    if not planned.comparisons or not planned.rule.each_tick or type_ not in SORTED:
        return None
    found = {
        op[0]: value
        for op, value in _compared(planned, arg, type_, bound)
        if op != "==" and (variables_of(value.known) or mentions(value.known, ir.Now))
    }
    source = planned.rule.source
    if not found or not source or source.origin or source.head.startswith(f"{SERVING}."):
        return None
    return None if in_library(source.span.file) else (found.get(">"), found.get("<"))


def shift_of(ends: Ends, type_: ir.Type) -> Shift | None:
    """Return what the engine adds to the ends of a range, if it adds anything."""
    if all(end is None or end.shift is None for end in ends):
        return None
    least, most = ((end.shift or 0.0) if end else 0.0 for end in ends)
    (lowest, highest), margin = SORTED[type_], max(abs(least), abs(most))
    return Shift(least, most, lowest + margin, highest - margin)


def _sides(
    planned: PlannedRule, arg: ir.Expr, bound: Names
) -> Iterator[tuple[int, str, ir.Expr, ir.Expr]]:
    """If `arg` is a free variable, yield each comparison from left to right, and the other way."""
    if isinstance(arg, ir.Var) and arg.name not in bound:
        for place, op, left, right in planned.comparisons:
            yield place, op, left, right
            yield place, REVERSED[op], right, left


def _compared(
    planned: PlannedRule, arg: ir.Expr, type_: ir.Type, bound: Names
) -> Iterator[tuple[str, Offset]]:
    """Yield each `op` and known `value` for which the rule demands `arg op value`."""
    for place, op, side, known in _sides(planned, arg, bound):
        found: list[tuple[str, Offset]] = []
        if side == arg:
            found = [(op, Offset(known, place))]
        elif (added := _added(side, arg, type_)) is not None:
            exact = Offset(known, place, -int(added))
            found = [(op, exact if type_ == INT else Offset(known, place, shift=-added))]
        elif isinstance(known, ir.Const) and (limit := _amount(known.value, type_)) is not None:
            distances = _distances(op, side, limit, arg)
            found = [(one, Offset(other, place, shift=by)) for one, other, by in distances]
        yield from (one for one in found if _is_known(planned, one[1].known, type_, bound))


def _distances(
    op: str, side: ir.Expr, limit: float, variable: ir.Expr
) -> Iterator[tuple[str, ir.Expr, float]]:
    """Solve `side op limit` for a variable, if the side is a difference or the `abs` of one.

    Each result stands for `variable op other + number`.
    """
    match side:
        case ir.Binary("-", left, right) if left == variable:
            yield op, right, limit
        case ir.Binary("-", left, right) if right == variable:
            yield REVERSED[op], left, -limit
        case ir.When(test, negated, inner) if op in ("<", "<="):
            # `abs(x)` is compiled to `when(x < -x, -x, x)`.
            if negated == ir.Unary("-", inner) and test == ir.Binary("<", inner, negated):
                yield from _distances("<=", inner, limit, variable)
                yield from _distances(">=", inner, -limit, variable)


def _is_known(planned: PlannedRule, known: ir.Expr, type_: ir.Type, bound: Names) -> bool:
    """Return whether the steps so far can compute an expression, and it has a type."""
    if not usable(known, bound):
        return False
    if isinstance(known, ir.Var) and known.name not in planned.rule.types:
        # The variable stands for a computed argument: see `rule.column_name`.  If its value turns
        # out to be no int, the engine reads all rows.
        return type_ in (INT, planned.computed_columns.get(known.name))
    return planned.callbacks.expressions.type(known, planned.rule.types) == type_


def _added(expr: ir.Expr, variable: ir.Expr, type_: ir.Type) -> float | None:
    """Return the amount that an expression adds to a variable, if it does nothing else."""
    match expr:
        case ir.Binary("+", other, ir.Const(value)) | ir.Binary("+", ir.Const(value), other):
            sign = 1
        case ir.Binary("-", other, ir.Const(value)):
            sign = -1
        case _:
            return None
    amount = _amount(value, type_) if other == variable else None
    return None if amount is None else sign * amount


def _amount(value: object, type_: ir.Type) -> float | None:
    """Return a constant that can be added to a type, in the units of `SORTED`.

    Return None if it has another type, or is very large.
    """
    name = type_.name if isinstance(type_, ir.Plain) else ""
    match value:
        case bool():
            return None
        case int() if name == "int":
            return float(value) if abs(value) < LARGEST_OFFSET else None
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
    # `shift_of` takes the amount off both ends of the safe range, and most of that must remain.
    return amount if abs(amount) < SORTED[type_][1] / 8 else None
