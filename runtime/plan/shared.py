"""Plans that are made once: for the nodes of a simulated cluster, or for all starts of a node."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, NamedTuple

from bloomish import ir
from bloomish.analysis.remembered import remembered_object
from bloomish.checks.waking import waking_events
from bloomish.ir.externals import Externals
from bloomish.ir.once import once_per_program
from bloomish.runtime.plan.callbacks import CallbackTable, Function, Recipes
from bloomish.runtime.plan.data import Plan
from bloomish.runtime.plan.expressions import whole_name
from bloomish.runtime.plan.planner import plan
from bloomish.runtime.reference.relation import CollectionSchema

if TYPE_CHECKING:
    from bloomish._engine import ReadPlan


class Planned(NamedTuple):
    """What the engine needs to run a program."""

    plan: Plan
    read: ReadPlan
    callbacks: CallbackTable
    functions: Sequence[Function]
    schemas: Mapping[str, CollectionSchema]
    waking: Sequence[str]


Compiled = tuple[Plan, "ReadPlan", Recipes, Sequence[str]]
"""The part of that which all nodes can share."""


@once_per_program
def _compiled(program: ir.Program) -> dict[str, Compiled]:
    """Return the plans that this process has made of a program.

    They differ in their rosters, and in the names of their functions: the engine knows some.
    """
    return {}


class SharedPlans:
    """Plans each program once, because that takes longer than many a simulated run.

    A plan is the same for all nodes and seeds, unless the program uses `random()`.  If there is
    only one program, `version` may name its rules.  Then other processes find the plan, too.
    """

    def __init__(self, rosters: Mapping[str, Sequence[str]], version: str = "") -> None:
        self._rosters, self._version = rosters, version
        self._known: dict[int, tuple[ir.Program, Planned]] = {}
        """The plans by the identity of their programs, which must therefore stay alive."""

    def plan(self, program: ir.Program, externals: Externals, node: str, seed: int) -> Planned:
        """Return the plan of a program, and the Python functions that it calls."""
        if id(program) in self._known:
            return self._known[id(program)][1]

        callbacks = CallbackTable(program, externals, self._rosters, node, seed)
        made, read, callbacks.recipes, waking = self._compile(program, externals)
        schemas = {c.name: CollectionSchema(c, callbacks.values) for c in program.collections}
        planned = Planned(made, read, callbacks, callbacks.functions(), schemas, waking)
        if "random" not in callbacks.recipes.names:
            self._known[id(program)] = program, planned
        return planned

    def _compile(self, program: ir.Program, externals: Externals) -> Compiled:
        from bloomish._engine import ReadPlan  # an installation may lack the engine

        def anew() -> tuple[Plan, Recipes, Sequence[str]]:
            made, callbacks = plan(program, externals, self._rosters)
            return made, callbacks.recipes, waking_events(program)

        # A plan holds the bottom of each lattice of the user's, which no version covers.
        known = {} if program.lattices else _compiled(program)
        rosters = str(sorted(self._rosters.items()))
        if (terms := f"{rosters} {[*map(whole_name, externals.functions.values())]}") not in known:
            is_kept = self._version and not program.lattices
            question = f"plan {self._version} {rosters}"
            made, recipes, waking = remembered_object(question, anew) if is_kept else anew()
            known[terms] = made, ReadPlan(made), recipes, waking
        return known[terms]
