"""Lets a node keep the windows, and the order of arrival, that its store was written with.

Release 0.7 took a rule's first window, such as the day, where a new cluster takes the hour.  The
store records the last window that was emitted, so the node cannot change to another one.  It goes
on with its windows, and still gets all corrections to how they are computed.
"""

from __future__ import annotations

import logging
from dataclasses import replace
from pathlib import Path

from bloomish.analysis.load import with_earlier_windows
from bloomish.checks.watermarks import watermarks
from bloomish.ir.waits import inserted_paths
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.replica.versions import Version, version_of
from bloomish.runtime.store.upgrade import saved_program
from bloomish.runtime.store.windows import has_same_windows
from bloomish.targets.roles import roles

log = logging.getLogger("bloomish.coordination")
KEPT = (
    "keeps the windows and the order that its data was written with; a new cluster would take a "
    "shorter window, take rows in the order of time, or wait for rest"
)


def with_kept_windows(newest: Version, file: ClusterFile, name: str, data: Path | None) -> Version:
    """Return the program with the windows of release 0.7, if only these fit the node's store."""
    if data is None or not file.spec.coordinate:
        return newest
    if not (inserted_paths(newest.program) or watermarks(newest.program)):
        return newest
    saved = saved_program(data / f"{name}.sqlite")
    if saved is None or has_same_windows(saved, newest.program):
        return newest
    if (target := with_earlier_windows(file.spec)) is None:
        return newest
    role = roles(target, tuple(file.nodes)).of(name)
    if not has_same_windows(saved, role.program):
        return newest  # `open_version` reports what does not fit
    log.warning("%s %s", name, KEPT)
    return replace(version_of(role.program, role.externals), remark=KEPT)
