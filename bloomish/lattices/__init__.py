"""Lattices: values that only grow, and that merge to the same result in any order.

- `expand_fully`: what the built-in lattices are made of
- `operations`: how they merge
- `values`: which values a type has
- `growth`: which removed rows have only grown
- `methods`: what rules can ask of a value, and whether the answer only grows
"""

from __future__ import annotations

from bloomish.lattices.composed_types import expand_fully
from bloomish.lattices.methods import METHODS, LatticeMethod, NoSuchMethod, method_of, methods_of

__all__ = [
    "METHODS",
    "LatticeMethod",
    "NoSuchMethod",
    "method_of",
    "methods_of",
    "expand_fully",
]
