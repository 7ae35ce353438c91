"""Decimals in SQLite, which has none: their form there, and the functions that compute with them.

A Decimal is a BLOB of fixed length whose bytes are in the order of the numbers.  So SQLite itself
compares, sorts and groups Decimals exactly.  `decimal_rewriting.py` rewrites a statement to call
the functions.
"""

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


def encode_decimal(value: Any) -> bytes | None:
    """Return a number or its text as SQLite holds a Decimal.  Raise ValueError."""
    if value is None:
        return None
    number = _DECIMAL.normalise(value) if isinstance(value, Decimal) else _DECIMAL.read(str(value))
    return _MARK + (int(EXACT.scaleb(number, PLACES)) + _OFFSET).to_bytes(_WIDTH)


def decode_decimal(cell: Any) -> Any:
    """Return the Decimal that an SQLite value encodes.  Return any other value unchanged."""
    if type(cell) is bytes and cell.startswith(_MARK) and len(cell) == len(_MARK) + _WIDTH:
        return _decode_blob(cell)
    return cell


@lru_cache(1 << 16)
def _decode_blob(cell: bytes) -> Any:
    return _DECIMAL.normalise(EXACT.scaleb(int.from_bytes(cell[len(_MARK) :]) - _OFFSET, -PLACES))


def _decimal_arithmetic(op: str, left: Decimal, right: Decimal) -> bytes | None:
    return None if op in "/%" and not right else encode_decimal(computed(op, (left, right)))


def _round_decimal(rounding: str, number: Decimal, places: int = 0) -> bytes | None:
    unit = Decimal(1).scaleb(-max(-PLACES, min(int(places), PLACES)))
    return encode_decimal(number.quantize(unit, rounding, EXACT))


_FUNCTIONS: dict[str, Callable[..., Any]] = {
    "of": encode_decimal,
    "text": _DECIMAL.text,
    "float": float,
    "int": int,
    "is_true": bool,
    "arithmetic": _decimal_arithmetic,
    "neg": lambda number: encode_decimal(number.copy_negate()),
    "abs": lambda number: encode_decimal(number.copy_abs()),
    "sign": lambda number: (number > 0) - (number < 0),
    "round": partial(_round_decimal, ROUND_HALF_UP),
    "floor": partial(_round_decimal, ROUND_FLOOR),
    "ceil": partial(_round_decimal, ROUND_CEILING),
    "trunc": partial(_round_decimal, ROUND_DOWN),
}


class _DecimalSum:
    def __init__(self) -> None:
        self.total = Decimal(0)
        self.count = 0

    def step(self, cell: Any, sign: int = 1) -> None:
        if cell is not None:
            self.total = EXACT.fma(sign, decode_decimal(cell), self.total)
            self.count += sign

    def inverse(self, cell: Any) -> None:
        self.step(cell, -1)

    def value(self) -> bytes | None:
        return encode_decimal(self.total) if self.count else None

    def finalize(self) -> bytes | None:
        return self.value()


class _DecimalAverage(_DecimalSum):
    def value(self) -> bytes | None:
        return _decimal_arithmetic("/", self.total, Decimal(self.count))


def _aggregate_concatenated(aggregate: type[_DecimalSum], numbers: str) -> bytes | None:
    """Return the sum or the average of `numbers`, a text from SQLite's `group_concat`."""
    total = aggregate()
    for number in filter(None, numbers.split(",")):
        total.step(Decimal(number))
    return total.value()


def register_decimal_functions(
    db: sqlite3.Connection, others: Mapping[str, Callable[..., Any]]
) -> list[str]:
    """Add the functions for Decimals, and `others`.

    Return a list that collects their errors, because SQLite drops them.
    """
    faults: list[str] = []

    def call(function: Callable[..., Any], *cells: Any) -> Any:
        try:
            return None if None in cells else function(*map(decode_decimal, cells))
        except ValueError as fault:
            faults.append(Message.of(fault).headline)
            raise

    functions = dict(_FUNCTIONS)
    for name, aggregate in (("sum", _DecimalSum), ("avg", _DecimalAverage)):
        db.create_window_function(f"decimal_{name}", 1, aggregate)
        functions[f"{name}_of"] = partial(_aggregate_concatenated, aggregate)
    named = {f"decimal_{name}": function for name, function in functions.items()}
    for name, function in {**named, **others}.items():
        db.create_function(name, -1, partial(call, function), deterministic=True)
    return faults
