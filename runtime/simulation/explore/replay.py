"""Runs a schedule once more, on the whole program and with the reference evaluator.

The search for a race runs only the rules that matter, on the engine.  A report shows a race only
if both of its runs end the same way here.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from typing import Any

from bloomish.ir.order import order_key
from bloomish.runtime.simulation.explore.nodes import Conflict, ExploredNodes, NodeStep, timers_of
from bloomish.runtime.simulation.explore.queues import messages_of
from bloomish.runtime.simulation.explore.witness import WitnessSchedule
from bloomish.runtime.simulation.world.workload import Insert


@dataclass
class Replayed:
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
    rejected: dict[int, tuple[Conflict, ...]] = field(default_factory=dict)
    """The key conflicts of each tick, by position."""
    seconds: dict[int, float] = field(default_factory=dict)
    """The time of each tick, by position, at the nodes whose rules read it."""
    lost: set[str] = field(default_factory=set)
    """The channels that have lost a message."""
    crashed: set[str] = field(default_factory=set)
    hurried: set[int] = field(default_factory=set)
    """The positions of the ticks in which a node got rows while it was busy with earlier rows."""

    @property
    def has_faults(self) -> bool:
        return bool(self.lost or self.crashed)

    def add(self, node: str, step: NodeStep) -> None:
        """Record a tick of a node."""
        self.states.setdefault(node, []).append(step.state)
        self.sent.setdefault(node, set()).update(step.sent, messages_of(step.batches))
        self.conflicts.update((node, one.keyed, one.collection) for one in step.conflicts)

    def end(self, name: str, collection: str) -> frozenset[Any]:
        """Return the order keys of the rows with which a collection ends at a node."""
        node = next(one for one in self.known[0] if one.name == name)
        return frozenset(map(order_key, node.contents(self.states[name][-1]).get(collection, ())))

    def ever(self, name: str, collection: str) -> frozenset[Any]:
        """Return the order keys of all rows that a collection has held at a node."""
        node = next(one for one in self.known[0] if one.name == name)
        running = (state for state in self.states[name] if not node.states[state].stopped)
        return frozenset(order_key(row) for one in running for row in node.rows(one, collection))

    def sent_on(self, name: str, wire: str) -> Collection[int]:
        """Return the messages that a node has sent on a channel."""
        nodes, registry = self.known
        messages = ((number, registry.messages[number]) for number in self.sent[name])
        return {n for n, m in messages if nodes[0].wires[m.receiver].get(wire) == m.collection}


def replay(
    known: ExploredNodes, inserts: Sequence[Insert], schedule: WitnessSchedule
) -> Replayed | None:
    """Run a schedule.  Return None if a node would take a row that nobody has given to it."""
    nodes, registry = known
    by_name = {node.name: node for node in nodes}
    timers = {(nodes[index].name, name) for index, name, _ in timers_of(nodes[0].cluster)}
    inputs = {
        registry.number(by_name[insert.node].index, insert.collection, row)
        for insert in inserts
        for row in insert.rows
    }
    run = Replayed(known)
    for node in nodes:
        run.add(node.name, node.boot())
    heard: set[int] = set()
    for position, tick in enumerate(schedule.ticks):
        node, state = by_name[tick.node], run.states[tick.node][-1]
        taken = {registry.number(node.index, name, row): name for name, row in tick.taken}
        given = inputs.union(*run.sent.values())
        if any(n not in given and (node.name, name) not in timers for n, name in taken.items()):
            return None
        if tick.lost:
            run.lost.update(
                wire for wire, name in node.wires[node.index].items() if name in taken.values()
            )
        elif tick.crash:
            run.crashed.add(node.name)
            run.add(node.name, node.crash(state))
        else:
            if taken and node.states[state].again:
                run.hurried.add(position)
            step = node.step(state, tuple(sorted(taken)))
            is_known = all(n in heard or (node.name, name) in timers for n, name in taken.items())
            if is_known and step.state == state and given.issuperset(step.sent):
                run.futile.add(position)
            run.rejected[position] = step.conflicts
            if node.reads_the_time:
                run.seconds[position] = node.clock(node.states[state].number)
            heard |= taken.keys()
            run.add(node.name, step)
    return run
