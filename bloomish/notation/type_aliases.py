"""Finds the type behind a `type` statement, a `NewType` or an `Annotated`."""

import typing
from typing import Any

from bloomish.notation.source_locations import fail


def aliased_type(written: Any) -> Any:
    """Return what an annotation stands for.  Only its outermost part is resolved."""
    seen = []
    while written not in seen:
        seen.append(written)
        origin = typing.get_origin(written)
        if origin is typing.Annotated:
            written = written.__origin__
        elif isinstance(written, typing.NewType):
            written = written.__supertype__
        elif isinstance(alias := origin or written, typing.TypeAliasType):
            written = _value_of(alias, typing.get_args(written))
        else:
            return written
    fail("COL07", f"{written} stands for itself", "let the alias name a column type")


def _value_of(alias: typing.TypeAliasType, arguments: tuple[Any, ...]) -> Any:
    """Return the value of an alias, with these arguments in place of its type parameters."""
    try:
        value = alias.__value__
    except NameError as error:
        fix = "define that name before the first class that uses the alias"
        fail("COL07", f"the alias {alias} cannot be read: {error}", fix)
    if len(arguments) != len(alias.__type_params__):
        shown = ", ".join(["int"] * len(alias.__type_params__))
        fix = f"write `{alias}[{shown}]`" if shown else f"write `{alias}`"
        fail("COL07", f"the alias {alias} needs one type for each of its parameters", fix)
    given = dict(zip(alias.__type_params__, arguments, strict=True))
    if isinstance(value, typing.TypeVar):
        return given.get(value, value)
    used = getattr(value, "__parameters__", ()) if typing.get_origin(value) else ()
    return value[*(given.get(one, one) for one in used)] if used else value
