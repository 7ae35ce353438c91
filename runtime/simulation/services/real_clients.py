"""The clients of a service on real processes, and the journals of its replicas."""

import asyncio
import random
import time
from collections.abc import Iterator, Sequence, Set
from contextlib import AsyncExitStack, suppress
from dataclasses import replace
from itertools import count, cycle
from typing import Any

from bloomish.ir.service_structure import SERVING
from bloomish.runtime.client.client import RemoteNode
from bloomish.runtime.client.errors import NodeUnavailable, RequestFailed
from bloomish.runtime.client.service.call_encoding import CallAttempts, Signature
from bloomish.runtime.client.service.call_results import Failed, Ok, Refused, SessionLost
from bloomish.runtime.client.service.session_tokens import NEW, Token
from bloomish.runtime.operate.cluster.cluster import RunningCluster
from bloomish.runtime.simulation.services import real_replica_journal
from bloomish.runtime.simulation.services.call_generator import CallGenerator
from bloomish.runtime.simulation.services.call_history import (
    ClientCall,
    ReplicaView,
    ServiceHistory,
)
from bloomish.runtime.simulation.services.clients import RUSH, recorded_answer
from bloomish.runtime.simulation.services.history_checker import HistoryVerdict, check_history
from bloomish.runtime.simulation.services.reference_machine import Machine, MachineCall
from bloomish.runtime.simulation.services.replica_observer import pending_call, round_entries
from bloomish.runtime.simulation.torture.run import TortureSettings
from bloomish.targets.roles_and_nodes import TargetRole

FIRST = 2
"""The log position after the log's first turn.  A complete journal begins there."""
PAUSE = 0.1
"""The average time between two calls of a client.  The judge is too slow for a full load."""
ONE_REPLICA = 2.0
"""Seconds that a replica may take to answer behind a lasting cut, before the next one is tried."""
APPLIED = f"{SERVING}.order.log.applied"
PENDING = f"{SERVING}.pending_call"


class RealAttempts(CallAttempts):
    """Attempts that remember the id of the last request, by which the journal names a query."""

    request = ""
    is_over = False
    """Whether a reply has ended the call, even if with an error."""

    def answer(self, reply: Sequence[Any]) -> Ok[Any] | None:
        self.request = reply[0]
        self.is_over = True
        answer = super().answer(reply)
        self.is_over = answer is not None
        return answer


class RealServiceClients:
    """A service with one log."""

    def __init__(self, groups: Sequence[TargetRole], cluster: RunningCluster, seed: int) -> None:
        role = groups[0]
        assert role.program.service is not None
        self.machine = Machine(role.program, role.externals)
        self._names = [node for group in groups for node in group.nodes]
        self._groups = [group.nodes for group in groups]
        self._cluster = cluster
        self._escrow = role.program.service.escrow
        self._history = ServiceHistory(free=frozenset(role.program.service.free))
        self._chance = random.Random(f"load/{seed}")
        self._inventor = CallGenerator(self.machine, self._chance)
        self._nodes: dict[str, RemoteNode] = {}
        self._events: Iterator[int] = count(1)
        self._asked: dict[str, MachineCall] = {}
        self._queries: dict[str, ClientCall] = {}
        self._turns: dict[int, tuple[float, dict[str, set[Any]]]] = {}
        self._viewed: dict[str, tuple[int, float]] = {}
        self._pending: dict[str, set[Any]] = {}
        self._belief = self.machine.first

    def _running_replicas(self) -> list[str]:
        return [name for name in self._names if self._cluster.members[name].state == "running"]

    async def connect(self, stack: AsyncExitStack) -> None:
        """Connect to each replica, and read its journal from now on."""
        for name in self._names:
            node = self._nodes[name] = await stack.enter_async_context(self._cluster.connect(name))
            if real_replica_journal.needs_journal(self.machine):
                reading = asyncio.create_task(
                    self._read_journal(name, await node.watch(real_replica_journal.JOURNAL))
                )
                stack.callback(reading.cancel)

    async def _read_journal(self, name: str, watch: Any) -> None:
        while True:
            with suppress(RequestFailed):
                async for row in watch:
                    self._record_journal_row(name, *row)
            await asyncio.sleep(PAUSE)
            watch = self._nodes[name].watch(real_replica_journal.JOURNAL)

    async def _read_remaining_journals(self) -> None:
        # Read the journals directly, because their watches may lag behind.
        for name in self._running_replicas():
            rows: list[Any] = await self._nodes[name].contents(real_replica_journal.JOURNAL)
            for row in rows:
                self._record_journal_row(name, *row)

    def _record_journal_row(
        self, node: str, position: int, now: float, kind: str, row: Any
    ) -> None:
        if kind == real_replica_journal.VIEWED:
            self._viewed[row] = position, now
        elif kind == real_replica_journal.PENDING:
            self._pending.setdefault(row[0], set()).add(row[1])
        else:
            self._history.reached.setdefault(position, next(self._events))
            rows = self._turns.setdefault(position, (now, {}))[1].setdefault(kind, set())
            if kind == real_replica_journal.RAN and row not in rows and row[0] not in self._asked:
                for entry in round_entries(
                    self.machine, {}, now, (), [row], ()
                ):  # a timer or a task
                    self._belief = self.machine.run(self._belief, entry.call).state
            rows.add(row)

    async def run_client(
        self, session: int, settings: TortureSettings, stopped: asyncio.Event
    ) -> None:
        """Make one call after the other, often at another replica."""
        rng = self._chance
        token = NEW
        lost = False
        # Repeating a call at one replica uses up its escrow rights.
        rush: list[tuple[MachineCall, str]] = []
        while not stopped.is_set():
            await asyncio.sleep(rng.uniform(0, 2 * PAUSE))
            call = self._inventor.call(self._belief, time.time())
            running = self._running_replicas()
            if call is None or not running:
                continue
            node = rng.choice(running)
            if rush:
                call, node = rush.pop()
            elif call.operation in self._escrow:
                is_small = self._inventor.fits_escrow_share(self._belief, call, len(self._names))
                rush = [(call, node)] * RUSH * is_small
            latest = self.machine.operations[call.operation].kind == "query" and rng.random() < 0.2
            exchange = ClientCall(f"client {session}", call, next(self._events), node, latest)
            outcome = await self._ask(exchange, token, settings.timeout)
            exchange.lost_session = lost
            lost = isinstance(outcome, SessionLost)
            if isinstance(outcome, (Ok, Refused, Failed, SessionLost)):
                token = outcome.token

    async def _ask(self, exchange: ClientCall, token: Token, timeout: float) -> object:
        node = self._nodes[exchange.node]
        call = exchange.call
        signature = Signature(call.operation, node.collections)
        key = f"call {exchange.begin}"
        arguments = signature.arguments_of_row(call.args)
        id = "" if signature.is_query else signature.call_id(key, arguments)
        call = exchange.call = self._asked[id or key] = replace(call, id=id or key)
        self._history.exchanges.append(exchange)
        attempts = RealAttempts(signature, arguments, token, id, False, exchange.latest)
        try:
            outcome: object = await self._retry(exchange, attempts, timeout)
        except RequestFailed as error:
            outcome = error
        exchange.end = next(self._events)
        exchange.logged = time.time()
        exchange.abandoned = attempts.unanswered
        exchange.answer = recorded_answer(self.machine, call, outcome)
        if exchange.answer is not None and call.operation in self._history.free:
            # A client cannot see whether its replica had a majority.
            refusal = self.machine.refusal_of_arguments(call)
            exchange.refused_alone = bool(refusal and exchange.answer.is_explained_by(refusal))
        if signature.is_query and exchange.answer is not None:
            self._queries[attempts.request] = exchange
        elif isinstance(outcome, Ok):
            self._belief = self.machine.run(self._belief, call).state
        return outcome

    async def _retry(self, exchange: ClientCall, attempts: RealAttempts, timeout: float) -> Ok[Any]:
        return await self._nodes[exchange.node].calls.retry(attempts, timeout)

    async def wait_until_recovered(self, clients: int) -> None:
        """Wait until each client has an answer to a call that begins from now on."""
        exchanges = self._history.exchanges
        first = len(exchanges)
        while (
            len({exchange.session for exchange in exchanges[first:] if exchange.answer}) < clients
        ):
            await asyncio.sleep(PAUSE)

    async def wait_until_each_log_answers(self, healthy: Set[str]) -> None:
        """Try the healthy replicas of each group in turn, until one logs an empty command."""
        for group in self._groups:
            for name in cycle(sorted(healthy & {*group})):
                with suppress(RequestFailed):
                    await self._nodes[name].calls.catch_up(ONE_REPLICA)
                    break
                await asyncio.sleep(PAUSE)

    async def _tables_once_no_call_pends(self, name: str) -> tuple[str, int, dict[str, list[Any]]]:
        """Wait until a replica has no pending call, and return its position and its tables."""
        node = self._nodes[name]
        while True:
            with suppress(NodeUnavailable):
                before: Any = await node.contents(APPLIED)
                tables = {table: await node.contents(table) for table in self._belief.tables}
                pending = PENDING in node.collections and await node.contents(PENDING)
                if not pending and before == await node.contents(APPLIED):
                    return name, before[0][0], tables
            await asyncio.sleep(PAUSE)

    def judge_history(self, history: ServiceHistory) -> HistoryVerdict:
        """Judge a history that the method `history` has returned."""
        return check_history(self.machine, history)

    async def collect_history(self) -> ServiceHistory | None:
        """Wait for quiescence, and return the history; None if the journals are incomplete."""
        history = self._history
        running = self._running_replicas()
        history.bases = [await self._tables_once_no_call_pends(name) for name in running]
        await self._read_remaining_journals()
        positions = sorted(self._turns)
        if positions and len(positions) != positions[-1] - FIRST + 1:
            return None
        for position, (agreed, rows) in self._turns.items():
            kinds = (
                real_replica_journal.BUNDLED,
                real_replica_journal.RAN,
                real_replica_journal.SKIPPED,
                real_replica_journal.RESULT,
            )
            found = (sorted(rows.get(kind, ()), key=lambda row: row[0]) for kind in kinds)
            history.log[position] = round_entries(self.machine, self._asked, agreed, *found)
        for request, exchange in self._queries.items():
            if request in self._viewed:
                pending = sorted(self._pending.get(request, ()), key=lambda row: row[0])
                calls = tuple(pending_call(self._asked, row) for row in pending)
                position, now = self._viewed[request]
                exchange.sight = ReplicaView(position, calls, now)
            else:  # the call has failed, or its replica was killed just then
                history.exchanges.remove(exchange)
        if len(running) < len(self._names):
            gone = (exchange for exchange in history.exchanges if exchange.node not in running)
            history.lost = {
                exchange.call.id: exchange.call
                for exchange in gone
                if exchange.call.operation in history.free
            }
        return history
