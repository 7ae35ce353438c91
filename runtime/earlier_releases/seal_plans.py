"""Lets the nodes of a stored cluster keep the seals of release 0.10.0 or an earlier one.

Such a sender gives its rows only to the seal.  A receiver with a new plan would wait for them on
the channel beside that seal, or in a queue.  So each node with an early store keeps the early plan,
also a node that has no part in a seal.  It does so only if that plan has a fault: otherwise the two
plans are the same.
"""

import logging
from dataclasses import replace
from pathlib import Path

from bloomish import ir
from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.load_with_coordination import load_with_stored_plan, seal_faults
from bloomish.ir.seal_ends import ignored_ends
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.replica.program_versions import Version, program_version
from bloomish.runtime.node.replica.recorded_choices import may_have_early_seal
from bloomish.runtime.node.replica.stored_rules import StoredRules
from bloomish.runtime.store.sqlite_database import PROGRAM
from bloomish.runtime.store.upgrade import saved_note
from bloomish.targets.program_loading import Target
from bloomish.targets.roles_and_nodes import target_roles

log = logging.getLogger("bloomish.coordination")
KEPT_SEALS = "keeps the seals of release 0.10.0 or earlier, unlike a new plan: "


def with_early_seals(
    newest: Version, target: Target, file: ClusterFile, name: str, stored: StoredRules | None
) -> Version:
    """Return the version with the early seals of a store or of a plan file, or else `newest`."""
    kept = newest.kept | StoredPlan(has_early_seal=True)
    version = newest
    if not seal_faults(target):  # the target has no early plan file
        if stored is None or (saved := stored.program) is None:
            return newest
        programs = [role.program for role in target_roles(target, tuple(file.nodes)).roles]
        if not any(_has_seal(one) or ignored_ends(one) for one in programs):
            return newest
        early = load_with_stored_plan(file.spec, kept) if may_have_early_seal(stored.path) else None
        if early is None or not seal_faults(early):
            return newest
        target = early
        role = target_roles(target, tuple(file.nodes)).role_of_node(name)
        if _has_seal(role.program) and not _has_seal(saved):  # an edit has brought the seal
            return newest
        version = program_version(role.program, role.externals)
    remark = KEPT_SEALS + "; ".join(seal_faults(target))
    log.warning("%s %s", name, remark)
    remark = "; ".join(filter(None, (newest.remark, remark)))
    return replace(version, remark=remark, kept=kept, cluster_parts=newest.cluster_parts)


def choices_for_import(exported: StoredPlan, file: ClusterFile, store: Path) -> StoredPlan:
    """Return the choices with which a store takes an export.

    A store that exists keeps its seals, as its peers do.  A new one gets the early seals only if
    their tables fit no others, because the export of a node without such tables cannot tell.
    """

    def tables(kept: StoredPlan) -> set[object]:
        target = load_with_stored_plan(file.spec, kept)
        roles = target_roles(target, tuple(file.nodes)).roles if target else ()
        declared = ((role.name, one) for role in roles for one in role.program.collections)
        stored = (pair for pair in declared if pair[1].kind == "table" and pair[1].durable)
        return {(role, table.name, table.columns) for role, table in stored}

    if saved_note(store, PROGRAM):
        return exported | StoredPlan(has_early_seal=may_have_early_seal(store))
    repaired = replace(exported, has_early_seal=False)
    return repaired if exported == repaired or tables(exported) <= tables(repaired) else exported


def _has_seal(program: ir.Program) -> bool:
    return any(guard.sealed for guard in program.guards)
