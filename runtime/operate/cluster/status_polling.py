"""Asks the nodes of a cluster file for their statuses, for `bloomish status` and the console.

Time in which the command itself is too slow to run does not count towards its timeout.  `status`
gives drastic advice, such as to replace a disk or to restore, only if that is right whatever an
unknown node would have answered.  While a replica is unknown, `status` never claims that a node is
not a member: that replica may know of a membership change that the others have missed.
"""

import asyncio
import time
from collections.abc import Collection, Iterator
from typing import Any

from bloomish.ir.errors import BloomishError, Message, byte_size_text
from bloomish.runtime.client.client import RemoteNode, RequestFailed
from bloomish.runtime.client.dialer import OPERATOR
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import host_port_text, role_name
from bloomish.runtime.network.node_status import LogStatus, ServiceStatus, Status, Statuses
from bloomish.runtime.node.replica.log_bootstrap import NEW_LOG
from bloomish.runtime.node.status.health import (
    NoAnswer,
    has_votes,
    is_silent_but_maybe_running,
    latest_members,
    log_states_by_replica,
    lost_disk_fix,
    service_status_of,
    statuses_without_stale_claims,
)
from bloomish.runtime.operate.cluster.command_client import as_client
from bloomish.runtime.operate.cluster.idle_timeout import OWN_DELAY, Overloaded, idle_timeout
from bloomish.runtime.operate.cluster.node_timeouts import node_timeout

STATUS_TIMEOUT = 3.0
"""Seconds that a node may take to answer."""
SLOW = (
    "look at the load, the memory and the disk of its machine. A long call ends at its time "
    "limit, and a large store takes long to load: `--timeout` waits longer. If the node stays "
    "silent, restart it"
)
ASK_AGAIN = "ask again. If that does not help, look at the node's log"


class Loading(NoAnswer):
    """A node is silent, and has told the others that it checks and loads a large store."""


class as_operator(as_client):
    """Connects as an operator: with checksums, and even if the node is at its client limit."""

    async def _open(self) -> RemoteNode:
        self._dialer.hello_options |= OPERATOR
        return await super()._open()


async def fetch_statuses(
    file: ClusterFile,
    traffic: bool = False,
    timeout: float | None = None,
    names: Collection[str] | None = None,
) -> dict[str, Status | str]:
    """Return the status of each node, or a `NoAnswer`.  With `names`, ask only these nodes.

    With `traffic`, a status also has the node's counts, and the `seconds` that the answer took.
    `timeout` replaces `STATUS_TIMEOUT`.
    """
    seconds = node_timeout(STATUS_TIMEOUT) if timeout is None else timeout

    async def ask(name: str) -> Status | str:
        why = ""
        try:
            async with idle_timeout(seconds):
                longest = seconds + 2 * OWN_DELAY
                async with as_operator(
                    name, cluster=file.directory, tls=file.tls, timeout=longest, wait=False
                ) as node:
                    if node.identity is None:  # it may not have begun, and then has no status
                        why = await node.why_not_ready()
                    began = time.monotonic()
                    asked = time.time()
                    status = await node.status()
                    if clock := status.get("clock"):
                        # A slow answer must not look like a wrong clock, so any time between the
                        # request and now counts as right.
                        nearest = min(max(asked, clock["time"]), time.time())
                        clock["ahead_of_client"] = clock["time"] - nearest
                    if traffic:
                        status["seconds"] = time.monotonic() - began
                        status["traffic"] = await node.traffic()
                    return status
        except Overloaded:
            fix = "ask from another machine, or lower the load of this one"
            return NoAnswer("no answer, but the machine that asks is too slow to tell why", fix)
        except TimeoutError:
            return (
                _with_default_fix(why, SLOW)
                if why
                else await _diagnose_silence(*file.nodes[name], seconds)
            )
        except (RequestFailed, OSError) as fault:
            if isinstance(fault.__cause__, ConnectionRefusedError):
                return NoAnswer(f"cannot reach {host_port_text(file.nodes[name])}: nothing listens")
            return _with_default_fix(fault, ASK_AGAIN)

    names = file.nodes if names is None else names
    answers = await asyncio.gather(*map(ask, names))
    statuses = dict(zip(names, answers, strict=True))
    return statuses_without_stale_claims(
        {name: _add_peer_reports(name, statuses) for name in statuses}
    )


def _add_peer_reports(name: str, statuses: Statuses) -> Status | str:
    """Return a node's answer.  If the node is slow, add what the others know about it.

    They may know that it is loading.  And a replica with an empty disk takes a running log for a
    new one, until another replica has answered it.
    """
    status = statuses[name]
    if not (isinstance(status, NoAnswer) and status.fix == SLOW):
        return status
    if not status.startswith(NEW_LOG):
        return _loading_notice(name, statuses) or status
    if all(role != role_name(name) for role, _ in log_states_by_replica(statuses)):
        return NoAnswer(status, "start those that are down. If all of them run, ask again")
    return NoAnswer(
        "is starting with an empty disk, and has not joined the running log yet",
        "ask again in a few seconds. If this stays, look at its log, and at its network to the "
        f"other replicas. Then, {lost_disk_fix(name)}",
    )


def _loading_notice(name: str, statuses: Statuses) -> Loading | None:
    """Return the latest notice of a node that another one has; see `store_loading_progress.py`."""
    known = (
        status.get("loading", {}) for status in statuses.values() if not isinstance(status, str)
    )
    if not (
        notices := [notices_by_node[name] for notices_by_node in known if name in notices_by_node]
    ):
        return None
    last = min(notices, key=lambda notice: notice["seconds"])
    return Loading(
        f"has been checking and loading {last['what']} of {byte_size_text(last['bytes'])} for "
        f"{last['seconds']:.0f} s",
        "wait, because a restart would begin that work anew. `--timeout` waits longer",
    )


async def answering_statuses(
    file: ClusterFile, names: Collection[str] | None = None
) -> dict[str, Status]:
    """Return the status of each node that answers.  With `names`, ask only these nodes."""
    statuses = await fetch_statuses(file, names=names)
    return {name: status for name, status in statuses.items() if not isinstance(status, str)}


def nodes_of_group(file: ClusterFile, group: str) -> list[str]:
    """Return the nodes of a role, or all nodes for "".  Raise BloomishError for an unknown role."""
    if names := [name for name in file.nodes if group in ("", role_name(name))]:
        return names
    known = ", ".join(sorted({*map(role_name, file.nodes)}))
    raise BloomishError(f"there is no group {group}", fix=f"choose among {known}")


def require_ready_groups(needed: Collection[str], ready: Collection[str]) -> None:
    """Raise BloomishError unless each `needed` role is among the `ready` ones."""
    if not ready:
        raise BloomishError("no replica of a service is ready", fix="see `bloomish status`")
    if absent := sorted({*needed}.difference(ready)):
        raise BloomishError(
            f"no node of {', '.join(absent)} is ready",
            fix="see `bloomish status`. To change only one group, add `--group` with its role",
        )


async def ready_replicas(file: ClusterFile, group: str) -> dict[str, Status]:
    """Return one ready replica of each group of a service, or of only one, with its status."""
    names = nodes_of_group(file, group)
    statuses = await answering_statuses(file, names)
    replicas = {name: status for name, status in statuses.items() if status.get("service")}
    ready = {
        role_name(name): name for name, status in replicas.items() if not status["why_not_ready"]
    }
    # If no node of a role answers, that role may still be a group of the service.
    silent = {*map(role_name, names)}.difference(map(role_name, statuses))
    require_ready_groups(silent.union(map(role_name, replicas)), ready)
    return {name: replicas[name] for name in ready.values()}


def _with_default_fix(reason: str | Exception, fix: str) -> NoAnswer:
    """Return the reason that a node or a connection gives, with its own fix or else `fix`."""
    message = Message.of(reason)
    return NoAnswer(message.what, message.fix or fix)


async def _diagnose_silence(host: str, port: int, seconds: float) -> NoAnswer:
    """Tell a slow node from a dead one. The kernel accepts connections for a busy process."""
    late = f"no answer within {seconds:g} s"
    try:
        async with idle_timeout(1):
            _, writer = await asyncio.open_connection(host, port)
    except OSError:
        fix = "look at its machine, and at the network to it"
        return NoAnswer(f"{late}; its machine may be down, cut off or overloaded", fix)
    writer.close()
    why = "its port is open, so it is slow, inside a long call, starting, or stopped by a signal"
    return NoAnswer(f"{late}; {why}", SLOW)


def node_state_label(status: Status | str) -> str:
    """Return `down`, `unknown`, `loading`, `leads`, `no vote` or `up`."""
    if isinstance(status, Loading):
        return "loading"
    if isinstance(status, str):
        return "unknown" if is_silent_but_maybe_running(status) else "down"
    if any(log["leads"] for log in status["logs"]):
        return "leads"
    return "up" if has_votes(status) else "no vote"


def leader_service_statuses(statuses: Statuses) -> dict[str, ServiceStatus]:
    """Return each leader's status of its service.  Only leaders know which rows are due."""
    return {
        name: service_status_of(status)
        for name, status in statuses.items()
        if not isinstance(status, str) and node_state_label(status) == "leads"
    }


def escrow_rights(statuses: Statuses) -> Iterator[dict[str, Any]]:
    """Yield which replica holds which escrow rights, as the leaders know it.

    The amounts are strings, because JavaScript would round large numbers.
    """
    for service in leader_service_statuses(statuses).values():
        for held in service.get("rights", ()):
            largest = [f"{amount:,} of {held['counter']}({key})" for key, amount in held["largest"]]
            yield {**held, "amount": f"{held['amount']:,}", "largest": largest}


def pending_upgrades(statuses: Statuses) -> Iterator[str]:
    """Yield which replicas still lack a new program version, unless the upgrade is cancelled."""
    services = {
        name: service_status_of(status)
        for name, status in statuses.items()
        if not isinstance(status, str)
    }
    logs = log_states_by_replica(statuses)
    for (_, path), states in logs.items():
        offers: dict[str, list[str]] = {}
        for name, log in states.items():
            if log["newest"] != log["version"] and not services[name].get("migration_problem"):
                offers.setdefault(log["newest"], []).append(name)
        for version, names in offers.items():
            # A replica that has switched a moment earlier has the version, too.
            having = {name for name, log in states.items() if log["newest"] == version}
            needed = {*latest_members(states)}
            first = services[names[0]]
            if (mark := first.get("offered_mark")) and not first["migrating"]:
                # All groups migrate together.
                groups = (
                    log_statuses for (_, other), log_statuses in logs.items() if other == path
                )
                needed = needed.union(*map(latest_members, groups))
                having |= {name for name in services if services[name].get("offered_mark") == mark}
            if missing := sorted(needed - having):
                yield (
                    f"upgrade: {', '.join(names)} will use version {version} of the program when "
                    f"{', '.join(missing)} {'has' if len(missing) == 1 else 'have'} it, too"
                )
    yield from _suspended_free_calls(statuses)


def _suspended_free_calls(statuses: Statuses) -> Iterator[str]:
    """Yield which replicas answer no free call at once, because of an upgrade.

    After an upgrade is undone, a replica without a majority cannot resume its free calls.
    """
    upgrading = []
    cut_off = []
    for name, status in statuses.items():
        if isinstance(status, str) or not service_status_of(status).get("drains"):
            continue
        if any(log["newest"] != log["version"] for log in status["logs"]):
            upgrading.append(name)
        elif not all(log["quorum"] for log in status["logs"]):
            cut_off.append(name)
    if upgrading:
        yield (
            f"upgrade: free calls at {', '.join(upgrading)} now need a majority, until all "
            "replicas have switched"
        )
    if cut_off:
        yield (
            f"free calls at {', '.join(cut_off)} now need a majority, because an upgrade, a "
            "removal or an edit had begun there"
        )


def log_collection_name(log: LogStatus, collection: str) -> str:
    """Return the full name of a collection of a log that a status lists."""
    return f"{log['path']}.{collection}" if log["path"] else collection
