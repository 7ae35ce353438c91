"""Proposes edits that may settle a point of order.  Edits that keep the meaning come first.

Whether an edit helps is not decided here: `tried.py` applies it and checks the program again.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from bloomish import ir
from bloomish.analysis.analysis_graph import AnalysisGraph, RuleNode
from bloomish.analysis.fixes.acknowledgement import acknowledge_whole_row
from bloomish.analysis.fixes.declarations import with_key, with_lattices
from bloomish.analysis.fixes.growth import compare_for_good, keep_deletions, merge_all
from bloomish.analysis.fixes.promises import declare_key, state_sign, state_value
from bloomish.analysis.result import Edit, Fix, Point
from bloomish.ir.text import type_text

RISING = {"count": "Max", "max": "Max", "min": "Min"}
"""Maps an aggregate to the lattice in which its result grows as more rows arrive."""
Place = tuple[str, int]
"""A collection, and the number of one of its columns."""


def candidates(system: AnalysisGraph, point: Point) -> Iterator[Fix]:
    """Yield fixes with edits."""
    for unit in system.units_of_rule(point.role, point.rule):
        yield from _declare_lattices(system, unit)
        merging = [*merge_all(system, unit)]
        yield from merging
        yield from compare_for_good(unit)
        yield from keep_deletions(system, unit)
        if unit.op == "<~":
            yield from acknowledge_whole_row(system, unit)
        yield from state_sign(system, unit)
        yield from state_value(system, unit)
        if not merging and unit.op != "<-":
            yield from declare_key(system, unit)


def can_drop_key(system: AnalysisGraph, id: str) -> bool:
    """Return whether a collection's key only serves to reject rows, and not to replace or merge."""
    node = system.nodes[id]
    replaces = any(unit.op == "<+-" for unit in system.producers[id])
    return bool(node.keys) and not node.lattices and not replaces


def drop_keys(system: AnalysisGraph, ids: Sequence[str]) -> Fix:
    """Return the fix that declares these collections without a key."""
    return Fix(
        "rewrite",
        f"drop `Key` from {' and '.join(_name(system, id) for id in ids)}; this changes the "
        "program if two rows ever differ and have the same key: both then stay",
        edits=tuple(edit for id in ids for edit in with_key(system, id, frozenset())),
        changes=True,
    )


# ---------------------------------------------------------------- lattice columns


def _declare_lattices(system: AnalysisGraph, unit: RuleNode) -> Iterator[Fix]:
    """Yield fixes that declare plain columns as lattices if their values only rise.

    The first fix changes the columns between the origin of the values and this rule.  The second
    fix also changes all columns to which the values are copied from here.
    """
    here: dict[Place, ir.Lattice] = {}
    for column in range(len(system.nodes[unit.head].columns)):
        _find_rising(system, (unit.head, column), here, frozenset())
    everywhere = _copies(system, here)
    place_sets = (here, everywhere) if everywhere != here else (here,)
    for places in place_sets:
        if places and all(_is_rising(system, place, places) for place in places):
            yield _declaring(system, places)


def _find_rising(
    system: AnalysisGraph, place: Place, found: dict[Place, ir.Lattice], above: frozenset[Place]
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
    for unit in system.producers[id]:
        arg = unit.rule.args[number]
        lattice = None
        if rising := _rising(arg):
            lattice = ir.Lattice(rising, (column.type,))
        else:
            for source in _bound_at(unit, arg):
                lattice = lattice or _find_rising(system, source, found, above | {place})
        if lattice is not None:
            found[place] = lattice
            return lattice
    return None


def _rising(arg: ir.HeadArg) -> str:
    """Return the lattice in which the value of `arg` grows as more rows arrive, or ""."""
    if isinstance(arg, ir.Size):
        return "Max"
    return RISING.get(arg.name, "") if isinstance(arg, ir.Aggregate) else ""


def _bound_at(unit: RuleNode, variable: ir.HeadArg) -> Iterator[Place]:
    """Yield `(collection, column index)` for each place where the body binds `variable`.

    Yield nothing if the argument is not a variable.
    """
    if not isinstance(variable, ir.Var):
        return
    for use in unit.positives:
        for number, arg in enumerate(use.atom.args):
            if arg == variable:
                yield use.node, number


def _copies(system: AnalysisGraph, places: Mapping[Place, ir.Lattice]) -> dict[Place, ir.Lattice]:
    """Return the columns `places`, and every plain column to which rules copy their values."""
    found = dict(places)
    queue = list(places)
    while queue:
        place = queue.pop()
        for unit in system.readers[place[0]]:
            for number, arg in enumerate(unit.rule.args):
                column = system.nodes[unit.head].columns[number]
                copied = place in _bound_at(unit, arg)
                target = (unit.head, number)
                plain = not column.key and not isinstance(column.type, ir.Lattice)
                if copied and plain and target not in found:
                    found[target] = found[place]
                    queue.append(target)
    return found


def _is_rising(system: AnalysisGraph, place: Place, places: Mapping[Place, ir.Lattice]) -> bool:
    """Return whether a column gets only rising values, if the columns `places` are lattices."""
    id, number = place
    for unit in system.producers[id]:
        arg = unit.rule.args[number]
        rising = bool(_rising(arg))
        for source, column in _bound_at(unit, arg):
            lattice = isinstance(system.nodes[source].columns[column].type, ir.Lattice)
            rising = rising or lattice or (source, column) in places
        if not rising:
            return False
    return id not in system.facts


def _declaring(system: AnalysisGraph, places: Mapping[Place, ir.Lattice]) -> Fix:
    texts = [
        f"`{system.nodes[id].columns[number].name}={type_text(lattice)}` in {_name(system, id)}"
        for (id, number), lattice in places.items()
    ]
    edits: list[Edit] = []
    for id in dict.fromkeys(id for id, _ in places):
        lattices = {number: lattice for (where, number), lattice in places.items() if where == id}
        edits += with_lattices(system, id, lattices)
    text = f"declare {' and '.join(texts)}"
    sets = [id for id, _ in places if system.nodes[id].persisted and not system.nodes[id].keys]
    if sets:
        names = " and ".join(_name(system, id) for id in sets)
        text += f"; this changes the program: {names} then keeps a single value"
    final = [_name(system, id) for id, _ in places if system.nodes[id].collection.final]
    if final:
        text += (
            f"; readers of {' and '.join(final)} then get each value on the way, and none is final"
        )
    return Fix("rewrite", text, edits=tuple(edits), changes=bool(sets or final))


def _name(system: AnalysisGraph, id: str) -> str:
    return system.nodes[id].collection.name
