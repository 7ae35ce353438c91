"""Vacuums an SQLite file: gives its free pages back to the disk, a few at a time.

SQLite keeps the pages of deleted rows, to reuse them for later rows.  It can release them in small
steps only if the file was created with incremental vacuum.  So any other file is copied once, when
its node starts.
"""

import sqlite3
from pathlib import Path

from bloomish.runtime.store.sqlite_pages import pragma_number

SPARE = 4 << 20
"""This many free bytes may stay, in addition to a quarter of the file."""
STEP = 2 << 20
"""How many bytes one step gives back."""
LONGEST_LOG = 16 << 20
"""SQLite's write-ahead log is cut when it has more bytes."""
_INCREMENTAL = 2


def enable_incremental_vacuum(db: sqlite3.Connection) -> None:
    """Let a new file, or the next copy of an old one, shrink in steps."""
    db.execute(f"PRAGMA auto_vacuum = {_INCREMENTAL}")


def vacuum_fully(db: sqlite3.Connection, path: Path) -> None:
    """Return all free pages of the file to the disk."""
    if _has_many_free_pages(db) and pragma_number(db, "auto_vacuum") != _INCREMENTAL:
        enable_incremental_vacuum(db)
        db.execute("VACUUM")
    while vacuum_step(db, path):
        pass


def vacuum_step(db: sqlite3.Connection, path: Path) -> bool:
    """Take one step of shrinking the file.  Return whether another step is needed."""
    if _has_many_free_pages(db) and pragma_number(db, "auto_vacuum") == _INCREMENTAL:
        pages = STEP // pragma_number(db, "page_size")
        db.executescript(f"PRAGMA incremental_vacuum({pages})")  # `execute` would free one page
        return True
    log = path.with_name(f"{path.name}-wal")
    if not path.exists():  # the folder has been deleted or moved
        return False
    unused = path.stat().st_size - pragma_number(db, "page_count") * pragma_number(db, "page_size")
    if unused > SPARE or (log.exists() and log.stat().st_size > LONGEST_LOG):
        db.execute("PRAGMA wal_checkpoint(TRUNCATE)")
    return False


def _has_many_free_pages(db: sqlite3.Connection) -> bool:
    spare = pragma_number(db, "page_count") // 4 + SPARE // pragma_number(db, "page_size")
    return pragma_number(db, "freelist_count") > spare
