"""Runs the new migrations of a version on the tables of the version before.

Each migration reads the stored tables that it declares, and replaces the tables that it writes.  A
declared table is dropped if the new version no longer has it.  The result is a program with the
migrated tables, and their rows.  `upgrade.py` then converts these tables like any others.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import combinations

from bloomish import ir
from bloomish.ir.errors import Message
from bloomish.ir.migrations import (
    CLOSING,
    FINISHED,
    OUTCOME,
    RETIRED,
    VOID,
    declared_migrations,
    migration_digest,
    new_migrations,
    old_tables,
    stored_name,
    written_table,
)
from bloomish.ir.python_references import Externals
from bloomish.ir.service_structure import (
    FEED_ORIGIN,
    VALIDATED,
    Written,
    keeps_partition_key,
    partition_place,
)
from bloomish.ir.walk import atoms_of
from bloomish.lattices.values import Values
from bloomish.runtime.evaluate.evaluator import Row, TickFailed
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.store.lazy_table_loading import LazyRows
from bloomish.runtime.store.schema_compatibility import (
    UpgradeRefused,
    common_tables,
    convert_rows,
    declaration_text,
    durable_tables,
    find_incompatibilities,
    former_table_name,
    initial_rows,
    rename_conflicts,
    rounding_losses,
    widened_columns,
)

Tables = Mapping[str, Iterable[Row]]
"""The rows of some tables.  Each can be read more than once."""
_BACKUP_PREFIX = "kept rows of "
_AMOUNTS = "amounts for "


def needs_dry_run(old: ir.Program, new: ir.Program) -> bool:
    """Return whether an upgrade can fail because of the rows, so that it must be tried first.

    The service takes no calls during that trial.
    """
    may_round = any(any(widened_columns(*pair)) for pair in common_tables(old, new))
    return bool(new_migrations(old, new)) or (may_round and CLOSING in durable_tables(old))


def rounding_problems(old: ir.Program, new: ir.Program, tables: Tables) -> Iterator[str]:
    """Yield a problem for each column in which the program `new` would round a stored value."""
    for before, after in common_tables(old, new):
        yield from rounding_losses(before, after, tables.get(before.name, ()))


def migrated_program(old: ir.Program, new: ir.Program, is_backup: bool = False) -> ir.Program:
    """Return the old program with the tables that the new migrations leave.

    Raise UpgradeRefused if a migration declares a table differently from how it is stored.  With
    `is_backup`, a declared table may be missing, because the backup may be older than the table.
    """
    state = _MigrationRun(old, new, None, Externals(), is_backup)
    return state.run(new_migrations(old, new)).program()


def run_migrations(
    old: ir.Program, new: ir.Program, tables: Tables, externals: Externals, is_backup: bool = False
) -> tuple[ir.Program, dict[str, Iterable[Row]]]:
    """Return the program of `migrated_program`, and its rows.

    Raise UpgradeRefused if a migration fails, or if the new program would round a number.
    """
    wanted = new_migrations(old, new)
    if not wanted:
        _refuse_if_any(rounding_problems(old, new, tables))
        return old, dict(tables)
    finished = {row[0]: row[1] for row in tables.get(FINISHED, ())}
    marks = {migration.name: migration_digest(migration) for migration in wanted}
    for name, mark in marks.items():
        if finished.get(name, mark) not in (mark, RETIRED):
            raise UpgradeRefused(reused_name_message(name))
    state = _MigrationRun(old, new, tables, externals, is_backup)
    state.run([migration for migration in wanted if migration.name not in finished])
    if old.service and not state.changed.isdisjoint(old.service.feed):
        # The feed has no changes for these rows, so all cursors must end.
        state.rows[FEED_ORIGIN] = []
    if VALIDATED in tables and old.service and old.service.source:
        source = Written(old.service.source)
        untouched = {
            name
            for name in source.invariants
            if source.base_tables(name) <= state.shapes.keys() - state.changed
        }
        state.rows[VALIDATED] = [row for row in tables[VALIDATED] if row[0] in untouched]
    state.shapes[FINISHED] = durable_tables(new)[FINISHED]
    state.rows[FINISHED] = [*(finished | marks).items()]
    _refuse_if_any(rounding_problems(between := state.program(), new, state.rows))
    return between, state.rows


def _refuse_if_any(problems: Iterable[str]) -> None:
    if found := [*problems]:
        raise UpgradeRefused("\n".join(found), found)


def edited_migrations(old: ir.Program, new: ir.Program) -> Iterator[str]:
    """Yield the migrations that have already run, and that the new version has edited.

    A migration's rules may be edited if the tables that it writes have changed, because the
    migration must still work on older backups.
    """

    def tables(migration: ir.Migration) -> set[object]:
        return {
            (collection.name, collection.columns)
            for collection in migration.collections
            if collection.kind == "table"
        }

    known = {migration.name: migration for migration in declared_migrations(old)}
    for after in declared_migrations(new):
        if after.name not in known:
            continue
        before = known[after.name]
        was, declared = (
            {table.name: table for table in old_tables(migration)} for migration in (before, after)
        )
        if (
            was.keys() != declared.keys()
            or any(any(find_incompatibilities(was[name], declared[name])) for name in was)
            or (
                migration_digest(before) != migration_digest(after)
                and tables(before) <= tables(after)
            )
        ):
            yield reused_name_message(after.name)


def misleading_migrations(old: ir.Program, new: ir.Program) -> Iterator[str]:
    """Yield each reason why restoring an older backup would migrate its rows differently.

    A restore knows only the new source.  It runs the migrations in the order of that source, and
    drops a declared table only if the source lacks it.
    """

    def tables(migration: ir.Migration) -> set[str]:
        return {
            stored_name(collection.name)
            for collection in migration.collections
            if collection.kind == "table"
        }

    ran = [migration.name for migration in declared_migrations(old)]
    order = [*ran, *(migration.name for migration in new_migrations(old, new))]
    for first, second in combinations(
        (migration for migration in declared_migrations(new) if migration.name in order), 2
    ):
        if order.index(first.name) > order.index(second.name) and tables(first) & tables(second):
            yield Message(
                f"the migration `{first.name}` follows `{second.name}`, but a restore would run it "
                "first",
                f"declare it after `{second.name}`",
            )
    added = durable_tables(new).keys() - durable_tables(old).keys()
    for migration in declared_migrations(new):
        if migration.name not in ran:
            continue
        for name in sorted(added & {stored_name(table.name) for table in old_tables(migration)}):
            yield Message(
                f"the migration `{migration.name}` declares an earlier table {name}, whose rows a "
                "restore would put into the new one",
                f"give the new table another name, or retire `{migration.name}`",
            )


def reused_name_message(name: str) -> str:
    """Return the error text for a migration whose name an earlier migration already had."""
    return Message(
        f"another migration with the name `{name}` has run already, so this one would not",
        "to run it, give it a new name. Otherwise keep it as it was, or retire it",
    )


def migrate_at_switch(
    old: ir.Program, new: ir.Program, version: str, tables: Tables, externals: Externals
) -> tuple[ir.Program, dict[str, Iterable[Row]]]:
    """Run the new migrations for a replica whose log has switched to another version.

    A replica that is behind does not have the rows on which the migration was tried.  So it gets
    empty tables, and answers nothing until it has a snapshot.
    """
    if not needs_dry_run(old, new):  # a rehearsal has a closing too, but changes no row
        return old, {**tables, CLOSING: []} if any(tables.get(CLOSING, ())) else dict(tables)
    attempt = successful_migration_attempt(tables, version)
    tables = {**tables, CLOSING: []}
    if attempt is not None:
        return run_migrations(old, new, tables, externals)
    program = migrated_program(old, new)
    empty: Tables = {name: [] for name in durable_tables(program) if "." not in name}
    own = {
        name: rows
        for name, rows in tables.items()
        if "." in name or name not in _collection_names(old)
    }
    return program, {**own, **empty, VOID: [(True,)]}


def successful_migration_attempt(tables: Tables, version: str) -> object:
    """Return the attempt in which the migration to a version has succeeded on these tables."""
    outcomes = set(tables.get(OUTCOME, ()))
    for _, attempt, mark, new in tables.get(CLOSING, ()):
        if new == version and (attempt, mark, "") in outcomes:
            return attempt
    return None


def _collection_names(program: ir.Program) -> set[str]:
    return {collection.name for collection in program.collections}


class _MigrationRun:
    """The tables while migrations are applied one by one.

    Without `tables`, it tracks only their columns, and no rows.
    """

    def __init__(
        self,
        old: ir.Program,
        new: ir.Program,
        tables: Tables | None,
        externals: Externals,
        is_backup: bool,
    ) -> None:
        self._old = old
        self._new = new
        self._externals = externals
        self._has_rows = tables is not None
        self._is_backup = is_backup
        self.changed: set[str] = set()
        self.shapes = durable_tables(old)
        self.rows: dict[str, Iterable[Row]] = dict(tables or {})

    def run(self, migrations: Sequence[ir.Migration]) -> _MigrationRun:
        for place, migration in enumerate(migrations):
            _refuse_if_any(rename_conflicts(self.shapes, self._new))
            self._find_tables(migration)
            later = (
                table
                for later_migration in migrations[place + 1 :]
                for table in old_tables(later_migration)
            )
            wanted = {self._stored_name(collection) for collection in later}
            wanted |= {
                former_table_name(collection, self.shapes)
                for collection in durable_tables(self._new).values()
            }
            self._apply_migration(migration, wanted)
        _refuse_if_any(rename_conflicts(self.shapes, self._new))
        return self

    def program(self) -> ir.Program:
        """Return the old program with the present tables."""
        old = self._old
        service = self._old.service
        if not self.changed and self.shapes == durable_tables(old):
            return old
        if service and service.source:
            # The check that rows stay in their groups must not see the changed tables' old columns.
            stay = (
                collection
                for collection in service.source.collections
                if collection.name not in self.changed
            )
            service = replace(service, source=replace(service.source, collections=tuple(stay)))
        others = (
            collection
            for collection in old.collections
            if collection.name not in durable_tables(old)
        )
        return replace(old, collections=(*self.shapes.values(), *others), service=service)

    def _find_tables(self, migration: ir.Migration) -> None:
        """Rename the old tables of a migration, and add the tables that an old backup lacks."""
        with_facts = {facts.collection for facts in self._new.facts}
        for table in old_tables(migration):
            name = stored_name(table.name)
            stored = self._stored_name(table)
            if stored in self.shapes:
                self.shapes[name] = replace(self.shapes.pop(stored), name=name)
                self.rows[name] = self.rows.pop(stored, ())
            elif self._is_backup and name not in with_facts:
                self.shapes[name] = replace(table, name=name, durable=True)
                self.rows[name] = []

    def _apply_migration(self, migration: ir.Migration, wanted: set[str]) -> None:
        assert self._new.service is not None
        declared = {stored_name(table.name): table for table in old_tables(migration)}
        heads = {written_table(self._new.service, rule.head) for rule in migration.rules}
        tables = [collection for collection in migration.collections if collection.kind == "table"]
        written = [table for table in tables if table.name in heads]
        given = {
            collection.name: self._declared_old_rows(migration, collection)
            for collection in declared.values()
        }
        for table in tables:
            if table in written:
                is_replaced = not declared.keys().isdisjoint((stored_name(table.name), table.was))
                given[_BACKUP_PREFIX + table.name] = (
                    [] if is_replaced else self._unchanged_rows(table)
                )
            elif table.name not in given:
                given[table.name] = self._unchanged_rows(table)
        derived = self._derive_tables(migration, written, given) if self._has_rows else {}
        gone = declared.keys() - wanted | {self._stored_name(collection) for collection in written}
        for name in gone:
            self.shapes.pop(name, None)
            self.rows.pop(name, None)
        for table in written:
            name = stored_name(table.name)
            self.shapes[name] = replace(table, name=name, durable=True)
            self.rows[name] = derived.get(table.name, [])
        self.changed |= gone | {stored_name(collection.name) for collection in written}

    def _stored_name(self, table: ir.Collection) -> str:
        """Return the name under which a table of a migration has its rows now."""
        return former_table_name(replace(table, name=stored_name(table.name)), self.shapes)

    def _declared_old_rows(self, migration: ir.Migration, table: ir.Collection) -> Iterable[Row]:
        """Return the stored rows of a table that a migration declares in its old shape."""
        name = stored_name(table.name)
        stored = self.shapes.get(name)
        if stored is None:
            raise UpgradeRefused(
                f"the migration `{migration.name}` declares the table {name}, which the data lacks",
                fix="name a stored table, or delete a migration that this data does not need",
            )
        # Do not advise an edit of the declaration, because later versions fit it as it is.
        if self._is_backup:
            _refuse_if_any(find_incompatibilities(stored, table))
        if any(find_incompatibilities(stored, table)):
            raise UpgradeRefused(
                f"the migration `{migration.name}` declares {name} otherwise than it is stored",
                fix=f"write `{name}={declaration_text(stored)}`, or delete a migration that this "
                "data does not need",
            )
        return self._rows_in_shape(name, table)

    def _has_same_partitioning(self, stored: ir.Collection, table: ir.Collection) -> bool:
        old, new = self._old.service, self._new.service
        if not (old and old.partition and new and new.partition):
            return True
        old_place = partition_place(new if stored.name in self.changed else old, stored)
        return keeps_partition_key(stored, old_place, table, partition_place(new, table))

    def _unchanged_rows(self, table: ir.Collection) -> Iterable[Row]:
        """Return the rows of a table that a migration uses without declaring its old shape."""
        name = self._stored_name(table)
        if name not in self.shapes:
            return initial_rows(self._new, table, self._values) if self._has_rows else []
        _refuse_if_any(find_incompatibilities(self.shapes[name], table))
        return self._rows_in_shape(name, table)

    def _rows_in_shape(self, name: str, table: ir.Collection) -> Iterable[Row]:
        if not self._has_same_partitioning(self.shapes[name], table):
            raise UpgradeRefused(
                f"{name} is split by another column than before",
                fix="keep its first column, and the column that `partition` names",
            )
        if not self._has_rows:
            return []
        stored = self.shapes[name]
        rows = self.rows.get(name, ())
        _refuse_if_any(rounding_losses(stored, table, rows))
        return convert_rows(stored, table, rows, self._values)

    @property
    def _values(self) -> Values:
        return Values(self._new.lattices, self._externals.lattices)

    def _derive_tables(
        self, migration: ir.Migration, written: Sequence[ir.Collection], given: Tables
    ) -> Tables:
        evaluator = make_evaluator(_as_program(self._new, migration, written), self._externals)
        evaluator.keep_to_itself()
        evaluator.load(given)
        try:
            evaluator.tick()
        except TickFailed as failure:
            raise UpgradeRefused(f"the migration `{migration.name}` fails: {failure}") from None
        evaluator.keep_only({collection.name for collection in written})
        return {
            collection.name: LazyRows.from_evaluator(evaluator, collection)
            for collection in written
        }


def _as_program(
    new: ir.Program, migration: ir.Migration, written: Sequence[ir.Collection]
) -> ir.Program:
    """Return a migration as a program whose first tick derives the written tables as scratches."""
    assert new.service is not None and new.service.source is not None
    service = Written(new.service.source)
    collections = {
        collection.name: replace(collection, durable=collection.kind == "table")
        for collection in migration.collections
        if written_table(new.service, collection.name) == collection.name
    }
    rules = [replace(rule, op="<=") for rule in migration.rules if rule.head in collections]
    for table in written:
        backup_table = replace(table, name=_BACKUP_PREFIX + table.name, durable=True)
        collections |= {
            backup_table.name: backup_table,
            table.name: replace(table, kind="scratch", durable=False),
        }
        row = tuple(ir.Var(f"v{place}") for place in range(len(table.columns)))
        copy = ir.Rule(backup_table.name, table.name, row, "<=", (ir.Atom(backup_table.name, row),))
        if table.name not in service.counters:
            rules.append(copy)
            continue
        adds = [
            rule for rule in migration.rules if written_table(new.service, rule.head) == table.name
        ]
        amounts, summing = _counter_sum_rules(table, [copy, *adds])
        collections[amounts.name] = amounts
        rules += summing
    read = {atom.collection for rule in rules for atom in atoms_of(rule)}
    facts = (
        table_facts
        for table_facts in new.facts
        if table_facts.collection in read and table_facts.collection not in service.tables
    )
    return ir.Program(
        migration.name,
        tuple(collections.values()),
        tuple(rules),
        tuple(facts),
        new.lattices,
        new.functions,
    )


def _counter_sum_rules(
    counter: ir.Collection, adds: Sequence[ir.Rule]
) -> tuple[ir.Collection, Iterator[ir.Rule]]:
    """Return a scratch for the amounts that each rule adds, and rules that sum them up."""
    columns = (ir.Column("rule__", ir.Plain("int")), *counter.columns)
    amounts = ir.Collection(
        _AMOUNTS + counter.name, "scratch", tuple(replace(column, key=False) for column in columns)
    )

    def summed(args: Sequence[ir.HeadArg]) -> tuple[ir.HeadArg, ...]:
        *key, amount = args
        return (*key, amount if isinstance(amount, ir.Aggregate) else ir.Aggregate("sum", amount))

    def rules() -> Iterator[ir.Rule]:
        for place, rule in enumerate(adds):
            args = (ir.Const(place), *summed(rule.args))
            yield replace(rule, head=amounts.name, args=args, op="<=")
        row = tuple(ir.Var(f"v{place}") for place in range(len(counter.columns)))
        body = (ir.Atom(amounts.name, (ir.Wild(), *row)),)
        yield ir.Rule(counter.name, counter.name, summed(row), "<=", body)

    return amounts, rules()
