"""Lets the nodes of a cluster try their links, so that `bloomish status` sees a new partition.

A node needs several seconds to give up a connection that has become silent.  Meanwhile, its status
shows nothing.  A new connection fails at once, or after a short timeout.
"""

import asyncio
from collections.abc import Set
from contextlib import suppress

from bloomish.runtime.client.client import RemoteNode, RequestFailed
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.network.node_status import Status, Statuses
from bloomish.runtime.node.status.group_status import primary_by_node
from bloomish.runtime.node.status.health import service_groups, service_status_of
from bloomish.runtime.operate.cluster.idle_timeout import OWN_DELAY, Overloaded, idle_timeout
from bloomish.runtime.operate.cluster.status_polling import STATUS_TIMEOUT, as_operator

ATTEMPTS = 2
"""How often a link is tried.  A busy peer may miss one attempt."""


async def probe_links(file: ClusterFile, statuses: Statuses, timeout: float | None) -> None:
    """Add to each status the peers that have answered the operator, but do not answer its node."""
    seconds = STATUS_TIMEOUT if timeout is None else timeout
    up = {name: status for name, status in statuses.items() if not isinstance(status, str)}
    primaries = primary_by_node(statuses)
    members = {node for status in up.values() for log in status["logs"] for node in log["members"]}

    async def probe(name: str, status: Status) -> None:
        needed = {primaries.get(peer, peer) for peer in _needed_peers(status, members)}
        needed.update(members.intersection(_nodes_of_other_groups(name, status, statuses)))
        if not (peers := sorted(needed.intersection(up) - {name})):
            return
        reaches: dict[str, bool] = {}
        # A node that has stopped meanwhile shows nothing about its links.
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
                await asyncio.gather(*(_try_link(node, peer, reaches) for peer in peers))
        status["reached"] = sorted(peer for peer in reaches if reaches[peer])
        if failed := sorted(peer for peer in reaches if not reaches[peer]):
            status["cut_off_from"] = failed

    await asyncio.gather(*(probe(name, status) for name, status in up.items()))


def _needed_peers(status: Status, members: Set[str]) -> set[str]:
    """Return the peers to which a node may send, even if it is idle now.

    These are the members of its logs, the peers to which it has sent before, and the `members` of
    other logs that it has heard.
    """
    peers = {*status["outstanding"], *(members & status["received"].keys())}
    for log in status["logs"]:
        if status["address"] in log["members"]:
            peers.update(log["members"])
    if (group := status.get("group")) and group["hosted"]:
        peers |= _needed_peers(group["hosted"], members)
    return peers


def _nodes_of_other_groups(name: str, status: Status, statuses: Statuses) -> list[str]:
    """Return the nodes of other groups that a replica may need for a call, even if none waits.

    Without cross-group commits, only group 0 must reach the others, and they must reach it.
    """
    role = role_name(name)
    groups = service_groups(role, statuses)
    if role in groups[1:] and not service_status_of(status).get("spans_groups"):
        groups = groups[:1]
    return [node for node in statuses if role_name(node) in {*groups} - {role}]


async def _try_link(node: RemoteNode, peer: str, reaches: dict[str, bool]) -> None:
    """Note in `reaches` whether the node's latest attempt to reach a peer has succeeded."""
    for _ in range(ATTEMPTS):
        reaches[peer] = not await node.why_unreachable(peer)
        if reaches[peer]:
            return
