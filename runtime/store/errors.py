"""What goes wrong with a store, as text that says what to do."""

from __future__ import annotations

import sqlite3
from pathlib import Path

from bloomish.ir.errors import HELP, CurableError, Message
from bloomish.runtime.store.private_files import disk_problem

REPLACE = (
    "move it away to start with empty tables; a replica of a log then needs "
    "`bloomish members replace`.  For any other node, you can also replace it with a copy"
)


class StoreError(CurableError):
    """The store cannot be opened, read or written; the text says what to do."""


class StoreInUse(StoreError):
    """Another process has the store open."""


class DiskProblem(StoreError):
    """The disk is full, read-only or failing.  `problem` says so without naming a file."""

    def __init__(self, text: str, problem: str) -> None:
        super().__init__(text, problem)
        self.problem = problem

    def __str__(self) -> str:
        return str(self.args[0])


class StoreDamaged(StoreError):
    """The files do not hold what was committed.  `table` is the damaged one, if that is known."""

    def __init__(self, path: Path, problem: str, table: str = "", cure: str = REPLACE) -> None:
        super().__init__(path, problem, table, cure)
        self.path = path
        self.problem = problem
        self.table = table
        self.cure = cure
        self.what = (
            f"{_location_text(path, table)}: {problem}; the file is damaged, or bloomish did not "
            "write it"
        )

    def __str__(self) -> str:
        return f"{self.what}{HELP}{self.cure}"


def store_error(path: Path, fault: Exception | str, table: str = "") -> StoreError:
    """Return the error that the user sees."""
    if isinstance(fault, Exception) and (text := disk_problem(fault, path)):
        return DiskProblem(f"{_location_text(path, table)}: {text}", Message.of(text).what)
    if is_locked(fault):
        return StoreInUse(
            f"{_location_text(path, table)}: another process uses it",
            cure="let each process run a node of its own, or run one node, and `connect` to it",
        )
    return StoreDamaged(path, str(fault), table)


def _location_text(path: Path, table: str) -> str:
    return f"{path}: table {table}" if table else f"{path}"


def is_locked(fault: Exception | str) -> bool:
    """Return whether another process uses the file."""
    code = getattr(fault, "sqlite_errorcode", None)
    return code in (sqlite3.SQLITE_BUSY, sqlite3.SQLITE_LOCKED)
