"""The state space of a cluster: its states, and the moves that lead from one to the next."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

from bloomish.runtime.simulation.claims.claim_checker import State
from bloomish.runtime.simulation.claims.recording_evaluator import ObservedCrash, ObservedTick
from bloomish.runtime.simulation.explore.fifo_queues import (
    FifoBatch,
    Queues,
    batch_messages,
    dequeue,
    enqueue,
)
from bloomish.runtime.simulation.explore.node_states import (
    ExploredNode,
    MessageRegistry,
    ReachedViolation,
)
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster


@dataclass(frozen=True)
class ExplorationLimits:
    """How far to explore; the number of inserted rows is another limit."""

    states: int = 200_000
    duplicates: int = 1
    """The most messages of a schedule that arrive twice."""
    crashes: int = 0
    """The most crashes of a schedule."""
    losses: int = 0
    """The most messages of a schedule that get lost, because a sender dies or the network is cut.

    Rows from outside and those of durable channels arrive.  So do the rows that a node keeps
    sending.
    """
    idle: int = 2
    """The most ticks without any arrival, for programs that read the clock or the tick number."""
    reduce: bool = True
    """Leave out schedules that cannot make a difference?"""
    step: Literal["tick", "action"] = "tick"
    """One move is one tick; or one message and all ticks until its receiver has settled."""
    stop_at_violation: bool = False
    samples: int = 100
    """If the limit on states is reached: how many unfinished schedules are followed to their
    end."""
    trusted: frozenset[tuple[str, str]] = frozenset()
    """(node, collection) pairs whose messages need one order only, if verdicts are right.

    See `verdict_based_pruning.py`.
    """


class GlobalState(NamedTuple):
    """One state of the whole cluster."""

    locals: tuple[int, ...]
    """The number of each node's own state."""
    in_flight: int
    """The messages on their way: one bit per message number."""
    duplicates: int
    """How many duplicates, crashes, idle ticks and losses may still happen."""
    crashes: int
    idle: int
    losses: int = 0
    claimed: State | None = None
    """What the claims about the cluster see, which includes all messages that were ever sent."""
    queues: Queues = ()
    """The messages of FIFO channels that are on their way.  `in_flight` has the others."""


class ExplorerMove(NamedTuple):
    """One move: a node takes messages in a tick, or never gets them, or crashes and restarts."""

    node: int
    taken: tuple[int, ...]
    duplicated: tuple[int, ...] = ()
    """Messages that will arrive again."""
    crash: bool = False
    lost: bool = False
    batches: tuple[FifoBatch, ...] = ()
    """The batches whose messages are among those that are taken."""


@dataclass
class StateSpace:
    """The states that have been reached, by number, and the moves between them."""

    cluster: SimulatedCluster
    limits: ExplorationLimits
    nodes: list[ExploredNode]
    registry: MessageRegistry
    states: list[GlobalState] = field(default_factory=list)
    came_from: list[tuple[int, ExplorerMove] | None] = field(default_factory=list)
    """For each state, the state before it on a shortest path, and the move from there."""
    edges: list[list[int]] = field(default_factory=list)
    """For each state, the states after it.

    Faults and idle ticks are left out: they can happen, but a schedule may end without them.
    """
    violations: dict[ReachedViolation, list[ExplorerMove]] = field(default_factory=dict)
    """Each violation with the moves that lead to it."""
    expanded: set[int] = field(default_factory=set)
    """States whose moves have been tried."""
    bounded: set[str] = field(default_factory=set)
    """The limits that cut the search short, as text."""
    steps: int = 0
    _claimed: dict[State | None, State | None] = field(default_factory=dict)
    """One shared copy of each state of the claims, to save memory."""

    def test_claims(
        self, claimed: State | None, steps: Sequence[ObservedTick | ObservedCrash | None]
    ) -> tuple[State | None, tuple[ReachedViolation, ...]]:
        """Return the state of the claims after `steps`, and the violations that these cause."""
        if self.cluster.judge is None:
            return None, ()
        claimed, found = self.cluster.judge.check_steps(claimed, steps)
        violated = tuple(ReachedViolation("the cluster", *violation) for violation in found)
        return self._claimed.setdefault(claimed, claimed), violated

    def stopped_nodes(self, state: GlobalState) -> tuple[str, ...]:
        """Return the nodes that cannot go on."""
        locals_ = zip(self.nodes, state.locals, strict=True)
        return tuple(node.name for node, local in locals_ if node.states[local].stopped)

    def moves_to_state(self, state: int) -> list[ExplorerMove]:
        """Return the moves from the start to a state."""
        moves = []
        while (came_from := self.came_from[state]) is not None:
            state, move = came_from
            moves.append(move)
        return moves[::-1]

    def apply_move(
        self, state: GlobalState, move: ExplorerMove
    ) -> tuple[GlobalState, tuple[int, ...], tuple[ReachedViolation, ...]]:
        """Return the state after a move, the messages it sends, and what it violates."""
        if move.lost:
            (message,) = move.taken
            in_flight = state.in_flight & ~(1 << message)
            return state._replace(in_flight=in_flight, losses=state.losses - 1), (), ()
        node = self.nodes[move.node]
        local = state.locals[move.node]
        step = node.crash(local) if move.crash else node.step(local, move.taken)
        locals_ = (*state.locals[: move.node], step.state, *state.locals[move.node + 1 :])
        in_flight = state.in_flight
        if self.limits.step == "tick":
            for message in move.taken:
                if message not in move.duplicated:
                    in_flight &= ~(1 << message)
        for message in step.sent:
            in_flight |= 1 << message
        queues = state.queues
        sent = step.sent
        if move.batches or step.batches:
            queues = enqueue(dequeue(queues, move.batches), step.batches)
            sent += batch_messages(step.batches)
        idle = not (move.taken or move.crash or node.states[local].again)
        claimed, violated = self.test_claims(state.claimed, step.observed)
        after = GlobalState(
            locals_,
            in_flight,
            state.duplicates - len(move.duplicated),
            state.crashes - move.crash,
            state.idle - idle,
            state.losses,
            claimed,
            queues,
        )
        return after, sent, step.violated + violated
