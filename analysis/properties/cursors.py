"""Cursors: registers that go through numbered rows, one after the other.

    next_(0, n + 1) <+- next_(0, n) & buffer(n, _)

The register waits at a number until its row is there. So it takes the same steps in every schedule,
and stops at the first number that is missing.
"""

from __future__ import annotations

from bloomish import ir
from bloomish.analysis.graph import System, Unit, Use
from bloomish.analysis.properties.dependencies import Dependencies, Level
from bloomish.analysis.properties.lineage import Lineage
from bloomish.analysis.properties.memory import embeddings, only_atoms
from bloomish.analysis.properties.unfolding import Unfolding
from bloomish.ir.walk import variables_of


class Cursors:
    """Finds the cursors of one system."""

    def __init__(
        self, system: System, dependencies: Dependencies, lineage: Lineage, unfolding: Unfolding
    ) -> None:
        self.system, self.dependencies = system, dependencies
        self.lineage, self.unfolding = lineage, unfolding
        self._steps: dict[str, Unit | None] = {}

    def step(self, node: str) -> Unit | None:
        """Return the rule that moves a cursor, without views, or None."""
        if node not in self._steps:
            self._steps[node] = self._step(node)
        return self._steps[node]

    def _step(self, node: str) -> Unit | None:
        declared, units = self.system.nodes[node], self.system.producers[node]
        moving = [unit for unit in units if unit.op == "<+-"]
        if not declared.plain_values or declared.lattices or len(moving) != 1:
            return None
        if not all(unit in moving or self.starts(unit) for unit in units):
            return None
        steps = self.unfolding.alternatives(moving[0], {node})
        return steps[0] if len(steps) == 1 and self._is_step(steps[0]) else None

    def starts(self, unit: Unit) -> bool:
        """Return whether a rule only gives a cursor its first value, which is a constant."""
        keys = self.system.nodes[unit.head].keys
        args = unit.rule.args
        return (
            unit.op == "<+"
            and not unit.aggregates
            and not self.lineage.clocks(unit)
            and all(isinstance(arg, ir.Const) for i, arg in enumerate(args) if i not in keys)
            and all(self._is_fixed(use.node) for use in unit.positives)
            and len(unit.negatives) == 1
            and unit.negatives[0].node == unit.head
            and all(
                arg == args[i] if i in keys else isinstance(arg, ir.Wild)
                for i, arg in enumerate(unit.negatives[0].atom.args)
            )
        )

    def _is_fixed(self, node: str) -> bool:
        return self.system.nodes[node].kind in ("const", "roster")

    def _is_step(self, unit: Unit) -> bool:
        own = [use for use in unit.positives if use.node == unit.head]
        if len(own) != 1 or unit.negatives or unit.aggregates or self.lineage.clocks(unit):
            return False
        declared, at = self.system.nodes[unit.head], own[0].atom.args
        if any(at[i] != unit.rule.args[i] for i in declared.keys):
            return False
        values = {at[i] for i in declared.plain_values}
        waits = self.waits_for(unit)
        known = self.dependencies.closure(unit, variables_of(own[0].atom), Level.NODE)
        return (
            all(isinstance(value, ir.Var) for value in values)
            and bool(waits)
            and not any(use.node in self.lineage.logs for use in waits)  # see `t14_ordered`
            and all(values <= set(use.atom.args) for use in waits)
            and all(variables_of(part) <= known for part in (*unit.rule.args, *unit.conditions))
            and not any(isinstance(part, ir.Each) for part in unit.body)
        )

    def waits_for(self, step: Unit) -> list[Use]:
        """Return the atoms with the rows that a cursor waits for."""
        return [
            use for use in step.positives if use.node != step.head and not self._is_fixed(use.node)
        ]

    def takes(self, deletion: Unit, step: Unit, wanted: Use) -> bool:
        """Return whether a rule deletes a row only when the cursor is at it, and can move on."""
        rows = [use.atom for use in deletion.positives if self.system.is_own_row(deletion, use)]
        rest = [
            use.atom for use in step.positives if not self._is_fixed(use.node) and use != wanted
        ]
        return any(
            True
            for binding in embeddings((wanted.atom,), rows, {})
            for _ in embeddings(rest, deletion.body, binding)
        )

    def keeps_up(self, unit: Unit, step: Unit) -> bool:
        """Return whether a rule has all that it needs when the cursor moves on."""
        ones = self.unfolding.alternatives(unit, {step.head})
        if len(ones) != 1 or unit.aggregates:
            return False
        (one,) = ones
        own = [use for use in one.positives if use.node == step.head]
        needed = [use.atom for use in one.positives if not self._is_fixed(use.node)]
        if len(own) != 1 or not all(self._is_fixed(use.node) for use in one.negatives):
            return False
        # A test or a constant may ask for another row than the one that the cursor waits for.
        untested = only_atoms(one, needed)
        known = self.dependencies.closure(untested, variables_of(own[0].atom), Level.NODE)
        determined = all(variables_of(atom) <= known for atom in needed)
        return determined and any(True for _ in embeddings(needed, step.body, {}))
