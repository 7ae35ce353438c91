"""Gives a node with an empty disk the steps of its peers, or plans it with their choices."""

import json
import logging
from collections.abc import Mapping
from dataclasses import replace
from functools import reduce
from operator import or_

from bloomish.analysis.coordination.plan.saved_plan import steps_from_data
from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.load_with_coordination import (
    load_with_steps,
    load_with_stored_plan,
    split_faults,
)
from bloomish.analysis.plan_gaps import plan_gaps
from bloomish.ir.errors import BloomishError
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.group.storage_program import hosted_version, storage_program_for
from bloomish.runtime.node.replica.component_choice import ONE_PLAN
from bloomish.runtime.node.replica.inserted_mechanisms import (
    has_choices,
    has_same_coordination,
    transaction_parts,
)
from bloomish.runtime.node.replica.program_versions import Version
from bloomish.runtime.node.safety_checks.plan_handshake import NodeChoices
from bloomish.runtime.store.errors import KNOWN_FAULT, MIGRATE
from bloomish.targets.roles_and_nodes import Roles, target_roles

log = logging.getLogger("bloomish.coordination")
ADOPTED = "takes the coordination that its cluster runs, unlike a new cluster"


def node_version(declared: Roles, name: str) -> Version:
    """Return the program that a node runs."""
    parts = transaction_parts(other.program for other in declared.roles)
    version = hosted_version(declared, declared.role_of_node(name))
    target = declared.target
    return replace(version, cluster_parts=parts, gaps=plan_gaps(target.warnings), planned=target)


def adopt_steps(
    file: ClusterFile, name: str, planned: tuple[Roles, Version], record: str
) -> tuple[Roles, Version]:
    """Return the roles and the version that the record of a peer gives, in place of `planned`."""
    told = json.loads(record)
    plain = planned[0].target.as_written()
    mode = replace(file.spec, mechanism=told["mechanism"], shards=told["shards"])
    target = load_with_steps(plain, mode, steps_from_data(told["steps"]), told["warnings"])
    if target is None:
        raise BloomishError(f"{name} cannot take the steps of the running plan", fix=MIGRATE)
    declared = target_roles(target, tuple(file.nodes))
    version = node_version(declared, declared.node_of_process(name))
    runs = replace(version, kept=StoredPlan.from_data(told["choices"]))
    return declared, storage_program_for(runs) if planned[1].hosted else runs


def adopt_choices(
    file: ClusterFile, name: str, planned: tuple[Roles, Version], peers: Mapping[str, NodeChoices]
) -> tuple[Roles, Version]:
    """Return the roles and the version with which a node fits its peers, in place of `planned`.

    Raise BloomishError if no plan for the node's source fits them.
    """
    node = planned[0].node_of_process(name)
    runs = planned[1].hosted or planned[1]
    lacks_one_plan = runs.kept.is_joined and any(one.plan.is_one_plan for one in peers.values())
    if lacks_one_plan and (target := load_with_stored_plan(file.spec, ONE_PLAN)):
        declared = target_roles(target, tuple(file.nodes))
        runs = replace(node_version(declared, node), kept=ONE_PLAN)
        planned = declared, storage_program_for(runs) if planned[1].hosted else runs
        if not any(map(NodeChoices.of(runs, node).should_adopt, peers.values())):
            return planned
    is_any_kept = any(one.is_kept for one in peers.values())
    kept = reduce(or_, (one.plan for one in peers.values() if one.is_kept == is_any_kept))
    kept = replace(kept, is_one_plan=runs.kept.is_one_plan, is_joined=runs.kept.is_joined)
    programs = {role.name: role.program for role in planned[0].roles}
    if any(map(NodeChoices.of(runs, node).packed_unlike, peers.values())):
        kept |= StoredPlan(splits_messages=True)
    if (target := load_with_stored_plan(file.spec, kept)) is not None:
        declared = target_roles(target, tuple(file.nodes))
        version = node_version(declared, node)
        split = split_faults(target)
        if version.program != runs.program or split:
            kept = replace(kept, splits_messages=bool(split))
            is_renamed = kept.queue_paths and has_same_coordination(version.program, runs.program)
            remark = "" if is_renamed else ADOPTED
            remark = KNOWN_FAULT + "; ".join(split) if split else remark
            runs = replace(version, remark=remark, kept=kept)
            planned = declared, storage_program_for(runs) if planned[1].hosted else runs
        programs = {role.name: role.program for role in declared.roles}
    own = NodeChoices.of(runs, node)
    for peer, theirs in peers.items():
        why = own.conflict_with(theirs)
        if not why and theirs.is_kept and not has_choices(programs, theirs.plan):
            why = "that node keeps other mechanisms"
        if why:
            raise BloomishError(
                f"no plan for the program of {name} fits the running node {peer}: {why}",
                fix=f"start {name} with the program that {peer} runs. If it has that, " + MIGRATE,
            )
    if runs.remark:
        log.warning("%s %s", name, runs.remark)
    return planned
