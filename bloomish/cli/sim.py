"""`bloomish sim`: many simulated runs under random faults."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from importlib.resources import files
from pathlib import Path
from textwrap import indent
from typing import Any

import click

from bloomish.cli.options import (
    CONVERGED,
    EVALUATOR,
    FEEDS,
    FORMAT,
    NODES,
    TARGET,
    IntegerType,
    coordination_options,
    replay_command_line,
    rows_option,
)
from bloomish.cli.printing import print_json, print_lines, write_trace
from bloomish.cli.progress import showing_progress
from bloomish.ir.errors import BloomishError, pluralize
from bloomish.runtime.simulation.coordinated.load_with_original import load_with_original
from bloomish.runtime.simulation.coverage import Coverage
from bloomish.runtime.simulation.coverage_report import (
    busy_rule_lines,
    coverage_data,
    coverage_lines,
)
from bloomish.runtime.simulation.plan_rehearsal import rehearsal_of
from bloomish.runtime.simulation.random.fault_rates import parse_rates
from bloomish.runtime.simulation.random.multi_seed_report import run_seeds
from bloomish.runtime.simulation.random.seeded_run import FAULTY_TIME, SimulationSettings
from bloomish.runtime.simulation.rehearsal.report import rehearsal_data, rehearsal_lines
from bloomish.runtime.simulation.story.play import play, with_story
from bloomish.runtime.simulation.story.story import Story, read_story, stories_in
from bloomish.runtime.simulation.trace_loading import record_simulation
from bloomish.runtime.simulation.world.convergence_check import with_converged
from bloomish.runtime.simulation.world.fault_schedule import format_schedule, parse_schedule
from bloomish.runtime.simulation.world.simulated_cluster import with_claims
from bloomish.runtime.simulation.world.workload import inserts_from_feeds
from bloomish.runtime.trace.trace import to_line
from bloomish.targets.program_loading import load
from bloomish.targets.target_spec import TargetSpec


@click.command()
@TARGET
@click.option("--seed", type=int, help="Do a single run, with this seed.")
@click.option(
    "--seeds",
    type=IntegerType(1),
    default=100,
    show_default=True,
    help="Number of runs, each with its own seed.",
)
@click.option(
    "--faults",
    default="default",
    show_default=True,
    metavar="RATES",
    help="Faults to inject: none, network, default, all, overload, or NAME=RATE,... such as "
    "loss=0.2,restart=1.",
)
@click.option(
    "--for",
    "ticks",
    type=IntegerType(1),
    default=2_000,
    show_default=True,
    metavar="TICKS",
    help="Maximum number of ticks of a run while there are faults, and again after them.",
)
@rows_option(3)
@FEEDS
@NODES
@CONVERGED
@click.option(
    "--schedule", metavar="FAULTS", help="Inject exactly these faults, as a failed run prints them."
)
@click.option(
    "--story",
    metavar="FILE",
    help="Also play this story, or all stories of a folder, and fail unless they go as told. "
    "The run with seed 0 gets the rows and faults of the first story. A system of the book needs "
    "only its name, such as `raft`.",
)
@click.option(
    "--strict",
    is_flag=True,
    help="Also fail if a node rejects a row, as after a key conflict, or suspends a view.",
)
@click.option(
    "--trace", type=click.Path(path_type=Path), help="Write a trace of the last run to this file."
)
@EVALUATOR
@FORMAT
@coordination_options
def sim(
    target: TargetSpec,
    seed: int | None,
    seeds: int,
    faults: str,
    ticks: int,
    rows: int,
    feeds: Sequence[str],
    nodes: tuple[str, ...],
    converged: tuple[str, ...],
    schedule: str | None,
    story: str | None,
    strict: bool,
    trace: Path | None,
    evaluator: str,
    form: str,
) -> int:
    """Run a cluster many times in a simulator, with random faults.

    \b
    Examples:
        bloomish sim programs/first_come_lock.py
        bloomish sim programs/first_come_lock.py --no-coordinate --trace run.jsonl

    A run fails if a row enters an `invariant`, if a node cannot go on, if the checksums of replicas
    differ, or if a function gives two results for the same arguments. It also fails if, at the end,
    an `eventually` is empty, `post` does not hold although `pre` does, or replicas differ that
    should have converged. The command then prints the seed, the fewest faults that still break the
    program, the derivation of a violated invariant, and a command that replays the run.

    A coordinated run is also compared with the original program. It fails if the inserted
    coordination invents or loses something, or if its plan or a verdict is not true. It also fails
    if it breaks one of the five guarantees, if a node waits without need, or if it never becomes
    quiescent. The report says what could not be judged. Last, the plan is rehearsed, as by
    `coordinate`: without faults, it must give the original's results, and answer its requests.

    A service gets invented calls, --rows for each operation. A run fails if one machine could not
    have given its answers. An operation that never succeeded is not tested.

    For a service, and a coordinated program, each eighth seed also tests progress: a majority of
    each log is healthy, all other faults last, and the logs must go on.

    Exit status: 0 if no run failed, 1 if one did, 3 if some property was never put to the test.
    It is also 3 if each run reached its limit with messages under way that no timer caused.
    """
    with showing_progress(None):
        cluster = load_with_original(target, nodes, several=3)
    cluster = with_claims(with_converged(cluster, converged), evaluator)
    inserts = inserts_from_feeds(feeds, FAULTY_TIME // 2, cluster) if feeds else None
    if any(cluster.member(insert.node).program.service for insert in inserts or ()):
        raise BloomishError(
            "--feed cannot give rows to a service, which takes calls",
            fix="leave it out for invented calls, or make your own in a test with `@simulate`",
        )
    settings = SimulationSettings(
        cluster, parse_rates(faults), ticks, rows, inserts, evaluator, strict=strict
    )
    stories = {str(path): read_story(path, cluster) for path in _story_files(story)}
    if stories:
        settings = with_story(settings, next(iter(stories.values())))
    wanted = None if schedule is None else parse_schedule(schedule, cluster.nodes)
    with showing_progress(evaluator):
        summary = run_seeds(settings, range(seeds) if seed is None else (seed,), wanted)
    report = summary.report
    tried = summary.tried
    last = summary.last
    if last.violations:
        report["replay"] = replay_command_line(
            seed=last.seed,
            schedule=format_schedule(summary.faults),
            seeds=None,
            faults=None,
            trace=None,
            form=None,
        )
    plays = seed is None and wanted is None and not last.violations
    report["not_as_told"] = list(_story_failures(settings, stories, seeds)) if plays else []
    with showing_progress(None):
        is_planned = cluster.original is not None or cluster.batch is not None
        rehearsal = None
        if is_planned and plays and not feeds:
            rehearsal = rehearsal_of(plain := load(target.text), plain.with_default_mode(target))
    report["rehearsal"] = rehearsal_data(rehearsal)
    failed = last.violations or report["not_as_told"] or (rehearsal and rehearsal.has_failed)
    is_complete = tried.complete and not (report["undecided"] or report["cut_short"])
    status = 1 if failed else 0 if is_complete else 3
    report |= {"status": status, **coverage_data(tried)}
    if form == "json":
        print_json(report)
    else:
        _print_report(report, tried)
        print_lines([*rehearsal_lines(rehearsal)])
    if trace is not None:
        records = record_simulation(settings, last.seed, summary.faults)
        write_trace(trace, map(to_line, records))
    return status


def _story_files(name: str | None) -> Sequence[Path]:
    """Return a file, or the stories of a folder.

    The user's files take precedence over the book's.
    """
    if name is None:
        return ()
    book = Path(str(files("bloomish.programs"))) / "book"
    places = (Path(name), *(chapter / name for chapter in book.glob("chapter?")))
    path = next((place for place in places if place.exists()), places[0])
    if not path.is_dir():
        return [path]
    if not (found := stories_in(path)):
        raise BloomishError(f"{name} has no story", fix="name a file, or a folder of .txt files")
    return found


def _story_failures(
    settings: SimulationSettings, stories: Mapping[str, Story], seeds: int
) -> Iterator[str]:
    """Play each story with at most `seeds` seeds, and yield a line for each failure."""
    for file, story in stories.items():
        shorter = replace(story, seeds=min(story.seeds, seeds))
        played = play(shorter, settings.cluster, settings.evaluator, strict=settings.strict)
        for failure in played.failures:
            yield f"{file}:{failure.line}: {failure}" if failure.line else f"{file}: {failure}"


def _print_report(report: dict[str, Any], tried: Coverage) -> None:
    seeds = report["seeds"]
    which = f"seed {seeds[0]}" if len(seeds) == 1 else f"{len(seeds)} seeds"
    rate = report["ticks"] / report["seconds"] if report["seconds"] else 0.0
    nodes = pluralize(len(report["nodes"]), "node")
    click.echo(
        f"{report['target']}: {nodes}, {which}, {report['ticks']:,} ticks, "
        f"{report['messages']:,} messages ({report['lost']:,} lost), "
        f"{report['virtual_seconds']:,.1f} virtual s in {report['seconds']:.2f} s "
        f"({rate:,.0f} ticks/s)"
    )
    if report["rejected"]:
        rows = pluralize(report["rejected"], "row")
        click.echo(f"  {rows} rejected because their ticks failed, for example:")
        click.echo(indent(report["why_rejected"], "    "))
    for view, why in report["suspended"].items():
        click.echo(f"  {view} was suspended, because it fails on the stored rows:")
        click.echo(indent(why, "    "))
    print_lines([f"warning: {warning}" for warning in report["warnings"]], "  ")
    print_lines([f"not judged: {text}" for text in report["not_judged"]], "  ")
    if report["not_quiet"]:
        runs = pluralize(len(report["not_quiet"]), "run")
        click.echo(f"  {runs} not quiescent after the last tick")
        print_lines(busy_rule_lines(report["busy_rules"]))
    if report["cut_short"]:
        click.echo("  CUT SHORT: each run ended with messages under way that no timer caused")
        click.echo("  help: end the cycle of messages, or give the runs more ticks with --for")
    if report["undecided"]:
        runs = pluralize(len(report["undecided"]), "run")
        click.echo(f"  NOT DECIDED: in {runs}, the search for a linearization reached its limit")
        click.echo("  help: try fewer --rows")
    if report["not_as_told"]:
        click.echo("\nNOT AS TOLD:")
        print_lines(report["not_as_told"][:10], "  ")
        return
    if not report["violations"]:
        if tried.complete:
            click.echo("  no property was violated")
        elif not tried.properties:
            click.echo("  NOTHING WAS TESTED: the program does not say what must hold")
            click.echo("  help: declare an `invariant` or an `eventually`, or `converged(...)`")
        print_lines(coverage_lines(tried))
        return
    click.echo(f"\nVIOLATED with seed {report['seed']}:")
    print_lines(report["violations"][:10], "  ")
    click.echo("\nfaults (the fewest that break it):")
    print_lines(report["schedule"] or ["none"], "  ")
    click.echo("\ncalls of clients:" if report["calls"] else "\nrows inserted by clients:")
    print_lines([*report["calls"], *report["inserts"][:20]] or ["none"], "  ")
    if report["derivation"]:
        click.echo("\nwhy:\n" + indent("\n".join(report["derivation"]), "  "))
    click.echo(f"\nreplay: {report['replay']}")
