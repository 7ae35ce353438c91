"""The steps of a plan: each edit of a deployment, with all the facts that it rests on.

The planner decides, and edits a deployment only by the functions that `plan_step` has marked.  Such
a function searches nothing and proves nothing.  It gets what the planner has found as keyword
arguments, its *facts*, and the result remembers them.  So the planner's result carries its own
plan, and `plan_application.py` can take the same steps again.

A fact is a text, a number, a truth value, a node of the IR, or a tuple or dict of facts.
"""

import inspect
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any, Concatenate

from bloomish.analysis.coordination.plan.saved_plan import Step
from bloomish.notation.cluster import CompiledCluster


@dataclass(frozen=True, slots=True, repr=False)
class EditedCluster(CompiledCluster):
    """A deployment, with the steps that have made it from the user's."""

    steps: tuple[Step, ...] = ()


def steps_of(deployed: CompiledCluster) -> tuple[Step, ...]:
    return deployed.steps if isinstance(deployed, EditedCluster) else ()


def with_steps(deployed: CompiledCluster, steps: Iterable[Step]) -> CompiledCluster:
    """Return a finished deployment that remembers its steps."""
    return EditedCluster(deployed.deployment, deployed.externals, deployed.claims, tuple(steps))


class PlanStep[**P]:
    """A function that edits a deployment, and notes that in its result.

    The function may take `system`, a graph of the deployment, and `source`, the user's deployment,
    before its facts.
    """

    def __init__(
        self, name: str, edit: Callable[Concatenate[CompiledCluster, P], CompiledCluster]
    ) -> None:
        self._name = name
        self.edit = edit
        self.parameters = inspect.signature(edit).parameters

    def __call__(
        self, deployed: CompiledCluster, *args: P.args, **facts: P.kwargs
    ) -> CompiledCluster:
        return self.noted(deployed, self.edit(deployed, *args, **facts), **facts)

    def noted(
        self, before: CompiledCluster, after: CompiledCluster, **facts: Any
    ) -> CompiledCluster:
        """Return `after` as the result of this step, if the planner has already made that edit."""
        given = {
            name: value for name, value in facts.items() if value != self.parameters[name].default
        }
        steps = steps_of(before)
        if after.deployment != before.deployment:
            steps += (Step(self._name, given),)
        return EditedCluster(after.deployment, after.externals, after.claims, steps)


STEPS: dict[str, PlanStep[...]] = {}
"""The steps of all modules that have been imported, by their names in a saved plan."""


def plan_step[**P](
    name: str,
) -> Callable[[Callable[Concatenate[CompiledCluster, P], CompiledCluster]], PlanStep[P]]:
    """Mark a function as the step with this name.  Its facts must be keyword-only parameters."""

    def mark(edit: Callable[Concatenate[CompiledCluster, P], CompiledCluster]) -> PlanStep[P]:
        STEPS[name] = step = PlanStep(name, edit)
        return step

    return mark
