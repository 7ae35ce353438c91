"""The Python functions and classes that a program names but cannot hold as data."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any


@dataclass(frozen=True)
class Externals:
    """Users' functions and lattice classes.

    The names are those in `Program.functions` and `Program.lattices`.
    """

    functions: Mapping[str, Callable[..., Any]] = field(default_factory=dict)
    lattices: Mapping[str, type[Any]] = field(default_factory=dict)
