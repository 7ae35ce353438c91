"""`bloomish explore`: all schedules within bounds, and the outcomes they lead to."""

from __future__ import annotations

import time
from collections.abc import Sequence
from os.path import commonprefix
from typing import Any, Literal

import click

from bloomish.analysis.load import load_target
from bloomish.cli.explore_services import explore_services
from bloomish.cli.options import (
    CONVERGED,
    EVALUATOR,
    FEEDS,
    FORMAT,
    NODES,
    TARGET,
    Number,
    coordinated,
    rows,
)
from bloomish.cli.printing import print_json, print_lines
from bloomish.ir.errors import BloomishError, counted
from bloomish.ir.text import row_text
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.simulation.coverage import Coverage, coverage, fired_rules
from bloomish.runtime.simulation.coverage_report import busy_lines, coverage_data, coverage_lines
from bloomish.runtime.simulation.explore.explorer import explore as explored
from bloomish.runtime.simulation.explore.outcomes import (
    ExploredOutcome,
    by_decided_log,
    compare_replicas,
    endings,
)
from bloomish.runtime.simulation.explore.space import ExplorationLimits, StateSpace
from bloomish.runtime.simulation.explore.witness import OutcomeDifference, differences, schedule_of
from bloomish.runtime.simulation.random.runs import SimulationSettings, rules_that_never_rest
from bloomish.runtime.simulation.restless import busy_rules
from bloomish.runtime.simulation.world.agreement import replicated, with_converged
from bloomish.runtime.simulation.world.simulated_cluster import (
    SimulatedCluster,
    cluster_of_target,
    with_claims,
)
from bloomish.runtime.simulation.world.workload import (
    Insert,
    inserts_from_feeds,
    overlapping_inserts,
    random_inserts,
)
from bloomish.targets.load import Target
from bloomish.targets.spec import TargetSpec

SHOWN = 5
"""Maximum number of violations in a report."""


@click.command()
@TARGET
@rows(1)
@click.option(
    "--seed",
    type=int,
    help="Make up random rows from this seed, instead of rows that are likely to conflict.",
)
@FEEDS
@NODES
@CONVERGED
@click.option(
    "--states",
    type=Number(1),
    default=200_000,
    show_default=True,
    help="Maximum number of states to explore.",
)
@click.option(
    "--duplicates",
    type=Number(0),
    default=1,
    show_default=True,
    help="Maximum number of duplicated messages per schedule.",
)
@click.option(
    "--crashes",
    type=Number(0),
    default=0,
    show_default=True,
    help="Maximum number of crashes per schedule.",
)
@click.option(
    "--losses",
    type=Number(0),
    default=0,
    show_default=True,
    help="Maximum number of messages per schedule that are lost, as when their sender dies.",
)
@click.option(
    "--idle",
    type=Number(0),
    default=2,
    show_default=True,
    help="Number of extra ticks without input, for programs that read the clock or the tick "
    "number.",
)
@click.option(
    "--unreduced",
    is_flag=True,
    help="Explore every order, even where partial-order reduction proves that two are equal.",
)
@click.option(
    "--trust-verdicts",
    is_flag=True,
    help="Try a single order for messages that `check` calls monotone. This is faster but proves "
    "nothing, so the exit status is never 0.",
)
@click.option(
    "--step",
    type=click.Choice(["tick", "action"]),
    default="tick",
    show_default=True,
    help="tick: a node takes several messages at once; action: it takes one, and the message can "
    "arrive again, as in TLA+.",
)
@click.option(
    "--protocol",
    is_flag=True,
    help="Also explore the protocol that --coordinate inserts. By default one node numbers the "
    "commands of an inserted log.",
)
@EVALUATOR
@FORMAT
@coordinated
def explore(
    target: TargetSpec,
    rows: int,
    seed: int | None,
    feeds: Sequence[str],
    nodes: tuple[str, ...],
    converged: tuple[str, ...],
    states: int,
    duplicates: int,
    crashes: int,
    losses: int,
    idle: int,
    unreduced: bool,
    trust_verdicts: bool,
    step: Literal["tick", "action"],
    protocol: bool,
    evaluator: str,
    form: str,
) -> int:
    """Try every order in which messages can arrive, within bounds.

    \b
    Examples:
        bloomish explore programs/quorum.py
        bloomish explore programs/kvs.py --rows 1 --crashes 1

    Messages are delayed, reordered, batched and duplicated. The command prints how many outcomes
    there are, and two schedules that end differently.

    Several outcomes are fine if the program says what must converge, by `converged(...)` or
    --converged. Then all replicas must hold the same rows in each outcome. They are also fine
    if the cluster has claims, as for `prove`. Then each state must satisfy those.

    A service gets invented calls, --rows for each operation. One machine runs them in each order.
    In each state, each free call must give the same result before and after any other call.

    Exit status: 0 if all schedules end alike and no invariant is violated, 1 if not. With an
    inserted log, only schedules that decide the same log are compared. The status is 3 if --states
    was reached first, or if nothing put the program or one of its invariants to the test.
    """
    if protocol and not target.coordinate:
        raise BloomishError("--protocol needs --coordinate, which inserts the protocol to explore")
    if unreduced and trust_verdicts:
        raise BloomishError("--unreduced leaves no order out, but --trust-verdicts does")
    loaded = load_target(target, "paxos" if protocol else "contract")
    if any(one.program.service for one in loaded.programs):
        if feeds or crashes or losses or protocol or trust_verdicts or converged:
            raise BloomishError(
                "on a service, `explore` tries the orders of invented calls, without the protocol\n"
                "  help: leave out the option; `bloomish sim` runs the protocol under faults"
            )
        return explore_services(loaded, rows, seed or 0, states, form)
    cluster = with_converged(cluster_of_target(loaded, nodes, several=2), converged)
    cluster = with_claims(cluster, evaluator)
    inserts = _inserts(cluster, rows, seed, feeds)
    trusted = _trusted(loaded, cluster) if trust_verdicts else frozenset()
    limits = ExplorationLimits(
        states, duplicates, crashes, losses, idle, not unreduced, step, trusted=trusted
    )
    started = time.perf_counter()
    space = explored(cluster, inserts, limits, seed or 0, evaluator)
    found = endings(space)
    ends = found.outcomes
    busy = busy_rules(cluster, found.restless)
    if not ends:
        busy = rules_that_never_rest(SimulationSettings(cluster, inserts=inserts), seed or 0)
    should_converge = replicated(cluster)
    replicas = compare_replicas(space, found, should_converge)
    seconds = time.perf_counter() - started
    logs = list(by_decided_log(space, ends).values())
    tried = coverage(cluster, fired_rules(space.nodes), True, frozenset(replicas.tested))
    proved = not trust_verdicts and not busy and not tried.untested and len(space.states) <= states
    # A program that says what must converge, or that has claims, allows several outcomes.
    several = not (should_converge or cluster.judge) and any(len(group) > 1 for group in logs)
    if space.violations or replicas.apart or several:
        status = 1
    else:
        status = 0 if proved and any(end.content for end in ends) else 3
    report: dict[str, Any] = {
        "target": str(target),
        "status": status,
        "seconds": round(seconds, 3),
        "trusting_verdicts": trust_verdicts,
        "busy_rules": busy,
        "converged": [] if replicas.apart else sorted(replicas.tested),
        **_report(space, inserts, ends, logs, several),
        **coverage_data(tried),
    }
    report["violations"] += [
        {"what": f"replicas differ: {difference}", "schedule": _schedule(space, outcome)}
        for difference, outcome in replicas.apart
    ]
    if form == "json":
        print_json(report)
    else:
        _print(report, tried)
    return status


def _trusted(target: Target, cluster: SimulatedCluster) -> frozenset[tuple[str, str]]:
    from bloomish.analysis.checking import analyse
    from bloomish.runtime.simulation.explore.trust import trusted_collections

    _, report = analyse(target)
    return trusted_collections(cluster, report.modes, len(report.roles) == 1)


def _inserts(
    cluster: SimulatedCluster, rows: int, seed: int | None, feeds: Sequence[str]
) -> Sequence[Insert]:
    if feeds:
        return inserts_from_feeds(feeds, 1, cluster)
    if seed is None:
        return overlapping_inserts(cluster, rows)
    return random_inserts(cluster, seed, rows, 1_000)


def _report(
    space: StateSpace,
    inserts: Sequence[Insert],
    ends: Sequence[ExploredOutcome],
    logs: Sequence[Sequence[ExploredOutcome]],
    several: bool,
) -> dict[str, Any]:
    limits = space.limits
    report: dict[str, Any] = {
        "inserts": [
            f"{one.node}: {row_text(one.collection, row)}" for one in inserts for row in one.rows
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
            {"what": str(one), "schedule": [str(tick) for tick in schedule_of(space, path).ticks]}
            for one, path in list(space.violations.items())[:SHOWN]
        ],
    }
    pair = next((group for group in logs if len(group) > 1), None)
    if pair is not None and several:
        report["differ"] = _differ(space, pair[0], pair[1])
    elif len(ends) == 1:
        report["outcome"] = _contents(ends[0])
    return report


def _differ(space: StateSpace, first: ExploredOutcome, second: ExploredOutcome) -> dict[str, Any]:
    return {
        "first": _schedule(space, first),
        "second": _schedule(space, second),
        "differences": [_difference(one) for one in differences(first.content, second.content)],
    }


def _schedule(space: StateSpace, outcome: ExploredOutcome) -> list[str]:
    return [str(tick) for tick in schedule_of(space, space.path(outcome.state)).ticks]


def _difference(difference: OutcomeDifference) -> dict[str, str]:
    return {
        "where": f"{difference.collection} at {difference.node}",
        "first": _rows(difference.first),
        "second": _rows(difference.second),
    }


def _contents(outcome: ExploredOutcome) -> list[str]:
    return [f"{name} at {node}: {_rows(rows)}" for node, name, rows in outcome.content]


def _rows(rows: Sequence[Row]) -> str:
    return ", ".join(row_text("", row) for row in rows)


def _print(report: dict[str, Any], tried: Coverage) -> None:
    rate = report["states"] / report["seconds"] if report["seconds"] else 0.0
    ends = counted(report["outcomes"], "outcome")
    click.echo(
        f"{report['target']}: {report['states']:,} states, {report['steps']:,} steps in "
        f"{report['seconds']:.2f} s ({rate:,.0f} states/s), {ends}"
    )
    if report["decided_logs"] > 1:
        click.echo(f"  over {report['decided_logs']} decided logs")
    if not report["outcomes"]:
        click.echo("  limit reached: no schedule was followed to its end")
    elif report["status"] != 1 and not report.get("outcome", True):
        click.echo("  NOTHING WAS TESTED: no schedule has left a row anywhere")
    if report["trusting_verdicts"]:
        click.echo("  trusting verdicts: some schedules were left out, so nothing is proved")
    print_lines(report["inserts"], "  inserted: ")
    if report["busy_rules"]:
        click.echo("  some schedules never come to rest")
    print_lines(busy_lines(report["busy_rules"]))
    print_lines(report["bounded"], "  limit reached: ")
    if report["converged"]:
        held = ", ".join(report["converged"])
        click.echo(f"  in every outcome, all nodes hold the same rows of {held}")
    if report["status"] != 1:
        print_lines(coverage_lines(tried))
    for number, violation in enumerate(report["violations"]):
        click.echo("\n" * (number < 2) + f"VIOLATED: {violation['what']}")
        if number == 0:
            _print_schedule(violation["schedule"])
    if "differ" in report:
        differ = report["differ"]
        click.echo("\ntwo schedules of the same messages end differently:")
        for one in differ["differences"]:
            click.echo(f"  {one['where']}")
            click.echo(f"    first:  {one['first'] or 'nothing more'}")
            click.echo(f"    second: {one['second'] or 'nothing more'}")
        shared = len(commonprefix([differ["first"], differ["second"]]))
        if shared:
            click.echo("\nboth begin with:")
            _print_schedule(differ["first"][:shared])
        for name in ("first", "second"):
            click.echo(f"\nthe {name}:")
            _print_schedule(differ[name][shared:], shared + 1)
    print_lines(report.get("outcome", ()), "  ends with ")


def _print_schedule(ticks: Sequence[str], start: int = 1) -> None:
    for number, text in enumerate(ticks, start):
        click.echo(f"  {number:>3}. {text}")
