"""`bloomish check --witness` and `--page`: prints and draws the runs behind the verdicts."""

from pathlib import Path

import click

from bloomish.analysis.report.next_step_hints import CommandHints
from bloomish.analysis.report.text_report import render
from bloomish.cli.check_options import CheckOptions
from bloomish.cli.check_output import exit_status
from bloomish.cli.printing import print_json, print_lines, write_page
from bloomish.ir.text import row_text
from bloomish.runtime.simulation.explore.check_with_counterexamples import check_with_races
from bloomish.runtime.simulation.explore.counterexample_page import (
    render_counterexample_page,
    render_race_page,
)
from bloomish.runtime.simulation.explore.counterexamples import RaceCounterexample
from bloomish.runtime.simulation.explore.verdict_evidence import (
    FLAGGED,
    PointEvidence,
    gather_evidence,
)
from bloomish.targets.program_loading import Target


def check_with_witness(loaded: Target, asked: CheckOptions, states: int, page: Path | None) -> int:
    """Print the report and its executions.  Return 1 if a verdict is refuted or flagged."""
    report, races = check_with_races(loaded, asked.replicas, asked.explain)
    found = gather_evidence(report, races, loaded, states)
    if asked.form == "json":
        print_json([_search_result_data(evidence) for evidence in found])
    else:
        click.echo(render(report, CommandHints(asked.target, asked.replicas)), nl=False)
        for evidence in found:
            _print_search_result(evidence)
    if page is not None:
        points = [
            (f"{evidence.point}  {evidence.text}", evidence.searched)
            for evidence in found
            if evidence.point
        ]
        write_page(page, render_counterexample_page(report.name, points))
    return (
        1
        if any(evidence.refutes_verdict for evidence in found)
        else exit_status(report, asked.strict)
    )


def check_with_page(loaded: Target, asked: CheckOptions, page: Path) -> int:
    """Print the report, and draw its races."""
    report, races = check_with_races(loaded, asked.replicas, asked.explain)
    click.echo(render(report, CommandHints(asked.target, asked.replicas)), nl=False)
    drawn = {race.title: race.witness for race in races}
    flagged = (verdict for verdict in report.verdicts if verdict.word == FLAGGED)
    unproved = {
        verdict.collection: verdict.proof for verdict in flagged if not verdict.counterexample
    }
    write_page(page, render_race_page(report.name, drawn, unproved))
    return exit_status(report, asked.strict)


def _print_search_result(evidence: PointEvidence) -> None:
    names = ", ".join(evidence.collections)
    searched = evidence.searched
    explored = f"{searched.states:,} states explored ({searched.bounds})"
    click.echo("")
    if evidence.point and searched.witness is None:
        click.echo(f"{evidence.point}  unconfirmed: no two schedules end differently in {names}")
        click.echo(f"    {explored}")
        return
    if searched.witness is None:
        ways = "unreduced, all schedules end alike" if searched.complete else "unreduced, in part"
        click.echo(f"{names}: {evidence.text}; {ways}")
        click.echo(f"    {explored}")
        return
    if not evidence.point and not evidence.refutes_verdict:
        click.echo(f"{names}: {evidence.text}; but nodes rejected rows that made a tick fail")
    elif evidence.refutes_verdict:
        click.echo(f"REFUTED: {names} ({evidence.text}) ends differently under two schedules")
    else:
        click.echo(f"{evidence.point}  witness: the same messages end differently in {names}")
    print_lines(_schedule_lines(searched.witness), "    ")


def _schedule_lines(found: RaceCounterexample) -> list[str]:
    lines = []
    for name, schedule in (("first", found.first), ("second", found.second)):
        lines.append(f"{name}:")
        lines += [f"  {number}. {tick}" for number, tick in enumerate(schedule.ticks, start=1)]
    for difference in found.differences:
        first, second = (
            ", ".join(row_text("", row) for row in rows) or "nothing"
            for rows in (difference.first, difference.second)
        )
        lines.append(
            f"{difference.collection} at {difference.node}: first has {first}; second has {second}"
        )
    return lines


def _search_result_data(evidence: PointEvidence) -> dict[str, object]:
    searched = evidence.searched
    data: dict[str, object] = {
        "point": evidence.point,
        "collections": list(evidence.collections),
        "states": searched.states,
        "bounds": searched.bounds,
        "complete": searched.complete,
        "refuted": evidence.refutes_verdict,
        "witness": None,
    }
    if searched.witness is not None:
        found = searched.witness
        data["witness"] = {
            "first": [str(tick) for tick in found.first.ticks],
            "second": [str(tick) for tick in found.second.ticks],
            "differences": [
                {
                    "node": difference.node,
                    "collection": difference.collection,
                    "first": [repr(row) for row in difference.first],
                    "second": [repr(row) for row in difference.second],
                }
                for difference in found.differences
            ],
        }
    return data
