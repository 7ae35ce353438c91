"""Compares the tables that the replicas of a new log take for equal.

Nodes that have run without that log may hold different rows.  Only their owner knows which are
right.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.ir.text import row_text
from bloomish.ir.walk import atoms_of
from bloomish.runtime.node.replica.divergence_checksums import log_written_tables
from bloomish.runtime.operate.migration.table_conversion import Rows
from bloomish.runtime.store.schema_compatibility import durable_tables

SHOWN = 20
"""How many keys an error lists."""


def copied_tables(program: ir.Program) -> list[ir.Collection]:
    """Return the durable tables that a snapshot copies, and that only logs write."""
    installed = {
        rule.head
        for rule in program.rules
        if any(atom.collection.endswith(".installed") for atom in atoms_of(rule))
    }
    tables = durable_tables(program)
    return [tables[name] for name in log_written_tables(program, installed & tables.keys())]


def equal_copies(program: ir.Program, nodes: Mapping[str, Rows], chosen: Collection[str]) -> Rows:
    """Return the copied tables of a role: those of its `chosen` node, or those that all have."""
    tables = copied_tables(program)
    names = [name for name in nodes if name in chosen] or [*nodes]
    if differences := [*_differences(tables, {name: nodes[name] for name in names})]:
        more = [f"and {len(differences) - SHOWN:,} more"] if len(differences) > SHOWN else []
        raise BloomishError(
            "\n".join((f"the copies of {', '.join(names)} differ:", *differences[:SHOWN], *more)),
            fix="nothing has changed. Name the one whose rows are right with `--from NODE`. The "
            "others then get its rows",
        )
    return {table.name: nodes[names[0]][table.name] for table in tables} if names else {}


def _differences(tables: Sequence[ir.Collection], nodes: Mapping[str, Rows]) -> Iterator[str]:
    for table in tables:
        held = [{*rows[table.name]} for rows in nodes.values()]
        differing = set().union(*held) - set.intersection(*held) if held else set()
        places = [at for at, column in enumerate(table.columns) if column.key]
        keys = {tuple(row[at] for at in places) if places else row for row in differing}
        yield from sorted(f"  {row_text(table.name, key)}" for key in keys)
