"""A simulation that takes one step of a script, and becomes quiescent before the next one."""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from bloomish.ir.limits import TOO_MANY_ROWS
from bloomish.runtime.evaluate.evaluator import RejectedRow, Row, Tick
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.simulation.rehearsal.declarations import Declarations
from bloomish.runtime.simulation.rehearsal.scripts import Firing, Insert, Pause, Step
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_cluster import EPOCH, SimulatedCluster
from bloomish.runtime.simulation.world.simulated_node import SimulatedNode
from bloomish.runtime.simulation.world.virtual_network import VirtualMessage
from bloomish.runtime.simulation.world.work_limit import LONG_JOIN, TooMuchWork
from bloomish.runtime.simulation.world.world import RESEND_LAST, World

START = 2 * SECOND
"""Enough time for an election."""
STEP = 437 * SECOND // 1_000
"""The time of a step.  It is no round number, so that time limits seldom end on a step's edge."""
TICKS = 3_000
"""A step that needs more ticks never becomes quiescent."""
LATENCY = SECOND // 1_000
A_TIME = "<time>"
"""Stands for each reading of a clock, because two runs never read the same times."""

Link = tuple[str, str]
Frames = Sequence[tuple[str, bytes]]


class Place(NamedTuple):
    """A table or an output of one node."""

    node: str
    name: str


Sight = dict[Place, frozenset[Row]]
"""What a user sees after a step: the tables, the live views, and the events of that step."""


class SteppedWorld(World):
    """A world in which the user's timers fire only when the script says so."""

    jumps_idle_time = True

    def __init__(
        self,
        cluster: SimulatedCluster,
        declared: Declarations,
        seed: int = 0,
        cut: Collection[Link] = (),
    ) -> None:
        self.sights: list[Sight] = []
        self.failed_steps: list[int] = []
        """The steps in which a rule has failed, or which did not become quiescent."""
        self.drop_next: set[Link] = set()
        """The links that lose their next message."""
        self._declared = declared
        self._cut = cut
        self._firings: Counter[tuple[str, str]] = Counter()
        self._events_of_step: defaultdict[Place, set[Row]] = defaultdict(set)
        self._views: defaultdict[Place, set[Row]] = defaultdict(set)
        super().__init__(cluster, seed)
        self.run(START, 4 * TICKS)

    def play(self, steps: Iterable[Step]) -> list[Sight]:
        """Take some steps.  Return what the user has seen after each step since the start."""
        for step in steps:
            try:
                self._take(step)
            except TooMuchWork as why:
                raise TooMuchWork(f"{why} when {step}") from None
        return self.sights

    def all_shown(self) -> Sight:
        """Return the tables as they are now, and all rows that each output has ever shown."""
        return {
            place: frozenset(map(_without_times, self.outputs(*place)))
            if self._declared.is_output(*place)
            else rows
            for place, rows in self.sights[-1].items()
        }

    def results(self) -> Sight:
        """Return the same, but of each live view only its last rows."""
        return self.all_shown() | {
            place: self.sights[-1][place] for place in self._views if place in self.sights[-1]
        }

    def _take(self, step: Step | None) -> None:
        self._events_of_step.clear()
        end = self.now + STEP
        match step:
            case Insert(node, collection, row):
                only = f"{role_name(node)}-0"  # if one node stands for the replicas of a role
                self.insert(node if node in self.nodes else only, collection, [row])
            case Firing(role, timer, jump):
                self._firings[role, timer] += 1
                for name, simulated in self.nodes.items():
                    simulated.skipped += jump * SECOND
                    if role_name(name) == role:
                        self.insert(name, timer, [(self._firings[role, timer],)])
            case Pause():
                end += RESEND_LAST
        self.run(end, TICKS)
        if self.now < end:
            self.failed_steps.append(len(self.sights))
        self.sights.append(self._sight())

    def _sight(self) -> Sight:
        sight = {}
        for node in self.nodes:
            role = role_name(node)
            for name in self._declared.tables[role]:
                sight[Place(node, name)] = frozenset(map(_without_times, self.rows(node, name)))
            for place in (Place(node, name) for name in self._declared.outputs[role]):
                shown = self._events_of_step[place].union(self._views.get(place, ()))
                sight[place] = frozenset(map(_without_times, shown))
        return sight

    def _fire_timer(
        self, node: SimulatedNode, incarnation: int, timer: str, number: int, period: int
    ) -> None:
        if timer not in self._declared.timers[role_name(node.name)]:
            super()._fire_timer(node, incarnation, timer, number, period)

    def _on_tick(self, node: SimulatedNode, tick: Tick, rejected: Sequence[RejectedRow]) -> None:
        if any(TOO_MANY_ROWS in row.reason for row in rejected):
            raise TooMuchWork(LONG_JOIN)  # only this limit ends a join in the reference evaluator
        if rejected or node.core.recovery.suspended.views:
            self.failed_steps.append(len(self.sights))
        for name, rows in tick.events.items():
            self._events_of_step[Place(node.name, name)].update(rows)
        for name, rows in tick.removed.items():
            self._views[Place(node.name, name)].difference_update(rows)
        for name, rows in tick.added.items():
            self._views[Place(node.name, name)].update(rows)

    def _send_frames(self, node: SimulatedNode, frames: Frames, resend: bool = False) -> None:
        if self._cut or self.drop_next:
            lost = {(node.name, receiver) for receiver, _ in frames} & {*self._cut, *self.drop_next}
            if not lost.isdisjoint(self.drop_next):
                self._note_disturbance()
            self.drop_next -= lost
            frames = [frame for frame in frames if (node.name, frame[0]) not in lost]
        for receiver, frame in frames:
            link = node.name, receiver
            for delay, body in (
                self._arrivals(link, frame, resend) if receiver in self.nodes else ()
            ):
                self.at(self.now + delay, self._on_message_arrival, VirtualMessage(*link, 0, body))

    def _arrivals(self, link: Link, frame: bytes, resend: bool) -> Iterator[tuple[int, bytes]]:
        """Yield what arrives of a frame, after its delay.  Each link keeps its order."""
        yield LATENCY, frame


def _without_times(value: Any) -> Any:
    if type(value) in (tuple, frozenset):
        return type(value)(map(_without_times, value))
    return A_TIME if type(value) is float and EPOCH / 2 < value < EPOCH * 2 else value
