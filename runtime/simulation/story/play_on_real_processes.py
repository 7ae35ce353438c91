"""Plays a story on real processes, with only those faults that real processes can have.

The steps keep their order, however slow the machine is.  If a row takes longer to come than the
story says, everything after it happens later, too.
"""

import asyncio
import tempfile
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from bloomish.runtime.client.errors import RowsRejected, without_late_rows
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.simulation.story.play import (
    Failure,
    Played,
    is_event_collection,
    mismatch_failure,
)
from bloomish.runtime.simulation.story.story import Story, StoryLine, column_converters
from bloomish.runtime.simulation.torture.process_faults import (
    FaultableCluster,
    is_possible_on_processes,
    launch_behind_proxies,
)
from bloomish.runtime.simulation.world.convergence_check import (
    converged_collections,
    find_disagreement,
)
from bloomish.runtime.simulation.world.fault_schedule import SECOND, LinkFault, NodeFault
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster
from bloomish.runtime.trace.trace import EventRecord, Record, RunRecord, TickRecord, read

EXPECTATION_TIMEOUT = 10.0
"""Seconds that a row may take longer than the story says."""
REST = 3.0
"""Seconds after which a cluster counts as quiet, although its timers go on."""
POLL = 0.05


def play_on_processes(story: Story, cluster: SimulatedCluster, evaluator: str = "auto") -> Played:
    """Play a story once on real processes, without the faults that only the simulator has."""
    with tempfile.TemporaryDirectory(prefix="bloomish-story-") as folder:
        return asyncio.run(_play(story, cluster, evaluator, Path(folder)))


async def _play(story: Story, cluster: SimulatedCluster, evaluator: str, folder: Path) -> Played:
    assert cluster.declared is not None, "a story is about a Cluster"
    trace = folder / "trace.jsonl"
    async with launch_behind_proxies(
        cluster.declared,
        folder / "nodes.log",
        evaluator=evaluator,
        data=folder / "data",
        trace=trace,
    ) as attacked:
        player = _StoryPlayer(story, cluster, attacked, trace)
        failures = [failure async for failure in player.play()]
        failures += [Failure("", death) for death in attacked.unintended_deaths]
    run, *records = player.trace_records()
    assert isinstance(run, RunRecord)
    records = sorted((*player.events, *records), key=lambda record: record.time)
    return Played(0, tuple(failures), [replace(run, time=player.began), *records])


@dataclass
class _StoryPlayer:
    story: Story
    cluster: SimulatedCluster
    attacked: FaultableCluster
    trace: Path
    events: list[EventRecord] = field(default_factory=list)
    inserts: list[asyncio.Future[None]] = field(default_factory=list)
    began: float = field(default_factory=time.time)

    async def play(self) -> AsyncIterator[Failure]:
        """Play the steps and faults in order, and yield a failure for each unmet expectation."""
        loop = asyncio.get_running_loop()
        began = loop.time()
        for moment, happen in sorted(self._timed_actions(), key=lambda event: event[0]):
            await asyncio.sleep(began + moment / SECOND - loop.time())
            for failure in await happen():
                yield failure
            began = max(began, loop.time() - moment / SECOND)
        await asyncio.gather(*self.inserts)
        with suppress(TimeoutError):
            await asyncio.wait_for(self.attacked.processes.quiet(), REST)
        for step in sorted(self.story.steps, key=lambda step: step.verb == "shows no"):
            if step.at_end:
                for failure in await self._await_expectation(step):
                    yield failure
        for failure in await self._violated_properties():
            yield failure

    def _timed_actions(self) -> Iterator[tuple[int, Callable[[], Awaitable[list[Failure]]]]]:
        for step in self.story.steps:
            if not step.at_end:
                yield step.time, partial(self._perform_step, step)
        for fault in filter(is_possible_on_processes, self.story.faults):
            assert isinstance(fault, LinkFault | NodeFault)
            yield fault.start, partial(self._begin_fault, fault)
            if fault.end:
                yield fault.end, partial(self._end_fault, fault)

    # -- what happens

    async def _begin_fault(self, fault: LinkFault | NodeFault) -> list[Failure]:
        await self.attacked.begin_fault(fault)
        if isinstance(fault, LinkFault):
            self._record_event("partition", fault.left[0], fault.groups)
        else:
            self._record_event("paused" if fault.kind == "pause" else "crashed", fault.node)
        return []

    async def _end_fault(self, fault: LinkFault | NodeFault) -> list[Failure]:
        await self.attacked.end_fault(fault)
        if isinstance(fault, LinkFault):
            self._record_event("heal", fault.left[0], fault.groups)
        else:
            self._record_event("resumed" if fault.kind == "pause" else "restarted", fault.node)
        return []

    async def _perform_step(self, step: StoryLine) -> list[Failure]:
        if step.verb:
            return await self._await_expectation(step)
        for node in step.nodes:
            if node in self.attacked.processes.running:
                # A paused node answers later.
                inserting = asyncio.ensure_future(self._insert(node, step))
                self.inserts.append(inserting)
                await asyncio.wait({inserting}, timeout=POLL)
        return []

    async def _insert(self, node: str, step: StoryLine) -> None:
        async with self.attacked.processes.connect(node) as client:
            try:
                await client.insert(step.collection, [step.row])
            except RowsRejected as fault:
                if without_late_rows(fault):  # a story may tell of a late row
                    raise

    def _record_event(self, what: str, node: str, text: str = "") -> None:
        self.events.append(EventRecord(what, node, time.time(), text))

    # -- what must hold

    async def _await_expectation(self, step: StoryLine) -> list[Failure]:
        """Wait until the nodes show the step's expected rows.

        Return a failure for each node that does not.
        """
        nodes = [node for node in step.nodes if node in self.attacked.processes.running]
        if not nodes:
            return [Failure(step.collection, f"{step}: no such node is running")]
        failures = []
        for node in nodes:
            rows = await self._rows(node, step.collection)
            end = time.monotonic() + EXPECTATION_TIMEOUT
            while step.verb == "shows" and not step.is_met_by(rows) and time.monotonic() < end:
                await asyncio.sleep(POLL)
                rows = await self._rows(node, step.collection)
            if step.is_met_by(rows):
                self._record_event(step.verb, node, step.text)
            else:
                failures.append(mismatch_failure(step, node, rows))
        return failures

    async def _rows(self, node: str, collection: str) -> list[Row]:
        """Return a collection's current rows at a node, or all rows so far if they are events."""
        if is_event_collection(self.cluster.member(node).program, collection):
            return self._emitted_rows(node, collection)
        async with self.attacked.processes.connect(node) as client:
            return await client.contents(collection)

    def _emitted_rows(self, node: str, collection: str) -> list[Row]:
        types = column_converters(self.cluster.member(node), collection)
        return [
            tuple(conform(value) for conform, value in zip(types, row, strict=True))
            for record in self.trace_records()
            if isinstance(record, TickRecord) and record.node == node
            for rows in (record.events, record.added)
            for row in rows.get(collection, ())
        ]

    def trace_records(self) -> list[Record]:
        """Return what the nodes have written into the trace."""
        with self.trace.open("rb") as lines:
            return list(read(lines))

    async def _violated_properties(self) -> list[Failure]:
        """Return the invariants, `eventually` and `converged` that do not hold."""
        failures = []
        for member, collection in self.cluster.collections("invariant", "eventually"):
            name = collection.name
            node = member.node
            if (
                name in self.story.expected_collections
                or node not in self.attacked.processes.running
            ):
                continue
            if collection.kind == "invariant" and (rows := self._emitted_rows(node, name)):
                failures.append(Failure(name, f"invariant violated: {name}{rows[0]} of {node}"))
            elif collection.kind == "eventually" and not await self._rows(node, name):
                failures.append(Failure(name, f"never came: {name} of {node}"))
        for table in converged_collections(self.cluster):
            nodes = tuple(node for node in table.nodes if node in self.attacked.processes.running)
            held = {node: await self._rows(node, table.collection) for node in nodes}
            if differ := find_disagreement(replace(table, nodes=nodes), held):
                failures.append(Failure(table.collection, f"replicas differ: {differ}"))
        return failures
