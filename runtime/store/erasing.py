"""Writes an SQLite file anew, so that it keeps no byte of a deleted row.

`PRAGMA secure_delete` is not enough.  When SQLite rebalances its pages, it leaves copies of some
rows in the unused space of pages, and deleting the rows does not overwrite these copies.
"""

from __future__ import annotations

import logging
import shutil
import sqlite3
from pathlib import Path

log = logging.getLogger("bloomish.store")
COPIES = 3
"""A rewrite needs free disk space for this many copies of the file.  SQLite itself makes two."""


def rewrite(db: sqlite3.Connection, path: Path) -> None:
    """Rewrite a file that nobody uses meanwhile.  If that fails, the file is unchanged."""
    problem = f"the disk has no room for {COPIES} copies of the file"
    # SQLite may find no folder for a temporary file, as in a container that is read-only.
    for place in ("FILE", "MEMORY"):
        try:
            if shutil.disk_usage(path.parent).free > COPIES * path.stat().st_size:
                db.execute(f"PRAGMA temp_store = {place}")
                db.execute("VACUUM")
                db.execute("PRAGMA wal_checkpoint(TRUNCATE)")
                return
        except (sqlite3.Error, OSError, MemoryError) as fault:
            if getattr(fault, "sqlite_errorcode", None) == sqlite3.SQLITE_INTERRUPT:
                return  # the store closes, and the next start erases again
            problem = str(fault)
    log.warning("%s: the bytes of deleted rows may stay in it: %s", path, problem)
