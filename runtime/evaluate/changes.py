"""The changes of durable tables: how they become bytes, and rows again.

A long value occurs in the changes of many tables: a log stores it as a vote, as an entry and as a
row, and later removes each of these.  So the engine packs a *reference* with a serial number in its
place. *Joined* changes are the changes of several tables in one byte string.  They begin with the
*definitions* of their serial numbers, unless the journal already has these definitions.  A long
value is bytes, a text, or a packed tuple without references, such as a batch of commands.

A large set in a lattice is packed as a few of its elements, followed by references to its *layers*.
These long values have the other elements.  A set that grows keeps most of its layers, so a journal
holds them once.  Yet each change has the whole value, and no reader needs an earlier change.
"""

import re
from collections.abc import Callable, Container, Iterator, Mapping, Sequence
from functools import cache, lru_cache, partial
from itertools import chain
from struct import Struct
from typing import Any, NamedTuple, Protocol

import msgpack

from bloomish.ir.scalars import from_extension, to_extension
from bloomish.ir.sets import set_of
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.evaluate.garbage_collection import collector_paused

Changes = Mapping[str, tuple[Sequence[Row], Sequence[Row]]]
"""Removed and added rows of durable tables."""
SET = 1
"""MessagePack has no sets.  A set is an array with this extension number, as in the engine."""
REFERENCE = 0
"""The extension number of a reference to a long value."""
_REFERENCE = Struct("<QI")
"""The layout of a reference to a long value: serial number and length."""
_REFERENCES = re.compile(rb"(?=\xc7\x0c\x00(.{12}))", re.DOTALL)
"""Finds the content of each reference, and perhaps other bytes that look like one."""
_LAYER_REFERENCE = Struct("<3xQ4x")
"""A whole reference, of which only the serial number is read."""
_ADDS_ONE = b"\x92\x90\x91"
"""The first bytes of packed changes that remove nothing and add one row."""
_DEFINES = b"\xc1"
"""A byte that MessagePack never uses.  It begins the definition of a long value."""
_DEFINITION = Struct("<cQBI")
"""The header of a definition: `_DEFINES`, the serial number, the form and the length."""
_BYTES, _TEXT, TUPLE, LAYER = range(4)
"""The forms of long values."""

Find = Callable[[int], object]
"""Returns the long value with a serial number.  A layer stays packed."""


class LongBytes(Protocol):
    """The bytes of a long value.  Those of a layer stay in the engine until they are needed."""

    def __len__(self) -> int: ...
    def __bytes__(self) -> bytes: ...


Definitions = Mapping[int, tuple[int, LongBytes]]
"""Long values by serial number: the form of each, and its bytes."""


class LongValueLocation(NamedTuple):
    """Where the bytes of a long value are."""

    start: int
    end: int
    form: int

    def value(self, data: bytes | memoryview) -> object:
        """Return the value, given its bytes."""
        if self.form == TUPLE:
            return _unpack(LongValues().find_by_serial, data)
        return str(data, "utf-8") if self.form == _TEXT else bytes(data)


class LongValues:
    """The long values whose definitions were read from joined changes.

    Each is unpacked only when it is looked up.
    """

    def __init__(self) -> None:
        self._defined: dict[int, tuple[LongValueLocation, memoryview]] = {}

    def __contains__(self, serial: object) -> bool:
        return serial in self._defined

    def consume_definitions(self, joined: bytes) -> bytes:
        """Note the definitions at the start of joined changes, and return the remaining bytes."""
        places, tables = split_changes(joined)
        view = memoryview(joined)
        for serial, place in places.items():
            self._defined[serial] = place, view[place.start : place.end]
        return tables

    def find_by_serial(self, serial: int) -> object:
        """Return the value with a serial number."""
        place, data = self._defined[serial]
        return place.value(data)


class _Referring(bytes):
    """The packed changes of a table, with references."""

    long: Definitions


def referring(packed: bytes, long: Definitions) -> bytes:
    """Return changes together with the long values that they refer to."""
    found = _Referring(packed)
    found.long = long
    return found


def referenced_long_values(*packed: Mapping[str, bytes]) -> dict[int, tuple[int, LongBytes]]:
    """Return the long values that some changes refer to."""
    referring = (
        rows for changes in packed for rows in changes.values() if type(rows) is _Referring
    )
    return {serial: value for rows in referring for serial, value in rows.long.items()}


def has_layers(packed: bytes) -> bool:
    """Return whether the changes of a table have a large set in a lattice."""
    return type(packed) is _Referring and any(form == LAYER for form, _ in packed.long.values())


def packed_size(packed: Mapping[str, bytes]) -> int:
    """Return how many bytes some changes have, with the long values that they refer to."""
    long = referenced_long_values(packed).values()
    return sum(map(len, packed.values())) + sum(len(value) for _, value in long)


def pack_changes(changes: Changes) -> dict[str, bytes]:
    """Return the changes of each table as bytes."""
    return {name: _pack(rows) for name, rows in changes.items()}


def join_changes(*packed: Mapping[str, bytes], known: Container[int] = ()) -> bytes:
    """Return the packed changes of several tables as one string: each name, then its changes.

    Long values come first, except those that are `known`.
    """
    parts: list[bytes] = []
    for serial, (form, value) in referenced_long_values(*packed).items():
        if serial not in known:
            parts += (_DEFINITION.pack(_DEFINES, serial, form, len(value)), bytes(value))
    for changes in packed:
        for name, rows in changes.items():
            parts += (_packed_name(name), rows)
    return b"".join(parts)


def split_changes(joined: bytes) -> tuple[dict[int, LongValueLocation], bytes]:
    """Return the places of the long values in joined changes, and the bytes after them."""
    places = {}
    end = 0
    while joined.startswith(_DEFINES, end):
        _, serial, form, length = _DEFINITION.unpack_from(joined, end)
        start = end + _DEFINITION.size
        end = start + length
        places[serial] = LongValueLocation(start, end, form)
    return places, joined[end:]


def removals_as_new_changes(packed: bytes) -> tuple[bytes, bytes]:
    """Take the rows that one table's changes remove, and return two new changes with them.

    The first change only removes these rows, and the second only adds them.  Both are empty if none
    of the rows has a reference.
    """
    unpacker = msgpack.Unpacker(max_buffer_size=0, read_size=len(packed))
    unpacker.feed(packed)
    unpacker.skip()
    unpacker.read_array_header()
    start = unpacker.tell()
    unpacker.skip()
    head = packed[:start]
    rows = packed[start : unpacker.tell()]
    if bytes((0xC7, _REFERENCE.size, REFERENCE)) not in rows:
        return b"", b""
    return head + rows + _pack(()), head + _pack(()) + rows


def added_rows(packed: bytes) -> Iterator[tuple[Any, bytes]]:
    """Yield each row that a table's changes add.

    A row is given as its first value, and a change that adds only this row.
    """
    unpacker = msgpack.Unpacker(max_buffer_size=0, read_size=len(packed))
    unpacker.feed(packed)
    unpacker.read_array_header()
    unpacker.skip()
    long = packed.long if type(packed) is _Referring else {}
    for _ in range(unpacker.read_array_header()):
        start = unpacker.tell()
        width = unpacker.read_array_header()
        first = unpacker.unpack()
        for _ in range(width - 1):
            unpacker.skip()
        row = _ADDS_ONE + packed[start : unpacker.tell()]
        if long and len(row) < len(packed):
            serials = (_REFERENCE.unpack(reference)[0] for reference in _REFERENCES.findall(row))
            yield (
                first,
                referring(row, {serial: long[serial] for serial in serials if serial in long}),
            )
        else:
            yield first, packed if long else row


@lru_cache(1024)
def _packed_name(name: str) -> bytes:
    return _pack(name)


def unpack_changes(
    joined: bytes, find: Find | None = None
) -> list[tuple[str, tuple[Sequence[Row], Sequence[Row]]]]:
    """Return changes that were packed and joined: tables, each with removed and added rows.

    If `find` is given, `joined` has no definitions, and `find` supplies the long values.
    """
    if find is None:
        long = LongValues()
        joined = long.consume_definitions(joined)
        find = cache(long.find_by_serial)
    unmarked = partial(_decode_extension, find)
    with collector_paused():
        unpacker = msgpack.Unpacker(
            use_list=False, raw=False, ext_hook=unmarked, max_buffer_size=0, read_size=len(joined)
        )
        unpacker.feed(joined)
        return list(zip(unpacker, unpacker, strict=True))


def _pack(value: object) -> bytes:
    return bytes(msgpack.packb(value, default=_encode_extension, use_bin_type=True))


def _encode_extension(value: object) -> msgpack.ExtType:
    if isinstance(value, frozenset):
        return msgpack.ExtType(SET, _pack(tuple(value)))
    return msgpack.ExtType(*to_extension(value))


def _decode_extension(find: Find, mark: int, packed: bytes) -> object:
    if mark == REFERENCE:
        return find(_REFERENCE.unpack(packed)[0])
    if mark != SET:
        return from_extension(mark, packed)
    try:
        return set_of(_unpack(find, packed))
    except msgpack.ExtraData as more:
        layers: Iterator[Any] = (find(*one) for one in _LAYER_REFERENCE.iter_unpack(more.extra))
        return set_of(chain(more.unpacked, *(_unpack(find, layer) for layer in layers)))


def _unpack(find: Find, packed: bytes | memoryview) -> Any:
    return msgpack.unpackb(
        packed, use_list=False, raw=False, ext_hook=partial(_decode_extension, find)
    )
