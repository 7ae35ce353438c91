"""Remembers what was computed from a program, because simulated nodes ask at each start."""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from typing import TypeVar

from bloomish import ir

T = TypeVar("T")
KEPT = 8
"""For how many programs a result is kept."""


def once_per_program(compute: Callable[[ir.Program], T]) -> Callable[[ir.Program], T]:
    """Cache a function by the identity of its program.  Hashing one would take too long."""
    known: dict[int, tuple[ir.Program, T]] = {}

    @wraps(compute)
    def cached(program: ir.Program) -> T:
        if (found := known.get(id(program))) is None:
            if len(known) >= KEPT:
                known.clear()
            found = known[id(program)] = program, compute(program)
        return found[1]

    return cached
