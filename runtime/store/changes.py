"""The changes of durable tables: how several become one, and how they become bytes."""

from __future__ import annotations

import gc
from collections.abc import Callable, Iterator, Mapping, Sequence

import msgpack

from bloomish.ir.scalars import from_extension, to_extension
from bloomish.ir.sets import set_of
from bloomish.runtime.evaluator import Row

Changes = Mapping[str, tuple[Sequence[Row], Sequence[Row]]]
"""Removed and added rows of durable tables."""
FEW = 10
"""How many rows SQLite takes at a time, so that no step delays the node for long."""
SET = 1
"""MessagePack has no sets.  They are arrays, marked with this number.  The engine does the same."""


class NetChanges:
    """What is left of the changes of many commits.

    Most rows change again and again, or are gone soon, such as the commands of a log.  `keys` has a
    function for each table that returns the key of a row.
    """

    def __init__(self, keys: Mapping[str, Callable[[Row], object]]) -> None:
        self._keys = keys
        self._before: dict[str, dict[object, Row]] = {}
        """The rows that were there at first, by table and key."""
        self._after: dict[str, dict[object, Row | None]] = {}
        """The rows that are there now, or None."""

    @property
    def tables(self) -> list[str]:
        """The tables that have changed."""
        return list(self._after)

    def add(self, joined: bytes) -> None:
        """Take the changes of the next commit."""
        for name, (removed, added) in unpack_changes(joined):
            key = self._keys[name]
            if name not in self._after:
                self._before[name], self._after[name] = {}, {}
            before, after = self._before[name], self._after[name]
            for row in removed:
                place = key(row)
                if place not in after:
                    before[place] = row
                after[place] = None
            after.update(zip(map(key, added), added, strict=True))

    def __len__(self) -> int:
        """Return how many parts `__iter__` yields."""
        return sum(-(-len(after) // FEW) for after in self._after.values())

    def __iter__(self) -> Iterator[tuple[str, list[Row], list[Row]]]:
        """Yield removed and added rows of a table, a few at a time.  Equal keys stay together."""
        for name, after in self._after.items():
            before, places = self._before[name], list(after)
            for start in range(0, len(places), FEW):
                few = places[start : start + FEW]
                removed = [before[place] for place in few if place in before]
                added = [row for place in few if (row := after[place]) is not None]
                yield name, removed, added


def pack_changes(changes: Changes) -> dict[str, bytes]:
    """Return the changes of each table as bytes."""
    return {name: _pack(rows) for name, rows in changes.items()}


def join_changes(packed: Mapping[str, bytes]) -> bytes:
    """Return the packed changes of several tables as one text: each name, and then its changes."""
    return b"".join([part for name, rows in packed.items() for part in (_pack(name), rows)])


def unpack_changes(joined: bytes) -> list[tuple[str, tuple[Sequence[Row], Sequence[Row]]]]:
    """Return changes that were packed and joined: tables, each with removed and added rows."""
    collects = gc.isenabled()
    gc.disable()  # it would look for garbage many times, and there is none
    try:
        unpacker = msgpack.Unpacker(
            use_list=False, raw=False, ext_hook=_unmarked, max_buffer_size=0
        )
        unpacker.feed(joined)
        return list(zip(unpacker, unpacker, strict=True))
    finally:
        if collects:
            gc.enable()


def _pack(value: object) -> bytes:
    return bytes(msgpack.packb(value, default=_marked, use_bin_type=True))


def _marked(value: object) -> msgpack.ExtType:
    if isinstance(value, frozenset):
        return msgpack.ExtType(SET, _pack(tuple(value)))
    return msgpack.ExtType(*to_extension(value))


def _unmarked(mark: int, packed: bytes) -> object:
    if mark != SET:
        return from_extension(mark, packed)
    return set_of(msgpack.unpackb(packed, use_list=False, raw=False, ext_hook=_unmarked))
