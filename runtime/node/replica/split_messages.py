"""Lets a stored cluster go on taking the rows of a message one by one.

A new plan may pack these rows into one row of another channel.  A receiver with the stored plan
does not read that channel, so both ends must keep the stored plan.  If the store has noted that
choice, all other nodes keep it, too: the names of their modules may depend on it.
"""

import logging
from dataclasses import replace

from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.load_with_coordination import (
    load_with_stored_plan,
    split_faults,
)
from bloomish.ir.whole_channels import whole_channels
from bloomish.runtime.earlier_releases.store_choices import may_split
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.replica.inserted_mechanisms import single_row_channels
from bloomish.runtime.node.replica.program_versions import Version, planned_version
from bloomish.runtime.node.replica.recorded_choices import infers_whole_messages
from bloomish.runtime.node.replica.stored_rules import StoredRules
from bloomish.runtime.store.errors import KNOWN_FAULT, MIGRATE
from bloomish.targets.program_loading import Target
from bloomish.targets.roles_and_nodes import target_roles

log = logging.getLogger("bloomish.coordination")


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
        version = planned_version(target_roles(target, tuple(file.nodes)), name)
    remark = KNOWN_FAULT + "; ".join(split_faults(target))
    if version is newest:  # `migrate` would take the plan file, too
        remark = f"keeps a plan file in which {'; '.join(split_faults(target))}"
    log.warning("%s %s\n  help: %s", name, remark, MIGRATE)
    remark = "; ".join(filter(None, (remark, newest.remark)))
    return replace(version, remark=remark, kept=kept, cluster_parts=newest.cluster_parts)
