"""Cells: the variables of a rule whose lattice values rise while the program runs.

`checks/monotonicity.py` judges their uses.  This file says which values rise: lattice columns that
are not known to be fixed, and the aggregates of views.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, BodyAtom, RuleNode
from bloomish.checks.monotonicity import MonotonicityChecker, Position, Uncertainty
from bloomish.lattices.builtin_lattice_types import BOOL, INT

ACCEPTED = Uncertainty.CORNER
"""The highest `Uncertainty` at which the inference still treats a use of a lattice value as
monotone.  A proof of such a use needs the solver."""


@dataclass(frozen=True, slots=True)
class LatticeVariable:
    """A variable that an atom binds to a value that rises, and how the rule uses it."""

    name: str
    use: BodyAtom
    is_whole: bool
    """Whether the rule needs the fully merged value: it would derive less if it got the value's
    parts one by one."""
    blame: str = ""
    """Why the rule may derive less from a greater value; "" if it is monotone."""
    tested: bool = False
    """Whether `blame` is about a condition of the rule."""


class LatticeUsage:
    """The cells of one rule.

    Lattice columns of `constant` collections never change, so they are not cells.  Neither are the
    columns that `fixed` returns, whose values the other columns determine.
    """

    def __init__(
        self,
        system: AnalysisGraph,
        unit: RuleNode,
        constant: frozenset[str] = frozenset(),
        fixed: Callable[[str], frozenset[int]] = lambda _: frozenset(),
    ) -> None:
        self.opaque: set[int] = set()
        """Atoms on aggregate views, if the rule uses the aggregate for more than a threshold
        test."""
        uses = {use.index: use for use in unit.uses if use.node not in constant}
        growing: dict[Position, ir.Lattice] = {}
        for index, use in uses.items():
            for i, column in enumerate(system.nodes[use.node].columns):
                if isinstance(column.type, ir.Lattice) and i not in fixed(use.node):
                    growing[index, i] = column.type
            for i, lattice in (aggregate_lattices_by_column(system, use.node) or {}).items():
                if lattice is not None:
                    growing[index, i] = lattice
                elif not isinstance(use.atom.args[i], ir.Wild):
                    self.opaque.add(index)
        rule = unit.rule if unit.body is unit.rule.body else replace(unit.rule, body=unit.body)
        head = system.nodes[unit.head].columns
        if any(AnalysisGraph.is_own_row(unit, use) for use in unit.positives):
            rule = replace(rule, args=())
            head = ()
        elif unit.op == "<-":  # a deletion merges nothing
            head = tuple(replace(column, type=BOOL) for column in head)
        self._found = found = MonotonicityChecker(
            system.type_checkers[unit.role], rule, growing, head
        )
        self.reveals = {
            index for index in found.compared if system.nodes[uses[index].node].lattices
        }
        """Atoms whose lattice column the rule compares with a given value."""
        self.opaque |= found.compared - self.reveals
        cells = {name: uses[index] for name, (index, _) in found.cells.items()}
        fully_merged = found.cells_needing_full_merge(
            {name for name, use in cells.items() if not system.nodes[use.node].persisted}
        )
        blame = {
            name: (objection.why, objection.is_test)
            for objection in reversed(found.objections)
            for name in objection.cells
            if objection.doubt > ACCEPTED
        }
        self.cells = tuple(
            LatticeVariable(name, use, name in fully_merged, *blame.get(name, ("", False)))
            for name, use in cells.items()
        )

    def is_monotone_aggregate(self, aggregate: ir.Aggregate, column: ir.Type) -> bool:
        """Return whether an aggregate over growing rows only rises in the lattice of its column."""
        return self._found.is_monotone_aggregate(aggregate, column, ACCEPTED)


def aggregate_lattices_by_column(
    system: AnalysisGraph, node: str
) -> dict[int, ir.Lattice | None] | None:
    """Return the lattices in which the aggregates of a view rise, by column.

    `total(k, count(x)) <= seen(k, x)` has one row per `k`, whose number only rises. A threshold on
    it is therefore monotone, although the user did not write `Max`: a quorum in Dedalus, for
    example. The rows of the view themselves are taken back all the time.

    A column is None if its aggregate may fall. The result is None if the view has no aggregates.
    """
    if node not in system.implicit:
        system.implicit[node] = _compute_implicit_cells(system, node)
    return system.implicit[node]


def _compute_implicit_cells(
    system: AnalysisGraph, node: str
) -> dict[int, ir.Lattice | None] | None:
    units = system.producers[node]
    declared = system.nodes[node]
    if len(units) != 1 or not units[0].aggregates or declared.lattices or declared.persisted:
        return None
    (unit,) = units
    if unit.op != "<=" or node in system.facts or declared.kind == "channel":
        return None
    typing = LatticeUsage(system, unit)
    cells: dict[int, ir.Lattice | None] = {}
    for number, aggregate in unit.aggregates:
        value = declared.columns[number].type if aggregate.kind.merges else INT
        name = "Max" if aggregate.kind.is_sum else aggregate.kind.rises_in
        lattice = ir.Lattice(name, (value,)) if name else None
        cells[number] = (
            lattice if lattice and typing.is_monotone_aggregate(aggregate, lattice) else None
        )
    return cells
