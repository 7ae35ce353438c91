"""Takes a backup of a running cluster.  `restore.py` makes a new cluster from one.

A backup is a copy of one replica's store, between two commits.  So it has the state after some
command of the log, with checksums, and with the program that wrote it.  A later release or a later
version of the program opens it like any other store.

For a partitioned service, a backup is a zip file with a copy for each group.  The groups refuse new
calls until all copies are open, so that the copies show the same moment.  A backup of one group
is like that of a single log, and needs no other group.

A program without such a log is copied node by node: see `cluster_backup.py`.
"""

import asyncio
import time
from collections.abc import (
    AsyncIterator,
    Awaitable,
    Callable,
    Collection,
    Iterable,
    Mapping,
    Sequence,
)
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager, nullcontext, suppress
from dataclasses import dataclass
from pathlib import Path
from secrets import token_hex
from typing import Any, NamedTuple, cast

from rich.filesize import decimal

from bloomish import ir
from bloomish.analysis.load_with_coordination import load_target
from bloomish.ir.errors import BloomishError
from bloomish.ir.migrations import VOID
from bloomish.output_files import WriteFailed
from bloomish.programs.log.interface import APPLIED, CURRENT, RUNNING
from bloomish.programs.log.restoring import Tables
from bloomish.programs.serving.partitions import cuts
from bloomish.runtime.client.client import RemoteNode, RequestFailed
from bloomish.runtime.client.store_download import OpenCopy, close_copy, fetch_copy, open_copy
from bloomish.runtime.evaluate.row_selection import Selection
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_status import LogStatus, Status
from bloomish.runtime.node.replica.backup_log_buffer import backed_up_log, is_partitioned
from bloomish.runtime.node.replica.divergence_checksums import differences_text
from bloomish.runtime.node.replica.log_discovery import log_prefixes
from bloomish.runtime.node.replica.program_versions import Version, program_version
from bloomish.runtime.node.safety_checks.group_generations import (
    GENERATIONS,
    Generations,
    group_history,
)
from bloomish.runtime.operate.backup_files import (
    OpenedBackup,
    archive_member_name,
    archive_stores,
    open_backup,
    require_backup_of_group,
    temporary_backup_folder,
)
from bloomish.runtime.operate.backup_rotation import read_store_marks, replace_backup
from bloomish.runtime.operate.cluster.command_client import as_client
from bloomish.runtime.operate.cluster.idle_timeout import idle_timeout
from bloomish.runtime.operate.cluster.node_timeouts import node_timeout
from bloomish.runtime.operate.repartitioning import SETBACKS
from bloomish.runtime.store.online_copy import NOT_ALL_ROWS, require_self_contained
from bloomish.runtime.store.sqlite_database import CLOSED, YES
from bloomish.runtime.store.upgrade import TIME, saved_note
from bloomish.targets.roles_and_nodes import Roles, TargetRole, target_roles

ANSWER = 3.0
"""Seconds that a replica may take to answer."""
CATCH_UP = 10.0
"""Seconds that the chosen replica may take to catch up with all acknowledged commands."""
ELECTION = 10.0
"""Seconds that a majority of the replicas may take to elect a leader."""
QUIESCENCE = 6.0
"""Seconds that paused groups may take to end their commits.  `ANSWER` seconds later, they go on by
themselves.  By default, a call waits for 10 seconds."""
LONGEST_PAUSE = 600.0
"""Whatever the timeout, a backup that is killed leaves the groups paused for no longer."""
POLL = 0.05

Warn = Callable[[str], None]


@dataclass(frozen=True)
class ReplicaGroup:
    """The replicas of one log."""

    role: str
    names: tuple[str, ...]
    version: Version


@dataclass(frozen=True)
class BackupReplicas:
    """The replicas that keep a cluster's state, and any other nodes that have durable tables."""

    groups: tuple[ReplicaGroup, ...]
    left_out: tuple[str, ...]
    only_group: str = ""
    """The role of the only group, if the other groups of a partitioned service are left alone."""

    @property
    def replica_names(self) -> list[str]:
        """The replicas of all groups."""
        return [name for group in self.groups for name in group.names]

    @staticmethod
    def from_cluster_file(file: ClusterFile) -> BackupReplicas:
        """Return the replicas of a new cluster, as `from_roles` does."""
        declared = target_roles(load_target(file.spec), tuple(file.nodes))
        return BackupReplicas.from_roles(declared)

    @staticmethod
    def from_roles(declared: Roles, only_group: str = "") -> BackupReplicas:
        """Return the replicas of a cluster, or those of one group.

        Raise BloomishError unless exactly one role, or one partitioned service, has logs.
        """
        keeping = [role for role in declared.roles if log_prefixes(role.program)]
        if only_group:
            keeping = [_role_of_group(keeping, only_group)]
        elif not has_one_log(declared):
            why = "several roles keep logs" if keeping else "no role keeps a replicated log"
            raise BloomishError(
                f"{'a role is replicated' if declared.groups else why}, so "
                "no single node has a consistent state of this cluster",
                fix="`bloomish backup BACKUP` copies all its nodes, and `restore` takes only "
                "such a file; `--follow` is not offered. If their stores have a "
                'log that a new cluster would not get, write `with = "paxos"` into the cluster '
                "file",
            )
        if empty := [role.name for role in keeping if not role.nodes]:
            raise BloomishError(
                f"the cluster file has no replica of {', '.join(empty)}",
                fix="list the replicas of all groups",
            )
        groups = (
            ReplicaGroup(role.name, role.nodes, program_version(role.program, role.externals))
            for role in keeping
        )
        if only_group:
            return BackupReplicas(tuple(groups), (), only_group)
        others = (role for role in declared.roles if role.durable and role not in keeping)
        return BackupReplicas(tuple(groups), tuple(node for role in others for node in role.nodes))


def _role_of_group(roles: Sequence[TargetRole], name: str) -> TargetRole:
    groups = {role.name: role for role in roles if is_partitioned(role.program)}
    if not groups:
        raise BloomishError("this cluster runs no partitioned service", fix="leave out `--group`")
    if name not in groups:
        raise BloomishError(f"there is no group {name}", fix=f"choose among {', '.join(groups)}")
    return groups[name]


def has_one_log(declared: Roles) -> bool:
    """Return whether one role, or one partitioned service, has logs, and no role is replicated."""
    keeping = [role for role in declared.roles if log_prefixes(role.program)]
    service = keeping[0].program.service if keeping else None
    logs = service.partition.groups if service and service.partition else 1
    return len(keeping) == logs and not declared.groups


class LogPosition(NamedTuple):
    """The position of a backup in the log.

    The backup includes all rounds before round number `rank` of `slot`.
    """

    agreed: float
    version: str
    slot: int
    """The slot of the backup, or 0 if later log entries cannot be applied to it, as with several
    groups.
    """
    rank: int


@dataclass(frozen=True)
class BackupResult:
    """A backup that has been written."""

    sources: str
    rows: int
    cluster: str
    """The cluster's identity, or the `group_history` of the only group."""
    time: float
    """When the backup's copies were opened."""
    position: LogPosition
    kept: Path | None = None
    """The new name of an earlier file that this backup does not supersede."""


async def take_backup(
    file: ClusterFile,
    replicas: BackupReplicas,
    target: Path,
    warn: Warn,
    chosen: Collection[str] = (),
    progress: Warn = lambda text: None,
    on_opened: Callable[[str], Awaitable[None]] | None = None,
) -> BackupResult:
    """Write a backup with all commands that were acknowledged before this call.

    If a group has a `chosen` replica, the group's store is copied from that replica.
    `on_opened` gets the first replica whose copy is open.  If that replica restarts before the
    function returns, the backup fails.
    """
    if unknown := sorted(set(chosen).difference(replicas.replica_names)):
        raise BloomishError(
            f"{unknown[0]} is no replica of this cluster",
            fix=f"choose among {', '.join(replicas.replica_names)}",
        )
    if replicas.only_group:
        require_backup_of_group(target, replicas.only_group)
    pause = token_hex(8) if len(replicas.groups) > 1 else None
    with temporary_backup_folder(target) as folder:
        paths = [folder / archive_member_name(number) for number in range(len(replicas.groups))]
        async with AsyncExitStack() as stack:
            choosing = (
                _choose_source_replica(file, group, stack, warn, chosen, pause is not None)
                for group in replicas.groups
            )
            nodes = await asyncio.gather(*choosing)
            roles_ = {group.role: node for group, node in zip(replicas.groups, nodes, strict=True)}
            async with nullcontext() if pause is None else _pause_calls(roles_, pause):
                copies = await asyncio.gather(*(_open_copy_on_stack(node, stack) for node in nodes))
                opened = time.time()
            if on_opened is not None:
                await on_opened(nodes[0].address)
            await fetch_all_copies(nodes, copies, paths, progress)
        progress("checking the rows")
        rows, position = await run_in_thread(_check_copies, replicas, paths, target, pause)
        cluster = nodes[0].origin.name or ""
        if replicas.only_group:
            generation = Generations.from_note(saved_note(paths[0], GENERATIONS)).own or 0
            cluster = group_history(nodes[0].identity or "", replicas.only_group, generation)
        marks = [*map(read_store_marks, paths)]
        draft = await run_in_thread(_as_one_file, paths)
        kept = await run_in_thread(replace_backup, draft, marks, target)
    sources = ", ".join(node.address for node in nodes)
    return BackupResult(sources, rows, cluster, opened, position, kept)


async def run_in_thread(work: Callable[..., Any], *arguments: object) -> Any:
    """Run `work` in another thread.

    If this task is cancelled, still wait for the thread, because it uses the unfinished backup
    file.
    """
    working = asyncio.ensure_future(asyncio.to_thread(work, *arguments))
    try:
        return await asyncio.shield(working)
    finally:
        await asyncio.wait([working])


def _as_one_file(paths: Sequence[Path]) -> Path:
    return paths[0] if len(paths) == 1 else archive_stores(paths, paths[0].with_name("all.zip"))


async def _open_copy_on_stack(node: RemoteNode, stack: AsyncExitStack) -> OpenCopy:
    copy = await open_copy(node)
    stack.push_async_callback(close_copy, node, copy)
    return copy


async def fetch_all_copies(
    nodes: Sequence[RemoteNode],
    copies: Sequence[OpenCopy],
    paths: Sequence[Path],
    progress: Warn,
) -> None:
    total = sum(sum(copy.sizes) for copy in copies)
    done = 0

    def on_bytes_arrived(size: int) -> None:
        nonlocal done
        done += size
        progress(f"{decimal(done)} of {decimal(total)} copied")

    fetching = [
        asyncio.create_task(fetch_copy(node, copy, path, on_bytes_arrived))
        for node, copy, path in zip(nodes, copies, paths, strict=True)
    ]
    try:
        await asyncio.gather(*fetching)
    finally:
        for task in fetching:
            task.cancel()


def _check_copies(
    replicas: BackupReplicas, paths: Sequence[Path], target: Path, pause: str | None
) -> tuple[int, LogPosition]:
    """Check the copies, and merge each into one file.  Return the row count and the position."""
    with ExitStack() as stack:
        sources = [
            stack.enter_context(open_backup(path, target, group.version, as_written=True))
            for group, path in zip(replicas.groups, paths, strict=True)
        ]
        require_consistent_cut([group.role for group in replicas.groups], sources, pause)
        for source in sources:
            if source.store.lazy_rows().get(VOID):
                raise BloomishError(
                    f"{source.replica} has missed a migration, and has no tables yet",
                    fix="start the other replicas, and try again",
                )
        rows = sum(backup.store.count() for backup in sources)
        tables = [backup.store.lazy_rows() for backup in sources]
        position = log_position(sources[0].program, tables, bool(replicas.only_group))
    for path in paths:
        require_self_contained(path, target)
        if saved_note(path, CLOSED) != YES:  # a restore would take it for a part of a store
            raise WriteFailed(None, NOT_ALL_ROWS, target)
    return rows, position


def log_position(
    program: ir.Program, groups: Sequence[Mapping[str, Iterable[Any]]], is_one_group: bool = False
) -> LogPosition:
    """Return the log position of a backup, given the tables of each of its groups."""

    def row(tables: Mapping[str, Iterable[Any]], name: str) -> Any:
        return max(tables.get(name, ()), default=(0.0,))

    agreed = max(row(tables, TIME)[0] - row(tables, SETBACKS)[0] for tables in groups)
    log = backed_up_log(program)
    if log is None or (is_partitioned(program) and not is_one_group):
        return LogPosition(agreed, "", 0, 0)
    (slot, base), (applied,), (_, version) = (
        row(groups[0], log + name) for name in (CURRENT, APPLIED, RUNNING)
    )
    return LogPosition(agreed, version, slot, applied - base)


async def _choose_source_replica(
    file: ClusterFile,
    group: ReplicaGroup,
    stack: AsyncExitStack,
    warn: Warn,
    chosen: Collection[str],
    will_pause: bool,
) -> RemoteNode:
    """Return the replica to copy, once it has every command that its group has acknowledged."""
    statuses = await _flush_group(file, group, stack)
    if _has_majority(statuses.values()) and not _has_leader(statuses.values()):
        await _wait_for_leader(statuses)
        statuses = await _flush_group(file, group, stack)
    names = [name for name in group.names if name in chosen] or group.names
    having = [
        node
        for node, status in statuses.items()
        if node.address in names and all(map(_has_state, status["logs"]))
    ]
    if not having:
        raise BloomishError(
            f"no replica with the state answers: {', '.join(names)}", fix="see `bloomish status`"
        )
    # A follower if possible, because the leader has more to do.
    outvoted = {node.address for node, status in statuses.items() if status.get("outvoted")}
    node = max(
        having,
        key=lambda candidate: (
            candidate.address not in outvoted,
            _source_preference(statuses[candidate]),
        ),
    )
    differences = statuses[node].get("differences", {})
    if differences.keys() - outvoted and node.address not in chosen:
        warn(f"{node.address} {differences_text(differences)}; choose a replica with --node")
    if will_pause:
        # No catching up is needed: the request to pause goes through the log, after all
        # acknowledged calls.
        return node
    if not await _wait_until_caught_up(node, statuses):
        warn("no leader confirms that the backup has the latest acknowledged commands")
    service = group.version.program.service
    if service is not None and (service.free or service.escrow):
        flushed = {candidate.address for candidate, status in statuses.items() if status["flushed"]}
        for name in statuses[node]["logs"][0]["members"]:
            if name not in flushed:
                warn(f"{name} may have answered calls that are only on its own disk")
    return node


@asynccontextmanager
async def _pause_calls(nodes: Mapping[str, RemoteNode], pause: str) -> AsyncIterator[None]:
    """Make all groups turn away new calls during the block.

    The block begins once the states of `nodes` form a consistent cut.
    """

    async def close_for(seconds: float) -> None:
        closing = (node.insert(cuts.PAUSE, [(pause, pause, seconds)]) for node in nodes.values())
        await asyncio.gather(*closing)

    async def tables(node: RemoteNode) -> Tables:
        rows = await node.selected([Selection(name) for name in cuts.TABLES])
        return dict(zip(cuts.TABLES, rows, strict=True))

    why = "a replica does not answer"
    seconds = node_timeout(QUIESCENCE)
    try:
        try:
            async with asyncio.timeout(seconds):
                await close_for(min(seconds + node_timeout(ANSWER), LONGEST_PAUSE))
                while why:
                    await asyncio.sleep(POLL)
                    states = await asyncio.gather(*map(tables, nodes.values()))
                    why = cuts.why_no_cut(dict(zip(nodes, states, strict=True)), pause)
        except TimeoutError:
            raise BloomishError(
                f"the groups did not become quiescent within {seconds:g} s: {why}",
                fix="each group needs a majority; see `bloomish status`, and try again. "
                "`--timeout` waits longer",
            ) from None
        yield
    finally:
        with suppress(RequestFailed, TimeoutError):  # the pause also ends by itself
            async with asyncio.timeout(node_timeout(ANSWER)):
                await close_for(0.0)


class _FlushStatus(Status):
    """The status of a replica after it was asked to flush, and whether it has done so in time."""

    flushed: bool


async def _flush_group(
    file: ClusterFile, group: ReplicaGroup, stack: AsyncExitStack
) -> dict[RemoteNode, _FlushStatus]:
    found = await asyncio.gather(*(_flush_replica(file, name, stack) for name in group.names))
    return {node: status for node, status in filter(None, found) if status["logs"]}


async def _flush_replica(
    file: ClusterFile, name: str, stack: AsyncExitStack
) -> tuple[RemoteNode, _FlushStatus] | None:
    with suppress(RequestFailed, TimeoutError):
        async with idle_timeout(node_timeout(ANSWER)):
            opening = as_client(name, cluster=file.directory, tls=file.tls, wait=False)
            node = await stack.enter_async_context(opening)
            await node.status()
        # A replica may have acknowledged inserts, or free calls of a service, by itself.
        flushed = False
        with suppress(RequestFailed, TimeoutError):
            async with idle_timeout(node_timeout(ANSWER)):
                await node.flush()
                flushed = True
        async with idle_timeout(node_timeout(ANSWER)):
            return node, {**await node.status(), "flushed": flushed}
    return None


def _has_majority(statuses: Collection[Status]) -> bool:
    sizes = [len(log["members"]) for status in statuses for log in status["logs"]]
    return 0 < max(sizes, default=0) < 2 * len(statuses)


def _has_leader(statuses: Iterable[Status]) -> bool:
    by_log = zip(*(status["logs"] for status in statuses), strict=True)
    return all(any(log["leads"] and log["quorum"] for log in logs) for logs in by_log)


async def _wait_for_leader(nodes: Collection[RemoteNode]) -> None:
    """Wait for a leader.  A log has none just after a start, an upgrade or a leader's failure."""
    with suppress(RequestFailed, TimeoutError):
        async with asyncio.timeout(node_timeout(ELECTION)):
            while not _has_leader([await node.status() for node in nodes]):
                await asyncio.sleep(POLL)


def _has_state(log: LogStatus) -> bool:
    return bool(log["members"])


def _source_preference(status: Status) -> tuple[bool, bool, int]:
    logs = status["logs"]
    follows = not status["why_not_ready"] and not any(log["leads"] for log in logs)
    return not status["why_not_ready"], follows, sum(log["slot"] for log in logs)


async def _wait_until_caught_up(node: RemoteNode, statuses: Mapping[RemoteNode, Status]) -> bool:
    """Wait until a replica has caught up with the others.  Return whether that is certain."""
    by_log = list(zip(*(status["logs"] for status in statuses.values()), strict=True))
    goals = [max(max(log["slot"], log.get("proposed", 0)) for log in logs) for logs in by_log]
    try:
        async with asyncio.timeout(node_timeout(CATCH_UP)):
            while True:
                logs = (await node.status())["logs"]
                if all(log["slot"] >= goal for log, goal in zip(logs, goals, strict=True)):
                    break
                await asyncio.sleep(POLL)
    except TimeoutError:
        return False
    # Counters and sets are replicated outside the log.  Under load, some of their updates are
    # always in transit.
    with suppress(RequestFailed, TimeoutError):
        async with asyncio.timeout(node_timeout(ANSWER)):
            for other in statuses:
                while node.address in (await other.status())["unacknowledged"]:
                    await asyncio.sleep(POLL)
    return _has_leader(statuses.values())


def require_consistent_cut(
    roles: Sequence[str], sources: Sequence[OpenedBackup], pause: str | None = None
) -> None:
    """Raise BloomishError unless the stores of several groups form a consistent cut."""
    by_role = {
        role: cast(Tables, backup.store.lazy_rows())
        for role, backup in zip(roles, sources, strict=True)
    }
    if len(by_role) > 1 and (why := cuts.why_no_cut(by_role, pause)):
        raise BloomishError(
            f"the copies of the groups do not show one moment: {why}",
            fix="take a new backup, and restore it with the same names of roles",
        )
