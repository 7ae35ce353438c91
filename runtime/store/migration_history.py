"""Keeps a version of a service from running on rows whose meaning a migration has changed.

A migration may change what a value means, and keep its type: euros become cents.  So a service
remembers each version of the user's rules, with the migrations that had run before it.  That table
is a function of the log, so snapshots, backups and exports carry it.

A version is identified by its tables, calls, facts and rules.  Comments, migrations, the code of
functions and the release of bloomish do not count.  If a store has no history yet, it
begins with the version in that store.
"""

from collections.abc import Iterator
from typing import Any

from bloomish import ir
from bloomish.ir.errors import Message
from bloomish.ir.migrations import (
    ACCEPTED,
    FINISHED,
    PAST,
    RETIRED,
    all_migration_names,
    declared_migrations,
    migration_digest,
    retired_migration_names,
    service_rules_digest,
)
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.store.migrations import Tables, reused_name_message
from bloomish.runtime.store.schema_compatibility import durable_tables


def applied_migrations(writer: ir.Program | None, tables: Tables) -> set[str]:
    """Return the names of the migrations that have been applied to the rows of `writer`.

    A replica that has missed a migration has no row for it in `FINISHED` until it gets a snapshot.
    """
    finished = {str(row[0]) for row in tables.get(FINISHED, ())}
    return finished | (all_migration_names(writer) if writer else set())


def with_past_version(old: ir.Program, new: ir.Program, tables: Tables) -> dict[str, list[Row]]:
    """Return the table of past versions after an upgrade, given the `tables` before it."""
    if PAST not in durable_tables(new) or old == new or not (mark := service_rules_digest(old)):
        return {}
    past = {row[0]: row[1] for row in tables.get(PAST, ())}
    past.setdefault(mark, tuple(sorted(applied_migrations(old, tables))))
    return {PAST: [*past.items()]}


def misreading_reasons(writer: ir.Program | None, new: ir.Program, tables: Tables) -> Iterator[str]:
    """Yield each reason why the program `new` might misread the rows that `writer` stored.

    `writer` is None for an export, which does not say which version has written it.
    """
    if not (mark := service_rules_digest(new)):
        return
    applied = applied_migrations(writer, tables)
    past: dict[Any, Any] = {row[0]: row[1] for row in tables.get(PAST, ())}
    for name in sorted(applied.difference(all_migration_names(new), past.get(mark, applied))):
        yield Message(
            f"this version ran before the migration `{name}`, so the rows may mean something else "
            "to it",
            f"use a version that has `{name}`. To go back, restore an older backup, "
            f'or add a migration that undoes `{name}`, and `retire_migrations("{name}")`. If these '
            "rules are right for the rows as they are, add only that line",
        )
    for name in sorted(retired_migration_names(new) - applied):
        yield Message(
            f"this version retires the migration `{name}`, which the rows have not been through",
            f"first use a version that has `{name}`. If these rows need no change, declare "
            f"`{name}` there with one of their tables, and without rules",
        )
    finished = {row[0]: row[1] for row in tables.get(FINISHED, ())}
    for migration in declared_migrations(new):
        is_revived = writer is not None and migration.name in retired_migration_names(writer)
        if is_revived and finished.get(migration.name, RETIRED) not in (
            RETIRED,
            migration_digest(migration),
        ):
            yield reused_name_message(migration.name)


def missing_migrations(writer: ir.Program, new: ir.Program, tables: Tables) -> list[str]:
    """Return the applied migrations that a version lacks, unless an operator has accepted that."""
    mark = service_rules_digest(new)
    accepted = (name for rules, name in tables.get(ACCEPTED, ()) if rules == mark)
    return sorted(applied_migrations(writer, tables).difference(all_migration_names(new), accepted))
