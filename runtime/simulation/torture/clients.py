"""The clients of a torture run: they ask the cluster, and record questions and answers.

Each client does one operation at a time.  All clients of a node share one connection.  If an answer
does not come in time, or the node dies, the outcome of the operation is unknown (`info`).  The
client then goes on under a new process number, as histories require.
"""

import asyncio
import itertools
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any

from bloomish.runtime.client.client import NodeUnavailable, RemoteNode, RowsRejected, Watch
from bloomish.runtime.operate.cluster.cluster import RunningCluster
from bloomish.runtime.simulation.linearizability.history import EventType, HistoryEvent, HistoryNote
from bloomish.runtime.simulation.torture.load_generator import LoadGenerator, PlannedOperation
from bloomish.runtime.simulation.torture.ops_file import NAMES, OperationsSection

RETRY = 0.05
"""Seconds to wait before connecting again to a node that should be running."""


class UnknownOutcome(Exception):
    """The outcome of an operation is unknown; the text says why."""


class NotExecuted(Exception):
    """An operation was not executed, and never will be."""


@dataclass
class HistoryRecorder:
    """Collects the events of one history, in the order in which they happen."""

    lines: list[HistoryEvent | HistoryNote] = field(default_factory=list)

    def add_note(self, text: str) -> None:
        """Add a remark, such as the beginning of a fault."""
        self.lines.append(HistoryNote(time.monotonic_ns(), text))

    def add_event(
        self,
        process: int,
        type_: EventType,
        operation: PlannedOperation,
        value: Any,
        node: str,
        error: str = "",
    ) -> None:
        """Add the beginning or the end of an operation."""
        self.lines.append(
            HistoryEvent(
                time.monotonic_ns(), process, type_, operation.f, operation.key, value, error, node
            )
        )


@dataclass
class _PendingOperation:
    section: OperationsSection
    f: str
    names: dict[str, Any]
    answer: asyncio.Future[Any]


class SharedConnection:
    """The connection to one node, which all its clients share."""

    def __init__(self, cluster: RunningCluster, node: str, outputs: tuple[str, ...]) -> None:
        self.node = node
        self._cluster = cluster
        self._outputs = outputs
        self._connection: RemoteNode | None = None
        self._connected = asyncio.Event()
        self._pending: dict[int, _PendingOperation] = {}
        self._numbers = itertools.count()

    async def keep_connected(self) -> None:
        """Connect again and again, and hand out the answers, until cancelled."""
        while True:
            await self._cluster.runs(self.node)
            try:
                async with self._cluster.connect(self.node, wait=False) as connection:
                    watches = [
                        await connection.watch(name).tolerate_gaps() for name in self._outputs
                    ]
                    self._connection = connection
                    self._connected.set()
                    async with asyncio.TaskGroup() as group:
                        group.create_task(_raise_on_disconnect(connection))
                        for name, watch in zip(self._outputs, watches, strict=True):
                            group.create_task(self._dispatch_answers(name, watch))
            except* NodeUnavailable as gone:
                # The process has died, but the cluster may not have noticed yet.
                self._on_disconnect(str(gone.exceptions[0]))
                await asyncio.sleep(RETRY)

    def _on_disconnect(self, why: str) -> None:
        self._connection = None
        self._connected.clear()
        for pending in self._pending.values():
            if not pending.answer.done():
                pending.answer.set_exception(UnknownOutcome(why))

    async def _dispatch_answers(self, output: str, watch: Watch[Any]) -> None:
        async for row in watch:
            for pending in tuple(self._pending.values()):
                for pattern in pending.section.mappings[pending.f].answers:
                    if pattern.collection != output or pending.answer.done():
                        continue
                    answer = pattern.extract_answer(row, pending.names)
                    if answer is not None:
                        pending.answer.set_result(answer[0])

    async def wait_until_connected(self) -> None:
        """Wait until the node can be asked."""
        await self._connected.wait()

    async def run_operation(
        self, section: OperationsSection, f: str, names: dict[str, Any], timeout: float
    ) -> Any:
        """Do one operation and return its answer; raise OutcomeUnknown or NotExecuted."""
        number = next(self._numbers)
        answer: asyncio.Future[Any] = asyncio.get_running_loop().create_future()
        self._pending[number] = _PendingOperation(section, f, names, answer)
        try:
            async with asyncio.timeout(timeout):
                if self._connection is None:
                    raise NotExecuted("the node is not connected")
                collection = section.mappings[f].asks.collection
                await self._connection.insert(collection, [section.row(f, names)])
                return await answer
        except RowsRejected as fault:
            raise NotExecuted(str(fault)) from None
        except NodeUnavailable as fault:
            raise UnknownOutcome(str(fault)) from None
        except TimeoutError:
            raise UnknownOutcome(f"no answer within {timeout:g} s") from None
        finally:
            del self._pending[number]
            if answer.done() and not answer.cancelled():
                answer.exception()  # an exception that nobody looks at would be logged


async def _raise_on_disconnect(connection: RemoteNode) -> None:
    """Raise NodeUnavailable when the connection ends, because answers may be lost with it."""
    raise NodeUnavailable(await connection.gone())


@dataclass
class TortureClient:
    """One client: does one operation after the other until it is stopped."""

    load: LoadGenerator
    connection: SharedConnection
    recorder: HistoryRecorder
    numbers: Iterator[int]
    """Process numbers, which all clients of a run share."""
    ids: Iterator[int]
    timeout: float
    answered: Callable[[TortureClient, int], None]
    """Called after every answer, with the time of the invocation."""

    async def run(self, stopped: asyncio.Event) -> None:
        """Do operations until stopped, and wait for the answer of the last one."""
        process = next(self.numbers)
        count = 0
        while not stopped.is_set():
            await self.connection.wait_until_connected()
            count += 1
            if not await self._do_operation(process, count):
                process = next(self.numbers)
                count = 0

    async def _do_operation(self, process: int, count: int) -> bool:
        """Do one operation; return whether the process number can still be used."""
        load = self.load
        node = self.connection.node
        operation = load.next_operation(process)
        names = dict.fromkeys(NAMES) | dict(operation.names)
        names |= {"process": process, "number": count, "id": next(self.ids), "node": node}
        names["key"] = operation.key
        self.recorder.add_event(process, "invoke", operation, operation.value, node)
        begun = time.monotonic_ns()
        try:
            answer = await self.connection.run_operation(
                load.section, operation.f, names, self.timeout
            )
        except UnknownOutcome as why:
            self.recorder.add_event(process, "info", operation, None, node, str(why))
            load.record_unknown_outcome(process, operation)
            return False
        except NotExecuted as why:
            self.recorder.add_event(process, "fail", operation, None, node, str(why))
            return True
        self.recorder.add_event(process, "ok", operation, answer, node)
        load.record_answer(process, operation, answer)
        self.answered(self, begun)
        return True
