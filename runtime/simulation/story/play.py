"""Plays a story in the simulator, and says where the program did not follow it."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from bloomish import ir
from bloomish.checks.ephemeral_collections import output_views
from bloomish.ir.text import row_text
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.simulation.random.fault_rates import FaultRates, draw_faults
from bloomish.runtime.simulation.random.final_properties import (
    compare_replicas,
    final_violations,
    run_until_quiet,
)
from bloomish.runtime.simulation.random.pre_post_conditions import promised_rows
from bloomish.runtime.simulation.random.seeded_run import FAULTY_TIME, TICKS, SimulationSettings
from bloomish.runtime.simulation.story.story import Story, StoryLine
from bloomish.runtime.simulation.world.fault_schedule import SECOND, MessageFault
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster
from bloomish.runtime.simulation.world.trace_recorder import TraceRecorder
from bloomish.runtime.simulation.world.workload import Insert
from bloomish.runtime.simulation.world.world import World
from bloomish.runtime.trace.trace import Record

SETTLED = 6 * SECOND
"""How long a cluster with timers runs on at the end.  Such a cluster never becomes quiescent."""


@dataclass(frozen=True)
class Failure:
    """An expectation of the story, or a property of the program, that does not hold."""

    collection: str
    """The collection in which the failure shows. It is the same for all nodes and rows."""
    text: str
    line: int = 0
    """The story line that states the expectation; 0 if the program itself states it."""

    def __str__(self) -> str:
        return self.text


@dataclass(frozen=True)
class Played:
    """How a story went: the failures of the first seed that has any, and its trace."""

    seed: int
    failures: tuple[Failure, ...]
    records: Sequence[Record]
    world: World | None = None
    """The simulated cluster as the run left it; None after a run on real processes."""


def play(
    story: Story, cluster: SimulatedCluster, evaluator: str = "auto", *, strict: bool = False
) -> Played:
    """Play a story once per seed, until a run fails.  With `strict`, a rejected row fails it."""
    for seed in range(story.seeds):
        recorder = TraceRecorder()
        drawn = draw_faults(story.rates, cluster.nodes, FAULTY_TIME, seed)
        world = World(cluster, seed, story.rates, [*story.faults, *drawn], evaluator, recorder)
        failures = (
            *_play_in_world(story, world),
            *(_rejected_row_failures(world) if strict else ()),
        )
        if failures:
            break
    return Played(seed, failures, recorder.records, world)


def with_story(settings: SimulationSettings, story: Story) -> SimulationSettings:
    """Return settings in which seed 0 has the inserts and faults of a story.

    The story's expectations are ignored.
    """
    steps = [step for step in story.steps if not step.verb]
    inserts = [
        Insert(step.time, node, step.collection, (step.row,))
        for step in steps
        for node in step.nodes
    ]
    end = max([FAULTY_TIME, *(step.time for step in steps), *_fault_end_times(story)])
    first = replace(
        settings,
        rates=story.rates,
        inserts=inserts,
        faults=story.faults,
        faulty_time=end + 1,
        ticks=settings.ticks * (len(steps) + 1),
    )
    return replace(settings, first=first)


def _fault_end_times(story: Story) -> list[int]:
    return [
        max(fault.start, fault.end) for fault in story.faults if not isinstance(fault, MessageFault)
    ]


def _play_in_world(story: Story, world: World) -> Iterator[Failure]:
    for step in story.steps:
        if not step.at_end:
            world.run(step.time, TICKS)
            yield from _perform_step(step, world)
    random_end = 0 if story.rates == FaultRates() else FAULTY_TIME
    world.run(max([world.now, random_end, *_fault_end_times(story)]), TICKS)
    world.heal()
    if any(world.cluster.collections("periodic")):
        world.run(world.now + SETTLED, TICKS)
    else:
        run_until_quiet(world, TICKS)
    for step in story.steps:
        if step.at_end:
            yield from _perform_step(step, world)
    unmet = final_violations(world, promised_rows(world))
    differ = compare_replicas(world, TICKS).violations
    world.record_violations([*unmet, *differ])
    seen: set[object] = set()
    for violation in (*world.violations, *unmet, *differ):
        if (
            violation.collection not in story.expected_collections
            and violation.property not in seen
        ):
            seen.add(violation.property)
            yield Failure(violation.collection or violation.kind, str(violation))


def _rejected_row_failures(world: World) -> Iterator[Failure]:
    for node in world.nodes.values():
        for row in list(node.rejected_rows.rows)[:1]:
            yield Failure("", f"{node.name} rejected a row: {row.reason}")


def _perform_step(step: StoryLine, world: World) -> Iterator[Failure]:
    """Insert the row of a step, or yield a failure for each node that does not show it."""
    if not step.verb:
        for node in step.nodes:
            world.insert(node, step.collection, [step.row])
        return
    assert world.recorder is not None
    running = [node for node in step.nodes if world.nodes[node].up]
    for node in running:
        rows = shown_rows(world, node, step.collection)
        if step.is_met_by(rows):
            world.recorder.record_event(step.verb, node, world.now, step.text)
        else:
            failure = mismatch_failure(step, node, rows)
            world.recorder.record_event("violated", node, world.now, failure.text)
            yield failure
    if not running:
        yield Failure(step.collection, f"{step}: no such node is running", step.line)


def mismatch_failure(step: StoryLine, node: str, rows: Sequence[Row]) -> Failure:
    """Return the failure of a node that holds `rows`, and should hold something else."""
    likeness = max(map(step.count_matching_values, rows), default=0)
    closest = [row for row in rows if step.count_matching_values(row) == likeness]
    held = ", ".join(row_text(step.collection, row) for row in closest[:3]) or "nothing"
    when = "in the end" if step.at_end else f"at {step.time / SECOND:g} s"
    should = "should show" if step.verb == "shows" else "should not show"
    does = "does" if held == step.text else f"shows {held}"
    text = f"{when}, {node} {should} {step.text}, but {does}"
    return Failure(step.collection, text, step.line)


def shown_rows(world: World, node: str, collection: str) -> list[Row]:
    """Return a collection's current rows at a node, or all rows so far if they are events."""
    if is_event_collection(world.cluster.member(node).program, collection):
        return world.outputs(node, collection)
    return world.rows(node, collection)


def is_event_collection(program: ir.Program, collection: str) -> bool:
    """Return whether the rows of a collection are events that are gone after their tick."""
    kind = next(
        declaration.kind for declaration in program.collections if declaration.name == collection
    )
    return kind in ("output", "invariant") and collection not in output_views(program)
