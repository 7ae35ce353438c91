"""Keeps the runs in which a search has met a tick that fails, or that never ends.

No verdict speaks about such a run, so the searches go on without it.  But the author wants to know.
"""

from collections.abc import Iterator, Sequence

from bloomish.analysis.check_result import Counterexample, Fix, Harm, HarmKind, Schedule
from bloomish.ir.errors import Message
from bloomish.ir.limits import affordable_values, tick_limit
from bloomish.runtime.evaluate.evaluator import TickFailed
from bloomish.runtime.simulation.explore.assumption_checks import keeps_assumptions
from bloomish.runtime.simulation.explore.counterexamples import schedule_of
from bloomish.runtime.simulation.explore.final_states import ExploredOutcome
from bloomish.runtime.simulation.explore.node_states import explored_nodes, is_endless_tick_failure
from bloomish.runtime.simulation.explore.schedule_replay import ReplayedRun, replay_schedule
from bloomish.runtime.simulation.explore.schedule_shrinking import shrink_schedules
from bloomish.runtime.simulation.explore.state_space import StateSpace
from bloomish.runtime.simulation.world.workload import Insert

MOST = 3
"""The most rules whose failures are shown."""


class TickFailures:
    """The first run for each rule that has failed."""

    def __init__(self) -> None:
        self.harms: list[Harm] = []
        self._seen: set[str] = set()

    def collect_failures(self, space: StateSpace, inserts: Sequence[Insert]) -> None:
        """Keep the new failures among the runs of a state space."""
        if all(node.failed <= self._seen for node in space.nodes):
            return
        for state, failure in _find_failures(space):
            if failure.rule not in self._seen and len(self.harms) < MOST:
                if keeps_assumptions(space, ExploredOutcome((), state)):
                    self._seen.add(failure.rule)
                    self.harms += filter(
                        None, [_shortest_failing_run(space, inserts, state, failure)]
                    )


def _find_failures(space: StateSpace) -> Iterator[tuple[int, TickFailed]]:
    """Yield each failure with the state after it."""
    yield from ((0, failure) for node in space.nodes for failure in node.run_first_tick().failures)
    for state, came_from in enumerate(space.came_from):
        if came_from is not None and not (came_from[1].lost or came_from[1].crash):
            before, move = came_from
            step = space.nodes[move.node].step(space.states[before].locals[move.node], move.taken)
            yield from ((state, failure) for failure in step.failures)


def _shortest_failing_run(
    space: StateSpace, inserts: Sequence[Insert], state: int, failure: TickFailed
) -> Harm | None:
    """Return the shortest run with a failure; None if only the search's own limit has caused it."""
    rule = failure.rule

    def fails(runs: Sequence[ReplayedRun]) -> bool:
        return any(other.rule == rule for _, other in runs[0].failures)

    nodes = space.nodes, space.registry
    (schedule,) = shrink_schedules(
        nodes, inserts, [schedule_of(space, space.moves_to_state(state))], fails
    )
    with tick_limit(affordable_values()):
        if is_endless_tick_failure(failure):
            nodes = explored_nodes(space.cluster, clock=space.nodes[0].clock)
        run = replay_schedule(nodes, inserts, schedule)
    if run is None or not fails([run]):
        return None
    node, failure = next(
        node_failure for node_failure in run.failures if node_failure[1].rule == rule
    )
    why = Message.of(failure.message)
    kind: HarmKind = "endless tick" if is_endless_tick_failure(failure) else "failing tick"
    outcome = "stops" if node in run.stopped else "rejects the row"
    end = f"the rule fails, and {node} {outcome}: {why.headline}"
    shown = run.brief_schedule(schedule, keeps_idle=bool(run.hurried), timed=())
    evidence = Counterexample(
        (Schedule(shown.arrival_texts, end),), inputs=shown.input_texts(inserts)
    )
    return Harm(
        kind, rule, failure.span, evidence, fix=Fix("rewrite", why.fix) if why.fix else None
    )
