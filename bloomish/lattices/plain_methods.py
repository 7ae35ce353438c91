"""The methods of values that are no lattices: texts and tuples.  They work as in Python."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

from bloomish import ir
from bloomish.ir.order import order_key

_ANY, _BOOL, _STR = ir.Plain("Any"), ir.Plain("bool"), ir.Plain("str")


class PlainMethod(NamedTuple):
    """A method, with the types of its parameters and its result.

    A call may leave out the last `optional` parameters.  With `more`, the last one may repeat.
    A `total` method never raises.
    """

    run: Callable[..., Any]
    parameters: tuple[ir.Type, ...]
    result: ir.Type
    optional: int = 0
    more: bool = False
    total: bool = True


def _contains(whole: Any, part: Any) -> bool:
    if isinstance(whole, str):
        return isinstance(part, str) and part in whole
    items = whole if isinstance(whole, (tuple, frozenset)) else ()
    numbers = (int, float)
    if type(part) in numbers:
        return any(type(item) in numbers and item == part for item in items)
    return order_key(part) in map(order_key, items)


def _split(text: str, separator: str | None = None) -> tuple[str, ...]:
    return tuple(text.split(separator))


CONTAINS = PlainMethod(_contains, (_ANY,), _BOOL)
"""The only method of a tuple."""
OF_TEXT = {
    "casefold": PlainMethod(str.casefold, (), _STR),
    "contains": CONTAINS._replace(parameters=(_STR,)),
    "endswith": PlainMethod(str.endswith, (_STR,), _BOOL),
    "format": PlainMethod(str.format, (_ANY,), _STR, optional=1, more=True, total=False),
    "isdigit": PlainMethod(str.isdigit, (), _BOOL),
    "join": PlainMethod(str.join, (_ANY,), _STR, total=False),
    "lower": PlainMethod(str.lower, (), _STR),
    "lstrip": PlainMethod(str.lstrip, (_STR,), _STR, optional=1),
    "removeprefix": PlainMethod(str.removeprefix, (_STR,), _STR),
    "removesuffix": PlainMethod(str.removesuffix, (_STR,), _STR),
    "replace": PlainMethod(str.replace, (_STR, _STR), _STR),
    "rstrip": PlainMethod(str.rstrip, (_STR,), _STR, optional=1),
    "split": PlainMethod(_split, (_STR,), _ANY, optional=1, total=False),
    "startswith": PlainMethod(str.startswith, (_STR,), _BOOL),
    "strip": PlainMethod(str.strip, (_STR,), _STR, optional=1),
    "title": PlainMethod(str.title, (), _STR),
    "upper": PlainMethod(str.upper, (), _STR),
}


def plain_methods(type_: ir.Type) -> dict[str, PlainMethod]:
    """Return the methods of a type that is no lattice."""
    if type_ in (_STR, ir.Plain("Address")):
        return OF_TEXT
    if isinstance(type_, ir.TupleOf) or type_ == _ANY:
        return {"contains": CONTAINS}
    return {}
