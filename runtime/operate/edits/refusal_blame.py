"""Finds the new rows that caused an edit's refusal, and the rows that an invariant may need."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from bloomish import ir
from bloomish.ir.service_structure import Written
from bloomish.ir.walk import atoms_of

Pattern = Mapping[int, Any]
"""The values of some columns, by column position."""


def suspect_row_patterns(
    service: Written, name: str, row: Sequence[Any]
) -> Iterator[tuple[str, Pattern]]:
    """Yield a (table, pattern) pair for the rows that may have caused a refusal.

    `row` is a row of the invariant `name`, or the conflicting key in the table `name`.
    """
    return _base_table_patterns(service, name, dict(enumerate(row)), ())


def _base_table_patterns(
    service: Written, name: str, known: Pattern, above: tuple[str, ...]
) -> Iterator[tuple[str, Pattern]]:
    if name in service.tables:
        yield name, known
    if name in above:
        return
    for rule in service.views.get(name, ()):
        values = {rule.args[place]: value for place, value in known.items()}
        if any(isinstance(arg, ir.Const) and arg.value != value for arg, value in values.items()):
            continue
        for atom in atoms_of(rule):
            pattern = {
                place: arg.value if isinstance(arg, ir.Const) else values[arg]
                for place, arg in enumerate(atom.args)
                if isinstance(arg, ir.Const) or arg in values
            }
            yield from _base_table_patterns(service, atom.collection, pattern, (*above, name))


def tables_that_may_resolve(service: Written, invariant: str) -> set[str]:
    """Return the tables in which a new row may resolve a violation of `invariant`."""
    return {
        table
        for rule in service.transitive_view_rules([invariant])
        for atom in atoms_of(rule)
        if atom.negated
        or any(isinstance(arg, ir.Aggregate) for arg in rule.args)
        or service.has_lattice_columns(rule.head)
        for table in service.base_tables(atom.collection)
    }


def grouping_columns(service: Written, invariant: str) -> dict[str, tuple[int, ...]]:
    """Return the columns by which to group the rows of each table that an invariant reads.

    Only rows with equal values in these columns need each other.  For "the postings of an entry sum
    to zero", the column is the entry.  Return an empty dict if there are no such columns.
    """
    marks = [object() for _ in service.collections[invariant].columns]
    for rule in service.transitive_view_rules([invariant]):
        read = {
            atom.collection
            for view_rule in service.transitive_view_rules([rule.head])
            for atom in atoms_of(view_rule)
        }
        has_constant = any(isinstance(arg, ir.Const) for arg in rule.args)
        if has_constant or service.has_lattice_columns(rule.head) or rule.head in read:
            return {}  # `suspect_row_patterns` does not find all rows behind such a rule
    found = [*suspect_row_patterns(service, invariant, marks)]
    shared = [mark for mark in marks if all(mark in pattern.values() for _, pattern in found)]
    columns: dict[str, tuple[int, ...]] = {}
    for table, pattern in found:
        places = tuple(next(at for at in pattern if pattern[at] is mark) for mark in shared)
        if not places or columns.setdefault(table, places) != places:
            return {}
    return columns
