"""Checking values against types, and bringing them into the form that evaluators use.

Every value passes through `conform`: rows from clients, frames and facts, results of users'
functions, and the values that rules put into columns.  `conform` is lenient where no meaning is
lost: it takes a list for a tuple or a set, a dict for a map, and an int for a float or a
Decimal.  It takes a dataclass for a tuple, and the member of an Enum for its value.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from decimal import Decimal
from functools import partial
from typing import Any

from bloomish import ir
from bloomish.ir.json_documents import DOCUMENT, encode
from bloomish.ir.scalars import TABLE, Scalar, scalar_type_of
from bloomish.ir.sets import set_of
from bloomish.ir.text import type_text, value_text
from bloomish.ir.value_order import order_key, to_plain_value
from bloomish.lattices.builtin_lattice_types import ARITY, expand_named_lattice
from bloomish.lattices.merge_and_bottom import LatticeOperations, primitive_operations
from bloomish.lattices.records_and_enums import wrap_with_record_conversion

INT_MIN, INT_MAX = -(1 << 63), (1 << 63) - 1
MANY = 32
"""A value with at least this many rows is checked column by column."""
DEPTH = 64
"""The greatest depth of nested tuples in an `Any` column."""

Conform = Callable[[object], Any]


class ValueTypeError(ValueError):
    """A value does not fit its type."""


class Values:
    """The values and lattices of one program's types.

    `declared` are the program's own lattices and `classes` the Python behind
    them (`Externals.lattices`).
    """

    def __init__(
        self,
        declared: Iterable[ir.LatticeDecl] = (),
        classes: Mapping[str, type[Any]] | None = None,
    ) -> None:
        self.declared = {decl.name: decl for decl in declared}
        self._classes = dict(classes or {})
        self._operations: dict[ir.Lattice, LatticeOperations] = {}
        self._conform: dict[ir.Type, Conform] = {}

    def with_lattices(self, declared: Iterable[ir.LatticeDecl]) -> Values:
        """Return a copy that also knows another version's lattices, but not their classes."""
        return Values((*declared, *self.declared.values()), self._classes)

    def lattice_operations(self, type_: ir.Lattice) -> LatticeOperations:
        """Return merge, bottom and normal form of a lattice."""
        operations = self._operations.get(type_)
        if operations is None:
            if type_.name in ARITY:
                operations = primitive_operations(type_, self.lattice_operations)
            else:
                operations = self._user_lattice_operations(type_)
            self._operations[type_] = operations
        return operations

    def lattice_declaration(self, type_: ir.Lattice) -> ir.LatticeDecl:
        """Return the declaration of a user's lattice."""
        try:
            return self.declared[type_.name]
        except KeyError:
            raise TypeError(f"no lattice {type_.name!r} is declared") from None

    def _user_lattice_operations(self, type_: ir.Lattice) -> LatticeOperations:
        self.lattice_declaration(type_)
        cls = self.lattice_class(type_.name)
        conform = self.conform(type_)
        merged = wrap_with_record_conversion(cls.merge, (type_, type_), self.declared)

        def merge(a: Any, b: Any) -> Any:
            try:
                return conform(merged(a, b))
            except Exception as error:
                what = f"{type_.name}.merge({a!r}, {b!r})"
                raise ValueTypeError(f"{what}: {type(error).__name__}: {error}") from error

        return LatticeOperations(type_, conform(cls.bottom), merge, lambda value: value)

    def lattice_class(self, name: str) -> type[Any]:
        """Return the Python class of a user's lattice."""
        try:
            return self._classes[name]
        except KeyError:
            raise TypeError(f"the Python class of lattice {name!r} was not given") from None

    def conform(self, type_: ir.Type) -> Conform:
        """Return what brings a value into the form of `type_`, or raises ValueTypeError."""
        conform = self._conform.get(type_)
        if conform is None:
            conform = self._conform[type_] = self._build_conformer(type_)
        return conform

    def conform_value(self, value: object, type_: ir.Type) -> Any:
        """Return one value in the form of `type_`; raise ValueTypeError."""
        return self.conform(type_)(value)

    def _build_conformer(self, type_: ir.Type) -> Conform:
        if isinstance(type_, ir.Plain):
            if type_.of is not None:
                return self._container_conformer(type_, self.conform(type_.of))
            return partial(_conform_choice, type_) if type_.choices else _PLAIN[type_.name]
        if isinstance(type_, ir.TupleOf):
            return self._tuple_conformer(type_)
        if type_.name not in ARITY:
            return self.conform(self.lattice_declaration(type_).carrier)
        return self._lattice_conformer(type_)

    def _container_conformer(self, type_: ir.Plain, inner: Conform) -> Conform:
        def conform_optional(value: object) -> Any:
            return None if value is None else inner(value)

        def conform_list(value: object) -> Any:
            if isinstance(value, (frozenset, set)):
                value = sorted(_conform_any(value), key=order_key)
            if not isinstance(value, (tuple, list)):
                raise _type_error(value, type_)
            return tuple(map(inner, value))

        return conform_optional if type_.name == "Optional" else conform_list

    def _tuple_conformer(self, type_: ir.TupleOf) -> Conform:
        places = tuple(self.conform(item) for item in type_.items)

        def conform(value: object) -> Any:
            items = value if isinstance(value, (tuple, list)) else to_plain_value(value)
            if not isinstance(items, (tuple, list)) or len(items) != len(places):
                raise _type_error(value, type_)
            return tuple(place(part) for place, part in zip(places, items, strict=True))

        return conform

    def _lattice_conformer(self, type_: ir.Lattice) -> Conform:
        core = expand_named_lattice(type_)
        parts = tuple(self.conform(arg) for arg in core.args)
        normalise = self.lattice_operations(type_).normalise

        def conform_chain(value: object) -> Any:
            return None if value is None else parts[0](value)

        def conform_boolean(value: object) -> Any:
            if not isinstance(value, bool):
                raise _type_error(value, type_)
            return value

        def set_union(value: object) -> Any:
            return set_of(map(parts[0], _require_iterable(value, type_)))

        def map_union(value: object) -> Any:
            pairs = value.items() if isinstance(value, dict) else _require_iterable(value, type_)
            return normalise([two(pair) for pair in pairs])

        def two(value: object) -> Any:
            if not isinstance(value, (tuple, list)) or len(value) != 2:
                raise _type_error(value, type_)
            return (parts[0](value[0]), parts[1](value[1]))

        def conform_lexicographic(value: object) -> Any:
            return None if value is None else normalise(two(value))

        def conform_antichain(value: object) -> Any:
            return normalise(set_of(two(pair) for pair in _require_iterable(value, type_)))

        shapes: dict[str, Conform] = {
            "Max": conform_chain,
            "Min": conform_chain,
            "Bool": conform_boolean,
            "SetUnion": set_union,
            "MapUnion": map_union,
            "Pair": two,
            "Lex": conform_lexicographic,
            "Antichain": conform_antichain,
        }
        return shapes[core.name]


def _type_error(value: object, type_: ir.Type, why: str = "") -> ValueTypeError:
    reason = f": {why}" if why else ""
    name = type(value).__name__
    return ValueTypeError(
        f"{truncated_repr(value)} ({name}) is not of type {type_text(type_)}{reason}"
    )


def truncated_repr(value: object) -> str:
    """Return a value as text for an error message, cut to 200 characters."""
    shown = repr(value)
    return shown if len(shown) <= 200 else shown[:197] + "..."


def _require_iterable(value: object, type_: ir.Lattice) -> Iterable[object]:
    if not isinstance(value, (frozenset, set, tuple, list)):
        raise _type_error(value, type_)
    return value


def _conform_int(value: object) -> Any:
    if type(value) is not int:
        raise _type_error(value, ir.Plain("int"))
    if not INT_MIN <= value <= INT_MAX:
        raise _type_error(value, ir.Plain("int"), "an int has 64 bits")
    return value


def _conform_float(value: object) -> Any:
    if type(value) is int:
        value = float(_conform_int(value))
    if type(value) is not float:
        raise _type_error(value, ir.Plain("float"))
    if value != value:
        raise _type_error(value, ir.Plain("float"), "NaN is not a value")
    return value + 0.0  # turns -0.0 into 0.0


def _text_conformer(name: ir.PlainName) -> Conform:
    def conform(value: object) -> Any:
        if not isinstance(value, str):
            raise _type_error(value, ir.Plain(name))
        if not value.isascii():
            try:
                value.encode()
            except UnicodeEncodeError:
                raise _type_error(value, ir.Plain(name), "it has no UTF-8 encoding") from None
        return value if type(value) is str else str(value)

    return conform


def _conform_bytes(value: object) -> Any:
    if not isinstance(value, bytes):
        raise _type_error(value, ir.Plain("bytes"))
    return bytes(value)


def _conform_bool(value: object) -> Any:
    if type(value) is not bool:
        raise _type_error(value, ir.Plain("bool"))
    return value


def _conform_choice(type_: ir.Plain, value: object) -> Any:
    plain = to_plain_value(value)
    if type(plain) is type(type_.choices[0]) and plain in type_.choices:
        return plain
    listed = ", ".join(map(value_text, type_.choices))
    raise ValueTypeError(f"{truncated_repr(value)} is not one of {listed}")


def _conform_scalar(scalar: Scalar, value: object) -> Any:
    if type(value) is int and scalar.cls is Decimal:
        value = Decimal(_conform_int(value))
    if type(value) is not scalar.cls and scalar_type_of(value) is not scalar:
        example = scalar.source(scalar.example(1))
        raise _type_error(value, ir.Plain(scalar.name), f"such a value is `{example}`")
    try:
        return scalar.normalise(value)
    except ValueError as fault:
        raise _type_error(value, ir.Plain(scalar.name), str(fault)) from None


def _conform_json(value: object) -> Any:
    try:
        return encode(value)
    except ValueError as fault:
        raise ValueTypeError(f"a {type(value).__name__} is not of type Json: {fault}") from None


def are_int64s_or_ascii(values: Sequence[Any]) -> bool:
    """Return whether all values are ints of 64 bits, or all are ASCII texts.  This is fast."""
    kinds = {*map(type, values)}
    if kinds == {int}:
        return bool(min(values) >= INT_MIN and max(values) <= INT_MAX)
    return kinds == {str} and all(map(str.isascii, values))


def _transpose_rows(rows: Sequence[Any]) -> list[Sequence[Any]]:
    """Transpose `rows` into columns if all are tuples of the same length; otherwise return []."""
    is_table = {*map(type, rows)} == {tuple} and len({*map(len, rows)}) == 1
    return [*zip(*rows, strict=True)] if is_table else []


def _conform_any(value: object, depth: int = 0) -> Any:
    if value is None or type(value) is bool:
        return value
    conform = _ANY.get(type(value))
    if conform is not None:
        return conform(value)
    if depth == DEPTH:
        raise ValueTypeError(f"a value is nested deeper than {DEPTH}")
    if isinstance(value, (tuple, list)):
        if len(value) >= MANY and depth == 0 and (columns := _transpose_rows(value)):
            cells = (
                column
                if are_int64s_or_ascii(column)
                else [_conform_any(cell, depth + 2) for cell in column]
                for column in columns
            )
            return tuple(zip(*cells, strict=True))
        return tuple(_conform_any(part, depth + 1) for part in value)
    if isinstance(value, (frozenset, set)):
        return set_of(_conform_any(part, depth + 1) for part in value)
    if (inside := to_plain_value(value)) is not value:
        return _conform_any(inside, depth)
    for kind in (str, bytes):
        if isinstance(value, kind):
            return _ANY[kind](value)
    if scalar := scalar_type_of(value):
        return _conform_scalar(scalar, value)
    raise _type_error(
        value,
        ir.Plain("Any"),
        "it may be text, bytes, a number, a bool, None, or a tuple or set of these\n"
        "  help: for a dict, declare the column as `Json`",
    )


_str = _text_conformer("str")
_ANY: dict[type, Conform] = {
    int: _conform_int,
    float: _conform_float,
    str: _str,
    bytes: _conform_bytes,
}
_ANY |= {scalar.cls: partial(_conform_scalar, scalar) for scalar in TABLE}
_PLAIN: dict[str, Conform] = {
    "int": _conform_int,
    "float": _conform_float,
    "str": _str,
    "bytes": _conform_bytes,
    DOCUMENT.name: _conform_json,
    "bool": _conform_bool,
    "Address": _text_conformer("Address"),
    "Any": _conform_any,
    **{scalar.name: _ANY[scalar.cls] for scalar in TABLE},
}
