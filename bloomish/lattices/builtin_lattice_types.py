"""What the built-in lattices are made of.

Eight lattices are primitive: Max, Min, Bool, SetUnion, MapUnion, Pair, Lex and Antichain.  The
others are names for compositions of these.  A composition is a lattice because its parts are.

See "Logic and Lattices" (Conway et al., SoCC 2012), section 3, and "A comprehensive study of CRDTs"
(Shapiro et al., 2011).
"""

from collections.abc import Iterator

from bloomish import ir

ADDRESS = ir.Plain("Address")
ANY = ir.Plain("Any")
INT = ir.Plain("int")
BOOL = ir.Plain("bool")
FLOAT = ir.Plain("float")

# name -> number of type arguments
PRIMITIVE = {
    "Max": 1,
    "Min": 1,
    "Bool": 0,
    "SetUnion": 1,
    "MapUnion": 2,
    "Pair": 2,
    "Lex": 2,
    "Antichain": 2,
}
NAMED = {
    "VectorClock": 0,
    "LWWRegister": 1,
    "MVRegister": 1,
    "GCounter": 0,
    "PNCounter": 0,
    "ORSet": 1,
}
ARITY = PRIMITIVE | NAMED


def is_rarely_equal(type_: ir.Type) -> bool:
    """Return whether plans and notes on cost assume that few rows share a value of a type."""
    return type_ in (ir.Plain("float"), ir.Plain("datetime"))


def is_optional(type_: ir.Type) -> bool:
    """Return whether a type is `T | None`."""
    return isinstance(type_, ir.Plain) and type_.name == "Optional"


def is_chain(type_: ir.Type | None) -> bool:
    """Return whether a type is a lattice in which the merge of two values is one of them."""
    return isinstance(type_, ir.Lattice) and type_.name in ("Max", "Min", "Bool")


def takes_none(type_: ir.Type) -> bool:
    """Return whether a column of this type can hold None.

    If it cannot, a rule whose head would put None there derives no row.
    """
    return isinstance(type_, ir.Lattice) or type_ == ANY or is_optional(type_)


def list_item_type(type_: ir.Type) -> ir.Type | None:
    """Return the type of the items of a `list[T]` or `tuple[T, ...]`; None for any other type."""
    return type_.of if isinstance(type_, ir.Plain) and type_.name == "List" else None


def leaf_types(type_: ir.Type) -> Iterator[ir.Plain | ir.Lattice]:
    """Yield the lattices and the plain types without parts that a type is made of."""
    if isinstance(type_, ir.TupleOf):
        for item in type_.items:
            yield from leaf_types(item)
    elif isinstance(type_, ir.Plain) and type_.of is not None:
        yield from leaf_types(type_.of)
    else:
        yield type_


def lattice_type(name: str, *args: ir.Type) -> ir.Lattice:
    """Return a lattice type: `lattice_type("Max", INT)`."""
    return ir.Lattice(name, args)


COUNTS = lattice_type("MapUnion", ADDRESS, lattice_type("Max", INT))


def expand_named_lattice(type_: ir.Lattice) -> ir.Lattice:
    """Return what a named lattice is made of; return any other lattice unchanged."""
    match type_.name:
        case "VectorClock" | "GCounter":
            return COUNTS
        case "PNCounter":
            return lattice_type("Pair", COUNTS, COUNTS)
        case "LWWRegister":
            stamp = lattice_type("Max", ir.TupleOf((ANY, ADDRESS)))
            return lattice_type("Lex", stamp, lattice_type("Max", type_.args[0]))
        case "MVRegister":
            return lattice_type("Antichain", lattice_type("VectorClock"), type_.args[0])
        case "ORSet":
            tagged = lattice_type("SetUnion", ir.TupleOf((type_.args[0], ANY)))
            return lattice_type("Pair", tagged, tagged)
        case _:
            return type_


def expand_fully(type_: ir.Lattice) -> ir.Lattice:
    """Return a lattice type in which every part is primitive, or a user's lattice."""
    outer = expand_named_lattice(type_)
    return ir.Lattice(outer.name, tuple(_expand_nested(arg) for arg in outer.args))


def _expand_nested(type_: ir.Type) -> ir.Type:
    if isinstance(type_, ir.Lattice):
        return expand_fully(type_)
    if isinstance(type_, ir.TupleOf):
        return ir.TupleOf(tuple(_expand_nested(item) for item in type_.items))
    return type_


def has_parts(type_: ir.Type) -> bool:
    """Return whether a type is a lattice with a set or a map, whose items can travel one by one."""
    match expand_named_lattice(type_) if isinstance(type_, ir.Lattice) else None:
        case ir.Lattice("SetUnion" | "Antichain" | "MapUnion"):
            return True
        case ir.Lattice("Pair", sides):
            return any(map(has_parts, sides))
        case ir.Lattice("Lex", (_, inner)):
            return has_parts(inner)
    return False


def has_any(type_: ir.Type) -> bool:
    """Return whether a column of this type can hold values of several kinds."""
    if isinstance(type_, ir.Plain):
        return has_any(type_.of) if type_.of else type_.name == "Any"
    if isinstance(type_, ir.TupleOf):
        return any(map(has_any, type_.items))
    if type_.name in ("LWWRegister", "ORSet"):
        return True
    return any(map(has_any, type_.args))
