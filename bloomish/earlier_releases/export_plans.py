"""Finds a plan with the tables of an export that holds neither its rules nor its steps.

Up to release 0.11, an export has at most the choices of its plan.  Up to release 0.9, it has none,
so the names of its tables must tell.  The store that takes its rows then runs its own rules.
"""

import json
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.load_with_coordination import (
    CannotBeCoordinated,
    deployment_and_warnings,
    load_target,
    load_with_steps,
)
from bloomish.earlier_releases.store_choices import NUMBERED
from bloomish.ir.whole_channels import whole_channels
from bloomish.runtime.node.replica.recorded_choices import with_stored_names
from bloomish.runtime.store.upgrade import CHOICES, saved_note
from bloomish.targets.program_loading import Target, load
from bloomish.targets.target_spec import TargetSpec

JOINED = "is_joined"
"""The choice by which release 0.11 said that it had planned several components alone."""


def is_planned_alone(store: Path) -> bool:
    """Return whether a store has that choice."""
    return any(JOINED in one for one in json.loads(saved_note(store, CHOICES) or "{}").values())


def has_several_components(spec: TargetSpec) -> bool:
    """Return whether a plan for all components may differ from today's."""
    from bloomish.analysis.check_pipeline import as_deployment
    from bloomish.analysis.coordination.component_plans import plan_components

    return len(plan_components(as_deployment(load(spec.text)))) > 1


def with_split_messages(choices: StoredPlan, spec: TargetSpec) -> StoredPlan:
    """Return choices that keep the rows of each message apart, as all plans up to 0.10 did."""
    with suppress(CannotBeCoordinated):
        for compiled in load_target(spec).programs:
            choices |= StoredPlan(commands=whole_channels(compiled.program, only_inferred=True))
    return choices


def earlier_plans(spec: TargetSpec, choices: StoredPlan) -> Iterator[Target]:
    """Yield the plans for all components together, as releases up to 0.10 made them.

    The first has the given choices.  The next also seals reads.  The last has a log for each order.
    """
    # The analysis takes half a second to import, and most commands do not need it.
    from bloomish.analysis.check_pipeline import as_deployment
    from bloomish.analysis.coordinate import coordinate_as_one
    from bloomish.analysis.coordination.attempt.plan_in_progress import PlanRequest

    plain = load(spec.text)
    request = PlanRequest(shards=spec.shards, kept=replace(choices, paths={}) | NUMBERED)
    for one in (request, replace(request, seals_reads=True)):
        if (found := coordinate_as_one(as_deployment(plain), one)).runs:
            warnings = deployment_and_warnings(found, spec)[1]
            if target := load_with_steps(plain, spec, found.steps, warnings):
                yield target
    with suppress(CannotBeCoordinated):
        yield with_stored_names(load_target(replace(spec, mechanism="paxos")), NUMBERED)
