"""The parts of a table's rows, and their hashes.  Replicas compare these to find what one lacks.

A row is one part, unless it holds a set or a map.  Then each item of these is a part, and so is
each other lattice value in the row.  The hash of a part covers its *path*: the row's other columns,
and the places and keys that lead to it.

This file defines them.  The engine does the same in `values/row_parts.rs`.
"""

import sys
from array import array
from bisect import bisect_left
from collections.abc import Sequence
from hashlib import blake2b
from typing import Any, Protocol

from bloomish import ir
from bloomish.ir.value_order import order_key
from bloomish.lattices.builtin_lattice_types import expand_named_lattice, has_parts
from bloomish.runtime.evaluate.reference.expressions import pack_value

Row = tuple[object, ...]


class PartWalk(Protocol):
    """One pass over the parts that a table had when the walk was made.  Use only one method."""

    def part_hashes(self, parts: int) -> bytes | None:
        """Return the sorted hashes of the next `parts` parts, in 8 bytes each.  None is the end."""

    def unknown_parts(self, known: bytes, parts: int, size: int) -> tuple[list[bytes], bool] | None:
        """Return rows with those of the next parts whose hashes are not among the sorted `known`.

        A row is the packed cells, without the header of an array.  The step ends after `parts`
        parts, or about `size` bytes.  Also return whether it ends within a row.  None is the end.
        """


class ReferenceWalk:
    """A `PartWalk` in Python."""

    def __init__(self, types: Sequence[ir.Type], rows: Sequence[Row]) -> None:
        self._types = types
        self._has_parts = any(map(has_parts, types))
        self._rows = [*reversed(rows)]
        self._known: Sequence[int] = ()
        self._hashes: list[int] = []
        self._parts = self._size = 0
        """How many more parts the step may hash, and how many more bytes it may pack."""
        self._taken = self._passed = 0
        """How many parts of the row earlier steps have taken, and how many the step has passed."""
        self._is_cut = False
        self._orders: dict[int, list[object]] = {}
        """The sorted items of each set in the row, by the identity of the set."""

    def part_hashes(self, parts: int) -> bytes | None:
        """See `PartWalk`."""
        step = self._step(b"", parts, sys.maxsize)
        return None if step is None else array("Q", sorted(self._hashes)).tobytes()

    def unknown_parts(self, known: bytes, parts: int, size: int) -> tuple[list[bytes], bool] | None:
        """See `PartWalk`."""
        if (rows := self._step(known, parts, size)) is None:
            return None
        return [b"".join(map(pack_value, row)) for row in rows], self._taken > 0

    def _step(self, known: bytes, parts: int, size: int) -> list[Row] | None:
        if not self._rows:
            return None
        self._known = memoryview(known).cast("Q")
        self._hashes, self._parts, self._size = [], parts, size
        found = []
        while self._rows and self._parts > 0 and self._size > 0:
            self._passed, self._is_cut = 0, False
            row, is_unknown = self._row(self._rows[-1])
            found += [row] * is_unknown
            self._taken = self._passed if self._is_cut else 0
            if not self._is_cut:
                self._rows.pop()
                self._orders.clear()
        return found

    def _row(self, row: Row) -> tuple[Row, bool]:
        if not self._has_parts:
            return row, self._is_unknown(b"".join(map(pack_value, row)))
        lattices = [at for at, type_ in enumerate(self._types) if isinstance(type_, ir.Lattice)]
        path = b"".join(pack_value(cell) for at, cell in enumerate(row) if at not in lattices)
        cells, is_unknown = [*row], False
        for at in lattices:
            cells[at], is_new = self._value(path + pack_value(at), self._types[at], row[at])
            is_unknown |= is_new
        return tuple(cells), is_unknown

    def _is_unknown(self, part: bytes) -> bool:
        """Hash a part, unless it belongs to another step."""
        if self._passed < self._taken:
            self._passed += 1
            return False
        if self._parts <= 0 or self._size <= 0:
            self._is_cut = True
            return False
        self._passed += 1
        self._parts -= 1
        found = int.from_bytes(blake2b(part, digest_size=8).digest(), "little")
        self._hashes.append(found)
        at = bisect_left(self._known, found)
        is_unknown = at == len(self._known) or self._known[at] != found
        self._size -= len(part) * is_unknown
        return is_unknown

    def _entry(self, path: bytes, type_: ir.Type, pair: Any) -> tuple[Any, bool]:
        """Walk an entry of a map, or a version with its value."""
        value, is_unknown = self._value(path + pack_value(pair[0]), type_, pair[1])
        return (pair[0], value), is_unknown

    def _value(self, path: bytes, type_: ir.Type, value: Any) -> tuple[Any, bool]:
        """Return a value without its known items, and whether it has an unknown part."""
        if value is None or not (isinstance(type_, ir.Lattice) and has_parts(type_)):
            return value, self._is_unknown(path + pack_value(value))
        inner: ir.Type | None = None
        match expand_named_lattice(type_):
            case ir.Lattice("Lex", (_, versioned)):
                return self._entry(path, versioned, value)
            case ir.Lattice("Pair", (first, second)):
                one, is_new = self._value(path + pack_value(0), first, value[0])
                two, is_unknown = self._value(path + pack_value(1), second, value[1])
                return (one, two), is_new or is_unknown
            case ir.Lattice("MapUnion", (_, mapped)):
                items, inner = value, mapped
            case _:
                items = self._sorted(value)
        if not items:
            return (), self._is_unknown(path)
        are_parts = inner is None or not has_parts(inner)
        skipped = min(max(self._taken - self._passed, 0), len(items)) * are_parts
        self._passed += skipped
        found = []
        for at in range(skipped, len(items)):
            if self._is_cut:
                break
            if inner is None:
                item, is_unknown = items[at], self._is_unknown(path + pack_value(items[at]))
            else:
                item, is_unknown = self._entry(path, inner, items[at])
            found += [item] * is_unknown
        return found, bool(found)

    def _sorted(self, items: frozenset[object]) -> list[object]:
        """Return the items of a set in value order.  It is sorted once for all its steps."""
        if id(items) not in self._orders:
            self._orders[id(items)] = sorted(items, key=order_key)
        return self._orders[id(items)]
