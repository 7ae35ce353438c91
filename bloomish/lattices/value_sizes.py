"""Which types let a table or a lattice value grow with the data."""

from bloomish import ir
from bloomish.lattices.builtin_lattice_types import ADDRESS, BOOL, expand_named_lattice


def is_unbounded(type_: ir.Type) -> bool:
    """Return whether a type is a lattice whose values can have any number of elements."""
    match expand_named_lattice(type_) if isinstance(type_, ir.Lattice) else None:
        case ir.Lattice("SetUnion", (element,)):
            return not has_few_values(element)
        case ir.Lattice("MapUnion", (key, value)):
            return not has_few_values(key) or is_unbounded(value)
        case ir.Lattice("Pair" | "Lex", parts):
            return any(map(is_unbounded, parts))
    return False


def has_few_values(type_: ir.Type) -> bool:
    """Return whether the program or its cluster limits the number of values of a type."""
    if isinstance(type_, ir.TupleOf):
        return all(map(has_few_values, type_.items))
    return type_ in (ADDRESS, BOOL) or (isinstance(type_, ir.Plain) and bool(type_.choices))
