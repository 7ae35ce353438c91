"""Types as the nested tuples that the engine reads."""

from typing import Any

from bloomish import ir
from bloomish.ir.scalars import BY_NAME
from bloomish.lattices.builtin_lattice_types import ARITY, expand_fully
from bloomish.lattices.values import Values

PLAIN = {
    "int": "int",
    "float": "float",
    "str": "str",
    "Address": "str",
    "bytes": "bytes",
    "Json": "bytes",
    "bool": "bool",
    "Any": "any",
}


def type_data(values: Values, type_: ir.Type) -> tuple[Any, ...]:
    """Return a type as nested tuples of plain types and primitive lattices."""
    if isinstance(type_, ir.Plain):
        if type_.of is not None:
            return (type_.name, type_data(values, type_.of))
        if type_.choices:
            return ("choices", *type_.choices)
        scalar = BY_NAME.get(type_.name)
        return ("scalar", scalar.code) if scalar else (PLAIN[type_.name],)
    if isinstance(type_, ir.TupleOf):
        return ("tuple", *(type_data(values, item) for item in type_.items))
    if type_.name not in ARITY:
        decl = values.lattice_declaration(type_)
        number = list(values.declared).index(decl.name)
        bottom = values.lattice_operations(type_).bottom
        return ("user", number, bottom, type_data(values, decl.carrier))
    core = expand_fully(type_)
    return (core.name, *(type_data(values, arg) for arg in core.args))
