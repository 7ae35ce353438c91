"""`bloomish explore`: all schedules within bounds, and the outcomes they lead to."""

from collections.abc import Sequence
from os.path import commonprefix
from typing import Any, Literal

import click

from bloomish.analysis.load_with_coordination import load_target
from bloomish.cli.options import (
    CONVERGED,
    EVALUATOR,
    FEEDS,
    FORMAT,
    NODES,
    TARGET,
    IntegerType,
    coordination_options,
    rows_option,
)
from bloomish.cli.printing import print_json, print_lines, worst_status
from bloomish.cli.progress import showing_progress
from bloomish.ir.errors import BloomishError, pluralize
from bloomish.runtime.simulation.coverage import Coverage
from bloomish.runtime.simulation.coverage_report import (
    busy_rule_lines,
    coverage_data,
    coverage_lines,
)
from bloomish.runtime.simulation.explore.exploration_report import summary_of_schedules
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits
from bloomish.runtime.simulation.services.call_permutations import summary_of_orders
from bloomish.runtime.simulation.world.convergence_check import with_converged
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
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec


@click.command()
@TARGET
@rows_option(1)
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
    type=IntegerType(1),
    default=200_000,
    show_default=True,
    help="Maximum number of states to explore.",
)
@click.option(
    "--duplicates",
    type=IntegerType(0),
    default=1,
    show_default=True,
    help="Maximum number of duplicated messages per schedule.",
)
@click.option(
    "--crashes",
    type=IntegerType(0),
    default=0,
    show_default=True,
    help="Maximum number of crashes per schedule.",
)
@click.option(
    "--losses",
    type=IntegerType(0),
    default=0,
    show_default=True,
    help="Maximum number of messages per schedule that are lost, as when their sender dies.",
)
@click.option(
    "--idle",
    type=IntegerType(0),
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
@coordination_options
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
    with showing_progress(None):
        loaded = load_target(target, "paxos" if protocol else "contract")
    if any(compiled.program.service for compiled in loaded.programs):
        if feeds or crashes or losses or protocol or trust_verdicts or converged:
            raise BloomishError(
                "on a service, `explore` tries the orders of invented calls, without the protocol",
                fix="leave out the option; `bloomish sim` runs the protocol under faults",
            )
        return _explore_services(loaded, rows, seed or 0, states, form)
    cluster = with_converged(cluster_of_target(loaded, nodes, several=2), converged)
    cluster = with_claims(cluster, evaluator)
    inserts = _workload_inserts(cluster, rows, seed, feeds)
    trusted = _trusted_by_analysis(loaded, cluster) if trust_verdicts else frozenset()
    limits = ExplorationLimits(
        states, duplicates, crashes, losses, idle, not unreduced, step, trusted=trusted
    )
    with showing_progress(evaluator):
        summary, tried = summary_of_schedules(
            cluster, inserts, limits, seed or 0, evaluator, trust_verdicts
        )
    report = {"target": str(target), **summary}
    if form == "json":
        print_json(report)
    else:
        _print_report(report, tried)
    return int(report["status"])


def _trusted_by_analysis(target: Target, cluster: SimulatedCluster) -> frozenset[tuple[str, str]]:
    from bloomish.analysis.check_pipeline import analyse
    from bloomish.runtime.simulation.explore.verdict_based_pruning import trusted_collections

    _, report = analyse(target)
    return trusted_collections(cluster, report.modes, len(report.roles) == 1)


def _workload_inserts(
    cluster: SimulatedCluster, rows: int, seed: int | None, feeds: Sequence[str]
) -> Sequence[Insert]:
    if feeds:
        return inserts_from_feeds(feeds, 1, cluster)
    if seed is None:
        return overlapping_inserts(cluster, rows)
    return random_inserts(cluster, seed, rows, 1_000)


def _print_report(report: dict[str, Any], tried: Coverage) -> None:
    rate = report["states"] / report["seconds"] if report["seconds"] else 0.0
    ends = pluralize(report["outcomes"], "outcome")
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
        click.echo("  some schedules never become quiescent")
    print_lines(busy_rule_lines(report["busy_rules"]))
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
        for difference in differ["differences"]:
            click.echo(f"  {difference['where']}")
            click.echo(f"    first:  {difference['first'] or 'nothing more'}")
            click.echo(f"    second: {difference['second'] or 'nothing more'}")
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


def _explore_services(target: Target, rows: int, seed: int, states: int, form: str) -> int:
    """Explore each service of a target, print a report, and return the exit status."""
    services = (compiled for compiled in target.programs if compiled.program.service)
    found = [summary_of_orders(service, rows, seed, states) for service in services]
    status = worst_status([report["status"] for report, _ in found])
    if form == "json":
        reports = [report | coverage_data(tried) for report, tried in found]
        data = {"target": str(target.spec), "status": status, "services": reports}
        print_json(data)
    else:
        for report, tried in found:
            _print_service_report(report, tried)
    return status


def _print_service_report(report: dict[str, Any], tried: Coverage) -> None:
    click.echo(
        f"{report['service']}: {pluralize(len(report['calls']), 'call')} in every order, "
        f"{report['states']:,} states, {report['pairs']:,} pairs of calls"
    )
    print_lines(report["calls"], "  called: ")
    print_lines(report["failures"], "  can fail: ")
    if report["refuted"]:
        click.echo(f"\nVIOLATED: a free call depends on its place in the log: {report['refuted']}")
        click.echo(f"  after: {', '.join(report['after']) or 'no call'}")
        return
    if not report["complete"]:
        click.echo("  limit reached: some orders were not tried")
    if report["pairs"]:
        click.echo(f"  no order changes the result of: {', '.join(report['free'])}")
    print_lines(coverage_lines(tried))
