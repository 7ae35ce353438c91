"""Lets a node take the plan of an edit from a running node, so that the edit is planned once.

A node tells that plan only if it has taken the edit at its last start.  So the plan has passed all
checks of an edit.  The node that asks still plans if that plan lacks something of its own store.
"""

import json
from typing import TYPE_CHECKING

from bloomish.analysis.coordination.plan.plan_file import read_saved_plan
from bloomish.analysis.result_cache import plan_cache_file
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.node.replica.peer_requests import ask_all_nodes, context_before_start
from bloomish.runtime.node.replica.plan_record import PlanRecord, record_of
from bloomish.runtime.node.replica.program_versions import Version
from bloomish.runtime.store.errors import KNOWN_FAULT
from bloomish.targets.program_loading import load

if TYPE_CHECKING:
    from bloomish.runtime.client.client import RemoteNode

EDIT = "planned_edit"
"""The request for the record of an edit's plan."""


def edit_text(newest: Version) -> str:
    """Return the answer to that request."""
    is_told = newest.is_edit and not (newest.has_own_rules or KNOWN_FAULT in newest.remark)
    record = record_of(newest) if is_told else None
    return json.dumps(record and record.as_data())


async def fetch_planned_edit(file: ClusterFile, name: str) -> PlanRecord | None:
    """Return a running node's plan for the source of this node, unless this machine has one."""
    plain = load(file.spec.text)
    if read_saved_plan(plain, file.spec) or plan_cache_file(plain, file.spec, "paxos").exists():
        return None
    others = [other for other in file.nodes if other != name]
    answers = await ask_all_nodes(context_before_start(file, name), others, _fetch)
    for other, record in answers.items():
        if record and record.is_for(plain, file.spec):
            # Each node has kept only the mechanisms that its own role needs.
            if record.kept.has_only_names or role_name(other) == role_name(name):
                return record
    return None


async def _fetch(node: RemoteNode) -> PlanRecord | None:
    from bloomish.runtime.client.store_download import request_if_supported  # takes long to import

    try:
        return PlanRecord.from_data(json.loads(await request_if_supported(node, EDIT)))
    except ValueError:  # it has taken no edit, or a later release has written the record
        return None
