"""Reads what the members of groups say about their replicated nodes."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

Statuses = Mapping[str, Mapping[str, Any] | str]


def members_of(statuses: Statuses) -> dict[str, dict[str, Mapping[str, Any]]]:
    """Return for each replicated node what each member that has answered says about it."""
    groups: dict[str, dict[str, Mapping[str, Any]]] = {}
    for name, one in statuses.items():
        if not isinstance(one, str) and (group := one.get("group")):
            groups.setdefault(group["node"], {})[name] = group
    return groups


def primaries(statuses: Statuses) -> dict[str, str]:
    """Return the member that runs each replicated node, unless another knows of a later reign."""
    return {
        node: name
        for node, members in members_of(statuses).items()
        for name, one in members.items()
        if one["hosted"] and one["reign"] == max(other["reign"] for other in members.values())
    }


def hosted_nodes(statuses: Statuses) -> dict[str, dict[str, Any]]:
    """Return the status of each replicated node that has a primary."""
    members = members_of(statuses)
    return {node: members[node][name]["hosted"] for node, name in primaries(statuses).items()}
