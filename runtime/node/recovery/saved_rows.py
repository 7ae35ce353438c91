"""Keeps dropped rows in a note of the store, at a node that has no tables for them.

The note is written before the commit that acknowledges the rows.  So a crash may list a row twice,
but loses none.
"""

from base64 import b64decode, b64encode
from collections import deque
from collections.abc import Collection, Sequence
from typing import Any

from bloomish.ir.pipe_collection_names import MOST_REJECTED_RECORDS
from bloomish.runtime.network.framing import pack, unpack_value
from bloomish.runtime.store.store import Store

NOTE = "dropped rows"
MOST_BYTES = 1 << 24
"""Older rows are forgotten once the later ones need this many bytes."""


class SavedRows:
    """The latest dropped rows of a store, oldest first."""

    def __init__(self, store: Store) -> None:
        self._store = store
        note = store.notes().get(NOTE)
        earlier = unpack_value(b64decode(note)) if note else ()
        self._entries = deque[tuple[int | None, bytes]](
            ((None, packed) for packed in earlier), MOST_REJECTED_RECORDS
        )
        """Each packed row, after the number by which `replay` knows it, if it can be replayed."""

    def rows(self) -> list[Any]:
        """Return the rows."""
        return [unpack_value(packed, strict=False) for _, packed in self._entries]

    def add(self, rows: Sequence[tuple[int | None, Sequence[object]]]) -> None:
        """Save rows, each with its number for `replay`."""
        self._entries += ((number, pack(row)) for number, row in rows[-MOST_REJECTED_RECORDS:])
        size = sum(len(packed) for _, packed in self._entries)
        while size - len(self._entries[0][1]) >= MOST_BYTES:
            size -= len(self._entries.popleft()[1])
        self._write()

    def remove(self, numbers: Collection[int]) -> None:
        """Forget the rows that have been replayed."""
        kept = [entry for entry in self._entries if entry[0] not in numbers]
        if len(kept) < len(self._entries):
            self._entries = deque(kept, MOST_REJECTED_RECORDS)
            self._write()

    def _write(self) -> None:
        note = pack([packed for _, packed in self._entries])
        self._store.set_note(NOTE, b64encode(note).decode())
