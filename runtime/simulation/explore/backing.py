"""Backs every verdict of a report with simulated executions.

For each point of order, it shows two schedules of the same messages that end differently, or says
within which bounds there are none. For the other verdicts, it explores all schedules without any
reduction and says whether they end alike.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from bloomish.analysis.findings import PointKind
from bloomish.analysis.result import Report, Verdict
from bloomish.runtime.simulation.explore.nodes import FAILING, REJECTED
from bloomish.runtime.simulation.explore.races import Race
from bloomish.runtime.simulation.explore.space import ExplorationLimits
from bloomish.runtime.simulation.explore.witness import WitnessSearch, find_witness
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, cluster_of_target
from bloomish.targets.load import Target

FLAGGED = "needs coordination"
BY_DESIGN = ("snapshot", "convergent", FLAGGED)
"""Verdicts that allow schedules to end differently."""
TWO = ("node-0", "node-1")


@dataclass(frozen=True)
class Backed:
    """The result of exploring one point of order.

    If `point` is "", the result is about all verdicts that have no point of order.
    """

    point: str
    text: str
    collections: tuple[str, ...]
    searched: WitnessSearch

    @property
    def contradicts(self) -> bool:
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


def backed(report: Report, races: Sequence[Race], target: Target, states: int) -> list[Backed]:
    """Explore up to `states` states for each point of order, and for all other verdicts."""
    return [_or_race(evidence, races) for evidence in _explored(report, _clusters(target), states)]


def _or_race(evidence: Backed, races: Sequence[Race]) -> Backed:
    """If the explorer has found no witness for a point, use a race from the report instead."""
    known = (race.witness for race in races if evidence.point in race.points)
    witness = evidence.searched.witness or next(known, None)
    return replace(evidence, searched=replace(evidence.searched, witness=witness))


def _clusters(loaded: Target) -> list[SimulatedCluster]:
    """Return the clusters to explore: the target itself, and a single program also as two nodes."""
    if loaded.cluster is not None or len(loaded.programs) != 1:
        return [cluster_of_target(loaded)]
    program = loaded.programs[0].program
    sends = program.notation != "dedalus" and any(rule.op == "<~" for rule in program.rules)
    return [cluster_of_target(loaded), *([cluster_of_target(loaded, TWO)] if sends else [])]


def _explored(report: Report, where: Sequence[SimulatedCluster], states: int) -> list[Backed]:
    found = []
    for point in report.points:
        names = tuple(_name(verdict) for verdict in report.verdicts if _flagged(verdict, point.id))
        limits = ExplorationLimits(states=states)
        if point.kind == PointKind.SENT_ONCE.value:
            limits = replace(limits, duplicates=0, losses=1)
        searched = _search(where, names, limits)
        found.append(Backed(point.id, point.text, names, searched))
    sure = [verdict for verdict in report.verdicts if verdict.word not in BY_DESIGN]
    rest = tuple(_name(verdict) for verdict in sure)
    if rest:
        searched = _search(where, rest, ExplorationLimits(states=states, reduce=False))
        words = ", ".join(sorted({verdict.word for verdict in sure}))
        found.append(Backed("", words, rest, searched))
    return found


def _name(verdict: Verdict) -> str:
    """Return the name of a collection without the role that reports put before it."""
    return verdict.collection.removeprefix(f"{verdict.role}.")


def _flagged(verdict: Verdict, point: str) -> bool:
    return any(flag.point.id == point for flag in verdict.flags)


def _search(
    where: Sequence[SimulatedCluster], names: Sequence[str], limits: ExplorationLimits
) -> WitnessSearch:
    searched = None
    for cluster in where:
        searched = find_witness(cluster, names, limits)
        if searched.witness is not None:
            found = searched.witness
            node = next(
                difference.node
                for difference in found.differences
                if difference.collection in names
            )
            return replace(searched, witness=found.at(node))
    assert searched is not None
    return searched
