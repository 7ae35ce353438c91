"""Compares the groups of a partitioned service, so that `bloomish status` sees what nodes miss.

A group that was founded anew, or that runs with older disks, numbers its cross-group commands a
second time.  The other groups drop them as repetitions.  A disk of a discarded history may even
have the right numbers.  Then only the commit journals differ: see `partitions/forks.py`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import cast

from bloomish.programs.serving.partitions import cuts, forks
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
JOURNAL_TIMEOUT = 30.0
"""Seconds that a leader which has just answered may take to send its commit journal."""


async def probe_commits(file: ClusterFile, statuses: Statuses, timeout: float | None) -> None:
    """Add to the statuses of the leaders what a comparison of their commits shows."""
    leaders = {
        role_name(name): name
        for name, service in leader_service_statuses(statuses).items()
        if service.get("commits") and service.get("spans_groups", True)
    }

    async def read(name: str, tables: Sequence[str], seconds: float) -> cuts.Tables:
        async with (
            asyncio.timeout(seconds if timeout is None else timeout),
            as_operator(name, cluster=file.directory, tls=file.tls, wait=False) as node,
        ):
            # An earlier release has no journal.
            known = [table for table in tables if table in node.collections]
            rows = await node.selected([*map(Selection, known)])
            return cast(cuts.Tables, dict(zip(known, rows, strict=True)))

    async def look(
        roles: list[str], tables: Sequence[str] = TABLES, seconds: float = STATUS_TIMEOUT
    ) -> Mapping[str, cuts.Tables]:
        found = await asyncio.gather(*(read(leaders[role], tables, seconds) for role in roles))
        return dict(zip(roles, found, strict=True))

    for roles in declared_roles(statuses).values():
        if not leaders.keys() >= {*roles}:
            continue
        with suppress(RequestFailed, OSError):  # a leader that has failed meanwhile shows nothing
            first = await look(roles)
            if cuts.why_forgotten(first, first):
                await asyncio.sleep(PAUSE)
                if why := cuts.why_forgotten(first, await look(roles)):
                    cast(Status, statuses[leaders[roles[0]]])["forgotten_commits"] = why
                    continue
            if any(map(cuts.has_had_debts, first.values())):
                journals = await look(roles, forks.TABLES, JOURNAL_TIMEOUT)
                for role, others in forks.discarded_groups(journals).items():
                    cast(Status, statuses[leaders[role]])["forked_from"] = sorted(others)
