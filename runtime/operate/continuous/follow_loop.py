"""Runs a follower against a cluster, until it is told to stop."""

import asyncio
import shlex
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from rich.filesize import decimal

from bloomish.ir.errors import HELP, BloomishError, Message
from bloomish.ir.service_structure import SERVING
from bloomish.programs.serving.records import OK, Result
from bloomish.runtime.client.client import RemoteNode, RequestFailed
from bloomish.runtime.client.store_download import request_if_supported
from bloomish.runtime.evaluate.row_selection import Comparison, Selection
from bloomish.runtime.network.backoff import doubling
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.clients.continuous_backup_requests import (
    BackupReport,
    BackupRequest,
)
from bloomish.runtime.node.replica.backup_log_buffer import LogChunk
from bloomish.runtime.node.replica.log_history import LogHistory
from bloomish.runtime.operate.backup import BackupReplicas, run_in_thread, take_backup
from bloomish.runtime.operate.cluster.command_client import as_client
from bloomish.runtime.operate.cluster.node_timeouts import node_timeout
from bloomish.runtime.operate.cluster_choices import (
    as_it_runs,
    roles_with_one_log,
)
from bloomish.runtime.operate.continuous.backup_folder import (
    COPY,
    FULL_DISK,
    INDEX,
    BackupEvent,
    BackupFolder,
    FullCopy,
    cluster_of_branch,
    file_checksum,
)
from bloomish.runtime.operate.continuous.backup_follower import BackupFollower
from bloomish.runtime.operate.continuous.copy_forks import fork_cause
from bloomish.runtime.operate.continuous.restore_points import time_text
from bloomish.runtime.store.errors import StoreError

PERIOD = 0.5
"""Seconds between two rounds of requests."""
GLANCE = 0.05
"""Seconds that a round waits for one replica."""
ANSWER = 10.0
"""Seconds that a replica may take to answer."""
SILENCE = 10.0
"""After this many seconds without a leader, the follower reports that."""
RETRY = 1.0
"""Seconds from a failed full copy to the next attempt.  The wait doubles each time."""
LONGEST_RETRY = 300.0
"""The longest wait between two attempts at a full copy, in seconds."""

Tell = Callable[[str], None]


async def run_continuous_backup(
    cluster_file: str,
    path: Path,
    every: float,
    keep: float,
    stop: asyncio.Event,
    say: Tell,
    warn: Tell,
    group: str = "",
    log_only: bool = False,
) -> None:
    """Write the state of a cluster to a folder, and then its changes, until `stop` is set.

    With a `group`, follow only that group of a partitioned service.  Only with `log_only` may the
    cluster have other nodes with durable tables.
    """
    file, kept = await as_it_runs(ClusterFile.read(cluster_file))
    replicas = BackupReplicas.from_roles(roles_with_one_log(file, kept), group)
    if replicas.left_out and not log_only:
        raise BloomishError(
            "a continuous backup follows only the log, so it would lack the own tables of "
            + ", ".join(replicas.left_out),
            fix="`bloomish backup BACKUP` copies all nodes of a program. To follow the log all the "
            "same, add `--log-only`",
        )
    if replicas.left_out:
        warn(f"not included: the own tables of {', '.join(replicas.left_out)}")
    try:
        with BackupFolder.lock(path) as folder:
            follower = BackupFollower(folder, every, keep, warn)
            await _FollowLoop(cluster_file, file, replicas, follower, say, warn).run(stop)
    except OSError as fault:
        if fault.errno in FULL_DISK:
            raise BloomishError(_full_disk_message(path)) from fault
        if isinstance(fault, FileNotFoundError):
            _require_index(path, group)
        raise


def _require_index(folder: Path, group: str) -> None:
    """Raise BloomishError if the folder of a running backup is gone."""
    if not (folder / INDEX).exists():
        option = group and f" --group {group}"
        raise BloomishError(
            f"{folder} has been deleted, emptied or moved, so the backup has ended",
            fix="if it was moved, move it back. Then start the backup again: "
            f"`bloomish backup --follow {shlex.quote(str(folder))}{option}`",
        )


def _full_disk_message(folder: Path) -> str:
    return (
        f"the disk of {folder} is full\n"
        "  help: free some space, or start the backup again with a shorter --keep"
    )


async def _request_report(
    node: RemoteNode, is_one_group: bool, wish: BackupRequest
) -> BackupReport | None:
    """Return the report of a replica, or None if it lacks the state."""
    if (answer := await request_if_supported(node, "follow_history", is_one_group, *wish)) is None:
        return None
    report = BackupReport(*answer)
    history = report.history and LogHistory(*report.history)
    return report._replace(piece=report.piece and LogChunk(*report.piece), history=history)


class _FollowLoop:
    def __init__(
        self,
        cluster_file: str,
        file: ClusterFile,
        replicas: BackupReplicas,
        follower: BackupFollower,
        say: Tell,
        warn: Tell,
    ) -> None:
        self._cluster_file = cluster_file
        self._file = file
        self._replicas = replicas
        self._follower = follower
        self._say = say
        self._warn = warn
        self._file_text = Path(cluster_file).read_bytes()
        self._nodes: dict[str, RemoteNode] = {}
        self._asking: dict[str, asyncio.Task[None]] = {}
        self._copying: asyncio.Task[None] | None = None
        self._leader = ""
        """The last replica that has led."""
        self._heard = time.monotonic()
        """When that replica said that it leads."""
        self._is_silent = False
        self._why_silent = "no replica leads"
        self._pauses = doubling(RETRY, LONGEST_RETRY)
        self._has_more = False
        """Whether a replica has more entries than fitted into its report."""
        self._source = ""
        """The replica of a full copy, until it has shown its history."""
        self._source_seen = 0.0, ""
        """When the folder was seen to have all entries of that replica, and on which branch."""
        self._is_source_behind = False
        """Whether the folder must take no entries of others, so that this replica catches up."""

    async def run(self, stop: asyncio.Event) -> None:
        try:
            while not stop.is_set():
                began = time.monotonic()
                _require_index(self._follower.folder.path, self._replicas.only_group)
                await self._poll_replicas()
                self._copy_if_due()
                self._follower.prune_old_files(time.time())
                self._warn_if_silent()
                with suppress(TimeoutError):
                    left = 0.0 if self._has_more else began + PERIOD - time.monotonic()
                    await asyncio.wait_for(stop.wait(), max(left, GLANCE))
            await self._final_poll()
        finally:
            tasks = [*self._asking.values(), *filter(None, [self._copying])]
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
            await asyncio.gather(*(node.close() for node in self._nodes.values()))

    # -- entries

    async def _poll_replicas(self, timeout: float = GLANCE) -> None:
        """Ask each replica for its report and for new entries.

        The busy leader is asked for entries only as a last resort.
        """
        self._has_more = False
        leader = self._leader
        if leader:
            await self._ask_replica(leader, False, timeout)
            await asyncio.sleep(GLANCE)  # the other replicas learn what the leader has proposed
        for name in self._replicas.replica_names:
            if name != leader:
                await self._ask_replica(name, True, timeout)
        if leader and self._follower.lags_behind_leader:
            await self._ask_replica(leader, True, timeout)
        self._follower.save()

    async def _final_poll(self) -> None:
        """Fetch what was acknowledged before the follower was told to stop."""
        await self._poll_replicas(PERIOD)
        while self._has_more:
            await self._poll_replicas(PERIOD)

    async def _ask_replica(self, name: str, wants_entries: bool, timeout: float) -> None:
        """Ask a replica, unless a request to it is pending.  A late answer is still used."""
        task = self._asking.get(name)
        if task is None or task.done():
            if task is not None:
                task.result()
            task = self._asking[name] = asyncio.create_task(self._fetch_report(name, wants_entries))
            await asyncio.wait([task], timeout=timeout)

    async def _fetch_report(self, name: str, wants_entries: bool) -> None:
        began = time.monotonic()
        wants_entries &= name == self._source or not self._is_source_behind
        try:
            async with asyncio.timeout(node_timeout(ANSWER)):
                if name not in self._nodes:
                    file = self._file
                    opening = as_client(name, cluster=file.directory, tls=file.tls, wait=False)
                    self._nodes[name] = await opening
                wish = self._follower.next_request(wants_entries)
                is_one_group = bool(self._replicas.only_group)
                report = await _request_report(self._nodes[name], is_one_group, wish)
        except (RequestFailed, TimeoutError, OSError) as fault:
            self._why_silent = f"{name}: {Message.of(fault).what}"
            if node := self._nodes.pop(name, None):
                await node.close()
            return
        if report is None:
            return
        await self._process_report(name, report)
        if name == self._source:
            self._is_source_behind = report.slot < wish.end
            if self._follower.has_all_entries_of(report):
                self._source_seen = began, self._follower.branch

    async def _process_report(self, name: str, report: BackupReport) -> None:
        if self._follower.is_from_old_disk(report):
            why = f"{name} runs on a disk from before the last restore, so it is not backed up"
            if why != self._why_silent:
                self._warn(Message(why, "stop it, and start it with the restored folder"))
            self._why_silent = why
            return
        if report.leads:
            self._leader = name
            self._heard = time.monotonic()
            self._why_silent = "no replica leads"
        events = self._follower.process_report(report, time.monotonic())
        if report.piece and report.piece.entries and (segment := self._follower.segment):
            self._has_more |= report.piece.end_slot <= segment.end < report.slot
        for event in events:
            if event.kind == "edit" and await self._was_edit_refused(self._nodes[name], event):
                with suppress(ValueError):
                    self._follower.folder.index.events.remove(event)

    async def _was_edit_refused(self, node: RemoteNode, edit: BackupEvent) -> bool:
        """Return whether an edit is known to have changed nothing."""
        with suppress(RequestFailed, TimeoutError):
            async with asyncio.timeout(node_timeout(ANSWER)):
                answer = Selection(f"{SERVING}.answers", (Comparison(0, "==", edit.id),))
                (rows,) = await node.selected([answer])
                return any(row[1][Result._fields.index("outcome")] != OK for row in rows)  # type: ignore[index]
        return False

    def _warn_if_silent(self) -> None:
        was_silent, self._is_silent = self._is_silent, time.monotonic() - self._heard > SILENCE
        if self._is_silent and not was_silent:
            self._warn(f"no leader answers; {self._why_silent}{HELP}see `bloomish status`")
        elif was_silent and not self._is_silent:
            self._say(f"{self._leader} answers, and the backup goes on")

    # -- full copies

    def _copy_if_due(self) -> None:
        if self._copying is not None and not self._copying.done():
            return
        if self._copying is not None:
            self._copying.result()
        if self._has_new_file():
            self._copying = asyncio.create_task(self._reload_cluster())
        elif time.monotonic() - self._heard < SILENCE and self._follower.needs_full_copy(
            time.time()
        ):
            self._copying = asyncio.create_task(self._take_full_copy())

    def _has_new_file(self) -> bool:
        """Return whether the cluster file has changed since the last call."""
        before = self._file_text
        with suppress(OSError):
            self._file_text = Path(self._cluster_file).read_bytes()
        return self._file_text != before

    async def _reload_cluster(self) -> None:
        """Read the cluster file and the program again."""
        try:
            self._file, kept = await as_it_runs(ClusterFile.read(self._cluster_file))
            declared = await asyncio.to_thread(roles_with_one_log, self._file, kept)
            self._replicas = BackupReplicas.from_roles(declared, self._replicas.only_group)
        except (BloomishError, OSError) as fault:
            await self._back_off(f"cannot read {self._cluster_file} again: {fault}")
        if self._leader not in self._replicas.replica_names:
            self._leader = ""

    async def _find_branch_of(self, source: str) -> None:
        """Wait until the replica of an open copy has shown that the folder has its history."""
        began = time.monotonic()
        if self._follower.segment is None:
            self._source_seen = began, self._follower.branch
            return
        self._source = source
        try:
            while self._source_seen[0] < began:
                if time.monotonic() - began > node_timeout(ANSWER):
                    raise BloomishError(
                        f"{source} does not show the same history as the leader",
                        fix="see `bloomish status`",
                    )
                await self._ask_replica(source, True, GLANCE)
                await asyncio.sleep(GLANCE if self._source_seen[0] < began else 0)
        finally:
            self._source = ""
            self._is_source_behind = False

    async def _take_full_copy(self) -> None:
        follower = self._follower
        follower.roll_segment()
        path = follower.folder.reserve_file_name(COPY)
        try:
            taken = await take_backup(
                self._file, self._replicas, path, self._warn, on_opened=self._find_branch_of
            )
            _, branch = self._source_seen
            if taken.cluster != cluster_of_branch(branch):
                # The cluster file has changed.  The new cluster must first show its salt.
                await asyncio.gather(*(self._nodes.pop(name).close() for name in [*self._nodes]))
                raise BloomishError(f"the cluster file now leads to the cluster {taken.cluster}")
            size = path.stat().st_size
            checksum = await asyncio.to_thread(file_checksum, path)
            forked = await self._discarded_copy(path, branch)
        except asyncio.CancelledError:
            with suppress(OSError):  # the next start deletes what is left
                follower.folder.discard_stray_files([path.name])
            raise
        except (BloomishError, StoreError, RequestFailed, TimeoutError, OSError) as fault:
            follower.folder.discard_stray_files([path.name])
            why = (
                _full_disk_message(path.parent)
                if getattr(fault, "errno", 0) in FULL_DISK
                else Message.of(fault)
            )
            await self._back_off(f"a full copy has failed, and is tried again: {why}")
            await self._reload_cluster()
            return
        if forked:
            follower.record_discarded_copy(*forked)
        follower.add(FullCopy(path.name, size, checksum, branch, taken.time, *taken.position))
        self._pauses = doubling(RETRY, LONGEST_RETRY)
        self._say(
            f"{time_text(taken.time)} {path}: {taken.rows:,} rows from {taken.sources}, "
            f"{decimal(size)}"
        )
        await asyncio.sleep(RETRY)

    async def _discarded_copy(self, new: Path, branch: str) -> tuple[FullCopy, str] | None:
        """Return the last full copy and a cause, if the log has gone back before a `new` one."""
        last = self._follower.copy_before_restart
        versions = [group.version for group in self._replicas.groups]
        if last is None or last.cluster != branch or not versions[0].program.service:
            return None
        with suppress(BloomishError, StoreError, OSError):  # the new copy matters more
            earlier = self._follower.folder.require_file(last)
            cause = await run_in_thread(fork_cause, earlier, new, versions)
            return None if cause is None else (last, cause)
        self._warn(f"cannot compare {new} with {last.file}, so a fork between them is not listed")
        return None

    async def _back_off(self, why: str) -> None:
        self._warn(why)
        await asyncio.sleep(next(self._pauses))
