"""Shrinks runs that are shown together, until no step can go.

A message leaves all runs at once.  Otherwise two runs might differ only because one of them still
waits for it.  For the same reason, a shorter run must not send a message that the whole run has
not sent.
"""

from collections.abc import Callable, Hashable, Iterator, Sequence
from dataclasses import replace
from functools import partial

from bloomish.ir.value_order import order_key
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.simulation.explore.counterexamples import ScheduledTick, TickSchedule
from bloomish.runtime.simulation.explore.node_states import ExploredNodes, cluster_timers
from bloomish.runtime.simulation.explore.schedule_replay import ReplayedRun, replay_schedules
from bloomish.runtime.simulation.world.workload import Insert

Unit = Callable[[str, str, Row], Hashable]
"""Names what a node receives.  Rows with the same name stay or go together."""
Timers = set[tuple[str, str]]


def message_as_unit(node: str, collection: str, row: Row) -> Hashable:
    """Let each message stay or go by itself."""
    return node, collection, order_key(row)


def shrink_schedules(
    nodes: ExploredNodes,
    inserts: Sequence[Insert],
    schedules: Sequence[TickSchedule],
    holds: Callable[[Sequence[ReplayedRun]], bool],
    unit: Unit = message_as_unit,
) -> list[TickSchedule]:
    """Return the shortest parts of some schedules for whose replays `holds` is still true."""

    def replayed(some: Sequence[TickSchedule]) -> list[ReplayedRun] | None:
        runs = replay_schedules(nodes, inserts, some)
        return runs if runs and holds(runs) else None

    shortest = [*schedules]
    runs = replayed(schedules)
    timers = {
        (nodes[0][index].name, name) for index, name, _ in cluster_timers(nodes[0][0].cluster)
    }
    is_shrinking = True
    while is_shrinking and runs is not None:
        is_shrinking = False
        for cut in [*_removal_candidates(shortest, unit, timers, any(run.hurried for run in runs))]:
            shorter = [*map(cut, shortest)]
            if (
                shorter != shortest
                and (new := replayed(shorter))
                and all(map(_is_subrun, new, runs))
            ):
                shortest = shorter
                runs = new
                is_shrinking = True
    return [_fix_repeat_flags(schedule) for schedule in shortest]


def _is_subrun(shorter: ReplayedRun, longer: ReplayedRun) -> bool:
    """Return whether a shorter run sends nothing new, and reaches no more nodes that are busy."""
    sends_no_more = all(sent <= longer.sent[node] for node, sent in shorter.sent.items())
    return sends_no_more and len(shorter.hurried) <= len(longer.hurried)


def _removal_candidates(
    schedules: Sequence[TickSchedule], unit: Unit, timers: Timers, has_hurry: bool
) -> Iterator[Callable[[TickSchedule], TickSchedule]]:
    """Yield what may go: each message, the last ones first, and then single ticks."""
    ticks = [tick for schedule in schedules for tick in schedule.ticks]
    units = dict.fromkeys(unit(tick.node, *message) for tick in ticks for message in tick.taken)
    yield from (partial(_without_rows, unit, gone) for gone in reversed(units))
    # A report shows idle ticks only if a node was in a hurry.
    spare = (tick for tick in reversed(ticks) if not tick.crash and (tick.taken or has_hurry))
    yield from (partial(_drop_repeated_tick, timers, gone) for gone in spare)


def _without_rows(unit: Unit, gone: Hashable, schedule: TickSchedule) -> TickSchedule:
    ticks = []
    for tick in schedule.ticks:
        taken = tuple(message for message in tick.taken if unit(tick.node, *message) != gone)
        if len(taken) == len(tick.taken):
            ticks.append(tick)
        elif taken:
            ticks.append(replace(tick, taken=taken))
    return replace(schedule, ticks=tuple(ticks))


def _drop_repeated_tick(
    timers: Timers, gone: ScheduledTick, schedule: TickSchedule
) -> TickSchedule:
    """Leave out a tick if other ticks of its node have the same messages and timers."""

    def arrivals(tick: ScheduledTick) -> set[Hashable]:
        named = ((name, () if (tick.node, name) in timers else row) for name, row in tick.taken)
        return {(tick.lost, message_as_unit(tick.node, *message)) for message in named}

    others = tuple(tick for tick in schedule.ticks if tick is not gone)
    is_repeat = arrivals(gone) <= set[Hashable]().union(*map(arrivals, others))
    return replace(schedule, ticks=others) if is_repeat else schedule


def _fix_repeat_flags(schedule: TickSchedule) -> TickSchedule:
    """Let a tick say that a row will arrive again only if a later tick has that row."""
    ticks: list[ScheduledTick] = []
    for tick in reversed(schedule.ticks):
        later = [row for other in ticks if other.node == tick.node for row in other.taken]
        again = (row for row in tick.again if row in tick.taken and row in later)
        ticks.append(replace(tick, again=tuple(again)))
    return replace(schedule, ticks=tuple(reversed(ticks)))
