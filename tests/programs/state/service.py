"""A service whose instances share state, in a simulation.

The objects of `bloomish.runtime.client.state` run as they are, in virtual time. Their nodes are
those of a simulated cluster, with all its faults.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

from bloomish.analysis.load_with_coordination import load_coordinated
from bloomish.programs import state
from bloomish.programs.book.lib.changed import changed
from bloomish.runtime.client.errors import NodeUnavailable, OutcomeUnknown
from bloomish.runtime.evaluate.evaluator import Row, Tick
from bloomish.runtime.simulation.linearizability.history import HistoryEvent
from bloomish.runtime.simulation.linearizability.linearizable import HistoryVerdict, linearizable
from bloomish.runtime.simulation.linearizability.models import ObjectModel
from bloomish.runtime.simulation.maelstrom.virtual_time import run_in_virtual_time
from bloomish.runtime.simulation.random.fault_rates import FaultRates, draw_faults
from bloomish.runtime.simulation.random.seeded_run import FAULTY_TIME
from bloomish.runtime.simulation.world.fault_schedule import SECOND, parse_schedule
from bloomish.runtime.simulation.world.simulated_cluster import (
    SimulatedCluster,
    cluster_of_target,
)
from bloomish.runtime.simulation.world.simulated_node import SimulatedNode
from bloomish.runtime.simulation.world.world import World
from bloomish.targets.target_spec import TargetSpec
from tests.runtime.simulation.linearizability.histories import history_of

STEP = 0.001
"""Seconds after which clients see what has happened."""


class ServedWorld(World):
    """A world whose outputs have listeners."""

    def __post_init__(self) -> None:
        self.listeners: list[Callable[[str, str, Row, bool], None]] = []
        super().__post_init__()

    def _collect_outputs(self, node: SimulatedNode, tick: Tick) -> None:
        super()._collect_outputs(node, tick)
        for rows_by_name, added in ((tick.removed, False), (tick.events, True), (tick.added, True)):
            for name, rows in rows_by_name.items():
                for row in rows:
                    for listener in tuple(self.listeners):
                        listener(node.name, name, row, added)


class Gone(Exception):
    """The node of a client will never come back, so its instance of the service ends, too."""


class SimulatedClient:
    """Behaves like a `RemoteNode` whose connection is lost when the node crashes."""

    def __init__(self, world: ServedWorld, node: str) -> None:
        self._world = world
        self.address = node
        self._asked: dict[str, asyncio.Future[tuple[str, Row]]] = {}
        self._last = 0
        self.collections = {one.name: one for one in world.nodes[node].member.program.collections}
        world.listeners.append(self._answered)

    def _answered(self, node: str, output: str, row: Row, added: bool) -> None:
        if added and node == self.address and row[0] in self._asked:
            answer = self._asked[str(row[0])]
            if not answer.done():
                answer.set_result((output, row))

    async def ask(
        self,
        question: str,
        *values: Any,
        timeout: float = 10.0,
        repeatable: bool = False,
        read_only: bool = False,
    ) -> Any:
        """Insert a question, and return its answer."""
        node = self._world.nodes[self.address]
        declared = self.collections
        if question not in declared:  # this is not `State`, but one of its structures
            question = question.partition(".")[2]
        self._last += 1
        name = f"{self.address}/{id(self)}/{self._last}"
        answer = self._asked[name] = asyncio.get_running_loop().create_future()
        asked = 0
        try:
            async with asyncio.timeout(timeout):
                while not answer.done():
                    if node.never_returns:
                        raise Gone
                    if asked and asked != node.incarnation and not (repeatable or read_only):
                        raise OutcomeUnknown(f"{question}: the node was restarted")
                    if node.up and asked != node.incarnation:
                        asked = node.incarnation
                        self._world.insert(self.address, question, [(name, *values)])
                    await asyncio.wait({answer}, timeout=0.05)
        except TimeoutError:
            raise (OutcomeUnknown if asked else NodeUnavailable)(f"{question}: no answer") from None
        finally:
            del self._asked[name]
        output, row = answer.result()
        columns = declared[output].columns
        named = {column.name: value for column, value in zip(columns, row, strict=True)}
        return SimpleNamespace(collection=output, **named)

    async def _rows(self, verb: str, view: str, name: str, *range_: object) -> list[Row]:
        assert (verb, *range_) == ("range", None, None, None, False)  # all rows, once
        return [row[1:] for row in self._world.rows(self.address, view) if row[0] == name]


def with_bug(structure: str, difference: str, module: str = "") -> SimulatedCluster:
    """Return a structure with some changed lines, as a simulated cluster with its coordination.

    `module` names the module with these lines, if the structure imports them.
    """
    package = "bloomish.programs.state"
    module = f"{package}.{module}" if module else ""
    cluster = changed(state.__file__, difference, of=structure, module=module)
    spec = TargetSpec(f"{package}.{structure}", coordinate=True)
    return cluster_of_target(load_coordinated(cluster, spec))


Instance = Callable[[Any, int], Awaitable[None]]
"""What an instance of the service does with its node; it also gets its number."""


def serve(
    cluster: SimulatedCluster,
    faults: FaultRates | str,
    seed: int,
    instance: Instance,
    count: int = 6,
) -> ServedWorld:
    """Run instances of a service while faults happen, and return the world when all have ended.

    The text of `faults` is a fault schedule.
    """
    if isinstance(faults, str):
        world = ServedWorld(cluster, seed, planned=parse_schedule(faults, cluster.nodes))
    else:
        drawn = draw_faults(faults, cluster.nodes, FAULTY_TIME, seed)
        world = ServedWorld(cluster, seed, faults, drawn)

    async def drive() -> None:
        loop = asyncio.get_running_loop()
        while True:
            world.run(round(loop.time() * SECOND))
            await asyncio.sleep(STEP)

    async def live(number: int) -> None:
        with suppress(Gone):
            await instance(
                SimulatedClient(world, cluster.nodes[number % len(cluster.nodes)]), number
            )

    async def main() -> None:
        driving = asyncio.create_task(drive())
        await asyncio.gather(*map(live, range(count)))
        driving.cancel()

    run_in_virtual_time(main())
    return world


class Record:
    """A history of what the instances did, for the checker."""

    def __init__(self) -> None:
        self.events: list[HistoryEvent] = []

    def asked(self, f: str, key: Any = None, value: Any = None) -> HistoryEvent:
        """Note that an operation begins.  Its outcome is unknown unless `answered` is called."""
        line = len(self.events)
        self.events.append(HistoryEvent(line, line, "invoke", f, key, value))
        return self.events[-1]

    def answered(self, asked: HistoryEvent, answer: Any = None) -> None:
        """Note that an operation has ended."""
        self.events.append(replace(asked, time=len(self.events), type="ok", value=answer))

    def verdict(self, model: ObjectModel) -> HistoryVerdict:
        """Return whether the objects behaved like those on a single machine."""
        assert sum(event.type == "ok" for event in self.events) > 8
        return linearizable(history_of(self.events), model).verdict
