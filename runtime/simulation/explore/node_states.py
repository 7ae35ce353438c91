"""The states of each node, and the tick from one to the next, computed once.

The explorer goes through millions of states of the whole cluster.  In most of them a node is in a
state that it has been in before, with the same arrivals.  A tick depends on nothing else.  So each
node keeps a numbered list of its own states, and remembers where a tick with certain arrivals leads
and what it sends.  A state of the cluster is then little more than one number per node.

Messages are numbered too.  Two messages with the same row, collection and receiver are the same
message.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import chain, repeat
from typing import Any, NamedTuple

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import frame_persisted_collections
from bloomish.checks.ephemeral_collections import (
    ephemeral_collections,
    has_standing_sends,
    is_volatile,
    output_views,
)
from bloomish.ir.limits import TOO_MANY_ROUNDS, TOO_MANY_ROWS
from bloomish.ir.text import row_text
from bloomish.ir.value_order import order_key
from bloomish.ir.walk import atoms_of, mentions
from bloomish.lattices.values import Values
from bloomish.runtime.evaluate.evaluator import Arrival, Row, Tick, TickFailed
from bloomish.runtime.node.recovery.failed_tick import TickRecovery
from bloomish.runtime.node.recovery.failures import UnrecoverableTick
from bloomish.runtime.node.replica.log_discovery import skip_inputs
from bloomish.runtime.node.step.durable_delivery import fifo_channels
from bloomish.runtime.simulation.claims.recording_evaluator import (
    ObservedCrash,
    ObservedTick,
    observed_ticks,
)
from bloomish.runtime.simulation.explore.fifo_queues import FifoBatch
from bloomish.runtime.simulation.world.simulated_cluster import (
    EPOCH,
    ClusterMember,
    SimulatedCluster,
)
from bloomish.runtime.simulation.world.work_limit import within_limit

MOST_TICKS = 64
"""The most ticks that a node may take to settle after one message, with `step="action"`."""
ENDLESS_TICK = 30
"""A tick that runs into its limit counts as this many ticks, because it takes as long."""
REJECTED = "rejected "
"""The prefix before a collection's name, for rows that were rejected because of a key conflict."""
FAILING = "failing "
"""The prefix before a collection's name, for rows that were rejected because a rule failed on
them."""
Clock = Callable[[int], float]
"""Returns the seconds since a node's start, from the number of ticks that the node has taken."""


@dataclass(frozen=True, slots=True)
class NumberedMessage:
    """A row on its way to a node: from another node, from a client, or from a timer."""

    receiver: int
    collection: str
    row: Row


class MessageRegistry:
    """All messages that have occurred, by number."""

    def __init__(self) -> None:
        self.messages: list[NumberedMessage] = []
        self._numbers: dict[tuple[int, str, Any], int] = {}

    def intern_message(self, receiver: int, collection: str, row: Row) -> int:
        """Return the number of a message; the same message has the same number."""
        key = (receiver, collection, order_key(row))
        number = self._numbers.get(key)
        if number is None:
            number = self._numbers[key] = len(self.messages)
            self.messages.append(NumberedMessage(receiver, collection, row))
        return number


Outputs = frozenset[tuple[str, Any]]
"""The rows that a node has handed over since its start: the collection, and the row's order key."""
Disk = Mapping[str, tuple[Row, ...]] | None
"""The durable tables of a node; None if it has none, or has not written them yet."""


@dataclass(slots=True)
class LocalState:
    """One state of one node."""

    snapshot: object
    again: bool
    """Does the node tick again without any arrival?"""
    outputs: Outputs
    number: int
    """The number of its last tick."""
    disk: Disk
    standing: tuple[int, ...]
    """The messages that the node keeps sending."""
    stopped: bool = False


@dataclass(frozen=True, slots=True)
class ReachedViolation:
    """A row of an invariant, or a node that has to stop (`row` is None)."""

    node: str
    collection: str
    row: Row | None
    text: str = ""

    def __str__(self) -> str:
        if self.row is None:
            return f"{self.node} cannot go on: {self.text}"
        return f"{row_text(self.collection, self.row)} at {self.node}"


class ObservedKeyConflict(NamedTuple):
    """A key conflict in the collection `keyed`, and the row that the node has rejected for it."""

    keyed: str
    collection: str
    row: Row


@dataclass(frozen=True, slots=True)
class NodeStep:
    """The result of a tick: the next state of the node, and the messages that it sends."""

    state: int
    sent: tuple[int, ...]
    violated: tuple[ReachedViolation, ...] = ()
    observed: tuple[ObservedTick | ObservedCrash, ...] = ()
    """The ticks and crashes in this step, as the claims about the cluster observe them."""
    batches: tuple[FifoBatch, ...] = ()
    """The messages that the tick sends on FIFO channels. `sent` has the other messages."""
    conflicts: tuple[ObservedKeyConflict, ...] = ()
    failures: tuple[TickFailed, ...] = ()
    """Why the node has stopped, or has rejected rows for another reason than a key conflict."""


@dataclass
class ExploredNode:
    """One node: its evaluator, its states, and the steps between them."""

    index: int
    member: ClusterMember
    cluster: SimulatedCluster
    registry: MessageRegistry
    numbers: Mapping[str, int]
    """The number of each node, by name."""
    wires: Sequence[Mapping[str, str]]
    """For each node, the names of its channels by their wire names."""
    seed: int = 0
    evaluator_kind: str = "auto"
    settles: bool = False
    """Does a step go on until the node has nothing more to do?  Otherwise it is one tick."""
    clock: Clock = float
    states: list[LocalState] = field(default_factory=list)
    ticks: int = 0
    """How many ticks the evaluator has run."""
    failed: set[str] = field(default_factory=set)
    """The rules that have failed in any tick so far."""

    def __post_init__(self) -> None:
        program = self.member.program
        self.name = self.member.node
        self.evaluator = self.cluster.make_evaluator(self.member, self.seed, self.evaluator_kind)
        self.volatile = any(is_volatile(rule) for rule in program.rules)
        self.reads_the_time = any(mentions(rule, ir.Now) for rule in program.rules)
        self.has_standing_sends = has_standing_sends(program)
        self.invariants = {
            collection.name for collection in program.collections if collection.kind == "invariant"
        }
        self.columns = {collection.name: collection.columns for collection in program.collections}
        self.has_durable_channels = any(
            collection.kind == "channel" and collection.durable
            for collection in program.collections
        )
        self.fifo = fifo_channels(program)
        self.durable = [
            collection.name
            for collection in program.collections
            if collection.kind == "table" and collection.durable
        ]
        persisted_program = _persist_scratches_as_tables(program)
        self.ephemeral = ephemeral_collections(persisted_program)
        scratches = (
            collection.name for collection in program.collections if collection.kind == "scratch"
        )
        self.passing = self.ephemeral.intersection(scratches)
        """The scratches whose rows last for one tick."""
        self.at_rest, self.events = _observed_collections(persisted_program, self.ephemeral)
        self.final_views = _final_views(program)
        self.last_fact = max((facts.at or 0 for facts in program.facts), default=0)
        named = (atom.at or 0 for rule in program.rules for atom in atoms_of(rule))
        self._last_named = max((self.last_fact, *named))
        self._skips = skip_inputs(program)
        self._numbers: dict[object, int] = {}
        self._steps: dict[tuple[int, tuple[int, ...]], NodeStep] = {}
        self._conflicts: list[ObservedKeyConflict] = []
        self._failures: list[TickFailed] = []
        self._merged: set[str] = set()
        self._fresh = self.evaluator.snapshot()
        self._contents: dict[int, dict[str, tuple[Any, ...]]] = {}
        self._filled: dict[int, frozenset[str]] = {}
        self._keys: dict[tuple[int, str], frozenset[Any]] = {}

    def observe_collection(self, collection: str) -> None:
        """Make a collection part of the outcome, although rules read it.  Call this first.

        Its events count with their lattice values merged, as verdicts count them.
        """
        if any(isinstance(column.type, ir.Lattice) for column in self.columns.get(collection, ())):
            self._merged.add(collection)
        declared = {
            declaration.name: declaration.kind for declaration in self.member.program.collections
        }
        if declared.get(collection) in ("channel", "scratch"):
            watched = self.events if collection in self.ephemeral else self.at_rest
            watched += {collection} - {*watched}

    # ------------------------------------------------------------------ steps

    def run_first_tick(self, disk: Disk = None, outputs: Outputs = frozenset()) -> NodeStep:
        """Run the first tick of a node that has just started with this disk."""
        if disk is None and not outputs:
            return self._first_step
        return self._boot(disk, outputs)

    @cached_property
    def _first_step(self) -> NodeStep:
        return self._boot(None, frozenset())

    def _boot(self, disk: Disk, outputs: Outputs) -> NodeStep:
        self.evaluator.restore(self._fresh)
        if disk is not None:
            self.evaluator.load({name: list(rows) for name, rows in disk.items()})
        return self._run_ticks(LocalState(self._fresh, True, outputs, 0, disk, ()), [])

    def step(self, state: int, arrivals: tuple[int, ...]) -> NodeStep:
        """Run the tick of a state with these arrivals: message numbers in ascending order."""
        key = (state, arrivals)
        step = self._steps.get(key)
        if step is None:
            before = self.states[state]
            self.evaluator.restore(before.snapshot)
            messages = (self.registry.messages[number] for number in arrivals)
            rows = [(message.collection, message.row) for message in messages]
            step = self._steps[key] = self._run_ticks(before, rows)
        return step

    def crash(self, state: int) -> NodeStep:
        """Lose everything except the disk, and start again."""
        key = (state, (-1,))
        step = self._steps.get(key)
        if step is None:
            before = self.states[state]
            step = self.run_first_tick(before.disk, before.outputs)
            step = self._steps[key] = replace(
                step, observed=(ObservedCrash(self.name), *step.observed)
            )
        return step

    def _run_ticks(self, before: LocalState, arrivals: list[Arrival]) -> NodeStep:
        sent: dict[int, None] = {}
        violated: list[ReachedViolation] = []
        outputs = set(before.outputs)
        disk = before.disk
        number = before.number
        tick = None
        observed: list[ObservedTick] = []
        batches: list[FifoBatch] = []
        self._conflicts.clear()
        self._failures.clear()
        for _ in range(MOST_TICKS if self.settles else 1):
            self.ticks += 1
            try:
                tick, rejected = within_limit(
                    self.evaluator, self.tick, arrivals, EPOCH + self.clock(number)
                )
            except UnrecoverableTick as failure:
                violated.append(ReachedViolation(self.name, "", None, str(failure)))
                stopped = self._intern_stopped_state(before, frozenset(outputs))
                self._failures.append(failure.failure)
                return self._record_failures(
                    NodeStep(stopped, tuple(sent), tuple(violated), tuple(observed), tuple(batches))
                )
            observed += observed_ticks(self.evaluator)
            outputs |= rejected
            arrivals = []
            number = tick.number
            disk = self._disk_after_tick(disk, tick)
            self._collect_outputs(tick, outputs, violated)
            queued: dict[int, None] = {}
            if tick.rows_out:
                for receiver, wire, row in self.evaluator.sends():
                    self._send(receiver, wire, row, queued if wire in self.fifo else sent, outputs)
            batches += self._batches_by_receiver(queued)
            if not tick.again:
                break
        assert tick is not None
        state = self._intern_state(tick, frozenset(outputs), disk)
        step = NodeStep(state, tuple(sent), tuple(violated), tuple(observed), tuple(batches))
        return self._record_failures(step) if self._conflicts or self._failures else step

    def _record_failures(self, step: NodeStep) -> NodeStep:
        self.failed.update(failure.rule for failure in self._failures)
        self.ticks += ENDLESS_TICK * sum(map(is_endless_tick_failure, self._failures))
        return replace(step, conflicts=tuple(self._conflicts), failures=tuple(self._failures))

    def tick(self, arrivals: list[Arrival], now: float) -> tuple[Tick, Outputs]:
        """Run one tick of the evaluator; return it with the rows that it had to reject."""
        self.evaluator.set_arrivals(arrivals)
        try:
            return self.evaluator.tick(now), frozenset()
        except TickFailed as failure:
            saved = TickRecovery(self.evaluator, self._skips).recover(failure, now)
            # The last failure is also the reason for the remaining rows of a batch.
            reasons = chain(saved.failures, repeat(saved.failures[-1]) if saved.failures else ())
            return saved.tick, frozenset(
                (self._rejection_name(row.collection, row.row, why), order_key(row.row))
                for row, why in zip(saved.rejected, reasons, strict=False)
            )

    def _rejection_name(self, rejected: str, row: Row, failure: TickFailed) -> str:
        """Return the name under which a rejected row is recorded.

        That is its collection with the prefix `REJECTED` after a key conflict, or else `FAILING`.
        """
        match failure.rows:
            case [(first, there), (second, new)] if first == second and there != new:
                keys = [
                    position for position, column in enumerate(self.columns[first]) if column.key
                ]
                if keys and all(there[place] == new[place] for place in keys):
                    self._conflicts.append(ObservedKeyConflict(first, rejected, row))
                    return REJECTED + rejected
        self._failures.append(failure)
        return FAILING + rejected

    def _collect_outputs(
        self, tick: Tick, outputs: set[tuple[str, Any]], violated: list[ReachedViolation]
    ) -> None:
        """Record the rows that the tick has emitted in `outputs`, and the violated invariants."""
        for name, rows in tick.events.items():
            outputs.update((name, order_key(row)) for row in rows)
        for name in self.final_views & tick.added.keys():
            outputs.update((name, order_key(row)) for row in tick.added[name])
        for rows_by_name in (tick.events, tick.added):
            for name in self.invariants & rows_by_name.keys():
                violated += (ReachedViolation(self.name, name, row) for row in rows_by_name[name])
        for name in self.events:
            rows = self.evaluator.contents(name)
            outputs.update((name, order_key(row)) for row in rows)

    def _send(
        self,
        receiver: str,
        wire: str,
        row: Row,
        sent: dict[int, None],
        outputs: set[tuple[str, Any]],
    ) -> None:
        """Queue a row for a simulated node; record a row for anyone else as output."""
        number = self.numbers.get(receiver)
        collection = None if number is None else self.wires[number].get(wire)
        if number is None or collection is None:
            outputs.add((f"{wire} to {receiver}", order_key(row)))
        else:
            sent[self.registry.intern_message(number, collection, row)] = None

    def _batches_by_receiver(self, messages: Iterable[int]) -> list[FifoBatch]:
        """Return the messages of one tick as one batch for each receiver."""
        found: dict[int, list[int]] = {}
        for number in sorted(messages):
            found.setdefault(self.registry.messages[number].receiver, []).append(number)
        return [
            FifoBatch(self.index, receiver, tuple(numbers)) for receiver, numbers in found.items()
        ]

    def _disk_after_tick(self, disk: Disk, tick: Tick) -> Disk:
        """Return the disk after the tick."""
        if not self.durable:
            return None
        tables: dict[str, tuple[Row, ...]] = dict(disk or dict.fromkeys(self.durable, ()))
        for name, (removed, added) in tick.durable.items():
            rows = {order_key(row): row for row in tables[name]}
            for row in removed:
                rows.pop(order_key(row), None)
            rows |= {order_key(row): row for row in added}
            tables[name] = tuple(rows[key] for key in sorted(rows))
        return tables

    # ----------------------------------------------------------------- states

    def _intern_state(self, tick: Tick, outputs: Outputs, disk: Disk) -> int:
        """Return the number of the state that the evaluator is in after this tick.

        Two states are equal if they behave alike from now on.  The tick's number belongs to the
        state only if the program can notice it: by reading it, or because facts or atoms name a
        tick that is still to come.
        """
        again = tick.again or tick.number < self.last_fact
        time = tick.number if self.volatile else min(tick.number, self._last_named)
        key = (self.evaluator.fingerprint(), again, outputs, time)
        number = self._numbers.get(key)
        if number is None:
            number = self._numbers[key] = len(self.states)
            snapshot = self.evaluator.snapshot()
            standing = self._standing_sends() if self.has_standing_sends else ()
            self.states.append(LocalState(snapshot, again, outputs, tick.number, disk, standing))
        return number

    def _standing_sends(self) -> tuple[int, ...]:
        self.evaluator.resend()
        sent: dict[int, None] = {}
        for receiver, wire, row in self.evaluator.sends():
            self._send(receiver, wire, row, sent, set())
        return tuple(sent)

    def _intern_stopped_state(self, before: LocalState, outputs: Outputs) -> int:
        key = ("stopped", outputs)
        number = self._numbers.get(key)
        if number is None:
            number = self._numbers[key] = len(self.states)
            self.states.append(
                LocalState(
                    before.snapshot, False, outputs, before.number, before.disk, (), stopped=True
                )
            )
        return number

    def rows(self, state: int, collection: str) -> list[Row]:
        """Return what a collection held in the tick that led to a state."""
        self.evaluator.restore(self.states[state].snapshot)
        return self.evaluator.contents(collection)

    def row_keys(self, state: int, collection: str) -> frozenset[Any]:
        """Return the order keys of the `rows`."""
        if (state, collection) not in self._keys:
            self._keys[state, collection] = frozenset(map(order_key, self.rows(state, collection)))
        return self._keys[state, collection]

    def filled_collections(self, state: int) -> frozenset[str]:
        """Return the collections that have rows in a state, or have output rows before it."""
        if state not in self._filled:
            local = self.states[state]
            self.evaluator.restore(local.snapshot)
            held = filter(self.evaluator.contents, self.columns)
            self._filled[state] = frozenset((*held, *(name for name, _ in local.outputs)))
        return self._filled[state]

    def held_rows(self, state: int, collection: str) -> Sequence[Row]:
        """Return the rows of a collection in a state.  For events, return all rows so far."""
        observed = self.contents(state)
        if collection in (*observed, *self.at_rest, *self.events):
            return observed.get(collection, ())
        return self.rows(state, collection)

    def contents(self, state: int) -> dict[str, tuple[Any, ...]]:
        """Return the tables and views of a state, and all rows handed over until then."""
        contents = self._contents.get(state)
        if contents is None:
            local = self.states[state]
            contents = {}
            if not local.stopped:
                self.evaluator.restore(local.snapshot)
                contents = {
                    name: tuple(self.evaluator.contents(name))
                    for name in self.at_rest
                    if name not in self.final_views
                }
            for name, key in sorted(local.outputs):
                contents[name] = (*contents.get(name, ()), _row_of_key(key))
            for name in self._merged & contents.keys() - {*self.at_rest}:
                contents[name] = self._merge_lattice_rows(name, contents[name])
            self._contents[state] = contents
        return contents

    def _merge_lattice_rows(self, collection: str, rows: Iterable[Row]) -> tuple[Row, ...]:
        """Merge the rows that differ only in their lattice columns."""
        values = Values(self.member.program.lattices, self.member.externals.lattices)
        merges = {
            place: values.lattice_operations(column.type).merge
            for place, column in enumerate(self.columns[collection])
            if isinstance(column.type, ir.Lattice)
        }
        merged: dict[Any, Row] = {}
        for row in rows:
            key = order_key(tuple(value for place, value in enumerate(row) if place not in merges))
            pairs = enumerate(zip(merged.get(key, row), row, strict=True))
            merged[key] = tuple(
                merges[position](a, b) if position in merges else a for position, (a, b) in pairs
            )
        return tuple(merged.values())


def is_endless_tick_failure(failure: TickFailed) -> bool:
    """Return whether a tick has failed because it would not end."""
    return failure.message.startswith((TOO_MANY_ROWS, TOO_MANY_ROUNDS))


def _final_views(program: ir.Program) -> frozenset[str]:
    """Return the output views that are declared final and have no lattice columns.

    A row that such a view has shown counts for the outcome, even if it was taken back later.  Of
    all other views, only the rows at the end count: a live view may take rows back, and a lattice
    value replaces the earlier ones.
    """
    views = output_views(program)
    return frozenset(
        collection.name
        for collection in program.collections
        if collection.final
        and collection.name in views
        and not any(isinstance(column.type, ir.Lattice) for column in collection.columns)
    )


def _row_of_key(key: Any) -> Any:
    """Return the row that `order_key` turned into this key."""
    rank = key[0]
    if rank == 5:
        return tuple(_row_of_key(item) for item in key[1])
    if rank == 6:
        return frozenset(_row_of_key(item) for item in key[1])
    return None if rank == 0 else key[2] if rank == 7 else key[1]


def _persist_scratches_as_tables(program: ir.Program) -> ir.Program:
    """Return the program with a table for each scratch whose rows a rule keeps, as in Dedalus."""
    persisted = frame_persisted_collections(program)
    return replace(
        program,
        collections=tuple(
            replace(collection, kind="table")
            if collection.kind == "scratch" and collection.name in persisted
            else collection
            for collection in program.collections
        ),
    )


def _observed_collections(
    program: ir.Program, ephemeral: frozenset[str]
) -> tuple[list[str], list[str]]:
    """Return the collections that make up the outcome of a run.

    For the collections in the first list, the rows at the end count.  For those in the second list,
    all rows during the run count: they are events that no rule reads and no output hands over.
    """
    read = {
        part.collection for rule in program.rules for part in rule.body if isinstance(part, ir.Atom)
    }
    persistent = []
    events = []
    for collection in program.collections:
        name = collection.name
        kind = collection.kind
        unread = kind in ("scratch", "channel") and name not in read
        if kind == "table" or (kind in ("output", "eventually") and name not in ephemeral):
            persistent.append(name)
        elif unread and name not in ephemeral:
            persistent.append(name)
        elif unread or kind == "eventually":
            events.append(name)
    return persistent, events


ExploredNodes = tuple[list[ExploredNode], MessageRegistry]
"""The nodes of a cluster, and the messages that they know."""


def explored_nodes(
    cluster: SimulatedCluster,
    seed: int = 0,
    evaluator: str = "auto",
    settles: bool = False,
    clock: Clock = float,
) -> ExploredNodes:
    """Return the nodes of a cluster, and the registry of messages that they share."""
    registry = MessageRegistry()
    numbers = {node: index for index, node in enumerate(cluster.nodes)}
    wires = [
        {
            collection.wire or collection.name: collection.name
            for collection in member.program.collections
            if collection.kind == "channel"
        }
        for member in cluster.members
    ]
    nodes = [
        ExploredNode(
            index, member, cluster, registry, numbers, wires, seed, evaluator, settles, clock
        )
        for index, member in enumerate(cluster.members)
    ]
    return nodes, registry


def cluster_timers(cluster: SimulatedCluster) -> Iterator[tuple[int, str, bool]]:
    """Yield each timer: its node, its collection, and whether a rule reads the firing's number."""
    for index, member in enumerate(cluster.members):
        parts = (part for rule in member.program.rules for part in rule.body)
        read = {
            literal.collection
            for literal in parts
            if isinstance(literal, ir.Atom) and literal.args != (ir.Wild(),)
        }
        for collection in member.program.collections:
            if collection.kind == "periodic":
                yield index, collection.name, collection.name in read
