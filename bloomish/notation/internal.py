"""What the shipped protocols need beyond the public language.

The rules in `programs/` import `bloomish` and this module, and nothing else of the product.

- `named` gives a collection the name by which stores and messages know it.
- `order_key` and `set_of` let a function compare values and build sets as rules do.
- `from_extension` unpacks a value such as a Decimal or a date from MessagePack.
- `TOO_MANY_ROWS` and `TOO_SLOW` let a function recognise the error of an exceeded limit.
"""

from bloomish.ir.limits import TOO_MANY_ROWS, TOO_SLOW
from bloomish.ir.scalars import from_extension
from bloomish.ir.sets import set_of
from bloomish.ir.value_order import order_key
from bloomish.notation.collections import Collection, named
from bloomish.notation.terms import Term

__all__ = [
    "TOO_MANY_ROWS",
    "TOO_SLOW",
    "Collection",
    "Term",
    "from_extension",
    "named",
    "order_key",
    "set_of",
]
