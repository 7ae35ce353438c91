"""Opens the store of a node whose program has changed since the file was written.

The file holds the program that wrote it.  If that program has other durable tables, their rows are
copied into a new file, which then replaces the old one.  New tables get the program's facts, and
new columns their defaults.  Nothing is dropped silently: what the new program cannot hold is a
reason to refuse the start.  A file of an older format is copied in the same way.
"""

from __future__ import annotations

import logging
import os
import re
import sqlite3
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import closing
from functools import lru_cache
from itertools import chain
from pathlib import Path

from bloomish import ir
from bloomish.ir.errors import BloomishError, counted
from bloomish.ir.json import from_json, stored_text
from bloomish.ir.meaning import forgotten_keys, misread, misread_calls
from bloomish.ir.service import FEATURE_TABLES, PENDING_CALLS, SERVING, moved_rows
from bloomish.ir.text import type_text
from bloomish.lattices.values import Misfit, Values
from bloomish.runtime.evaluator import Row
from bloomish.runtime.store.changes import pack_changes
from bloomish.runtime.store.database import FORMAT, META, PROGRAM, RELEASE
from bloomish.runtime.store.disk import sync_folder
from bloomish.runtime.store.errors import StoreError, is_locked, store_error
from bloomish.runtime.store.format2 import read_format_2
from bloomish.runtime.store.store import Store
from bloomish.runtime.store.tables import quoted, row_key
from bloomish.version import __version__

log = logging.getLogger("bloomish.store")

OFFERED = "offered"
"""The note with the versions of the program that a replica has offered to its log."""
WIDER = {("int", "float"), ("int", "Decimal")}
"""Plain types whose values also fit another type."""


class UpgradeRefused(StoreError):
    """The new program cannot hold the data of the old one; the text says what to do."""


def saved_note(path: Path, name: str) -> str:
    """Return a note of a closed store, or "" if there is none or the file is damaged.

    Raise StoreError if another process uses the store.
    """
    if not path.exists():
        return ""
    select = f"SELECT value FROM {quoted(META)} WHERE name = ?"
    try:
        uri = f"{path.absolute().as_uri()}?mode=ro"
        with closing(sqlite3.connect(uri, timeout=1.0, uri=True)) as db:
            found = db.execute(select, (name,)).fetchone()
    except sqlite3.Error as fault:
        if is_locked(fault):
            raise store_error(path, fault) from fault
        return ""  # `Store` says what is wrong with the file
    return str(found[0]) if found else ""


def is_format_2(path: Path) -> bool:
    """Return whether a store has the format before the present one."""
    return saved_note(path, "format") == "2"


def _refuse_newer(path: Path) -> None:
    """Raise StoreError if a later release has opened a store.  Its data may mean something else."""

    def numbers(text: str) -> list[int]:
        return [int(number) for number in re.findall(r"\d+", text)[:3]]

    release, format_ = saved_note(path, RELEASE), saved_note(path, "format")
    is_newer = numbers(release) > numbers(__version__)
    if is_newer or numbers(format_) > numbers(FORMAT):
        raise StoreError(
            f"{path} was written by {f'bloomish {release}' if is_newer else 'a newer release'} "
            f"(format {format_}), and this is bloomish {__version__} (format {FORMAT})\n"
            "  help: install that release, or a later one"
        )


def saved_program(path: Path) -> ir.Program | None:
    """Return the program that wrote a store, or None if the file does not tell."""
    _refuse_newer(path)
    return _program_in(saved_note(path, PROGRAM))


@lru_cache(1)  # a start asks several times
def _program_in(text: str) -> ir.Program | None:
    try:
        program = from_json(text) if text else None
    except BloomishError:
        return None
    return program if isinstance(program, ir.Program) else None


def open_store(
    path: Path,
    address: str,
    program: ir.Program,
    values: Values,
    own: Sequence[ir.Collection] = (),
) -> Store:
    """Open the store of a node, after copying it if the durable tables have changed."""
    if is_format_2(path):
        _migrate(path, address, program, values, own)
    _refuse_newer(path)
    text = saved_note(path, PROGRAM)
    saved = None if text == stored_text(program) else _program_in(text)
    if saved is not None and _layout(saved) == _layout(program):
        _refuse(_all_misfits(saved, program), path)  # equal types may have other names
    elif saved is not None:
        old = Store(path, address, saved, values, own)
        number, notes, tables = old.number, old.notes(), old.tables()
        old.close()
        rows = None if tables is None else upgraded(saved, program, tables, values, path)
        replace_store(path, address, program, values, own, rows, number, notes)
    return Store(path, address, program, values, own)


def _migrate(
    path: Path, address: str, program: ir.Program, values: Values, own: Sequence[ir.Collection]
) -> None:
    """Replace a store of format 2.  Until the last step, its own release can still open it."""
    log.warning("%s: migrating from format 2 to format %s", path, FORMAT)
    old = read_format_2(path, program)
    try:
        rows = upgraded(old.program, program, old.rows, values, path) if old.number else None
    except Misfit as fault:
        raise UpgradeRefused(
            f"{path} was written by another version of the program: {fault}\n"
            "  help: start the program that wrote it once, and change it afterwards"
        ) from fault
    try:
        # SQLite would apply the log of the old file to the new one.  This moves it into the file.
        with closing(sqlite3.connect(path, timeout=1.0)) as db:
            db.execute("PRAGMA journal_mode = DELETE")
    except sqlite3.Error as fault:
        raise store_error(path, fault) from fault
    if not old.number:
        path.with_suffix(".mark").unlink(missing_ok=True)  # the new file has another commit 0
    replace_store(path, address, program, values, own, rows, old.number, {})


def replace_store(
    path: Path,
    address: str,
    program: ir.Program,
    values: Values,
    own: Sequence[ir.Collection],
    rows: Mapping[str, Sequence[Row]] | None,
    number: int,
    notes: Mapping[str, str],
) -> None:
    """Replace a store by one with these rows; a crash leaves the old one or the new one.

    If `rows` is None, the store stays new, so the first tick of its node inserts the facts.
    """
    fresh = path.with_name(f"{path.stem}.new.sqlite")
    for leftover in path.parent.glob(f"{path.stem}.new.*"):
        leftover.unlink()
    new = Store(fresh, address, program, values, own, number)
    if rows is not None:
        new.apply(pack_changes({name: ([], added) for name, added in rows.items()}))
        new.commit()
    for name, text in notes.items():
        new.set_note(name, text)
    new.close()
    if set(path.parent.glob(f"{path.stem}.new.*")) != {fresh, new.marker_path}:
        # Some rows are still in a journal or in SQLite's log.  A rename would leave them behind.
        raise StoreError(
            f"{fresh}: not all rows could be written to it, so {path.name} stays as it was\n"
            "  help: if the disk is full, free some space.  Then try again"
        )
    if not number:
        # A file that is lost or damaged leaves its log and journals.  A start might replay them.
        for pattern in (f"{path.name}-*", f"{path.stem}.[12].journal"):
            for leftover in path.parent.glob(pattern):
                leftover.unlink()
    # The old marker names an earlier commit than the new file has, so it fits both files.
    os.replace(fresh, path)
    os.replace(new.marker_path, path.with_suffix(".mark"))
    sync_folder(path.parent)


def _durable(program: ir.Program) -> dict[str, ir.Collection]:
    return {c.name: c for c in program.collections if c.kind == "table" and c.durable}


def _layout(program: ir.Program) -> list[tuple[str, tuple[ir.Column, ...]]]:
    """Return what the file of a program depends on."""
    return [(name, table.columns) for name, table in _durable(program).items()]


def upgraded(
    old: ir.Program,
    new: ir.Program,
    tables: Mapping[str, Sequence[Row]],
    values: Values,
    path: Path,
) -> dict[str, Sequence[Row]]:
    """Return the rows of the new program's tables.  Raise UpgradeRefused if some do not fit."""
    before, after = _durable(old), _durable(new)
    sources = {name: _old_name(table, before) for name, table in after.items()}
    problems = _all_misfits(old, new)
    for name in before.keys() - sources.values() - FEATURE_TABLES:
        if tables.get(name):
            has = f"has {counted(len(tables[name]), 'row')}"
            problems.append(_gone(name, has, "let the old program delete the rows first"))
    _refuse(problems, path)
    if PENDING_CALLS not in after and (lost := tables.get(PENDING_CALLS)):
        log.warning(  # only an older copy of a disk, or a replica that was removed by force
            "%s: the log has changed its version, and may lack these free calls: %s\n"
            "  help: repeat them with their keys",
            path,
            ", ".join(str(id_) for _, _, id_, *_ in lost),
        )
    result = {name: rows for name, rows in tables.items() if name not in before}
    for name, source in sources.items():
        result[name] = (
            _converted(before[source], after[name], tables.get(source, ()), values)
            if source in before
            else first_rows(new, after[name], values)
        )
    return result


def first_rows(program: ir.Program, table: ir.Collection, values: Values) -> list[Row]:
    """Return the rows that a table has at a first start.  Facts with the same key merge."""
    key = row_key(table)
    merges = [
        values.operations(column.type).merge if isinstance(column.type, ir.Lattice) else None
        for column in table.columns
    ]
    given = [f.rows for f in program.facts if f.collection == table.name and f.at is None]
    rows: dict[object, Row] = {}
    for row in chain.from_iterable(given):
        cells = zip(merges, rows.get(key(row), row), row, strict=True)
        rows[key(row)] = tuple(merge(old, new) if merge else new for merge, old, new in cells)
    return list(rows.values())


def check_upgrade(old: ir.Program, new: ir.Program, path: Path) -> None:
    """Raise UpgradeRefused if the old program may write rows that do not fit the new one.

    A replica goes on with the old program for a while.  After that, it is too late to refuse.
    """
    before, after = _durable(old), _durable(new)
    sources = {name: _old_name(table, before) for name, table in after.items()}
    written = {rule.head for rule in old.rules}
    problems = _all_misfits(old, new)
    problems += [
        _gone(name, "the old rules write to it", "keep it in this version, without these rules")
        for name in sorted(before.keys() - sources.values() - FEATURE_TABLES)
        if name in written
    ]
    problems += [
        f"{name} has another key, so several rows may have the same one\n  help: keep the old key"
        for name, source in sources.items()
        if source in before and not _keeps_key(before[source], after[name])
    ]
    _refuse([*problems, *moved_rows(old, new), *misread_calls(old, new)], path)


def check_keys(old: ir.Program, new: ir.Program, store: Store, path: Path) -> None:
    """Raise UpgradeRefused if callers give idempotency keys, and the new program forgets some."""
    if problems := [*forgotten_keys(old, new)]:
        batches = (store.rows() or {}).get(f"{SERVING}.batches", ())
        if any(given for given, *_ in batches):
            _refuse(problems, path)


def _refuse(problems: Sequence[str], path: Path) -> None:
    if problems:
        text = "\n".join(dict.fromkeys(problems))
        raise UpgradeRefused(f"{path} was written by another version of the program:\n{text}")


def _gone(name: str, why: str, instead: str) -> str:
    return (
        f"the table {name} is gone, and {why}\n"
        f'  help: if it has a new name, declare it with `renamed="{name}"`. If not, {instead}'
    )


def _old_name(table: ir.Collection, before: Collection[str]) -> str:
    """Return what the old program calls a table; a module's tables keep the module's path."""
    path, dot, _ = table.name.rpartition(".")
    return f"{path}{dot}{table.was}" if table.was and table.name not in before else table.name


def _sources(old: ir.Collection, new: ir.Collection) -> list[ir.Column | None]:
    """Return the old column that fills each new column, or None if there is none."""
    columns = {column.name: column for column in old.columns}
    # Later versions may still declare a new name, but the column must not be renamed again.
    done = {(column.name, column.was) for column in old.columns}
    renamed = {
        column.name: columns.pop(column.was)
        for column in new.columns
        if column.was in columns and (column.name, column.was) not in done
    }
    columns |= renamed
    return [columns.get(column.name) for column in new.columns]


def _keeps_key(old: ir.Collection, new: ir.Collection) -> bool:
    """Return whether rows with different keys still have different keys."""
    pairs = zip(new.columns, _sources(old, new), strict=True)
    keys = {source for column, source in pairs if column.key}
    return not keys or keys >= {column for column in old.columns if column.key} != set()


def _all_misfits(old: ir.Program, new: ir.Program) -> list[str]:
    """Return why the rows of the old tables do not fit the new ones."""
    before = _durable(old)
    return [
        problem
        for table in _durable(new).values()
        for problem in _misfits(before.get(_old_name(table, before)), table)
    ]


def _misfits(old: ir.Collection | None, new: ir.Collection) -> Iterator[str]:
    """Yield why the rows of a table do not fit its new columns."""
    if old is None:
        return
    sources = _sources(old, new)
    for column, source in zip(new.columns, sources, strict=True):
        type_ = type_text(column.type)
        if source is None and not column.default:
            yield (
                f"{new.name} has a new column `{column.name}` without a default\n"
                f"  help: write `{column.name}=Default({type_}, ...)` or, if it had another name, "
                f'`{column.name}=Renamed({type_}, "...")`'
            )
        elif source is not None and not _fits(source.type, column.type):
            yield (
                f"the column `{column.name}` of {new.name} was {type_text(source.type)}, and is "
                f"{type_}\n  help: declare a new column with another name and a default"
            )
        elif source is not None:
            yield from misread(source.type, column.type)
    for name in (column.name for column in old.columns if column not in sources):
        yield (
            f"the column `{name}` of {new.name} is gone\n"
            "  help: keep it, or export the data and import it without the column"
        )


def _fits(old: ir.Type, new: ir.Type) -> bool:
    """Return whether a new type has all values of an old one."""
    match old, new:
        case _ if new in (old, ir.Plain("Any")):
            return True
        case ir.Plain("Any"), ir.Plain("List", python=""):
            return True  # earlier releases read `tuple[T, ...]` as `Any`
        case ir.TupleOf(before), ir.TupleOf(after):
            return len(before) == len(after) and all(map(_fits, before, after))
        case ir.Lattice(name, before), ir.Lattice(same, after) if name == same:
            return all(map(_fits, before, after))
        case ir.Plain(name, was), ir.Plain(same, inner) if name == same and was and inner:
            return _fits(was, inner)
        case _, ir.Plain("Optional", inner) if inner:
            return _fits(old, inner)
        case ir.Plain(), ir.Plain() if new.choices:
            return bool(old.choices) and set(old.choices) <= set(new.choices)
        case ir.Plain(), ir.Plain():
            return (old.name, new.name) in WIDER or (old.name == new.name and bool(old.choices))
    return False


def _converted(
    old: ir.Collection, new: ir.Collection, rows: Sequence[Row], values: Values
) -> list[Row]:
    """Return rows of an old table with the columns of the new one."""
    sources = [None if one is None else old.columns.index(one) for one in _sources(old, new)]
    forms = [values.conform(column.type) for column in new.columns]
    try:
        converted = [
            tuple(
                form(column.default[0] if place is None else row[place])
                for form, column, place in zip(forms, new.columns, sources, strict=True)
            )
            for row in rows
        ]
    except Misfit as misfit:
        raise UpgradeRefused(
            f"a row of {new.name} does not fit its columns: {misfit}\n"
            "  help: declare that column as `Any`"
        ) from None
    keys = [place for place, column in enumerate(new.columns) if column.key]
    if keys and len({tuple(row[place] for place in keys) for row in converted}) < len(converted):
        raise UpgradeRefused(
            f"several rows of {new.name} have the same key now\n"
            "  help: keep the old key, or let the old program delete rows first"
        )
    return converted
