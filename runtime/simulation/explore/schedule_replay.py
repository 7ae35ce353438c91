"""Runs a schedule once more, on the whole program and with the reference evaluator.

The search for a race runs only the rules that matter, on the engine.  A report shows a race only
if both of its runs end the same way here.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from bloomish.ir.value_order import order_key
from bloomish.runtime.evaluate.evaluator import Row, TickFailed
from bloomish.runtime.simulation.explore.counterexamples import ScheduledTick, TickSchedule
from bloomish.runtime.simulation.explore.fifo_queues import batch_messages
from bloomish.runtime.simulation.explore.node_states import (
    ExploredNodes,
    NodeStep,
    ObservedKeyConflict,
    ReachedViolation,
    cluster_timers,
)
from bloomish.runtime.simulation.world.workload import Insert


@dataclass
class ReplayedRun:
    """What has happened in a run."""

    known: ExploredNodes
    states: dict[str, list[int]] = field(default_factory=dict)
    """The states that each node has gone through."""
    sent: dict[str, set[int]] = field(default_factory=dict)
    """The messages that each node has sent."""
    conflicts: set[tuple[str, str, str]] = field(default_factory=set)
    """Each key conflict: its node, the collection with the key, and the collection of the rejected
    row."""
    futile: set[int] = field(default_factory=set)
    """The positions of the ticks that got only timers and known rows, and changed nothing."""
    rejected: dict[int, tuple[ObservedKeyConflict, ...]] = field(default_factory=dict)
    """The key conflicts of each tick, by position."""
    seconds: dict[int, float] = field(default_factory=dict)
    """The time of each tick, by position, at the nodes whose rules read it."""
    lost: set[str] = field(default_factory=set)
    """The channels that have lost a message."""
    crashed: set[str] = field(default_factory=set)
    hurried: set[int] = field(default_factory=set)
    """The positions of the ticks in which a node got rows while it was busy with earlier rows."""
    violated: list[ReachedViolation] = field(default_factory=list)
    failures: list[tuple[str, TickFailed]] = field(default_factory=list)
    """Each failure of a rule, with its node."""
    heard: set[int] = field(default_factory=set)
    """The messages that have arrived, or that were lost."""

    @property
    def stopped(self) -> tuple[str, ...]:
        """The nodes that cannot go on."""
        nodes = self.known[0]
        return tuple(node.name for node in nodes if node.states[self.states[node.name][-1]].stopped)

    @property
    def has_faults(self) -> bool:
        return bool(self.lost or self.crashed)

    def record_tick(self, node: str, step: NodeStep) -> None:
        """Record a tick of a node."""
        self.states.setdefault(node, []).append(step.state)
        self.sent.setdefault(node, set()).update(step.sent, batch_messages(step.batches))
        self.conflicts.update(
            (node, conflict.keyed, conflict.collection) for conflict in step.conflicts
        )
        self.violated += step.violated
        self.failures += ((node, failure) for failure in step.failures)

    def was_delivered_or_lost(self, name: str, collection: str, row: Row) -> bool:
        """Return whether a row has arrived at a node, or was lost on its way there."""
        nodes, registry = self.known
        index = next(node.index for node in nodes if node.name == name)
        return registry.intern_message(index, collection, row) in self.heard

    def rows(self, name: str, collection: str) -> Sequence[Row]:
        """Return the rows with which a collection ends at a node."""
        node = next(known_node for known_node in self.known[0] if known_node.name == name)
        return node.contents(self.states[name][-1]).get(collection, ())

    def end(self, name: str, collection: str) -> frozenset[Any]:
        """Return the order keys of the rows with which a collection ends at a node."""
        return frozenset(map(order_key, self.rows(name, collection)))

    def history(self, name: str, collection: str) -> list[frozenset[Any]]:
        """Return the order keys of the rows that a collection has held at a node, tick by tick."""
        node = next(known_node for known_node in self.known[0] if known_node.name == name)
        running = (state for state in self.states[name] if not node.states[state].stopped)
        return [node.row_keys(index, collection) for index in running]

    def all_row_keys(self, name: str, collection: str) -> frozenset[Any]:
        """Return the order keys of all rows that a collection has held at a node."""
        return frozenset[Any]().union(*self.history(name, collection))

    def messages_sent_on(self, name: str, wire: str) -> Collection[int]:
        """Return the messages that a node has sent on a channel."""
        nodes, registry = self.known
        messages = ((number, registry.messages[number]) for number in self.sent[name])
        return {
            number
            for number, message in messages
            if nodes[0].wires[message.receiver].get(wire) == message.collection
        }

    def brief_schedule(
        self, schedule: TickSchedule, keeps_idle: bool, timed: Collection[str]
    ) -> TickSchedule:
        """Return the schedule of this run as a report shows it, with times at the nodes `timed`.

        It lacks the ticks that change nothing, and all but the first sending of each message.
        Without `keeps_idle`, a tick that only continues the work of an earlier tick is merged into
        that earlier tick.
        """
        ticks: list[ScheduledTick] = []
        known: set[tuple[str, str, Row]] = set()
        for position, tick in enumerate(schedule.ticks):
            sent = tuple(message for message in tick.sent if message not in known)
            known.update(sent)
            if tick.taken or tick.crash or keeps_idle:
                is_repeated = any(row in other.again for other in ticks for row in tick.taken)
                if position not in self.futile or is_repeated:
                    tick = replace(tick, sent=sent, is_hurried=position in self.hurried)
                    seconds = self.seconds.get(position) if tick.node in timed else None
                    rejected = self.rejected.get(position, ())
                    ticks.append(replace(tick, rejected=rejected, seconds=seconds))
            elif own := [place for place, other in enumerate(ticks) if other.node == tick.node]:
                ticks[own[-1]] = replace(ticks[own[-1]], sent=ticks[own[-1]].sent + sent)
        return replace(schedule, ticks=tuple(ticks), stopped=self.stopped)


def replay_schedule(
    known: ExploredNodes, inserts: Sequence[Insert], schedule: TickSchedule
) -> ReplayedRun | None:
    """Run a schedule.  Return None if a node would take a row that nobody has given to it."""
    nodes, registry = known
    by_name = {node.name: node for node in nodes}
    timers = {(nodes[index].name, name) for index, name, _ in cluster_timers(nodes[0].cluster)}
    inputs = {
        registry.intern_message(by_name[insert.node].index, insert.collection, row)
        for insert in inserts
        for row in insert.rows
    }
    run = ReplayedRun(known)
    for node in nodes:
        run.record_tick(node.name, node.run_first_tick())
    heard: set[int] = set()
    for position, tick in enumerate(schedule.ticks):
        node = by_name[tick.node]
        state = run.states[tick.node][-1]
        taken = {registry.intern_message(node.index, name, row): name for name, row in tick.taken}
        given = inputs.union(*run.sent.values())
        if any(
            number not in given and (node.name, name) not in timers
            for number, name in taken.items()
        ):
            return None
        if node.states[state].stopped and not tick.lost:
            return None
        run.heard |= taken.keys()
        if tick.lost:
            run.lost.update(
                wire for wire, name in node.wires[node.index].items() if name in taken.values()
            )
        elif tick.crash:
            run.crashed.add(node.name)
            run.record_tick(node.name, node.crash(state))
        else:
            if taken and node.states[state].again:
                run.hurried.add(position)
            step = node.step(state, tuple(sorted(taken)))
            is_known = all(
                number in heard or (node.name, name) in timers for number, name in taken.items()
            )
            if is_known and step.state == state and given.issuperset(step.sent):
                run.futile.add(position)
            run.rejected[position] = step.conflicts
            if node.reads_the_time:
                run.seconds[position] = node.clock(node.states[state].number)
            heard |= taken.keys()
            run.record_tick(node.name, step)
    return run


def replay_schedules(
    known: ExploredNodes, inserts: Sequence[Insert], schedules: Iterable[TickSchedule]
) -> list[ReplayedRun] | None:
    """Run some schedules.  Return None if one of them cannot be run."""
    runs = []
    for schedule in schedules:
        if (run := replay_schedule(known, inserts, schedule)) is None:
            return None
        runs.append(run)
    return runs
