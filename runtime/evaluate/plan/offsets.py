"""Finds the rows that a comparison leaves, if it adds a constant to a column or bounds it.

In `reading(at, x) & reading(at + 1, y)`, a change of the second atom gives a value to `at + 1`.
The first atom is then looked up by that value minus 1.  In the same way, `at <= t` and `t < at + 5`
bound `t` if `at` is known, and `at` if `t` is known.  The comparisons are still tested afterwards.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from bloomish import ir
from bloomish.ir.binding import Names
from bloomish.ir.walk import variables_of
from bloomish.runtime.evaluate.plan.expressions import usable
from bloomish.runtime.evaluate.plan.rule import PlannedRule

INT = ir.Plain("int")
SORTED = tuple(map(ir.Plain, ("int", "float", "Decimal", "date", "datetime", "timedelta")))
"""The types whose ranges are read from an ordered index."""
LARGEST_OFFSET = 1 << 48
"""As in `interner.rs`: the engine notices ints that a constant up to this could make overflow."""
REVERSED = {"==": "==", "<": ">", "<=": ">=", ">": "<", ">=": "<="}
"""For each comparison: the one that holds if its sides are swapped."""


class Offset(NamedTuple):
    """The value `known + by`.  `by` is None if the rule itself compares a column with `known`."""

    known: ir.Expr
    by: int | None


def solved(planned: PlannedRule, arg: ir.Expr, type_: ir.Type, bound: Names) -> Offset | None:
    """Return the value of a free variable, if an equation adds a constant to that variable."""
    if not planned.comparisons or type_ != INT:
        return None
    found = _compared(planned, arg, type_, bound)
    return next((value for op, value in found if op == "==" and value.by is not None), None)


def short_range(
    planned: PlannedRule, arg: ir.Expr, type_: ir.Type, bound: Names
) -> tuple[Offset, Offset] | None:
    """Return the least and the greatest value of a free variable, if other rows bound it twice."""
    if len(planned.comparisons) < 2 or type_ not in SORTED:
        return None
    compared = _compared(planned, arg, type_, bound)
    found = {op[0]: value for op, value in compared if variables_of(value.known)}
    return (found[">"], found["<"]) if "<" in found and ">" in found else None


def _compared(
    planned: PlannedRule, arg: ir.Expr, type_: ir.Type, bound: Names
) -> Iterator[tuple[str, Offset]]:
    """Yield each `op` and known `value` for which the rule demands `arg op value`."""
    if not isinstance(arg, ir.Var) or arg.name in bound:
        return
    for op, left, right in planned.comparisons:
        for relation, side, known in ((op, left, right), (REVERSED[op], right, left)):
            added = _added(side, arg) if type_ == INT else None
            if (side == arg or added is not None) and usable(known, bound):
                if _type_of(planned, known) == type_:
                    yield relation, Offset(known, None if added is None else -added)


def _type_of(planned: PlannedRule, known: ir.Expr) -> ir.Type:
    if isinstance(known, ir.Var) and known.name not in planned.rule.types:
        return INT  # a `column_name`.  If its value is no int, the engine reads all rows
    return planned.callbacks.expressions.type(known, planned.rule.types)


def _added(expr: ir.Expr, variable: ir.Var) -> int | None:
    """Return the int that an expression adds to a variable, if it does nothing else."""
    match expr:
        case ir.Binary("+", other, ir.Const(number)) | ir.Binary("+", ir.Const(number), other):
            sign = 1
        case ir.Binary("-", other, ir.Const(number)):
            sign = -1
        case _:
            return None
    if other == variable and type(number) is int and abs(number) < LARGEST_OFFSET:
        return sign * number
    return None
