"""Finds the durable lattice values that grow without bound.  Each change writes the whole value."""

from collections.abc import Iterable, Iterator

from bloomish import ir
from bloomish.analysis.rule_cost_note import CostNote
from bloomish.lattices.value_sizes import is_unbounded


def whole_value_notes(program: ir.Program, rules: Iterable[ir.Rule]) -> Iterator[CostNote]:
    """Yield a note for each such column that one of the `rules` merges into.

    A table without a key has all elements in one value.  With a key, the values may stay small.
    """
    merged = {rule.head for rule in rules if rule.op in ("<=", "<+")}
    for table in program.collections:
        if table.kind != "table" or not table.durable or table.name not in merged:
            continue
        has_key = any(column.key for column in table.columns)
        for column in table.columns:
            if is_unbounded(column.type):
                text = (
                    f"{table.name} writes the whole value of {column.name} to disk at each change"
                )
                fix = f"if {column.name} gets large, keep one row for each of its elements"
                yield CostNote(table.name, table.name, table.span, text, fix, not has_key)
