"""How types relate: which are compatible, which can be compared, which fit into a column."""

from dataclasses import replace

from bloomish import ir
from bloomish.ir.json_documents import DOCUMENT, is_document
from bloomish.ir.scalars import BY_CLASS
from bloomish.lattices.builtin_lattice_types import (
    expand_named_lattice,
    is_optional,
    list_item_type,
)

ANY = ir.Plain("Any")
INT = ir.Plain("int")
FLOAT = ir.Plain("float")
STR = ir.Plain("str")
BYTES = ir.Plain("bytes")
BOOL = ir.Plain("bool")
ADDRESS = ir.Plain("Address")
DECIMAL = ir.Plain("Decimal")
NUMBERS = (INT, FLOAT)
TEXTS = (STR, ADDRESS)


def plain_type(type_: ir.Type) -> ir.Type:
    """Return the type that a value has in comparisons and arithmetic.

    `Max(int)`, `int | None` and an Enum of ints count as int.
    """
    if isinstance(type_, ir.Plain):
        if type_.of is not None and is_optional(type_):
            return plain_type(type_.of)
        return ir.Plain(type_.name) if type_.choices else type_
    if isinstance(type_, ir.Lattice):
        if type_.name in ("Max", "Min") and type_.args:
            return plain_type(type_.args[0])
        if type_.name == "Bool":
            return BOOL
    return type_


def _without_optional(type_: ir.Type) -> ir.Type:
    """Return the `T` of `T | None`, and any other type as it is."""
    return type_.of if isinstance(type_, ir.Plain) and is_optional(type_) and type_.of else type_


def enum_choices(type_: ir.Type) -> tuple[str | int, ...]:
    """Return the values of an Enum or a Literal, which may be optional; () for any other type."""
    inner = _without_optional(type_)
    return inner.choices if isinstance(inner, ir.Plain) else ()


def item_types(type_: ir.Type) -> tuple[ir.Type, ...] | None:
    """Return the types that the items of a tuple or list have; None for any other type."""
    if isinstance(type_, ir.TupleOf):
        return type_.items
    item = list_item_type(type_)
    return (item,) if item else None


def meet_types(type_: ir.Type, other_type: ir.Type) -> ir.Type | None:
    """Return the type of a variable that is used in columns of both types, or None."""
    if other_type == ANY or (type_ == other_type and not isinstance(type_, ir.TupleOf)):
        return type_
    if type_ == ANY:
        return other_type
    if type_ in TEXTS and other_type in TEXTS:
        return ADDRESS
    if isinstance(type_, ir.Lattice) and plain_type(type_) != type_:
        return type_ if meet_types(plain_type(type_), plain_type(other_type)) is not None else None
    if isinstance(other_type, ir.Lattice) and plain_type(other_type) != other_type:
        return other_type if meet_types(type_, plain_type(other_type)) is not None else None
    if is_optional(type_) or is_optional(other_type):
        inner = meet_types(_without_optional(type_), _without_optional(other_type))
        return inner and ir.Plain("Optional", inner)
    if plain_type(type_) != type_ or plain_type(other_type) != other_type:
        mine, theirs = enum_choices(type_), enum_choices(other_type)
        apart = mine and theirs and set(mine).isdisjoint(theirs)
        return None if apart else meet_types(plain_type(type_), plain_type(other_type))
    for listed, other in ((type_, other_type), (other_type, type_)):
        if (item := list_item_type(listed)) and (others := item_types(other)) is not None:
            return listed if all(meet_types(item, part) for part in others) else None
    if isinstance(type_, ir.TupleOf) and isinstance(other_type, ir.TupleOf):
        if len(type_.items) != len(other_type.items):
            return None
        items = [meet_types(a, b) for a, b in zip(type_.items, other_type.items, strict=True)]
        met = tuple(item for item in items if item is not None)
        return (
            replace(type_ if type_.record else other_type, items=met)
            if len(met) == len(items)
            else None
        )
    if isinstance(type_, ir.Lattice) and isinstance(other_type, ir.Lattice):
        left, right = expand_named_lattice(type_), expand_named_lattice(other_type)
        if left.name == right.name and len(left.args) == len(right.args):
            if all(
                meet_types(a, b) is not None for a, b in zip(left.args, right.args, strict=True)
            ):
                return type_
    return None


def join_types(type_: ir.Type, other_type: ir.Type) -> ir.Type:
    """Return a type for values of both types: `Any`, unless a better one exists."""
    if type_ == other_type:
        return type_
    if type_ in TEXTS and other_type in TEXTS:
        return STR
    if (
        plain_type(type_) == plain_type(other_type)
        and isinstance(type_, ir.Plain)
        and isinstance(other_type, ir.Plain)
    ):
        optional = is_optional(type_) or is_optional(other_type)
        return ir.Plain("Optional", plain_type(type_)) if optional else plain_type(type_)
    return ANY


def are_comparable(type_: ir.Type, other_type: ir.Type) -> bool:
    """Return whether it makes sense to compare values of these types."""
    type_, other_type = plain_type(type_), plain_type(other_type)
    if type_ in NUMBERS and other_type in NUMBERS:
        return True
    if isinstance(type_, ir.TupleOf) and isinstance(other_type, ir.TupleOf):
        pairs = zip(type_.items, other_type.items, strict=False)
        # Inside tuples, all ints come before all Decimals.
        return all(
            are_comparable(a, b) and {plain_type(a), plain_type(b)} != {INT, DECIMAL}
            for a, b in pairs
        )
    if {type_, other_type} == {INT, DECIMAL}:
        return True
    return meet_types(type_, other_type) is not None


def is_assignable(value: ir.Type, column: ir.Type) -> bool:
    """Return whether a value of this type can go into a column.

    It may still be None, or none of the column's choices: `type_narrowing.py` checks that.
    """
    if value == column or column == ANY:
        return True
    if isinstance(column, ir.Lattice):
        return _can_lift_into(value, column)
    value = plain_type(value)
    column = plain_type(column)
    if (item := list_item_type(column)) is not None:
        # Items of an unknown type, and those of a set or a map, are checked when the rule runs.
        if value == ANY or isinstance(value, ir.Lattice):
            return True
        items = item_types(value)
        return items is not None and all(
            item_type == ANY or is_assignable(item_type, item) for item_type in items
        )
    if value == column or (value in TEXTS and column in TEXTS):
        return True
    if value == INT and column in (FLOAT, DECIMAL):
        return True
    if isinstance(value, ir.TupleOf) and isinstance(column, ir.TupleOf):
        return len(value.items) == len(column.items) and all(
            is_assignable(a, b) for a, b in zip(value.items, column.items, strict=True)
        )
    return False


def _can_lift_into(value: ir.Type, lattice: ir.Lattice) -> bool:
    """Return whether a value is one of the lattice, or a plain value that becomes one."""
    core = expand_named_lattice(lattice)
    if isinstance(value, ir.Lattice):
        mine = expand_named_lattice(value)
        if mine.name == core.name and len(mine.args) == len(core.args):
            return all(is_assignable(a, b) for a, b in zip(mine.args, core.args, strict=True))
        if core.name not in ("Max", "Min", "Bool"):
            return False
    match core.name:
        case "Max" | "Min":
            return is_assignable(value, core.args[0])
        case "Bool":
            return plain_type(value) == BOOL
        case "Pair" | "Lex":
            return isinstance(value, ir.TupleOf) and is_assignable(value, ir.TupleOf(core.args))
        case "Antichain":
            return False
    return False


def type_of_constant(value: object) -> ir.Type:
    """Return the type of a constant."""
    if isinstance(value, bool):
        return BOOL
    if isinstance(value, int):
        return INT
    if isinstance(value, float):
        return FLOAT
    if isinstance(value, str):
        return STR
    if isinstance(value, bytes):
        return DOCUMENT if is_document(value) else BYTES
    if scalar := BY_CLASS.get(type(value)):
        return ir.Plain(scalar.name)
    if isinstance(value, tuple):
        return ir.TupleOf(tuple(type_of_constant(item) for item in value))
    if isinstance(value, frozenset):
        types = {type_of_constant(item) for item in value}
        return ir.Lattice("SetUnion", (types.pop() if len(types) == 1 else ANY,))
    return ANY
