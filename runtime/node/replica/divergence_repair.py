"""Repairs a replica whose rows differ from a majority's, and saves the rows that it replaces.

`divergence_checksums.py` finds the difference, and the rules of `programs/log/repairs.py` take the
snapshot.
"""

import tempfile
import time
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain
from pathlib import Path
from sys import maxsize
from typing import Any

from bloomish import ir
from bloomish.operating_system import sync
from bloomish.programs.log.interface import APPLIED, REPAIR, REPAIR_FROM, REPAIRS
from bloomish.runtime.evaluate.evaluator import Evaluator, Row
from bloomish.runtime.evaluate.row_selection import Selection
from bloomish.runtime.network.node_status import RepairStatus
from bloomish.runtime.node.replica.divergence_checksums import Checksums, Sums
from bloomish.runtime.node.replica.log_discovery import log_collections_named

SUFFIX = ".diff"


@dataclass(frozen=True)
class RepairResult:
    """What a repair has changed: the removed and the added rows of each table that differs."""

    donor: str
    rounds: int
    """How many log rounds the snapshot was ahead of this replica.  `changes` includes their writes.
    """
    changes: Mapping[str, tuple[Sequence[Row], Sequence[Row]]]


@dataclass(frozen=True)
class _StateBeforeRepair:
    donor: str
    applied: int
    repairs: int
    copies: Mapping[str, Iterator[list[Row]]]


def agreeing_majority(
    own: Mapping[str, Sums], others: Mapping[str, Mapping[str, Sums]], members: int
) -> list[str]:
    """Return a majority of members that agree on checksums different from `own`, or []."""
    for position in reversed([*own]):
        groups = defaultdict(list)
        for other, theirs in sorted(others.items()):
            if theirs.get(position, own[position]) != own[position]:
                groups[frozenset(theirs[position].items())].append(other)
        for group in groups.values():
            if 2 * len(group) > members:
                return group
    return []


class Repairs:
    """The repairs of one replica."""

    def __init__(self, program: ir.Program, evaluator: Evaluator) -> None:
        self._evaluator = evaluator
        self._logs = [
            name.removesuffix(REPAIR_FROM) for name in log_collections_named(program, REPAIR_FROM)
        ]
        self.signals = [log + REPAIR for log in self._logs]
        """The node need only call `advance_repair` while one of these collections has rows, and
        once more after they are empty again.
        """
        self._before: _StateBeforeRepair | None = None
        self._tries = 0

    def begin_repair(self, donors: Sequence[str]) -> bool:
        """Begin to take the state of one of the `donors`.

        Return whether this has inserted a row, so that the node must tick.
        """
        if not (donors and self._logs) or self._before is not None:
            return False
        self._tries += 1  # use another donor next time, because this one may be down
        for log in self._logs:
            self._evaluator.insert(log + REPAIR_FROM, [(donors[-self._tries % len(donors)],)])
        return True

    def advance_repair(self, checksums: Checksums) -> RepairResult | None:
        """Copy the tables when a repair begins.

        When the repair has ended, return what it has changed.
        """
        before = self._before
        if any(map(self._evaluator.count, self.signals)):
            if before is None:
                (_, donor, _), *_ = chain(*map(self._evaluator.contents, self.signals))
                tables = {*chain(*checksums.differences.values())} or checksums.tables
                counts = self._sum_over_logs(APPLIED), self._sum_over_logs(REPAIRS)
                self._before = _StateBeforeRepair(str(donor), *counts, self._copy_tables(tables))
            return None
        self._before = None
        if before is None or self._sum_over_logs(REPAIRS) == before.repairs:
            return None
        changes = {}
        for table, steps in self._copy_tables(before.copies).items():
            old, new = (
                dict.fromkeys(chain(*row_steps)) for row_steps in (before.copies[table], steps)
            )
            if old != new:
                changes[table] = (
                    [row for row in old if row not in new],
                    [row for row in new if row not in old],
                )
        return RepairResult(before.donor, self._sum_over_logs(APPLIED) - before.applied, changes)

    def _copy_tables(self, tables: Collection[str]) -> dict[str, Iterator[list[Row]]]:
        names = sorted(tables)
        return dict(
            zip(names, self._evaluator.select([*map(Selection, names)], maxsize), strict=True)
        )

    def _sum_over_logs(self, table: str) -> int:
        rows: list[Any] = [
            row for log in self._logs for row in self._evaluator.contents(log + table)
        ]
        return sum(number for (number,) in rows)


class RepairFiles:
    """The files with the rows that repairs have replaced.  Without a store, they are temporary."""

    def __init__(self, node: str, store: Path | None) -> None:
        self._prefix = f"{node}.repair-"
        self._folder = store and store.parent
        self._files = sorted(self._folder.glob(f"{self._prefix}*{SUFFIX}")) if self._folder else []

    def save(self, repaired: RepairResult) -> Path:
        """Write a new file, whose first line names the tables, and return it.

        May raise OSError.
        """
        prefix = f"{self._prefix}{time.strftime('%Y%m%d-%H%M%S', time.gmtime())}-"
        descriptor, name = tempfile.mkstemp(SUFFIX, prefix, self._folder)
        with open(descriptor, "w", encoding="utf-8") as file:
            file.write(f"# {', '.join(repaired.changes)}\n")
            file.write(f"# -: only this replica had the row; +: only {repaired.donor} had it\n")
            if repaired.rounds:
                file.write(f"# {repaired.donor} had applied {repaired.rounds:,} more rounds\n")
            for table, (removed, added) in repaired.changes.items():
                for sign, rows in (("-", removed), ("+", added)):
                    file.writelines(f"{sign} {table}{row!r}\n" for row in rows)
            file.flush()
            sync(descriptor)
        self._files.append(Path(name))
        return Path(name)

    def status(self) -> list[RepairStatus]:
        """Return each repair file that still exists, with its tables and its age."""
        found: list[RepairStatus] = []
        for path in self._files:
            try:
                with path.open(encoding="utf-8", errors="replace") as file:
                    tables = file.readline()[1:].strip()
                    age = time.time() - path.stat().st_mtime
            except OSError:
                continue
            found.append({"file": str(path.absolute()), "tables": tables, "seconds_ago": age})
        return found
