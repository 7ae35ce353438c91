"""`bloomish admin repair`: the fix for replicas that differ, if no majority agrees."""

import asyncio

import click

from bloomish.cli.operator_timeout import run_change_with_timeout
from bloomish.cli.options import CLUSTER_FILE, DRY_RUN, REPORT_FORMAT
from bloomish.cli.printing import report
from bloomish.cli.timeout_options import CHANGE_TIMEOUT_OPTION
from bloomish.ir.errors import BloomishError
from bloomish.programs.log.interface import REPAIR_FROM, REPAIRS
from bloomish.runtime.client.dialer import group_of_node
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_status import LogStatus
from bloomish.runtime.node.status.health import RESTORE_BACKUP, absent_member_fix
from bloomish.runtime.operate.cluster.status_polling import (
    answering_statuses,
    as_operator,
    log_collection_name,
)

POLL = 0.1
"""Seconds between two polls of a replica."""


@click.command()
@click.option("--from", "giver", required=True, metavar="NAME", help="The replica that is right.")
@CLUSTER_FILE
@CHANGE_TIMEOUT_OPTION
@DRY_RUN
@REPORT_FORMAT
def repair(giver: str, cluster_file: str, timeout: float, dry_run: bool) -> int:
    """Give all replicas the rows of one, if no majority agrees.

    \b
    Examples:
        bloomish admin repair --from replica-0 --cluster cluster.toml

    Use it when `bloomish status` says that replicas hold different rows. All members of the log
    must be up. They load a snapshot of the chosen replica, and save their own differing rows in a
    file in their data folders. The cluster keeps running.

    Exit status: 0 if all members have the rows of the chosen replica, 1 if --timeout ran out
    first.
    """
    return run_change_with_timeout(
        _repair_replicas(ClusterFile.read(cluster_file), giver, timeout, dry_run), timeout
    )


async def _repair_replicas(file: ClusterFile, giver: str, timeout: float, dry_run: bool) -> None:
    up = await answering_statuses(file, group_of_node(file.nodes, giver))
    logs = [log for log in up[giver]["logs"] if giver in log["members"]] if giver in up else []
    if not logs:
        raise BloomishError(
            f"{giver} is no member of a log, or does not answer", fix="see `bloomish status`"
        )
    if up[giver].get("outvoted"):
        raise BloomishError(
            f"a majority agrees on other rows than {giver}, and it takes these by itself",
            fix="see `bloomish status`",
        )
    takers = [(name, log) for log in logs for name in log["members"] if name != giver]
    if down := sorted({name for name, _ in takers}.difference(up)):
        can_remove = all(2 * len(up.keys() & log["members"]) > len(log["members"]) for log in logs)
        fix = absent_member_fix(down[0]) if can_remove else "see `bloomish status`"
        raise BloomishError(f"no answer from {', '.join(down)}", fix=fix)
    async with asyncio.timeout(timeout):
        await asyncio.gather(
            *(_request_repair(file, name, log, giver, dry_run) for name, log in takers)
        )


async def _request_repair(
    file: ClusterFile, name: str, log: LogStatus, giver: str, dry_run: bool
) -> None:
    async with as_operator(name, cluster=file.path) as node:
        if log_collection_name(log, REPAIR_FROM) not in node.collections:
            raise BloomishError(
                f"the log of {name} cannot repair a replica",
                fix=f"run `bloomish backup BACKUP --node {giver}`. Then {RESTORE_BACKUP}",
            )
        if dry_run:
            report(f"{name}: would take the rows of {giver}", node=name, source=giver, dry_run=True)
            return
        before = await node.contents(log_collection_name(log, REPAIRS))
        while await node.contents(log_collection_name(log, REPAIRS)) == before:
            await node.insert(
                log_collection_name(log, REPAIR_FROM), [(giver,)]
            )  # repeated until it is done
            await asyncio.sleep(POLL)
    report(f"{name}: has the rows of {giver}", node=name, source=giver, dry_run=False)
