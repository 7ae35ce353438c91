"""Runs the copies of a cluster's stores until no row is on its way.

The nodes run in this process, on loopback, with the rules in their stores.  No client can reach
them, and the user's timers stand still.  So the cluster only finishes what it has begun.

A seal needs help.  It repeats a lost row only after the end of its part, so the drain delivers such
rows.  And a seal that the new plan lacks gets its ends, so that its held requests are answered.
"""

import asyncio
import socket
import time
from collections import Counter
from collections.abc import AsyncIterator, Iterator, Mapping, Sequence, Set
from contextlib import AsyncExitStack, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from secrets import token_hex

from bloomish import ir
from bloomish.ir.errors import BloomishError, pluralize
from bloomish.ir.seal_ends import is_inserted_end
from bloomish.runtime.client.errors import NodeUnavailable, RequestFailed
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_status import Status
from bloomish.runtime.node.embedded_node import JoinedNode
from bloomish.runtime.node.replica.program_versions import Version
from bloomish.runtime.node.startup import NodeOptions
from bloomish.runtime.operate.cluster.quiescence import QuiescenceDetector
from bloomish.runtime.operate.migration.held_rows import count_held, holding_tables
from bloomish.runtime.operate.migration.seal_conversion import HOLDING, seal_table_kind
from bloomish.runtime.store.schema_compatibility import durable_tables
from bloomish.targets.roles_and_nodes import Roles, TargetRole

LOOPBACK = "127.0.0.1"
QUIET = 0.3
"""For how many seconds all nodes must have been idle."""
POLL = 0.05


@dataclass(frozen=True)
class Drain:
    """The stores in `folder`.  `written` has the roles without their coordination."""

    file: ClusterFile
    folder: Path
    written: Roles
    stored: Mapping[str, Version]
    """The rules of each node that has a store."""
    keeps_seals: bool
    """Whether the new plan has a seal."""
    timeout: float

    @property
    def absent(self) -> Set[str]:
        """The nodes without a store."""
        return {*self.written.nodes} - self.stored.keys()

    async def run(self) -> Counter[tuple[str, str]]:
        """Start the nodes, wait until they hold no row, and stop them.

        Return how many rows each node has lost by that stop, for each of the user's tables.
        """
        async with AsyncExitStack() as stack:
            nodes = await self._start(stack)
            await self._wait(nodes)
            delivered: set[tuple[str, Row]] = set()
            while await _deliver_lost_rows(nodes, delivered):
                await self._wait(nodes)
            if not self.keeps_seals and await _end_seals(nodes):
                await self._wait(nodes)
            lost = Counter[tuple[str, str]]()
            for name, node in nodes.items():
                own = {one.name for one in self.written.role_of_node(name).program.collections}
                for table in node.rules.collections:
                    if table.kind == "table" and not table.durable and table.name in own:
                        lost[name, table.name] = len(await node.contents(table.name))
            return +lost

    async def _start(self, stack: AsyncExitStack) -> dict[str, _DrainingNode]:
        listeners = {name: stack.enter_context(socket.socket()) for name in self.written.nodes}
        for listener in listeners.values():  # the port of an absent node refuses connections
            listener.bind((LOOPBACK, 0))
        addresses = {name: listener.getsockname() for name, listener in listeners.items()}
        file = replace(self.file, nodes=addresses, tls=None, path=None, secret=token_hex(16))
        file = replace(file, spec=self.written.spec)  # so no node compares or adopts a plan
        roles = replace(self.written, roles=tuple(map(self._stored_role, self.written.roles)))
        nodes = {}
        for name, version in self.stored.items():
            listeners[name].listen()
            options = NodeOptions(self.folder, is_drained=True)
            nodes[name] = _DrainingNode(file, name, options, listeners[name], (roles, version))
            stack.push_async_callback(nodes[name].close)
        await asyncio.gather(*(node.open() for node in nodes.values()))
        return nodes

    def _stored_role(self, role: TargetRole) -> TargetRole:
        """Return a role with its stored rules.  A replicated node runs alone."""
        role = replace(role, groups={})
        for version in (self.stored[name] for name in role.nodes if name in self.stored):
            return replace(role, program=version.program, externals=version.externals)
        return role

    async def _wait(self, nodes: Mapping[str, _DrainingNode]) -> None:
        detector = QuiescenceDetector(QUIET)
        obstacle = "its nodes do not answer"
        with suppress(TimeoutError):
            async with asyncio.timeout(self.timeout):
                while True:
                    await asyncio.sleep(POLL)
                    with suppress(NodeUnavailable, RequestFailed):  # a log may switch its version
                        asked = time.monotonic()
                        statuses = {name: await node.status() for name, node in nodes.items()}
                        is_idle = detector.is_quiescent(statuses, asked, time.monotonic())
                        obstacle = "; ".join(
                            [text async for text in self._obstacles(nodes, statuses)]
                        )
                        if is_idle and not obstacle:
                            return
                    for node in nodes.values():
                        node.require_running()
        raise BloomishError(
            f"the cluster is not drained after {self.timeout:g} s: {obstacle or 'it is busy'}",
            fix="nothing has changed. If it has much to do, raise `--timeout`. Otherwise start it "
            "with its old data, and repair what `bloomish status` reports",
        )

    async def _obstacles(
        self, nodes: Mapping[str, _DrainingNode], statuses: Mapping[str, Status]
    ) -> AsyncIterator[str]:
        for name, node in nodes.items():
            status = statuses[name]
            if peers := sorted({*status["unacknowledged"]} - self.absent):
                yield f"{name} has messages for {', '.join(peers)}"
            if any(log["behind"] or not log["quorum"] for log in status["logs"]):
                yield f"{name} does not follow its log"
            for table in holding_tables(node.rules, self.written.role_of_node(name).program):
                if count := count_held(await node.contents(table), self.absent):
                    yield f"{name} has {pluralize(count, 'row')} in {table}"


class _DrainingNode(JoinedNode):
    """A node whose rules and channels the drain can reach."""

    def __init__(
        self,
        file: ClusterFile,
        name: str,
        options: NodeOptions,
        listener: socket.socket,
        loaded: tuple[Roles, Version],
    ) -> None:
        super().__init__(file, name, options, listener)
        self._loaded = loaded

    async def _load_program(self, options: NodeOptions) -> tuple[Roles, Version]:
        return self._loaded

    @property
    def rules(self) -> ir.Program:
        assert self._node is not None
        return self._node.program

    def require_running(self) -> None:
        if self._running.done():
            raise BloomishError(f"{self._name} has stopped: {self._running.result()}")

    async def deliver(self, channel: str, rows: Sequence[Row]) -> None:
        """Let rows arrive on a channel."""

        async def put() -> None:
            assert self._node is not None
            self._node.evaluator.insert(channel, rows)
            self._node.loop.on_insert(channel, rows)

        await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(put(), self._thread.loop))

    def seal_tables(self, *kinds: str) -> Iterator[ir.Collection]:
        tables = durable_tables(self.rules).values()
        return (table for table in tables if seal_table_kind(table.name) in kinds)


async def _deliver_lost_rows(
    nodes: Mapping[str, _DrainingNode], delivered: set[tuple[str, Row]]
) -> bool:
    """Give each seal the rows that only their producer has.  Return whether there were any."""
    before = len(delivered)
    for producer, node in nodes.items():
        for table in node.seal_tables("sent"):
            path = table.name.removesuffix(".sent")
            sent = await node.contents(table.name)
            for consumer in sorted({str(row[0]) for row in sent} & nodes.keys()):
                if _columns(node, table.name) != _columns(nodes[consumer], f"{path}.kept"):
                    raise BloomishError(
                        f"{producer} and {consumer} have different plans for {path}",
                        fix="nothing has changed. Use stores that have run together",
                    )
                kept = {*await nodes[consumer].contents(f"{path}.kept")}
                own = ((producer, *row[1:]) for row in sent if row[0] == consumer)
                lost = {(path, (consumer, *row)) for row in own if row not in kept} - delivered
                if lost:
                    await nodes[consumer].deliver(f"{path}.item", [row for _, row in lost])
                    delivered |= lost
    return len(delivered) > before


def _columns(node: _DrainingNode, table: str) -> list[str]:
    """Return the columns of a seal's table, apart from the first, which names a peer."""
    found = durable_tables(node.rules).get(table)
    return [column.name for column in found.columns[1:]] if found else []


async def _end_seals(nodes: Mapping[str, _DrainingNode]) -> bool:
    """End each part of which some seal holds a row.  Return whether there was one."""
    held = [
        dict(zip((column.name for column in table.columns), row, strict=True))
        for node in nodes.values()
        for table in node.seal_tables(*HOLDING)
        for row in await node.contents(table.name)
    ]
    for node in nodes.values():
        for end in filter(is_inserted_end, node.rules.collections):
            names = [column.name for column in end.columns]
            parts = {tuple(row[name] for name in names) for row in held if row.keys() >= {*names}}
            if parts:
                await node.insert(end.name, [*parts])
    return bool(held)
