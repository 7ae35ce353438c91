"""Records and Enums: values that have names.

Evaluators, stores and frames know only plain tuples, str and int.  A value gets its class where it
is handed to a user's Python: to a function, or to a client.
"""

from collections import namedtuple
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import MISSING, fields, is_dataclass
from enum import Enum, IntEnum, StrEnum
from functools import partial
from typing import Any

from bloomish import ir
from bloomish.ir.json_documents import DOCUMENT, decode
from bloomish.ir.sets import set_of
from bloomish.lattices.builtin_lattice_types import ARITY, expand_named_lattice

Naming = Callable[[Any], Any]

_classes: dict[tuple[str, tuple[object, ...]], type[Any]] = {}
"""Maps a name and its fields to the record or Enum class that this process has declared last."""


class _HashableList(list[Any]):
    """The value of a `list[T]` column.  Rows are kept in sets, so it has a hash."""

    def __hash__(self) -> int:  # type: ignore[override]
        return hash(tuple(self))


def record_fields(cls: type[Any]) -> tuple[str, ...] | None:
    """Return the fields of a NamedTuple or a dataclass; None for any other class."""
    if is_dataclass(cls):
        return tuple(field.name for field in fields(cls))
    return getattr(cls, "_fields", None) if issubclass(cls, tuple) else None


def _member_names(cls: type[Any]) -> tuple[object, ...] | None:
    if issubclass(cls, Enum):
        return tuple((member.name, member.value) for member in cls)
    return record_fields(cls)


def register_class(cls: type[Any]) -> None:
    """Remember a user's record or Enum, so that values become instances of that very class."""
    _classes[cls.__name__, _member_names(cls) or ()] = cls


def _class_of(
    name: str, names: tuple[Any, ...], near: Mapping[str, Any], make: Callable[..., Any]
) -> type[Any]:
    own = near.get(name)
    if isinstance(own, type) and _member_names(own) == names:
        return own
    if (name, names) not in _classes:
        _classes[name, names] = make(name, names)
    return _classes[name, names]


def _record_class(type_: ir.TupleOf, near: Mapping[str, Any]) -> type[Any]:
    return _class_of(type_.record, type_.fields, near, partial(namedtuple, rename=True))


def default_values(type_: ir.TupleOf) -> dict[str, Any]:
    """Return the defaults of a record's fields, if this process has declared its class."""
    cls = _record_class(type_, {})
    if not is_dataclass(cls):
        return dict(cls._field_defaults)
    return {field.name: field.default for field in fields(cls) if field.default is not MISSING}


def _record_constructor(type_: ir.TupleOf, near: Mapping[str, Any]) -> Naming:
    """Return the function that makes a record of its items."""
    cls = _record_class(type_, near)
    if issubclass(cls, tuple):
        return cls._make  # type: ignore[attr-defined, no-any-return]

    def make(items: Iterable[Any]) -> Any:
        record = object.__new__(cls)  # as pickle does: `__post_init__` has run once already
        for name, item in zip(type_.fields, items, strict=True):
            object.__setattr__(record, name, item)
        return record

    return make


def named_tuple_of(type_: ir.Type) -> type[Any] | None:
    """Return a record's class if it is a NamedTuple with no record or Enum inside; else None."""
    if not (isinstance(type_, ir.TupleOf) and type_.record):
        return None
    cls = _record_class(type_, {})
    is_plain = issubclass(cls, tuple) and not any(
        class_converter(item_type, {}, {}) for item_type in type_.items
    )
    return cls if is_plain else None


def _plain_type_converter(type_: ir.Plain, near: Mapping[str, Any]) -> Naming | None:
    if type_ == DOCUMENT:
        return decode
    if type_.members:
        members = tuple(zip(type_.members, type_.choices, strict=True))
        cls = _class_of(type_.python, members, near, StrEnum if type_.name == "str" else IntEnum)
        return lambda value: None if value is None else cls(value)
    inner = class_converter(type_.of, {}, near) if type_.of else None
    if inner is None and not type_.python:
        return None
    part = inner or _identity
    make = _HashableList if type_.python else tuple
    if type_.name == "Optional":
        return lambda value: None if value is None else part(value)
    return lambda value: None if value is None else make(map(part, value))


def class_converter(
    type_: ir.Type, lattices: Mapping[str, ir.LatticeDecl], near: Mapping[str, Any]
) -> Naming | None:
    """Return a function that turns plain values into their record and Enum classes.

    Return None if no part of `type_` has such a class.  `near` has the global names of the code
    that gets the value.  A class found there is preferred.
    """
    if isinstance(type_, ir.Plain):
        return _plain_type_converter(type_, near)
    if isinstance(type_, ir.Lattice) and type_.name not in ARITY:
        decl = lattices.get(type_.name)
        return class_converter(decl.carrier, lattices, near) if decl else None
    core = expand_named_lattice(type_) if isinstance(type_, ir.Lattice) else type_
    inner = core.args if isinstance(core, ir.Lattice) else core.items
    found = [class_converter(part, lattices, near) for part in inner]
    is_record = isinstance(core, ir.TupleOf) and bool(core.record)
    if not is_record and not any(found):
        return None
    parts = [part or _identity for part in found]
    make = _record_constructor(core, near) if isinstance(core, ir.TupleOf) and is_record else tuple

    if not any(found):
        return lambda value: None if value is None else make(value)

    def items(value: Any) -> Any:
        if value is None:  # the bottom of a Max, Min or Lex
            return None
        return make(part(item) for part, item in zip(parts, value, strict=True))

    match core:
        case ir.Lattice("Max" | "Min"):
            return parts[0]
        case ir.Lattice("SetUnion"):
            return lambda value: set_of(map(parts[0], value))
        case ir.Lattice("Antichain"):
            return lambda value: set_of(map(items, value))
        case ir.Lattice("MapUnion"):
            return lambda value: tuple(map(items, value))
    return items


def _identity(value: Any) -> Any:
    return value


def wrap_with_record_conversion(
    function: Callable[..., Any], params: Sequence[ir.Type], lattices: Mapping[str, ir.LatticeDecl]
) -> Callable[..., Any]:
    """Wrap a user's function so that its arguments arrive as their annotated classes."""
    near = getattr(function, "__globals__", {})
    found = [class_converter(param, lattices, near) for param in params]
    if not any(found):
        return function

    def call(*args: Any) -> Any:
        named = [(name or _identity)(arg) for name, arg in zip(found, args, strict=False)]
        return function(*named, *args[len(named) :])

    return call
