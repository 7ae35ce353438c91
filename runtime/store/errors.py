"""What goes wrong with a store, as text that says what to do."""

import sqlite3
from pathlib import Path

from bloomish.ir.errors import HELP, FixableError, Message
from bloomish.runtime.store.private_files import disk_problem

MIGRATE = (
    "stop all nodes, run `bloomish migrate --data DIR --to NEW`, and start them with the new data "
    "folder. That gives the cluster the plan of a new one"
)
OTHER_PLAN = (
    "import or restore the whole data with the program and the mode that wrote it. Then make your "
    f"change, and if it needs another plan, {MIGRATE}"
)
KNOWN_FAULT = "has a plan with a known fault: "
"""Begins the remark about a stored plan that only `MIGRATE` repairs."""


def unusable_store_fix(path: Path) -> str:
    """Return the fix for a store with which its node cannot start."""
    return (
        "if it keeps a log, and most other replicas have their disks, move all files "
        f"{path.stem}.* away, start it again, and run `bloomish members replace {path.stem}`. "
        "Otherwise treat it as a lost disk, as `bloomish status` says, or put back a complete copy"
    )


class StoreError(FixableError):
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

    def __init__(self, path: Path, problem: str, table: str = "", fix: str = "") -> None:
        fix = fix or unusable_store_fix(path)
        super().__init__(path, problem, table, fix)
        self.path = path
        self.problem = problem
        self.table = table
        self.fix = fix
        self.what = (
            f"{_location_text(path, table)}: {problem}; the file is damaged, or bloomish did not "
            "write it"
        )

    def __str__(self) -> str:
        return f"{self.what}{HELP}{self.fix}"


def store_error(path: Path, fault: Exception | str, table: str = "") -> StoreError:
    """Return the error that the user sees."""
    if isinstance(fault, Exception) and (text := disk_problem(fault, path)):
        return DiskProblem(f"{_location_text(path, table)}: {text}", Message.of(text).what)
    if is_locked(fault):
        return StoreInUse(
            f"{_location_text(path, table)}: another process uses it",
            fix="let each process run a node of its own, or run one node, and `connect` to it",
        )
    return StoreDamaged(path, str(fault), table)


def _location_text(path: Path, table: str) -> str:
    return f"{path}: table {table}" if table else f"{path}"


def is_locked(fault: Exception | str) -> bool:
    """Return whether another process uses the file."""
    code = getattr(fault, "sqlite_errorcode", None)
    return code in (sqlite3.SQLITE_BUSY, sqlite3.SQLITE_LOCKED)
