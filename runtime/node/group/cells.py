"""Turns the rows of a hosted node into the cells of its keeper, and back.

A cell has the name of its table and its row, as MessagePack.  Its key is a hash of that name and of
the row's key.  The notes of the node's store are the rows of a table without a name.  Stores keep
the cells, so their form must not change.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from hashlib import blake2b
from typing import Any, NamedTuple

import msgpack

from bloomish import ir
from bloomish.ir.order import order_key
from bloomish.ir.scalars import to_extension
from bloomish.runtime.evaluate.changes import SET, unpack_changes
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.store.tables import key_places

NOTES = ""
PART = 1 << 18
"""About how many bytes a command has at most.  A longer row is cut into pieces of this size."""
GONE = -1
"""The piece number that deletes a row, as in `programs/keeper.py`."""
_OVERHEAD = 24
"""About how many bytes a cell needs beside its content."""

Cell = tuple[bytes, int, bytes]


class Stored(NamedTuple):
    """The rows and the notes that a group keeps for its node."""

    tables: Mapping[str, Iterable[Row]]
    notes: dict[str, str]


def stored_in(cells: Iterable[Any]) -> Stored:
    """Return what some cells hold."""
    tables = defaultdict[str, list[Any]](list)
    for name, row in unpack_changes(b"".join([cell[2] for cell in sorted(cells)])):
        tables[name].append(row)
    notes = dict(tables.pop(NOTES, ()))
    return Stored(dict(tables), notes)


def _extension(value: object) -> msgpack.ExtType:
    """Pack a value that MessagePack lacks.  Sets are sorted, so that equal keys have one hash."""
    if isinstance(value, frozenset):
        return msgpack.ExtType(SET, msgpack.packb(sorted(value, key=order_key), default=_extension))
    return msgpack.ExtType(*to_extension(value))


class Writes:
    """The net changes of the durable tables of some programs, as cells."""

    def __init__(self, program: ir.Program) -> None:
        tables = (one for one in (*program.collections, *TABLES) if one.kind == "table")
        self._places = {NOTES: [0]} | {one.name: key_places(one) for one in tables if one.durable}
        self._pack = msgpack.Packer(default=_extension).pack
        self.contents: dict[bytes, bytes] = {}
        """The new content for each key; empty if the row is deleted."""

    def change(self, table: str, removed: Iterable[Row], added: Iterable[Row]) -> None:
        """Delete some rows of a table, and then put others."""
        pack, places, contents = self._pack, self._places[table], self.contents
        name = pack(table)
        for rows, stay in ((removed, False), (added, True)):
            for row in rows:
                key = blake2b(name + pack([row[n] for n in places]), digest_size=16).digest()
                contents[key] = name + pack(row) if stay else b""

    def parts(self) -> Iterator[tuple[Cell, ...]]:
        """Yield the cells of each command of a commit, at least one, and forget them."""
        contents, self.contents = self.contents, {}
        part: list[Cell] = []
        size = 0
        for key, content in contents.items():
            for start in range(0, len(content) or 1, PART):
                piece = content[start : start + PART]
                if part and size + len(piece) > PART:
                    yield tuple(part)
                    part, size = [], 0
                part.append((key, start // PART if piece else GONE, piece))
                size += len(piece) + _OVERHEAD
        yield tuple(part)
