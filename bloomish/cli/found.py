"""`bloomish found`: starts a new cluster whose replicas wait to be founded."""

import asyncio

import click

from bloomish.cli.options import CLUSTER_FILE, DRY_RUN, REPORT_FORMAT
from bloomish.cli.printing import report
from bloomish.cli.progress import ProgressLine
from bloomish.cli.timeout_options import CHANGE_TIMEOUT_OPTION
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
@CHANGE_TIMEOUT_OPTION
@DRY_RUN
@REPORT_FORMAT
def found(cluster_file: str, roles: tuple[str, ...], timeout: float, dry_run: bool) -> None:
    """Begin a new cluster, whose replicas wait with empty folders.

    \b
    Examples:
        bloomish found --cluster cluster.toml

    Replicas do not begin by themselves if all have empty folders. They cannot know whether their
    cluster is new, or has lost its disks. Run this command once for a new cluster. For a lost one,
    run `bloomish restore --send`.

    The command waits until all nodes answer, and changes nothing in a cluster that has begun.
    But `--role` shuts out the old disks of a group of a partitioned service, as a restore does.
    """
    file = ClusterFile.read(cluster_file)
    with ProgressLine() as line:
        is_new = asyncio.run(bootstrap.bootstrap_logs(file, roles, timeout, line, dry_run))
    if not is_new:
        report("this cluster has been founded before; nothing has changed", founded=False)
    elif dry_run:
        what = ", ".join(roles) or "the cluster"
        text = f"would found {what} without rows; nothing has changed"
        report(text, founded=False, would_found=True, roles=roles, dry_run=True)
    else:
        report("founded", founded=True)
