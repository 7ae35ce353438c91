"""Takes a backup of a running cluster, and writes the stores of a new cluster from one.

A backup is a copy of one replica's store, between two commits.  So it has the state after some
command of the log, with checksums, and with the program that wrote it.  A later release or a later
version of the program opens it like any other store.

For a partitioned service, it is a zip file with such a copy for each group.  The groups turn away
new calls meanwhile, so that all copies show the same moment.
"""

from __future__ import annotations

import asyncio
import json
import logging
import os
import shutil
import time
from collections.abc import AsyncIterator, Callable, Collection, Iterator, Mapping
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from secrets import token_hex
from tempfile import TemporaryDirectory
from typing import Any
from zipfile import BadZipFile, ZipFile

from bloomish.analysis.load import load_target
from bloomish.ir.errors import BloomishError
from bloomish.ir.migrations import VOID
from bloomish.programs.log.restoring import Tables
from bloomish.programs.serving.partitions import cuts
from bloomish.readers.text import file_lines
from bloomish.runtime.client.client import RemoteNode, RequestFailed, connect
from bloomish.runtime.evaluate.selection import Selection
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.replica.checksums import differences_text
from bloomish.runtime.node.replica.founding import DISKS, IDENTITY
from bloomish.runtime.node.replica.membership import log_prefixes
from bloomish.runtime.node.replica.versions import Version, version_of
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.operate.restoring import restored
from bloomish.runtime.store.disk import make_private, sync_folder
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.transfer import import_rows
from bloomish.runtime.store.upgrade import open_store, replace_store, saved_note, saved_program
from bloomish.targets.roles import roles

ANSWER = 3.0
"""Seconds that a replica may take to answer."""
CATCH_UP = 10.0
"""Seconds that the chosen replica may take to get what the others have acknowledged."""
PAUSED = 9.0
"""Seconds after which groups go on by themselves.  A call waits for 10 by default."""
POLL = 0.05
SQLITE, ZIP = b"SQLite format 3\0", b"PK\3\4"
"""How a store begins, and a backup of several groups."""

Warn = Callable[[str], None]


@dataclass(frozen=True)
class Group:
    """The replicas of one log."""

    role: str
    names: tuple[str, ...]
    version: Version


@dataclass(frozen=True)
class Replicas:
    """The nodes of a cluster file that keep its state, and the others that have durable tables."""

    groups: tuple[Group, ...]
    left_out: tuple[str, ...]

    @property
    def names(self) -> list[str]:
        """The replicas of all groups."""
        return [name for group in self.groups for name in group.names]

    @staticmethod
    def of(file: ClusterFile) -> Replicas:
        """Find them.  Raise BloomishError unless one role, or one partitioned service, has logs."""
        declared = roles(load_target(file.spec), tuple(file.nodes))
        keeping = [role for role in declared.roles if log_prefixes(role.program)]
        service = keeping[0].program.service if keeping else None
        if len(keeping) != (service.partition.groups if service and service.partition else 1):
            raise BloomishError(
                f"{'several roles keep logs' if keeping else 'no role keeps a replicated log'}, so "
                "no single node has a consistent state of this cluster\n"
                "  help: stop all nodes, and copy all their data folders"
            )
        if empty := [role.name for role in keeping if not role.nodes]:
            raise BloomishError(
                f"the cluster file has no replica of {', '.join(empty)}\n"
                "  help: list all groups; they are backed up and restored together"
            )
        groups = (
            Group(one.name, one.nodes, version_of(one.program, one.externals)) for one in keeping
        )
        others = (role for role in declared.roles if role.durable and role not in keeping)
        return Replicas(tuple(groups), tuple(node for role in others for node in role.nodes))


async def take_backup(
    file: ClusterFile, replicas: Replicas, target: Path, warn: Warn, chosen: Collection[str] = ()
) -> tuple[str, int]:
    """Write a backup with all commands that were acknowledged before this call.

    A group with a `chosen` replica is copied from that one.  Return the replicas that the backup
    comes from, and the number of its rows.
    """
    if unknown := sorted(set(chosen).difference(replicas.names)):
        raise BloomishError(
            f"{unknown[0]} is no replica of this cluster\n"
            f"  help: choose among {', '.join(replicas.names)}"
        )
    pause = token_hex(8) if len(replicas.groups) > 1 else None
    async with AsyncExitStack() as stack:
        choosing = (_source(file, group, stack, warn, chosen) for group in replicas.groups)
        nodes = await asyncio.gather(*choosing)
        if pause is not None:
            by_role = {group.role: node for group, node in zip(replicas.groups, nodes, strict=True)}
            await stack.enter_async_context(_paused(by_role, pause))
        stores = await asyncio.gather(*(node.copy_of_store() for node in nodes))
    draft = target.with_name(f".{target.name}.{os.getpid()}")
    try:
        make_private(draft)
        with draft.open("wb") as output:
            if pause is None:
                output.write(stores[0])
            else:
                with ZipFile(output, "w") as archive:
                    for number, store in enumerate(stores):
                        archive.writestr(_member(number), store)
            output.flush()
            os.fsync(output.fileno())
        states = read_backup(draft, replicas, pause, as_written=True)
        for source in (source for source, tables in states if tables.get(VOID)):
            raise BloomishError(
                f"{source} has missed a migration, and has no tables yet\n"
                "  help: start the other replicas, and try again"
            )
        draft.replace(target)
        sync_folder(target.absolute().parent)
    finally:
        draft.unlink(missing_ok=True)
    rows = sum(len(table) for _, tables in states for table in tables.values())
    return ", ".join(source for source, _ in states), rows


def _member(group: int) -> str:
    return f"group-{group}.sqlite"


async def _source(
    file: ClusterFile, group: Group, stack: AsyncExitStack, warn: Warn, chosen: Collection[str]
) -> RemoteNode:
    """Return the replica to copy, when it has what its group has acknowledged."""
    found = await asyncio.gather(*(_status(file, name, stack) for name in group.names))
    statuses = {node: status for node, status in filter(None, found) if status["logs"]}
    names = [name for name in group.names if name in chosen] or group.names
    having = [
        node
        for node, one in statuses.items()
        if node.address in names and all(map(_has_state, one["logs"]))
    ]
    if not having:
        raise BloomishError(
            f"no replica with the state answers: {', '.join(names)}\n  help: see `bloomish status`"
        )
    # A follower if possible, because the replica does nothing else while it copies its store.
    outvoted = {node.address for node, one in statuses.items() if one.get("outvoted")}
    node = max(having, key=lambda one: (one.address not in outvoted, _merit(statuses[one])))
    differences = statuses[node].get("differences", {})
    if differences.keys() - outvoted and node.address not in chosen:
        warn(f"{node.address} {differences_text(differences)}; choose a replica with --node")
    service = group.version.program.service
    if service and service.partition and service.partition.groups > 1:
        return node  # its pause passes the log, after all that was acknowledged
    if not await _catches_up(node, statuses):
        warn("no leader confirms that the backup has the latest acknowledged commands")
    if service is not None and (service.free or service.escrow):
        flushed = {one.address for one, status in statuses.items() if status["flushed"]}
        for name in statuses[node]["logs"][0]["members"]:
            if name not in flushed:
                warn(f"{name} may have answered calls that are only on its own disk")
    return node


@asynccontextmanager
async def _paused(nodes: Mapping[str, RemoteNode], pause: str) -> AsyncIterator[None]:
    """Let all groups turn away new calls.  Enter when these replicas show one moment."""

    async def close_for(seconds: float) -> None:
        closing = (node.insert(cuts.PAUSE, [(pause, pause, seconds)]) for node in nodes.values())
        await asyncio.gather(*closing)

    async def tables(node: RemoteNode) -> Tables:
        rows = await node.selected([Selection(name) for name in cuts.TABLES])
        return dict(zip(cuts.TABLES, rows, strict=True))

    why = "a replica does not answer"
    try:
        try:
            async with asyncio.timeout(PAUSED - ANSWER):
                await close_for(PAUSED)
                while why:
                    await asyncio.sleep(POLL)
                    states = await asyncio.gather(*map(tables, nodes.values()))
                    why = cuts.why_no_cut(dict(zip(nodes, states, strict=True)), pause)
        except TimeoutError:
            raise BloomishError(
                f"the groups did not come to rest within {PAUSED - ANSWER:g} s: {why}\n"
                "  help: each group needs a majority; see `bloomish status`, and try again"
            ) from None
        yield
    finally:
        with suppress(RequestFailed, TimeoutError):  # the pause also ends by itself
            async with asyncio.timeout(ANSWER):
                await close_for(0.0)


async def _status(
    file: ClusterFile, name: str, stack: AsyncExitStack
) -> tuple[RemoteNode, dict[str, Any]] | None:
    with suppress(RequestFailed, TimeoutError):
        async with asyncio.timeout(ANSWER):
            opening = connect(name, cluster=file.directory, tls=file.tls, wait=False)
            node = await stack.enter_async_context(opening)
            await node.status()
        # A replica may have acknowledged inserts, or free calls of a service, by itself.
        flushed = False
        with suppress(RequestFailed, TimeoutError):
            async with asyncio.timeout(ANSWER):
                await node.flush()
                flushed = True
        async with asyncio.timeout(ANSWER):
            return node, await node.status() | {"flushed": flushed}
    return None


def _has_state(log: Mapping[str, Any]) -> bool:
    return bool(log["members"])


def _merit(status: Mapping[str, Any]) -> tuple[bool, bool, int]:
    logs = status["logs"]
    follows = not status["why_not_ready"] and not any(log["leads"] for log in logs)
    return not status["why_not_ready"], follows, sum(log["slot"] for log in logs)


async def _catches_up(node: RemoteNode, statuses: Mapping[RemoteNode, Mapping[str, Any]]) -> bool:
    """Wait until a replica has what the others had.  Return whether that is certain."""
    by_log = list(zip(*(status["logs"] for status in statuses.values()), strict=True))
    goals = [max(max(log["slot"], log.get("proposed", 0)) for log in logs) for logs in by_log]
    try:
        async with asyncio.timeout(CATCH_UP):
            while True:
                logs = (await node.status())["logs"]
                if all(log["slot"] >= goal for log, goal in zip(logs, goals, strict=True)):
                    break
                await asyncio.sleep(POLL)
    except TimeoutError:
        return False
    # Counters and sets travel beside the log.  Under load, some of them are always on their way.
    with suppress(RequestFailed, TimeoutError):
        async with asyncio.timeout(ANSWER):
            for other in statuses:
                while node.address in (await other.status())["unacknowledged"]:
                    await asyncio.sleep(POLL)
    return all(any(log["leads"] and log["quorum"] for log in logs) for logs in by_log)


def restore_backup(
    backup: Path, replicas: Replicas, stores: Mapping[str, Path], new_salt: bool = False
) -> str:
    """Write the store of each replica of a new cluster.  Return the cluster's identity."""
    for path in stores.values():
        if there := sorted(path.parent.glob(f"{path.stem}.*")):
            raise BloomishError(
                f"{there[0]} exists, and a restore overwrites nothing\n"
                "  help: stop the old nodes and move their data away, or name another folder"
            )
    states, identity, now = read_backup(backup, replicas), token_hex(8), time.time()
    salt = token_hex(8) if new_salt else None
    for group, (source, tables) in zip(replicas.groups, states, strict=True):
        version, disks = group.version, {name: token_hex(8) for name in group.names}
        program, notes = version.program, {IDENTITY: identity, DISKS: json.dumps(disks)}
        made = restored(program, version.name, source, tables, disks, identity, now, salt)
        for name, rows in made:
            replace_store(stores[name], name, program, version.values, TABLES, rows, 0, notes)
    return identity


def read_backup(
    backup: Path, replicas: Replicas, pause: str | None = None, as_written: bool = False
) -> list[tuple[str, Tables]]:
    """Return the replica and the rows of each group.  Refuse them unless they show one moment.

    With `as_written`, the rows get no upgrade, because that may be one which is called off.
    """
    groups, states = replicas.groups, []
    with backup.open("rb") as content:
        is_archive = content.read(len(ZIP)) == ZIP
    if not is_archive and len(groups) == 1:
        return [_read_store(backup, groups[0].version, as_written)]
    if not is_archive:
        raise BloomishError(
            f"{backup} has one log, and this service has {len(groups)} groups\n"
            "  help: name a file that `bloomish backup` wrote for all groups. One group alone "
            "would have halves of commits"
        )
    try:
        with ZipFile(backup) as archive, TemporaryDirectory() as folder:
            if (count := len(archive.namelist())) != len(groups):
                raise BloomishError(
                    f"{backup} has {count} groups, and this program has {len(groups)}\n"
                    "  help: restore it with the same `partition(...)`; the number never changes"
                )
            for number, group in enumerate(groups):
                store = Path(archive.extract(_member(number), folder))
                states.append(_read_store(store, group.version, as_written))
    except (BadZipFile, KeyError, EOFError) as fault:
        raise BloomishError(f"{backup} is damaged: {fault}\n  help: use another backup") from fault
    by_role = {group.role: tables for group, (_, tables) in zip(groups, states, strict=True)}
    if why := cuts.why_no_cut(by_role, pause):
        raise BloomishError(
            f"the copies of the groups do not show one moment: {why}\n"
            "  help: take a new backup, and restore it with the same names of roles"
        )
    return states


def _read_store(backup: Path, version: Version, as_written: bool) -> tuple[str, Tables]:
    """Return the replica of a backup, and its rows as a version of the program holds them.

    A backup may also be the store of a stopped replica, or what `bloomish data export` wrote.
    """
    with TemporaryDirectory() as folder, without_warnings(), backup.open("rb") as content:
        copy = Path(folder) / "copy.sqlite"
        if is_store := content.read(len(SQLITE)) == SQLITE:
            copy = copied_store(backup, Path(folder))
        else:
            import_rows(copy, version.program, TABLES, file_lines(backup), is_backup=True)
        source = saved_note(copy, "node")
        try:
            program = (as_written and saved_program(copy)) or version.program
            store = open_store(copy, source, program, version.values, TABLES, version.restored)
        except StoreError as fault:
            raise StoreError(str(fault).replace(str(copy), str(backup))) from fault
        try:
            return source if is_store else "", store.tables() or {}
        finally:
            store.close()


def copied_store(store: Path, folder: Path) -> Path:
    """Copy a backup, or all files of the store of a stopped node, into a folder."""
    copy = folder / "copy.sqlite"
    if store.with_suffix(".mark").exists():
        saved_note(store, "node")  # refuses the store of a node that runs
    shutil.copyfile(store, copy)
    for ending in (".sqlite-wal", ".1.journal", ".2.journal", ".mark"):
        if store.suffix == ".sqlite" and store.with_suffix(ending).exists():
            shutil.copyfile(store.with_suffix(ending), copy.with_suffix(ending))
    return copy


@contextmanager
def without_warnings() -> Iterator[None]:
    """Keep a store from warning that its commit marker is missing.  A backup has none."""
    log = logging.getLogger("bloomish.store")
    log.disabled = True
    try:
        yield
    finally:
        log.disabled = False
