"""Gives the rehearsal the plan that nodes run.  The rehearsal itself knows no planner."""

from bloomish.analysis.load_with_coordination import load_for_simulation
from bloomish.runtime.simulation.rehearsal.rehearse import Rehearsal, cached_rehearsal
from bloomish.runtime.simulation.rehearsal.report import rehearsal_lines
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec


def rehearsal_of(plain: Target, spec: TargetSpec) -> Rehearsal | None:
    """Rehearse the plan of a target."""
    from bloomish.analysis.check_pipeline import as_deployment  # late: the prover is slow to import

    after, _, unwritten = load_for_simulation(plain, spec)
    return cached_rehearsal(as_deployment(plain), after, unwritten, spec.mechanism)


def failure_of_rehearsal(plain: Target, spec: TargetSpec) -> str:
    """Return the lines about the failed rehearsal of a plan, or "" if it passes."""
    found = rehearsal_of(plain, spec)
    return "\n".join(rehearsal_lines(found)) if found and found.has_failed else ""
