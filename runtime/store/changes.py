"""The changes of durable tables: how they become bytes, and rows again."""

from __future__ import annotations

import gc
from collections.abc import Mapping, Sequence
from functools import lru_cache
from itertools import chain

import msgpack

from bloomish.ir.scalars import from_extension, to_extension
from bloomish.ir.sets import set_of
from bloomish.runtime.evaluator import Row

Changes = Mapping[str, tuple[Sequence[Row], Sequence[Row]]]
"""Removed and added rows of durable tables."""
SET = 1
"""MessagePack has no sets.  They are arrays, marked with this number.  The engine does the same."""


def pack_changes(changes: Changes) -> dict[str, bytes]:
    """Return the changes of each table as bytes."""
    return {name: _pack(rows) for name, rows in changes.items()}


def join_changes(*packed: Mapping[str, bytes]) -> bytes:
    """Return the packed changes of several tables as one text: each name, and then its changes."""
    tables = chain.from_iterable(one.items() for one in packed)
    return b"".join([part for name, rows in tables for part in (_packed_name(name), rows)])


@lru_cache(1024)
def _packed_name(name: str) -> bytes:
    return _pack(name)


def unpack_changes(joined: bytes) -> list[tuple[str, tuple[Sequence[Row], Sequence[Row]]]]:
    """Return changes that were packed and joined: tables, each with removed and added rows."""
    collects = gc.isenabled()
    gc.disable()  # it would look for garbage many times, and there is none
    try:
        unpacker = msgpack.Unpacker(
            use_list=False, raw=False, ext_hook=_unmarked, max_buffer_size=0, read_size=len(joined)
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
