"""`bloomish admin idle`: the fix for a partition that holds a watermark back."""

import asyncio

import click

from bloomish.cli.options import CLUSTER_FILE, REPORT_FORMAT
from bloomish.cli.printing import report
from bloomish.cli.timeout_options import NODE_TIMEOUT
from bloomish.ir.errors import BloomishError
from bloomish.runtime.client.store_download import request_if_supported
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.status.group_status import hosted_nodes
from bloomish.runtime.operate.cluster.status_polling import answering_statuses, as_operator


@click.command()
@click.argument("partition")
@CLUSTER_FILE
@NODE_TIMEOUT
@REPORT_FORMAT
def idle(partition: str, cluster_file: str) -> int:
    """Let a watermark go on without a partition that gets no records.

    \b
    Examples:
        bloomish admin idle click:clicks/2 --cluster cluster.toml

    `bloomish status` names each partition, file or input that holds a watermark back. The partition
    is idle until its next record. Its rows are late if the watermark has passed them by then.
    """
    asyncio.run(_declare_partition_idle(ClusterFile.read(cluster_file), partition))
    return 0


async def _declare_partition_idle(file: ClusterFile, partition: str) -> None:
    statuses = await answering_statuses(file)
    statuses |= hosted_nodes(statuses)
    known = [
        (node, source["name"])
        for node, status in statuses.items()
        for source in status.get("sources", ())
    ]
    if not (nodes := [node for node, name in known if name == partition]):
        names = ", ".join(sorted({name for _, name in known})) or "none"
        raise BloomishError(
            f"no node that is up has the partition {partition!r}", fix=f"these are known: {names}"
        )
    for name in nodes:
        async with as_operator(name, cluster=file.path) as node:
            await request_if_supported(node, "declare_idle", partition)
        report(f"{name}: {partition} is idle until its next record", node=name, partition=partition)
