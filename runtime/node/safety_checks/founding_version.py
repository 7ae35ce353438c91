"""Keeps a new group of a partitioned service from beginning on the other side of a migration.

All groups migrate together: see `programs/serving/partitions/migrations.py`.  A group that began
with the new version would never report that it is ready, so group 0 would wait for ever.  A group
that began with the old version would wait for ever for a group 0 that has already migrated.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.ir.json import from_json
from bloomish.ir.migrations import new_migrations
from bloomish.runtime.network.connection_context import ConnectionContext
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.node.replica.log_bootstrap import RETRY
from bloomish.runtime.node.replica.peer_requests import ask_all_nodes
from bloomish.runtime.store.schema_compatibility import widened_columns

if TYPE_CHECKING:
    from bloomish.runtime.client.client import RemoteNode


async def require_migrations_of_group_0(
    context: ConnectionContext, group_0: Sequence[str], service: ir.Service
) -> None:
    """Raise BloomishError if a migration lies between a compiled service and that of group 0.

    Wait until a replica of group 0 has begun.  One replica with a fitting version is enough,
    because the others may not have switched yet.  A version without the new group always fits,
    because its migration does not wait for that group.
    """
    source, partition = service.source, service.partition
    assert source is not None and partition is not None

    async def running_source(node: RemoteNode) -> str:
        return await node.program_text()

    while not (texts := await ask_all_nodes(context, group_0, running_source)):
        await asyncio.sleep(RETRY)
    steps = [
        [*_steps(theirs, source), *_steps(source, theirs)]
        if partition.group < _group_count(theirs)
        else []
        for theirs in map(from_json, {*texts.values()})
    ]
    if all(steps):
        own, first = role_name(context.address), role_name(group_0[0])
        raise BloomishError(
            f"the group {own} is new, and its version differs from the one that {first} runs by "
            f"{min(steps)[0]}. All groups must take that step together",
            fix=f"start the replicas of {own} with the version that {first} runs. When they are "
            "ready, install the newer version at all groups",
        )


def _group_count(source: ir.Program) -> int:
    partition = source.service and source.service.partition
    return partition.groups if partition else 0


def _steps(old: ir.Program, new: ir.Program) -> Iterator[str]:
    """Yield the changes of an upgrade that all groups try together."""
    for migration in new_migrations(old, new):
        yield f"the migration `{migration.name}`"
    tables = {table.name: table for table in old.collections if table.kind == "table"}
    for table in new.collections:
        if table.kind == "table" and table.name in tables:
            for _, column in widened_columns(tables[table.name], table):
                yield f"the type of `{table.name}.{column.name}`"
