"""Gives the engine the pages of an SQLite file, from which it reads rows faster than SQLite does.

These functions need not be trusted, because the store compares the digest of the rows that the
engine finds.  So they skip the checksums of the log, and a page that cannot be read is empty.
"""

import os
import sqlite3
from collections.abc import Callable
from pathlib import Path
from struct import Struct
from typing import IO

PageReader = Callable[[int], bytes]
"""A function that returns the page with a given number.  Numbers start at 1."""
LARGEST_COPY = 256 << 20
"""A larger file is not copied into memory."""
_LOG_HEADER = Struct(">16x8s8x")
"""The header of SQLite's log has the salt of all valid frames."""
_FRAME_HEADER = Struct(">II8s8x")
"""The number of a page, whether a commit ends with it, and a salt."""


def committed_pages(db: sqlite3.Connection, file: IO[bytes]) -> PageReader:
    """Return a reader of the pages as of the last commit.  Nobody may write while it is in use.

    If a process closes a file, it loses all its locks on that file.  So `file` must stay open for
    as long as `db` needs its lock.
    """
    size = pragma_number(db, "page_size")
    log = Path(f"{file.name}-wal")
    logged = _wal_page_offsets(log, size)

    def read_page(number: int) -> bytes:
        try:
            if number not in logged:
                return os.pread(file.fileno(), size, (number - 1) * size)
            with log.open("rb", buffering=0) as later:
                return os.pread(later.fileno(), size, logged[number])
        except OSError:
            return b""

    return read_page


def in_memory_page_reader(db: sqlite3.Connection) -> PageReader:
    """Return a reader of an in-memory copy of the database, including the open transaction."""
    size = pragma_number(db, "page_size")
    copy = db.serialize() if size * pragma_number(db, "page_count") <= LARGEST_COPY else b""
    return lambda number: copy[(number - 1) * size : number * size]


def _wal_page_offsets(path: Path, size: int) -> dict[int, int]:
    """Return the offset of each page's newest committed version in a write-ahead log."""
    committed: dict[int, int] = {}
    if not path.exists() or path.stat().st_size < _LOG_HEADER.size:
        return committed
    with path.open("rb") as log:
        (salt,) = _LOG_HEADER.unpack(log.read(_LOG_HEADER.size))
        pending = {}
        while len(frame := log.read(_FRAME_HEADER.size + size)) == _FRAME_HEADER.size + size:
            number, ends_commit, its_salt = _FRAME_HEADER.unpack_from(frame)
            if its_salt != salt:
                break
            pending[number] = log.tell() - size
            if ends_commit:
                committed |= pending
                pending.clear()
    return committed


def pragma_number(db: sqlite3.Connection, pragma: str) -> int:
    """Return a number that SQLite reports about a file."""
    return int(db.execute(f"PRAGMA {pragma}").fetchone()[0])
