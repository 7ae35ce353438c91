"""Says whether a service can roll back from a later version to an earlier one.

Going back is allowed if the later version has only added and renamed things.  It is then called a
*rollback*, and `rollback_hiding.py` keeps the data that the earlier version does not know.  Only a
version that has run before counts as an earlier version.  Any other version that lacks a column may
lack it by mistake.

A call that is under way at the switch goes on.  But it fails if it gives a new parameter a value
other than its default.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from bloomish import ir
from bloomish.checks.partitioning import operations_with_rerouted_retries
from bloomish.ir.call_compatibility import answer_columns, call_incompatibilities
from bloomish.ir.migrations import PAST, new_migrations, service_rules_digest
from bloomish.ir.operation_signatures import Parameters
from bloomish.ir.rollback_hidden_data import HIDDEN_ROWS
from bloomish.ir.service_structure import Written, repartitioning_errors, source_services
from bloomish.ir.text import type_text
from bloomish.ir.type_compatibility import former_names
from bloomish.ir.walk import atoms_of
from bloomish.runtime.store.migrations import Tables
from bloomish.runtime.store.schema_compatibility import (
    find_incompatibilities,
    former_table_name,
    reasons_without_help,
    rename_conflicts,
    source_positions,
    user_tables,
)

GUIDE = "docs/how-to/roll-back.md"
"""The page that says what to do if a rollback is not possible."""


def has_run_before(old: ir.Program, new: ir.Program, tables: Tables) -> bool:
    """Return whether the rules of `new` have run on these tables before the rules of `old` did."""
    mark = service_rules_digest(new)
    return any(row[0] == mark for row in tables.get(PAST, ())) and mark != service_rules_digest(old)


def is_rollback(old: ir.Program, new: ir.Program, tables: Tables) -> bool:
    """Return whether going from `old` to `new` is an allowed rollback."""
    can_hide = any(collection.name == HIDDEN_ROWS for collection in new.collections)
    return can_hide and has_run_before(old, new, tables) and not any(rollback_obstacles(new, old))


def with_tables_of(earlier: ir.Program, later: ir.Program) -> ir.Program:
    """Return the program `later`, with the user's tables and calls of `earlier` instead."""
    others = (
        collection for collection in later.collections if collection.name not in user_tables(later)
    )
    collections = (*user_tables(earlier).values(), *others)
    return replace(later, collections=collections, service=earlier.service)


def rollback_obstacles(earlier: ir.Program, later: ir.Program) -> Iterator[str]:
    """Yield one line for each reason why `later` cannot be rolled back to `earlier`."""
    if (services := source_services(earlier, later)) is None:
        yield "only a service hides what an earlier version does not know"
        return
    migrations = [*new_migrations(earlier, later), *new_migrations(later, earlier)]
    yield from (
        f"only one version has the migration `{migration.name}`" for migration in migrations
    )
    if not migrations:
        yield from _table_obstacles(earlier, later, services)
    yield from _foreign_key_obstacles(*services)
    yield from _call_obstacles(*services)
    for problems in (
        call_incompatibilities,
        repartitioning_errors,
        operations_with_rerouted_retries,
    ):
        yield from reasons_without_help(problems(earlier, later))


def _table_obstacles(
    earlier: ir.Program, later: ir.Program, services: tuple[Written, Written]
) -> Iterator[str]:
    before, after = user_tables(earlier), user_tables(later)
    yield from reasons_without_help(rename_conflicts(before, later))
    by_former_name = {former_table_name(table, before): table for table in after.values()}
    for name, old in before.items():
        if (new := by_former_name.get(name)) is None:
            yield f"the table {name} is gone"
        elif problems := [*find_incompatibilities(old, new)]:
            yield from reasons_without_help(problems)
        else:
            yield from _column_obstacles(old, new, services)


def _column_obstacles(
    old: ir.Collection, new: ir.Collection, services: tuple[Written, Written]
) -> Iterator[str]:
    """Yield why the later table `new`, ignoring its added columns, does not fit `old`."""
    places = source_positions(old, new)
    tables = [*zip((old, new), services, strict=True)]
    pairs = zip(places, new.columns, strict=True)
    shared_columns = [(old.columns[place], column) for place, column in pairs if place is not None]
    yield from _type_changes(shared_columns, "column", new.name)
    was, now = (service.key_size(table.name) for table, service in tables)
    has_key = any(
        table.columns[0].key or service.has_lattice_columns(table.name) for table, service in tables
    )
    if has_key and {*places[:now]} != {*range(was)}:
        yield f"{new.name} has another key"
    # The earlier version may have `Renamed`, too.  Then both must mean the same column.
    for place, source in enumerate(source_positions(new, old)):
        name = old.columns[place].was
        if source is not None and new.columns[source].name == name and places[source] != place:
            yield f"{new.name} has another column with the name `{name}`"


def _type_changes(
    pairs: Sequence[tuple[ir.Column, ir.Column]], kind: str, owner: str
) -> Iterator[str]:
    for pair in pairs:
        if pair[0].type == pair[1].type:
            continue
        old, new = pair
        was = type_text(old.type)
        now = type_text(new.type)
        change = f"has other members of {now}" if was == now else f"was {was}, and is {now}"
        yield f"the {kind} `{new.name}` of {owner} {change}"


def _foreign_key_obstacles(before: Written, after: Written) -> Iterator[str]:
    """Yield a problem for each reference (a foreign key invariant) that only `after` has.

    The earlier version might delete rows that such a reference needs.
    """

    def references(service: Written) -> Iterator[tuple[str, object]]:
        for invariant in service.invariants:
            for rule in service.views.get(invariant, ()):
                atoms = sorted(atoms_of(rule), key=lambda atom: atom.negated)
                negations = [atom.negated for atom in atoms]
                if negations == [False, True] and atoms[0].collection in service.tables:
                    child, parent = (service.collections[atom.collection] for atom in atoms)
                    old = before.collections.get(former_table_name(child, before.tables), child)
                    pairs = zip(
                        former_names(old.columns, child.columns), atoms[0].args, strict=True
                    )
                    used = [name for name, arg in pairs if arg != ir.Wild()]
                    yield rule.head, (old.name, used, former_table_name(parent, before.tables))

    known = [meaning for _, meaning in references(before)]
    for name, meaning in references(after):
        if meaning not in known:
            yield f"the reference {name} is new"


def _call_obstacles(before: Written, after: Written) -> Iterator[str]:
    """Yield the changes that keep the earlier version from recalling a call or its answer."""
    for name in before.operations:
        if name not in after.operations:
            continue
        if before.operations[name].kind not in ("operation", "task"):
            continue
        old, new = (Parameters.of(service, name).columns for service in (before, after))
        if former_names(old, new)[: len(old)] != [column.name for column in old]:
            yield f"{name} has lost a parameter"
            continue
        yield from _type_changes([*zip(old, new, strict=False)], "parameter", name)
        for column in new[len(old) :]:
            if not column.default:
                yield f"the new parameter `{column.name}` of {name} has no default"
        answers = zip(answer_columns(before, name), answer_columns(after, name), strict=False)
        yield from _type_changes([*answers], "answer column", name)
