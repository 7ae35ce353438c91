"""`bloomish restore`: the disks of a new cluster, from a backup."""

import asyncio
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from datetime import datetime, tzinfo
from functools import partial
from itertools import pairwise
from pathlib import Path
from secrets import token_hex
from tempfile import TemporaryDirectory, gettempdir

import click
from rich.filesize import decimal

from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.load_with_coordination import load_target
from bloomish.cli.options import REPORT_FORMAT, IntegerType
from bloomish.cli.printing import print_warning, remark, report, wants_json
from bloomish.cli.progress import ProgressLine
from bloomish.cli.time_zone_and_unit_options import TIME_UNIT, TIME_ZONE
from bloomish.cli.timeout_options import NODE_TIMEOUT
from bloomish.ir.control_characters import escape_control_characters
from bloomish.ir.errors import BloomishError, pluralize
from bloomish.output_files import resolve_links
from bloomish.programs.serving.partitions.stuck import StuckCommit
from bloomish.runtime.input.time_parsing import TimeParser
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.node.group.standalone_store import is_member_store
from bloomish.runtime.node.safety_checks.group_0_history import RESTORE_GROUPS
from bloomish.runtime.node.safety_checks.group_generations import no_backup_fix
from bloomish.runtime.operate.backup import BackupReplicas, ReplicaGroup, has_one_log
from bloomish.runtime.operate.backup_files import is_cluster_backup
from bloomish.runtime.operate.bootstrap import (
    require_waiting_replicas,
    running_replicas,
    send_stores,
)
from bloomish.runtime.operate.cluster.node_timeouts import node_timeout
from bloomish.runtime.operate.cluster_backup import restore_cluster, send_cluster_backup
from bloomish.runtime.operate.cluster_choices import (
    backup_roles,
    roles_with_choices,
    with_calls_of_backup,
    with_mode_of_backup,
)
from bloomish.runtime.operate.continuous.backup_folder import INDEX, BackupFolder, cluster_of_branch
from bloomish.runtime.operate.continuous.damaged_backups import intact_index, intact_restore_point
from bloomish.runtime.operate.continuous.restore_points import (
    RestorePoint,
    restorable_events,
    restorable_spans,
    time_text,
)
from bloomish.runtime.operate.group_rebuild import GroupRebuild, rebuild_group, send_rebuilt_group
from bloomish.runtime.operate.migration.restored_stores import migrate_restored, other_mode
from bloomish.runtime.operate.replica_stores import temporary_restore_folder
from bloomish.runtime.operate.restore import restore_groups
from bloomish.runtime.operate.restore_order import RefusedLoss, RestoreOrder
from bloomish.runtime.operate.running_groups import require_stopped_groups
from bloomish.runtime.operate.stuck_commits import commit_json, commit_line
from bloomish.runtime.store.errors import StoreError, StoreInUse
from bloomish.runtime.store.missing_commits import missing_file_suffixes
from bloomish.runtime.store.upgrade import saved_note
from bloomish.targets.roles_and_nodes import target_roles
from bloomish.targets.target_spec import TargetSpec

TIMEOUT = 600.0
"""Seconds that replicas may take to start, and to load their stores."""
LAST_TIME = 1e11
"""A later time, in seconds since 1970, is a mistake."""
LONGEST = 200
"""How many characters of an edit are shown."""


def _parse_until(until: str, times: TimeParser) -> float:
    """Return the time of `--until` in seconds since 1970.  A time without a zone is local."""
    if times.unit is None:
        with suppress(ValueError, OverflowError, OSError):  # such as 20310517, which is no number
            moment = datetime.fromisoformat(until)
            if times.zone is None and 0 <= moment.timestamp() < LAST_TIME:
                return moment.timestamp()
            until = moment.isoformat()
    why = ""
    try:
        if (
            0
            <= (seconds := TimeParser(times.zone, times.unit or "s").read(until).timestamp())
            < LAST_TIME
        ):
            return seconds
    except ValueError as fault:
        why = f" {fault}"
    message = f"{until} is no time such as 2031-05-17T14:30:00Z.{why}"
    raise click.BadParameter(message, param_hint="'--until'")


@click.command()
@click.argument("backup", metavar="BACKUP", type=click.Path(exists=True, path_type=Path))
@click.argument(
    "other_stores",
    metavar="[STORE]...",
    nargs=-1,
    type=click.Path(exists=True, path_type=Path),
)
@click.option("--cluster", "cluster_file", metavar="FILE", help="The new cluster's file.")
@NODE_TIMEOUT
@click.option(
    "--data",
    metavar="DIR",
    help="Where to write each replica's store. `{node}` stands for its name.",
)
@click.option(
    "--send",
    is_flag=True,
    help="In place of --data: send the stores to nodes that wait with empty folders, "
    "and with the same version of the program.",
)
@click.option(
    "--group",
    "only_groups",
    multiple=True,
    metavar="ROLE",
    help="Restore only this group of a partitioned service, such as shop3. Repeat the option for "
    "each lost group. The other groups keep running.",
)
@click.option(
    "--accept-torn",
    is_flag=True,
    help="Restore groups although they lack commits that other groups have. The command lists "
    "them, and ends the locks that would wait for ever.",
)
@click.option(
    "--dry-run",
    is_flag=True,
    help="Make each check of the restore, and list the commits that it would tear. Change nothing. "
    "--data and --send may be left out.",
)
@click.option(
    "--new-salt",
    is_flag=True,
    help="Give all tasks new keys, for a copy that runs beside its original.",
)
@click.option(
    "--accept-loss",
    is_flag=True,
    help="Restore a store that may lack acknowledged commits, because files are missing or it "
    "belongs to a member of a group. Also lets you restore the other groups without group 0.",
)
@click.option(
    "--empty",
    "empty_groups",
    multiple=True,
    metavar="ROLE",
    help="Start this group without rows while you restore the others, if it has no store and no "
    "backup. Repeat the option for each such group.",
)
@click.option(
    "--rewind-copies",
    is_flag=True,
    help="Restore group 0 although other groups have newer copies of its tables. "
    "Group 0 then lists each lost change as a torn commit.",
)
@click.option(
    "--until",
    "until_text",
    metavar="TIME",
    help="Restore what the log had by this agreed time, such as 2031-05-17T14:30:00Z. Without a "
    "zone and --time-zone, it is a local time. Without --time-unit, a number counts seconds.",
)
@TIME_ZONE
@TIME_UNIT
@click.option(
    "--before",
    type=IntegerType(1),
    metavar="EVENT",
    help="Restore what the log had just before the edit, upgrade or fork with this number.",
)
@click.option(
    "--list",
    "lists",
    is_flag=True,
    help="Restore nothing. Check a folder's files, and show its moments, edits and upgrades.",
)
@REPORT_FORMAT
def restore(
    backup: Path,
    other_stores: tuple[Path, ...],
    cluster_file: str | None,
    data: str | None,
    send: bool,
    only_groups: tuple[str, ...],
    accept_torn: bool,
    dry_run: bool,
    new_salt: bool,
    accept_loss: bool,
    empty_groups: tuple[str, ...],
    rewind_copies: bool,
    until_text: str | None,
    time_zone: tzinfo | None,
    time_unit: str | None,
    before: int | None,
    lists: bool,
) -> int:
    """Make the data folders of a new cluster from a backup.

    \b
    Examples:
        bloomish restore monday.backup --cluster cluster.toml --data 'state/{node}'
        bloomish restore backups --list
        bloomish restore backups --before 3 --cluster cluster.toml --data 'state/{node}'
        bloomish restore backups/shop3 --group shop3 --cluster cluster.toml --data 'state/{node}'
        bloomish restore b/s0 b/s3 --group s0 --group s3 --cluster cluster.toml --data 'new/{node}'

    Run it once, on any machine. It writes a store for each replica in the cluster file, which may
    list more or fewer than the lost cluster had. Move each store to the machine of its replica,
    and start the nodes.

    The new cluster has a new identity, so it refuses the old replicas and their clients. New
    fencing tokens are greater than any that the lost cluster can have issued. Tasks keep their
    keys, so a provider recognises work that the lost cluster has begun.

    BACKUP may also be the store of a stopped replica, the output of `bloomish data export`, or a
    folder of `bloomish backup --follow`. A folder gives its newest moment, unless you choose one.
    A copy of a folder that was taken while the backup ran gives its last complete change.

    A store is several files: name NODE.sqlite, with all other files NODE.* beside it. If they do
    not show that the store has every commit, the command names the missing files, and refuses.

    The store of a member of a `replicated` node rebuilds only that group. Stop its members first;
    all other nodes keep running, with their data. The member may lack the group's last commits, so
    this needs --accept-loss.

    With --send, the nodes get ten minutes to start and to load their stores, or else --timeout.

    If the cluster file states another mode than the backup has, the new stores are migrated.

    A backup of all nodes needs a cluster file with the same nodes. Each of them may be `replicated`
    or not, whatever it was before.

    Without --group, all groups of a partitioned service are restored: from a backup, or from the
    store of one stopped replica of each group. If they would tear a commit, add --accept-torn.
    A backup of one group, or the folder of such a backup, may stand for that group's store.
    Beside other stores, a backup of all groups stands for group 0, and with --accept-loss for each
    group that has no store. With --accept-loss, group 0 may also be left out: its rows are then
    lost, except for the tables of which other groups have copies.
    If the program has another number of groups, each row goes to the group of its key.

    With --group, only the named groups are restored, and the cluster keeps its identity. Name a
    backup or store of each, or a backup of all groups. Stop their replicas first; the other groups
    must run. The restore compares all groups, and is refused if it would tear a commit, unless you
    add --accept-torn. The later calls of the restored groups are lost, and their old disks are shut
    out.

    Exit status of --list: 0 if all files are intact, 1 if one is damaged or missing.
    """
    until = (
        None if until_text is None else _parse_until(until_text, TimeParser(time_zone, time_unit))
    )
    if lists + (until is not None) + (before is not None) > 1:
        raise click.UsageError("Choose one of --list, --until and --before.")
    is_moment = until is not None or before is not None
    if other_stores and (lists or (is_moment and not backup.is_dir())):
        raise click.UsageError("Name only one folder or backup.")
    if before is not None and any(path.is_dir() for path in other_stores):
        raise BloomishError(
            "each folder numbers its own events, so `--before` cannot choose a moment for several",
            fix="use `--until`, with the earliest time that `--list` shows for that event",
        )
    if lists:
        return _print_restore_points(backup)
    if cluster_file is None:
        raise click.UsageError("Missing option '--cluster'.")
    if dry_run and not send and data is None:
        data = f"dry-run-{token_hex(8)}/{{node}}"  # a folder that has no stores
    if send == (data is not None):
        raise click.UsageError("Give either --data or --send.")
    # The other files of a store lie beside the file that a link leads to.
    source = _backup_to_restore(resolve_links(backup), until, before)
    copy = source if isinstance(source, Path) else source.folder.require_file(source.copy)
    file = with_calls_of_backup(with_mode_of_backup(ClusterFile.read(cluster_file), copy), copy)
    old = other_mode(file.spec, copy)
    others = [
        _backup_to_restore(path, until if path.is_dir() else None, None)
        for path in map(resolve_links, other_stores)
    ]
    order = partial(
        RestoreOrder,
        [source, *others],
        empty_groups=empty_groups,
        accepts_loss=accept_loss,
        accepts_torn=accept_torn,
        rewinds_copies=rewind_copies,
        new_salt=new_salt,
        dry_run=dry_run,
    )
    if only_groups := tuple(filter(None, only_groups)):
        if new_salt:
            raise click.UsageError("--group cannot be combined with --new-salt.")
        groups = _chosen_groups(file, only_groups, empty_groups)
        return _restore_groups(order(groups, running_cluster=file), file, data)
    if isinstance(source, Path) and not (others or empty_groups) and is_cluster_backup(source):
        if new_salt:
            raise BloomishError(
                f"{source} has the stores of all nodes, and no tasks", fix="leave out `--new-salt`"
            )
        if old:
            return _restore_and_migrate(order(()), old, file, data)
        return _restore_all_nodes(source, file, data, dry_run, [source])
    if old and has_one_log(stored := backup_roles(copy, replace(file, spec=old))):
        return _restore_and_migrate(
            order(BackupReplicas.from_roles(stored).groups), old, file, data
        )
    # Nodes that wait for their stores run the plan of a new cluster.
    stored = roles_with_choices(file, StoredPlan()) if send else backup_roles(copy, file)
    declared = stored if has_one_log(stored) else roles_with_choices(file, StoredPlan())
    if isinstance(source, Path) and declared.groups:
        missing = missing_file_suffixes(source)  # a look into the store may create such a file
        if _is_member_store(source):
            if new_salt or others or empty_groups:
                raise click.UsageError("A group is rebuilt from one store, and has no --new-salt.")
            rebuild = GroupRebuild(
                source, missing, file, stored, accept_loss, print_warning, dry_run
            )
            return _rebuild_group(rebuild, data)
    if isinstance(source, Path) and not has_one_log(declared) and _is_of_other_node(source, file):
        raise BloomishError(
            f"{source} is the backup of another cluster, which has one log",
            fix="name a backup of this cluster, or the cluster file that belongs to this backup",
        )
    return _restore_groups(order(BackupReplicas.from_roles(declared).groups), file, data)


def _chosen_groups(
    file: ClusterFile, saved: Sequence[str], empty: Sequence[str]
) -> list[ReplicaGroup]:
    """Return the groups of `--group` and `--empty`, in the order of the service."""
    roles = [*saved, *empty]
    declared = target_roles(load_target(file.spec), tuple(file.nodes))
    chosen = {role: BackupReplicas.from_roles(declared, role).groups[0] for role in roles}
    partition = RestoreOrder((), [*chosen.values()]).partition
    if len(chosen) == partition.groups:
        raise BloomishError("no group would keep running", fix="leave out `--group`")
    if partition.roles[0] in empty:
        raise BloomishError(
            f"{partition.roles[0]} cannot begin without rows while other groups run",
            fix=RESTORE_GROUPS,
        )
    if {*saved} <= {*empty}:
        raise BloomishError(
            "`--empty` needs a group that is restored from a backup or a store",
            fix="name the state of the group, and leave out `--empty`" + no_backup_fix(saved[0]),
        )
    return [chosen[role] for role in partition.roles if role in chosen]


def _restore_groups(order: RestoreOrder, file: ClusterFile, data: str | None) -> int:
    if order.running_cluster:
        require_stopped_groups(order, file)
    replicas = BackupReplicas(tuple(order.groups), ())
    warnings: list[str] = []
    with _destination_stores(file, replicas, data) as (stores, deliver):
        try:
            with ProgressLine() as line:
                identity, torn = restore_groups(
                    replace(order, warn=warnings.append, progress=line), stores
                )
        except StoreError as fault:
            raise BloomishError(str(fault)) from fault
        except RefusedLoss as refusal:
            if wants_json():
                _print_torn_commits(refusal.commits)
                count = len({commit.attempt for commit in refusal.commits})
                report("", would_tear=count, dry_run=order.dry_run, refused=True)
            raise
        finally:  # missing files may explain an error, too
            for warning in warnings:
                print_warning(warning)
        _print_torn_commits(torn)
        if not order.dry_run:
            # A waiting replica would start at once if its store had the running cluster's identity.
            deliver(token_hex(8) if order.running_cluster else identity)
    _report_state(order.sources, order.dry_run)
    if torn and not order.dry_run:
        remark("the cluster lists the torn commits until you dismiss them")
        remark("if you have repaired torn commits before, check those again: no list has them")
    count = len({commit.attempt for commit in torn})
    if order.running_cluster:
        _report_restored_groups(order, count, data)
        return 0
    _report_new_cluster(identity, order.dry_run, count)
    if data is not None and (old := asyncio.run(running_replicas(file, replicas.replica_names))):
        print_warning(
            f"old replicas still answer: {', '.join(old)}. The new cluster lacks all calls that "
            "they take\n  help: stop them before you start the new cluster"
        )
    return 0


def _report_restored_groups(order: RestoreOrder, torn: int, data: str | None) -> None:
    if order.dry_run:
        _report_dry_run(f"tear {pluralize(torn, 'commit')}", would_tear=torn)
        return
    start = "" if data is None else "; start its replicas with these folders"
    for role in order.roles:
        report(f"restored the group {role}, and shut out its old disks{start}", group=role)


def _report_folder(node: str, folder: Path) -> None:
    report(f"{node}: {folder}", node=node, folder=str(folder))


def _report_state(sources: Sequence[Path | RestorePoint], dry_run: bool) -> None:
    have, is_lost = ("would have", "would be lost") if dry_run else ("have", "is lost")
    for one in sources:
        if not isinstance(one, Path):
            stores = f"the stores from {one.folder.path}" if sources[1:] else "the stores"
            report(f"{stores} {have} {one.description}", state=one.description)
    remark(f"any change after the restored state {is_lost}, even if it was acknowledged")


def _report_new_cluster(identity: str, dry_run: bool, torn: int = 0) -> None:
    if dry_run:
        tears = f", and tear {pluralize(torn, 'commit')}" * bool(torn)
        _report_dry_run(f"make a new cluster{tears}", would_tear=torn)
    else:
        report(f"restored as the new cluster {identity}", cluster=identity)


def _report_dry_run(what: str, **fields: object) -> None:
    report(f"the restore would {what}; nothing has changed", **fields, dry_run=True)


def _is_of_other_node(store: Path, file: ClusterFile) -> bool:
    """Return whether a file is the store of a node with a role that the cluster does not have."""
    node = saved_note(store, "node")
    return bool(node) and role_name(node) not in map(role_name, file.nodes)


def _print_torn_commits(torn: Sequence[StuckCommit]) -> None:
    for commit in torn:
        line = commit_line(commit)
        fields = {"torn": commit.attempt.id, "description": line, **commit_json(commit)}
        report(escape_control_characters(line), **fields)


def _restore_and_migrate(
    order: RestoreOrder, old: TargetSpec, file: ClusterFile, data: str | None
) -> int:
    """Restore a backup with its `old` mode in a temporary folder, and migrate these stores.

    For a backup of all nodes, the order has no groups.
    """
    beside = Path(data.partition("{node}")[0] if data else gettempdir())
    with temporary_restore_folder(beside) as temporary:
        folder = temporary / "restored"
        try:
            if names := [name for group in order.groups for name in group.names]:
                stores = {name: folder / f"{name}.sqlite" for name in names}
                restore_groups(replace(order, dry_run=False, warn=print_warning), stores)
            else:
                declared = target_roles(load_target(file.spec), tuple(file.nodes))
                restore_cluster(order.files[0], declared, str(folder), order.progress)
        except StoreError as fault:
            raise BloomishError(str(fault)) from fault
        remark("the backup has another mode than the cluster file, so its stores are migrated")
        new = migrate_restored(file, old, folder, node_timeout(TIMEOUT), print_warning)
        return _restore_all_nodes(new, file, data, order.dry_run, order.sources)


def _restore_all_nodes(
    backup: Path,
    file: ClusterFile,
    data: str | None,
    dry_run: bool,
    sources: Sequence[Path | RestorePoint],
) -> int:
    declared = target_roles(load_target(file.spec), tuple(file.nodes))
    try:
        with ProgressLine() as line:
            if data is None:
                restored = send_cluster_backup(
                    backup, file, declared, node_timeout(TIMEOUT), line, dry_run
                )
            else:
                restored = restore_cluster(backup, declared, data, line, dry_run)
    except StoreError as fault:
        raise BloomishError(str(fault)) from fault
    for name, folder in () if dry_run else restored.folders.items():
        _report_folder(name, folder)
    _report_state(sources, dry_run)
    _report_new_cluster(restored.identity, dry_run)
    for name in restored.absent:
        print_warning(
            f"the backup lacks the replica {name}\n  help: start it with an empty data folder, and "
            f"then run `bloomish members replace {name}`"
        )
    return 0


def _is_member_store(source: Path) -> bool:
    try:
        return is_member_store(source)
    except StoreInUse as fault:
        raise BloomishError(f"{source}: its node is running", fix="stop the node first") from fault
    except StoreError as fault:
        raise BloomishError(str(fault)) from fault


def _rebuild_group(order: GroupRebuild, data: str | None) -> int:
    folders: dict[str, Path] = {}
    try:
        if data is None:
            with ProgressLine() as line:
                send_rebuilt_group(order, node_timeout(TIMEOUT), line)
        else:
            folders = rebuild_group(order, data)
    except StoreError as fault:
        raise BloomishError(str(fault)) from fault
    if order.dry_run:
        _report_dry_run(f"rebuild the group {order.node}", group=order.node)
        return 0
    for name, folder in folders.items():
        _report_folder(name, folder)
    start = "" if data is None else "; start all its members with these folders"
    report(f"rebuilt the group {order.node}{start}", group=order.node)
    return 0


@contextmanager
def _destination_stores(
    file: ClusterFile, replicas: BackupReplicas, data: str | None
) -> Iterator[tuple[dict[str, Path], Callable[[str], None]]]:
    """Yield the stores' paths, and a function to call afterwards with the new identity."""
    names = replicas.replica_names

    def show(identity: str) -> None:
        for name, path in stores.items():
            _report_folder(name, path.parent)

    def deliver(identity: str) -> None:
        with ProgressLine() as line:
            asyncio.run(send_stores(file, stores, identity, node_timeout(TIMEOUT), line))

    if data is not None:
        stores = {name: Path(data.replace("{node}", name), f"{name}.sqlite") for name in names}
        yield stores, show
        return
    if file.spec.kept_service:  # an empty replica learns that only from its store
        unkept = replace(file, spec=replace(file.spec, kept_service=""))
        replicas = BackupReplicas.from_cluster_file(unkept)
    with ProgressLine() as line:
        versions = {name: group.version.name for group in replicas.groups for name in group.names}
        asyncio.run(require_waiting_replicas(file, versions, node_timeout(TIMEOUT), line))
    with TemporaryDirectory() as folder:
        stores = {name: Path(folder, f"{name}.sqlite") for name in names}
        yield stores, deliver


def _backup_to_restore(
    backup: Path, until: float | None, before: int | None
) -> Path | RestorePoint:
    """Return what to restore: a backup file, or a moment of a continuous backup.

    If `backup` is a full copy inside such a folder, the moment is replayed from that copy.
    """
    if backup.is_dir():
        return intact_restore_point(_open_backup_folder(backup), until, before, "", print_warning)
    if until is None and before is None:
        return backup
    if not backup.with_name(INDEX).exists():
        raise _not_continuous_error(backup)
    return intact_restore_point(
        BackupFolder.read(backup.parent), until, before, backup.name, print_warning
    )


def _open_backup_folder(path: Path) -> BackupFolder:
    if not path.is_dir():
        raise _not_continuous_error(path)
    if not (path / INDEX).exists() and not any(path.glob("[0-9]*.backup")):
        raise BloomishError(
            f"{path} is no folder of `bloomish backup --follow`",
            fix="name such a folder, a backup, or the .sqlite file of a stopped replica",
        )
    return BackupFolder.read(path)


def _not_continuous_error(backup: Path) -> BloomishError:
    return BloomishError(
        f"{backup} has only one moment", fix="name the folder of a continuous backup"
    )


def _print_restore_points(path: Path) -> int:
    """Print the copies and events of a continuous backup.  Return 1 if a file is damaged."""
    folder = _open_backup_folder(path)
    with ProgressLine() as line:
        index, problems = intact_index(folder, line)
    lines = [
        (copy.time, True, "", f"full copy {copy.file}, {decimal(copy.size)}")
        for copy in index.copies
    ]
    for old, new in pairwise(index.copies):
        if cluster_of_branch(old.cluster) != (cluster := cluster_of_branch(new.cluster)):
            text = f"a restore begins a new history, as the cluster {cluster}"
            lines.append((new.time, True, "", escape_control_characters(text)))
    for event in restorable_events(index):
        text = " ".join(event.text.split())
        text = text if len(text) <= LONGEST else f"{text[:LONGEST]}..."
        lines.append(
            (
                event.time,
                False,
                str(event.number),
                escape_control_characters(f"{event.kind} {text}"),
            )
        )
    if not wants_json():
        click.echo(f"{'time':<24}  event  what")
    for time, up, number, text in sorted(lines):
        moment, event_number = time_text(time, up), int(number) if number else None
        report(f"{moment}  {number:>5}  {text}", time=moment, event=event_number, what=text)
    for first, last in restorable_spans(index):
        if (start := time_text(first, up=True)) < (end := time_text(last)):
            report(f"any moment from {start} to {end}", first=start, last=end)
    faults = [damage.problem for damage in problems]
    for fault in faults + ["there is no full copy yet"] * (not folder.index.copies):
        report(f"problem: {fault}", problem=fault)
    if folder.index.copies and not problems:
        files = len(index.all_files())
        report(f"checked: {pluralize(files, 'file')}", checked=files)
    return 1 if problems or not index.copies else 0
