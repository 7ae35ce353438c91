"""`bloomish members`: which nodes are the replicas of a log."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Mapping
from contextlib import AsyncExitStack, suppress
from dataclasses import dataclass
from functools import partial
from typing import Any

import click

from bloomish.cli.options import CLUSTER_FILE, PATIENCE_FOR_A_CHANGE
from bloomish.ir.errors import BloomishError
from bloomish.ir.service import SERVING
from bloomish.programs.log.interface import (
    ADD,
    CONFIGURATION,
    DISK,
    NEW_DISK,
    REMOVE,
    Configuration,
)
from bloomish.runtime.client.client import (
    LEAVE,
    NodeUnavailable,
    RemoteNode,
    RequestFailed,
)
from bloomish.runtime.client.copies import UnknownRequest, request
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.directory import role_name
from bloomish.runtime.node.replica.learners import INVITE
from bloomish.runtime.node.status.health import foreign_disk_cure, snapshot_text, stale_disk_cure
from bloomish.runtime.operate.cluster.statuses import as_operator

POLL = 0.1
"""Seconds between two polls of the members."""

START = 5.0
"""Seconds that a node may take to start, before a person is asked whether it runs."""

NEWS = 3.0
"""Seconds between two reports of what a change waits for."""

CLOSE = 1.0
"""A new replica has caught up if it reaches a slot at most this many seconds after a member."""

Disks = Mapping[str, str]
"""The members of a log, with the names of their disks."""


@click.command()
@click.argument(
    "action", type=click.Choice(["list", "add", "remove", "replace"]), metavar="list|add|..."
)
@click.argument("name", required=False, default="")
@CLUSTER_FILE
@PATIENCE_FOR_A_CHANGE
@click.option(
    "--force", is_flag=True, help="Remove a replica even if that loses calls or the majority."
)
def members(action: str, name: str, cluster_file: str, patience: float, force: bool) -> int:
    """Show or change which nodes are the replicas of a log.

    \b
    Examples:
        bloomish members list --cluster cluster.toml
        bloomish members add replica-3 --cluster cluster.toml
        bloomish members replace replica-1 --cluster cluster.toml
        bloomish members remove replica-0 --cluster cluster.toml

    To add a node, write it into the cluster files of all machines and start it. To replace a
    machine whose disk is lost, start the node of the same name with an empty disk. Neither has a
    vote before this command. The log itself decides each change, so a majority must be alive. In a
    partitioned service, the name of the node says which group changes.

    The command refuses to add a node that the members cannot reach. It also refuses to remove a
    node if no majority would be alive without that node. `add` and `replace` first let the node
    catch up, while calls go on. The time of --patience starts again whenever the node's snapshot
    makes progress. Both return when the node has its vote. To be removed, a replica of a service
    must be running, because it first brings its free calls into the log.

    Exit status: 0 if the members are as you want them, 1 if --patience ran out first.
    """
    if (action == "list") == bool(name):
        raise BloomishError(f"`{action}` takes {'no name' if name else 'the name of a node'}")
    file = ClusterFile.read(cluster_file)
    if name and action != "remove" and name not in file.nodes:
        raise BloomishError(
            f"{cluster_file} has no node {name}\n"
            f'  help: write `{name} = "HOST:PORT"` into it, on all machines'
        )
    try:
        return asyncio.run(_run(file, action, name, patience, force))
    except RequestFailed as fault:
        raise BloomishError(str(fault)) from fault


async def _run(file: ClusterFile, action: str, name: str, patience: float, force: bool) -> int:
    def renew(limit: asyncio.Timeout) -> None:
        limit.reschedule(asyncio.get_running_loop().time() + patience)

    async with AsyncExitStack() as stack:
        logs = await _find_logs(file, stack, name)
        if not logs:
            raise BloomishError("no replica with a log answers\n  help: see `bloomish status`")
        for log in logs:
            if action != "list":
                try:
                    async with asyncio.timeout(patience) as limit:
                        if action == "remove":
                            await _remove(file, log, name, force)
                        else:
                            await _add(file, log, name, action == "replace", partial(renew, limit))
                except TimeoutError:
                    click.echo(f"not done within {patience:g} s; see `bloomish status`", err=True)
                    return 1
            title = log.group or (log.path if len(logs) > 1 else "") or "members"
            click.echo(f"{title}: {', '.join(await log.members())}")
    return 0


@dataclass(frozen=True)
class _Log:
    """A log, seen through one of its members."""

    node: RemoteNode
    path: str
    group: str = ""
    """The log's role, if the log is one group of a partitioned service."""

    async def members(self) -> Disks:
        """Return the current members; none if the node has not heard of them yet."""
        rows: list[Any] = await self.node.contents(self.path + CONFIGURATION)
        return dict(member for (one,) in rows for member in Configuration(*one).members)

    async def state(self) -> Mapping[str, Any]:
        """Return the `LogState`."""
        logs = (await self.node.status())["logs"]
        return next(log for log in logs if log["path"] == self.path.rstrip("."))

    async def change(self, input: str, row: Row, done: Callable[[Disks], bool]) -> None:
        """Ask for a change until the members are as they should be."""

        async def waits_for() -> str:
            if done(await self.members()):
                return ""
            await self.node.insert(self.path + input, [row])  # again, because a crash forgets it
            why = await self.node.why_not_ready()
            return "the log to decide the change" + (f": {why}" if why else "")

        await _wait(waits_for)


async def _wait(waits_for: Callable[[], Awaitable[str]]) -> None:
    """Wait until there is nothing to wait for, and say from time to time what it is."""
    told = time.monotonic()
    while what := await waits_for():
        if time.monotonic() - told > NEWS:
            click.echo(f"waiting for {what}", err=True)
            told = time.monotonic()
        await asyncio.sleep(POLL)


async def _find_logs(file: ClusterFile, stack: AsyncExitStack, leave_out: str) -> list[_Log]:
    """Return each log once, with a member that answers and is not the node to change."""
    found: dict[tuple[str, str, str], _Log] = {}
    for name in file.nodes:
        if name == leave_out:
            continue
        try:
            node = await stack.enter_async_context(
                as_operator(name, cluster=file.path, timeout=3.0, wait=False)
            )
        except RequestFailed:
            continue  # another member can tell as well
        group = role_name(name) if f"{SERVING}.groups" in node.collections else ""
        if group and leave_out and group != role_name(leave_out):
            continue
        for collection in node.collections:
            if collection == NEW_DISK or collection.endswith(f".{NEW_DISK}"):
                log = _Log(node, collection.removesuffix(NEW_DISK), group)
                if name in await log.members():
                    found.setdefault((node.program, group, log.path), log)
    return list(found.values())


async def _connected(file: ClusterFile, name: str) -> RemoteNode:
    """Connect to a node as soon as it answers."""
    started, told = time.monotonic(), False
    while True:
        try:
            return await as_operator(name, cluster=file.path, wait=False)
        except NodeUnavailable:
            if not told and time.monotonic() - started > START:
                click.echo(f"waiting for {name}, which does not answer: is it running?", err=True)
                told = True
            await asyncio.sleep(POLL)


async def _remove(file: ClusterFile, log: _Log, name: str, force: bool) -> None:
    before = await log.members()
    if name not in before:
        raise BloomishError(f"{name} is no member; the members are: {', '.join(before)}")
    state, rest = await log.state(), before.keys() - {name}
    silent = sorted(rest.intersection(state["silent"]))
    if state["quorum"] and 2 * len(silent) >= len(rest) and not force:
        raise BloomishError(
            f"without {name}, no majority would be alive, because of {', '.join(silent)}\n"
            "  help: first start, replace or remove what is down"
        )
    if LEAVE in log.node.collections and not force:
        await _drain(file, name)
    await log.change(REMOVE, (name,), lambda now: name not in now)


async def _drain(file: ClusterFile, name: str) -> None:
    """Wait until the log has all calls that a replica of a service has answered by itself."""
    try:
        async with as_operator(name, cluster=file.path, timeout=START, wait=False) as node:
            draining = asyncio.ensure_future(node.drain())

            async def waits_for() -> str:
                return "" if draining.done() else f"{name} to bring its free calls into the log"

            await _wait(waits_for)
            draining.result()
    except NodeUnavailable as fault:
        raise BloomishError(
            f"{name} may have answered calls that are only on its own disk: {fault}\n"
            "  help: start it. If it is lost for good, add `--force`, and these calls are lost"
        ) from fault


async def _add(
    file: ClusterFile, log: _Log, name: str, replaces: bool, advances: Callable[[], None]
) -> None:
    async with AsyncExitStack() as stack:
        node = await _connected(file, name)
        stack.push_async_callback(node.close)
        ((disk,),) = await node.contents(log.path + DISK)
        await _check_disk(file, log, name)
        before = await log.members()
        if before.get(name, disk) != disk and not replaces:
            raise BloomishError(
                f"{name} is a member, but with another disk\n"
                f"  help: if that disk is lost, `bloomish members replace {name}`"
            )
        if before.get(name) != disk:
            await _check_newcomer(file, log, name, before.keys() - {name})
            await _catch_up(log, node, name, [] if name in before else [*before], advances)
            await log.change(ADD, (name, disk), lambda now: now.get(name) == disk)

        async def waits_for() -> str:
            with suppress(NodeUnavailable):  # the node restarts after a large snapshot
                if (await _Log(node, log.path).members()).get(name) == disk:
                    return ""
            return f"{name} to take the state from the others"

        await _wait(waits_for)
        if before.get(name, disk) != disk and (own := (await log.state()).get("own_tables")):
            click.echo(
                f"{name} has not got back its rows in {', '.join(own)}: each node has its own\n"
                "  help: insert them again from your records",
                err=True,
            )


async def _catch_up(
    log: _Log, node: RemoteNode, name: str, teachers: list[str], advances: Callable[[], None]
) -> None:
    """Wait until a node has caught up with the log, before it counts towards the majority.

    `teachers` are the members from which it learns.  It needs none if the members know its name.  A
    node of an earlier release cannot follow without being a member, and neither can one with
    another version of the program.
    """
    goal, since, furthest = (await log.state())["slot"], time.monotonic(), 0

    async def waits_for() -> str:
        nonlocal goal, since, furthest
        theirs = await log.state()
        try:
            can_learn = await request(node, "learning", log.path + INVITE, [*zip(teachers)])
            status = await node.status()
        except UnknownRequest:
            return ""
        except NodeUnavailable:
            return f"{name} to load the state"
        own = next(one for one in status["logs"] if one["path"] == theirs["path"])
        if not can_learn or own["version"] != theirs["version"]:
            return ""
        if snapshot := status["snapshot"]:
            if snapshot["done"] > furthest:
                furthest = snapshot["done"]
                advances()
            return f"{name}, which {snapshot_text(snapshot)}"
        if own["slot"] >= goal:
            if own["slot"] >= theirs["slot"] or time.monotonic() - since < CLOSE:
                return ""
            goal, since = theirs["slot"], time.monotonic()
        return f"{name} to catch up: it is at slot {own['slot']:,} of {theirs['slot']:,}"

    await _wait(waits_for)


async def _may_spend_old_rights(node: RemoteNode) -> bool:
    """Return whether a replica may still spend escrow rights, because it has not drained."""
    escrowed, *signs = (f"{SERVING}.{name}" for name in ("escrowed", "early_allowed", "ahead"))
    if escrowed not in node.collections or not await node.contents(escrowed):
        return False
    return any([await node.contents(sign) for sign in signs])


async def _check_disk(file: ClusterFile, log: _Log, name: str) -> None:
    """Refuse a disk that must not vote, even if it has the name of the member's own disk."""
    # Connect again, because by now the node knows its identity.
    async with as_operator(name, cluster=file.path) as node:
        if node.origin.is_foreign_to(log.node.origin):
            cure = foreign_disk_cure(name)
            raise BloomishError(f"{name} has a disk of another cluster\n  help: {cure}")
        status = await node.status()
        if any(one.get("stale") for one in status["logs"]):
            cure = stale_disk_cure(name, status)
            raise BloomishError(f"{name} runs with an older copy of its disk\n  help: {cure}")


async def _check_newcomer(file: ClusterFile, log: _Log, name: str, members: set[str]) -> None:
    """Refuse a node that would be a member without ever voting."""
    async with as_operator(name, cluster=file.path) as node:
        if await _may_spend_old_rights(node):
            raise BloomishError(
                f"{name} was removed by force, and may spend escrow rights that others have now\n"
                "  help: start it with an empty disk"
            )
    for member in sorted(members):
        why = ""
        with suppress(RequestFailed):  # the node is down, or too old to know the request
            async with as_operator(member, cluster=file.path, timeout=START, wait=False) as node:
                why = await node.why_unreachable(name)
        if why:
            raise BloomishError(
                f"{member} cannot reach {name}: {why}\n"
                f"  help: write the address of {name} into the cluster file of {member}'s machine"
            )
