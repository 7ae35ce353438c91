"""Explores all schedules, and sums up how they end: the report of `bloomish explore`."""

import time
from collections.abc import Sequence
from typing import Any

from bloomish.ir.text import row_text
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.simulation.coverage import Coverage, compute_coverage, fired_rules
from bloomish.runtime.simulation.coverage_report import coverage_data
from bloomish.runtime.simulation.explore.counterexamples import (
    OutcomeDifference,
    differences,
    schedule_of,
)
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.final_states import (
    ExploredOutcome,
    compare_endings,
    compare_replicas,
    group_by_decided_log,
)
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits, StateSpace
from bloomish.runtime.simulation.livelock_blame import busy_rules
from bloomish.runtime.simulation.random.seeded_run import SimulationSettings, find_livelocked_rules
from bloomish.runtime.simulation.world.convergence_check import converged_collections
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster
from bloomish.runtime.simulation.world.workload import Insert

SHOWN = 5
"""Maximum number of violations in a report."""


def summary_of_schedules(
    cluster: SimulatedCluster,
    inserts: Sequence[Insert],
    limits: ExplorationLimits,
    seed: int,
    evaluator: str,
    trust_verdicts: bool,
) -> tuple[dict[str, Any], Coverage]:
    """Return the report as data, with the exit status, and what the schedules have tried."""
    started = time.perf_counter()
    space = explore(cluster, inserts, limits, seed, evaluator)
    found = compare_endings(space)
    ends = found.outcomes
    busy = busy_rules(cluster, found.never_quiescent)
    if not ends:
        busy = find_livelocked_rules(SimulationSettings(cluster, inserts=inserts), seed)
    should_converge = converged_collections(cluster)
    replicas = compare_replicas(space, found, should_converge)
    seconds = time.perf_counter() - started
    logs = list(group_by_decided_log(space, ends).values())
    tried = compute_coverage(cluster, fired_rules(space.nodes), True, frozenset(replicas.tested))
    is_whole = not trust_verdicts and len(space.states) <= limits.states
    proved = is_whole and not busy and not tried.untested
    # A program that says what must converge, or that has claims, allows several outcomes.
    several = not (should_converge or cluster.judge) and any(len(group) > 1 for group in logs)
    if space.violations or replicas.apart or several:
        status = 1
    else:
        status = 0 if proved and any(end.content for end in ends) else 3
    report: dict[str, Any] = {
        "status": status,
        "seconds": round(seconds, 3),
        "trusting_verdicts": trust_verdicts,
        "busy_rules": busy,
        "converged": [] if replicas.apart else sorted(replicas.tested),
        **_build_report(space, inserts, ends, logs, several),
        **coverage_data(tried),
    }
    report["violations"] += [
        {"what": f"replicas differ: {difference}", "schedule": _schedule_lines(space, outcome)}
        for difference, outcome in replicas.apart
    ]
    return report, tried


def _build_report(
    space: StateSpace,
    inserts: Sequence[Insert],
    ends: Sequence[ExploredOutcome],
    logs: Sequence[Sequence[ExploredOutcome]],
    several: bool,
) -> dict[str, Any]:
    limits = space.limits
    report: dict[str, Any] = {
        "inserts": [
            f"{insert.node}: {row_text(insert.collection, row)}"
            for insert in inserts
            for row in insert.rows
        ],
        "states": len(space.states),
        "steps": space.steps,
        "outcomes": len(ends),
        "decided_logs": len(logs),
        "bounded": sorted(space.bounded),
        "bounds": {
            "states": limits.states,
            "duplicates": limits.duplicates,
            "crashes": limits.crashes,
            "losses": limits.losses,
            "reduced": limits.reduce,
            "step": limits.step,
        },
        "violations": [
            {
                "what": str(violation),
                "schedule": [str(tick) for tick in schedule_of(space, path).ticks],
            }
            for violation, path in list(space.violations.items())[:SHOWN]
        ],
    }
    pair = next((group for group in logs if len(group) > 1), None)
    if pair is not None and several:
        report["differ"] = _divergence_data(space, pair[0], pair[1])
    elif len(ends) == 1:
        report["outcome"] = _content_lines(ends[0])
    return report


def _divergence_data(
    space: StateSpace, first: ExploredOutcome, second: ExploredOutcome
) -> dict[str, Any]:
    return {
        "first": _schedule_lines(space, first),
        "second": _schedule_lines(space, second),
        "differences": [
            _difference_data(difference)
            for difference in differences(first.content, second.content)
        ],
    }


def _schedule_lines(space: StateSpace, outcome: ExploredOutcome) -> list[str]:
    return [str(tick) for tick in schedule_of(space, space.moves_to_state(outcome.state)).ticks]


def _difference_data(difference: OutcomeDifference) -> dict[str, str]:
    return {
        "where": f"{difference.collection} at {difference.node}",
        "first": _format_rows(difference.first),
        "second": _format_rows(difference.second),
    }


def _content_lines(outcome: ExploredOutcome) -> list[str]:
    return [f"{name} at {node}: {_format_rows(rows)}" for node, name, rows in outcome.content]


def _format_rows(rows: Sequence[Row]) -> str:
    return ", ".join(row_text("", row) for row in rows)
