"""Writes an SQLite file anew, so that it keeps no byte of a deleted row.

`PRAGMA secure_delete` is not enough.  When SQLite rebalances its pages, it leaves copies of some
rows in the unused space of pages, and deleting the rows does not overwrite these copies.

A plain `VACUUM` would put its copy into the machine's temporary folder, which may be small or in
memory.  So its two steps are taken here: a copy beside the file, and a transaction that writes the
copy's pages back.
"""

import logging
import shutil
import sqlite3
from contextlib import closing
from pathlib import Path

from bloomish.runtime.store.private_files import create_private_file

log = logging.getLogger("bloomish.store")
COPIES = 3
"""A rewrite needs free disk space for this many copies of the file.  SQLite itself makes two."""


def rewrite(db: sqlite3.Connection, path: Path) -> str:
    """Rewrite a file that nobody uses meanwhile.  Return why that has failed, or "".

    After a failure, the file is unchanged.
    """
    copy = path.with_name(f".{path.name}.erasing")
    problem = f"the disk has no room for {COPIES} copies of the file"
    try:
        _remove_copy(copy)  # a crash may have left one
        if shutil.disk_usage(path.parent).free > COPIES * path.stat().st_size:
            create_private_file(copy)
            try:
                db.execute("VACUUM INTO ?", (str(copy.absolute()),))
                with closing(sqlite3.connect(copy)) as clean:
                    clean.backup(db)
            finally:
                _remove_copy(copy)
            db.execute("PRAGMA wal_checkpoint(TRUNCATE)")
            return ""
    except (sqlite3.Error, OSError, MemoryError) as fault:
        if getattr(fault, "sqlite_errorcode", None) == sqlite3.SQLITE_INTERRUPT:
            return ""  # the store erases again, at the latest after its next start
        problem = str(fault)
    log.warning("%s: the bytes of deleted rows may stay in it: %s", path, problem)
    return problem


def _remove_copy(copy: Path) -> None:
    for file in (copy, copy.with_name(f"{copy.name}-journal")):
        file.unlink(missing_ok=True)
