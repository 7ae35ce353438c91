"""The methods of plain values: texts, tuples, numbers, times and JSON."""

from collections.abc import Callable
from decimal import ROUND_HALF_EVEN, Decimal
from functools import partial
from typing import Any, NamedTuple

from bloomish import ir
from bloomish.ir.json_documents import DOCUMENT, JSON, TO_JSON, TO_JSON_OBJECT
from bloomish.ir.scalars import BY_NAME, EPOCH, EXACT, SECOND
from bloomish.ir.value_order import order_key
from bloomish.lattices import json_methods, text_case_and_digits
from bloomish.lattices.builtin_lattice_types import FLOAT, INT, leaf_types, list_item_type

_ANY = ir.Plain("Any")
_BOOL = ir.Plain("bool")
_STR = ir.Plain("str")


class PlainMethod(NamedTuple):
    """A method, with the types of its parameters and its result.

    A call may leave out the last `optional` parameters.  With `more`, the last one may repeat.
    A `total` method never raises.  If the result can be far longer than the arguments, `length`
    estimates it, so that a tick can fail before it is built.
    """

    run: Callable[..., Any]
    parameters: tuple[ir.Type, ...]
    result: ir.Type
    optional: int = 0
    more: bool = False
    total: bool = True
    length: Callable[..., int] | None = None


def _contains(container: Any, part: Any) -> bool:
    if isinstance(container, str):
        return isinstance(part, str) and part in container
    items = container if isinstance(container, (tuple, frozenset)) else ()
    for numbers in ((int, float), (int, Decimal)):
        if type(part) in numbers and any(type(item) in numbers and item == part for item in items):
            return True
    return order_key(part) in map(order_key, items)


def _enumerated(items: Any) -> tuple[tuple[int, Any], ...]:
    if not isinstance(items, tuple):
        raise TypeError("only the items of a list or a tuple have positions")
    return tuple(enumerate(items))


def _split(text: str, separator: str | None = None) -> tuple[str, ...]:
    return tuple(text.split(separator))


def _replaced_length(text: str, old: str, new: str) -> int:
    return len(text) + text.count(old) * (len(new) - len(old))


def _joined_length(separator: str, parts: Any) -> int:
    return len(separator) * (len(parts) - 1) + sum(map(len, parts))


CONTAINS = PlainMethod(_contains, (_ANY,), _BOOL)
ENUMERATED = "enumerated"
"""The method behind `each(x, items, position=i)`: the pairs of a position and an item."""
OF_TEXT = {
    "casefold": PlainMethod(text_case_and_digits.casefold, (), _STR),
    "contains": CONTAINS._replace(parameters=(_STR,)),
    "endswith": PlainMethod(str.endswith, (_STR,), _BOOL),
    "format": PlainMethod(str.format, (_ANY,), _STR, optional=1, more=True, total=False),
    "isdigit": PlainMethod(text_case_and_digits.isdigit, (), _BOOL),
    "join": PlainMethod(str.join, (_ANY,), _STR, total=False, length=_joined_length),
    "lower": PlainMethod(text_case_and_digits.lower, (), _STR),
    "lstrip": PlainMethod(str.lstrip, (_STR,), _STR, optional=1),
    "removeprefix": PlainMethod(str.removeprefix, (_STR,), _STR),
    "removesuffix": PlainMethod(str.removesuffix, (_STR,), _STR),
    "replace": PlainMethod(str.replace, (_STR, _STR), _STR, length=_replaced_length),
    "rstrip": PlainMethod(str.rstrip, (_STR,), _STR, optional=1),
    "split": PlainMethod(_split, (_STR,), ir.Plain("List", _STR), optional=1, total=False),
    "startswith": PlainMethod(str.startswith, (_STR,), _BOOL),
    "strip": PlainMethod(str.strip, (_STR,), _STR, optional=1),
    "title": PlainMethod(text_case_and_digits.title, (), _STR),
    "upper": PlainMethod(text_case_and_digits.upper, (), _STR),
}


def _optional(type_: ir.Type) -> ir.Plain:
    return ir.Plain("Optional", type_)


def _optional_list(item: ir.Type) -> ir.Plain:
    return _optional(ir.Plain("List", item))


_OF_JSON = {
    "as_bool": PlainMethod(json_methods.as_bool, (), _optional(_BOOL)),
    "as_float": PlainMethod(json_methods.as_float, (), _optional(FLOAT)),
    "as_int": PlainMethod(json_methods.as_int, (), _optional(INT)),
    "as_list": PlainMethod(json_methods.as_list, (), _optional_list(JSON)),
    "as_number": PlainMethod(json_methods.as_number, (), _ANY),
    "as_str": PlainMethod(json_methods.as_str, (), _optional(_STR)),
    "get": PlainMethod(json_methods.get, (_ANY,), JSON),
    "items": PlainMethod(json_methods.items, (), _optional_list(ir.TupleOf((_STR, JSON)))),
    "keys": PlainMethod(json_methods.keys, (), _optional_list(_STR)),
}
JSON_BUILDERS = {
    TO_JSON: PlainMethod(json_methods.to_json, (), JSON, total=False),
    TO_JSON_OBJECT: PlainMethod(json_methods.to_json_object, (), JSON, total=False),
}
"""The methods of tuples that programs write as `Json(...)`."""


def _quantize(value: Decimal, like: Decimal, rounding: str = ROUND_HALF_EVEN) -> Decimal:
    return value.quantize(EXACT.normalize(like), rounding, EXACT)


def _round(value: Decimal, places: int | None = None) -> Decimal | int:
    return round(value) if places is None else _quantize(value, EXACT.scaleb(1, -places))


def _attribute(name: str, value: Any) -> Any:
    found = getattr(value, name)
    return found() if callable(found) else found


_DECIMAL = ir.Plain("Decimal")
_OF_NUMBERS = {
    _DECIMAL: {
        "quantize": PlainMethod(_quantize, (_DECIMAL, _STR), _DECIMAL, optional=1, total=False),
        "round": PlainMethod(_round, (INT,), _DECIMAL, optional=1, total=False),
    },
    FLOAT: {
        "round": PlainMethod(round, (INT,), FLOAT, optional=1, total=False),
        "to_date": PlainMethod(
            lambda seconds: (EPOCH + SECOND * seconds).date(), (), ir.Plain("date")
        ),
        "to_datetime": PlainMethod(
            lambda seconds: EPOCH + SECOND * seconds, (), ir.Plain("datetime")
        ),
    },
}


def _common_item_type(type_: ir.Type) -> ir.Type:
    """Return the type that all items of a list or a tuple have."""
    if isinstance(type_, ir.TupleOf) and len(set(type_.items)) == 1:
        is_plain = all(isinstance(part, ir.Plain) for part in leaf_types(type_))
        return type_.items[0] if is_plain else _ANY
    return list_item_type(type_) or _ANY


def plain_methods(type_: ir.Type) -> dict[str, PlainMethod]:
    """Return the methods of a type that is no lattice."""
    if type_ in (_STR, ir.Plain("Address")):
        return OF_TEXT
    if isinstance(type_, ir.TupleOf) or type_ == _ANY or list_item_type(type_):
        pairs = ir.Plain("List", ir.TupleOf((INT, _common_item_type(type_))))
        enumerated = PlainMethod(_enumerated, (), pairs, total=type_ != _ANY)
        return {"contains": CONTAINS, ENUMERATED: enumerated, **JSON_BUILDERS}
    if type_ == DOCUMENT:
        return _OF_JSON
    if not isinstance(type_, ir.Plain):
        return {}
    results = BY_NAME[type_.name].methods if type_.name in BY_NAME else {}
    return _OF_NUMBERS.get(type_, {}) | {
        name: PlainMethod(partial(_attribute, name), (), ir.Plain(result))
        for name, result in results.items()
    }
