"""Tries every schedule of a few messages: in which order, in which ticks, twice, with crashes.

Random runs can miss the one order that breaks a program.  The explorer goes through all of them.
From each state it tries each possible next move: a node takes any set of the messages that are on
their way to it, in one tick.  This covers every delay, every order and every way to share a tick.
A message that arrives twice is one that stays on its way although it has been taken.  A crash takes
a node back to its durable tables.  A message that was sent once may be lost, as if its sender had
died.  On durable channels, nothing is lost and nothing arrives twice.  Timers may fire at any time,
and a node's standing sends can arrive as long as the node keeps sending them.  FIFO channels keep
their order: see `fifo_queues.py`.

States that are equal are visited once.  Tick numbers do not count as a difference, unless the
program reads them.  So a program that retries for ever has finitely many states too.

Many schedules differ only in the order of ticks that have nothing to do with each other.  Where
possible, one order stands for all of them: see `observed_message_routes.py`.
`verdict_based_pruning.py` leaves out more, if asked to.

The search is breadth first, so the path to each state is a shortest one.
"""

from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from itertools import combinations
from typing import cast

from bloomish import ir
from bloomish.analysis.check_progress import show_progress
from bloomish.ir.value_order import order_key
from bloomish.runtime.input.end_of_input import end_inputs
from bloomish.runtime.simulation.claims.recording_evaluator import ObservedCrash, ObservedTick
from bloomish.runtime.simulation.explore.fifo_queues import (
    FifoBatch,
    batch_messages,
    enqueue,
    queue_heads,
)
from bloomish.runtime.simulation.explore.node_states import (
    FAILING,
    REJECTED,
    ExploredNodes,
    LocalState,
    ReachedViolation,
    cluster_timers,
    explored_nodes,
)
from bloomish.runtime.simulation.explore.observed_message_routes import (
    Cause,
    MessageFootprints,
    idle_tick_cause,
)
from bloomish.runtime.simulation.explore.state_space import (
    ExplorationLimits,
    ExplorerMove,
    GlobalState,
    StateSpace,
)
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster
from bloomish.runtime.simulation.world.workload import Insert

MOST_FOR_SUBSETS = 6
"""With more messages than this on their way to a node, not every subset is tried as a tick."""
SMALL_SUBSET = 2
"""Above MOST_FOR_SUBSETS, only the subsets up to this size and the whole set are tried."""
SAMPLE_LENGTH = 300
"""The most moves of a schedule that `_sample_final_states` follows to its end."""

Deliverables = tuple[int | FifoBatch, ...]
"""What a node may take now: single messages, and the first batches of its queues."""
Available = Sequence[Deliverables]


def explore(
    cluster: SimulatedCluster,
    inserts: Sequence[Insert],
    limits: ExplorationLimits,
    seed: int = 0,
    evaluator: str = "auto",
    known: ExploredNodes | None = None,
) -> StateSpace:
    """Explore all schedules within the limits; `bounded` names the limits that were reached.

    `known` are the nodes of an earlier exploration of the same cluster.  They remember its ticks.
    """
    known = known or explored_nodes(cluster, seed, evaluator, limits.step == "action")
    return Explorer(cluster, inserts, limits, known).run()


class Explorer:
    """The search through the state space."""

    def __init__(
        self,
        cluster: SimulatedCluster,
        inserts: Sequence[Insert],
        limits: ExplorationLimits,
        known: ExploredNodes,
    ) -> None:
        nodes, registry = known
        self.space = StateSpace(cluster, limits, nodes, registry)
        self.limits = limits
        self.messages = registry.messages
        self.footprints = MessageFootprints(lambda message: self.messages[message].receiver)
        timers = list(cluster_timers(cluster))
        self.timers = tuple(registry.intern_message(node, name, (1,)) for node, name, _ in timers)
        # Every firing has the same number, or there would be infinitely many states.
        self.space.bounded.update(
            f"every firing of {name} has the number 1" for _, name, is_read in timers if is_read
        )
        self.volatile = any(node.volatile for node in nodes)
        # Trust no message if its order could become visible: after a crash, in a tick that reads
        # its own number, or through a FIFO channel.
        can_trust = limits.crashes == limits.losses == 0 and limits.step == "tick"
        can_trust = can_trust and not self.volatile and not any(node.fifo for node in nodes)
        self._trusted = limits.trusted if can_trust else frozenset()

        numbers = {node: index for index, node in enumerate(cluster.nodes)}
        inputs = {
            (member.node, collection.name) for member, collection in cluster.collections("input")
        }
        end_marks = {
            (member.node, ending.collection.name)
            for member in cluster.members
            for ending in end_inputs(member.program)
        }
        rows = [
            (registry.intern_message(numbers[insert.node], insert.collection, row), insert)
            for insert in inserts
            for row in insert.rows
        ]
        self.inserts = tuple(number for number, _ in rows)
        self.client_rows = frozenset(
            number for number, insert in rows if (insert.node, insert.collection) in inputs
        )
        """Rows that a client inserts.  They arrive once; messages of a channel may arrive twice."""
        self.end_marks = frozenset(
            number
            for number in self.client_rows
            if (nodes[self.messages[number].receiver].name, self.messages[number].collection)
            in end_marks
        )
        """Rows that say "there is no more input".  They arrive after all other rows of clients."""

        self._certain = {
            (member.node, channel.name)
            for member, channel in cluster.collections("channel")
            if channel.durable
        }
        """Channels on which each message arrives once."""

        self._known: dict[GlobalState, int] = {}
        self._queue: deque[int] = deque()
        # For some states only the moves of one node were tried.  Maps those states to that node.
        self._reduced: dict[int, int] = {}
        self._checked_version = 0
        # For each node, a bit mask of the messages addressed to it. Only the first `_masked`
        # messages are included so far.
        self._masks = [0] * len(nodes)
        self._masked = 0
        self._arrivals: dict[int, tuple[int, ...]] = {}
        self._repeated_to: dict[tuple[int, ...], Sequence[frozenset[int]]] = {}

    def run(self) -> StateSpace:
        self._add_initial_state()
        space = self.space
        shown = 0
        while self._queue or self._undo_wrong_reductions():
            if len(space.states) >= shown + 500:
                shown = len(space.states)
                show_progress(f"explored {shown:,} of at most {self.limits.states:,} states")
            if len(space.states) > self.limits.states:
                space.bounded.add(f"{self.limits.states:,} states")
                self._sample_final_states()
                break
            if space.violations and self.limits.stop_at_violation:
                space.bounded.add("the first violation")
                break
            self._expand_state(self._queue.popleft())
        return space

    def _add_initial_state(self) -> None:
        in_flight = 0
        locals_ = []
        batches: list[FifoBatch] = []
        violated: list[ReachedViolation] = []
        observed: list[ObservedTick | ObservedCrash | None] = [None]
        for node in self.space.nodes:
            step = node.run_first_tick()
            observed += step.observed
            locals_.append(step.state)
            violated += step.violated
            batches += step.batches
            for message in step.sent:
                in_flight |= 1 << message
        for message in self.inserts:
            in_flight |= 1 << message
        actions = self.limits.step == "action"
        idle = self.limits.idle if self.volatile and not actions else 0
        duplicates = 0 if actions else self.limits.duplicates
        losses = 0 if actions else self.limits.losses
        claimed, claims_violated = self.space.test_claims(None, observed)
        violated += claims_violated
        crashes = self.limits.crashes
        state = GlobalState(
            tuple(locals_),
            in_flight,
            duplicates,
            crashes,
            idle,
            losses,
            claimed,
            enqueue((), batches),
        )
        number = self._intern_state(state, None)
        self.space.violations |= {
            violation: self.space.moves_to_state(number) for violation in violated
        }

    def _intern_state(self, state: GlobalState, came_from: tuple[int, ExplorerMove] | None) -> int:
        """Return the number of a state; queue the state if it is new."""
        number = self._known.get(state)
        if number is None:
            space = self.space
            number = self._known[state] = len(space.states)
            space.states.append(state)
            space.came_from.append(came_from)
            space.edges.append([])
            self._queue.append(number)
        return number

    def _local_state(self, state: GlobalState, node: int) -> LocalState:
        return self.space.nodes[node].states[state.locals[node]]

    # --------------------------------------------------------------- one state

    def _expand_state(self, number: int) -> None:
        """Try the moves from a state: of one node if that is enough, otherwise of all."""
        state = self.space.states[number]
        self.space.expanded.add(number)
        if self._trusted and self._take_trusted(number, state):
            return
        available = self._available_to_all(state)
        first = self._node_that_may_go_first(state, available) if self.limits.reduce else None
        states_before = len(self.space.states)
        if first is not None:
            self._try_moves(number, state, self._enabled_moves(state, first, available[first]))
            # Some next state must be new.  Otherwise a circle of states could put off the moves of
            # the other nodes for ever.
            if any(after >= states_before for after in self.space.edges[number]):
                self._reduced[number] = first
                return
        self._try_other_nodes(number, state, first, available)

    def _try_other_nodes(
        self, number: int, state: GlobalState, done: int | None, available: Available
    ) -> None:
        """Try the moves of all nodes except `done`."""
        for node in range(len(available)):
            if node != done:
                self._try_moves(number, state, self._enabled_moves(state, node, available[node]))

    def _try_moves(self, number: int, state: GlobalState, moves: Iterable[ExplorerMove]) -> None:
        space = self.space
        for move in moves:
            space.steps += 1
            after, sent, violated = space.apply_move(state, move)
            if sent:
                self.footprints.record_tick(move.node, move.taken, sent)
            next_number = self._intern_state(after, (number, move))
            may_never_happen = move.crash or move.lost or move.duplicated or after.idle < state.idle
            if next_number != number and not may_never_happen:
                space.edges[number].append(next_number)
            if violated:
                self._record_violations(violated, number, move)

    def _record_violations(
        self, violated: Iterable[ReachedViolation], number: int, move: ExplorerMove
    ) -> None:
        for violation in violated:
            if violation not in self.space.violations:
                self.space.violations[violation] = [*self.space.moves_to_state(number), move]

    def _enabled_moves(
        self, state: GlobalState, index: int, available: Deliverables
    ) -> Iterator[ExplorerMove]:
        """Yield the possible next moves of one node."""
        local = self._local_state(state, index)
        if local.stopped:
            return
        if local.again or state.idle > 0:
            yield ExplorerMove(index, ())
        for deliverables in self._message_subsets(available):
            move = receive_move(index, deliverables)
            if len(move.batches) > 1 and self._share_a_key(move.batches):
                continue
            yield move
            if state.duplicates > 0:
                for message in move.taken:
                    if state.in_flight >> message & 1 and self._can_arrive_twice(message):
                        yield move._replace(duplicated=(message,))
        if state.losses > 0:
            for message in _set_bits(state.in_flight & self._receiver_mask(index)):
                if self._can_be_lost(message):
                    yield ExplorerMove(index, (message,), lost=True)
        # With durable channels, a node commits all effects of a message together.
        if state.crashes > 0 and not (local.again and self.space.nodes[index].has_durable_channels):
            yield ExplorerMove(index, (), crash=True)

    def _share_a_key(self, batches: Sequence[FifoBatch]) -> bool:
        """Return whether two of the batches have rows with the same key.

        Such batches never share a tick.
        """
        messages = [self.messages[number] for number in batch_messages(batches)]
        columns = self.space.nodes[batches[0].receiver].columns
        keys = {
            (message.collection, order_key(message.row[: _key_length(columns[message.collection])]))
            for message in messages
        }
        return len(keys) < len(messages)

    def _can_be_lost(self, number: int) -> bool:
        return number not in self.inserts and not self._is_certain(number)

    def _can_arrive_twice(self, number: int) -> bool:
        return number not in self.client_rows and not self._is_certain(number)

    def _is_certain(self, number: int) -> bool:
        message = self.messages[number]
        return (self.space.nodes[message.receiver].name, message.collection) in self._certain

    def _message_subsets(self, available: Deliverables) -> Iterator[Deliverables]:
        """Yield the sets of messages that a node may take in one tick."""
        if self.limits.step == "action":
            yield from ((message,) for message in available)
            return
        largest = len(available)
        if largest > MOST_FOR_SUBSETS:
            self.space.bounded.add(
                f"if more than {MOST_FOR_SUBSETS} messages wait for a node, it takes at most "
                f"{SMALL_SUBSET} messages in a tick, or all"
            )
            yield available
            largest = SMALL_SUBSET
        for size in range(1, largest + 1):
            yield from combinations(available, size)

    # -------------------------------------------------- which messages can be taken

    def _receiver_mask(self, node: int) -> int:
        """Return a bit mask of all messages that are addressed to `node`."""
        while self._masked < len(self.messages):
            self._masks[self.messages[self._masked].receiver] |= 1 << self._masked
            self._masked += 1
        return self._masks[node]

    def _available_to_all(self, state: GlobalState) -> Available:
        """Return what each node may take now: messages by their numbers, and then batches."""
        repeated = [*self.timers]
        for sender in self.space.nodes:
            if sender.has_standing_sends:
                repeated += self._local_state(state, sender.index).standing
        repeated_to = self._group_by_receiver(tuple(repeated))
        found: list[Deliverables] = []
        for node, again in enumerate(repeated_to):
            deliverables: Deliverables = self._arriving_messages(state, node)
            if again:
                deliverables = tuple(sorted(again.union(deliverables)))
            if state.queues:
                deliverables = (*deliverables, *queue_heads(state.queues, node))
            found.append(() if self._local_state(state, node).stopped else deliverables)
        return found

    def _group_by_receiver(self, repeated: tuple[int, ...]) -> Sequence[frozenset[int]]:
        """Split the timers and standing sends in `repeated` by the node that receives them."""
        if repeated not in self._repeated_to:
            # A trusted message (see `verdict_based_pruning.py`) was already sent once.  A
            # repetition of it changes nothing.
            wanted = [
                number
                for number in repeated
                if number in self.timers or not self._is_trusted(number)
            ]
            self._repeated_to[repeated] = [
                frozenset(
                    number for number in wanted if self.messages[number].receiver == node.index
                )
                for node in self.space.nodes
            ]
        return self._repeated_to[repeated]

    def _arriving_messages(self, state: GlobalState, node: int) -> tuple[int, ...]:
        """Return the messages in transit to `node` that are not held back, in ascending order."""
        in_flight = state.in_flight & self._receiver_mask(node)
        if in_flight not in self._arrivals:
            held_back = self._held_back_end_marks(state, node)
            self._arrivals[in_flight] = tuple(
                number for number in _set_bits(in_flight) if number not in held_back
            )
        return self._arrivals[in_flight]

    def _held_back_end_marks(self, state: GlobalState, node: int) -> tuple[int, ...]:
        """Return the end marks that must wait, because the node has not taken all input yet."""
        if not self.end_marks:
            return ()
        in_flight = _set_bits(state.in_flight & self._receiver_mask(node))
        rows = [message for message in in_flight if message in self.client_rows]
        end_marks = tuple(message for message in rows if message in self.end_marks)
        return end_marks if len(end_marks) < len(rows) else ()

    # ------------------------------------------------------ leaving out schedules

    def _node_that_may_go_first(self, state: GlobalState, available: Available) -> int | None:
        """Return a node that may go first, because the order makes no difference; or None.

        Among several, prefer the one with the fewest messages.
        """
        if self.limits.step == "action" or state.crashes > 0 or state.idle > 0:
            return None
        if self.space.cluster.judge is not None:  # claims see the states between two ticks
            return None
        if len(available) == 1:
            return None
        best: int | None = None
        for node, messages in enumerate(available):
            if not messages and not self._local_state(state, node).again:
                continue
            if best is not None and len(messages) >= len(available[best]):
                continue
            if self._may_go_first(state, node, available):
                best = node
        return best

    def _may_go_first(self, state: GlobalState, node: int, available: Available) -> bool:
        """Return whether a node may go first.

        It may if no other node can send it a new message meanwhile, and if its own tick cannot
        remove a message that another node could take.
        """
        causes: list[Cause] = []
        active: set[int] = set()
        for other, messages in enumerate(available):
            if other == node:
                continue
            if messages:
                active.add(other)
                causes += (*_unbatched_messages(messages), *self._held_back_end_marks(state, other))
                if state.queues:
                    causes += batch_messages(
                        batch for batch in state.queues if batch.receiver == other
                    )
            if self._local_state(state, other).again:
                active.add(other)
                causes.append(idle_tick_cause(other))
        coming = self.footprints.possible_effects(causes, node)
        receivers = {self.messages[message].receiver for message in coming}
        if node in receivers:
            return False
        # The standing sends to this node must not change either while it waits.
        if any(self._has_standing_send(state, other, node) for other in active | receivers):
            return False
        return not self._can_disable_message(
            state, node, available[node], coming.union(*map(_unbatched_messages, available))
        )

    def _can_disable_message(
        self, state: GlobalState, index: int, available: Deliverables, expected: frozenset[int]
    ) -> bool:
        """Return whether some tick of a node can take a message away from another node.

        The tick may end a standing send.  Or it may send a message that is also in `expected`;
        equal messages merge, so the receiver then gets one instead of two.
        """
        node = self.space.nodes[index]
        standing = set(self._local_state(state, index).standing)
        if not standing and not expected:
            return False
        for move in self._enabled_moves(state._replace(duplicates=0, losses=0), index, available):
            step = node.step(state.locals[index], move.taken)
            lost = standing.difference(node.states[step.state].standing)
            lost.update(expected.intersection(step.sent))
            if lost and any(self.messages[message].receiver != index for message in lost):
                return True
        return False

    def _has_standing_send(self, state: GlobalState, sender: int, receiver: int) -> bool:
        if not self.space.nodes[sender].has_standing_sends:
            return False
        standing = self._local_state(state, sender).standing
        return any(self.messages[message].receiver == receiver for message in standing)

    def _undo_wrong_reductions(self) -> bool:
        """Recheck each state in which only one node's moves were tried, with the new footprints.

        If that reduction is no longer valid, try the moves of the other nodes.  Return whether that
        gave new states.
        """
        if self._checked_version == self.footprints.version:
            return False
        self._checked_version = self.footprints.version
        for number, node in list(self._reduced.items()):
            state = self.space.states[number]
            available = self._available_to_all(state)
            if not self._may_go_first(state, node, available):
                del self._reduced[number]
                self._try_other_nodes(number, state, node, available)
        return bool(self._queue) or self._undo_wrong_reductions()

    def _take_trusted(self, number: int, state: GlobalState) -> bool:
        """Let a node take all its trusted messages in one tick, instead of trying all moves.

        Return whether some node could do so. A node cannot if it ticks anyway, or if the tick
        rejects rows. The next state must also be new, for the same reason as in `_expand_state`.
        """
        for node in self.space.nodes:
            local = self._local_state(state, node.index)
            messages = tuple(filter(self._is_trusted, self._arriving_messages(state, node.index)))
            if not messages or local.again or local.stopped:
                continue
            move = ExplorerMove(node.index, messages)
            after = self._local_state(self.space.apply_move(state, move)[0], node.index)
            if any(
                name.startswith((REJECTED, FAILING)) for name, _ in after.outputs - local.outputs
            ):
                continue
            states_before = len(self.space.states)
            self._try_moves(number, state, [move])
            if len(self.space.states) > states_before:
                return True
        return False

    def _is_trusted(self, number: int) -> bool:
        if not self._trusted:
            return False
        message = self.messages[number]
        return (self.space.nodes[message.receiver].name, message.collection) in self._trusted

    # ------------------------------------------------------------ after the limit

    def _sample_final_states(self) -> None:
        """Follow some unfinished schedules to their end, so that outcomes can be compared.

        Each is followed twice: with all messages of a node in one tick, and one by one.
        """
        unfinished = list(self._queue)
        samples = self.limits.samples
        for number in unfinished[:: max(1, len(unfinished) // samples)][:samples]:
            for all_at_once in (True, False):
                self._run_to_end(number, all_at_once)

    def _run_to_end(self, number: int, all_at_once: bool) -> None:
        space = self.space
        for _ in range(SAMPLE_LENGTH):
            state = space.states[number]
            move = self._pick_move(state, all_at_once)
            if move is None:
                break
            after, _, violated = space.apply_move(state, move)
            self._record_violations(violated, number, move)
            number = self._intern_state(after, (number, move))
        else:
            return
        if number not in space.expanded:
            space.expanded.add(number)
            self._try_other_nodes(number, state, None, self._available_to_all(state))

    def _pick_move(self, state: GlobalState, all_at_once: bool) -> ExplorerMove | None:
        for node in self.space.nodes:
            local = self._local_state(state, node.index)
            taken: Deliverables = self._arriving_messages(state, node.index)
            taken += tuple(queue_heads(state.queues, node.index)[:1])
            if taken and not local.stopped:
                return receive_move(node.index, taken if all_at_once else taken[:1])
            if local.again:
                return ExplorerMove(node.index, ())
        return None


def _unbatched_messages(deliverables: Deliverables) -> Sequence[int]:
    """Return the messages that are in no batch."""
    if not deliverables or isinstance(deliverables[-1], int):  # batches come last
        return cast("tuple[int, ...]", deliverables)
    return [deliverable for deliverable in deliverables if isinstance(deliverable, int)]


def receive_move(node: int, deliverables: Deliverables) -> ExplorerMove:
    """Return the move in which a node takes these messages and batches."""
    if isinstance(deliverables[-1], int):  # batches come last
        return ExplorerMove(node, cast("tuple[int, ...]", deliverables))
    batches = tuple(
        deliverable for deliverable in deliverables if isinstance(deliverable, FifoBatch)
    )
    taken = tuple(sorted((*_unbatched_messages(deliverables), *batch_messages(batches))))
    return ExplorerMove(node, taken, batches=batches)


def _key_length(columns: Sequence[ir.Column]) -> int:
    return sum(column.key for column in columns) or len(columns)


def _set_bits(mask: int) -> Iterator[int]:
    """Yield the positions of the bits that are set."""
    while mask:
        lowest = mask & -mask
        yield lowest.bit_length() - 1
        mask ^= lowest
