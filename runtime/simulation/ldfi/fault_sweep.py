"""Tries all faults within the bounds, for programs whose rows have no lineage that can be followed.

`fault_search.py` asks why a result holds, and tries only the faults that could change it.  That
does not work if a program uses lattices, calls Python functions or takes tuples apart: then a row
does not say which messages it needs.  Here all nodes tick together, and every choice of losses and
crashes is tried.

The choices are far too many to run one by one, but most of them have the same effect as others:

- The tick of a node depends only on its state and on its arrivals.  So it is computed once for each
  set of arrivals.
- If several choices of losses have the same effect on a node, only the one with the fewest losses
  counts.
- If two choices lead to the same state of the cluster at the same tick, they go on as one.

All states of a tick are computed before the next tick.  If no state at the end breaks a property,
no faults within the bounds can break it.

A message that is sent at tick t arrives at t + 1 or never.  Every node ticks at every step, timers
fire at every step, and standing sends are repeated at every step.

A FIFO channel loses nothing while its sender runs.  A loss only holds up its queue for one step,
and each other step delivers the first batch of the queue: see `explore/fifo_queues.py`.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import combinations, product

from bloomish import ir
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.node.recovery.failures import UnrecoverableTick
from bloomish.runtime.simulation.coverage import Coverage, compute_coverage, fired_rules
from bloomish.runtime.simulation.explore.fifo_queues import (
    FifoBatch,
    Queues,
    dequeue,
    enqueue,
    queue_heads,
    without_senders,
)
from bloomish.runtime.simulation.explore.node_states import (
    ExploredNode,
    MessageRegistry,
    NodeStep,
    ReachedViolation,
    cluster_timers,
    explored_nodes,
)
from bloomish.runtime.simulation.ldfi.fault_model import (
    Crash,
    FaultBounds,
    FaultSet,
    InjectedFault,
    Omission,
    Progress,
    crash_times,
    ignore_progress,
    loss_triples,
)
from bloomish.runtime.simulation.ldfi.pre_post_conditions import vacuity_reason
from bloomish.runtime.simulation.world.property_collections import POST, PRE
from bloomish.runtime.simulation.world.simulated_cluster import EPOCH, SimulatedCluster
from bloomish.runtime.simulation.world.workload import Insert

RowsOfNodes = frozenset[tuple[str, str]]
"""Rows of one collection: the node, and the row as text."""
FinalRows = tuple[tuple[str, tuple[str, ...]], ...]
"""What the judged collections of a node hold after the last tick: the name, and rows as text."""


@dataclass(frozen=True, slots=True)
class SweepState:
    """The state of all nodes after a tick."""

    locals: tuple[int, ...]
    """The number of each node's own state."""
    in_flight: tuple[tuple[int, ...], ...]
    """For each sender, the numbers of its messages."""
    crashed: tuple[tuple[int, int], ...] = ()
    """(node, tick) of each crash so far."""
    queues: Queues = ()

    @property
    def down(self) -> frozenset[int]:
        return frozenset(node for node, _ in self.crashed)


@dataclass(frozen=True, slots=True)
class SweepMove:
    """The faults of one step."""

    lost: tuple[tuple[int, int], ...] = ()
    """(sender, receiver) pairs whose messages of the tick before are lost."""
    crashes: tuple[int, ...] = ()
    """The nodes that crash in this tick."""


@dataclass(frozen=True, slots=True)
class NodeTick:
    """What one node does in a tick, and the fewest losses that make it do this."""

    state: int
    sent: tuple[int, ...] = ()
    violated: tuple[ReachedViolation, ...] = ()
    batches: tuple[FifoBatch, ...] = ()
    """The batches that it sends."""
    taken: tuple[FifoBatch, ...] = ()
    lost: tuple[tuple[int, int], ...] = field(default=(), compare=False)


@dataclass(frozen=True, slots=True)
class SweepTick:
    """The messages of one tick, for the report."""

    time: int
    sent: tuple[tuple[str, str, str, Row, bool], ...]
    """Each message as (sender, receiver, collection, row, whether it arrives)."""


@dataclass
class SweepResult:
    """Faults that break a property, or none.

    If `faults` is None and `complete` is True, no faults within the bounds break one.
    """

    bounds: FaultBounds
    states: int = 0
    complete: bool = True
    faults: FaultSet | None = None
    broken: tuple[str, ...] = ()
    ticks: tuple[SweepTick, ...] = ()
    tried: Coverage = Coverage((), (), ())


def sweep_faults(
    cluster: SimulatedCluster,
    inserts: Sequence[Insert],
    bounds: FaultBounds,
    limit: int | None = None,
    evaluator: str = "auto",
    progress: Progress = ignore_progress,
) -> SweepResult:
    """Try all faults within the bounds, or stop after `limit` states."""
    return _Sweep(cluster, inserts, bounds, limit, evaluator, progress).run()


@dataclass
class _Sweep:
    cluster: SimulatedCluster
    inserts: Sequence[Insert]
    bounds: FaultBounds
    limit: int | None
    evaluator: str
    progress: Progress
    nodes: list[ExploredNode] = field(init=False)
    registry: MessageRegistry = field(init=False)
    goals: RowsOfNodes = frozenset()
    """The rows of `post` in the run without faults."""

    def __post_init__(self) -> None:
        self.nodes, self.registry = explored_nodes(self.cluster, evaluator=self.evaluator)
        self.names = tuple(node.name for node in self.nodes)
        self.inputs = [
            {
                collection.name
                for collection in node.member.program.collections
                if collection.kind == "input"
            }
            for node in self.nodes
        ]
        self.judged = [
            [
                collection.name
                for collection in node.member.program.collections
                if collection.kind == "eventually" or collection.name in (PRE, POST)
            ]
            for node in self.nodes
        ]
        self.final_numbers: dict[tuple[int, FinalRows], int] = {}
        self.final_rows: dict[int, dict[str, tuple[str, ...]]] = {}
        self.timers: dict[int, dict[str, bool]] = {}
        """For each node and timer: does a rule read the number of the firing?"""
        for index, name, is_read in cluster_timers(self.cluster):
            self.timers.setdefault(index, {})[name] = is_read
        self.first_rows: dict[int, list[int]] = {}
        for insert in self.inserts:
            if insert.collection == ir.CRASH:
                continue
            index = self.names.index(insert.node)
            for row in insert.rows:
                message = self.registry.intern_message(index, insert.collection, row)
                self.first_rows.setdefault(index, []).append(message)

    @property
    def initial_state(self) -> SweepState:
        """The state before the first tick."""
        return SweepState(tuple(-1 for _ in self.nodes), tuple(() for _ in self.nodes))

    def run(self) -> SweepResult:
        result = SweepResult(self.bounds)
        good = self.replay_with_faults(frozenset())[-1]
        self.goals = self.rows(good, POST)
        self.search_all_faults(result)
        kept_promise = not vacuity_reason(self.goals, self.rows(good, PRE))
        result.tried = compute_coverage(self.cluster, fired_rules(self.nodes), kept_promise)
        return result

    def search_all_faults(self, result: SweepResult) -> None:
        """Try all faults, until one breaks a property."""
        # For each tick: its states, each with the state before it and the move from there.
        levels: list[dict[SweepState, tuple[SweepState, SweepMove] | None]] = [
            {self.initial_state: None}
        ]
        for time in range(1, self.bounds.eot + 1):
            level: dict[SweepState, tuple[SweepState, SweepMove] | None] = {}
            for done, state in enumerate(levels[-1]):
                result.states += 1
                self.progress(
                    f"tick {time} of {self.bounds.eot}: {done:,} of {len(levels[-1]):,} states; "
                    f"{len(level):,} states follow"
                )
                if self.limit is not None and result.states > self.limit:
                    result.complete = False
                    return
                for move, after, violated in self.next_states(state, time):
                    if violated or (time == self.bounds.eot and self.unmet_properties(after)):
                        self.describe_run(result, self.faults_leading_to(levels, state, move, time))
                        return
                    level.setdefault(after, (state, move))
            levels.append(level)

    # ---------------------------------------------------------------- one step

    def next_states(
        self, state: SweepState, time: int
    ) -> Iterator[tuple[SweepMove, SweepState, tuple[ReachedViolation, ...]]]:
        """Yield every possible next state, with the fewest losses that lead there."""
        options = [self.node_ticks(state, node, time) for node in range(len(self.nodes))]
        for ticks in product(*options):
            lost = tuple(pair for tick in ticks for pair in tick.lost)
            violated = tuple(violation for tick in ticks for violation in tick.violated)
            for crashes in self.possible_crashes(state):
                after = self.next_state(state, ticks, crashes, time)
                yield SweepMove(lost, crashes), after, violated

    @staticmethod
    def next_state(
        before: SweepState, ticks: Sequence[NodeTick], crashes: Iterable[int], time: int
    ) -> SweepState:
        """Return the next state; nodes that have crashed send nothing."""
        crashed = tuple(sorted((*before.crashed, *((node, time) for node in crashes))))
        down = {node for node, _ in crashed}
        in_flight = tuple(() if node in down else tick.sent for node, tick in enumerate(ticks))
        queues = before.queues
        for tick in ticks:
            if tick.taken or tick.batches:
                queues = enqueue(dequeue(queues, tick.taken), tick.batches)
        locals_ = tuple(tick.state for tick in ticks)
        return SweepState(locals_, in_flight, crashed, queues and without_senders(queues, down))

    def possible_crashes(self, state: SweepState) -> Iterator[tuple[int, ...]]:
        up = [node for node in range(len(self.nodes)) if node not in state.down]
        for count in range(self.bounds.crashes - len(state.crashed) + 1):
            yield from combinations(up, count)

    def node_ticks(self, state: SweepState, receiver: int, time: int) -> list[NodeTick]:
        """Return the different ticks that a node can have now, depending on what is lost."""
        arriving = self.arriving_messages(state, receiver)
        senders = [sender for sender, numbers in arriving.items() if numbers and sender != receiver]
        if time - 1 >= self.bounds.eff:
            senders = []  # nothing is lost any more
        ticks = (
            self.tick(state, receiver, arriving, silenced, time)
            for count in range(len(senders) + 1)
            for silenced in combinations(senders, count)
        )
        return list(dict.fromkeys(ticks))

    def arriving_messages(self, state: SweepState, receiver: int) -> dict[int, tuple[int, ...]]:
        """Return the messages that a node gets from each sender, unless they are lost."""
        messages = self.registry.messages
        arriving = {
            sender: tuple(number for number in numbers if messages[number].receiver == receiver)
            for sender, numbers in enumerate(state.in_flight)
        }
        for batch in queue_heads(state.queues, receiver):
            arriving[batch.sender] += batch.messages
        return arriving

    def tick(
        self,
        state: SweepState,
        receiver: int,
        arriving: Mapping[int, tuple[int, ...]],
        silenced: Sequence[int],
        time: int,
    ) -> NodeTick:
        """Run one tick of one node, without the messages of the `silenced` senders."""
        node = self.nodes[receiver]
        local = state.locals[receiver]
        if self.bounds.mode == "frozen" and receiver in state.down:
            return NodeTick(local, taken=tuple(queue_heads(state.queues, receiver)))
        arrived = {
            number
            for sender, numbers in arriving.items()
            if sender not in silenced
            for number in numbers
        }
        taken = tuple(
            batch for batch in queue_heads(state.queues, receiver) if batch.sender not in silenced
        )
        lost = tuple((sender, receiver) for sender in silenced)
        first = NodeStep(local, ())
        if time == 1:
            first = node.run_first_tick()
            local = first.state
            arrived.update(self.first_rows.get(receiver, ()))
        if node.states[local].stopped:
            return NodeTick(local, (), first.violated, (), taken, lost)
        crash_rows = self.crash_rows(receiver, state)
        arrivals = tuple(sorted({*arrived, *crash_rows, *self.timer_rows(receiver, time)}))
        step = node.step(local, arrivals)
        violated = (*first.violated, *step.violated)
        if time == self.bounds.eot:
            return NodeTick(self.final_state(receiver, local, arrivals), (), violated, lost=lost)
        sent = tuple(sorted({*first.sent, *step.sent, *node.states[step.state].standing}))
        return NodeTick(step.state, sent, violated, first.batches + step.batches, taken, lost)

    def timer_rows(self, node: int, time: int) -> Iterator[int]:
        """Yield the rows of a node's timers.

        The number of a firing is always 1 if no rule reads it.  Then cached ticks can be reused.
        """
        for name, is_read in self.timers.get(node, {}).items():
            yield self.registry.intern_message(node, name, (time if is_read else 1,))

    def crash_rows(self, node: int, state: SweepState) -> Iterator[int]:
        """Yield the rows of the input `crash(node, time)`, if the program has one.

        With it, a specification can make an exception for nodes that have crashed.
        """
        if ir.CRASH in self.inputs[node]:
            for crashed, time in state.crashed:
                yield self.registry.intern_message(node, ir.CRASH, (self.names[crashed], time))

    # ------------------------------------------------------------------ the end

    def final_state(self, receiver: int, local: int, arrivals: tuple[int, ...]) -> int:
        """Run a node's last tick again, and return an id for the rows of its judged collections.

        The number of a node's state is not enough.  Views may depend on rows that exist only during
        the tick, and those are not part of the state.
        """
        node = self.nodes[receiver]
        node.evaluator.restore(node.states[local].snapshot)
        messages = (self.registry.messages[number] for number in arrivals)
        try:
            node.tick(
                [(message.collection, message.row) for message in messages],
                EPOCH + node.states[local].number,
            )
        except UnrecoverableTick:
            return local  # `tick` has reported the violation
        rows = tuple(
            (name, tuple(map(str, node.evaluator.contents(name)))) for name in self.judged[receiver]
        )
        number = self.final_numbers.setdefault((receiver, rows), len(self.final_numbers))
        # Negative numbers cannot be confused with states; -1 is the state before the first tick.
        self.final_rows[-2 - number] = dict(rows)
        return -2 - number

    def unmet_properties(self, state: SweepState) -> list[str]:
        """Return the properties that must hold at the end of a run, but do not hold in `state`."""
        unmet = []
        for index, node in enumerate(self.nodes):
            contents = self.final_rows.get(state.locals[index])
            if contents is None or index in state.down:
                continue
            for collection in node.member.program.collections:
                if collection.kind == "eventually" and not contents[collection.name]:
                    unmet.append(f"{collection.name} is empty at {node.name}")
        pre = self.rows(state, PRE)
        unmet += (
            f"{POST}{row} at {name}"
            for name, row in sorted(self.goals - self.rows(state, POST))
            if (name, row) in pre
        )
        return unmet

    def rows(self, state: SweepState, collection: str) -> RowsOfNodes:
        return frozenset(
            (node.name, row)
            for index, node in enumerate(self.nodes)
            for row in self.final_rows.get(state.locals[index], {}).get(collection, ())
        )

    # ------------------------------------------------------------ counterexamples

    def faults_leading_to(
        self,
        levels: Sequence[dict[SweepState, tuple[SweepState, SweepMove] | None]],
        state: SweepState,
        move: SweepMove,
        time: int,
    ) -> FaultSet:
        """Return the faults that lead to a state, together with those of the move from it."""
        faults: list[InjectedFault] = []
        came_from: tuple[SweepState, SweepMove] | None = (state, move)
        while came_from is not None:
            before, step = came_from
            faults += (
                Omission(self.names[sender], self.names[receiver], time - 1)
                for sender, receiver in step.lost
            )
            faults += (Crash(self.names[node], time) for node in step.crashes)
            time -= 1
            came_from = levels[time][before]
        return frozenset(faults)

    def describe_run(self, result: SweepResult, faults: FaultSet) -> None:
        """Describe the run with these faults.

        All of them are needed, because the search tries each step without a fault first.
        """
        result.faults = faults
        result.complete = False
        result.broken = tuple(self.violated_properties(faults))
        result.ticks = tuple(self.message_ticks(faults))

    def violated_properties(self, faults: FaultSet) -> list[str]:
        """Return the properties that a run with these faults breaks."""
        violated: list[ReachedViolation] = []
        states = self.replay_with_faults(faults, violated)
        texts = list(dict.fromkeys(map(str, violated)))
        return texts or (self.unmet_properties(states[-1]) if len(states) > self.bounds.eot else [])

    def replay_with_faults(
        self, faults: FaultSet, violated: list[ReachedViolation] | None = None
    ) -> list[SweepState]:
        """Run once with these faults; return the states, beginning before the first tick."""
        lost = loss_triples(faults)
        crashes = crash_times(faults)
        states = [self.initial_state]
        for time in range(1, self.bounds.eot + 1):
            before = states[-1]
            ticks = []
            for receiver, name in enumerate(self.names):
                silenced = [
                    index for index, node in enumerate(self.names) if (node, name, time - 1) in lost
                ]
                arriving = self.arriving_messages(before, receiver)
                ticks.append(self.tick(before, receiver, arriving, silenced, time))
                if violated is not None:
                    violated += ticks[-1].violated
            now = [index for index, name in enumerate(self.names) if crashes.get(name) == time]
            states.append(self.next_state(before, ticks, now, time))
        return states

    def message_ticks(self, faults: FaultSet) -> Iterator[SweepTick]:
        """Yield the messages of a run, tick by tick."""
        lost = loss_triples(faults)
        for time, state in enumerate(self.replay_with_faults(faults)):
            sent = []
            in_flight = [*enumerate(state.in_flight)]
            for receiver in range(len(self.nodes) if time < self.bounds.eot else 0):
                in_flight += (
                    (batch.sender, batch.messages) for batch in queue_heads(state.queues, receiver)
                )
            for sender, numbers in in_flight:
                for number in numbers:
                    message = self.registry.messages[number]
                    link = (self.names[sender], self.names[message.receiver])
                    arrives = (*link, time) not in lost
                    sent.append((*link, message.collection, message.row, arrives))
            if sent:
                yield SweepTick(time, tuple(sent))
