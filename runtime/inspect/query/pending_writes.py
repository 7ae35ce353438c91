"""Applies pending writes: a replica has answered their calls, but they are not in its log yet.

Only free calls, which need no coordination, have pending writes.  A query of the service sees these
writes, too: `analysis/services/compiler/base_and_pending_state.py` applies them with rules.
"""

from collections.abc import Callable, Sequence
from typing import Any

from bloomish import ir
from bloomish.ir.service_structure import SERVING, Written
from bloomish.ir.value_order import order_key
from bloomish.lattices.builtin_lattice_types import has_any
from bloomish.lattices.values import Values
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.evaluate.reference.relation import CollectionSchema
from bloomish.runtime.evaluate.row_selection import AMONG, Comparison, Selection

UNLOGGED = Selection(f"{SERVING}.unlogged")
"""Selects the pending writes.  Each row is (number, (table, kind of write, values...))."""


def tables_of_free_operations(service: Written) -> set[str]:
    """Return the tables that free operations write."""
    rules = (rule for name in service.service.free for rule in service.operation_rules(name))
    return {table for table, _ in filter(None, map(service.table_write_of_rule, rules))}


def base_selection(service: Written, wanted: Selection, spare: int) -> Selection:
    """Return the selection of stored rows that `wanted` needs, before pending writes apply.

    A limit is raised by `spare`, because pending writes may delete that many rows.
    """
    table, tests, limit = wanted
    if (
        table in service.counters
        or service.has_lattice_columns(table)
        or service.set_columns(table)
    ):
        tests = tuple(test for test in tests if test.column < service.key_size(table))
    return Selection(
        table, tests, None if limit is None or tests != wanted.tests else limit + spare
    )


def pending_key_selection(
    service: Written, table: str, unlogged: Sequence[Any]
) -> Selection | None:
    """Return a selection of stored rows that covers all keys of the pending writes.

    Return None if the types of the key columns allow no such selection.
    """
    keys = service.collections[table].columns[: service.key_size(table)]
    tests = tuple(
        Comparison(
            place, AMONG, frozenset(write[2 + place] for _, write in unlogged if write[0] == table)
        )
        for place, column in enumerate(keys)
        if isinstance(column.type, ir.Plain) and not has_any(column.type)
    )
    return Selection(table, tests) if tests else None


def apply_pending_writes(
    service: Written,
    table: str,
    base: list[Row],
    unlogged: Sequence[Any],
    values: Callable[[], Values],
) -> list[Row]:
    """Return a table's rows after the pending writes.  Each call's drops come before its puts."""
    writes = [(number, *write[1:]) for number, write in unlogged if write[0] == table]
    if not writes:
        return base
    schema = CollectionSchema(service.collections[table], values())
    size = service.key_size(table)
    rows: dict[object, Any] = {order_key(row[:size]): row for row in base}
    for _, kind, *cells in sorted(writes, key=lambda write: (write[0], _STAGES.index(write[1]))):
        if kind == "drop":
            rows.pop(order_key(tuple(cells)), None)
            continue
        if kind == "set":
            *named, place, value = cells
            if (old := rows.get(key := order_key(tuple(named)))) is not None:
                rows[key] = schema.row((*old[:place], value, *old[place + 1 :]))
            continue
        row: Any = schema.row(cells)
        key = order_key(row[:size])
        if kind == "add" and key in rows:
            row = (*row[:size], rows[key][size] + row[size])
        elif kind == "merge" and key in rows:
            row = schema.merge(rows[key], row)
        rows[key] = row
    return list(rows.values())


_STAGES = ("drop", "put", "add", "merge", "set")
