"""Finds the state of each group in the sources of a restore, and copies it into a folder."""

from collections.abc import Collection, Sequence
from pathlib import Path

from bloomish.ir.errors import BloomishError
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.node.replica.log_bootstrap import IDENTITY
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.operate.backup_files import (
    copy_store,
    is_archive,
    unpack_group_store,
    unpack_stores,
)
from bloomish.runtime.operate.continuous.log_replay import replay_to_restore_point
from bloomish.runtime.operate.continuous.restore_points import RestorePoint
from bloomish.runtime.operate.restore_order import RestoreOrder
from bloomish.runtime.store.missing_commits import (
    accept_missing_commits,
    incompleteness_reason,
    missing_file_suffixes,
)
from bloomish.runtime.store.upgrade import saved_note, saved_program


def copy_sources(order: RestoreOrder, folder: Path) -> dict[Path, Path]:
    """Write a store of each group into a folder, as it was at the moment to restore.

    Return each copy with its original, in the order of the groups.
    """
    files = order.files
    missing = {path: missing_file_suffixes(path) for path in files}
    if len(files) > 1 or order.empty_groups or order.running_cluster:
        copies = _one_copy_of_each_group(order, folder)
    else:
        copies = dict.fromkeys(unpack_stores(files[0], folder), files[0])
    for copy, original in copies.items():
        if not is_archive(original) and (
            gap := incompleteness_reason(copy, original, missing[original])
        ):
            accept_missing_commits(copy, gap, order.accepts_loss, TABLES, order.warn)
    for moment, file in zip(order.sources, files, strict=True):
        if isinstance(moment, RestorePoint):
            copy = next(copy for copy, original in copies.items() if original == file)
            own = (group for group in order.groups if group.role == owner_of(copy))
            version = next(own, order.groups[0]).version
            replay_to_restore_point(copy, moment, version, order.progress)
    return copies


def owner_of(store: Path) -> str:
    """Return the role of the node that has written a store, or ""."""
    return role_name(saved_note(store, "node"))


def group_roles(store: Path) -> tuple[str, ...]:
    """Return the roles of all groups, if a file is a store of a partitioned service."""
    saved = saved_program(store)
    partition = saved and saved.service and saved.service.partition
    return partition.roles if partition else ()


def empty_groups_fix(roles: Sequence[str]) -> str:
    """Return the end of a fix, for the groups of which no state was named."""
    options = " ".join(f"--empty {role}" for role in roles)
    return f". If a group has neither, give up its rows: add `{options}`"


def _one_copy_of_each_group(order: RestoreOrder, folder: Path) -> dict[Path, Path]:
    """Raise BloomishError unless the sources have each wanted group once, and are of one cluster.

    A backup of all groups stands for each group that has no other source.  A new cluster may lack
    group 0.
    """
    files = order.files
    archives = [*filter(is_archive, files)]
    if len(archives) > 1:
        raise BloomishError(f"{archives[1]} is a second backup of all groups", fix="name only one")
    copies = {
        copy_store(path, folder, f"copy-{number}"): path
        for number, path in enumerate(files)
        if path not in archives
    }
    if order.running_cluster:
        roles = order.partition.roles
        with_rows = _groups_with_rows(roles, order.empty_groups, {*map(owner_of, copies)})
        wanted = [role for role in order.roles if role in with_rows]
    elif not copies:
        raise BloomishError(f"{files[0]} has all groups", fix="leave out `--empty`")
    elif roles := group_roles(next(iter(copies))):
        wanted = _groups_with_rows(roles, order.empty_groups, {*map(owner_of, copies)})
    else:
        raise BloomishError(
            f"{files[0]} is no store of a partitioned service", fix="name only one file"
        )
    for archive in archives:
        absent = [role for role in wanted if role not in map(owner_of, copies)]
        _accept_groups_of_archive(order, archive, absent, roles[0])
        copies |= {unpack_group_store(archive, folder, roles.index(one)): archive for one in absent}
    by_role = {owner_of(copy): copy for copy in copies}
    fix = f"name one store or backup for each of {', '.join(wanted)}"
    if order.running_cluster:
        _require_only_groups(copies, wanted)
        if absent := [role for role in wanted if role not in by_role]:
            fix += empty_groups_fix(absent) * (roles[0] not in absent)
            raise BloomishError(f"these files have no state of {', '.join(absent)}", fix=fix)
    identities = {saved_note(copy, IDENTITY) for copy in copies}
    needed = [role for role in wanted if role in by_role or role != roles[0]]
    if len(copies) != len(needed) or by_role.keys() != {*needed} or len(identities) > 1:
        if len(copies) == len(by_role) and len(identities) == 1:
            fix += empty_groups_fix([role for role in wanted if role not in by_role])
            fix += running_groups_fix([*by_role]) * (not order.empty_groups and all(by_role))
        raise BloomishError("these are not the stores of all groups of one cluster", fix=fix)
    return {by_role[role]: copies[by_role[role]] for role in needed}


def running_groups_fix(roles: Sequence[str]) -> str:
    """Return the end of a fix, for the only groups of which a state was named."""
    options = " ".join(f"--group {role}" for role in roles)
    return f". If the other groups still run, add `{options}`"


def _groups_with_rows(
    roles: Sequence[str], empty_groups: Collection[str], owners: Collection[str]
) -> list[str]:
    for role in empty_groups:
        if role not in roles:
            raise BloomishError(f"there is no group {role}", fix=f"choose among {', '.join(roles)}")
        if role in owners:
            fix = f"leave out that file, or `--empty {role}`"
            raise BloomishError(f"{role} cannot be both restored and empty", fix=fix)
    return [role for role in roles if role not in empty_groups]


def _accept_groups_of_archive(
    order: RestoreOrder, archive: Path, roles: Sequence[str], group_0: str
) -> None:
    """Raise BloomishError if the operator may have forgotten to name the store of a group."""
    if not roles:
        raise BloomishError(f"each group has a store beside {archive}", fix="leave that out")
    if roles != [group_0] and not order.running_cluster:
        what = f"{', '.join(roles)} would have only the calls that are in {archive}"
        if not order.accepts_loss:
            fix = "name a store of each group. If those are lost, add `--accept-loss`"
            raise BloomishError(what, fix=fix)
        order.warn(what)


def _require_only_groups(copies: dict[Path, Path], roles: Sequence[str]) -> None:
    wanted = " or ".join(roles)
    for copy, original in copies.items():
        if (owner := owner_of(copy)) not in roles:
            raise BloomishError(
                f"{original} has the rows of {owner}, not those of {wanted}"
                if owner
                else f"{original} has no intact store of {wanted}",
                fix=f"name a backup of {wanted} or of all groups, or the store of a replica of "
                f"{wanted}",
            )
