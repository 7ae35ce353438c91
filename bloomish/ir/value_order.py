"""The order of values, which decides every tie, sort, frame and rank.

None < bool < number < str < bytes < tuple < set < the types of `scalars.TABLE`.  Ints and floats
compare numerically, and an int comes before an equal float.  Strings compare by code points, which
is the order of their UTF-8 bytes.  Tuples compare item by item, and sets as the sorted tuples of
their elements.
"""

from dataclasses import fields, is_dataclass
from enum import Enum
from typing import Any

from bloomish.ir.scalars import BY_CLASS

Key = tuple[Any, ...]


def order_key(value: object) -> Key:
    """Return a key that sorts values in their order.

    Different values have different keys.  So the key also tells 1, 1.0 and True apart, which are
    equal in Python.
    """
    kind = type(value)
    if kind is int:
        return (2, value, 0)
    if kind is str:
        return (3, value)
    if isinstance(value, tuple):
        return (5, tuple(map(order_key, value)))
    if kind is float:
        return (2, value, 1)
    if kind is bool:
        return (1, value)
    if value is None:
        return (0,)
    if kind is bytes:
        return (4, value)
    if isinstance(value, frozenset):
        return (6, tuple(sorted(map(order_key, value))))
    if scalar := BY_CLASS.get(kind):
        return (7, scalar.code, value)
    if (inside := to_plain_value(value)) is not value:
        return order_key(inside)
    raise TypeError(f"{value!r} ({kind.__name__}) is not a value of the language")


def to_plain_value(value: Any) -> Any:
    """Return an Enum's member, a dataclass or a list as the value that evaluators hold for it.

    Its parts stay as they are, and so does any other value.
    """
    if isinstance(value, Enum):
        return value.value
    if isinstance(value, list):
        return tuple(value)
    if is_dataclass(type(value)):
        return tuple(getattr(value, field.name) for field in fields(value))
    return value
