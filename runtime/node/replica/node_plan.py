"""Decides which plan a node runs.  A store runs its own rules.

| the store | the node runs |
|---|---|
| has the record of this source | the recorded steps, or the stored rules if these no longer fit |
| is older than records | the stored rules, unless the source was edited |
| has another record, or none | a new plan that keeps the stored coordination, or the stored rules |
| needs an edit that a peer has planned | that plan, if it keeps the stored coordination |
| is missing | the plan of a new cluster, unless its peers run another: see `adopted_plan.py` |
"""

import logging
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path

from bloomish import ir
from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.load_with_coordination import (
    CannotBeCoordinated,
    load_target,
    load_with_steps,
    split_faults,
)
from bloomish.analysis.plan_gaps import plan_gaps
from bloomish.earlier_releases.kept_calls import with_kept_calls
from bloomish.earlier_releases.seal_plans import with_stored_seals
from bloomish.earlier_releases.unrecorded_plans import with_unrecorded_plan
from bloomish.earlier_releases.window_plans import with_stored_windows
from bloomish.ir.errors import BloomishError
from bloomish.ir.migrations import service_rules_digest
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.group.storage_program import require_replicable, storage_program_for
from bloomish.runtime.node.pipes.pipe_rules import add_pipe_rules
from bloomish.runtime.node.plan_validation import load_validated_target
from bloomish.runtime.node.replica.inserted_mechanisms import (
    dropped_coordination,
    durable_modules,
    seal_wiring,
    transaction_parts,
)
from bloomish.runtime.node.replica.plan_record import PlanRecord, recorded_plan, source_digest
from bloomish.runtime.node.replica.planned_edits import fetch_planned_edit
from bloomish.runtime.node.replica.program_versions import Version, planned_version
from bloomish.runtime.node.replica.recorded_choices import stored_names, with_stored_names
from bloomish.runtime.node.replica.stored_plan import with_stored_plan
from bloomish.runtime.node.replica.stored_rules import find_stored_rules, own_rules
from bloomish.runtime.store.errors import MIGRATE, StoreError
from bloomish.runtime.store.sqlite_database import PROGRAM
from bloomish.runtime.store.upgrade import refuse_newer_release, saved_note, saved_program
from bloomish.runtime.store.window_compatibility import has_same_windows
from bloomish.targets.program_loading import Target, load
from bloomish.targets.roles_and_nodes import Roles, target_roles

log = logging.getLogger("bloomish.coordination")
UNFIT_STEPS = "runs the rules in its store, because the steps of its plan no longer give them"


def load_node_program(
    file: ClusterFile, name: str, data: Path | None = None
) -> tuple[Roles, Version]:
    """Load all roles, and the program of one node.  `data` is the folder of its store.

    For a member of a group, the program is the storage program.
    """
    with _reporting_store_errors():
        record = _own_record(file, name, data)
        return _replay_unchanged(record, file, name, data) or _load_changed(file, name, data)


async def load_for_start(file: ClusterFile, name: str, data: Path | None) -> tuple[Roles, Version]:
    """Return the same as `load_node_program`, but prefer the plan that a peer has for an edit."""
    with _reporting_store_errors():
        record = _own_record(file, name, data)
        if unchanged := _replay_unchanged(record, file, name, data):
            return unchanged
        is_edit = record is not None and record.source != source_digest(load(file.spec.text))
        told = await fetch_planned_edit(file, name) if is_edit else None
        declared, version = _load_changed(file, name, data, told)
        return declared, replace(version, is_edit=is_edit)


@contextmanager
def _reporting_store_errors() -> Iterator[None]:
    try:
        yield
    except StoreError as fault:
        raise BloomishError(str(fault)) from fault


def _own_record(file: ClusterFile, name: str, data: Path | None) -> PlanRecord | None:
    if data is None:
        return None
    refuse_newer_release(store := data / f"{name}.sqlite")
    return recorded_plan(store) if file.spec.coordinate else None


def _replay_unchanged(
    record: PlanRecord | None, file: ClusterFile, name: str, data: Path | None
) -> tuple[Roles, Version] | None:
    if record and data and record.is_for(plain := load(file.spec.text), file.spec):
        return replay(record, plain, file, name, data / f"{name}.sqlite")
    return None


def _load_changed(
    file: ClusterFile, name: str, data: Path | None, told: PlanRecord | None = None
) -> tuple[Roles, Version]:
    """Return what a process runs if its store has no record of its source."""
    planned = _plan_anew(file, name, data if file.spec.coordinate else None, told)
    declared, version = for_process(*planned, name)
    store = data / f"{name}.sqlite" if data and version.program.service else None
    if store and saved_note(store, PROGRAM) != version.text:
        if (spec := with_kept_calls(file.spec, saved_program(store))) != file.spec:
            return load_node_program(replace(file, spec=spec), name)
    return declared, version


def load_with_kept_calls(
    file: ClusterFile, name: str, newest: Version
) -> tuple[Roles, Version] | None:
    """Return what a replica of a service would run if it kept its free calls.

    A replica with an empty disk learns only from its log that the others run this version.
    """
    if newest.program.service is not None:
        spec = replace(file.spec, kept_service=service_rules_digest(newest.program))
        with suppress(BloomishError):  # its files may have been edited since the start
            return load_node_program(replace(file, spec=spec), name)
    return None


def for_process(declared: Roles, version: Version, name: str) -> tuple[Roles, Version]:
    """Return the roles, and what a process runs for a node with these rules."""
    role = declared.role_of_node(declared.node_of_process(name))
    if (piped := add_pipe_rules(version.program, declared)) is not version.program:
        version = replace(version, program=piped)
    return declared, storage_program_for(version) if role.groups else version


def replay(
    record: PlanRecord, plain: Target, file: ClusterFile, name: str, store: Path | None = None
) -> tuple[Roles, Version]:
    """Return what a process runs with the record of its `store`, of a peer, or of an export."""
    target = load_with_steps(plain, record.mode(file.spec), record.steps, record.warnings)
    declared = target_roles(target or plain, tuple(file.nodes))
    version = record.applied_to(planned_version(declared, node := declared.node_of_process(name)))
    if record.rules:
        saved = record.program
        if record.has_own_rules or target is None or not _fits(saved, version.program):
            version = own_rules(saved, store, version)
            version = replace(version, remark=version.remark or UNFIT_STEPS)
    elif target is None:
        raise BloomishError(f"{name} cannot take the steps of the recorded plan", fix=MIGRATE)
    if version.remark:
        log.warning("%s %s\n  help: %s", node, version.remark, MIGRATE)
    warnings = record.warnings if target is None else target.warnings
    return for_process(declared, replace(version, gaps=plan_gaps(warnings)), name)


def _fits(saved: ir.Program, program: ir.Program) -> bool:
    """Return whether the same steps have given a node the same mechanisms again."""
    return (
        not dropped_coordination(saved, program)
        and durable_modules(saved) <= durable_modules(program)
        and has_same_windows(saved, program)
        and seal_wiring(saved) == seal_wiring(program)
    )


def _plan_anew(
    file: ClusterFile, name: str, data: Path | None, told: PlanRecord | None
) -> tuple[Roles, Version]:
    """Plan a node with the coordination of its store.  Begin with the plan `told`, if any."""
    refusal = None
    taken = told and load_with_steps(load(file.spec.text), file.spec, told.steps, told.warnings)
    try:
        fresh = taken or load_validated_target(load_target(file.spec))
    except CannotBeCoordinated as error:  # the store may have a plan all the same
        fresh = load(file.spec.text)
        refusal = error
    node = target_roles(fresh, tuple(file.nodes)).node_of_process(name)
    stored = find_stored_rules(data, node, name) if data else None
    names = stored_names(stored.path) if stored else StoredPlan()
    target = with_stored_names(fresh, names)
    kept = StoredPlan() if target is fresh else names
    declared = target_roles(target, tuple(file.nodes))
    parts = transaction_parts(other.program for other in declared.roles)
    version = newest = replace(planned_version(declared, node), cluster_parts=parts, kept=kept)
    if told and target is taken:
        version = newest = replace(told.applied_to(version), is_rehearsed=True)
    for role in declared.roles:
        require_replicable(role)
    if faults := "; ".join(split_faults(target)):  # `migrate` would take the plan file, too
        version = replace(version, remark=f"keeps a plan file in which {faults}")
        log.warning("%s %s", node, version.remark)
    if stored is not None:
        own = with_unrecorded_plan(version, file, declared, stored)
        version = own or with_stored_seals(with_stored_windows(version, file, stored), file, stored)
        if not version.has_own_rules:
            found = with_stored_plan(version, file, stored, refusal is not None)
            version = replace(found, seals=version.seals)
    if refusal is not None and version.program is newest.program:
        raise refusal
    if version.gaps is None:
        version = replace(version, gaps=plan_gaps(target.warnings))
    return declared, version
