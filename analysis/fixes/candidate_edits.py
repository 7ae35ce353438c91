"""Proposes edits that may settle a point of order.  Edits that keep the meaning come first.

Whether an edit helps is not decided here: `fix_verification.py` applies it and checks the program
again.
"""

from collections.abc import Iterator, Mapping, Sequence

from bloomish import ir
from bloomish.analysis.check_result import Edit, Fix, Point
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, RuleNode
from bloomish.analysis.fixes.acknowledgement_columns import full_row_ack_fixes
from bloomish.analysis.fixes.assumption_fixes import (
    fixed_value_fixes,
    key_declaration_fixes,
    non_negative_fixes,
)
from bloomish.analysis.fixes.declaration_edits import with_key, with_lattices
from bloomish.analysis.fixes.monotone_rewrites import (
    lattice_merge_fixes,
    threshold_test_fixes,
    tombstone_fixes,
)
from bloomish.ir.text import type_text

ColumnPosition = tuple[str, int]
"""A collection, and the number of one of its columns."""


def candidate_fixes(system: AnalysisGraph, point: Point) -> Iterator[Fix]:
    """Yield fixes with edits."""
    for rule_node in system.units_of_rule(point.role, point.rule):
        yield from _declare_lattices(system, rule_node)
        merging = [*lattice_merge_fixes(system, rule_node)]
        yield from merging
        yield from threshold_test_fixes(rule_node)
        yield from tombstone_fixes(system, rule_node)
        if rule_node.op == "<~":
            yield from full_row_ack_fixes(system, rule_node)
        yield from non_negative_fixes(system, rule_node)
        yield from fixed_value_fixes(system, rule_node)
        if not merging and rule_node.op != "<-":
            yield from key_declaration_fixes(system, rule_node)


def can_drop_key(system: AnalysisGraph, id: str) -> bool:
    """Return whether a collection's key only serves to reject rows, and not to replace or merge."""
    node = system.nodes[id]
    replaces = any(rule_node.op == "<+-" for rule_node in system.producers[id])
    return bool(node.keys) and not node.lattices and not replaces


def drop_keys(system: AnalysisGraph, ids: Sequence[str]) -> Fix:
    """Return the fix that declares these collections without a key."""
    return Fix(
        "rewrite",
        f"drop `Key` from {' and '.join(_collection_name(system, id) for id in ids)}; this "
        "changes the program if two rows ever differ and have the same key: both then stay",
        edits=tuple(edit for id in ids for edit in with_key(system, id, frozenset())),
        changes=True,
    )


# ---------------------------------------------------------------- lattice columns


def _declare_lattices(system: AnalysisGraph, rule_node: RuleNode) -> Iterator[Fix]:
    """Yield fixes that declare plain columns as lattices if their values only rise.

    The first fix changes the columns between the origin of the values and this rule.  The second
    fix also changes all columns to which the values are copied from here.
    """
    here: dict[ColumnPosition, ir.Lattice] = {}
    for column in range(len(system.nodes[rule_node.head].columns)):
        _find_column_lattice(system, (rule_node.head, column), here, frozenset())
    everywhere = _columns_copied_to(system, here)
    place_sets = (here, everywhere) if everywhere != here else (here,)
    for places in place_sets:
        if places and all(_is_rising(system, place, places) for place in places):
            yield _lattice_declaration_fix(system, places)


def _find_column_lattice(
    system: AnalysisGraph,
    place: ColumnPosition,
    found: dict[ColumnPosition, ir.Lattice],
    above: frozenset[ColumnPosition],
) -> ir.Lattice | None:
    """Return the lattice whose values a column holds.

    If the column is declared as plain, also add it to `found`.
    """
    id, number = place
    column = system.nodes[id].columns[number]
    if isinstance(column.type, ir.Lattice):
        return column.type
    if column.key or place in above:
        return None
    for rule_node in system.producers[id]:
        arg = rule_node.rule.args[number]
        lattice = None
        if rising := _lattice_of_argument(arg):
            lattice = ir.Lattice(rising, (column.type,))
        else:
            for source in _binding_columns(rule_node, arg):
                lattice = lattice or _find_column_lattice(system, source, found, above | {place})
        if lattice is not None:
            found[place] = lattice
            return lattice
    return None


def _lattice_of_argument(arg: ir.HeadArg) -> str:
    """Return the lattice in which the value of `arg` grows as more rows arrive, or ""."""
    if isinstance(arg, ir.Size):
        return "Max"
    return arg.kind.rises_in if isinstance(arg, ir.Aggregate) else ""


def _binding_columns(rule_node: RuleNode, variable: ir.HeadArg) -> Iterator[ColumnPosition]:
    """Yield `(collection, column index)` for each place where the body binds `variable`.

    Yield nothing if the argument is not a variable.
    """
    if not isinstance(variable, ir.Var):
        return
    for body_atom in rule_node.positives:
        for number, arg in enumerate(body_atom.atom.args):
            if arg == variable:
                yield body_atom.node, number


def _columns_copied_to(
    system: AnalysisGraph, places: Mapping[ColumnPosition, ir.Lattice]
) -> dict[ColumnPosition, ir.Lattice]:
    """Return the columns `places`, and every plain column to which rules copy their values."""
    found = dict(places)
    queue = list(places)
    while queue:
        place = queue.pop()
        for rule_node in system.readers[place[0]]:
            for number, arg in enumerate(rule_node.rule.args):
                column = system.nodes[rule_node.head].columns[number]
                copied = place in _binding_columns(rule_node, arg)
                target = (rule_node.head, number)
                plain = not column.key and not isinstance(column.type, ir.Lattice)
                if copied and plain and target not in found:
                    found[target] = found[place]
                    queue.append(target)
    return found


def _is_rising(
    system: AnalysisGraph, place: ColumnPosition, places: Mapping[ColumnPosition, ir.Lattice]
) -> bool:
    """Return whether a column gets only rising values, if the columns `places` are lattices."""
    id, number = place
    for rule_node in system.producers[id]:
        arg = rule_node.rule.args[number]
        rising = bool(_lattice_of_argument(arg))
        for source, column in _binding_columns(rule_node, arg):
            lattice = isinstance(system.nodes[source].columns[column].type, ir.Lattice)
            rising = rising or lattice or (source, column) in places
        if not rising:
            return False
    return id not in system.facts


def _lattice_declaration_fix(
    system: AnalysisGraph, places: Mapping[ColumnPosition, ir.Lattice]
) -> Fix:
    texts = [
        f"`{system.nodes[id].columns[number].name}={type_text(lattice)}` in "
        f"{_collection_name(system, id)}"
        for (id, number), lattice in places.items()
    ]
    edits: list[Edit] = []
    for id in dict.fromkeys(id for id, _ in places):
        lattices = {number: lattice for (where, number), lattice in places.items() if where == id}
        edits += with_lattices(system, id, lattices)
    text = f"declare {' and '.join(texts)}"
    sets = [id for id, _ in places if system.nodes[id].persisted and not system.nodes[id].keys]
    if sets:
        names = " and ".join(_collection_name(system, id) for id in sets)
        text += f"; this changes the program: {names} then keeps a single value"
    final = [_collection_name(system, id) for id, _ in places if system.nodes[id].collection.final]
    if final:
        text += (
            f"; readers of {' and '.join(final)} then get each value on the way, and none is final"
        )
    return Fix("rewrite", text, edits=tuple(edits), changes=bool(sets or final))


def _collection_name(system: AnalysisGraph, id: str) -> str:
    return system.nodes[id].collection.name
