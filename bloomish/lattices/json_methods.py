"""What rules can do with values of type `Json`: read their parts, and build them."""

import sys
from collections.abc import Sequence
from typing import Any

from bloomish.ir.json_documents import decode, encode
from bloomish.ir.scalars import scalar_type_of
from bloomish.ir.value_order import order_key
from bloomish.lattices.values import INT_MAX, INT_MIN


def get(document: bytes, key: object) -> bytes | None:
    """Return a member of an object or an item of an array; None if there is no such part."""
    value = decode(document)
    key = decode(key)
    if isinstance(value, dict) and isinstance(key, str):
        return encode(value.get(key))
    if isinstance(value, list) and type(key) is int and -len(value) <= key < len(value):
        return encode(value[key])
    return None


def as_str(document: bytes) -> str | None:
    """Return a text; None for any other value."""
    value = decode(document)
    return value if isinstance(value, str) else None


def as_bool(document: bytes) -> bool | None:
    """Return true or false; None for any other value."""
    value = decode(document)
    return value if isinstance(value, bool) else None


def as_int(document: bytes) -> int | None:
    """Return an integer that fits into 64 bits; None for any other value."""
    value = decode(document)
    if type(value) in (int, float) and INT_MIN <= value <= INT_MAX and value == int(value):
        return int(value)
    return None


def as_float(document: bytes) -> float | None:
    """Return the float that is nearest to a number; None for any other value."""
    value = decode(document)
    if type(value) in (int, float) and abs(value) <= sys.float_info.max:
        return float(value)
    return None


def as_number(document: bytes) -> int | float | None:
    """Return a number as an int if that is exact, or else as a float; None for any other value."""
    integer = as_int(document)
    return as_float(document) if integer is None else integer


def as_list(document: bytes) -> tuple[bytes | None, ...] | None:
    """Return the items of an array; None for any other value."""
    value = decode(document)
    return tuple(map(encode, value)) if isinstance(value, list) else None


def keys(document: bytes) -> tuple[str, ...] | None:
    """Return the sorted keys of an object; None for any other value."""
    value = decode(document)
    return tuple(value) if isinstance(value, dict) else None


def items(document: bytes) -> tuple[tuple[str, bytes | None], ...] | None:
    """Return the members of an object as pairs; None for any other value."""
    value = decode(document)
    if not isinstance(value, dict):
        return None
    return tuple((key, encode(item)) for key, item in value.items())


def to_json(wrapped: tuple[object]) -> bytes | None:
    """Return the only item of a tuple as a value of type `Json`."""
    return encode(wrapped[0], _json_form)


def to_json_object(pairs: Sequence[tuple[object, object]]) -> bytes | None:
    """Return pairs of a key and a value as an object."""
    members = dict(pairs)
    if len(members) < len(pairs):
        raise ValueError("a JSON object cannot have a key twice")
    return encode(members, _json_form)


def _json_form(value: object) -> Any:
    """Return a Decimal, a time or a UUID as its text, and a set as an array."""
    if scalar := scalar_type_of(value):
        return scalar.text(value)
    if isinstance(value, frozenset):
        return decode(encode(sorted(value, key=order_key), _json_form))
    raise ValueError(f"JSON has no {type(value).__name__}")
