"""Writes the durable tables of a stopped node as text, and reads them back.

Each line is a row as JSON, so any tool can change the data between two versions of a program:

    {"table": "stock", "row": {"item": "nut", "amount": 3}}

Protocols keep their promises, such as votes, in tables.  So an export has all tables, and a node
must import its own export.  Only the key of a service's secrets stays in the store.
"""

import json
import re
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import closing, nullcontext
from hashlib import blake2b
from pathlib import Path
from types import MappingProxyType
from typing import Any

from bloomish import ir
from bloomish.earlier_releases.format_2 import read_format_2
from bloomish.ir.errors import BloomishError
from bloomish.ir.json import decode_value, encode_value
from bloomish.ir.migrations import FINISHED, declared_migrations
from bloomish.ir.rollback_hidden_data import hidden_parts
from bloomish.ir.service_structure import (
    AUDITED,
    FEATURE_TABLES,
    FEED_ORIGIN,
    PENDING_CALLS,
    SECRET_KEY,
    SERVING,
    STORED_TIME,
    VALIDATED,
    VERSION,
    Written,
)
from bloomish.ir.text import row_text
from bloomish.lattices.values import Values, ValueTypeError
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.input.record_splitting import json_records
from bloomish.runtime.store.errors import OTHER_PLAN
from bloomish.runtime.store.migration_history import misreading_reasons
from bloomish.runtime.store.migrations import Tables
from bloomish.runtime.store.schema_compatibility import initial_rows
from bloomish.runtime.store.scratch_copy import scratch_copy
from bloomish.runtime.store.sql_tables import row_key
from bloomish.runtime.store.store import Store
from bloomish.runtime.store.upgrade import (
    OFFERED,
    is_format_2,
    replace_store,
    saved_program,
)
from bloomish.runtime.trace.secret_key_redaction import redact_keys
from bloomish.targets.python_reference_lookup import find_externals

RIGHTS = f"{SERVING}.rights"
LAST_EDIT = f"{SERVING}.last_edit"
_INSERTED = re.compile(r"(order|turn|serial|commit|seal|voice)([\d_]\w*)?\.")
"""Matches the tables of the mechanisms that a plan inserts."""
_ANY_TEXT = "surrogatepass"


class BadRows(BloomishError):
    """The text does not hold the rows of this program."""


def export_rows(
    path: Path, own: Sequence[ir.Collection], running: ir.Program | None = None
) -> Iterator[str]:
    """Yield a line for each row of a store.

    A store of format 2 lacks its column types, so they are taken from the program `running`.
    """
    program = saved_program(path)
    if is_format_2(path):
        old = read_format_2(path, running)
        program = old.program
        tables = old.rows
    elif program is None:
        raise BloomishError(f"{path}: this is no store of a node, or it was never written")
    else:
        values = stored_program_values(program)
        with (
            scratch_copy(path) as copy,
            closing(Store(copy, path.stem, program, values, own)) as store,
        ):
            tables = store.tables() or {}
    has_key = any(collection.name == SECRET_KEY for collection in program.collections)
    for table in _exported_tables(program, own):
        if table.name in (SECRET_KEY, STORED_TIME):
            continue
        for row in tables.get(table.name, ()):
            cells = {
                column.name: encode_value(value)
                for column, value in zip(table.columns, row, strict=True)
            }
            entry: dict[str, object] = {"table": table.name, "row": cells}
            if table.name == FEED_ORIGIN:
                entry["digest"] = _feed_digest(program, tables)
            elif table.name == VALIDATED:
                entry["digest"] = _invariant_digest(program, tables, str(row[0]))
            elif table.name == AUDITED:
                entry["digest"] = _invariant_digest(program, tables)
            line = json.dumps(entry, ensure_ascii=False)
            if has_key and table.name.startswith(f"{SERVING}."):
                line = redact_keys(line.encode(errors=_ANY_TEXT)).decode(errors=_ANY_TEXT)
            yield line


def _feed_digest(program: ir.Program, tables: Tables) -> str:
    """Return a hash of the rows in the tables of the change feed."""
    return _rows_digest(tables, program.service.feed if program.service else ())


def _invariant_digest(program: ir.Program, tables: Tables, *invariants: str) -> str:
    """Return a hash of the rows that some invariants read; by default, all invariants."""
    assert program.service and program.service.source
    service = Written(program.service.source)
    read = map(service.base_tables, invariants or service.invariants)
    return _rows_digest(tables, set[str]().union(*read))


def _rows_digest(tables: Tables, names: Iterable[str]) -> str:
    """Return a hash of the rows in some tables, whatever their order."""
    texts = (
        json.dumps([name, encode_value(row)]) for name in names for row in tables.get(name, ())
    )
    total = sum(int.from_bytes(blake2b(text.encode(), digest_size=16).digest()) for text in texts)
    return f"{total:x}"


def import_rows(
    path: Path,
    program: ir.Program,
    own: Sequence[ir.Collection],
    lines: Iterable[str],
    changes: Mapping[str, Callable[[Row], Row]] = MappingProxyType({}),
    allow_empty: bool = True,
    is_backup: bool = False,
    new_notes: Mapping[str, str] = MappingProxyType({}),
    dry_run: bool = False,
) -> int:
    """Replace the content of a store by the rows of a text.  Return how many there are.

    `changes` maps a table to a function that changes each of its rows.  The escrow rights of a
    backup are not checked, because a restore ends them.
    """
    values = stored_program_values(program)
    rows, digests = _parse_export(
        {table.name: table for table in _exported_tables(program, own)}, values, lines
    )
    if not (allow_empty or any(rows.values())):
        raise BadRows(
            f"there are no rows to import, so {path} is left as it is",
            fix="to delete all its rows, add `--allow-empty`",
        )
    finished = {name for name, _ in rows.get(FINISHED, ())}
    lacking = [
        migration.name
        for migration in declared_migrations(program)
        if migration.name not in finished
    ]
    if lacking and any(rows.values()):
        raise BadRows(
            f"these rows have not been through the migration `{lacking[0]}`, and an export "
            "does not say which shape its tables have",
            fix="restore it with the version that "
            "wrote it, and upgrade afterwards; or restore a backup instead",
        )
    if any(rows.values()):
        if problems := "\n".join(misreading_reasons(None, program, rows)):
            raise BadRows(problems)
        _check_hidden_tables(program, rows)
        rows |= _added_tables(program, values, rows)
    for name, change in changes.items():
        rows[name] = [change(row) for row in rows.get(name, ())]
    if not is_backup:
        _check_escrow_rights(program, rows)
    number = 0
    notes = {}
    saved = saved_program(path)
    if saved is not None:
        with (
            scratch_copy(path) if dry_run else nullcontext(path) as opened,
            closing(Store(opened, path.stem, saved, values, own)) as old,
        ):
            number = old.last_commit
            notes = old.notes()
            notes.pop(OFFERED, None)  # the rows are for this version alone
            if SECRET_KEY in rows and not is_backup:  # no export has it
                rows[SECRET_KEY] = list(old.lazy_rows().get(SECRET_KEY, ()))
            if rows.get(FEED_ORIGIN):
                digests[FEED_ORIGIN].add(_feed_digest(program, old.lazy_rows()))
    if rows.get(FEED_ORIGIN) and digests[FEED_ORIGIN] != {_feed_digest(program, rows)}:
        rows[FEED_ORIGIN] = []  # the feed has no changes for these rows, so all cursors must end
    if VALIDATED in rows:  # no invariant has checked the rows that the user has edited
        rows[VALIDATED] = [
            row
            for row in rows[VALIDATED]
            if _invariant_digest(program, rows, str(row[0])) in digests[VALIDATED]
        ]
    if rows.get(AUDITED) and digests[AUDITED] != {_invariant_digest(program, rows)}:
        rows[AUDITED] = []
    if not dry_run:
        replace_store(path, path.stem, program, values, own, rows, number, {**notes, **new_notes})
    return sum(map(len, rows.values()))


def _check_hidden_tables(program: ir.Program, rows: Tables) -> None:
    """Raise BadRows if a program declares a table or a column that a rollback has hidden.

    Only an upgrade through the log brings hidden data back, and an import does not.
    """
    declared = {
        collection.name: {column.name for column in collection.columns}
        for collection in _exported_tables(program, ())
    }
    for name, part in hidden_parts(rows).items():
        names = {column.name for column in part.shape.columns}
        if name in declared and (part.is_table or names & declared[name]):
            raise BadRows(
                f"a rollback has hidden {part} in these rows, and this version would not get it",
                fix="use the version that wrote them, and upgrade afterwards",
            )


def _check_escrow_rights(program: ir.Program, rows: Mapping[str, Sequence[Any]]) -> None:
    """Raise BadRows if replicas may take more from a counter than it has."""
    versions = (row for facts in program.facts if facts.collection == VERSION for row in facts.rows)
    edits = "".join(f"/{id_}" for _, id_ in rows.get(LAST_EDIT, ()))
    generation = {f"{version}{edits}" for (version,) in versions}
    held = Counter[Any]()
    for key, _, name, _, amount in rows.get(RIGHTS, ()):
        held[key] += amount * (name in generation)
    counters = {name for name, *_ in held}
    left = {(name, *key): value for name in counters for *key, value in rows.get(name, ())}
    for key, amount in (+held).items():
        if left.get(key, 0) < amount:
            raise BadRows(
                f"replicas hold escrow rights to {amount} of "
                f"{row_text(key[0], (*key[1:], left.get(key, 0)))}, so they could take too much",
                fix="import the counter as it was exported, and then change it with "
                "`bloomish exec STATEMENT --yes`",
            )


def _added_tables(
    program: ir.Program, values: Values, rows: Mapping[str, Sequence[Row]]
) -> dict[str, list[Row]]:
    """Return the facts of the tables that the exporting program did not have.

    A table with facts is never empty unless a rule deletes from it.  So if the imported text has no
    row of such a table, a later release or a later version of the program has added the table.
    """
    emptied = {rule.head for rule in program.rules if rule.op == "<-"}
    return {
        table.name: initial_rows(program, table, values)
        for table in _exported_tables(program, ())
        if not rows[table.name] and table.name not in emptied
    }


def stored_program_values(program: ir.Program) -> Values:
    """Return the values of a stored program, with the lattices that can be imported."""
    externals = find_externals(program)
    return Values(program.lattices, externals.lattices if externals is not None else {})


def _exported_tables(program: ir.Program, own: Sequence[ir.Collection]) -> Iterator[ir.Collection]:
    yield from (
        collection
        for collection in program.collections
        if collection.kind == "table" and collection.durable
    )
    yield from own


def _parse_export(
    tables: Mapping[str, ir.Collection], values: Values, lines: Iterable[str]
) -> tuple[dict[str, list[Row]], defaultdict[str, set[str]]]:
    """Return the rows of a text, and the digests that the lines of each table state."""
    digests = defaultdict[str, set[str]](set)
    keys = {name: row_key(table) for name, table in tables.items()}
    found: dict[str, dict[object, Row]] = {name: {} for name in tables}
    for number, name, cells, digest in _parse_entries(lines):
        if digest:
            digests[name].add(str(digest))
        if name not in tables and name in FEATURE_TABLES and name != PENDING_CALLS:
            continue  # an export may have these tables although the service lacks their feature
        if name not in tables and (name == PENDING_CALLS or _INSERTED.match(name)):
            raise BadRows(
                f"line {number}: {name} belongs to another plan. Without the tables of that plan, "
                "acknowledged rows may be lost",
                fix=OTHER_PLAN,
            )
        if name not in tables:
            raise BadRows(
                f"line {number}: the program has no durable table {name!r}; it has: "
                f"{', '.join(sorted(tables))}",
                fix="change or leave out the lines of tables that are gone",
            )
        try:
            table = tables[name]
            row = _parse_row(table, values, cells)
            if found[table.name].setdefault(keys[table.name](row), row) != row:
                raise ValueError(
                    f"an earlier row of {table.name} has the same key\n"
                    "  help: leave out one of the two, or change its key"
                )
        except (ValueError, TypeError, RecursionError, BloomishError) as fault:
            raise BadRows(f"line {number}: {fault}") from fault
    return {name: list(rows.values()) for name, rows in found.items()}, digests


def _parse_entries(lines: Iterable[str]) -> Iterator[tuple[int, str, dict[str, Any], object]]:
    """Yield (line, table, cells, digest) for each row.  Also accept arrays, as `jq` writes them."""
    for number, value, fault in json_records(enumerate(lines, 1)):
        entries = value if isinstance(value, list) else [value]
        for entry in entries:
            match entry:
                case {"table": str(name), "row": dict(cells)}:
                    yield number, name, cells, entry.get("digest")
                case _:
                    what = fault or 'a row must look like {"table": "stock", "row": {"amount": 3}}'
                    raise BadRows(f"line {number}: {what}")


def _parse_row(table: ir.Collection, values: Values, cells: dict[str, Any]) -> Row:
    """Return the row of a table; a column that is missing gets its default."""
    row = []
    for column in table.columns:
        if column.name in cells:
            value = decode_value(cells.pop(column.name))
        elif column.default:
            value = column.default[0]
        else:
            raise ValueError(f"the row of {table.name} has no `{column.name}`")
        try:
            row.append(values.conform(column.type)(value))
        except ValueTypeError as fault:
            raise ValueError(f"`{column.name}` of {table.name}: {fault}") from fault
    if cells:
        raise ValueError(f"{table.name} has no column `{next(iter(cells))}`")
    return tuple(row)
