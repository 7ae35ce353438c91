"""Says whether a supervisor may go on to restart the next replica.

Kubernetes restarts the next pod as soon as the last one is ready, whatever the state of the others.
So a replica that has just started holds the rollout back until its log can spare a member.
Afterwards, the failure of another member does not make it unready.  But it becomes unready if a
member is deleted from the cluster file, because Kubernetes no longer counts that member when it
drains a machine.
"""

import logging
from contextlib import suppress
from pathlib import Path

from bloomish.ir.errors import HELP
from bloomish.runtime.network.cluster_file import BadClusterFile, ClusterFile
from bloomish.runtime.network.node_status import LogStatus, Status
from bloomish.runtime.node.status.health import SURVIVES, unlisted_member_fix


class RolloutGate:
    """Decides for one node whether a rolling restart may go on.  `path` is its cluster file."""

    def __init__(self, path: Path | None, log: logging.Logger) -> None:
        self._path = path
        self._log = log
        self._has_passed = False
        self._told = ""

    def reason_to_wait(self, status: Status) -> str:
        """Return why the rollout must wait, or "".  The node's log gets each new reason."""
        why = next(filter(None, map(self._missing_spare_reason, status["logs"])), "")
        if why and why != self._told:
            self._log.warning("%s", why)
        self._told = why
        why = why or status["why_not_ready"]
        self._has_passed |= not why
        return why

    def _missing_spare_reason(self, log: LogStatus) -> str:
        members = set(log["members"])
        unlisted = self._unlisted_members(members)
        gone = unlisted.union(log["silent"])
        if len(members) < SURVIVES or 2 * (len(members - gone) - 1) > len(members):
            return ""
        if unlisted:
            what = "deleted from the cluster file"
            fix = unlisted_member_fix(min(unlisted))
        elif self._has_passed or not log["votes"]:
            return ""
        else:
            what = "down or without a vote"
            fix = "`bloomish status` has the fix for each"
        return (
            "this replica is not ready, because one more restart would take away the majority. "
            f"These members are {what}: {', '.join(sorted(unlisted or gone))}{HELP}{fix}"
        )

    def _unlisted_members(self, members: set[str]) -> set[str]:
        with suppress(BadClusterFile):
            if self._path is not None:
                return members.difference(ClusterFile.read(self._path).nodes)
        return set()
