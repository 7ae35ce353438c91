"""`bloomish backup`: the state of a running cluster in one file, or continuously in a folder."""

import asyncio
import re
import signal
from collections.abc import Callable, Coroutine, Sequence
from functools import partial
from pathlib import Path
from types import MappingProxyType
from typing import Any

import click
from rich.filesize import decimal

from bloomish.analysis.load_with_coordination import load_target
from bloomish.cli.options import CLUSTER_FILE, REPORT_FORMAT
from bloomish.cli.printing import print_warning, report
from bloomish.cli.progress import ProgressLine
from bloomish.cli.timeout_options import NODE_TIMEOUT
from bloomish.ir.errors import BloomishError
from bloomish.output_files import is_pipe_or_device, resolve_links
from bloomish.runtime.client.errors import RequestFailed
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.operate.backup import BackupReplicas, BackupResult, has_one_log, take_backup
from bloomish.runtime.operate.backup_files import is_backup
from bloomish.runtime.operate.backup_rotation import kept_backup_warning
from bloomish.runtime.operate.cluster_backup import ClusterBackupResult, Say, take_cluster_backup
from bloomish.runtime.operate.cluster_choices import (
    as_it_runs,
    roles_with_choices,
)
from bloomish.runtime.operate.continuous.backup_folder import require_unreserved_file_name
from bloomish.runtime.operate.continuous.follow_loop import run_continuous_backup
from bloomish.runtime.operate.overwrite_guard import require_replaceable
from bloomish.runtime.store.errors import StoreError
from bloomish.targets.roles_and_nodes import Roles, target_roles

EVERY = "1h"
KEEP = "3d"


class Duration(click.ParamType[float]):
    """A number with a unit, such as `30m`."""

    name = "duration"
    units = MappingProxyType({"s": 1, "m": 60, "h": 3600, "d": 86400})

    def convert(
        self, value: Any, param: click.Parameter | None, ctx: click.Context | None
    ) -> float:
        """Return the number of seconds."""
        found = re.fullmatch(r"(\d{1,9}(?:\.\d+)?)([smhd])", value)
        if found is None or not float(found[1]):
            self.fail(f"{value} is no duration such as 90s, 30m, 12h or 7d.", param, ctx)
        return float(found[1]) * self.units[found[2]]


@click.command()
@click.argument(
    "target", metavar="[BACKUP]", required=False, type=click.Path(dir_okay=False, path_type=Path)
)
@CLUSTER_FILE
@NODE_TIMEOUT
@click.option(
    "--node",
    "chosen",
    multiple=True,
    metavar="NAME",
    help="Copy this replica, if replicas differ. Repeat it for several groups.",
)
@click.option(
    "--group",
    default="",
    metavar="ROLE",
    help="Back up only this group of a partitioned service, such as shop3. No other group is "
    "contacted.",
)
@click.option(
    "--all-nodes/--log-only",
    default=None,
    help="Copy the stores of all nodes, or only the role with the log. By default, the backup is "
    "that of the log only if no other node keeps anything on disk.",
)
@click.option(
    "--follow",
    "folder",
    metavar="FOLDER",
    type=click.Path(file_okay=False, path_type=Path),
    help="In place of BACKUP: write full copies and all changes to this folder, until Ctrl-C.",
)
@click.option(
    "--every",
    type=Duration(),
    default=EVERY,
    help=f"With --follow: the time between two full copies; by default {EVERY}.",
)
@click.option(
    "--keep",
    type=Duration(),
    default=KEEP,
    help=f"With --follow: how far back a restore must reach; by default {KEEP}.",
)
@REPORT_FORMAT
def backup(
    target: Path | None,
    cluster_file: str,
    chosen: tuple[str, ...],
    group: str,
    all_nodes: bool | None,
    folder: Path | None,
    every: float,
    keep: float,
) -> int:
    """Write the state of a running cluster to a file, or follow it.

    \b
    Examples:
        bloomish backup monday.backup --cluster cluster.toml
        bloomish backup --follow backups --cluster cluster.toml --every 6h --keep 7d
        bloomish backup --follow backups/shop3 --group shop3 --cluster cluster.toml

    The backup has the state after one command of the log, and all commands that were acknowledged
    before it began. It is read back and checked before it replaces an earlier backup of that name.
    Any other file of that name is refused, and so is the backup of another cluster. If the earlier
    backup cannot be proved to be this cluster's, it gets a new name, and a warning says which.
    A partitioned service turns away new calls for a moment, so that all groups show one state.
    `bloomish restore` makes a new cluster from it.

    If one log does not have all durable tables of a program, or if it has `replicated` nodes, the
    backup has the stores of all nodes, in one state that a power failure could have left. The nodes
    hold back their messages for at most two seconds. Each node with a store must answer, or a
    majority of its group.

    With --follow, a restore can go back to any moment of a service. The command goes on at another
    replica if one fails, and waits while the cluster is down. For all groups together, and for a
    program that is no service, it writes only full copies. With --group, it writes each change of
    that group.

    Exit status: 0 if the backup is complete, 1 if it was written but may lack recent commands,
    or comes from one of several replicas that differ.
    """
    if group and all_nodes:
        raise click.UsageError("--group cannot be combined with --all-nodes.")
    log_only = all_nodes is False
    if folder is not None:
        if all_nodes:
            raise click.UsageError("--follow cannot be combined with --all-nodes.")
        if target is not None or chosen:
            raise click.UsageError("--follow cannot be combined with BACKUP or --node.")
        return asyncio.run(
            _run_continuous_backup(cluster_file, folder, every, keep, group, log_only)
        )
    if target is None:
        raise click.UsageError("Name a file BACKUP, or a folder with --follow.")
    given = click.get_current_context().get_parameter_source
    if any(given(name) is not click.core.ParameterSource.DEFAULT for name in ("every", "keep")):
        raise click.UsageError("--every and --keep need --follow.")
    if is_pipe_or_device(target):
        raise BloomishError(
            f"{target} is a pipe or a device, so it is not replaced", fix="name a file"
        )
    require_replaceable(target, "backup", is_backup)
    require_unreserved_file_name(resolve_links(target))
    file, kept = asyncio.run(as_it_runs(ClusterFile.read(cluster_file)))
    fresh = target_roles(load_target(file.spec), tuple(file.nodes))
    declared = roles_with_choices(file, kept)
    if all_nodes or not (group or log_only or (has_one_log(fresh) and has_one_log(declared))):
        return _back_up_all_nodes(file, declared, target, chosen)
    replicas = BackupReplicas.from_roles(declared, group)
    if replicas.left_out and not log_only:
        return _back_up_all_nodes(file, declared, target, chosen)
    doubts: list[str] = []
    _write_backup(target, partial(take_backup, file, replicas, target, doubts.append, chosen))
    if replicas.left_out:
        click.echo(f"not included: the own tables of {', '.join(replicas.left_out)}", err=True)
    for doubt in doubts:
        print_warning(doubt)
    return 1 if doubts else 0


def _back_up_all_nodes(
    file: ClusterFile, declared: Roles, target: Path, chosen: Sequence[str]
) -> int:
    or_log = ", or add `--log-only` to copy only the log" * has_one_log(declared)
    if chosen:
        raise BloomishError("this backup copies all nodes", fix=f"leave out `--node`{or_log}")
    if any(role.program.service for role in declared.roles):
        raise BloomishError(
            "a service is backed up from its log, and so needs a cluster with no other log, group "
            "or durable table",
            fix=f"leave out `--all-nodes`, and run each service in a cluster of its own{or_log}",
        )
    taken = _write_backup(target, partial(take_cluster_backup, file, declared, target))
    if taken.absent:
        click.echo(f"not included: {', '.join(taken.absent)}", err=True)
    return 0


def _write_backup[Written: (BackupResult, ClusterBackupResult)](
    target: Path, take: Callable[[Say], Coroutine[Any, Any, Written]]
) -> Written:
    """Take a backup with a line of progress, and say what its file holds."""
    try:
        with ProgressLine() as line:
            taken = asyncio.run(take(line))
    except (StoreError, RequestFailed) as fault:
        raise BloomishError(str(fault)) from fault
    size = target.stat().st_size
    text = f"{target}: {taken.rows:,} rows from {taken.sources}, {decimal(size)}"
    report(text, file=str(target), rows=taken.rows, sources=taken.sources, bytes=size)
    if taken.kept:
        print_warning(kept_backup_warning(target, taken.kept))
    return taken


async def _run_continuous_backup(
    cluster_file: str, folder: Path, every: float, keep: float, group: str, log_only: bool
) -> int:
    stop = asyncio.Event()
    for number in (signal.SIGINT, signal.SIGTERM):
        asyncio.get_running_loop().add_signal_handler(number, stop.set)

    await run_continuous_backup(
        cluster_file,
        folder,
        every,
        keep,
        stop,
        lambda text: report(text, message=text),
        print_warning,
        group,
        log_only,
    )
    return 0
