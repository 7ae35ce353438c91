"""`bloomish restore`: the disks of a new cluster, from a backup."""

from __future__ import annotations

from pathlib import Path

import click

from bloomish.cli.destination import destination
from bloomish.cli.moments import Time, chosen_source, list_moments
from bloomish.cli.options import Number
from bloomish.cli.progress import ProgressLine
from bloomish.ir.errors import BloomishError
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.operate.backup import Replicas
from bloomish.runtime.operate.backup_restore import restore_backup
from bloomish.runtime.store.errors import StoreError


@click.command()
@click.argument("backup", metavar="BACKUP", type=click.Path(exists=True, path_type=Path))
@click.option("--cluster", "cluster_file", metavar="FILE", help="The new cluster's file.")
@click.option(
    "--data",
    metavar="DIR",
    help="Where to write each replica's store. `{node}` stands for its name.",
)
@click.option(
    "--send",
    is_flag=True,
    help="In place of --data: send the stores to replicas that run with --wait-for-founding.",
)
@click.option(
    "--new-salt",
    is_flag=True,
    help="Give all tasks new keys, for a copy that runs beside its original.",
)
@click.option(
    "--until",
    type=Time(),
    help="Restore what the log had by this agreed time, such as 2031-05-17T14:30:00Z. Without a "
    "zone, it is a local time.",
)
@click.option(
    "--before",
    type=Number(1),
    metavar="EVENT",
    help="Restore what the log had just before the edit or upgrade with this number.",
)
@click.option(
    "--list",
    "lists",
    is_flag=True,
    help="Restore nothing. Check a folder's files, and show its moments, edits and upgrades.",
)
def restore(
    backup: Path,
    cluster_file: str | None,
    data: str | None,
    send: bool,
    new_salt: bool,
    until: float | None,
    before: int | None,
    lists: bool,
) -> int:
    """Make the data folders of a new cluster from a backup.

    \b
    Examples:
        bloomish restore monday.backup --cluster cluster.toml --data 'state/{node}'
        bloomish restore backups --list
        bloomish restore backups --before 3 --cluster cluster.toml --data 'state/{node}'

    Run it once, on any machine. It writes a store for each replica in the cluster file, which may
    list more or fewer than the lost cluster had. Move each store to the machine of its replica,
    and start the nodes.

    The new cluster has a new identity, so it refuses the old replicas and their clients. New
    fencing tokens are greater than any that the lost cluster can have issued. Tasks keep their
    keys, so a provider recognises work that the lost cluster has begun.

    BACKUP may also be the store of a stopped replica, the output of `bloomish data export`, or a
    folder of `bloomish backup --follow`. A folder gives its newest moment, unless you choose one.

    The groups of a partitioned service are only restored together, from a backup. If the program
    has another number of groups than the backup, each row goes to the group of its key.

    Exit status of --list: 0 if all files are whole, 1 if one is damaged or missing.
    """
    if lists + (until is not None) + (before is not None) > 1:
        raise click.UsageError("Choose one of --list, --until and --before.")
    if lists:
        return list_moments(backup)
    if cluster_file is None:
        raise click.UsageError("Missing option '--cluster'.")
    source, file = chosen_source(backup, until, before), ClusterFile.read(cluster_file)
    replicas = Replicas.of(file)
    with destination(file, replicas.names, data, send) as (stores, deliver):
        try:
            with ProgressLine() as line:
                identity = restore_backup(source, replicas, stores, new_salt, line)
        except StoreError as fault:
            raise BloomishError(str(fault)) from fault
        deliver(identity)
    if not isinstance(source, Path):
        click.echo(f"the stores have {source.text}")
    click.echo(f"restored as the new cluster {identity}")
    return 0
