"""Lets virtual time jump while the nodes only exchange the heartbeats of inserted protocols.

A *beat* is a firing of a timer that bloomish has inserted with a protocol.  A *period* is the time
in which each of these timers fires.  The cluster is *idle* after a period in which

- no message has had a fault,
- no tick depended on the time: see `timed_rules.py`,
- and all nodes have come back to the state in which they began it.

The next period could then be an exact repetition, and so could all later ones.  So the world leaves
them out.  Everything else happens at its time: the user's timers, repeated sends, late messages and
the comparison of checksums.  The beats go on as soon as a tick changes or sends something, and just
before the next scheduled fault or input.

Few periods are free of faults on a lossy network.  So once the nodes send nothing but heartbeats,
the network spares these for some periods.  No decision here depends on the rates of faults, so a
schedule repeats its run.

A replica of a service watches its clock, and takes a long gap between two beats for a pause of its
process.  So its time jumps by at most `LONGEST_GAP`, and it beats again before anybody looks.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Protocol

from bloomish import ir
from bloomish.programs.log.interface import SUSPECT
from bloomish.runtime.node.replica.log_retention import AWAITED
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_node import SimulatedNode
from bloomish.runtime.simulation.world.timed_rules import TimeDependence, timed_rules
from bloomish.runtime.simulation.world.virtual_network import VirtualNetwork

TRIES, CYCLE = 6, 30
"""If a cluster is not idle after `TRIES` periods, faults go on for the rest of `CYCLE` periods."""
SHORTEST_JUMP = SECOND // 5
"""Heartbeats are neither spared nor left out if the next fault or input is nearer than this."""
LONGEST_GAP = 3 * SECOND
"""With this gap between two beats, a replica stays within `LEAP` of `serving/core/clocks.py`."""
CATCH_UP = SECOND
"""For so long a service beats before a fault, an input, or the end of `World.run`."""
COMPARED = 10 * SECOND
"""After so much idle time, replicas have compared their last checksums as often as they ever do."""
NEVER = 1 << 62

Event = Callable[..., None]


class WatchedWorld(Protocol):
    """The parts of a `World` that decide whether it is idle."""

    now: int
    nodes: dict[str, SimulatedNode]
    network: VirtualNetwork

    def at(self, time: int, event: Event, *args: Any) -> None: ...

    def next_disturbance(self) -> int: ...


def inserted_timers(program: ir.Program) -> Iterator[ir.Collection]:
    """Yield the timers of the protocols that `coordinate` or the compiler of services has added."""
    scopes = tuple(f"{guard.scope}." for guard in program.guards)
    for collection in program.collections:
        if collection.kind == "periodic" and collection.name.startswith(scopes):
            if collection.inserted_by or program.service:
                yield collection


class IdleTime:
    """Finds the idle times of one world, and holds its beats back during them."""

    def __init__(
        self, world: WatchedWorld, beats: Mapping[str, Sequence[str]], period: int
    ) -> None:
        self._world = world
        self.beats = beats
        """The inserted timers of each node."""
        self._period = period
        self._has_services = any(node.member.program.service for node in world.nodes.values())
        self._timed_rules = {
            name: timed_rules(node.evaluator.program) for name, node in world.nodes.items()
        }
        self.is_idle = False
        self._held: list[tuple[int, int, Event, tuple[Any, ...]]] = []
        """The events that wait for the end of the idle time, each with its time and period."""
        self._since = 0
        self._until = 0
        self._alarm = 0
        self._calm = -1
        """For how many whole periods the nodes have sent only heartbeats."""
        self._state: dict[str, object] | None = None
        """The state at the start of this period, if the period is a trial for idleness."""
        self._network: object = None
        self._faults = 0
        self._dependence = TimeDependence.NOTHING
        world.at(period - 1, self.end_period)

    @classmethod
    def of(cls, world: WatchedWorld) -> IdleTime | None:
        """Return the watcher for a world, or None if the world has no beats to leave out."""
        timers = {name: [*inserted_timers(one.member.program)] for name, one in world.nodes.items()}
        periods = [timer.period for own in timers.values() for timer in own]
        beats = {name: [timer.name for timer in own] for name, own in timers.items()}
        return cls(world, beats, round(max(periods) * SECOND)) if periods else None

    @property
    def has_compared_checksums(self) -> bool:
        """Whether the cluster has been idle so long that its replicas have nothing to compare."""
        return self.is_idle and self._world.now > self._since + COMPARED

    def on_run(self, until: int | None) -> None:
        """Note how far the world runs now.  A test may have changed anything between two runs."""
        self._until = until or 0
        is_timed = self._dependence is TimeDependence.UPKEEP
        if self.is_idle and until is not None and not is_timed and self._is_unchanged():
            self._set_alarm(self._world.next_disturbance() - 1)
        elif self.is_idle:
            self.disturb()

    def hold(self, period: int, event: Event, *args: Any) -> None:
        """Put off an event that recurs with this period, until the idle time ends."""
        self._held.append((self._world.now, period, event, args))

    def disturb(self) -> None:
        """Note that something else than a heartbeat happens."""
        self._resume()
        self._calm = -1

    def on_tick(self, node: SimulatedNode, has_sent: bool) -> bool:
        """Follow a tick.  Return whether the network should spare its messages."""
        if self.is_idle:
            assert self._state is not None
            if has_sent or self._state[node.name] != _state_of(node):
                self.disturb()
            return False
        if has_sent and self._calm >= 0 and not self._is_beat(node):
            self.disturb()
        if self._state is None:
            return False
        if self._dependence < TimeDependence.ANYTHING:
            found = self._timed_rules[node.name].dependence(node.evaluator.count)
            self._dependence = max(self._dependence, found)
        return self._dependence < TimeDependence.ANYTHING

    def _is_beat(self, node: SimulatedNode) -> bool:
        """Return whether the last tick of a node has had a beat, and no other timer."""
        fired = {*filter(node.evaluator.count, self._timed_rules[node.name].timers)}
        return bool(fired) and fired.issubset(self.beats[node.name])

    def end_period(self) -> None:
        """Decide whether the cluster is idle.  This happens just before the beats."""
        world = self._world
        end = self._end_of_jump()
        if end and self._has_repeated():
            self.is_idle = True
            self._since = world.now
            self.hold(self._period, self.end_period)
            is_timed = self._dependence is TimeDependence.UPKEEP
            self._set_alarm(min(end, world.now + LONGEST_GAP) if is_timed else end)
        else:
            self._calm = self._calm + 1 if end else 0
            self._state = None
            if self._calm and (self._calm - 1) % CYCLE < TRIES:
                self._begin_trial()
            world.at(world.now + self._period, self.end_period)

    def on_alarm(self) -> None:
        """End the idle time, unless the alarm has been moved."""
        if self.is_idle and self._world.now == self._alarm:
            self._resume()
            self._calm = 0

    def _end_of_jump(self) -> int:
        """Return how far the time could jump from now, or 0 if that is not worth trying."""
        world = self._world
        end = world.next_disturbance() - 1
        if self._has_services:
            end = min(end, self._until) - CATCH_UP
        return end if self._until and end >= world.now + SHORTEST_JUMP else 0

    def _begin_trial(self) -> None:
        self._state = {name: _state_of(node) for name, node in self._world.nodes.items()}
        self._network = self._network_state()
        self._faults = len(self._world.network.happened)
        self._dependence = TimeDependence.NOTHING

    def _has_repeated(self) -> bool:
        return (
            self._state is not None
            and self._dependence < TimeDependence.ANYTHING
            and self._faults == len(self._world.network.happened)
            and self._is_unchanged()
            and not any(map(_has_work_beside_rules, self._world.nodes.values()))
        )

    def _is_unchanged(self) -> bool:
        state = self._state
        assert state is not None
        return self._network == self._network_state() and all(
            state[name] == _state_of(node) for name, node in self._world.nodes.items()
        )

    def _network_state(self) -> object:
        network = self._world.network
        return network.cuts_at(self._world.now), {**network.delays}

    def _set_alarm(self, time: int) -> None:
        time = max(time, self._world.now)
        if time != self._alarm and time < NEVER // 2:
            self._world.at(time, self.on_alarm)
        self._alarm = time

    def _resume(self) -> None:
        """Let the held events go on, each in its old rhythm."""
        now = self._world.now
        self._state = None
        self.is_idle = False
        self._alarm = 0
        for time, period, event, args in self._held:
            self._world.at(now + (time - now) % period, event, *args)
        self._held.clear()


def _state_of(node: SimulatedNode) -> object:
    process = (node.up, node.paused, node.stopped, node.incarnation)
    return process, node.clock_offset, node.skipped, node.evaluator.fingerprint()


def _has_work_beside_rules(node: SimulatedNode) -> bool:
    """Return whether later ticks would make the runtime do something, although no row changes."""
    if not node.up:
        return False
    count = node.evaluator.count
    replica = node.core.replica
    logs = replica.logs
    return (
        node.paused
        or node.core.recovery.windows.is_active
        or any(map(count, replica.checksums.signals))
        or any(count(log + AWAITED) and count(log + SUSPECT) for log in logs.prefixes)
        or replica.members != logs.members()
    )
