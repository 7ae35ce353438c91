"""Shows why order matters: two schedules of the same messages that end differently.

The analyzer says that the result of a rule depends on the order of arrival.  A *witness* proves it
with two runs.  `find_counterexample` makes up a few small inputs and explores their schedules until
two of them end differently.  It never relies on the analyzer's verdicts, so it can confirm them.
If it finds nothing, it says how far it has looked.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from bloomish.ir.errors import pluralize
from bloomish.ir.text import row_text
from bloomish.ir.value_order import order_key
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.final_states import (
    Content,
    ExploredOutcome,
    count_faults_before,
    group_by_decided_log,
    outcomes,
)
from bloomish.runtime.simulation.explore.node_states import ObservedKeyConflict, explored_nodes
from bloomish.runtime.simulation.explore.state_space import (
    ExplorationLimits,
    ExplorerMove,
    StateSpace,
)
from bloomish.runtime.simulation.random.delta_debugging import shrink_failing_input
from bloomish.runtime.simulation.world.program_slicing import NodeCollection
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster
from bloomish.runtime.simulation.world.workload import (
    Insert,
    overlapping_inserts,
    random_inserts,
)

SEEDS = 3
MOST_INSERTS = 5
STATES = 30_000


@dataclass(frozen=True, slots=True)
class ScheduledTick:
    """One tick of a schedule: the rows that a node receives, and those that it sends."""

    node: str
    taken: tuple[tuple[str, Row], ...]
    again: tuple[tuple[str, Row], ...]
    """Received rows that will arrive a second time."""
    sent: tuple[tuple[str, str, Row], ...]
    """The sent rows, each as (receiver, collection, row)."""
    crash: bool = False
    lost: bool = False
    """Do the rows never reach the node?"""
    is_hurried: bool = False
    """Whether the report should say that the node was still busy with earlier rows."""
    rejected: tuple[ObservedKeyConflict, ...] = ()
    seconds: float | None = None
    """The time since the node's start, if its rules read the time."""

    def __str__(self) -> str:
        if self.lost:
            return f"{_rows_text(self.taken)} never reaches {self.node}"
        if self.crash:
            return f"{self.node} crashes and restarts"
        line = f"{self.node} ticks without input"
        if self.taken:
            line = f"{self.node} receives {_rows_text(self.taken)}"
        if self.is_hurried:
            line += " in its very next tick"
        if self.seconds is not None:
            line += f" at {self.seconds:.10g} s"
        if self.again:
            line += f" ({self._format_rows(self.again)} will arrive again)"
        if self.rejected:
            keyed = " and ".join(dict.fromkeys(conflict.keyed for conflict in self.rejected))
            rows = [(conflict.collection, conflict.row) for conflict in self.rejected]
            line += f" (a key conflict in {keyed} rejects {self._format_rows(rows)})"
        if self.sent:
            line += " and sends " + ", ".join(
                f"{row_text(name, row)} to {receiver}" for receiver, name, row in self.sent
            )
        return line

    def _format_rows(self, rows: Sequence[tuple[str, Row]]) -> str:
        """Return `rows` as text, or "it" if they are the only row that this tick takes."""
        return "it" if len(self.taken) == 1 and [*rows] == [*self.taken] else _rows_text(rows)


@dataclass(frozen=True, slots=True)
class TickSchedule:
    """The ticks of a schedule, and what the nodes hold at the end."""

    ticks: tuple[ScheduledTick, ...]
    content: Content
    stopped: tuple[str, ...] = ()
    """The nodes that cannot go on at the end."""

    @property
    def arrival_texts(self) -> tuple[str, ...]:
        """The arrivals of each tick, as text.  A sent message is listed only when it arrives."""
        return tuple(str(replace(tick, sent=())) for tick in self.ticks)

    def input_texts(self, inserts: Sequence[Insert]) -> tuple[str, ...]:
        """Return those of the `inserts` that arrive in this schedule, as text."""
        taken = [(tick.node, *message) for tick in self.ticks for message in tick.taken]
        rows = ((insert.node, insert.collection, row) for insert in inserts for row in insert.rows)
        return tuple(row_text(*row[1:]) for row in rows if row in taken)

    def causal_past(self, ends: Collection[str], inserts: Sequence[Insert] = ()) -> TickSchedule:
        """Return the schedule with only the ticks and messages that can affect the nodes `ends`.

        Ticks that take one of the `inserts` are kept, too.  So are crashes, because a crash can end
        a standing send.
        """
        inputs = {
            (insert.node, insert.collection, row) for insert in inserts for row in insert.rows
        }
        nodes = {*ends}
        read: set[tuple[str, str, Row]] = set()
        retained: list[ScheduledTick] = []
        for tick in reversed(self.ticks):
            sent = tuple(message for message in tick.sent if message in read)
            taken = {(tick.node, *message) for message in tick.taken}
            if sent or tick.crash or tick.node in nodes or taken & inputs:
                nodes.add(tick.node)
                read |= taken
                retained.append(replace(tick, sent=sent))
        return replace(self, ticks=tuple(reversed(retained)))

    def senders_missing_in_other(self, other: TickSchedule) -> set[str]:
        """Return the nodes that send a message here, but never in the `other` schedule."""
        sent = {(tick.node, message) for tick in other.ticks for message in tick.sent}
        return {
            tick.node
            for tick in self.ticks
            if any((tick.node, message) not in sent for message in tick.sent)
        }


@dataclass(frozen=True, slots=True)
class OutcomeDifference:
    """The rows of one collection that exist after only one of two schedules."""

    node: str
    collection: str
    first: tuple[Any, ...]
    second: tuple[Any, ...]


@dataclass(frozen=True, slots=True)
class RaceCounterexample:
    """Two schedules of the same inserts, and the differences at their end."""

    inserts: tuple[Insert, ...]
    first: TickSchedule
    second: TickSchedule
    differences: tuple[OutcomeDifference, ...]

    def restricted_to_node(self, node: str, with_inputs: bool = False) -> RaceCounterexample:
        """Return only the differences at one node, and the ticks that can have led to them.

        If a message arrives in only one run, the other run keeps the ticks of its sender, because
        these show why the message was not sent.
        """
        shown_inserts = self.inserts if with_inputs else ()
        first, second = (
            own.causal_past(
                {node, *other.causal_past({node}).senders_missing_in_other(own)}, shown_inserts
            )
            for own, other in ((self.first, self.second), (self.second, self.first))
        )
        return RaceCounterexample(
            self.inserts,
            first,
            second,
            tuple(difference for difference in self.differences if difference.node == node),
        )


@dataclass(frozen=True, slots=True)
class CounterexampleSearchResult:
    """The result of a search."""

    witness: RaceCounterexample | None
    states: int
    outcomes: int
    """The most outcomes that one input had."""
    bounds: str
    """How far the search went, as text."""
    complete: bool
    """Did it see every schedule of the inputs that it tried?"""


def find_counterexample(
    cluster: SimulatedCluster,
    collections: Sequence[str] | None = None,
    limits: ExplorationLimits | None = None,
    inserts: Sequence[Insert] | None = None,
    evaluator: str = "auto",
) -> CounterexampleSearchResult:
    """Search for two schedules after which one of the collections differs.

    Without `collections`, any difference counts.  Without `inserts`, several inputs are made up.
    """
    limits = limits or ExplorationLimits(states=STATES)
    search = _CounterexampleFinder(cluster, collections, limits, evaluator)
    workloads = [inserts] if inserts is not None else list(small_workloads(cluster))
    # Two orders explain a race better than a duplicated message does, so try without duplicates
    # first.
    attempts = [
        (duplicates, workload)
        for duplicates in dict.fromkeys((0, limits.duplicates))
        for workload in workloads
    ]
    witness: RaceCounterexample | None = None
    for duplicates, workload in attempts:
        witness = search.find_diverging_schedules(workload, duplicates)
        if witness is not None and inserts is None:
            needed = shrink_failing_input(
                workload, partial(search.has_diverging_schedules, duplicates=duplicates)
            )
            witness = search.find_diverging_schedules(needed, duplicates)
        if witness is not None:
            break
    bounds = _bounds_text(limits, len(workloads))
    return CounterexampleSearchResult(
        witness, search.states, search.most_outcomes, bounds, search.complete
    )


class _CounterexampleFinder:
    """Explores one input after the other, and counts what it has seen."""

    def __init__(
        self,
        cluster: SimulatedCluster,
        collections: Sequence[str] | None,
        limits: ExplorationLimits,
        evaluator: str,
    ) -> None:
        self.cluster = cluster
        self.limits = limits
        self.states = self.most_outcomes = 0
        self.complete = True
        self._nodes = explored_nodes(cluster, evaluator=evaluator, settles=limits.step == "action")
        self._groups: Sequence[Collection[NodeCollection] | None] = [None]
        if collections is not None:
            self._groups = [[(node, name) for node in cluster.nodes] for name in collections]

    def find_diverging_schedules(
        self, inserts: Sequence[Insert], duplicates: int
    ) -> RaceCounterexample | None:
        """Return two schedules of an input that end differently, if there are any."""
        limits = replace(self.limits, duplicates=duplicates)
        space = explore(self.cluster, inserts, limits, known=self._nodes)
        found = outcomes(space)
        self.states += len(space.states)
        self.most_outcomes = max(self.most_outcomes, len(found))
        self.complete = self.complete and not space.bounded
        witnesses = (
            find_counterexample_among(space, found, inserts, wanted) for wanted in self._groups
        )
        return next((witness for witness in witnesses if witness is not None), None)

    def has_diverging_schedules(self, inserts: Sequence[Insert], duplicates: int) -> bool:
        """Return whether some schedules of an input end differently."""
        return self.find_diverging_schedules(inserts, duplicates) is not None


def find_counterexample_among(
    space: StateSpace,
    found: Sequence[ExploredOutcome],
    inserts: Sequence[Insert],
    wanted: Collection[NodeCollection] | None = None,
) -> RaceCounterexample | None:
    """Return two schedules that end differently, if there are any: those with the fewest faults.

    With `wanted`, only these collections count.
    """
    pair = _cheapest_differing_outcomes(space, found, wanted)
    return _make_counterexample(space, inserts, *pair) if pair is not None else None


def small_workloads(cluster: SimulatedCluster) -> Iterator[list[Insert]]:
    """Yield small inputs, the most promising first.

    First come rows that share keys and values, then the same rows with one left out, then random
    rows.
    """
    yield overlapping_inserts(cluster, 1)[:MOST_INSERTS]
    inserts = overlapping_inserts(cluster, 2)[:MOST_INSERTS]
    yield inserts
    yield from (inserts[:out] + inserts[out + 1 :] for out in range(len(inserts)))
    yield overlapping_inserts(cluster, 2, all_numbers=True)[:MOST_INSERTS]
    for seed in range(SEEDS):
        yield random_inserts(cluster, seed, 2, 1_000)[:MOST_INSERTS]


def _cheapest_differing_outcomes(
    space: StateSpace, found: Sequence[ExploredOutcome], wanted: Collection[NodeCollection] | None
) -> tuple[ExploredOutcome, ExploredOutcome] | None:
    """Return two outcomes that differ in the wanted collections: few faults, short schedules.

    Outcomes with different decided logs are allowed to differ, so they are not compared.
    """

    def cost(outcome: ExploredOutcome) -> tuple[int, int]:
        return count_faults_before(space, outcome.state), len(space.moves_to_state(outcome.state))

    pairs = []
    for group in group_by_decided_log(space, found).values():
        distinct: dict[Any, ExploredOutcome] = {}
        for outcome in sorted(group, key=cost):
            key = tuple(
                (node, name, order_key(rows))
                for node, name, rows in outcome.content
                if wanted is None or (node, name) in wanted
            )
            distinct.setdefault(key, outcome)
        if len(distinct) > 1:
            first, second, *_ = distinct.values()
            pairs.append((first, second))
    return min(
        pairs,
        key=lambda pair: [sum(part) for part in zip(*map(cost, pair), strict=True)],
        default=None,
    )


def _make_counterexample(
    space: StateSpace, inserts: Sequence[Insert], first: ExploredOutcome, second: ExploredOutcome
) -> RaceCounterexample:
    return RaceCounterexample(
        tuple(inserts),
        schedule_of(space, space.moves_to_state(first.state), first.content),
        schedule_of(space, space.moves_to_state(second.state), second.content),
        tuple(differences(first.content, second.content)),
    )


def schedule_of(
    space: StateSpace, path: Sequence[ExplorerMove], content: Content = ()
) -> TickSchedule:
    """Return the ticks of a path with the rows that they take and send."""
    state = space.states[0]
    messages = space.registry.messages
    ticks = []
    for move in path:
        after, sent, _ = space.apply_move(state, move)
        ticks.append(
            ScheduledTick(
                space.nodes[move.node].name,
                tuple((messages[number].collection, messages[number].row) for number in move.taken),
                tuple(
                    (messages[number].collection, messages[number].row)
                    for number in move.duplicated
                ),
                tuple(
                    (
                        space.nodes[messages[number].receiver].name,
                        messages[number].collection,
                        messages[number].row,
                    )
                    for number in sent
                ),
                move.crash,
                move.lost,
            )
        )
        state = after
    return TickSchedule(tuple(ticks), content, space.stopped_nodes(state))


def differences(first: Content, second: Content) -> Iterator[OutcomeDifference]:
    """Yield the collections whose rows differ."""
    rows_of_first = {(node, name): rows for node, name, rows in first}
    rows_of_second = {(node, name): rows for node, name, rows in second}
    for key in sorted(rows_of_first.keys() | rows_of_second.keys()):
        first_rows, second_rows = rows_of_first.get(key, ()), rows_of_second.get(key, ())
        only_first, only_second = (
            _row_difference(first_rows, second_rows),
            _row_difference(second_rows, first_rows),
        )
        if only_first or only_second:
            yield OutcomeDifference(*key, only_first, only_second)


def _row_difference(rows: Sequence[Row], others: Sequence[Row]) -> tuple[Row, ...]:
    # Python takes 1, 1.0 and True for equal, but their order keys differ.
    known = set(map(order_key, others))
    return tuple(row for row in rows if order_key(row) not in known)


def _bounds_text(limits: ExplorationLimits, tried: int) -> str:
    parts = [
        f"{pluralize(tried, 'input')} of at most {MOST_INSERTS} rows",
        f"{limits.states:,} states each",
        pluralize(limits.duplicates, "duplicate"),
    ]
    if limits.losses:
        parts.append(pluralize(limits.losses, "lost message"))
    if limits.crashes:
        parts.append(pluralize(limits.crashes, "crash"))
    return ", ".join(parts)


def _rows_text(rows: Sequence[tuple[str, Row]]) -> str:
    return ", ".join(row_text(name, row) for name, row in rows)
