"""The plans of a simulated cluster, which its nodes share from run to run."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from bloomish import ir
from bloomish.checks.waking import waking_events
from bloomish.ir.externals import Externals
from bloomish.ir.walk import mentions
from bloomish.runtime.plan.data import Plan
from bloomish.runtime.plan.expressions import CallbackTable
from bloomish.runtime.plan.planner import plan
from bloomish.runtime.reference.relation import CollectionSchema


class Planned(NamedTuple):
    """What the engine needs to run a program."""

    plan: Plan
    callbacks: CallbackTable
    schemas: Mapping[str, CollectionSchema]
    waking: Sequence[str]


class SharedPlans:
    """Plans each program once, because that takes longer than many a simulated run.

    A plan is the same for all nodes and seeds, unless the program uses `random()`.
    """

    def __init__(self, rosters: Mapping[str, Sequence[str]]) -> None:
        self._rosters = rosters
        self._known: dict[int, tuple[ir.Program, Planned]] = {}
        """The plans by the identity of their programs, which must therefore stay alive."""

    def plan(self, program: ir.Program, externals: Externals, node: str, seed: int) -> Planned:
        """Return the plan of a program, and the Python functions that it calls."""
        if id(program) in self._known:
            return self._known[id(program)][1]
        made, callbacks = plan(program, externals, self._rosters, node, seed)
        schemas = {c.name: CollectionSchema(c, callbacks.values) for c in program.collections}
        planned = Planned(made, callbacks, schemas, waking_events(program))
        if not any(mentions(rule, ir.Random) for rule in program.rules):
            self._known[id(program)] = program, planned
        return planned
