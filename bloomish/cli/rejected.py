"""`bloomish rejected`: the rows that the nodes of a running cluster have not taken."""

from __future__ import annotations

import asyncio
import json

import click

from bloomish.cli.options import CLUSTER_FILE, FORMAT
from bloomish.ir.control_characters import escape_control_characters
from bloomish.ir.text import row_text
from bloomish.runtime.client.client import NodeUnavailable
from bloomish.runtime.input.row_reader import row_json
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.operate.cluster.status_polling import as_operator


@click.command()
@CLUSTER_FILE
@FORMAT
def rejected(cluster_file: str, form: str) -> int:
    """Print the latest rows that were late, unreadable, rejected or dropped.

    \b
    Examples:
        bloomish rejected --cluster cluster.toml

    Each row comes with its reason, and with its position if it is from a source. A node of a
    pipeline keeps the latest 1,000 on disk. Any other node keeps them until it stops.

    Exit status: 0 if all nodes have answered, 1 if not.
    """
    return asyncio.run(_print_rejected_rows(ClusterFile.read(cluster_file), form == "json"))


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
