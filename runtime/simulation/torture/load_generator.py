"""Chooses what the clients of a torture run ask.

The choices follow from the seed and from the answers so far.  No value is written twice, so a read
shows which write it has seen.

After some operations, the clients abandon a key and use a new one.  This keeps the checker's work
small.  It also avoids waiting for a lock whose owner may be gone: if the outcome of an `acquire` is
unknown, the lock may never be released.
"""

import random
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from bloomish.runtime.simulation.torture.ops_file import OperationsSection

READS = 0.4
"""The share of reads among the operations."""
MOST_ON_FINAL = 6
"""A key whose state soon becomes final is abandoned after this many operations."""


@dataclass(frozen=True)
class PlannedOperation:
    """The next operation of a client."""

    f: str
    key: str
    value: Any
    names: Mapping[str, Any]
    """The values of its placeholders: `value`, `old`, `new` or `owner`."""


@dataclass
class LoadGenerator:
    """Plans the operations of all clients that work on one section."""

    section: OperationsSection
    chance: random.Random
    keys: int
    """The number of keys in use at a time."""
    per_key: int
    """The number of operations after which a key is replaced by a new one."""
    _written: int = 0
    _keys: list[str] = field(default_factory=list)
    """The keys in use."""
    _uses: list[int] = field(default_factory=list)
    """How often each key in `_keys` was used."""
    _keys_so_far: int = 0
    _last_values: dict[str, Any] = field(default_factory=dict)
    """The last known value of each register."""
    _answered_keys: set[str] = field(default_factory=set)
    """Keys with at least one answered operation."""
    _held: dict[int, str] = field(default_factory=dict)
    """The lock that each process believes to hold."""
    _never_released: set[str] = field(default_factory=set)
    """Locks that stay held, because the program has no release."""

    def __post_init__(self) -> None:
        operations = self.section.mappings
        if "claim" in operations or ("acquire" in operations and "release" not in operations):
            self.per_key = min(self.per_key, MOST_ON_FINAL)
        for position in range(self.keys):
            self._keys.append("")
            self._uses.append(0)
            self._replace_key(position)

    def _replace_key(self, position: int) -> None:
        self._keys_so_far += 1
        self._keys[position] = f"{self.section.model}-{self._keys_so_far}"
        self._uses[position] = 0

    def next_operation(self, process: int) -> PlannedOperation:
        """Return the next operation of a process."""
        operations = self.section.mappings
        if "release" in operations and process in self._held:
            return self._plan_lock_operation("release", self._held[process], process)
        position = self.chance.randrange(self.keys)
        if self._uses[position] >= self.per_key or self._keys[position] in self._never_released:
            self._replace_key(position)
        self._uses[position] += 1
        key = self._keys[position]
        if self.section.first and key not in self._answered_keys:
            f = self.section.first
        elif "read" in operations and self.chance.random() < READS:
            f = "read"
        else:
            f = self.chance.choice([name for name in operations if name != "read"])
        if f in ("acquire", "release"):
            return self._plan_lock_operation("acquire", key, process)
        if f == "read":
            return PlannedOperation(f, key, None, {})
        if f == "cas" and key in self._last_values:
            new = self._new_value()
            old = self._last_values[key]
            return PlannedOperation(f, key, [old, new], {"old": old, "new": new})
        if f == "cas" and "write" in operations:
            f = "write"  # nothing is known yet that a cas could replace
        value = self._new_value()
        if f == "cas":
            initial = self.section.initial
            return PlannedOperation(f, key, [initial, value], {"old": initial, "new": value})
        return PlannedOperation(f, key, value, {"value": value})

    def _plan_lock_operation(self, f: str, key: str, process: int) -> PlannedOperation:
        owner = self.section.value_type()(process)
        return PlannedOperation(f, key, owner, {"owner": owner, "value": owner})

    def _new_value(self) -> Any:
        self._written += 1
        if self.section.model == "counter":
            return self.chance.choice((1, 2, 5))
        if self.section.value_type() is int:
            return self._written
        return f"{self._written} "

    def record_answer(self, process: int, operation: PlannedOperation, answer: Any) -> None:
        """Take note of an answer."""
        self._answered_keys.add(operation.key)
        if operation.f == "read":
            self._last_values[operation.key] = answer
        elif operation.f == "write":
            self._last_values[operation.key] = operation.value
        elif operation.f == "cas" and answer is not False:
            self._last_values[operation.key] = operation.value[1]
        elif operation.f == "acquire" and answer is not False:
            self._held[process] = operation.key
            if "release" not in self.section.mappings:
                self._never_released.add(operation.key)
        elif operation.f == "release":
            self._held.pop(process, None)

    def record_unknown_outcome(self, process: int, operation: PlannedOperation) -> None:
        """Take note that the outcome of an operation is unknown."""
        self._held.pop(process, None)
        if self.section.model == "lock" and operation.key in self._keys:
            self._replace_key(self._keys.index(operation.key))
