"""Keeps a node from starting with a plan that `bloomish coordinate` refuses after trying it.

A new cluster does not start while its plan has a gap, or fails its rehearsal.  Neither does an edit
that brings such a fault.  An unchanged node only warns.
"""

import logging
import os
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import filterfalse
from pathlib import Path

from bloomish.analysis.compile_target_services import target_for_cluster
from bloomish.analysis.coordination.editing.steps import steps_of
from bloomish.analysis.coordination.plan.saved_plan import steps_as_data
from bloomish.analysis.load_with_coordination import (
    NOT_APPLIED,
    CannotBeCoordinated,
    cannot_coordinate_error,
    has_applied_saved_plan,
    load_target,
    refusals_text,
    require_no_gap,
    take_planner_report,
)
from bloomish.analysis.plan_gaps import IS_LAUNCHED, added_gaps, is_question, plan_gaps
from bloomish.analysis.precomputed_plan import SPEC
from bloomish.analysis.result_cache import cached_message, plan_cache_file
from bloomish.ir.errors import BloomishError
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.replica.cluster_mode import mode_of_peers
from bloomish.runtime.node.replica.plan_record import recorded_plan, source_digest
from bloomish.runtime.node.replica.program_versions import Version
from bloomish.runtime.node.replica.recorded_choices import recorded_gaps
from bloomish.runtime.store.upgrade import saved_note
from bloomish.targets.program_loading import Target
from bloomish.targets.roles_and_nodes import Roles
from bloomish.targets.target_spec import TargetSpec

log = logging.getLogger("bloomish.coordination")


def load_validated_target(target: Target) -> Target:
    """Return a loaded target.  Raise CannotBeCoordinated if runs contradict its plan."""
    spec = target.spec
    for warning in target.warnings:
        if warning.startswith(NOT_APPLIED):
            log.warning("%s", warning.removeprefix("WARNING: "))
    if (
        not spec.coordinate
        or spec == SPEC
        or any(compiled.program.service for compiled in target.programs)
        or has_applied_saved_plan(target)  # `--save-plan` has tried it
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

    plain = target.as_written()
    if found := cached_message(_question(plain, spec), plain, why):
        raise cannot_coordinate_error(spec, found)
    return target


def require_complete_plan(target: Target, needer: str, gaps: Iterable[str] | None = None) -> None:
    """Raise BloomishError if `coordinate` would give a plan the status 1, and nothing accepts that.

    With `gaps`, the plan's other gaps do not count.
    """
    _require_stated_mode(target, needer)
    require_no_gap(target, needer, plan_gaps(target.warnings) if gaps is None else gaps)
    plain = target.uncoordinated
    if plain is None or plain.accepts_missing_proofs or has_applied_saved_plan(target):
        return
    # Late: the simulator is slow to import, and only the first start of a program needs it.
    from bloomish.runtime.simulation.plan_rehearsal import failure_of_rehearsal

    if failure := failure_of_rehearsal(plain, target.spec):
        raise BloomishError(f"{needer} needs a plan that passes its rehearsal\n{failure}")


def _require_stated_mode(target: Target, needer: str) -> None:
    """Raise if programs would run as written only because their cluster also has a service."""
    names = sorted({one.program.name for one in target.programs if one.program.service is None})
    is_stated = target.spec.coordinate is not None or target.runs_as_written
    if names and not is_stated and any(one.program.service for one in target.programs):
        raise BloomishError(
            f"{needer} with a service cannot coordinate {', '.join(names)}, so a crash or a race "
            "could change the results",
            fix="run the service in a cluster of its own. If your rules handle all faults, write "
            "`Cluster(...).as_written()`",
        )


async def require_plan_or_cluster(
    file: ClusterFile, name: str, data: Path | None, declared: Roles, newest: Version
) -> None:
    """Raise if a node would begin a new cluster, or take an edit, with a plan that is not complete.

    The node would run `newest`.  An edit may keep the stored gaps.
    """
    gaps: Sequence[str] = newest.gaps or ()
    if data and saved_note(store := data / f"{name}.sqlite", "format"):
        target = declared.target
        record = recorded_plan(store) if target.spec.coordinate else None
        if record and record.source != source_digest(target.as_written()):
            known = (*plan_gaps(record.warnings), *(recorded_gaps(store) or ()))
            if record.has_own_rules or not record.kept.has_only_names:
                gaps = [*filterfalse(is_question, gaps)]  # old data has answered them
            require = require_no_gap if newest.is_rehearsed else require_complete_plan
            require(target, "an edit", added_gaps(known, gaps))
        return
    if IS_LAUNCHED in os.environ:
        return
    try:
        require_complete_plan(declared.target, "a new cluster")
        _require_planned_sizes(declared)
    except BloomishError as error:
        if await mode_of_peers(file, name) is None:
            raise BloomishError(
                f"{error}\nIf the cluster is not new, start {name} after a node that has its data."
            ) from None


def _require_planned_sizes(declared: Roles) -> None:
    """Raise if a role has been planned as one node, and several nodes need another plan."""
    target = declared.target
    if target.uncoordinated is None or target.cluster is None:
        return
    sizes = {role.name: len(role.nodes) for role in declared.roles}
    grown = [one for one in target.cluster.deployment.roles if one.size == 1 < sizes[one.name]]
    if not grown or has_applied_saved_plan(target):
        return
    from bloomish.analysis.check_pipeline import as_deployment  # late: slow to import

    source = as_deployment(target.uncoordinated)
    roles = (replace(one, size=max(one.size, sizes[one.name])) for one in source.deployment.roles)
    source = replace(source, deployment=replace(source.deployment, roles=tuple(roles)))
    with suppress(CannotBeCoordinated):
        real = load_target(target.spec, plain=target_for_cluster(target.spec, source))
        assert real.cluster is not None
        is_same = steps_as_data(steps_of(real.cluster)) == steps_as_data(steps_of(target.cluster))
        if is_same and not any(added_gaps(plan_gaps(target.warnings), plan_gaps(real.warnings))):
            return
    written = ", ".join(f"{one.name}={one.program.name} * {sizes[one.name]}" for one in grown)
    raise BloomishError(
        f"the program has one node of {' and '.join(one.name for one in grown)}, but the cluster "
        "file has several, and they need another plan",
        fix=f"give the program these sizes: `cluster = Cluster({written})`",
    )


def warn_of_gaps(name: str, gaps: Sequence[str]) -> None:
    """Log what the plan of a node leaves open."""
    if gaps and IS_LAUNCHED not in os.environ:
        log.warning(
            "%s starts, although its plan is incomplete:\n%s\n"
            "  help: change the rules or add the lines that close these gaps: see "
            "docs/reference/plans.md",
            name,
            "\n".join(gaps),
        )


def note_validated_plan(plain: Target, spec: TargetSpec) -> None:
    """Remember that no run has contradicted the plan of a target, so that no node tries again."""
    cached_message(_question(plain, spec), plain, lambda: "")


def _question(plain: Target, spec: TargetSpec) -> str:
    return f"refuted\n{plan_cache_file(plain, spec, 'paxos').name}"
