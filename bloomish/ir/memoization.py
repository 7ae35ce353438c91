"""Remembers what was computed from a program or a rule, because each start of a node asks again."""

import gc
from collections.abc import Callable, Hashable
from functools import wraps
from types import CodeType
from typing import Any, cast

from bloomish import ir

PROGRAMS = 8
"""The caches keep results for this many programs."""
RULES = 4096
"""The caches keep results for this many rules."""
NODES = 4096
"""The caches keep results for this many literals or expressions."""
_forgetters: list[Callable[[], None]] = []


def once_per_program[T](compute: Callable[[ir.Program], T]) -> Callable[[ir.Program], T]:
    """Cache a function by the identity of its program.  Hashing a program would take too long."""
    return _memoize_by_identity(compute, PROGRAMS)


def once_per_rule[Part, T](compute: Callable[[Part], T]) -> Callable[[Part], T]:
    """Cache a function by the identity of its rule or declaration.

    That works because a pass over a program reuses most of the rule objects.
    """
    return _memoize_by_identity(compute, RULES)


def once_per_node[Part, T](compute: Callable[[Part], T]) -> Callable[[Part], T]:
    """Cache a function by the identity of its literal or expression."""
    return _memoize_by_identity(compute, NODES)


def once_per_code[T](compute: Callable[[CodeType], T]) -> Callable[[CodeType], T]:
    """Cache a function by the identity of a code object, such as the body of a program's class."""
    return _memoize_by_identity(compute, PROGRAMS)


def _memoize_by_identity[Part, T](compute: Callable[[Part], T], most: int) -> Callable[[Part], T]:
    """Cache at least the `most` results that were used last, and at most twice as many."""
    recent: dict[int, tuple[Part, T]] = {}
    older: dict[int, tuple[Part, T]] = {}

    @wraps(compute)
    def cached(part: Part) -> T:
        nonlocal recent, older
        if (found := recent.get(id(part))) is None:
            found = older.get(id(part)) or (part, compute(part))
            if len(recent) >= most:
                older = recent
                recent = {}
            recent[id(part)] = found
        return found[1]

    def forget() -> None:
        nonlocal recent, older
        recent, older = {}, {}

    _forgetters.append(forget)
    return cached


def forget_all() -> None:
    """Empty all these caches.  Each keeps its last programs alive, which adds up to gigabytes."""
    for forget in _forgetters:
        forget()


def release_finished_work() -> None:
    """Free what the work on one component has left, so that the next one can reuse the memory.

    Analyses and simulations are full of cycles, and the command line lets the collector run seldom.
    Only new objects are searched, because a search of all would take longer with each component.
    """
    forget_all()
    gc.collect(1)


def once_per_key[T](program: ir.Program, key: Hashable, compute: Callable[[], T]) -> T:
    """Cache a result that depends on more than its program.  `key` must cover all the rest."""
    if key not in (known := _keyed_cache(program)):
        known[key] = compute()
    return cast(T, known[key])


@once_per_program
def _keyed_cache(program: ir.Program) -> dict[Hashable, Any]:
    return {}
