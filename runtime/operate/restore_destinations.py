"""Fits the saved groups of a restore to the cluster in which they will run.

If no group keeps running, that cluster is a new one, and may have another number of groups.
Otherwise the cluster keeps its identity, and the restored groups get higher generations, which shut
out their old disks.
"""

import json
import shlex
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from secrets import token_hex
from typing import Any, NamedTuple, Protocol, cast

from bloomish.ir.errors import BloomishError, Message, pluralize
from bloomish.ir.migrations import FINISHED
from bloomish.ir.service_structure import FEED_ORIGIN, SERVING
from bloomish.programs.log.interface import APPLIED, CONFIGURATION, CURRENT, Configuration
from bloomish.programs.log.restoring import Tables
from bloomish.programs.serving.partitions import cuts
from bloomish.programs.serving.partitions.joint_tears import JointTear
from bloomish.programs.serving.partitions.stuck import DOUBTS, StuckCommit
from bloomish.runtime.evaluate.changes import pack_changes
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.node.replica.log_bootstrap import IDENTITY
from bloomish.runtime.node.replica.log_discovery import log_prefixes
from bloomish.runtime.node.safety_checks.group_0_history import (
    RESTORED_STARTS,
    STARTS,
    has_forgotten,
)
from bloomish.runtime.node.safety_checks.group_generations import GENERATIONS, Generations
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.operate.backup import ReplicaGroup, require_consistent_cut
from bloomish.runtime.operate.backup_files import OpenedBackup, open_backup
from bloomish.runtime.operate.backup_rotation import RESTORED_AT
from bloomish.runtime.operate.lost_calls import pending_calls
from bloomish.runtime.operate.repartitioning import group_count, repartition
from bloomish.runtime.operate.replica_stores import (
    create_replica_stores,
)
from bloomish.runtime.operate.restore_order import RestoreOrder
from bloomish.runtime.operate.restore_sources import (
    empty_groups_fix,
    group_roles,
    owner_of,
    running_groups_fix,
)
from bloomish.runtime.operate.restored_state import number_beyond_lost_cluster
from bloomish.runtime.operate.running_groups import RunningGroups, require_same_placement
from bloomish.runtime.operate.shared_tables import (
    COPY_STATE,
    accept_lost_group_0,
    accept_older_copies,
    newest_copies_first,
    stored_tables,
)
from bloomish.runtime.operate.stuck_commits import SETBACKS
from bloomish.runtime.operate.torn_stores import (
    GroupState,
    compare_commits,
    fact_rows,
    known_generations,
)
from bloomish.runtime.store.store import Store
from bloomish.runtime.store.upgrade import saved_program

UPDATE_COUNT = f"{SERVING}.update_count"
"""The table that says which answer of group 0 fits a group's copied tables."""


class Losses(NamedTuple):
    """What a comparison of the groups has found, and the operator has accepted."""

    tear: JointTear | None = None
    rewound: Sequence[StuckCommit] = ()
    """The changes of the copied tables that group 0 lacks."""

    @property
    def commits(self) -> list[StuckCommit]:
        """All that `status` will report."""
        return [*(self.tear.torn if self.tear else ()), *self.rewound]

    def new_tables(self, role: str) -> Tables:
        """Return the tables that the tear changes in a saved group, which lists what it lacks."""
        if self.tear is None:
            return {}
        return self.tear.new_tables(role, [one for one in self.tear.torn if one.role == role])

    def with_other_losses(
        self, order: RestoreOrder, role: str, source: OpenedBackup, changed: Tables
    ) -> Tables:
        """Return the `changed` tables of a new group, with the losses that `new_tables` omits."""
        saved = self.tear.saved_roles if self.tear else ()
        others = (*(one for one in self.commits if one.role not in saved), *self.rewound)
        rows = [one.doubt_row for one in others if _listing_group(one, order.roles) == role]
        if not rows or all(table.name != DOUBTS for table in source.program.collections):
            return changed
        earlier = changed.get(DOUBTS, stored_tables(source).get(DOUBTS, ()))
        return {**changed, DOUBTS: [*{row[:3]: row for row in (*earlier, *rows)}.values()]}


def _listing_group(commit: StuckCommit, roles: Sequence[str]) -> str:
    """Return which of the new groups reports a commit: if possible, the one that lacks it."""
    return next((role for role in (commit.role, *commit.other_groups) if role in roles), roles[0])


class Destination(Protocol):
    """The cluster that gets the stores of a restore."""

    identity: str
    losses: Losses

    def fit_sources(self, copies: Mapping[Path, Path], stack: ExitStack) -> Iterable[OpenedBackup]:
        """Compare the groups, and return the state of each one that gets stores.

        `copies` has the original of each copy.  Raise BloomishError for a loss that the operator
        has not accepted.
        """

    def create_stores(
        self, group: ReplicaGroup, source: OpenedBackup, now: float
    ) -> dict[str, Path]:
        """Return a draft for each replica of a group."""

    def admit_stores(self) -> None:
        """Make the nodes that keep running ready for the new stores."""


class NewCluster:
    """A `Destination` in which all groups get new stores."""

    def __init__(self, order: RestoreOrder) -> None:
        self._order = order
        self._salt = token_hex(8) if order.new_salt else None
        self._is_one_moment = len(order.sources) == 1
        self.identity = token_hex(8)
        self.losses = Losses()

    def fit_sources(self, copies: Mapping[Path, Path], stack: ExitStack) -> Iterable[OpenedBackup]:
        """Compare the groups, and return the state of each new one."""
        order = self._order
        roles, owners = group_roles(next(iter(copies))), tuple(map(owner_of, copies))
        lacks_groups = bool(order.empty_groups) or owners == roles[1:]
        if lacks_groups or not self._is_one_moment:
            self._reconcile_commits(roles, copies)
        if not self._is_one_moment:
            order.warn("each group has only the calls that the replica of its store had applied")
        if not lacks_groups:
            return self._sources_of_all_groups(copies, stack)
        old = self._open_as_written(copies, stack)
        if roles[0] in owners:
            self._compare_copies(old)
        else:
            old = newest_copies_first(old, roles[0])
        if sites := [role for role in roles[1:] if role in order.empty_groups]:
            order.warn(f"all rows of {', '.join(sites)} are lost")
        return _regrouped_stores(old, order.files[0], order.groups, stack)

    def _open_as_written(self, copies: Mapping[Path, Path], stack: ExitStack) -> list[OpenedBackup]:
        version = self._order.groups[0].version
        return [
            stack.enter_context(open_backup(copy, original, version, as_written=True))
            for copy, original in copies.items()
        ]

    def _reconcile_commits(self, roles: Sequence[str], copies: Mapping[Path, Path]) -> None:
        """Change the copies, before an upgrade or a new number of groups changes their tables."""
        order = self._order
        with ExitStack() as stack:
            stores = {role_name(one.replica): one for one in self._open_as_written(copies, stack)}
            if roles[0] not in stores:
                is_accepted = order.accepts_loss or roles[0] in order.empty_groups
                accept_lost_group_0([*stores.values()], roles[0], is_accepted, order.warn)
            saved = {role: GroupState.of_store(source) for role, source in stores.items()}
            self.losses = Losses(compare_commits(order, roles, saved, {}, order.warn))
            for role, source in stores.items():
                _replace_tables(source, self.losses.new_tables(role))

    def _compare_copies(self, stores: Sequence[OpenedBackup]) -> None:
        if not self._is_one_moment:
            groups = {role_name(source.replica): stored_tables(source) for source in stores}
            order, is_forked = self._order, _has_forgotten(stores[0])
            rewound = accept_older_copies(groups, is_forked, order.rewinds_copies, order.warn)
            self.losses = self.losses._replace(rewound=rewound)

    def _sources_of_all_groups(
        self, copies: Mapping[Path, Path], stack: ExitStack
    ) -> Iterable[OpenedBackup]:
        groups, backup = self._order.groups, self._order.files[0]
        new = groups[0].version.program
        saved = saved_program(next(iter(copies))) or new
        _require_all_groups([*copies], backup, group_count(saved))
        if group_count(saved) == group_count(new):
            sources = [
                stack.enter_context(open_backup(copy, original, group.version))
                for (copy, original), group in zip(copies.items(), groups, strict=True)
            ]
            if self._is_one_moment:
                require_consistent_cut(self._order.roles, sources)
            self._compare_copies(sources)
            return sources
        if saved.service is None or new.service is None:
            raise BloomishError(
                f"only one of {backup} and the new program is a service",
                fix="restore it with the program that wrote it",
            )
        old = self._open_as_written(copies, stack)
        if saved.service.partition:
            require_consistent_cut(saved.service.partition.roles, old)
            self._compare_copies(old)
        return _regrouped_stores(old, backup, groups, stack)

    def create_stores(
        self, group: ReplicaGroup, source: OpenedBackup, now: float
    ) -> dict[str, Path]:
        """Return a draft for each replica of a group, and warn of the calls that they lack."""
        order = self._order
        backup, *others = order.files
        own = next((path for path in others if path.stem == source.replica), backup)
        if warning := _unlogged_calls_warning(source, own):
            order.warn(warning)
        if not others and (warning := _lagging_replica_warning(source, backup)):
            order.warn(warning)
        notes = {IDENTITY: self.identity, RESTORED_AT: str(_log_position(source))}
        changed = self.losses.with_other_losses(order, group.role, source, {})
        return create_replica_stores(group, source, self.identity, now, self._salt, notes, changed)

    def admit_stores(self) -> None:
        """Do nothing: the new identity keeps the old nodes away."""


class RunningCluster:
    """A `Destination` in which some groups keep running.

    The first comparison changes nothing.  Another one follows the new generations, because a
    predecessor may have ended a commit in between.  If the operator accepts a loss, that one comes
    before the stores are written, since these depend on what the running groups have logged.
    """

    def __init__(self, order: RestoreOrder, file: ClusterFile) -> None:
        self._order, self._file = order, file
        self._accepts_losses = order.accepts_torn or order.rewinds_copies
        self._group_0 = order.partition.roles[0]
        self._saved: dict[str, GroupState] = {}
        self._warnings: list[str] = []
        """The warnings of the last comparison."""
        self.identity = ""
        self.losses = Losses()

    def fit_sources(self, copies: Mapping[Path, Path], stack: ExitStack) -> Iterable[OpenedBackup]:
        """Compare the saved groups with the running ones, and return the saved ones."""
        order = self._order
        empty = [group for group in order.groups if group.role in order.empty_groups]
        saved = [group for group in order.groups if group.role not in order.empty_groups]
        sources, has_commits = [], False
        for (copy, original), group in zip(copies.items(), saved, strict=True):
            programs = saved_program(copy) or group.version.program, group.version.program
            require_same_placement(order, programs[0], original)
            sources.append(stack.enter_context(open_backup(copy, original, group.version)))
            has_commits |= any(fact_rows(one, cuts.SPREAD_OPERATIONS) for one in programs)
        if empty:
            order.warn(f"all rows of {', '.join(group.role for group in empty)} are lost")
            sources += [*_regrouped_stores(sources, order.files[0], empty, stack)]
        by_role = {group.role: one for group, one in zip(saved + empty, sources, strict=True)}
        for role in order.roles:
            state = GroupState.of_store(by_role[role], (FINISHED, *self._copy_tables(sources[0])))
            self._saved[role] = state
            has_commits |= cuts.has_had_debts(state.tables)
        self.identity = sources[0].store.notes().get(IDENTITY, "")
        self._is_forked = _has_forgotten(sources[0])
        self._running = RunningGroups(order, self._file, self.identity, self._saved, has_commits)
        order.progress("asking the other groups")
        try:
            self._known = self._compare({})
        except BloomishError:
            for warning in self._warnings:  # they may explain the refusal
                order.warn(warning)
            raise
        self._generations = {
            role: number_beyond_lost_cluster(self._known.highest.get(role, 0), time.time())
            for role in order.roles
        }
        if self._accepts_losses and not order.dry_run:
            with self._shutting_out():
                self._running.look(self._generations)
                # Only now do all replicas have the last commands of the predecessors.
                self._compare(self._generations)
        for warning in self._warnings:
            order.warn(warning)
        return [by_role[role] for role in order.roles]

    def _copy_tables(self, source: OpenedBackup) -> list[str]:
        """Return the tables of a saved group that show whether the copies go back."""
        assert source.program.service is not None
        is_compared = self._group_0 in self._order.roles
        return [*COPY_STATE, SETBACKS, *dict(source.program.service.copied)] if is_compared else []

    def _compare(self, generations: Mapping[str, int]) -> Generations:
        """Give the restored groups `generations`, if there are any.  Return all known ones."""
        order = self._order
        running = self._running.look(generations)
        states = {**self._saved, **running}
        self._warnings.clear()
        warn = self._warnings.append
        self.losses = Losses(
            compare_commits(order, order.partition.roles, self._saved, running, warn)
        )
        if self._group_0 in order.roles:
            groups = {role: state.tables for role, state in states.items()}
            rewound = accept_older_copies(groups, self._is_forked, order.rewinds_copies, warn)
            self.losses = self.losses._replace(rewound=rewound)
        return known_generations({**running, **self._saved})

    @contextmanager
    def _shutting_out(self) -> Iterator[None]:
        self._order.progress("shutting out the old disks")
        try:
            yield
        except BloomishError as fault:
            roles = ", ".join(self._order.roles)
            first, line_end, rest = fault.what.partition("\n")
            what = f"{first}. The old disks of {roles} may be shut out already{line_end}{rest}"
            raise BloomishError(what, fix=fault.fix) from fault

    def create_stores(
        self, group: ReplicaGroup, source: OpenedBackup, now: float
    ) -> dict[str, Path]:
        """Return a draft for each replica of a group."""
        role, known = group.role, self._known
        generation, begun = self._generations[role], known.begun
        notes = {IDENTITY: self.identity}
        fitted = {**_advanced_tables(source, now), **self.losses.new_tables(role)}
        changed = self.losses.with_other_losses(self._order, role, source, fitted)
        if role == self._group_0:
            # The other groups must take it neither for one that has begun anew, which has other
            # first disks, nor for an older disk.
            begun = begun | {role: (generation, begun[role][1])} if role in begun else begun
            notes[STARTS] = RESTORED_STARTS
        highest = known.highest | self._generations
        notes[GENERATIONS] = json.dumps(Generations(generation, highest, begun))
        return create_replica_stores(group, source, None, now, None, notes, changed)

    def admit_stores(self) -> None:
        """Shut out the old disks, and end the locks that no restored group will end."""
        with self._shutting_out():
            if not self._accepts_losses:
                self._compare(self._generations)
            elif self.losses.tear:
                self._running.end_locks(self.losses.tear)


def _has_forgotten(source: OpenedBackup) -> bool:
    """Return whether a group 0 has gone on from an older disk, and has reused its positions."""
    return has_forgotten(source.store.notes().get(STARTS, ""))


def _require_all_groups(copies: Sequence[Path], backup: Path, groups: int) -> None:
    if len(copies) > max(groups, 1):
        raise BloomishError(f"{backup} has too many stores", fix="use another backup")
    if len(copies) < groups:
        has = "one log" if len(copies) == 1 else f"{len(copies)} logs"
        owners = [*map(owner_of, copies)]
        fix = "name a backup of all groups, or for each group its backup or a replica's store"
        if absent := [role for role in group_roles(copies[0]) if role not in owners]:
            fix += f": add those of {', '.join(absent)}"
            fix += running_groups_fix(owners) + empty_groups_fix(absent)
        raise BloomishError(f"{backup} has {has}, and this service has {groups} groups", fix=fix)


def _regrouped_stores(
    old: Sequence[OpenedBackup], backup: Path, groups: Sequence[ReplicaGroup], stack: ExitStack
) -> Iterator[OpenedBackup]:
    """Yield a new store for each group.  The first old store gives the copied tables."""
    rows = [(old_backup.program, old_backup.store.lazy_rows()) for old_backup in old]
    shares = repartition(rows, [group.version for group in groups], backup)
    for group, tables in zip(groups, shares, strict=True):
        path = old[0].store.path.with_name(f"new-{group.role}.sqlite")
        version = group.version
        layout = (group.role, version.program, version.values, TABLES)
        store = stack.enter_context(closing(Store(path, *layout)))
        store.reassign_to_node(*layout, {**tables, **{table.name: [] for table in TABLES}}, {})
        yield OpenedBackup("", store, version.program)


def _replace_tables(source: OpenedBackup, tables: Tables) -> None:
    stored = source.store.lazy_rows()
    changes = {}
    for name, rows in tables.items():
        old, new = {*stored.get(name, ())}, {*rows}
        if old != new:
            changes[name] = [*old - new], [*new - old]
    if changes:
        source.store.apply(pack_changes(changes))
        source.store.commit()


def _advanced_tables(source: OpenedBackup, now: float) -> Tables:
    """Return the tables whose numbers must pass all that the predecessor has told others.

    The other groups follow the members of the highest epoch.  Group 0 may still answer a request
    for copies.  And a cursor of the feed may have passed changes that are lost.
    """
    stored = cast(Tables, source.store.lazy_rows())
    current = log_prefixes(source.program)[0] + CURRENT
    ((slot, base),) = stored[current]
    tables: Tables = {
        current: [(number_beyond_lost_cluster(slot, now), base)],
        UPDATE_COUNT: [
            (number_beyond_lost_cluster(updates, now),)
            for (updates,) in [*stored.get(UPDATE_COUNT, ())] or [(0,)]
        ],
        FEED_ORIGIN: [],
    }
    declared = {collection.name for collection in source.program.collections}
    return {name: rows for name, rows in tables.items() if name in declared}


def _log_position(source: OpenedBackup) -> int:
    tables = {} if source.store.is_new else cast(Tables, source.store.lazy_rows())
    rows = (row for log in log_prefixes(source.program) for row in tables.get(log + APPLIED, ()))
    return max((int(row[0]) for row in rows), default=0)


def _lagging_replica_warning(source: OpenedBackup, path: Path) -> str:
    """Return a warning for the store of a replica without which a majority could acknowledge."""
    if path.suffix != ".sqlite" or not source.replica or source.store.is_new:
        return ""
    tables = source.store.lazy_rows()
    rows = (
        row for log in log_prefixes(source.program) for row in tables.get(log + CONFIGURATION, ())
    )
    sizes = (len(Configuration(*cast(Any, row[0])).members) for row in rows)
    if (members := max(sizes, default=0)) < 2:
        return ""
    return Message(
        f"the new cluster has only the commands that {source.replica} had applied, as one of "
        f"{members} replicas. Later commands are lost, also acknowledged ones, such as those from "
        "while it was down",
        "if another replica's store or a backup is newer, restore that one instead",
    )


def _unlogged_calls_warning(source: OpenedBackup, path: Path) -> str:
    """Return a warning if a store or an export has free calls that the restore leaves out.

    In a backup, such calls were answered after the backup began.
    """
    is_export = not source.replica
    if source.store.is_new or not (is_export or path.suffix == ".sqlite"):
        return ""
    if not (calls := pending_calls(source.store.lazy_rows())):
        return ""
    store = "STORE" if is_export else shlex.quote(str(path))
    return Message(
        f"the new cluster lacks {pluralize(len(calls), 'free call')} that this replica has "
        "answered, but has not brought into its log",
        "keep the replica's store, and repeat what "
        f"`bloomish admin lost-calls --store {store}` prints",
    )
