"""Decimals in SQLite, which has none: their form there, and the functions that compute with them.

A Decimal is a BLOB of fixed length whose bytes are in the order of the numbers.  So SQLite itself
compares, sorts and groups Decimals exactly.  `exact.py` rewrites a statement to call the functions.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Callable, Mapping
from decimal import ROUND_CEILING, ROUND_DOWN, ROUND_FLOOR, ROUND_HALF_UP, Decimal
from functools import lru_cache, partial
from typing import Any

from bloomish.ir.errors import Message
from bloomish.ir.scalars import BY_NAME, EXACT, PLACES, computed

_DECIMAL = BY_NAME["Decimal"]
_MARK = b"\xffDecimal"
_OFFSET: int = 10 ** (2 * PLACES)
"""Makes every Decimal positive, after it was scaled to an int."""
_WIDTH = (2 * _OFFSET).bit_length() // 8 + 1


def encoded(value: Any) -> bytes | None:
    """Return a number or its text as SQLite holds a Decimal.  Raise ValueError."""
    if value is None:
        return None
    number = _DECIMAL.normal(value) if isinstance(value, Decimal) else _DECIMAL.read(str(value))
    return _MARK + (int(EXACT.scaleb(number, PLACES)) + _OFFSET).to_bytes(_WIDTH)


def decoded(cell: Any) -> Any:
    """Return the Decimal that an SQLite value encodes.  Return any other value unchanged."""
    if type(cell) is bytes and cell.startswith(_MARK) and len(cell) == len(_MARK) + _WIDTH:
        return _number(cell)
    return cell


@lru_cache(1 << 16)
def _number(cell: bytes) -> Any:
    return _DECIMAL.normal(EXACT.scaleb(int.from_bytes(cell[len(_MARK) :]) - _OFFSET, -PLACES))


def _arithmetic(op: str, left: Decimal, right: Decimal) -> bytes | None:
    return None if op in "/%" and not right else encoded(computed(op, (left, right)))


def _rounded(rounding: str, number: Decimal, places: int = 0) -> bytes | None:
    unit = Decimal(1).scaleb(-max(-PLACES, min(int(places), PLACES)))
    return encoded(number.quantize(unit, rounding, EXACT))


_FUNCTIONS: dict[str, Callable[..., Any]] = {
    "of": encoded,
    "text": _DECIMAL.text,
    "float": float,
    "int": int,
    "is_true": bool,
    "arithmetic": _arithmetic,
    "neg": lambda number: encoded(number.copy_negate()),
    "abs": lambda number: encoded(number.copy_abs()),
    "sign": lambda number: (number > 0) - (number < 0),
    "round": partial(_rounded, ROUND_HALF_UP),
    "floor": partial(_rounded, ROUND_FLOOR),
    "ceil": partial(_rounded, ROUND_CEILING),
    "trunc": partial(_rounded, ROUND_DOWN),
}


class _Sum:
    def __init__(self) -> None:
        self.total = Decimal(0)
        self.count = 0

    def step(self, cell: Any, sign: int = 1) -> None:
        if cell is not None:
            self.total = EXACT.fma(sign, decoded(cell), self.total)
            self.count += sign

    def inverse(self, cell: Any) -> None:
        self.step(cell, -1)

    def value(self) -> bytes | None:
        return encoded(self.total) if self.count else None

    def finalize(self) -> bytes | None:
        return self.value()


class _Average(_Sum):
    def value(self) -> bytes | None:
        return _arithmetic("/", self.total, Decimal(self.count))


def _total_of(aggregate: type[_Sum], numbers: str) -> bytes | None:
    """Return the sum or the average of `numbers`, a text from SQLite's `group_concat`."""
    total = aggregate()
    for number in filter(None, numbers.split(",")):
        total.step(Decimal(number))
    return total.value()


def define(db: sqlite3.Connection, others: Mapping[str, Callable[..., Any]]) -> list[str]:
    """Add the functions for Decimals, and `others`.

    Return a list that collects their errors, because SQLite drops them.
    """
    faults: list[str] = []

    def call(function: Callable[..., Any], *cells: Any) -> Any:
        try:
            return None if None in cells else function(*map(decoded, cells))
        except ValueError as fault:
            faults.append(Message.of(fault).headline)
            raise

    functions = dict(_FUNCTIONS)
    for name, aggregate in (("sum", _Sum), ("avg", _Average)):
        db.create_window_function(f"decimal_{name}", 1, aggregate)
        functions[f"{name}_of"] = partial(_total_of, aggregate)
    named = {f"decimal_{name}": function for name, function in functions.items()}
    for name, function in {**named, **others}.items():
        db.create_function(name, -1, partial(call, function), deterministic=True)
    return faults
