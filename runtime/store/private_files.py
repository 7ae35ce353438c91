"""Creates files that only their owner can read, and explains why a write to the disk fails.

SQLite reports most problems of a disk as "disk I/O error" or "unable to open database file".  A
user who takes this for a damaged file may put back an old copy, and then a replica forgets its
votes.  So we try to write a small file next to the store, and the system names the reason.
"""

import errno
import os
import sqlite3
import tempfile
from pathlib import Path

from bloomish.ir.errors import Message
from bloomish.operating_system import sync

PROBE_BYTES = 1 << 16
"""The size of the test file: more than SQLite needs to open a store."""
_OF_THE_DISK = (
    sqlite3.SQLITE_FULL,
    sqlite3.SQLITE_READONLY,
    sqlite3.SQLITE_IOERR,
    sqlite3.SQLITE_CANTOPEN,
    sqlite3.SQLITE_PERM,
)
"""Errors that do not say anything about the content of a file."""
_OF_THE_CONTENT = (sqlite3.SQLITE_IOERR_SHORT_READ, sqlite3.SQLITE_IOERR_CORRUPTFS)
_AGAIN = "then start the node again: it has everything that was acknowledged"


def create_private_file(path: Path) -> None:
    """Create an empty file, unless it exists.  Only its owner can read it.

    SQLite gives its log the same permissions.  New folders are synced, so that a power failure
    does not take them away with everything in them.
    """
    missing = [folder for folder in path.parents if not folder.exists()]
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    for folder in missing:
        sync_folder(folder.parent)
    if not path.exists():
        path.touch(0o600)


def sync_folder(folder: Path) -> None:
    """Make the names of the files in a folder durable."""
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        sync(descriptor)
    finally:
        os.close(descriptor)


def disk_problem(fault: Exception, path: Path) -> str:
    """Return what is wrong with the disk, with a help line, or "" if the disk is not to blame."""
    if isinstance(fault, sqlite3.Error):
        code = getattr(fault, "sqlite_errorcode", sqlite3.SQLITE_ERROR)
        if code & 0xFF not in _OF_THE_DISK or code in _OF_THE_CONTENT:
            return ""
        if code != sqlite3.SQLITE_FULL:
            fault = _try_to_write(path) or fault
    elif not isinstance(fault, OSError):
        return ""
    return _explain_os_error(fault, path)


def _try_to_write(path: Path) -> OSError | None:
    """Return why nothing can be written next to this file, or why it cannot be opened."""
    try:
        with tempfile.TemporaryFile(dir=path.parent) as file:
            file.write(bytes(PROBE_BYTES))
            file.flush()
            sync(file.fileno())
    except OSError as fault:
        return fault
    for file_path in path.parent.glob(f"{path.name}*"):
        # Do not open the file: closing it again would release SQLite's locks.
        if not os.access(file_path, os.R_OK | os.W_OK):
            return PermissionError(errno.EACCES, os.strerror(errno.EACCES), str(file_path))
    return None


def _explain_os_error(fault: Exception, path: Path) -> str:
    number = getattr(fault, "errno", None)
    if number == errno.ENOSPC and _is_out_of_inodes(path.parent):
        return Message("the disk has no inodes left", f"remove some files, {_AGAIN}")
    if number == errno.ENOSPC or getattr(fault, "sqlite_errorcode", 0) == sqlite3.SQLITE_FULL:
        return Message("the disk is full", f"free some space, {_AGAIN}")
    if number == errno.EDQUOT:
        return Message("the disk quota is used up", f"raise it or free some space, {_AGAIN}")
    if number == errno.EFBIG:
        return Message("the size of files is limited", f"raise `ulimit -f`, {_AGAIN}")
    if number == errno.EROFS:
        return Message("the disk is read-only", f"make it writable, {_AGAIN}")
    if number in (errno.EACCES, errno.EPERM):
        where = getattr(fault, "filename", None) or path.parent
        return Message(
            f"no permission to read and write {where}",
            "run the node as the owner of its files, or change their owner",
        )
    if number == errno.EIO or isinstance(fault, sqlite3.Error):
        return Message(
            str(fault),
            "the disk may be failing, and the system's log (dmesg) says more.  "
            f"Keep the files and repair the disk, {_AGAIN}",
        )
    return str(fault)


def _is_out_of_inodes(folder: Path) -> bool:
    system = os.statvfs(folder)
    return system.f_files > 0 and system.f_favail == 0
