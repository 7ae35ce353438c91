"""Copies the files of a store in pieces, while its node keeps running.

A *copy* has the files as a crash at one moment would leave them.  So the receiver opens it like any
other store, which includes checking each row and replaying the journals.  Backups, restores and the
snapshots of large services all travel this way.

The large SQLite file is not copied at that moment.  It stays as it is, because SQLite keeps later
changes in its write-ahead log until the copy is closed.  The other files are small, and go into a
temporary file at once.
"""

import errno
import os
import tempfile
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from bloomish.ir.errors import Message
from bloomish.operating_system import sync
from bloomish.runtime.store.errors import DiskProblem
from bloomish.runtime.store.private_files import create_private_file, sync_folder

ENDINGS = (".sqlite", ".sqlite-wal", ".1.journal", ".2.journal", ".mark")
"""The files of a store, in their order in a copy."""
NOT_ALL_ROWS = "the disk did not take all rows, and may be full"
PIECE = 1 << 20
"""The size of one piece of a copy, in bytes."""
UNSYNCED = 8 * PIECE
"""A new copy is synced each time this many bytes have been written.  One long sync at its end would
hold up the commits of each node on the same disk.
"""


class StoreCopy:
    """An open copy of the store at `path`.  All methods raise OSError.

    `database` is the descriptor of the SQLite file that the store has open.  The copy does not open
    the file itself, because closing any descriptor of it would release the store's lock. `sizes`
    says how many bytes of each file belong to the copy.
    """

    def __init__(
        self, path: Path, database: int, sizes: Sequence[int], closed: Callable[[StoreCopy], None]
    ) -> None:
        self.sizes = sizes
        self.is_open = True
        self._database = database
        self._closed = closed
        self._rest = tempfile.TemporaryFile(dir=path.parent)  # noqa: SIM115
        try:
            for ending, size in zip(ENDINGS[1:], sizes[1:], strict=True):
                if size:
                    with path.with_suffix(ending).open("rb", buffering=0) as file:
                        self._rest.writelines(_file_pieces(file.fileno(), size))
            self._rest.flush()
        except OSError:
            self._rest.close()
            raise

    def read_piece(self, number: int) -> bytes:
        """Return a piece of the concatenated files, or b"" after the last piece."""
        start = number * PIECE
        first = self.sizes[0]
        end = min(start + PIECE, sum(self.sizes))
        head = _read_exactly(self._database, start, min(end, first))
        return head + _read_exactly(self._rest.fileno(), max(start, first) - first, end - first)

    def read_pieces(self) -> Iterator[bytes]:
        """Yield all pieces."""
        return map(self.read_piece, range(count_pieces(self.sizes)))

    def close(self) -> None:
        """Close the copy.  Once all copies are closed, the SQLite file may change again."""
        if self.is_open:
            self.is_open = False
            self._rest.close()
            self._closed(self)


def count_pieces(sizes: Sequence[int]) -> int:
    """Return how many pieces a copy has."""
    return -(-sum(sizes) // PIECE)


def _file_pieces(file: int, size: int) -> Iterator[bytes]:
    return (_read_exactly(file, start, min(start + PIECE, size)) for start in range(0, size, PIECE))


def _read_exactly(file: int, start: int, end: int) -> bytes:
    data = os.pread(file, end - start, start) if start < end else b""
    if len(data) < end - start:
        raise OSError(errno.EIO, "a file of the store has become shorter")
    return data


class CopyWriter:
    """Makes the files of a new store at `path` from the pieces of a copy."""

    def __init__(self, path: Path, sizes: Sequence[int]) -> None:
        files = zip(map(path.with_suffix, ENDINGS), sizes, strict=True)
        self._left = [(file, size) for file, size in files if size]
        for file, _ in self._left:
            create_private_file(file)
        self._unsynced = 0

    def write(self, piece: bytes) -> None:
        """Take the next piece, or raise OSError."""
        rest = memoryview(piece)
        while rest:
            path, size = self._left.pop(0)
            with path.open("ab") as file:
                self._unsynced += file.write(rest[:size])
                if self._unsynced >= UNSYNCED:
                    file.flush()
                    sync(file.fileno())
                    self._unsynced = 0
            if size > len(rest):
                self._left.insert(0, (path, size - len(rest)))
            rest = rest[size:]


def require_self_contained(fresh: Path, replaced: Path) -> None:
    """Raise StoreError if the closed store `fresh` still has journals or a write-ahead log."""
    if any(fresh.with_suffix(ending).exists() for ending in ENDINGS[1:-1]):
        what = f"{fresh}: not all rows could be written to it, so {replaced.name} stays as it was"
        fix = "if the disk is full, free some space.  Then try again"
        raise DiskProblem(Message(what, fix), NOT_ALL_ROWS)


def sync_file(path: Path) -> None:
    """Make the content of a closed file durable."""
    with path.open("rb") as file:
        sync(file.fileno())


def install_store(fresh: Path, path: Path) -> None:
    """Replace the store at `path` by the closed store `fresh`, which has a higher commit number.

    A crash leaves either the old store or the new one.
    """
    require_self_contained(fresh, path)
    for ending in (".sqlite", ".mark"):
        sync_file(fresh.with_suffix(ending))
    # The old marker names an earlier commit than the new file has, so the marker fits both files.
    os.replace(fresh, path)
    sync_folder(path.parent)
    os.replace(fresh.with_suffix(".mark"), path.with_suffix(".mark"))
    sync_folder(path.parent)
