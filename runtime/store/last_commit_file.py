"""Remembers the number of the last commit in a file of its own, next to the store.

A damaged SQLite log looks like a log that ends earlier: SQLite opens it without an error,
and acknowledged commits are gone.  A node must never forget an acknowledged commit.  In
Paxos, a replica that forgets its vote may vote again for something else, and then two
values can be decided.  The commit marker reveals the loss at the next start.

The marker is written after a commit has reached the disk, and before anybody sees a
result of the commit.  So it never names a commit that the store does not have.

The file has two slots, which are written in turn.  If one slot is damaged, the other one
still names the commit before.  A write goes to the operating system's cache, which
survives if the process is killed.  The file is synced to disk once a second, so after a
power failure the marker may be one second old.
"""

import fcntl
import os
import struct
import time
from contextlib import suppress
from hashlib import blake2b
from pathlib import Path
from typing import NamedTuple

from bloomish.operating_system import sync, sync_data
from bloomish.runtime.store.private_files import create_private_file, sync_folder

SECTOR = 512
CHECKSUM_BYTES = 16
_SLOT = struct.Struct(f"<8sQ{CHECKSUM_BYTES}s")
_MAGIC = b"bloomsh1"
_SLOT_CHECKSUM_BYTES = 16
SYNC_EVERY = 1.0
"""Seconds between two syncs of the marker."""


class MarkerDamaged(Exception):
    """Both slots of a commit marker are damaged."""


class CommitId(NamedTuple):
    """A commit: its number, and a checksum of everything that the store held after it."""

    number: int
    checksum: bytes


def read_marker(path: Path) -> CommitId | None:
    """Return the last commit that the marker names, or None if there is no marker."""
    try:
        data = path.read_bytes()
    except FileNotFoundError:
        return None
    slots = [_parse_slot(data[start : start + SECTOR]) for start in (0, SECTOR)]
    valid = [commit for commit in slots if commit is not None]
    if not valid:
        raise MarkerDamaged(f"both slots of {path.name} are damaged")
    return max(valid, key=lambda commit: commit.number)


def _parse_slot(slot: bytes) -> CommitId | None:
    """Return the commit in a slot, or None if the slot is damaged."""
    body = slot[: _SLOT.size]
    rest = slot[_SLOT.size :]
    if len(body) < _SLOT.size or _slot_checksum(body) != rest[:_SLOT_CHECKSUM_BYTES]:
        return None
    magic, number, checksum = _SLOT.unpack(body)
    return CommitId(number, checksum) if magic == _MAGIC else None


def _slot_checksum(body: bytes) -> bytes:
    return blake2b(body, digest_size=_SLOT_CHECKSUM_BYTES).digest()


def _encode_slot(commit: CommitId) -> bytes:
    body = _SLOT.pack(_MAGIC, commit.number, commit.checksum)
    return body + _slot_checksum(body)


def is_store_open(marker: Path) -> bool:
    """Return whether a process may have the store of this marker open.

    Only this file can be asked.  Closing the SQLite file would drop the locks of this process.
    """
    try:
        with marker.open("rb") as file:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except OSError:
        return True
    return False


class CommitMarker:
    """The marker of an open store.  It holds a lock on its file."""

    def __init__(self, path: Path, commit: CommitId) -> None:
        # Replace the whole file atomically, so that both slots are valid again.
        fresh = path.with_name(path.name + ".new")
        fresh.unlink(missing_ok=True)
        create_private_file(fresh)
        with open(fresh, "wb") as file:
            file.write(_encode_slot(commit).ljust(2 * SECTOR, b"\0"))
            file.flush()
            sync(file.fileno())
        os.replace(fresh, path)
        sync_folder(path.parent)  # for both files: the marker and the store
        self.file = os.open(path, os.O_WRONLY)
        with suppress(OSError):  # a file system may have no locks
            fcntl.flock(self.file, fcntl.LOCK_EX)
        self.next_slot = SECTOR
        self._synced = time.monotonic()

    def write(self, commit: CommitId) -> None:
        """Record in the marker a commit that has reached the disk."""
        os.pwrite(self.file, _encode_slot(commit), self.next_slot)
        self.advance_slot()

    def advance_slot(self) -> None:
        """Switch to the other slot after a write.  Sync the file at most once per `SYNC_EVERY`."""
        self.next_slot ^= SECTOR
        now = time.monotonic()
        if now - self._synced >= SYNC_EVERY:
            self._synced = now
            sync_data(self.file)

    def close(self) -> None:
        """Sync and close the file."""
        sync_data(self.file)
        os.close(self.file)
