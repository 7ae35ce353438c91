"""Made-up times for the rows of a stream, and watermarks among them.

The times rise during a run, through a few of the program's windows.  Each row is a little ahead of
its node's watermark, or a little behind.  So windows close while rows come, and some are late.
"""

import random
from collections.abc import Iterable
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from typing import Any

from bloomish import ir
from bloomish.ir.walk import walk_expressions

WINDOWS = 4
"""How many windows the times of a run span."""
ROWS = 5
"""A stream's input gets this many times the rows of other inputs, so that each window has several
rows."""
START = datetime(2030, 1, 1, tzinfo=UTC)


class EventTimeGenerator:
    """Draws the times of one run, which lasts until `horizon`."""

    def __init__(self, programs: Iterable[ir.Program], rng: random.Random, horizon: int) -> None:
        divisors = {
            part.right.value
            for program in programs
            for rule in program.rules
            for part in walk_expressions(rule)
            if isinstance(part, ir.Binary) and part.op in ("//", "%", "/", "div")
            if isinstance(part.right, ir.Const)
        }
        numbers = sorted(
            abs(float(divisor))
            for divisor in divisors
            if isinstance(divisor, int | float | Decimal)
        )
        spans = sorted(abs(divisor) for divisor in divisors if isinstance(divisor, timedelta))
        self._chance = rng
        self._horizon = horizon
        self._number = rng.choice([*numbers, *numbers[-1:] * len(numbers)] or [3.0])
        self._span = rng.choice(spans or [timedelta(days=3)])

    def row_time(self, type_: ir.Type, moment: int) -> Any:
        """Return the time of a row that is inserted at some moment of the run."""
        return self._draw_time(type_, moment, self._chance.uniform(-1.0, 0.6))

    def watermark_time(self, type_: ir.Type, moment: int) -> Any:
        return self._draw_time(type_, moment, self._chance.uniform(-0.4, 0.2))

    def _draw_time(self, type_: ir.Type, moment: int, ahead: float) -> Any:
        windows = round(10 * (1 + WINDOWS * moment / self._horizon + ahead)) / 10  # some are equal
        assert isinstance(type_, ir.Plain)
        number = round(windows * self._number, 2)
        span = windows * self._span
        numbers = {"int": int(number), "float": number, "Decimal": Decimal(str(number))}
        dates = {"timedelta": span, "date": (START + span).date(), "datetime": START + span}
        return {**numbers, **dates}[type_.name]
