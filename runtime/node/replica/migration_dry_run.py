"""Tries the migrations of the offered version, when `serving/core/migrations.py` asks for that.

A change of a column's number type counts as a migration, because it may round some value.  The
same trial rehearses the views of the version: see `view_rehearsal.py`.
"""

from itertools import islice
from pathlib import Path
from typing import NamedTuple

from bloomish import ir
from bloomish.ir.errors import byte_size_text
from bloomish.ir.migrations import CLOSING, OUTCOME, new_migrations, stored_name
from bloomish.ir.service_structure import SERVING
from bloomish.runtime.evaluate.evaluator import Evaluator, Row, RowRefused
from bloomish.runtime.network.framing import pack
from bloomish.runtime.node.replica.code_digests import short_hash
from bloomish.runtime.node.replica.program_versions import Version
from bloomish.runtime.node.replica.view_rehearsal import Rehearsal
from bloomish.runtime.node.status import memory_usage
from bloomish.runtime.store.lazy_table_loading import LazyRows
from bloomish.runtime.store.migrations import (
    Tables,
    needs_dry_run,
    run_migrations,
    successful_migration_attempt,
)
from bloomish.runtime.store.schema_compatibility import UpgradeRefused, durable_tables
from bloomish.runtime.store.upgrade import upgrade_tables

LONE_OFFER = f"{SERVING}.lone_offer"
LONGEST = 1000
"""How many characters of a problem the log keeps."""
PER_ROW = 400
"""Until the switch has ended, each row of a migration's tables takes about this many bytes more."""
COPIES = 4
"""Until the switch has ended, each such row also takes this many copies of its values."""
SAMPLE = 1000
"""The size of a table's rows is estimated from this many rows."""
SMALL = 16 << 20
"""A migration may always take this many bytes."""


class MigrationDryRun:
    """The migrations between the version that a replica runs, and the one that it offers."""

    def __init__(
        self, running: ir.Program, offered: Version, evaluator: Evaluator, rehearsal: Rehearsal
    ) -> None:
        self._old = running
        self._rehearsal = rehearsal
        self._new = offered
        self._evaluator = evaluator
        facts = (
            table_facts
            for table_facts in offered.program.facts
            if table_facts.collection == f"{SERVING}.version"
        )
        ((mark,),) = next(facts).rows
        if digests := [
            function.digest for function in offered.program.functions if function.digest
        ]:
            mark = f"{mark}/{short_hash(repr(digests))}"  # a corrected function is another upgrade
        evaluator.insert(f"{SERVING}.migration_offer", [(offered.name, mark)])
        if _rehearses_alone(running, offered.program):
            evaluator.insert(LONE_OFFER, [(mark,)])
        self._mark = mark
        self._outcomes: set[Row] | None = None
        """The outcomes of the upgrade attempts that had ended at the last check."""
        self._tried: set[Row] = set()
        self._result: _DryRunResult | None = None

    @staticmethod
    def for_upgrade(
        running: Version, offered: Version, evaluator: Evaluator
    ) -> MigrationDryRun | None:
        """Return the trial for an upgrade to `offered`, or None if the upgrade needs no trial."""
        old = running.program
        rehearsal = Rehearsal(old, running.externals, offered)
        can_close = CLOSING in durable_tables(old)
        if _rehearses_alone(old, offered.program):
            can_close = any(collection.name == LONE_OFFER for collection in old.collections)
        if needs_dry_run(old, offered.program) or (rehearsal.is_needed and can_close):
            return MigrationDryRun(old, offered, evaluator, rehearsal)
        return None

    def run_if_requested(self) -> bool:
        """Try the migrations if the rules ask for that.

        Return whether this has inserted a result, so that the node must tick.
        """
        wanted = set(self._evaluator.contents(f"{SERVING}.wanted_trial")) - self._tried
        for (attempt,) in wanted:
            self._evaluator.insert(
                f"{SERVING}.trial_result", [(attempt, self._try_migrations(attempt))]
            )
        self._tried |= wanted
        if self._result and not wanted and not self._evaluator.count(CLOSING):
            self._result = None  # another group has cancelled the upgrade
        return bool(wanted)

    def take_abort_reasons(self) -> list[str]:
        """Return why the upgrade was called off, if that has happened since the last call."""
        known, self._outcomes = self._outcomes, {*self._evaluator.contents(OUTCOME)}
        ended = () if known is None else self._outcomes - known
        return [str(problem) for _, mark, problem in ended if problem and mark == self._mark]

    def _try_migrations(self, attempt: object) -> str:
        new = self._new
        self._result = None
        stored = durable_tables(self._old).values()
        tables = {table.name: LazyRows.from_evaluator(self._evaluator, table) for table in stored}
        if lack := self._lack_of_memory(tables):
            return lack
        try:
            between, rows = run_migrations(self._old, new.program, tables, new.externals)
            problem = ""
            if between is not self._old or self._rehearsal.views:
                after = upgrade_tables(between, new.program, rows, new.values, Path("the data"))
                read = self._used_tables() & tables.keys()
                problem = self._rehearsal.problem(
                    tables, after, sum(map(self._evaluator.count, read))
                )
        except (UpgradeRefused, RowRefused, MemoryError) as fault:
            problem = str(fault) or repr(fault)
        if problem:
            return problem.encode(errors="replace").decode()[:LONGEST]
        # The switch to the new version empties this evaluator before the new tables are written.
        # So for unchanged tables, keep only their names.
        names = {id(table_rows): name for name, table_rows in tables.items()}
        retained = {
            name: names[id(table_rows)]
            for name, table_rows in rows.items()
            if id(table_rows) in names
        }
        derived = {name: table_rows for name, table_rows in rows.items() if name not in retained}
        self._result = _DryRunResult(
            attempt, between, derived, retained, tables.keys() - rows.keys()
        )
        return ""

    def _used_tables(self) -> set[str]:
        """Return the names under which the tables that the trial reads or writes may be stored."""
        migrations = new_migrations(self._old, self._new.program)
        read = (durable_tables(self._new.program)[name] for name in self._rehearsal.tables)
        return {
            name
            for collection in (*(one for each in migrations for one in each.collections), *read)
            for name in (stored_name(collection.name), collection.was)
        }

    def _lack_of_memory(self, tables: Tables) -> str:
        """Return why the trial would not fit into this replica's memory, or ""."""
        need = 0
        for name in self._used_tables() & tables.keys():
            if sample := [*islice(tables[name], SAMPLE)]:
                size = len(pack(sample)) // len(sample)
                need += self._evaluator.count(name) * (PER_ROW + COPIES * size)
        if need <= SMALL or need <= memory_usage.available_memory_bytes():
            return ""
        what = "migration" if new_migrations(self._old, self._new.program) else "rehearsal"
        return (
            f"the {what} needs about {byte_size_text(need)} of memory, and a replica has only "
            f"{byte_size_text(memory_usage.available_memory_bytes())} left; "
            "give the replicas more memory, or "
            "delete rows"
        )

    def switched(self, old: ir.Program, tables: Tables) -> tuple[ir.Program, Tables]:
        """Do what `Version.switched` does, but with the rows that the trial has derived."""
        result, self._result = self._result, None
        if result is None or result.attempt != successful_migration_attempt(tables, self._new.name):
            return self._new.switched(old, tables)
        retained = {name: rows for name, rows in tables.items() if name not in result.dropped}
        retained |= {name: tables[old_name] for name, old_name in result.kept.items()}
        return result.program, {**retained, **result.derived, CLOSING: []}


def _rehearses_alone(old: ir.Program, new: ir.Program) -> bool:
    """Return whether the groups of a service are sites, and no migration makes them wait."""
    partition = old.service and old.service.partition
    return bool(partition and partition.place == "prefix") and not needs_dry_run(old, new)


class _DryRunResult(NamedTuple):
    attempt: object
    program: ir.Program
    derived: Tables
    kept: dict[str, str]
    """For each table whose rows stay: its old name."""
    dropped: set[str]
