"""Writes the durable tables of a stopped node as text, and reads them back.

Each line is a row as JSON, so any tool can change the data between two versions of a program:

    {"table": "stock", "row": {"item": "nut", "amount": 3}}

Protocols keep promises in their tables.  So all tables are written, and a node gets back its own.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from types import MappingProxyType
from typing import Any

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.ir.json import decode_value, encode_value
from bloomish.ir.migrations import FINISHED, migrations_of
from bloomish.ir.service import FEATURE_TABLES, FEED_ORIGIN, PENDING_CALLS
from bloomish.lattices.values import Misfit, Values
from bloomish.runtime.evaluator import Row
from bloomish.runtime.input.records import json_records
from bloomish.runtime.store.format2 import read_format_2
from bloomish.runtime.store.migrations import Tables
from bloomish.runtime.store.shapes import first_rows
from bloomish.runtime.store.store import Store
from bloomish.runtime.store.tables import row_key
from bloomish.runtime.store.upgrade import (
    OFFERED,
    is_format_2,
    replace_store,
    saved_program,
)
from bloomish.targets.externals import find_externals


class BadRows(BloomishError):
    """The text does not hold the rows of this program."""


def export_rows(
    path: Path, own: Sequence[ir.Collection], running: ir.Program | None = None
) -> Iterator[str]:
    """Yield a line for each row of a store.  `running` tells the types of format 2."""
    program = saved_program(path)
    if is_format_2(path):
        old = read_format_2(path, running)
        program, tables = old.program, old.rows
    elif program is None:
        raise BloomishError(f"{path}: this is no store of a node, or it was never written")
    else:
        store = Store(path, path.stem, program, _values(program), own)
        tables = store.tables() or {}
        store.close()
    for table in _tables(program, own):
        for row in tables.get(table.name, ()):
            cells = {
                column.name: encode_value(value)
                for column, value in zip(table.columns, row, strict=True)
            }
            yield json.dumps({"table": table.name, "row": cells}, ensure_ascii=False)


def import_rows(
    path: Path,
    program: ir.Program,
    own: Sequence[ir.Collection],
    lines: Iterable[str],
    changes: Mapping[str, Callable[[Row], Row]] = MappingProxyType({}),
    allow_empty: bool = True,
) -> int:
    """Replace the content of a store by the rows of a text.  Return how many there are.

    `changes` has a function for each table whose rows must not stay as they are.
    """
    values = _values(program)
    rows = _parse({table.name: table for table in _tables(program, own)}, values, lines)
    if not (allow_empty or any(rows.values())):
        raise BadRows(
            f"there are no rows to import, so {path} is left as it is\n"
            "  help: to delete all its rows, add `--allow-empty`"
        )
    finished = {name for name, _ in rows.get(FINISHED, ())}
    lacking = [one.name for one in migrations_of(program) if one.name not in finished]
    if lacking and any(rows.values()):
        raise BadRows(
            f"these rows have not been through the migration `{lacking[0]}`, and an export "
            "does not say which shape its tables have\n  help: restore it with the version that "
            "wrote it, and upgrade afterwards; or restore a file of `bloomish backup`"
        )
    if any(rows.values()):
        rows |= _added_tables(program, values, rows)
    for name, change in changes.items():
        rows[name] = [change(row) for row in rows.get(name, ())]
    number, notes = 0, {}
    saved = saved_program(path)
    if saved is not None:
        old = Store(path, path.stem, saved, values, own)
        number, notes = old.number, old.notes()
        notes.pop(OFFERED, None)  # the rows are for this version alone
        if program.service and _differ(old.lazy_rows(), rows, program.service.feed):
            rows[FEED_ORIGIN] = []  # no change tells of these rows, so all cursors must end
        old.close()
    replace_store(path, path.stem, program, values, own, rows, number, notes)
    return sum(map(len, rows.values()))


def _differ(one: Tables, other: Tables, names: Iterable[str]) -> bool:
    return any({*one.get(name, ())} != {*other.get(name, ())} for name in names)


def _added_tables(
    program: ir.Program, values: Values, rows: Mapping[str, Sequence[Row]]
) -> dict[str, list[Row]]:
    """Return the facts of the tables that the exporting program did not have.

    A table with facts is never empty unless a rule deletes from it.  So if the text has no row of
    it, a later release or a later version of the program has added the table.
    """
    emptied = {rule.head for rule in program.rules if rule.op == "<-"}
    return {
        table.name: first_rows(program, table, values)
        for table in _tables(program, ())
        if not rows[table.name] and table.name not in emptied
    }


def _values(program: ir.Program) -> Values:
    externals = find_externals(program)
    return Values(program.lattices, externals.lattices if externals is not None else {})


def _tables(program: ir.Program, own: Sequence[ir.Collection]) -> Iterator[ir.Collection]:
    yield from (c for c in program.collections if c.kind == "table" and c.durable)
    yield from own


def _parse(
    tables: Mapping[str, ir.Collection], values: Values, lines: Iterable[str]
) -> dict[str, list[Row]]:
    keys = {name: row_key(table) for name, table in tables.items()}
    found: dict[str, dict[object, Row]] = {name: {} for name in tables}
    for number, name, cells in _entries(lines):
        if name not in tables and name in FEATURE_TABLES and name != PENDING_CALLS:
            continue  # earlier releases had these tables in every service
        if name not in tables:
            raise BadRows(
                f"line {number}: the program has no durable table {name!r}; it has: "
                f"{', '.join(sorted(tables))}\n"
                "  help: change or leave out the lines of tables that are gone"
            )
        try:
            table = tables[name]
            row = _row(table, values, cells)
            if found[table.name].setdefault(keys[table.name](row), row) != row:
                raise ValueError(
                    f"an earlier row of {table.name} has the same key\n"
                    "  help: leave out one of the two, or change its key"
                )
        except (ValueError, TypeError, RecursionError, BloomishError) as fault:
            raise BadRows(f"line {number}: {fault}") from fault
    return {name: list(rows.values()) for name, rows in found.items()}


def _entries(lines: Iterable[str]) -> Iterator[tuple[int, str, dict[str, Any]]]:
    """Yield line, table and cells of each row.  Tools such as `jq` also write arrays of rows."""
    for number, value, fault in json_records(enumerate(lines, 1)):
        for entry in value if isinstance(value, list) else [value]:
            match entry:
                case {"table": str(name), "row": dict(cells)}:
                    yield number, name, cells
                case _:
                    what = fault or 'a row must look like {"table": "stock", "row": {"amount": 3}}'
                    raise BadRows(f"line {number}: {what}")


def _row(table: ir.Collection, values: Values, cells: dict[str, Any]) -> Row:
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
        except Misfit as fault:
            raise ValueError(f"`{column.name}` of {table.name}: {fault}") from fault
    if cells:
        raise ValueError(f"{table.name} has no column `{next(iter(cells))}`")
    return tuple(row)
