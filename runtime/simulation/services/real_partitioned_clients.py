"""The clients of a partitioned service on real processes.

On real processes, the order of calls across the logs of two groups is unknown.  So the run is
judged only by searching for a serial order.  Clients repeat a call until it has an answer, which
keeps that search short.
"""

import asyncio
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Any

from bloomish.ir.errors import BloomishError
from bloomish.ir.service_structure import SERVING
from bloomish.runtime.client.errors import NodeUnavailable
from bloomish.runtime.client.service.call_results import Ok
from bloomish.runtime.client.service.service_caller import LONGEST
from bloomish.runtime.operate.cluster.cluster import RunningCluster
from bloomish.runtime.simulation.services import real_replica_journal
from bloomish.runtime.simulation.services.call_history import (
    ClientCall,
    LoggedCall,
    ServiceHistory,
    Tables,
)
from bloomish.runtime.simulation.services.history_checker import HistoryVerdict, make_verdict
from bloomish.runtime.simulation.services.partition_log_merging import (
    UNFINISHED,
    call_from_row,
    merged_replica_tables,
)
from bloomish.runtime.simulation.services.real_clients import (
    APPLIED,
    FIRST,
    PAUSE,
    RealAttempts,
    RealServiceClients,
)
from bloomish.runtime.simulation.services.serializability import check_strict_serializability
from bloomish.targets.roles_and_nodes import TargetRole

MICROSECONDS = 1_000_000


def _event_counter() -> Iterator[int]:
    """Yield rising numbers for events: the time of day, which the nodes share, in microseconds."""
    last = 0
    offset = time.time() - time.monotonic()
    while True:
        yield (last := max(last + 1, round((time.monotonic() + offset) * MICROSECONDS)))


class RealPartitionedClients(RealServiceClients):
    """A service with a log in each group."""

    def __init__(self, groups: Sequence[TargetRole], cluster: RunningCluster, seed: int) -> None:
        super().__init__(groups, cluster, seed)
        if self.machine.copied:
            raise BloomishError(
                "`torture` cannot see which copies of the copied tables a call has read",
                fix="run `bloomish sim`, or torture the service without `copied`",
            )
        self._history.is_partitioned = True
        self._events = _event_counter()
        self._group_of = {node: role.name for role in groups for node in role.nodes}
        self._positions: dict[str, set[int]] = {}
        self._ran: set[tuple[str, int, str]] = set()

    def _record_journal_row(
        self, node: str, position: int, now: float, kind: str, row: Any
    ) -> None:
        history = self._history
        group = self._group_of[node]
        if kind == real_replica_journal.TURN:
            self._positions.setdefault(group, set()).add(position)
        elif (call := call_from_row(self.machine, row, now)) is None:
            return
        elif self.machine.operations[call.operation].kind == "query":
            history.record_query_time(call)
        elif (group, position, call.id) not in self._ran:
            self._ran.add((group, position, call.id))
            number = len(history.log) + 1
            history.log[number] = (LoggedCall(call, now),)
            history.begun[number] = int(now * MICROSECONDS)
            history.reached[number] = next(self._events)
            if call.id not in self._asked:  # a timer or a task
                self._belief = self.machine.run(self._belief, call).state

    async def _retry(self, exchange: ClientCall, attempts: RealAttempts, timeout: float) -> Ok[Any]:
        end = time.monotonic() + LONGEST
        while True:
            try:
                return await super()._retry(exchange, attempts, timeout)
            except NodeUnavailable:
                if attempts.is_over or time.monotonic() + timeout > end:
                    raise
            exchange.node = self._chance.choice(self._running_replicas() or self._names)

    async def _settled_group_tables(self) -> list[dict[str, Tables]] | None:
        """Return the tables of each group's replicas.

        Return None if a replica lags behind, or if a commit is still open.
        """
        running = self._running_replicas()
        found = []
        for group in self._groups:
            nodes = {name: self._nodes[name] for name in group if name in running}
            furthest = max([await node.contents(APPLIED) for node in nodes.values()], default=[])
            tables: dict[str, Tables] = {}
            for name, node in nodes.items():
                unfinished = [await node.contents(f"{SERVING}.{table}") for table in UNFINISHED]
                if any(unfinished) or await node.contents(APPLIED) < furthest:
                    return None
                tables[name] = {table: await node.contents(table) for table in self._belief.tables}
            found.append(tables)
        return found if all(found) else None

    async def collect_history(self) -> ServiceHistory | None:
        history = self._history
        while not history.bases:
            with suppress(NodeUnavailable):
                event = next(self._events)
                tables = await self._settled_group_tables()
                history.quiescent_at = event
                if real_replica_journal.needs_journal(self.machine):
                    await self._read_remaining_journals()
                if tables is not None and tables == await self._settled_group_tables():
                    history.bases += (
                        (node, 0, rows) for node, rows in merged_replica_tables(tables)
                    )
            await asyncio.sleep(0 if history.bases else PAUSE)
        history.has_whole_log = real_replica_journal.needs_journal(self.machine)
        has_gap = any(len(seen) != max(seen) - FIRST + 1 for seen in self._positions.values())
        return None if has_gap else history

    def judge_history(self, history: ServiceHistory) -> HistoryVerdict:
        findings, decided = check_strict_serializability(self.machine, history)
        logged = (entry.call for entries in history.log.values() for entry in entries)
        done = (call.operation for call in logged if call.id not in self._asked)
        return make_verdict(self.machine, history, findings, decided, done)
