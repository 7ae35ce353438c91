"""Counts the bytes of the values that a tick of the reference evaluator builds.

The engine counts what its interner adds.  Python has no interner, so the meter counts each result
of an expression that can be larger than its operands.  Both count a value in the same way.
"""

from collections.abc import Callable, Iterable
from typing import Any

from bloomish.ir import limits

ENTRY = 32
"""The bytes of a text, a tuple or a set, apart from its content."""
ITEM = 8
"""The bytes of each item of a tuple or a set."""
SHARED = 256
"""An object with at least this many bytes counts once, however many results contain it."""
_SIZED = (str, bytes, tuple, frozenset)


class TooManyBytes(Exception):
    """The values of a tick exceed its limit.  No rule can tolerate that."""


def own_bytes(value: Any) -> int:
    """Return the bytes of a value, without those of the values that it contains."""
    if not isinstance(value, _SIZED):
        return 0
    return ENTRY + len(value) * (1 if isinstance(value, (str, bytes)) else ITEM)


def all_bytes(values: Iterable[Any], seen: dict[int, Any]) -> int:
    """Return the bytes of values and of their parts.  `seen` has the large objects so far."""
    total = 0
    for value in values:
        size = own_bytes(value)
        if size >= SHARED:
            if id(value) in seen:
                continue
            seen[id(value)] = value
        total += size
        if isinstance(value, (tuple, frozenset)):
            total += all_bytes(value, seen)
    return total


class ValueMeter:
    """The bytes that the current tick of one node has built."""

    def __init__(self) -> None:
        self._limit = limits.tick_bytes()
        self.message = limits.too_many_bytes(self._limit)
        self.begin_tick(int)

    def begin_tick(self, allowance: Callable[[], int]) -> None:
        """Count from zero.  `allowance` returns the bytes by which this tick's limit is higher."""
        self._allowance: Callable[[], int] = allowance
        self._room = self._limit
        self._rule = ""
        self._by_rule: dict[str, int] = {}
        self._seen: dict[int, Any] = {}

    def begin_full_run(self, rule: str) -> None:
        """Forget the last run of a rule, because its next run builds the same values again."""
        self._room += self._by_rule.pop(rule, 0)
        self._rule = rule
        self._seen = {}

    def count_own(self, value: Any) -> Any:
        """Count a value whose parts are not new, and return it."""
        self._add(own_bytes(value))
        return value

    def count_all(self, value: Any) -> Any:
        """Count a value with its parts, and return it."""
        if isinstance(value, _SIZED):
            self._add(all_bytes((value,), self._seen))
        return value

    def _add(self, size: int) -> None:
        self._by_rule[self._rule] = self._by_rule.get(self._rule, 0) + size
        self._room -= size
        if self._room < 0:
            self._room += self._allowance()
            self._allowance = int
            if self._room < 0:
                raise TooManyBytes
