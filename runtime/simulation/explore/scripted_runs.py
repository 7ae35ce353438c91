"""Runs a scenario by a script: its requests one after the other, at once, or with one fault.

The run in which each request has its full effect before the next one comes is *serial*.  It shows
what the author has in mind, so the other runs are compared with it.
"""

import random
from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from functools import cache
from itertools import filterfalse
from typing import Literal, NamedTuple

from bloomish.ir.value_order import order_key
from bloomish.runtime.simulation.explore.explorer import Deliverables, receive_move
from bloomish.runtime.simulation.explore.fifo_queues import FifoBatch
from bloomish.runtime.simulation.explore.final_states import (
    Content,
    ExploredOutcome,
    state_contents,
)
from bloomish.runtime.simulation.explore.node_states import (
    ExploredNodes,
    NumberedMessage,
    ReachedViolation,
)
from bloomish.runtime.simulation.explore.single_schedule_runs import (
    LONGEST_DELAY,
    MOVES,
    NO_FAULTS,
    ScheduleWalker,
    UnusableRun,
    WalkStyle,
    comparable_rows,
    looks_like_clock_reading,
)
from bloomish.runtime.simulation.explore.state_space import ExplorerMove
from bloomish.runtime.simulation.world.program_slicing import NodeCollection
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster
from bloomish.runtime.simulation.world.workload import Insert, end_of_input_inserts

FAULT_FREE_TICKS = 100
"""For this many ticks of a node, so little time passes that no timeout expires."""
SPARE_ROUNDS = 3
"""How often all timers fire after the timeouts have expired, even if nothing changes."""
ANSWER = 2
"""The depth of a message that answers a message of a request."""
IN_ORDER = WalkStyle("oldest")


def scripted_run_clock(ticks: int) -> float:
    """Return the clock of a scripted run after `ticks` ticks."""
    return ticks / 1000 + (
        2 ** min(ticks - FAULT_FREE_TICKS, LONGEST_DELAY) if ticks > FAULT_FREE_TICKS else 0
    )


class Script(NamedTuple):
    """How the tested requests of a scenario run."""

    order: Literal[
        "serial", "late", "reversed", "interleaved", "crossed", "overtaken", "batched", "stalled"
    ] = "serial"
    """The order "late" is serial, but each node first takes an idle tick.  In the last five, both
    requests are under way at once.  With "overtaken", the messages of the second request arrive
    first; with "crossed", they do so at every other node.  With "batched", a node takes all
    messages that wait for it in one tick.  With "stalled", the answers to the first request are
    sent before the second request comes, and arrive after all of its messages."""
    twice: str = ""
    """The first message for the collection of this name arrives twice."""
    lost: str = ""
    """The first message for the collection of this name never arrives."""


class ScriptedDelivery(NamedTuple):
    """A message that a tested request has caused, with the states of the cluster around it."""

    number: int
    message: NumberedMessage
    depth: int
    """0 for the request itself, 1 for the messages of its tick, and so on."""
    before: int
    after: int
    is_lost: bool = False
    is_reply: bool = False
    """Whether the message returns to a node that the request has passed before its sender."""


@dataclass
class ScriptedRun:
    """One run of a scenario."""

    script: Script
    end: ExploredOutcome
    quiescent_states: list[Content]
    """What the nodes hold at the start, and whenever they are quiescent between requests."""
    deliveries: list[ScriptedDelivery] = field(default_factory=list)
    violated: list[tuple[int, ReachedViolation]] = field(default_factory=list)
    """Each row of an invariant, with the state in which it has appeared."""


class ScriptWalker(ScheduleWalker):
    """Plays the scripts of one scenario, whose last `tested` rows are put to the test."""

    def __init__(
        self,
        cluster: SimulatedCluster,
        inserts: Sequence[Insert],
        tested: int,
        known: ExploredNodes,
        watched: Collection[NodeCollection],
    ) -> None:
        self.rows = [*inserts, *end_of_input_inserts(cluster, inserts, 0)]
        super().__init__(cluster, self.rows, known, watched, False)
        self._setup = self.inserts[: len(inserts) - tested]
        self._tested = self.inserts[len(self._setup) : len(inserts)]
        self._held = {*self.inserts}
        """The rows that no client has inserted yet."""
        self._chance = random.Random(0)
        self._prepared: ScriptedRun | None = None
        self._fired_before = self._firings
        self.later = cache(self._state_after_timeouts)

    def play_script(self, script: Script) -> ScriptedRun | None:
        """Return the run of a script, or None if it does not become quiescent."""
        try:
            if script.order == "late":
                before = self._prepare(idle=1)
            else:
                before = self._prepared = self._prepared or self._prepare(idle=0)
            self._at = before.end.state
            self._firings = self._fired_before.copy()
            self._held = {*self.inserts} - {*self._setup}
            self.violated = [*before.violated]
            quiescent_states = [*before.quiescent_states]
            deliveries = []
            tested = self._tested[::-1] if script.order == "reversed" else self._tested
            is_serial = script.order in ("serial", "late", "reversed")
            batches = [(request,) for request in tested] if is_serial else [tested]
            for requests in batches:
                deliveries += self._serve_requests(requests, script)
                quiescent_states.append(state_contents(self.space, self._at))
            if self._held:  # the rows that say that the input has ended
                self._held = set()
                self._run_to_quiescence()
        except UnusableRun:
            return None
        end = ExploredOutcome(state_contents(self.space, self._at), self._at)
        return ScriptedRun(script, end, quiescent_states, deliveries, self.violated)

    def _state_after_timeouts(self, end: int) -> Content | None:
        """Return what the nodes hold once all timeouts have expired; None if that never settles."""
        self._at = end
        self._held = set()
        if self._is_timeless:
            return state_contents(self.space, end)
        try:
            for node in self.space.nodes:
                if not node.reads_the_time:
                    continue
                taken = self._local_state(self.space.states[self._at], node.index).number
                for _ in range(FAULT_FREE_TICKS + LONGEST_DELAY - taken):
                    self._tick_node(node.index, ())
            for _ in range(SPARE_ROUNDS):
                self._repeat_round(IN_ORDER, self._chance)
            self._run_to_quiescence()
        except UnusableRun:
            return None
        return state_contents(self.space, self._at)

    def keeps_rows(self, end: ExploredOutcome, wanted: Collection[NodeCollection]) -> bool:
        """Return whether these collections keep their rows after the end of a run."""
        later = self.later(end.state)
        return later is not None and comparable_rows(later, wanted) == comparable_rows(
            end.content, wanted
        )

    def _prepare(self, idle: int) -> ScriptedRun:
        self._at = 0
        self._held = {*self.inserts}
        self.violated = []
        self._firings = Counter()
        self._run_to_quiescence()
        for node in [*range(len(self.space.nodes))] * idle:
            self._tick_node(node, ())
        quiescent_states = [state_contents(self.space, self._at)]
        for row in self._setup:
            self._serve_requests((row,), Script())
            quiescent_states.append(state_contents(self.space, self._at))
        self._fired_before = self._firings
        return ScriptedRun(
            Script(),
            ExploredOutcome(quiescent_states[-1], self._at),
            quiescent_states,
            [],
            self.violated,
        )

    def _waiting_messages(self, node: int) -> Deliverables:
        return tuple(
            deliverable
            for deliverable in super()._waiting_messages(node)
            if deliverable not in self._held
        )

    def _timeless_state(self, state: int) -> object:
        """Return a state without the times in its rows, because each heartbeat brings a new one."""
        if self._is_timeless:
            return super()._timeless_state(state)
        return [
            (
                node,
                name,
                {order_key(tuple(filterfalse(looks_like_clock_reading, row))) for row in rows},
            )
            for node, name, rows in state_contents(self.space, state)
            if (node, name) in self._watched
        ]

    def _run_to_quiescence(self) -> None:
        self._deliver_all(IN_ORDER, NO_FAULTS, self._chance)
        self._at = self._repeat_until_stable(IN_ORDER, self._chance)

    def _serve_requests(self, requests: Sequence[int], script: Script) -> list[ScriptedDelivery]:
        """Insert some requests, and deliver all that they cause."""
        self._held -= {*requests}
        causes: dict[int | FifoBatch, tuple[int, int]] = {
            request: (0, index) for index, request in enumerate(requests)
        }
        """The depth of each message that is under way, and the request that has caused it."""
        routes: dict[int | FifoBatch, tuple[int, ...]] = dict.fromkeys(requests, ())
        """The nodes that the request has passed before each message, with its sender last."""
        route: tuple[int, ...] = ()
        sides: dict[int, int] = {}
        deliveries: list[ScriptedDelivery] = []
        twice = script.twice
        lost = script.lost
        cause = (0, 0)
        for _ in range(MOVES):
            state = self.space.states[self._at]
            running = (
                index
                for index in range(len(state.locals))
                if not self._local_state(state, index).stopped
            )
            receivers = {
                deliverable: node
                for node in running
                for deliverable in self._waiting_messages(node)
            }
            if not receivers:
                self._run_to_quiescence()
                return deliveries
            for deliverable in receivers:
                causes.setdefault(deliverable, (cause[0] + 1, cause[1]))
                routes.setdefault(deliverable, route)
            waiting = [deliverable for deliverable in causes if deliverable in receivers]
            first = waiting[0]
            if script.order in ("crossed", "overtaken") and causes[first][0]:
                for deliverable in waiting:
                    sides.setdefault(
                        receivers[deliverable], len(sides) % 2 if script.order == "crossed" else 1
                    )
                first = min(
                    waiting,
                    key=lambda deliverable: causes[deliverable][1] != sides[receivers[deliverable]],
                )
            elif script.order == "stalled":
                first = min(
                    waiting,
                    key=lambda deliverable: _delivery_priority_if_stalled(*causes[deliverable]),
                )
            node = receivers[first]
            cause = causes[first]
            is_reply = node in routes[first][:-1]
            route = (*routes[first], node)
            deliverables = [first]
            if script.order == "batched" and isinstance(first, int):
                deliverables = [
                    *sorted(
                        deliverable
                        for deliverable in waiting
                        if isinstance(deliverable, int) and receivers[deliverable] == node
                    )
                ]
            move = receive_move(node, tuple(deliverables))
            before = self._at
            name = self.messages[first].collection if isinstance(first, int) else None
            if name == lost and self._can_be_lost(move.taken[0]):
                move = move._replace(lost=True)
                lost = ""
            elif name == twice and self._can_arrive_twice(move.taken[0]):
                self._make_move(move._replace(duplicated=move.taken))
                twice = ""
            self._make_move(move)
            for deliverable in deliverables:
                del causes[deliverable]
                del routes[deliverable]
            deliveries += (
                ScriptedDelivery(
                    number, self.messages[number], cause[0], before, self._at, move.lost, is_reply
                )
                for number in move.taken
            )
        raise UnusableRun

    def _make_move(self, move: ExplorerMove) -> None:
        """Make a move, and let its node finish the work that the move has begun."""
        self._apply_move(move)
        for _ in range(MOVES):
            local = self._local_state(self.space.states[self._at], move.node)
            if local.stopped or not local.again:
                return
            self._apply_move(ExplorerMove(move.node, ()))
        raise UnusableRun


def _delivery_priority_if_stalled(depth: int, request: int) -> int:
    return 1 if request else 0 if depth < ANSWER else 2
