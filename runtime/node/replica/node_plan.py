"""Decides which plan a node runs.  A store runs its own rules.

| the store | the node runs |
|---|---|
| has the record of this source | the recorded steps, or the stored rules if these no longer fit |
| has another record, or none | a new plan that keeps the stored coordination, or the stored rules |
| is missing | the plan of a new cluster, unless its peers run another: see `adopted_plan.py` |
"""

import logging
from collections.abc import Set
from dataclasses import replace
from pathlib import Path

from bloomish import ir
from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.load_with_coordination import (
    CannotBeCoordinated,
    load_target,
    load_with_steps,
)
from bloomish.analysis.plan_gaps import plan_gaps
from bloomish.runtime.earlier_releases.seal_plans import with_stored_seals
from bloomish.runtime.earlier_releases.store_choices import has_one_plan
from bloomish.runtime.earlier_releases.timer_plans import TimerPlan, plan_for_export, plan_for_store
from bloomish.runtime.earlier_releases.window_plans import with_stored_windows
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.group.storage_program import require_replicable
from bloomish.runtime.node.plan_validation import load_validated_target
from bloomish.runtime.node.replica.component_choice import component_choice, with_one_plan
from bloomish.runtime.node.replica.inserted_mechanisms import (
    dropped_coordination,
    durable_modules,
    seal_wiring,
    transaction_parts,
)
from bloomish.runtime.node.replica.plan_record import PlanRecord, recorded_plan
from bloomish.runtime.node.replica.program_versions import Version, planned_version
from bloomish.runtime.node.replica.split_messages import with_split_messages
from bloomish.runtime.node.replica.stored_plan import with_stored_plan
from bloomish.runtime.node.replica.stored_rules import StoredRules, find_stored_rules, own_rules
from bloomish.runtime.store.errors import MIGRATE
from bloomish.runtime.store.window_compatibility import has_same_windows
from bloomish.targets.program_loading import Target, load
from bloomish.targets.roles_and_nodes import Roles, target_roles

log = logging.getLogger("bloomish.coordination")
UNFIT_STEPS = "runs the rules in its store, because the steps of its plan no longer give them"


def plan_node(
    file: ClusterFile, name: str, data: Path | None, exported: Set[str], is_one_plan: bool
) -> tuple[Roles, Version]:
    """Return all roles, and the coordinated rules of one process.  See `load_node_program`."""
    data = data if file.spec.coordinate else None
    if data and (record := recorded_plan(path := data / f"{name}.sqlite")):
        plain = load(file.spec.text)
        if record.is_for(plain, file.spec):
            node = target_roles(plain, tuple(file.nodes)).node_of_process(name)
            return _replay(record, plain, file, StoredRules(node, path, record.program))
    return _plan_anew(file, name, data, exported, is_one_plan)


def _replay(
    record: PlanRecord, plain: Target, file: ClusterFile, stored: StoredRules
) -> tuple[Roles, Version]:
    target = load_with_steps(plain, file.spec, record.steps, record.warnings)
    declared = target_roles(target or plain, tuple(file.nodes))
    version = record.applied_to(planned_version(declared, stored.node))
    if record.has_own_rules or target is None or not _fits(stored, version.program):
        version = own_rules(stored, version)
        version = replace(version, remark=version.remark or UNFIT_STEPS)
    if version.remark:
        log.warning("%s %s\n  help: %s", stored.node, version.remark, MIGRATE)
    warnings = record.warnings if target is None else target.warnings
    return declared, replace(version, gaps=plan_gaps(warnings))


def _fits(stored: StoredRules, program: ir.Program) -> bool:
    """Return whether the same steps have given a node the same mechanisms again."""
    saved = stored.program
    return saved is not None and (
        not dropped_coordination(saved, program)
        and durable_modules(saved) <= durable_modules(program)
        and has_same_windows(saved, program)
        and seal_wiring(saved) == seal_wiring(program)
    )


def _plan_anew(
    file: ClusterFile, name: str, data: Path | None, exported: Set[str], is_one_plan: bool
) -> tuple[Roles, Version]:
    refusal = None
    try:
        target = load_validated_target(load_target(file.spec))
    except CannotBeCoordinated as error:  # the store may have a plan all the same
        target = load(file.spec.text)
        refusal = error
    node = target_roles(target, tuple(file.nodes)).node_of_process(name)
    stored = find_stored_rules(data, node, name) if data else None
    if stored is not None and stored.program is not None:
        is_one_plan = has_one_plan(stored.path)
    kept = component_choice(file.spec, target, is_one_plan)
    if kept.is_one_plan and (one_plan := with_one_plan(file.spec, target)):
        target, refusal = one_plan, None
    if stored is not None and refusal is None:
        timers = plan_for_store(target, file, stored, kept)
    elif exported and refusal is None:
        timers = plan_for_export(target, file, name, exported, kept)
    else:
        timers = TimerPlan(target)
    declared = target_roles(timers.target, tuple(file.nodes))
    version = newest = replace(
        planned_version(declared, node),
        remark=timers.remark,
        kept=kept | StoredPlan(own_timers=timers.own_timers),
        cluster_parts=transaction_parts(other.program for other in declared.roles),
    )
    for role in declared.roles:
        require_replicable(role)
    if stored is not None:
        version = with_stored_windows(newest, file, stored)
    version = with_split_messages(version, timers.target, file, node, stored)
    if stored is not None:
        version = with_stored_seals(version, file, stored)
    if stored is not None and not version.has_own_rules:
        found = with_stored_plan(version, file, stored, refusal is not None, timers.own_timers)
        version = replace(found, seals=version.seals)
    if refusal is not None and version.program is newest.program:
        raise refusal
    if version.gaps is None:
        version = replace(version, gaps=plan_gaps(timers.target.warnings))
    return declared, version
