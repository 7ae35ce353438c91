"""The names of the methods that raise for some values, and so make a tick fail."""

from collections.abc import Iterable

from bloomish import ir
from bloomish.ir.json_documents import DOCUMENT
from bloomish.lattices.plain_value_methods import plain_methods

_OF_LATTICES = ("increment", "project")
_TYPES: list[ir.Type] = [*map(ir.Plain, ("str", "float", "Decimal")), ir.TupleOf(()), DOCUMENT]


def raising_method_names(own_lattices: Iterable[ir.LatticeDecl]) -> set[str]:
    """Return those of plain values and built-in lattices, and all methods of a user's lattices."""
    plain = (
        name
        for type_ in _TYPES
        for name, method in plain_methods(type_).items()
        if not method.total
    )
    own = (name for lattice in own_lattices for name, _ in lattice.methods)
    return {*plain, *_OF_LATTICES, *own}
