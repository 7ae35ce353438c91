"""Follows single schedules of an input until all nodes are quiescent.

The explorer tries all schedules, and so gets only a few ticks deep.  Two runs that end differently
are found sooner by following a few very different schedules to their end.
"""

import random
from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Literal

from bloomish.ir.value_order import order_key
from bloomish.runtime.simulation.explore.explorer import Deliverables, Explorer, receive_move
from bloomish.runtime.simulation.explore.fifo_queues import FifoBatch, queue_heads
from bloomish.runtime.simulation.explore.final_states import (
    Content,
    ExploredOutcome,
    state_contents,
)
from bloomish.runtime.simulation.explore.node_states import (
    ExploredNodes,
    ReachedViolation,
    cluster_timers,
)
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits, ExplorerMove
from bloomish.runtime.simulation.world.program_slicing import NodeCollection
from bloomish.runtime.simulation.world.simulated_cluster import EPOCH, SimulatedCluster
from bloomish.runtime.simulation.world.workload import Insert

MOVES = 150
"""A run is given up if the network is not empty after this many moves."""
ROUNDS = 8
"""A run is given up if nodes still change after this many rounds."""
LONGEST_DELAY = 29
"""The clock of a search is at most 2**LONGEST_DELAY seconds ahead, which is 17 years."""
STABLE_ROUNDS = 30
"""How many rounds must change nothing, if rules read a clock, a tick number or a random number."""


@dataclass(frozen=True, slots=True)
class WalkStyle:
    """How a schedule is chosen."""

    first: Literal["oldest", "overtaking", "newest", "any"]
    """Which message arrives next.  "overtaking" is "newest", but the inserts keep their order."""
    share: float = 0.0
    """The chance that another message for the same node arrives in the same tick."""
    noise: float = 0.0
    """The chance of a duplicate, a timer or an idle tick."""
    hurry: float = 0.0
    """The chance that a message arrives before the nodes have finished with earlier ones."""
    is_twice: bool = False
    """Whether each message that can arrive twice does so."""
    is_impatient: bool = False
    """Whether the timers of a node fire after each row from outside."""
    silence: int | None = None
    """Once the cluster is first quiescent, each node takes this many ticks without any message, and
    then its timers fire.
    """
    delay: int = 0
    """While a message is on its way, its receiver takes this many ticks, and its timers fire."""


@dataclass(frozen=True, slots=True)
class WalkFaults:
    """The faults that a schedule may have."""

    lossy: frozenset[str] = frozenset()
    """The channels that may lose a message, by their wire names."""
    crashing: frozenset[str] = frozenset()
    """The nodes of which one may crash.  Messages that are on their way may then be lost, too."""


NO_FAULTS = WalkFaults()


class UnusableRun(Exception):
    """A run does not become quiescent, or a node stops for another reason than a key conflict."""


class ScheduleWalker(Explorer):
    """Adds each schedule to the state space as a path of its own."""

    def __init__(
        self,
        cluster: SimulatedCluster,
        inserts: Sequence[Insert],
        known: ExploredNodes,
        watched: Collection[NodeCollection],
        is_doubled: bool,
    ) -> None:
        """Prepare walks that are about the collections `watched`.

        With `is_doubled`, the clients insert each of their rows twice, in every schedule.
        """
        super().__init__(cluster, inserts, ExplorationLimits(), known)
        self._add_initial_state()
        self._watched = watched
        timers = zip(self.timers, cluster_timers(cluster), strict=True)
        self._numbered = {timer for timer, (_, _, is_read) in timers if is_read}
        self._is_timeless = not (self.volatile or self._numbered)
        self._repeats = bool(self.timers) or any(node.has_standing_sends for node in known[0])
        self._firings: Counter[int] = Counter()
        self._doubled = self.client_rows - self.end_marks if is_doubled else frozenset()
        self._taken: set[int] = set()
        self._at = 0
        self.violated: list[tuple[int, ReachedViolation]] = []
        """Each row of an invariant, with the state in which it has appeared."""

    def is_style_useful(self, style: WalkStyle) -> bool:
        """Return whether `style` can produce a schedule that the simpler styles cannot."""
        if style.is_impatient:
            return bool(self.timers)
        has_channels = any(self.space.nodes[0].wires)
        return has_channels or not (style.is_twice or style.first == "overtaking")

    def walk_schedule(
        self, style: WalkStyle, faults: WalkFaults, rng: random.Random
    ) -> ExploredOutcome | None:
        """Return how one schedule ends, or None if it is unusable."""
        self._at = 0
        self._firings = Counter()
        self._taken = set()
        try:
            self._deliver_all(style, faults, rng)
            end = self._repeat_until_stable(WalkStyle("oldest", style.share), rng)
            if style.silence is not None:
                for explored_node in self.space.nodes:
                    if not explored_node.reads_the_time:
                        continue
                    node = explored_node.index
                    self._advance_time(node, style.silence)
                self._deliver_all(style, NO_FAULTS, rng)
                end = self._repeat_until_stable(style, rng)
        except UnusableRun:
            return None
        return ExploredOutcome(state_contents(self.space, end), end)

    def filled_collections(self) -> set[str]:
        """Return the collections that have had a row in any walk so far."""
        space = self.space
        states = {pair for state in space.states for pair in enumerate(state.locals)}
        taken = (number for step in space.came_from if step is not None for number in step[1].taken)
        arrived = {self.messages[message].collection for message in taken}
        return arrived.union(
            *(space.nodes[node].filled_collections(state) for node, state in states)
        )

    def _apply_move(self, move: ExplorerMove) -> None:
        space = self.space
        space.steps += 1
        after, _, violated = space.apply_move(space.states[self._at], move)
        space.states.append(after)
        space.came_from.append((self._at, move))
        self._at = len(space.states) - 1
        self.violated += (
            (self._at, violation) for violation in violated if violation.row is not None
        )
        if any(
            violation.row is None and "key conflict" not in violation.text for violation in violated
        ):
            raise UnusableRun

    def _deliver_all(self, style: WalkStyle, faults: WalkFaults, rng: random.Random) -> None:
        """Go on until no message is on its way, and no node wants another tick."""
        ranks: dict[int | FifoBatch, float] = {}
        crashing = [node.index for node in self.space.nodes if node.name in faults.crashing]
        is_cut = False
        delayed: set[int | FifoBatch] = {*self.inserts}
        for age in range(MOVES):
            state = self.space.states[self._at]
            locals_ = [
                node.states[local]
                for node, local in zip(self.space.nodes, state.locals, strict=True)
            ]
            running = [node for node, local in enumerate(locals_) if not local.stopped]
            awake = [node for node in running if locals_[node].again]
            under_way = running if state.in_flight or state.queues else ()
            waiting = [
                (node, deliverable)
                for node in under_way
                for deliverable in self._waiting_messages(node)
            ]
            if not awake and not waiting:
                return
            for place, (_, deliverable) in enumerate(waiting):
                if deliverable not in ranks:
                    ranks[deliverable] = self._delivery_priority(
                        deliverable, age + place / len(waiting), style, rng
                    )
            if awake and not (waiting and rng.random() < style.hurry):
                self._apply_move(ExplorerMove(awake[0], ()))
            elif crashing and not awake and age and rng.random() < 0.3:
                self._apply_move(ExplorerMove(rng.choice(crashing), (), crash=True))
                crashing = []
                is_cut = True
            elif rng.random() < style.noise:
                self._inject_extra_tick(rng.choice(running), rng)
            elif style.delay and (late := [entry for entry in waiting if entry[1] not in delayed]):
                delayed.update(deliverable for _, deliverable in late)
                for node in dict(late):
                    self._advance_time(node, style.delay)
            else:
                node, deliverable = min(waiting, key=lambda entry: ranks[entry[1]])
                del ranks[deliverable]
                if self._is_lossy(deliverable, faults, is_cut) and rng.random() < 0.5:
                    self._apply_move(receive_move(node, (deliverable,))._replace(lost=True))
                else:
                    self._receive_message(node, deliverable, style, rng)
        raise UnusableRun

    def _delivery_priority(
        self, deliverable: int | FifoBatch, time: float, style: WalkStyle, rng: random.Random
    ) -> float:
        """Return a number for a message that was sent at this time.  The lowest arrives first."""
        if style.first == "any":
            return rng.random()
        if style.first == "oldest" or (style.first == "overtaking" and deliverable in self.inserts):
            return time - MOVES
        return -time / MOVES

    def _waiting_messages(self, node: int) -> Deliverables:
        state = self.space.states[self._at]
        return (*self._arriving_messages(state, node), *queue_heads(state.queues, node))

    def _is_lossy(self, deliverable: int | FifoBatch, faults: WalkFaults, is_cut: bool) -> bool:
        if isinstance(deliverable, FifoBatch) or not self._can_be_lost(deliverable):
            return False
        node = self.space.nodes[self.messages[deliverable].receiver]
        lossy = {node.wires[node.index].get(wire) for wire in faults.lossy}
        return is_cut or self.messages[deliverable].collection in lossy

    def _receive_message(
        self, node: int, first: int | FifoBatch, style: WalkStyle, rng: random.Random
    ) -> None:
        """Let a node take a message, perhaps with others.  A FIFO batch gets a tick of its own."""
        if isinstance(first, FifoBatch):
            self._apply_move(receive_move(node, (first,)))
            return
        arriving = self._arriving_messages(self.space.states[self._at], node)
        taken = tuple(
            number for number in arriving if number == first or rng.random() < style.share
        )
        if rng.random() < style.noise:
            repeated = (number for number in self._repeated_messages(node) if rng.random() < 0.7)
            taken = tuple(sorted({*taken, *map(self._next_firing, repeated)}))
        duplicated = {
            number for number in taken if number in self._doubled and number not in self._taken
        }
        if self._can_arrive_twice(first):
            if rng.random() < style.noise or (style.is_twice and first not in self._taken):
                duplicated.add(first)
        self._taken.update(taken)
        self._apply_move(ExplorerMove(node, taken, tuple(sorted(duplicated))))
        if style.is_impatient and first in self.inserts:
            self._fire_timers(node)

    def _inject_extra_tick(self, node: int, rng: random.Random) -> None:
        """Let a node tick for a timer, for a repeated message, or for no reason."""
        repeated = self._repeated_messages(node)
        if repeated and rng.random() < 0.8:
            self._apply_move(ExplorerMove(node, (self._next_firing(rng.choice(repeated)),)))
        else:
            self._apply_move(ExplorerMove(node, ()))

    def _advance_time(self, node: int, ticks: int) -> None:
        """Let time pass at a node if it reads the time, and then fire its timers."""
        for _ in range(ticks if self.space.nodes[node].reads_the_time else 0):
            self._tick_node(node, ())
        self._fire_timers(node)

    def _fire_timers(self, node: int) -> None:
        for timer in self.timers:
            if self.messages[timer].receiver == node:
                self._tick_node(node, (self._next_firing(timer),))

    def _tick_node(self, node: int, taken: tuple[int, ...]) -> None:
        """Let a node take a tick, unless it has stopped."""
        if not self._local_state(self.space.states[self._at], node).stopped:
            self._apply_move(ExplorerMove(node, taken))

    def _repeated_messages(self, node: int) -> list[int]:
        """Return the messages that a node gets repeatedly: its timers, and standing sends to it."""
        state = self.space.states[self._at]
        standing = (
            number
            for index in range(len(state.locals))
            for number in self._local_state(state, index).standing
        )
        return sorted(
            {
                number
                for number in (*standing, *self.timers)
                if self.messages[number].receiver == node
            }
        )

    def _next_firing(self, message: int) -> int:
        """If `message` is a timer whose firing number a rule reads, return its next firing.

        Return any other message unchanged.
        """
        if message not in self._numbered:
            return message
        self._firings[message] += 1
        timer = self.messages[message]
        row = (self._firings[message],)
        return self.space.registry.intern_message(timer.receiver, timer.collection, row)

    def _repeat_until_stable(self, style: WalkStyle, rng: random.Random) -> int:
        """Repeat timers and standing sends while that changes a node.  Return the last state."""
        for _ in range(ROUNDS):
            end = self._at
            self._repeat_round(style, rng)
            if self._timeless_state(self._at) == self._timeless_state(end):
                return end
        raise UnusableRun

    def _repeat_round(self, style: WalkStyle, rng: random.Random) -> None:
        if not self._repeats:
            return
        for node in range(len(self.space.nodes)):
            for message in self._repeated_messages(node):
                state = self.space.states[self._at]
                if (
                    message in self._repeated_messages(node)
                    and not self._local_state(state, node).stopped
                ):
                    self._apply_move(ExplorerMove(node, (self._next_firing(message),)))
                    self._deliver_all(style, NO_FAULTS, rng)

    def _timeless_state(self, state: int) -> object:
        """Return a state without clocks and tick numbers.  At quiescence, it must not change."""
        if self._is_timeless:
            return self.space.states[state].locals
        return comparable_rows(state_contents(self.space, state), self._watched)

    def keeps_rows(self, end: ExploredOutcome, wanted: Collection[NodeCollection]) -> bool:
        """Return whether these collections keep their rows after the end of a walk.

        A round without a change does not prove this if rules wait for a time, or read `random()`.
        """
        self._at = end.state
        chance = random.Random(0)
        try:
            for _ in range(0 if self._is_timeless else STABLE_ROUNDS):
                self._repeat_round(WalkStyle("oldest"), chance)
                if comparable_rows(state_contents(self.space, self._at), wanted) != comparable_rows(
                    end.content, wanted
                ):
                    return False
        except UnusableRun:
            return False
        return True


def looks_like_clock_reading(value: object) -> bool:
    """Return whether a value looks like a reading of a simulated clock."""
    return isinstance(value, datetime) or (isinstance(value, float) and value >= EPOCH)


def has_a_time(value: object) -> bool:
    """Return whether a value is a time, or has one inside."""
    return (
        any(map(has_a_time, value))
        if isinstance(value, tuple | frozenset)
        else looks_like_clock_reading(value)
    )


def comparable_rows(content: Content, wanted: Collection[NodeCollection]) -> list[object]:
    """Return the rows of some collections, in a form that can be compared."""
    return [(node, name, order_key(rows)) for node, name, rows in content if (node, name) in wanted]
