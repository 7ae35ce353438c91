"""Finds the durable lattice values that grow without bound, and are written whole each time."""

from collections.abc import Iterable, Iterator

from bloomish import ir
from bloomish.analysis.rule_cost_note import CostNote
from bloomish.lattices.value_sizes import is_unbounded

LAYERED = ("SetUnion", "ORSet")
"""The lattices that a store writes in layers: see `runtime/evaluate/changes.py`."""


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
            is_layered = isinstance(column.type, ir.Lattice) and column.type.name in LAYERED
            if is_unbounded(column.type) and not is_layered:
                text = (
                    f"{table.name} writes the whole value of {column.name} to disk at each change"
                )
                fix = f"if {column.name} gets large, keep one row for each of its elements"
                yield CostNote(table.name, table.name, table.span, text, fix, not has_key)
