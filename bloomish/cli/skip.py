"""`bloomish admin skip`: lets a window close without the groups on which its rule fails."""

import asyncio
from collections import Counter

import click

from bloomish.cli.options import CLUSTER_FILE, DRY_RUN, REPORT_FORMAT
from bloomish.cli.printing import report
from bloomish.cli.timeout_options import NODE_TIMEOUT
from bloomish.ir.errors import BloomishError, pluralize
from bloomish.runtime.client.store_download import request_if_supported
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.status.dropped_rows_text import suspension_reason
from bloomish.runtime.node.status.group_status import hosted_nodes
from bloomish.runtime.operate.cluster.status_polling import answering_statuses, as_operator


@click.command()
@click.argument("collection", default="")
@CLUSTER_FILE
@NODE_TIMEOUT
@click.option(
    "--all",
    "is_for_all",
    is_flag=True,
    help="Also skip the failing groups of all later windows that are complete now.",
)
@DRY_RUN
@REPORT_FORMAT
def skip(collection: str, cluster_file: str, is_for_all: bool, dry_run: bool) -> int:
    """Let a window close without the groups on which its rule fails.

    \b
    Examples:
        bloomish admin skip --cluster cluster.toml
        bloomish admin skip rate --all --cluster cluster.toml

    `bloomish status` names the rule and the window. With COLLECTION, only the rules that derive it
    go on. The skipped groups never get a result. `bloomish rejected` prints them.

    Exit status: 0 if the rules go on, 1 if a rule still fails, in this window or in a later one.
    """
    return asyncio.run(
        _skip_failing_groups(ClusterFile.read(cluster_file), collection, is_for_all, dry_run)
    )


async def _skip_failing_groups(
    file: ClusterFile, collection: str, is_for_all: bool, dry_run: bool
) -> int:
    statuses = await answering_statuses(file)
    statuses |= hosted_nodes(statuses)
    outcomes = Counter[str]()
    suspended = [name for name, status in statuses.items() if status.get("suspended")]
    for name in suspended:
        if dry_run:
            waits = f". {collection}" * bool(collection) + " waits at the window"
            status = statuses[name]
            reasons = (suspension_reason(status, view).what for view in status["suspended"])
            if failures := [reason for reason in reasons if waits in reason]:
                text = "\n".join(f"{name}: would skip the groups of: {why}" for why in failures)
                report(text, node=name, suspended=failures, dry_run=True)
                outcomes.update(nodes=1)
            continue
        async with as_operator(name, cluster=file.path) as node:
            if not await request_if_supported(node, "skip_groups", collection, is_for_all):
                continue
            while (progress := await request_if_supported(node, "skipped_groups")) is None:
                await asyncio.sleep(0.1)
        groups, failures = progress
        lines = [f"{name}: skipped {pluralize(groups, 'group')}"]
        lines += (f"{name}: still suspended: {failure}" for failure in failures)
        report("\n".join(lines), node=name, groups=groups, suspended=[*failures], dry_run=False)
        outcomes.update(nodes=1, failures=len(failures))
    if not statuses:
        raise BloomishError("no node answers", fix="see `bloomish status`")
    if not outcomes["nodes"]:
        raise BloomishError(
            f"no node that is up has a window{f' of {collection}' * bool(collection)} that fails",
            fix="`bloomish status` names each suspended rule. A failing row in the order of time "
            "holds nothing back. For a result that a destination refuses, give the sink "
            "`--dead-letter FILE`",
        )
    return 1 if outcomes["failures"] else 0
