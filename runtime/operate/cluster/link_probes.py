"""Lets the nodes of a cluster try their links, so that `bloomish status` sees a new partition.

A node needs several seconds to give up a connection that has become silent.  Meanwhile, its status
shows nothing.  A new connection fails at once, or after a short timeout.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from contextlib import suppress

from bloomish.runtime.client.client import RemoteNode, RequestFailed
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.network.node_status import ServiceStatus, Status, Statuses
from bloomish.runtime.node.status.group_status import primary_by_node
from bloomish.runtime.node.status.health import service_groups
from bloomish.runtime.operate.cluster.idle_timeout import OWN_DELAY, Overloaded, idle_timeout
from bloomish.runtime.operate.cluster.status_polling import (
    STATUS_TIMEOUT,
    as_operator,
    leader_service_statuses,
)

ATTEMPTS = 2
"""How often a link is tried.  A busy peer may miss one attempt."""


async def probe_links(file: ClusterFile, statuses: Statuses, timeout: float | None) -> None:
    """Add to each status the peers that have answered the operator, but do not answer its node."""
    seconds = STATUS_TIMEOUT if timeout is None else timeout
    up = {name: status for name, status in statuses.items() if not isinstance(status, str)}
    primaries = primary_by_node(statuses)
    leaders = leader_service_statuses(statuses)

    async def probe(name: str, status: Status) -> None:
        needed = {primaries.get(peer, peer) for peer in _needed_peers(status)}
        needed.update(_leaders_to_call(name, leaders, statuses))
        if not (peers := sorted(needed.intersection(up) - {name})):
            return
        failed = set[str]()
        # A node that has stopped meanwhile, or an earlier release, shows nothing about its links.
        with suppress(RequestFailed, OSError, Overloaded):
            async with (
                idle_timeout(seconds),
                as_operator(
                    name,
                    cluster=file.directory,
                    tls=file.tls,
                    timeout=seconds + OWN_DELAY,
                    wait=False,
                ) as node,
            ):
                await asyncio.gather(*(_try_link(node, peer, failed) for peer in peers))
        if failed:
            status["cut_off_from"] = sorted(failed)

    await asyncio.gather(*(probe(name, status) for name, status in up.items()))


def _needed_peers(status: Status) -> set[str]:
    """Return the members of a node's logs, and the peers that have not taken all its frames."""
    peers = {name for name, frames in status["outstanding"].items() if frames}
    for log in status["logs"]:
        if status["address"] in log["members"]:
            peers.update(log["members"])
    if (group := status.get("group")) and group["hosted"]:
        peers |= _needed_peers(group["hosted"])
    return peers


def _leaders_to_call(
    name: str, leaders: Mapping[str, ServiceStatus], statuses: Statuses
) -> list[str]:
    """Return the leaders of other groups that a leader may need for a call, even if none waits.

    Without cross-group commits, only group 0 must reach the others, and they must reach it.
    """
    role = role_name(name)
    groups = service_groups(role, statuses) if name in leaders else ()
    if role in groups[1:] and not leaders[name].get("spans_groups"):
        groups = groups[:1]
    return [leader for leader in leaders if role_name(leader) in groups]


async def _try_link(node: RemoteNode, peer: str, failed: set[str]) -> None:
    """Keep a peer in `failed` for as long as the node's latest attempt to reach it has failed."""
    for _ in range(ATTEMPTS):
        if not await node.why_unreachable(peer):
            failed.discard(peer)
            return
        failed.add(peer)
