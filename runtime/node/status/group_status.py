"""Reads what the members of groups say about their replicated nodes."""

from bloomish.runtime.network.node_status import GroupStatus, Status, Statuses


def member_reports(statuses: Statuses) -> dict[str, dict[str, GroupStatus]]:
    """Return for each replicated node what each member that has answered says about it."""
    groups: dict[str, dict[str, GroupStatus]] = {}
    for name, status in statuses.items():
        if not isinstance(status, str) and (group := status.get("group")):
            groups.setdefault(group["node"], {})[name] = group
    return groups


def primary_by_node(statuses: Statuses) -> dict[str, str]:
    """Return the member that runs each replicated node, unless another knows of a later term."""
    return {
        node: name
        for node, members in member_reports(statuses).items()
        for name, group_status in members.items()
        if group_status["hosted"]
        and group_status["reign"] == max(other["reign"] for other in members.values())
    }


def hosted_nodes(statuses: Statuses) -> dict[str, Status]:
    """Return the status of each replicated node that has a primary."""
    members = member_reports(statuses)
    hosted = {
        node: members[node][name]["hosted"] for node, name in primary_by_node(statuses).items()
    }
    return {node: status for node, status in hosted.items() if status}
