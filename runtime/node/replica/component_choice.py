"""Lets a stored cluster keep one plan for all its components.

A new cluster plans each component alone.  Its queues and commits then have other commands, and its
modules have other paths, also on the wire.  So all nodes of a cluster must choose alike.  A store
tells by its release, or by its note.  A node with an empty disk asks its peers.
"""

from bloomish.analysis.coordination.plan.plan_file import read_saved_plan
from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.load_with_coordination import (
    has_several_components,
    load_with_stored_plan,
)
from bloomish.analysis.precomputed_plan import SPEC
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec

ONE_PLAN = StoredPlan(is_one_plan=True)


def component_choice(spec: TargetSpec, target: Target, is_one_plan: bool) -> StoredPlan:
    """Return how a node's components are planned, or nothing if there is no choice.

    `is_one_plan` says whether the node's data or peers have one plan for all components.
    """
    if not spec.coordinate or spec.mechanism or spec == SPEC:
        return StoredPlan()
    if not is_one_plan and (saved := _choices_in_plan_file(spec, target)):
        return saved.about_components  # all nodes take the file, whichever release has saved it
    if not has_several_components(target.as_written()):
        return StoredPlan()
    return StoredPlan(is_one_plan=is_one_plan, is_joined=not is_one_plan)


def with_one_plan(spec: TargetSpec, target: Target) -> Target | None:
    """Return a target with one plan for all components, or None if that plan is refused.

    A plan file stays in force, unless it has the joined plans.
    """
    saved = _choices_in_plan_file(spec, target)
    return target if saved and not saved.is_joined else load_with_stored_plan(spec, ONE_PLAN)


def _choices_in_plan_file(spec: TargetSpec, target: Target) -> StoredPlan | None:
    saved = read_saved_plan(target.as_written(), spec)
    return saved.choices if saved else None
