"""Keeps the latest commits in a file of their own, because SQLite is slow for a few rows.

A commit appends one record, and syncs the file.  When a journal is full, the next commits go to
another one.  Meanwhile, all changes in the full one go to SQLite together, and then it is empty.
Most rows have changed again by then, or are gone, so SQLite never sees them.

Each record has a checksum of itself and of all commits before it.  So a leftover record from an
earlier use of the file is never mistaken for a new commit.

A journal holds a long value once, however many changes refer to it (`changes.py`).
"""

import errno
import os
from collections.abc import Iterator, Sequence
from contextlib import suppress
from hashlib import blake2b
from pathlib import Path
from struct import Struct
from zlib import crc32

from bloomish.runtime.evaluate.changes import TUPLE, LongValueLocation, split_changes
from bloomish.runtime.store.invariant_assertions import require_invariant
from bloomish.runtime.store.last_commit_file import CHECKSUM_BYTES, CommitId
from bloomish.runtime.store.private_files import create_private_file
from bloomish.runtime.store.sql_tables import ENGINE

if ENGINE:
    from bloomish import _engine

ROOM = 1 << 23
"""A journal with this many bytes is full, although its last commit may go beyond that."""
LIGHT = 16
"""A long value other than a tuple counts towards `ROOM` with only 1/LIGHT of its size.  Such values
stay on disk, and few of them reach SQLite.
"""
STEP = 1 << 16
"""The file grows in steps of this many bytes, because a sync takes longer if the size has
changed."""
_HEADER = Struct(f"<I{CHECKSUM_BYTES}s")
"""Each record starts with the size of its content, and the checksum of the commit."""


def journal_paths(store: Path) -> list[Path]:
    """Return the paths of the two journals of a store."""
    return [store.with_suffix(f".{number}.journal") for number in (1, 2)]


def next_commit_id(last: CommitId, content: bytes) -> CommitId:
    """Return the id of the commit that follows `last` and has this content."""
    if ENGINE:
        return CommitId(last.number + 1, _engine.checksum(last.checksum, content))
    checksum = blake2b(last.checksum, digest_size=CHECKSUM_BYTES)
    checksum.update(content)
    return CommitId(last.number + 1, checksum.digest())


def read_journal(path: Path, last: CommitId) -> Iterator[tuple[CommitId, bytes]]:
    """Yield each commit after `last` with its content, up to the first damaged record."""
    if not path.exists():
        return
    with path.open("rb") as file:
        end = os.fstat(file.fileno()).st_size
        while len(header := file.read(_HEADER.size)) == _HEADER.size:
            size, checksum = _HEADER.unpack(header)
            if file.tell() + size > end:
                return
            content = file.read(size)
            last = next_commit_id(last, content)
            if last.checksum != checksum:
                return
            yield last, content


class RecoveredCommits:
    """The commits that the two journals of a closed store have after the commit `last`.

    Their long values stay in the files until somebody needs them.
    """

    def __init__(self, paths: Sequence[Path], last: CommitId) -> None:
        self.last = last
        self.contents: list[bytes] = []
        self._long: dict[int, tuple[Path, LongValueLocation, int]] = {}
        for path in (*paths, paths[0]):  # the second journal may hold the earlier commits
            first = _HEADER.size
            for commit, content in read_journal(path, self.last):
                places, tables = split_changes(content)
                for serial, place in places.items():
                    self._long[serial] = path, *_locate_long_value(place, content, first)
                self.last = commit
                first = first + len(content) + _HEADER.size
                self.contents.append(tables)

    def read_long_value(self, serial: int) -> object:
        """Read a long value.  Raise OSError if it is not the one that was checked."""
        path, place, checksum = self._long[serial]
        with path.open("rb", buffering=0) as file:
            return _read_long_value(path, file.fileno(), place, checksum)


def _locate_long_value(
    place: LongValueLocation, content: bytes, first: int
) -> tuple[LongValueLocation, int]:
    """Return the position of a long value in the file, and the value's checksum.

    `place` is its position within `content`, a commit that begins at the offset `first`.
    """
    start, end, form = place
    return LongValueLocation(first + start, first + end, form), crc32(
        memoryview(content)[start:end]
    )


def _read_long_value(path: Path, file: int, place: LongValueLocation, checksum: int) -> object:
    data = os.pread(file, place.end - place.start, place.start)
    if crc32(data) != checksum:
        raise OSError(errno.EIO, f"{path.name} has lost a value that was written to it")
    return place.value(data)


class Journal:
    """The journal of an open store."""

    def __init__(self, path: Path) -> None:
        create_private_file(path)
        self.path = path
        self.file = os.open(path, os.O_RDWR)
        self.allocated = os.fstat(self.file).st_size
        """The size of the file."""
        self._end = 0
        self._last_number = 0
        """The number of the journal's last commit, if the journal has one."""
        self.contents: list[bytes] = []
        """The content of each commit in the journal, without its long values."""
        self.long: dict[int, tuple[LongValueLocation, int]] = {}
        """By serial number: where the file has each long value, and the value's checksum."""
        self.room = ROOM
        """How many bytes are left until the next commits should go to another journal."""
        self.must_erase = False
        """Whether `clear` must leave no old byte in the file."""

    @property
    def size(self) -> int:
        """The total size of the journal's commits, in bytes."""
        return self._end

    @property
    def is_half_full(self) -> bool:
        """Whether half of the room is used."""
        return self.room <= ROOM // 2

    @property
    def bytes_until_checkpoint_due(self) -> int:
        """How many more bytes may be committed before the other journal's rows should be in SQLite.

        The last quarter of `ROOM` is reserved for SQLite's own commit.  The result is never 0, or
        else one small commit would have to do all the remaining work of a late move.
        """
        return max(self.room - ROOM // 4, ROOM // 64)

    def write(self, commit: CommitId, content: bytes) -> None:
        """Write the next commit.  Then sync `file`, and call `mark_synced`."""
        # Recovery reads a journal only up to a gap.
        is_next = not self._end or commit.number == self._last_number + 1
        require_invariant(is_next, "the commits of a journal have no gap", self.path)
        header = _HEADER.pack(len(content), commit.checksum)
        end = self._end + _HEADER.size + len(content)
        if end <= self.allocated and len(content) <= STEP:
            _write_fully(self.file, header + content, self._end)
            return
        room = bytes(-end % STEP if end > self.allocated else 0)
        parts = (header, content, room)
        place = self._end
        # Joining the parts costs a copy, and writing them apart costs more system calls.
        pieces = parts if len(content) > STEP else [b"".join(parts)]
        for part in pieces:
            _write_fully(self.file, part, place)
            place += len(part)

    def mark_synced(self, commit: CommitId, content: bytes) -> int:
        """Note that the last written commit is on disk.

        Return how many bytes of the journal's `room` the commit uses.
        """
        self._last_number = commit.number
        places, tables = split_changes(content)
        first = self._end + _HEADER.size
        light = 0
        for serial, place in places.items():
            self.long[serial] = _locate_long_value(place, content, first)
            light += 0 if place.form == TUPLE else place.end - place.start
        self._end = first + len(content)
        if self._end > self.allocated:
            self.allocated = self._end + -self._end % STEP
        weight = len(content) - light + light // LIGHT
        self.room -= _HEADER.size + weight
        self.contents.append(tables)
        return weight

    def read_long_value(self, serial: int) -> object:
        """Read a long value.  Raise OSError if it is not the one that was written."""
        return _read_long_value(self.path, self.file, *self.long[serial])

    def clear(self) -> None:
        """Start again at the first byte, because SQLite has all changes."""
        self._end = 0
        self.room = ROOM
        self.contents.clear()
        self.long = {}  # another dictionary, so that the native loop forgets the values, too
        if self.must_erase:
            os.ftruncate(self.file, 0)
            self.allocated = 0
            self.must_erase = False
        if self.allocated > 2 * ROOM:  # the file has grown for long values or a very large commit
            os.ftruncate(self.file, STEP)
            self.allocated = STEP

    def close(self) -> None:
        """Close the file.  Remove it if SQLite has all changes."""
        own = os.fstat(self.file)
        os.close(self.file)
        with suppress(FileNotFoundError):  # the folder may be deleted, or replaced by another one
            if not self.contents and os.path.samestat(own, self.path.stat()):
                self.path.unlink()


def _write_fully(file: int, data: bytes, place: int) -> None:
    """Write all of the data.  A single write may store only a part if the disk is nearly full."""
    done = os.pwrite(file, data, place) if data else 0
    while done < len(data):
        done += os.pwrite(file, memoryview(data)[done:], place + done)
