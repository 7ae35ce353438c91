"""What a client does with the JSON values and the dicts that a caller passes."""

from itertools import repeat
from typing import Any

from bloomish import ir
from bloomish.ir.json_documents import DOCUMENT, has_json
from bloomish.ir.value_order import to_plain_value
from bloomish.lattices.builtin_lattice_types import expand_named_lattice, is_optional
from bloomish.lattices.values import Values

_conform_json = Values().conform(DOCUMENT)


def with_encoded_json(value: Any, type_: ir.Type) -> Any:
    """Return a value with a document wherever its type has `Json`; raise ValueTypeError."""
    if value is None or not has_json(type_):
        return value
    if type_ == DOCUMENT:
        return _conform_json(value)
    if isinstance(type_, ir.Lattice):
        return Values().conform_value(value, type_)
    if isinstance(type_, ir.Plain) and type_.of and is_optional(type_):
        return with_encoded_json(value, type_.of)
    parts = _items_with_types(value, type_)
    return tuple(with_encoded_json(*part) for part in parts) if parts else value


def puts_dict_into_any(value: Any, type_: ir.Type) -> bool:
    """Return whether a value has a dict where its type has `Any`."""
    if isinstance(type_, ir.Plain) and type_.of and is_optional(type_):
        return puts_dict_into_any(value, type_.of)
    if type_ == ir.Plain("Any") and isinstance(value, dict):
        return True
    return any(puts_dict_into_any(*part) for part in _items_with_types(value, type_))


def _items_with_types(value: Any, type_: ir.Type) -> list[tuple[Any, ir.Type]]:
    """Return the items of a tuple, a list or a record, each with its type; [] if they misfit."""
    items = to_plain_value(value)
    if not isinstance(items, tuple):
        return []
    match expand_named_lattice(type_) if isinstance(type_, ir.Lattice) else type_:
        case ir.TupleOf(types) | ir.Lattice("Pair" | "Lex", types) if len(types) == len(items):
            return [*zip(items, types, strict=True)]
        case ir.Plain("List", item_type) if item_type:
            return [*zip(items, repeat(item_type))]
        case ir.Plain("Any"):
            return [*zip(items, repeat(type_))]
    return []
