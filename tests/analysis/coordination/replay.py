"""Replays what a coordinated program did in the original program.

Insertion may exclude orders of arrival, but must not add behaviour.  So take any run of the
coordinated program, and look only at what each node's own rules received, tick by tick.  The
original node, given the same rows, must go through the same states.  And every message that it
received must have been sent by another original node, or have come from outside.

Nodes apply a log at different times.  So a node is replayed as far as its messages have been sent,
then the next one, until all are done.  If none can go on, a message came from nowhere.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from bloomish import ir
from bloomish.notation.cluster import CompiledCluster
from bloomish.runtime.evaluate.evaluator import Evaluator, Row, Series, Tick
from bloomish.runtime.evaluate.reference.series import series
from bloomish.runtime.simulation.random.fault_rates import FaultRates
from bloomish.runtime.simulation.random.properties import run_until_quiet
from bloomish.runtime.simulation.world.simulated_cluster import (
    SimulatedCluster,
    cluster_of_target,
)
from bloomish.runtime.simulation.world.workload import Insert
from bloomish.runtime.simulation.world.world import World
from bloomish.targets.load import Target
from bloomish.targets.spec import TargetSpec

EVENTS = ("channel", "input", "periodic")
TICKS = 1_000
"""How many ticks a run may take.  Programs with timers never come to rest."""


@dataclass(frozen=True, slots=True)
class Recorded:
    """One tick of a coordinated node, as the user's own rules saw it."""

    time: float
    received: Mapping[str, Sequence[Row]]
    tables: Mapping[str, Sequence[Row]]
    events: Mapping[str, Sequence[Row]]


class Differs(AssertionError):
    """The run of the coordinated program is no run of the original."""


def simulated(deployed: CompiledCluster) -> SimulatedCluster:
    """Return the nodes of a deployment."""
    return cluster_of_target(Target(TargetSpec(deployed.deployment.name), (), deployed), ())


def read_instead(before: ir.Program, after: ir.Program) -> dict[str, str]:
    """Return what the rules of a coordinated program read in place of each event."""
    kinds = {c.name: c.kind for c in before.collections}
    rules = {rule.name: rule for rule in after.rules}
    names = {name: name for name, kind in kinds.items() if kind in EVENTS}
    for rule in before.rules:
        if rule.name not in rules or len(rules[rule.name].body) != len(rule.body):
            continue
        for old, new in zip(rule.body, rules[rule.name].body, strict=True):
            if isinstance(old, ir.Atom) and isinstance(new, ir.Atom) and old.collection in names:
                names[old.collection] = new.collection
    known = {c.name for c in after.collections}
    return {old: new for old, new in names.items() if new in known}


@dataclass
class _Recording:
    """An evaluator that notes what the user's own rules see."""

    evaluator: Evaluator
    before: ir.Program
    names: Mapping[str, str]
    ticks: list[Recorded]

    def __getattr__(self, name: str) -> Any:
        return getattr(self.evaluator, name)

    def tick(self, now: float = 0.0) -> Tick:
        tick = self.evaluator.tick(now)
        known = {c.name for c in self.before.collections}
        tables = [c.name for c in self.before.collections if c.kind == "table"]
        received = {old: self._contents(new) for old, new in self.names.items()}
        self.ticks.append(
            Recorded(
                now,
                {name: rows for name, rows in received.items() if rows},
                {name: self._contents(name) for name in tables},
                _shown(tick, known),
            )
        )
        return tick

    def series(self, now: float, limit: int, patience: float, until_sent: bool = False) -> Series:
        return series(self.tick, now, limit, patience)

    def _contents(self, name: str) -> Sequence[Row]:
        return self.evaluator.contents(name)


def _shown(tick: Tick, known: set[str]) -> dict[str, Sequence[Row]]:
    """Return the rows that a tick handed out."""
    return {
        name: rows
        for rows_by_name in (tick.events, tick.added)
        for name, rows in rows_by_name.items()
        if name in known
    }


@dataclass(frozen=True)
class _Watched(SimulatedCluster):
    """A coordinated cluster whose nodes are recorded."""

    before: Mapping[str, ir.Program] = field(default_factory=dict)
    recorded: Mapping[str, list[Recorded]] = field(default_factory=dict)

    def make_evaluator(self, member, seed, evaluator="auto", as_node=False):
        original = self.before[member.node]
        made = super().make_evaluator(member, seed, evaluator, as_node)
        names = read_instead(original, member.program)
        return _Recording(made, original, names, self.recorded[member.node])


def replay(
    before: CompiledCluster, after: CompiledCluster, inserts: Sequence[Insert], seed: int
) -> int:
    """Run the coordinated program, then the original with the same rows; return the ticks.

    Raise `Differs` if the original does something else.
    """
    originals, cluster = simulated(before), simulated(after)
    watched = _Watched(
        cluster.target,
        cluster.members,
        cluster.rosters,
        declared=cluster.declared,
        before={member.node: member.program for member in originals.members},
        recorded={node: [] for node in cluster.nodes},
    )
    world = World(watched, seed, FaultRates())
    for insert in inserts:
        world.run(insert.time, TICKS)
        world.insert(insert.node, insert.collection, insert.rows)
    run_until_quiet(world, TICKS)
    _Replay(originals, inserts, seed).run(watched.recorded)
    return world.ticks


class _Replay:
    """The original nodes, and the messages between them."""

    def __init__(self, cluster: SimulatedCluster, inserts: Sequence[Insert], seed: int) -> None:
        self.cluster = cluster
        self.nodes = {m.node: cluster.make_evaluator(m, seed) for m in cluster.members}
        self.programs = {m.node: m.program for m in cluster.members}
        self.under_way: Counter[tuple[str, str, Row]] = Counter()
        """Messages, and rows from outside, that a node has not received yet."""
        self.standing: set[tuple[str, str, Row]] = set()
        """Messages that are repeated, so that they may arrive more than once."""
        for insert in inserts:
            for node in self._receivers(insert):
                for row in insert.rows:
                    self.under_way[self._message(node, insert.collection, row)] += 1

    def _receivers(self, insert: Insert) -> Sequence[str]:
        """Return the nodes that rows from outside are for: on a channel, all of the role."""
        kinds = {c.name: c.kind for c in self.programs[insert.node].collections}
        if kinds[insert.collection] == "input":
            return (insert.node,)
        program = self.programs[insert.node]
        return [node for node, other in self.programs.items() if other is program]

    def _message(self, node: str, collection: str, row: Row) -> tuple[str, str, Row]:
        declared = next(c for c in self.programs[node].collections if c.name == collection)
        if declared.kind != "channel":
            return node, collection, row
        return node, declared.wire or collection, (node, *row[1:])

    def run(self, recorded: Mapping[str, list[Recorded]]) -> None:
        """Replay every node as far as its messages have been sent, until all are done."""
        done = dict.fromkeys(self.nodes, 0)
        while any(done[node] < len(ticks) for node, ticks in recorded.items()):
            before = dict(done)
            for node, ticks in recorded.items():
                while done[node] < len(ticks) and not self._missing(node, ticks[done[node]]):
                    self._tick(node, ticks[done[node]])
                    done[node] += 1
            if done == before:
                waiting = {
                    n: ticks[done[n]] for n, ticks in recorded.items() if done[n] < len(ticks)
                }
                node = next((n for n, tick in waiting.items() if self._to_itself(n, tick)), "")
                if not node:
                    node, tick = next(iter(waiting.items()))
                    missing = self._missing(node, tick)
                    raise Differs(f"{node} received {missing}, which nobody had sent to it")
                done[node] += 1

    def _missing(self, node: str, tick: Recorded) -> dict[str, list[Row]]:
        """Return the rows of a tick that nobody has sent yet."""
        kinds = {c.name: c.kind for c in self.programs[node].collections}
        missing: dict[str, list[Row]] = {}
        for name, rows in tick.received.items():
            for row in rows if kinds[name] != "periodic" else ():
                message = self._message(node, name, row)
                if message not in self.standing and not self.under_way[message]:
                    missing.setdefault(name, []).append(row)
        return missing

    def _to_itself(self, node: str, tick: Recorded) -> bool:
        """Replay a tick as two, if its missing rows are messages that it sends to its own node.

        A transaction delivers all its parts together.
        """
        missing = self._missing(node, tick)
        rest = {
            name: [row for row in rows if row not in missing.get(name, ())]
            for name, rows in tick.received.items()
        }
        evaluator, under_way = self.nodes[node], self.under_way.copy()
        state = evaluator.snapshot()
        first = self._take(node, tick.time, rest)
        later = replace(tick, received=missing)
        if self._missing(node, later):
            evaluator.restore(state)
            self.under_way = under_way
            return False
        self._compare(node, tick)
        second = self._take(node, tick.time, missing)
        names = first.keys() | second.keys()
        shown = {name: sorted([*first.get(name, ()), *second.get(name, ())]) for name in names}
        if shown != {name: sorted(rows) for name, rows in tick.events.items()}:
            raise Differs(f"{node} handed out {tick.events}; the original, {shown}")
        return True

    def _tick(self, node: str, tick: Recorded) -> None:
        shown = self._take(node, tick.time, tick.received)
        if shown != tick.events:
            raise Differs(f"{node} handed out {tick.events}; the original, {shown}")
        self._compare(node, tick)

    def _take(
        self, node: str, time: float, received: Mapping[str, Sequence[Row]]
    ) -> dict[str, Sequence[Row]]:
        """Let an original node take these rows in one tick; return what it hands out."""
        evaluator = self.nodes[node]
        for name, rows in received.items():
            evaluator.insert(name, rows)
            self.under_way.subtract(self._message(node, name, row) for row in rows)
        shown = _shown(evaluator.tick(time), {c.name for c in self.programs[node].collections})
        self.under_way.update(evaluator.sends())
        if evaluator.resend():
            self.standing.update(evaluator.sends())
        return shown

    def _compare(self, node: str, tick: Recorded) -> None:
        for name, rows in tick.tables.items():
            held = self.nodes[node].contents(name)
            if held != rows:
                raise Differs(f"{node} held {name} {rows}; the original, {held}")
