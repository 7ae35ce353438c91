"""Compares the groups of a partitioned service, so that `bloomish status` sees forgotten commits.

A group that was founded anew, or that runs with older disks, numbers its cross-group commands a
second time.  The other groups drop them as repetitions, and no node notices.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from typing import cast

from bloomish.programs.serving.partitions import cuts
from bloomish.runtime.client.client import RequestFailed
from bloomish.runtime.client.dialer import declared_roles
from bloomish.runtime.evaluate.row_selection import Selection
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.network.node_status import Status, Statuses
from bloomish.runtime.operate.cluster.status_polling import (
    STATUS_TIMEOUT,
    as_operator,
    leader_service_statuses,
)

TABLES = (cuts.LOCKS, cuts.INCURRED, cuts.SEEN, cuts.LOWS)
PAUSE = 0.2
"""Seconds between two looks at the groups.  One look is not enough, because commits go on."""


async def probe_commits(file: ClusterFile, statuses: Statuses, timeout: float | None) -> None:
    """If a group has forgotten commits, say so in the status of the leader of group 0."""
    leaders = {
        role_name(name): name
        for name, service in leader_service_statuses(statuses).items()
        if service.get("commits") and service.get("spans_groups", True)
    }

    async def read(name: str) -> cuts.Tables:
        async with (
            asyncio.timeout(STATUS_TIMEOUT if timeout is None else timeout),
            as_operator(name, cluster=file.directory, tls=file.tls, wait=False) as node,
        ):
            rows = await node.selected([*map(Selection, TABLES)])
            return cast(cuts.Tables, dict(zip(TABLES, rows, strict=True)))

    async def look(roles: list[str]) -> Mapping[str, cuts.Tables]:
        tables = await asyncio.gather(*(read(leaders[role]) for role in roles))
        return dict(zip(roles, tables, strict=True))

    for roles in declared_roles(statuses).values():
        if not leaders.keys() >= {*roles}:
            continue
        with suppress(RequestFailed, OSError):  # a leader that has failed meanwhile shows nothing
            first = await look(roles)
            if cuts.why_forgotten(first, first):
                await asyncio.sleep(PAUSE)
                if why := cuts.why_forgotten(first, await look(roles)):
                    cast(Status, statuses[leaders[roles[0]]])["forgotten_commits"] = why
