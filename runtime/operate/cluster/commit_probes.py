"""Compares the groups of a partitioned service, so that `bloomish status` sees what nodes miss.

A group that was founded anew, or that runs with older disks, numbers its cross-group commands a
second time.  The other groups drop them as repetitions.  A disk of a discarded history may even
have the right numbers.  Then only the commit journals differ: see `partitions/forks.py` and
`partitions/older_disks.py`.
"""

import asyncio
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import cast

from bloomish.ir.errors import Message
from bloomish.programs.serving.partitions import cuts, forks, older_disks, tears
from bloomish.runtime.client.dialer import declared_roles
from bloomish.runtime.client.errors import NodeUnavailable, RequestFailed
from bloomish.runtime.evaluate.row_selection import Comparison, Selection
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.network.node_status import Status, Statuses
from bloomish.runtime.operate.cluster.status_polling import (
    STATUS_TIMEOUT,
    as_operator,
    leader_service_statuses,
)
from bloomish.runtime.operate.stuck_commits import DISMISSALS

TABLES = (cuts.LOCKS, cuts.INCURRED, cuts.SEEN, cuts.LOWS)
PAUSE = 0.2
"""Seconds between two looks at the groups.  One look is not enough, because commits go on."""
JOURNAL_TIMEOUT = 30.0
"""Seconds that a leader which has just answered may take to send its commit journal."""
SHOWN = 5
"""How many forgotten commits of a group are named."""
SKEW = 10.0
"""Seconds by which the time of a commit may be ahead of a node's clock."""


async def probe_commits(file: ClusterFile, statuses: Statuses, timeout: float | None) -> None:
    """Add to the statuses of the leaders what a comparison of their commits shows."""
    leaders = {
        role_name(name): cast(Status, statuses[name])
        for name, service in leader_service_statuses(statuses).items()
        if service.get("commits") and service.get("spans_groups", True)
    }
    for roles in declared_roles(statuses).values():
        if not leaders.keys() >= {*roles}:
            continue
        if len({leaders[role].get("identity") for role in roles}) > 1:
            continue  # a disk of another cluster has a finding of its own
        groups = _Groups(file, {role: leaders[role] for role in roles}, timeout)
        try:
            await _compare(groups, roles[0], _time_since_last_start(statuses, roles), leaders)
        except NodeUnavailable, OSError:
            leaders[roles[0]]["uncompared_groups"] = [*roles]
        except RequestFailed as refusal:
            leaders[roles[0]]["uncompared_groups"] = [*roles]
            leaders[roles[0]]["refused_comparison"] = Message.of(refusal).what


async def _compare(
    groups: _Groups, first_role: str, uptime: float, leaders: Mapping[str, Status]
) -> None:
    """Compare the cross-group commands of one service's groups, and then their journals."""
    why, first = "", await groups.debts()
    if cuts.why_forgotten(first, first):
        await asyncio.sleep(PAUSE)
        if why := cuts.why_forgotten(first, await groups.debts()):
            leaders[first_role]["forgotten_commits"] = why
    if why and cuts.why_unpaid(first):
        return
    if await _compare_journals(groups, uptime, leaders):
        leaders[first_role].pop("forgotten_commits", None)  # the journals name the group


async def _compare_journals(groups: _Groups, uptime: float, leaders: Mapping[str, Status]) -> bool:
    """Add to the statuses of the leaders which commits they lack.  Return whether any does."""
    # A disk is swapped only at a start, so later commits cannot show that.  That saves reading the
    # journals of a busy service.  The whole journals then confirm what the early commits show.
    early = await groups.journals(uptime - SKEW)
    suspected = {commit.attempt for commit in older_disks.forgotten_commits([*early], early)}
    if not (suspected or forks.discarded_groups(early)):
        return False
    whole = await groups.journals()
    if discarded := forks.discarded_groups(whole):
        for role, others in discarded.items():
            leaders[role]["forked_from"] = sorted(others)
        return True
    forgotten = older_disks.forgotten_commits([*whole], whole)
    roles = {commit.role for commit in forgotten if commit.attempt in suspected}
    for role in roles:
        own = [commit for commit in forgotten if commit.role == role]
        leaders[role]["unlisted_commits"] = {
            "count": len(own),
            "groups": sorted({other for commit in own for other in commit.other_groups}),
            "oldest": [f"{one.summary.operation} {one.attempt.id}" for one in own[:SHOWN]],
        }
    return bool(roles)


def _time_since_last_start(statuses: Statuses, roles: Sequence[str]) -> float:
    replicas = (status for name, status in statuses.items() if role_name(name) in roles)
    return min(one.get("uptime_seconds", 0.0) for one in replicas if not isinstance(one, str))


class _Groups:
    """Reads some tables at the leader of each group."""

    def __init__(
        self, file: ClusterFile, leaders: Mapping[str, Status], timeout: float | None
    ) -> None:
        self._file, self._leaders, self._timeout = file, leaders, timeout

    async def debts(self) -> dict[str, cuts.Tables]:
        """Return the `TABLES` of each group."""
        return await self._look(lambda leader: map(Selection, TABLES), STATUS_TIMEOUT)

    async def journals(self, age: float | None = None) -> dict[str, cuts.Tables]:
        """Return the journals, with what explains their gaps.

        With an `age`, leave out the younger commits, and the dismissals, which take long to find.
        """

        def selections(leader: Status) -> Iterator[Selection]:
            tests: tuple[Comparison, ...] = ()
            if age is not None and (clock := leader.get("clock")):
                now = max(clock["time"], clock["agreed"] or 0.0) + clock["set_back"]
                tests = (Comparison(tears.JOURNAL_TIME, "<=", now - age),)
            for table in (*forks.TABLES, *older_disks.TABLES):
                yield Selection(table, tests if table == tears.JOURNAL else ())
            if age is None:
                yield DISMISSALS

        return await self._look(selections, JOURNAL_TIMEOUT)

    async def _look(
        self, selections: Callable[[Status], Iterable[Selection]], seconds: float
    ) -> dict[str, cuts.Tables]:
        file = self._file

        async def read(leader: Status) -> cuts.Tables:
            async with (
                asyncio.timeout(seconds if self._timeout is None else self._timeout),
                as_operator(
                    leader["address"], cluster=file.directory, tls=file.tls, wait=False
                ) as node,
            ):
                # Stored rules may keep no journal.
                known = [one for one in selections(leader) if one.collection in node.collections]
                found = zip(known, await node.selected(known), strict=True)
                return cast(cuts.Tables, {one.collection: rows for one, rows in found})

        tables = await asyncio.gather(*map(read, self._leaders.values()))
        return dict(zip(self._leaders, tables, strict=True))
