"""Asks the groups that keep running during a restore, and lets them shut out the old disks.

The restored groups get higher generations: see `node/safety_checks/group_generations.py`.
"""

import asyncio
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import reduce
from typing import NamedTuple, cast

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.ir.migrations import CLOSING, FINISHED
from bloomish.ir.service_structure import VERSION
from bloomish.programs.log.restoring import Tables
from bloomish.programs.serving.partitions import cuts, older_disks, tears
from bloomish.programs.serving.partitions.joint_tears import JointTear
from bloomish.runtime.client.client import RemoteNode, RequestFailed
from bloomish.runtime.client.store_download import request_if_supported
from bloomish.runtime.evaluate.row_selection import Comparison, Selection
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.network.node_status import LogStatus
from bloomish.runtime.node.safety_checks.group_0_history import RESTORE_GROUPS
from bloomish.runtime.node.safety_checks.group_generations import FENCE_GROUP, Generations
from bloomish.runtime.operate.bootstrap import running_replicas
from bloomish.runtime.operate.cluster.node_timeouts import node_timeout
from bloomish.runtime.operate.cluster.status_polling import as_operator
from bloomish.runtime.operate.restore_order import RestoreOrder
from bloomish.runtime.operate.shared_tables import COPY_STATE, copied_tables
from bloomish.runtime.operate.stuck_commits import DISMISSALS, SETBACKS, release_locks
from bloomish.runtime.operate.torn_stores import GroupState, fact_rows

ANSWER = 10.0
"""Seconds that a replica of another group may take to answer."""


class _Peer(NamedTuple):
    """A running replica of another group."""

    identity: str | None
    generations: Generations
    log: LogStatus
    tables: Tables


def require_stopped_groups(order: RestoreOrder, file: ClusterFile) -> None:
    """Raise BloomishError if a group that gets new stores still runs."""
    names = [name for group in order.groups for name in group.names]
    if running := asyncio.run(running_replicas(file, names)):
        roles = ", ".join(dict.fromkeys(map(role_name, running)))
        # Nobody should stop a replica for a restore that is then refused.
        absent = ", ".join(_absent_groups(order, file))
        first = absent and f"first bring back {absent}, which the restore must ask. Then "
        raise BloomishError(
            f"replicas of {roles} still run: {', '.join(running)}",
            fix=f"{first}stop all replicas of {roles}, and try again. If a majority still has its "
            "disks, the group needs no restore",
        )


def require_same_placement(order: RestoreOrder, old_program: ir.Program, backup: object) -> None:
    """Raise BloomishError unless the program of a backup has put each key into the same group."""
    old = old_program.service and old_program.service.partition
    if not old or _placement(old) != _placement(order.partition):
        raise BloomishError(
            f"this program places keys in other groups than that of {backup}",
            fix="restore with the program that the other groups run",
        )


def _placement(partition: ir.Partition) -> object:
    """Return what decides the group of a key."""
    groups = None if partition.place == "prefix" else partition.groups
    return partition.by, partition.anywhere, partition.place, groups


def _needed_groups(order: RestoreOrder, has_commits: bool) -> list[str]:
    """Return the running groups that must answer.  Without commits, sites know only group 0."""
    first, *_ = roles = order.partition.roles
    others = [role for role in roles if role not in order.roles]
    return others if has_commits or first in order.roles else [first]


def _absent_groups(order: RestoreOrder, file: ClusterFile) -> list[str]:
    """Return the groups that a restore must ask, and of which no majority answers."""
    has_commits = bool(fact_rows(order.groups[0].version.program, cuts.SPREAD_OPERATIONS))
    asked = _needed_groups(order, has_commits)
    names = [name for name in file.nodes if role_name(name) in asked]
    listed = Counter(map(role_name, names))
    running = Counter(map(role_name, asyncio.run(running_replicas(file, names))))
    return [role for role in asked if 2 * running[role] <= listed[role]]


class RunningGroups:
    """The groups of a partitioned service that get no new stores.

    `saved` has the restored groups, of the cluster `identity`.  `has_commits` says that these may
    have taken part in a commit.  The methods raise BloomishError if too few replicas answer.
    """

    def __init__(
        self,
        order: RestoreOrder,
        file: ClusterFile,
        identity: str,
        saved: Mapping[str, GroupState],
        has_commits: bool,
    ) -> None:
        self._order, self._file, self._identity, self._saved = order, file, identity, saved
        self._has_commits = has_commits
        self._first = order.partition.roles[0]
        self._restores_group_0 = self._first in order.roles

    def look(self, generations: Mapping[str, int]) -> dict[str, GroupState]:
        """Raise the `generations` of the restored groups, if given.  Return each group's state."""
        peers = self._ask(generations, None)
        known = reduce(Generations.merged, (peer.generations for peer in peers.values()))
        for name, peer in peers.items():
            if self._restores_group_0 or role_name(name) == self._first:
                self._require_same_migrations(role_name(name), peer)
        return {
            role: GroupState(
                peer.tables,
                known._replace(own=known.highest.get(role, 0)),
                tears.JOURNAL in peer.tables,
            )
            for name, peer in peers.items()
            for role in [role_name(name)]
        }

    def end_locks(self, tear: JointTear) -> None:
        """End the locks that would wait for the restored groups for ever."""
        self._ask({}, tear)

    def _ask(self, generations: Mapping[str, int], tear: JointTear | None) -> dict[str, _Peer]:
        """Return the members of the running groups that answer."""
        roles = {*self._order.partition.roles}.difference(self._order.roles)
        names = [name for name in self._file.nodes if role_name(name) in roles]

        async def ask_all() -> list[_Peer | None]:
            return await asyncio.gather(*(self._ask_one(name, generations, tear) for name in names))

        answers = zip(names, asyncio.run(ask_all()), strict=True)
        peers = {name: peer for name, peer in answers if peer and name in peer.log["members"]}
        self._require_answers(peers)
        return peers

    async def _ask_one(
        self, name: str, generations: Mapping[str, int], tear: JointTear | None
    ) -> _Peer | None:
        file = self._file
        with suppress(RequestFailed, TimeoutError, OSError):
            async with (
                asyncio.timeout(node_timeout(ANSWER)),
                as_operator(name, cluster=file.directory, tls=file.tls, wait=False) as node,
            ):
                if node.identity is None:
                    return None
                is_own = node.identity == self._identity
                known = await self._fence(node, generations if is_own else {})
                (log,) = (await node.status())["logs"]
                is_member = node.address in log["members"]
                if is_member and (self._has_commits or self._restores_group_0):
                    # The log takes the debts and the copies that have arrived.
                    await node.calls.catch_up(node_timeout(ANSWER))
                tables = await self._read_tables(node)
                if tear and is_member and is_own:
                    await release_locks(node, tear.releases(role_name(name), tables))
                return _Peer(node.identity, known, log, tables)
        return None

    async def _fence(self, node: RemoteNode, generations: Mapping[str, int]) -> Generations:
        for role in self._order.roles:
            known = await request_if_supported(node, FENCE_GROUP, role, generations.get(role, 0))
        return Generations.parse(known)

    async def _read_tables(self, node: RemoteNode) -> Tables:
        """Return the tables that a restore compares, all of one moment."""
        names = [*cuts.DEBT_TABLES, *tears.TABLES, FINISHED, CLOSING, VERSION]
        names += [older_disks.OPERATIONS, older_disks.SPAN]
        if self._restores_group_0 and {*COPY_STATE} <= node.collections.keys():
            (rows,) = await node.selected([Selection(COPY_STATE[0])])
            names += [*COPY_STATE, SETBACKS, *copied_tables(cast(Tables, {COPY_STATE[0]: rows}))]
        wanted = [(name, Selection(name)) for name in names]
        if self._has_commits:
            wanted.append((older_disks.ANSWERS, DISMISSALS))
        for number in map(self._order.partition.roles.index, self._order.roles):
            is_with_group = Comparison(tears.JOURNAL_GROUP, "==", number)
            wanted.append((tears.JOURNAL, Selection(tears.JOURNAL, (is_with_group,))))
        wanted = [(name, selection) for name, selection in wanted if name in node.collections]
        tables: dict[str, list[object]] = {}
        found = await node.selected([selection for _, selection in wanted])
        for (name, _), rows in zip(wanted, found, strict=True):
            tables.setdefault(name, []).extend(rows)
        return cast(Tables, tables)

    def _require_answers(self, peers: Mapping[str, _Peer]) -> None:
        """Raise BloomishError unless enough replicas have answered, all of the backups' cluster.

        Any member of a group can take a cross-group command from a predecessor, and log it later.
        """
        restored = ", ".join(self._order.roles)
        for name, peer in peers.items():
            if peer.identity != self._identity:
                raise BloomishError(
                    f"{self._order.files[0]} is of another cluster than {name}, or from before a "
                    "restore of all groups",
                    fix="check the cluster file, and name a backup of this cluster",
                )
        needed = _needed_groups(self._order, self._has_commits)
        members = {role: self._members_of(role, peers) for role in needed}
        silent = {role: [name for name in members[role] if name not in peers] for role in needed}
        down = [role for role in needed if 2 * len(silent[role]) >= len(members[role])]
        absent = ", ".join(name for role in needed for name in silent[role])
        if down:
            options = " ".join(f"--group {role}" for role in down)
            raise BloomishError(
                f"{', '.join(down)} must shut out the old disks of {restored}, and needs a "
                f"majority for that. No answer comes from {absent}",
                fix="start these replicas, and try again. If the other disks are lost, too, add "
                f"`{options}`, and name a backup or store of each group. If a group has neither, "
                + RESTORE_GROUPS,
            )
        if absent and self._has_commits:
            raise BloomishError(
                "this service has a timer or a call with several keys, so all replicas of the "
                f"other groups must show their cross-group commits with {restored}. No answer "
                f"comes from {absent}",
                fix="start these replicas, or remove them from their groups, and try again; see "
                "`bloomish status`",
            )

    def _members_of(self, role: str, peers: Mapping[str, _Peer]) -> Sequence[str]:
        logs = [peer.log for name, peer in peers.items() if role_name(name) == role]
        listed = [name for name in self._file.nodes if role_name(name) == role] or [role]
        return max(logs, key=lambda log: log["epoch"])["members"] if logs else listed

    def _require_same_migrations(self, role: str, peer: _Peer) -> None:
        """Raise BloomishError unless a running replica has run the same migrations."""
        if peer.tables.get(CLOSING):
            raise BloomishError(
                f"{role} is in the middle of a migration",
                fix="try again when it has ended; see `bloomish status`",
            )
        theirs = {row[0] for row in peer.tables.get(FINISHED, ())}
        for group in self._order.groups:
            own = {row[0] for row in self._saved[group.role].tables[FINISHED]}
            version = fact_rows(group.version.program, VERSION)
            if own != theirs and [*map(tuple, peer.tables[VERSION])] != version:
                raise BloomishError(
                    f"this program has other migrations than {role} has run, and all groups must "
                    "migrate together",
                    fix=f"restore with the files that {role} runs, and upgrade afterwards",
                )
