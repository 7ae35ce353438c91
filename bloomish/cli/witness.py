"""`bloomish check --witness`: every verdict backed by simulated executions.

For each point of order, it shows two schedules of the same messages that end differently, or says
within which bounds there are none. For the other verdicts, it explores all schedules without any
reduction and says whether they end alike.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import click

from bloomish.analysis.findings import PointKind
from bloomish.analysis.report.text import render
from bloomish.analysis.result import Report, Verdict
from bloomish.cli.printing import print_json, print_lines, write_file
from bloomish.ir.text import row_text
from bloomish.runtime.simulation.explore.checking import check_with_races
from bloomish.runtime.simulation.explore.nodes import FAILING, REJECTED
from bloomish.runtime.simulation.explore.races import Race
from bloomish.runtime.simulation.explore.space import ExplorationLimits
from bloomish.runtime.simulation.explore.witness import Witness, WitnessSearch, find_witness
from bloomish.runtime.simulation.explore.witness_page import race_page, witness_page
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, cluster_of_target
from bloomish.targets.load import Target, load

FLAGGED = "needs coordination"
BY_DESIGN = ("snapshot", "convergent", FLAGGED)
"""Verdicts that allow schedules to end differently."""
TWO = ("node-0", "node-1")


@dataclass(frozen=True)
class Backed:
    """What was explored for one point of order, or (`point` is "") for all other verdicts."""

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
            and not any(one.collection.startswith((REJECTED, FAILING)) for one in found.differences)
        )


def check_with_witness(
    target: str, replicas: int, explain: bool, form: str, states: int, page: Path | None
) -> int:
    """Print the report and its executions.  Return 1 if a verdict is refuted or flagged."""
    loaded = load(target)
    report, races = check_with_races(loaded, replicas, explain)
    found = [_or_race(one, races) for one in back(report, clusters(loaded), states)]
    if form == "json":
        print_json([_data(one) for one in found])
    else:
        click.echo(render(report), nl=False)
        for one in found:
            _print(one)
    if page is not None:
        points = [(f"{one.point}  {one.text}", one.searched) for one in found if one.point]
        write_file(page, witness_page(report.name, points))
    return 1 if any(one.contradicts for one in found) else report.status


def check_with_page(target: str, replicas: int, explain: bool, page: Path) -> int:
    """Print the report, and draw its races."""
    report, races = check_with_races(load(target), replicas, explain)
    click.echo(render(report), nl=False)
    drawn = {race.title: race.witness for race in races}
    flagged = (one for one in report.verdicts if one.word == FLAGGED)
    unproved = {one.collection: one.proof for one in flagged if not one.counterexample}
    write_file(page, race_page(report.name, drawn, unproved))
    return report.status


def _or_race(one: Backed, races: Sequence[Race]) -> Backed:
    """If the explorer has found no witness for a point, use a race from the report instead."""
    known = (race.witness for race in races if one.point in race.points)
    witness = one.searched.witness or next(known, None)
    return replace(one, searched=replace(one.searched, witness=witness))


def clusters(loaded: Target) -> list[SimulatedCluster]:
    """Return the clusters to explore: the target itself, and a single program also as two nodes."""
    if loaded.cluster is not None or len(loaded.programs) != 1:
        return [cluster_of_target(loaded)]
    program = loaded.programs[0].program
    sends = program.notation != "dedalus" and any(rule.op == "<~" for rule in program.rules)
    return [cluster_of_target(loaded), *([cluster_of_target(loaded, TWO)] if sends else [])]


def back(report: Report, where: Sequence[SimulatedCluster], states: int) -> list[Backed]:
    """Explore every point of order, and all other verdicts together."""
    found = []
    for point in report.points:
        names = tuple(_name(v) for v in report.verdicts if _flagged(v, point.id))
        limits = ExplorationLimits(states=states)
        if point.kind == PointKind.SENT_ONCE.value:
            limits = replace(limits, duplicates=0, losses=1)
        searched = _search(where, names, limits)
        found.append(Backed(point.id, point.text, names, searched))
    sure = [v for v in report.verdicts if v.word not in BY_DESIGN]
    rest = tuple(_name(v) for v in sure)
    if rest:
        searched = _search(where, rest, ExplorationLimits(states=states, reduce=False))
        words = ", ".join(sorted({v.word for v in sure}))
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
            node = next(one.node for one in found.differences if one.collection in names)
            return replace(searched, witness=found.at(node))
    assert searched is not None
    return searched


def _print(one: Backed) -> None:
    names = ", ".join(one.collections)
    searched = one.searched
    explored = f"{searched.states:,} states explored ({searched.bounds})"
    click.echo("")
    if one.point and searched.witness is None:
        click.echo(f"{one.point}  unconfirmed: no two schedules end differently in {names}")
        click.echo(f"    {explored}")
        return
    if searched.witness is None:
        ways = "unreduced, all schedules end alike" if searched.complete else "unreduced, in part"
        click.echo(f"{names}: {one.text}; {ways}")
        click.echo(f"    {explored}")
        return
    if not one.point and not one.contradicts:
        click.echo(f"{names}: {one.text}; but nodes rejected rows that made a tick fail")
    elif one.contradicts:
        click.echo(f"REFUTED: {names} ({one.text}) ends differently under two schedules")
    else:
        click.echo(f"{one.point}  witness: the same messages end differently in {names}")
    print_lines(_schedules(searched.witness), "    ")


def _schedules(found: Witness) -> list[str]:
    lines = []
    for name, schedule in (("first", found.first), ("second", found.second)):
        lines.append(f"{name}:")
        lines += [f"  {n}. {tick}" for n, tick in enumerate(schedule.ticks, start=1)]
    for one in found.differences:
        first, second = (
            ", ".join(row_text("", row) for row in rows) or "nothing"
            for rows in (one.first, one.second)
        )
        lines.append(f"{one.collection} at {one.node}: first has {first}; second has {second}")
    return lines


def _data(one: Backed) -> dict[str, object]:
    searched = one.searched
    data: dict[str, object] = {
        "point": one.point,
        "collections": list(one.collections),
        "states": searched.states,
        "bounds": searched.bounds,
        "complete": searched.complete,
        "refuted": one.contradicts,
        "witness": None,
    }
    if searched.witness is not None:
        found = searched.witness
        data["witness"] = {
            "first": [str(tick) for tick in found.first.ticks],
            "second": [str(tick) for tick in found.second.ticks],
            "differences": [
                {
                    "node": each.node,
                    "collection": each.collection,
                    "first": [repr(row) for row in each.first],
                    "second": [repr(row) for row in each.second],
                }
                for each in found.differences
            ],
        }
    return data
