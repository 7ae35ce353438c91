"""Opens the store of a node whose program has changed since the file was written.

The file holds the program that wrote it.  If that program has other durable tables, the tables that
differ are rewritten in one transaction.  New tables get the program's facts, and new columns their
defaults.  Nothing is dropped silently: what the new program cannot hold is a reason to refuse the
start, unless a rollback hides it (`rollback_hiding.py`).  A file of an older format is copied into
a new one.
"""

import logging
import re
import sqlite3
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any, cast

from bloomish import ir
from bloomish.analysis.services.offline_calls import unchosen_calls
from bloomish.checks.partitioning import operations_with_rerouted_retries
from bloomish.earlier_releases.format_2_migration import prepare_replacement
from bloomish.ir.call_compatibility import call_incompatibilities, state_incompatibilities
from bloomish.ir.errors import BloomishError, Message, pluralize
from bloomish.ir.json import parse_stored_program, serialize_program
from bloomish.ir.migrations import CLOSING, new_migrations, old_tables, stored_name
from bloomish.ir.operation_signatures import (
    EARLIER,
    SignatureChange,
    changed_signatures,
    unrecognised_retries,
)
from bloomish.ir.pipe_collection_names import is_sink_counter
from bloomish.ir.rule_origins import ATOMIC_COMMIT, ORDER, OUTPUT_DEDUPLICATION
from bloomish.ir.service_structure import (
    FEATURE_TABLES,
    PENDING_CALLS,
    SERVING,
    repartitioning_errors,
)
from bloomish.lattices.values import Values
from bloomish.programs.log.interface import LOCAL_ORDER
from bloomish.runtime.evaluate.changes import pack_changes
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.evaluate.row_selection import Comparison
from bloomish.runtime.store.errors import MIGRATE, StoreError, is_locked, store_error
from bloomish.runtime.store.lazy_table_loading import select_rows
from bloomish.runtime.store.migration_history import misreading_reasons, with_past_version
from bloomish.runtime.store.migrations import (
    Tables,
    edited_migrations,
    migrated_program,
    misleading_migrations,
    rounding_problems,
)
from bloomish.runtime.store.online_copy import install_store, require_self_contained
from bloomish.runtime.store.rollback_checks import (
    GUIDE,
    has_run_before,
    is_rollback,
    rollback_obstacles,
    with_tables_of,
)
from bloomish.runtime.store.rollback_hiding import apply_hiding, hidden_row_conflicts
from bloomish.runtime.store.schema_compatibility import (
    UpgradeRefused,
    common_tables,
    convert_rows,
    durable_tables,
    find_incompatibilities,
    former_table_name,
    initial_rows,
    keeps_key,
    migration_help,
    rename_conflicts,
    rounded_cells,
)
from bloomish.runtime.store.schema_rewrite import RewritableDatabase, rewrite_commit_id
from bloomish.runtime.store.sql_tables import quote_identifier
from bloomish.runtime.store.sqlite_database import FORMAT, META, NEXT, PROGRAM, RELEASE, file_uri
from bloomish.runtime.store.store import Store
from bloomish.runtime.store.window_compatibility import changed_windows
from bloomish.version import __version__

log = logging.getLogger("bloomish.store")

OFFERED = "offered"
"""The name of the note that lists the program versions which a replica has offered to its log."""
CHOICES = "choices"
"""The name of the note that maps the name of a version to the choices of its plan."""
TIME = f"{SERVING}.agreed"
"""The table of a service with the agreed time of its log."""
BATCHES = f"{SERVING}.batches"
"""The table of a service with the batches of its call ids."""
_LOGS = (".sqlite-wal", ".sqlite-shm", ".sqlite-journal", ".1.journal", ".2.journal")
"""The endings of the files with a store's latest commits."""
QUEUE_RECORDS = ("free", "applied", "memory_free", "memory_applied", "delivered")
"""The tables of a queue that hold no waiting command.  Beside a commit, all of them are durable."""
Migrate = Callable[[ir.Program, Tables], tuple[ir.Program, Tables]]
"""Takes the program and the rows of a store, and returns them after the new migrations."""


def saved_note(path: Path, name: str, is_alone: bool = False) -> str:
    """Return a note of a closed store, or "" if there is none or the file is damaged.

    Raise StoreError if another process uses the store.  With `is_alone`, read only this file, and
    create no other.
    """
    if not path.exists():
        return ""
    select = f"SELECT value FROM {quote_identifier(META)} WHERE name = ?"
    try:
        uri = f"{file_uri(path)}?mode=ro&immutable={is_alone:d}"
        with closing(sqlite3.connect(uri, timeout=1.0, uri=True)) as db:
            found = db.execute(select, (name,)).fetchone()
    except sqlite3.Error as fault:
        if is_locked(fault):
            raise store_error(path, fault) from fault
        return ""  # `Store` says what is wrong with the file
    return str(found[0]) if found else ""


def peek_note(path: Path, name: str) -> str:
    """Return a `saved_note`.  Create none of the store's files, which would hide their absence."""
    return saved_note(path, name, is_alone=not path.with_name(f"{path.name}-wal").exists())


def is_format_2(path: Path) -> bool:
    """Return whether a store has the format before the present one."""
    return saved_note(path, "format") == "2"


def release_numbers(text: str) -> list[int]:
    """Return the numbers in the name of a release or a format, to compare it with another."""
    return [int(number) for number in re.findall(r"\d+", text)[:3]]


def refuse_newer_release(path: Path) -> None:
    """Raise StoreError if a later release has opened a store.  Its data may mean something else."""
    release = saved_note(path, RELEASE)
    format_ = saved_note(path, "format")
    is_newer = release_numbers(release) > release_numbers(__version__)
    if is_newer or release_numbers(format_) > release_numbers(FORMAT):
        raise StoreError(
            f"{path} was written by {f'bloomish {release}' if is_newer else 'a newer release'} "
            f"(format {format_}), and this is bloomish {__version__} (format {FORMAT})",
            fix="install that release, or a later one",
        )


def saved_program(path: Path) -> ir.Program | None:
    """Return the program that wrote a store, or None if the file does not tell."""
    refuse_newer_release(path)
    return _parse_program(saved_note(path, PROGRAM))


def _parse_program(text: str) -> ir.Program | None:
    try:
        program = parse_stored_program(text) if text else None
    except BloomishError:
        return None
    return program if isinstance(program, ir.Program) else None


def open_store(
    path: Path,
    address: str,
    program: ir.Program,
    values: Values,
    own: Sequence[ir.Collection] = (),
    migrate: Migrate | None = None,
) -> Store:
    """Open the store of a node, after rewriting the durable tables that have changed."""
    if is_format_2(path):
        converted, number = prepare_replacement(
            path, program, lambda old, rows: upgrade_tables(old, program, rows, values, path)
        )
        replace_store(path, address, program, values, own, converted, number, {})
    refuse_newer_release(path)
    text = saved_note(path, PROGRAM)
    saved = None if text == serialize_program(program) else _parse_program(text)
    if saved:
        _refuse_if_any([*changed_windows(saved, program)], path)
    if saved and migrate is None and new_migrations(saved, program):
        _refuse_if_any(["it has no log\n  help: a migration takes the tables of a service"], path)
    if saved and migrate is None:
        _refuse_if_any([*rename_conflicts(durable_tables(saved), program)], path)
    is_same_service = program.service is None or saved == program
    if saved and is_same_service and _file_layout(saved) == _file_layout(program):
        _refuse_if_any(
            _all_incompatibilities(saved, program), path
        )  # equal types may have other names
        saved = None
    if saved is not None:
        with ExitStack() as stack:
            known = values.with_lattices(saved.lattices)
            store = stack.enter_context(closing(Store(path, address, saved, known, own)))
            if not store.is_new:
                if migrate is None:
                    check_no_rows_lost(saved, program, store)
                store.rewrite_for_program(
                    program, values, own, table_converter(saved, program, values, migrate, path), {}
                )
                stack.pop_all()
                return store
            number = store.last_commit
            notes = store.notes()
        replace_store(path, address, program, values, own, None, number, notes)
    return Store(path, address, program, values, own)


def table_converter(
    old: ir.Program, new: ir.Program, values: Values, migrate: Migrate | None, path: Path
) -> Callable[[Tables], Tables]:
    """Return the function that converts the tables of a store to those of a new program."""

    def convert(tables: Tables) -> Tables:
        past = with_past_version(old, new, tables)
        between, moved = migrate(old, tables) if migrate else (old, tables)
        if migrate and CLOSING not in durable_tables(old):  # the log has switched without a trial
            for before, after in common_tables(between, new):
                for column, _ in rounded_cells(before, after, moved.get(before.name, ())):
                    place = f"the column `{column.name}` of {after.name}"
                    log.warning("%s: the new version rounds numbers in %s", path, place)
        return {**upgrade_tables(between, new, moved, values, path), **past}

    return convert


def finish_rewrite(
    path: Path,
    address: str,
    new: ir.Program,
    values: Values,
    own: Sequence[ir.Collection],
    migrate: Migrate,
) -> None:
    """Finish writing the tables of the NEXT program after a crash has interrupted that."""
    old = saved_program(path) or new
    text = saved_note(path, NEXT)
    database = RewritableDatabase(path, address, old, values.with_lattices(old.lattices), own)
    content = database.read()
    assert content is not None
    try:
        database.connect()
        with closing(database):
            database.take(content, content.last)
            rows = table_converter(old, new, values, migrate, path)(database.lazy_rows())
            database.rewrite(new, values, own, rows, rewrite_commit_id(text, content.last), {})
    except (sqlite3.Error, OSError) as fault:
        raise store_error(path, fault) from fault


def replace_store(
    path: Path,
    address: str,
    program: ir.Program,
    values: Values,
    own: Sequence[ir.Collection],
    rows: Tables | None,
    number: int,
    notes: Mapping[str, str],
) -> None:
    """Replace a store by one with these rows; a crash leaves the old one or the new one.

    If `rows` is None, the store stays new, so the first tick of its node inserts the facts.
    """
    fresh = path.with_name(f"{path.stem}.new.sqlite")
    for ending in (".sqlite", ".mark", ".mark.new", *_LOGS):
        fresh.with_suffix(ending).unlink(missing_ok=True)
    new = Store(fresh, address, program, values, own, number)
    if rows is not None:
        new.apply(pack_changes({name: ([], list(added)) for name, added in rows.items()}))
        new.commit()
    for name, text in notes.items():
        new.set_note(name, text)
    new.close()
    require_self_contained(fresh, path)
    if not number:
        # A lost or damaged SQLite file leaves its log and journals behind.  Delete them, because a
        # start might replay them.
        for ending in _LOGS:
            path.with_suffix(ending).unlink(missing_ok=True)
    install_store(fresh, path)


def _file_layout(program: ir.Program) -> list[object]:
    """Return the parts of a program that decide the layout of its file.

    Former names count too, because two columns may swap their names.
    """
    tables = durable_tables(program).values()
    return [
        (table.name, table.columns, [column.was for column in table.columns]) for table in tables
    ]


def upgrade_tables(
    old: ir.Program,
    new: ir.Program,
    tables: Tables,
    values: Values,
    path: Path,
) -> dict[str, Iterable[Row]]:
    """Return the rows of the new program's tables.  Raise UpgradeRefused if some do not fit."""
    goes_back = is_rollback(old, new, tables)
    old, tables = apply_hiding(old, new, tables, values, goes_back)
    before, after = durable_tables(old), durable_tables(new)
    sources = {name: former_table_name(table, before) for name, table in after.items()}
    problems = _all_incompatibilities(old, new)
    queues = [guard.scope for guard in old.guards if LOCAL_ORDER in guard.by]
    counters = {f"{queue}.{name}" for queue in queues for name in QUEUE_RECORDS}
    counters |= {*filter(is_sink_counter, before)}
    for name in before.keys() - sources.values() - _dispensable_tables(new) - counters:
        if count := len(list(tables.get(name, ()))):
            has = f"has {pluralize(count, 'row')}"
            problems.append(
                _missing_table_message(
                    old, new, before[name], has, "let the old program delete the rows first"
                )
            )
    _refuse_if_any(problems, path)
    if PENDING_CALLS not in after and (lost := list(tables.get(PENDING_CALLS, ()))):
        # This happens only with an older copy of a disk, or at a replica that was removed by force.
        log.warning(
            "%s: the log has changed its version, and may lack these free calls: %s\n"
            "  help: repeat them with their keys",
            path,
            ", ".join(str(id_) for _, _, id_, *_ in lost),
        )
    result = {name: rows for name, rows in tables.items() if name not in before}
    for name, source in sources.items():
        result[name] = (
            convert_rows(before[source], after[name], tables.get(source, ()), values)
            if source in before
            else initial_rows(new, after[name], values)
        )
    if EARLIER in after and (changes := [*changed_signatures(old, new, goes_back)]):
        result[EARLIER] = _earlier_signatures(changes, result)
    return result


def _dispensable_tables(new: ir.Program) -> set[str]:
    """Return the stored tables that a program may drop with their rows."""
    lines = (line for line in new.intents if line.kind == "forgets")
    return {*FEATURE_TABLES, *(name for line in lines for name in line.collections)}


def _earlier_signatures(
    changes: Sequence[tuple[str, SignatureChange]], tables: Tables
) -> list[Row]:
    """Return the rows of EARLIER, with the signatures that the operations had until now."""
    found: list[Any] = [*tables[EARLIER]]
    number = 1 + max((number for _, number, _, _ in found), default=0)
    time = max((time for (time,) in cast("Any", tables[TIME])), default=0.0)
    has_keys = _has_idempotency_keys(tables)
    for name, change in changes:
        if change.has_recoverable_ids or has_keys:
            found.append((name, number, time, change.stored_text))
        else:  # no remembered call id needs the old signatures
            found = [row for row in found if row[0] != name]
    return found


def _has_idempotency_keys(tables: Tables) -> bool:
    """Return whether a service remembers any idempotency key that a caller gave."""
    return bool(select_rows(tables.get(BATCHES, ()), [Comparison(0, "==", True)]))


def check_upgrade(
    old: ir.Program, new: ir.Program, path: Path, tables: Tables | None = None
) -> None:
    """Raise UpgradeRefused if the old program may write rows that do not fit the new one.

    This is checked in advance, because a replica runs the old program until the log switches, and
    then it is too late to refuse.  `tables` tell whether the new program has run before, which may
    make this a rollback.
    """
    tables = tables or {}
    try:
        _check_schemas(
            with_tables_of(new, old) if is_rollback(old, new, tables) else old, new, path
        )
    except UpgradeRefused as refusal:
        _refuse_if_any([*_rollback_obstacles(old, new, tables), *refusal.problems], path)


def _rollback_obstacles(old: ir.Program, new: ir.Program, tables: Tables) -> Iterator[str]:
    """Yield why the service cannot roll back to `new`, although that version has run before."""
    if has_run_before(old, new, tables) and (
        reasons := [*dict.fromkeys(rollback_obstacles(new, old))]
    ):
        yield Message(
            f"this version has run before, but the way back to it is closed: {'; '.join(reasons)}",
            f"correct the later version instead, or restore a backup: see {GUIDE}",
        )


def _check_schemas(old: ir.Program, new: ir.Program, path: Path) -> None:
    if new_migrations(old, new) and CLOSING not in durable_tables(old):
        why = (
            "its stored rules cannot try a migration\n"
            "  help: first upgrade to this release without the migration, and then add it"
        )
        _refuse_if_any([why], path)
    calls = [*call_incompatibilities(old, new), *operations_with_rerouted_retries(old, new)]
    calls += [*edited_migrations(old, new), *misleading_migrations(old, new)]
    calls += unchosen_calls(old, new)
    try:
        old = migrated_program(old, new)
    except UpgradeRefused as refusal:
        _refuse_if_any([str(refusal), *calls], path)
    before, after = durable_tables(old), durable_tables(new)
    sources = {name: former_table_name(table, before) for name, table in after.items()}
    written = {rule.head for rule in old.rules}
    problems = [*_all_incompatibilities(old, new), *changed_windows(old, new)]
    problems += [
        _missing_table_message(
            old,
            new,
            before[name],
            "the old rules write to it",
            "keep it in this version, without these rules",
        )
        for name in sorted(before.keys() - sources.values() - _dispensable_tables(new))
        if name in written
    ]
    problems += [
        f"{name} has another key, so several rows may have the same one\n  help: keep the old key"
        + migration_help(before[source])
        for name, source in sources.items()
        if source in before and not keeps_key(before[source], after[name])
    ]
    _refuse_if_any([*problems, *repartitioning_errors(old, new), *calls], path)


def data_loss_problems(old: ir.Program, new: ir.Program, tables: Tables) -> Iterator[str]:
    """Yield a problem for each piece of stored data that the new program would lose.

    It may lose remembered idempotency keys, digits of numbers, or rows that a rollback has hidden.
    """
    goes_back = is_rollback(old, new, tables)
    yield from hidden_row_conflicts(old, new, tables, goes_back)
    if goes_back:
        return
    if (forgotten := [*unrecognised_retries(old, new)]) and _has_idempotency_keys(tables):
        yield from forgotten
    # Tables that a migration declares are left out here, because its trial checks them.
    declared = {
        stored_name(table.name)
        for migration in new_migrations(old, new)
        for table in old_tables(migration)
    }
    yield from rounding_problems(
        old, new, {name: tables[name] for name in tables.keys() - declared}
    )


def check_no_rows_lost(old: ir.Program, new: ir.Program, store: Store) -> None:
    """Raise UpgradeRefused if the new program would lose something that a store has now."""
    _refuse_if_any([*data_loss_problems(old, new, store.lazy_rows())], store.path)


def check_migration_history(old: ir.Program, new: ir.Program, store: Store) -> None:
    """Raise UpgradeRefused if a migration makes the rows mean something else to the new program."""
    _refuse_if_any([*misreading_reasons(old, new, store.lazy_rows())], store.path)


def check_restore(old: ir.Program, new: ir.Program, tables: Tables) -> None:
    """Raise UpgradeRefused if the rows of a backup would mean something else to a program.

    Many versions may lie between `old` and `new`, and no client of the old version is left.  So
    names may differ between the two.
    """
    goes_back = is_rollback(old, new, tables)
    problems = [
        *misreading_reasons(old, new, tables),
        *hidden_row_conflicts(old, new, tables, goes_back),
    ]
    old = with_tables_of(new, old) if goes_back else old
    problems += state_incompatibilities(old, new, _has_idempotency_keys(tables))
    problems += operations_with_rerouted_retries(old, new) if _has_idempotency_keys(tables) else ()
    try:
        problems += repartitioning_errors(migrated_program(old, new, is_backup=True), new)
    except UpgradeRefused as refusal:
        problems += refusal.problems
    if problems:
        lines = ("the backup was written by another version of the program:", *problems)
        fix = "  help: or restore it with the version that wrote it"
        raise UpgradeRefused("\n".join((*lines, fix)), problems)


def _refuse_if_any(problems: Sequence[str], path: Path) -> None:
    if problems:
        text = "\n".join(dict.fromkeys(problems))
        text = f"{path} was written by another version of the program:\n{text}"
        raise UpgradeRefused(text, problems)


def _missing_table_message(
    old: ir.Program, new: ir.Program, table: ir.Collection, why: str, instead: str
) -> str:
    name = table.name
    module = name.partition(".")[0]
    origins = {rule.origin for rule in old.rules if rule.head.startswith(f"{module}.")}
    if origins and origins <= {ORDER, ATOMIC_COMMIT, OUTPUT_DEDUPLICATION}:
        is_queue = any(guard.scope == module and LOCAL_ORDER in guard.by for guard in old.guards)
        drain = "stop all input, let the old rules empty this queue, and try again. Or " * is_queue
        return Message(
            f"it lacks tables of the coordination that was inserted as `{module}`",
            f"{drain}keep the old rules, or " + MIGRATE,
        )
    if any(one.name == name and one.kind == "table" for one in new.collections) and not new.service:
        return Message(
            f"the table {name} is no longer durable, and {why}",
            f'keep it durable. To drop its rows instead, write `assume("forgets", {name})`',
        )
    return (
        f"the table {name} is gone, and {why}\n"
        f'  help: if it has a new name, declare it with `renamed="{name}"`. If not, {instead}'
        + migration_help(table)
    )


def _all_incompatibilities(old: ir.Program, new: ir.Program) -> list[str]:
    """Return why the rows of the old tables do not fit the new ones."""
    before = durable_tables(old)
    return [
        problem
        for table in durable_tables(new).values()
        for problem in find_incompatibilities(before.get(former_table_name(table, before)), table)
    ]
