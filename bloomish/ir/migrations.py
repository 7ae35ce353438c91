"""What the migrations of a service say, and which of them an upgrade runs."""

from dataclasses import replace
from hashlib import blake2b

from bloomish import ir
from bloomish.ir.json import to_json
from bloomish.ir.rule_origins import EVERY_CALL, OR_REFUSE
from bloomish.ir.service_structure import ADD, SERVING, part_name
from bloomish.ir.walk import atoms_of

FINISHED = f"{SERVING}.finished_migration"
"""The table with the name and the mark of each migration that the rows have been through."""
CLOSING = f"{SERVING}.migration_closing"
"""The table with the migration attempt that has closed a group."""
OUTCOME = f"{SERVING}.migration_outcome"
"""The table that says how each migration attempt has ended."""
VOID = f"{SERVING}.void_base"
"""The table that has a row while a replica lacks its tables, because it has missed a migration."""
PAST = f"{SERVING}.past_version"
"""The table of the versions that have run."""
ACCEPTED = f"{SERVING}.accepted_version"
"""The table of the versions that are allowed to lack a migration."""
RETIRED = ""
"""The mark of a migration that was retired before the cluster began."""


def declared_migrations(program: ir.Program) -> tuple[ir.Migration, ...]:
    """Return the migrations of a program, in the order of their declarations."""
    return program.service.migrations if program.service else ()


def retired_migration_names(program: ir.Program) -> set[str]:
    """Return the migrations that a program has retired."""
    return set(program.service.retired if program.service else ())


def all_migration_names(program: ir.Program) -> set[str]:
    """Return the migrations that a program has, or has retired."""
    return {migration.name for migration in declared_migrations(program)} | retired_migration_names(
        program
    )


def new_migrations(old: ir.Program, new: ir.Program) -> list[ir.Migration]:
    """Return the migrations that only the new version declares."""
    known = all_migration_names(old)
    return [migration for migration in declared_migrations(new) if migration.name not in known]


def old_tables(migration: ir.Migration) -> list[ir.Collection]:
    """Return the tables whose old shape a migration declares."""
    return [
        collection
        for collection in migration.collections
        if collection.name.startswith(f"{migration.name}.")
    ]


def migration_digest(migration: ir.Migration) -> str:
    """Return a hash of the old tables' names and of the rules that depend on them."""
    names = [table.name for table in old_tables(migration)]
    scratches = {
        collection.name for collection in migration.collections if collection.kind == "scratch"
    }
    sources = [*names]
    texts = set()
    for source in sources:  # the list grows while it is read
        for rule in migration.rules:
            if any(atom.collection == source for atom in atoms_of(rule)):
                texts.add(to_json(replace(rule, name=""), spans=False))
                sources += {rule.head}.intersection(scratches).difference(sources)
    return blake2b(repr(sorted((*names, *texts))).encode(), digest_size=8).hexdigest()


def service_rules_digest(program: ir.Program) -> str:
    """Return a hash of what the user wrote in a service, without its migrations; else "".

    Stores keep it, so each release must give the same hash for the same source.  It therefore
    leaves out the protocol, the rules that bloomish derives, and the code of functions.
    """
    if program.service is None:
        return ""
    source = program.service.source or program
    stated = ("", EVERY_CALL, OR_REFUSE)
    rules = (replace(rule, name="") for rule in source.rules if rule.origin in stated)
    tables = (
        collection
        for collection in source.collections
        if collection.kind in ("table", "const", "input")
    )
    parts = [to_json(statement, spans=False) for statement in (*rules, *source.facts)]
    parts += [f"{table.name} {to_json(table.columns)}" for table in tables]
    parts += [
        repr(
            (
                operation.name,
                operation.kind,
                operation.late,
                operation.ordered,
                operation.first,
                operation.by,
                operation.descending,
                *operation.then,
                *["offline"] * (operation.offline or program.service.offline),
            )
        )
        for operation in (source.service or program.service).operations
    ]
    return blake2b("\n".join(sorted(parts)).encode(), digest_size=8).hexdigest()


def stored_name(table: str) -> str:
    """Return the name of a migration's table in the store: `guests` for `split.guests`."""
    return table.rpartition(".")[2]


def written_table(service: ir.Service, head: str) -> str:
    """Return the collection that a head fills: `paid` for `paid.add`."""
    return next(
        (counter.name for counter in service.counters if head == part_name(counter.name, ADD)), head
    )
