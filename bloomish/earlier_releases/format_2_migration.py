"""Prepares the replacement of a store of format 2 by one of the present format."""

import logging
import sqlite3
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

from bloomish import ir
from bloomish.earlier_releases.format_2 import read_format_2
from bloomish.lattices.values import ValueTypeError
from bloomish.operating_system import use_full_syncs
from bloomish.runtime.store.errors import store_error
from bloomish.runtime.store.migrations import Tables
from bloomish.runtime.store.schema_compatibility import UpgradeRefused
from bloomish.runtime.store.sqlite_database import FORMAT

log = logging.getLogger("bloomish.store")


def prepare_replacement(
    path: Path, program: ir.Program, convert: Callable[[ir.Program, Tables], Tables]
) -> tuple[Tables | None, int]:
    """Return the rows of the new store, or None if it stays new, and the number of its last commit.

    `convert` takes the old program and its rows, and returns those of `program`.  Until the file is
    replaced, its own release can still open it.
    """
    log.warning("%s: migrating from format 2 to format %s", path, FORMAT)
    old = read_format_2(path, program)
    try:
        rows = convert(old.program, old.rows) if old.number else None
    except ValueTypeError as fault:
        raise UpgradeRefused(
            f"{path} was written by another version of the program: {fault}",
            fix="start the program that wrote it once, and change it afterwards",
        ) from fault
    try:
        # SQLite would apply the old file's log to the new file.  Opening and closing the old file
        # moves the log into it.
        with closing(sqlite3.connect(path, timeout=1.0)) as db:
            use_full_syncs(db)
            db.execute("PRAGMA journal_mode = DELETE")
    except sqlite3.Error as fault:
        raise store_error(path, fault) from fault
    if not old.number:
        # The old marker does not match the new file's commit 0.
        path.with_suffix(".mark").unlink(missing_ok=True)
    return rows, old.number
