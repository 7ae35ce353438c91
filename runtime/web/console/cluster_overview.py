"""What the page shows of the statuses of a cluster.  `assess_health` decides what is wrong."""

from collections.abc import Iterator, Mapping
from typing import Any, cast

from bloomish.ir.errors import pluralize
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import host_port_text, role_name
from bloomish.runtime.network.node_status import Status, Statuses, queued_for_peers
from bloomish.runtime.node.status.clock_status import NOTICED
from bloomish.runtime.node.status.group_status import hosted_nodes, primary_by_node
from bloomish.runtime.node.status.health import (
    BEHIND,
    DISK_FREE,
    Finding,
    assess_health,
    fully_stopped_groups,
    latest_members,
    log_states_by_replica,
)
from bloomish.runtime.operate.cluster.cluster import Member
from bloomish.runtime.operate.cluster.status_polling import (
    escrow_rights,
    leader_service_statuses,
    node_state_label,
    pending_upgrades,
)
from bloomish.runtime.web.console.launched_nodes import with_known_deaths
from bloomish.runtime.web.console.traffic_history import (
    TrafficInterval,
    reported_versions,
    traffic_counts,
)

Json = dict[str, Any]
SLOW = 0.5
"""The page marks a status, an average tick or an average commit that takes more seconds than
this."""


def build_overview(
    file: ClusterFile,
    statuses: Statuses,
    recent: TrafficInterval,
    members: Mapping[str, Member] | None = None,
) -> Json:
    """Return the findings, nodes, groups, escrow rights and frontiers, and the tasks and timers."""
    found = [
        *with_known_deaths(assess_health(statuses).findings, statuses, members or {}),
        *_failed_call_warnings(recent),
    ]
    found.sort(key=lambda finding: bool(finding.node))  # what concerns a whole group comes first
    services = leader_service_statuses(statuses)
    hosted = hosted_nodes(statuses)
    places = dict(file.nodes)
    statuses = dict(statuses)
    for node, primary in primary_by_node(statuses).items():  # each is listed after the members
        places[node] = places[primary]
        statuses[node] = {**cast(Status, statuses[primary]), **hosted[node], "group": None}
    up = {name: status for name, status in statuses.items() if not isinstance(status, str)}
    return {
        "problems": [_finding_json(finding) for finding in found if not finding.is_warning],
        "warnings": [_finding_json(finding) for finding in found if finding.is_warning],
        "upgrades": list(pending_upgrades(statuses)),
        "nodes": [
            {"name": name, "role": role_name(name), "address": host_port_text(places[name])}
            | {"state": node_state_label(status)}
            | ({} if isinstance(status, str) else _node_summary(name, status, recent))
            for name, status in statuses.items()
        ],
        "groups": list(_group_summaries(statuses)),
        "rights": list(escrow_rights(statuses)),
        "frontiers": [
            {"node": node, **frontier} for node in up for frontier in up[node].get("frontiers", ())
        ],
        "sources": [
            {"node": node, **source} for node in up for source in up[node].get("sources", ())
        ],
        "sinks": [{"node": node, **sink} for node in up for sink in up[node].get("sinks", ())],
        "scheduled": [
            {"name": name, "node": node, **state}
            for node, service in services.items()
            for name, state in service.get("scheduled", {}).items()
        ],
    }


def _failed_call_warnings(recent: TrafficInterval) -> Iterator[Finding]:
    """Yield a warning for each operation with failed calls, which `status` does not report."""
    for key, reason in sorted(recent.failures.items()):
        outcomes = recent.outcomes[key]
        yield Finding(
            f"{key.replace(' ', '.')}: {outcomes['failed']:,} of "
            f"{pluralize(outcomes.total(), 'attempt')} failed in the last minute"
            + (f"; the last error: {reason}" if reason else ""),
            "if the cluster has problems, fix them first. Else correct the rule or the arguments",
            is_warning=True,
        )


def _finding_json(finding: Finding) -> Json:
    return {"node": finding.node or None, "text": finding.text, "cure": finding.fix}


def _node_summary(name: str, status: Status, recent: TrafficInterval) -> Json:
    logs = status["logs"]
    free = status["disk_free_bytes"]
    behind = max((log["behind"] for log in logs), default=None)
    clock = status["clock"].get("ahead_of_client") if "clock" in status else None
    traffic = traffic_counts(status)
    seconds: dict[str, float | None] = {"answer": status["seconds"]}
    for kind in ("tick", "commit"):
        times, total = recent.work.get((name, kind), (0, 0.0))
        seconds[kind] = total / times if times else None
    unusual = {
        "behind": (behind or 0) > BEHIND,
        "clock": abs(clock or 0) > NOTICED,
        "disk": free is not None and free < DISK_FREE,
        "version": any(log["demanded"] for log in logs),
        **{kind: (took or 0) > SLOW for kind, took in seconds.items()},
    }
    return {
        "program": status["program"],
        "incarnation": str(status["incarnation"]),
        "votes": all(log.get("votes", True) for log in logs) if logs else None,
        "slots": [log["slot"] for log in logs],
        "behind": behind,
        "version": ", ".join(reported_versions(status)),
        "newest": ", ".join(reported_versions(status, "newest")),
        "release": traffic.get("release") if traffic else None,
        "differs": sorted(
            {difference for all_ in status.get("differences", {}).values() for difference in all_}
        ),
        "clock": clock,
        **seconds,
        "rejected": status["rejected_rows"],
        "queued": queued_for_peers(status)[1],
        "store": None if free is None else status["store_bytes"],
        "disk": free,
        "memory": status["memory_bytes"],
        "unusual": [key for key, holds in unusual.items() if holds],
    }


def _group_summaries(statuses: Statuses) -> Iterator[Json]:
    """Yield each log with its members, and with its locks as its leader knows them."""
    logs = log_states_by_replica(statuses)
    services = leader_service_statuses(statuses)
    for (role, path), states in logs.items():
        members = latest_members(states)
        leader = next((name for name, log in states.items() if log["leads"]), None)
        yield {
            "name": role if sum(other == role for other, _ in logs) == 1 else f"{role} {path}",
            "leader": leader,
            "members": len(members),
            "voters": sum(name in states and states[name].get("votes", True) for name in members),
            "commits": services[leader].get("commits") if leader in services else None,
        }
    for group, nodes in fully_stopped_groups(statuses).items():
        yield {"name": group, "leader": None, "members": len(nodes), "voters": 0, "commits": None}
