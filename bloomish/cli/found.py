"""`bloomish found`: starts a new cluster whose replicas wait to be founded."""

from __future__ import annotations

import asyncio

import click

from bloomish.cli.options import CLUSTER_FILE, REPORT_FORMAT
from bloomish.cli.printing import report
from bloomish.cli.progress import ProgressLine
from bloomish.cli.timeout_options import PATIENCE_FOR_A_CHANGE
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.operate import bootstrap


@click.command()
@CLUSTER_FILE
@click.option(
    "--role",
    "roles",
    multiple=True,
    metavar="NAME",
    help="Found only the log of this role, which is new in a running cluster.",
)
@PATIENCE_FOR_A_CHANGE
@REPORT_FORMAT
def found(cluster_file: str, roles: tuple[str, ...], patience: float) -> None:
    """Begin an empty cluster whose replicas run with --wait-for-founding.

    \b
    Examples:
        bloomish found --cluster cluster.toml

    Replicas with `--wait-for-founding`, such as those on Kubernetes, do not begin by themselves if
    all have empty disks. They cannot know whether their cluster is new, or has lost its disks. Run
    this command once for a new cluster. For a lost one, run `bloomish restore --send`.

    The command waits until all nodes answer, and changes nothing in a cluster that has begun.
    But `--role` shuts out the old disks of a group of a partitioned service, as a restore does.
    """
    file = ClusterFile.read(cluster_file)
    with ProgressLine() as line:
        is_new = asyncio.run(bootstrap.bootstrap_logs(file, roles, patience, line))
    text = "founded" if is_new else "this cluster has been founded before; nothing has changed"
    report(text, founded=is_new)
