"""Rebuilds the group of a replicated node from the store of one member, the *survivor*.

The other nodes keep their stores.  Each member gets the survivor's rows as its initial store, as
after a restore.  So the members found a new log, which refuses the old members.  The peers do that,
too, and report what the survivor lacks: see `node/group/rebuilt_peers.py`.

The survivor may lack the last commits, whose effects the peers have seen.  So the rows change:

- Fencing tokens, and the numbers and tickets of transactions, jump ahead.  Messages get new numbers
  at any start.  The outbox stays, and a peer ignores the messages in it that it has taken.
- Undecided transactions are given up.  One of them may have ended in a lost commit, and the peers
  may have forgotten it since.  It would then hold its keys for ever.
"""

import asyncio
import json
import shutil
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from secrets import token_hex
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

from bloomish.ir.errors import BloomishError, Message, pluralize
from bloomish.ir.json import parse_stored_program
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.node.group import rebuilt_peers
from bloomish.runtime.node.group.initial_store import RETIRED
from bloomish.runtime.node.group.replicated_disk import tables_for_version
from bloomish.runtime.node.group.row_encoding import HostedState
from bloomish.runtime.node.group.standalone_store import (
    read_survivor,
    survivor_text,
    write_hosted_state,
)
from bloomish.runtime.node.group.storage_program import (
    hosted_version,
    machine_independent_version_name,
)
from bloomish.runtime.node.replica.log_bootstrap import IDENTITY
from bloomish.runtime.node.replica.node_plan import load_node_program
from bloomish.runtime.node.replica.sender_sessions import transaction_paths
from bloomish.runtime.node.safety_checks.disk_and_roster_requirements import fixed_rosters
from bloomish.runtime.node.safety_checks.disk_handshake import NOTE
from bloomish.runtime.node.safety_checks.stored_rosters import check_rosters
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.operate.backup_files import copy_store, suppress_marker_warning
from bloomish.runtime.operate.bootstrap import (
    require_waiting_replicas,
    running_replicas,
    send_stores,
)
from bloomish.runtime.operate.replica_stores import place_stores, temporary_restore_folder
from bloomish.runtime.operate.restored_state import advanced_fences, number_beyond_lost_cluster
from bloomish.runtime.store.errors import StoreDamaged
from bloomish.runtime.store.missing_commits import (
    accept_missing_commits,
    incompleteness_reason,
)
from bloomish.runtime.store.sqlite_database import PROGRAM
from bloomish.runtime.store.upgrade import saved_note
from bloomish.targets.roles_and_nodes import Roles

Say = Callable[[str], None]
Tables = dict[str, Iterable[Any]]


class GroupRebuild(NamedTuple):
    """An order to rebuild the group whose member had the `store`."""

    store: Path
    missing: Sequence[str]
    """The endings of the store's files that were missing before anybody opened it."""
    file: ClusterFile
    declared: Roles
    accepts_loss: bool
    warn: Say
    dry_run: bool = False

    @property
    def node(self) -> str:
        """The replicated node."""
        return role_name(saved_note(self.store, "node"))

    @property
    def members(self) -> tuple[str, ...]:
        """The members of the new group."""
        if self.node not in self.declared.groups:
            raise BloomishError(
                f"{self.store} is the store of a member of {self.node}, and the cluster file "
                "lists no such group",
                fix="name the cluster file of that group, with `replicated` in its program",
            )
        return self.declared.groups[self.node]


def rebuild_group(order: GroupRebuild, data: str) -> dict[str, Path]:
    """Write the initial store of each member, and return the folders.  "{node}" is its name."""
    node = order.node
    folders = {name: Path(data.replace("{node}", name)) for name in order.members}
    if running := asyncio.run(running_replicas(order.file, order.members)):
        raise BloomishError(
            f"members of {node} still run: {', '.join(running)}",
            fix=f"stop all members of {node}, also those with empty disks, and try again. If a "
            "majority still has its disks, the group needs no rebuild",
        )
    for name, folder in folders.items():
        if there := sorted((*folder.glob(f"{name}.*"), *folder.glob(f"{node}.*"))):
            raise BloomishError(
                f"{there[0]} exists, and a restore overwrites nothing",
                fix=f"name another folder with `--data`. Or move the files {node}.* and "
                f"{node}-*.* out of the members' folders, and name the store at its new place",
            )
    with temporary_restore_folder(folder) as temporary:
        draft = _write_initial_store(order, temporary)
        if not order.dry_run:
            place_stores({folder / draft.name: draft for folder in folders.values()}, shutil.copy)
    return folders


def send_rebuilt_group(order: GroupRebuild, timeout: float, progress: Say) -> None:
    """Send the initial store to members that wait with empty disks."""
    members = order.members
    with TemporaryDirectory() as folder:
        draft = _write_initial_store(order, Path(folder))
        version = machine_independent_version_name(load_node_program(order.file, members[0])[1])
        versions = dict.fromkeys(members, version)
        asyncio.run(require_waiting_replicas(order.file, versions, timeout, progress))
        stores = dict.fromkeys(members, draft)
        if not order.dry_run:
            asyncio.run(send_stores(order.file, stores, token_hex(8), timeout, progress))


def _write_initial_store(order: GroupRebuild, folder: Path) -> Path:
    """Write the store of the rebuilt node into a folder, if the operator accepts the loss."""
    store = order.store
    node = order.node
    role = order.declared.role_of_node(node)
    check_rosters(store, fixed_rosters(order.declared, role))
    with _complete_copy(order, folder) as copy:
        head, stored = read_survivor(copy)
        notes = {RETIRED: saved_note(copy, IDENTITY)}
    tables_for_version(hosted_version(order.declared, role), stored, store)
    rebuilt, given_up = rebuilt_state(stored, order.declared.nodes, time.time())
    loss = f"{survivor_text(store, node, head)}. The rebuilt group lacks those for good"
    if given_up:
        loss += (
            f". The rebuild gives up {pluralize(len(given_up), 'undecided transaction')}; each "
            "may take effect at all its nodes, at some, or at none:"
        )
        loss += "".join(f"\n  {parts!r}" for parts in given_up)
    if not order.accepts_loss:
        raise BloomishError(
            loss,
            fix="if several members are left, choose the one that has come furthest. To rebuild "
            "the group from this one, add `--accept-loss`",
        )
    order.warn(Message(loss, "keep the survivor's files until the cluster is healthy"))
    return write_hosted_state(node, rebuilt, folder, **notes)


@contextmanager
def _complete_copy(order: GroupRebuild, folder: Path) -> Iterator[Path]:
    """Yield a copy of the survivor's store.  Missing files need the operator's consent."""
    copy = copy_store(order.store, folder)
    if gap := incompleteness_reason(copy, order.store, order.missing):
        accept_missing_commits(copy, gap, order.accepts_loss, TABLES, order.warn)
    try:
        with suppress_marker_warning():
            yield copy
    except StoreDamaged as fault:
        fix = "name the store of another member, or a backup"
        raise StoreDamaged(order.store, fault.problem, fault.table, fix) from fault


def rebuilt_state(
    stored: HostedState, peers: Iterable[str], now: float
) -> tuple[HostedState, list[Any]]:
    """Return the state of the rebuilt node, and the parts of each transaction that it gives up."""
    program = parse_stored_program(stored.notes[PROGRAM])
    tables: Tables = {**stored.tables, **advanced_fences(program, stored.tables, now)}
    given_up = [
        parts for path in transaction_paths(program) for parts in _give_up(path, tables, now)
    ]
    note = json.loads(stored.notes[NOTE])
    earlier = note.get(rebuilt_peers.OWN, {"number": 0})
    rebuild = rebuilt_peers.Rebuild(
        number=number_beyond_lost_cluster(earlier["number"], now),
        acceptances=0,
        progress={peer: rebuilt_peers.progress_with(peer, stored.tables) for peer in peers},
    )
    replaced = {note["disk"], *note.get("replaces", ()), *note.get("lost", {}).values()}
    note |= {"disk": token_hex(8), "first_name": "", "replaces": sorted(replaced), "lost": {}}
    note[rebuilt_peers.OWN] = rebuild
    return HostedState(tables, {**stored.notes, NOTE: json.dumps(note)}), given_up


def _give_up(path: str, tables: Tables, now: float) -> list[Any]:
    """End the undecided transactions of a submitter and of a coordinator.  Return their parts."""
    for counter in (f"{path}next_number", f"{path}life"):
        if counter in tables:
            tables[counter] = [
                (number_beyond_lost_cluster(row[0], now),) for row in tables[counter]
            ]
    waiting = [*tables.pop(f"{path}waiting", ())]
    queued = [*tables.pop(f"{path}queue", ())]
    if aborts := [(submitter, number, False) for _, _, submitter, number, _ in queued]:
        tables[f"{path}answered"] = [*tables.get(f"{path}answered", ()), *aborts]
    return [*dict.fromkeys(row[-1] for row in (*queued, *waiting))]
