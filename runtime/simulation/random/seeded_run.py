"""One random run: a time with faults, then a time without, in which the run becomes quiescent.

An `invariant` must hold all the time.  An `eventually` collection must have a row at the end.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from bloomish.runtime.simulation.coordinated.shadowed_simulation import JudgedWorld
from bloomish.runtime.simulation.coverage import Fired, fired_rules
from bloomish.runtime.simulation.livelock_blame import (
    busy_rules,
    changing_collections,
    has_untimed_messages,
)
from bloomish.runtime.simulation.random.fault_rates import FaultRates, draw_faults
from bloomish.runtime.simulation.random.final_properties import (
    compare_replicas,
    final_violations,
    run_until_quiet,
)
from bloomish.runtime.simulation.random.pre_post_conditions import promised_rows
from bloomish.runtime.simulation.services.history_checker import HistoryVerdict
from bloomish.runtime.simulation.world.fault_schedule import SECOND, FaultSchedule, ScheduledFault
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster
from bloomish.runtime.simulation.world.trace_recorder import TraceRecorder
from bloomish.runtime.simulation.world.workload import Insert, random_inserts
from bloomish.runtime.simulation.world.world import Violation

FAULTY_TIME = 5 * SECOND
"""The length of the first phase of a run, in which faults can begin."""
TICKS = 2_000


@dataclass(frozen=True)
class SimulationSettings:
    """What all runs of a test have in common."""

    cluster: SimulatedCluster
    rates: FaultRates = field(default_factory=FaultRates)
    ticks: int = TICKS
    """The most ticks in the phase with faults, and in the phase without."""
    rows: int = 3
    """The number of made-up rows for each input."""
    inserts: Sequence[Insert] | None = None
    """What clients insert, instead of made-up rows."""
    evaluator: str = "auto"
    faults: Sequence[ScheduledFault] = ()
    """Faults that happen in every run, besides the random ones."""
    faulty_time: int = FAULTY_TIME
    """When all faults end."""
    strict: bool = False
    """Is it a violation if a node rejects a row, or suspends a view?"""
    first: SimulationSettings | None = None
    """The settings of seed 0, if it plays a story."""
    edits: int = 0
    """How often an operator changes the rows of each service."""

    def for_seed(self, seed: int) -> SimulationSettings:
        """Return the settings of one run."""
        return self.first if self.first is not None and seed == 0 else self


@dataclass(frozen=True)
class SimulationResult:
    """What happened in one run."""

    seed: int
    violations: tuple[Violation, ...]
    schedule: FaultSchedule
    trace_hash: str
    ticks: int
    messages: int
    lost: int
    rejected_rows: int
    why_rejected: str
    """Why one of the rejected rows was rejected."""
    suspended: Mapping[str, str]
    """The views that some node has suspended, each with its failure."""
    time: int
    quiet: bool
    """Did the run become quiescent?"""
    fired: Fired
    kept_promise: bool
    """Did `pre` and `post` have a row in common at the end?"""
    compared: frozenset[str]
    """The collections whose replicas were compared at quiescence, because they should converge."""
    services: Sequence[HistoryVerdict] = ()
    """For each service: the verdict from comparing its run with a single machine."""
    was_compared: bool = False
    """Whether rows passed through inserted coordination, so that the run could be compared with the
    original program."""
    doubts: Sequence[str] = ()
    """What may be wrong with the coordination, depending on the author's intent."""
    unjudged: Sequence[str] = ()
    """What the comparison with the original program has left out, and why."""


def inserts_of_seed(settings: SimulationSettings, seed: int) -> Sequence[Insert]:
    """Return what clients insert in the run of this seed."""
    if (inserts := settings.for_seed(seed).inserts) is not None:
        return inserts
    return random_inserts(settings.cluster, seed, settings.rows, FAULTY_TIME // 2)


def run_seed(
    settings: SimulationSettings,
    seed: int,
    schedule: FaultSchedule | None = None,
    recorder: TraceRecorder | None = None,
) -> SimulationResult:
    """Run one seed.  With a schedule, exactly these faults happen, and none are drawn."""
    world, quiet, verdicts = _run_world(settings, seed, schedule, recorder)
    world.judge_when_quiescent()
    promised = promised_rows(world)
    unmet = final_violations(world, promised)
    replicas = compare_replicas(world, settings.ticks)
    rejected = [
        (node.name, row) for node in world.nodes.values() for row in node.rejected_rows.rows
    ]
    suspended = [
        Violation("suspended:", node.name, view, None, world.now, str(failure))
        for node in world.nodes.values()
        for view, failure in node.ever_suspended.items()
    ]
    if settings.strict:
        unmet += suspended[:1]
        unmet += [
            Violation("rejected", node, "a row", None, world.now, row.reason)
            for node, row in rejected[:1]
        ]
    world.record_violations([*unmet, *replicas.violations])
    return SimulationResult(
        seed=seed,
        violations=(*world.violations, *unmet, *replicas.violations),
        schedule=world.schedule(),
        trace_hash=world.trace_hash(),
        ticks=world.ticks,
        messages=world.messages,
        lost=world.lost,
        rejected_rows=world.rejected_rows,
        why_rejected=next((row.reason for _, row in rejected), ""),
        suspended={violation.collection: violation.text for violation in suspended},
        time=world.now,
        quiet=quiet,
        fired=fired_rules(world.nodes.values()) | world.fired_original_rules(),
        kept_promise=promised.was_exercised,
        compared=replicas.tested,
        services=verdicts,
        was_compared=world.was_compared,
        doubts=world.doubts,
        unjudged=world.unjudged,
    )


def find_livelocked_rules(settings: SimulationSettings, seed: int) -> list[str]:
    """Repeat a run, and return the rules that keep it busy; nothing if it becomes quiescent.

    Inserted rules are never to blame.  So a coordinated program is repeated without them.
    """
    if settings.cluster.plain is not None:
        settings = replace(settings, cluster=settings.cluster.plain, first=None)
    world, quiet, _ = _run_world(settings, seed)
    return [] if quiet else busy_rules(settings.cluster, changing_collections(world))


def is_cut_short(settings: SimulationSettings, seed: int, schedule: FaultSchedule | None) -> bool:
    """Repeat a run, and return whether its limit has stopped messages that no timer caused."""
    world, quiet, _ = _run_world(settings, seed, schedule)
    return not quiet and has_untimed_messages(world)


def _run_world(
    settings: SimulationSettings,
    seed: int,
    schedule: FaultSchedule | None = None,
    recorder: TraceRecorder | None = None,
) -> tuple[JudgedWorld, bool, Sequence[HistoryVerdict]]:
    """Return the world at the end of a run, whether it is quiescent, and verdicts on services."""
    cluster = settings.cluster
    settings = settings.for_seed(seed)
    if schedule is None:
        drawn = draw_faults(
            settings.rates, cluster.nodes, FAULTY_TIME, seed, cluster.nodes_that_catch_up
        )
        planned: Sequence[ScheduledFault] = [*drawn, *settings.faults]
        rates = settings.rates
    else:
        planned = schedule
        rates = FaultRates()
    world = JudgedWorld(cluster, seed, rates, planned, settings.evaluator, recorder)
    for insert in inserts_of_seed(settings, seed):
        world.at(insert.time, world.insert, insert.node, insert.collection, insert.rows)
    # A service never gets quiet, because of its heartbeats. So its clients decide when the run
    # ends.
    if world.services:
        world.invent(settings.rows, FAULTY_TIME / SECOND * 0.8, settings.edits)
        world.run(FAULTY_TIME)
        return world, True, world.verdicts()
    world.run(settings.faulty_time, settings.ticks)
    world.heal()
    return world, run_until_quiet(world, settings.ticks), ()
