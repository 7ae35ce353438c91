"""The values that stand in for the fields which a delete lacks."""

from decimal import Decimal
from typing import Any

from bloomish import ir
from bloomish.ir.scalars import BY_NAME, EPOCH
from bloomish.runtime.input.json_values import json_shape

ZEROS: dict[str, Any] = {
    "int": 0,
    "float": 0.0,
    "bool": False,
    "str": "",
    "Address": "",
    "bytes": b"",
    "Decimal": Decimal(0),
    "datetime": EPOCH,
    "date": EPOCH.date(),
}


def zero_of(type_: ir.Type) -> Any:
    """Return the value that a column has in a delete, if the record has none.  Tuples are lists."""
    kind, parts = json_shape(type_)
    if kind == "tuple":
        return [*map(zero_of, parts)]
    if kind in ("list", "object"):
        return []
    if kind == "optional" or not isinstance(type_, ir.Plain):
        return None
    if type_.choices:
        return type_.choices[0]
    if type_.name in BY_NAME and type_.name not in ZEROS:
        return BY_NAME[type_.name].example(0)
    return ZEROS.get(type_.name)
