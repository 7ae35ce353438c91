"""Converts the tables of a drained node to those of another plan.

Logs, queues and commits are empty, so they begin anew.  All other tables keep their rows.  A row
that the new plan cannot hold is a reason to refuse the migration.
"""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass

from bloomish import ir
from bloomish.ir.errors import BloomishError, Message, pluralize
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.node.replica.inserted_mechanisms import seal_wiring
from bloomish.runtime.node.replica.program_versions import Version
from bloomish.runtime.node.step.durable_delivery import OUTBOX
from bloomish.runtime.operate.migration.held_rows import (
    count_held,
    holding_tables,
    mechanism_tables,
)
from bloomish.runtime.operate.migration.seal_conversion import (
    ENDS,
    LOST_END,
    seal_table_kind,
    sealed_cells,
)
from bloomish.runtime.store.schema_compatibility import (
    convert_rows,
    durable_tables,
    find_incompatibilities,
    former_table_name,
    initial_rows,
)
from bloomish.runtime.store.window_compatibility import changed_windows

Rows = dict[str, list[Row]]
KEEP = "nothing has changed. The cluster can go on with its old data and its stored plan"


@dataclass(frozen=True)
class DrainedNode:
    """A node after the drain."""

    name: str
    source: ir.Program
    program: ir.Program
    tables: Mapping[str, Sequence[Row]]
    dropped: str
    """The store's note with the rows that the node has rejected, or ""."""

    def cells(self, table: ir.Collection) -> Iterator[dict[str, object]]:
        """Yield each row of a table by the names of its columns."""
        names = [column.name for column in table.columns]
        return (dict(zip(names, row, strict=True)) for row in self.tables.get(table.name, ()))


def new_tables(version: Version) -> Rows:
    """Return the durable tables of a node that has never run."""
    tables = durable_tables(version.program).values()
    return {table.name: initial_rows(version.program, table, version.values) for table in tables}


def converted_tables(
    old: DrainedNode, new: Version, absent: Set[str], warn: Callable[[str], None]
) -> Rows:
    """Return the durable tables of a node under a new plan.  Raise BloomishError for a loss."""
    for name in (OUTBOX.name, *holding_tables(old.program, old.source)):
        if count := count_held(old.tables.get(name, ()), absent):
            raise BloomishError(
                f"{old.name} still has {pluralize(count, 'row')} in {name}", fix=KEEP
            )
    for problem in map(Message.of, changed_windows(old.program, new.program)):
        raise BloomishError(
            f"{old.name} has open windows, which a new plan cannot take: {problem.what}",
            fix=f"{KEEP}. Or {problem.fix}",
        )
    after = durable_tables(new.program)
    before = durable_tables(old.program)
    successors = {former_table_name(table, before): table for table in after.values()}
    found = new_tables(new)
    emptied = mechanism_tables(old.program, old.source)
    for name, table in before.items():
        if name in emptied:
            continue
        if seal_table_kind(name):
            found |= _converted_seal(old, table, after, warn)
        elif successor := successors.get(name):
            for problem in map(Message.of, find_incompatibilities(table, successor)):
                raise BloomishError(f"{old.name}: {problem.what}", fix=problem.fix)
            rows = old.tables.get(name, ())
            found[successor.name] = [*convert_rows(table, successor, rows, new.values)]
        elif old.tables.get(name) and not _served_the_old_plan(name, old.source, new.program):
            raise BloomishError(f"the new rules have no table {name} for {old.name}", fix=KEEP)
    return found


def _column_names(table: ir.Collection) -> list[str]:
    return [column.name for column in table.columns]


def _served_the_old_plan(name: str, source: ir.Program, new: ir.Program) -> bool:
    """Return whether a table was inserted for a log or a seal, or was durable only for the plan."""
    if declared := next((one for one in source.collections if one.name == name), None):
        return not declared.durable
    is_of_a_seal = re.fullmatch(r"once_\w+\.fired", name) and not seal_wiring(new)
    return bool(is_of_a_seal or re.fullmatch(r"agreed_clock\d*|firings_\w+", name))


def _converted_seal(
    old: DrainedNode,
    table: ir.Collection,
    after: Mapping[str, ir.Collection],
    warn: Callable[[str], None],
) -> Rows:
    name = table.name
    rows = [sealed_cells(cells, after.get(name)) for cells in old.cells(table)]
    if None not in rows:
        return {name: [tuple(row.values()) for row in rows if row]} if name in after else {}
    if seal_table_kind(name) not in ENDS and (name in after or not _has_ended(old, table)):
        raise BloomishError(
            f"the new plan has no seal for the rows that {old.name} holds in {name}",
            fix=f"{KEEP}. To migrate it, first let all clients end their parts of that seal",
        )
    if seal_table_kind(name) in ENDS and name in after:
        warn(LOST_END.format(f"{name} of {old.name}"))
    return {}


def _has_ended(old: DrainedNode, table: ir.Collection) -> bool:
    """Return whether all rows in a seal's table have acted, because their parts have ended."""
    tables = durable_tables(old.program)
    path = table.name.rpartition(".")[0]
    ends = (tables.get(f"{path}.{kind}") for kind in ENDS)
    ended = [cells for end in ends if end for cells in old.cells(end)]
    columns = sorted({*_column_names(table)}.intersection(*ended))
    parts = {tuple(cells[column] for column in columns) for cells in ended}
    return all(tuple(cells[column] for column in columns) in parts for cells in old.cells(table))
