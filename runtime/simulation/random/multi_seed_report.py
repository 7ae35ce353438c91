"""Runs many seeds, and sums them up: the report of `bloomish sim`.

For `CUT SHORT`, heartbeats, retries, the rows of standing rules and all answers to these do not
count as messages under way.  A cycle of messages counts if it would go on after all timers have
stopped.
"""

import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Any

from bloomish.analysis.check_progress import show_progress
from bloomish.ir.errors import BloomishError
from bloomish.ir.text import row_text
from bloomish.runtime.inspect.why.explanation_tree import render_lines
from bloomish.runtime.simulation.coordinated.liveness_checks import needless_waits
from bloomish.runtime.simulation.coverage import (
    Coverage,
    Fired,
    add_equivalence_property,
    add_operation_properties,
    compute_coverage,
    idle_rules,
)
from bloomish.runtime.simulation.random.delta_debugging import shrink_failing_input
from bloomish.runtime.simulation.random.lasting_faults import NO_PROGRESS, has_trial, stalls
from bloomish.runtime.simulation.random.seeded_run import (
    SimulationResult,
    SimulationSettings,
    find_livelocked_rules,
    inserts_of_seed,
    is_cut_short,
    run_seed,
)
from bloomish.runtime.simulation.trace_loading import record_simulation, run_from_records
from bloomish.runtime.simulation.world.fault_schedule import SECOND, FaultSchedule
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster
from bloomish.runtime.simulation.world.workload import Insert
from bloomish.runtime.simulation.world.world import Violation

DERIVATION_LINES = 40


@dataclass(frozen=True)
class Summary:
    """What the runs of many seeds have shown."""

    report: dict[str, Any]
    tried: Coverage
    last: SimulationResult
    faults: FaultSchedule
    """The faults of the last run.  If random faults broke that run, they are shrunk to a minimal
    set that still breaks it.
    """


def run_seeds(
    settings: SimulationSettings, seeds: Iterable[int], schedule: FaultSchedule | None
) -> Summary:
    """Run the seeds until one fails.  With a schedule, exactly these faults happen."""
    started = time.perf_counter()
    outcomes: list[SimulationResult] = []
    seeds = [*seeds]
    for number, seed in enumerate(seeds, 1):
        show_progress(f"run {number:,} of {len(seeds):,}")
        outcomes.append(_run_with_trial(settings, seed, schedule))
        if outcomes[-1].violations:
            break
    seconds = time.perf_counter() - started
    last = outcomes[-1]
    faults = last.schedule
    if last.violations and schedule is None:
        faults, last = _shrink_schedule(settings, last)
    doubts = [*dict.fromkeys(doubt for outcome in outcomes for doubt in outcome.doubts)]
    if not last.violations:
        for wait, choice in needless_waits(settings.cluster):
            if choice:
                doubts.append(f"{wait.collection} of {wait.node}: {wait.text}. Write {choice}")
            else:
                violation = Violation(*wait[:4], last.time, wait.text)
                last = replace(last, violations=(*last.violations, violation))
                faults = ()
    report = _build_report(settings, outcomes, last, faults, seconds) | {"warnings": doubts}
    report["cut_short"] = (
        not last.violations
        and not any(outcome.quiet for outcome in outcomes)
        and all(is_cut_short(settings, seed, schedule) for seed in seeds)
    )
    return Summary(report, _total_coverage(settings.cluster, outcomes), last, faults)


def _run_with_trial(
    settings: SimulationSettings, seed: int, schedule: FaultSchedule | None
) -> SimulationResult:
    """Run one seed.  If it passes, test progress under lasting faults, for some seeds."""
    result = run_seed(settings, seed, schedule)
    if result.violations or not has_trial(settings, seed):
        return result
    return replace(result, violations=tuple(stalls(settings, seed, result.schedule)))


def _shrink_schedule(
    settings: SimulationSettings, failed: SimulationResult
) -> tuple[FaultSchedule, SimulationResult]:
    """Return the smallest schedule that violates the first property, and its run."""
    first = failed.violations[0].property
    run = _run_with_trial if failed.violations[0].kind == NO_PROGRESS else run_seed

    def fails(candidate: Sequence[Any]) -> bool:
        show_progress(f"looking for the fewest faults that break seed {failed.seed}")
        outcome = run(settings, failed.seed, tuple(candidate))
        return any(violation.property == first for violation in outcome.violations)

    if not fails(failed.schedule):
        return failed.schedule, failed
    schedule = tuple(shrink_failing_input(failed.schedule, fails))
    return schedule, run(settings, failed.seed, schedule)


def _build_report(
    settings: SimulationSettings,
    outcomes: Sequence[SimulationResult],
    last: SimulationResult,
    shrunk: FaultSchedule,
    seconds: float,
) -> dict[str, Any]:
    virtual = sum(outcome.time for outcome in outcomes) / SECOND
    not_quiet = [outcome.seed for outcome in outcomes if not outcome.quiet]
    report: dict[str, Any] = {
        "target": settings.cluster.target,
        "nodes": list(settings.cluster.nodes),
        "seeds": [outcome.seed for outcome in outcomes],
        "ticks": sum(outcome.ticks for outcome in outcomes),
        "messages": sum(outcome.messages for outcome in outcomes),
        "lost": sum(outcome.lost for outcome in outcomes),
        "rejected": sum(outcome.rejected_rows for outcome in outcomes),
        "why_rejected": next(
            (outcome.why_rejected for outcome in outcomes if outcome.rejected_rows), ""
        ),
        "suspended": {view: why for outcome in outcomes for view, why in outcome.suspended.items()},
        "not_judged": [*dict.fromkeys(text for outcome in outcomes for text in outcome.unjudged)],
        "not_quiet": not_quiet,
        "undecided": [
            outcome.seed
            for outcome in outcomes
            if not all(verdict.decided for verdict in outcome.services)
        ],
        "busy_rules": find_livelocked_rules(settings, not_quiet[0]) if not_quiet else [],
        "seconds": round(seconds, 3),
        "virtual_seconds": round(virtual, 3),
        "trace_hash": last.trace_hash,
        "violations": [str(violation) for violation in last.violations],
    }
    if last.violations:
        report["seed"] = last.seed
        report["schedule"] = [str(fault) for fault in shrunk]
        report["inserts"] = [
            _insert_text(insert) for insert in inserts_of_seed(settings, last.seed)
        ]
        report["calls"] = [call for verdict in last.services for call in verdict.calls]
        report["derivation"] = _explain_violation(settings, last, shrunk)
    return report


def _explain_violation(
    settings: SimulationSettings, failed: SimulationResult, schedule: FaultSchedule
) -> list[str]:
    """Explain why the first violated invariant has its row, or why an `eventually` is empty."""
    first = failed.violations[0]
    if first.kind not in ("invariant violated:", "never came:"):
        return []
    run = run_from_records(
        settings.cluster, record_simulation(settings, failed.seed, schedule), failed.seed
    )
    try:
        steps = run.why_at_time(first.node, first.time / SECOND, first.collection, first.row)
    except BloomishError:  # a table is too large for a trace
        return []
    return [str(line) for line in render_lines(steps, DERIVATION_LINES)]


def _total_coverage(cluster: SimulatedCluster, outcomes: Sequence[SimulationResult]) -> Coverage:
    """Return the coverage of all runs together."""
    fired = Fired().union(*(outcome.fired for outcome in outcomes))
    compared = frozenset[str]().union(*(outcome.compared for outcome in outcomes))
    programs = replace(
        cluster, members=tuple(member for member in cluster.members if not member.program.service)
    )
    tried = compute_coverage(
        programs, fired, any(outcome.kept_promise for outcome in outcomes), compared
    )
    if cluster.original is not None:
        originals = {role.before.name: role.before for role in cluster.original.roles.values()}
        tried = replace(tried, idle=tuple(idle_rules([*originals.values()], fired)))
    if cluster.batch or (cluster.original is not None and cluster.original.is_changed):
        tried = add_equivalence_property(tried, any(outcome.was_compared for outcome in outcomes))
    for verdicts in zip(*(outcome.services for outcome in outcomes), strict=True):
        succeeded = frozenset[str]().union(*(verdict.succeeded for verdict in verdicts))
        tried = add_operation_properties(tried, verdicts[0].operations, succeeded)
    return tried


def _insert_text(insert: Insert) -> str:
    rows = ", ".join(row_text(insert.collection, row) for row in insert.rows)
    return f"{insert.time / SECOND:.6f} s  {insert.node}  {rows}"
