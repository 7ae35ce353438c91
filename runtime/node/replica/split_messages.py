"""Lets a stored cluster go on taking the rows of a message one by one.

A new plan may pack these rows into one row of another channel.  A receiver with the stored plan
does not read that channel, so both ends must keep the stored plan.  After an update from release
0.10.0 or an earlier one, all other nodes keep it, too: the names of their modules may depend on it.
"""

import logging
from collections.abc import Set
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.load_with_coordination import (
    CannotBeCoordinated,
    load_target,
    load_with_stored_plan,
    split_faults,
)
from bloomish.ir.whole_channels import whole_channels
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.replica.inserted_mechanisms import single_row_channels
from bloomish.runtime.node.replica.program_versions import Version, program_version
from bloomish.runtime.node.replica.recorded_choices import infers_whole_messages, may_split
from bloomish.runtime.node.replica.stored_rules import StoredRules
from bloomish.runtime.store.sqlite_database import PROGRAM
from bloomish.runtime.store.upgrade import saved_note
from bloomish.targets.program_loading import Target
from bloomish.targets.roles_and_nodes import target_roles

log = logging.getLogger("bloomish.coordination")
KEPT_TURNS = "keeps a plan in which {}. To keep that message whole, move the data to a new cluster"


def with_split_messages(
    newest: Version, target: Target, file: ClusterFile, name: str, stored: StoredRules | None
) -> Version:
    """Return the version that takes messages apart as a store or a plan file does, or `newest`."""
    kept = newest.kept | StoredPlan(splits_messages=True)
    version = newest
    if not split_faults(target):  # the target has no such plan file
        if stored is None or stored.program is None:
            return newest
        packed = whole_channels(newest.program, only_inferred=True)
        is_edited = packed & single_row_channels(stored.program)
        if not (is_edited or (infers_whole_messages(target) and may_split(stored.path))):
            return newest
        if (earlier := load_with_stored_plan(file.spec, kept)) is None:
            return newest
        target = earlier
        role = target_roles(target, tuple(file.nodes)).role_of_node(name)
        version = program_version(role.program, role.externals)
    remark = KEPT_TURNS.format("; ".join(split_faults(target)))
    log.warning("%s %s", name, remark)
    remark = "; ".join(filter(None, (newest.remark, remark)))
    return replace(version, remark=remark, kept=kept, cluster_parts=newest.cluster_parts)


def splits_for_import(
    exported: StoredPlan, tables: Set[str], file: ClusterFile, store: Path
) -> bool:
    """Return whether a store that takes an export with these tables must split messages.

    A store that exists does what its peers do.  A new one does what the exported node did, unless
    the export has only the user's tables.
    """
    if saved_note(store, PROGRAM):
        return may_split(store)
    with suppress(CannotBeCoordinated):
        target = load_target(file.spec)
        own = {
            one.name for each in target.as_written().programs for one in each.program.collections
        }
        role = target_roles(target, tuple(file.nodes)).role_of_node(store.stem)
        is_packed = whole_channels(role.program, only_inferred=True)
        return bool(is_packed and tables - own and not exported.whole)
    return False
