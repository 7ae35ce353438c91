"""Takes a backup of a running cluster, and writes the stores of a new cluster from one.

A backup is a copy of one replica's store, between two commits.  So it has the state after some
command of the log, with checksums, and with the program that wrote it.  A later release or a later
version of the program opens it like any other store.
"""

from __future__ import annotations

import asyncio
import json
import logging
import os
import shutil
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import AsyncExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from secrets import token_hex
from tempfile import TemporaryDirectory
from typing import Any

from bloomish.analysis.load import load_target
from bloomish.ir.errors import BloomishError
from bloomish.runtime.client.client import RemoteNode, RequestFailed, connect
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.durable_delivery import TABLES
from bloomish.runtime.node.founding import DISKS, IDENTITY
from bloomish.runtime.node.membership import log_prefixes
from bloomish.runtime.node.restoring import Tables, restored
from bloomish.runtime.node.versions import Version, version_of
from bloomish.runtime.store.disk import make_private, sync_folder
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.transfer import import_rows
from bloomish.runtime.store.upgrade import open_store, replace_store, saved_note
from bloomish.targets.roles import roles

ANSWER = 3.0
"""Seconds that a replica may take to answer."""
CATCH_UP = 10.0
"""Seconds that the chosen replica may take to get what the others have acknowledged."""
POLL = 0.05
SQLITE = b"SQLite format 3\0"
"""How a store begins."""

Warn = Callable[[str], None]


@dataclass(frozen=True)
class Replicas:
    """The nodes of a cluster file that keep its log, and the others that have durable tables."""

    names: tuple[str, ...]
    version: Version
    left_out: tuple[str, ...]

    @staticmethod
    def of(file: ClusterFile) -> Replicas:
        """Find them.  Raise BloomishError unless exactly one role keeps a log."""
        declared = roles(load_target(file.spec), tuple(file.nodes)).roles
        keeping = [role for role in declared if log_prefixes(role.program)]
        if len(keeping) != 1:
            raise BloomishError(
                f"{'several roles keep logs' if keeping else 'no role keeps a replicated log'}, so "
                "no single node has a consistent state of this cluster\n"
                "  help: stop all nodes, and copy all their data folders"
            )
        (role,) = keeping
        left_out = (
            node
            for other in declared
            if other is not role and any(one.durable for one in other.program.collections)
            for node in other.nodes
        )
        return Replicas(tuple(role.nodes), version_of(role.program, role.externals), (*left_out,))


async def take_backup(
    file: ClusterFile, replicas: Replicas, target: Path, warn: Warn
) -> tuple[str, int]:
    """Write a backup with all commands that were acknowledged before this call.

    Return the replica that it comes from, and the number of its rows.
    """
    async with AsyncExitStack() as stack:
        found = await asyncio.gather(*(_status(file, name, stack) for name in replicas.names))
        statuses = {node: status for node, status in filter(None, found) if status["logs"]}
        having = [node for node, one in statuses.items() if all(map(_has_state, one["logs"]))]
        if not having:
            raise BloomishError("no replica with the state answers\n  help: see `bloomish status`")
        # A follower if possible, because the replica does nothing else while it copies its store.
        node = max(having, key=lambda one: _merit(statuses[one]))
        if not await _catches_up(node, statuses):
            warn("no leader confirms that the backup has the latest acknowledged commands")
        content = await node.copy_of_store()
    draft = target.with_name(f".{target.name}.{os.getpid()}")
    try:
        make_private(draft)
        with draft.open("wb") as output:
            output.write(content)
            output.flush()
            os.fsync(output.fileno())
        source, tables = read_backup(draft, replicas.version)
        draft.replace(target)
        sync_folder(target.absolute().parent)
    finally:
        draft.unlink(missing_ok=True)
    return source, sum(map(len, tables.values()))


async def _status(
    file: ClusterFile, name: str, stack: AsyncExitStack
) -> tuple[RemoteNode, dict[str, Any]] | None:
    with suppress(RequestFailed, TimeoutError):
        async with asyncio.timeout(ANSWER):
            opening = connect(name, cluster=file.directory, tls=file.tls, wait=False)
            node = await stack.enter_async_context(opening)
            await node.status()
        # A replica may have acknowledged inserts, or free calls of a service, by itself.
        with suppress(RequestFailed, TimeoutError):
            async with asyncio.timeout(ANSWER):
                await node.flush()
        async with asyncio.timeout(ANSWER):
            return node, await node.status()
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


def restore_backup(backup: Path, replicas: Replicas, stores: Mapping[str, Path]) -> str:
    """Write the store of each replica of a new cluster.  Return the cluster's identity."""
    for path in stores.values():
        if there := sorted(path.parent.glob(f"{path.stem}.*")):
            raise BloomishError(
                f"{there[0]} exists, and a restore overwrites nothing\n"
                "  help: stop the old nodes and move their data away, or name another folder"
            )
    version = replicas.version
    source, tables = read_backup(backup, version)
    identity, disks = token_hex(8), {name: token_hex(8) for name in stores}
    notes = {IDENTITY: identity, DISKS: json.dumps(disks)}
    program = version.program
    for name, rows in restored(program, version.name, source, tables, disks, identity, time.time()):
        replace_store(stores[name], name, program, version.values, TABLES, rows, 0, notes)
    return identity


def read_backup(backup: Path, version: Version) -> tuple[str, Tables]:
    """Return the replica of a backup, and its rows as a version of the program holds them.

    A backup may also be the store of a stopped replica, or what `bloomish data export` wrote.
    """
    with TemporaryDirectory() as folder, _without_warnings(), backup.open("rb") as content:
        copy = Path(folder) / "copy.sqlite"
        if is_store := content.read(len(SQLITE)) == SQLITE:
            if backup.with_suffix(".mark").exists():
                saved_note(backup, "node")  # refuses the store of a node that runs
            shutil.copyfile(backup, copy)
            for ending in (".sqlite-wal", ".1.journal", ".2.journal", ".mark"):
                if backup.suffix == ".sqlite" and backup.with_suffix(ending).exists():
                    shutil.copyfile(backup.with_suffix(ending), copy.with_suffix(ending))
        else:
            with backup.open(encoding="utf-8", errors="replace") as lines:
                import_rows(copy, version.program, TABLES, lines)
        source = saved_note(copy, "node")
        try:
            store = open_store(copy, source, version.program, version.values, TABLES)
        except StoreError as fault:
            raise StoreError(str(fault).replace(str(copy), str(backup))) from fault
        try:
            return source if is_store else "", store.tables() or {}
        finally:
            store.close()


@contextmanager
def _without_warnings() -> Iterator[None]:
    """Keep a store from warning that its commit marker is missing.  A backup has none."""
    log = logging.getLogger("bloomish.store")
    log.disabled = True
    try:
        yield
    finally:
        log.disabled = False
