"""Plans a node with an empty disk with the choices of its peers, if it cannot take their record."""

import logging
from collections.abc import Mapping
from dataclasses import replace
from functools import reduce
from itertools import chain, islice
from operator import or_

from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.load_with_coordination import (
    load_with_stored_plan,
    split_faults,
)
from bloomish.analysis.plan_gaps import plan_gaps
from bloomish.earlier_releases.export_plans import earlier_plans
from bloomish.ir.errors import BloomishError
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.group.storage_program import hosted_version
from bloomish.runtime.node.replica.inserted_mechanisms import (
    has_choices,
    has_same_coordination,
    transaction_parts,
)
from bloomish.runtime.node.replica.node_plan import for_process
from bloomish.runtime.node.replica.program_versions import Version
from bloomish.runtime.node.replica.recorded_choices import with_stored_names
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
    planned = target if target.spec.coordinate else None
    return replace(version, cluster_parts=parts, gaps=plan_gaps(target.warnings), planned=planned)


def adopt_choices(
    file: ClusterFile, name: str, planned: tuple[Roles, Version], peers: Mapping[str, NodeChoices]
) -> tuple[Roles, Version]:
    """Return the roles and the version with which a node fits its peers, in place of `planned`.

    Raise BloomishError if no plan for the node's source fits them.
    """
    node = planned[0].node_of_process(name)
    fresh = planned[1].hosted or planned[1]
    is_any_kept = any(one.is_kept for one in peers.values())
    kept = reduce(or_, (one.plan for one in peers.values() if one.is_kept == is_any_kept))
    own = NodeChoices.of(fresh, node)
    for theirs in peers.values():
        kept |= StoredPlan(commands=own.packed_unlike(theirs))
    first = load_with_stored_plan(file.spec, kept) or planned[0].target
    named = target_roles(with_stored_names(planned[0].target, kept.names), tuple(file.nodes))
    new = node_version(named, node).program
    conflicts = []
    for target in chain([first], islice(earlier_plans(file.spec, kept), int(is_any_kept))):
        declared = target_roles(target, tuple(file.nodes))
        runs = node_version(declared, node)
        if (split := split_faults(target)) or runs.program != fresh.program:
            is_renamed = kept.queue_paths and has_same_coordination(runs.program, new)
            remark = "" if is_renamed or runs.program == new else ADOPTED
            remark = KNOWN_FAULT + "; ".join(split) if split else remark
            runs = replace(runs, remark=remark, kept=kept)
        if not (conflict := _conflict(declared, NodeChoices.of(runs, node), peers)):
            if runs.remark:
                log.warning("%s %s", name, runs.remark)
            return for_process(declared, runs, name)
        conflicts.append(conflict)
    peer, why = conflicts[0]
    raise BloomishError(
        f"no plan for the program of {name} fits the running node {peer}: {why}",
        fix=f"start {name} with the program that {peer} runs. If it has that, " + MIGRATE,
    )


def _conflict(
    declared: Roles, own: NodeChoices, peers: Mapping[str, NodeChoices]
) -> tuple[str, str] | None:
    """Return a peer that a plan does not fit, and why."""
    programs = {role.name: role.program for role in declared.roles}
    for peer, theirs in peers.items():
        if why := own.conflict_with(theirs):
            return peer, why
        if theirs.is_kept and not has_choices(programs, theirs.plan):
            return peer, "that node keeps other mechanisms"
    return None
