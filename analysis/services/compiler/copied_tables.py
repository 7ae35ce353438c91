"""Connects the copied tables of a service to `programs/serving/partitions/copies.py`.

A group fetches the rows that differ in steps of 1 MiB.  An idle group asks again after a quarter of
the shortest bound, or after a minute.
"""

from hashlib import blake2b

from bloomish import ir
from bloomish.analysis.services.compiler.program_builder import (
    STR,
    ProgramBuilder,
    fresh_variables,
    make_atom,
    make_comparison,
    protocol_collection_name,
)
from bloomish.analysis.services.compiler.sets_in_any_columns import (
    with_set_marks,
    without_set_marks,
)
from bloomish.checks.partitioning import Partitioning
from bloomish.ir.service_structure import Written
from bloomish.ir.text import type_text
from bloomish.programs.serving.partitions.copies import LONGEST_PAUSE

_ROW = ir.Var("row")
REFRESHES = 4
"""How often a group asks for its copies within their shortest bound."""


def add_copies(out: ProgramBuilder, service: Written, keys: Partitioning) -> None:
    """Add the facts and rules for the copied tables, if the service has any."""
    bounds = dict(sorted(service.service.copied))
    if not bounds:
        return
    columns = [
        (table, column.name, column.key, type_text(column.type))
        for table in bounds
        for column in service.collections[table].columns
    ]
    digest = blake2b(repr(columns).encode(), digest_size=8).hexdigest()
    pause = min(min(bounds.values()) / REFRESHES, LONGEST_PAUSE)
    out.state("copy_shape", (" ".join(bounds), digest, pause))
    out.state("table_bound", *bounds.items())
    for name, reach in keys.reach.items():
        if reach.copies:
            out.state("copy_bound", (name, min(bounds[table] for table in reach.copies)))
        writes = filter(None, map(service.table_write_of_rule, service.operation_rules(name)))
        if any(table in bounds for table, _ in writes):
            out.state("writing_operation", (name,))
    for table in bounds:
        _add_table(out, service, table)


def _add_table(out: ProgramBuilder, service: Written, table: str) -> None:
    """Add the rules that report a table's rows, and replace them.  The feed does not see that."""
    columns = service.collections[table].columns
    row = fresh_variables("v", len(columns))
    stored = make_atom(table, *row)
    packed = ir.TupleExpr((ir.Const(table), *with_set_marks(row, columns)))
    out.add_rule(make_atom(protocol_collection_name("copied_row"), packed), stored)

    is_of_table = make_comparison("==", ir.Field(_ROW, 0, STR), ir.Const(table))
    values = without_set_marks(_ROW, columns, 1)
    size = service.key_size(table)
    out.add_rule(
        stored,
        make_atom(protocol_collection_name("removed_row"), _ROW),
        is_of_table,
        *(make_comparison("==", row[place], values[place]) for place in range(size)),
        stored,
        op="<-",
    )
    added = make_atom(protocol_collection_name("added_row"), _ROW)
    out.add_rule(make_atom(table, *values), added, is_of_table, op="<+")
