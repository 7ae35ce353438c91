"""`bloomish admin accept-version`: ends the warning about a version that lacks a migration."""

import asyncio
from typing import Any

import click

from bloomish.cli.operator_timeout import run_change_with_timeout
from bloomish.cli.options import CLUSTER_FILE, ONE_GROUP, REPORT_FORMAT
from bloomish.cli.printing import report
from bloomish.cli.timeout_options import CHANGE_TIMEOUT_OPTION
from bloomish.ir.service_structure import SERVING
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.operate.cluster.status_polling import as_operator, ready_replicas

REQUEST, RULES, MISSING = (
    f"{SERVING}.{name}" for name in ("acceptance_request", "rules_mark", "missing_migration")
)
POLL = 0.1
"""Seconds between two polls of the log."""


@click.command("accept-version")
@CLUSTER_FILE
@ONE_GROUP
@CHANGE_TIMEOUT_OPTION
@REPORT_FORMAT
def accept_version(cluster_file: str, group: str, timeout: float) -> int:
    """Accept that the running version of a service lacks a migration.

    \b
    Examples:
        bloomish admin accept-version --cluster cluster.toml

    Use it when `bloomish status` warns of such a migration, and the running rules are right for the
    migrated rows. The acceptance holds only for this version of the rules. To accept all later
    versions, too, write `retire_migrations("name")` in the service.

    Exit status: 0 if nothing is left to accept, 1 if --timeout ran out first.
    """
    file = ClusterFile.read(cluster_file)
    change = asyncio.wait_for(_accept_at_all_replicas(file, group), timeout)
    return run_change_with_timeout(change, timeout)


async def _accept_at_all_replicas(file: ClusterFile, group: str) -> None:
    for name in await ready_replicas(file, group):
        lines = await _accept_at_replica(file, name)
        accepted = ", ".join(f"`{line}`" for line in lines)
        outcome = f"this version may lack {accepted}" if accepted else "there is nothing to accept"
        report(f"{role_name(name)}: {outcome}", role=role_name(name), accepted=lines)


async def _accept_at_replica(file: ClusterFile, name: str) -> list[str]:
    """Make a replica's log accept its version.  Return the migrations that the version lacks."""
    async with as_operator(name, cluster=file.path) as node:
        if REQUEST not in node.collections:  # the stored rules may lack this warning
            return []
        ((rules,),) = await node.contents(RULES)
        missing: list[Any] = await node.contents(MISSING)
        while {*missing} & {*await node.contents(MISSING)}:
            # The request is repeated, in case the node crashes.
            await node.insert(REQUEST, [(rules, missing_item) for (missing_item,) in missing])
            await asyncio.sleep(POLL)
    return sorted(missing_item for (missing_item,) in missing)
