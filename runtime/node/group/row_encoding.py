"""Turns the rows of a hosted node into the cells of its storage node, and back.

A cell has the name of its table and its row, as MessagePack.  Its key is a hash of that name and of
the row's key.  The notes of the node's store are the rows of a table without a name.  Stores keep
the cells, so their form must not change.

A cell for each changed row would cost all members much work, and most rows are soon changed again
or deleted.  So a commit is usually one cell of the *journal*, with the changes as the evaluator has
packed them.  When the journal is full, one commit *folds* it: that commit deletes the journal, and
writes the cells of its net changes.  The first commit of a term folds, too.  So the journal always
belongs to the program that the notes name.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from functools import cache
from hashlib import blake2b
from types import MappingProxyType
from typing import Any, NamedTuple

import msgpack

from bloomish import ir
from bloomish.ir.json import parse_stored_program
from bloomish.ir.scalars import to_extension
from bloomish.ir.value_order import order_key
from bloomish.runtime.evaluate.changes import LAYER, SET, LongValues, split_changes, unpack_changes
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.store.net_changes import NetChanges
from bloomish.runtime.store.sql_tables import stored_table
from bloomish.runtime.store.sqlite_database import PROGRAM

NOTES = ""
PART = 1 << 18
"""About how many bytes a command has at most.  A longer row is cut into pieces of this size."""
GONE = -1
"""The piece number that deletes a row, as in `programs/protocols/keeper.py`."""
ENTRIES = 256
"""How many commits the journal holds.  Together they have at most `PART` bytes."""
BULK = 1 << 15
"""A commit with more bytes is folded at once.  To fold several of them takes much memory."""
_NUMBER = 2
"""How many bytes the key of a journal's cell has.  It is the number of its entry."""
_OVERHEAD = 24
"""About how many bytes a cell needs beside its content."""

Cell = tuple[bytes, int, bytes]


class HostedState(NamedTuple):
    """The rows and the notes that a group keeps for its node."""

    tables: Mapping[str, Iterable[Row]]
    notes: dict[str, str]
    folding: Mapping[bytes, bytes] = MappingProxyType({})
    """The contents that fold the journal.  `tables` has its changes already."""


def decode_cells(cells: Iterable[Any]) -> HostedState:
    """Return what some cells hold."""
    ordered = sorted(cells)
    folding = dict[bytes, bytes]()
    if journal := [content for key, _, content in ordered if len(key) == _NUMBER]:
        note = _cell_key(msgpack.packb(NOTES) + msgpack.packb([PROGRAM]))
        _, (_, text) = _unpack_rows(content for key, _, content in ordered if key == note)[0]
        writes = CellWrites(parse_stored_program(text), journal)
        writes.compact_journal()
        folding = writes.contents
    tables = defaultdict[str, list[Any]](list)
    kept = [content for key, _, content in ordered if key not in folding]
    for name, row in _unpack_rows([*kept, *folding.values()]):
        tables[name].append(row)
    notes = dict(tables.pop(NOTES, ()))
    return HostedState(dict(tables), notes, folding)


def keys_to_read(tables: Iterable[str], key: object) -> list[bytes]:
    """Return the cells that `decode_cells` needs for the row with this key in some tables."""
    rows = [(NOTES, PROGRAM), *((table, key) for table in tables)]
    journal = (number.to_bytes(_NUMBER) for number in range(ENTRIES))
    return [
        *(_cell_key(msgpack.packb(name) + msgpack.packb([key])) for name, key in rows),
        *journal,
    ]


def _unpack_rows(contents: Iterable[bytes]) -> list[tuple[str, Any]]:
    return unpack_changes(b"".join(contents))


def _cell_key(packed: bytes) -> bytes:
    return blake2b(packed, digest_size=16).digest()


def _encode_extension(value: object) -> msgpack.ExtType:
    """Pack a value that MessagePack lacks.  Sets are sorted, so that equal keys have one hash."""
    if isinstance(value, frozenset):
        return msgpack.ExtType(
            SET, msgpack.packb(sorted(value, key=order_key), default=_encode_extension)
        )
    return msgpack.ExtType(*to_extension(value))


class CellWrites:
    """The changes of a program's durable tables, as cells.  The group has the `journal` already."""

    def __init__(self, program: ir.Program, journal: Iterable[bytes] = ()) -> None:
        tables = (
            collection
            for collection in (*program.collections, *TABLES)
            if collection.kind == "table"
        )
        self._tables = {
            table.name: stored_table(table, "", None) for table in tables if table.durable
        }
        self._journal = [*journal]
        self._pack = msgpack.Packer(default=_encode_extension).pack
        self.contents: dict[bytes, bytes] = {}
        """The new content for each key; empty if the row is deleted."""

    def change_rows(self, table: str, removed: Iterable[Row], added: Iterable[Row]) -> None:
        """Delete some rows of a table, and then put others.  The journal must have none of them."""
        pack = self._pack
        contents = self.contents
        name = pack(table)
        places = [0] if table == NOTES else self._tables[table].key_places
        for rows, stay in ((removed, False), (added, True)):
            for row in rows:
                key = _cell_key(name + pack([row[place] for place in places]))
                contents[key] = name + pack(row) if stay else b""

    def append(self, joined: bytes) -> None:
        """Add the joined changes of a commit to the journal, or else fold it together with them."""
        if not joined:
            return
        size = sum(map(len, self._journal)) + len(joined)
        fits = len(self._journal) < ENTRIES and size <= PART and len(joined) <= BULK
        # A member of the previous release cannot read the layers of a set.
        if fits and all(place.form != LAYER for place in split_changes(joined)[0].values()):
            self.contents[len(self._journal).to_bytes(_NUMBER)] = joined
            self._journal.append(joined)
        else:
            self.compact_journal(joined)

    def compact_journal(self, *more: bytes) -> None:
        """Replace the journal by the cells of its net changes, and of some `more` commits."""
        journal, self._journal = self._journal, []
        long = LongValues()
        net = NetChanges(self._tables, find := cache(long.find_by_serial))
        for joined in (*journal, *more):
            net.add(long.consume_definitions(joined))
        changes = unpack_changes(b"".join(net.parts()), find)
        # One key may occur twice, with different references to a long value.  So delete first.
        for name, (removed, _) in changes:
            self.change_rows(name, removed, ())
        for name, (_, added) in changes:
            self.change_rows(name, (), added)
        self.contents |= {number.to_bytes(_NUMBER): b"" for number in range(len(journal))}

    def take_command_cells(self) -> Iterator[tuple[Cell, ...]]:
        """Yield the cells of each command of a commit, at least one, and forget them."""
        contents, self.contents = self.contents, {}
        part: list[Cell] = []
        size = 0
        for key, content in contents.items():
            for start in range(0, len(content) or 1, PART):
                piece = content[start : start + PART]
                if part and size + len(piece) > PART:
                    yield tuple(part)
                    part = []
                    size = 0
                part.append((key, start // PART if piece else GONE, piece))
                size += len(piece) + _OVERHEAD
        yield tuple(part)
