"""How a column converts a value of another type, for the steps that use no solver.

A conversion can make different values equal.  For example, two large ints become one float, and a
list of Decimals stores (1,) and (Decimal(1),) as the same value.  Nothing is assumed about a
conversion that is not listed here.
"""

from bloomish import ir
from bloomish.analysis.logic.value_encoding import carrier
from bloomish.checks.type_relations import ANY, DECIMAL, FLOAT, INT, plain_type
from bloomish.lattices.builtin_lattice_types import list_item_type


def is_identity_cast(value: ir.Type, column: ir.Type) -> bool:
    """Return whether a column holds each value of a type as it is."""
    value = plain_type(value)
    column = plain_type(column)
    if column == ANY or carrier(value) == carrier(column):
        return True
    if (item := list_item_type(column)) is not None:
        items = value.items if isinstance(value, ir.TupleOf) else [list_item_type(value)]
        return all(
            item_type is not None and is_identity_cast(item_type, item) for item_type in items
        )
    return _is_itemwise(value, column, exact=True)


def is_injective_cast(value: ir.Type, column: ir.Type) -> bool:
    """Return whether different values stay different in a column, and keep their order."""
    value = plain_type(value)
    column = plain_type(column)
    if is_identity_cast(value, column) or (value, column) == (INT, DECIMAL):
        return True
    return _is_itemwise(value, column, exact=False)


def is_order_preserving_cast(value: ir.Type, column: ir.Type) -> bool:
    """Return whether the conversion to a column's type never reverses the order of two values.

    Rounding keeps the order of numbers.  It can reverse the order of two tuples: if rounding makes
    their first items equal, their later items decide the order.
    """
    return is_injective_cast(value, column) or (plain_type(value), plain_type(column)) == (
        INT,
        FLOAT,
    )


def _is_itemwise(value: ir.Type, column: ir.Type, exact: bool) -> bool:
    """Return whether both types are tuples whose items convert safely.

    With `exact`, each item must be unchanged.  Otherwise different items must stay different.
    """
    if not isinstance(value, ir.TupleOf) or not isinstance(column, ir.TupleOf):
        return False
    test = is_identity_cast if exact else is_injective_cast
    return len(value.items) == len(column.items) and all(map(test, value.items, column.items))
