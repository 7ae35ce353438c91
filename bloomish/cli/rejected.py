"""`bloomish rejected`: the rows that the nodes of a running cluster have not taken."""

import asyncio
import json

import click

from bloomish.cli.options import CLUSTER_FILE, FORMAT
from bloomish.cli.timeout_options import NODE_TIMEOUT
from bloomish.ir.control_characters import escape_control_characters
from bloomish.ir.errors import BloomishError
from bloomish.ir.text import row_text
from bloomish.runtime.client.client import NodeUnavailable
from bloomish.runtime.client.store_download import request_if_supported
from bloomish.runtime.input.row_reader import row_json
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.status.dropped_rows_text import unreadable_text
from bloomish.runtime.node.status.group_status import hosted_nodes
from bloomish.runtime.node.status.pipe_status import stale_key_problems
from bloomish.runtime.operate.cluster.status_polling import answering_statuses, as_operator


@click.command()
@CLUSTER_FILE
@NODE_TIMEOUT
@click.option(
    "--accept",
    metavar="COLLECTION",
    help="Print no rows, but accept the changes of this collection that are missing now. `bloomish "
    "status` then no longer counts them as a problem. This repairs no row.",
)
@click.option(
    "--discard",
    metavar="NODE",
    help="Let this node drop the durable rows that it cannot read, which `bloomish status` names. "
    "Their senders then forget them, and this command prints them from then on.",
)
@FORMAT
def rejected(cluster_file: str, accept: str | None, discard: str | None, form: str) -> int:
    """Print the latest rows that were late, unreadable, rejected or dropped.

    \b
    Examples:
        bloomish rejected --cluster cluster.toml
        bloomish rejected --accept customer --cluster cluster.toml
        bloomish rejected --discard office-0 --cluster cluster.toml

    Each row comes with its reason, and with its position if it is from a source. A node of a
    pipeline keeps the latest 1,000 on disk. Any other node does so for the rows of durable
    channels, and keeps the rest until it stops.

    Exit status: 0 if all nodes have answered, 1 if not.
    """
    if accept is not None and discard is not None:
        raise click.UsageError("--accept cannot be combined with --discard.")
    file = ClusterFile.read(cluster_file)
    if discard is not None:
        return asyncio.run(_discard_unreadable(file, discard, form == "json"))
    if accept is not None:
        return asyncio.run(_accept_stale_keys(file, accept, form == "json"))
    return asyncio.run(_print_rejected_rows(file, form == "json"))


async def _discard_unreadable(file: ClusterFile, name: str, as_json: bool) -> int:
    async with as_operator(name, cluster=file.path, wait=False) as node:
        has_rows = "unreadable_rows" in await node.status()
        dropped = await request_if_supported(node, "discard_unreadable") if has_rows else ()
    if not dropped:
        raise BloomishError(
            f"{name} holds back no durable row",
            fix="`bloomish status` names each node that cannot read such a row",
        )
    for rows in dropped:
        text = escape_control_characters(f"{name}: has discarded {unreadable_text(rows)}")
        click.echo(json.dumps({"node": name, **rows}) if as_json else text)
    return 0


async def _accept_stale_keys(file: ClusterFile, collection: str, as_json: bool) -> int:
    statuses = await answering_statuses(file)
    silent = [name for name in file.nodes if name not in statuses]
    statuses |= hosted_nodes(statuses)
    found = [
        (name, stale) for name, status in statuses.items() for stale in status.get("stale_keys", ())
    ]
    chosen = [(name, stale) for name, stale in found if stale["collection"] == collection]
    if not chosen:
        names = ", ".join(sorted({stale["collection"] for _, stale in found})) or "none"
        raise BloomishError(
            f"no node that is up has stale keys of {collection!r}",
            fix=f"these collections have some: {names}",
        )
    for name in dict(chosen):
        async with as_operator(name, cluster=file.path) as node:
            await request_if_supported(node, "accept_stale_keys", collection)
        for stale in (stale for owner, stale in chosen if owner == name):
            if as_json:
                click.echo(json.dumps({"node": name, **stale}))
                continue
            for what, _ in stale_key_problems(statuses[name], stale):
                click.echo(escape_control_characters(f"{name}: accepted that {what}"))
    for name in silent:
        click.echo(f"bloomish: {name} does not answer, so it has accepted nothing", err=True)
    return 1 if silent else 0


async def _print_rejected_rows(file: ClusterFile, as_json: bool) -> int:
    status = 0
    names = [*file.nodes]
    for name in names:
        try:
            async with as_operator(name, cluster=file.path, wait=False) as node:
                rows = await node.rejected_rows()
                group = (await node.status()).get("group")
            if group and group["node"] not in names:  # a replicated node has rows of its own
                names.append(group["node"])
        except NodeUnavailable as fault:
            click.echo(f"bloomish: {fault}", err=True)
            rows = []
            status = 1
        for rejected_row in rows:
            if as_json:
                line = {
                    "node": name,
                    "collection": rejected_row.collection,
                    "row": row_json(rejected_row.row),
                }
                (place,) = row_json((rejected_row.place,))
                origin = {
                    "kind": rejected_row.kind,
                    "partition": rejected_row.partition,
                    "place": place,
                }
                click.echo(json.dumps(line | origin | {"reason": rejected_row.reason}))
            else:
                reason = " ".join(rejected_row.reason.split())
                click.echo(
                    escape_control_characters(
                        f"{name}  {row_text(rejected_row.collection, rejected_row.row)}  {reason}"
                    )
                )
    return status
