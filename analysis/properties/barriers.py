"""Barriers: does a test ask whether all members of a constant group are there?

`size(done) == size(workers)` looks as if it could become false again. It cannot if only workers are
ever done: the part is never larger than the whole. Then `==` means `>=`, which stays true.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Literal

from bloomish import ir
from bloomish.analysis.graph import System, Unit, Use
from bloomish.analysis.monotonicity.polarity import is_chain
from bloomish.ir import transform
from bloomish.ir.walk import variables_of


@dataclass(frozen=True, slots=True)
class Members:
    """The values in one column of a collection, whose number a rule compares."""

    node: str
    column: int


class Barriers:
    """Finds the barriers of one system."""

    def __init__(self, system: System) -> None:
        self.system = system
        self._relaxed: dict[int, Unit] = {}

    def relaxed(self, unit: Unit) -> Unit:
        """Return a rule with `==` between a part and its constant whole replaced by `>=`."""
        if unit.id not in self._relaxed:
            self._relaxed[unit.id] = self._relax(unit)
        return self._relaxed[unit.id]

    def asks_for_all(self, unit: Unit) -> bool:
        """Return whether a rule waits until all members of a constant group are there."""
        return self.relaxed(unit) is not unit

    def _relax(self, unit: Unit) -> Unit:
        counted = {name: members for name, _, members in self._counted(unit)}

        def change(part: ir.Expr) -> ir.Expr | None:
            if not isinstance(part, ir.Binary) or part.op not in ("==", "!="):
                return None
            left, right = (self._members(side, unit, counted) for side in (part.left, part.right))
            op: Literal[">=", "<"] = ">=" if part.op == "==" else "<"
            if left and right and self._is_part(left, right):
                return ir.Binary(op, part.left, part.right)
            if left and right and self._is_part(right, left):
                return ir.Binary(op, part.right, part.left)
            return None

        body = [transform.literal(literal, change) for literal in unit.body]
        body += self._compared_by_name(unit, body)
        if tuple(body) == unit.body:
            return unit
        return self.system.unit(unit.id, unit.role, unit.rule, unit.op, tuple(body))

    def _compared_by_name(self, unit: Unit, body: list[ir.Literal]) -> Iterator[ir.Literal]:
        """Give the size of a part a name of its own where it shares that of the whole."""
        counted = list(self._counted(unit))
        for name, use, part in counted:
            for other, _, whole in counted:
                if other == name and part != whole and self._is_part(part, whole):
                    own = ir.Var(f"{name}~part")
                    args = tuple(own if arg == ir.Var(name) else arg for arg in use.atom.args)
                    body[use.index] = replace(use.atom, args=args)
                    yield ir.Condition(ir.Binary(">=", own, ir.Var(name)))

    # ------------------------------------------------------------- what is counted

    def _counted(self, unit: Unit) -> Iterator[tuple[str, Use, Members]]:
        """Yield the variables that hold a count, with the atom and what was counted."""
        for use in unit.positives:
            views = self.system.producers[use.node]
            if self.system.nodes[use.node].kind != "scratch" or len(views) != 1:
                continue
            for (column, aggregate), view in ((one, views[0]) for one in views[0].aggregates):
                argument = use.atom.args[column]
                members = self._counted_by(view, aggregate)
                if members and isinstance(argument, ir.Var):
                    yield argument.name, use, members

    def _counted_by(self, view: Unit, aggregate: ir.Aggregate) -> Members | None:
        if aggregate.name != "count" or len(view.body) != 1 or len(view.positives) != 1:
            return None
        (use,) = view.positives
        values = [
            i
            for i, arg in enumerate(use.atom.args)
            if isinstance(arg, (ir.Var, ir.Wild)) and arg not in view.rule.args
        ]
        if aggregate.value is not None:
            values = [i for i in values if use.atom.args[i] == aggregate.value]
        if len(values) != 1 or values[0] in self.system.nodes[use.node].lattices:
            return None  # a lattice column merges the members into one row
        return Members(use.node, values[0])

    def _members(self, side: ir.Expr, unit: Unit, counted: dict[str, Members]) -> Members | None:
        """Return what one side of a comparison counts, or None."""
        if isinstance(side, ir.Var):
            return counted.get(side.name)
        if not isinstance(side, ir.Size):
            return None
        if isinstance(side.of, str):
            node = self.system.id(unit.role, side.of)
            return Members(node, 0) if len(self.system.nodes[node].columns) == 1 else None
        for use in unit.positives:
            for column, argument in enumerate(use.atom.args):
                if argument == side.of:
                    return Members(use.node, column)
        return None

    # -------------------------------------------------------- the part and the whole

    def _is_part(self, part: Members, whole: Members) -> bool:
        group = self._group(whole)
        return group is not None and self._within(part, group, set())

    def _group(self, whole: Members) -> Members | None:
        """Return the constant column that a column copies whole, or None."""
        node = self.system.nodes[whole.node]
        if node.kind in ("roster", "const"):
            return whole if len(node.columns) == 1 else None  # others may be counted in part
        units = self.system.producers[whole.node]
        if len(units) != 1 or units[0].op != "<=" or whole.node in self.system.facts:
            return None
        (unit,) = units
        if len(unit.body) != 1 or len(unit.positives) != 1:
            return None
        if is_chain(node.columns[whole.column].type):  # it keeps only one of the members
            return None
        (use,) = unit.positives
        copied = _items(unit.rule.args[whole.column]) == use.atom.args
        others = (arg for i, arg in enumerate(unit.rule.args) if i != whole.column)
        if not copied or not isinstance(use.atom.args[0], ir.Var) or any(map(variables_of, others)):
            return None  # each row may have only some of the members
        return self._group(Members(use.node, 0))

    def _within(self, part: Members, group: Members, seen: set[Members]) -> bool:
        """Return whether a column only ever holds members of a constant group.

        Strangers may send anything, so a channel from outside holds more.
        """
        if part in seen or part == group:
            return True
        seen.add(part)
        if part.node in self.system.facts or part.node in self.system.external:
            return False
        units = [unit for unit in self.system.producers[part.node] if unit.op != "<-"]
        return bool(units) and all(
            self._is_member(item, unit, group, seen)
            for unit in units
            for item in _items(unit.rule.args[part.column])
        )

    def _is_member(self, item: ir.Expr, unit: Unit, group: Members, seen: set[Members]) -> bool:
        if isinstance(item, ir.Here):
            node = self.system.nodes[group.node]
            return node.kind == "roster" and (
                not self.system.closed or unit.role == node.collection.role
            )
        return isinstance(item, ir.Var) and any(
            argument == item and self._within(Members(use.node, column), group, seen)
            for use in unit.positives
            for column, argument in enumerate(use.atom.args)
        )


def _items(argument: ir.HeadArg) -> tuple[ir.Expr, ...]:
    """Return the items of a written set, or the argument itself."""
    if isinstance(argument, ir.SetExpr):
        return argument.items
    return (ir.Wild(),) if isinstance(argument, ir.Aggregate) else (argument,)
