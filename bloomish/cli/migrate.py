"""`bloomish migrate`: a stopped cluster gets the plan of a new one."""

from pathlib import Path

import click

from bloomish.cli.options import CLUSTER_FILE, DRY_RUN, REPORT_FORMAT, SecondsType
from bloomish.cli.printing import print_warning, report
from bloomish.ir.errors import pluralize
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.replica.cluster_mode import with_mode
from bloomish.runtime.operate.migration.migrate import Migration
from bloomish.runtime.operate.migration.rolling import migrate_in_place

FOLDER = click.Path(file_okay=False, path_type=Path)


@click.command()
@CLUSTER_FILE
@click.option(
    "--data",
    type=FOLDER,
    required=True,
    metavar="DIR",
    help="The folder with the stores of all nodes. `{node}` stands for the name of each node.",
)
@click.option(
    "--to",
    type=FOLDER,
    metavar="NEW",
    help="The new folder for the new stores. It may have `{node}`, too.",
)
@click.option(
    "--node",
    metavar="NODE",
    help="Migrate only this stopped node, in its folder. No table and no channel may change.",
)
@click.option(
    "--from",
    "chosen",
    multiple=True,
    metavar="NODE",
    help="If copies differ, give the other nodes of its role the rows of this one.",
)
@click.option(
    "--without",
    "absent",
    multiple=True,
    metavar="NODE",
    help="Go on without the store of this node, and drop the messages that wait for it.",
)
@click.option(
    "--timeout",
    type=SecondsType(0.001),
    default=120,
    show_default=True,
    help="Wait this many seconds for the cluster to finish its work.",
)
@DRY_RUN
@REPORT_FORMAT
def migrate(
    cluster_file: str,
    data: Path,
    to: Path | None,
    node: str | None,
    chosen: tuple[str, ...],
    absent: tuple[str, ...],
    timeout: float,
    dry_run: bool,
) -> int:
    """Give the stores of a stopped cluster the plan of a new one.

    \b
    Examples:
        bloomish migrate --cluster cluster.toml --data state --to new-state
        bloomish migrate --cluster cluster.toml --data 'state/{node}' --to 'new-state/{node}'
        bloomish migrate --cluster cluster.toml --data state --node replica-0

    The command runs copies of all stores on this machine, until every row that is on its way has
    taken effect. Then it writes their tables into new stores, with the plan that the cluster file
    gives to a new cluster. So it can also change `coordinate`, `with` and `shards`.

    The old stores stay as they are. Start all nodes with the new ones, and never again with the
    old ones.

    If no table and no channel changes, the change can roll. Stop one node after the other, migrate
    it with `--node`, and start it again.
    """
    file = with_mode(ClusterFile.read(cluster_file))
    if node is not None and not (to or chosen or absent):
        path = migrate_in_place(file, data, node, dry_run)
        text = f"{path}: {'would get' if dry_run else 'gets'} the new plan at its next start"
        report(text, store=str(path), dry_run=dry_run)
        return 0
    if to is None or node is not None:
        raise click.UsageError("Give either --to, or --node without --from and --without.")
    stores = Migration(file, data, to, chosen, absent, timeout, print_warning).run(dry_run)
    lines = (
        f"{store}: {'would get ' * dry_run}{pluralize(count, 'row')}"
        for store, count in stores.items()
    )
    rows = {str(store): count for store, count in stores.items()}
    report("\n".join(lines), stores=rows, dry_run=dry_run)
    return 0
