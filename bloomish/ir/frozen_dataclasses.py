"""Frozen dataclasses with slots that are quick to define, to create and to unpickle.

`dataclass` compiles six methods for each class, which every process pays for at its start.  It also
looks up the fields of each object that it unpickles, and a compiled service has 12,000 objects.
"""

from dataclasses import MISSING, Field, FrozenInstanceError, dataclass, field, fields
from typing import Any, NoReturn, cast, dataclass_transform

METHODS = """
def __init__(self, {parameters}):
    {assignments}
def __eq__(self, other):
    return ({compared}) == ({others}) if other.__class__ is self.__class__ else NotImplemented
def __hash__(self):
    return hash(({compared}))
"""


@dataclass_transform(frozen_default=True, field_specifiers=(field,))
def frozen[T](cls: type[T]) -> type[T]:
    """Do what `dataclass(frozen=True, slots=True)` does.  No field may have a `default_factory`."""
    made: Any = dataclass(init=False, repr=False, eq=False, slots=True)(cls)
    own = fields(made)
    by_name = [_init_parameter_text(field_) for field_ in own if field_.kw_only]
    by_place = [_init_parameter_text(field_) for field_ in own if not field_.kw_only]
    source = METHODS.format(
        parameters=", ".join([*by_place, "*", *by_name] if by_name else by_place),
        assignments="; ".join(f"_set_{field_.name}(self, {field_.name})" for field_ in own)
        or "pass",
        compared="".join(f"self.{field_.name}, " for field_ in own if field_.compare),
        others="".join(f"other.{field_.name}, " for field_ in own if field_.compare),
    )
    scope = {f"_set_{field_.name}": getattr(made, field_.name).__set__ for field_ in own}
    scope |= {f"_default_{field_.name}": field_.default for field_ in own}
    methods = {
        "__repr__": _dataclass_repr,
        "__setattr__": _reject_assignment,
        "__delattr__": _reject_assignment,
    }
    exec(source, scope, methods)
    for name, method in methods.items():
        setattr(made, name, method)
    made.__reduce__ = _reduce_by_keyword if by_name else _reduce_positional
    return cast(type[T], made)


def _init_parameter_text(field_: Field[Any]) -> str:
    return field_.name if field_.default is MISSING else f"{field_.name}=_default_{field_.name}"


def _dataclass_repr(self: Any) -> str:
    shown = [
        f"{field_.name}={getattr(self, field_.name)!r}" for field_ in fields(self) if field_.repr
    ]
    return f"{type(self).__qualname__}({', '.join(shown)})"


def _reject_assignment(self: Any, name: str, value: object = None) -> NoReturn:
    raise FrozenInstanceError(f"cannot change field {name!r}")


def _reduce_positional(self: Any) -> tuple[Any, ...]:
    return type(self), tuple([getattr(self, name) for name in self.__slots__])


def _reduce_by_keyword(self: Any) -> tuple[Any, ...]:
    return _construct_from_keywords, (
        type(self),
        {name: getattr(self, name) for name in self.__slots__},
    )


def _construct_from_keywords[T](cls: type[T], values: dict[str, Any]) -> T:
    return cls(**values)
