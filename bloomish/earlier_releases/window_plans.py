"""Lets a node keep the windows, and the order of arrival, that its store was written with.

Release 0.7 took a rule's first window, such as the day, where a new cluster takes the hour.  The
store records the last window that was emitted, so the node cannot change to another one.  It goes
on with its windows, and still gets all corrections to how they are computed.

Release 0.8 let no lookup wait that could only miss a row.  A cluster without any waits gains these
waits in place.  One with other waits cannot, because its nodes have stored how far they have come.

A node with a folder of release 0.7 keeps the window that it had, and the order of arrival in place
of event-time order.  In release 0.8, a lookup in a table that only grows did not wait.  Such a
folder gains that wait in place, unless the cluster has other windows, or other rows in event-time
order.
"""

import logging
from dataclasses import replace

from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.load_with_coordination import load_with_stored_plan
from bloomish.checks.watermark_lookup import declared_watermarks
from bloomish.ir.inserted_waits import inserted_paths
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.replica.program_versions import Version, planned_version
from bloomish.runtime.node.replica.recorded_choices import stored_names
from bloomish.runtime.node.replica.stored_rules import StoredRules
from bloomish.runtime.store.window_compatibility import has_same_windows
from bloomish.targets.roles_and_nodes import target_roles

log = logging.getLogger("bloomish.coordination")
STORED_WINDOWS_REMARK = (
    "keeps the windows and the order that its data was written with; a new cluster would take a "
    "shorter window, take rows in the order of time, or wait for quiescence"
)
KEPT_LOOKUPS = (
    "keeps the waits that its data was written with, so a final output may lack a row; a new "
    "cluster would let each lookup wait for the watermark"
)


def with_stored_windows(newest: Version, file: ClusterFile, stored: StoredRules) -> Version:
    """Return the program with the waits of an earlier release, if only these fit the store."""
    name, path, saved = stored
    if saved is None or not file.spec.coordinate:
        return newest
    if not (inserted_paths(newest.program) or declared_watermarks(newest.program)):
        return newest
    if has_same_windows(saved, newest.program):
        return newest
    names = stored_names(path)
    for kept, remark in (
        (StoredPlan(has_eager_lookups=True), KEPT_LOOKUPS),
        (StoredPlan(takes_first_windows=True), STORED_WINDOWS_REMARK),
    ):
        if (target := load_with_stored_plan(file.spec, kept | names)) is None:
            continue
        declared = target_roles(target, tuple(file.nodes))
        role = declared.role_of_node(name)
        if not has_same_windows(saved, role.program):
            continue
        has_waits = any(inserted_paths(other.program) for other in declared.roles)
        if kept.has_eager_lookups and not has_waits:
            return newest
        log.warning("%s %s", name, remark)
        return replace(planned_version(declared, name), remark=remark, kept=kept)
    return newest  # `open_version` reports what does not fit
