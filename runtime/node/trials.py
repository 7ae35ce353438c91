"""Tries the migrations of the offered version, when `serving/core/migrations.py` asks for that."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from bloomish import ir
from bloomish.ir.migrations import FINISHED, new_migrations
from bloomish.ir.service import SERVING
from bloomish.runtime.evaluator import Evaluator, Row, RowRefused
from bloomish.runtime.node.versions import Version
from bloomish.runtime.store.migrations import migrated
from bloomish.runtime.store.shapes import UpgradeRefused, durable_tables
from bloomish.runtime.store.upgrade import upgraded

LONGEST = 1000
"""How many characters of a problem the log keeps."""


class MigrationTrial:
    """The migrations between the version that a replica runs, and the one that it offers."""

    def __init__(self, running: ir.Program, offered: Version, evaluator: Evaluator) -> None:
        self._old, self._new, self._evaluator = running, offered, evaluator
        facts = (one for one in offered.program.facts if one.collection == f"{SERVING}.version")
        ((mark,),) = next(facts).rows
        evaluator.insert(f"{SERVING}.migration_offer", [(offered.name, mark)])
        self._tried: set[Row] = set()

    @staticmethod
    def of(running: ir.Program, offered: Version, evaluator: Evaluator) -> MigrationTrial | None:
        """Tell a replica of the migrations that it offers.  Return None if there are none."""
        is_needed = new_migrations(running, offered.program)
        return MigrationTrial(running, offered, evaluator) if is_needed else None

    def serve(self) -> bool:
        """Try the migrations if the rules want that.  Return whether a result waits for a tick."""
        wanted = set(self._evaluator.contents(f"{SERVING}.wanted_trial")) - self._tried
        for (attempt,) in wanted:
            self._evaluator.insert(f"{SERVING}.trial_result", [(attempt, self._problem())])
        self._tried |= wanted
        return bool(wanted)

    def _problem(self) -> str:
        names = (name for name in durable_tables(self._old) if "." not in name or name == FINISHED)
        tables = {name: _Rows(self._evaluator, name) for name in names}
        new = self._new
        try:
            between, rows = migrated(self._old, new.program, tables, new.externals)
            upgraded(between, new.program, rows, new.values, Path("the data"))
        except (UpgradeRefused, RowRefused, MemoryError) as fault:
            return (str(fault) or repr(fault)).encode(errors="replace").decode()[:LONGEST]
        return ""


class _Rows:
    """The rows of a table, which are copied only if somebody reads them."""

    def __init__(self, evaluator: Evaluator, table: str) -> None:
        self._evaluator, self._table = evaluator, table

    def __iter__(self) -> Iterator[Row]:
        return iter(self._evaluator.contents(self._table))
