"""Estimates how long a result waits for its window, so that the shortest window can be taken.

    out(time // 86400, time // 3600, count()) <= events(time)

Both the day and the hour are windows of this rule.  The hour closes first.  An estimate that is
wrong only delays results.
"""

from collections.abc import Mapping, Sequence
from datetime import timedelta
from decimal import Decimal
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.streams.monotone_time_functions import TIME, MonotoneFunction

DAY = 86_400.0
STEPS = {"date": DAY, "to_date": DAY, "days": DAY, "year": 365 * DAY}
"""The methods that round a time down, each with its step in seconds."""


class TimeScale(NamedTuple):
    """How a value follows the time of the inputs.  All fields are in the unit of that time."""

    unit: float = 1.0
    """How much time passes while the value rises by 1."""
    step: float = 0.0
    """How long the value stays the same."""
    ahead: float = 0.0
    """How far the least value of a row is ahead of the row's time."""


def estimated_delay(scales: Sequence[TimeScale]) -> float:
    """Return how long a result may wait, if its window follows the inputs in these ways."""
    aheads = [scale.ahead for scale in scales] or [0.0]
    return max((scale.step for scale in scales), default=0.0) + max(aheads) - min(aheads)


def function_time_scale(rise: MonotoneFunction, inner: TimeScale) -> TimeScale:
    """Return the scale of a function whose argument has the scale `inner`."""
    known: dict[ir.Expr, TimeScale] = {TIME: inner}
    for literal in rise.choices:
        match literal:
            case ir.Each((item,), ir.TupleExpr(items)):
                if scales := [scale for expr in items if (scale := _expression_scale(expr, known))]:
                    known[item] = min(scales, key=lambda scale: scale.ahead)
    return _expression_scale(rise.value, known) or inner


def _expression_scale(value: ir.Expr, known: Mapping[ir.Expr, TimeScale]) -> TimeScale | None:
    match value:
        case ir.Binary("-", left, ir.Binary("%", _, size)) if scale := _expression_scale(
            left, known
        ):
            return scale._replace(step=max(scale.step, scale.unit * _constant_as_number(size)))
        case ir.Binary(op, left, right) if scale := _expression_scale(
            left, known
        ) or _expression_scale(right, known):
            number = _constant_as_number(right) or _constant_as_number(left)
            if op in ("+", "-"):
                moved = scale.unit * (number if op == "+" else -number)
                return scale._replace(ahead=scale.ahead + moved)
            unit = scale.unit / (number or 1) if op == "*" else scale.unit * (number or 1)
            return TimeScale(unit, scale.step if op in "*/" else max(scale.step, unit), scale.ahead)
        case ir.Method(name, receiver) if scale := _expression_scale(receiver, known):
            step = STEPS.get(name, 0.0)
            unit = step if name in ("days", "year") else scale.unit
            return TimeScale(unit, max(scale.step, step), scale.ahead)
    return known.get(value)


def _constant_as_number(value: ir.Expr) -> float:
    """Return a constant as a number, and a duration in seconds.  Anything else counts as 0."""
    match value:
        case ir.Const(timedelta() as duration):
            return duration.total_seconds()
        case ir.Const(int() | float() | Decimal() as number):
            return float(number)
    return 0.0
