"""Backs every verdict of a report with simulated executions.

For each point of order, it shows two schedules of the same messages that end differently, or says
within which bounds there are none. For the other verdicts, it explores all schedules without any
reduction and says whether they end alike.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from bloomish.analysis.check_result import Report, Verdict
from bloomish.analysis.points_of_order import PointKind
from bloomish.runtime.simulation.explore.counterexamples import (
    CounterexampleSearchResult,
    find_counterexample,
)
from bloomish.runtime.simulation.explore.node_states import FAILING, REJECTED
from bloomish.runtime.simulation.explore.race_search import Race
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, cluster_of_target
from bloomish.targets.program_loading import Target

FLAGGED = "needs coordination"
BY_DESIGN = ("snapshot", "convergent", "accepted", FLAGGED)
"""Verdicts that allow schedules to end differently."""
TWO = ("node-0", "node-1")


@dataclass(frozen=True)
class PointEvidence:
    """The result of exploring one point of order.

    If `point` is "", the result is about all verdicts that have no point of order.
    """

    point: str
    text: str
    collections: tuple[str, ...]
    searched: CounterexampleSearchResult

    @property
    def refutes_verdict(self) -> bool:
        """Whether the runs refute a verdict.  Different rejected rows do not refute it."""
        found = self.searched.witness
        return (
            not self.point
            and found is not None
            and not any(
                difference.collection.startswith((REJECTED, FAILING))
                for difference in found.differences
            )
        )


def gather_evidence(
    report: Report, races: Sequence[Race], target: Target, states: int
) -> list[PointEvidence]:
    """Explore up to `states` states for each point of order, and for all other verdicts."""
    return [
        _fall_back_to_race(evidence, races)
        for evidence in _explore_points(report, _clusters_to_explore(target), states)
    ]


def _fall_back_to_race(evidence: PointEvidence, races: Sequence[Race]) -> PointEvidence:
    """If the explorer has found no witness for a point, use a race from the report instead."""
    known = (race.witness for race in races if evidence.point in race.points)
    witness = evidence.searched.witness or next(known, None)
    return replace(evidence, searched=replace(evidence.searched, witness=witness))


def _clusters_to_explore(loaded: Target) -> list[SimulatedCluster]:
    """Return the clusters to explore: the target itself, and a single program also as two nodes."""
    if loaded.cluster is not None or len(loaded.programs) != 1:
        return [cluster_of_target(loaded)]
    program = loaded.programs[0].program
    sends = program.notation != "dedalus" and any(rule.op == "<~" for rule in program.rules)
    return [cluster_of_target(loaded), *([cluster_of_target(loaded, TWO)] if sends else [])]


def _explore_points(
    report: Report, where: Sequence[SimulatedCluster], states: int
) -> list[PointEvidence]:
    found = []
    for point in report.points:
        names = tuple(
            _unqualified_name(verdict)
            for verdict in report.verdicts
            if _is_flagged_at(verdict, point.id)
        )
        limits = ExplorationLimits(states=states)
        if point.kind == PointKind.SENT_ONCE.value:
            limits = replace(limits, duplicates=0, losses=1)
        searched = _search_counterexample(where, names, limits)
        found.append(PointEvidence(point.id, point.text, names, searched))
    sure = [verdict for verdict in report.verdicts if verdict.word not in BY_DESIGN]
    rest = tuple(_unqualified_name(verdict) for verdict in sure)
    if rest:
        searched = _search_counterexample(
            where, rest, ExplorationLimits(states=states, reduce=False)
        )
        words = ", ".join(sorted({verdict.word for verdict in sure}))
        found.append(PointEvidence("", words, rest, searched))
    return found


def _unqualified_name(verdict: Verdict) -> str:
    """Return the name of a collection without the role that reports put before it."""
    return verdict.collection.removeprefix(f"{verdict.role}.")


def _is_flagged_at(verdict: Verdict, point: str) -> bool:
    return any(flag.point.id == point for flag in verdict.flags)


def _search_counterexample(
    where: Sequence[SimulatedCluster], names: Sequence[str], limits: ExplorationLimits
) -> CounterexampleSearchResult:
    searched = None
    for cluster in where:
        searched = find_counterexample(cluster, names, limits)
        if searched.witness is not None:
            found = searched.witness
            node = next(
                difference.node
                for difference in found.differences
                if difference.collection in names
            )
            return replace(searched, witness=found.restricted_to_node(node))
    assert searched is not None
    return searched
