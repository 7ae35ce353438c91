"""`bloomish admin commits`: the cross-group commits that need an operator."""

import asyncio
import sys
from collections.abc import AsyncIterator, Collection, Sequence
from contextlib import asynccontextmanager

import click

from bloomish.cli.options import CLUSTER_FILE, FORMAT, SecondsType
from bloomish.cli.printing import print_json, print_notice
from bloomish.cli.timeout_options import replace_node_timeouts
from bloomish.ir.control_characters import escape_control_characters
from bloomish.ir.errors import BloomishError, pluralize
from bloomish.programs.serving.partitions.stuck import LOCKED, TORN, UNLOCKED, StuckCommit
from bloomish.programs.serving.records import UNKNOWN
from bloomish.runtime.client.client import RemoteNode
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.node.status.health import service_status_of
from bloomish.runtime.operate.cluster.status_polling import (
    as_operator,
    fetch_statuses,
    nodes_of_group,
)
from bloomish.runtime.operate.stuck_commits import (
    commit_json,
    commit_line,
    dismiss_commits,
    read_stuck_commits,
    release_locks,
)

STATES = {"list": (LOCKED, UNLOCKED, TORN), "unlock": (LOCKED,), "dismiss": (UNLOCKED, TORN)}
"""The commits to which each action applies."""


@click.command()
@click.argument("action", type=click.Choice([*STATES]), metavar="list|unlock|dismiss")
@click.argument("ids", nargs=-1, metavar="[ID]...")
@click.option(
    "--all", "takes_all", is_flag=True, help="Unlock all locked commits, or dismiss all torn ones."
)
@click.option("--group", default="", metavar="ROLE", help="Contact only this group, such as shop3.")
@click.option("--dry-run", is_flag=True, help="Print the commits, and change nothing.")
@CLUSTER_FILE
@FORMAT
@click.option(
    "--timeout",
    type=SecondsType(0.001),
    default=10,
    show_default=True,
    callback=replace_node_timeouts,
    help="Wait this many seconds for each answer of a group.",
)
def commits(
    action: str,
    ids: tuple[str, ...],
    takes_all: bool,
    group: str,
    dry_run: bool,
    cluster_file: str,
    form: str,
    timeout: float,
) -> int:
    """List the cross-group commits that are stuck or torn, and end them.

    \b
    Examples:
        bloomish admin commits list --cluster cluster.toml
        bloomish admin commits unlock --all --group shop1 --cluster cluster.toml
        bloomish admin commits dismiss --all --group shop1 --cluster cluster.toml

    Each line has a group, a state, the id of a call, a time, the call, and its other groups.

    \b
    locked    The commit has held keys for five seconds, and waits for another group.
    unlocked  Its locks have been ended here. Nobody here knows yet whether it has run.
    torn      It has taken effect in other groups, and this group lacks its writes.

    `unlock` frees the keys of locked commits. Such a commit tears if another group runs it, or has
    run it. `dismiss` takes commits off the list, and changes no row: repair the rows first. A call
    with the idempotency key of a dismissed commit does not run again.

    Exit status: 0 if the action is done, 1 if a group does not answer `list`.
    """
    if action == "list" and (takes_all or dry_run):
        raise click.UsageError("`list` takes neither --all nor --dry-run.")
    if action != "list" and bool(ids) == takes_all:
        raise click.UsageError("Name some ids, or write --all.")
    file = ClusterFile.read(cluster_file)
    states = (TORN,) if action == "dismiss" and takes_all else STATES[action]
    replicas, absent = asyncio.run(_find_replicas(file, group, timeout))
    chosen = {name: asyncio.run(_choose(file, name, states, ids, timeout)) for name in replicas}
    found = [commit for own in chosen.values() for commit in own]
    if unknown := sorted({*ids}.difference(commit.attempt.id for commit in found)):
        raise BloomishError(
            f"no group that answers has the commit {unknown[0]} as {' or '.join(states)}",
            fix="it may have ended meanwhile; see `bloomish status`",
        )
    _print_commits(found, absent, form, action=action, dry_run=dry_run)
    if action == "list":
        return 1 if absent else 0
    sys.stdout.flush()  # if the output fails, nothing changes
    if not dry_run:
        for name, own in chosen.items():
            asyncio.run(_change(file, name, action, own, timeout))
    done = f"would {action}" if dry_run else f"{action}ed"
    click.echo(f"{done} {pluralize(len(found), 'commit')}", err=True)
    return 0


async def _find_replicas(
    file: ClusterFile, group: str, timeout: float
) -> tuple[list[str], dict[str, str]]:
    """Return a ready replica of each group, and why the other groups have none."""
    names = nodes_of_group(file, group)
    ready: dict[str, str] = {}
    absent: dict[str, str] = {}
    for name, status in (await fetch_statuses(file, timeout=timeout, names=names)).items():
        role = role_name(name)
        if isinstance(status, str) or status["why_not_ready"]:
            absent.setdefault(role, f"no replica of {role} is ready")
        elif (own := service_status_of(status).get("commits")) and "stuck" in own:
            ready[role] = name
        elif own:
            absent[role] = f"{role} runs stored rules that end no lock"
    absent = {role: why for role, why in absent.items() if role not in ready}
    if ready:
        return [*ready.values()], absent
    if absent:
        raise BloomishError("; ".join(absent.values()), fix="see `bloomish status`")
    raise BloomishError(
        "these nodes run no partitioned service, so they have no cross-group commits",
        fix="check the cluster file, and `--group`",
    )


@asynccontextmanager
async def _connected(file: ClusterFile, name: str, timeout: float) -> AsyncIterator[RemoteNode]:
    async with asyncio.timeout(timeout), as_operator(name, cluster=file.path, wait=False) as node:
        yield node


async def _choose(
    file: ClusterFile, name: str, states: Collection[str], ids: Collection[str], timeout: float
) -> list[StuckCommit]:
    async with _connected(file, name, timeout) as node:
        found = await read_stuck_commits(node)
    return [one for one in found if one.state in states and (not ids or one.attempt.id in ids)]


async def _change(
    file: ClusterFile, name: str, action: str, chosen: Sequence[StuckCommit], timeout: float
) -> None:
    attempts = [commit.attempt for commit in chosen]
    async with _connected(file, name, timeout) as node:
        if action == "unlock":
            await release_locks(node, dict.fromkeys(attempts, UNKNOWN))
        else:
            await dismiss_commits(node, attempts)


def _print_commits(
    found: Sequence[StuckCommit], absent: dict[str, str], form: str, **change: object
) -> None:
    if form == "json":
        print_json({"commits": [*map(commit_json, found)], "absent_groups": [*absent], **change})
        return
    for commit in found:
        click.echo(escape_control_characters(commit_line(commit)))
    for why in absent.values():
        print_notice(f"{why}, so its commits are left out")
