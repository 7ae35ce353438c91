"""What goes wrong with a store, as text that says what to do."""

from __future__ import annotations

import sqlite3
from pathlib import Path

from bloomish.runtime.store.disk import disk_problem

DAMAGED = (
    "; the file is damaged, or bloomish did not write it\n"
    "  help: move it away to start with empty tables; a replica of a log then needs "
    "`bloomish members replace`.  For any other node, you can also replace it with a copy"
)

IN_USE = (
    "another process uses it\n"
    "  help: let each process run a node of its own, or run one node, and `connect` to it"
)


class StoreError(Exception):
    """The store cannot be opened, read or written; the text says what to do."""


def store_error(path: Path, fault: Exception | str, table: str = "") -> StoreError:
    """Return the error that the user sees."""
    text = disk_problem(fault, path) if isinstance(fault, Exception) else ""
    if not text:
        text = IN_USE if is_locked(fault) else f"{fault}{DAMAGED}"
    where = f"{path}: table {table}" if table else f"{path}"
    return StoreError(f"{where}: {text}")


def is_locked(fault: Exception | str) -> bool:
    """Return whether another process uses the file."""
    code = getattr(fault, "sqlite_errorcode", None)
    return code in (sqlite3.SQLITE_BUSY, sqlite3.SQLITE_LOCKED)
