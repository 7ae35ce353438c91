"""Lattices: values that only grow, and that merge to the same result in any order.

- `builtin_lattice_types.py`: what the built-in lattices are made of
- `merge_and_bottom.py`: how they merge
- `values.py`: which values a type has
- `value_sizes.py`: which types grow with the data
- `row_growth_detection.py`: which removed rows have only grown
- `lattice_methods.py`: what rules can ask of a value, and whether the answer only grows
- `plain_value_methods.py`, `json_methods.py`: the methods of texts, numbers, times and JSON
- `text_case_and_digits.py`, `unicode_14_tables.py`: the methods of texts that depend on Unicode
- `raising_methods.py`: which of all these methods can make a tick fail
- `expression_monotonicity.py`: how an expression changes while its lattice values grow
- `records_and_enums.py`: values that have names

To add a method of a lattice, write a function in `lattice_methods.py`.
"""

from bloomish.lattices.builtin_lattice_types import expand_fully
from bloomish.lattices.lattice_methods import (
    METHODS,
    LatticeMethod,
    NoSuchMethod,
    method_of,
    methods_of,
)

__all__ = [
    "METHODS",
    "LatticeMethod",
    "NoSuchMethod",
    "method_of",
    "methods_of",
    "expand_fully",
]
