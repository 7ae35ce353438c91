"""Founds or restores a cluster whose replicas wait with empty disks.

See `replica/bootstrap_wait.py`.
"""

import asyncio
from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import suppress
from itertools import compress
from pathlib import Path
from typing import Any

from bloomish.ir.errors import BloomishError
from bloomish.runtime.client.client import RemoteNode, connect
from bloomish.runtime.client.dialer import declared_roles
from bloomish.runtime.client.errors import NodeUnavailable, RequestFailed
from bloomish.runtime.client.store_download import request_if_supported
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.node.replica.bootstrap_wait import SENT
from bloomish.runtime.node.safety_checks.group_0_history import begun_anew_error
from bloomish.runtime.node.status.health import service_status_of
from bloomish.runtime.operate.cluster.command_client import as_client
from bloomish.runtime.operate.cluster.node_timeouts import node_timeout
from bloomish.runtime.operate.cluster.status_polling import answering_statuses
from bloomish.runtime.store.online_copy import PIECE

POLL = 0.5
GLANCE = 3.0
"""Seconds that a replica of a lost cluster gets to show that it still runs."""

Progress = Callable[[str], None]


async def bootstrap_logs(
    file: ClusterFile,
    roles: Collection[str],
    timeout: float,
    tell: Progress,
    dry_run: bool = False,
) -> bool:
    """Found the logs of these roles, or all logs.  Return False if they have begun before."""
    known = sorted({*map(role_name, file.nodes)})
    if unknown := sorted(set(roles).difference(known)):
        raise BloomishError(
            f"there is no role {unknown[0]}", fix=f"choose among {', '.join(known)}"
        )
    asked = [name for name in file.nodes if not roles or role_name(name) in roles]
    states = await _wait_for_states(file, asked, timeout, tell, of_all=False)
    if not states:
        raise BloomishError("no node keeps a log, so there is nothing to found")
    begun = {role_name(name) for name, state in states.items() if state == "begun"}
    empty = {*map(role_name, states)} - begun
    if not empty:
        return False
    await _require_no_copies(file, empty)
    if begun:
        raise BloomishError(
            f"{', '.join(sorted(begun))} has data, and {', '.join(sorted(empty))} has none",
            fix="if disks are lost, start all nodes with empty data folders and "
            "`--wait-for-founding`, and run `bloomish restore BACKUP --send`. To found the log "
            f"of a new role, run `bloomish found --role {min(empty)}`",
        )
    if dry_run:
        return True
    for name in states:
        async with _connect(file, name) as node:
            await _send_order(node, "found")
    await _wait_for_states(file, states, timeout, tell, until="begun")
    return True


async def _require_no_copies(file: ClusterFile, empty: Collection[str]) -> None:
    """Raise BloomishError if an empty log is a group 0 whose tables a running group copies."""
    for first, *others in declared_roles(file.nodes).values():
        if first not in empty:
            continue
        asked = [name for name in file.nodes if role_name(name) in {*others}.difference(empty)]
        for name, status in (await answering_statuses(file, asked)).items():
            if service_status_of(status).get("copies"):
                raise begun_anew_error(first, name)


async def require_waiting_replicas(
    file: ClusterFile, versions: Mapping[str, str], timeout: float, tell: Progress
) -> None:
    """Raise BloomishError unless some replicas can take the stores of a restore.

    `versions` has the version of the program with which each replica's store will be written.
    """
    names = [*versions]
    states = await _wait_for_states(file, names, timeout, tell)
    if others := [name for name in names if states.get(name) != "waiting"]:
        raise BloomishError(
            f"a restore overwrites nothing, and no store is expected at {', '.join(others)}",
            fix="stop all nodes with stores, move their data away, and start them with "
            "`--wait-for-founding`",
        )
    for name, version in versions.items():
        async with _connect(file, name) as node:
            try:
                running = await request_if_supported(node, "beginning", "version")
            except RequestFailed as fault:
                raise BloomishError(f"{name}: {fault}") from fault
        if running != version:
            raise BloomishError(
                f"{name} runs version {running} of the program, and this restore has version "
                f"{version}; nothing is sent",
                fix="restore with the files and the release that the replicas run. After a "
                "`kubectl rollout undo`, put your old files back, export them, and apply",
            )


async def running_replicas(file: ClusterFile, names: Collection[str]) -> list[str]:
    """Return the replicas that answer, and belong to a cluster that has begun."""

    async def runs(name: str) -> bool:
        with suppress(BloomishError, RequestFailed, TimeoutError, OSError):
            async with asyncio.timeout(node_timeout(GLANCE)), _connect(file, name) as node:
                return node.identity is not None
        return False

    return [*compress(names, await asyncio.gather(*map(runs, names)))]


async def send_stores(
    file: ClusterFile, stores: Mapping[str, Path], identity: str, timeout: float, tell: Progress
) -> None:
    """Give each waiting replica its store.  No replica starts before all have their stores.

    They start in the order of `stores`.
    """
    for name, store in stores.items():
        paths = [store.with_suffix(ending) for ending in SENT]
        sizes = [path.stat().st_size for path in paths]
        async with _connect(file, name) as node:
            for path, size in zip(paths, sizes, strict=True):
                with path.open("rb") as content:
                    for offset in range(0, size, PIECE):
                        tell(f"sending the store of {name}: {offset / size:.0%}")
                        piece = content.read(PIECE)
                        await _send_order(node, "take", identity, path.suffix, offset, piece)
            await _send_order(node, "keep", identity, sizes)
    for name in stores:
        with suppress(NodeUnavailable):  # the node has followed another replica, and is starting
            async with _connect(file, name) as node:
                await request_if_supported(node, "beginning", "start", identity)
    await _wait_for_states(file, stores, timeout, tell, until="begun")


def _connect(file: ClusterFile, name: str) -> connect:
    return as_client(name, cluster=file.directory, tls=file.tls, wait=False)


async def _send_order(node: RemoteNode, *order: object) -> Any:
    try:
        return await request_if_supported(node, "beginning", *order)
    except RequestFailed as fault:
        raise BloomishError(f"{node.address}: {fault}") from fault


async def _wait_for_states(
    file: ClusterFile,
    names: Iterable[str],
    timeout: float,
    tell: Progress,
    until: str = "",
    of_all: bool = True,
) -> dict[str, str]:
    """Wait until all nodes answer, or all have the state `until`.

    Return the states `of_all` nodes, or else only those of replicas.
    """
    states = dict[str, str]()
    lacking = list(names)

    async def ask(name: str) -> None:
        with suppress(RequestFailed):
            async with _connect(file, name) as node:
                states[name] = await request_if_supported(node, "beginning", "state", of_all)
            if until in ("", states[name]):
                lacking.remove(name)

    try:
        async with asyncio.timeout(timeout):
            await asyncio.gather(*map(ask, [*lacking]))
            while lacking:
                tell(f"waiting for {', '.join(lacking)}")
                await asyncio.sleep(POLL)
                await asyncio.gather(*map(ask, [*lacking]))
    except TimeoutError:
        raise BloomishError(
            f"{', '.join(lacking)}: not {until or 'reached'} within {timeout:g} s",
            fix="all nodes must run; see `bloomish status`",
        ) from None
    return {name: state for name, state in states.items() if state}
