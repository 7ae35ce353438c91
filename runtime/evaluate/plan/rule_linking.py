"""Links the plan of a rule into a program.

That gives the program the indexes, computed columns and Python functions which the rule needs.  The
linked plan names them, and the relations, by the numbers that they have in this program.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from bloomish.runtime.evaluate.plan.plan_types import (
    AtomStep,
    BoundPlan,
    ComputedColumn,
    DeltaPlan,
    ForkStep,
    HintStep,
    RelationPlan,
    RelationRule,
    RulePlan,
    Step,
    TwinPlan,
)
from bloomish.runtime.evaluate.plan.python_callbacks import (
    CallbackRecipes,
    ErrorNumber,
    FunctionNumber,
)
from bloomish.runtime.evaluate.plan.rule_planning import UnlinkedRule


def link_rule(
    unlinked: UnlinkedRule,
    rule: RelationRule,
    relations: Sequence[RelationPlan],
    recipes: CallbackRecipes,
) -> RulePlan:
    """Return the plan of a rule for the program with these relations and recipes."""
    linker = _Linker(unlinked, rule, relations, recipes)
    plan = unlinked.plan
    bound = plan.bound
    return RulePlan(
        name=plan.name,
        head=rule.head,
        each_tick=plan.each_tick,
        registers=plan.registers,
        names=plan.names,
        args=linker.renumbered(plan.args) if unlinked.recipes.count() else plan.args,
        full=linker.steps(plan.full),
        deltas=[*map(linker.delta, plan.deltas)],
        bound=bound and BoundPlan(bound.width, bound.register, linker.steps(bound.steps)),
        aggregate=None,
        reads=[linker.numbers[relation] for relation in plan.reads],
        copies=None if plan.copies is None else linker.numbers[plan.copies],
        calls=plan.calls,
        lenient=plan.lenient,
        counts_changes=plan.counts_changes,
    )


class _Linker:
    def __init__(
        self,
        unlinked: UnlinkedRule,
        rule: RelationRule,
        relations: Sequence[RelationPlan],
        recipes: CallbackRecipes,
    ) -> None:
        self.numbers = {
            old: new for old, (_, new) in zip(unlinked.relations, rule.body, strict=True)
        }
        self._relations = relations
        self._has_callbacks = unlinked.has_callbacks_in_body
        self._first = {FunctionNumber: len(recipes.functions), ErrorNumber: len(recipes.misfits)}
        recipes.extend(unlinked.recipes)
        self._indexes = [
            relations[self.numbers[relation]].ensure_index(columns)
            for relation, columns in unlinked.indexes
        ]
        self._computed = [
            relations[self.numbers[relation]].ensure_computed(self._computed_column(column))
            for relation, column in unlinked.computed
        ]

    def _computed_column(self, column: ComputedColumn) -> ComputedColumn:
        tests, values = self._in_body((column.tests, column.values))
        return replace(column, tests=tests, values=values)

    def _in_body(self, data: Any) -> Any:
        return self.renumbered(data) if self._has_callbacks else data

    def renumbered(self, data: tuple[Any, ...] | list[Any]) -> Any:
        """Return nested tuples and lists with the program's numbers of Python functions."""
        first = self._first
        parts = [
            self.renumbered(part)
            if isinstance(part, (tuple, list))
            else part + first[type(part)]
            if type(part) in first
            else part
            for part in data
        ]
        return parts if isinstance(data, list) else tuple.__new__(type(data), parts)

    def delta(self, plan: DeltaPlan) -> DeltaPlan:
        twins = plan.twins and TwinPlan(plan.twins.columns, self.steps(plan.twins.tests))
        relation = self.numbers[plan.relation]
        steps = self.steps(plan.steps)
        return DeltaPlan(plan.literal, relation, plan.negated, plan.same, steps, twins, plan.shown)

    def steps(self, steps: Sequence[Step]) -> list[Step]:
        return [
            self._atom_step(step) if isinstance(step, AtomStep) else self._other_step(step)
            for step in steps
        ]

    def _atom_step(self, step: AtomStep) -> AtomStep:
        kind, literal, relation, same, ordered, access, columns, key, binds, checks, equal, _ = step
        relation = self.numbers[relation]
        if access >= 0:
            access = self._indexes[access]
        if (order := step.order) is not None:
            arity = self._relations[relation].arity
            if order.column >= arity:
                order = order._replace(column=arity + self._computed[order.column - arity])
            order = self._in_body(order)
        lookup = (access, columns, key, binds, checks, equal, order)
        return AtomStep(kind, literal, relation, same, ordered, *lookup)

    def _other_step(self, step: Step) -> Step:
        if isinstance(step, ForkStep):
            return ForkStep("fork", [*map(self.steps, step.branches)])
        if isinstance(step, HintStep) and step.relation is not None:
            step = step._replace(relation=self.numbers[step.relation])
        linked: Step = self._in_body(step)
        return linked
