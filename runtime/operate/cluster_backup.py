"""Backs up all nodes of a running program together, and restores them.

The copies form one state that a power failure could have left: see
`node/clients/backup_barrier.py`.  Such a *whole* backup is a zip file with `nodes.json`, and with
the store NAME.sqlite of each node.  For a replicated node, that is the store which it would have
alone.  So a restore can replicate a role, or end its replication.
"""

import asyncio
import json
import shutil
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AsyncExitStack
from pathlib import Path
from secrets import token_hex
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple, cast
from zipfile import BadZipFile, ZipFile

from bloomish.ir.errors import BloomishError, Message
from bloomish.ir.kept_state import own_durable_tables
from bloomish.programs.log.restoring import Tables, new_identity
from bloomish.runtime.client.client import RemoteNode, RequestFailed
from bloomish.runtime.client.store_download import (
    OpenCopy,
    close_copy,
    request_if_supported,
)
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_status import Status, Statuses
from bloomish.runtime.node.group.rebuilt_peers import rebuild_fix
from bloomish.runtime.node.group.standalone_store import is_member_store, write_standalone_store
from bloomish.runtime.node.group.storage_program import machine_independent_version_name
from bloomish.runtime.node.replica.log_bootstrap import IDENTITY
from bloomish.runtime.node.replica.log_discovery import log_prefixes
from bloomish.runtime.node.replica.node_plan import load_node_program
from bloomish.runtime.node.replica.program_versions import program_version
from bloomish.runtime.node.safety_checks.disk_and_roster_requirements import (
    clients_of,
    fixed_rosters,
)
from bloomish.runtime.node.safety_checks.disk_handshake import NOTE, ORIGIN
from bloomish.runtime.node.safety_checks.stored_rosters import roster_difference
from bloomish.runtime.node.status.group_status import primary_by_node
from bloomish.runtime.node.status.health import has_votes, lost_majority_fix
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.operate.backup import fetch_all_copies, run_in_thread
from bloomish.runtime.operate.backup_files import (
    MODE,
    NODES,
    copy_store,
    open_backup,
    suppress_marker_warning,
    temporary_backup_folder,
)
from bloomish.runtime.operate.backup_rotation import read_store_marks, replace_backup
from bloomish.runtime.operate.bootstrap import require_waiting_replicas, send_stores
from bloomish.runtime.operate.cluster.node_timeouts import node_timeout
from bloomish.runtime.operate.cluster.status_polling import as_operator, fetch_statuses
from bloomish.runtime.operate.replica_stores import (
    place_stores,
    require_no_store,
    temporary_restore_folder,
)
from bloomish.runtime.store.online_copy import require_self_contained
from bloomish.runtime.store.private_files import create_private_file
from bloomish.targets.roles_and_nodes import Roles, TargetRole

FORMAT = 1
ATTEMPTS = 8
"""How often a backup tries to hold all nodes at once."""
PAUSE = 0.5
"""Seconds between two such attempts."""
ANSWER = 3.0
"""Seconds that a node may take to begin or to end its hold."""
SEE_STATUS = "see `bloomish status`. The backup needs each node that has a store"

Say = Callable[[str], None]


class ClusterBackupResult(NamedTuple):
    """A backup that has been written.  `absent` has the replicas and clients that it lacks."""

    sources: str
    rows: int
    absent: list[str]
    kept: Path | None
    """The new name of an earlier file that this backup does not supersede."""


class _RetryableFailure(BloomishError):
    """An attempt has failed for a reason that may pass."""


# -- backup


async def take_cluster_backup(
    file: ClusterFile, declared: Roles, target: Path, progress: Say = lambda text: None
) -> ClusterBackupResult:
    """Write a backup of all nodes, with all that they have acknowledged before this call."""
    with temporary_backup_folder(target) as folder:
        for left in reversed(range(ATTEMPTS)):
            try:
                sources, absent = _choose_stores_to_copy(declared, await fetch_statuses(file))
                await _copy_stores(file, sources, folder, progress)
                break
            except _RetryableFailure as fault:
                if not left:
                    raise BloomishError(str(fault)) from None
                await asyncio.sleep(PAUSE)
        progress("checking the rows")
        rows, kept = await run_in_thread(_write_archive, declared, sources, folder, target)
    return ClusterBackupResult(
        ", ".join(map(declared.node_of_process, sources)), rows, absent, kept
    )


def _choose_stores_to_copy(declared: Roles, statuses: Statuses) -> tuple[list[str], list[str]]:
    """Return the processes whose stores are copied, and the nodes that are left out."""
    up = {name: status for name, status in statuses.items() if not isinstance(status, str)}
    sources = list[str]()
    absent = list[str]()
    for role in declared.roles:
        logs = [log for name in role.nodes if name in up for log in up[name]["logs"]]
        if role.groups:
            sources += (
                _find_primary(node, members, statuses) for node, members in role.groups.items()
            )
        elif logs or log_prefixes(role.program):
            voting = [name for name in role.nodes if name in up and has_votes(up[name])]
            members = max((log["members"] for log in logs), key=len, default=role.nodes)
            fix = f"{SEE_STATUS}, or a majority of its group"
            _require_majority(f"the replicas of {role.name}", members, voting, fix)
            sources += voting
            absent += (name for name in role.nodes if name not in voting)
        else:
            left = clients_of(declared).difference(up).intersection(role.nodes)
            absent += sorted(left) if role.durable else ()
            staying = (name for name in role.nodes if name not in left)
            sources += (name for name in staying if _has_store(role, name, statuses[name]))
    if not sources:
        raise BloomishError(
            "no node of this cluster keeps anything on disk",
            fix="declare tables with `durable=True`, and start the nodes with `--data DIR`",
        )
    return sources, absent


def _require_majority(who: str, members: Sequence[str], up: Sequence[str], fix: str) -> None:
    if 2 * len({*members}.intersection(up)) <= len(members):
        missing = ", ".join(member for member in members if member not in up) or "its replicas"
        raise BloomishError(f"{who} have no majority without {missing}", fix=fix)


def _find_primary(node: str, members: Sequence[str], statuses: Statuses) -> str:
    up = {name: status for name in members if not isinstance(status := statuses[name], str)}
    voting = [name for name, status in up.items() if has_votes(status)]
    start = "start the members that are down. If most disks are lost, "
    fix = lost_majority_fix(node, statuses) if up else start + rebuild_fix(node, "STORE")
    _require_majority(f"the members of {node}", members, voting, fix)
    if (name := primary_by_node(statuses).get(node)) is None:
        raise _RetryableFailure(
            f"{node} has no primary", fix=f"{SEE_STATUS}, or a majority of its group"
        )
    return name


def _has_store(role: TargetRole, name: str, status: Status | str) -> bool:
    if isinstance(status, str):
        if role.durable:
            raise BloomishError(f"{name} does not answer: {status}", fix=SEE_STATUS)
        return False
    if status["disk_free_bytes"] is None and own_durable_tables(role.program):
        raise BloomishError(
            f"{name} keeps its durable tables in memory", fix="start it with `--data DIR`"
        )
    return status["disk_free_bytes"] is not None


async def _copy_stores(
    file: ClusterFile, sources: Sequence[str], folder: Path, progress: Say
) -> None:
    """Write the store of each source into a folder, all from one moment.  Raise _Again."""
    async with AsyncExitStack() as stack:
        nodes = await _connect_to_all(file, sources, stack)
        offers = await asyncio.gather(*(_request_or_error(node, "hold") for node in nodes))
        pairs = zip(nodes, offers, strict=True)
        copies = {node: OpenCopy(*answer) for node, answer in pairs if isinstance(answer, tuple)}
        for node, copy in copies.items():
            stack.push_async_callback(close_copy, node, copy)
        ends = await asyncio.gather(
            *(_request_or_error(node, "release", copies[node].name) for node in copies)
        )
        lasted = dict(zip(copies, ends, strict=True))
        for node, offer in zip(nodes, offers, strict=True):
            if isinstance(answer := lasted.get(node, offer), BloomishError):
                raise answer
            if answer is not True:
                raise _RetryableFailure(
                    f"{node.address} could not hold back its messages until all nodes had opened "
                    "their copies",
                    fix="try again when the machines have less to do",
                )
        paths = [folder / f"{name}.sqlite" for name in sources]
        await fetch_all_copies(nodes, [*copies.values()], paths, progress)


async def _connect_to_all(
    file: ClusterFile, names: Sequence[str], stack: AsyncExitStack
) -> list[RemoteNode]:
    """Connect to all these nodes at once.  Raise _Again."""
    openings = (
        as_operator(
            name, cluster=file.directory, tls=file.tls, timeout=2 * node_timeout(ANSWER), wait=False
        )
        for name in names
    )
    # Let each attempt end, so that the stack has all connections that it must close.
    results = await asyncio.gather(
        *map(stack.enter_async_context, openings), return_exceptions=True
    )
    nodes = []
    for result in results:
        if isinstance(result, RequestFailed):
            raise _RetryableFailure(result.what, fix=result.fix or SEE_STATUS)
        if isinstance(result, BaseException):
            raise result
        nodes.append(result)
    return nodes


async def _request_or_error(node: RemoteNode, verb: str, *arguments: object) -> Any:
    """Return the answer to a request, or else the error.  The other holds must end in any case."""
    try:
        async with asyncio.timeout(node_timeout(ANSWER)):
            return await request_if_supported(node, verb, *arguments)
    except (RequestFailed, TimeoutError) as fault:
        why = Message.of(fault)
        what = why.what or "it does not answer"
        return _RetryableFailure(f"{node.address}: {what}", fix=why.fix or SEE_STATUS)


def _write_archive(
    declared: Roles, sources: Sequence[str], folder: Path, target: Path
) -> tuple[int, Path | None]:
    """Check the copies in a folder, and write them as one file.

    Return the number of rows, and the result of `replace_backup`.
    """
    draft = folder / "all.zip"
    rows = 0
    marks = []
    create_private_file(draft)
    with ZipFile(draft, "w") as archive, suppress_marker_warning():
        for source in sources:
            path = folder / f"{source}.sqlite"
            role = declared.role_of_node(declared.node_of_process(source))
            path = write_standalone_store(path, folder) if is_member_store(path) else path
            version = program_version(role.program, role.externals)
            with open_backup(path, target, version, as_written=True) as opened:
                rows += opened.store.count()
            require_self_contained(path, target)
            marks.append(read_store_marks(path))
            archive.write(path, path.name)
            path.unlink()
        nodes = [*map(declared.node_of_process, sources)]
        about = {"format": FORMAT, "nodes": nodes, "rosters": _fixed_rosters(declared)}
        about[MODE] = bool(declared.target.spec.coordinate)
        archive.writestr(NODES, json.dumps(about))
    return rows, replace_backup(draft, marks, target)


def _fixed_rosters(declared: Roles) -> dict[str, list[str]]:
    """Return the rosters by which some role places rows or closes windows."""
    each = (fixed_rosters(declared, role) for role in declared.roles)
    return {name: list(nodes) for rosters in each for name, nodes in rosters.items()}


# -- restore


class RestoreResult(NamedTuple):
    """The folder of each process that has got a store, and the replicas that have got none."""

    identity: str
    folders: dict[str, Path]
    absent: list[str]


def restore_cluster(
    backup: Path, declared: Roles, data: str, progress: Say, dry_run: bool = False
) -> RestoreResult:
    """Write the stores of all nodes.  In `data`, "{node}" stands for the name of a process."""
    identity = token_hex(8)
    folders = {name: Path(data.replace("{node}", name)) for name in declared.process_names}
    for name, folder in folders.items():
        require_no_store(folder / f"{name}.sqlite")
        require_no_store(folder / f"{declared.node_of_process(name)}.sqlite")
    with temporary_restore_folder(folder) as temporary:
        drafts = {path.stem: path for path in _unpack_stores(backup, declared, temporary)}
        for node, draft in drafts.items():
            progress(f"writing the store of {node}")
            _renew_identity(draft, backup, declared.role_of_node(node), identity)
        filled = {
            address: folders[address]
            for address in folders
            if declared.node_of_process(address) in drafts
        }
        places = {(declared.node_of_process(name), folder) for name, folder in filled.items()}
        stores = {folder / f"{node}.sqlite": drafts[node] for node, folder in sorted(places)}
        if not dry_run:
            place_stores(stores, shutil.copy)
    replicas = (
        node for role in declared.roles if log_prefixes(role.program) for node in role.nodes
    )
    return RestoreResult(
        identity, filled, [replica for replica in replicas if replica not in drafts]
    )


def send_cluster_backup(
    backup: Path,
    file: ClusterFile,
    declared: Roles,
    timeout: float,
    progress: Say,
    dry_run: bool = False,
) -> RestoreResult:
    """Send the stores of all nodes to processes that wait with empty disks."""
    with TemporaryDirectory() as folder:
        restored = restore_cluster(backup, declared, folder, progress)
        waiting = (*restored.folders, *restored.absent)
        versions = {
            name: machine_independent_version_name(load_node_program(file, name)[1])
            for name in waiting
        }
        asyncio.run(require_waiting_replicas(file, versions, timeout, progress))
        # A single node stops waiting when all its peers answer.  So the groups start last.
        names = sorted(restored.folders, key=lambda name: name != declared.node_of_process(name))
        stores = {name: Path(folder, f"{declared.node_of_process(name)}.sqlite") for name in names}
        if not dry_run:
            asyncio.run(send_stores(file, stores, restored.identity, timeout, progress))
    return restored._replace(folders={})


def _unpack_stores(backup: Path, declared: Roles, folder: Path) -> Iterator[Path]:
    """Yield a copy of each store.  Raise BloomishError unless they fit the nodes of a cluster.

    `backup` may also be a folder with the migrated stores of a backup.
    """
    if backup.is_dir():
        yield from (copy_store(store, folder, store.stem) for store in backup.glob("*.sqlite"))
        return
    try:
        with ZipFile(backup) as archive:
            about = json.loads(archive.read(NODES))
            if about["format"] != FORMAT:
                raise BloomishError(
                    f"a later release has written {backup}", fix="restore it with that release"
                )
            _require_same_nodes(backup, declared, about["nodes"], about["rosters"])
            for node in about["nodes"]:
                create_private_file(folder / f"{node}.sqlite")
                yield Path(archive.extract(f"{node}.sqlite", folder))
    except (BadZipFile, KeyError, TypeError, EOFError, ValueError) as fault:
        raise BloomishError(f"{backup} is damaged: {fault}", fix="use another backup") from fault


def _require_same_nodes(
    backup: Path, declared: Roles, nodes: Sequence[str], rosters: Mapping[str, list[str]]
) -> None:
    same = "  help: list the same nodes in the cluster file as when the backup was taken"
    if nodes and set(nodes).isdisjoint(declared.nodes):
        raise BloomishError(
            f"{backup} is the backup of another cluster, with the nodes {', '.join(nodes)}",
            fix="name a backup of this cluster, or the cluster file that belongs to this backup",
        )
    if unknown := [node for node in nodes if node not in declared.nodes]:
        raise BloomishError(
            f"{backup} has the rows of {unknown[0]}, and no such node is listed\n{same}"
        )
    if found := roster_difference(dict(rosters), _fixed_rosters(declared)):
        raise BloomishError(
            f"{backup} was taken with {found[0]}, but now there are {found[1]}. The rules place "
            f"rows or close windows by these nodes\n{same}"
        )


def _renew_identity(draft: Path, backup: Path, role: TargetRole, identity: str) -> None:
    """Give a store the identity of the new cluster, so that it refuses the old nodes."""
    version = program_version(role.program, role.externals)
    with open_backup(draft, backup, version, as_written=True) as (node, store, program):
        notes = store.notes()
        renewal = {"history": identity, ORIGIN: ""}  # all nodes go back together
        notes[NOTE] = json.dumps(json.loads(notes.get(NOTE, "{}")) | renewal)
        tables = cast(Tables, store.lazy_rows())
        renewed = dict(tables)
        for log in log_prefixes(program):
            renewed |= {
                name: [*rows] for name, rows in new_identity(log, tables, identity, None).items()
            }
            notes[IDENTITY] = identity
        store.reassign_to_node(node, program, version.values, TABLES, renewed, notes)
    require_self_contained(draft, backup)
