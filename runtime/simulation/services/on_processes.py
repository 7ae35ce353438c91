"""A torture run of a service: clients call real replicas under faults, and one machine judges."""

from __future__ import annotations

import asyncio
import random
import tempfile
import time
from collections.abc import Sequence
from contextlib import AsyncExitStack, suppress
from dataclasses import replace
from functools import partial
from itertools import count
from pathlib import Path
from typing import Any

from bloomish.analysis.load import load_target
from bloomish.ir.service import SERVING
from bloomish.runtime.client.client import RemoteNode
from bloomish.runtime.client.errors import NodeUnavailable, RequestFailed
from bloomish.runtime.cluster.cluster import RunningCluster
from bloomish.runtime.network.cluster_file import located
from bloomish.runtime.service.answers import Failed, Ok, Refused, SessionLost
from bloomish.runtime.service.tokens import NEW, Token
from bloomish.runtime.service.wire import Attempts, Signature
from bloomish.runtime.simulation.services import journal
from bloomish.runtime.simulation.services.clients import answer_of
from bloomish.runtime.simulation.services.history import Exchange, ServiceHistory, Sight
from bloomish.runtime.simulation.services.invent import Inventor
from bloomish.runtime.simulation.services.judge import judge
from bloomish.runtime.simulation.services.machine import Call, Machine
from bloomish.runtime.simulation.services.replicas import entries_of, pending_call
from bloomish.runtime.simulation.torture.process_faults import inject_faults
from bloomish.runtime.simulation.torture.proxy_network import ProxyNetwork
from bloomish.runtime.simulation.torture.run import TortureResult, TortureSettings, run_torture
from bloomish.targets.roles import Role, roles
from bloomish.targets.spec import TargetSpec

FIRST = 2
"""The position after the first turn."""
PAUSE = 0.1
"""The average time between two calls of a client.  The judge is too slow for a full load."""


async def torture_services(settings: TortureSettings, seed: int) -> TortureResult:
    """Run a cluster with services under faults, and judge each service."""
    declared = settings.declared
    with tempfile.TemporaryDirectory(prefix="bloomish-journal-") as folder:
        file = Path(folder) / "journaled_cluster.py"
        text = located(declared.spec.text, Path.cwd())
        file.write_text(
            f"from {journal.__name__} import journaled\n\ncluster = journaled({text!r})\n"
        )
        journaled = roles(load_target(TargetSpec(str(file))), declared.nodes)
        work = partial(_work, settings, seed)
        return await run_torture(replace(settings, declared=journaled), seed, work)


async def _work(
    settings: TortureSettings,
    seed: int,
    outcome: TortureResult,
    cluster: RunningCluster,
    network: ProxyNetwork,
) -> None:
    begun = time.monotonic()
    services = [_Service(r, cluster, seed) for r in settings.declared.roles if r.program.service]
    stopped = asyncio.Event()
    async with AsyncExitStack() as stack:
        for service in services:
            await service.connect(stack)
        working = asyncio.gather(
            *(one.client(n, settings, stopped) for one in services for n in range(settings.clients))
        )
        try:
            await inject_faults(outcome.schedule, cluster, network, lambda text: None)
            healed = time.monotonic()
            async with asyncio.timeout(settings.recovery):
                for service in services:
                    await service.recovered(settings.clients)
                outcome.recovered = time.monotonic() - healed
            await asyncio.sleep(begun + settings.seconds - time.monotonic())
            stopped.set()
            async with asyncio.timeout(settings.recovery):
                await working
                histories = [await service.history() for service in services]
        except TimeoutError:
            problem = (
                f"a service did not recover within {settings.recovery:g} s after the last fault"
            )
            return outcome.problems.append(problem)
        finally:
            working.cancel()
            with suppress(asyncio.CancelledError):
                await working
            outcome.seconds = time.monotonic() - begun
    for service, history in zip(services, histories, strict=True):
        _judge(service.machine, history, outcome)


def _judge(machine: Machine, history: ServiceHistory | None, outcome: TortureResult) -> None:
    if history is None:
        return outcome.undecided.append("kills have left a gap in the journal of the log")
    verdict = judge(machine, history)
    for exchange in history.exchanges:
        kind = "ok" if exchange.answer else "info"
        outcome.counts[kind] = outcome.counts.get(kind, 0) + 1
    outcome.problems += (f"{one.promise}: {one.text}" for one in verdict.findings[:10])
    outcome.untested += (name for name in machine.operations if name not in verdict.succeeded)
    if not verdict.decided:
        outcome.undecided.append("the search for a linearization has reached its limit")


class _Attempts(Attempts):
    """Attempts that remember the name of the last request, which is a query's in the journal."""

    request = ""

    def answer(self, reply: Sequence[Any]) -> Ok[Any] | None:
        self.request = reply[0]
        return super().answer(reply)


class _Service:
    """The clients of one service, and the journals of its replicas."""

    def __init__(self, role: Role, cluster: RunningCluster, seed: int) -> None:
        assert role.program.service is not None
        self.machine = Machine(role.program, role.externals)
        self._names, self._cluster = role.nodes, cluster
        self._history = ServiceHistory(free=frozenset(role.program.service.free))
        self._chance = random.Random(f"load/{seed}")
        self._inventor = Inventor(self.machine, self._chance)
        self._nodes: dict[str, RemoteNode] = {}
        self._events = count(1)
        self._asked: dict[str, Call] = {}
        self._queries: dict[str, Exchange] = {}
        self._turns: dict[int, tuple[float, dict[str, set[Any]]]] = {}
        self._viewed: dict[str, tuple[int, float]] = {}
        self._pending: dict[str, set[Any]] = {}
        self._belief = self.machine.first

    def _running(self) -> list[str]:
        return [name for name in self._names if self._cluster.members[name].state == "running"]

    async def connect(self, stack: AsyncExitStack) -> None:
        """Connect to each replica, and read its journal from now on."""
        for name in self._names:
            node = self._nodes[name] = await stack.enter_async_context(self._cluster.connect(name))
            reading = asyncio.create_task(self._read(node, await node.watch(journal.JOURNAL)))
            stack.callback(reading.cancel)

    async def _read(self, node: RemoteNode, watch: Any) -> None:
        while True:
            with suppress(RequestFailed):
                async for row in watch:
                    self._note(*row)
            await asyncio.sleep(PAUSE)
            watch = node.watch(journal.JOURNAL)

    def _note(self, position: int, now: float, kind: str, row: Any) -> None:
        if kind == journal.VIEWED:
            self._viewed[row] = position, now
        elif kind == journal.PENDING:
            self._pending.setdefault(row[0], set()).add(row[1])
        else:
            self._history.reached.setdefault(position, next(self._events))
            rows = self._turns.setdefault(position, (now, {}))[1].setdefault(kind, set())
            if kind == journal.RAN and row not in rows and row[0] not in self._asked:
                for entry in entries_of(self.machine, {}, now, (), [row], ()):  # a timer or a task
                    self._belief = self.machine.run(self._belief, entry.call).state
            rows.add(row)

    async def client(self, session: int, settings: TortureSettings, stopped: asyncio.Event) -> None:
        """Make one call after the other, often at another replica."""
        chance, token, lost = self._chance, NEW, False
        while not stopped.is_set():
            await asyncio.sleep(chance.uniform(0, 2 * PAUSE))
            call, running = self._inventor.call(self._belief, time.time()), self._running()
            if call is None or not running:
                continue
            latest = (
                self.machine.operations[call.operation].kind == "query" and chance.random() < 0.2
            )
            exchange = Exchange(
                f"client {session}", call, next(self._events), chance.choice(running), latest
            )
            outcome = await self._ask(exchange, token, settings.patience)
            exchange.lost_session, lost = lost, isinstance(outcome, SessionLost)
            if isinstance(outcome, (Ok, Refused, Failed, SessionLost)):
                token = outcome.token

    async def _ask(self, exchange: Exchange, token: Token, patience: float) -> object:
        node, call = self._nodes[exchange.node], exchange.call
        signature, key = Signature(call.operation, node.collections), f"call {exchange.begin}"
        arguments = signature.arguments(call.args, {})
        id = "" if signature.is_query else signature.id_of(key, arguments)
        call = exchange.call = self._asked[id or key] = replace(call, id=id or key)
        self._history.exchanges.append(exchange)
        attempts = _Attempts(signature, arguments, token, id, False, exchange.latest)
        try:
            outcome: object = await node.calls.retry(attempts, patience)
        except RequestFailed as error:
            outcome = error
        exchange.end, exchange.logged = next(self._events), time.time()
        exchange.abandoned = attempts.unanswered
        exchange.answer = answer_of(self.machine, call, outcome)
        if signature.is_query and exchange.answer is not None:
            self._queries[attempts.request] = exchange
        elif isinstance(outcome, Ok):
            self._belief = self.machine.run(self._belief, call).state
        return outcome

    async def recovered(self, clients: int) -> None:
        """Wait until each client has an answer to a call that begins from now on."""
        exchanges = self._history.exchanges
        first = len(exchanges)
        while len({one.session for one in exchanges[first:] if one.answer}) < clients:
            await asyncio.sleep(PAUSE)

    async def _base(self, name: str) -> tuple[str, int, dict[str, list[Any]]]:
        """Wait until a replica has no pending call, and return its position and its tables."""
        node, applied = self._nodes[name], f"{SERVING}.order.log.applied"
        while True:
            with suppress(NodeUnavailable):
                before: Any = await node.contents(applied)
                tables = {table: await node.contents(table) for table in self._belief.tables}
                pending = await node.contents(f"{SERVING}.live")
                if not pending and before == await node.contents(applied):
                    return name, before[0][0], tables
            await asyncio.sleep(PAUSE)

    async def history(self) -> ServiceHistory | None:
        """Wait for rest, and return the history; None if the journals lack a part of the log."""
        history, running = self._history, self._running()
        history.bases = [await self._base(name) for name in running]
        for name in running:  # a watch may lag behind
            for row in await self._nodes[name].contents(journal.JOURNAL):
                self._note(*row)  # type: ignore[arg-type]
        positions = sorted(self._turns)
        if positions and len(positions) != positions[-1] - FIRST + 1:
            return None
        for position, (agreed, rows) in self._turns.items():
            kinds = (journal.BUNDLED, journal.RAN, journal.SKIPPED, journal.RESULT)
            found = (sorted(rows.get(kind, ()), key=lambda row: row[0]) for kind in kinds)
            history.log[position] = entries_of(self.machine, self._asked, agreed, *found)
        for request, exchange in self._queries.items():
            if request in self._viewed:
                pending = sorted(self._pending.get(request, ()), key=lambda row: row[0])
                calls = tuple(pending_call(self._asked, row) for row in pending)
                position, now = self._viewed[request]
                exchange.sight = Sight(position, calls, now)
            else:  # it has failed, or its replica was killed at that moment
                history.exchanges.remove(exchange)
        if len(running) < len(self._names):
            gone = (one for one in history.exchanges if one.node not in running)
            history.lost = {
                one.call.id: one.call for one in gone if one.call.operation in history.free
            }
        return history
