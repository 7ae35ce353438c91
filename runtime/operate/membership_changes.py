"""Adds, replaces and removes the members of a running log, and refuses harmful changes."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Mapping
from contextlib import AsyncExitStack, suppress
from dataclasses import dataclass
from typing import Any

from bloomish.ir.errors import BloomishError
from bloomish.ir.service_structure import PENDING_CALLS, SERVING
from bloomish.programs.log.interface import (
    ADD,
    CONFIGURATION,
    DISK,
    NEW_DISK,
    REMOVE,
    Configuration,
)
from bloomish.runtime.client.client import LEAVE, NodeUnavailable, RemoteNode, RequestFailed
from bloomish.runtime.client.dialer import group_of_node
from bloomish.runtime.client.store_download import request_if_supported
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import HostPort, role_name
from bloomish.runtime.network.node_status import LogStatus, SnapshotStatus
from bloomish.runtime.network.reachability import accepts_connections
from bloomish.runtime.node.group.storage_program import PROGRAM as HOSTED_PROGRAM
from bloomish.runtime.node.replica.learners import INVITE
from bloomish.runtime.node.safety_checks.disk_handshake import disk_loss_fix
from bloomish.runtime.node.status.health import (
    absent_member_fix,
    foreign_disk_fix,
    lost_disk_fix,
    snapshot_text,
    stale_disk_fix,
)
from bloomish.runtime.operate.cluster.idle_timeout import OWN_DELAY, idle_timeout
from bloomish.runtime.operate.cluster.node_timeouts import node_timeout
from bloomish.runtime.operate.cluster.status_polling import answering_statuses, as_operator

POLL = 0.1
"""Seconds between two polls of the members."""

GLANCE = 3.0
"""Seconds that a member may take to answer, if another one answers."""

LOADING = 3600.0
"""For at most this many seconds, a silent node counts as loading the snapshot that it has got."""

START = 5.0
"""Seconds that a node may take to start, before the operator is asked whether it is running."""

NEWS = 3.0
"""Seconds between two reports of what a change waits for."""

CLOSE = 1.0
"""A new replica has caught up if it lags at most this many seconds behind a member."""

Disks = Mapping[str, str]
"""The members of a log, with the names of their disks."""


@dataclass(frozen=True)
class RunningLog:
    """A log, seen through one of its members."""

    node: RemoteNode
    path: str
    say: Callable[[str], None]
    """A callback that tells the operator what a change waits for, and what was lost by it."""
    group: str = ""
    """The log's role, if the log is one group of a partitioned service."""

    async def members(self) -> Disks:
        """Return the current members; none if the node has not heard of them yet."""
        rows: list[Any] = await self.node.contents(self.path + CONFIGURATION)
        return dict(member for (fields,) in rows for member in Configuration(*fields).members)

    async def log_state(self) -> LogStatus:
        """Return the `LogState`."""
        logs = (await self.node.status())["logs"]
        return next(log for log in logs if log["path"] == self.path.rstrip("."))

    async def change_members(self, input: str, row: Row, done: Callable[[Disks], bool]) -> None:
        """Insert `row` into the log's `input` repeatedly, until `done` accepts the members."""

        async def waits_for() -> str:
            if done(await self.members()):
                return ""
            await self.node.insert(self.path + input, [row])  # again, because a crash forgets it
            why = await self.node.why_not_ready()
            return "the log to decide the change" + (f": {why}" if why else "")

        await self.wait_until_done(waits_for)

    async def wait_for_majority(self) -> None:
        """Wait until the log could decide a change."""

        async def waits_for() -> str:
            return "" if (await self.log_state())["quorum"] else "the log to have a majority"

        await self.wait_until_done(waits_for)

    async def wait_until_done(self, waits_for: Callable[[], Awaitable[str]]) -> None:
        """Poll `waits_for` until it returns "".  Report its text from time to time."""
        told = time.monotonic()
        while what := await waits_for():
            if time.monotonic() - told > NEWS:
                self.say(f"waiting for {what}")
                told = time.monotonic()
            await asyncio.sleep(POLL)


async def find_logs(
    file: ClusterFile,
    stack: AsyncExitStack,
    leave_out: str,
    say: Callable[[str], None],
    timeout: float,
) -> list[RunningLog]:
    """Return each log once, with a member that answers and is not the node to change.

    If no member answers at once, the silent nodes get `timeout` seconds.
    """
    nodes: dict[str, RemoteNode] = {}
    seconds = max(timeout, GLANCE)

    async def ask(name: str) -> None:
        with suppress(RequestFailed, TimeoutError):  # try another member instead
            async with idle_timeout(seconds):
                longest = seconds + 2 * OWN_DELAY
                opening = as_operator(name, cluster=file.path, timeout=longest, wait=False)
                nodes[name] = await stack.enter_async_context(opening)

    needed = group_of_node(file.nodes, leave_out)
    asking = {asyncio.create_task(ask(name)) for name in needed if name != leave_out}
    try:
        with suppress(TimeoutError):
            async with idle_timeout(GLANCE):
                await asyncio.shield(asyncio.gather(*asking, return_exceptions=True))
        while True:
            silent = {task for task in asking if not task.done()}
            for task in asking - silent:
                task.result()
            if (logs := await _logs_at_nodes(file, nodes, leave_out, say, seconds)) or not silent:
                return logs
            say("waiting for a replica to answer")
            await asyncio.wait(silent, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in asking:
            task.cancel()


async def _logs_at_nodes(
    file: ClusterFile,
    nodes: Mapping[str, RemoteNode],
    leave_out: str,
    say: Callable[[str], None],
    seconds: float,
) -> list[RunningLog]:
    found: dict[tuple[str, str, str], RunningLog] = {}
    fellows = (node for name, node in nodes.items() if role_name(name) == role_name(leave_out))
    is_of_group = any(HOSTED_PROGRAM in node.collections for node in fellows)
    for name, node in [(name, nodes[name]) for name in file.nodes if name in nodes]:
        has_groups = not node.collections.keys().isdisjoint((f"{SERVING}.groups", HOSTED_PROGRAM))
        group = role_name(name) if has_groups else ""
        if (group or is_of_group) and leave_out and role_name(name) != role_name(leave_out):
            continue
        for collection in node.collections:
            if collection == NEW_DISK or collection.endswith(f".{NEW_DISK}"):
                log = RunningLog(node, collection.removesuffix(NEW_DISK), say, group)
                with suppress(TimeoutError):  # the node has stopped since it answered
                    async with idle_timeout(seconds):
                        if name in await log.members():
                            found.setdefault((node.program, group, log.path), log)
    return list(found.values())


async def _connect_when_ready(
    file: ClusterFile, name: str, say: Callable[[str], None]
) -> RemoteNode:
    """Connect to a node as soon as it answers."""
    started = time.monotonic()
    told = False
    while True:
        try:
            return await as_operator(name, cluster=file.path, wait=False)
        except NodeUnavailable:
            if not told and time.monotonic() - started > START:
                say(f"waiting for {name}, which does not answer: is it running?")
                told = True
            await asyncio.sleep(POLL)


async def accept_disk_loss(
    file: ClusterFile, name: str, say: Callable[[str], None], dry_run: bool = False
) -> bool:
    """Let a node without a log go on with its present disk.  Return whether it had lost one.

    A dry run only lets the node refuse, and returns False.
    """
    node = await _connect_when_ready(file, name, say)
    try:
        return bool(await request_if_supported(node, "check_loss" if dry_run else "accept_loss"))
    except RequestFailed as fault:
        raise BloomishError(f"{name}: {fault}") from fault
    finally:
        await node.close()


async def remove_member(
    file: ClusterFile, log: RunningLog, name: str, force: bool, dry_run: bool = False
) -> None:
    """Remove a member.  Without `force`, refuse if that would lose calls or the majority."""
    before = await log.members()
    if name not in before:
        raise BloomishError(f"{name} is no member; the members are: {', '.join(before)}")
    state = await log.log_state()
    rest = before.keys() - {name}
    silent = sorted(rest.intersection(state["silent"]))
    if state["quorum"] and 2 * len(silent) >= len(rest) and not force:
        raise BloomishError(
            f"without {name}, no majority would be alive, because of {', '.join(silent)}",
            fix="first start, replace or remove what is down",
        )
    if LEAVE in log.node.collections and not force:
        await _drain_local_calls(file, log, name, dry_run)
    if dry_run:
        await log.wait_for_majority()
    else:
        await log.change_members(REMOVE, (name,), lambda now: name not in now)
    if force and PENDING_CALLS in log.node.collections and not dry_run:
        log.say(
            f"warning: free calls that {name} has answered may be only on its disk\n"
            "  help: if that disk comes back, "
            f"`bloomish admin lost-calls --store DIR/{name}.sqlite` prints them"
        )


async def _drain_local_calls(file: ClusterFile, log: RunningLog, name: str, dry_run: bool) -> None:
    """Wait until the log has all calls that a replica of a service has answered by itself.

    A dry run only checks that the replica answers.
    """
    try:
        async with as_operator(
            name, cluster=file.path, timeout=node_timeout(START), wait=False
        ) as node:
            if dry_run:
                return
            draining = asyncio.ensure_future(node.drain())

            async def waits_for() -> str:
                return "" if draining.done() else f"{name} to bring its free calls into the log"

            await log.wait_until_done(waits_for)
            draining.result()
    except NodeUnavailable as fault:
        state = await log.log_state()
        # The log may not yet suspect a member that has just stopped, so the others are asked.
        others = {*state["members"]} - {name, *state["silent"]}
        answering = others.intersection(await answering_statuses(file, others))
        if 2 * len(answering) <= len(state["members"]):
            raise BloomishError(
                f"{name} does not answer, and the log has no majority without it",
                fix="see `bloomish status`",
            ) from fault
        if f"{SERVING}.groups" in log.node.collections:  # only its log answers a call
            return
        raise BloomishError(
            f"{name} may have answered calls that are only on its own disk: {fault}",
            fix=f"{absent_member_fix(name)}. These calls are then lost",
        ) from fault


async def add_member(
    file: ClusterFile,
    log: RunningLog,
    name: str,
    replaces: bool,
    advances: Callable[[], None],
    dry_run: bool = False,
    force: bool = False,
) -> None:
    """Give a node its vote.  `advances` is called while it takes, checks or loads a snapshot.

    Without `force`, refuse a new node that would lack the rows of a shared table for good.
    """
    async with AsyncExitStack() as stack:
        node = await _connect_when_ready(file, name, log.say)
        stack.push_async_callback(node.close)
        if not any(collection.endswith(NEW_DISK) for collection in node.collections):
            raise BloomishError(
                f"{name} keeps no log, so it cannot be a member of one",
                fix=disk_loss_fix(name),
            )
        ((disk,),) = await node.contents(log.path + DISK)
        await _check_disk(file, log, name)
        before = await log.members()
        if before.get(name, disk) != disk and not replaces:
            raise BloomishError(
                f"{name} is a member, but with another disk",
                fix=lost_disk_fix(name),
            )
        shared = (await node.status()).get("catch_up")
        if shared and shared["stranded"] and not (name in before or force):
            tables = ", ".join(f"`{table}`" for table in shared["stranded"])
            raise BloomishError(
                f"{name} would lack the earlier rows of {tables} for good: neither the log nor its "
                "peers can give them",
                fix="if a new replica may lack these rows, add `--force`",
            )
        if before.get(name) != disk:
            await _check_new_member_can_vote(file, log, name, before.keys() - {name})
            if dry_run:
                return await log.wait_for_majority()
            progress = _ProgressReporter(file.nodes[name], advances)
            stack.callback(asyncio.create_task(progress.report_while_loading()).cancel)
            await _wait_until_caught_up(
                log, node, name, [] if name in before else [*before], progress
            )
            progress.record_snapshot(None)
            await log.change_members(ADD, (name, disk), lambda now: now.get(name) == disk)

        async def waits_for() -> str:
            with suppress(NodeUnavailable):  # the node restarts after a large snapshot
                if (await RunningLog(node, log.path, log.say).members()).get(name) == disk:
                    return ""
            return f"{name} to take the state from the others"

        await log.wait_until_done(waits_for)
        own = [*(await log.log_state()).get("own_tables", ())]
        own += (one for one in (shared.get("unrestored", ()) if shared else ()) if one not in own)
        if before.get(name, disk) != disk and own:
            log.say(
                f"{name} has not got back its rows in {', '.join(own)}: each node has its own\n"
                "  help: insert them again from your records"
            )


@dataclass
class _ProgressReporter:
    """Calls `advances` while a node gets a snapshot, checks it, or loads it."""

    address: HostPort
    advances: Callable[[], None]
    furthest: int = 0
    last_word: float | None = None
    """When the node has last reported a snapshot.  None if it has answered without one since."""

    def record_snapshot(self, snapshot: SnapshotStatus | None) -> None:
        """Take the snapshot that the node's status reports."""
        self.last_word = time.monotonic() if snapshot else None
        done, total = (snapshot["done"], snapshot["total"]) if snapshot else (0, 0)
        if done > self.furthest or 0 < done == total:
            self.furthest = done
            self.advances()

    async def report_while_loading(self) -> None:
        """Report progress while the node is silent after a snapshot, and its port is open."""
        is_open = False
        probed = -START
        while True:
            await asyncio.sleep(POLL)
            silence = time.monotonic() - self.last_word if self.last_word else 0.0
            if 3 * POLL < silence < LOADING:
                # Probe rarely, because each probe waits in the node's backlog.
                if time.monotonic() > probed + START:
                    is_open = await accepts_connections(*self.address, START)
                    probed = time.monotonic()
                if is_open:
                    self.advances()


async def _wait_until_caught_up(
    log: RunningLog, node: RemoteNode, name: str, teachers: list[str], progress: _ProgressReporter
) -> None:
    """Wait until a node has caught up with the log, before it counts towards the majority.

    `teachers` are the members from which it learns.  It needs none if the members know its name.  A
    node with another version of the program cannot follow without being a member.
    """
    goal = (await log.log_state())["slot"]
    since = time.monotonic()

    async def waits_for() -> str:
        nonlocal goal, since
        theirs = await log.log_state()
        try:
            can_learn = await request_if_supported(
                node, "learning", log.path + INVITE, [*zip(teachers)]
            )
            status = await node.status()
        except NodeUnavailable:
            return f"{name} to load the state"
        own = next(
            log_status for log_status in status["logs"] if log_status["path"] == theirs["path"]
        )
        if not can_learn or own["version"] != theirs["version"]:
            return ""
        progress.record_snapshot(snapshot := status["snapshot"])
        if snapshot:
            return f"{name}, which {snapshot_text(snapshot)}"
        if own["slot"] >= goal:
            if own["slot"] >= theirs["slot"] or time.monotonic() - since < CLOSE:
                return ""
            goal = theirs["slot"]
            since = time.monotonic()
        return f"{name} to catch up: it is at slot {own['slot']:,} of {theirs['slot']:,}"

    await log.wait_until_done(waits_for)


async def _may_spend_old_rights(node: RemoteNode) -> bool:
    """Return whether a replica may still spend escrow rights, because it has not drained."""
    escrowed, *signs = (f"{SERVING}.{name}" for name in ("escrowed", "early_allowed", "ahead"))
    if escrowed not in node.collections or not await node.contents(escrowed):
        return False
    return any([await node.contents(sign) for sign in signs])


async def _check_disk(file: ClusterFile, log: RunningLog, name: str) -> None:
    """Refuse a disk that must not vote, even if it has the name of the member's own disk."""
    # Connect again, because by now the node knows its identity.
    async with as_operator(name, cluster=file.path) as node:
        if node.origin.is_foreign_to(log.node.origin):
            fix = foreign_disk_fix(name)
            raise BloomishError(f"{name} has a disk of another cluster", fix=fix)
        status = await node.status()
        if any(log_status.get("stale") for log_status in status["logs"]):
            fix = stale_disk_fix(name, status)
            raise BloomishError(f"{name} runs with an older copy of its disk", fix=fix)


async def _check_new_member_can_vote(
    file: ClusterFile, log: RunningLog, name: str, members: set[str]
) -> None:
    """Refuse to add a node that would be a member but could never vote."""
    async with as_operator(name, cluster=file.path) as node:
        if await _may_spend_old_rights(node):
            raise BloomishError(
                f"{name} was removed by force, and may spend escrow rights that others have now",
                fix="start it with an empty disk",
            )
    for member in sorted(members):
        why = ""
        with suppress(RequestFailed):  # the node is down, or too old to know the request
            async with as_operator(
                member, cluster=file.path, timeout=node_timeout(START), wait=False
            ) as node:
                # The new member restarts after a snapshot or a switch, and may miss one attempt.
                why = await node.why_unreachable(name) and await node.why_unreachable(name)
        if why:
            raise BloomishError(
                f"{member} cannot reach {name}: {why}",
                fix=f"write the address of {name} into the cluster file of {member}'s machine",
            )
