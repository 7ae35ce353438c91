"""Columns: their types as the user writes them, and as `ir.Type`."""

import keyword
import types
import typing
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from enum import Enum, Flag
from functools import cache
from typing import Any

from bloomish import ir
from bloomish.ir.errors import ProgramError
from bloomish.ir.json_documents import JSON, has_json
from bloomish.ir.scalars import TABLE
from bloomish.ir.text import type_text
from bloomish.ir.value_order import to_plain_value
from bloomish.lattices import records_and_enums
from bloomish.lattices.builtin_lattice_types import expand_fully, is_optional, leaf_types
from bloomish.lattices.values import Values, ValueTypeError
from bloomish.notation.source_locations import fail
from bloomish.notation.type_aliases import aliased_type


class Address(str):
    """A node's name in its cluster, such as `replica-0`; a plain str holds it."""

    __slots__ = ()


class Key[T]:
    """`Key(int)`: a column of the key.  A collection has one row for each key."""

    __slots__ = ("type",)

    def __init__(self, type: Any) -> None:
        if isinstance(type, Key):
            fail("KEY06", "`Key` inside `Key`", "write `Key(int)`")
        self.type = type

    def __class_getitem__(cls, item: Any) -> Any:
        return cls(item)


class Default:
    """`Default(int, 0)`: a column with the value that it gets if a head or older data lacks it."""

    __slots__ = ("type", "value")

    def __init__(self, type: Any, value: object) -> None:
        self.type = type
        self.value = value


class Renamed:
    """`Renamed(int, "size")`: a column that has another name in older data."""

    __slots__ = ("type", "was")

    def __init__(self, type: Any, was: str) -> None:
        self.type = type
        self.was = was


_PLAIN: dict[Any, ir.PlainName] = {
    int: "int",
    float: "float",
    str: "str",
    bytes: "bytes",
    bool: "bool",
    Address: "Address",
    Any: "Any",
    object: "Any",
    tuple: "Any",
    **{scalar.cls: scalar.name for scalar in TABLE},
}
_ANY = ir.Plain("Any")
_open: list[Any] = []
"""The records and aliases whose parts are being read."""


def column_type(written: Any) -> ir.Type:
    """Return `int`, `(int, str)`, `tuple[int, str]`, `SetUnion(Address)`, ... as data.

    Lattices have a method `__ir_type__` for this.
    """
    if isinstance(written, (ir.Plain, ir.TupleOf, ir.Lattice)):
        return written
    if (aliased := aliased_type(written)) is not written:
        with _reading(written, str(written), "use `Json` or `Any` for nested values"):
            return column_type(aliased)
    if isinstance(written, type) and vars(written).get("__ir_type__") == JSON:
        return JSON
    try:
        plain = _PLAIN.get(written)
    except TypeError:  # unhashable, so it is not a plain type
        plain = None
    if plain is not None:
        return ir.Plain(plain)
    if isinstance(written, tuple):
        if not written:
            fail("COL07", "a tuple type needs a type for each item", "write `(int, str)`")
        if written[1:] == (Ellipsis,):
            return _variadic_tuple_type(written[0])
        return ir.TupleOf(tuple(column_type(item) for item in written))
    origin = typing.get_origin(written)
    args = typing.get_args(written)
    if origin is tuple:
        return column_type(args) if args else ir.TupleOf(())
    if origin is list and len(args) == 1:
        return ir.Plain("List", _inner_type(args[0], written), python="list")
    if origin is typing.Literal:
        return _literal_type(args)
    if origin in (typing.Union, types.UnionType) and len(args) == 2 and types.NoneType in args:
        inner = _inner_type(args[args[0] is types.NoneType], written)
        return inner if inner == _ANY or is_optional(inner) else ir.Plain("Optional", inner)
    if isinstance(written, type) and issubclass(written, Enum):
        return _enum_type(written)
    if is_record(written):
        return _record_type(written)
    lattice = getattr(written, "__ir_type__", None)
    if lattice is not None:
        type_ = lattice() if callable(lattice) else lattice
        if isinstance(type_, ir.Lattice):
            if _has_set_of_json(type_):
                what = f"{type_text(type_)} is not a column type: no set holds a dict"
                fail("COL07", what, "use one row for each value, with a column of type `Json`")
            return type_
    if isinstance(written, Key):
        fail(
            "KEY06",
            "`Key` must be the outermost part of a column's type",
            "write `Key((int, str))`",
        )
    if isinstance(written, str):
        fail("COL07", f"{written!r} is not a column type", "name the type itself, without quotes")
    if written in (list, set, frozenset, dict) or typing.get_origin(written) in (
        list, set, frozenset, dict,
    ):  # fmt: skip
        name = getattr(written, "__name__", repr(written))
        fix = {
            "list": "name the type of its items: `list[str]`",
            "dict": "use `Json`, a lattice such as `MapUnion(str, Max(int))`, or a keyed table",
        }.get(name, "use a lattice, `SetUnion(str)`, or one row for each element")
        fail("COL07", f"{name} is not a column type", fix)
    if typing.get_origin(written) in (typing.Union, types.UnionType):
        fail(
            "COL07",
            f"{written} is not a column type, because a column has one type",
            "use `Any` for values of several types; `int | None` is a type, too",
        )
    shown = getattr(written, "__name__", None) or repr(written)
    fail(
        "COL07",
        f"{shown} is not a column type",
        f"use int, float, str, bytes, bool, {', '.join(scalar.name for scalar in TABLE)}, Address, "
        "Any, Json, an Enum, a record, a tuple or list of these, or a lattice",
    )


@contextmanager
def _reading(written: Any, name: str, fix: str) -> Iterator[None]:
    """Refuse a record or an alias that is met again among its own parts."""
    if written in _open:
        fail("COL07", f"{name} contains itself", fix)
    _open.append(written)
    try:
        yield
    finally:
        _open.pop()


def _inner_type(written: Any, outer_annotation: object) -> ir.Type:
    """Return the `T` of `T | None` or `list[T]`."""
    type_ = column_type(written)
    if any(isinstance(part, ir.Lattice) for part in leaf_types(type_)):
        fail(
            "COL07",
            f"{outer_annotation} has a lattice in it",
            "give the lattice a column of its own",
        )
    return type_


def _variadic_tuple_type(written: Any) -> ir.Type:
    """Return the type for `tuple[T, ...]`, or `Any` if `T` is not a type that can be checked."""
    aliased_type(written)  # a wrong alias is a mistake, and no type that cannot be checked
    try:
        item = _inner_type(written, written)
    except ProgramError:
        return _ANY
    return _ANY if item == _ANY else ir.Plain("List", item)


def _has_set_of_json(type_: ir.Type) -> bool:
    if not isinstance(type_, ir.Lattice) or not has_json(type_):
        return False
    core = expand_fully(type_)
    return core.name in ("SetUnion", "Antichain") or any(map(_has_set_of_json, core.args))


def _choice_type(values: tuple[Any, ...], shown: str) -> ir.Plain:
    for kind in (str, int):
        if values and all(
            type(value) is kind and _value_fits_type(value, _ANY) for value in values
        ):
            return ir.Plain(kind.__name__, choices=values)
    fail(
        "COL07",
        f"{shown} is not a column type, because its values are not all str or all int",
        'give each choice a text: `PAID = "paid"`',
    )


def _literal_type(values: tuple[Any, ...]) -> ir.Type:
    shown = f"Literal[{', '.join(map(repr, values))}]"
    type_ = _choice_type(
        tuple(to_plain_value(value) for value in values if value is not None), shown
    )
    return ir.Plain("Optional", type_) if None in values else type_


def _enum_type(cls: type[Enum]) -> ir.Plain:
    if issubclass(cls, Flag):
        fix = "use an Enum, and a list or a SetUnion of its members"
        fail("COL07", f"{cls.__name__} is not a column type, because it is a Flag", fix)
    type_ = _choice_type(tuple(member.value for member in cls), cls.__name__)
    records_and_enums.register_class(cls)
    return replace(type_, python=cls.__name__, members=tuple(member.name for member in cls))


def annotated_type(written: Any) -> ir.Type:
    """Return an annotation as a column type; Python's sets stand for `SetUnion`."""
    aliased = aliased_type(written)
    if typing.get_origin(aliased) in (frozenset, set) and len(typing.get_args(aliased)) == 1:
        with _reading(aliased, str(written), "use `Any` for nested values"):
            return ir.Lattice("SetUnion", (annotated_type(typing.get_args(aliased)[0]),))
    if aliased in (frozenset, set):
        return ir.Lattice("SetUnion", (ir.Plain("Any"),))
    return column_type(written)


def is_record(written: Any) -> bool:
    """Return whether this is a NamedTuple class or a dataclass."""
    return isinstance(written, type) and records_and_enums.record_fields(written) is not None


@cache  # cached: each `Line(...)` in a rule calls this
def _field_types(cls: Any) -> tuple[Any, ...]:
    """Return the annotations of a record; a field without one is `Any`."""
    try:
        hints = typing.get_type_hints(cls)
    except Exception as error:
        fail(
            "COL07",
            f"the annotations of {cls.__name__} cannot be read: {error}",
            "declare the classes that they name at the top level of the module",
        )
    return tuple(hints.get(name, Any) for name in records_and_enums.record_fields(cls) or ())


def _record_type(cls: Any) -> ir.TupleOf:
    names = records_and_enums.record_fields(cls)
    if not issubclass(cls, tuple) and not cls.__dataclass_params__.frozen:
        fix = "write `@dataclass(frozen=True)`"
        fail("COL07", f"{cls.__name__} can change, and a row cannot", fix)
    if not names:
        fail("COL07", f"{cls.__name__} has no fields", "declare one: `item: str`")
    with _reading(cls, cls.__name__, "declare that field as `Any`"):
        items = tuple(map(annotated_type, _field_types(cls)))
    records_and_enums.register_class(cls)
    return ir.TupleOf(items, cls.__name__, names)


def parse_column(name: str, written: Any) -> ir.Column:
    """Return one column of a declaration."""
    if keyword.iskeyword(name) or not name.isidentifier() or name.startswith("_"):
        fail(
            "COL06",
            f"`{name}` cannot name a column",
            "use a plain Python name without a leading underscore, because rules give columns by "
            "keyword",
        )
    if _is_value(written):
        kind = "str | None" if written is None else type(written).__name__
        fail(
            "COL07",
            f"{written!r} is a value, and not a column type",
            f"for a default, write `{name}=Default({kind}, {written!r})`",
        )
    written = aliased_type(written)
    key = isinstance(written, Key)
    if key:
        written = aliased_type(written.type)
    default: tuple[object, ...] = ()
    was = ""
    while isinstance(written, (Default, Renamed)):
        if isinstance(written, Default):
            default = (written.value,)
        else:
            was = written.was
        written = aliased_type(written.type)
    type_ = column_type(written)
    if key and isinstance(type_, ir.Lattice):
        fail(
            "KEY02",
            f"the key column `{name}` has the lattice type {type_text(type_)}, "
            "but a key must not grow",
            f"give `{name}` a plain type, or remove `Key`",
        )
    if default and isinstance(type_, ir.Plain) and not _value_fits_type(default[0], type_):
        fail(
            "COL12",
            f"the default of `{name}` is {default[0]!r}, which is no {type_text(type_)}",
            f"write a value of this type, as in `{name}=Default(int, 0)`",
        )
    if default and has_json(type_) and _value_fits_type(default[0], type_):
        default = (Values().conform_value(default[0], type_),)
    elif default and _value_fits_type(default[0], _ANY):
        default = (
            Values().conform_value(default[0], _ANY),
        )  # an Enum's value, a dataclass as a tuple
    return ir.Column(name, type_, key, default, was)


def _is_value(written: object) -> bool:
    """Return whether a declaration has a plain value, which is not a type's name in quotes."""
    if isinstance(written, str):
        return written not in _PLAIN.values()
    return written is None or isinstance(written, (int, float, bytes, *(one.cls for one in TABLE)))


def _value_fits_type(value: object, type_: ir.Type) -> bool:
    try:
        Values().conform(type_)(value)
    except ValueTypeError:
        return False
    return True


def parse_columns(declared: dict[str, Any]) -> tuple[ir.Column, ...]:
    """Return the columns of a declaration, and decide which of them are the key.

    With lattice columns and no `Key`, the plain columns are the key: rows that
    agree on them merge.
    """
    all_ = tuple(parse_column(name, written) for name, written in declared.items())
    if not all_:
        fail(
            "COL08",
            "a collection without columns",
            "declare them by keyword: `table(key=Key(str))`",
        )
    lattices = [other for other in all_ if isinstance(other.type, ir.Lattice)]
    if lattices and not any(other.key for other in all_):
        all_ = tuple(
            other if isinstance(other.type, ir.Lattice) else replace(other, key=True)
            for other in all_
        )
    plain = [other for other in all_ if not other.key and not isinstance(other.type, ir.Lattice)]
    if lattices and plain:
        fail(
            "KEY03",
            f"`{plain[0].name}` is neither a key nor a lattice, so it cannot merge when two rows "
            f"with the same key merge their `{lattices[0].name}`",
            f"make it `{plain[0].name}=Key({type_text(plain[0].type)})`, a lattice "
            f"(`{plain[0].name}=Max({type_text(plain[0].type)})`), or a collection of its own",
        )
    for before, after in zip(all_, all_[1:], strict=False):
        if after.key and not before.key:
            fail(
                "KEY01",
                f"the key column `{after.name}` comes after `{before.name}`, which is not a key",
                "put the key columns first",
            )
    return all_


def lattice_classes(written: Any) -> frozenset[type[Any]]:
    """Return the users' lattice classes in a column's type as it was written."""
    written = aliased_type(written)
    if isinstance(written, (Key, Default, Renamed)):
        return lattice_classes(written.type)
    if isinstance(written, type) and hasattr(written, "__ir_decl__"):
        return frozenset({written})
    inside = written if isinstance(written, tuple) else getattr(written, "__ir_args__", ())
    if typing.get_origin(written) is tuple and Ellipsis in typing.get_args(written):
        return frozenset()  # the items cannot be lattices, and may be the enclosing record
    if isinstance(written, types.GenericAlias) or typing.get_origin(written) is tuple:
        inside = written.__args__
    elif is_record(written):
        inside = _field_types(written)
    return frozenset().union(*(lattice_classes(item) for item in inside))
