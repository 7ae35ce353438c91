"""Keeps a node from starting with a plan that `bloomish coordinate` refuses after trying it."""

from __future__ import annotations

from bloomish.analysis.load_with_coordination import (
    cannot_coordinate_error,
    refusals_text,
    take_planner_report,
)
from bloomish.analysis.precomputed_plan import SPEC
from bloomish.analysis.result_cache import cached_json, plan_cache_file
from bloomish.targets.program_loading import Target, load


def load_validated_target(target: Target) -> Target:
    """Return a loaded target.  Raise CannotBeCoordinated if runs contradict its plan."""
    spec = target.spec
    if (
        not spec.coordinate
        or spec == SPEC
        or any(compiled.program.service for compiled in target.programs)
    ):
        return target
    report = take_planner_report(target)

    def why() -> str:
        # Late: the explorer is slow to import, and only the first start of a program needs it.
        from bloomish.runtime.simulation.explore.plan_refutation import (
            contradicted_verdict_refusals,
        )

        refusals = contradicted_verdict_refusals(target, report)
        return refusals_text(refusals) if refusals else ""

    if found := cached_json(
        f"refuted\n{plan_cache_file(load(spec.text), spec, 'paxos').name}", why
    ):
        raise cannot_coordinate_error(spec, found)
    return target
