"""`bloomish admin drop-hidden`: deletes the tables and columns that a rollback has hidden."""

import asyncio
from collections.abc import Sequence

import click

from bloomish.cli.operator_timeout import run_change_with_timeout
from bloomish.cli.options import CLUSTER_FILE, DRY_RUN, ONE_GROUP, REPORT_FORMAT
from bloomish.cli.printing import report, wants_json
from bloomish.cli.timeout_options import CHANGE_TIMEOUT_OPTION
from bloomish.ir.errors import BloomishError, pluralize
from bloomish.ir.service_structure import SERVING
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.node.status.health import service_status_of
from bloomish.runtime.operate.cluster.status_polling import as_operator, ready_replicas

REQUEST = f"{SERVING}.drop_request"
POLL = 0.1
"""Seconds between two commands."""


@click.command("drop-hidden")
@click.argument("tables", nargs=-1, metavar="[TABLE]...")
@click.option("--all", "drops_all", is_flag=True, help="Drop all that is hidden.")
@CLUSTER_FILE
@ONE_GROUP
@CHANGE_TIMEOUT_OPTION
@DRY_RUN
@REPORT_FORMAT
def drop_hidden(
    tables: tuple[str, ...],
    drops_all: bool,
    cluster_file: str,
    group: str,
    timeout: float,
    dry_run: bool,
) -> int:
    """Delete the tables and columns that a rollback has hidden.

    \b
    Examples:
        bloomish admin drop-hidden notes --cluster cluster.toml
        bloomish admin drop-hidden --all --cluster cluster.toml

    `bloomish status` lists what is hidden. Name a hidden table, or a table with hidden columns. The
    visible columns of such a table stay. If the later version comes back, it finds the table empty,
    and the columns with their defaults.

    Exit status: 0 if the hidden data is dropped, 1 if --timeout ran out first.
    """
    if bool(tables) == drops_all:
        raise click.UsageError("Name some tables, or write --all.")
    file = ClusterFile.read(cluster_file)
    change = asyncio.wait_for(_drop_hidden_tables(file, group, tables, dry_run), timeout)
    return run_change_with_timeout(change, timeout, "run this command again")


async def _drop_hidden_tables(
    file: ClusterFile, group: str, wanted: Sequence[str], dry_run: bool
) -> None:
    ready = await ready_replicas(file, group)
    hidden = {name: service_status_of(status).get("hidden", []) for name, status in ready.items()}
    known = sorted({hidden_part["table"] for parts in hidden.values() for hidden_part in parts})
    if unknown := [name for name in wanted if name not in known]:
        raise BloomishError(
            f"nothing of {unknown[0]} is hidden",
            fix=f"choose among {', '.join(known)}" if known else "see `bloomish status`",
        )
    if not (known or wants_json()):
        click.echo("nothing is hidden")
    for name, parts in hidden.items():
        for hidden_part in parts:
            if hidden_part["table"] not in (wanted or known):
                continue
            table, what, rows = hidden_part["table"], hidden_part["what"], hidden_part["rows"]
            if not dry_run:
                await _drop_hidden_rows(file, name, table)
            role, done = role_name(name), "would drop" if dry_run else "dropped"
            text = f"{role}: {done} {what}, with {pluralize(rows, 'row')}"
            report(text, role=role, table=table, what=what, rows=rows, dry_run=dry_run)


async def _drop_hidden_rows(file: ClusterFile, name: str, table: str) -> None:
    """Ask a replica's log to drop the hidden rows of `table`, block by block, until done."""
    async with as_operator(name, cluster=file.path) as node:
        while any(
            hidden_part["table"] == table
            for hidden_part in service_status_of(await node.status())["hidden"]
        ):
            await node.insert(REQUEST, [(table,)])
            await asyncio.sleep(POLL)
