"""`bloomish members`: which nodes are the replicas of a log."""

import asyncio
from contextlib import AsyncExitStack
from functools import partial

import click

from bloomish.cli.options import CLUSTER_FILE, DRY_RUN, REPORT_FORMAT
from bloomish.cli.printing import print_notice, report
from bloomish.cli.timeout_options import CHANGE_TIMEOUT_OPTION
from bloomish.ir.errors import BloomishError, Message
from bloomish.runtime.client.dialer import group_of_node
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.node.status.health import restore_fix
from bloomish.runtime.operate.cluster.status_polling import fetch_statuses
from bloomish.runtime.operate.membership_changes import (
    accept_disk_loss,
    add_member,
    find_logs,
    remove_member,
)


@click.command()
@click.argument(
    "action", type=click.Choice(["list", "add", "remove", "replace"]), metavar="list|add|..."
)
@click.argument("name", required=False, default="")
@CLUSTER_FILE
@CHANGE_TIMEOUT_OPTION
@click.option(
    "--force",
    is_flag=True,
    help="Remove a replica even if that loses calls or the majority. Add one even if it would lack "
    "the rows of a shared table.",
)
@click.option(
    "--empty",
    is_flag=True,
    help="With `replace`: let a node without a log go on, although its rows are lost.",
)
@DRY_RUN
@REPORT_FORMAT
def members(
    action: str,
    name: str,
    cluster_file: str,
    timeout: float,
    force: bool,
    empty: bool,
    dry_run: bool,
) -> int:
    """Show or change which nodes are the replicas of a log.

    \b
    Examples:
        bloomish members list --cluster cluster.toml
        bloomish members add replica-3 --cluster cluster.toml
        bloomish members replace replica-1 --cluster cluster.toml
        bloomish members remove replica-0 --cluster cluster.toml

    To add a node, write it into the cluster files of all machines and start it. To replace a
    machine whose disk is lost, start the node of the same name with an empty disk. Neither has a
    vote before this command. The log itself decides each change, so a majority must be alive. In a
    partitioned service, the name of the node says which group changes.

    The command refuses to add a node that the members cannot reach. It also refuses to remove a
    node if no majority would be alive without that node. `add` and `replace` first let the node
    catch up, while calls go on. The time of --timeout starts again while the node takes, checks
    or loads a snapshot. Both return when the node has its vote. To be removed, a replica of a
    service without groups must be running, because it first brings its free calls into the log.

    After a lost disk, a node without a log gets back only the rows that it can fetch from its
    peers. `replace --empty` accepts the loss of the others, so that the node goes on.

    Exit status: 0 if the members are as you want them, 1 if --timeout ran out first.
    """
    if (action == "list") == bool(name):
        raise BloomishError(f"`{action}` takes {'no name' if name else 'the name of a node'}")
    if empty and action != "replace":
        raise BloomishError("`--empty` is only for `replace`", fix="leave it out")
    file = ClusterFile.read(cluster_file)
    members = [
        node_name for node_name in file.nodes if role_name(node_name) == name and "-" in name
    ]
    if members and not empty:
        raise BloomishError(
            f"{name} is a group", fix=f"name one of its members, such as {members[0]}"
        )
    if name and action != "remove" and name not in file.nodes and not members:
        raise BloomishError(
            f"{cluster_file} has no node {name}",
            fix=f'write `{name} = "HOST:PORT"` into it, on all machines',
        )
    if empty:
        return asyncio.run(_accept_loss(file, name, timeout, dry_run))
    return asyncio.run(_run_membership_action(file, action, name, timeout, force, dry_run))


async def _accept_loss(file: ClusterFile, name: str, timeout: float, dry_run: bool) -> int:
    try:
        async with asyncio.timeout(timeout):
            was_lost = await accept_disk_loss(file, name, print_notice, dry_run)
    except TimeoutError:
        return _report_timeout(timeout)
    if dry_run:
        report(f"{name} would go on without the rows of an earlier disk", node=name, dry_run=True)
        return 0
    if was_lost:
        text = f"{name} goes on without the rows of its earlier disk"
    else:
        text = f"no running node knows another disk of {name}; nothing has changed"
    report(text, node=name, was_lost=was_lost, dry_run=False)
    return 0


def _report_timeout(timeout: float) -> int:
    print_notice(Message(f"not done within {timeout:g} s", "see `bloomish status`"))
    return 1


async def _run_membership_action(
    file: ClusterFile, action: str, name: str, timeout: float, force: bool, dry_run: bool
) -> int:
    def renew(limit: asyncio.Timeout) -> None:
        if not limit.expired():
            limit.reschedule(asyncio.get_running_loop().time() + timeout)

    async with AsyncExitStack() as stack:
        logs = await find_logs(file, stack, name, print_notice, timeout)
        if not logs and group_of_node(file.nodes, name) == [name]:
            restore = restore_fix(role_name(name), await fetch_statuses(file))
            raise BloomishError(
                f"{name} is the only node of {role_name(name)}, so no other replica can change the "
                "members",
                fix=f"if its disk is lost, {restore}. Otherwise add a replica first",
            )
        if not logs:
            empty = f". If {name} has no log and has lost its disk, add `--empty`"
            raise BloomishError(
                "no replica with a log answers",
                fix="see `bloomish status`" + empty * (action == "replace"),
            )
        for log in logs:
            try:
                async with asyncio.timeout(timeout) as limit:
                    advances = partial(renew, limit)
                    if action == "remove":
                        await remove_member(file, log, name, force, dry_run)
                    elif action != "list":
                        await add_member(
                            file, log, name, action == "replace", advances, dry_run, force
                        )
                    advances()
                    names = await log.members()
            except TimeoutError:
                return _report_timeout(timeout)
            title = log.group or (log.path if len(logs) > 1 else "") or "members"
            would = f"; would {action} {name}" * (dry_run and bool(name))
            text = f"{title}: {', '.join(names)}{would}"
            change = {"action": action, "node": name} if name else {}
            report(text, log=log.path, group=log.group, members=[*names], **change, dry_run=dry_run)
    return 0
